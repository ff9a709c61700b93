"""CAP_FSETID decides whether a change keeps the setuid and setgid bits, and the user ID does not."""
import ctypes, os, struct

import memory
from files import errno_of, write
from harness import check, test
from io_ways import Buffer, Interfaces, checked, libc, open_as

CAP_CHOWN, CAP_FOWNER, CAP_FSETID = 0, 3, 4
CAPABILITY_VERSION_3, PR_SET_KEEPCAPS, CLONE_NEWUSER = 0x20080522, 8, 0x10000000
OWNER, USER = 7, 1000


def become(uid, *capabilities):
    checked(libc.prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0))
    os.setgroups([])
    os.setgid(uid)
    os.setuid(uid)
    bits = sum(1 << capability for capability in capabilities)
    header = ctypes.create_string_buffer(struct.pack("Ii", CAPABILITY_VERSION_3, 0))
    checked(libc.capset(header, struct.pack("6I", bits, bits, 0, 0, 0, 0)))


CALLERS = {
    "root": lambda: None,
    "uid 0 without capabilities": lambda: become(0),
    "uid 0 with CAP_CHOWN and CAP_FOWNER": lambda: become(0, CAP_CHOWN, CAP_FOWNER),
    "a user": lambda: become(USER),
    "a user with CAP_FSETID": lambda: become(USER, CAP_FSETID),
    "uid 0 in a user namespace": lambda: checked(libc.unshare(CLONE_NEWUSER)),
}


def writing(interface):
    def change(fd):
        data = Buffer(b"x" * 4096)
        Interfaces().writes[interface](fd, data.address, 4096, 0)
    return change


# (the kind of descriptor, the name of the change, a function of the descriptor)
CHANGES = [("plain", "pwrite", writing("pwrite")),
           ("plain", "io_uring", writing("io_uring")),
           ("cached", "pwrite", writing("pwrite")),
           ("cached-O_DIRECT", "AIO", writing("AIO")),
           ("plain", "ftruncate", lambda fd: os.ftruncate(fd, 1)),
           ("plain", "fallocate", lambda fd: os.posix_fallocate(fd, 0, 8192)),
           ("plain", "copy_file_range", lambda fd: os.copy_file_range(fd, fd, 1, 0, 100))]

# (mode, the caller's kernel has it cached)
MODES = [(0o6777, True), (0o6777, False), (0o2666, False)]


def errno_in_child(caller, change, fd):
    pid = os.fork()
    if pid == 0:
        error = 255
        try:
            caller()
            error = errno_of(change, fd)
        finally:
            os._exit(error)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def resulting_modes(here, there):
    """Each step covers all files, because a new setuid bit blocks the directory on other hosts."""
    cases = {"%s, %s on a %s descriptor, mode %o, cached=%s" % (caller, name, kind, mode, is_cached):
             (CALLERS[caller], kind, change, mode, is_cached)
             for caller in CALLERS for kind, name, change in CHANGES for mode, is_cached in MODES}
    fds = {}
    for name, (_, kind, _, mode, is_cached) in cases.items():
        write(here + "/" + name, b"program")
        os.chown(here + "/" + name, OWNER, OWNER)
        fds[name] = open_as(kind, here + "/" + name)
        if is_cached:
            os.fchmod(fds[name], mode)
    others = {name: os.open(there + "/" + name, os.O_RDONLY) for name in cases}
    for name, (_, _, _, mode, is_cached) in cases.items():
        if not is_cached:
            os.fchmod(others[name], mode)
    for name, (caller, _, change, _, _) in cases.items():
        check(errno_in_child(caller, change, fds[name]) == 0, "%s: failed in %s" % (name, here))
    modes = {name: os.fstat(fd).st_mode & 0o7777 for name, fd in others.items()}
    for fd in *fds.values(), *others.values():
        os.close(fd)
    return modes


@test(up=False)
def changes_clear_setuid_and_setgid_for_the_same_callers_as_on_ext4(c):
    Interfaces() # skips the test if one is missing
    local = memory.up(c)
    expected, found = resulting_modes(local, local), resulting_modes(c.mnt(1), c.mnt(2))
    check(found == expected, "\n".join("%s: %o instead of %o" % (name, found[name], mode)
                                       for name, mode in expected.items() if found[name] != mode))
