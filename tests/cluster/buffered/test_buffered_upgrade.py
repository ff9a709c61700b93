"""An upgrade during a buffered write. The last release has buffers that the current daemon cannot send."""
import errno, os

import harness, outages, releases, streams
from files import error_of
from harness import check, run, test, wait_until
from streams import KIB, MIB, buffered_stream, stranded
from unconfirmed import check_no_loss, is_soon, read


def old_cluster(c):
    """All mounts have the option, and each host's next daemon is the current one."""
    os.environ["PAXFS_TEST_SLOW_STREAMS"] = "1" # the last release otherwise buffers only quick writers
    u = releases.Upgrade(c)
    for k, host in u.hosts.items():
        run("umount", c.mnt(k))
        wait_until(lambda: c.status(k)["mount"] is None, 5, "n%d has no mount" % k)
        run(os.path.join(u.old, "mount.paxfs"), c.state(k), c.mnt(k), "-o", "buffered")
        host.install(harness.BIN)
    return u


def check_continues(u, stream):
    check(u.hosts[stream.k].runs(stream.k), "n%d does not run the installed daemon" % stream.k)
    stream.stop()
    wait_until(stream.is_buffered, 70, "the new daemon buffers the writes")
    stream.close()
    stream.check_complete()
    check("event=write_refused" not in u.c.log(stream.k), "a write was refused")
    check_no_loss(u.c)


@test(up=False, limit=240)
def a_restart_of_the_last_release_keeps_every_buffered_write(c):
    u = old_cluster(c)
    for k, rate in (u.restarted, 100 * MIB), (u.crashed, MIB), (u.leader, 6 * MIB):
        stream = buffered_stream(c, k, sizes=(4 * KIB, 10001))
        stream.start(1 << 40, rate)
        stream.await_progress()
        outages.paxfs(c, k, "restart")
        stream.await_progress()
        check_continues(u, stream)


@test(up=False, limit=240)
def a_restart_is_refused_while_the_last_release_has_stranded_buffers(c):
    def check_refused():
        output = outages.paxfs(c, k, "restart", expect=1).output
        check("has buffered writes" in output and "quorum" in output, output)
        check(c.pid(k) == daemon, "the daemon was restarted")

    u = old_cluster(c)
    k = u.restarted
    daemon = c.pid(k)
    with stranded(c, k, u.leader) as stream:
        check_refused()
    stream.await_progress()
    wait_until(lambda: outages.paxfs(c, k, "restart", expect=None).code == 0, 30, "the restart succeeds")
    check_continues(u, stream)


@test(up=False, limit=240)
def a_restart_directly_after_a_stranded_buffer_is_refused(c):
    def is_refused():
        stream = buffered_stream(c, k)
        with outages.cut(c, k):
            writing = stream.thread.submit(os.write, stream.fd, b"last")
            if is_stranded := is_soon(writing.done):
                outages.paxfs(c, k, "restart", "--timeout", 0, expect=1)
        streams.result(writing)
        stream.close()
        check(read(c.mnt(u.leader, stream.name))[stream.returned:] == b"last", "the write is lost")
        return is_stranded

    u = old_cluster(c)
    k = u.restarted
    wait_until(is_refused, 30, "a write returns during a cut")


@test(up=False, limit=240)
def a_crash_of_the_last_release_refuses_its_unsent_buffers(c):
    u = old_cluster(c)
    k, device = u.crashed, os.stat(c.mnt(u.crashed)).st_dev
    with stranded(c, k, u.leader) as stream:
        outages.crash_daemon(c, k)
    check(u.hosts[k].runs(k), "n%d does not run the installed daemon" % k)
    error_of(stream.stop)
    for call in (stream.write,), (stream.call, os.fsync, stream.fd), (stream.close,):
        check(error_of(*call) == errno.ECANCELED, "a call of the descriptor does not report the loss")
    check(error_of(os.rename, stream.path, stream.path + ".new"), "the incomplete file can be renamed")
    refused, = c.status(k)["refused"]
    check(refused["path"].endswith(stream.name) and "before the upgrade" in refused["cause"], refused)
    sizes = {stream.prefix(c.mnt(n)) for n in c.members()}
    check(len(sizes) == 1 and stream.visible <= min(sizes) < stream.returned, "wrong sizes: %s" % sizes)
    check(os.stat(c.mnt(k)).st_dev == device and c.status(k)["mount"]["taken_over"], "the mount has ended")
    os.unlink(stream.path)
    wait_until(lambda: "write_refused" not in outages.reasons(c, k), 20, "the report ends")
    buffered_stream(c, k).close()
