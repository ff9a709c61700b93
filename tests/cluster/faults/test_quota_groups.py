"""A Btrfs quota group limits the state directory, which statfs() does not show (base/disk_space.h)."""
import concurrent.futures, errno, fcntl, os, signal, struct, subprocess

from files import MIB, read
from full_disks import fill_completely
from harness import BIN, PAXFS, check, run, skip, test, wait_until

DISK, LIMIT = 4096 * MIB, 256 * MIB
BTRFS_IOC_QUOTA_CTL, ENABLE_SIMPLE_QUOTA = 0xC0109428, 4
WITHOUT_SYS_ADMIN = "setpriv", "--bounding-set=-sys_admin", "--inh-caps=-all"
UNREAD = "cannot read a quota"


def new_disk(c, filesystem, *options):
    image, top = os.path.join(c.dir, "image"), os.path.join(c.dir, "disk")
    os.makedirs(top)
    run("truncate", "-s", DISK, image)
    run("mkfs." + filesystem, "-q", image)
    run("mount", "-o", ",".join(("loop",) + options), image, top)
    return top


def enable_simple_quotas(top):
    """Older versions of btrfs-progs have no option for them."""
    fd = os.open(top, os.O_RDONLY)
    try:
        fcntl.ioctl(fd, BTRFS_IOC_QUOTA_CTL, struct.pack("QQ", ENABLE_SIMPLE_QUOTA, 0))
    except OSError:
        skip("needs simple quotas (Linux 6.7)")
    finally:
        os.close(fd)


class Subvolume:
    """Holds the state directory of node @k below its root. It is in the group 1/1, which is in 2/1."""

    def __init__(self, c, k, is_simple=False):
        self.top = new_disk(c, "btrfs")
        self.path = self.top + "/volume"
        if is_simple:
            enable_simple_quotas(self.top)
        else:
            run("btrfs", "quota", "enable", self.top)
            run("btrfs", "quota", "rescan", "-w", self.top)
        for group in "1/1", "1/2", "2/1":
            run("btrfs", "qgroup", "create", group, self.top)
        run("btrfs", "qgroup", "assign", "1/1", "2/1", self.top)
        for name in "volume", "sibling":
            run("btrfs", "subvolume", "create", "-i", "1/1", os.path.join(self.top, name))
        os.makedirs(self.path + "/state")
        os.makedirs(c.state(k))
        run("mount", "--bind", self.path + "/state", c.state(k))

    def limit(self, size, group=None, *options):
        """Some kernels refuse the command on a path whose own subvolume has exceeded a limit."""
        group = group or "0/" + run("btrfs", "inspect-internal", "rootid", self.path).output.strip()
        run("btrfs", "qgroup", "limit", *options, size, group, self.top)
        return self

    def use_in_sibling(self, size):
        run("fallocate", "-l", size, self.top + "/sibling/file")
        run("sync", "-f", self.top)


def space(c, k):
    return c.status(k)["space"]


def await_capacity_below(c, size):
    wait_until(lambda: 0 < space(c, 1)["capacity"] < size, 20, "a capacity below the limit")


def store(path, data):
    with open(path, "wb", buffering=0) as f:
        f.write(data)
        os.fsync(f.fileno())


def check_deletion_makes_room(c, k):
    os.unlink(c.mnt(k, "large"))
    wait_until(lambda: os.statvfs(c.mnt(k)).f_bavail * 4096 > 8 * MIB, 20, "free space")
    store(c.mnt(k, "next"), bytes(4 * MIB))


def check_never_suspended(c, k):
    check("disk_short" not in c.log(k) and "_waits why" not in c.log(k), "n%d has reached its limit" % k)


@test(nodes=1, up=False)
def a_sole_host_that_fills_its_quota_group_starts_again_and_deletes(c):
    Subvolume(c, 1).limit(LIMIT)
    await_capacity_below(c.up(), LIMIT)
    fill_completely(c.mnt(1, "large"))
    c.stop(1)
    c.start(1)
    check_deletion_makes_room(c, 1)
    check_never_suspended(c, 1)


