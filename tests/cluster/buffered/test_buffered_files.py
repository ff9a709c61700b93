"""Which writes the mount option `buffered` applies to, and on which hosts and links it works."""
import contextlib, fcntl, glob, os, random, signal, subprocess, sys

import early_changes, light_member, outages, streams, trees
from early_changes import OLD, Job
from harness import check, skip, test, wait_end, wait_until
from host_clusters import by_role, sent, slow_down
from hosts import Network
from lock_users import DIES
from streams import KIB, MIB, Stream, buffered_stream, buffered_writes, new_directory, stranded
from unconfirmed import Call


@test(up=False)
def buffered_streams_are_complete_on_every_host(c):
    streams.up(c)
    for k in c.leader(), c.follower():
        group = [buffered_stream(c, k, sizes=(size,)) for size in (4 * KIB, 10001, 128 * KIB)]
        wait_until(lambda: streams.buffered_bytes(c, k) == 0, 10, "held writes are sent")
        for stream in group:
            stream.start(MIB)
        for stream in group:
            stream.await_progress(MIB)
            stream.stop()
            check(os.stat(stream.path).st_size == stream.returned, "stat lacks returned writes")
            stream.close()
        for stream in group:
            stream.check_complete()


@test()
def nothing_is_buffered_without_the_option_or_without_write_behind(c):
    def check_unbuffered(k, name):
        stream = Stream(c, k, name)
        check(not stream.is_buffered(), "%s is buffered on n%d" % (name, k))
        stream.close()

    c.mount_with(1, "buffered")
    buffered_stream(c, 1).close()
    os.mknod(c.mnt(1, "in-the-top-directory")) # with names in two directories, it gets no claim of its own
    os.link(c.mnt(1, "in-the-top-directory"), c.mnt(1, new_directory(c, 1), "link"))
    check_unbuffered(1, "in-the-top-directory")
    check_unbuffered(2, new_directory(c, 2) + "/on-another-host")
    directory = new_directory(c, 1)
    for options in "rw", "buffered,sync":
        c.mount_with(1, options)
        check_unbuffered(1, directory + "/" + options)
    c.mount_with(1, "buffered")
    outages.paxfs(c, 1, "ahead", "off")
    check_unbuffered(1, directory + "/ahead-off")


def write_through(flags, later_flags=None):
    def prepare(job):
        fd = job.fd("file", flags)
        if later_flags is not None:
            job.run((fcntl.fcntl, fd, fcntl.F_SETFL, later_flags))
        return os.write, fd, b"new"
    return prepare


# Each function prepares a call of a Job, and returns it.
NOT_BUFFERED = {
    "O_RDWR": write_through(os.O_RDWR),
    "O_APPEND": write_through(os.O_WRONLY | os.O_APPEND),
    "O_SYNC": write_through(os.O_WRONLY | os.O_SYNC),
    "O_DSYNC": write_through(os.O_WRONLY | os.O_DSYNC),
    "O_DIRECT": write_through(os.O_WRONLY | os.O_DIRECT),
    "F_SETFL O_APPEND": write_through(os.O_WRONLY, os.O_APPEND),
    "F_SETFL O_DIRECT": write_through(os.O_WRONLY, os.O_DIRECT),
    "RWF_DSYNC": lambda job: (os.pwritev, job.fd("file"), [b"new"], 0, os.RWF_DSYNC),
    "chmod": lambda job: job.chmod("file", 0o600),
    "utime": lambda job: (os.utime, job.fd("file")),
    "ftruncate": lambda job: (os.ftruncate, job.fd("file"), 1),
}


@test(up=False)
def only_writes_through_a_plain_write_only_descriptor_are_buffered(c):
    def check_waits(what, prepare):
        """The writes before and after the call show that its host could reply early."""
        job = Job(s)
        call = prepare(job)
        check(job.await_early().count_early(call) == 0, "a call with %s has returned early" % what)
        could_be_early = job.is_early()
        job.service.end()
        return could_be_early

    with early_changes.scene(streams.up(c)) as s:
        for what, prepare in NOT_BUFFERED.items():
            wait_until(lambda: check_waits(what, prepare), 20, "n%d replies early" % s.victim)


@test(up=False)
def short_and_scattered_writes_are_buffered_whoever_else_uses_the_file_on_their_host(c):
    def is_buffered():
        offset, new = random.randrange(len(data)), os.urandom(3)
        data[offset:offset + len(new)] = new
        return job.count_early(job.overwrite("file", new, offset)) == 1

    outages.need_takeover()
    with early_changes.scene(streams.up(c)) as s:
        job, data = Job(s), bytearray(OLD)
        for what, action in {"its creation": lambda: None,
                             "fsync": lambda: job.run((os.fsync, job.fd("file"))),
                             "a reader": lambda: job.fd("file", os.O_RDONLY),
                             "a second writer": lambda: job.appender("file"),
                             "flock": lambda: job.run((fcntl.flock, job.fd("file"), fcntl.LOCK_SH)),
                             "a restart": lambda: outages.restart(c, s.victim)}.items():
            action()
            wait_until(is_buffered, 20, "a write is buffered after " + what)
        job.check_file("file", data)


