"""Runs tests in a process group of their own, under time limits."""
import contextlib, mmap, os, signal, sys, time, traceback

import failure_report, harness, journal, keeper

RESULTS = [None, journal.PASSED, journal.ERROR, journal.FAILED, journal.TIMEOUT, journal.SKIPPED]


def result_of(failure):
    """A test may catch a failure, and raise another one that adds context."""
    while isinstance(failure.__cause__, harness.Failed):
        failure = failure.__cause__
    return {harness.TimedOut: journal.TIMEOUT, harness.NotStarted: journal.ERROR}.get(type(failure), journal.FAILED)


def attempt(body, prefix):
    fd = os.open(prefix + ".output", os.O_WRONLY | os.O_APPEND)
    os.dup2(fd, 1)
    os.dup2(fd, 2)
    os.environ["PAXFS_TEST_NOTES"] = prefix + ".notes"
    try:
        body()
        return journal.PASSED
    except harness.Skipped as e:
        harness.note(str(e))
        return journal.SKIPPED
    except harness.Failed as e:
        print(failure_report.describe(e, str(e)))
        return result_of(e)
    except BaseException as e:
        traceback.print_exc()
        print(failure_report.describe(e, "%s: %s" % (type(e).__name__, e)))
        return journal.ERROR
    finally:
        sys.stdout.flush()


class Child:
    """One process that calls each of @bodies. Its process group is killed at the end of a `with` statement."""

    def __init__(self, bodies, directory):
        self.prefixes = [os.path.join(directory, str(i)) for i in range(len(bodies))]
        for path in (prefix + suffix for prefix in self.prefixes for suffix in (".output", ".notes")):
            open(path, "w").close()
        self.results = mmap.mmap(-1, len(bodies)) # indexes of RESULTS, shared with the process
        self.has_ended = False
        self.pid = os.fork()
        if self.pid == 0:
            try:
                self.work(bodies)
            finally:
                os._exit(1)
        with contextlib.suppress(OSError): # the process may not have done so before it is killed
            os.setpgid(self.pid, self.pid)

    def work(self, bodies):
        os.setpgid(0, 0)
        signal.signal(signal.SIGINT, signal.default_int_handler)
        signal.signal(signal.SIGHUP, signal.SIG_DFL)
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
        pid = os.getpid()
        for i, body in enumerate(bodies):
            result = attempt(body, self.prefixes[i])
            if os.getpid() != pid: # a process that the test has forked
                return
            self.results[i] = RESULTS.index(result)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def kill(self):
        if not self.has_ended:
            self.has_ended = True
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)

    def wait(self, i, limit):
        """Returns the result of body @i, and a line that explains a missing one. The last body ends with the process."""
        deadline = time.monotonic() + limit
        while not self.has_ended and (not self.results[i] or i == len(self.results) - 1):
            keeper.check_interrupt()
            if os.waitpid(self.pid, os.WNOHANG)[0]:
                self.kill()
            elif time.monotonic() > deadline:
                self.kill()
                return journal.TIMEOUT, "timed out after %d s" % limit
            time.sleep(0.005)
        if not self.results[i]:
            return journal.ERROR, "the process of the test has ended without a result"
        return RESULTS[self.results[i]], None

    def read(self, i, kind):
        with open("%s.%s" % (self.prefixes[i], kind), errors="replace") as f:
            return f.read()
