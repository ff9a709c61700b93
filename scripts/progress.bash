# shellcheck shell=bash
# The progress of an installation or a build whose output goes to a file.

progress_shown=$SECONDS

# show_progress LOG: call it repeatedly. Every ten seconds, it prints the latest step of apt, CMake or Ninja.
show_progress() {
    [ "$SECONDS" -ge "$((progress_shown + 10))" ] && [ -s "$1" ] || return 0
    progress_shown=$SECONDS
    tail -n 1 "$1" | tr -d '\r' | sed -E 's|^\[([0-9]+)/([0-9]+)\].*|building: step \1 of \2|' |
        awk -v seconds="$SECONDS" '{ printf "   %3d s  %.70s\n", seconds, $0 }'
}

# with_progress LOG COMMAND...: run the command in the foreground, so that Ctrl-C ends it. Prints its last lines if it fails.
with_progress() {
    local status=0
    while kill -0 $$ 2>/dev/null && sleep 1; do show_progress "$1"; done &
    "${@:2}" &>"$1" || status=$?
    kill $!
    [ "$status" -eq 0 ] || tail -n 40 "$1"
    return "$status"
}
