"""Reads return what was written, through the page cache and with the mount option cache=none."""
import errno, mmap, os, signal, subprocess

import harness, memory
from files import PAGE, read
from harness import MOUNT, check, note, run, test, wait_until
from kernels import kernel, require_cache_none
from page_cache import cached_pages, read_through_cache, write
from ring import Ring


def coherence(c, reader, seconds, *words):
    seconds = 20 if harness.LONG else seconds
    output = run(memory.COHERENCE, c.mnt(1), c.mnt(reader), seconds, *words, timeout=60 + 50 * seconds).output
    reads = [int(line.split()[2]) for line in output.splitlines()[1:-1]]
    check(sum(reads) > 0, "nothing was read:\n" + output)
    note("%d reads in %d cases" % (sum(reads), len(reads)))


@test(up=False, limit=1500)
def with_cache_none_no_concurrent_read_is_wrong(c):
    require_cache_none()
    memory.up(c)
    for k in 1, 2, 3:
        c.mount_with(k, "cache=none")
    coherence(c, 2, 0.15, "steady", "fresh", "chmod", "rewrite", "touch", "truncate")
    seconds = 300 if harness.LONG else 6
    run(memory.LOOKS, "--seconds", seconds, *(c.mnt(k) for k in (1, 2, 3)), timeout=seconds + 60)


@memory.test(limit=500)
def no_cached_read_is_older_than_an_overwrite_that_has_returned(c):
    read_through_cache(c, 1, 2, 3)
    coherence(c, 2, 0.3, "rewrite", "touch")


@memory.test()
def a_mapping_and_sendfile_show_another_hosts_overwrite_without_any_call(c):
    write(c.mnt(1, "served"), b"0" * 3 * PAGE)
    writer, reader = os.open(c.mnt(1, "served"), os.O_WRONLY), os.open(c.mnt(2, "served"), os.O_RDONLY)
    pages, sink = mmap.mmap(reader, 0, prot=mmap.PROT_READ), os.memfd_create("sink")

    def sent():
        os.lseek(sink, 0, os.SEEK_SET)
        return os.pread(sink, os.sendfile(sink, reader, PAGE, 1), 0)
    for digit in b"1", b"2", b"3", b"4":
        check(pages[PAGE] != digit[0], "the byte is there before it was written")
        if digit == b"2":
            os.ftruncate(writer, PAGE)
            os.pwrite(writer, digit * 2 * PAGE, PAGE)
        os.pwrite(writer, digit, PAGE)
        if digit > b"2":
            os.utime(writer, (5, 5))
        wait_until(lambda: pages[PAGE] == digit[0] and sent() == digit, 1, "the new byte")


@memory.test()
def the_first_call_after_another_hosts_truncation_has_the_new_size(c):
    read_through_cache(c, 1, 2, 3)
    writer = os.open(c.mnt(1, "cut"), os.O_WRONLY | os.O_CREAT)
    os.write(writer, b"x") # a descriptor of an empty file would bypass the page cache
    reader, local = os.open(c.mnt(2, "cut"), os.O_RDONLY), os.open(c.mnt(2, "cut"), os.O_WRONLY)
    sink = os.memfd_create("sink")
    for _ in range(5): # the kernel raised the size itself
        os.pwrite(local, b"x" * (4 << 20), 0)
        os.ftruncate(writer, 900000)
        check(os.pread(reader, 4 << 20, 0) == b"x" * 900000, "a read returns bytes beyond the end")
    for _ in range(300):
        os.pwrite(writer, b"x" * 9000, 0)
        check(os.pread(reader, 9000, 0) == b"x" * 9000, "other bytes are read")
        os.ftruncate(writer, 5000)
        check(os.lseek(reader, 0, os.SEEK_END) == 5000, "SEEK_END returns the old size")
    for _ in range(20): # a short READ lowers the size
        os.pwrite(writer, b"x" * 9000, 0)
        check(os.pread(reader, 9000, 0) == b"x" * 9000, "the regrown file is read short")
        os.ftruncate(writer, 0)
        os.posix_fadvise(reader, 0, 0, os.POSIX_FADV_DONTNEED)
        check(os.sendfile(sink, reader, 0, 9000) == 0, "the file is not empty")


@memory.test()
def an_unchanged_file_is_read_from_the_page_cache_after_it_is_opened_again(c):
    read_through_cache(c, 1, 2, 3)
    write(c.mnt(1, "kept"), b"x" * 100000)
    read(c.mnt(2, "kept"))
    with open(c.mnt(2, "kept"), "rb") as f:
        check(cached_pages(f.fileno()) * PAGE >= 100000, "the pages were dropped")
        check(f.read() == b"x" * 100000, "the read returns wrong data")


