"""Writers and readers on several hosts that use one directory, and account for every call.

Each writer runs a script (call_script.py), and counts in shared memory, outside the mount, the calls that
it has started and those that have returned. A reader checks each result against these counts. The result
must match a state of the script that includes every call that had returned, or that any reader had seen,
before the read began, and no call that had not started when it ended. So a call that never returned may
be applied or not, but not in part, and never disappears once it was seen.

All calls on mounts are made in child processes, because a process with a descriptor on a paused mount
cannot even start another program."""
import contextlib, ctypes, datetime, errno, fcntl, multiprocessing, os, random, re, struct, threading, time, traceback

from call_script import DIRECTORY, LOCK, LOG, SIZE_MAX, Script
from harness import Failed, check, now, wait_until

WRITERS_MAX, READERS_MAX, NODES_MAX = 4, 3, 64
CLAIMER_CALLS_PER_S, VISITOR_CALLS_PER_S, READS_PER_S = 150, 30, 40
RELAXED_HOSTS = () # there, only a write with O_DSYNC is on a majority when it returns
LOCK_SAFE_S = 9 # a host that is silent for 10 s loses its locks
CLAIMER, VISITOR, AUDITOR = range(READERS_MAX)


class Account(ctypes.Structure):
    """The progress of one writer. Each field is written by one thread only."""
    _fields_ = [("started", ctypes.c_long), ("returned", ctypes.c_long),
                ("seen", ctypes.c_long * READERS_MAX), # the latest state that each reader has seen
                ("lock_steps", ctypes.c_long),         # odd from before a lock call until after the unlock
                ("lock_began", ctypes.c_double), ("holds_lock", ctypes.c_bool)]


class Ledger(ctypes.Structure):
    _fields_ = [("accounts", Account * WRITERS_MAX),
                ("is_down", ctypes.c_bool * NODES_MAX), # calls on these hosts may fail
                ("is_created", ctypes.c_bool), ("visit_at", ctypes.c_double), ("sprint_until", ctypes.c_double),
                ("visitor_has_read_all", ctypes.c_bool), ("must_stop", ctypes.c_bool)]


class FreedWhileOpen(OSError):
    """A read has failed with ESTALE on a descriptor that has been open since the Unix time @opened."""
    def __init__(self, name, opened):
        super().__init__(errno.ESTALE, "Stale file handle in a read", name)
        self.opened = opened


def has_expired_since(cluster, node_id, since):
    """Whether a leader has expired the session of @node_id after the Unix time @since."""
    return any(datetime.datetime.fromisoformat(stamp).timestamp() > since for n in cluster.numbers()
               for stamp in re.findall(r"time=(\S+) .*event=session_expired node=" + node_id, cluster.log(n)))


def read_file(directory, name):
    """The contents of a file, DIRECTORY, or None. O_RDWR bypasses the page cache, whose races with
    concurrent writes are listed in the documentation and have tests of their own."""
    try:
        fd = os.open(name, os.O_RDWR, dir_fd=directory)
    except FileNotFoundError:
        return None
    except IsADirectoryError:
        return DIRECTORY
    opened = time.time()
    try:
        return os.read(fd, SIZE_MAX + 1)
    except OSError as e:
        if e.errno == errno.ESTALE:
            raise FreedWhileOpen(name, opened) from e
        raise
    finally:
        os.close(fd)


def summary(contents):
    return "%d bytes" % len(contents) if isinstance(contents, bytes) else contents or "no such file"


