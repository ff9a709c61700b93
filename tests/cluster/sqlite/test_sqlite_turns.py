"""Hosts take turns on a database in WAL mode: the second one waits for as long as its program asks."""
import concurrent.futures, contextlib, errno, fcntl, os, signal, sqlite3, threading, time

import light_member, outages, trees
from file_changes import range_command
from harness import check, run, test, wait_until
from services import Services
from sqlite_programs import Program, use_ofd_locks
from sqlite_users import OPEN_BYTE, await_retries, await_wait, is_waiting, requests, slots

FIRST, SECOND, THIRD = 2, 3, 1
NOBODY = 65534
PENDING_BYTE, SHARED_RANGE = (1 << 30, 1), ((1 << 30) + 2, 510)
PATIENT, QUERY = "PRAGMA busy_timeout = 300000", "SELECT id FROM orders"


def open_first(c, services, orders, name="db", has_ofd_locks=False, k=FIRST):
    first = Program(services.new(), c.mnt(k, name), has_ofd_locks).create("wal")
    first.order(orders)
    return first


def begin_waiter(c, services, k, *statements):
    waiter = Program(services.new(), c.mnt(k, "db"))
    waiter.begin(*statements)
    await_wait(c, k, waiter.process.pid)
    return waiter


def error_of(program):
    try:
        program.process.result()
    except sqlite3.OperationalError as e:
        return str(e)


def query(uri, has_ofd_locks=False):
    if has_ofd_locks:
        use_ofd_locks()
    with contextlib.closing(sqlite3.connect(uri, uri=True, timeout=300)) as db:
        return db.execute(QUERY).fetchall()


def check_long_wait(c, k, has_ofd_locks=False, options=""):
    orders = []
    with Services() as services:
        first, second = open_first(c, services, orders, has_ofd_locks=has_ofd_locks), services.new().process()
        second.begin(query, "file:%s?%s" % (c.mnt(k, "db"), options), has_ofd_locks)
        await_wait(c, k, second.pid)
        first.order(orders)
        await_retries(c, k)
        first.order(orders)
        run("cp", c.mnt(k, "db"), c.mnt(k, "db-wal"), c.node(k))
        check(query("file:%s/db" % c.node(k)) == orders, "a copy of the files lacks commits")
        check(not second.has_returned(), "the second host has not waited")
        first.close()
        check(second.result() == orders, "the second host misses commits")


@test()
def the_second_host_waits_for_as_long_as_its_busy_timeout_allows(c):
    check_long_wait(c, SECOND)


@test()
def hosts_with_ofd_locks_take_turns(c):
    check_long_wait(c, SECOND, has_ofd_locks=True)


@test(up=False)
def a_read_only_connection_on_a_light_member_waits_for_its_turn(c):
    light_member.up(c)
    check_long_wait(c, light_member.LIGHT, options="mode=ro")


@test()
def a_waiting_host_does_not_hinder_the_first(c):
    """The last connection makes its checkpoint only if it gets the exclusive lock."""
    orders = []
    with Services() as services:
        first = open_first(c, services, orders)
        second = begin_waiter(c, services, SECOND, PATIENT, QUERY)
        check(second.process.pid not in [lock["pid"] for lock in outages.locks(c, SECOND)], "the waiter holds a lock")
        neighbor = Program(services.new(), c.mnt(FIRST, "db"))
        neighbor.order(orders)
        neighbor.close()
        first.close()
        check(second.process.result() == orders, "the second host misses commits")
        trees.write(c.node(FIRST) + "/db", trees.read(c.mnt(FIRST, "db")))
        check(query("file:%s/db" % c.node(FIRST)) == orders, "the close has made no checkpoint")


@test()
def a_program_without_a_busy_timeout_waits_for_a_short_turn(c):
    orders = []
    with Services() as services:
        first = open_first(c, services, orders)
        second = begin_waiter(c, services, SECOND, QUERY)
        first.close()
        check(second.process.result() == orders, "the second host misses commits")


