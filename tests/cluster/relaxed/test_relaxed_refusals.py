"""A late change never overwrites newer data and never passes a fence. Its refusal is never silent."""
import contextlib, errno, fcntl, os

import early_changes, failovers, outages, sqlite_programs
from early_changes import MODE, OLD, Job, await_drained, counter, end_generation, late_count, scene, stranded
from file_changes import ACL, PUNCH_HOLE_KEEP_SIZE, checked, libc, map_page, munmap, open_locked, read, store_and_sync
from files import ACL_ACCESS, mode_of, write
from harness import PAXFS, check, run, test, wait_until
from quota_commands import make_exclusive, quota, take
from reports import metric
from sqlite_programs import Program
from unconfirmed import fsync

AT_FDCWD, RENAME_EXCHANGE = -100, 2


def overwrite_and_sync(path, data):
    write(path, data)
    fsync(path)


def await_no_report(c, k):
    wait_until(lambda: "write_refused" not in outages.reasons(c, k), 20, "the report ends")


@test(up=False)
def a_late_write_does_not_undo_a_job_that_has_moved_to_another_host(c):
    with scene(c) as s:
        with stranded(s, lambda job: [job.overwrite(name, b"step 20") for name in ("before", "state", "after")]) as job:
            overwrite_and_sync(job.there("state"), b"step 99")
        job.run((os.fsync, job.fd("before")), (os.fsync, job.fd("after")))
        job.check_file("state", b"step 99789")
        for name in "before", "after":
            job.check_file(name, b"step 20789")
        job.check_fails("fsync", (os.fsync, job.fd("state")), errno.ESTALE)
        job.check_refused("state")


def punch_hole(path):
    with open(path, "r+b") as f:
        checked(libc.fallocate(f.fileno(), PUNCH_HOLE_KEEP_SIZE, 0, 4))


def store_in_mapping(path):
    with open(path, "r+b") as f:
        address = map_page(f.fileno())
        store_and_sync(address)
        munmap(address)


def copy_into(path):
    write(path + ".source", b"copied")
    with open(path + ".source", "rb") as source, open(path, "r+b") as target:
        os.copy_file_range(source.fileno(), target.fileno(), 6)


def change_and_restore_times(path):
    before = os.stat(path)
    write(path, b"hidden")
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


DATA_CHANGES = {
    "write": lambda path: write(path, b"other"),
    "append": lambda path: write(path, b"other", os.O_APPEND),
    "truncate": lambda path: os.truncate(path, 2),
    "O_TRUNC": lambda path: write(path, b"", os.O_TRUNC),
    "hole": punch_hole,
    "mapping": store_in_mapping,
    "copy": copy_into,
    "times": change_and_restore_times,
}


@test(up=False)
def each_change_of_data_by_another_host_refuses_a_late_write(c):
    with scene(c) as s:
        with stranded(s, lambda job: [job.overwrite(name, b"late") for name in (*DATA_CHANGES, "early")]) as job:
            for name, change in DATA_CHANGES.items():
                change(job.there(name))
            newer = {name: read(job.there(name)) for name in DATA_CHANGES}

            def is_early_elsewhere(): # the other host claims the directory, and its own change is early
                c.claim(s.other, job.directory)
                before = c.status(s.other)["ahead"]["early_changes"]
                write(job.there("early"), b"other")
                return c.status(s.other)["ahead"]["early_changes"] > before
            wait_until(is_early_elsewhere, 20, "n%d replies early" % s.other)
            newer["early"] = b"other56789"
        job.sync()
        for name, data in newer.items():
            job.check_file(name, data)
        await_drained(c, s.victim)
        for name in newer:
            if newer[name]: # the report of an empty file ends
                job.check_fails("fsync after the change '%s'" % name, (os.fsync, job.fd(name)), errno.ESTALE)


@test(up=False)
def the_option_buffered_does_not_let_a_late_write_pass_newer_data(c):
    """Without `relaxed`, the writes would be in a buffer, which goes to its offset in any case."""
    def prepare(job):
        write_block = os.write, job.fd("file"), bytes(4000)
        job.run(*[write_block] * 100)
        return [write_block] * 100

    with scene(early_changes.up(c, "relaxed,buffered")) as s:
        with stranded(s, prepare) as job:
            write(job.there("file"), b"other", os.O_TRUNC)
        job.check_refused("file")
        job.check_file("file", b"other")
        check(metric(c, s.victim, "buffered_writes_total") == 0, "a write was buffered")