class Writer:
    """A thread that runs one script."""
    def __init__(self, work, index, directory):
        self.work, self.index, self.directory = work, index, directory
        self.account, self.script = work.ledger.accounts[index], work.script(index)
        self.lock_fd = None
        self.write_flags = os.O_DSYNC if work.hosts[index] in RELAXED_HOSTS else 0

    def run(self, calls_per_s):
        while not self.work.ledger.must_stop:
            call = self.script.call(self.account.returned)
            try:
                self._check_old_contents(call)
                with contextlib.ExitStack() as descriptors:
                    self.account.started += 1
                    self._perform(call, descriptors)
                    self.account.returned += 1 # before close(), which might wait for replication
            except OSError as e:
                raise OSError(e.errno, "%s in call %d (%s %s) of writer %d" % (
                    e.strerror, self.account.started, call.kind, call.name, self.index)) from e
            if now() > self.work.ledger.sprint_until and random.random() < 0.25: # 4 calls per burst
                time.sleep(random.uniform(0, 8 / calls_per_s))
        if self.lock_fd is not None:
            self._unlock()

    def _check_old_contents(self, call):
        """Otherwise a call that destroys data could hide the loss of an earlier call."""
        if call.old is not None:
            name = call.target or call.name
            found = read_file(self.directory, name)
            check(found == call.old, "%s has %s, not the %s that its writer had written; calls: %s" % (
                name, summary(found), summary(call.old), self.script.describe(name, self.account.returned)))

    def _perform(self, call, descriptors):
        def opened(flags):
            fd = os.open(call.name, os.O_WRONLY | flags | self.write_flags, 0o644, dir_fd=self.directory)
            descriptors.callback(os.close, fd)
            return fd
        if call.kind == "create":
            opened(os.O_CREAT | os.O_EXCL)
        elif call.kind in ("append", "log"):
            check(os.write(opened(os.O_APPEND), call.data) == len(call.data), "short write")
        elif call.kind == "overwrite":
            check(os.pwrite(opened(0), call.data, call.offset) == len(call.data), "short write")
        elif call.kind == "truncate":
            os.ftruncate(opened(0), call.offset)
        elif call.kind == "fsync":
            os.fsync(opened(0))
        elif call.kind == "rename":
            os.rename(call.name, call.target, src_dir_fd=self.directory, dst_dir_fd=self.directory)
        elif call.kind == "lock":
            self._try_lock() if self.lock_fd is None else self._unlock()
        else:
            getattr(os, call.kind)(call.name, dir_fd=self.directory) # unlink, mkdir, rmdir

    def _set_lock(self, is_locked):
        if self.work.uses_flock:
            fcntl.flock(self.lock_fd, fcntl.LOCK_EX | fcntl.LOCK_NB if is_locked else fcntl.LOCK_UN)
        else:
            kind = fcntl.F_WRLCK if is_locked else fcntl.F_UNLCK
            fcntl.fcntl(self.lock_fd, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", kind, 0, 0, 0, 0))

    def _try_lock(self):
        """A lock is granted only if no other writer holds it, and refused only if another might."""
        ledger = self.work.ledger
        others = [(i, k, ledger.accounts[i]) for i, k in enumerate(self.work.hosts) if i != self.index]
        steps = [account.lock_steps for _, _, account in others]
        self.account.lock_began = now()
        self.account.lock_steps += 1
        self.lock_fd = os.open(LOCK, os.O_RDWR, dir_fd=self.directory)
        try:
            self._set_lock(True)
        except BlockingIOError:
            check(any(account.lock_steps != before or before % 2 for (_, _, account), before in zip(others, steps)),
                  "a lock was refused to writer %d, although every unlock had returned" % self.index)
            self._close_lock()
            return
        for i, k, account in others:
            check(not account.holds_lock or ledger.is_down[k] or self._may_have_expired(account) or
                  self._may_have_expired(self.account),
                  "a lock was granted to writer %d while writer %d on n%d held it" % (self.index, i, k))
        self.account.holds_lock = True

    def _may_have_expired(self, account):
        return now() - account.lock_began > LOCK_SAFE_S

    def _unlock(self):
        self.account.holds_lock = False
        try:
            self._set_lock(False)
        except OSError as e:
            if e.errno != errno.EIO or not self._may_have_expired(self.account):
                raise
        self._close_lock()

    def _close_lock(self):
        fd, self.lock_fd = self.lock_fd, None
        self.account.lock_steps += 1
        try:
            os.close(fd)
        except OSError as e:
            if e.errno != errno.EIO or not self._may_have_expired(self.account):
                raise


class Reader:
    """A thread that checks what it reads against the scripts of all writers."""
    def __init__(self, work, k, role, directory):
        self.has_expired_since = lambda since: has_expired_since(work.cluster, work.node_ids["n%d" % k], since)
        self.ledger, self.role, self.directory = work.ledger, role, directory
        self.scripts = [work.script(i) for i in range(len(work.hosts))]

    def run(self):
        self.check_all()
        if self.role == VISITOR:
            self.ledger.visitor_has_read_all = True
        while not self.ledger.must_stop:
            time.sleep(random.uniform(0, 2 / READS_PER_S))
            i = random.randrange(len(self.scripts)) # its latest call is the most likely to be lost
            call = self.scripts[i].call(max(self.ledger.accounts[i].started - 1, 0))
            if call.name == LOG:
                self.check_log()
            elif call.name == LOCK:
                self.check_listing()
            else:
                self.check_file(i, call.target or call.name)

    def check_all(self):
        listed = self.check_listing()
        self.check_log()
        for i, script in enumerate(self.scripts):
            for name in [name for name in reversed(script.names) if name in listed]:
                self.check_file(i, name)

    def check_file(self, i, name):
        first = self._firsts()[i]
        try:
            found = read_file(self.directory, name)
        except FreedWhileOpen as e: # see "Open files without a name" in docs/reference/failures.md
            if not self.has_expired_since(e.opened):
                raise
            last = self.ledger.accounts[i].started
            self._record(i, name, "ESTALE", first, last, self.scripts[i].explain_deletion(name, first, last))
            return
        last = self.ledger.accounts[i].started
        self._record(i, name, summary(found), first, last,
                     self.scripts[i].explain_contents(name, found, first, last))

    def check_listing(self):
        firsts = self._firsts()
        fd = os.open(".", os.O_RDONLY, dir_fd=self.directory)
        try:
            listed = set(os.listdir(fd))
        finally:
            os.close(fd)
        expected = {LOG, LOCK}
        for i, script in enumerate(self.scripts):
            last = self.ledger.accounts[i].started
            script.call(last)
            expected.update(script.names)
            for name in script.names:
                self._record(i, name, "an entry" if name in listed else "no entry", firsts[i], last,
                             script.explain_entry(name, name in listed, firsts[i], last))
        check(listed <= expected, "no call created %s" % sorted(listed - expected))
        return listed

    def check_log(self):
        firsts = self._firsts()
        contents = read_file(self.directory, LOG)
        check(contents is not None, "%s is missing" % LOG)
        *lines, rest = contents.split(b"\n")
        explained = 0
        for i, script in enumerate(self.scripts):
            own = [line for line in lines if line.startswith(script.prefix.encode())]
            last = self.ledger.accounts[i].started
            self._record(i, LOG, "records up to %s" % own[-4:], firsts[i], last,
                         script.explain_records(own, firsts[i], last))
            explained += len(own)
        check(explained == len(lines) and not rest, "%s has data that no call wrote: %r" % (LOG, contents))

    def _firsts(self):
        """For each writer, the earliest state that a read may return if it begins now."""
        return [max(account.returned, *account.seen) for account in self.ledger.accounts]

    def _record(self, i, name, found, first, last, state):
        account = self.ledger.accounts[i]
        if state is None:
            raise Failed("%s: found %s, but %d calls of writer %d had returned or been seen, and %d started; "
                         "calls on it: %s" % (name, found, first, i, last, self.scripts[i].describe(name, last)))
        account.seen[self.role] = max(account.seen[self.role], state)


class Work:
    """One new directory. The host @claimer writes and reads there from the start. The host @visitor joins
    it after visit(), which ends the claim."""
    def __init__(self, cluster, name, rng, claimer, visitor, large_share):
        self.cluster, self.name, self.claimer, self.visitor = cluster, name, claimer, visitor
        self.seed, self.large_share, self.uses_flock = rng.getrandbits(60), large_share, rng.random() < 0.5
        self.hosts = [claimer] * rng.choice((1, 1, 2, WRITERS_MAX - 1)) + [visitor] # of each writer
        self.ledger = multiprocessing.RawValue(Ledger)
        self.ledger.visit_at = float("inf")
        self.problems = os.path.join(cluster.dir, "problems")
        self.node_ids = {member["name"]: member["node_id"] for member in cluster.status(claimer)["members"]}
        self.processes = []
        self._spawn(claimer, self._run_claimer)
        self._spawn(visitor, self._run_visitor)

    def script(self, index):
        return Script(self.seed + index, "w%d-" % index, self.large_share)

    def returned(self):
        return sum(account.returned for account in self.ledger.accounts)

    def visit(self, delay_s):
        self.ledger.visit_at = min(self.ledger.visit_at, now() + delay_s)

    def sprint(self, seconds):
        """The writers make no pauses for this time."""
        self.ledger.sprint_until = now() + seconds

    def expect_down(self, k):
        """Call before host @k loses its mount."""
        self.ledger.is_down[k] = True

    def check(self):
        """Fail if a writer or reader of any directory has found a problem."""
        with contextlib.suppress(FileNotFoundError), open(self.problems) as f:
            problems = f.read()
            check(not problems, problems)

    def wait_for(self, condition, seconds, what):
        wait_until(lambda: self.check() or condition(), seconds, "%s: %s" % (self.name, what))

    def await_progress(self, calls):
        """Until each writer whose host stayed up has completed @calls more calls."""
        goals = [(account, account.returned + calls) for account, k in zip(self.ledger.accounts, self.hosts)
                 if not self.ledger.is_down[k]]
        self.wait_for(lambda: all(account.returned >= goal for account, goal in goals), 15,
                      "the writers continue")

    def stop(self):
        self.ledger.must_stop = True
        self._join()

    def audit(self, hosts):
        """After stop(): read everything on each of @hosts in turn."""
        self.ledger.is_down[:] = [False] * NODES_MAX
        self._spawn(None, lambda: [self._guard(k, self._audit, k) for k in hosts])
        self._join()

    def _join(self):
        self.wait_for(lambda: not any(p.is_alive() for p in self.processes), 15, "all calls return")
        self.check()
        check(not any(p.exitcode for p in self.processes), "%s: a child process died" % self.name)
        self.processes = []

    # ---- in child processes

    def _spawn(self, k, function):
        process = multiprocessing.get_context("fork").Process(target=self._guard, args=(k, function))
        process.start()
        self.processes.append(process)

    def _guard(self, k, function, *arguments):
        try:
            function(*arguments)
            return
        except OSError as e:
            if k and self.ledger.is_down[k]:
                return
            problem = "a call failed on a host that stayed up: %s (in %s)" % (
                e, " > ".join(frame.name for frame in traceback.extract_tb(e.__traceback__)[1:]))
        except Failed as e:
            problem = str(e)
        except Exception:
            problem = traceback.format_exc()
        with open(self.problems, "a") as f:
            f.write("%s on n%s at %s: %s\n" % (self.name, k, time.strftime("%T", time.gmtime()), problem))

    def _open(self, k):
        """All calls are relative to this descriptor, so none can reach the directory below a mount."""
        return os.open(self.cluster.mnt(k, self.name), os.O_PATH)

    def _run_threads(self, k, role, directory, calls_per_s):
        writers = [Writer(self, i, directory) for i, host in enumerate(self.hosts) if host == k]
        jobs = [(Reader(self, k, role, directory).run,)] + [(w.run, calls_per_s / len(writers)) for w in writers]
        threads = [threading.Thread(target=self._guard, args=(k, *job)) for job in jobs]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def _run_claimer(self):
        os.mkdir(self.cluster.mnt(self.claimer, self.name))
        directory = self._open(self.claimer)
        for name in LOG, LOCK:
            os.close(os.open(name, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644, dir_fd=directory))
        self.ledger.is_created = True
        self._run_threads(self.claimer, CLAIMER, directory, CLAIMER_CALLS_PER_S)

    def _run_visitor(self):
        while now() < self.ledger.visit_at and not self.ledger.must_stop:
            time.sleep(0.01)
        if not self.ledger.is_down[self.visitor]:
            self._run_threads(self.visitor, VISITOR, self._open(self.visitor), VISITOR_CALLS_PER_S)

    def _audit(self, k):
        Reader(self, k, AUDITOR, self._open(k)).check_all()
