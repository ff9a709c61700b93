"""Runs groups of tests one after another, each with its cluster, and prints their results."""
import contextlib, ctypes, functools, glob, os, shlex, tempfile, time, traceback

import documents, failure_report, harness, journal, keeper, seeds
from catalog import CLUSTER, declared, full_name
from child import Child

MEMORY_GIB = 12 # with this much available memory, the clusters are placed in a tmpfs
PASSED, FAILED, SKIPPED = range(3) # the indexes in a list of counts
CLONE_NEWNS = 0x20000


def count_index(result):
    return {journal.PASSED: PASSED, journal.SKIPPED: SKIPPED}.get(result, FAILED)


def has_memory():
    """Whether the data of the largest tests fits into a tmpfs."""
    with open("/proc/meminfo") as f:
        return int(next(line.split()[1] for line in f if line.startswith("MemAvailable"))) >> 20 >= MEMORY_GIB


def isolate_mounts():
    """A new mount namespace copies every mount, and a copy keeps a FUSE connection open after umount.
    The namespaces that one lane creates must therefore not contain the mounts of other lanes."""
    harness.check(ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0, "cannot create a mount namespace")
    harness.run("mount", "--make-rslave", "/")


def run_on_cluster(function, cluster):
    if function.up and not cluster.running():
        cluster.up()
    try:
        function(cluster)
    except (OSError, harness.TimedOut):
        traceback.print_exc()
        cluster.check_no_assertion() # it would be the cause
        raise
    if function.verify and cluster.running() and cluster.running() == cluster.members():
        cluster.check_equal()
    cluster.check_no_assertion()


class Sequence:
    """The tests of one process: a single test, or the steps of a file, which share the value of their `needs`."""

    def __init__(self, module, functions, cluster, results):
        self.module, self.functions, self.cluster, self.results = module, functions, cluster, results
        self.context, self.arguments = contextlib.ExitStack(), None

    def run(self, function):
        seeds.begin(full_name(self.module, function).partition("@")[0], seeds.of(function))
        documents.begin_test(self.results, full_name(self.module, function))
        if function.unfinished:
            os.environ["PAXFS_UNFINISHED"] = "1"
        if function.needs:
            self.run_with_needs(function)
        else:
            run_on_cluster(function, self.cluster)

    def run_with_needs(self, function):
        is_first = function is self.functions[0]
        if is_first:
            tempfile.tempdir = harness.scratch_directory()
            value = self.context.enter_context(function.needs(self.cluster))
            self.arguments = [] if value is None else [value]
        harness.check(self.arguments is not None, "an earlier step has not passed")
        try:
            function(*self.arguments)
        except BaseException:
            if is_first or declared(self.module, "STEPS") != harness.AFTER_FIRST:
                self.arguments = None
                with self.context: # lets it print the logs of its hosts
                    raise
            raise
        finally:
            if function is self.functions[-1]:
                self.context.close()


class Lane:
    """The clusters are in a tmpfs if there is enough memory, because a disk that is shared with other machines can
    stall for seconds and fail tests that measure time."""

    def __init__(self, temp, options, results, counts):
        self.temp, self.options, self.results, self.counts = temp, options, results, counts
        self.cluster = None
        if not options.keep: # otherwise the mounts must outlive the lane
            isolate_mounts()
        if not options.disk and has_memory():
            harness.run("mount", "-t", "tmpfs", "-o", "mode=700,size=75%", "paxfs-tests", self.temp)
        # Each process writes its reports to a file immediately, so they outlast a kill.
        self.reports = os.path.join(self.temp, "tsan")
        os.environ["TSAN_OPTIONS"] = "log_path=%s suppressions=%s second_deadlock_stack=1" % (
            self.reports, os.path.join(CLUSTER, "support", "tsan.supp"))

    def take_reports(self):
        """The new reports of the thread sanitizer."""
        text = ""
        for path in glob.glob(self.reports + ".*"):
            with open(path, errors="replace") as f:
                text += f.read()
            os.unlink(path)
        return text

    def replay_command(self, function):
        variables = ["%s=%s" % (name, shlex.quote(os.environ[name]))
                     for name in ("PAXFS_BIN", "PAXFS_TOOLS", "PAXFS_PACKAGE") if name in os.environ]
        folder = [] if self.options.folder == "cluster" else ["--in", self.options.folder]
        return " ".join([*variables, "PAXFS_SEED=%d" % seeds.of(function), "tests/cluster/run", *folder, function.__name__])

    def await_result(self, child, i, module, function):
        """Prints and records it. Returns whether the test has failed."""
        began = time.monotonic()
        result, why = child.wait(i, function.limit * harness.PATIENCE)
        if count_index(result) == FAILED:
            why = why or "output of the test:"
        if reports := self.take_reports():
            result, why = journal.FAILED, reports + (why or "")
        remarks = "; ".join(child.read(i, "notes").splitlines())
        lines = ["%-7s %5.1f s  %s: %s%s" % (("ok", "FAILED", "skipped")[count_index(result)], time.monotonic() - began,
                                             module, function.__name__.replace("_", " "), remarks and "  (%s)" % remarks)]
        if why:
            printed = child.read(i, "output")
            cause = failure_report.cause(printed)
            lines += [why, cause, self.cluster.log_summary()]
            if cause != printed.strip():
                lines += ["---- the whole output of the test", printed]
            lines += [self.cluster.log_tails(), "run it alone: " + self.replay_command(function)]
        print("\n".join(lines) + "\n", end="", flush=True) # in one write, because other lanes print too
        self.record(full_name(module, function), result)
        return bool(why)

    def record(self, name, result):
        """A continued run repeats the steps before an unfinished one. Only a new failure changes their results."""
        earlier = self.results.earlier.get(name)
        if earlier and (count_index(earlier) == FAILED or count_index(result) != FAILED):
            return
        self.results.add(name, result)
        with self.counts.get_lock():
            self.counts[count_index(result)] += 1
            if earlier:
                self.counts[count_index(earlier)] -= 1

    def run_sequence(self, module, functions):
        keeper.check_interrupt()
        self.cluster = self.cluster or harness.Cluster(tempfile.mkdtemp(prefix="c", dir=self.temp), functions[0].nodes)
        os.environ["PAXFS_TEST_DIR"] = os.path.dirname(self.cluster.dir)
        sequence = Sequence(module, functions, self.cluster, self.results)
        with Child([functools.partial(sequence.run, function) for function in functions], self.temp) as child:
            failures = sum(self.await_result(child, i, module, function) for i, function in enumerate(functions))
        if failures and self.options.keep:
            print("kept: %s" % self.cluster.dir, flush=True)
            self.cluster = None
        elif failures:
            self.end_cluster()

    def end_cluster(self):
        if self.cluster:
            self.cluster.down()
        self.cluster = None

    def run_group(self, module, functions):
        """The tests share a cluster until one of them fails."""
        try:
            for sequence in [functions] if declared(module, "STEPS") else [[function] for function in functions]:
                self.run_sequence(module, sequence)
        finally:
            self.end_cluster()