@test(up=False)
def a_late_append_does_not_let_a_late_write_pass_newer_data(c):
    """The append makes the late host the last one to have changed the file. The changes after the refusal are skipped."""
    def prepare(job):
        return [job.append("file", b"first"), job.overwrite("file", b"late"), job.append("file", b"second"),
                job.chmod("file", 0o600), job.append("log", b"last")]

    with scene(c) as s:
        with stranded(s, prepare) as job:
            write(job.there("file"), b"other")
        job.sync()
        job.check_file("file", b"other56789first")
        job.check_file("log", OLD + b"last")
        check(mode_of(job.there("file")) == MODE, "a change after the refusal was applied")
        job.check_refused("file")


@test(up=False)
def a_late_change_of_attributes_does_not_undo_a_newer_one(c):
    def prepare(job):
        return [job.chmod("mode", 0o666), job.chmod("acl", 0o666), (os.utime, job.fd("times"), (1000, 1000)),
                (os.utime, job.fd("data"), (1000, 1000)), job.overwrite("written", b"late"), job.chmod("written", 0o666),
                job.chmod("renamed", 0o666)]

    def attributes():
        found = {name: os.stat(job.there(name)) for name in ("mode", "acl", "times", "data")}
        return {name: (stat.st_mode, stat.st_mtime_ns) for name, stat in found.items()}

    with scene(c) as s:
        with stranded(s, prepare) as job:
            os.chmod(job.there("mode"), 0o600)
            os.chmod(job.there("written"), 0o600)
            os.setxattr(job.there("acl"), ACL_ACCESS, ACL)
            os.utime(job.there("times"), (2000, 2000))
            write(job.there("data"), b"other")
            os.rename(job.there("renamed"), job.there("new-name"))
            newer = attributes()
        job.sync()
        check(attributes() == newer, "the attributes are %s instead of %s" % (attributes(), newer))
        check(mode_of(job.there("written")) == 0o600, "a late write has let a late chmod pass")
        check(mode_of(job.there("new-name")) == 0o666, "a rename has refused a late chmod")
        job.check_refused(*newer, "written")


@test(up=False)
def a_refused_change_of_attributes_does_not_discard_the_later_writes(c):
    def prepare(job):
        return [job.chmod("file", 0o666), job.overwrite("file", b"late"), job.append("file", b"last")]

    with scene(c) as s:
        with stranded(s, prepare) as job:
            os.chmod(job.there("file"), 0o600)
        job.sync()
        job.check_file("file", b"late456789last")
        job.check_refused("file")


@test(up=False)
def the_refused_writes_of_a_deleted_file_are_logged_once(c):
    with scene(c) as s:
        with stranded(s, lambda job: [job.overwrite("file", b"late")] * 20) as job:
            write(job.there("file"), b"other")
            os.unlink(job.there("file"))
        await_drained(c, s.victim)
        check(c.log(s.victim).count("event=write_refused") == 1, c.log(s.victim))


@test(up=False)
def a_late_write_does_not_change_the_file_that_has_replaced_its_own(c):
    with scene(c) as s:
        with stranded(s, lambda job: [job.overwrite(name, b"late") for name in ("replaced", "removed", "kept")]) as job:
            write(job.there("new"), b"other")
            os.rename(job.there("new"), job.there("replaced"))
            os.unlink(job.there("removed"))
        job.sync()
        job.check_file("replaced", b"other")
        job.check_file("kept", b"late456789")
        check(sorted(os.listdir(job.there())) == ["kept", "probe", "replaced"], "the names are %s" % os.listdir(job.there()))
        s.witness.call(fsync, job.here("replaced"))
        job.service.end()
        await_no_report(c, s.victim)


# ---- the report

def exchange(a, b):
    checked(libc.renameat2(AT_FDCWD, os.fsencode(a), AT_FDCWD, os.fsencode(b), RENAME_EXCHANGE))


