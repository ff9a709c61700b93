"""Once a change has returned, a program that has kept the file open on another host finds its data and its size."""
import ctypes, functools, multiprocessing, os, struct

from exact_rounds import READERS, check_mapping_follows, check_rounds, new_file, on_each_reader, pollers, prepare, text
from files import PAGE, read, write
from harness import check, test, wait_until
from io_ways import AIO_WRITE, Interfaces, call, libc
from outages import pause
from read_paths import (by_copy, by_interface, by_read, by_sendfile, by_splice, descriptor, mapping_of, padded,
                        size_by_seek)
from unconfirmed import Call


def check_follows(c, k, what, observe, sizes):
    """The writer gives the file each of @sizes in turn, with new data unless it shrinks."""
    def play(number):
        nonlocal data
        size = sizes[number % len(sizes)]
        if size < len(data):
            data = data[:size]
            os.ftruncate(writer, size)
        else:
            data = text(number, size)
            os.pwrite(writer, data, 0)
        return observe(reader), data
    data = text(0, sizes[0])
    there, here = new_file(c, k, data)
    with descriptor(there, os.O_WRONLY) as writer, descriptor(here) as reader:
        observe(reader)
        check_rounds("%s on n%d" % (what, k), 40, play)


GROWING = range(100, 12400, 300)
CHANGING = 9000, 100, 5000, 2 * PAGE, PAGE, 0, 3000


@on_each_reader
def sendfile_returns_overwritten_data_at_once(c, k):
    check_follows(c, k, "sendfile", by_sendfile, [8000])


@on_each_reader
def copies_reach_the_new_end_of_a_file(c, k):
    with descriptor(new_file(c, k, b"")[1], os.O_RDWR) as copy:
        for sizes in GROWING, CHANGING:
            check_follows(c, k, "sendfile", by_sendfile, sizes)
            check_follows(c, k, "splice", by_splice, sizes)
            check_follows(c, k, "copy_file_range", lambda fd: by_copy(fd, copy), sizes)


@on_each_reader
def asynchronous_reads_reach_the_new_end_of_a_file(c, k):
    interfaces = Interfaces()
    check_follows(c, k, "io_uring", functools.partial(by_interface, interfaces.reads["io_uring"]), (0, *CHANGING))
    os.close(interfaces.ring.fd)
    there, here = new_file(c, k, b"")
    with descriptor(there, os.O_WRONLY | os.O_APPEND) as writer, descriptor(here, os.O_RDONLY | os.O_DIRECT) as reader:
        def play(number):
            os.ftruncate(writer, 0)
            os.fstat(reader)
            os.write(writer, text(number, 512))
            return by_interface(interfaces.reads["AIO"], reader), text(number, 512)
        check_rounds("AIO on n%d" % k, 20, play)


@on_each_reader
def a_mapping_follows_writes(c, k):
    there, here = new_file(c, k, text(0, 100))
    with descriptor(there, os.O_WRONLY) as fd:
        check_mapping_follows("a mapping on n%d" % k, 40, fd, here)


@on_each_reader
def a_mapping_shows_a_file_that_was_rewritten_shorter(c, k):
    def play(number):
        there, here = new_file(c, k, text(0, 12000))
        with mapping_of(here) as mapping:
            mapping.read()
            write(there, text(number, 7000), os.O_TRUNC)
            return mapping.read(), padded(text(number, 7000))
    check_rounds("a mapping on n%d" % k, 10, play)


@on_each_reader
def a_mapping_shows_a_punched_hole_and_a_copied_range(c, k):
    def play(number):
        if number % 2:
            call(libc.fallocate, fd, 3, 0, PAGE) # FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE
        else:
            os.copy_file_range(source, fd, PAGE, 0, 0)
        return mapping.read(), bytes(PAGE) if number % 2 else text(1, PAGE)
    there, here = new_file(c, k, text(0, PAGE))
    with descriptor(there, os.O_WRONLY) as fd, descriptor(new_file(c, k, text(1, PAGE))[0]) as source, mapping_of(here) as mapping:
        mapping.read()
        check_rounds("a mapping on n%d" % k, 40, play)


@on_each_reader
def a_mapping_shows_a_synced_store(c, k):
    def play(number):
        writer.store(0, text(number, PAGE))
        writer.sync()
        return reader.read(), text(number, PAGE)
    there, here = new_file(c, k, text(0, PAGE))
    with mapping_of(there, os.O_RDWR) as writer, mapping_of(here) as reader:
        reader.read()
        check_rounds("a mapping on n%d" % k, 40, play)


