#!/usr/bin/env python3
"""Check which failures count as the detection of a mutant (tests/mutants/verdicts.py)."""
import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parent.parent
sys.path[:0] = [str(TESTS / "mutants"), str(TESTS / "cluster" / "support")]
sys.dont_write_bytecode = True
from verdicts import of_cluster_run, of_criterion_run, verdict

WAIT = "not within 50 s: the standby takes the lock"
MINIMUM = "FAILED: too rarely reached states: 1, minimum 2\n"
CASES = [ # the outcome, the patch's Hang: line, and the verdict
    (of_cluster_run({"a": "failed"}, ["the old owner wrote"]), None, "caught"),
    (of_cluster_run({"a": "error", "b": "failed"}, ["OSError", "the old owner wrote"]), None, "caught"),
    (of_cluster_run({"a": "passed"}, []), None, "MISSED"),
    (of_cluster_run({"a": "timeout"}, [WAIT]), None, "ERROR"),
    (of_cluster_run({"a": "timeout"}, [WAIT]), "the standby takes the lock", "caught"),
    (of_cluster_run({"a": "timeout"}, [WAIT]), "a node that leads", "ERROR"),
    (of_cluster_run({"a": "error"}, ["the cluster did not start"]), None, "ERROR"),
    (of_cluster_run({"a": "error"}, ["the cluster did not start"]), "did not start", "ERROR"),
    (of_cluster_run({"a": "skipped"}, []), None, "ERROR"),
    (of_cluster_run({}, []), None, "ERROR"),
    (of_criterion_run(1, "[----] a.c:7: Assertion Failed\n[FAIL] a::b: (0.01s)"), None, "caught"),
    (of_criterion_run(1, "[FAIL] a::b: Timed out. (10.00s)"), None, "ERROR"),
    (of_criterion_run(1, MINIMUM + "[----] a.c:7: Assertion Failed\n[----]   reached_all()"), None, "ERROR"),
    (of_criterion_run(1, MINIMUM + "[----] a.c:7: Assertion Failed\n[----]   found 1"), None, "caught"),
    (of_cluster_run({"a": "failed"}, ["too rarely reached, with a minimum of 1: kill: 0"]), None, "ERROR"),
    (of_criterion_run(None, ""), None, "ERROR"),
    (of_criterion_run(None, ""), "timed out", "caught"),
    (of_criterion_run(127, "error while loading shared libraries"), None, "ERROR"),
    (of_criterion_run(0, "[====] Synthesis: Tested: 1 | Passing: 1"), None, "MISSED"),
    (of_criterion_run(0, "[====] Synthesis: Tested: 0 | Passing: 0"), None, "ERROR"),
]
wrong = ["%s with Hang: %s is %s, not %s" % (outcome, hang, verdict(outcome, hang)[0], expected)
         for outcome, hang, expected in CASES if verdict(outcome, hang)[0] != expected]
sys.exit("\n".join(wrong) or 0)
