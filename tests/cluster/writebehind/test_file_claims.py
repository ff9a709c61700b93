"""Claims of single files, in the top directory and in directories that several hosts use."""
import errno, fcntl, itertools, os, time

import light_member, outages, transfers
from files import as_user, read
from harness import PAXFS, Failed, check, note, run, test, wait_until
from inotify import MODIFY, Watch, await_active, notify
from streams import KIB, MIB, Stream


def await_write_behind(c):
    for k in c.numbers():
        c.await_ahead(k)


def up(c):
    await_write_behind(c.up())


def uses_write_behind(*files):
    """Whether 20 writes to each of @files in turn do, which are on different hosts."""
    before = [f.c.changes_made(f.k) for f in files]
    for f in files * 20:
        f.write()
    return all(f.c.changes_made(f.k) >= count + 20 for f, count in zip(files, before))


def claim(*files):
    wait_until(lambda: uses_write_behind(*files), 30, "the writes use write-behind")


def claimed(c, k, name):
    f = Stream(c, k, name, sizes=(100,))
    claim(f)
    return f


def yields(c, k):
    return c.status(k)["ahead"]["yields"]


@test(up=False)
def writes_in_the_top_directory_use_write_behind_and_listings_stay_exact(c):
    up(c)
    run("sh", "-c", "mkdir d && echo on >d/setting", cwd=c.mnt(3))
    f, before = Stream(c, 2, "file"), c.changes_made(2)
    for _ in range(20):
        f.write(200 * KIB)
        read(c.mnt(3, "d", "setting"))
    check(c.changes_made(2) - before >= 900, "%d of 1000 writes" % (c.changes_made(2) - before))
    before = yields(c, 2)
    os.listdir(c.mnt(1))
    check(uses_write_behind(f) and yields(c, 2) == before, "a listing of names has recalled the file")
    time.sleep(1.2) # only the entries of an idle directory are cached
    for _ in range(3):
        entries = list(os.scandir(c.mnt(3)))
        f.write()
        check({e.name: e.stat().st_size for e in entries}["file"] == f.returned, "the size is stale")
    f.check_complete()


@test(up=False)
def two_hosts_write_their_logs_in_one_directory_with_write_behind(c):
    up(c)
    os.mkdir(c.mnt(1, "logs"))
    logs = [Stream(c, k, "logs/%d" % k, os.O_WRONLY | os.O_APPEND, (100,)) for k in (2, 3)]
    claim(*logs)
    os.rename(c.mnt(1, "logs", "2"), c.mnt(1, "logs", "rotated"))
    logs[0].name = "logs/rotated"
    claim(*logs)
    for log in logs:
        log.check_complete()


@test(up=False)
def logs_and_long_files_keep_write_behind_after_recalls(c):
    def is_claimed_soon(f):
        return any(uses_write_behind(f) for _ in range(5))
    up(c)
    log = claimed(c, 2, "log")
    for i in range(4):
        time.sleep(1.1) # an earlier recall would pause the file
        run("ls", "-l", c.mnt(3))
        check(is_claimed_soon(log), "the log is synchronous after listing %d" % i)
    for i in range(4):
        f = Stream(c, 2, "file%d" % i, sizes=(100,))
        check(is_claimed_soon(f), "%s is synchronous" % f.name)
        f.check_complete()
    log.check_complete()


@test(up=False)
def write_behind_is_allowed_when_dev_up_returns(c):
    c.up()
    reasons = [c.status(k)["ahead"]["why_not"] for k in c.numbers()]
    check(not any(reasons), reasons)


@test(up=False)
def other_hosts_see_the_data_owner_locks_and_events_of_a_claimed_file(c):
    up(c)
    c.mount_with(3, "cache=pages")
    notify(c, "on")
    await_active(c)
    f = Stream(c, 2, "file", sizes=(100,))
    with Watch(c.mnt(1, "file")) as watch:
        claim(f)
        watch.expect((MODIFY, ""))
        check(uses_write_behind(f), "an event has recalled the file")
    before = c.changes_made(2)
    os.chown(f.path, 1000, 1000)
    check(c.changes_made(2) == before, "chown has used write-behind")
    check(as_user(1000, c.mnt(3), lambda: os.utime("file", (1, 1))) == 0, "the owner is stale")
    with open(c.mnt(3, "file"), "rb", 0) as other:
        other.read()
        claim(f)
        check(len(os.pread(other.fileno(), MIB, 0)) == f.returned, "a cached read is stale")
        claim(f)
        f.call(fcntl.flock, f.fd, fcntl.LOCK_EX)
        run("flock", "-n", other.name, "true", expect=1)


@test(up=False)
def a_claimed_file_is_buffered_and_complete_in_a_snapshot(c):
    up(c.with_options("buffered"))
    f = Stream(c, 2, "file")
    wait_until(f.is_buffered, 20, "the writes are buffered")
    run(PAXFS, "snapshot", "create", "s", "--state", c.state(3))
    size = f.returned
    f.write(100 * KIB)
    f.check_complete()
    check(f.prefix(c.mnt(1, ".paxfs", "snapshots", "s")) == size, "the snapshot has another size")


@test(up=False)
def claimed_files_fill_a_quota_exactly(c):
    up(c)
    os.mkdir(c.mnt(1, "q"))
    run(PAXFS, "quota", "set", c.mnt(1, "q"), "--bytes", "8M")
    files = [Stream(c, k, "q/%d" % k, sizes=(128,)) for k in (2, 3)]
    claim(*files)
    for f in files:
        f.sizes = itertools.repeat(4 * KIB)
    try:
        for f in files * 1100:
            f.write()
        raise Failed("the quota is exceeded")
    except OSError as e:
        check(e.errno == errno.EDQUOT, e)
    check(sum(os.stat(f.path).st_blocks for f in files) * 512 == 8 * MIB, "the quota is not exactly full")
    for f in files:
        f.check_complete()


@test(up=False)
def the_writes_to_a_claimed_file_survive_a_takeover_and_the_loss_of_a_light_member(c):
    outages.need_takeover()
    up(c)
    f = claimed(c, 2, "file")
    f.start(MIB, 50 * KIB)
    outages.crash_daemon(c, 2)
    f.await_progress(5 * KIB)
    f.stop()
    f.check_complete()
    light_member.add(c)
    f = claimed(c, light_member.LIGHT, "light")
    c.kill(light_member.LIGHT)
    check(f.prefix(c.mnt(1)) == f.returned, "returned writes are missing")
    f.abandon()


@test(up=False)
def a_state_transfer_brings_the_claim_of_a_file(c):
    victim, other = transfers.prepare(c, 2048 * MIB)
    await_write_behind(c)
    c.stop(victim)
    f = claimed(c, other, "file")
    f.start(MIB, 2 * KIB)
    transfers.outrun_logs(c, victim, other)
    before = len(c.log(victim))
    c.start(victim)
    transfers.await_patch(c, victim, before)
    f.stop()
    claim(f)
    check(f.prefix(c.mnt(victim)) == f.returned, "the read is stale")


@test(up=False)
def two_hosts_that_alternate_on_one_file_seldom_claim_it(c):
    up(c)
    files = [Stream(c, k, "file", os.O_WRONLY | os.O_APPEND, (100,)) for k in (2, 3)]
    before = c.status(3)["slot_decided"]
    for f in files * 500:
        f.write()
    slots = c.status(3)["slot_decided"] - before
    note("%d slots for 1000 writes" % slots)
    check(slots <= 1100 and os.path.getsize(c.mnt(1, "file")) == 100000, "too many slots, or missing writes")
