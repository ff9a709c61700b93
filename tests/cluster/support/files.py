"""Sizes, and simple calls on files."""
import ctypes, mmap, os, stat

KIB, MIB = 1 << 10, 1 << 20
ACL_ACCESS, ACL_DEFAULT = "system.posix_acl_access", "system.posix_acl_default"
libc = ctypes.CDLL(None, use_errno=True)
PAGE = mmap.PAGESIZE


def fresh(c, name):
    """Creates a directory, and returns its paths on nodes 1 and 2."""
    os.mkdir(c.mnt(1, name))
    os.chmod(c.mnt(1, name), 0o777)
    return c.mnt(1, name), c.mnt(2, name)


def errno_of(call, *arguments, **options):
    """Returns the errno of the call, or 0."""
    try:
        call(*arguments, **options)
        return 0
    except OSError as e:
        return e.errno


def as_user(uid, directory, call, groups=()):
    """The errno (0: none) of a call by another user, in a process of its own. It works in @directory,
    whose path only root may walk."""
    pid = os.fork()
    if pid == 0:
        os.chdir(directory)
        os.setgroups(groups)
        os.setgid(uid)
        os.setuid(uid)
        os._exit(errno_of(call))
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def write(path, data, flags=0, mode=0o644):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | flags, mode)
    try:
        return os.write(fd, data)
    finally:
        os.close(fd)


def read(path):
    with open(path, "rb") as f:
        return f.read()


def mode_of(path):
    return stat.S_IMODE(os.lstat(path).st_mode)


def error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return 0