@test()
def only_the_first_request_of_a_statement_waits(c):
    """SQLite makes about 60 requests in 5 s. If each of them waited, the statement would take 10 minutes."""
    outages.paxfs(c, 1, "ahead", "off")
    orders = []
    with Services() as services:
        first = open_first(c, services, orders)
        began = time.monotonic()
        second = begin_waiter(c, services, SECOND, "PRAGMA busy_timeout = 5000", QUERY)
        errors = []
        count = slots(c, SECOND, lambda: errors.append(error_of(second)))
        check(errors == ["database is locked"], "the second host got %s" % errors)
        check(time.monotonic() - began >= 15, "the second host has given up early")
        check(count < 50, "the wait has taken %d slots" % count)

        time.sleep(2.5) # longer than any sleep of SQLite's busy handler
        second.begin("PRAGMA busy_timeout = 0", QUERY)
        await_wait(c, SECOND, second.process.pid)
        first.close()
        check(second.process.result() == orders, "a later statement has not waited again")


def errors_of_threads(path, count):
    def error_of_query(_):
        with contextlib.closing(sqlite3.connect(path, timeout=1)) as db:
            try:
                db.execute(QUERY)
            except sqlite3.OperationalError as e:
                return str(e)
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        return list(pool.map(error_of_query, range(count)))


@test()
def the_threads_of_a_process_each_wait_only_once(c):
    """SQLite holds a mutex during the request, so the wait of one thread delays the retries of the others."""
    with Services() as services:
        open_first(c, services, [])
        second = services.new().process()
        second.begin(errors_of_threads, c.mnt(SECOND, "db"), 2)
        wait_until(lambda: second.has_returned() or requests(c, SECOND, "setlk") > 10, 15, "the retries do not wait")
        check(second.result() == ["database is locked"] * 2, "a thread was not refused")


@test()
def hosts_take_turns_on_a_database_with_a_name_in_another_directory(c):
    """The store cannot find FILE-shm from such a file."""
    orders = []
    with Services() as services:
        first = open_first(c, services, orders)
        os.mkdir(c.mnt(FIRST, "links"))
        os.link(c.mnt(FIRST, "db"), c.mnt(FIRST, "links/db"))
        second = begin_waiter(c, services, SECOND, PATIENT, QUERY)
        await_retries(c, SECOND)
        neighbor = Program(services.new(), c.mnt(FIRST, "db"))
        neighbor.order(orders)
        neighbor.close()
        check(all(lock["pid"] != second.process.pid for lock in outages.locks(c, SECOND)), "the waiter holds a lock")
        first.close()
        check(second.process.result() == orders, "the second host misses commits")


@test()
def a_refusal_needs_a_quorum(c):
    """The store of a host that is cut off still has the locks of a database that was closed long ago."""
    orders = []
    with Services() as services:
        first = open_first(c, services, orders)
        second = begin_waiter(c, services, SECOND, QUERY)
        with outages.cut(c, SECOND):
            first.close()
            wait_until(lambda: not is_waiting(c, SECOND, second.process.pid), 30, "the wait for the database ends")
            check(not second.process.has_returned(), "a host without a quorum has replied")
        check(second.process.result() == orders, "the second host misses commits")


def ignore(*_):
    pass


@test()
def only_a_fatal_signal_ends_the_wait(c):
    orders = []
    with Services() as services:
        first = open_first(c, services, orders)
        killed = begin_waiter(c, services, SECOND, PATIENT, QUERY)
        handling = Program(services.new(), c.mnt(SECOND, "db"))
        handling.process.call(signal.signal, signal.SIGUSR1, ignore)
        handling.begin(QUERY)
        await_wait(c, SECOND, handling.process.pid)
        os.kill(handling.process.pid, signal.SIGUSR1)
        killed.process.end()
        time.sleep(2.5) # a call that waits for a quorum would be interrupted after 2 s
        first.close()
        check(handling.process.result() == orders, "the second host misses commits")
        handling.close()
        wait_until(lambda: not outages.locks(c, SECOND), 20, "no lock is left")


