"""Watched folders: IN_CLOSE_WRITE for the files that another host has written."""
import contextlib, errno, fcntl, io, mmap, os, random, shutil, signal, subprocess, wave

import light_member, outages, releases, streams, transfers, watchers
from files import errno_of, libc, read, write
from harness import PAXFS, check, run, test, wait_until
from inotify import CLOSE_WRITE, MODIFY, MOVED_TO, Watch, await_active, notify, paused_replayer, state_of, watched_dir
from kernels import need_resend
from light_member import LIGHT


def prolong_sessions(c):
    outages.paxfs(c, 1, "config", "set", "lock-timeout", 600)


def up(c):
    if not c.running():
        prolong_sessions(c.up())
    return c


def settle(c, writer=2, watcher=1):
    """Waits until @watcher has raised every close that @writer could have reported."""
    for _ in range(2): # the closes of one command are raised in any order
        name = "barrier%d" % random.getrandbits(60)
        with Watch(c.mnt(watcher)) as root:
            write(c.mnt(writer, name), b"1")
            root.expect((CLOSE_WRITE, name))


def events_of(watch, name):
    return [mask for mask, each in watch.poll() if each == name and mask in (MODIFY, MOVED_TO, CLOSE_WRITE)]


def check_unfinished(c, watch, name, writer=2):
    settle(c, writer)
    check(CLOSE_WRITE not in events_of(watch, name), "%s is closed while it is being written" % name)


def check_finished(c, watch, *names, writer=2):
    """The rule of Paperless-ngx: no IN_MODIFY follows the last IN_CLOSE_WRITE or IN_MOVED_TO."""
    for name in names:
        wait_until(lambda: CLOSE_WRITE in events_of(watch, name), 30, name + " is closed")
    settle(c, writer)
    for name in names:
        check(events_of(watch, name)[-1] != MODIFY, "%s looks unfinished: %s" % (name, events_of(watch, name)))
    watch.events.clear()


def begin(path, data=b"half"):
    file = open(path, "ab", buffering=0)
    file.write(data)
    return file


def crash_daemon(c, k):
    pid = c.pid(k)
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: c.pid(k) not in (None, pid) and c.status(k), 30, "the next daemon runs")


@test(shared=True, up=False)
def copied_renamed_moved_and_empty_files_look_finished(c):
    here, there = watched_dir(up(c), "inbox")
    write(c.mnt(2, "page"), os.urandom(300000))
    shutil.copy(c.mnt(2, "page"), c.mnt(2, "moved"))
    settle(c)
    with Watch(here) as watch:
        run("sh", "-ec", "cp ../page copied; cp ../page .part; mv .part renamed; mv ../moved .; touch empty", cwd=there)
        check_finished(c, watch, "copied", "renamed", "moved", "empty")
        with Watch(here + "/copied") as file:
            with paused_replayer(c):
                os.close(os.open(there + "/copied", os.O_WRONLY | os.O_TRUNC))
                before = state_of(there, ["copied"])
            check_finished(c, file, "")
            check(state_of(there, ["copied"]) == before, "the replay has changed the file")
        watch.expect()
        os.chmod(there + "/moved", 0o600)
        os.truncate(there + "/moved", 1)
        read(there + "/moved")
        check_unfinished(c, watch, "moved")


@test(shared=True, up=False)
def a_file_is_closed_only_after_its_last_writer(c):
    here, there = watched_dir(up(c), "writers")
    with Watch(here) as watch:
        with open(there + "/part", "wb", buffering=0) as first:
            check_unfinished(c, watch, "part")
            first.write(b"half")
            os.close(os.dup(first.fileno()))
            write(there + "/part", b"second descriptor")
            write(c.mnt(3, "writers/part"), b"second host")
            settle(c, 3)
            check_unfinished(c, watch, "part")
            os.rename(there + "/part", there + "/scan")
            check_unfinished(c, watch, "scan")
        check_finished(c, watch, "scan")

        with open(there + "/scan", "r+b") as file, mmap.mmap(file.fileno(), 4) as mapping:
            file.close()
            mapping[:] = b"half"
            mapping.flush()
            check_unfinished(c, watch, "scan")
            mapping[:] = b"full"
        check_finished(c, watch, "scan")
        check(read(here + "/scan").startswith(b"full"), "the mapped data is missing")

        with open(os.open(there, os.O_TMPFILE | os.O_WRONLY), "wb") as file:
            check(libc.linkat(file.fileno(), b"", -100, os.fsencode(there + "/linked"), 0x1000) == 0, "no link")
            check_unfinished(c, watch, "linked")
        check_finished(c, watch, "linked")

        with begin(here + "/local"):
            os.rename(there + "/local", there + "/own")
            check_unfinished(c, watch, "own")


