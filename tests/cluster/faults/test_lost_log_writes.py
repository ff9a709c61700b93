"""A host that has lost its log executes no write twice, and ends its mount only if it must."""
import errno, os, shutil, sqlite3

import outages, streams
from failovers import scene
from file_changes import CHANGED, map_page, msync, read, store, write
from harness import check, test, wait_until
from rejoining import await_back, member

ENDED = errno.ENOTCONN, errno.ECONNABORTED
LATER = b"L" * len(CHANGED)


def lose_log(c, k, other, stops_mount=False):
    """Also ends the network faults, and waits for the rejoin."""
    node_id = member(c, other, "n%d" % k)["node_id"]
    outages.stop_daemon(c, k)
    shutil.rmtree(c.state(k, "wal"))
    outages.crash_daemon(c, k)
    c.heal()
    await_back(c, k, other, node_id)
    if stops_mount:
        wait_until(lambda: {"changes_lost", "mount_stopped"} <= set(outages.reasons(c, k)), 20, "the loss is reported")
    else:
        wait_until(lambda: os.path.exists(c.mnt(k, ".paxfs")), 30, "n%d has a mount" % k)


def await_call(s):
    wait_until(lambda: s.c.status(s.victim)["mount"]["waiting"], 10, "the call waits")


@test(limit=150)
def a_lost_log_repeats_no_mapped_write(c):
    outages.need_takeover()
    with scene(c, write_behind=False) as s:
        def loses_reply(): # on a slow machine, the victim may give up on the leader before it sends the write
            name = s.new_file(s.witness, "mapped")
            address = s.witness.call(map_page, s.witness.call(os.open, s.here(name), os.O_RDWR))
            s.witness.call(store, address)
            with outages.deafness(c, s.victim):
                s.witness.begin(msync, address)
                await_call(s)
                os.mkdir(s.there(s.new_name("later"))) # returns when the victim's read lease has ended
                if read(s.there(name)).startswith(CHANGED):
                    write(s.there(name), LATER)
                    lose_log(c, s.victim, s.other)
                    return name
            s.witness.result()
        name = wait_until(loses_reply, 20, "a page is written while its host receives nothing")
        error = s.witness.errno()
        check(read(s.here(name)).startswith(LATER), "the page has replaced a later write")
        check(error, "msync has succeeded although its outcome is unknown")


def write_all(fd, size):
    data = memoryview(b"x" * size)
    while data:
        data = data[os.write(fd, data):]


@test(limit=150)
def a_lost_log_does_not_let_a_split_write_continue(c):
    outages.need_takeover()
    with scene(c, write_behind=False) as s:
        name = s.new_file(s.witness, "split")
        fd = s.witness.call(os.open, s.here(name), os.O_WRONLY | os.O_APPEND)
        c.slow_down(s.victim, 4096)
        s.witness.begin(write_all, fd, 64 * outages.MIB)
        wait_until(lambda: os.stat(s.there(name)).st_size > 2 * outages.MIB, 60, "a piece has been answered")
        c.isolate(s.victim)
        await_call(s)
        lose_log(c, s.victim, s.other)
        check(s.witness.errno() in ENDED, "the program has continued after a count that may be too short")


@test(up=False, limit=150)
def a_lost_log_repeats_no_buffer(c):
    outages.need_takeover()
    streams.up(c)
    k, other = c.follower(), c.leader()
    with streams.stranded(c, k, other) as stream:
        # An open connection could still deliver a buffer for the first time.
        wait_until(lambda: not any(member(c, by, "n%d" % k)["connected"] for by in c.running() if by != k), 30,
                   "the connections to n%d are closed" % k)
        later = b"L" * stream.returned
        write(c.mnt(other, stream.name), later)
        lose_log(c, k, other, stops_mount=True)
    stream.abandon()
    check(read(c.mnt(other, stream.name)) == later, "a buffer has replaced a later write")


connections = {}


def execute(path, script):
    """Returns the text of the error, or None."""
    if path not in connections:
        connections[path] = sqlite3.connect(path, isolation_level=None)
    try:
        for statement in script.split(";"):
            connections[path].execute(statement).fetchall()
    except sqlite3.Error as error:
        return str(error)


@test(limit=150)
def a_lost_log_repeats_no_sqlite_frames_and_keeps_an_idle_mapping(c):
    outages.need_takeover()
    with scene(c, write_behind=False) as s:
        name, database = s.new_file(s.witness, "idle"), s.services.new().process()
        address = s.witness.call(map_page, s.witness.call(os.open, s.here(name), os.O_RDWR))
        later = b"L" * 65536

        def loses_reply():
            db = s.new_name("db")
            error = database.call(execute, s.here(db), """PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;
                CREATE TABLE t(n); BEGIN; INSERT INTO t VALUES (1)""")
            check(not error, error)
            s.witness.call(os.fsync, s.witness.call(os.open, s.here(db + "-shm"), os.O_RDONLY)) # cleans its pages
            size = len(read(s.there(db + "-wal")))
            with outages.deafness(c, s.victim):
                database.begin(execute, s.here(db), "COMMIT")
                await_call(s)
                os.mkdir(s.there(s.new_name("later")))
                if len(read(s.there(db + "-wal"))) > size + 4096:
                    write(s.there(db + "-wal"), later)
                    lose_log(c, s.victim, s.other)
                    return db
            database.result()
        db = wait_until(loses_reply, 20, "frames are written while their host receives nothing")
        check(database.result(), "a commit with an unknown outcome has succeeded")
        check(read(s.there(db + "-wal")) == later, "frames have replaced a later write")
        s.witness.call(store, address)
        s.witness.call(msync, address)
        check(read(s.there(name)).startswith(CHANGED), "an idle mapping has not survived")
