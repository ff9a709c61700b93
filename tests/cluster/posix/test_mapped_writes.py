"""Looking at a file does not make the kernel write the modified pages of its mapping one by one."""
import contextlib, ctypes, mmap, os, re, subprocess

import memory
from files import PAGE, read
from harness import check, note, skip, wait_until
from kernels import kernel

MIB = 1 << 20
SIZE = 8 * MIB
REQUESTS_MAX = SIZE // PAGE // 8

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_void_p


def write_requests(c):
    text = read(c.mnt(1, ".paxfs", "metrics")).decode()
    return sum(map(float, re.findall(r'duration_seconds_count\{operation="write"\} (\S+)', text)))


class Mapping:
    """Unlike Python's mmap, it calls no fstat. The shell starts first, because a child would close the inherited
    descriptor, which writes the pages back."""

    def __init__(self, c, name, size, is_dense):
        self.shell = subprocess.Popen(["sh"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
        os.mkdir(c.mnt(1, name))
        self.path, self.elsewhere, self.size = c.mnt(1, name, "file"), c.mnt(2, name, "file"), size
        self.fd = os.open(self.path, os.O_RDWR | os.O_CREAT, 0o644)
        if is_dense:
            os.write(self.fd, b"x" * size)
        else:
            os.ftruncate(self.fd, size)
        self.address = ctypes.c_void_p(libc.mmap(None, ctypes.c_size_t(size), mmap.PROT_READ | mmap.PROT_WRITE,
                                                 mmap.MAP_SHARED, self.fd, ctypes.c_long(0)))
        self.pages = memoryview((ctypes.c_char * size).from_address(self.address.value)).cast("B")

    def fill(self, size=SIZE):
        self.pages[:size] = os.urandom(size)

    def msync(self, size):
        check(libc.msync(self.address, ctypes.c_size_t(size), 4) == 0, "msync failed")  # MS_SYNC

    def run(self, command):
        print(command + "; echo $?", file=self.shell.stdin)
        check(self.shell.stdout.readline() == "0\n", command + " failed")

    def close(self):
        libc.munmap(self.address, ctypes.c_size_t(self.size))
        os.close(self.fd)
        self.shell.communicate()


def mapped(c, name, size=SIZE, is_dense=False):
    if kernel() < (6, 6):
        skip("before Linux 6.6, a new mapping keeps the cached pages, and O_RDWR writes through them")
    return contextlib.closing(Mapping(c, name, size, is_dense))


def check_few_requests(c, m, what, action):
    before = write_requests(c)
    action()
    m.msync(m.size)
    count = write_requests(c) - before
    note("%s: %d write requests" % (what, count))
    check(count <= REQUESTS_MAX, "%s: %d pages took %d write requests" % (what, SIZE // PAGE, count))
    check(read(m.elsewhere) == m.pages, what + ": another host reads different data")


def list_directory(m):
    m.run("ls -l %s >/dev/null" % os.path.dirname(m.path))


@memory.test()
def ls_of_a_sparse_file_leaves_its_pages_to_msync(c):
    with mapped(c, "ls") as m:
        m.fill()
        check_few_requests(c, m, "ls -l", lambda: list_directory(m))


@memory.test()
def copies_of_a_sparse_file_have_its_modified_pages(c):
    copies = {"cp": "cp {} {}", "tar": "tar -PScf {1}.tar {0} && tar -PxOf {1}.tar > {1}"}
    for name, command in copies.items():
        with mapped(c, name) as m:
            m.fill(MIB // 2)
            copy = os.path.join(c.dir, name + ".copy")
            m.run(command.format(m.path, copy))
            check(read(copy) == m.pages, "the copy by %s differs" % name)
            stored = os.stat(copy + ".tar" * (name == "tar")).st_blocks * 512
            check(stored < SIZE // 2, "the copy by %s has lost the hole" % name)


@memory.test()
def tar_finds_a_small_mapped_file_unchanged(c):
    with mapped(c, "small", 16 * PAGE) as m:
        m.fill(PAGE)
        m.run("tar -PScf {1}.tar {0} && tar -PxOf {1}.tar > {1}".format(m.path, c.dir + "/copy"))
        check(read(c.dir + "/copy") == m.pages, "the copy differs")


@memory.test()
def a_mapped_file_keeps_its_holes(c):
    with mapped(c, "holes", 1 << 34) as m:
        m.pages[1 << 33] = 1
        start = os.lseek(m.fd, 0, os.SEEK_DATA)
        end = os.lseek(m.fd, start, os.SEEK_HOLE)
        check(start <= 1 << 33 < end <= start + MIB, "the data is reported from %d to %d" % (start, end))


@memory.test()
def stat_after_a_partial_msync_or_a_pwrite_leaves_the_other_pages(c):
    changes = {"msync": lambda m: m.msync(PAGE), "pwrite": lambda m: os.pwrite(m.fd, b"written", 100)}
    for name, change in changes.items():
        with mapped(c, name, is_dense=True) as m:
            m.fill()

            def change_and_look():
                times = []
                for _ in range(3):
                    m.pages[0] ^= 1
                    change(m)
                    list_directory(m)
                    times.append(os.stat(m.path).st_mtime_ns)
                check(times[0] < times[1] < times[2], "stat reports an old mtime")
                m.run("cp %s %s/copy" % (m.path, c.dir))
            check_few_requests(c, m, name, change_and_look)
            check(read(c.dir + "/copy") == m.pages, "the copy differs")


@memory.test()
def a_file_that_keeps_its_pages_shows_every_change(c):
    with mapped(c, "changes", is_dense=True) as m:
        reader, remote = os.open(m.path, os.O_RDONLY), os.open(m.elsewhere, os.O_WRONLY)

        def write_back_a_page():
            bytes(m.pages)
            m.pages[0] ^= 1
            m.msync(PAGE)
        for i in range(20):
            for writer in remote, m.fd:
                data = b"%d by %d" % (i, writer)
                write_back_a_page()
                os.pwrite(writer, data, MIB)
                write_back_a_page()
                check(os.pread(reader, len(data), MIB) == data, "a cached read returns old data")
                check(m.pages[MIB:MIB + len(data)] == data, "the mapping has old data")
        for writer in remote, m.fd:
            size = os.fstat(writer).st_size
            os.pwrite(writer, b"end", size)
            write_back_a_page()
            check(os.pread(reader, 10, size) == b"end", "a cached read ends at the old size")
        os.ftruncate(remote, SIZE)
        write_back_a_page()
        check(os.lseek(reader, 0, os.SEEK_END) == SIZE, "SEEK_END returns the old size")
        os.fchmod(remote, 0o755)
        write_back_a_page()
        wait_until(lambda: os.access(m.path, os.X_OK), 10, "the kernel has the new mode")
        os.close(reader)
        os.close(remote)