def check_report(job, name):
    s, path = job.s, job.here(name)
    job.check_refused(name)
    job.check_fails("a later write", job.overwrite(name, b"later"), errno.ESTALE)
    job.check_fails("a later append", job.append(name, b"later"), errno.ESTALE)
    job.check_fails("fsync", (os.fsync, job.fd(name)), errno.ESTALE)
    for call in ((fsync, path), (os.rename, path, path + ".new"), (os.link, path, path + ".new"),
                 (exchange, job.here("probe"), path)):
        check(s.witness.errno(*call), "%s by another service succeeds" % call[0].__name__)
    text = outages.paxfs(s.c, s.victim, "status", expect=None).output
    check(os.path.join(job.directory, name) in text, "the status does not name the file: " + text)
    check(s.c.status(s.victim)["health"] != "fine", "the host is fine")
    check(metric(s.c, s.victim, "buffered_refused_files") == 1, "the metric does not count the file")


def refused_job(s):
    def prepare(job):
        job.appender("file") # it has no late change of its own
        return [job.overwrite("file", b"late")]

    with stranded(s, prepare) as job:
        write(job.there("file"), b"other")
    job.sync()
    return job


def check_usable(job, name):
    await_no_report(job.c, job.k)
    job.run((write, job.here(name), b"more", os.O_APPEND), (fsync, job.here(name)),
            (os.rename, job.here(name), job.here("published")))


@test(up=False)
def a_refusal_is_reported_across_restarts_until_it_is_acknowledged(c):
    outages.need_takeover()
    with scene(c) as s:
        job = refused_job(s)
        for interrupt in lambda: None, s.crash_daemon, lambda: outages.restart(c, s.victim):
            interrupt()
            check_report(job, "file")
        check("event=write_refused" in c.log(s.victim), "the log lacks the refusal")
        check("write_refused" not in outages.reasons(c, s.other), "another host reports the refusal")
        job.check_fails("close", (os.close, job.fd("file")), errno.ESTALE)
        outages.paxfs(c, s.victim, "ahead", "acknowledge")
        check_usable(job, "file")
        job.check_file("published", b"other56789more")


@test(up=False)
def a_refusal_is_reported_until_the_file_is_emptied_or_removed(c):
    with scene(c) as s:
        for remove in lambda job: os.truncate(job.here("file"), 0), lambda job: os.unlink(job.there("file")):
            job = refused_job(s)
            check_report(job, "file")
            job.process.end()
            job.process = job.service.process()
            remove(job)
            check_usable(job, "file")
            job.check_file("published", b"more")


def replace_and_publish(path):
    os.unlink(path)
    write(path, b"again")
    os.rename(path, path + ".published")


@test(up=False)
def a_new_file_with_the_name_of_a_removed_refused_file_can_be_renamed(c):
    """The removal is normally still in the write buffer during the rename."""
    names = ["draft%d" % number for number in range(10)]

    def prepare(job):
        return [call for name in names for call in (job.overwrite(name, b"late"), (os.close, job.fd(name)))]

    with scene(c) as s:
        with stranded(s, prepare) as job:
            for name in names:
                write(job.there(name), b"other")
        job.check_refused(*names)
        job.await_early()
        job.run((c.claim, s.victim, job.directory))
        job.check_fails("the rename of a refused file", (early_changes.perform, [
            (write, job.here("unrelated"), b"queued"), (os.rename, job.here(names[0]), job.here("published"))]), errno.ESTALE)
        job.run(*((replace_and_publish, job.here(name)) for name in names))
        for name in names:
            job.check_file(name + ".published", b"again")


@test(up=False)
def a_waiting_rename_does_not_publish_a_refused_file(c):
    def prepare(job):
        job.fd("published")
        return [job.overwrite("draft", b"late"), (os.close, job.fd("draft"))]

    with scene(c) as s:
        with stranded(s, prepare) as job:
            job.process.begin(os.rename, job.here("draft"), job.here("published"))
            write(job.there("draft"), b"other")
        check(job.process.errno(), "the rename has published a file without its data")
        job.check_file("published", OLD)
        job.check_refused("draft")


@test(up=False)
def a_refusal_that_cannot_be_recorded_stops_the_mount(c):
    """The table of errors has 128 entries."""
    names = ["file%d" % number for number in range(70)]
    with failovers.scene(early_changes.up(c)) as s:
        for is_full in False, True:
            with stranded(s, lambda job: [job.overwrite(name, b"late") for name in names]) as job:
                for name in names:
                    write(job.there(name), b"other")
            if not is_full:
                job.check_refused(*names)
        wait_until(lambda: {"changes_lost", "mount_stopped"} <= set(outages.reasons(c, s.victim)), 20, "the loss is reported")
        for name in names:
            job.check_fails("fsync", (os.fsync, job.fd(name)))
            check(read(job.there(name)) == b"other56789", "a late write has changed " + name)


