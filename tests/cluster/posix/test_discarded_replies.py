"""fstat makes the kernel's cached size current, even if the kernel discards the reply.

It discards a reply if a notification, a write or another reply came after the request."""
import contextlib, mmap, operator, os, signal, threading, types
from concurrent.futures import ThreadPoolExecutor

import outages
from cached_files import OLD, Files, Stalls, allow_stalls, grow, readable
from files import PAGE, write
from harness import check, test, wait_until


def check_size(fd, size, case):
    sizes = os.fstat(fd).st_size, readable(fd, None)
    check(sizes == (size, size), "%s: fstat returns %d and the kernel has %d, instead of %d" % (case, *sizes, size))


def resize_sparse_file(files, kind, pages, before=lambda: None):
    """fstat of a file with holes and cached pages can wait for a drop."""
    fd, path = files.open(kind)
    os.ftruncate(fd, 10 * PAGE)
    with mmap.mmap(fd, PAGE) as mapping:
        check(mapping[:] == OLD[:PAGE], "the mapping has wrong contents")
        before()
        for count in pages:
            os.truncate(path, count * PAGE)
        check(mapping[:] == OLD[:PAGE], "the mapping has wrong contents") # after a drop for growth
    check_size(fd, pages[-1] * PAGE, "%s, %s pages" % (kind, pages))
    os.close(fd)


@test(shared=True)
def a_sparse_file_grows_and_then_shrinks_by_less(c):
    files = Files(c, "sparse-larger")
    for kind in "plain", "cached":
        resize_sparse_file(files, kind, [30, 20])
        resize_sparse_file(files, kind, [5, 30, 20])


@test(shared=True)
def a_sparse_file_shrinks(c):
    files = Files(c, "sparse-smaller")
    for kind in "plain", "cached":
        resize_sparse_file(files, kind, [5])


@test(up=False)
def another_hosts_append_does_not_undo_a_later_ftruncate(c):
    fd, path = Files(allow_stalls(c).up(), "undone").open("plain")
    with Stalls(c, [path], ".size") as stalls:
        stalls.start(grow, path)
        stalls.await_all()
        truncation = stalls.start(os.ftruncate, fd, 1)
        wait_until(lambda: os.stat(path).st_size == 1, 10, "the truncation is applied")
        os.mkdir(c.mnt(1, "later")) # the truncation has its outcome before this change
    truncation.result()
    check(readable(fd, None) == 1, "the kernel's size is %d" % readable(fd, None))
    os.close(fd)


@test(up=False)
def ftruncate_of_a_mapped_file_does_not_wait_for_a_blocked_notification(c):
    fd, path = Files(allow_stalls(c).up(), "blocked").open("plain")
    with mmap.mmap(fd, PAGE) as mapping, Stalls(c, [path], ".size") as stalls:
        stalls.start(grow, path)
        stalls.await_all()
        mapping[0] = 1
        wait_until(stalls.start(os.ftruncate, fd, PAGE).done, 10, "ftruncate returns")
    check(os.stat(path).st_size == PAGE, "the file was not truncated")
    os.close(fd)


def take_over(c):
    sweeps = c.log(1).count("event=swept")
    outages.crash_daemon(c, 1)
    wait_until(lambda: c.log(1).count("event=swept") > sweeps, 20, "the sweep ends")


@test()
def a_sparse_file_changes_its_size_around_a_takeover(c):
    outages.need_takeover()
    files = Files(c, "takeover")
    for pages in 20, 5:
        fd, path = files.open("plain")
        os.ftruncate(fd, 10 * PAGE)
        os.truncate(path, pages * PAGE)
        take_over(c)
        check_size(fd, pages * PAGE, "before the takeover")
        os.close(fd)
        resize_sparse_file(files, "plain", [pages], lambda: take_over(c))


@test()
def fstat_waits_for_a_recall_during_the_sweep_of_a_takeover(c):
    outages.need_takeover()
    writer, reader = (k for k in c.running() if k != c.leader())
    c.claim(writer, "d")
    path = c.mnt(writer, "d", "file")
    write(path, OLD)
    fd = os.open(c.mnt(reader, "d", "file"), os.O_RDWR)

    def appends_with_write_behind():
        before = c.changes_made(writer)
        write(path, b"m", os.O_APPEND)
        return c.changes_made(writer) > before
    wait_until(appends_with_write_behind, 10, "the writer claims the directory again")
    write(path, b"m", os.O_APPEND | os.O_SYNC)
    size = os.stat(path).st_size
    with outages.pause(c, writer):
        os.kill(c.pid(reader), signal.SIGKILL)
        check_size(fd, size, "after the sweep")
    os.close(fd)


@test(up=False)
def files_grow_while_fstat_waits_for_a_state_transfer(c):
    outages.prepare(c, write_behind=False, transfers=True)
    files = Files(c, "transfer")
    opened = [(kind, *files.open(kind)) for kind in ("write-only", "plain", "cached") * 4]
    for kind, fd, _ in opened:
        check(kind == "write-only" or os.pread(fd, 1, 0) == b"o", "wrong contents")
    with ThreadPoolExecutor(len(opened)) as pool, outages.cut(c, 1):
        results = [pool.submit(check_size, fd, len(grow(path)), kind) for kind, fd, path in opened]
        outages.outrun_logs(c, 1, types.SimpleNamespace(call=operator.call))
    for result, (_, fd, _) in zip(results, opened):
        os.close(fd)
        result.result()
    check(outages.transfers(c, 1) > 0, "no state transfer")


@contextlib.contextmanager
def repeating(call):
    def repeat():
        while not ends.is_set():
            call()
    ends = threading.Event()
    with ThreadPoolExecutor() as pool:
        result = pool.submit(repeat)
        try:
            yield
        finally:
            ends.set()
        result.result()


def resize_beside_writer(files, kind, excess):
    fd, path = files.open(kind)
    with repeating(lambda: os.pwrite(fd, b"o", 0)):
        for size in range(len(OLD) + 1, len(OLD) + 100):
            write(path, b"m" * (1 + excess), os.O_APPEND)
            if excess:
                os.truncate(path, size)
            check_size(fd, size, kind)
    os.close(fd)


@test(shared=True)
def a_file_grows_while_another_thread_overwrites_it(c):
    files = Files(c, "overwritten")
    for kind in "write-only", "plain", "O_DIRECT":
        resize_beside_writer(files, kind, 0)


@test(shared=True)
def a_file_grows_and_shrinks_by_less_while_another_thread_overwrites_it(c):
    resize_beside_writer(Files(c, "overwritten-shrunk"), "plain", 10)
