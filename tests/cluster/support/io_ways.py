"""Every way to read and write a file: the kinds of descriptors, and the interfaces of the kernel."""
import ctypes, fcntl, mmap, os, platform, socket, struct

import ring
from harness import check, skip

# io_setup, io_submit, io_getevents
AIO_CALLS = {"x86_64": (206, 209, 208), "aarch64": (0, 2, 4)}
AIO_READ, AIO_WRITE = 0, 1
INVALID_ADDRESS = 4096

# name -> (the opener has an io_uring instance, flags of open, flags of a later F_SETFL)
DESCRIPTORS = {
    "plain": (False, os.O_RDWR, 0),
    "write-only": (False, os.O_WRONLY, 0),
    "append": (False, os.O_RDWR | os.O_APPEND, 0),
    "O_DIRECT": (False, os.O_RDWR | os.O_DIRECT, 0),
    "cached": (True, os.O_RDWR, 0),
    "cached-O_DIRECT": (True, os.O_RDWR | os.O_DIRECT, 0),
    "cached-F_SETFL": (True, os.O_RDWR, os.O_DIRECT | os.O_APPEND),
}

libc = ctypes.CDLL(None, use_errno=True)


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def call(function, *arguments):
    return checked(function(*map(ctypes.c_long, arguments)))


def open_as(kind, path):
    """Opens @path in a child, because paxfs chooses the caching of a descriptor by its opener."""
    has_ring, flags, later_flags = DESCRIPTORS[kind]
    ours, theirs = socket.socketpair()
    with ours, theirs:
        pid = os.fork()
        if pid == 0:
            try:
                os.closerange(3, theirs.fileno())
                os.closerange(theirs.fileno() + 1, 65536)
                if has_ring:
                    libc.syscall(ring.SETUP, 1, ctypes.create_string_buffer(120))
                socket.send_fds(theirs, [b"x"], [os.open(path, flags)])
            finally:
                os._exit(0)
        theirs.close()
        fds = socket.recv_fds(ours, 1, 1)[1]
        os.waitpid(pid, 0)
    check(fds, "cannot open %s as %s" % (path, kind))
    if later_flags:
        fcntl.fcntl(fds[0], fcntl.F_SETFL, later_flags)
    return fds[0]


class Buffer:
    """Memory that is aligned for O_DIRECT."""

    def __init__(self, data):
        self.bytes = mmap.mmap(-1, len(data))
        self.bytes[:] = data
        self.address = ctypes.addressof(ctypes.c_char.from_buffer(self.bytes))


class Interfaces:
    """`reads` and `writes` map a name to a function of (fd, address, size, offset) that returns the count."""

    def __init__(self):
        if platform.machine() not in AIO_CALLS:
            skip("the numbers of the AIO system calls are unknown on " + platform.machine())
        self.setup, self.submit, self.get_events = AIO_CALLS[platform.machine()]
        self.ring, self.context = ring.Ring(), ctypes.c_ulong()
        self.reads = {"pread": lambda *a: call(libc.pread, *a),
                      "AIO": lambda *a: self._aio(AIO_READ, *a),
                      "io_uring": lambda *a: self.ring.run(ring.READ, *a)}
        self.writes = {"pwrite": lambda *a: call(libc.pwrite, *a),
                       "AIO": lambda *a: self._aio(AIO_WRITE, *a),
                       "io_uring": lambda *a: self.ring.run(ring.WRITE, *a)}

    def _aio(self, opcode, fd, address, size, offset):
        if not self.context: # not earlier, because it delays the exit of the process
            call(libc.syscall, self.setup, 64, ctypes.addressof(self.context))
        block = ctypes.create_string_buffer(struct.pack("16xHhIQQq16x", opcode, 0, fd, address, size, offset))
        pointer, event = ctypes.c_void_p(ctypes.addressof(block)), ctypes.create_string_buffer(32)
        call(libc.syscall, self.submit, self.context.value, 1, ctypes.addressof(pointer))
        call(libc.syscall, self.get_events, self.context.value, 1, 1, ctypes.addressof(event), 0)
        result, = struct.unpack_from("q", event, 16)
        if result < 0:
            raise OSError(-result, os.strerror(-result))
        return result
