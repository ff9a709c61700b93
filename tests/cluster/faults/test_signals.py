"""Signals for programs whose calls wait for a quorum. Python repeats a call after EINTR, so the calls use libc."""
import contextlib, ctypes, errno, fcntl, json, os, signal, struct, subprocess, sys, threading, time
from signal import SIGALRM, SIGCHLD, SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGSTOP, SIGTERM, SIGTSTP, SIGUSR1

import outages, unconfirmed
from files import libc
from harness import Failed, check, test, wait_end, wait_until
from services import Services, write_control
from unconfirmed import read, write
from user_namespaces import contained

HOST = 1
RECORD = b"record\n"
ROUTINE = SIGALRM, SIGCHLD, SIGHUP, SIGUSR1, SIGTSTP, signal.SIGURG, signal.SIGPROF, signal.SIGRTMIN
REQUESTS_TO_END = SIGINT, SIGTERM, SIGQUIT
PTRACE_CONT, PTRACE_SEIZE = 7, 0x4206
BUFFER = ctypes.create_string_buffer(4096)


def region(kind):
    return ctypes.create_string_buffer(struct.pack("hhqqi4x", kind, os.SEEK_SET, 0, 0, 0))


# Each call gets a directory, and a descriptor of the file "f" in it.
CHANGES = {
    "append": lambda d, fd: libc.write(fd, RECORD, len(RECORD)),
    "fsync": lambda d, fd: libc.fsync(fd),
    "ftruncate": lambda d, fd: libc.ftruncate(fd, ctypes.c_long(1)),
    "fchmod": lambda d, fd: libc.fchmod(fd, 0o600),
    "setxattr": lambda d, fd: libc.fsetxattr(fd, b"user.new", b"x", 1, os.XATTR_CREATE),
    "create": lambda d, fd: libc.open(d + b"/new", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644),
    "mkdir": lambda d, fd: libc.mkdir(d + b"/new", 0o755),
    "link": lambda d, fd: libc.link(d + b"/f", d + b"/new"),
    "rename": lambda d, fd: libc.rename(d + b"/f", d + b"/new"),
    "unlink": lambda d, fd: libc.unlink(d + b"/f"),
    "try flock": lambda d, fd: libc.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB),
    "try fcntl": lambda d, fd: libc.fcntl(fd, fcntl.F_SETLK, region(fcntl.F_WRLCK)),
    "test lock": lambda d, fd: libc.fcntl(fd, fcntl.F_GETLK, region(fcntl.F_WRLCK)),
}
RELEASES = {
    "unlock": lambda d, fd: libc.fcntl(fd, fcntl.F_SETLK, region(fcntl.F_UNLCK)),
    "close": lambda d, fd: libc.close(fd),
}
READS = {
    "open": lambda d, fd: libc.open(d + b"/f", os.O_RDONLY),
    "stat": lambda d, fd: libc.statx(0, d + b"/f", 0, 0x7ff, BUFFER),
    "read": lambda d, fd: libc.pread(fd, BUFFER, 10, ctypes.c_long(0)),
    "readdir": lambda d, fd: libc.getdents64(own["directory"], BUFFER, len(BUFFER)),
    "listxattr": lambda d, fd: libc.flistxattr(fd, BUFFER, len(BUFFER)),
    "getxattr": lambda d, fd: libc.fgetxattr(fd, b"user.old", BUFFER, len(BUFFER)),
}
CALLS = {**CHANGES, **RELEASES, **READS, "await lock": lambda d, fd: libc.flock(fd, fcntl.LOCK_EX)}
own = {} # of a caller's process


def prepare(directory, handled, has_lock):
    for number in REQUESTS_TO_END:
        signal.signal(number, signal.SIG_DFL)
    for number in handled:
        signal.signal(number, lambda *_: None)
    os.mkdir(directory)
    fd = os.open(directory + "/f", os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o644)
    os.setxattr(fd, "user.old", b"x")
    os.fsync(fd)
    own.update(path=directory.encode(), fd=fd, directory=os.open(directory, os.O_RDONLY))
    if has_lock:
        fcntl.lockf(fd, fcntl.LOCK_EX)


