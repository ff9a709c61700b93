"""PostgreSQL and BadgerDB run on one host at a time, although they take no lock on a regular file.

Most tests make the system calls of these programs in small processes. The last ones use the programs themselves."""
import errno, fcntl, glob, os, shutil, signal, subprocess

import outages
from failovers import scene
from file_changes import ORIGINAL, map_page, read, store, store_and_sync, write
from harness import PAXFS, check, run, test, wait_until
from postgresql import Server

PID_FILE = "postmaster.pid"


def start_postgresql(directory, sign=1):
    path = os.path.join(directory, PID_FILE)
    if os.path.exists(path):
        check(read(path), "PostgreSQL refuses to start with an empty PID file")
        os.unlink(path)
    fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL)
    try:
        os.write(fd, b"%d\n%s\n" % (sign * os.getpid(), os.fsencode(directory)))
    except OSError:
        os.unlink(path)
        raise
    finally:
        os.close(fd)


def stop_postgresql(directory):
    os.unlink(os.path.join(directory, PID_FILE))


def write_own_pid(path):
    with open(path, "wb", buffering=0) as f:
        f.write(b"%d\n" % os.getpid())


def open_badger(directory):
    fd = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        write_own_pid(os.path.join(directory, "LOCK"))
    except OSError:
        os.close(fd)
        raise
    return fd


def close_badger(directory, fd):
    try:
        os.unlink(os.path.join(directory, "LOCK"))
    finally:
        os.close(fd)


PROGRAMS = (start_postgresql, PID_FILE), (open_badger, "LOCK")


def new_directory(s):
    name = s.new_name("database")
    s.witness.call(os.mkdir, s.here(name))
    return name


def started(s, start):
    """A process of a new service on the victim, and the name of its directory."""
    process, name = s.services.new().process(), new_directory(s)
    process.call(start, s.here(name))
    return process, name


def check_errno(error, expected, what):
    check(error == expected, "%s returned %s, not %s" % (what, errno.errorcode.get(error, 0),
                                                       errno.errorcode.get(expected, 0)))


def holders(s, name):
    inode = os.stat(s.c.mnt(s.third, name)).st_ino
    return [(record["host"], record["state"], record["pid"]) for record in outages.locks(s.c, s.third)
            if record["inode"] == inode]


@test()
def a_second_host_cannot_start_a_database_until_the_first_has_ended(c):
    with scene(c) as s:
        for start, file in PROGRAMS:
            first, name = started(s, start)
            path, content = s.there(name + "/" + file), b"%d\n" % first.pid
            check_errno(s.standby.errno(start, s.there(name)), errno.EBUSY, start.__name__)
            s.standby.call(write, path + ".new", b"1\n")
            for call in (os.unlink, path), (os.truncate, path, 0), (os.rename, path, path + ".old"), \
                        (os.rename, path + ".new", path):
                check_errno(s.standby.errno(*call), errno.EBUSY, "%s of %s" % (call[0].__name__, file))
            check(read(path).startswith(content), "the failed start has changed " + file)
            check(holders(s, name) == [("n%d" % s.victim, "held", first.pid)], "the locks are %s" % holders(s, name))
            s.check_works(first, "the first instance")

            s.witness.call(os.unlink, s.here(name + "/" + file)) # as on a local filesystem
            check_errno(s.standby.errno(start, s.there(name)), errno.EBUSY, "a start without " + file)
            first.end()
            second = s.services.new().process()
            check_errno(second.errno(start, s.there(name)), 0, "a start after the first instance was killed")
            second.end()
            wait_until(lambda: not holders(s, name), 10, "the lock of an exited process ends")


@test()
def a_database_that_its_process_has_closed_moves_to_another_host(c):
    with scene(c) as s:
        name, here, there = new_directory(s), s.services.new().process(), s.standby
        for _ in range(10):
            for process, path in (here, s.here(name)), (here, s.here(name)), (there, s.there(name)):
                process.call(close_badger, path, process.call(open_badger, path))
                process.call(start_postgresql, path, -1)
                process.call(stop_postgresql, path)
        here.call(os.close, here.call(open_badger, s.here(name)))
        check_errno(there.errno(open_badger, s.there(name)), 0, "an open after the directory was unlocked")


