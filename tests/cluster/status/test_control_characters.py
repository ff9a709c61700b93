"""No program prints a control character that it received in an argument or in a name."""
import os, re, shlex

from harness import BIN, PAXFS, check, run, test
from hosts import Network

# $X has C0 and C1 controls and invalid UTF-8; $D is a directory of that name.
PRELUDE = r"X=$'x\e[2J\a\r\xc2\x9b\xff'; D=/srv/m/$X; mkdir -p /tmp/work; cd /tmp/work"
CONTROL = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\ufffd]")
PROGRAMS = "paxfsd", "mount.paxfs", "paxfs-docker", "paxfs-csi"
ENDLESS = "--watch", "--foreground"

SUCCEEDING = """
paxfs quota set "$D" --bytes 1G; paxfs quota list; paxfs quota take "$D"; paxfs quota share "$D"
paxfs snapshot create s; date >"$D/$X"; ln -s "$X" "$D/link"; paxfs snapshot diff s; paxfs trace "$D/$X"
cp /usr/bin/flock "/tmp/$X"; "/tmp/$X" "$D/$X" paxfs locks; flock "$D/$X" paxfs locks --break "$D/$X"
paxfs backup "b$X"; paxfs backup ls "b$X" --recursive; paxfs backup verify "b$X"
paxfs backup extract "b$X" "/$X" --to "e$X"
paxfs snapshot restore s "$D" --in-place --dry-run; paxfs snapshot restore s "$D"; paxfs quota remove "$D"
paxfs backup init "d$X"; paxfs backup run "d$X"; paxfs backup list "d$X"; paxfs backup prune "d$X"; paxfs status || :
paxfs restore "b$X" --new-cluster --state "r$X" --listen 127.0.0.1:7700; paxfs fsck "r$X"
paxfs recover --state "r$X" || :; paxfs recover --state "r$X" --force-new-cluster; paxfs doctor --state "r$X" || :
paxfs mount "r$X" "m$X" --update-fstab; paxfs status --state "r$X" || :; paxfs stop --state "r$X"; cat "m$X"/*
paxfs init --state "i$X" --listen 127.0.0.1:7800; paxfs debug "g$X"
paxfs dev up 1 --dir "v$X" --base 7900; paxfs dev status --dir "v$X"; paxfs dev down --delete --dir "v$X"
"""


def forms():
    """Yields each command and subcommand of the help texts, with the options that its help names."""
    overview = run(PAXFS, "help", "all").output
    for verb in sorted(set(re.findall(r"^  ([a-z]+) ", overview, re.M))):
        usage = run(PAXFS, verb, "--help").output
        found = re.findall(r"(?:^  |paxfs )%s \[?([a-z][a-z|-]*)" % verb, overview + usage, re.M)
        options = set(re.findall(r"(?<![\w-])(--[a-z-]+|-o)\b", usage))
        for word in ["", *sorted({word for words in found for word in words.split("|")})]:
            yield "paxfs %s %s" % (verb, word), options
    for program in PROGRAMS:
        yield program, set(re.findall(r"(?<![\w-])(--[a-z-]+|-o)\b", run(os.path.join(BIN, program), "--help").output))


def lines_for(command, options):
    """No path below /dev/null can be created, so nothing is started."""
    bad = '"/dev/null/$X"'
    for arguments in bad, bad + " " + bad, bad + " n1", "n1 " + bad, '"--$X"', "-$'\\e'":
        yield "%s %s" % (command, arguments)
    for option in sorted(options.difference(ENDLESS)):
        yield "%s %s %s %s" % (command, option, bad, bad)


def check_clean(host, lines):
    script = "".join("echo; echo %s; %s\n" % (shlex.quote("@ " + line), line) for line in lines)
    output = host.run(PRELUDE + "\n" + script, expect=None).output
    wrong = [part[:300] for part in output.split("\n@ ") if CONTROL.search(part)]
    check(not wrong, "%d commands print control characters: %r" % (len(wrong), wrong[:12]))
    return output


def prepare(network):
    host, = network.hosts
    host.run(PRELUDE + '; paxfs init --listen 127.0.0.1 && paxfs mount /srv/m && mkdir "$D"')
    return host


@test(up=False, verify=False)
def no_command_prints_the_control_characters_of_a_wrong_argument(c):
    commands = list(forms())
    check(len(commands) > 80, "the help texts name only %d commands" % len(commands))
    with Network(c, 1) as network:
        host = prepare(network)
        settings = [line.split()[0] for line in host.run("paxfs config get").output.splitlines()]
        check_clean(host, ['paxfs "$X"'] + ['paxfs config set %s "$X"' % name for name in settings])
        for command, options in commands:
            check_clean(host, lines_for(command, options))
        host.run("paxfs member ls") # the daemon has been there for all commands


@test(up=False, verify=False)
def no_command_prints_the_control_characters_of_a_name(c):
    with Network(c, 1) as network:
        lines = ['! paxfs member remove "$X"', '! paxfs member replace "$X" n1', *re.split("; |\n", SUCCEEDING.strip())]
        output = check_clean(prepare(network), [line + " || echo failed: $?" for line in lines])
        failed = [part for part in output.split("\n@ ") if re.search(r"^failed: \d", part, re.M)]
        check(not failed, failed)