@test(up=False)
def a_full_table_of_errors_forgets_the_refusals_of_an_ended_mount(c):
    names = ["file%d" % number for number in range(70)]
    with scene(c) as s:
        for _ in range(2):
            with stranded(s, lambda job: [job.overwrite(name, b"late") for name in names]) as job:
                for name in names:
                    write(job.there(name), b"other")
            await_drained(c, s.victim)
            check(counter(c, s.victim, "refused_files") >= len(names), "the status is %s" % c.status(s.victim)["ahead"])
            job.check_fails("fsync", (fsync, job.here(names[0])), errno.ESTALE)
            job.service.end()
            c.mount_with(s.victim, "relaxed")
            s.witness.call(fsync, job.here(names[0]))
        check(counter(c, s.victim, "refused_files") == 128, "the status is %s" % c.status(s.victim)["ahead"])


# ---- fences

FENCED = "table", "log", "mode"


def changes_of_each_kind(job):
    return [job.overwrite("table", b"late"), job.append("log", b"late"), job.chmod("mode", 0o600)]


def check_unchanged(job):
    await_drained(job.c, job.k)
    for name in FENCED:
        check((read(job.there(name)), mode_of(job.there(name))) == (OLD, MODE), "a late change of %s has passed the fence" % name)


def check_service_fence(s, meanwhile):
    def prepare(job):
        job.run((fcntl.flock, job.fd("lock"), fcntl.LOCK_EX))
        return changes_of_each_kind(job)

    with stranded(s, prepare) as job:
        s.standby.call(open_locked, job.there("lock"))
        meanwhile(job)
    s.await_return()
    check_unchanged(job)
    job.check_refused(*FENCED)
    return job


def await_later_sync(job, name):
    wait_until(lambda: job.s.witness.errno(fsync, job.here(name)) == 0, 20, "fsync succeeds through a new descriptor")


@test(up=False)
def after_the_end_of_a_fence_its_refusal_fails_only_the_syncs_of_older_descriptors(c):
    """The fence of another service lasts."""
    def prepare(job):
        job.run((fcntl.flock, job.fd("lock"), fcntl.LOCK_EX))
        calls = [job.overwrite("table", b"late"), (os.close, job.fd("table"))]
        job.older = s.witness.call(os.open, job.here("table"), os.O_RDONLY)
        return calls

    outages.need_takeover()
    with scene(c) as s:
        other = s.owner()
        with stranded(s, prepare) as job:
            s.standby.call(open_locked, job.there("lock"))
            s.take_over(other)
            job.service.kill()
        s.await_return()
        s.check_unfenced(job.service.process(), "the next instance")
        s.check_fenced(other.process, "the other service")
        path = job.here("table")
        later = s.witness.call(os.open, path, os.O_RDWR)
        for interrupt in lambda: None, s.crash_daemon:
            interrupt()
            s.witness.call(os.fsync, later)
            check(s.witness.errno(os.fsync, job.older) == errno.EIO, "the older descriptor has no error")
        check(s.witness.errno(os.rename, path, path + ".new") == errno.EIO, "the file can be renamed")
        job.check_refused("table")


@test(up=False)
def a_refusal_by_the_fence_of_one_file_fails_later_syncs_until_that_fence_ends(c):
    def prepare(job):
        job.run((fcntl.flock, job.fd("locked"), fcntl.LOCK_EX))
        return [job.overwrite("locked", b"late")]

    with scene(c) as s:
        outages.paxfs(c, s.victim, "config", "set", "lock-fence", "file")
        with stranded(s, prepare) as job:
            s.standby.call(os.close, s.standby.call(open_locked, job.there("locked")))
        job.check_refused("locked")
        check_reopened_file_fails(job, "locked")
        job.service.end()
        await_later_sync(job, "locked")


