"""During an upgrade, the paxfs command and the daemon of one host have different versions."""
import errno, fcntl, json, os, re
from concurrent.futures import ThreadPoolExecutor

import outages
from files import read
from harness import PAXFS, check, run, test, wait_until
from releases import released_programs, up_with_old_host
from volumes import data, equal, write


class Commands:
    """Runs @program for node @k. Paths are relative to that node's mount."""

    def __init__(self, c, program, k=1):
        self.c, self.program, self.k = c, program, k

    def run(self, line, expect=0):
        output = run(self.program, *line.split(), cwd=self.c.mnt(self.k), expect=expect).output
        return re.sub(r"\Apaxfs: using .*\n", "", output) # the notice of which filesystem was chosen

    def json(self, line):
        return json.loads(self.run(line + " --json"))

    def fails(self, line, cause):
        check_cause(self.run(line, 1), cause)


def check_cause(output, cause):
    check(re.search(cause, " ".join(output.split())), "expected '%s': %s" % (cause, output))


def check_status_and_settings(c, one, two):
    wait_until(lambda: not outages.reasons(c, 1), 20, "n1 is fine")
    check_cause(one.run("status"), "n1: fine")
    equal([member["name"] for member in one.json("status")["members"]], ["n1", "n2", "n3"])
    one.run("verify")
    for name, value in (("lock-timeout", "30"), ("log-level", "warn"), ("snapshot-access", "all"),
                        ("stale-access", "all"), ("ahead", "off")):
        one.run("config set %s %s" % (name, value))
        equal(one.run("config get " + name).strip(), value)
    check_cause(two.run("config list"), "lock-timeout 30")
    one.fails("config set lock-timeout 1", "3600")
    one.fails("member promote n9", "n9")


def check_snapshots(c, one, two):
    write(c.mnt(1, "file"), b"before")
    one.run("snapshot create first")
    one.fails("snapshot create first", "exists")
    equal([snapshot["name"] for snapshot in two.json("snapshot list")["snapshots"]], ["first"])
    for options in "", "--in-place --no-undo":
        write(c.mnt(1, "file"), b"after")
        check_cause(one.run("snapshot diff first"), "/file")
        one.run("snapshot restore first file " + options)
        equal(read(c.mnt(2, "file")), b"before")
    one.fails("snapshot restore first missing", "not exist")
    one.run("snapshot delete first")
    for line in "delete first", "keep first", "restore first file":
        one.fails("snapshot " + line, "not exist")
    equal(one.json("snapshot list")["snapshots"], [])


def check_quotas(c, one, two):
    def check_writers(*writers):
        equal([write(c.mnt(k, "dir", "file")) for k in (1, 2)], [0 if k in writers else errno.EROFS for k in (1, 2)])

    os.mkdir(c.mnt(1, "dir"))
    for verb in "take", "release", "remove":
        one.fails("quota %s dir" % verb, "no quota")
    one.run("quota set dir --bytes 1M")
    equal([quota["limit_bytes"] for quota in two.json("quota list")["quotas"]], [1 << 20])
    one.run("quota take dir")
    for verb in "take", "release", "share":
        two.fails("quota %s dir" % verb, r"(?<!/)n1")
    check_writers(1)
    two.run("quota take dir --force")
    check_writers(2)
    two.run("quota release dir")
    check_writers()
    one.run("quota share dir")
    check_writers(1, 2)
    one.run("quota remove dir")


def check_volumes(c, one, two):
    one.run("volume create v --size 1M")
    one.fails("volume create v --size 2M", "exists")
    write(data(c, 1, "v", "file"), b"before")
    one.run("volume snapshot v@s")
    write(data(c, 1, "v", "file"), b"after")
    one.run("volume restore v@s")
    equal(read(data(c, 2, "v", "file")), b"before")
    one.run("volume resize v 2M")
    equal([volume["size_bytes"] for volume in two.json("volume list")["volumes"]], [2 << 20])
    one.run("volume remove v")
    one.fails("volume resize v 3M", "not exist")


def check_locks_and_fences(c, one, two):
    with open(c.mnt(3, "locked"), "w") as first, open(c.mnt(2, "locked")) as second:
        fcntl.flock(first, fcntl.LOCK_EX)
        check_cause(one.run("locks"), "%d held flock .* n3" % os.fstat(first.fileno()).st_ino)
        one.run("locks --break locked")
        fcntl.flock(second, fcntl.LOCK_EX | fcntl.LOCK_NB)
    one.fails("fence n9", "n9")
    one.run("fence n3")
    check_cause(two.run("fence --list"), "n3")
    equal(write(c.mnt(3, "fenced")), errno.EIO)
    check_cause(run(one.program, "snapshot", "create", "s", "--state", c.state(3), expect=1).output, "fenced")
    one.run("unfence n3")
    check("n3" not in two.run("fence --list"), "n3 is still fenced")


def check_without_quorum(c, program):
    def attempt(line):
        output = run(program, *line.split(), "--state", c.state(1), expect=2 if line == "status" else 1).output
        check_cause(line + ": " + output, "quorum|majority")

    c.kill(2)
    c.kill(3)
    wait_until(lambda: "no_leader" in outages.reasons(c, 1), 20, "n1 has no quorum")
    lines = "status", "snapshot create late", "fence n2", "config set lock-timeout 20", "ahead on", "member add n4"
    with ThreadPoolExecutor(len(lines)) as pool:
        list(pool.map(attempt, lines))


def check_with_quorum(c, program):
    for step in check_status_and_settings, check_snapshots, check_quotas, check_volumes, check_locks_and_fences:
        step(c, Commands(c, program, 1), Commands(c, program, 2))


@test(up=False, verify=False)
def the_commands_of_the_last_release_work_with_the_current_daemon(c):
    program = up_with_old_host(c).paxfs # after a rise, no older program opens the state directory
    check_with_quorum(c, program)
    check_without_quorum(c, program)


@test(up=False, verify=False)
def the_current_commands_work_with_a_daemon_of_the_last_release(c):
    released_programs(c).up()
    check_with_quorum(c, PAXFS)
    check_without_quorum(c, PAXFS)

