"""The deleted files that an absent host may have open stay until their space is needed."""
import concurrent.futures, contextlib, errno, json, os, shutil, signal

import light_member, outages
from files import KIB, MIB, errno_of, write
from full_disks import fill_completely
from harness import check, note, now, run, test, wait_until
from quota_commands import listed, quota
from rejoining import await_back, codes, member
from services import Services
from snapshots import snapshot

DATA = os.urandom(MIB)


def prepare(c, disk=None, write_behind=False):
    """Returns the host that will be absent, and another one."""
    if disk:
        c.give_disks(disk)
    outages.prepare(c, write_behind=write_behind)
    wait_until(lambda: space(c, 1)["capacity"], 20, "a capacity")
    return c.follower(), c.leader()


def space(c, k):
    return c.status(k)["space"]


def free_bytes(path):
    df = os.statvfs(path)
    return df.f_bavail * df.f_frsize


@contextlib.contextmanager
def absent(c, k):
    before = outages.expiries(c, k)
    with outages.cut(c, k):
        wait_until(lambda: outages.expiries(c, k) > before, outages.EXPIRY_S, "the session of n%d expires" % k)
        yield


def store(fd, mib):
    for _ in range(mib):
        check(os.write(fd, DATA) == MIB, "a short write")
    os.fsync(fd)


def create(path, mib):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT)
    try:
        store(fd, mib)
    finally:
        os.close(fd)


def open_unnamed(directory, mib):
    fd = os.open(directory, os.O_TMPFILE | os.O_RDWR)
    store(fd, mib)
    return fd


def has_data(fd, mib):
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    return all(os.pread(fd, MIB, i * MIB) == DATA for i in range(mib))


def await_orphans(c, k, count):
    wait_until(lambda: (s := space(c, k))["orphans"] == count and not s["held_bytes"], 60,
               "%d deleted files remain, and none waits" % count)


def check_outage(c, k, other):
    with Services() as services:
        program = services.new().process()
        fds = [program.call(open_unnamed, c.mnt(k), 2)]
        for name in "before", "during", "replaced", "closed":
            create(c.mnt(other, name), 2)
            fds.append(program.call(os.open, c.mnt(k, name), os.O_RDWR))
        program.call(os.close, fds.pop())
        os.unlink(c.mnt(other, "before"))
        with absent(c, k):
            write(c.mnt(other, "new"), b"new")
            os.rename(c.mnt(other, "new"), c.mnt(other, "replaced"))
            for name in "during", "closed", "replaced":
                os.unlink(c.mnt(other, name))
            wait_until(lambda: space(c, other)["used"] < MIB, 30, "the deleted files count as free")
            check(space(c, other)["orphans"] >= 5, "the outage has freed files")
            said = outages.paxfs(c, other, "status", expect=None).output
            check("deleted files are kept for n%d until their space is needed" % k in said, said)
        await_orphans(c, other, len(fds))
        for fd in fds:
            check(program.call(has_data, fd, 2), "a file has changed")
            program.call(os.pwrite, fd, b"more", 2 * MIB)
    await_orphans(c, other, 0)


@test(unfinished=True)
def an_outage_frees_no_open_file(c):
    check_outage(c, *prepare(c, write_behind=True))


@test(unfinished=True, up=False)
def an_outage_frees_no_open_file_of_a_light_member(c):
    light_member.up(c)
    check_outage(c, light_member.LIGHT, prepare(c)[1])