def check_each_limit_counts(c, volume):
    def await_size(size):
        wait_until(lambda: space(c, 1)["disk_total"] == size, 10, "a disk of %d MiB" % (size // MIB))
    c.up()
    volume.limit(300 * MIB, "1/2") # it has no member
    for size, *where in (3000, None), (2000, None, "-e"), (1800, "1/1"), (1600, "2/1", "-e"), (1700, "2/1", "-e"):
        volume.limit(size * MIB, *where)
        await_size(size * MIB)
    volume.use_in_sibling(1000 * MIB)
    wait_until(lambda: space(c, 1)["disk_free"] < 700 * MIB, 10, "the sibling's data counts")
    for where in (None,), (None, "-e"), ("1/1",), ("2/1", "-e"):
        volume.limit("none", *where)
    await_size(DISK)


@test(nodes=1, up=False)
def the_smallest_limit_of_a_subvolume_and_its_parents_is_the_size_of_the_disk(c):
    check_each_limit_counts(c, Subvolume(c, 1))


@test(nodes=1, up=False)
def simple_quotas_count_too(c):
    check_each_limit_counts(c, Subvolume(c, 1, is_simple=True))


@test(up=False, limit=180)
def a_limit_that_is_set_on_a_running_host_ends_in_enospc_on_all_hosts(c):
    volume, limit = Subvolume(c, 3), 900 * MIB
    await_capacity_below(c.up(), DISK)
    volume.limit(limit, "1/1")
    await_capacity_below(c, limit)
    fill_completely(c.mnt(1, "large"))
    check(os.path.getsize(c.mnt(3, "large")) > 100 * MIB, "the reserve of the whole disk still applies")
    check_deletion_makes_room(c, 2)
    check_never_suspended(c, 3)


@test(nodes=1, up=False)
def a_limit_that_statfs_shows_also_reduces_the_reserve_of_a_running_host(c):
    """The size of a tmpfs changes as that of a project quota does."""
    os.makedirs(c.state(1))
    run("mount", "-t", "tmpfs", "-o", "size=100g,mode=700", "disk", c.state(1))
    await_capacity_below(c.up(), 100 * 1024 * MIB)
    run("mount", "-o", "remount,size=2g", c.state(1))
    await_capacity_below(c, 2048 * MIB)
    store(c.mnt(1, "file"), bytes(20 * MIB))


def names_the_group(c):
    return any(r["code"] == "disk_short" and "btrfs qgroup limit" in r["what_to_do"]
               for r in (c.status(1) or {}).get("reasons", ()))


@test(up=False)
def a_limit_of_zero_suspends_only_its_host(c):
    volume = Subvolume(c, 1)
    await_capacity_below(c.up(), DISK)
    volume.limit(0)
    try:
        wait_until(lambda: names_the_group(c), 10, "the status names the quota group")
        store(c.mnt(2, "file"), bytes(4 * MIB))
    finally:
        volume.limit("none")
    wait_until(lambda: not names_the_group(c), 20, "the host has resumed")


def write_until(c, is_done):
    while not is_done():
        store(c.mnt(1, "busy"), os.urandom(4096))


@test(nodes=1, up=False)
def a_host_whose_limit_is_exceeded_during_writes_waits_until_it_is_raised(c):
    volume, done = Subvolume(c, 1).limit(LIMIT, "1/1"), []
    await_capacity_below(c.up(), LIMIT)
    pid = c.pid(1)
    volume.use_in_sibling(8 * MIB)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write_until, c, lambda: done)
        try:
            wait_until(lambda: os.path.exists(c.mnt(1, "busy")), 10, "the first write")
            volume.limit(MIB, "1/1")
            wait_until(lambda: names_the_group(c), 10, "the status names the quota group")
        finally:
            done.append(True)
            volume.limit(LIMIT, "1/1")
        error = writer.exception()
    check(error is None or error.errno == errno.ENOSPC, "the write has failed: %s" % error)
    wait_until(lambda: not names_the_group(c) and os.statvfs(c.mnt(1)).f_bavail > 1024, 20, "the host has resumed")
    store(c.mnt(1, "after"), b"text")
    check(c.pid(1) == pid, "the daemon has stopped")


@test(nodes=1, up=False)
def a_daemon_that_starts_beyond_its_limit_names_it_and_continues_when_it_is_raised(c):
    def names_limit():
        output = run(PAXFS, "status", "--state", c.state(1), expect=None).output
        return "quota group" in output
    volume = Subvolume(c, 1).limit(LIMIT)
    c.up()
    store(c.mnt(1, "file"), b"text")
    volume.limit(MIB)
    os.kill(c.pid(1), signal.SIGKILL)
    wait_until(lambda: "event=start_waits" in c.log(1) or names_the_group(c), 20, "the next daemon")
    wait_until(names_limit, 10, "the status names the quota group")
    volume.limit(LIMIT)
    wait_until(lambda: (c.status(1) or {}).get("health") in ("fine", "degraded"), 30, "the host works")
    wait_until(lambda: run("cat", c.mnt(1, "file"), expect=None).output == "text", 20, "the file")


@test(nodes=1, up=False, verify=False)
def a_daemon_that_cannot_read_its_limit_waits_when_it_is_reached(c):
    volume, data = Subvolume(c, 1), [os.urandom(MIB) for _ in range(4)]
    init(c, c.state(1))
    with open(c.log_path(1), "w") as log:
        subprocess.Popen([*WITHOUT_SYS_ADMIN, os.path.join(BIN, "paxfsd"), "--state", c.state(1), "--foreground"],
                         stdout=log, stderr=log)
    wait_until(lambda: c.status(1), 20, "the daemon")
    run(PAXFS, "mount", c.state(1), c.mnt(1))
    store(c.mnt(1, "first"), b"text")
    volume.limit(MIB, "1/1")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [pool.submit(store, c.mnt(1, str(i)), part) for i, part in enumerate(data)]
        try:
            wait_until(lambda: "_waits why" in c.log(1) or not c.pid(1), 20, "the limit is reached")
        finally:
            volume.limit("none", "1/1")
        for writer in writers:
            writer.result()
    c.signal(1, signal.SIGKILL)
    wait_until(lambda: not c.pid(1), 10, "the daemon has ended")
    run(PAXFS, "mount", c.state(1), c.mnt(1))
    check([read(c.mnt(1, str(i))) for i in range(len(data))] == data, "a file has changed")


def init(c, state, *prefix):
    return run(*prefix, PAXFS, "init", "--state", state, "--listen", "127.0.0.1:%d" % c.port).output


def check_note(c, state, *prefix):
    check("note: paxfs " + UNREAD in init(c, state, *prefix), "init has no note")
    lines = run(*prefix, PAXFS, "doctor", "--state", state, expect=None).output.splitlines()
    check([line.split()[0] for line in lines if UNREAD in line] == ["note"], lines)


@test(nodes=1, up=False, verify=False)
def init_and_doctor_note_a_parent_group_only_without_the_privilege_to_read_it(c):
    volume = Subvolume(c, 1).limit(2 * LIMIT)
    check(UNREAD not in init(c, volume.path + "/own", *WITHOUT_SYS_ADMIN), "a note without a limit on a parent")
    output = run(*WITHOUT_SYS_ADMIN, PAXFS, "doctor", "--state", volume.path + "/own", expect=None).output
    check("of 512 MiB are free in its Btrfs quota group" in output, output)
    volume.limit(LIMIT, "1/1")
    check(UNREAD not in init(c, volume.path + "/root"), "a note for root")
    check_note(c, volume.path + "/user", *WITHOUT_SYS_ADMIN)


@test(nodes=1, up=False, verify=False)
def init_and_doctor_note_the_quotas_of_users(c):
    check_note(c, new_disk(c, "ext4", "usrquota") + "/state")
