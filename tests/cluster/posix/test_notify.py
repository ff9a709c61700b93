"""`paxfs notify`: node 1 raises inotify events for the changes of node 2.

PAXFS_NOTIFY_KILLS sets the number of kills in the test that kills the daemon and the replayer."""
import contextlib, ctypes, errno, glob, itertools, os, random, re, select, shutil, signal, subprocess, time

import releases
from clocks import set_clock, start_with_clock
from files import errno_of, libc, read, write
from harness import PAXFS, check, check_in_time, detach, note, now, run, skip, test, wait_until
from inotify import (ATTRIB, CREATE, DELETE_SELF, ISDIR, MODIFY, MOVED_FROM, MOVED_TO, Watch, await_active, drain,
                     notify, paused_replayer, repeating, state_of, watched_dir)
from kernels import need_resend
from transfers import HOT_MIB, outrun_logs, prepare, sizes, write as write_mib

KILLS = int(os.environ.get("PAXFS_NOTIFY_KILLS", 12))
RESERVED_MTIME_NS, RESERVED_MODE = 0x7061786673 * 10**9 + 706178667, 0o1052
RESERVED_FLAGS = 1 | 4 # RENAME_NOREPLACE and RENAME_WHITEOUT


@test(shared=True)
def a_directory_watch_receives_the_documented_events_for_files_of_any_owner(c):
    here, there = watched_dir(c, "events")
    os.chown(here, 1234, 1234)
    os.chmod(here, 0o500)
    with Watch(here) as watch:
        write(there + "/a\nb", b"1")
        watch.expect((CREATE, "a\nb"), (MODIFY, "a\nb"), (ATTRIB, "a\nb"))
        os.mkdir(there + "/d")
        os.symlink("/nonexistent", there + "/" + "l" * 255)
        check(set(drain(c, watch)) >= {(CREATE | ISDIR, "d"), (CREATE, "l" * 255)}, "no event for a new name")
        os.chown(there + "/a\nb", 1234, 1234)
        os.chmod(there + "/a\nb", 0)
        os.chmod(there + "/d", 0o700)
        os.lchown(there + "/" + "l" * 255, 1, 1)
        seen = set(drain(c, watch))
        check(seen == {(ATTRIB, "a\nb"), (ATTRIB | ISDIR, "d"), (ATTRIB, "l" * 255)}, str(seen))
        os.truncate(there + "/a\nb", 0)
        seen = set(drain(c, watch))
        check(seen == {(MODIFY, "a\nb"), (ATTRIB, "a\nb")}, str(seen))
        write(there + "/d/new", b"2")
        os.rename(there + "/d/new", there + "/a\nb")
        watch.expect((CREATE, "a\nb"), (MOVED_TO, "a\nb"), (MODIFY, "a\nb"))
        drain(c, watch)
        os.unlink(there + "/a\nb")
        seen = set(drain(c, watch))
        check(seen == {(MOVED_FROM, "a\nb"), (ATTRIB | ISDIR, "")}, str(seen))
        os.mkdir(here + "/own")
        seen = drain(c, watch)
        check(seen == [(CREATE | ISDIR, "own")], "a local change was replayed: %s" % seen)


@test(shared=True)
def a_file_watch_receives_events_while_the_file_is_open_and_through_a_hard_link(c):
    here, there = watched_dir(c, "file")
    write(there + "/f", b"0")
    os.link(there + "/f", there + "/g")
    with Watch(here + "/f") as watch, open(here + "/f", "rb", buffering=0) as file:
        check(file.read() == b"0", "wrong content")
        for data in b"1", b"22":
            drain(c, watch)
            write(there + "/g", data, os.O_APPEND)
            watch.expect((MODIFY, ""), (ATTRIB, ""))
            check(file.read() == data, "the appended data is missing")
        drain(c, watch)
        write(there + "/g", b"x", os.O_TRUNC)
        watch.expect((MODIFY, ""))
        check(os.pread(file.fileno(), 9, 0) == b"x", "the old data was read")
        file.close()
        os.unlink(there + "/g")
        write(there + "/new", b"y")
        os.rename(there + "/new", there + "/f")
        watch.expect((DELETE_SELF, ""))


