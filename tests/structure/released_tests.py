#!/usr/bin/env python3
"""Check which tests the suite `last-release` runs, and how it counts them, in a repository with a stand-in runner."""
import os, re, shutil, subprocess, tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
RUNNER = """#!/bin/bash
[ "$1" != --list ] || exec sed -n 's/^def \\(.*\\)(c).*/a.\\1/p' "$(dirname "$0")/test_a.py"
for name in "${@:3}"; do
    [ "$name" = "a.$LOST" ] || echo "$([ "$name" = "a.$BAD" ] && echo FAILED || echo ok)  0.1 s  a: ${name#a.}"
done
"""
TESTS = """import shared
from shared import expect
def helper(): return 1
def same(c): helper()
def edited(c): return 1
def removed(c): pass
def imports(c): expect()
def qualifies(c): shared.expect()
def reads(c): open("RECIPES.md")
def upgrades(c): expect(), shared.released_programs()
"""
SHARED = "CODE = 1\ndef expect(): return CODE\ndef released_programs(): pass\n"


def suite(*arguments, **environment):
    result = subprocess.run(["tests/compat/released-tests", "HEAD", *arguments], env=dict(os.environ, **environment),
                            stdout=subprocess.PIPE, text=True)
    return result.returncode, result.stdout.splitlines()


def check_totals(code, totals, may_fail="", **environment):
    Path("tests/compat/may-fail").write_text(may_fail)
    found, lines = suite(**environment)
    assert (found, lines[-1]) == (code, totals), lines


last = re.search(r"(?m)^last_release=(\w+)", (ROOT / "scripts/suite").read_text())[1]
listed = set(re.findall(r"(?m)^\w+", (ROOT / "tests/compat/may-fail").read_text()))
assert listed <= {last}, "tests/compat/may-fail has entries of earlier releases; delete them"

with tempfile.TemporaryDirectory() as tree:
    os.chdir(tree)
    for path, text in {"cluster/run": RUNNER, "cluster/test_a.py": TESTS, "cluster/shared.py": SHARED,
                       "compat/may-fail": ""}.items():
        Path("tests", path).parent.mkdir(parents=True, exist_ok=True)
        Path("tests", path).write_text(text)
    os.chmod("tests/cluster/run", 0o755)
    for name in "released-tests", "sameness.py":
        shutil.copy(ROOT / "tests/compat" / name, "tests/compat")
    subprocess.run("git init -q && git add . && git -c user.name=test -c user.email=test@localhost "
                   "-c commit.gpgsign=false commit -qm release", shell=True, check=True)
    assert suite("--list") == (0, ["a.reads"])

    Path("tests/cluster/shared.py").write_text(SHARED.replace("1", "2") + "def helper(): return 1 # moved\n")
    Path("tests/cluster/test_a.py").write_text(TESTS.replace("def helper(): return 1", "from shared import helper")
                                               .replace("return 1", "return 2").replace("removed", "added"))
    # `upgrades` has changed too, but it runs an earlier release.
    assert suite("--list") == (0, ["a.edited", "a.removed", "a.imports", "a.qualifies", "a.reads"])

    entry = "HEAD internals: a reason\n    a.edited\n"
    check_totals(1, "4 passed, 1 failed, 0 skipped", entry, BAD="removed")
    check_totals(0, "4 passed, 0 failed, 1 skipped", entry, BAD="edited")
    check_totals(1, "4 passed, 1 failed, 0 skipped", entry, LOST="edited")
    check_totals(1, "0 passed, 1 failed", entry.replace("internals", "disagrees"))
    check_totals(1, "0 passed, 1 failed", entry.replace("edited", "unknown"))
