"""Processes and mounts with mapped user IDs."""
import contextlib, ctypes, os, subprocess

from files import libc
from harness import PAXFS, check, wait_until

OPEN_TREE, MOVE_MOUNT, MOUNT_SETATTR = 428, 429, 442 # system call numbers
AT_FDCWD, AT_EMPTY_PATH, OPEN_TREE_CLONE, MOVE_MOUNT_F_EMPTY_PATH, MOUNT_ATTR_IDMAP = -100, 0x1000, 1, 4, 0x100000
FIRST = 100000 # the host user ID that corresponds to root in an ID-mapped volume
# The first process of a pid namespace, with its own /proc. Its other mounts propagate to the test.
CONTAINER = """
mount --make-private /proc && mount -t proc proc /proc || exit
"$0" dev up 2 --base "$2" --dir "$1" >&2 && echo up && read -r line
"$0" dev down --dir "$1" >&2
"""


def syscall(number, *arguments):
    result = libc.syscall(*[ctypes.c_long(a) if isinstance(a, int) else a for a in (number,) + arguments])
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


@contextlib.contextmanager
def mapped_namespace():
    """A descriptor of a user namespace whose ids begin at FIRST."""
    keeper = subprocess.Popen(["unshare", "-U", "sleep", "1000"])
    own = os.readlink("/proc/self/ns/user")
    try:
        wait_until(lambda: os.readlink("/proc/%d/ns/user" % keeper.pid) != own, 10, "a user namespace")
        for name in ("uid_map", "gid_map"):
            with open("/proc/%d/%s" % (keeper.pid, name), "w") as f:
                f.write("0 %d 65536" % FIRST)
        with open("/proc/%d/ns/user" % keeper.pid) as namespace:
            yield namespace.fileno()
    finally:
        keeper.kill()
        keeper.wait()


@contextlib.contextmanager
def contained(c):
    """Runs the daemons in a pid namespace, where every process of the test has pid 0."""
    os.makedirs(c.dir, exist_ok=True)
    subprocess.run(["mount", "--bind", "--make-shared", c.dir, c.dir], check=True)
    try:
        with subprocess.Popen(["unshare", "--pid", "--kill-child", "--mount", "--propagation", "unchanged",
                               "sh", "-c", CONTAINER, PAXFS, c.dir, str(c.port)],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as container:
            check(container.stdout.readline() == b"up\n", "the cluster did not start")
            yield
    finally:
        subprocess.run(["umount", "-l", c.dir], check=True)
