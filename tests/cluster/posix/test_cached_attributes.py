"""The calls in which the kernel uses its cached size, mode or times, after another host has changed them.

At every feature level, they must be exact after an fstat. tests/cluster/exact has them without one."""
import errno, fcntl, mmap, os, resource, signal, struct

from cached_files import MORE, NEW, OLD, Files, grow, readable
from files import PAGE, as_user, mode_of, read
from harness import check, test
from io_ways import DESCRIPTORS, Buffer, Interfaces, open_as
from kernels import system

USER = 1000


def shrink(path):
    os.truncate(path, PAGE)
    return OLD[:PAGE]


@test(shared=True)
def writes_go_to_the_right_place_after_another_host_has_changed_the_size(c):
    files, data = Files(c, "writes"), Buffer(NEW)
    for name, perform in Interfaces().writes.items():
        for kind in DESCRIPTORS:
            for change in grow, shrink:
                fd, path = files.open(kind)
                contents = change(path)
                check(perform(fd, data.address, PAGE, len(OLD)) == PAGE, "a short write")
                if not fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_APPEND:
                    contents = contents[:len(OLD)].ljust(len(OLD), b"\0")
                check(read(path) == contents + NEW, "%s, %s, %s: wrong contents" % (name, kind, change.__name__))
                os.close(fd)


@test(up=False)
def reads_end_at_the_size_that_another_host_has_set(c):
    c.environment = lambda: system(c, uring_fails=1) # otherwise some kernels would get no "cached" descriptors
    files = Files(c.up(), "reads")
    for name, perform in Interfaces().reads.items():
        for kind in DESCRIPTORS.keys() - {"write-only"}:
            for change, offset in (grow, 0), (grow, len(OLD)), (shrink, 0), (shrink, PAGE):
                fd, path = files.open(kind)
                expected, data = change(path)[offset:], Buffer(b"x" * 4 * PAGE)
                size = perform(fd, data.address, 4 * PAGE, offset)
                if size == 0 and offset == len(OLD) and name != "pread" and not kind.startswith("cached"):
                    os.fstat(fd)
                    os.close(fd) # io_uring may not repeat an offset on this descriptor
                    fd = open_as(kind, "%s/%d" % (files.here, files.count))
                    size = perform(fd, data.address, 4 * PAGE, offset)
                check(data.bytes[:size] == expected,
                      "%s, %s, %s, offset %d: %d bytes" % (name, kind, change.__name__, offset, size))
                os.close(fd)


def sent(fd, _):
    source, sink = os.pipe()
    size = os.sendfile(sink, fd, 0, 4 * PAGE)
    os.close(source), os.close(sink)
    return size


def spliced(fd, _):
    source, sink = os.pipe()
    size = os.splice(fd, sink, 4 * PAGE, 0)
    os.close(source), os.close(sink)
    return size


def copied(fd, path):
    with open(os.readlink("/proc/self/fd/%d" % fd) + ".copy", "wb") as target:
        size = os.copy_file_range(fd, target.fileno(), 4 * PAGE, 0, 0)
    check(read(path + ".copy") == read(path)[:size], "the copy has wrong contents")
    return size


def locked_from(fd, path):
    fcntl.lockf(fd, fcntl.LOCK_EX, 1, 0, os.SEEK_END)
    with open(path) as other:
        query = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
        start = struct.unpack("hhqqi4x", fcntl.fcntl(other, fcntl.F_GETLK, query))[2]
    fcntl.lockf(fd, fcntl.LOCK_UN)
    return start


def appended_at(fd, path):
    os.pwritev(fd, [b"!"], 0, os.RWF_APPEND)
    return read(path).index(b"!")


@test(shared=True)
def calls_that_use_the_cached_size_are_exact_after_fstat(c):
    files = Files(c, "size")
    for size_by in sent, spliced, copied, readable, locked_from, appended_at:
        for kind in "plain", "cached":
            for change in grow, shrink:
                for is_refreshed in False, True:
                    fd, path = files.open(kind)
                    allowed = {len(change(path))}
                    allowed.add(os.fstat(fd).st_size if is_refreshed else len(OLD))
                    size = size_by(fd, path)
                    check(size in allowed, "%s, %s, %s: the size is %d instead of %s" %
                          (size_by.__name__, kind, change.__name__, size, allowed))
                    os.close(fd)


@test(shared=True)
def seeks_truncations_and_allocations_use_the_current_size(c):
    files = Files(c, "exact")
    for kind in DESCRIPTORS:
        for change in grow, shrink:
            for whence in os.SEEK_END, os.SEEK_HOLE:
                fd, path = files.open(kind)
                check(len(change(path)) == os.lseek(fd, 0, whence), "%s: lseek(%d) is wrong" % (kind, whence))
                os.close(fd)
            for resize, keeps_more in (os.ftruncate, False), (lambda fd, size: os.posix_fallocate(fd, 0, size), True):
                fd, path = files.open(kind)
                contents = change(path).ljust(len(OLD), b"\0")
                resize(fd, len(OLD))
                check(read(path) == (contents if keeps_more else contents[:len(OLD)]), "%s: wrong contents" % kind)
                os.close(fd)


