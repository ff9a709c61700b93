"""The transaction locks of SQLite's FILE-shm take no slot, and behave like other locks on their host."""
import errno, fcntl, json, os, signal, struct
from fcntl import F_RDLCK, F_UNLCK, F_WRLCK

import harness, light_member, outages, releases
from file_changes import range_command
from harness import check, test, wait_until
from services import Services
from sqlite_users import OPEN_BYTE, WRITE_BYTE, User, connect, slots


def waits(c, k):
    return json.loads(outages.paxfs(c, k, "ps", "--json").output)["waits"]


def check_queries(c, k):
    outages.paxfs(c, 1, "ahead", "off")
    with connect(c.mnt(k, "db")) as db:
        db.executescript("PRAGMA journal_mode = WAL; CREATE TABLE t (v); INSERT INTO t VALUES (7)")

        def query(count=1):
            check(all(db.execute("SELECT v FROM t").fetchall() == [(7,)] for _ in range(count)), "a wrong row")
        wait_until(lambda: slots(c, k, query, 500) <= 25, 20, "500 queries take at most 25 slots")
        with outages.cut(c, k):
            os.mkdir(c.mnt(1, "d")) # returns when the lease has ended
            asked = light_member.start(query)
            wait_until(lambda: asked.done() or waits(c, k), 20, "the query waits or ends")
            check(not asked.done(), "a host without a quorum has answered a query")
        light_member.result(asked)


@test()
def wal_queries_take_no_slot_but_need_a_quorum(c):
    check_queries(c, 2)


@test(up=False)
def a_light_member_grants_transaction_locks(c):
    light_member.up(c)
    check_queries(c, light_member.LIGHT)


def conflict(fd, kind, start, size):
    found = struct.unpack("hhqqi4x", fcntl.fcntl(fd, fcntl.F_GETLK, struct.pack("hhqqi4x", kind, 0, start, size, 0)))
    return None if found[0] == F_UNLCK else (found[0], *found[2:])


def listed(user):
    return sorted((lock["start"], lock["end"], lock["exclusive"], lock["state"]) for lock in outages.locks(user.c, user.k)
                  if lock["pid"] == user.process.pid and lock["start"] != OPEN_BYTE)


def begin_wait(user, byte):
    user.process.begin(range_command, user.fd, fcntl.F_SETLKW, F_WRLCK, byte, 1)
    wait_until(lambda: (byte, byte, True, "waiting") in listed(user), 20, "the request is listed as waiting")


@test()
def transaction_locks_conflict_with_all_programs_of_the_host(c):
    outages.paxfs(c, 1, "ahead", "off")
    with Services() as services:
        owner, second, stranger = (User(c, 2, services, is_open) for is_open in (True, True, False))
        owner.lock_locally(F_WRLCK, 121, 3)
        owner.lock(F_RDLCK, 123)
        check(listed(owner) == [(121, 122, True, "held"), (123, 123, False, "held")], "listed: %s" % listed(owner))
        for other in second, stranger:
            for request in (F_RDLCK, 122, 1), (F_WRLCK, 123, 2), (F_RDLCK, 0, 0), (F_WRLCK, 121, 1, fcntl.F_OFD_SETLK):
                check(other.errno(*request) == errno.EAGAIN, "%s was not refused" % (request,))
            found = other.process.call(conflict, other.fd, F_WRLCK, 122, 0)
            check(found == (F_WRLCK, 121, 2, owner.process.pid), "F_GETLK found %s" % (found,))
            check(not other.process.call(conflict, other.fd, F_RDLCK, 123, 0), "F_GETLK reports a compatible lock")
            other.lock(F_RDLCK, 123)
            check(owner.errno(F_WRLCK, 123) == errno.EAGAIN, "a shared lock was ignored")
            other.lock(F_UNLCK, 123)
        owner.lock(F_RDLCK, 100, 22)
        second.lock(F_RDLCK, 121)
        owner.lock(F_UNLCK, 100, 22)
        owner.lock(F_UNLCK, OPEN_BYTE)
        check(second.errno(F_RDLCK, 122) == errno.EAGAIN, "the unlock of other bytes has freed a lock")
        owner.process.call(os.close, owner.fd)
        second.lock_locally(F_WRLCK, WRITE_BYTE, 8)


@test()
def an_opener_that_has_seen_another_host_starts_again(c):
    """It would otherwise use the index that the other host has left in db-shm."""
    with Services() as services:
        first, second = User(c, 1, services), User(c, 2, services, is_open=False)
        check(second.process.call(conflict, second.fd, F_WRLCK, OPEN_BYTE, 1), "F_GETLK misses the open lock")
        first.process.end()
        check(second.errno(F_RDLCK, OPEN_BYTE) == errno.EAGAIN, "the opener has joined a host that is gone")
        check(not second.process.call(conflict, second.fd, F_WRLCK, OPEN_BYTE, 1), "a lock is left")
        second.lock(F_WRLCK, OPEN_BYTE)
        second.lock(F_RDLCK, OPEN_BYTE)


