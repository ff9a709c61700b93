"""An io_uring instance that runs one operation at a time."""
import ctypes, mmap, os, struct

from harness import skip

SETUP, ENTER = 425, 426 # the same on all architectures
READ, WRITE, FTRUNCATE = 22, 23, 55
AT_POSITION = 2**64 - 1

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_void_p


def map_ring(fd, size, offset):
    """The module mmap would duplicate the descriptor."""
    address = libc.mmap(None, ctypes.c_size_t(size), mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, fd,
                        ctypes.c_long(offset))
    return memoryview((ctypes.c_char * size).from_address(address)).cast("B")


class Ring:
    def __init__(self, entries=1, flags=0):
        self.parameters = parameters = ctypes.create_string_buffer(struct.pack("8xI", flags), 120)
        self.fd = libc.syscall(SETUP, entries, parameters)
        if self.fd < 0:
            skip("io_uring is not available: " + os.strerror(ctypes.get_errno()))
        self.completions, = struct.unpack_from("I", parameters, 4)
        self.submitted_at, = struct.unpack_from("I", parameters, 44)
        self.taken_at, self.completed_at, _, _, _, self.results_at = struct.unpack_from("6I", parameters, 80)
        self.words = map_ring(self.fd, 4096, 0).cast("i")
        self.entry = map_ring(self.fd, 64, 0x10000000)

    def run(self, opcode, fd, address, size, offset):
        words = self.words
        self.entry[:] = struct.pack("BBHiQQI36x", opcode, 0, 0, fd, offset, address, size)
        words[self.submitted_at // 4] += 1
        count, taken = 1, words[self.taken_at // 4]
        while words[self.completed_at // 4] == taken:
            libc.syscall(ENTER, self.fd, count, 1, 1, None, ctypes.c_size_t(0))
            count = 0
        result = words[self.results_at // 4 + 4 * (taken % self.completions) + 2]
        words[self.taken_at // 4] += 1
        if result < 0:
            raise OSError(-result, os.strerror(-result))
        return result

    def read(self, fd, size, offset=AT_POSITION):
        buffer = ctypes.create_string_buffer(size)
        return buffer[:self.run(READ, fd, ctypes.addressof(buffer), size, offset)]

    def write(self, fd, data, offset=AT_POSITION):
        buffer = ctypes.create_string_buffer(data)
        return self.run(WRITE, fd, ctypes.addressof(buffer), len(data), offset)

    def truncate(self, fd, size):
        """Needs Linux 6.9."""
        self.run(FTRUNCATE, fd, 0, 0, size)
