"""io_uring on a kernel that does not advance the offset of a direct descriptor (fs/fuse/system/io_uring.h).

The running kernel may lack that fault, so these tests imitate it. The daemon's probe is made to report it, and the tests
themselves repeat the offsets that a faulty kernel would repeat."""
import ctypes, errno, fcntl, os, random, resource, select, struct

import outages
from files import errno_of, read, write
from harness import check, skip, test
from kernels import require_cache_none, system
from page_cache import cached_pages
from ring import AT_POSITION, ENTER, READ, Ring, libc, map_ring

REGISTER, REGISTER_FILES, REGISTER_RING_FDS = 427, 2, 20
SETUP_SQPOLL = 2
ENTER_GETEVENTS, ENTER_SQ_WAKEUP, ENTER_REGISTERED_RING = 1, 2, 16
ENTRY_FIXED_FILE, ENTRY_LINK, ENTRY_ASYNC, ENTRY_SKIP_SUCCESS = 1, 4, 16, 64
READV, POLL_ADD = 1, 6
MIB = 1 << 20
BLOCKS = b"first ", b"second ", b"third"
LOG = bytes(range(100))


class Inline(Ring):
    """The submitting thread runs each operation in io_uring_enter()."""
    setup_flags, enter_flags, entry_flags, depth = 0, 0, 0, 2

    def __init__(self):
        super().__init__(self.depth, self.setup_flags)
        self.entries = map_ring(self.fd, self.depth * 64, 0x10000000)
        array_at, = struct.unpack_from("I", self.parameters, 64)
        for place in range(self.depth): # each place of the queue has its own entry
            self.words[array_at // 4 + place] = place

    def queue(self, opcode, flags, fd, offset=0, address=0, size=0, events=0):
        tail = self.words[self.submitted_at // 4]
        struct.pack_into("BBHiQQIIQ24x", self.entries, tail % self.depth * 64, opcode, flags, 0, fd, offset, address, size,
                         events, address)
        self.words[self.submitted_at // 4] = tail + 1

    def enter(self, count, awaited):
        libc.syscall(ENTER, self.fd, count, awaited, ENTER_GETEVENTS | self.enter_flags, None, ctypes.c_size_t(0))

    def submit(self, *operation):
        self.queue(*operation)
        self.enter(1, 0)

    def run(self, opcode, fd, address, size, offset):
        taken = self.words[self.taken_at // 4]
        self.submit(opcode, self.entry_flags, fd, offset, address, size)
        while self.words[self.completed_at // 4] == taken:
            self.enter(0, 1)
        result = self.words[self.results_at // 4 + 4 * (taken % self.completions) + 2]
        self.words[self.taken_at // 4] = taken + 1
        if result < 0:
            raise OSError(-result, os.strerror(-result))
        return result

    def close(self):
        os.close(self.fd)


class Worker(Inline):
    """A worker thread of the kernel runs each operation."""
    entry_flags = ENTRY_ASYNC


class Deep(Inline):
    depth = 32

    def read_all(self, fd, size, offsets):
        """Submits the reads together. Returns the data or the negative errno of each."""
        buffers = [ctypes.create_string_buffer(size) for _ in offsets]
        for buffer, offset in zip(buffers, offsets):
            self.queue(READ, 0, fd, offset, ctypes.addressof(buffer), size)
        taken, results = self.words[self.taken_at // 4], {}
        self.enter(len(offsets), 0)
        while self.words[self.completed_at // 4] < taken + len(offsets):
            self.enter(0, len(offsets))
        for number in range(taken, taken + len(offsets)):
            address, result = struct.unpack_from("Qi", self.words, self.results_at + 16 * (number % self.completions))
            results[address] = result if result < 0 else ctypes.string_at(address, result)
        self.words[self.taken_at // 4] = taken + len(offsets)
        return [results[ctypes.addressof(buffer)] for buffer in buffers]


class Polling(Inline):
    """The thread of SQPOLL runs each operation."""
    setup_flags, enter_flags = SETUP_SQPOLL, ENTER_SQ_WAKEUP


class Registered(Inline):
    """The instance has no descriptor."""
    enter_flags = ENTER_REGISTERED_RING

    def __init__(self):
        super().__init__()
        update = ctypes.create_string_buffer(struct.pack("iIQ", -1, 0, self.fd))
        if libc.syscall(REGISTER, self.fd, REGISTER_RING_FDS, update, 1) != 1:
            skip("cannot register an io_uring instance: " + os.strerror(ctypes.get_errno()))
        os.close(self.fd)
        self.fd, = struct.unpack_from("I", update)

    def close(self):
        pass


class Linked(Inline):
    """Each operation waits for a pipe. The submitting thread runs it at the end of its write() to that pipe."""
    shown_size = None # replaces the size in the entry, after the kernel has read it

    def submit(self, *operation):
        reader, writer = os.pipe()
        self.queue(POLL_ADD, ENTRY_LINK | ENTRY_SKIP_SUCCESS, reader, events=select.POLLIN)
        self.queue(*operation)
        self.enter(2, 0)
        if self.shown_size:
            struct.pack_into("I", self.entries, (self.words[self.submitted_at // 4] - 1) % 2 * 64 + 24, self.shown_size)
        os.write(writer, b"x")
        os.close(reader)
        os.close(writer)


class RegisteredLinked(Registered, Linked):
    pass


ALL_RINGS = Inline, Worker, Polling, Registered, Linked, RegisteredLinked


def start(c, **settings):
    require_cache_none() # before Linux 6.6, a readable descriptor uses the page cache
    c.environment = lambda: system(c, uring_fails=1, **settings)
    c.up()


def become_large(count=3000):
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    for _ in range(count):
        os.dup(0)


def create(c, name, data=b""):
    """Returns the path of a new file, and a descriptor at its beginning."""
    path = c.mnt(1, name)
    fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL)
    if data:
        write(path, data)
    return path, fd


def at_position(fd, operation):
    """Returns the result of @operation, or None if it is refused. Undoes its effect on a direct descriptor's position."""
    position = os.lseek(fd, 0, os.SEEK_CUR)
    try:
        result = operation()
    except OSError as e:
        check(e.errno == errno.EOPNOTSUPP, "an unexpected error: %s" % e)
        return None
    if cached_pages(fd) == 0:
        os.lseek(fd, position, os.SEEK_SET)
    return result


def check_writes(ring, path, fd, between=lambda: None):
    """The file must have exactly the blocks whose writes have succeeded."""
    written = b""
    for block in BLOCKS:
        if at_position(fd, lambda: ring.write(fd, block, AT_POSITION)) is None:
            break
        written += block
        between()
    check(written and read(path) == written, "%s: wrote %r, but the file has %r" % (path, written, read(path)))


def check_reads(ring, path, fd):
    """The reads at the position that succeed must return consecutive parts of the file."""
    parts = [at_position(fd, lambda: ring.read(fd, 10, AT_POSITION)) for _ in range(2)]
    check(LOG.startswith(b"".join(filter(None, parts))), "%s: the reads return %r" % (path, parts))


def continuation(fd, whole, rest, offset):
    """Sends the request by which a faulty kernel continues a read of @whole bytes, at its original @offset.
    Returns its errno."""
    ring = Linked()
    ring.shown_size = whole
    try:
        return errno_of(ring.read, fd, rest, offset)
    finally:
        ring.close()


def loses_offset(fd):
    """Whether the running kernel has the fault. @fd is direct and writable."""
    ring, position = Inline(), os.lseek(fd, 1, os.SEEK_CUR)
    ring.write(fd, b"x", AT_POSITION)
    ring.close()
    return os.lseek(fd, 0, os.SEEK_CUR) == position


def check_short_read(ring, path, fd):
    for size, offset in (8192, 10), (8192, 10), (8192, 0), (50, 0), (8192, 0):
        check(ring.read(fd, size, offset) == LOG[offset:][:size], "%s: a short read returns wrong data" % path)


def check_rings(c, kinds, has_entries=True):
    for kind in kinds:
        ring, name = kind(), kind.__name__
        check_writes(ring, *create(c, name + ".written"))
        check_reads(ring, *create(c, name + ".read", LOG))
        if has_entries:
            check_short_read(ring, *create(c, name + ".short", LOG))
        ring.close()


@test(nodes=1, up=False)
def a_large_process_gets_the_right_data_or_an_error(c):
    start(c)
    become_large()
    check_rings(c, ALL_RINGS)


@test(nodes=1, up=False)
def an_instance_without_a_descriptor_gets_the_right_data_or_an_error(c):
    start(c)
    check_rings(c, (Registered, RegisteredLinked))


@test(nodes=1, up=False)
def the_system_call_and_the_kind_of_thread_suffice_without_the_stack(c):
    start(c, no_stack=1)
    become_large()
    check_rings(c, (Inline, Worker, Polling, Registered))


@test(nodes=1, up=False)
def the_threads_of_io_uring_are_recognized_without_their_system_call(c):
    start(c, no_attach=1)
    become_large()
    check_rings(c, (Worker, Polling), has_entries=False)


@test(nodes=1, up=False)
def a_large_process_gets_a_cached_descriptor_for_o_direct(c):
    """Such a write is never refused, and the fault does not affect a cached descriptor."""
    start(c)
    write(c.mnt(1, "file"), LOG)
    become_large()
    Inline()
    fd = os.open(c.mnt(1, "file"), os.O_RDWR | os.O_DIRECT)
    fcntl.fcntl(fd, fcntl.F_SETFL, 0)
    check(os.read(fd, len(LOG)) == LOG and cached_pages(fd) > 0, "the descriptor is direct")


@test(nodes=1, up=False)
def an_instance_that_is_older_than_the_other_descriptors_has_no_restrictions(c):
    start(c)
    ring = Inline()
    become_large()
    path, fd = create(c, "file")
    check_writes(ring, path, fd)
    check(read(path) == b"".join(BLOCKS), "a write was refused")


@test(nodes=1, up=False)
def an_instance_that_is_created_after_an_open_gets_the_right_data_or_an_error(c):
    start(c)
    for size in "small", "large":
        for kind in ALL_RINGS:
            name = "%s-%s" % (size, kind.__name__)
            before = create(c, name + ".before") # the daemon remembers for up to a second that there is no instance
            ring = kind()
            check_writes(ring, *create(c, name + ".after"))
            check_writes(ring, *before)
            ring.close()
        become_large(400)


@test(nodes=1, up=False)
def thousands_of_other_descriptors_do_not_hide_a_repeated_offset(c):
    start(c)
    other, _ = create(c, "other", LOG)
    path, fd = create(c, "file")

    def use_other_descriptors():
        for _ in range(9000):
            with open(other, "a+b", 0) as f: # O_APPEND keeps the descriptor direct
                os.pread(f.fileno(), 1, 0)
    check_writes(Inline(), path, fd, use_other_descriptors)


def open_readers(c, data=LOG):
    """Returns a read-only descriptor of each kind. Call it before the process has an instance."""
    write(c.mnt(1, "file"), data)
    c.check_equal()
    kinds = ("file", 0), ("file", os.O_DIRECT), (".paxfs/stale/file", 0)
    return [os.open(c.mnt(1, name), os.O_RDONLY | flags) for name, flags in kinds]


@test(nodes=1, up=False)
def explicit_offsets_work_on_descriptors_that_are_older_than_the_instance(c):
    """The offset 0 is also the file position."""
    start(c)
    for fd in open_readers(c):
        for kind in ALL_RINGS:
            ring = kind()
            for size, offset in (10, 0), (10, 0), (10, 50), (10, 0), (100, 0), (100, 0), (7, 93), (7, 93):
                check(ring.read(fd, size, offset) == LOG[offset:][:size], "%s reads wrong data" % kind.__name__)
            ring.close()
        check(cached_pages(fd) == 0, "the descriptor is cached")


@test(nodes=1, up=False)
def explicit_offsets_work_in_a_deep_queue(c):
    start(c)
    for fd in open_readers(c):
        ring = Deep()
        for size in 10, 64, 4096, 64:
            offsets = random.choices(range(0, 120, 20), k=ring.depth)
            for offset, result in zip(offsets, ring.read_all(fd, size, offsets)):
                check(result == LOG[offset:][:size], "%d bytes at %d are %r" % (size, offset, result))
        ring.close()


@test(nodes=1, up=False)
def explicit_offsets_work_with_vectors_and_registered_files(c):
    start(c)
    fd, ring, buffer = open_readers(c)[0], Inline(), ctypes.create_string_buffer(10)
    vector = (ctypes.c_size_t * 2)(ctypes.addressof(buffer), len(buffer))
    check(libc.syscall(REGISTER, ring.fd, REGISTER_FILES, (ctypes.c_int * 1)(fd), 1) == 0, "cannot register the file")
    for _ in range(3):
        check(ring.run(READV, fd, ctypes.addressof(vector), 1, 0) == 10 and buffer.raw == LOG[:10], "wrong data")
    os.close(fd)
    ring.entry_flags = ENTRY_FIXED_FILE
    for _ in range(3):
        check(ring.read(0, 20, 0) == LOG[:20], "wrong data from a registered file")
    check(errno_of(ring.read, 0, 20, AT_POSITION) == errno.EOPNOTSUPP, "a read at the position is not refused")


@test(nodes=1, up=False)
def a_read_may_have_the_size_that_an_earlier_short_read_has_missed(c):
    start(c)
    for fd in open_readers(c):
        ring = Inline()
        check(os.pread(fd, 150, 0) == LOG and ring.read(fd, 50, 0) == LOG[:50], "wrong data")
        ring.close()


@test(nodes=1, up=False)
def other_calls_between_reads_at_the_position_get_no_repeated_data(c):
    start(c)
    outages.need_takeover()
    others = (lambda fd: os.read(fd, 10), lambda fd: ring.read(fd, 10, 70) and b"", lambda fd: os.pread(fd, 1, 50) and b"",
              lambda fd: outages.restart(c, 1, None) and b"")
    cases = [(fd, other) for other in others for fd in open_readers(c)]
    ring = Inline()
    for fd, other in cases:
        parts = [at_position(fd, lambda: ring.read(fd, 10, AT_POSITION)), other(fd),
                 at_position(fd, lambda: ring.read(fd, 10, AT_POSITION))]
        check(LOG.startswith(b"".join(filter(None, parts))), "the reads return %r" % parts)
        check(ring.read(fd, 10, 0) == LOG[:10], "an explicit offset fails after a refusal")


@test(nodes=1, up=False)
def a_read_at_the_position_is_found_after_other_reads_of_its_descriptor(c):
    start(c)
    explicit, plain = open_readers(c)[0], open_readers(c)[0]
    ring = Inline()
    ring.read(explicit, 10, 70)
    parts = [at_position(explicit, lambda: ring.read(explicit, 10, AT_POSITION)), os.read(explicit, 10)]
    check(LOG.startswith(b"".join(filter(None, parts))), "the reads return %r" % parts)
    parts = [os.read(plain, 10)]
    for _ in range(2):
        parts.append(at_position(plain, lambda: ring.read(plain, 10, AT_POSITION)))
        os.pread(plain, 1, 70)
    check(LOG.startswith(b"".join(filter(None, parts))), "the reads return %r" % parts)


@test(nodes=1, up=False)
def the_continuation_of_each_short_read_fails(c):
    start(c)
    writable = create(c, "probe")[1]
    for fd in open_readers(c):
        ring, offsets = Inline(), (10, 20, 20)
        for offset in offsets:
            check(ring.read(fd, 8192, offset) == LOG[offset:], "the short read returns wrong data")
        ring.close()
        for offset in range(50, 70):
            os.pread(fd, 1, offset)
        for offset in () if loses_offset(writable) else offsets: # a faulty kernel has sent them
            check(continuation(fd, 8192, 8192 - len(LOG[offset:]), offset) == errno.EINTR, "the data is repeated")


@test(nodes=1, up=False)
def the_continuation_of_a_read_of_several_requests_fails(c):
    start(c)
    data, writable = os.urandom(5 * MIB // 2), create(c, "probe")[1]
    for fd in open_readers(c, data):
        ring = Inline()
        check(ring.read(fd, 5 * MIB, 100) == data[100:], "the short read returns wrong data")
        ring.close()
        if not loses_offset(writable): # otherwise the kernel has sent it
            check(continuation(fd, 5 * MIB, 5 * MIB - len(data) + 100, 100) == errno.EINTR, "the data is repeated")


def check_ordinary_calls(c, name):
    """Each call repeats the offset of the previous one, which is also the file position."""
    path, fd = create(c, name, LOG)
    sink = os.memfd_create("sink")
    calls = (lambda: os.read(fd, 10), lambda: os.pread(fd, 10, 0), lambda: os.readv(fd, [bytearray(10)]),
             lambda: os.preadv(fd, [bytearray(10)], -1), lambda: os.sendfile(sink, fd, 0, 10),
             lambda: os.write(fd, LOG), lambda: os.pwrite(fd, LOG, 0), lambda: os.writev(fd, [LOG]),
             lambda: os.read(fd, 8192), lambda: os.read(fd, 8192 - len(LOG)))
    for call in calls * 2:
        os.lseek(fd, 0, os.SEEK_SET)
        check(call(), "a call has transferred nothing")
    check(cached_pages(fd) == 0 and read(path) == LOG, "the descriptor is cached, or the file has changed")


@test(nodes=1, up=False)
def a_large_process_with_an_instance_can_repeat_an_offset_in_ordinary_calls(c):
    start(c)
    become_large()
    ring = Inline()
    for hidden in "nothing", "no_stack", "no_attach":
        if hidden != "nothing":
            c.stop(1)
            c.start(1, env=system(c, uring_fails=1, **{hidden: 1}))
        check_ordinary_calls(c, hidden)
    _, fd = create(c, "explicit")
    for _ in range(3):
        check(ring.write(fd, LOG, 100) == len(LOG), "io_uring cannot repeat an offset that differs from the position")
