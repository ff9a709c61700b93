"""Reads of a file that a program rewrites in place, as `echo LINE >file` does."""
import collections, concurrent.futures, mmap, os, subprocess

import light_member
from files import read
from harness import check, note, now, run, skip, test, wait_until
from kernels import kernel
from page_cache import write

LINES = [b"short\n", b"a much longer line than that\n", b"a middle one\n"]
WRITER = 'while :; do for line; do printf %s "$line" >"$0"; done; done'


def need_direct_mappings():
    if kernel() < (6, 6):
        skip("before Linux 6.6, read-only descriptors always use the page cache")


@test(nodes=1)
def a_rewritten_file_can_be_mapped_sent_and_executed(c):
    need_direct_mappings()
    for source in "/bin/sh", "/bin/echo":
        run("cp", source, c.mnt(1, "program"))
    check(run(c.mnt(1, "program"), "works").output == "works\n", "the program does not work")
    with open(c.mnt(1, "program"), "rb") as f:
        for flags in mmap.MAP_SHARED, mmap.MAP_PRIVATE:
            with mmap.mmap(f.fileno(), 0, flags, mmap.PROT_READ) as pages:
                check(pages[:] == read("/bin/echo"), "the mapping has other bytes")
        sink = os.memfd_create("sink")
        check(os.pread(sink, os.sendfile(sink, f.fileno(), 0, 1000), 0) == read("/bin/echo")[:1000], "sendfile differs")


def count_reads(path, seconds):
    """Each descriptor reads once, and one that stays open reads in between."""
    found, end, kept = collections.Counter(), now() + seconds, os.open(path, os.O_RDONLY)
    while now() < end:
        with open(path, "rb", 0) as f:
            found.update([f.read(4096), os.pread(kept, 4096, 0)])
    return found


@test()
def a_read_beside_rewrites_returns_nothing_or_a_whole_line_on_every_kind_of_member(c):
    need_direct_mappings()
    light_member.add(c)
    hosts = 1, 2, light_member.LIGHT
    write(c.mnt(1, "status"), LINES[0])
    for k in hosts:
        read(c.mnt(k, "status"))
    writer = subprocess.Popen(["sh", "-c", WRITER, c.mnt(1, "status"), *LINES])
    try:
        for k in hosts:
            with concurrent.futures.ProcessPoolExecutor(4) as pool:
                found = sum(pool.map(count_reads, [c.mnt(k, "status")] * 4, [3] * 4), collections.Counter())
            check(set(found) <= {b"", *LINES}, "n%d read %s" % (k, dict(found)))
            note("n%d: %d reads" % (k, found.total()))
        check(writer.poll() is None, "the writer has ended")
    finally:
        writer.kill()
        writer.wait()


def ship(path, opened):
    """Follows a log through one descriptor until the file is removed. Returns all bytes that it has seen."""
    seen = set()
    with open(path, "rb", 0) as f:
        write(opened, b"")
        while (status := os.fstat(f.fileno())).st_nlink:
            if status.st_size < f.tell():
                f.seek(0)
            seen.update(f.read(4096))
    return seen


@test()
def a_shipper_reads_no_zeros_beside_copytruncate(c):
    need_direct_mappings()
    line = b"x" * 99 + b"\n"
    for name, first_lines in ("new", 0), ("used", 1):
        with concurrent.futures.ProcessPoolExecutor(4) as pool:
            run("sh", "-c", 'printf %s "$1" >>"$0"', c.mnt(1, name), (line * first_lines).decode())
            marks = [os.path.join(c.dir, "%s%d" % (name, i)) for i in range(4)]
            shippers = [pool.submit(ship, c.mnt(k, name), mark) for k, mark in zip((1, 2, 2, 2), marks)]
            try:
                wait_until(lambda: all(map(os.path.exists, marks)), 20, "the shippers have opened the log")
                with open(c.mnt(1, name), "ab", 0) as log:
                    for _ in range(60):
                        for lines in 1, 3, 400:
                            log.write(line * lines)
                        os.truncate(c.mnt(1, name), 0)
            finally:
                os.unlink(c.mnt(1, name))
            seen = set().union(*(shipper.result() for shipper in shippers))
        check(seen == set(line), "the shippers of the %s log have read %s" % (name, bytes(seen)))