def perform(name):
    """Returns the name of the error, or None."""
    return errno.errorcode[ctypes.get_errno()] if CALLS[name](own["path"], own["fd"]) < 0 else None


def start_idle_thread():
    threading.Thread(target=time.sleep, args=(3600,), daemon=True).start()


def waiting_threads(c):
    return [wait["pid"] for wait in json.loads(outages.paxfs(c, HOST, "ps", "--json").output)["waits"]]


def sleeps_after_interrupt(pid):
    """A caller's sleep becomes uninterruptible once the kernel has sent FUSE_INTERRUPT."""
    return read("/proc/%d/stat" % pid).rpartition(b")")[2].split()[0] == b"D"


class Caller:
    """A process that will make the call @name in a directory of its own."""

    def __init__(self, c, services, name, handled=ROUTINE, has_lock=False, parent=""):
        self.name, self.process = name, services.new().process()
        self.pid, self.directory = self.process.pid, os.path.join(parent, str(self.process.pid))
        self.process.call(prepare, c.mnt(HOST, self.directory), handled, has_lock or name in RELEASES)

    def interrupt(self, *numbers):
        for number in numbers:
            os.kill(self.pid, number)
        wait_until(lambda: self.process.has_returned() or sleeps_after_interrupt(self.pid), 10,
                   "the kernel interrupts " + self.name)


def begin(c, *callers):
    for caller in callers:
        caller.process.begin(perform, caller.name)

    def all_wait():
        check_waiting(callers)
        return {caller.pid for caller in callers} <= set(waiting_threads(c))
    wait_until(all_wait, 10, "all calls wait")


def await_end_of_lease(c):
    wait_until(lambda: c.status(HOST)["health"] == "not working", 20, "the host has no quorum")


@contextlib.contextmanager
def cut_with_unsynced_change(c):
    """Without such a change, fsync would return immediately."""
    _, calls = unconfirmed.cut_off_during(c, HOST, "claimed",
                                          lambda d: {"mkdir": lambda: os.mkdir(c.mnt(HOST, d, "unsynced"))})
    try:
        await_end_of_lease(c)
        yield
    finally:
        c.heal()
    calls["mkdir"].result()


def outlast_patience(c, witness):
    """Returns when a signal has ended a new wait for a lock, which all earlier calls have outlasted."""
    begin(c, witness)
    witness.interrupt(SIGALRM)
    check(witness.process.result() == "EINTR", "a timer does not end the wait for a lock")


def check_waiting(callers):
    ended = {caller.name: caller.process.result() for caller in callers if caller.process.has_returned()}
    check(not ended, "calls have ended without a quorum: %s" % ended)


def check_success(c, callers):
    errors = {caller.name: error for caller in callers if (error := caller.process.result())}
    check(not errors, "calls have failed: %s" % errors)
    for caller in callers:
        if caller.name == "append":
            data = read(c.mnt(2, caller.directory, "f"))
            check(data == RECORD, "one append has stored %r" % data)


def await_exits(callers):
    for caller in callers:
        wait_until(caller.process.has_exited, 20, "the process in %s exits without a quorum" % caller.name)


@test()
def a_handled_signal_fails_no_change_and_a_timer_no_read(c):
    with Services() as services:
        callers = [Caller(c, services, name, ROUTINE + REQUESTS_TO_END) for name in (*CHANGES, *RELEASES, *READS)]
        witness = Caller(c, services, "await lock")
        with cut_with_unsynced_change(c):
            begin(c, *callers)
            for caller in callers:
                caller.interrupt(*ROUTINE, *(() if caller.name in READS else REQUESTS_TO_END))
            outlast_patience(c, witness)
            check_waiting(callers)
        check_success(c, callers)