@test(shared=True)
def events_arrive_after_the_dentries_are_evicted_and_the_directory_is_moved(c):
    here, there = watched_dir(c, "evicted")
    os.makedirs(there + "/a/b")
    write(there + "/f", b"0")
    with Watch(here + "/a/b") as directory, Watch(here + "/f") as file:
        drain(c, directory, file)
        run("mount", "-i", "-o", "remount", c.mnt(1)) # evicts the unused dentries of this mount alone
        write(there + "/f", b"1")
        file.expect((MODIFY, ""))
        os.rename(there + "/a/b", there + "/moved")
        write(there + "/moved/new", b"1")
        directory.expect((CREATE, "new"), (MODIFY, "new"))
        drain(c, directory, file)
        run("mount", "-i", "-o", "remount", c.mnt(1))
        os.unlink(there + "/f")
        file.expect((DELETE_SELF, ""))


@test(shared=True)
def inotifywait_reports_an_edit(c):
    if not shutil.which("inotifywait"):
        skip("needs inotify-tools")
    here, there = watched_dir(c, "inotifywait")
    write(here + "/site", b"0")
    with subprocess.Popen(["inotifywait", "-m", "-e", "modify", "--format", "%e %f", here], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as child:
        try:
            check(any("established" in line for line in child.stdout), "inotifywait has failed")
            began = now()
            write(there + "/site", b"1")
            check(child.stdout.readline() == "MODIFY site\n", "a different event")
            note("%.0f ms" % ((now() - began) * 1000))
        finally:
            child.kill()


@test(shared=True)
def a_late_replay_keeps_mounts_and_working_directories_and_delays_no_call(c):
    here, there = watched_dir(c, "late")
    with Watch(here) as watch, contextlib.ExitStack() as cleanup:
        with paused_replayer(c):
            os.chmod(there, 0o755) # occupies the replay thread
            for name in "mounted", "open", "listed":
                os.mkdir(there + "/" + name)
            write(there + "/file", b"1")
            for name, source in ("mounted", c.node(2)), ("file", c.log_path(2)):
                run("mount", "--bind", source, here + "/" + name)
                cleanup.callback(detach, here + "/" + name)
            fd = os.open(here + "/open", os.O_RDONLY)
            cleanup.callback(os.close, fd)
            os.stat(here + "/listed")
            write(here + "/own", b"1")
        seen = watch.expect((CREATE | ISDIR, "listed")) + drain(c, watch)
        check(os.path.exists(here + "/mounted/state") and read(here + "/file") != b"1", "a mount was detached")
        check(os.readlink("/proc/self/fd/%d" % fd) == here + "/open", "an open directory appears deleted")
        check((MODIFY, "file") in seen and (ATTRIB | ISDIR, "") in seen, str(seen))


@test(shared=True)
def replays_recall_no_claim(c):
    here, there = watched_dir(c, "claimed")
    c.await_ahead(2)
    with Watch(here) as watch:
        c.claim(2, "claimed")
        before = c.status(1)["ahead"]["recalls"]
        for i in range(50):
            write(there + "/%d" % i, b"1")
        watch.expect(*[(mask, str(i)) for mask in (CREATE, MODIFY) for i in range(50)])
        check(c.status(1)["ahead"]["recalls"] == before, "a claim was recalled")


@test(shared=True)
def other_processes_see_only_true_names_and_data_during_replays(c):
    here, there = watched_dir(c, "truth")
    made, rounds = [], [0]
    write(there + "/log", b"")

    def change(i):
        write(there + "/%d" % i, b"x" * (i + 1))
        write(there + "/log", b"y", os.O_APPEND)
        made.append(os.stat(there + "/%d" % i).st_ino)

    def verify(_):
        count = len(made)
        for i in range(max(count - 3, 0), count):
            st = os.stat(here + "/%d" % i)
            check((st.st_ino, st.st_size, st.st_mode) == (made[i], i + 1, 0o100644), str(st))
        data = os.pread(log.fileno(), 1 << 20, 0)
        check(len(data) >= count and not data.strip(b"y"), "after %d appends: %r" % (count, data))
        rounds[0] += 1
        time.sleep(random.random() / 200)
    with Watch(here) as watch, open(here + "/log", "rb") as log:
        with repeating(change, verify, verify):
            wait_until(lambda: watch.poll() and len(made) > 300 and rounds[0] > 300, 30, "300 changes")
        seen = drain(c, watch)
    check(all((MODIFY, str(i)) in seen for i in range(len(made))), "an IN_MODIFY is missing")
    note("IN_CREATE for %d of %d" % (sum(mask == CREATE for mask, _ in seen), len(made)))


@test(shared=True)
def a_call_with_a_reserved_argument_is_never_executed(c):
    """Node 2 has no replayer, like a daemon that receives a late call of its predecessor's."""
    for directory in watched_dir(c, "reserved"):
        before = os.stat(directory)
        times = (ctypes.c_long * 4)(0, (1 << 30) - 2, *divmod(RESERVED_MTIME_NS, 10**9))
        check(libc.utimensat(-100, os.fsencode(directory), times, 0) < 0, "utimensat has succeeded")
        mask = os.umask(0o777)
        errors = [errno_of(os.mkdir, directory + "/d", RESERVED_MODE),
                  errno_of(os.mknod, directory + "/f", 0o100000 | RESERVED_MODE),
                  errno_of(os.removexattr, directory, "system.paxfs.replay")]
        os.umask(mask)
        check(errors == [errno.EINVAL, errno.EINVAL, errno.EOPNOTSUPP], str(errors))
        check(os.listdir(directory) == [] and os.stat(directory).st_ctime_ns == before.st_ctime_ns, "a change")


def rename_with_reserved_flags(directory):
    """Returns the errno, and the names that exist afterwards."""
    write(directory + "/old", b"")
    old, new = os.fsencode(directory + "/old"), os.fsencode(directory + "/new")
    error = ctypes.get_errno() if libc.renameat2(-100, old, -100, new, RESERVED_FLAGS) < 0 else 0
    return error, sorted(os.listdir(directory))


@test(unfinished=True)
def a_rename_with_the_reserved_flags_is_never_executed(c):
    for directory in watched_dir(c, "reserved"):
        result = rename_with_reserved_flags(directory)
        check(result == (errno.EINVAL, ["old"]), str(result))


@test(nodes=1, up=False)
def a_daemon_that_cannot_pair_renames_reserves_no_flags(c):
    releases.stay_at_finished_level()
    os.mkdir(directory := c.up().mnt(1, "layer"))
    result = rename_with_reserved_flags(directory)
    check(result == (0, ["new", "old"]), str(result))


@test()
def the_setting_is_off_by_default_and_follows_the_mount(c):
    state = notify(c)
    check(not state["on"] and state["why_not"] == "off" and state["pid"] == 0, str(state))
    run(PAXFS, "notify", "maybe", "--state", c.state(1), expect=1)
    check(run(PAXFS, "notify", "on", "--state", c.state(1)).output.startswith("on: "), "not active")

    with repeating(lambda i: os.utime(c.mnt(2))):
        for _ in range(3):
            before = notify(c)["replayed"]
            wait_until(lambda: notify(c)["replayed"] > before, 10, "events are replayed")
            c.mount_with(1, "rw") # umount(8) must succeed at its first attempt
        with paused_replayer(c):
            c.mount_with(1, "ro")
    wait_until(lambda: notify(c, expect=None)["why_not"] == "read_only", 10, "the read-only mount is reported")
    check("read-only" in run(PAXFS, "notify", "--state", c.state(1), expect=1).output, "no explanation")
    c.stop(1)
    c.start(1)
    pid = await_active(c)

    check(not notify(c, "off")["on"] and not os.path.exists("/proc/%d" % pid), "the replayer is still running")
    with Watch(c.mnt(1)) as watch:
        os.mkdir(c.mnt(2, "unreported"))
        os.listdir(c.mnt(1))
        notify(c, "on")
        check((CREATE | ISDIR, "unreported") not in drain(c, watch), "an event from the time of the setting off")


@test(up=False)
def a_state_transfer_raises_attrib_on_everything_that_is_watched(c):
    prepare(c)
    here, there = watched_dir(c, "missed")
    write(here + "/f", b"0")
    with Watch(here) as directory, Watch(here + "/f") as file:
        drain(c, directory, file)
        c.signal(1, signal.SIGSTOP)
        try:
            for _ in range(7): # more than can be on its way to the stopped node
                write_mib(c.mnt(2, "hot"), HOT_MIB)
            outrun_logs(c, 1, 2)
        finally:
            c.signal(1, signal.SIGCONT)
        wait_until(lambda: sizes(c.log(1), "snapshot_installed"), 60, "the state transfer")
        directory.expect((ATTRIB | ISDIR, ""))
        file.expect((ATTRIB, ""))
        write(there + "/g", b"1")
        directory.expect((CREATE, "g"))


def wakeups(c):
    """Of the replay thread."""
    status, = [text for path in glob.glob("/proc/%d/task/*/status" % c.pid(1))
               if (text := read_if_present(path)).startswith("Name:\treplay\n")]
    return int(re.search(r"^voluntary_ctxt_switches:\s(\d+)", status, re.M)[1])


def read_if_present(path):
    with contextlib.suppress(OSError):
        return read(path).decode()
    return ""


@test()
def the_replay_thread_sleeps_until_a_slot_is_applied(c):
    def has_slept_for_a_second():
        before = wakeups(c)
        time.sleep(1)
        return wakeups(c) == before
    here, there = watched_dir(c, "idle")
    with Watch(here) as watch:
        for name in "a", "b":
            wait_until(has_slept_for_a_second, 20, "the replay thread is idle")
            os.mkfifo(there + "/" + name)
            watch.expect((CREATE, name))
    wait_until(has_slept_for_a_second, 20, "the replay thread is idle")
    check(notify(c, "off")["pid"] == 0, "the replayer is still running")
    notify(c, "on")
    wait_until(has_slept_for_a_second, 20, "the replay thread is idle")
    c.stop(1)
    check("frontend_threads_left" not in c.log(1), "the stop has not woken the replay thread")


@test()
def the_status_reports_events_that_have_waited_for_a_minute(c):
    minutes = itertools.count(1)
    def reasons():
        return [r for r in c.status(1)["reasons"] if r["code"] == "notify_waits"]
    def after_a_minute():
        set_clock(c, 1, 0, -60 * next(minutes))
        reason, = wait_until(reasons, 20, "the status reports the events")
        wait_until(lambda: run(PAXFS, "status", "--state", c.state(1), expect=None).code == 0, 30, "the host is fine")
        return reason["text"], reason["what_to_do"]
    c.stop(1)
    start_with_clock(c, 1)
    here, there = watched_dir(c, "late")
    with Watch(here) as watch:
        drain(c, watch)
        with paused_replayer(c):
            os.utime(there)
            wait_until(lambda: notify(c)["queued"], 30, "the replay thread is occupied")
            check(not reasons(), "a new event is reported")
            text, _ = after_a_minute()
            check("inode %d " % os.stat(there).st_ino in text and "suspended" in text, text)
            os.mkdir(there + "/secret")
            used = os.open(here + "/secret", os.O_DIRECTORY)
        try:
            wait_until(lambda: notify(c)["in_use"] and not notify(c)["queued"], 30, "the name is in use")
            text, remedy = after_a_minute()
            check("uses its new name" in text and "secret" not in text + remedy, text)
            found = run("sh", "-c", remedy.partition("run: ")[2]).output
            check(found == here + "/secret\n", "the advised command has printed: " + found)
        finally:
            os.close(used)
        set_clock(c, 1, 0, -60 * next(minutes)) # skips the pause before the next attempt
        watch.expect((CREATE | ISDIR, "secret"))
    wait_until(lambda: not reasons(), 20, "the report has ended")
    run("mount", "-i", "-o", "remount,bind,ro", c.mnt(1))
    wait_until(lambda: 'why="read_only"' in c.log(1), 20, "no events are raised")
    text, remedy = after_a_minute()
    check("no inotify events have been raised" in text and "paxfs notify" in remedy, text)
    check(remedy.count("--state " + c.state(1)) == 2, remedy)
    notify(c, "off")
    check(not reasons(), "the report remains")


@test(limit=120 + 3 * KILLS)
def killing_the_daemon_or_the_replayer_during_replays_changes_nothing_and_loses_no_event(c):
    need_resend()
    here, there = watched_dir(c, "killed")
    if c.leader() == 1:
        run(PAXFS, "leader", "transfer", "--state", c.state(1))
    with Watch(here) as watch:
        for kill in range(KILLS):
            names = ["%d.%d" % (kill, i) for i in range(40)]
            with paused_replayer(c) as replayer:
                for i, name in enumerate(names):
                    os.mkdir(there + "/" + name) if i % 2 else write(there + "/" + name, b"1")
                before = state_of(there, names)
            check_in_time(select.select([watch.fd], [], [], 60)[0], "the replays do not begin")
            time.sleep(random.random() / 500)
            os.kill(c.pid(1) if kill % 2 else replayer, signal.SIGKILL)
            await_active(c, other_than=replayer)
            watch.expect(*[(CREATE | ISDIR if i % 2 else MODIFY, name) for i, name in enumerate(names)])
            wait_until(lambda: notify(c)["queued"] == 0, 30, "the queue is empty")
            check(state_of(there, names) == before, "kill %d has changed a file" % kill)
            watch.poll().clear()
