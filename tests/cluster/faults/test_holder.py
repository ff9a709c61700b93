"""The mount survives its daemon. Under paxfs-holder, the next daemon continues to serve open files, and each
call takes effect exactly once."""
import contextlib, os, re, signal, subprocess, sys, tempfile, time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from busy_programs import Programs
from harness import BIN, PATIENCE, PAXFS, check, check_in_time, holder_of, note, now, run, skip, test, wait_until
from kernels import kernel
from outages import holder_stopped

TIMED = True # these tests run alone
PAUSE_MAX_S = {"crash": 2.0, "restart": 1.0}
# A fake daemon. The first instance passes a mount to paxfs-holder and crashes. The second exits normally,
# without giving the mount back.
CRASHES_THEN_STOPS = """
import os, signal, socket
print(os.environ["PAXFS_HELD"], os.pread(6, 9, 0).decode(), flush=True)
if os.environ["PAXFS_HELD"] == "none":
    os.pwrite(6, b"ahead", 0)
    socket.send_fds(socket.socket(fileno=3), [b"kstate\\0dir\\0ro\\0"], [0])
    os.kill(os.getpid(), signal.SIGKILL)
"""


@test()
def programs_are_unaffected_by_a_daemon_crash_or_restart(c):
    require_resend()
    k = c.leader()
    programs = Programs(c, k, k % 3 + 1)
    for what in "crash", "restart":
        wait_until(lambda: len(programs.counted) == 2, 10, "all workloads are running")
        programs.longest, pid = 0.0, c.pid(k)
        if what == "crash":
            os.kill(pid, signal.SIGKILL)
        else:
            run(PAXFS, "restart", "--state", c.state(k))
        wait_until(lambda: "event=swept" in c.log(k).rpartition("daemon_ended")[2], 10,
                   "the next daemon has swept the inherited state")
        unlinked_reads = programs.unlinked_reads # a file that the sweep wrongly released would now be gone
        wait_until(lambda: programs.unlinked_reads > unlinked_reads + 20 or programs.found, 10,
                   "the workloads continue")
        check(c.pid(k) != pid, "the daemon was not replaced")
        note("%s: %.2f s" % (what, programs.longest))
        check(programs.longest < PAUSE_MAX_S[what], "a call took %.1f s" % programs.longest)
    programs.end()
    wait_until(lambda: c.status(k)["space"]["orphans"] == 0, 10, "the unlinked files are deleted")
    check("no locks are held" in run(PAXFS, "locks", "--state", c.state(k)).output, "locks are left")


@test(alone=False)
def no_stale_page_survives_a_crash_directly_after_the_mtime_is_restored(c):
    """The invalidation is delayed, so the next daemon must send it."""
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")
    k, leader = c.follower(), c.leader()
    with open(c.mnt(leader, "f"), "wb", 0) as f, open(c.mnt(k, "f"), "rb", 0) as held:
        for turn in range(3):
            os.pwrite(f.fileno(), b"%d" % turn, 0)
            os.utime(f.fileno(), (5, 5))
            if turn > 0:
                pid, end = c.pid(k), now() + 0.13
                while now() < end: # so that the follower's log records the mtime change as decided
                    os.utime(c.mnt(leader))
                os.kill(pid, signal.SIGKILL)
                wait_until(lambda: c.log(k).count("event=swept") == turn, 10, "the next daemon")
            wait_until(lambda: os.pread(held.fileno(), 1, 0) == b"%d" % turn, 1, "the new byte")
            time.sleep(0.4) # until no invalidation is pending
            os.pread(held.fileno(), 1, 0)


def require_resend():
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")


@contextlib.contextmanager
def between_daemons(c, k):
    """Kills the daemon, and delays the next one. Yields the pid of the holder."""
    require_resend()
    pid = c.pid(k)
    holder = holder_of(pid)
    with holder_stopped(c, k):
        wait_until(lambda: "(stopped)" in Path("/proc/%d/status" % holder).read_text(), 5, "the holder is suspended")
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: has_ended(pid), 5, "the daemon has exited")
        yield holder