def close_locked(job):
    job.run((fcntl.lockf, job.fd("file"), fcntl.LOCK_EX))
    return job.fd("file")


# Each function returns a descriptor of a Job.
CLOSED = {"the written descriptor": lambda job: job.fd("file"),
          "a descriptor of another file": lambda job: job.fd("other", os.O_RDWR),
          "a descriptor with a lock": close_locked}


@test(up=False, limit=240)
def a_close_waits_for_earlier_buffered_writes(c):
    def prepare(job):
        job.closed = choose(job)
        job.fd("read")
        return [job.overwrite("file", b"new"), (os.close, job.fd("read", os.O_RDONLY))] # a reader does not wait

    with early_changes.scene(streams.up(c)) as s:
        for what, choose in CLOSED.items():
            with early_changes.stranded(s, prepare) as job:
                job.process.begin(os.close, job.closed)
                check(trees.read(job.there("file")) == OLD, "the write was not stranded")
                check(not job.process.has_returned(), "the close of %s has not waited" % what)
            job.process.result()
            with outages.pause(c, s.victim):
                check(trees.read(job.there("file")) == b"new3456789", "the close of %s has overtaken a write" % what)
            job.service.end()
            early_changes.rotate(s)


@test(up=False)
def a_light_member_writes_its_buffers_after_a_cut(c):
    light_member.add(streams.up(c))
    with stranded(c, light_member.LIGHT, 1) as stream:
        pass
    stream.stop()
    stream.close()
    stream.check_complete()


@test(up=False)
def reports_are_readable_while_buffered_data_waits(c):
    with stranded(streams.up(c), 1, 2) as stream:
        waiting = Call("reading the metrics", lambda: streams.buffered_bytes(c, 1)).result()
        check(stream.returned - stream.visible <= waiting <= 5 * MIB, "paxfs_buffered_bytes is %d" % waiting)
    stream.stop()
    stream.close()


@test(up=False)
def an_ordinary_user_fills_a_read_only_file_through_the_buffer(c):
    def is_buffered():
        name, before = new_directory(c, 1), buffered_writes(c, 1)
        os.chown(c.mnt(1, name), trees.USER, trees.GROUP)
        trees.as_user("sh", "-c", "umask 277; seq 300000 >file", cwd=c.mnt(1, name))
        path = c.mnt(2, name, "file")
        check(trees.read(path) == b"".join(b"%d\n" % n for n in range(1, 300001)), "the contents are wrong")
        check((os.stat(path).st_uid, os.stat(path).st_mode) == (trees.USER, 0o100400), os.stat(path))
        return buffered_writes(c, 1) > before
    streams.up(c)
    wait_until(is_buffered, 10, "the user's writes are buffered")


class Mounts:
    """Gives a Stream access to the hosts of a Network."""

    def __init__(self, hosts):
        self.hosts = hosts

    def mnt(self, k, *path):
        return os.path.join("/proc/%d/root/srv/shared" % self.hosts[k].process.pid, *path)

    def claim(self, k, name):
        os.mkdir(self.mnt(k, name)) # the first writes make the claim


@test(nodes=1, up=False, verify=False, alone=True)
def reads_and_snapshots_include_buffered_writes_at_10_mbit(c):
    def take_snapshot(name):
        hosts[2].run("paxfs snapshot create " + name)
        return mounts.mnt(2, ".paxfs", "snapshots", name)

    with Network(c, 3) as network:
        hosts = by_role(network)
        mounts = Mounts(hosts)
        for host in hosts:
            mount_buffered(host)
            slow_down(host, 10)
        for k in 0, 1:
            for observe in lambda name: mounts.mnt(2), take_snapshot:
                stream = buffered_stream(mounts, k, sizes=(32 * KIB,))
                stream.write(3 * MIB)
                top = observe("of-%d" % k)
                size = stream.prefix(top)
                check(size == stream.returned, "%s has %d of %d bytes of host %d" % (top, size, stream.returned, k))
                stream.close()


# ---- slow links with other traffic

def mount_buffered(host):
    host.run("paxfs umount /srv/shared && paxfs mount /srv/shared -o buffered")


def limit_link(host):
    """With a longer queue, the host would lose its read lease, and then buffer nothing."""
    host.run("tc qdisc replace dev eth0 root tbf rate 2mbit burst 4kb limit 20kb")


def seen_by_read(host, name):
    return "/srv/shared"


def seen_by_snapshot(host, name):
    host.run("paxfs snapshot create " + name)
    return "/srv/shared/.paxfs/snapshots/" + name