@test(shared=True, up=False)
def closes_under_write_behind_are_never_early_and_recall_no_claim(c):
    here, there = watched_dir(up(c), "claimed")
    c.await_ahead(2)
    names = [str(i) for i in range(600)] # more than one command has
    with Watch(here) as watch:
        c.claim(2, "claimed")
        before = c.status(1)["ahead"]["recalls"], c.changes_made(2)
        files = [begin(there + "/" + name) for name in names]
        settle(c)
        check(all(mask != CLOSE_WRITE for mask, _ in watch.poll()), "an open file is closed")
        for file in files:
            file.write(b"rest")
            file.close()
        check_finished(c, watch, *names)
        check(c.status(1)["ahead"]["recalls"] == before[0] and c.changes_made(2) > before[1], "no write-behind")


@test(up=False)
def a_buffered_file_is_closed_after_its_last_write(c):
    c.with_options("buffered")
    here, _ = watched_dir(up(c), "inbox")
    c.await_ahead(2)
    with Watch(here) as watch:
        stream = streams.Stream(c, 2, "inbox/file")
        c.claim(2, "inbox")
        wait_until(stream.is_buffered, 20, "n2 buffers the writes")
        check_unfinished(c, watch, "file")
        wait_until(stream.is_buffered, 20, "n2 buffers the writes")
        stream.close()
        check_finished(c, watch, "file")


@test(shared=True, up=False)
def a_close_waits_for_a_running_program_and_a_lease_also_across_a_restart(c):
    here, there = watched_dir(up(c), "busy")
    signal.signal(signal.SIGIO, signal.SIG_IGN)
    with Watch(here) as watch:
        with contextlib.ExitStack() as uses:
            with begin(there + "/cat", read(shutil.which("cat"))), begin(there + "/leased"), begin(there + "/read"):
                os.chmod(there + "/cat", 0o755)
                settle(c)
                uses.enter_context(subprocess.Popen([here + "/cat"], stdin=subprocess.PIPE))
                leased, _ = [uses.enter_context(open(here + name, "rb")) for name in ("/leased", "/read")]
                fcntl.fcntl(leased, fcntl.F_SETLEASE, fcntl.F_RDLCK)
            check_finished(c, watch, "read")
            wait_until(lambda: notify(c)["in_use"] == 2, 30, "two closes wait")
            wait_until(lambda: errno_of(read, c.state(1, "notify.waiting")) == 0 and
                       b"leased" in read(c.state(1, "notify.waiting")), 30, "the closes are saved")
            settle(c)
            outages.paxfs(c, 1, "restart")
            settle(c)
            check(fcntl.fcntl(leased, fcntl.F_GETLEASE) == fcntl.F_RDLCK, "the lease is broken")
        check_finished(c, watch, "cat", "leased")


@test(shared=True, up=False)
def a_replayed_close_makes_no_exec_fail(c):
    here, there = watched_dir(up(c), "programs")
    write(there + "/program", b"invalid", mode=0o755)
    with Watch(here) as watch:
        def is_closed():
            for _ in range(200):
                error = errno_of(os.execv, here + "/program", ["program"])
                check(error == errno.ENOEXEC, os.strerror(error))
            return CLOSE_WRITE in events_of(watch, "program")
        for _ in range(20):
            write(there + "/program", b"invalid")
            wait_until(is_closed, 30, "the program is closed")
            watch.events.clear()