def has_ended(pid):
    try:
        return Path("/proc/%d/cmdline" % pid).read_bytes() == b""
    except (FileNotFoundError, ProcessLookupError):
        return True


@test(alone=False)
def a_stop_between_two_daemons_stops_the_next_one_and_loses_nothing(c):
    k = c.follower()
    for name, stop in ("dev", lambda: c.stop(k)), ("stop", lambda: run(PAXFS, "stop", "--state", c.state(k))):
        os.mkdir(c.mnt(k, name))
        for i in range(50):
            Path(c.mnt(k, name, str(i))).write_text(name)
        with ThreadPoolExecutor() as pool, between_daemons(c, k) as holder:
            stopping = pool.submit(stop)
            wait([stopping], timeout=1)
        stopping.result()
        wait_until(lambda: has_ended(holder), 5, "the holder has exited")
        check(not c.pid(k), "a daemon runs after the stop")
        check(" %s " % c.mnt(k) not in Path("/proc/self/mounts").read_text(), "the mount remains")
        contents = [path.read_text() for path in Path(c.mnt(k % 3 + 1, name)).iterdir()]
        check(contents == [name] * 50, "the other host has %s" % contents)
        c.start(k)


@test(alone=False)
def dev_stop_also_stops_the_successor_of_a_daemon_that_missed_its_signal(c):
    require_resend()
    k = c.follower()
    pid = c.pid(k)
    holder = holder_of(pid)
    status = Path("/proc/%d/status" % pid)
    os.kill(pid, signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        wait_until(lambda: "(stopped)" in status.read_text(), 5, "the daemon is suspended")
        stopping = pool.submit(c.stop, k)
        wait_until(lambda: int(re.search(r"ShdPnd:\s(\w+)", status.read_text())[1], 16) >> signal.SIGTERM - 1 & 1, 5,
                   "SIGTERM is pending")
        os.kill(pid, signal.SIGKILL)
    stopping.result()
    check(has_ended(holder) and not c.pid(k), "the host runs after the stop")


@test(alone=False)
def dev_kill_between_two_daemons_kills_the_next_one(c):
    k = c.follower()
    with ThreadPoolExecutor() as pool, between_daemons(c, k) as holder:
        killing = pool.submit(c.dev, "kill", "n%d" % k)
        wait([killing], timeout=1)
    killing.result()
    wait_until(lambda: has_ended(holder) and not c.pid(k), 5, "the holder and the daemon have exited")


@test(alone=False)
def commands_name_a_holder_that_hangs_between_two_daemons(c):
    k = c.follower()
    with ThreadPoolExecutor() as pool, between_daemons(c, k) as holder:
        for command in (pool.submit(run, PAXFS, "stop", "--state", c.state(k), expect=1),
                        pool.submit(run, PAXFS, "status", "--state", c.state(k), expect=3),
                        pool.submit(run, PAXFS, "mount", c.state(k), c.mnt(k), expect=32),
                        pool.submit(c.stop, k, expect=1),
                        pool.submit(c.dev, "down", expect=1, timeout=60)):
            output = command.result().output
            check("paxfs-holder (pid %d)" % holder in output and "is not running" not in output, output)
        output = run(PAXFS, "umount", "-l", c.mnt(k)).output
        check("cannot sync" in output, "paxfs umount printed: " + output)
        c.dev("kill", "n%d" % k, timeout=60)
        check(has_ended(holder), "the holder has survived")
    c.up()


@test(alone=False)
def mount_replaces_a_mount_whose_holder_dies_between_two_daemons(c):
    k = c.follower()
    with ThreadPoolExecutor() as pool, between_daemons(c, k) as holder:
        mounting = pool.submit(run, PAXFS, "mount", c.state(k), c.mnt(k))
        wait([mounting], timeout=5) # its probe has ended, and it waits for the next daemon
        os.kill(holder, signal.SIGKILL)
    mounting.result()
    Path(c.mnt(k, "f")).write_text("the mount works")


@test(alone=False)
def a_start_between_two_daemons_waits_for_the_next_one(c):
    k = c.follower()
    with ThreadPoolExecutor() as pool, between_daemons(c, k) as holder:
        starting = pool.submit(run, PAXFS, "start", "--state", c.state(k))
        wait([starting], timeout=2)
    starting.result()
    check(holder_of(c.pid(k)) == holder, "a second holder has started the daemon")
    Path(c.mnt(k, "f")).write_text("the mount works")


@test(alone=False)
def mount_and_umount_do_not_abort_a_mount_between_two_daemons(c):
    k = c.follower()
    commands = {"already mounted": ("mount", c.state(k), c.mnt(k)), "in use": ("umount", c.mnt(k))}
    # If this process had the file open, each of its children would wait in close() for the next daemon.
    with subprocess.Popen(["dd", "status=none", "bs=1", "of=" + c.mnt(k, "f")], stdin=subprocess.PIPE,
                          bufsize=0) as writer:
        def append():
            size = len(copy.read_bytes())
            writer.stdin.write(b"x")
            wait_until(lambda: len(copy.read_bytes()) == size + 1, 10, "the open file accepts a write")
        copy = Path(c.mnt(k % 3 + 1, "f"))
        wait_until(copy.exists, 5, "the file is created")
        append()
        for expected, command in commands.items():
            with ThreadPoolExecutor() as pool, between_daemons(c, k):
                running = pool.submit(run, PAXFS, *command, expect=None)
                wait([running], timeout=10) # longer than the command syncs and probes the mount
            output = running.result().output
            check(expected in output, "paxfs %s printed: %s" % (command[0], output))
            append()


@contextlib.contextmanager
def own_holder(c, *arguments, wrapper=()):
    """Runs the sole host under a holder whose daemon has these arguments, as a custom service does. Yields its pid."""
    c.stop(1)
    with open(c.log_path(1), "a") as log:
        process = subprocess.Popen([*wrapper, os.path.join(BIN, "paxfs-holder"), os.path.join(BIN, "paxfsd"),
                                    "--foreground", *arguments],
                                   stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
    try:
        wait_until(lambda: run(PAXFS, "status", "--state", c.state(1), expect=None).code < 2, 20, "the daemon works")
        run(PAXFS, "mount", c.state(1), c.mnt(1))
        yield process.pid
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@contextlib.contextmanager
def without_daemon(holder):
    """Like between_daemons(), for a daemon that has no PID file."""
    require_resend()
    pid = child_of(holder)
    os.kill(holder, signal.SIGSTOP)
    try:
        wait_until(lambda: "(stopped)" in Path("/proc/%d/status" % holder).read_text(), 5, "the holder is suspended")
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: has_ended(pid), 5, "the daemon has exited")
        yield
    finally:
        os.kill(holder, signal.SIGCONT)


def child_of(pid):
    return int(run("pgrep", "-P", pid).output)


def link_to_state(c):
    os.symlink(c.state(1), c.dir + "/link")
    return c.dir + "/link"


def await_holder_in_status(c, label, *wrapper):
    status = *wrapper, PAXFS, "status", "--state", c.state(1)
    wait_until(lambda: label + " is starting" in run(*status, expect=None).output, 5, "the status names " + label)


def start_waiting(pool, *arguments):
    """Returns the future of a command that keeps polling the holder's lock."""
    with tempfile.NamedTemporaryFile() as trace:
        command = pool.submit(run, "strace", "-o", trace.name, "-etrace=fcntl", "-EASAN_OPTIONS=detect_leaks=0",
                              PAXFS, *arguments)
        wait_until(lambda: command.done() or Path(trace.name).read_text().count("F_GETLK") >= 5, 30, "it waits")
    check(not command.done(), "paxfs %s has not waited" % arguments[0])
    return command


@test(nodes=1, alone=False)
def commands_find_a_holder_behind_a_link(c):
    link, path = link_to_state(c), Path(c.mnt(1, "f"))
    with own_holder(c, "--state", link) as holder:
        # If this process had the file open, each of its children would wait in close() for the next daemon.
        with subprocess.Popen(["dd", "status=none", "of=%s" % path], stdin=subprocess.PIPE) as writer:
            wait_until(path.exists, 5, "the file is created")
            with ThreadPoolExecutor() as pool, without_daemon(holder):
                commands = [start_waiting(pool, "mount", link, c.mnt(1)), start_waiting(pool, "start", "--state", link)]
            for command in commands:
                command.result()
            writer.communicate(b"data")
        check(writer.returncode == 0 and path.read_text() == "data", "the mount was aborted")
        with ThreadPoolExecutor() as pool, without_daemon(holder):
            stopping = start_waiting(pool, "stop", "--state", link)
        stopping.result()
        wait_until(lambda: has_ended(holder), 5, "the holder has exited")


@test(nodes=1, alone=False)
def a_holder_is_found_across_namespaces_and_bind_mounts_and_excludes_others(c):
    os.mkdir(c.dir + "/bound")
    script = 'mount --bind "$0" "$1" && shift && exec "$@"'
    wrapper = "unshare", "--mount", "sh", "-c", script, c.state(1), c.dir + "/bound"
    daemon = os.path.join(BIN, "paxfsd")
    with own_holder(c, "-fs", c.dir + "/bound", wrapper=wrapper) as holder:
        files = run("ls", "-l", "/proc/%d/fd" % child_of(holder)).output
        check("holder.lock" not in files, "the daemon has inherited the lock file")
        Path(c.mnt(1, "f")).write_text("data")
        with without_daemon(holder):
            await_holder_in_status(c, "paxfs-holder (pid %d)" % holder)
            await_holder_in_status(c, "paxfs-holder (in another PID namespace)", "unshare", "-pf", "--mount-proc")
            output = run(os.path.join(BIN, "paxfs-holder"), daemon, "-f", "--state=" + c.state(1), expect=1).output
            check("another paxfs-holder (pid %d) is running" % holder in output, output)
            output = run(daemon, "-f", "--state", c.state(1), expect=1).output
            check("another paxfsd is running" in output, output)
            for command in ("fsck", c.state(1)), ("recover", "--state", c.state(1)):
                result = run(PAXFS, *command, expect=None)
                check(result.code and "stop it first: paxfs stop" in result.output, result.output)
        check(Path(c.mnt(1, "f")).read_text() == "data", "the file has changed")


@test(nodes=1, alone=False)
def concurrent_starts_succeed_with_one_holder_which_ends_with_the_stop(c):
    for _ in range(3):
        run(PAXFS, "stop", "--state", c.state(1))
        run(os.path.join(BIN, "paxfs-holder"), "true", "--state", c.state(1))
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda _: run(PAXFS, "start", "--state", c.state(1)), range(4)))


