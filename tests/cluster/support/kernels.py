"""The features of the running kernel, and imitations of other systems."""
import os

from harness import compile_preload, skip


def kernel():
    return tuple(int(n) for n in os.uname().release.split(".")[:2])


def require_cache_none():
    if kernel() < (6, 6):
        skip("cache=none needs Linux 6.6")


def need_resend():
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")


def keep_pages_dirty(path):
    """Keeps the kernel from writing back the first page that a program modifies on the mount of @path.

    Older kernels, such as Linux 6.1, divide their allowance of dirty pages by the amount that each device has
    recently written. A new mount gets none, unless it has a minimum share."""
    share = "/sys/class/bdi/0:%d/min_ratio" % os.minor(os.stat(path).st_dev)
    if os.access(share, os.W_OK):
        with open(share, "w") as f:
            f.write("1")


def system(c, **settings):
    """Return the environment for a program on a system with these settings."""
    library = os.path.join(c.dir, "other_system.so")
    if not os.path.exists(library):
        os.makedirs(c.dir, exist_ok=True)
        compile_preload(library)
    variables = {"PAXFS_TEST_" + name.upper(): str(value) for name, value in settings.items()}
    return dict(os.environ, LD_PRELOAD=library, **variables)