def visit(path, moment, has_ofd_locks):
    """Returns the times between which this process had the database."""
    if has_ofd_locks:
        use_ofd_locks()
    time.sleep(max(0, moment - time.monotonic()))
    with contextlib.closing(sqlite3.connect(path, isolation_level=None, timeout=300)) as db:
        db.executescript("PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY);"
                         "INSERT INTO orders VALUES (NULL)")
        began = time.monotonic()
        db.execute(QUERY).fetchall()
        return began, time.monotonic()


@test()
def hosts_that_open_together_follow_each_other(c):
    """The first round of each database creates it."""
    with Services() as services:
        visitors = {k: services.new().process() for k in c.numbers()}
        for name in "abcd":
            for _ in range(2):
                moment = time.monotonic() + 0.1
                for k, visitor in visitors.items():
                    visitor.begin(visit, c.mnt(k, name), moment, k == THIRD)
                turns = sorted(visitor.result() for visitor in visitors.values())
                check(all(one[1] < later[0] for one, later in zip(turns, turns[1:])), "two hosts had the database")
            check(len(query("file:" + c.mnt(FIRST, name))) == 2 * len(visitors), "commits are lost")


@test()
def the_first_transaction_of_a_database_only_delays_its_readers(c):
    with Services() as services:
        writer, reader = (Program(services.new(), c.mnt(k, "db")) for k in (FIRST, SECOND))
        writer.run("BEGIN IMMEDIATE", "CREATE TABLE orders (id)")
        check(reader.run("SELECT * FROM sqlite_master") == [], "the reader sees an uncommitted table")
        writer.run("COMMIT")


@test()
def hosts_that_start_together_wait_for_a_long_turn(c):
    """Each winner keeps the database until the others have begun to use their busy timeouts."""
    with Services() as services:
        Program(services.new(), c.mnt(FIRST, "db")).create("wal").close()
        waiting = {k: Program(services.new(), c.mnt(k, "db")) for k in c.numbers()}
        for program in waiting.values():
            program.begin(PATIENT, QUERY)
        while waiting:
            returned = lambda: [k for k, program in waiting.items() if program.process.has_returned()]
            wait_until(returned, 30, "a host gets the database")
            winner = waiting.pop(returned()[0])
            winner.process.result()
            if waiting:
                await_retries(c, *waiting)
            check(not returned(), "a second host has not waited")
            winner.close()


class Locker:
    """A process that takes SQLite's locks without using the database."""

    def __init__(self, c, services, k, name="db"):
        self.process = services.new().process()
        self.fd = self.process.call(os.open, c.mnt(k, name), os.O_RDWR | os.O_CREAT)

    def begin(self, span, kind=fcntl.F_RDLCK, command=fcntl.F_SETLK):
        self.process.begin(range_command, self.fd, command, kind, *span)
        return self.process


@test()
def a_host_yields_to_an_opener_but_not_forever(c):
    """A reader without write access takes no lock on byte 128 of FILE-shm, and excludes no other host."""
    with Services() as services:
        Program(services.new(), c.mnt(FIRST, "db")).create("wal").close()
        for held, asked in (PENDING_BYTE, PENDING_BYTE), (SHARED_RANGE, PENDING_BYTE), (SHARED_RANGE, SHARED_RANGE):
            opener, second = Locker(c, services, FIRST), Locker(c, services, SECOND)
            opener.begin(held).result()
            await_wait(c, SECOND, second.begin(asked).pid)
            if asked == PENDING_BYTE:
                wait_until(lambda: opener.begin(PENDING_BYTE, fcntl.F_WRLCK).errno() == 0, 20, "the waiter has no lock")
                opener.process.end()
            second.process.result()
            check(second.process.pid in [lock["pid"] for lock in outages.locks(c, SECOND)], "the granted lock is gone")
            for locker in opener, second:
                locker.process.end()