@test(unfinished=True, up=False, limit=240)
def calls_take_the_space_of_an_absent_hosts_files_only_as_they_need_it(c):
    k, other = prepare(c, outages.SMALL_DISK)
    empty = free_bytes(c.mnt(other))
    tenth = empty * 8 // 9 // MIB // 10 # a chunk of eight pages takes nine
    with Services() as services:
        program = services.new().process()
        oldest = program.call(open_unnamed, c.mnt(k), tenth)
        create(c.mnt(other, "large"), 6 * tenth)
        large = program.call(os.open, c.mnt(k, "large"), os.O_RDWR)
        with absent(c, k):
            for name in "first", "second": # the second fits only once the first is freed
                create(c.mnt(other, name), tenth * 5 // 2)
                os.unlink(c.mnt(other, name))
            os.unlink(c.mnt(other, "large"))
            wait_until(lambda: free_bytes(c.mnt(other)) > empty - MIB, 30, "df shows an empty filesystem")
            check(space(c, other)["orphans"] >= 2, "a file was freed although no call needed its space")
            create(c.mnt(other, "successor"), 6 * tenth)
        check(program.call(has_data, oldest, tenth), "the file whose space was not needed has changed")
        check(program.errno(has_data, large, 1) == errno.ESTALE, "a read of the reclaimed file has not failed")
        check(program.errno(os.pwrite, large, b"x", 0) == errno.ESTALE, "a write of the reclaimed file has not failed")
        await_orphans(c, other, 1)
        fill_completely(c.mnt(other, "filler"))
        check(program.call(has_data, oldest, tenth), "a full filesystem has freed the file of a present host")


@test(unfinished=True, up=False, limit=240)
def a_filesystem_that_is_full_of_waiting_files_is_not_low_on_space(c):
    k, other = prepare(c, outages.SMALL_DISK)
    empty = free_bytes(c.mnt(other))
    os.mkdir(c.mnt(other, "old"))
    for i in range(200):
        write(c.mnt(other, "old", str(i)), DATA[:64 * KIB])
    fill_completely(c.mnt(other, "filler"))
    wait_until(lambda: "space_low" in codes(c, other), 10, "the filesystem is full")
    with absent(c, k):
        os.unlink(c.mnt(other, "filler"))
        shutil.rmtree(c.mnt(other, "old"))
        wait_until(lambda: (df := os.statvfs(c.mnt(other))).f_files - df.f_ffree == 1 and
                   free_bytes(c.mnt(other)) > empty * 0.95, 30, "df shows an empty filesystem")
        check("space_low" not in codes(c, other), "the status counts the waiting files")
        check(space(c, other)["orphans"] == 202, "files were freed although no call needed their space")
        snapshot(c, other, "create", "full")
        snapshot(c, other, "delete", "full")
        create(c.mnt(other, "successor"), empty * 8 // 10 // MIB)
        fill_completely(c.mnt(other, "successor"))
        check(space(c, other)["held_bytes"] < 8 * KIB, "ENOSPC came although files were waiting")
    await_orphans(c, other, 0)


@test(unfinished=True, up=False, limit=240)
def write_behind_does_not_use_the_space_of_waiting_files(c):
    """Its changes are applied without a check of the capacity, so they could overfill the disks."""
    k, other = prepare(c, outages.WRITE_BEHIND_DISK, write_behind=True)

    def why_not():
        return json.loads(outages.paxfs(c, other, "ahead", "--json").output)["why_not"]
    with open(c.mnt(other, "old"), "wb") as f:
        while why_not() != "space":
            store(f.fileno(), 16)
    with absent(c, k):
        os.unlink(c.mnt(other, "old"))
        wait_until(lambda: space(c, other)["used"] < MIB, 60, "the deleted file counts as free")
        check(why_not() == "space", "write-behind is allowed")
    wait_until(lambda: why_not() == "", 60, "write-behind is allowed again")


@test(unfinished=True)
def a_quota_does_not_count_waiting_files_and_frees_none(c):
    k, other = prepare(c, write_behind=True)
    os.mkdir(c.mnt(other, "limited"))
    quota("set", c.mnt(other, "limited"), "--bytes", 5 * MIB)

    def used():
        return next(iter(listed(c, other).values()))["used_bytes"]
    with Services() as services:
        program = services.new().process()
        fd = program.call(open_unnamed, c.mnt(k, "limited"), 4)
        with absent(c, k):
            create(c.mnt(other, "limited", "file"), 4)
            check(used() == 4 * MIB and free_bytes(c.mnt(other, "limited")) == MIB, "the quota counts %d bytes" % used())
        check(program.call(has_data, fd, 4), "the file has changed")
        wait_until(lambda: used() == 8 * MIB, 30, "the quota counts the open file again")
        check(errno_of(write, c.mnt(other, "limited", "more"), DATA) == errno.EDQUOT, "the quota accepts more")
    wait_until(lambda: used() == 4 * MIB, 30, "the closed file is freed")


@test(unfinished=True, up=False, limit=300)
def a_host_releases_many_files_after_a_state_transfer(c):
    """There are more files than one step of its review examines."""
    k, other = prepare(c, outages.SMALL_DISK)
    names = [os.path.join(str(i % 16), str(i)) for i in range(2500)]

    def for_all(function):
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(function, (c.mnt(other, name) for name in names)))
    for i in range(16):
        os.mkdir(c.mnt(other, str(i)))
    for_all(os.mknod)
    create(c.mnt(other, "open"), 1)
    with Services() as services:
        program, writer = services.new().process(), services.new().process()
        fd = program.call(os.open, c.mnt(k, "open"), os.O_RDONLY)
        with absent(c, k):
            for_all(os.unlink)
            os.unlink(c.mnt(other, "open"))
            outages.outrun_logs(c, k, writer)
            check(space(c, other)["orphans"] == len(names) + 1, "the outage has freed files")
        began = now()
        await_orphans(c, other, 1)
        note("released after %.1f s" % (now() - began))
        check(outages.transfers(c, k) > 0, "the host has caught up from the log")
        check(program.call(has_data, fd, 1), "the open file has changed")


@test(unfinished=True)
def a_reboot_or_a_removal_frees_the_files_but_a_fence_does_not(c):
    k, other = prepare(c)
    for end_absence in lambda: c.start(k), lambda: c.member(other, "remove", "n%d" % k):
        with Services() as services:
            services.new().process().call(open_unnamed, c.mnt(k), 2)
            c.kill(k)
        wait_until(lambda: space(c, other)["used"] < MIB, 30, "the file counts as free")
        outages.paxfs(c, other, "fence", "n%d" % k)
        outages.paxfs(c, other, "unfence", "n%d" % k)
        check(space(c, other)["orphans"] == 1, "the file is freed while its host is absent")
        end_absence()
        await_orphans(c, other, 0)


@test(unfinished=True)
def a_host_without_a_mount_releases_its_files_when_it_returns(c):
    k, other = prepare(c)
    with Services() as services:
        program = services.new().process()
        program.call(open_unnamed, c.mnt(k), 2)
        with absent(c, k):
            wait_until(lambda: space(c, other)["used"] < MIB, 30, "the file counts as free")
            check(space(c, other)["orphans"] == 1, "the outage has freed the file")
            run("umount", "--force", "--lazy", c.mnt(k))
            program.kill()
        await_orphans(c, other, 0)


@test(unfinished=True)
def a_mount_keeps_its_files_when_its_host_loses_the_log(c):
    outages.need_takeover()
    k, other = prepare(c)
    former = member(c, other, "n%d" % k)["node_id"]
    with Services() as services:
        program = services.new().process()
        fd = program.call(open_unnamed, c.mnt(k), 2)
        with outages.holder_stopped(c, k):
            os.kill(c.pid(k), signal.SIGKILL)
            wait_until(lambda: space(c, other)["used"] < MIB, 30, "the file counts as free")
            shutil.rmtree(c.state(k, "wal"))
        await_back(c, k, other, former)
        await_orphans(c, other, 1)
        check(program.call(has_data, fd, 2), "the file has changed")
    await_orphans(c, other, 0)
