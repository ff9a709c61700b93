"""A lost lock bars its whole host from the file, and takes no room from its successor."""
import errno, fcntl, os

import outages
from failovers import scene
from file_changes import CHANGED, LOCK_KINDS, ORIGINAL, open_locked, range_command, read, write
from harness import check, test, wait_until

LOCKS_PER_FILE = 8192


def fail_over(s, *held):
    with outages.cut(s.c, s.victim):
        s.take_over(*held)
    s.await_return()


def check_barred(s, held, process, function, *arguments):
    error = process.errno(function, *arguments)
    check(error == errno.EIO and read(s.there(held.name)) == ORIGINAL,
          "%s of %s returned %s" % (function.__name__, held.name, errno.errorcode.get(error, 0)))


def open_guest(s, helper):
    """Returns a process of another service and its descriptor. Like QEMU, it has a shared lock of its own."""
    guest = s.services.new().process()
    fd = guest.call(os.open, s.here(helper.name), os.O_RDWR)
    if helper.kind == "flock":
        guest.call(range_command, fd, fcntl.F_OFD_SETLK, fcntl.F_RDLCK, 100, 1)
    return guest, fd


@test(unfinished=True)
def a_lock_that_a_helper_has_lost_bars_its_host_from_the_file(c):
    with scene(c) as s:
        helpers = [s.owner(kind) for kind in LOCK_KINDS]
        guests = [open_guest(s, helper) for helper in helpers]
        fail_over(s, *helpers)
        for helper, (guest, fd) in zip(helpers, guests):
            path = s.here(helper.name)
            s.check_works(guest, "the guest, in another file")
            check_barred(s, helper, guest, os.chmod, path, 0o600)
            for _ in range(2): # before and after the exit of the helper
                check_barred(s, helper, guest, os.pwrite, fd, CHANGED, 0)
                check_barred(s, helper, guest, write, path, CHANGED)
                check_barred(s, helper, guest, os.truncate, path, 0)
                check_barred(s, helper, guest, os.unlink, path)
                helper.process.end()
                s.check_unfenced(helper.service.process(), "the restarted helper")
            guest.call(os.chmod, path, 0o600)
            s.standby.call(os.close, helper.standbys_fd)
            check_barred(s, helper, guest, os.pwrite, fd, CHANGED, 0)
            s.witness.call(write, path, ORIGINAL)
            s.witness.call(open_locked, path, helper.kind)
            guest.call(os.pwrite, fd, CHANGED, 0)


@test(unfinished=True)
def a_successor_on_the_old_host_gets_the_file_with_the_lock(c):
    with scene(c) as s:
        helper = s.owner("fcntl")
        fail_over(s, helper)
        guest, fd = open_guest(s, helper)
        check_barred(s, helper, guest, os.pwrite, fd, CHANGED, 0)
        s.standby.call(os.close, helper.standbys_fd)
        s.witness.call(open_locked, s.here(helper.name), "fcntl")
        guest.call(os.pwrite, fd, CHANGED, 0)
        s.check_fenced(helper.process, "the old helper")


@test(unfinished=True)
def a_bar_outlasts_a_takeover_and_ends_with_break(c):
    outages.need_takeover()
    with scene(c) as s:
        helper = s.owner("fcntl")
        guest, fd = open_guest(s, helper)
        fail_over(s, helper)
        helper.close()
        s.check_unfenced(helper.process, "the helper")
        s.standby.call(os.close, helper.standbys_fd)
        s.crash_daemon()
        check_barred(s, helper, guest, os.pwrite, fd, CHANGED, 0)
        outages.paxfs(c, s.other, "locks", "--break", s.there(helper.name), expect=None)
        guest.call(os.pwrite, fd, CHANGED, 0)


@test(unfinished=True)
def the_status_and_the_log_name_a_file_whose_bar_has_refused_a_call(c):
    def reports():
        return [r["text"] + r["what_to_do"] for r in c.status(s.victim)["reasons"] if r["code"] == "file_barred"]
    with scene(c) as s:
        written, removed = s.owner(), s.owner()
        guest, fd = open_guest(s, written)
        fail_over(s, written, removed)
        for helper in written, removed:
            helper.process.end()
            s.check_unfenced(helper.service.process(), "the restarted helper")
        check(not reports(), "a bar that has refused nothing is reported")
        for helper, call, end_bar in (
                (written, (os.pwrite, fd, CHANGED, 0), lambda: outages.paxfs(c, s.other, "locks", "--break", written.inode)),
                (removed, (os.unlink, s.here(removed.name)), lambda: os.unlink(s.there(removed.name)))):
            for _ in range(2):
                check_barred(s, helper, guest, *call)
            said = str(reports())
            check("inode %d," % helper.inode in said and "paxfs locks --break %d" % helper.inode in said, said)
            wait_until(lambda: c.log(s.victim).count("event=file_barred ino=%d\n" % helper.inode) == 1, 10, "one event")
            end_bar()
            wait_until(lambda: not reports(), 10, "the status no longer reports the bar")


def lock_records(fd, records):
    for record in records:
        range_command(fd, fcntl.F_SETLK, fcntl.F_WRLCK, 2 * record, 1)


@test(unfinished=True, limit=600)
def the_successor_of_a_host_that_had_all_locks_of_a_file_gets_its_lock(c):
    with scene(c) as s:
        old = s.services.new().process()
        name = s.new_file(old, "records")
        old.call(c.claim, s.victim, os.path.dirname(name))
        fd = old.call(os.open, s.here(name), os.O_RDWR)
        for first in range(0, LOCKS_PER_FILE, 512):
            old.call(lock_records, fd, range(first, first + 512))
        check(old.errno(lock_records, fd, [LOCKS_PER_FILE]) == errno.ENOLCK, "the limit is not reached")
        with outages.cut(c, s.victim):
            wait_until(lambda: s.standby.errno(open_locked, s.there(name), "fcntl", False) == 0, outages.EXPIRY_S,
                       "the successor gets its lock")
        s.await_return()
        s.check_fenced(old, "the old owner")
        old.call(os.close, fd)
        s.check_unfenced(old, "the old owner")