@test()
def copies_of_pid_files_and_other_files_named_lock_take_no_lock(c):
    with scene(c) as s:
        server, name = started(s, start_postgresql)
        copier, copy = s.services.new().process(), s.new_name("copy")
        copier.call(shutil.copytree, s.here(name), s.here(copy))
        check_errno(s.standby.errno(start_postgresql, s.there(copy)), 0, "a start on a copy")

        other = new_directory(s)
        copier.call(write_own_pid, s.here(other + "/LOCK"))
        fd = copier.call(os.open, s.here(other + "/LOCK"), os.O_RDWR)
        copier.call(fcntl.lockf, fd, fcntl.LOCK_EX)
        check(not holders(s, other), "a directory without a flock is locked")
        check_errno(s.standby.errno(os.unlink, s.there(other + "/LOCK")), 0, "the removal of LevelDB's lock file")


@test()
def a_pid_file_that_has_lost_its_name_or_has_another_one_still_counts(c):
    with scene(c) as s:
        first, name = s.services.new().process(), new_directory(s)
        first.call(fcntl.flock, first.call(os.open, s.here(name), os.O_RDONLY), fcntl.LOCK_EX)
        for file, expected in (PID_FILE, errno.EBUSY), ("LOCK", 0):
            fd = first.call(os.open, s.here(name + "/" + file), os.O_WRONLY | os.O_CREAT)
            s.standby.call(os.unlink, s.there(name + "/" + file))
            first.call(os.fstat, fd)
            check_errno(first.errno(os.write, fd, b"%d\n" % first.pid), expected, "the write of a removed " + file)
        check_errno(s.standby.errno(open_badger, s.there(name)), errno.EBUSY, "an open beside a removed LOCK")

        _, linked = started(s, open_badger)
        s.standby.call(os.link, s.there(linked + "/LOCK"), s.there("link"))
        check_errno(s.standby.errno(open_badger, s.there(linked)), errno.EBUSY, "an open with a linked LOCK")


@test()
def a_start_waits_for_a_silent_host_and_fences_its_database(c):
    with scene(c) as s:
        outages.paxfs(c, s.victim, "config", "set", "lock-fence", "file")
        (server, server_dir), (kept, kept_dir) = started(s, start_postgresql), started(s, start_postgresql)
        badger, badger_dir = s.services.new().process(), new_directory(s)
        fd = badger.call(open_badger, s.here(badger_dir))
        with outages.cut(c, s.victim):
            server.begin(write, s.here(server_dir + "/data"), b"late")
            s.standby.call(start_postgresql, s.there(server_dir))
            s.standby.call(open_badger, s.there(badger_dir))
        check_errno(server.errno(), errno.EIO, "the old server's waiting write")
        s.await_return()
        s.check_fenced(badger, "the old BadgerDB")
        s.check_works(kept, "a server that no other host has replaced")
        check_errno(s.standby.errno(start_postgresql, s.there(kept_dir)), errno.EBUSY, "a start after the outage")

        check(server.errno(stop_postgresql, s.here(server_dir)), "the old server has removed the new PID file")
        check(badger.errno(close_badger, s.here(badger_dir), fd), "the old BadgerDB has removed the new PID file")
        s.check_unfenced(badger, "a process that has closed its database")
        check_errno(badger.errno(open_badger, s.here(badger_dir)), errno.EBUSY, "a restart beside the new instance")
        for name in server_dir + "/" + PID_FILE, badger_dir + "/LOCK":
            check(read(s.there(name)).startswith(b"%d\n" % s.standby.pid), name + " has changed")


@test()
def the_fence_of_a_database_ends_when_its_process_exits(c):
    with scene(c) as s:
        server, name = started(s, start_postgresql)
        with outages.cut(c, s.victim):
            s.standby.call(start_postgresql, s.there(name))
        s.await_return()
        helper = server.service.process()
        s.check_fenced(helper, "the old server's service")
        server.end()
        wait_until(lambda: s.probe(helper) == 0, 20, "the fence ends")