@test(up=False)
def closes_take_no_slot_unless_a_host_wants_them_and_never_wait(c):
    def has_reports():
        """`paxfs trace` shows the latest slots. The read is reported by a timer, as a close would be."""
        first = c.status(2)["slot_decided"] + 1
        for i in range(5):
            write(c.mnt(2, str(i)), b"1")
            before = os.stat(c.mnt(2, str(i))).st_atime_ns
            read(c.mnt(2, str(i)))
            wait_until(lambda: os.stat(c.mnt(2, str(i))).st_atime_ns != before, 20, "the read is reported")
        slots = range(first, c.status(2)["slot_decided"] + 1)
        return any('"close"' in run(PAXFS, "trace", slot, "--json", "--state", c.state(2)).output for slot in slots)
    up(c)
    check(not has_reports(), "closes are logged by default")
    here, there = watched_dir(c, "inbox")
    check(has_reports(), "no close is logged")
    with Watch(here) as watch:
        with begin(there + "/scan"):
            settle(c)
            c.isolate(2)
        c.heal()
        check_finished(c, watch, "scan")
    notify(c, "off")
    wait_until(lambda: not has_reports(), 30, "closes are no longer logged")


@test(up=False)
def a_crashed_host_closes_its_files_when_its_session_ends(c):
    releases.stay_at_finished_level()
    here, there = watched_dir(up(c), "inbox")
    with Watch(here) as watch:
        for name, end_session in (("rebooted", lambda: c.start(2)),
                                  ("expired", lambda: outages.paxfs(c, 1, "config", "set", "lock-timeout", 3))):
            file = begin(there + "/" + name)
            settle(c)
            c.kill(2)
            errno_of(file.close)
            check_unfinished(c, watch, name, writer=3)
            end_session()
            check_finished(c, watch, name, writer=3)
    c.start(2)


@test(up=False)
def a_writer_that_returns_after_its_session_has_ended_closes_again_or_gets_an_error(c):
    releases.stay_at_finished_level()
    here, there = watched_dir(up(c), "inbox")
    with Watch(here) as watch, begin(there + "/kept") as kept, begin(there + "/taken") as taken:
        settle(c)
        with outages.cut(c, 2):
            outages.paxfs(c, 1, "config", "set", "lock-timeout", 3)
            check_finished(c, watch, "kept", "taken", writer=3)
            outages.paxfs(c, 1, "config", "set", "lock-timeout", 600)
            os.unlink(here + "/taken")
            settle(c, 3)
        kept.write(b"rest")
        check_unfinished(c, watch, "kept")
        kept.close()
        check_finished(c, watch, "kept")
        check(read(here + "/kept") == b"halfrest", "the data is incomplete")
        wait_until(lambda: errno_of(taken.write, b"rest") == errno.ESTALE, 20, "the consumed file is stale")


def expire(c, k):
    before = outages.expiries(c, k)
    outages.paxfs(c, 1, "config", "set", "lock-timeout", outages.LOCK_TIMEOUT_S)
    wait_until(lambda: outages.expiries(c, k) > before, outages.EXPIRY_S, "the session of n%d expires" % k)
    prolong_sessions(c)


@test(up=False, unfinished=True)
def a_crashed_host_closes_its_files_when_it_starts_or_is_removed(c):
    here, there = watched_dir(up(c), "inbox")
    with Watch(here) as watch:
        for name, end_mount in ("rebooted", lambda: c.start(2)), ("removed", lambda: c.member(1, "remove", "n2")):
            file = begin(there + "/" + name)
            settle(c)
            c.kill(2)
            errno_of(file.close)
            expire(c, 2)
            for verb in "fence", "unfence":
                outages.paxfs(c, 1, verb, "n2")
                check_unfinished(c, watch, name, writer=3)
            end_mount()
            check_finished(c, watch, name, writer=3)


@test(up=False, unfinished=True)
def an_outage_closes_no_file(c):
    here, there = watched_dir(up(c), "inbox")
    with Watch(here) as watch, begin(there + "/upload") as upload:
        settle(c)
        with outages.cut(c, 2):
            expire(c, 2)
            check_unfinished(c, watch, "upload", writer=3)
        upload.write(b"rest")
        check_unfinished(c, watch, "upload")
        upload.close()
        check_finished(c, watch, "upload")
        check(read(here + "/upload") == b"halfrest", "the data is incomplete")


@test(up=False, unfinished=True)
def a_host_that_is_stopped_closes_its_files(c):
    here, there = watched_dir(up(c), "inbox")
    with Watch(here) as watch:
        file = begin(there + "/open")
        settle(c)
        write(there + "/last", b"data")
        c.stop(2)
        errno_of(file.close)
        check_finished(c, watch, "open", "last", writer=3)
    c.start(2)


