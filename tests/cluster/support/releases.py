"""The programs and archives of released versions, and clusters that are upgraded from them."""
import ctypes, json, os, random, shutil

import harness, light_member
from changes import Changes
from harness import check, note, run, skip, wait_until
from kernels import kernel
from light_member import CHUNK, LIGHT, VOTERS
from unconfirmed import check_no_loss

# The archives in tests/compat are named after these commits. Only the programs of LAST are run.
RELEASED = "f9b9dab" # version 0.1.0
SECOND = "cf21b02"   # version 0.2.0
PREVIOUS = "e6ee6f5" # version 0.3.0
FOURTH = "41e1a5a"   # version 0.4.0
FIFTH = "709cacdd"   # version 0.5.0
SIXTH = "c3310ed5"   # version 0.6.0
SEVENTH = "4558a28c" # version 0.7.0
NINTH = "c86b1343"   # version 0.9.0, which also contains feature level 8
ELEVENTH = "95d182cc"   # version 0.11.0, which also contains feature level 10
TWELFTH = "e2be76a3"    # version 0.12.0
THIRTEENTH = "114db5c5" # version 0.13.0
FOURTEENTH = "b361ef29" # version 0.14.1
LAST_OF_14 = "edefc6f0" # version 0.14.2
FIFTEENTH = "bbda4c3e"  # the commit that finished feature level 15, before the release of 1.0.0
LAST_OF_15 = "7a7c5e63" # version 1.0.0
SIXTEENTH = "51202e76"  # the commit that finished feature level 16, before the release of 1.1.0
LAST = "64ef75f8"       # version 1.1.0, the last release
FLOOR = 16           # the feature level of LAST
LEVEL = 16           # the current feature level
COMPAT = os.path.join(harness.REPOSITORY, "tests", "compat")
CLONE_NEWNET = 0x40000000
CACHE_SIZE = 4 * CHUNK # of a light member


class Programs:
    """The programs of a different version, for use on individual nodes of a cluster."""

    def __init__(self, c: harness.Cluster, folder: str, **environment: str) -> None:
        self.c, self.paxfs = c, os.path.join(folder, "paxfs")
        self.environment = dict(os.environ, **environment)

    def dev(self, *arguments: object, expect: int = 0) -> str:
        return harness.run_dev(self.paxfs, *arguments, "--dir", self.c.dir, timeout=150, env=self.environment,
                               expect=expect).output

    def command(self, k: int, *arguments: object) -> str:
        return run(self.paxfs, *arguments, "--state", self.c.state(k), env=self.environment).output

    def up(self, has_light: bool = False) -> None:
        c = self.c
        self.dev("up", c.nodes, "--base", c.port)
        await_level(c, FLOOR) # version 1.1.0 rises to it after its start
        if has_light:
            self.add_light()

    def add_light(self) -> None:
        c = self.c
        token = json.loads(self.command(1, "member", "add", "n%d" % LIGHT, "--light", "--json"))["token"]
        light_member.prepare_node(c, LIGHT)
        self.command(LIGHT, "join", token, "--listen", "127.0.0.%d:%d" % (LIGHT, c.port))
        self.command(LIGHT, "config", "set", "cache-size", CACHE_SIZE)
        self.start(LIGHT)

    def start(self, k: int, expect: int = 0) -> str:
        return self.dev("start", "n%d" % k, expect=expect)

    def add(self) -> None:
        self.dev("add")

    def runs(self, k: int) -> bool:
        return os.path.samefile("/proc/%d/exe" % self.c.pid(k), self.paxfs + "d")


def released_programs(c: harness.Cluster, commit: str = LAST) -> Programs:
    output = run(os.path.join(COMPAT, "build"), commit, timeout=100).output
    programs = Programs(c, output.splitlines()[-1])
    programs.environment.pop("PAXFS_UNFINISHED", None) # it would claim the next level, without its features
    return programs


def next_programs(c: harness.Cluster) -> Programs:
    """The programs of a version with one more feature level (tests/compat/next_level.c)."""
    return Programs(c, os.path.join(os.path.dirname(harness.TOOLS), "next"), PAXFS_UNFINISHED="1")


def stay_at_finished_level() -> None:
    """The programs that this test starts from now on lack LEVEL_BEGUN, whatever the environment of the run."""
    os.environ.pop("PAXFS_UNFINISHED", None)


def is_one_invitation(*tokens: str) -> bool:
    """A repeated request prints the same token, unless tokens name keys: then each has a secret of its own."""
    secrets, rests = zip(*((fields.pop(2), tuple(fields[:3])) for fields in (t.split(":") for t in tokens)))
    return len(set(rests)) == 1 and (len(set(secrets)) == len(tokens) if ":keys-" in tokens[0] else len(set(tokens)) == 1)


