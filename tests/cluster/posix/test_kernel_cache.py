"""Permission checks for which the kernel does not refresh its cached attributes, and the caching of open files."""
import errno, os, re, time

from files import as_user
from harness import check, test, wait_until

USER = 1000


def link():
    os.link("x", "../links/%d" % os.getpid())


def setxattr():
    os.setxattr("x", "user.a", b"1")


def utime():
    os.utime("x", (1, 1))


def check_after_remote_change(c, name, is_claimed):
    """Host 2 caches the dentry of x, host 3 changes x, and a user on host 2 makes a call."""
    with open("/proc/sys/fs/protected_hardlinks") as f:
        unsafe_link = errno.EPERM if int(f.read()) else 0
    cases = [  # is a directory, initial mode, change, call, errno
        (False, 0o666, lambda x: os.chmod(x, 0o4666), link, unsafe_link),
        (False, 0o2676, lambda x: os.chmod(x, 0o2666), link, 0),
        (True, 0o777, lambda x: os.chmod(x, 0o1777), setxattr, errno.EPERM),
        (True, 0o1777, lambda x: os.chmod(x, 0o777), setxattr, 0),
        (True, 0o755, lambda x: os.chown(x, USER, USER), utime, 0),
    ]
    c.await_ahead(1)
    os.makedirs(c.mnt(1, name, "links"))
    os.chmod(c.mnt(1, name, "links"), 0o777)
    for i, (is_dir, mode, *_) in enumerate(cases):
        x = c.mnt(1, name, str(i), "x")
        os.makedirs(x if is_dir else os.path.dirname(x))
        if not is_dir:
            os.mknod(x)
        os.chmod(x, mode)
    list(os.walk(c.mnt(2, name)))  # ends the claims of host 1
    time.sleep(1.3)  # only the entries of an idle directory are cached
    wrong = []
    for i, (is_dir, _, change, call, expected) in enumerate(cases):
        parent, x = c.mnt(3, name, str(i)), c.mnt(3, name, str(i), "x")
        os.stat(c.mnt(2, name, str(i), "x"))
        for _ in range(8 if is_claimed else 0):
            os.utime(x if is_dir else parent)
        change(x)
        got = as_user(USER, c.mnt(2, name, str(i)), call)
        if got != expected:
            wrong.append("case %d: errno %d instead of %d" % (i, got, expected))
    check(not wrong, "; ".join(wrong))


@test(shared=True)
def special_mode_bits_take_effect_immediately_on_other_hosts(c):
    check_after_remote_change(c, "special-synchronous", False)


@test(shared=True)
def special_mode_bits_take_effect_immediately_in_a_claimed_directory(c):
    check_after_remote_change(c, "special-claimed", True)


@test()
def cached_reads_through_an_idle_descriptor_send_no_requests(c):
    def requests():
        with open(c.mnt(2, ".paxfs", "metrics")) as metrics:
            return int(re.search(r'duration_seconds_count\{operation="getattr"\} (\d+)', metrics.read())[1])

    def is_cached():
        before = requests()
        for number in range(500):
            os.pread(f.fileno(), 4096, number * 4096)
        return requests() - before <= 50

    def check_cached(when):
        check(any(is_cached() or time.sleep(0.5) for _ in range(20)), "each read sends a GETATTR " + when)
    c.mount_with(2, "cache=pages")
    os.mkdir(c.mnt(3, "idle"))
    for number in range(600): # more than the first scans read
        os.mknod(c.mnt(3, "idle", str(number)))
    old, new = c.mnt(3, "idle", "old"), c.mnt(3, "idle", "new")
    with open(old, "wb") as f:
        f.write(bytes(500 * 4096))
    with open(c.mnt(2, "idle", "old"), "rb", 0) as f:
        wait_until(lambda: os.stat(f.name) and is_cached(), 20, "the file is cached")
        time.sleep(2.5) # the record of the name expires
        check_cached("after a pause")
        with open(old, "r+b") as other:
            other.write(b"x")
        check(os.pread(f.fileno(), 1, 0) == b"x", "the read is stale")
        os.rename(old, new)
        check_cached("after a rename")
        os.fstat(f.fileno())
        check_cached("after fstat")
        os.unlink(c.mnt(1, "idle", "new")) # a claim of node 3 would invalidate the file anyway
        check(os.fstat(f.fileno()).st_nlink == 0, "fstat misses the removal")
