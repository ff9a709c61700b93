"""Write-behind and the options `relaxed` and `buffered` return early only for files that no other host has open."""
import os

import streams
from early_changes import early_count
from exact_rounds import READERS, WRITER, check_mapping_follows, check_rounds, new_name, prepare, text
from files import KIB, write
from harness import test, wait_until
from read_paths import descriptor, mapping_of, pipe

WRITES = 20


def check_early_writer(c, count_early):
    """The file is opened elsewhere while its writes are early. count_early() counts such writes."""
    def are_early():
        before = count_early()
        for _ in range(WRITES):
            os.pwrite(fd, text(0, 100), 0)
        return count_early() >= before + WRITES

    for k in READERS:
        name = new_name()
        with descriptor(c.claim(WRITER, name) + "/file", os.O_WRONLY | os.O_CREAT) as fd:
            wait_until(are_early, 20, "the writes return early")
            check_mapping_follows("a mapping on n%d" % k, 100, fd, c.mnt(k, name, "file"))
            wait_until(are_early, 20, "the writes return early again when the file is closed elsewhere")


@test(unfinished=True)
def a_mapping_follows_a_writer_with_write_behind(c):
    prepare(c)
    check_early_writer(c, lambda: c.changes_made(WRITER))


@test(unfinished=True)
def a_mapping_follows_a_relaxed_writer(c):
    c.mount_with(WRITER, "relaxed")
    prepare(c)
    check_early_writer(c, lambda: early_count(c, WRITER))


@test(unfinished=True)
def sendfile_follows_a_buffered_writer(c):
    def play(_):
        stream.write(4 * KIB)
        return len(os.read(out, size)) if (size := os.sendfile(into, fd, stream.returned - KIB, KIB)) else 0, KIB
    c.mount_with(WRITER, "buffered")
    prepare(c)
    for k in READERS:
        stream = streams.buffered_stream(c, WRITER)
        with descriptor(c.mnt(k, stream.name)) as fd, pipe() as (out, into):
            check_rounds("the last bytes on n%d" % k, 100, play)
        stream.close()
        stream.check_complete()


@test(unfinished=True)
def a_file_that_is_open_elsewhere_ends_no_write_behind_of_other_files(c):
    def keeps_write_behind():
        before = c.status(WRITER)["ahead"]
        for number in range(WRITES):
            os.pwrite(shared, text(number, 100), 0)
            write("%s/%s" % (directory, new_name()), b"data")
        after = c.status(WRITER)["ahead"]
        return after["changes_made"] >= before["changes_made"] + 2 * WRITES and after["yields"] == before["yields"]
    prepare(c)
    directory = c.claim(WRITER, "d")
    write(directory + "/shared", text(0, 100))
    with descriptor(directory + "/shared", os.O_WRONLY) as shared, mapping_of(c.mnt(2, "d/shared")) as mapping:
        mapping.read()
        wait_until(keeps_write_behind, 20, "new files beside the shared one use write-behind")
        check_mapping_follows("the shared file", 20, shared, c.mnt(2, "d/shared"))