@test(nodes=1, up=False, alone=False)
def a_holder_runs_on_a_full_read_only_or_frozen_disk_and_changes_no_other_directory(c):
    def hold(state):
        return run(os.path.join(BIN, "paxfs-holder"), "sh", "-c", "echo started", "sh", "--state", state).output
    c.give_disk(1, 16 << 20)
    check(hold(c.state(1)) == "started\n" and "holder.lock" not in os.listdir(c.state(1)), "the directory has changed")
    Path(c.state(1, "config")).touch()
    check(hold(c.state(1)) == "started\n" and "holder.lock" in os.listdir(c.state(1)), "the lock file is missing")
    c.freeze_disk(1)
    check(hold(c.state(1)) == "started\n", "the holder has not locked a frozen disk")
    c.thaw_disk(1)
    for options in "nr_inodes=2", "ro":
        script = 'mount -t tmpfs none "$0" && touch "$0/config" && mount -o remount,%s "$0" && exec "$@" --state "$0"'
        output = run("unshare", "--mount", "sh", "-c", script % options, c.state(1), os.path.join(BIN, "paxfs-holder"),
                     "sh", "-c", "echo started", "sh").output
        check("cannot_lock" in output and "started" in output, output)


@test(nodes=1, up=False, alone=False)
def a_holder_that_could_not_lock_tries_again_for_its_next_daemon(c):
    state = c.dir + "/blocked"
    os.makedirs(state + "/holder.lock")
    Path(state, "config").touch()
    script = 'rmdir "$2/holder.lock" 2>/dev/null && exit 111; ls -l /proc/$PPID/fd'
    output = run(os.path.join(BIN, "paxfs-holder"), "sh", "-c", script, "sh", "--state", state).output
    check("cannot_lock" in output and "holder.lock" in output, output)


