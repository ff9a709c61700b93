"""Which calls the mount option `relaxed` lets return early, and what other calls and hosts see meanwhile."""
import errno, fcntl, os, subprocess, tempfile

import early_changes, file_changes, outages, sqlite_programs
from early_changes import OLD, Job, append_until_error, await_drained, counter, early_count, lines, perform, rotate, scene, stranded
from files import KIB, MIB, mode_of, read
from harness import PAXFS, check, run, skip, test, wait_until
from kernels import kernel
from quota_commands import quota
from snapshots import snapshot

MTIME = 1700000000
USER = 4321
RWF_NOAPPEND = 0x20


def terms_ended(c):
    return sum(counter(c, k, "terms_ended") for k in c.members())


def describe(path):
    return read(path), mode_of(path), os.stat(path).st_uid, os.stat(path).st_mtime


def check_visible(s, observe):
    """observe(job) returns a path of the job's directory. Returns whether all changes were early."""
    c, job = s.c, Job(s).await_early()
    calls = [*(job.append("file", line) for line in lines(20)), job.overwrite("file", b"new", 2), job.chmod("file", 0o600),
             (os.fchown, job.fd("file"), USER, -1), (os.utime, job.fd("file"), (MTIME, MTIME))]
    ended, before = terms_ended(c), early_count(c, s.victim)
    job.run(*calls)
    found = describe(os.path.join(observe(job), "file"))
    if terms_ended(c) > ended: # on a busy machine, the writer can be silent for so long that its claim is ended
        return False
    check(found == (b"01new56789" + b"".join(lines(20)), 0o600, USER, MTIME), "%s finds %s" % (observe.__name__, found))
    return early_count(c, s.victim) == before + len(calls)


@test(up=False)
def every_host_sees_early_writes_and_attributes(c):
    with scene(c, of_leader=True) as s:
        for _ in "leader", "follower":
            for observe in Job.here, Job.there:
                wait_until(lambda: check_visible(s, observe), 20, "all changes of n%d are early" % s.victim)
            await_drained(c, s.victim)
            rotate(s)


@test(up=False)
def snapshots_and_backups_contain_early_changes(c):
    def take_snapshot(job):
        snapshot(c, k, "create", job.directory)
        return c.mnt(k, ".paxfs", "snapshots", job.directory, job.directory)

    def back_up(job):
        top = tempfile.mkdtemp(dir=c.dir)
        outages.paxfs(c, k, "backup", top + "/backup")
        run(PAXFS, "backup", "extract", top + "/backup", "/" + job.directory, "--to", top, env=dict(os.environ, TMPDIR=top))
        return os.path.join(top, job.directory)

    with scene(c) as s:
        for k in s.victim, s.other, s.third:
            for observe in take_snapshot, back_up:
                wait_until(lambda: check_visible(s, observe), 20, "all changes are early")


# ---- calls that are never early

def write_with_flags(fd, flags):
    os.pwritev(fd, [b"new"], 0, flags)


def through_mapping(job):
    address = job.process.call(file_changes.map_page, job.fd("mapped", os.O_RDWR))
    return file_changes.store_and_sync, address


def after_rename_to_wal(job):
    job.run((os.close, job.fd("draft")), (os.rename, job.here("draft"), job.here("renamed-wal")))
    return job.overwrite("renamed-wal", b"new")


def large_copy(job):
    job.run((os.write, job.fd("source", os.O_RDWR), bytes(200 * KIB)))
    return os.copy_file_range, job.fd("source", os.O_RDWR), job.fd("copy"), 200 * KIB, 0, 1


def closed_file(job, name):
    job.run((file_changes.write, job.here(name), OLD))
    return job.here(name)


def chmod_of_reader(job):
    job.run((os.mknod, job.here("read")))
    return os.fchmod, job.process.call(os.open, job.here("read"), os.O_RDONLY), 0o400


def chmod_of_unopened_file(job):
    job.run((os.mknod, job.here("unopened")))
    return os.chmod, job.here("unopened"), 0o400


def unlock(job, lock, name):
    job.run((lock, job.fd(name), fcntl.LOCK_EX))
    return lock, job.fd(name), fcntl.LOCK_UN