@test()
def a_pid_lock_survives_a_takeover_and_still_ends_with_its_process(c):
    outages.need_takeover()
    with scene(c) as s:
        outages.paxfs(c, 1, "config", "set", "lock-timeout", 60)
        running = [(start, *started(s, start)) for start, _ in PROGRAMS]
        killed, killed_dir = started(s, start_postgresql)
        outages.stop_daemon(c, s.victim)
        killed.end()
        s.crash_daemon()
        wait_until(lambda: not holders(s, killed_dir), 20, "the lock of a process that exited between two daemons ends")
        outages.paxfs(c, s.victim, "restart")
        for start, process, name in running:
            check_errno(s.standby.errno(start, s.there(name)), errno.EBUSY, start.__name__ + " after a takeover")
            process.end()
            check_errno(s.standby.errno(start, s.there(name)), 0, start.__name__ + " after the exit")


@test()
def a_database_starts_on_the_host_that_has_taken_its_quota(c):
    with scene(c) as s:
        name = new_directory(s)
        run(PAXFS, "quota", "set", s.here(name), "--bytes", "100M")
        run(PAXFS, "quota", "take", s.here(name))
        old = s.services.new().process()
        old.call(start_postgresql, s.here(name))
        run(PAXFS, "quota", "take", "--force", s.there(name))
        check_errno(s.standby.errno(start_postgresql, s.there(name)), 0, "a start on the new owner")
        check(old.errno(write, s.here(name + "/data"), b"late"), "the old server can still write")


def new_quota(s):
    name = new_directory(s)
    run(PAXFS, "quota", "set", s.here(name), "--bytes", "100M")
    run(PAXFS, "quota", "take", s.here(name))
    return name


def replace_and_share(s, start, name):
    """A second instance runs on another host for a while. The victim then regains access."""
    run(PAXFS, "quota", "take", "--force", s.there(name))
    second = s.services.new().process()
    second.call(start, s.there(name))
    second.end()
    run(PAXFS, "quota", "share", s.there(name))


@test()
def a_database_that_was_replaced_in_its_quota_cannot_continue(c):
    outages.need_takeover()
    with scene(c) as s:
        for start, _ in PROGRAMS:
            name, old = new_quota(s), s.services.new().process()
            path, neighbor = s.here(name + "/base/data"), old.service.process()
            old.call(start, s.here(name))
            old.call(os.mkdir, os.path.dirname(path))
            old.call(write, path, ORIGINAL)
            fd = old.call(os.open, path, os.O_RDWR)
            address, child = old.call(map_page, fd), old.fork()
            replace_and_share(s, start, name)

            def check_refused():
                for process in old, child:
                    for call in (os.write, fd, b"late"), (write, path, b"late"), (os.unlink, path), \
                                (os.mkdir, path + ".new"), (store_and_sync, address):
                        check_errno(process.errno(*call), errno.EIO, "%s after %s" % (call[0].__name__, start.__name__))
                check_errno(neighbor.errno(write, path + ".note", b"text"), 0, "a write of another program")
            check_refused()
            outages.restart(c, s.victim, signal.SIGKILL if start is open_badger else None)
            check_refused()
            check(neighbor.errno(start, s.here(name)), "a new instance has started beside the old one")
            child.end()
            old.call(store, address)
            old.end()
            check(read(s.there(name + "/base/data")) == ORIGINAL, "the old instance has changed its file")
            neighbor.call(start, s.here(name))
            neighbor.call(write, path + ".note", b"more")


@test()
def a_program_can_reopen_a_database_that_was_replaced_in_its_quota(c):
    with scene(c) as s:
        name, program = new_quota(s), s.services.new().process()
        fd = program.call(open_badger, s.here(name))
        replace_and_share(s, open_badger, name)
        s.check_works(program, "the program, outside its database,")
        check_errno(program.errno(close_badger, s.here(name), fd), errno.EIO, "the removal of the PID file")
        program.call(open_badger, s.here(name))
        program.call(write, s.here(name + "/data"), b"new")
        check_errno(s.standby.errno(open_badger, s.there(name)), errno.EBUSY, "an open beside the reopened database")