@test(nodes=1, alone=False)
def a_holder_without_the_lock_keeps_the_mount_and_is_reported(c):
    with open(c.mnt(1, "f"), "wb", 0) as kept:
        run(PAXFS, "restart", "--state", c.state(1))
        check("event=holder_without_lock" not in c.log(1), "a holder with the lock is reported")
        os.unlink(c.state(1, "holder.lock"))
        run(PAXFS, "restart", "--state", c.state(1))
        check("event=holder_without_lock" in c.log(1), "the holder is not reported")
        kept.write(b"data")


@test(up=False, alone=False)
def the_holder_passes_its_state_to_the_next_daemon_and_exits_after_a_normal_stop(c):
    printed = run(os.path.join(BIN, "paxfs-holder"), sys.executable, "-c", CRASHES_THEN_STOPS).output
    check([line for line in printed.splitlines() if "holder:" not in line] == ["none ", "mount ahead"], printed)


def bytes_read(pid):
    """By the FUSE workers and the loop, which have no thread name of their own."""
    total = 0
    for thread in Path("/proc/%d/task" % pid).iterdir():
        with contextlib.suppress(OSError): # the thread has ended
            if (thread / "comm").read_text() == "paxfsd\n":
                total += int((thread / "io").read_text().split()[1]) # rchar
    return total


