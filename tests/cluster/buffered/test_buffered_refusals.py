"""A lack of space fails the write, not the close. Only a late write can be refused, and that is never silent."""
import errno, fcntl, os, shutil

import early_changes, outages, streams
from early_changes import OLD
from failovers import scene
from files import error_of
from harness import check, run, test, wait_until
from json_outputs import Outputs
from outages import paxfs, reasons
from quota_commands import make_exclusive, quota, take
from streams import KIB, MIB, buffered_stream, stranded
from unconfirmed import fsync, read, write


def make_quota(c, name, size):
    os.mkdir(c.mnt(1, name))
    quota("set", c.mnt(1, name), "--bytes", size)


def take_space(directory):
    with open(directory + "/ballast", "ab", 0) as f:
        for data in os.urandom(MIB), os.urandom(4 * KIB):
            while not error_of(f.write, data):
                pass


def check_writes_fail(c, hosts, parent, code, meanwhile=lambda: None):
    group = [buffered_stream(c, k, parent, sizes=(10 * KIB, 64 * KIB)) for k in hosts]
    for stream in group:
        stream.start(1 << 40, rate=100 * MIB)
    meanwhile()
    for stream in group:
        error = error_of(streams.result, stream.background)
        check(error == code, "a write on n%d failed with %s" % (stream.k, errno.errorcode[error]))
    for stream in group:
        check(error_of(stream.close) == 0, "close failed on n%d, with streams on %s" % (stream.k, hosts))
        stream.check_complete()
        check("write_refused" not in reasons(c, stream.k), "the status reports a refused write")


@test(up=False)
def a_full_quota_fails_the_write_and_not_the_close(c):
    streams.up(c)
    for number, hosts in enumerate(([1], [2, 2, 2], [1, 2, 3, 3])):
        make_quota(c, "q%d" % number, 32 * MIB)
        check_writes_fail(c, hosts, "q%d" % number, errno.EDQUOT)


@test(up=False)
def a_quota_that_shrinks_or_is_taken_up_refuses_no_buffered_write(c):
    streams.up(c)
    for name, reduce in ("lowered", lambda path: quota("set", path, "--bytes", MIB)), ("taken", take_space):
        make_quota(c, name, 64 * MIB)
        check_writes_fail(c, [1, 2], name, errno.EDQUOT, lambda: reduce(c.mnt(3, name)))


@test(up=False, limit=300)
def a_full_cluster_fails_the_write_and_not_the_close(c):
    streams.up(c.give_disks(outages.WRITE_BEHIND_DISK))
    check_writes_fail(c, [1, 1, 2], "", errno.ENOSPC, lambda: take_space(c.mnt(3)))


def await_report(c, stream):
    wait_until(lambda: "write_refused" in reasons(c, stream.k), 20, "the status reports write_refused")
    text = paxfs(c, stream.k, "status", expect=None).output
    check(stream.name in text, "the status does not name %s: %s" % (stream.name, text))
    check(c.status(stream.k)["health"] != "fine", "the host is fine")
    outputs = Outputs(c)
    outputs.compare("status", c.status(stream.k))
    unseen = {row for row in outputs.types if row.startswith("status: refused")} - outputs.seen
    check(not unseen, "the status lacks %s" % unseen)


def check_refused(c, stream, other, contents, is_writer_gone=False):
    """The errors and the report outlast the daemon."""
    await_report(c, stream)
    error_of(stream.stop)
    for interrupt in lambda: None, lambda: outages.crash_daemon(c, stream.k), lambda: paxfs(c, stream.k, "restart"):
        interrupt()
        check(error_of(stream.write), "a later write succeeds")
        check(error_of(stream.call, os.fsync, stream.fd), "fsync succeeds")
        check(is_writer_gone or error_of(fsync, stream.path), "fsync through a new descriptor succeeds")
        await_report(c, stream)
    check(error_of(stream.close), "close succeeds")
    check(is_writer_gone or error_of(fsync, stream.path), "fsync succeeds after the close")
    for call in os.rename, os.link:
        check(error_of(call, stream.path, stream.path + ".new"), "%s succeeds" % call.__name__)
    for k in c.members():
        check(read(c.mnt(k, stream.name)) == contents, "n%d reads refused data" % k)
    check("write_refused" not in reasons(c, other), "another host reports the refusal")


def check_report_ends(c, stream):
    wait_until(lambda: "write_refused" not in reasons(c, stream.k), 20, "the report ends")
    with open(stream.path, "ab", 0) as f:
        f.write(b"more")
        os.fsync(f.fileno())
    os.rename(stream.path, stream.path + ".new")


def writer_and_other(c):
    outages.need_takeover()
    outages.prepare(streams.up(c))
    return c.follower(), c.leader()


def check_late_writes_pass(c, parent):
    k, other = c.follower(), c.leader()
    with stranded(c, k, other, parent) as stream:
        take_space(c.mnt(other, parent))
    error_of(stream.stop) # its next write may find no space
    stream.close()
    stream.check_complete()
    check("write_refused" not in reasons(c, k), "the status reports a refused write")


@test(up=False)
def a_quota_that_fills_up_during_an_outage_refuses_no_buffered_write(c):
    make_quota(streams.up(c), "q", 32 * MIB)
    check_late_writes_pass(c, "q")


@test(up=False, limit=300)
def a_cluster_that_fills_up_during_an_outage_refuses_no_buffered_write(c):
    check_late_writes_pass(streams.up(c.give_disks(outages.WRITE_BEHIND_DISK)), "")


