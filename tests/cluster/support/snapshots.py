"""Runs `paxfs snapshot` on the nodes of a test cluster."""
import contextlib, json, os, signal, subprocess, tempfile

from harness import PAXFS, run, wait_until
from trees import read

MORNING = 1930525800 # 2031-03-06 01:10:00 UTC
TICKS_S = 1.2        # the schedule is examined twice a second


def snapshot(cluster, k, *arguments, **options):
    return run(PAXFS, "snapshot", *arguments, "--state", cluster.state(k), **options)


def snapshot_json(cluster, k, *arguments):
    return json.loads(snapshot(cluster, k, *arguments, "--json").output)


def snapshot_names(cluster, k):
    """Oldest first."""
    return [entry["name"] for entry in snapshot_json(cluster, k, "list")["snapshots"]]


@contextlib.contextmanager
def paused(arguments, calls, number):
    """Runs the block after the @number-th of one of the system @calls in a thread, or at the end of the command.
    Yields the process, which afterwards has `returncode` and `output`."""
    with tempfile.NamedTemporaryFile() as trace, tempfile.NamedTemporaryFile() as output:
        process = subprocess.Popen(
            ["strace", "-Df", "-o", trace.name, "-etrace=" + calls, "-einject=%s:signal=STOP:when=%d" % (calls, number),
             *arguments], stdout=output, stderr=output, start_new_session=True,
            env=dict(os.environ, ASAN_OPTIONS="detect_leaks=0"))
        try:
            wait_until(lambda: process.poll() is not None or b"stopped by" in read(trace.name), 60, "it pauses")
            yield process
            wait_until(lambda: process.poll() is not None or os.killpg(process.pid, signal.SIGCONT), 60, "it ends")
            process.output = read(output.name).decode()
        finally:
            process.kill()