@test()
def a_restore_is_refused_only_while_a_database_is_known_to_run(c):
    with scene(c) as s:
        name = new_directory(s)
        s.witness.call(os.mkdir, s.here(name + "/data"))
        outages.paxfs(c, s.other, "snapshot", "create", "empty")

        def restore(*options, expect=0):
            said = run(PAXFS, "snapshot", "restore", "empty", s.there(name), "--in-place", *options, expect=expect)
            check(os.listdir(s.there(name + "/data")) == ([PID_FILE] if expect else []), str(said))
            return said.output

        def start():
            server = s.services.new().process()
            server.call(start_postgresql, s.here(name + "/data"))
            return server
        server = start()
        check("data is used by a database: process %d" % server.pid in restore(expect=1), "the lock is not named")
        restore("--dry-run", expect=1)
        server.end()
        restore()
        start()
        restore("--ignore-locks")
        server = start()
        outages.paxfs(c, s.other, "snapshot", "create", "running") # its PID file needs no change
        server.call(write, s.here(name + "/data/table"), b"new")
        with outages.cut(c, s.victim):
            run(PAXFS, "snapshot", "restore", "running", s.there(name), "--in-place", timeout=120)
        s.await_return()
        s.check_fenced(server, "a server whose files were restored")


# ---- the real programs

@test(limit=300)
def postgresql_refuses_to_start_while_a_process_of_another_host_uses_its_files(c):
    first = Server(c, 1)
    # The process ID and the shared memory of the first server are unknown in these namespaces, as on another machine.
    elsewhere = ["unshare", "--pid", "--ipc", "--fork", "--kill-child", "sh", "-c", '"$@"; exit', "sh",
                 *first.command("postgres", "--single", "postgres")]

    def start_second(k=2):
        second = Server(c, k)
        return subprocess.run(elsewhere, input="select count(*) from t", text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=120, **second.options())
    first.make("--no-sync", "--wal-segsize=1")
    first.start()
    first.ask("create table t as select 1 as n")
    for k in 1, 2:
        result = start_second(k)
        check(result.returncode and "could not remove old lock file" in result.stdout, result.stdout)
    first.ask("insert into t values (2)")

    postmaster = int(read(os.path.join(first.data, PID_FILE)).split()[0])
    child = int(first.ask("select pid from pg_stat_activity where backend_type = 'background writer'"))
    os.kill(child, signal.SIGSTOP)
    try:
        os.kill(postmaster, signal.SIGKILL)
        wait_until(lambda: not os.path.exists("/proc/%d/cwd" % postmaster), 20, "the postmaster exits")
        result = start_second()
        check(result.returncode, "a server has started beside a child of the killed one: " + result.stdout)
    finally:
        os.kill(child, signal.SIGKILL)
    wait_until(lambda: not outages.locks(c, 3), 30, "the lock ends with the last child")
    result = start_second()
    check(result.returncode == 0 and 'count = "2"' in result.stdout, result.stdout)


@test()
def badger_refuses_a_database_that_is_open_on_another_host(c):
    check(shutil.which("badger"), "badger is missing; run scripts/install-deps applications")
    badger = ["unshare", "--net", "badger"] # it listens on a port for debugging

    def open_second():
        return subprocess.run([*badger, "info", "--read-only=false", "--truncate", "--dir", c.mnt(2, "db")], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60)
    first = subprocess.Popen([*badger, "bank", "test", "--conc", "1", "--duration", "5m", "--dir", c.mnt(1, "db")],
                             stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        wait_until(lambda: glob.glob(c.mnt(1, "db/*.vlog")), 30, "BadgerDB starts")
        result = open_second()
        check(result.returncode and "Cannot write pid file" in result.stdout, result.stdout)
        check(first.poll() is None, "the first program has exited")
    finally:
        first.kill()
        first.wait()
    result = open_second()
    check(result.returncode == 0, result.stdout)