@on_each_reader
def a_store_into_an_appended_entry_is_kept(c, k):
    def play(number):
        os.write(producer, b"todo\n")
        queue.store(5 * number, b"done")
        queue.sync()
        return read(there)[-5:], b"done\n"
    there, here = new_file(c, k, b"head\n")
    with descriptor(there, os.O_WRONLY | os.O_APPEND) as producer, mapping_of(here, os.O_RDWR) as queue:
        check_rounds("a store on n%d" % k, 30, play)


def append_by_aio(interfaces, context, fd, data):
    buffer, event = ctypes.create_string_buffer(data), ctypes.create_string_buffer(32)
    block = ctypes.create_string_buffer(struct.pack("12xIHhIQQq16x", os.RWF_APPEND, AIO_WRITE, 0, fd, ctypes.addressof(buffer),
                                                    len(data), 0))
    pointer = ctypes.c_void_p(ctypes.addressof(block))
    call(libc.syscall, interfaces.submit, context.value, 1, ctypes.addressof(pointer))
    call(libc.syscall, interfaces.get_events, context.value, 1, 1, ctypes.addressof(event), 0)
    check(struct.unpack_from("q", event, 16) == (len(data),), "the AIO write has failed")


@on_each_reader
def rwf_append_through_aio_follows_a_returned_append(c, k):
    def play(_):
        before = read(there)
        os.write(plain, b"there\n")
        append_by_aio(interfaces, context, flagged, b"here\n")
        return read(there), before + b"there\nhere\n"
    interfaces, context = Interfaces(), ctypes.c_ulong()
    os.close(interfaces.ring.fd)
    call(libc.syscall, interfaces.setup, 1, ctypes.addressof(context))
    there, here = new_file(c, k, b"")
    with descriptor(there, os.O_WRONLY | os.O_APPEND) as plain, descriptor(here, os.O_WRONLY) as flagged:
        check_rounds("RWF_APPEND on n%d" % k, 30, play)


@on_each_reader
def seek_end_finds_a_truncation_beside_other_calls(c, k):
    def play(number):
        os.pwrite(writer, text(number, 9000), 0)
        os.fstat(reader)
        os.ftruncate(writer, 100)
        return size_by_seek(reader), 100
    there, here = new_file(c, k, text(0, 9000))
    with descriptor(there, os.O_WRONLY) as writer, descriptor(here, os.O_RDWR) as reader, descriptor(here) as polled:
        with pollers(lambda: (os.stat(here), os.pread(polled, 10, 0))):
            check_rounds("SEEK_END on n%d" % k, 100, play)


def is_in_request(call_in_thread):
    with open("/proc/self/task/%d/wchan" % call_in_thread.thread.native_id) as f:
        return f.read().startswith(("request_wait_answer", "fuse_", "__fuse_"))


@test(unfinished=True)
def seek_end_finds_a_truncation_that_a_paused_daemon_has_missed(c):
    prepare(c)
    for k in READERS:
        there, here = new_file(c, k, text(0, 9000))
        with descriptor(here) as fd:
            for _ in range(20): # until the attributes are granted
                by_read(fd)
                os.stat(here)
            with pause(c, k):
                os.truncate(there, 100)
                seek = Call("SEEK_END", lambda: size_by_seek(fd))
                wait_until(lambda: seek.has_returned() or is_in_request(seek), 10, "SEEK_END waits for the daemon")
            check(seek.result() == 100, "SEEK_END on n%d returned %d" % (k, seek.value))


@on_each_reader
def a_first_truncation_makes_no_read_return_zeros(c, k):
    """By another host, and by the readers' own. The new size is a multiple of the page size, because even ext4 clears
    the rest of the last page under a reader."""
    def poll():
        number = current.value
        with descriptor(files[number][1]) as fd:
            for _ in range(20):
                zeros.value |= b"\0" in by_read(fd)
                if os.getpid() % 3 == 0:
                    os.fstat(fd)
                    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
                reading.value = number
    context = multiprocessing.get_context("fork")
    current, reading, zeros = context.RawValue("i"), context.RawValue("i", -1), context.RawValue("b")
    files = [new_file(c, k, text(0, 15000)) for _ in range(150)]
    with pollers(poll):
        for number, paths in enumerate(files):
            current.value = number
            wait_until(lambda: reading.value == current.value, 10, "the file is being read")
            os.truncate(paths[number % 2], 2 * PAGE)
            check(not zeros.value, "a read on n%d returned zeros, after %d truncations" % (k, number))
    check(not zeros.value, "a read on n%d returned zeros" % k)