def check_reopened_file_fails(job, name):
    """Another program's fsync must not consume the error of a writer that closes the file and opens it again."""
    for number in range(2):
        check(job.s.witness.errno(fsync, job.here(name)) == errno.EIO, "fsync %d of another program succeeds" % number)
    job.check_fails("fsync through a new descriptor", (fsync, job.here(name)), errno.EIO)


@test(up=False)
def every_sync_of_a_refused_file_fails_while_the_fence_lasts(c):
    with scene(c) as s:
        check_reopened_file_fails(check_service_fence(s, lambda job: None), FENCED[0])


@test(up=False)
def no_late_change_passes_the_fence_of_its_service(c):
    with scene(c) as s:
        job = check_service_fence(s, lambda job: None)
        job.run((os.close, job.fd("lock")))
        s.check_unfenced(job.process, "the job")
        job.check_fails("fsync", (os.fsync, job.fd("table")), errno.EIO)
        job.check_fails("a later append", job.append("log", b"later"), errno.EIO)
        check_unchanged(job)


@test(up=False)
def no_late_change_passes_the_fence_of_a_service_that_has_exited(c):
    """The release of its lock ends the fence, and must therefore follow the late changes."""
    with scene(c) as s:
        check_service_fence(s, lambda job: job.service.kill())


@test(up=False)
def no_late_change_passes_a_fence_after_a_crash_of_the_daemon(c):
    outages.need_takeover()
    with scene(c) as s:
        check_service_fence(s, lambda job: (job.service.kill(), s.crash_daemon()))


@test(up=False)
def no_late_change_passes_the_fence_of_its_host(c):
    with scene(c) as s:
        with stranded(s, changes_of_each_kind) as job:
            outages.paxfs(c, s.other, "fence", "n%d" % s.victim)
        wait_until(lambda: "host_fenced" in outages.reasons(c, s.victim), 20, "the host learns of its fence")
        outages.paxfs(c, s.other, "unfence", "n%d" % s.victim)
        job.check_fails("fsync", (os.fsync, job.fd("table")))
        job.service.end()
        c.mount_with(s.victim, "relaxed")
        Job(s).await_early()
        check_unchanged(job)
        job.check_refused(*FENCED)


@test(up=False)
def no_late_write_passes_a_broken_lock(c):
    def prepare(job):
        job.run((fcntl.flock, job.fd("locked"), fcntl.LOCK_EX))
        return [job.overwrite("locked", b"late"), job.overwrite("other", b"late")]

    with scene(c) as s:
        with stranded(s, prepare) as job:
            run(PAXFS, "locks", "--break", job.there("locked"))
        s.await_return()
        job.check_file("locked", OLD)
        job.check_file("other", b"late456789")
        job.check_refused("locked")
        check_reopened_file_fails(job, "locked")


@test(up=False)
def no_late_change_reaches_a_volume_that_another_host_has_taken(c):
    with scene(c) as s:
        make_exclusive(c, s.victim, "q")
        with stranded(s, changes_of_each_kind, "q") as job:
            take(c, s.other, "q", "--force")
        s.await_return()
        check_unchanged(job)
        job.check_refused(*FENCED)


@test(up=False)
def a_refusal_by_a_volume_fails_later_syncs_until_the_volume_returns(c):
    with scene(c) as s:
        make_exclusive(c, s.victim, "q")
        with stranded(s, changes_of_each_kind, "q") as job:
            take(c, s.other, "q", "--force")
        job.check_refused(*FENCED)
        check_reopened_file_fails(job, "table")
        job.service.end()
        quota("release", s.there("q"))
        take(c, s.victim, "q")
        s.witness.call(fsync, job.here("table"))


# ---- SQLite

PAGES = 30


def checkpoint_partly(key, reader, path):
    """A reader holds back the last frame, so the checkpoint ends without a sync or truncation of the main file."""
    (busy, frames, copied), = sqlite_programs.execute(key, path, ["PRAGMA wal_checkpoint(PASSIVE)"])
    check(not busy and PAGES <= copied < frames, "the checkpoint has copied %d of %d frames" % (copied, frames))
    sqlite_programs.execute(reader, path, ["ROLLBACK"])


