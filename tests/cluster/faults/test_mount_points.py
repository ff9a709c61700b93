"""Without a quorum, only programs that use the files wait. tests/packaging/test_booting.py has the tests with systemd."""
import contextlib, errno, os, signal, subprocess, sys, time

from cached_files import Stalls, allow_stalls
from files import errno_of, write
from harness import check, run, test, wait_end, wait_until
from hosts import Network
from outages import cut
from services import Services, write_control

EXAMINE = """
import os, sys
fd = os.open(sys.argv[1], os.O_PATH)
os.fstat(fd), os.listxattr(sys.argv[1]), os.getxattr(sys.argv[1], "user.note"), os.statvfs(fd)
"""


@contextlib.contextmanager
def bind_mount(source, target):
    run("mkdir" if os.path.isdir(source) else "touch", target)
    run("mount", "--bind", source, target)
    try:
        yield
    finally:
        run("umount", "-l", target)


def await_lease_end(c, k):
    wait_until(lambda: run("timeout", "-s", "KILL", 1, "stat", c.mnt(k, "."), expect=None).code, 10, "calls wait")


@test()
def programs_that_only_examine_mount_points_return_without_a_quorum(c):
    bound = os.path.join(c.node(2), "bound")
    for name in "dir", "mnt", "bound":
        os.mkdir(c.mnt(1, name))
    for path in c.mnt(1), c.mnt(1, "dir"):
        os.setxattr(path, "user.note", b"1")
    write(c.mnt(1, "file"), b"1")
    with bind_mount(c.mnt(2, "dir"), bound), bind_mount(c.mnt(2, "file"), c.dir + "/file"), cut(c, 2):
        await_lease_end(c, 2)
        for path in c.mnt(2), bound:
            run(sys.executable, "-c", EXAMINE, path, timeout=30)
        # These hundreds of calls would take 3 s each, if the wait were not once per outage.
        run("sh", "-ec", 'for k in $(seq 20); do ls -l "$0" n2 n2/../n2/; df "$0/mnt" n2/bound/; done', c.node(2),
            cwd=c.dir, timeout=60)

        users = [subprocess.Popen(["sh", "-c", line, c.mnt(2), bound, c.dir], stdout=subprocess.DEVNULL)
                 for line in ('exec stat "$0/."', 'exec stat "$1/."', 'exec ls "$0"', 'exec stat "$0/bound"',
                              'cd "$0"; exec stat mnt', 'exec stat "$2/file"')]
        wait_until(lambda: c.status(2)["mount"]["waiting"] == len(users) and
                   c.status(2)["mount"]["oldest_wait_ms"] > 4000, 20, "the users of files wait")
        check(all(user.poll() is None for user in users), "a user of files has returned")
        os.chmod(c.mnt(1), 0o711)
    check(all(wait_end(user, 20) == 0 for user in users), "a user of files has failed")
    check(os.stat(c.mnt(2)).st_mode & 0o777 == 0o711, "the mount point is outdated after the outage")


@test()
def df_returns_beside_a_bound_file_whose_waiting_reader_gets_current_data(c):
    c.mount_with(2, "cache=pages")
    etc = c.dir + "/etc"
    os.mkdir(etc)
    write(c.mnt(1, "file"), b"old text")
    with bind_mount(c.mnt(2, "file"), etc + "/file"), open(etc + "/file", "rb") as file:
        check(os.pread(file.fileno(), 8, 0) == b"old text", "the first read is wrong")
        with cut(c, 2):
            await_lease_end(c, 2)
            os.truncate(c.mnt(1, "file"), 3)
            reader = subprocess.Popen(["dd", "bs=8", "count=1", "status=none"], stdin=file, stdout=subprocess.PIPE)
            wait_until(lambda: c.status(2)["mount"]["oldest_wait_ms"] > 4000, 20, "the reader waits")
            listed = run("df", "-a", "-t", "fuse.paxfs", timeout=20).output
            outputs = [run(*command, expect=None, timeout=20).output for command in (
                ["df", file.name], ["ls", "-l", etc], ["du", "-x", etc])]
            run("timeout", "-s", "KILL", 1, "find", etc, "-xdev", "-ls", expect=-9)
            check(reader.poll() is None, "the reader has returned")
        data, _ = reader.communicate(timeout=20)
        check(data == b"old", "the reader got %r" % data)
    check(file.name in listed, "df omits the file: %s" % listed)
    check(all("Input/output error" in output for output in outputs), "a program got attributes: %s" % outputs)


