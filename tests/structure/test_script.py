#!/usr/bin/env python3
"""Check the seeds of scripts/test, and the continuation of --all, in a tree whose builds and tests are stand-ins."""
import os, shutil, subprocess, tempfile, time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent.parent
RUNNERS = ["scripts/lint", "scripts/libfuzzer", "tests/cluster/run", "tests/compat/released-tests",
           "tests/packaging/on-debian-13", "tests/mutants/check-patches", "tests/mutants/run",
           "tests/mutants/run-storage", "tests/mutants/run-named", "bin/ctest"]
TOOLS = ["scripts/build", "scripts/install-deps", "scripts/package", "tests/compat/build", "bin/cmake", "bin/cpack",
         "scripts/can-mount", "packaging/static/build", "bin/tar"]
# Records its call. The files `hang` and `fail` contain a part of the calls that should do so.
RUNNER = """#!/bin/bash
call="$PAXFS_SEED ${0#$PWD/} $*"
echo "$call" >>calls
failures=0 result="   Passed"
[[ ! -e fail || $call != *"$(<fail)"* ]] || failures=1 result="***Failed"
[[ $0 != *ctest ]] || echo "1/1 Test #7: model_a .....$result    0.01 sec"
[[ ! -e hang || $call != *"$(<hang)"* ]] || { touch hanging && exec sleep 1000; }
[[ $0 == *ctest ]] && echo "50% tests passed, $failures tests failed out of 1" || echo "1 passed, 0 failed"
"""


def make_tree():
    for path in RUNNERS + TOOLS + ["bin/id"]:
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        Path(path).write_text(RUNNER if path in RUNNERS else "#!/bin/sh\necho 0\n") # `id` reports root
        os.chmod(path, 0o755)
    os.symlink("/bin/false", "bin/chrt") # at idle priority, a busy machine would starve this test
    for name in "test", "suite", "root.bash", "journal.bash", "progress.bash":
        shutil.copy(ROOT / "scripts" / name, "scripts")
    Path("tests/seeds").write_text("")
    Path(".gitignore").write_text("build/\n")
    subprocess.run(["git", "init", "-q"], check=True)
    commit("first")
    os.environ["PATH"] = os.path.abspath("bin") + ":" + os.environ["PATH"]
    os.environ.pop("PAXFS_SEED", None)


def commit(message):
    subprocess.run(["git", "add", "scripts", "tests"], check=True)
    subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false",
                    "commit", "-q", "--allow-empty", "-m", message], check=True)


def test(*arguments, interrupt_at=None):
    """Returns the exit code, the output, the seeds and the calls."""
    Path("calls").write_text("")
    if interrupt_at:
        Path("hang").write_text(interrupt_at)
    process = subprocess.Popen(["scripts/test", *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if interrupt_at:
        while not os.path.exists("hanging") and process.poll() is None:
            time.sleep(0.05)
        process.terminate()
    output = process.communicate()[0]
    if interrupt_at:
        os.unlink("hang")
        os.unlink("hanging")
    calls = [line.split(" ", 1) for line in Path("calls").read_text().splitlines()]
    return process.returncode, output, {seed for seed, _ in calls}, sorted(call for _, call in calls)


def check_gate():
    code, output, seeds, calls = test("--gate")
    assert code == 0 and seeds == {"1"} and "seed 1\n" in output, output
    commit("another message")
    assert test("--gate")[2:] == (seeds, calls), "the gate depends on the commit"


def check_without_mounts():
    Path("scripts/can-mount").write_text('#!/bin/sh\n[ "$1" = --why ] && echo the cause\n')
    for option in "--gate", "--all":
        code, output, _, calls = test(option)
        assert code == 1 and not calls and output.endswith("the cause\n0 passed, 1 failed\n"), output


def check_all():
    """A program fails, and its step is interrupted. It passes in the continuation, which is interrupted too."""
    Path("fail").write_text("debug -j 2 -L ^(unit)")
    (seed,), first = test("--all", interrupt_at=Path("fail").read_text())[2:]
    os.unlink("fail")
    code, output, _, more = test("--all", interrupt_at="run-storage")
    first = sorted(set(first + more))
    assert code == 1 and seed != "1" and "seed %s;" % seed in output, output
    remaining = ["mutants-core: all except 1 of its commands", "mutants-modules", "mutants-cluster"]
    for text in output, test("--remaining")[1]:
        lines = text.partition("== not yet run")[2].splitlines()
        assert lines[1:4] == remaining and lines[4].startswith("unit has failures"), text

    commit("the same tree")
    code, output, seeds, second = test("--all")
    assert seeds == {seed} and set(first) & set(second) == {"tests/mutants/run-storage "}, (seeds, second)
    assert code == 1 and output.endswith("\n%d passed, 1 failed\n" % (len(first + second) - 2)), output
    assert [line.split()[:2] for line in Path("tests/seeds").read_text().splitlines()] == [["model_a", seed]]
    assert "every suite has run" in test("--remaining")[1]

    code, output, seeds, whole = test("--all")
    assert code == 0 and seeds != {seed} and set(whole) == set(first + second), "a finished run was continued"
    Path("tests/new.c").write_text("")
    assert "\ncluster-quick\n" in test("--remaining")[1], "the results of another tree are used"


with tempfile.TemporaryDirectory() as tree:
    os.chdir(tree)
    make_tree()
    check_gate()
    check_all()
    check_without_mounts()
