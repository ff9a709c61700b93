"""Behavior that matters for large stores. bench/large measures the times."""
import glob, os, re

import harness
from harness import PAXFS, REPOSITORY, check, run, skip, test
from joining import fill

MIB = 1 << 20
WEEK_MS = 7 * 24 * 3600 * 1000


def traced(c, option, *arguments, **options):
    """The result of a paxfs command under strace, and its trace."""
    path = os.path.join(c.node(1), "trace")
    result = run("strace", "-fo", path, "-EASAN_OPTIONS=detect_leaks=0", option, PAXFS, *arguments,
                 "--state", c.state(1), **options)
    with open(path) as f:
        return result, f.read()


@test(nodes=1)
def a_backup_reaches_the_disk_gradually_and_reports_write_errors(c):
    fill(c.mnt(1, "big"), 16 * MIB)
    path = os.path.join(c.node(1), "backup")
    _, trace = traced(c, "-etrace=sync_file_range", "backup", path)
    check(trace.count("sync_file_range(") >= 4, "the whole backup was left to the last sync: " + trace)
    os.unlink(path)
    result, _ = traced(c, "-einject=sync_file_range:error=EIO:when=2", "backup", path, expect=None)
    check("cannot write" in result.output and not os.path.exists(path), "the error was lost: " + result.output)


@test(nodes=1)
def a_backup_and_a_compaction_may_take_a_week(c):
    for command in (["backup", os.path.join(c.node(1), "backup")], ["compact"]):
        _, trace = traced(c, "-etrace=/^p?poll$", *command)
        timeouts = [int(number) * (1000 if unit else 1) for unit, number in re.findall(r"\], 1, (\{tv_sec=)?(\d+)", trace)]
        check(max(timeouts) > WEEK_MS, "%s waits for at most %d ms" % (command[0], max(timeouts)))


@test(nodes=1, up=False, verify=False, limit=300)
def the_benchmark_of_large_stores_runs_and_cleans_up(c):
    program = os.path.join(REPOSITORY, "build", "release", "bin", "fill")
    if not harness.LONG or not os.path.exists(program):
        skip("needs --long, and: ninja -C build/release fill")
    parent = os.path.dirname(c.dir)
    output = run(os.path.join(REPOSITORY, "bench", "large"), "--gib", "0.02", "--dir", parent, expect=None, timeout=280,
                 env=dict(os.environ, PAXFS_BIN=os.path.dirname(program))).output
    if "cannot limit memory" in output or "GiB free, but" in output:
        skip(output.splitlines()[-1])
    check(output.count("| Compact ") == 2 and "\n\n" in output, "the run did not reach its summary: " + output)
    check(not glob.glob(parent + "/paxfs-filled-*"), "a cluster was left behind")
