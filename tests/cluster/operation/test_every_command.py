"""Runs every line of `paxfs help all` where it cannot work. It must have its effect, or fail with the true cause."""
import contextlib, itertools, json, os, re, shlex, shutil, subprocess, tempfile, threading
from concurrent.futures import ThreadPoolExecutor

import outages
from command_table import TABLE, name_of
from harness import BIN, PATIENCE, PAXFS, Cluster, check, free_port, run, test, wait_end, wait_until

# These change the situation of the other commands, or lock the state directory, so each gets its own cluster.
SEPARATE = re.compile(r"(join|u?mount|start|stop|restart|fsck|recover|notify on|dev (?!status|verify))\b")
STATELESS = re.compile(r"(umount|fsck|backup (ls|extract|verify))\b") # these refuse --state with their usage
CREATING = ("init", "join", "restore") # a new state directory
WAITING = ("watch",)                   # by design
LIMIT_S = 60


def synopses():
    """Yields each form of each command, without its optional parts except for subcommands."""
    for line in re.findall(r"^  (\S.*?)  ", run(PAXFS, "help", "all").output, re.M):
        line = re.sub(r"\|-(?!-)", "", line).replace("group GROUP|", "").replace("...", "")
        line = re.sub(r"\[(--once|--break FILE|nK|[a-z|]+)\]", r"\1", line)
        line = re.sub(r" ?\[.*?\]| --state DIR", "", line).replace(" | ", "|")
        for words in itertools.product(*(word.split("|") for word in line.split())):
            yield words[:2] if words[:2] == ("dev", "add") else words


def command_line(c, top, number, words):
    """Fills in the placeholders, and replaces the default directories and addresses with those of the test."""
    new, backup, address = "%s/%d" % (top, number), top + "/backup", "127.0.0.4:%d" % c.port
    values = {"NAME": "old", "SNAPSHOT": "old", "NAME@SNAPSHOT": "old@s", "HOST": "n2", "OLD": "n2", "NEW": "n9",
              "SIZE": "9M", "SLOT": "1", "VALUE": "30", "ADDR:PORT": "127.0.0.2:%d" % c.port, "N": "3", "nK": "n1",
              "DIR": c.mnt(1, "dir"), "PATH": c.mnt(1, "dir"), "FILE": c.mnt(1, "dir"), "STATE_DIR": c.state(1)}
    special = {"member": {"NAME": "n2"}, "member add": {"NAME": "n8"}, "config": {"NAME": "lock-timeout"},
               "backup": {"DIR": os.path.join(top, *words[1:2]), "FILE": new}, "restore": {"FILE": backup},
               "backup ls": {"FILE": backup}, "backup verify": {"FILE": backup},
               "backup extract": {"FILE": backup, "PATH": "/dir"}, "init": {"LIST": "old=" + address},
               "mount": {"DIR": c.mnt(1)}, "umount": {"DIR": c.mnt(1)},
               "dev remove": {"nK": "n2"}, "dev replace": {"nK": "n2"}}
    for length in 1, 2:
        values.update(special.get(" ".join(words[:length]), {}))
    if "TOKEN" in words:
        values["TOKEN"] = json.loads(c.member(1, "add", "n4", "--json").output)["token"]
    line = [word if word.islower() else values[word] for word in words]
    if words[0] in CREATING: # as with /var/lib, only root can write to the parent directory
        listen = [] if "--cluster" in words else ["--listen", address]
        return [*line, *listen, "--state", "%s/state%d" % (c.dir, number)]
    if words[0] == "mount":
        return ["mount", c.state(1), *line[1:]]
    if words[0] == "dev":
        return [*line, "--dir", c.dir] + (["--base", str(c.port)] if "up" in words else [])
    return line if STATELESS.match(" ".join(words)) else [*line, "--state", c.state(1)]


def create_operands(c, top):
    os.mkdir(c.mnt(1, "dir"))
    for kind in "snapshot", "volume":
        outages.paxfs(c, 1, kind, "create", "old")
    outages.paxfs(c, 1, "backup", os.path.join(top, "backup"))
    for name in "run", "list", "prune", "forget", "verify":
        outages.paxfs(c, 1, "backup", "init", os.path.join(top, name))
        run(PAXFS, "backup", "run", os.path.join(top, name))