@memory.test()
def holes_hide_no_data_that_is_still_in_a_mapping(c):
    """The shell starts first, because a child would close the inherited descriptor, which writes the pages back."""
    shell = subprocess.Popen(["sh"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
    copies = {"cp": "cp --sparse=always {} {}", "tar": "tar -PScf - {} | tar -PxOf - > {}"}
    for name in [*copies, "seek", "blocks"]:
        path = c.mnt(2, name)
        fd = os.open(path, os.O_RDWR | os.O_CREAT)
        os.ftruncate(fd, 1 << 20)
        reader = os.open(path, os.O_RDONLY)
        pages = mmap.mmap(fd, 0)
        check(os.pread(reader, 5, 500000) == bytes(5) and os.fstat(fd).st_blocks == 0, "the file is not a hole")
        pages[500000:500005] = b"hello"
        if name == "seek":
            check(os.lseek(reader, 0, os.SEEK_DATA) <= 500000, "SEEK_DATA skips the data")
            pages[900000:900001] = b"x"
            check(os.lseek(reader, 900000, os.SEEK_HOLE) > 900000, "SEEK_HOLE finds a hole at the data")
        elif name == "blocks":
            check(os.stat(path).st_blocks > 0, "st_blocks is 0")
        else:
            print(copies[name].format(path, path + ".copy") + "; echo $?", file=shell.stdin)
            check(shell.stdout.readline() == "0\n", name + " failed")
            check(read(path + ".copy") == pages[:], "the copy by %s differs" % name)
    shell.stdin.close()
    shell.wait()


@memory.test()
def io_uring_reads_and_writes_as_on_a_local_disk(c):
    ring, path = Ring(), c.mnt(2, "ring")
    write(path, b"0123456789")
    for flags in os.O_RDONLY, os.O_RDWR:
        fd = os.open(path, flags)
        check(ring.read(fd, 64, 0) == b"0123456789", "a short read returns wrong data")
        check(ring.read(fd, 4) + ring.read(fd, 4) == b"01234567", "reads do not advance the position")
    for flags in os.O_WRONLY, os.O_RDWR, os.O_WRONLY | os.O_APPEND:
        fd = os.open(path, flags | os.O_TRUNC)
        ring.write(fd, b"first ")
        ring.write(fd, b"second")
        check(read(c.mnt(1, "ring")) == b"first second", "writes do not advance the position")


@test(nodes=1)
def io_uring_is_not_refused_because_of_a_directory_with_the_same_inode_number(c):
    fd, other = os.open(c.mnt(1, "file"), os.O_RDWR | os.O_CREAT), os.path.join(c.dir, "other")
    os.lseek(fd, 100, os.SEEK_SET)
    os.mkdir(other)
    run("mount", "-t", "tmpfs", "tmpfs", other)
    while os.stat(other).st_ino < os.fstat(fd).st_ino: # tmpfs numbers its inodes from 1
        other = os.path.join(c.dir, "other", str(os.stat(other).st_ino))
        os.mkdir(other)
    check(os.fstat(os.open(other, os.O_RDONLY)).st_ino == os.fstat(fd).st_ino, "the inode numbers differ")
    ring = Ring()
    for data in b"ab", b"cd":
        check(ring.write(fd, data, 0) == 2 and read(c.mnt(1, "file")) == data, "a write at an offset is lost")


@memory.test()
def io_uring_on_a_descriptor_that_is_older_than_the_ring_is_right_or_fails(c):
    path = c.mnt(2, "inherited")
    write(path, b"0123456789")
    short, reader, writer, placed = (os.open(path, os.O_RDWR) for _ in range(4))
    ring = Ring()
    check(ring.read(short, 64, 0) == b"0123456789", "a short read returns wrong data")
    for data in b"ab", b"45":
        check(ring.write(placed, data, 4) == 2 and read(path)[4:6] == data, "a write at an offset is lost")

    def fails(call):
        try:
            return call() and False
        except OSError as e:
            check(e.errno == errno.EOPNOTSUPP, "unexpected error: %s" % e)
            return True
    if not fails(lambda: check(ring.read(reader, 4) == b"0123", "the first read is wrong")):
        fails(lambda: check(ring.read(reader, 4) == b"4567", "the second read repeats the first"))
    ring.write(writer, b"abc")
    expected = b"abc3456789" if fails(lambda: ring.write(writer, b"def")) else b"abcdef6789"
    check(read(path) == expected, "the second write went to the wrong place: %r" % read(path))


@test()
def cache_none_survives_the_daemon_and_cannot_be_changed_by_a_remount(c):
    check("unknown cache mode" in run(MOUNT, c.state(2), c.mnt(2), "-o", "cache=off", expect=1).output,
          "the message does not name the cause")
    if kernel() < (6, 6):
        refusal = run(MOUNT, c.state(2), c.mnt(2), "-o", "cache=none", expect=1).output
        check("Linux 6.6" in refusal, "the message does not name the kernel: " + refusal)
        return
    write(c.mnt(1, "file"), b"x" * 100000)
    run("cp", "/bin/true", c.mnt(1, "program"))
    c.mount_with(2, "cache=none")
    check("cache=" in run(MOUNT, c.state(2), c.mnt(2), "-o", "remount,cache=pages", expect=32).output,
          "the message does not name the option")
    for is_killed in False, True:
        if is_killed:
            os.kill(c.pid(2), signal.SIGKILL)
            wait_until(lambda: c.log(2).count("cache=none") == 2, 10, "the next daemon's mount")
        with open(c.mnt(2, "file"), "rb") as f:
            check(f.read() == b"x" * 100000, "the read returns wrong data")
            # After a takeover, kernel_raise_size() can add an empty last page at any time.
            check(cached_pages(f.fileno(), 100000 // PAGE * PAGE) == 0, "the read has filled pages")
        with open(c.mnt(2, "program"), "rb") as f, mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as pages:
            check(pages[1:4] == b"ELF", "a mapping shows wrong data")
        run(c.mnt(2, "program"))