# Each function prepares a call of a Job, and returns it.
BARRIERS = {
    "O_SYNC": lambda job: (os.write, job.fd("sync", os.O_WRONLY | os.O_SYNC), b"new"),
    "O_DSYNC": lambda job: (os.write, job.fd("dsync", os.O_RDWR | os.O_DSYNC), b"new"),
    "RWF_DSYNC": lambda job: (write_with_flags, job.fd("flagged"), os.RWF_DSYNC),
    "a write to FILE-wal": lambda job: job.overwrite("db-wal", b"new"),
    "an append to FILE-wal": lambda job: job.append("appended-wal", b"new"),
    "a write to a file that was renamed to FILE-wal": after_rename_to_wal,
    "msync": through_mapping,
    "copy_file_range of a large file": large_copy,
    "ftruncate": lambda job: (os.ftruncate, job.fd("truncated"), 1),
    "fallocate": lambda job: (os.posix_fallocate, job.fd("allocated"), 0, 4 * KIB),
    "setxattr": lambda job: (os.setxattr, job.fd("marked"), "user.a", b"1"),
    "chmod of a file that is only open for reading": chmod_of_reader,
    "chmod of a file that is not open": chmod_of_unopened_file,
    "chmod of a directory": lambda job: (os.chmod, job.here(), 0o750),
    "mknod": lambda job: (os.mknod, job.here("created")),
    "mkdir": lambda job: (os.mkdir, job.here("directory")),
    "link": lambda job: (os.link, closed_file(job, "linked"), job.here("link")),
    "rename": lambda job: (os.rename, closed_file(job, "old"), job.here("new")),
    "unlink": lambda job: (os.unlink, closed_file(job, "removed")),
    "flock": lambda job: (fcntl.flock, job.fd("locked"), fcntl.LOCK_EX),
    "the unlock of flock": lambda job: unlock(job, fcntl.flock, "flock"),
    "the unlock of fcntl": lambda job: unlock(job, fcntl.lockf, "lockf"),
    "fsync": lambda job: (os.fsync, job.fd("synced")),
    "fdatasync": lambda job: (os.fdatasync, job.fd("data-synced")),
}


def check_not_early(job, what, prepare):
    """The writes before and after the call show that its host could reply early."""
    call = prepare(job)
    job.await_early()
    check(job.count_early(call) == 0, "%s has returned early" % what)
    return job.is_early()


@test(up=False)
def only_writes_and_attributes_of_open_files_are_early(c):
    with scene(c) as s:
        job = Job(s)
        for what, prepare in BARRIERS.items():
            while not check_not_early(job, what, prepare):
                job = Job(s)


@test(up=False)
def no_write_to_the_wal_of_sqlite_is_early(c):
    def check_commits():
        for mode, program in programs.items():
            commit = sqlite_programs.execute, id(program), program.path, ["INSERT INTO imported VALUES (randomblob(9000))"]
            wait_until(lambda: check_not_early(job, "a commit in the mode " + mode, lambda _: commit), 20, "n%d replies early" % job.k)
        wait_until(lambda: check_not_early(job, "a write to FILE-wal", lambda _: plain), 20, "n%d replies early" % job.k)

    outages.need_takeover()
    with scene(c) as s:
        job, programs = Job(s), {}
        plain = job.overwrite("plain-wal", b"new")
        for mode in "wal", "exclusive":
            programs[mode] = sqlite_programs.Program(job.service, job.here(mode), process=job.process).create(mode)
            programs[mode].run("PRAGMA synchronous = OFF", "PRAGMA wal_autocheckpoint = 0")
        check_commits()
        for restart in outages.crash_daemon, outages.restart: # the next daemon has seen no name of the open files
            restart(c, s.victim)
            check_commits()


def is_early_with(s, options):
    s.c.mount_with(s.victim, options)
    job = Job(s)
    calls = [job.overwrite("file", b"new"), job.append("file", b"new"), job.chmod("file", 0o600)] * 20
    made = s.c.changes_made(s.victim)
    count = job.count_early(*calls)
    job.service.end()
    return count > 0, s.c.changes_made(s.victim) >= made + len(calls)


@test(up=False)
def nothing_is_early_without_the_option_or_without_write_behind(c):
    def check_waits(options):
        is_early, uses_write_behind = is_early_with(s, options)
        check(not is_early, "a change is early with the options " + options)
        return uses_write_behind

    def check_synchronous(what):
        before = early_count(c, s.victim)
        directory = s.here(s.new_name("synchronous"))
        s.witness.call(os.mkdir, directory)
        s.witness.call(perform, [(file_changes.write, directory + "/file", OLD)] * 40)
        check(early_count(c, s.victim) == before, "a write is early " + what)

    with scene(c) as s:
        wait_until(lambda: check_waits("rw"), 20, "the changes use write-behind")
        wait_until(lambda: is_early_with(s, "relaxed,buffered")[0], 20, "a change is early with both options")
        c.mount_with(s.victim, "relaxed,sync")
        check_synchronous("with the option sync")
        c.mount_with(s.victim, "relaxed")
        outages.paxfs(c, s.victim, "ahead", "off")
        check_synchronous("without write-behind")


@test(up=False)
def an_early_write_with_rwf_noappend_goes_to_its_offset(c):
    def check_writes():
        job = Job(s)
        fd = job.appender("file")
        calls = [(os.pwritev, fd, [data], offset, RWF_NOAPPEND) for data, offset in ((b"end", 10), (b"xy", 3), (b"far", 15))]
        count = job.await_early().count_early(*calls, job.append("file", b"tail"), (os.pwrite, fd, b"!", 0))
        job.check_file("file", b"012xy56789end\0\0fartail!")
        return count == len(calls) + 2

    if kernel() < (6, 9):
        skip("needs RWF_NOAPPEND (Linux 6.9)")
    with scene(c) as s:
        wait_until(check_writes, 20, "all writes are early")