def run_all(c, prepare, cause, special, user=(), must_fail=lambda form: False):
    """@prepare puts n1 of the cluster that it receives into the situation that the pattern @cause names.
    @special maps the start of a command to another pattern, where the true cause differs."""
    def attempt(form, line):
        limit = 15 if line[0] in WAITING else LIMIT_S * PATIENCE
        for words in line, line[:-2]:
            done = subprocess.run(["timeout", "-k2", str(limit), *user, program, *words], cwd=top, text=True,
                                  stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            if "option '--state' is not valid" not in done.stdout:
                break
        has_ended = 0 <= done.returncode < 124 or words[0] in WAITING
        expected = next((special[start] for start in special if re.match(start, " ".join(words))), cause)
        names_cause = re.search(expected, " ".join(done.stdout.split())) and "usage: paxfs" not in done.stdout
        if must_fail(form) if done.returncode == 0 else not (has_ended and names_cause):
            return "paxfs %s: exit %d: %s" % (" ".join(words), done.returncode, done.stdout[:400])
        return None

    def attempt_separately(words):
        own = Cluster(tempfile.mkdtemp(dir=c.dir))
        try:
            with starting:
                own.port = free_port(own.nodes + 1)
                own.up()
            line = command_line(own, top, 0, words)
            if words[0] == "mount":
                run(PAXFS, "umount", own.mnt(1))
            prepare(own)
            problem = attempt(words, line)
            own.check_no_assertion()
            return problem
        finally:
            own.down()

    starting = threading.Lock() # two clusters must not choose the same port
    forms = list(synopses())
    check(len(forms) > 80, "only %d commands were found" % len(forms))
    separate = [words for words in forms if SEPARATE.match(" ".join(words))]
    with tempfile.TemporaryDirectory() as top:
        os.chmod(top, 0o1777)
        for name in "paxfs", "paxfsd", "paxfs-holder", "mount.paxfs": # the user may have no access to the build
            shutil.copy(os.path.join(BIN, name), top)
        program = os.path.join(top, "paxfs")
        create_operands(c, top)
        together = [words for words in forms if words not in separate]
        lines = [command_line(c, top, number, words) for number, words in enumerate(together)]
        prepare(c)
        with ThreadPoolExecutor(16) as clients, ThreadPoolExecutor(4) as clusters: # the daemon accepts 32 clients
            problems = list(itertools.chain(clients.map(attempt, together, lines),
                                            clusters.map(attempt_separately, separate)))
    check(not any(problems), "\n".join(filter(None, problems)))


def run_line(c, top, words, stdout=subprocess.PIPE):
    """Runs a command for n1. Returns its exit code and its errors."""
    target = ["--dir", c.dir] if words[0] == "dev" else ["--state", c.state(1)]
    if "--state" in words or "--dir" in words or words[-1] == "--" or STATELESS.match(" ".join(words)):
        target = []
    words = [*words, *target]
    at = words.index("--state") if "--state" in words else len(words)
    for line in words, words[:at] + words[at + 2:]:
        done = subprocess.run([PAXFS, *line], cwd=top, text=True, timeout=LIMIT_S * PATIENCE, check=False,
                              stdin=subprocess.DEVNULL, stdout=stdout, stderr=subprocess.PIPE)
        if "option '--state' is not valid" not in done.stderr:
            break
    return done.returncode, done.stderr


def lines_of(c, top, column):
    """Yields the command lines in a column of TABLE."""
    def expand(word):
        word = c.state(1) if word == "STATE" else word
        return {"@": c.mnt(1), "%": top}.get(word[:1], word[:1]) + word[1:]

    for name, row in TABLE.items():
        for arguments in getattr(row, column):
            yield [*name.split(), *map(expand, shlex.split(arguments))]


@contextlib.contextmanager
def table_operands(c):
    with tempfile.TemporaryDirectory() as top:
        create_operands(c, top)
        os.mkdir(c.mnt(1, "limited"))
        run(PAXFS, "quota", "set", c.mnt(1, "limited"), "--bytes", "1M")
        run(PAXFS, "restore", top + "/backup", "--new-cluster", "--state", top + "/stopped",
            "--listen", "127.0.0.4:%d" % c.port)
        yield top


@test(up=False, verify=False)
def every_command_has_a_row_in_the_table(c):
    names = {name_of(words) for words in synopses()}
    check(names <= TABLE.keys(), "add to command_table.py: %s" % sorted(names - TABLE.keys()))
    check(all(row.wrong for row in TABLE.values()), "a command has no wrong arguments")


@test(limit=300)
def every_command_fails_with_a_wrong_or_surplus_argument(c):
    def describe():
        status = c.status(1)
        check(status, "n1 has stopped")
        return ([c.pid(k) for k in c.numbers()], [(m["name"], m["address"]) for m in status["members"]],
                [v["name"] for v in status["membership"]["invited"]], outages.paxfs(c, 1, "fence", "--list").output)

    with table_operands(c) as top:
        lines = list(lines_of(c, top, "wrong"))
        for number, words in enumerate(synopses()):
            line = command_line(c, top, number, words)
            lines.append([*line, "--surplus"])
            if words[:2] != ("snapshot", "delete"): # it deletes the snapshots that exist
                lines.append([*line, "surplus", "surplus"])
        before, problems = describe(), []
        for line in lines:
            code, errors = run_line(c, top, line)
            if code <= 0:
                problems.append("paxfs %s: exit %d: %s" % (shlex.join(line), code, errors[:200]))
        check(not problems, "\n".join(problems))
        check(describe() == before, "the cluster was %s, and is now %s" % (before, describe()))


@test(limit=300)
def every_report_fails_if_its_output_cannot_be_written(c):
    with table_operands(c) as top, open("/dev/full", "w") as full:
        problems = []
        for line in *lines_of(c, top, "reports"), ["help", "all"], ["--version"], ["member", "--help"]:
            code, errors = run_line(c, top, line, full)
            has_verdict = line[0] == "doctor" and code == 1 # about this machine
            if code <= 0 or not (has_verdict or re.search("standard output|No space left", errors)):
                problems.append("paxfs %s: exit %d: %s" % (shlex.join(line), code, errors[:200]))
        check(not problems, "\n".join(problems))
        for line in ["fence", "n3"], ["unfence", "n3"], ["config", "set", "ahead", "off"], ["restart"]:
            check(run_line(c, top, line, full)[0] == 0, "%s fails, although only its confirmation is lost" % line)


@test(verify=False, limit=400)
def without_a_quorum_every_command_names_that_cause(c):
    def end_quorum(c):
        c.kill(2)
        c.kill(3)
        wait_until(lambda: "no_leader" in outages.reasons(c, 1), 20, "n1 has no quorum")
    run_all(c, end_quorum, "quorum|majority", {"fsck|recover": "daemon is (running|using)"},
            must_fail=lambda form: TABLE[name_of(form)].needs_quorum)


@test(verify=False, limit=240)
def commands_with_a_path_wait_only_for_the_first_quorum_of_a_mount(c):
    def restart():
        outages.paxfs(c, 1, "restart", "--timeout", 0, expect=None)

    def begin(*words):
        command = subprocess.Popen([PAXFS, *words], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        cleanup.callback(command.kill)
        return command

    def check_waiting(*commands):
        for command in commands:
            said = command.stderr.readline()
            check("no quorum, so the command is waiting" in said, "%s: %s" % (command.args, said))
        outages.paxfs(c, 1, "snapshot", "create", "refused", expect=1) # the usual deadline passes
        check(all(command.poll() is None for command in commands), "a command has ended without a quorum")
        c.start(2)
        for command in commands:
            check(wait_end(command, 60) == 0, "%s: %s" % (command.args, command.stderr.read()))

    outages.need_takeover()
    taken, limited, plain = (c.mnt(1, name) for name in ("taken", "limited", "plain"))
    run("mkdir", taken, limited, plain)
    run(PAXFS, "quota", "set", taken, "--inodes", 100)
    outages.paxfs(c, 1, "snapshot", "create", "old")
    for k in 1, 2, 3:
        c.kill(k)
    run(PAXFS, "mount", c.state(1), c.mnt(1))
    restart()
    with contextlib.ExitStack() as cleanup:
        check_waiting(begin("quota", "take", taken), begin("quota", "set", limited, "--inodes", "9"),
                      begin("locks", "--break", c.mnt(1)), begin("quota", "list", taken),
                      begin("snapshot", "restore", "old", plain, "--to", plain + ".old"),
                      begin("bench", c.mnt(1), "--seconds", "1"))
        c.kill(2)
        restart()
        said = run(PAXFS, "quota", "share", taken, expect=1).output
        check("no quorum" in said and "waiting" not in said, said)

        c.mount_with(1, "rw")
        check_waiting(begin("quota", "share", taken))


@test(verify=False)
def a_mount_with_fallback_lists_a_quota_without_a_quorum(c):
    c.mount_with(1, "fallback=1")
    os.mkdir(c.mnt(1, "dir"))
    outages.paxfs(c, 1, "quota", "set", c.mnt(1, "dir"), "--bytes", "7M")
    c.kill(2)
    c.kill(3)
    wait_until(lambda: c.status(1)["mount"]["fallback"], 20, "the mount falls back")
    check("/dir" in outages.paxfs(c, 1, "quota", "list", c.mnt(1, "dir")).output, "the quota is not listed")


@test(verify=False)
def without_a_daemon_every_command_names_that_cause(c):
    run_all(c, lambda cluster: cluster.kill(1), "no daemon|daemon is not|not mounted",
            {"dev": "no daemon|n1 is not running|n1 no response|start n1"})


@test(verify=False)
def for_an_ordinary_user_every_command_names_that_cause(c):
    def open_directories(c):
        path = c.node(1)
        while path not in (tempfile.gettempdir(), "/"): # those of the test runner
            os.chmod(path, os.stat(path).st_mode | 0o111)
            path = os.path.dirname(path)
    run_all(c, open_directories, "root|Permission denied", {"dev": r"\bown"},
            ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"))
