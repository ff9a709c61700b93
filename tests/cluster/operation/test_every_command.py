"""Runs every line of `paxfs help all` where it cannot work. It must succeed, or end with the true cause."""
import concurrent.futures, itertools, os, re, shutil, subprocess, tempfile

import outages
from harness import PAXFS, check, run, test, wait_until

# These create, start or stop what the other commands need, or do not use a daemon.
OTHERS = re.compile(r"(init|join|u?mount|start|stop|restart|restore|recover|dev|fsck|backup (ls|extract|verify))\b")
WAITING = ("watch",) # by design
RESTARTING = ["notify", "on"]
LIMIT_S = 60


def synopses():
    """Yields each form of each command, without its optional parts except for subcommands."""
    for line in re.findall(r"^  (\S.*?)  ", run(PAXFS, "help", "all").output, re.M):
        line = re.sub(r"\|-(?!-)", "", line).replace("group GROUP|", "").replace("...", "")
        line = re.sub(r"\[(--once|--break FILE|[a-z|]+)\]", r"\1", line)
        line = re.sub(r" ?\[.*?\]", "", line).replace(" | ", "|")
        if not OTHERS.match(line):
            yield from itertools.product(*(word.split("|") for word in line.split()))


def command_line(c, top, number, words):
    values = {"NAME": "old", "SNAPSHOT": "old", "NAME@SNAPSHOT": "old@s", "HOST": "n2", "OLD": "n2", "NEW": "n9",
              "SIZE": "9M", "SLOT": "1", "VALUE": "30", "ADDR:PORT": "127.0.0.2:%d" % c.port,
              "DIR": c.mnt(1, "dir"), "PATH": c.mnt(1, "dir"), "FILE": c.mnt(1, "dir")}
    values.update({"member": {"NAME": "n8" if "add" in words else "n2"}, "config": {"NAME": "lock-timeout"},
                   "backup": {"DIR": "%s/%s" % (top, words[1:2] and words[1]), "FILE": "%s/%d" % (top, number)},
                   }.get(words[0], {}))
    return [values[word] if word[0].isupper() else word for word in words]


def run_all(c, prepare, cause, user=()):
    def attempt(words):
        limit = 15 if words[0] in WAITING else LIMIT_S
        for state in ["--state", c.state(1)], []:
            done = subprocess.run(["timeout", "-k2", str(limit), *user, program, *words, *state], cwd=top, text=True,
                                  stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            if "option '--state' is not valid" not in done.stdout:
                break
        has_ended = done.returncode < 124 or words[0] in WAITING
        if done.returncode != 0 and not (has_ended and re.search(cause, " ".join(done.stdout.split()))):
            return "paxfs %s: exit %d: %s" % (" ".join(words), done.returncode, done.stdout[:400])
        return None

    with tempfile.TemporaryDirectory() as top:
        os.chmod(top, 0o1777)
        program = shutil.copy(PAXFS, top)
        os.mkdir(c.mnt(1, "dir"))
        for kind in "snapshot", "volume":
            outages.paxfs(c, 1, kind, "create", "old")
        for name in "run", "list", "prune", "forget":
            outages.paxfs(c, 1, "backup", "init", os.path.join(top, name))
            run(PAXFS, "backup", "run", os.path.join(top, name))
        commands = [command_line(c, top, *numbered) for numbered in enumerate(synopses())]
        check(len(commands) > 60, "only %d commands were found" % len(commands))
        prepare()
        with concurrent.futures.ThreadPoolExecutor(16) as pool: # the daemon accepts 32 clients
            problems = list(pool.map(attempt, [words for words in commands if words != RESTARTING]))
        problems.append(attempt(RESTARTING))
    check(not any(problems), "\n".join(filter(None, problems)))


@test(verify=False, limit=400)
def without_a_quorum_every_command_names_that_cause(c):
    def end_quorum():
        c.kill(2)
        c.kill(3)
        wait_until(lambda: "no_leader" in outages.reasons(c, 1), 20, "n1 has no quorum")
    run_all(c, end_quorum, "quorum|majority")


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
    run_all(c, lambda: c.kill(1), "no daemon|daemon is not|not mounted")


@test(verify=False)
def for_an_ordinary_user_every_command_names_that_cause(c):
    def open_directories():
        path = c.node(1)
        while path not in (tempfile.gettempdir(), "/"): # those of the test runner
            os.chmod(path, os.stat(path).st_mode | 0o111)
            path = os.path.dirname(path)
    run_all(c, open_directories, "root|Permission denied", ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"))
