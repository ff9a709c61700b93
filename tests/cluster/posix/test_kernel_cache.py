"""Permission checks for which the kernel does not refresh its cached attributes."""
import errno, os, time

from files import as_user
from harness import check, test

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
