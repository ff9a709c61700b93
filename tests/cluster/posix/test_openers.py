"""The mode of a descriptor depends on the mount, the file, its opener and the kernel (fs/fuse/cache/descriptor.c)."""
import ctypes, errno, mmap, os, select, shutil

import light_member, outages, releases
from files import PAGE, errno_of, read, write
from harness import BIN, MOUNT, PAXFS, check, run, test, wait_until
from kernels import require_cache_none, system
from light_member import LIGHT
from page_cache import cached_pages, is_cached
from ring import Ring

CLONE_NEWNS = 0x20000
FILES = "once", "log", "rewritten", "library"


def create_files(top):
    run("sh", "-ec", "for f in once log rewritten; do echo first >$f; done; echo more >>log; echo new >rewritten", cwd=top)
    shutil.copyfile("/bin/true", os.path.join(top, "library")) # not executable, as Debian's libraries


def check_cached(top, *wanted):
    cached = {name for name in FILES if is_cached(os.path.join(top, name))}
    check(cached == set(wanted), "%s caches %s instead of %s" % (top, sorted(cached), sorted(wanted)))


@test()
def only_elf_files_and_snapshots_are_cached_unless_the_mount_has_an_option(c):
    require_cache_none()
    outages.need_takeover()
    c.mount_with(2, "cache=pages")
    c.mount_with(3, "cache=none")
    create_files(c.mnt(1))
    create_files(c.claim(1, "claimed"))
    check_cached(c.mnt(1, "claimed"), "library")
    outages.paxfs(c, 1, "snapshot", "create", "s")
    for _ in range(2):
        for k, wanted in (1, ["library"]), (2, FILES), (3, []):
            check_cached(c.mnt(k), *wanted)
            check_cached(c.mnt(k, ".paxfs/snapshots/s"), *FILES)
            outages.crash_daemon(c, k)


@test(nodes=1)
def mapping_a_library_keeps_the_pages_of_other_processes(c):
    require_cache_none()
    create_files(c.mnt(1))
    with open(c.mnt(1, "library"), "rb") as f:
        f.read()
        pages = cached_pages(f.fileno())
        with open(f.name, "rb") as other, mmap.mmap(other.fileno(), 0, mmap.MAP_PRIVATE):
            check(cached_pages(f.fileno()) == pages > 0, "the mapping has dropped the pages")


@test(up=False)
def a_light_member_opens_a_library_without_a_source_and_caches_it_after_its_first_read(c):
    require_cache_none()
    light_member.up(c)
    create_files(c.mnt(1))
    c.check_equal()
    with light_member.counting(c, misses=0, fetched_bytes=0):
        fd = os.open(c.mnt(LIGHT, "library"), os.O_RDONLY)
    check(os.read(fd, 4) == b"\x7fELF", "the library has other contents")
    check_cached(c.mnt(LIGHT), "library")


@test(nodes=1)
def a_remount_keeps_the_cache_mode(c):
    require_cache_none()
    create_files(c.mnt(1))
    remount = MOUNT, c.state(1), c.mnt(1), "-o"
    check("cache=" in run(*remount, "remount,cache=pages", expect=32).output, "the option is not named")
    c.mount_with(1, "cache=pages")
    for options in "remount,noexec", "remount,cache=pages":
        run(*remount, options)
    run("umount", c.mnt(1))
    run(PAXFS, "mount", c.state(1), c.mnt(1), "--keep-options")
    check_cached(c.mnt(1), *FILES)


@test(up=False, limit=300)
def a_mount_of_the_last_release_caches_pages_only_if_fstab_names_that_option(c):
    """That release records the option nowhere, and does not pass it to the daemon."""
    outages.need_takeover()
    previous, fstab = releases.released_programs(c), c.dir + ".fstab"
    old = os.path.dirname(previous.paxfs)
    write(fstab, ("%s %s paxfs noauto,cache=pages 0 0\n" % (c.state(2), c.mnt(2))).encode())
    check(ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0, "cannot create a mount namespace")
    run("mount", "--make-rprivate", "/")
    run("mount", "--bind", fstab, "/etc/fstab")
    previous.up()
    create_files(c.mnt(1))
    expected = (1, ["library"]), (2, FILES)
    for k, wanted in expected:
        releases.Installation(c, k, old).restart(BIN)
        check_cached(c.mnt(k), *wanted)
    run(MOUNT, c.state(2), c.mnt(2), "-o", "remount,cache=pages")
    for k, wanted in expected:
        for helper in [os.path.join(old, "mount.paxfs")], [PAXFS, "mount", "--keep-options"]:
            run("umount", c.mnt(k))
            wait_until(lambda: c.status(k)["mount"] is None, 10, "n%d has no mount" % k)
            run(*helper, c.state(k), c.mnt(k))
            check_cached(c.mnt(k), *wanted)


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