def check_no_wait(c, k, process):
    def has_returned():
        check(not is_waiting(c, k, process.pid), "n%d waits for the database" % k)
        return process.has_returned()
    wait_until(has_returned, 20, "n%d gets its lock" % k)
    return process.result()


def open_as_nobody(directory):
    os.chdir(directory)
    os.setuid(NOBODY)
    return os.open("db", os.O_RDONLY)


@test()
def readers_without_write_access_do_not_wait_for_each_other(c):
    with Services() as services:
        open_first(c, services, []).process.end() # leaves FILE-shm
        wait_until(lambda: not outages.locks(c, SECOND), 20, "the writer's locks are gone")
        os.chmod(c.mnt(FIRST, "db-shm"), 0o644)
        for k in FIRST, SECOND:
            reader = services.new().process()
            fd = reader.call(open_as_nobody, c.mnt(k))
            reader.begin(range_command, fd, fcntl.F_SETLK, fcntl.F_RDLCK, *SHARED_RANGE)
            check_no_wait(c, k, reader)


@test()
def the_readers_of_a_database_that_stays_empty_do_not_wait(c):
    """Programs use such a database as a lock with a shared mode."""
    with Services() as services:
        trees.write(c.mnt(FIRST, "db"), b"")
        os.utime(c.mnt(FIRST, "db"), (time.time() - 120,) * 2)
        for k in FIRST, SECOND:
            reader = Program(services.new(), c.mnt(k, "db"))
            reader.begin("BEGIN", "SELECT * FROM sqlite_master")
            check_no_wait(c, k, reader.process)


def begin_thread(*arguments):
    threading.Thread(target=range_command, args=arguments).start()


@test()
def a_request_that_yields_leaves_the_lock_of_another_thread(c):
    """Both threads get the pending byte before their host learns of it. An unlock by one would free it for both."""
    leader = c.leader()
    k, reserved_byte = leader % 3 + 1, (PENDING_BYTE[0] + 1, 1)
    def pending_locks():
        return [lock for lock in outages.locks(c, leader) if lock["start"] == PENDING_BYTE[0]]
    with Services() as services:
        Program(services.new(), c.mnt(leader, "db")).create("wal").close()
        opener, threads = Locker(c, services, leader), Locker(c, services, k)
        opener.begin(reserved_byte, fcntl.F_WRLCK).result()
        threads.process.call(begin_thread, threads.fd, fcntl.F_SETLKW, fcntl.F_RDLCK, PENDING_BYTE[0], 2)
        wait_until(pending_locks, 20, "the first thread waits")
        opener.begin(SHARED_RANGE).result()
        with outages.deafness(c, k):
            threads.begin(PENDING_BYTE)
            wait_until(lambda: len(pending_locks()) == 2, 20, "the second thread is granted its lock")
            opener.begin(reserved_byte, fcntl.F_UNLCK).result()
        for byte in 0, 1: # the first follows the grants, and the second any unlock
            Locker(c, services, k).begin((byte, 1)).result()
        check(opener.begin(PENDING_BYTE, fcntl.F_WRLCK).errno() == errno.EAGAIN, "a granted lock is gone")
        threads.process.result()


@test()
def hosts_take_turns_on_an_encrypted_database(c):
    with Services() as services:
        trees.write(c.mnt(FIRST, "db"), os.urandom(4096))
        main, memory = Locker(c, services, FIRST), Locker(c, services, FIRST, "db-shm")
        second, blocking = Locker(c, services, SECOND), Locker(c, services, THIRD)
        main.begin(SHARED_RANGE).result()
        second.begin(PENDING_BYTE).result() # it may have a rollback journal
        second.begin(PENDING_BYTE, fcntl.F_UNLCK).result()
        memory.begin((OPEN_BYTE, 1)).result()
        check(second.begin(PENDING_BYTE).errno() == errno.EAGAIN, "the second host is not refused")
        check(blocking.begin(PENDING_BYTE, command=fcntl.F_SETLKW).errno() == 0, "F_SETLKW has failed")
        for locker in blocking, memory, main:
            locker.process.end()
        second.begin(PENDING_BYTE).result()


