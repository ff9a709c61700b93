"""Archives of the records that feature levels 10 and later have added, for tests/cluster/operation/test_archives.py.

store.py sets PAXFS_BIN, so the harness runs the programs of the release. Each archive
has the file reports.json, with the output of those programs."""
import contextlib, fcntl, json, os, random, signal, sys, time

import early_changes, failovers, files, harness, light_member, outages, trees
from archives import (BARS_LEVEL, CLOSES_LEVEL, CONDITIONS_LEVEL, FILE_CLAIMS_LEVEL, INCIDENTS_LEVEL, JOBS_LEVEL,
                      LIGHT_LEVEL, MARKS_LEVEL, OVERDUE_HOURS, PLACE, PORT, report)
from docker_client import PODMAN_ID, Plugin
from harness import PAXFS, PAXFSD, check, run, wait_until
from inotify import CLOSE_WRITE, Watch
from joining import join
from late_requests import run_late
from light_member import CHUNK, LIGHT
from outages import paxfs
from services import Services
from snapshots import paused
from state_copies import knows_more, take_copy

HERE = os.path.dirname(os.path.abspath(__file__))
REPORTS = ("status", "locks", "fence --list", "config list", "quota list", "snapshot list", "volume list",
           "volume list --snapshots", "volume list --removed", "volume retention")
HOST_SETTINGS = (("http", "127.0.0.2:7700", 11), ("log-level", "debug", 11), ("reads", "majority", 11),
                 ("lock-fence", "file", 11), ("lock-servers", "a.service,b*", 11), ("notify", "on", 11),
                 ("distant-reads", "remote", 12)) # with the first feature level that has an archive of the setting


@contextlib.contextmanager
def cluster(nodes: int = 3):
    c = harness.Cluster(os.path.dirname(PLACE), nodes)
    c.dir, c.port = PLACE, PORT
    try:
        yield c
    except BaseException:
        print(c.log_tails(), file=sys.stderr)
        raise
    finally:
        c.down()