@test(up=False)
def a_state_transfer_raises_the_closes_that_it_has_skipped(c):
    transfers.prepare(c)
    prolong_sessions(c)
    here, there = watched_dir(c, "inbox")
    for name in "rewritten", "unchanged":
        write(there + "/" + name, b"1")
    settle(c)
    with Watch(here) as watch, begin(there + "/early") as early:
        settle(c)
        c.signal(1, signal.SIGSTOP)
        try:
            for _ in range(7): # more than can be on its way to the stopped node
                transfers.write(c.mnt(2, "hot"), transfers.HOT_MIB)
            early.close()
            late = begin(there + "/late")
            for name in "rewritten", "new":
                write(there + "/" + name, b"2")
            transfers.outrun_logs(c, 1, 2)
        finally:
            c.signal(1, signal.SIGCONT)
        wait_until(lambda: transfers.sizes(c.log(1), "snapshot_installed"), 60, "the state transfer")
        for name in "late", "unchanged":
            check_unfinished(c, watch, name)
        late.close()
        check_finished(c, watch, "early", "rewritten", "new", "late")


@test(up=False)
def a_file_that_the_last_release_has_opened_stays_open_after_the_upgrade(c):
    need_resend()
    previous = releases.up_with_old_host(c, old=2)
    writer = releases.Installation(c, 2, os.path.dirname(previous.paxfs))
    here, there = watched_dir(c, "inbox")
    with Watch(here) as watch:
        with begin(there + "/part") as file:
            os.rename(there + "/part", there + "/log")
            wait_until(lambda: MODIFY in events_of(watch, "log"), 30, "the rename is raised")
            writer.restart(os.path.dirname(PAXFS))
            await_active(c)
            file.write(b"more")
            check_unfinished(c, watch, "log")
        check_finished(c, watch, "log")


def recording():
    data = io.BytesIO()
    with wave.open(data, "wb") as file:
        file.setparams((1, 2, 8000, 0, "NONE", ""))
        file.writeframes(bytes(200000))
    return data.getvalue()


def check_consumers(c, watcher, writer):
    need_resend()
    here, there, data = c.mnt(watcher, "media"), c.mnt(writer, "media"), recording()
    outages.paxfs(c, watcher, "notify", "on")
    os.mkdir(there)
    write(c.mnt(writer, "source"), data)
    faults = {"none": lambda: None,
              "writer-restart": lambda: outages.paxfs(c, writer, "restart"),
              "writer-crash": lambda: crash_daemon(c, writer),
              "watcher-restart": lambda: outages.paxfs(c, watcher, "restart"),
              "watcher-crash": lambda: crash_daemon(c, watcher)}
    with watchers.Minidlna(c, here) as minidlna, watchers.ClosedFiles(c, here) as inotifywait:
        def await_complete(name):
            wait_until(lambda: inotifywait.has_seen(watchers.CHANGED, name), 30, "inotifywait reports " + name)
            wait_until(lambda: minidlna.size(name) == len(data), 30, "MiniDLNA has all of " + name)
        for name, fault in faults.items():
            slow = name + "-slow.wav"
            with open(there + "/" + slow, "wb", buffering=0) as file:
                file.write(data[:100000])
                run("sh", "-ec", "cp ../source $0-copied.wav; cp ../source .part; mv .part $0-renamed.wav", name,
                    cwd=there)
                fault()
                await_complete(name + "-copied.wav")
                await_complete(name + "-renamed.wav")
                settle(c, writer, watcher)
                check(not inotifywait.has_seen(watchers.CHANGED, slow) and minidlna.size(slow) is None,
                      slow + " is taken while it is being written")
                file.write(data[100000:])
            await_complete(slow)


@test(up=False, limit=180)
def minidlna_and_inotifywait_take_the_files_of_a_light_member_across_restarts(c):
    light_member.add(up(c))
    check_consumers(c, watcher=1, writer=LIGHT)


@test(up=False, limit=180)
def minidlna_and_inotifywait_take_files_on_a_light_member_across_restarts(c):
    light_member.add(up(c))
    check_consumers(c, watcher=LIGHT, writer=2)