@test()
def a_handled_request_to_end_frees_a_reader_also_after_a_timer(c):
    with Services() as services:
        callers = [Caller(c, services, name, ROUTINE + REQUESTS_TO_END) for name in READS]
        with outages.cut(c, HOST):
            await_end_of_lease(c)
            begin(c, *callers)
            for caller, number in zip(callers, REQUESTS_TO_END * len(callers)):
                caller.interrupt(SIGALRM)
                os.kill(caller.pid, number)
            errors = {caller.name: caller.process.result() for caller in callers}
            check(set(errors.values()) == {"EINTR"}, "the calls have ended with %s" % errors)


@test()
def a_fatal_signal_ends_a_process_also_after_a_handled_one(c):
    """The exit of a process with a lock waits too, and by then the fatal signal is no longer pending."""
    with Services() as services:
        victims = [(Caller(c, services, name, has_lock=has_lock), number, has_thread)
                   for name, has_lock in (("append", False), ("append", True), ("fsync", False), ("unlock", True))
                   for number in (SIGKILL, SIGTERM, SIGQUIT) for has_thread in (False, True)]
        callers = [caller for caller, _, _ in victims]
        for caller, _, has_thread in victims:
            if has_thread:
                caller.process.call(start_idle_thread)
        with cut_with_unsynced_change(c):
            begin(c, *callers)
            for caller, number, _ in victims:
                caller.interrupt(SIGALRM)
                os.kill(caller.pid, number)
            await_exits(callers)


def trace(pid):
    check(libc.ptrace(PTRACE_SEIZE, pid, None, None) == 0, "cannot trace: errno %d" % ctypes.get_errno())


def discard_signal(pid):
    os.waitpid(pid, 0)
    check(libc.ptrace(PTRACE_CONT, pid, None, None) == 0, "cannot continue: errno %d" % ctypes.get_errno())


@test()
def a_stop_a_freezer_a_debugger_and_a_blocked_signal_fail_no_append(c):
    with Services() as services:
        callers = stopped, frozen, debugged, blocking = [Caller(c, services, "append") for _ in range(4)]
        witness = Caller(c, services, "await lock")
        cgroup = os.path.join(frozen.process.service.root, frozen.process.service.path)
        blocking.process.call(signal.pthread_sigmask, signal.SIG_BLOCK, [SIGTERM])
        trace(debugged.pid)
        with outages.cut(c, HOST):
            await_end_of_lease(c)
            begin(c, *callers)
            stopped.interrupt(SIGSTOP)
            write_control(cgroup, "cgroup.freeze", "1")
            frozen.interrupt()
            debugged.interrupt(SIGINT)
            blocking.interrupt(SIGTERM, SIGALRM)
            outlast_patience(c, witness)
            waiting = waiting_threads(c)
            check(all(caller.pid in waiting for caller in callers), "only %d of the appends wait" % len(waiting))
        os.kill(stopped.pid, SIGCONT)
        write_control(cgroup, "cgroup.freeze", "0")
        discard_signal(debugged.pid)
        check_success(c, callers)


@test()
def an_interrupted_call_survives_a_takeover_and_can_still_be_killed(c):
    outages.need_takeover()
    with Services() as services:
        survivor, victim, witness = (Caller(c, services, name) for name in ("append", "append", "await lock"))
        with outages.cut(c, HOST):
            begin(c, survivor, victim)
            survivor.interrupt(SIGALRM)
            victim.interrupt(SIGALRM)
            outages.crash_daemon(c, HOST)
            wait_until(lambda: {survivor.pid, victim.pid} <= set(waiting_threads(c)), 20, "the calls wait again")
            outlast_patience(c, witness)
            check_waiting([survivor, victim])
            os.kill(victim.pid, SIGTERM)
            await_exits([victim])
        check_success(c, [survivor])


def create_stream():
    own["fd"] = os.open(own["path"] + b"/stream", os.O_WRONLY | os.O_CREAT, 0o644)