def seen_by_backup(host, name):
    host.run("paxfs backup /tmp/{0} && paxfs backup extract /tmp/{0} / --to /tmp/{0}.files".format(name), timeout=90)
    return "/tmp/%s.files" % name


def check_observers(c, load):
    """Host 2 observes streams of the other follower, within the context load(hosts, stream). That limits the
    writer's link."""
    with Network(c, 3) as network:
        hosts, missed = by_role(network), []
        mount_buffered(hosts[1])
        for observe in seen_by_snapshot, seen_by_backup, seen_by_read:
            stream = buffered_stream(Mounts(hosts), 1, sizes=(32 * KIB,))
            with load(hosts, stream):
                returned = stream.returned
                top = observe(hosts[2], os.path.dirname(stream.name))
                if (size := stream.prefix("/proc/%d/root%s" % (hosts[2].process.pid, top))) < returned:
                    missed.append("%s has %d of %d bytes" % (top, size, returned))
                hosts[1].run("tc qdisc del dev eth0 root")
            stream.close()
        check(not missed, "; ".join(missed))


def beside_large_write(suffix):
    """The path of the large file is that of the stream's directory, followed by @suffix."""
    @contextlib.contextmanager
    def load(hosts, stream):
        large = Stream(stream.c, 1, os.path.dirname(stream.name) + suffix)
        limit_link(hosts[1])
        stream.start()
        stream.await_progress()
        before = sent(hosts[1])
        writing = large.thread.submit(os.write, large.fd, bytes(1000 * KIB))
        wait_until(lambda: sent(hosts[1]) > before + 200 * KIB, 30, "the large write has begun")
        yield
        stream.stop()
        streams.result(writing)
        large.close()
    return load


@test(nodes=1, up=False, verify=False, alone=True, limit=240)
def buffered_writes_are_seen_beside_a_large_write_at_2_mbit(c):
    check_observers(c, beside_large_write("/large"))


@test(nodes=1, up=False, verify=False, alone=True, limit=240)
def buffered_writes_are_seen_beside_a_synchronous_write_at_2_mbit(c):
    check_observers(c, beside_large_write("-in-the-top-directory"))


@contextlib.contextmanager
def after_the_link_falls(hosts, stream):
    stream.write(4 * MIB)
    limit_link(hosts[1])
    stream.write(768 * KIB)
    yield


@test(nodes=1, up=False, verify=False, alone=True, limit=240)
def buffered_writes_are_seen_after_the_link_falls_to_2_mbit(c):
    check_observers(c, after_the_link_falls)


@test(nodes=1, up=False, verify=False, alone=True, limit=240)
def buffered_writes_are_seen_while_only_the_leader_hears_the_writer(c):
    """The writes fill the link's queue on their way to the leader. It can then drop each packet for the observer,
    including the retransmissions. This lasts longer than the wait for a reply on a free link."""
    @contextlib.contextmanager
    def load(hosts, stream):
        neighbor = "%s dev eth0" % hosts[2].address
        with after_the_link_falls(hosts, stream):
            hosts[1].run("ip neighbor replace %s lladdr 02:00:00:00:00:01" % neighbor)
            repair = Call("the repair", lambda: hosts[1].run(
                "sleep 3 && ip neighbor del %s && tc qdisc replace dev eth0 root pfifo" % neighbor))
            yield
            repair.result()
    check_observers(c, load)


def check_core_dump(c):
    outages.need_takeover()
    if not trees.read("/proc/sys/kernel/core_pattern").startswith(b"core"):
        skip("core files are not written to the working directory")
    k, data, source = c.follower(), os.urandom(32 * MIB), os.path.join(c.dir, "data")
    trees.write(source, data)

    def is_interrupted():
        name, before = new_directory(c, k), buffered_writes(c, k)
        program = subprocess.Popen([sys.executable, "-S", "-c", DIES, c.mnt(k, name), source])
        wait_until(lambda: buffered_writes(c, k) > before + 2000 or program.poll(), 30, "the dump reaches the data")
        outages.stop_daemon(c, k)
        was_running = program.poll() is None
        outages.crash_daemon(c, k)
        check(wait_end(program, 60) == -signal.SIGSEGV, "the program has not crashed")
        check(streams.buffered_bytes(c, k) == 0, "the parent is notified before the dump is confirmed")
        core, = glob.glob(c.mnt(k % 3 + 1, name, "core*"))
        check(data in trees.read(core), "the core file lacks a part of the program's memory")
        return was_running
    wait_until(is_interrupted, 10, "the daemon is killed during a buffered dump")


@test()
def a_core_dump_survives_a_daemon_crash_without_the_option(c):
    check_core_dump(c)


@test(up=False)
def a_core_dump_survives_a_daemon_crash_with_the_option(c):
    check_core_dump(streams.up(c))


@test(up=False)
def a_core_dump_survives_a_daemon_crash_with_relaxed(c):
    check_core_dump(early_changes.up(c))
