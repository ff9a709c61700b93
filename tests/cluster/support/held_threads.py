"""Holds single threads of a daemon with ptrace.

As a program, it stalls the log of a daemon until it is killed: held_threads.py THREAD_ID DIRECTORY
Static programs cannot preload stalled_disk.c, so ptrace holds the log thread at its next system call on a file in
DIRECTORY. A daemon that is killed meanwhile loses its unwritten votes. A line of output reports the start."""
import contextlib, ctypes, os, signal, sys

PTRACE_DETACH, PTRACE_SYSCALL, PTRACE_SEIZE, PTRACE_INTERRUPT, PTRACE_O_TRACESYSGOOD = 17, 24, 0x4206, 0x4207, 1
WAIT_ALL, SYSCALL_STOP = 0x40000000, signal.SIGTRAP | 0x80
LIBC = ctypes.CDLL(None, use_errno=True)


def ptrace(request, thread, data=0):
    if LIBC.ptrace(request, thread, None, ctypes.c_long(data)) < 0:
        raise OSError(ctypes.get_errno(), "ptrace: " + os.strerror(ctypes.get_errno()))


def file_of_call(thread):
    """Empty unless the first argument of the current system call is a descriptor."""
    with contextlib.suppress(FileNotFoundError, IndexError), open("/proc/%d/syscall" % thread) as f:
        return os.readlink("/proc/%d/fd/%d" % (thread, int(f.read().split()[1], 16)))
    return ""


@contextlib.contextmanager
def held(thread):
    ptrace(PTRACE_SEIZE, thread)
    ptrace(PTRACE_INTERRUPT, thread)
    os.waitpid(thread, WAIT_ALL)
    try:
        yield
    finally:
        ptrace(PTRACE_DETACH, thread)


def stall(thread, directory):
    ptrace(PTRACE_SEIZE, thread, PTRACE_O_TRACESYSGOOD)
    ptrace(PTRACE_INTERRUPT, thread)
    print("attached", flush=True)
    while os.WIFSTOPPED(status := os.waitpid(thread, WAIT_ALL)[1]):
        with contextlib.suppress(ProcessLookupError): # the daemon was killed
            if os.WSTOPSIG(status) != SYSCALL_STOP:
                is_signal = status >> 16 == 0
                ptrace(PTRACE_SYSCALL, thread, os.WSTOPSIG(status) if is_signal else 0)
            elif os.path.dirname(file_of_call(thread)) != directory:
                ptrace(PTRACE_SYSCALL, thread)


if __name__ == "__main__":
    stall(int(sys.argv[1]), os.path.realpath(sys.argv[2]))
