# shellcheck shell=bash
# Functions for scripts that need root. Source this file from the top of the checkout.

# try_root REASON SCRIPT ARGUMENT...: replace the caller with SCRIPT under sudo. Returns if the caller is root already,
# or may not use sudo. The whole script runs as root, so that sudo asks for a password only once, at the start.
try_root() {
    local reason=$1 script=$2 name variables=()
    shift 2
    [ "$(id -u)" -ne 0 ] && command -v sudo >/dev/null || return 0
    # This asks for no password, so a user who has no entry in sudoers is neither prompted nor reported.
    [[ $(LC_ALL=C sudo -nv 2>&1) != *"may not run sudo"* ]] || return 0
    echo "$script: using sudo $reason" >&2
    sudo true || return 0
    for name in "${!PAXFS_@}"; do
        variables+=("$name=${!name}")
    done
    exec sudo env "${variables[@]}" "$PWD/$script" "$@"
}

# become_root REASON SCRIPT ARGUMENT...: like try_root, for a script that cannot continue without root.
become_root() {
    try_root "$@"
    [ "$(id -u)" -ne 0 ] || return 0
    echo "$2: root is needed $1, and this user cannot use sudo; run it as root" >&2
    exit 1
}

# Give the files that root has created in build/ and .git to the owner of the checkout, who could
# otherwise neither rebuild nor remove them. Symbolic links are not followed.
restore_owner() {
    local folder
    [ "$(id -u)" -eq 0 ] && [ "$(stat -c %u .)" -ne 0 ] || return 0
    for folder in build .git; do
        [ ! -e $folder ] || chown -R -h --from=0 --reference=. $folder || true
    done
}

export PYTHONDONTWRITEBYTECODE=1 # no __pycache__ folders that belong to root