@contextlib.contextmanager
def like_systemd(process):
    """The daemon tests how the line in /proc/PID/cgroup ends, so the machine's own init.scope is not needed."""
    home = os.path.join(process.service.root, process.service.path)
    scope = home + "/0::/init.scope"
    process.call(write_control, "/proc/self", "comm", "systemd")
    os.makedirs(scope)
    try:
        write_control(scope, "cgroup.procs", str(process.pid))
        yield process
    finally:
        write_control(home, "cgroup.procs", str(process.pid))
        os.rmdir(scope)
        os.rmdir(os.path.dirname(scope))


@test()
def a_stat_by_systemd_gives_no_old_data_to_a_waiting_reader(c):
    c.mount_with(2, "cache=pages")
    for name in "file", "other":
        write(c.mnt(1, name), b"old text")
    with Services() as services, like_systemd(services.new().process()) as systemd:
        reader = services.new().process()
        fd = reader.call(os.open, c.mnt(2, "file"), os.O_RDONLY)
        check(reader.call(os.pread, fd, 8, 0) == b"old text", "the first read is wrong")
        with cut(c, 2):
            await_lease_end(c, 2)
            os.truncate(c.mnt(1, "file"), 3)
            reader.begin(os.pread, fd, 8, 0)
            wait_until(lambda: c.status(2)["mount"]["oldest_wait_ms"] > 4000, 20, "the reader waits")
            errors = [systemd.errno(os.stat, c.mnt(2, name)) for name in ("file", "other")]
        data = reader.result()
        check(data == b"old", "the reader got %r" % data)
        check(errors == [errno.EIO, 0], "systemd got the errors %s" % errors)


def seek_to_end(fd):
    """Python repeats a read after EINTR, but not a seek."""
    while True:
        with contextlib.suppress(InterruptedError):
            return os.lseek(fd, 0, os.SEEK_END)


@test(up=False)
def a_stat_by_systemd_gives_no_old_data_to_a_call_that_begins_during_its_reply(c):
    allow_stalls(c).with_options("cache=pages").up()
    cases = [([3], os.pread, (20, 0)), ([3], seek_to_end, ()), ([30, 3, 9], os.pread, (20, 0))]
    with Services() as services, like_systemd(services.new().process()) as systemd:
        readers, fds = [services.new().process() for _ in cases], []
        for i, reader in enumerate(readers):
            write(c.mnt(1, str(i)), b"old text")
            fds.append(reader.call(os.open, c.mnt(2, str(i)), os.O_RDONLY))
            check(reader.call(os.pread, fds[i], 8, 0) == b"old text", "the first read is wrong")
        with cut(c, 2):
            await_lease_end(c, 2)
            for i, (sizes, function, arguments) in enumerate(cases):
                for size in sizes:
                    os.truncate(c.mnt(1, str(i)), size)
                with Stalls(c, [c.mnt(1, str(i))], ".reply") as stalls:
                    systemd.begin(os.path.getsize, c.mnt(2, str(i)))
                    stalls.await_all()
                    before = c.status(2)["mount"]["waiting"]
                    readers[i].begin(function, fds[i], *arguments)
                    wait_until(lambda: c.status(2)["mount"]["waiting"] > before, 20, "the call waits")
                check(systemd.result() == 8, "systemd did not get the host's copy")
        results = [reader.result() for reader in readers]
        check(results == [b"old", 3, b"old" + bytes(6)], "the calls returned %s" % results)