@test(shared=True)
def the_file_size_limit_applies_to_the_current_size_after_fstat(c):
    files = Files(c, "limit")
    fd, path = files.open("append")
    shrink(path)

    def append():
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (len(OLD), len(OLD)))
        os.fstat(fd)
        os.write(fd, NEW)
        os.write(fd, NEW)
    check(as_user(USER, "/", append) == errno.EFBIG and read(path) == OLD[:PAGE] + NEW, "wrong limit")


@test(shared=True)
def a_modified_mapping_does_not_undo_the_truncation_of_another_host(c):
    files = Files(c, "truncated")
    for kind in "plain", "cached":
        for size in 0, 100, PAGE:
            fd, path = files.open(kind)
            with mmap.mmap(fd, len(OLD)) as mapping:
                mapping[:] = NEW * 2
                os.truncate(path, size)
                mapping.flush()
            check(read(path) == NEW[:size], "%s: %d bytes after a truncation to %d" % (kind, len(read(path)), size))
            os.close(fd)


@test(shared=True)
def a_mapping_reaches_the_appended_data_after_fstat(c):
    files = Files(c, "grown")
    for kind in "plain", "cached":
        fd, path = files.open(kind)
        grow(path)
        with mmap.mmap(fd, os.fstat(fd).st_size) as mapping:
            check(mapping[:] == OLD + MORE, "the mapping has wrong contents")
            mapping[len(OLD):] = NEW
        check(read(path) == OLD + NEW, "the stores are lost")
        os.close(fd)


@test(shared=True)
def the_kernel_never_restores_its_cached_times(c):
    files = Files(c, "times")
    for kind in "plain", "cached":
        fd, path = files.open(kind)
        local = os.readlink("/proc/self/fd/%d" % fd)
        mapping = mmap.mmap(fd, PAGE)
        mapping[:] = NEW
        mapping.flush()
        os.pwrite(fd, NEW, PAGE)
        os.posix_fallocate(fd, 0, 3 * PAGE)
        calls = [lambda: os.fsync(fd), lambda: os.setxattr(fd, "user.a", b"1"), lambda: os.fchmod(fd, 0o600),
                 lambda: os.link(local, local + ".link"), lambda: os.rename(local + ".link", local + ".new"),
                 lambda: os.unlink(local + ".new"), mapping.close, lambda: os.close(fd)]
        for i, call in enumerate(calls):
            os.utime(path, (i, i))
            call()
            check(os.stat(path).st_mtime == i, "%s: call %d has changed the mtime" % (kind, i))


@test(shared=True)
def the_kernel_does_not_restore_its_cached_mode_when_it_clears_setuid(c):
    files, data = Files(c, "mode"), Buffer(NEW)
    changes = [lambda fd, name=name: Interfaces().writes[name](fd, data.address, PAGE, 0)
               for name in Interfaces().writes]
    changes += [lambda fd: os.ftruncate(fd, 1), lambda fd: os.posix_fallocate(fd, 0, 1)]
    for kind in "plain", "cached":
        for i, change in enumerate(changes):
            fd, path = files.open(kind)
            os.fchown(fd, USER, USER)
            os.fchmod(fd, 0o4777)
            os.chmod(path, 0o4700)
            check(as_user(USER, "/", lambda: change(fd)) == 0, "%s: change %d failed" % (kind, i))
            check(mode_of(path) == 0o700, "%s: the mode is %o after change %d" % (kind, mode_of(path), i))
            os.close(fd)


@test(shared=True)
def a_request_after_a_short_read_is_not_mistaken_for_its_continuation(c):
    files, interfaces, data = Files(c, "short"), Interfaces(), Buffer(NEW)

    def after_short_read(perform):
        fd, path = files.open("plain")
        check(len(os.pread(fd, 2 * PAGE, PAGE)) == PAGE, "the read is not short")
        return perform(fd, data.address, PAGE, PAGE), read(path)
    for name, perform in interfaces.writes.items():
        check(after_short_read(perform) == (PAGE, OLD[:PAGE] + NEW), "%s: the write has no effect" % name)
    for name, perform in interfaces.reads.items():
        try:
            check(after_short_read(perform)[0] == PAGE, "%s: the read reports the end of the file" % name)
        except OSError as e:
            check(name == "io_uring" and e.errno == errno.EINTR, "%s: %s" % (name, e))
    for kind in "plain", "append", "O_DIRECT":
        fd, _ = files.open(kind)
        check(interfaces.ring.read(fd, 3 * PAGE, PAGE) == OLD[PAGE:], "%s: the short read is continued" % kind)