@test()
def hosts_share_a_database_whenever_it_has_a_rollback_journal(c):
    orders = []
    with Services() as services:
        first = open_first(c, services, orders)
        second = begin_waiter(c, services, SECOND, PATIENT, QUERY)
        check(first.run(PATIENT, "PRAGMA journal_mode = DELETE") == [("delete",)], "the mode has not changed")
        check(second.process.result() == orders, "the second host misses commits")

        third = Program(services.new(), c.mnt(THIRD, "db"))
        for program in first, second, third:
            check(program.run("BEGIN", QUERY) == orders, "a reader misses commits")
        for program in first, second, third:
            program.run("COMMIT")
        first.run("BEGIN EXCLUSIVE")
        check(not second.succeeds("PRAGMA busy_timeout = 0", QUERY), "an exclusive lock was ignored")
        first.run("COMMIT")

        check(second.run("PRAGMA journal_mode = WAL") == [("wal",)], "the mode has not changed back")
        second.order(orders)
        first.begin(QUERY)
        await_wait(c, FIRST, first.process.pid)
        second.close()
        check(first.process.result() == orders, "the first host misses commits")


@test()
def waiting_hosts_succeed_a_failed_one_in_turn(c):
    outages.prepare(c)
    orders = []
    with Services() as services:
        first = open_first(c, services, orders)
        waiting = {k: begin_waiter(c, services, k, PATIENT, QUERY) for k in (SECOND, THIRD)}
        with outages.cut(c, FIRST):
            while waiting:
                returned = lambda: [k for k, program in waiting.items() if program.process.has_returned()]
                wait_until(returned, 40, "a successor gets the database")
                successor = waiting.pop(returned()[0])
                check(successor.process.result() == orders, "a successor misses commits")
                successor.order(orders)
                check(not returned(), "two successors have the database")
                successor.close()
        c.check_equal()
        check(not first.succeeds("INSERT INTO orders VALUES (100)"), "the old instance has committed")


@test()
def a_wait_survives_restarts_of_both_daemons(c):
    outages.need_takeover()
    orders = []
    with Services() as services:
        first = open_first(c, services, orders)
        second = begin_waiter(c, services, SECOND, PATIENT, QUERY)
        for k, number in (SECOND, signal.SIGKILL), (SECOND, None), (FIRST, signal.SIGKILL):
            outages.restart(c, k, number)
            first.order(orders)
        await_retries(c, SECOND)
        outages.restart(c, SECOND, signal.SIGKILL)
        await_wait(c, SECOND, second.process.pid)
        first.close()
        check(second.process.result() == orders, "the second host misses commits")


@test()
def timeo_ends_a_resent_request_without_a_quorum(c):
    """The next daemon delays the request until the inherited commands have ended, which needs a quorum."""
    outages.need_takeover()
    with Services() as services:
        open_first(c, services, [])
        c.mount_with(SECOND, "timeo=4")
        second, other = Locker(c, services, SECOND), Locker(c, services, SECOND)
        await_wait(c, SECOND, second.begin(PENDING_BYTE).pid)
        with outages.cut(c, SECOND):
            check(other.begin((0, 1)).errno() == errno.EIO, "a lock needs no quorum") # its command stays in flight
            os.kill(c.pid(SECOND), signal.SIGKILL)
            wait_until(second.process.has_returned, 10, "timeo ends the request")
            check(second.process.errno() == errno.EIO, "the request has not timed out")


@test()
def the_end_of_the_mount_ends_the_wait(c):
    with Services() as services:
        open_first(c, services, [])
        second = begin_waiter(c, services, SECOND, QUERY)
        c.stop(SECOND)
        check(error_of(second), "the second host was admitted")
    c.start(SECOND)