def prepare_checkpoint(job):
    """FILE-wal has the only copy of the rows' version 2."""
    job.writer, job.reader = (Program(job.service, job.here("db"), process=job.process) for _ in range(2))
    job.writer.create("wal").run("PRAGMA synchronous = OFF", "PRAGMA wal_autocheckpoint = 0", "CREATE TABLE t (version, body)",
                                 *["INSERT INTO t VALUES (1, randomblob(3000))"] * PAGES, "PRAGMA wal_checkpoint(TRUNCATE)",
                                 "UPDATE t SET version = 2")
    job.reader.run("BEGIN", "SELECT * FROM orders")
    job.orders = []
    job.writer.order(job.orders, 1)
    return [(checkpoint_partly, id(job.writer), id(job.reader), job.here("db"))]


def check_database(job, path):
    successor = Program(job.s.services.new(), path).await_database("wal")
    versions = successor.run("SELECT version, count(*) FROM t GROUP BY version")
    check(versions == [(2, PAGES)], "a commit is lost: the versions are %s" % versions)
    successor.check_orders(job.orders)
    return successor


def reset_wal(job):
    """Each of these steps would discard the frames that the old instance believes to be in the main file."""
    for statement in "PRAGMA wal_checkpoint(PASSIVE)", "INSERT INTO imported VALUES (1)", "PRAGMA wal_checkpoint(TRUNCATE)":
        with contextlib.suppress(ConnectionError): # SIGBUS in the mapping of FILE-shm has ended the process
            job.writer.succeeds(statement)
    job.reader.close()
    job.writer.close()
    job.service.end()


@test(up=False)
def sqlite_finds_the_pages_of_a_late_checkpoint(c):
    with scene(c) as s:
        with stranded(s, prepare_checkpoint) as job:
            end_generation(job)
        check(job.writer.run("SELECT sum(version) FROM t") == [(2 * PAGES,)], "a query has read old pages")
        check(late_count(c, s.victim) >= PAGES, "%d changes were late" % late_count(c, s.victim))
        reset_wal(job)
        check(not os.path.exists(job.there("db-wal")), "FILE-wal remains")
        check_database(job, job.there("db"))


@test(up=False)
def sqlite_does_not_reset_its_wal_after_a_refused_checkpoint(c):
    with scene(c) as s:
        with stranded(s, prepare_checkpoint) as job:
            write(job.there("db"), b"SQLite") # the same bytes, and without a lock, so that no fence protects the database
        job.check_refused("db")
        reset_wal(job)
        check_database(job, job.there("db"))


@test(up=False)
def a_waiting_commit_does_not_reset_the_wal_after_a_refused_checkpoint(c):
    with scene(c) as s:
        with stranded(s, prepare_checkpoint) as job:
            job.writer.begin("PRAGMA wal_checkpoint(TRUNCATE)", "INSERT INTO imported VALUES (1)")
            write(job.there("db"), b"SQLite")
        check(not job.writer.has_succeeded(), "the old instance continues")
        job.check_refused("db")
        outages.paxfs(c, s.victim, "ahead", "acknowledge")
        check_database(job, job.here("db")) # beside the old instance, whose FILE-shm it must not trust


@test(up=False)
def a_late_checkpoint_does_not_change_the_database_of_a_successor(c):
    with scene(c) as s:
        with stranded(s, prepare_checkpoint) as job:
            successor = check_database(job, job.there("db"))
            successor.order(job.orders)
            successor.run("UPDATE t SET body = 'newer'", "PRAGMA wal_checkpoint(TRUNCATE)")
        with sqlite_programs.unchanged(s.c.mnt(s.third, job.directory, "db")):
            job.check_refused("db")
            reset_wal(job)
        successor.close()
        check(check_database(job, job.there("db")).run("SELECT DISTINCT body FROM t") == [("newer",)], "old pages have returned")


@test(up=False)
def a_database_that_returns_after_a_failover_can_make_checkpoints(c):
    with scene(c) as s:
        with stranded(s, prepare_checkpoint) as job:
            successor = check_database(job, job.there("db"))
        job.check_refused("db")
        job.service.end()
        successor.order(job.orders)
        successor.close()
        wait_until(lambda: "service_fenced" not in outages.reasons(c, s.victim), 20, "the fence ends")
        returned = check_database(job, job.here("db"))
        for _ in range(2):
            returned.order(job.orders)
            check(returned.run("PRAGMA wal_checkpoint(TRUNCATE)") == [(0, 0, 0)], "the checkpoint is incomplete")
