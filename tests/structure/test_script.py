#!/usr/bin/env python3
"""Check the seeds of scripts/test, and the parts and journal of --all, in a tree whose builds and tests are stand-ins."""
import os, re, shutil, subprocess, tempfile, time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent.parent
RUNNERS = ["scripts/lint", "scripts/libfuzzer", "tests/cluster/run", "tests/compat/released-tests",
           "tests/packaging/on-debian-13", "tests/mutants/check-patches", "tests/mutants/run",
           "tests/mutants/run-storage", "tests/mutants/run-named", "bin/ctest"]
TOOLS = ["scripts/build", "scripts/install-deps", "scripts/package", "tests/compat/build", "bin/cmake", "bin/cpack",
         "scripts/can-mount", "packaging/static/build", "tests/packaging/released-archive", "bin/tar",
         "tests/cluster/sqlite/newest-sqlite"]
# Records its call. The files `hang` and `fail` contain a part of the calls that should do so.
# The file `edit` names a file that each call changes.
RUNNER = """#!/bin/bash
call="$PAXFS_SEED ${0#$PWD/} $*"
echo "$call" >>calls
failures=0 result="   Passed"
[[ ! -e fail || $call != *"$(<fail)"* ]] || failures=1 result="***Failed"
[[ $call != *--journal*"--without faults"* ]] || tests/cluster/two-tests "$4"
[[ ! -e edit ]] || echo edited >>"$(<edit)"
[[ $0 != *ctest ]] || echo "1/1 Test #7: model_a .....$result    0.01 sec"
[[ $failures = 0 ]] || echo "100% tests passed out of 9" # in the output of the failed program
[[ ! -e hang || $call != *"$(<hang)"* ]] || { touch hanging && exec sleep 1000; }
[[ $failures = 0 ]] && summary="100% tests passed" || summary="0% tests passed, 1 tests failed"
[[ $0 == *ctest ]] && echo "$summary out of 1" || echo "1 passed, 0 failed"
"""
# Two tests of the suite cluster-rest, with the real journal. Only the first reads a document.
TWO_TESTS = """#!/usr/bin/env python3
import os, sys, documents, journal
documents.watch()
results = journal.Journal(sys.argv[1])
for name in results.plan(["a.reader", "a.other"])[0]:
    if os.fork() == 0:
        documents.begin_test(results, name)
        if name == "a.reader":
            open("docs/READ.md").close()
        results.add(name, journal.FAILED if name == "a.reader" and os.path.exists("reader-fails") else journal.PASSED)
        with open("ran", "a") as f:
            print(name, file=f)
        sys.exit()
    os.wait()
"""
MUTANTS = {"consensus/a/core": "", "storage/log": "", "more/module": "Test: unit_a a/b", "more/daemon": "Test: a.b"}


def write(path, text):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)
    return Path(path)


def head():
    return subprocess.check_output(["git", "rev-parse", "--short=8", "HEAD"], text=True).strip()


def make_tree():
    for path in RUNNERS + TOOLS + ["bin/id"]:
        write(path, RUNNER if path in RUNNERS else "#!/bin/sh\necho 0\n").chmod(0o755) # `id` reports root
    Path("bin/cmake").write_text("#!/bin/sh\n{ chrt --pid $$; nice; } >priority\n")
    for name in "test", "suite", "root.bash", "journal.bash", "progress.bash":
        shutil.copy(ROOT / "scripts" / name, "scripts")
    for path in "cluster/runner/documents.py", "cluster/support/journal.py", "mutants/changed":
        shutil.copy(ROOT / "tests" / path, Path("tests", path.partition("/")[0]))
    write("tests/cluster/harness.py", "REPOSITORY = %r" % os.getcwd())
    write("tests/cluster/two-tests", TWO_TESTS).chmod(0o755)
    for name, test_line in MUTANTS.items():
        write("tests/mutants/%s.patch" % name, "%s\n+++ b/fs/%s.c\n" % (test_line, Path(name).name))
    for path in "tests/seeds", "README.md", "docs/TUTORIAL.md", "docs/READ.md", "docs/UNREAD.md":
        write(path, "")
    write(".gitignore", "build/\n")
    subprocess.run(["git", "init", "-q"], check=True)
    commit("the last release")
    suite = Path("scripts/suite")
    suite.write_text(re.sub(r"(?m)^last_release=\w+", "last_release=" + head(), suite.read_text()))
    for name in "core", "log", "module":
        write("fs/%s.c" % name, "")
    commit("first")
    os.environ["PATH"] = os.path.abspath("bin") + ":" + os.environ["PATH"]
    os.environ.pop("PAXFS_SEED", None)
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"