@test()
def a_restart_of_the_daemon_does_not_admit_a_late_opener(c):
    outages.need_takeover()
    os.mkdir(c.mnt(1, "other"))
    with Services() as services:
        first, late, tester = User(c, 1, services), *(User(c, 2, services, is_open=False) for _ in range(2))
        rebuilder = User(c, 2, services, is_open=False, directory="other")
        rebuilder.lock(F_WRLCK, OPEN_BYTE)
        check(late.process.call(conflict, late.fd, F_WRLCK, OPEN_BYTE, 1), "F_GETLK misses the open lock")
        first.process.end()
        outages.restart(c, 2, signal.SIGKILL)
        check(late.errno(F_RDLCK, OPEN_BYTE) == errno.EAGAIN, "the opener has joined a host that is gone")
        check(not tester.process.call(conflict, tester.fd, F_WRLCK, OPEN_BYTE, 1), "a lock is left")
        for user in rebuilder, tester, late, User(c, 2, services, is_open=False):
            user.lock(F_RDLCK, OPEN_BYTE)


def probe_files(directory, count):
    for number in range(count):
        with open(os.path.join(directory, str(number)), "w") as f:
            conflict(f, F_WRLCK, OPEN_BYTE, 1)


@test()
def tests_of_other_files_do_not_admit_a_late_opener(c):
    with Services() as services:
        first, second = User(c, 1, services), User(c, 2, services, is_open=False)
        check(second.process.call(conflict, second.fd, F_WRLCK, OPEN_BYTE, 1), "F_GETLK misses the open lock")
        first.process.end()
        second.process.call(probe_files, c.mnt(2), 1100)
        check(second.errno(F_RDLCK, OPEN_BYTE) == errno.EAGAIN, "the opener has joined a host that is gone")


@test()
def an_earlier_test_fails_neither_a_blocking_lock_nor_a_new_descriptor(c):
    with Services() as services:
        first, waiter, reopener = User(c, 1, services), *(User(c, 2, services, is_open=False) for _ in range(2))
        for user in waiter, reopener:
            check(user.process.call(conflict, user.fd, F_WRLCK, OPEN_BYTE, 1), "F_GETLK misses the open lock")
        first.process.end()
        check(waiter.errno(F_RDLCK, OPEN_BYTE, 1, fcntl.F_SETLKW) == 0, "F_SETLKW has failed")
        reopener.process.call(os.close, reopener.fd)
        reopener.fd = reopener.process.call(os.open, c.mnt(2, "db-shm"), os.O_RDWR)
        reopener.lock(F_RDLCK, OPEN_BYTE)


def interrupt(*_):
    raise OSError(errno.EINTR, "interrupted")


@test()
def a_request_waits_for_a_transaction_lock(c):
    outages.paxfs(c, 1, "ahead", "off")
    with Services() as services:
        owner, second, stranger, killed = (User(c, 2, services, is_open) for is_open in (True, True, False, True))
        owner.lock_locally(F_WRLCK, 120, 2)
        second.lock_locally(F_WRLCK, 122)
        begin_wait(killed, 120)
        killed.process.end()
        second.process.call(signal.signal, signal.SIGUSR1, interrupt)
        begin_wait(second, 120)
        check(owner.errno(F_WRLCK, 122, 1, fcntl.F_SETLKW) == errno.EDEADLK, "a deadlock was not detected")
        os.kill(second.process.pid, signal.SIGUSR1)
        check(second.process.errno() == errno.EINTR, "a signal does not end the wait")
        begin_wait(second, 120)
        begin_wait(stranger, 121)
        owner.lock(F_UNLCK, 120)
        second.process.result()
        check(not stranger.process.has_returned(), "two processes have an exclusive lock")
        owner.process.end()
        stranger.process.result()


@test()
def transaction_locks_survive_a_crash_of_the_daemon(c):
    outages.need_takeover()
    outages.paxfs(c, 1, "ahead", "off")
    with Services() as services:
        owner, waiter, third = (User(c, 2, services) for _ in range(3))
        owner.lock_locally(F_WRLCK, WRITE_BYTE)
        begin_wait(waiter, WRITE_BYTE)
        for number in signal.SIGKILL, None:
            outages.restart(c, 2, number)
            check(third.errno(F_RDLCK, WRITE_BYTE) == errno.EAGAIN and not waiter.process.has_returned(), "a lost lock")
        owner.lock(F_UNLCK, WRITE_BYTE)
        waiter.process.result()
        owner.lock_locally(F_RDLCK, 123)


@test(up=False)
def the_transaction_locks_of_the_last_release_survive_an_upgrade(c):
    outages.need_takeover()
    previous = releases.released_programs(c)
    previous.up()
    previous.command(1, "ahead", "off")
    host = releases.Installation(c, 2, os.path.dirname(previous.paxfs))
    with Services() as services:
        first, second = User(c, 2, services), User(c, 2, services)
        first.lock_locally(F_WRLCK, WRITE_BYTE)
        host.restart(os.path.dirname(harness.PAXFS))
        check(second.errno(F_WRLCK, WRITE_BYTE) == errno.EAGAIN, "the lock of the old daemon is ignored")
        first.lock(F_UNLCK, WRITE_BYTE)
        second.lock_locally(F_WRLCK, WRITE_BYTE)