def content(size: int) -> bytes:
    """Each chunk is different, but compresses well."""
    return (random.randbytes(251) * (size // 251 + 1))[:size]


def fill(directory: str) -> None:
    os.makedirs(directory, exist_ok=True)
    for i in range(4):
        trees.write("%s/%d" % (directory, i), content(300))


def empty(directory: str) -> None:
    run("find", directory, "-type", "f", "-delete")


def await_checkpoint(c: harness.Cluster, *hosts: int) -> None:
    slot = max(c.status(k)["slot_applied"] for k in hosts)
    wait_until(lambda: all(c.status(k)["slot_checkpointed"] >= slot for k in hosts), 20, "a checkpoint")


def crash(c: harness.Cluster, *hosts: int) -> None:
    """Kill the hosts simultaneously."""
    for k in hosts:
        c.signal(k, signal.SIGSTOP)
    for k in hosts:
        c.kill(k)


def inspections(c: harness.Cluster, *hosts: int) -> dict[str, str]:
    return {"recover n%d" % k: paxfs(c, k, "recover").output for k in hosts}


def pack(c: harness.Cluster, reports: dict, out: str, *further: str) -> None:
    with open(os.path.join(c.dir, "reports.json"), "w") as f:
        json.dump(reports, f, indent=1)
    os.makedirs(os.path.dirname(out), exist_ok=True)
    run("tar", "-I", "zstd -19 --long", "--hole-detection=raw", "-cSf", out, "-C", c.dir, "--exclude", "*.sock",
        "dev", "reports.json", *("n%d/state" % k for k in c.numbers()), *further)


# ---- locks and pins; these functions run in the processes of services

def hold_flock(path: str) -> None:
    fcntl.flock(os.open(path, os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)


def hold_range(path: str, kind: int, start: int, size: int) -> None:
    fcntl.lockf(os.open(path, os.O_RDWR | os.O_CREAT), kind, size, start)


def hold_open(path: str) -> None:
    os.open(path, os.O_RDONLY)


def take_locks(c: harness.Cluster, services: Services) -> None:
    """n1 revokes a lock of the absent n3, which fences that service, and holds a range for which n2 waits."""
    standby = services.new("standby.service").process()
    standby.call(hold_flock, c.mnt(1, "taken"))
    standby.call(hold_range, c.mnt(1, "contended"), fcntl.LOCK_SH, 10, 20)
    services.new("waiter.service").process().begin(hold_range, c.mnt(2, "contended"), fcntl.LOCK_EX, 15, 0)
    wait_until(lambda: {lock["state"] for lock in outages.locks(c, 1)} == {"held", "waiting", "silent", "revoked"},
               20, "a lock is in each state")


# ---- volumes and jobs

def attach(c: harness.Cluster, k: int, name: str) -> None:
    with Plugin(c, k) as plugin:
        wait_until(lambda: not plugin.attempt("Mount", Name=name, ID=PODMAN_ID)["Err"], 20, "n%d uses %s" % (k, name))


@contextlib.contextmanager
def killed_after(command: list[str], calls: str):
    """The command pauses at the first of these system calls, and is killed at the end of the block."""
    with paused(command, calls, 1) as process:
        check(process.poll() is None, "the command did not pause: %s" % command)
        yield
        os.killpg(process.pid, signal.SIGKILL)


def use_volumes(c: harness.Cluster, level: int) -> None:
    def volume(line: str) -> None:
        paxfs(c, 1, "volume", *line.split())

    attach(c, 1, "guarded") # bars n3
    volume("retention 3650d")
    volume("create exclusive --size 1M --owner 7:8 --mode 2750 --exclusive")
    attach(c, 1, "exclusive")
    volume("create shared" + (" --shared" if level >= BARS_LEVEL else ""))
    fill(c.mnt(1, "volumes/shared/data"))
    for line in "snapshot shared@full", "create removed --from shared@full", "remove removed":
        volume(line)
    empty(c.mnt(1, "volumes/shared/data"))
    with killed_after([PAXFS, "volume", "restore", "shared@full", "--state", c.state(1)], "copy_file_range"):
        pass


def restore(c: harness.Cluster, k: int, name: str):
    """A restore in place of the new directory @name, from a snapshot of that name. It never completes."""
    fill(c.mnt(k, name))
    paxfs(c, k, "snapshot", "create", name)
    empty(c.mnt(k, name))
    return killed_after([PAXFS, "snapshot", "restore", name, c.mnt(k, name), "--in-place"], "copy_file_range")


def init_backups(c: harness.Cluster, k: int, name: str, *options: object) -> str:
    path = os.path.join(c.dir, "backups", name)
    paxfs(c, k, "backup", "init", path, "--keep", "last=5", "--full-every", 3, *options)
    return path


def back_up(c: harness.Cluster, level: int) -> None:
    """The directory `good` has a chain of two backups. The others have each further result of a job."""
    os.mkdir(os.path.join(c.dir, "backups"))
    if level >= JOBS_LEVEL:
        paths = {name: init_backups(c, 2, name, "--overdue-after", 0)
                 for name in ("unused", "failed", "interrupted", "lost")}
        time.sleep(2) # the two times in the record of a job must differ
        os.rename(paths["failed"], paths["failed"] + ".away")
        paxfs(c, 2, "backup", "run", paths["failed"], expect=1)
        with killed_after([PAXFS, "backup", "run", paths["interrupted"]], "mkdir,mkdirat"):
            pass
        paxfs(c, 2, "backup", "run", paths["lost"])
        run("find", paths["lost"], "-name", "*.pax", "-delete")
        paxfs(c, 2, "backup", "run", paths["lost"], expect=2)
    good = init_backups(c, 1, "good", *(("--overdue-after", OVERDUE_HOURS) if level >= JOBS_LEVEL else ()))
    for name in "first", "second":
        fill(c.mnt(1, name))
        paxfs(c, 1, "backup", "run", good)


# ---- marks, file claims and closes

def mark_files(c: harness.Cluster) -> None:
    os.mkdir(c.mnt(1, "marks"))
    run("sh", "-ec", "for f in once log shrunk; do echo first >$f; done; echo more >>log; echo new >shrunk",
        cwd=c.mnt(1, "marks"))


def claim_file(c: harness.Cluster, k: int, name: str) -> None:
    """The file is in the root directory, which no host claims."""
    def uses_write_behind() -> bool:
        before = c.changes_made(k)
        for _ in range(20):
            f.write(content(10))
        return c.changes_made(k) >= before + 20
    with open(c.mnt(k, name), "ab", 0) as f:
        wait_until(uses_write_behind, 30, "n%d claims the file %s" % (k, name))


def hold_written(path: str) -> None:
    os.write(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_SYNC), b"half")


def write_watched_files(c: harness.Cluster, services: Services) -> None:
    """n2 wants close events. The light member keeps one of its files open."""
    paxfs(c, 2, "notify", "on")
    os.mkdir(c.mnt(2, "watched"))
    with Watch(c.mnt(2, "watched")) as watch:
        services.new("writer.service").process().call(hold_written, c.mnt(LIGHT, "watched/open"))
        for name in "closed", "truncated":
            trees.write(c.mnt(LIGHT, "watched", name), content(100))
            watch.expect((CLOSE_WRITE, name))
    os.truncate(c.mnt(LIGHT, "watched/truncated"), 10)


# ---- conditional commands and incidents

def use_conditions(c: harness.Cluster) -> str:
    """Returns the token of an unfinished replacement."""
    paxfs(c, 1, "snapshot", "create", "spared")
    run_late(c, "snapshot delete spared", b"snapshot_change",
             lambda: [paxfs(c, 2, "snapshot", verb, "spared") for verb in ("delete", "create")])
    for k, name in (7, "removed"), (8, "replaced"):
        join(c, os.path.join(c.dir, name), k, report(c, 1, "member add %s --learner" % name)["token"])
    for line in "remove removed", "add cancelled --learner", "remove cancelled":
        paxfs(c, 1, "member", *line.split())
    return report(c, 1, "member replace replaced replaced")["token"]


def cause_incidents(c: harness.Cluster) -> None:
    """n1 has two unplanned exits, of which the first is acknowledged."""
    for _ in range(2):
        paxfs(c, 1, "incidents", "acknowledge")
        c.kill(1)
        c.start(1)


# ---- the light member

def write_chunks(c: harness.Cluster, name: str) -> None:
    """Whole, partial and shared chunks and a hole, written with and without write-behind, and by the light member."""
    for k, flags in (1, 0), (2, os.O_SYNC), (LIGHT, 0):
        path = c.mnt(k, "chunks-n%d" % k, name)
        with open(os.open(path, os.O_RDWR | os.O_CREAT | flags), "wb", 0) as f, open(path + ".copy", "wb") as copy:
            f.write(content(2 * CHUNK + 1000))
            os.pwrite(f.fileno(), content(100), CHUNK - 50)
            os.pwrite(f.fileno(), content(3000), 5 * CHUNK + 7)
            os.copy_file_range(f.fileno(), copy.fileno(), 2 * CHUNK, 0)
            os.symlink(name, path + ".link")
            os.fsync(f.fileno())


def crash_light_member(c: harness.Cluster) -> None:
    """Leaves stubs in its checkpoint, and stripped writes that are only in its log."""
    for k in 1, 2, LIGHT:
        c.claim(k, "chunks-n%d" % k)
    write_chunks(c, "checkpointed")
    for attempt in range(10):
        await_checkpoint(c, 1, LIGHT)
        checkpoint, buffered = trees.read(c.state(LIGHT, "checkpoint")), c.changes_made(1)
        write_chunks(c, "logged%d" % attempt)
        outages.stop_daemon(c, LIGHT)
        if trees.read(c.state(LIGHT, "checkpoint")) == checkpoint and c.changes_made(1) > buffered:
            c.kill(LIGHT)
            return
        c.signal(LIGHT, signal.SIGCONT)
    check(False, "no attempt has left write-behind changes only in the log of the light member")


# ---- the archives

def store_records(level: int, out: str) -> None:
    """n3 crashes first, so it must later apply almost all commands from the logs of n1 and n2. Those two crash when
    all records are in their checkpoints."""
    with cluster() as c, Services() as services:
        c.up()
        reports = {}
        if level >= INCIDENTS_LEVEL:
            cause_incidents(c)
        if level >= LIGHT_LEVEL:
            light_member.add(c, cache_size=3 * CHUNK)
        paxfs(c, 1, "config", "set", "lock-timeout", 3)
        paxfs(c, 1, "snapshot", "create", "browsed")
        paxfs(c, 1, "volume", "create", "guarded")
        attach(c, 3, "guarded")
        services.new("primary.service").process().call(hold_flock, c.mnt(3, "taken"))
        reader = services.new("reader.service").process()
        reader.call(hold_range, c.mnt(3, "silent"), fcntl.LOCK_EX, 100, 50)
        reader.call(hold_open, c.mnt(3, ".paxfs/snapshots/browsed"))
        if level >= JOBS_LEVEL:
            wait_until(lambda: report(c, 1, "snapshot list")["snapshots"][0]["in_use"], 20, "the snapshot is in use")
        await_checkpoint(c, 1, 3)
        c.kill(3)
        for _ in range(2): # n3 knows an incarnation of n1 that is then only in the file `incarnations`
            c.stop(1)
            c.start(1)
        outdated = take_copy(c, 2)

        use_volumes(c, level)
        paxfs(c, 1, "config", "set", "lock-timeout", 45)
        paxfs(c, 1, "config", "set", "snapshot-access", "group:%d" % trees.GROUP)
        if level >= JOBS_LEVEL:
            paxfs(c, 1, "config", "set", "stale-access", "all")
        with restore(c, 1, "interrupted"):
            pass
        if level >= CONDITIONS_LEVEL:
            reports["replacement token"] = use_conditions(c)
        if level >= MARKS_LEVEL:
            mark_files(c)
        if level >= FILE_CLAIMS_LEVEL:
            claim_file(c, 1, "claimed")
        back_up(c, level)
        if level >= CLOSES_LEVEL:
            write_watched_files(c, services)
        if level >= LIGHT_LEVEL:
            crash_light_member(c)
        take_locks(c, services)
        reports["token"] = light_member.invite(c, 9, "--light" if level >= LIGHT_LEVEL else "--learner")
        with restore(c, 2, "running"):
            paxfs(c, 1, "backup", os.path.join(c.dir, "backups/whole.pax"))
            reports["manifest"] = run(sys.executable, os.path.join(HERE, "manifest.py"), c.mnt(1)).output
            await_checkpoint(c, 1, 2)
            wait_until(lambda: knows_more(c, 1, 2, outdated), 20, "n1 has recorded a later state of n2")
            reports.update((command, report(c, 1, command)) for command in REPORTS)
            crash(c, 1, 2)

        # Only the list of its earlier incarnations then shows where the copy has left the history of n2.
        os.rename(outdated, os.path.join(c.dir, "outdated"))
        for _ in range(2):
            run(PAXFSD, "--state", os.path.join(c.dir, "outdated"))
            run(PAXFS, "stop", "--state", os.path.join(c.dir, "outdated"))
        reports["host settings"] = {name: value for name, value, first in HOST_SETTINGS if level >= first}
        for name, value in reports["host settings"].items():
            paxfs(c, 2, "config", "set", name, value)
        if level >= JOBS_LEVEL:
            reports["backup list"] = json.loads(run(PAXFS, "backup", "list", c.dir + "/backups/good", "--json").output)
        pack(c, reports | inspections(c, 1, 2, 3), out, "backups", "outdated")


def store_arbiter(out: str) -> None:
    """n2 is stopped and fenced. The later changes are only on n1 and in the log of the arbiter n3."""
    with cluster() as c:
        c.with_arbiter().up()
        fill(c.mnt(2, "before"))
        c.stop(2)
        fill(c.mnt(1, "after"))
        paxfs(c, 1, "fence", "n2")
        reports = {"manifest": run(sys.executable, os.path.join(HERE, "manifest.py"), c.mnt(1)).output}
        await_checkpoint(c, 1)
        reports["status"] = c.status(1)
        c.stop(1)
        c.stop(3)
        pack(c, reports | inspections(c, 1, 2), out)


def store_late_changes(out: str) -> None:
    """n5 crashes first, so it must later apply the late and skipped changes of n1 from the logs. n2 then stops without a
    quorum, with early changes of which one is overtaken. The checkpoints and a backup have the record of that."""
    def prepare(job: early_changes.Job) -> list[tuple]:
        return [job.overwrite("kept", b"late"), job.append("appended", b"late"), job.chmod("private", 0o600),
                job.overwrite("overtaken", b"late"), job.append("overtaken", b"late")]

    with cluster(5) as c, Services() as services:
        c.with_options("relaxed").up()
        outages.prepare(c)
        await_checkpoint(c, 1, 5)
        c.kill(5)
        with early_changes.stranded(failovers.Scene(c, services, 1, (3, 4)), prepare) as job:
            for name in "appended", "overtaken":
                files.write(job.there(name), b"newer")
        job.check_refused("overtaken")
        reports = {"late": job.directory}
        with early_changes.stranded(failovers.Scene(c, services, 2, (3, 4)), prepare, job.directory) as job:
            files.write(job.there("overtaken"), b"newer")
            c.stop(2)
        reports["saved"] = job.directory
        paxfs(c, 3, "backup", os.path.join(c.dir, "whole.pax"))
        reports["manifest"] = run(sys.executable, os.path.join(HERE, "manifest.py"), c.mnt(3)).output
        await_checkpoint(c, 1, 3, 4)
        reports["status"] = c.status(3)
        crash(c, 1, 3, 4)
        pack(c, reports, out, "whole.pax")