def write_pieces(count):
    for _ in range(count):
        os.write(own["fd"], bytes(4096))


def check_unconfirmed_writes(c, option):
    """Only a write within the lease returns without a quorum, and a busy machine can miss that interval."""
    c.mount_with(HOST, option)
    with Services() as services:
        witness = Caller(c, services, "await lock")
        for attempt in range(unconfirmed.ATTEMPTS):
            parent = os.path.basename(c.claim(HOST, "d%d" % attempt))
            callers = [Caller(c, services, name, parent=parent) for name in ("fsync", *RELEASES)]
            writer = Caller(c, services, "append", parent=parent)
            writer.process.call(create_stream)
            writer.process.call(write_pieces, 100)
            with outages.cut(c, HOST):
                writer.process.begin(write_pieces, 1)
                if not unconfirmed.is_soon(writer.process.has_returned):
                    continue
                writer.process.result()
                begin(c, *callers)
                for caller in callers:
                    caller.interrupt(*ROUTINE)
                outlast_patience(c, witness)
                check_waiting(callers)
            check_success(c, callers)
            check(read(c.mnt(2, writer.directory, "stream")) == bytes(101 * 4096), "the file has other data")
            return
    raise Failed("no write has returned without a quorum")


@test()
def a_handled_signal_fails_no_call_that_follows_buffered_writes(c):
    check_unconfirmed_writes(c, "buffered")


@test()
def a_handled_signal_fails_no_call_that_follows_early_writes(c):
    check_unconfirmed_writes(c, "relaxed")


TIMED_APPENDER = """
import os, signal, sys
signal.signal(signal.SIGALRM, lambda *_: None)
fd, count = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_APPEND), 0
signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
while not os.path.exists(sys.argv[2]):
    os.write(fd, b"%d\\n" % (count := count + 1))
signal.setitimer(signal.ITIMER_REAL, 0)
print(count)
"""


@test()
def a_program_with_a_timer_stores_each_record_once(c):
    path, stop = c.mnt(HOST, "journal"), os.path.join(c.dir, "stop")
    witness_path = c.mnt(2, "journal")

    def await_progress():
        goal = (os.path.getsize(witness_path) if os.path.exists(witness_path) else 0) + 200
        wait_until(lambda: os.path.exists(witness_path) and os.path.getsize(witness_path) > goal, 30, "records")

    with Services() as services:
        witnesses = [Caller(c, services, "await lock") for _ in range(2)]
        appender = subprocess.Popen([sys.executable, "-S", "-c", TIMED_APPENDER, path, stop], stdout=subprocess.PIPE)
        try:
            for witness in witnesses:
                await_progress()
                with outages.cut(c, HOST):
                    await_end_of_lease(c)
                    outlast_patience(c, witness)
            write(stop, b"")
            check(wait_end(appender, 30) == 0, "the program has failed")
        finally:
            appender.kill()
    count, stored = int(appender.stdout.read()), [int(line) for line in read(witness_path).split()]
    check(stored == list(range(1, count + 1)), "%d appends have stored %d records" % (count, len(stored)))


@test(nodes=2, up=False, verify=False)
def a_caller_that_the_daemon_cannot_see_can_be_killed_and_repeats_no_change(c):
    services = Services() # its guard process must not inherit the pipe of the container
    with contained(c), services:
        callers = victim, appender, reader = [Caller(c, services, name) for name in ("append", "append", "stat")]
        c.cut(1, 2)
        try:
            await_end_of_lease(c)
            for caller in callers:
                caller.process.begin(perform, caller.name)
            wait_until(lambda: waiting_threads(c).count(0) == len(callers), 20, "all calls wait")
            for caller in callers:
                caller.interrupt(SIGALRM)
            os.kill(victim.pid, SIGKILL)
            await_exits([victim])
            check(reader.process.result() == "EINTR", "the read cannot be repeated")
            check(appender.process.result() == "EIO", "the append does not report that its result is unknown")
        finally:
            c.heal()