@test(alone=False, nodes=1, up=False)
def a_write_being_read_by_a_killed_daemon_is_resent_to_the_next_daemon(c):
    """The daemon is killed as soon as it has read one write, while its other workers read theirs. Its
    stalled log keeps every write from returning before the kill."""
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")
    c.allow_disk_stalls().up()
    size, paths = 1 << 20, [c.mnt(1, "large%d" % i) for i in range(8)]
    fds = [os.open(path, os.O_CREAT | os.O_WRONLY | os.O_SYNC) for path in paths]
    with ThreadPoolExecutor(len(fds)) as pool:
        for turn in 1, 2, 3: # after four deaths in such quick succession, the holder gives up the mount
            pid, data = c.pid(1), bytes([turn]) * size
            c.stall_disk(1)
            try:
                before, deadline = bytes_read(pid), now() + 10 * PATIENCE
                writes = [pool.submit(os.pwrite, fd, data, 0) for fd in fds]
                while bytes_read(pid) < before + size: # wait_until() would sleep past the other reads
                    check_in_time(now() < deadline, "the daemon read no write")
                os.kill(pid, signal.SIGKILL)
                check(not any(w.done() and not w.exception() for w in writes), "a write returned before the kill")
            finally:
                c.release_disk(1)
            check([w.result() for w in writes] == [size] * len(fds), "a short write")
            wait_until(lambda: c.log(1).count("event=swept") == turn, 10, "the takeover is complete")
            check(re.findall(r"event=resumed repeats=(\d+)", c.log(1))[-1] != "0", "no request was resent")
            for path in paths:
                with open(path, "rb") as f:
                    check(f.read() == data, "%s lacks the write" % path)