def check_no_quarantine(c: harness.Cluster) -> None:
    for k in c.numbers():
        check("event=quarantined" not in c.log(k), "n%d was in quarantine" % k)


def finish(c: harness.Cluster, k: int, expect: int = 0) -> str:
    return run(harness.PAXFS, "upgrade", "finish", "--state", c.state(k), expect=expect, timeout=30).output


def level(c: harness.Cluster, k: int) -> int:
    return c.status(k)["membership"]["level"]


def await_level(c: harness.Cluster, least: int) -> None:
    for k in c.running():
        wait_until(lambda: level(c, k) >= least, 30, "n%d has feature level %d" % (k, least))


def level_of(version: str) -> int:
    major, minor = map(int, version.split(".")[:2])
    return {0: 0, 1: 15}[major] + minor


def up_with_old_host(c: harness.Cluster, old: int = 3) -> Programs:
    """Only node @old runs the last release, which keeps the feature level at FLOOR. Returns its programs."""
    previous = released_programs(c)
    previous.up()
    for k in c.numbers():
        if k != old:
            c.stop(k)
            c.start(k)
    return previous


def extract(c: harness.Cluster, archive: str) -> None:
    # The stored addresses use port 7600, which another cluster on this machine may be using.
    check(ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0, "cannot create a network namespace")
    run("ip", "link", "set", "lo", "up")
    os.mkdir(c.dir)
    run("tar", "--zstd", "-xf", os.path.join(COMPAT, archive + ".tar.zst"), "-C", c.dir)


class Installation(Programs):
    """The programs of one node, which install() replaces as a package manager does."""

    def __init__(self, c: harness.Cluster, k: int, folder: str) -> None:
        super().__init__(c, os.path.join(c.node(k), "bin"))
        self.k = k
        os.mkdir(os.path.dirname(self.paxfs))
        self.install(folder)
        c.stop(k)
        self.start(k)

    def install(self, folder: str) -> None:
        for name in "paxfs", "paxfsd", "mount.paxfs", "paxfs-holder":
            path = os.path.join(os.path.dirname(self.paxfs), name)
            os.rename(shutil.copy(os.path.join(folder, name), path + ".new"), path)

    def restart(self, folder: str) -> None:
        self.install(folder)
        run(self.paxfs, "restart", "--state", self.c.state(self.k))
        check(self.runs(self.k), "n%d does not run the installed daemon" % self.k)


def await_write_behind(c: harness.Cluster, k: int) -> None:
    before = c.changes_made(k)
    wait_until(lambda: c.changes_made(k) > before + 20, 20, "n%d uses write-behind" % k)


class Upgrade:
    """A cluster of the last release whose hosts keep their mounts while they are upgraded. One follower is
    upgraded by a restart, the other by a crash, and the leader last."""

    def __init__(self, c: harness.Cluster, has_light: bool = False) -> None:
        if kernel() < (6, 9):
            skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")
        self.c, self.raises_level = c, FLOOR < LEVEL
        self.previous = released_programs(c)
        self.old = os.path.dirname(self.previous.paxfs)
        self.previous.up(has_light)
        self.hosts = {k: Installation(c, k, self.old) for k in c.numbers()}
        self.devices = [os.stat(c.mnt(k)).st_dev for k in self.hosts]
        self.leader = c.leader()
        self.restarted, self.crashed = random.sample([k for k in VOTERS if k != self.leader], 2)

    def check_only_leader_is_old(self) -> None:
        check(self.hosts[self.crashed].runs(self.crashed), "n%d does not run the installed daemon" % self.crashed)
        if not self.raises_level:
            return
        wanted = "n%d runs paxfs %s; upgrade it" % (self.leader, self.c.status(self.leader)["node"]["version"])
        # Until the new daemon has connected to both other hosts, the refusal may name the one that is missing.
        wait_until(lambda: wanted in finish(self.c, self.crashed, expect=1), 20, "the old host is named")

    def finish_under_load(self, works: dict[int, Changes]) -> None:
        """All hosts are upgraded. Raise the feature level, end the load, and check that nothing was lost."""
        c = self.c
        leader = c.leader()
        wait_until(lambda: all(m["connected"] for m in c.status(leader)["members"]), 20, "all are connected")
        finish(c, leader)
        for k in works:
            wait_until(lambda k=k: level(c, k) == LEVEL, 20, "n%d has the new level" % k)
            await_write_behind(c, k)
        for work in works.values():
            work.end()
        for k, work in works.items():
            work.kept(k % len(works) + 1)
        note("%d changes" % sum(work.done for work in works.values()))
        check([os.stat(c.mnt(k)).st_dev for k in works] == self.devices, "a filesystem was mounted again")
        c.stop(leader)
        if self.raises_level:
            check("upgrade paxfs on this host" in self.previous.start(leader, expect=1), "the remedy is not named")
        c.start(leader)
        check_no_loss(c)
        check_no_quarantine(c)
