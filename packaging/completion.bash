# Bash completion for paxfs. Does not need the bash-completion package.

# Prints the names of the snapshots, if the daemon replies at once.
_paxfs_snapshot_names() {
    local i state=()
    for ((i = 3; i < COMP_CWORD - 1; i++)); do
        [[ ${COMP_WORDS[i]} == --state ]] && state=(--state "${COMP_WORDS[i + 1]}")
    done
    timeout 2 "${COMP_WORDS[0]}" snapshot list "${state[@]}" 2>/dev/null | awk 'NR > 1 { print $1 }'
}

_paxfs_snapshot() {
    local word=$1 words=
    case $word:$COMP_CWORD:${COMP_WORDS[2]} in
    -*:delete) words='--state --json --dry-run' ;;
    -*:restore) words='--to --in-place --previous --dry-run --no-undo --ignore-locks --state --json' ;;
    -*) words='--state --json' ;;
    *:delete | *:[34]:diff | *:3:keep | *:3:restore) words=$(_paxfs_snapshot_names) ;;
    *:schedule)
        words='hourly= daily= weekly= monthly='
        compopt -o nospace 2>/dev/null || true
        ;;
    *:3:access) words='root group all' ;;
    *:4:access) words=$(compgen -g) ;;
    esac
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}

_paxfs_config() {
    local word=$1 words=
    case $word:$COMP_CWORD:${COMP_WORDS[2]}:${COMP_WORDS[3]-} in
    -*) words='--state --json' ;;
    *:2:*) words='list get set' ;;
    *:3:[gs]et:*) words='http log-level reads distant-reads lock-fence lock-servers notify cache-size lock-timeout ahead snapshot-schedule snapshot-access stale-access' ;;
    *:4:set:http | *:4:set:snapshot-schedule) words='default off' ;;
    *:4:set:log-level) words='default error warn info debug' ;;
    *:4:set:reads) words='default leases majority' ;;
    *:4:set:distant-reads) words='default auto local remote' ;;
    *:4:set:lock-fence) words='default service host file' ;;
    *:4:set:lock-servers) words='default none' ;;
    *:4:set:notify | *:4:set:ahead) words='default on off' ;;
    *:4:set:cache-size) words='default auto' ;;
    *:4:set:lock-timeout) words='default' ;;
    *:4:set:snapshot-access | *:4:set:stale-access) words='default root all' ;;
    esac
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}

_paxfs() {
    local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]} words=
    local commands='init join member keys mount umount start stop restart config fence unfence leader upgrade ahead
        notify quota compact status verify top locks ps trace watch fsck doctor debug bench snapshot backup restore
        recover volume dev incidents'
    COMPREPLY=()
    case $before in
    --state | --dir | --key-file | --token-file | --break | --to)
        return # `complete -o default` completes the path
        ;;
    --durable)
        words='fsync return'
        ;;
    --bytes | --inodes)
        words='none'
        ;;
    -o)
        words='ro sync relaxed buffered parallel timeo= fallback= cache=pages cache=none allow_other'
        ;;
    *)
        case $COMP_CWORD:${COMP_WORDS[1]} in
        1:*) words="$commands help --help --version" ;;
        2:help) words="all $commands" ;;
        2:member) words='ls add remove replace promote set-addr' ;;
        2:backup) words='init run list prune forget record ls extract verify --snapshot --since --state --strict' ;;
        2:snapshot) words='create list delete restore abandon diff schedule keep access' ;;
        2:incidents) words='acknowledge' ;;
        2:keys) words='rotate' ;;
        2:leader) words='transfer' ;;
        2:upgrade) words='finish --state' ;;
        2:ahead) words='on off acknowledge --state --json' ;;
        2:notify) words='on off --state --json' ;;
        2:quota) words='set list remove take release share' ;;
        2:dev) words='up kill start stop add remove replace status verify down' ;;
        2:volume) words='create list resize access snapshot restore remove undelete purge retention release' ;;
        *:volume)
            words='--size --owner --mode --exclusive --shared --from --snapshots --removed --no-undo --ignore-locks --as --all --state --json'
            ;;
        *:init) words='--state --listen --advertise --cluster --name --key --key-file --durable --insecure-plain-text' ;;
        *:join) words='--state --listen --advertise --token-file' ;;
        *:member)
            words='--state'
            case ${COMP_WORDS[2]} in
            ls) words+=' --json' ;;
            add) words+=' --learner --light --arbiter' ;;
            remove) words+=' --force' ;;
            set-addr) words+=' --force --advertise' ;;
            promote) words+=' --shrink' ;;
            replace) words+=' --shrink --arbiter' ;;
            esac
            ;;
        *:keys | *:leader | *:upgrade | *:start | *:stop | *:compact | *:debug | *:incidents) words='--state' ;;
        *:restart) words='--state --timeout' ;;
        *:backup) words='--keep --full-every --overdue-after --lost --host --full --record-crash --dry-run --snapshot --since --state --strict --recursive --to --json --salvage' ;;
        *:mount) words='-o --update-fstab --keep-options' ;;
        *:umount) words='-l' ;;
        *:fsck) words='--snapshots' ;;
        *:status) words='--state --json --watch --wait --can-stop' ;;
        *:top) words='--state --interval --once --json' ;;
        *:trace) words='--last --json --state' ;;
        *:watch) words='--since --state --json' ;;
        *:fence) words='--list --state --json' ;;
        *:unfence | *:ahead | *:notify | *:verify | *:ps | *:doctor) words='--state --json' ;;
        *:quota) words='--bytes --inodes --force --state --json' ;;
        *:locks) words='--state --json --break' ;;
        *:bench) words='--seconds --json' ;;
        *:restore) words='--new-cluster --salvage --state --listen --advertise --name' ;;
        *:recover) words='--state --force-new-cluster' ;;
        *:config | *:snapshot)
            "_paxfs_${COMP_WORDS[1]}" "$word"
            return
            ;;
        *:dev)
            words='--dir'
            case ${COMP_WORDS[2]} in
            up) words+=' --base --insecure-plain-text --arbiter' ;;
            add | replace) words+=' --arbiter' ;;
            status | verify) words+=' --json' ;;
            down) words+=' --delete' ;;
            esac
            ;;
        esac
        # Offer options only after a dash. Any other operand is a path.
        [[ $COMP_CWORD -le 2 && $words != -* || $word == -* ]] || return 0
        ;;
    esac
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -o default -F _paxfs paxfs