def commit(message):
    subprocess.run(["git", "add", "--", *filter(os.path.isdir, ["scripts", "tests", "fs", "docs"])], check=True)
    subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false",
                    "commit", "-q", "--allow-empty", "-m", message], check=True)


def test(*arguments, interrupt_at=None, meanwhile=list):
    """Returns the exit code, the output, the seeds and the calls."""
    Path("calls").write_text("")
    Path("ran").write_text("")
    if interrupt_at:
        Path("hang").write_text(interrupt_at)
    process = subprocess.Popen(["scripts/test", *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if interrupt_at:
        while not os.path.exists("hanging") and process.poll() is None:
            time.sleep(0.05)
        meanwhile()
        process.terminate()
    output = process.communicate()[0]
    if interrupt_at:
        os.unlink("hang")
        os.unlink("hanging")
    calls = [line.split(" ", 1) for line in Path("calls").read_text().splitlines()]
    return process.returncode, output, {seed for seed, _ in calls}, sorted(call for _, call in calls)


def table(*options):
    """{suite: [commit, the rest of its row]}"""
    rows = re.findall(r"(?m)^([a-z0-9+-]+) +(-|[0-9a-f]{8}\+?) +(.*)", test("--remaining", *options)[1])
    return {suite: row for suite, *row in rows}


def unfinished(*options):
    return {suite for suite, (_, rest) in table(*options).items() if "not yet run" in rest}


def check_gate():
    code, output, seeds, calls = test("--gate")
    assert code == 0 and seeds == {"1"} and "seed 1\n" in output, output
    priority = Path("priority").read_text()
    assert "SCHED_IDLE" not in priority and int(priority.split()[-1]) == os.nice(0), "the builds have " + priority
    commit("another message")
    assert test("--gate")[2:] == (seeds, calls), "the gate depends on the commit"
    Path("fail").write_text("-L ^(structure)")
    code, output, _, _ = test("structure")
    os.unlink("fail")
    assert code == 1 and output.endswith("\n0 passed, 1 failed\n"), output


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
    for text in output, test("--remaining")[1]:
        assert re.findall(r"(?m)^(\S+) .* (not yet run(?::.*)?)$", text) == [
            ("mutants-core", "not yet run: all except 1 of its commands"), ("mutants-cluster", "not yet run")], text
        assert re.findall(r"(?m)^(\S+) has failures", text) == ["unit"], text

    commit("the same tree")
    code, output, seeds, second = test("--all")
    repeated = "tests/mutants/run-storage tests/mutants/storage/log.patch"
    assert seeds == {seed} and set(first) & set(second) == {repeated}, (seeds, second)
    assert code == 1 and output.endswith("\n%d passed, 1 failed\n" % (len(first + second) - 2)), output
    assert [line.split()[:2] for line in Path("tests/seeds").read_text().splitlines()] == [["model_a", seed]]
    assert "every suite has run" in test("--remaining")[1]

    code, output, seeds, whole = test("--all")
    assert code == 0 and seeds != {seed} and set(whole) == set(first + second), "a finished run was continued"
    write("tests/new.c", "")
    assert unfinished() == set(table()), "the results of another tree are used"


def check_parts():
    """The parts form one run, with one seed and one table."""
    commit("for the parts")
    parts = dict(line.split(": ") for line in test("--all=list")[1].splitlines())
    left, all_seeds = unfinished(), set()
    assert sorted(" ".join(parts.values()).split()) == sorted(left), (parts, left)
    for part, suites in parts.items():
        code, output, seeds, _ = test("--all=" + part)
        left -= set(suites.split())
        all_seeds |= seeds
        assert code == 0 and set(re.findall(r"(?m)^(\S+) .* not yet run$", output)) == left, output
    assert len(all_seeds) == 1, all_seeds
    for suite, (tested, rest) in table().items():
        assert tested == head() and re.fullmatch(r"\d+:\d\d  \d+ passed, 0 failed, 0 skipped", rest), (suite, rest)
    code, output, _, calls = test("--all=cluster")
    assert code == 0 and not calls and output.endswith("\n1 passed, 0 failed\n"), output
    code, output, _, calls = test("--all=.*")
    assert code == 1 and not calls and "its parts are: gate cluster" in output, output


def check_release():
    """Only a release repeats the mutants of unchanged files, and all quick tests with the archive."""
    assert unfinished("--release") == {"archive", "mutants-core", "mutants-modules", "mutants-cluster"}
    calls = "\n".join(test("--all", "--release")[3])
    assert "--only quick" in calls and "--kind cluster" in calls and ".patch" not in calls, calls
    assert not unfinished("--release")
    calls = "\n".join(test("archive", "mutants")[3])
    assert "--only smoke" in calls and re.findall(r"(\w+)\.patch", calls) == ["core", "module", "log"], calls


def check_changes():
    """A change repeats only the suites and tests that depend on it."""
    write("docs/UNREAD.md", "changed")
    assert unfinished() == {"structure"}
    write("docs/READ.md", "changed")
    assert unfinished() == {"structure", "cluster-rest"} and "\n    a.reader\n" in test("--remaining")[1]
    code, output, _, calls = test("--all")
    assert code == 0 and len(calls) == 2 and Path("ran").read_text() == "a.reader\n", output
    after = table()
    assert not unfinished() and [after[suite][0] for suite in ("unit", "cluster-rest")] == [head(), head() + "+"], after

    for text, prepare in ("wrong", Path("reader-fails").touch), ("corrected", Path("reader-fails").unlink):
        write("docs/READ.md", text)
        prepare()
        output = test("--all=cluster")[1]
    assert "cluster-rest has repeated these failed tests after a document changed: a.reader\n" in output, output

    for path, affected, other in (("tests/unit/a.c", "unit", "packaging"), ("tests/cluster/a.py", "packaging", "unit"),
                                  ("docs/NEW.md", "packaging", "cluster-rest"), ("fs/README.md", "packaging", "unit")):
        write(path, "")
        left = unfinished()
        assert {affected, "structure"} <= left and other not in left, (path, left)
        os.unlink(path)

    write("fs/core.c", "changed first")
    write("edit", "fs/core.c")
    code, output, _, _ = test("--all=cluster")
    assert code == 1 and "files have changed during the run" in output, output
    os.unlink("edit")

    write("fs/core.c", "changed")
    for repeated in "a.reader\na.other\n", "": # the second time, the results are those of an earlier command
        test("--all=cluster", interrupt_at="--without quick", meanwhile=lambda: write("fs/core.c", "changed again"))
        write("fs/core.c", "changed")
        test("--all=cluster", interrupt_at="--without quick")
        assert Path("ran").read_text() == repeated, "wrong results are kept after a change during a run"


with tempfile.TemporaryDirectory() as tree:
    os.chdir(tree)
    make_tree()
    check_gate()
    check_all()
    check_parts()
    check_release()
    check_changes()
    check_without_mounts()