@test(up=False)
def a_late_write_with_rwf_noappend_does_not_move_to_the_new_end(c):
    if kernel() < (6, 9):
        skip("needs RWF_NOAPPEND (Linux 6.9)")
    with scene(c) as s:
        with stranded(s, lambda job: [(os.pwritev, job.appender("file"), [b"late"], 10, RWF_NOAPPEND)]) as job:
            with open(job.there("file"), "ab") as f:
                f.write(b"other")
        job.check_file("file", b"0123456789other")
        job.check_refused("file")


# ---- during a cut

@test(up=False)
def close_exec_and_local_reads_do_not_wait_for_early_changes(c):
    def prepare(job):
        return [job.overwrite("file", b"new"), (check_contents, job.fd("file", os.O_RDWR), b"new3456789"),
                job.append("file", b"end"), (check_contents, job.fd("file", os.O_RDWR), b"new3456789end"),
                (os.close, job.appender("file")), (subprocess.check_call, ["true"])]

    with scene(c) as s:
        with stranded(s, prepare) as job:
            count = counter(c, s.victim, "early_unconfirmed")
            check(count == 2, "%d changes are unconfirmed" % count)
            check(counter(c, s.victim, "buffered_oldest_ms") > 0, "recalls and snapshots would not wait for the changes")
        job.sync()
        job.check_file("file", b"new3456789end")
        job.check_refused()


def check_contents(fd, data):
    found = os.pread(fd, 100, 0), os.fstat(fd).st_size
    check(found == (data, len(data)), "the writer reads %s instead of %r" % (found, data))


def check_barriers(c, names):
    """Each call has a cut of its own, because one waiting call would keep all others from being early."""
    with scene(c) as s:
        for what in names:
            def prepare(job):
                job.barrier = BARRIERS[what](job)
                return [job.append("log", b"early")]
            with stranded(s, prepare) as job:
                job.process.begin(*job.barrier)
                early_changes.end_generation(job)
                check(not job.process.has_returned(), "%s has returned before an earlier write was confirmed" % what)
            job.process.result()
            with outages.pause(c, s.victim):
                check(read(job.there("log")) == OLD + b"early", "%s has overtaken an earlier write" % what)
            job.service.end()
            rotate(s)


@test(up=False, limit=300)
def syncs_and_unlocks_wait_for_earlier_writes(c):
    check_barriers(c, ("fsync", "fdatasync", "O_DSYNC", "msync", "the unlock of flock", "the unlock of fcntl"))


@test(up=False, limit=300)
def changes_that_are_not_early_wait_for_earlier_writes(c):
    check_barriers(c, ("rename", "unlink", "mknod", "ftruncate", "a write to FILE-wal", "chmod of a file that is not open"))


def append_repeatedly(fd, data, count, record):
    """Appends one byte to the file @record for each call that has returned."""
    with open(record, "ab", 0) as f:
        for _ in range(count):
            os.write(fd, data)
            f.write(b".")


@test(up=False)
def a_host_that_is_cut_off_returns_a_bounded_number_of_changes(c):
    def check_bound(size, limit):
        job, record = Job(s), os.path.join(c.dir, s.new_name("record"))
        fd, data = job.appender("log"), os.urandom(size)
        job.await_early()
        with outages.cut(c, s.victim):
            job.process.begin(append_repeatedly, fd, data, 2 * limit, record)
            early_changes.end_generation(job)
            returned = os.path.getsize(record) if os.path.exists(record) else 0
        job.process.result()
        job.sync()
        check(returned <= limit, "%d writes of %d bytes have returned during the cut" % (returned, size))
        job.check_file("log", OLD + data * 2 * limit)
        return returned >= limit // 2

    with scene(c) as s:
        for size, limit in (100, 128), (256 * KIB, 5 * MIB // (256 * KIB)):
            wait_until(lambda: check_bound(size, limit), 30, "writes return during a cut")
            rotate(s)


@test(up=False)
def a_full_quota_fails_the_write_and_refuses_no_early_one(c):
    with scene(c) as s:
        os.mkdir(s.here("q"))
        quota("set", s.here("q"), "--bytes", 32 * MIB)
        job, data = Job(s, "q").await_early(), os.urandom(100 * KIB)
        size, code = job.process.call(append_until_error, job.appender("log"), data)
        check(code == errno.EDQUOT, "the write has failed with " + errno.errorcode[code])
        check(28 * MIB < size <= 32 * MIB, "%d bytes were written" % size)
        job.run((os.fsync, job.appender("log")), (os.close, job.appender("log")))
        job.check_file("log", OLD + (data * (size // len(data) + 1))[:size])
        job.check_refused()