@test(up=False)
def systemd_waits_for_no_drop_of_pages_after_a_pause_that_ends_without_a_quorum(c):
    allow_stalls(c).with_options("cache=pages").up()
    k, path = c.follower(), c.mnt(c.leader(), "file")
    own, others = c.pid(k), [c.pid(i) for i in (1, 2, 3) if i != k]
    write(path, b"old text")
    with Services() as services, like_systemd(services.new().process()) as systemd:
        fd = systemd.call(os.open, c.mnt(k, "file"), os.O_RDONLY)
        for _ in range(20):  # until the attributes are granted
            systemd.call(os.pread, fd, 8, 0)
            time.sleep(0.05)
        with Stalls(c, [path]) as stalls:  # as behind a READ that waits for the quorum
            try:
                os.kill(own, signal.SIGSTOP)
                os.truncate(path, 3)
                systemd.begin(os.lseek, fd, 0, os.SEEK_END)
                time.sleep(1)  # the lease ends, and the decision arrives
                for pid in others:
                    os.kill(pid, signal.SIGSTOP)
                os.kill(own, signal.SIGCONT)
                stalls.complete(systemd.result)
            finally:
                for pid in own, *others:
                    os.kill(pid, signal.SIGCONT)


@test()
def df_follows_a_link_to_the_mount_point_without_a_quorum(c):
    os.mkdir(c.mnt(1, "dir"))
    links = {"absolute": c.mnt(2), "relative": "n2/mnt", "chain": "absolute", "inside": c.mnt(2, "dir")}
    for name, target in links.items():
        os.symlink(target, os.path.join(c.dir, name))
    with cut(c, 2):
        await_lease_end(c, 2)
        run("df", c.dir + "/absolute", "relative/", "chain", cwd=c.dir, timeout=20)
        for path in "inside", "absolute/.", "absolute/dir":
            run("timeout", "-s", "KILL", 1, "stat", "-L", path, cwd=c.dir, expect=-9)


@test()
def df_passes_through_the_mount_to_a_filesystem_below_it_without_a_quorum(c):
    inner = c.mnt(2, "dir/inner")
    os.mkdir(c.mnt(1, "dir"))
    with bind_mount("/usr/share", inner):
        with cut(c, 2):
            await_lease_end(c, 2)
            run("sh", "-ec", 'stat "$0"; stat -f "$0"', inner, timeout=10) # as df without arguments
            run("timeout", "-s", "KILL", 1, "stat", c.mnt(2, "dir"), expect=-9)
        check(os.path.ismount(inner), "the filesystem below was detached")


@test()
def the_age_of_a_call_counts_from_its_start_although_it_was_examined_meanwhile(c):
    write(c.mnt(1, "file"), b"1")
    with cut(c, 2):
        await_lease_end(c, 2)
        ages = [0]

        def is_old():
            ages.append(c.status(2)["mount"]["oldest_wait_ms"])
            return ages[-1] > 4000

        c.heal()
        check(errno_of(os.stat, c.mnt(2, "missing")) == errno.ENOENT, "the outage has not ended")
        c.isolate(2)
        with subprocess.Popen(["sh", "-c", 'while stat "$0"; do :; done', c.mnt(2, "file")],
                              stdout=subprocess.DEVNULL) as user:
            try:
                wait_until(is_old, 20, "the call has waited for 4 s")
            finally:
                user.kill()
                c.heal()
    check(all(b > a for a, b in zip(ages, ages[1:]) if a > 2000), "the wait began again: %s" % ages)


@test(nodes=1, up=False, verify=False)
def updatedb_skips_the_mount_after_the_advice_of_doctor_even_without_a_quorum(c):
    scan = "updatedb -U /srv -o /tmp/locate.db --prune-bind-mounts no"
    with Network(c, 1) as network:
        host, = network.hosts
        host.run("paxfs init && paxfs mount /srv/shared --update-fstab && touch /srv/shared/needle /srv/local-needle")
        output = host.run("paxfs doctor", expect=None).output
        check("add fuse.paxfs to PRUNEFS in /etc/updatedb.conf" in " ".join(output.split()), output)
        host.run("""sed -i 's/^PRUNEFS="/&fuse.paxfs /' /etc/updatedb.conf""")
        check("updatedb skips /srv/shared" in host.run("paxfs doctor", expect=None).output, "the advice remains")
        host.run("paxfs stop && ip address flush dev eth0 && paxfs start")
        host.run(scan, timeout=30)
        check(host.run("plocate -d /tmp/locate.db needle").output == "/srv/local-needle\n", "the index is wrong")
