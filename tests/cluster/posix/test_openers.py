"""The mode of a descriptor depends on the program that opens it, and on the kernel (fs/fuse/descriptor.c)."""
import errno, os, select, sys

from files import PAGE, errno_of, read, write
from harness import PAXFS, check, run, test
from kernels import require_cache_none, system
from page_cache import cached_pages
from ring import Ring


def ring_between_epoll_and_a_pipe():
    for _ in range(20):
        os.dup(0) # fills the gaps
    epoll, ring, _ = select.epoll(), Ring(), os.pipe()
    ring.epoll = epoll
    return ring


def libuv_loop():
    """The descriptors of an event loop of Node.js. Returns its io_uring instance."""
    ring = ring_between_epoll_and_a_pipe()
    os.eventfd(0)
    return ring


def is_direct(path):
    """Whether a new writable descriptor bypasses the page cache."""
    fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL)
    os.write(fd, bytes(PAGE))
    pages = cached_pages(fd)
    os.close(fd)
    return pages == 0


def check_writes_at_position(ring, path, flags=0):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | flags)
    for word in b"one ", b"two ", b"end":
        ring.write(fd, word)
    os.close(fd)
    check(read(path) == b"one two end", "the file has %r" % read(path))


@test(nodes=1)
def node_js_gets_direct_descriptors_and_a_wrong_guess_is_reported(c):
    require_cache_none()
    ring = libuv_loop()
    check(is_direct(c.mnt(1, "new")), "the kernel splits the writes of Node.js")
    write(c.mnt(1, "new"), b"rewritten", os.O_TRUNC)
    with open(c.mnt(1, "new"), "rb", 0) as f:
        check(f.read() and cached_pages(f.fileno()) == 0, "Node.js reads a rewritten file through the page cache")
    check(errno_of(check_writes_at_position, ring, c.mnt(1, "file")) in (0, errno.EOPNOTSUPP), "an unexpected error")


@test(nodes=1)
def io_uring_works_beside_the_instance_of_libuv(c):
    with libuv_loop().epoll:
        check_writes_at_position(Ring(), c.mnt(1, "file"))


@test(nodes=1)
def node_js_keeps_direct_descriptors_while_it_creates_another_event_loop(c):
    require_cache_none()
    with libuv_loop().epoll, select.epoll():
        os.dup(0)
        Ring()
        check(is_direct(c.mnt(1, "new")), "the second loop counts as a user of io_uring")


@test(nodes=1)
def io_uring_works_between_epoll_and_a_pipe(c):
    check_writes_at_position(ring_between_epoll_and_a_pipe(), c.mnt(1, "file"))


@test(nodes=1)
def with_o_direct_io_uring_works_even_if_it_looks_like_libuv(c):
    check_writes_at_position(libuv_loop(), c.mnt(1, "file"), os.O_DIRECT)


@test(nodes=1)
def node_js_can_repeat_an_offset_even_if_its_system_call_is_hidden(c):
    loop, sink = libuv_loop(), os.memfd_create("sink")
    write(c.mnt(1, "file"), b"data")
    for is_hidden in 1, 0:
        c.stop(1)
        c.start(1, env=system(c, no_attach=is_hidden))
        with open(c.mnt(1, "file"), "a+b", 0) as f:
            f.seek(0)
            for _ in range(3):
                check(os.pread(f.fileno(), 8, 0) == b"data", "a wrong read")
                check(os.sendfile(sink, f.fileno(), 0, 4) == 4, "a short sendfile")
    loop.epoll.close()


@test(nodes=1, up=False)
def a_backport_of_the_io_uring_fault_is_detected_and_survives_a_restart(c):
    c.environment = lambda: system(c, as_6_12=1)
    c.up()
    ring = Ring()
    check_writes_at_position(ring, c.mnt(1, "before"))
    run(PAXFS, "restart", "--state", c.state(1))
    check_writes_at_position(ring, c.mnt(1, "after"))


@test(nodes=1, up=False)
def a_kernel_without_the_io_uring_fault_gets_no_workaround(c):
    require_cache_none()
    c.environment = lambda: system(c, uring_works=1)
    c.up()
    Ring()
    check(is_direct(c.mnt(1, "file")), "a process with an io_uring instance gets a cached descriptor")


def redirect(c, shell, path, statement):
    """Runs a Python @statement from a script of @shell, with the input @path. Returns its output."""
    script = os.path.join(c.dir, "script")
    write(script, b'#!%s\n"$1" -Bc "$2" <"$3"\n' % shell.encode(), os.O_TRUNC, 0o755)
    return run(script, sys.executable, "import os, page_cache, ring; " + statement, path,
               env=dict(os.environ, PYTHONPATH=":".join(sys.path))).output


@test(nodes=1)
def a_shell_opens_a_log_as_cached_but_not_a_rewritten_file(c):
    require_cache_none()
    Ring()
    count_pages = "os.read(0, 1); print(page_cache.cached_pages(0))"
    for shell in "/bin/sh", "/bin/bash":
        log = c.mnt(1, os.path.basename(shell))
        write(log, b"0123456789", os.O_APPEND)
        check(redirect(c, shell, log, count_pages) == "1\n", "each read of %s is a request" % shell)
        output = redirect(c, shell, log, "r = ring.Ring(); print(r.read(0, 4) + r.read(0, 4))")
        check(output == "b'01234567'\n", "io_uring reads " + output)
        write(log, b"new", os.O_APPEND | os.O_TRUNC)
        check(redirect(c, shell, log, count_pages) == "0\n", "%s caches a rewritten file" % shell)
