"""The runner itself, on a test file that these tests write."""
import os, re, signal, subprocess
from pathlib import Path

from harness import REPOSITORY, check, nothing, run, scratch_directory, test, wait_end, wait_until

RUN = os.path.join(REPOSITORY, "tests/cluster/run")
# Starts a cluster, a host and a process in another session, and then waits in a paused mount, or fails.
UNTIDY = """
import os, signal, subprocess, hosts
from harness import test

def everything(c):
    os.environ["MARK"] = __file__
    c.up()
    hosts.Network(c, 1)
    subprocess.Popen(["sleep", "1000"], start_new_session=True)
    c.signal(1, signal.SIGSTOP)
    open(__file__ + ".ready", "w").close()
    %s

@test(nodes=1, needs=everything)
def untidy(): pass
"""
STEPS_FILE = """
import contextlib, harness
STEPS = harness.%s
step = harness.test(needs=lambda c: contextlib.nullcontext([]))
@step
def first(done): done.append(1)
@step
def second(done): assert not done
@step
def third(done): assert done == [1]
"""


def folder_with(text):
    folder = Path(scratch_directory())
    (folder / "test_a.py").write_text(text)
    (folder / "t").mkdir()
    return folder


def remains(folder):
    """The processes and temporary files of the run. Its mounts cannot outlive its processes."""
    found = run("sh", "-c", 'grep -lsaF "MARK=$0" /proc/[0-9]*/environ', folder, expect=None).output.split()
    return found + os.listdir(folder / "t")


def interrupt(*numbers):
    folder = folder_with(UNTIDY % 'os.mkdir(c.mnt(1, "directory"))')
    runner = subprocess.Popen([RUN, "--in", folder], env=dict(os.environ, TMPDIR=folder / "t"), process_group=0)
    wait_until((folder / "test_a.py.ready").exists, 60, "the set-up has started everything")
    check(len(remains(folder)) > 5, "the processes are not found")
    for number in numbers:
        os.killpg(runner.pid, number)
    check(wait_end(runner, 60) != 0, "an interrupted run has succeeded")
    return folder


@test(needs=nothing)
def an_interrupted_run_leaves_nothing():
    left = remains(interrupt(signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGTERM))
    check(not left, left)


@test(needs=nothing)
def a_killed_runner_leaves_nothing():
    folder = interrupt(signal.SIGKILL)
    wait_until(lambda: not remains(folder), 30, "all processes end")


@test(needs=nothing)
def a_failed_set_up_leaves_nothing():
    folder = folder_with(UNTIDY % 'raise OSError("the set-up fails")')
    output = run(RUN, "--in", folder, env=dict(os.environ, TMPDIR=folder / "t"), expect=1).output
    check("OSError: the set-up fails" in output and output.endswith("\n0 passed, 1 failed\n"), output)
    check(not remains(folder), remains(folder))


@test(needs=nothing)
def a_step_runs_only_after_the_steps_that_it_depends_on():
    for kind, name, expected in (("CONSECUTIVE", "third", "ok FAILED FAILED"), ("AFTER_FIRST", "third", "ok ok"),
                                 ("AFTER_FIRST", "a.", "ok FAILED ok")):
        output = run(RUN, "--in", folder_with(STEPS_FILE % kind), name, expect=int("FAILED" in expected)).output
        check(re.findall(r"(?m)^(\w+) +[0-9.]+ s  a: ", output) == expected.split(), output)


@test(needs=nothing)
def a_continued_run_counts_a_repeated_step_once_and_keeps_its_failure():
    folder = folder_with(STEPS_FILE % "AFTER_FIRST")
    (folder / "journal").write_text("failed a.first\n")
    for _ in range(2):
        output = run(RUN, "--in", folder, "--journal", folder / "journal", "third", expect=1).output
        check(output.endswith("\n1 passed, 1 failed\n"), output)
