"""Archives of clusters that were killed under load, for tests/cluster/operation/test_killed.py.

The hosts are killed at different moments, so each has another checkpoint and another end of its log. The last one, n1,
is the leader, and has accepted slots that no majority has. The file reports.json lists what `fsync` had confirmed."""
import contextlib, fcntl, hashlib, itertools, json, os, re, time

import harness, light_member, outages, services, trees
from clocks import leads
from harness import check, run, wait_until
from light_member import LIGHT, MIB
from records import cluster, content, pack

FILES = 3         # that each writer syncs between two steps
DISK = 3072 * MIB # its log retains a 16th; write-behind with four members needs nearly this size


class Writer:
    """A process that changes a new directory until its host is killed. Its record is outside the mount."""

    def __init__(self, c: harness.Cluster, k: int) -> None:
        self.c, self.k, self.record = c, k, os.path.join(c.dir, "synced%d" % k)
        trees.write(self.record, b"")
        self.pid = services.fork(self.work_until_error)

    def work_until_error(self) -> None:
        with contextlib.suppress(OSError):
            self.work()

    def confirm(self, name: str, data: bytes) -> None:
        with open(self.record, "a") as f:
            print(json.dumps(["n%d/%s" % (self.k, name), len(data), hashlib.sha256(data).hexdigest()]), file=f)

    def work(self) -> None:
        os.makedirs(self.c.mnt(self.k, "n%d" % self.k, "done"))
        os.chdir(self.c.mnt(self.k, "n%d" % self.k))
        lock, deleted, log = (os.open(name, os.O_RDWR | os.O_CREAT | os.O_APPEND) for name in ("lock", "deleted", "log"))
        fcntl.flock(lock, fcntl.LOCK_EX)
        os.unlink("deleted")
        done, lines = os.open("done", os.O_RDONLY), b""
        for i in itertools.count():
            data, line = content(1 + i * 7919 % 9000), b"%d\n" % i
            with open("new", "wb", 0) as f:
                fcntl.lockf(f, fcntl.LOCK_EX)
                f.write(data)
                os.rename("new", "done/%d" % i)
                os.write(log, line)
                lines += line
                for fd in f.fileno(), log, done:
                    os.fsync(fd)
                self.confirm("done/%d" % i, data)
                self.confirm("log", lines)
            os.write(deleted, line)
            for _ in range(2): # no fsync covers these until the next file
                trees.write("unsynced.new", line)
                os.rename("unsynced.new", "unsynced")
                time.sleep(0.4)

    def synced(self) -> dict[str, list]:
        """{path: [size, SHA-256]}. The log may have grown since."""
        return {path: rest for path, *rest in map(json.loads, trees.read(self.record).split(b"\n")[:-1])}


class Scene:
    def __init__(self, c: harness.Cluster, *writers: int) -> None:
        self.c, self.slots = c, {}
        wait_until(lambda: leads(c, 1), 20, "n1 leads")
        self.writers = [Writer(c, k) for k in writers]

    def await_load(self) -> None:
        """A cluster whose arbiter votes has no write-behind."""
        for w in (w for w in self.writers if self.c.pid(w.k)):
            files, changes = len(w.synced()), self.c.changes_made(w.k)
            wait_until(lambda: len(w.synced()) >= files + FILES, 10, "n%d syncs files" % w.k)
            if not (self.c.has_arbiter and self.slots):
                wait_until(lambda: self.c.changes_made(w.k) > changes, 10, "n%d uses write-behind" % w.k)

    def kill(self, k: int) -> None:
        self.await_load()
        self.slots["n%d" % k] = self.c.status(k)["slot_applied"]
        self.c.kill(k)

    def kill_majority(self, follower: int) -> None:
        """Kills the last follower, and then the leader."""
        c = self.c
        self.kill(follower)
        time.sleep(0.5) # for further proposals
        decided = c.status(1)["slot_decided"]
        c.kill(1)
        self.slots["n1"] = int(re.search(r"last change: slot (\d+)", outages.paxfs(c, 1, "recover").output)[1])
        check(self.slots["n1"] > decided, "n1 has no undecided slot; repeat the command")

    def pack(self, out: str) -> None:
        for w in self.writers:
            os.waitpid(w.pid, 0)
        for k in self.c.numbers(): # the tests then extract less
            run("find", self.c.state(k), "-size", "+1M", "-exec", "fallocate", "--dig-holes", "{}", ";")
        synced = {path: entry for w in self.writers for path, entry in w.synced().items()}
        pack(self.c, {"synced": synced, "slots": self.slots}, out)


def outrun_logs(c: harness.Cluster) -> None:
    """The logs of n1 and n2 then lack slots that the stopped n3 needs. Zeros take no space in the archive."""
    def are_collected() -> bool:
        with open(c.mnt(1, "ballast"), "wb", 0) as f:
            f.write(bytes(8 * MIB))
            os.fsync(f.fileno())
        return all(c.status(k)["log"]["slot_first"] > missed for k in (1, 2))
    missed = c.status(1)["slot_applied"]
    wait_until(are_collected, 60, "the logs are collected")
    os.unlink(c.mnt(1, "ballast"))
    wait_until(lambda: c.status(1)["space"]["used"] < 4 * MIB, 30, "the ballast is freed")
    for k in 1, 2:
        outages.paxfs(c, k, "compact")


def store_with_light_member(out: str) -> None:
    """n3 is killed so early that it needs a state transfer. The light member n4, n2 and n1 follow."""
    with cluster() as c:
        outages.prepare(c.give_disks(DISK))
        light_member.add(c)
        scene = Scene(c, 1, 2, 3, LIGHT)
        scene.kill(3)
        outrun_logs(c)
        wait_until(lambda: leads(c, 1), 20, "n1 leads")
        scene.kill(LIGHT)
        scene.kill_majority(2)
        scene.pack(out)


def store_with_arbiter(out: str) -> None:
    """n2 is killed first, so the later changes are only on n1 and in the log of the arbiter n3."""
    with cluster() as c:
        c.with_arbiter().up()
        scene = Scene(c, 1, 2)
        scene.kill(2)
        scene.kill_majority(3)
        scene.pack(out)
