"""A host's session keeps the deleted files that its programs have open."""
import errno, os

import outages
from file_changes import write
from harness import check, test, wait_until
from services import Services


def await_expiry(c, k):
    wait_until(lambda: outages.expiries(c, k), outages.EXPIRY_S, "the session of n%d expires" % k)


@test(up=False)
def an_expired_session_loses_only_the_open_files_without_a_name(c):
    outages.prepare(c.with_arbiter(), write_behind=False)
    other, k = c.data_hosts()
    with Services() as services:
        reader, fds = services.new().process(), {}
        for name in "kept", "renamed", "deleted", "replaced":
            write(c.mnt(other, name), name.encode())
            fds[name] = reader.call(os.open, c.mnt(k, name), os.O_RDWR)
        os.unlink(c.mnt(other, "deleted"))
        check(reader.call(os.pread, fds["deleted"], 9, 0) == b"deleted", "a live session has lost a file")
        with outages.cut(c, k):
            await_expiry(c, k)
            os.rename(c.mnt(other, "renamed"), c.mnt(other, "replaced"))
            wait_until(lambda: c.status(other)["space"]["orphans"] == 0, 10, "the files are freed")
            reader.begin(os.pread, fds["deleted"], 9, 0)
        check(reader.errno() == errno.ESTALE, "the waiting read has not failed with ESTALE")
        check(reader.errno(os.pread, fds["replaced"], 9, 0) == errno.ESTALE, "a later read has not failed with ESTALE")
        for name in "kept", "renamed":
            check(reader.call(os.pread, fds[name], 9, 0) == name.encode(), "the %s file has changed" % name)


@test()
def a_host_that_only_reads_keeps_deleted_files_again_after_its_return(c):
    outages.prepare(c, write_behind=False)
    k, other = c.follower(), c.leader()
    write(c.mnt(other, "file"), b"data")
    opens = c.log(k).count("event=session_open")
    with outages.cut(c, k):
        await_expiry(c, k)
    wait_until(lambda: c.log(k).count("event=session_open") > opens, 10, "n%d reopens its session" % k)
    with Services() as services:
        reader = services.new().process()
        fd = reader.call(os.open, c.mnt(k, "file"), os.O_RDWR)
        os.unlink(c.mnt(other, "file"))
        write(c.mnt(other, "unused"), b"")
        os.unlink(c.mnt(other, "unused")) # the hosts release files in order
        wait_until(lambda: c.status(other)["space"]["orphans"] <= 1, 10, "the unused file is freed")
        check(reader.call(os.pread, fd, 9, 0) == b"data", "the open file has changed")