def check_newer_data_stays(c, end_report):
    k, other = writer_and_other(c)
    with stranded(c, k, other) as stream:
        write(c.mnt(other, stream.name), b"newer", os.O_TRUNC)
    check_refused(c, stream, other, b"newer")
    end_report(stream.path)
    check_report_ends(c, stream)


@test(up=False)
def a_late_write_after_newer_data_is_reported_until_the_file_is_emptied(c):
    check_newer_data_stays(c, lambda path: open(path, "w").close())


@test(up=False)
def a_late_write_after_newer_data_is_reported_until_the_file_is_removed(c):
    check_newer_data_stays(c, os.unlink)


@test(up=False)
def a_waiting_close_reports_a_write_that_is_refused_late(c):
    def prepare(job):
        job.run(*[(fcntl.lockf, job.fd("file"), fcntl.LOCK_EX)] * has_lock)
        return [job.overwrite("file", b"late")]

    with early_changes.scene(streams.up(c)) as s:
        for has_lock in False, True: # that close is an unlock too
            with early_changes.stranded(s, prepare) as job:
                job.process.begin(os.close, job.fd("file"))
                write(job.there("file"), b"new")
            code = job.process.errno()
            check(code == errno.ESTALE, "the close has ended with %s" % errno.errorcode.get(code, "success"))
            job.check_refused("file")
            job.check_file("file", b"new" + OLD[3:])
            early_changes.rotate(s)


@test(up=False, limit=180)
def a_close_fails_if_its_host_has_lost_the_log_and_the_writes(c):
    outages.need_takeover()
    with scene(streams.up(c)) as s:
        with early_changes.stranded(s, lambda job: [job.overwrite("file", b"lost")]) as job:
            early_changes.end_generation(job)
            outages.stop_daemon(c, s.victim)
            shutil.rmtree(c.state(s.victim, "wal"))
            job.process.begin(os.close, job.fd("file"))
            outages.crash_daemon(c, s.victim)
        check(job.process.errno(), "the close has succeeded")
        wait_until(lambda: "changes_lost" in reasons(c, s.victim), 60, "the loss is reported")
        check(read(job.there("file")) == OLD, "the file has changed")


@test(up=False)
def a_late_write_to_an_exclusive_quota_is_reported_until_another_host_removes_the_file(c):
    k, other = writer_and_other(c)
    make_exclusive(c, k, "q")
    with stranded(c, k, other, "q") as stream:
        take(c, other, "q", "--force")
        contents = read(c.mnt(other, stream.name))
    await_report(c, stream)
    quota("share", c.mnt(other, "q"))
    check_refused(c, stream, other, contents, is_writer_gone=True)
    os.unlink(c.mnt(other, stream.name))
    check_report_ends(c, stream)


@test(up=False)
def stop_warns_of_unconfirmed_data(c):
    k, other = writer_and_other(c)
    with stranded(c, k, other) as stream:
        output = paxfs(c, k, "stop").output
    check("they can be lost" in output, "there is no warning: %s" % output)
    check(error_of(stream.stop), "the writer got no error")
    stream.abandon()


def check_service_fence(c):
    """The streams are threads, so this process must be in a service of its own."""
    k, other = c.follower(), c.leader()
    lock = streams.Stream(c, k, "lock")
    lock.call(fcntl.flock, lock.fd, fcntl.LOCK_EX)
    with stranded(c, k, other) as stream:
        run("flock", c.mnt(other, "lock"), "true")
        contents = read(c.mnt(other, stream.name))
    await_report(c, stream)
    check(error_of(fsync, stream.path), "fsync succeeds during the fence")
    lock.abandon()
    check_refused(c, stream, other, contents, is_writer_gone=True)
    paxfs(c, k, "ahead", "acknowledge")
    check_report_ends(c, stream)


@test(up=False)
def a_late_write_of_a_fenced_service_is_reported_until_it_is_acknowledged(c):
    outages.need_takeover()
    with scene(streams.up(c)) as s:
        s.witness.call(check_service_fence, c)


def check_bystander(c, k, other, lock):
    with stranded(c, k, other) as stream:
        run("flock", lock, "true")
    stream.stop()
    stream.close()
    stream.check_complete()


@test(up=False)
def the_fence_of_another_service_refuses_no_buffered_write(c):
    with scene(streams.up(c)) as s:
        old = s.owner()
        s.witness.call(check_bystander, c, s.victim, s.other, s.there(old.name))
        s.check_fenced(old.process, "the previous owner")


@test(up=False)
def a_late_write_of_a_fenced_host_is_refused(c):
    k, other = writer_and_other(c)
    with stranded(c, k, other) as stream:
        paxfs(c, other, "fence", "n%d" % k)
    error_of(stream.stop)
    await_report(c, stream)
    paxfs(c, other, "unfence", "n%d" % k)
    check(error_of(stream.write) and error_of(stream.close), "a later write or the close succeeds")
    c.mount_with(k, "buffered")
    buffered_stream(c, k).close()
    check(stream.prefix(c.mnt(k)) == stream.visible, "the fenced host has changed the file")
    fsync(stream.path) # its writer is gone
    check(error_of(os.rename, stream.path, stream.path + ".new"), "rename succeeds on the new mount")
    paxfs(c, k, "ahead", "acknowledge")
    check_report_ends(c, stream)
