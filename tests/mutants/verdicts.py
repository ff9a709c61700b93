"""When a failed test counts as the detection of a mutant. A test can also fail because the machine is slow or lacks
something, which would prove nothing about its checks."""
import collections, re

import journal

Outcome = collections.namedtuple("Outcome", "result message") # a result of journal.py
NOT_RUN = Outcome(journal.ERROR, "no test has that name, or it was skipped")
MINIMUM = re.compile(r"too rarely reached|reached_all\(\)") # tests/support/random/reached.h and seeds.py


def of_criterion_run(code, output):
    """@code is None if the program reached the runner's time limit."""
    if code == 0:
        ran = re.search(r"Synthesis: Tested: (\d+)", output)
        return Outcome(journal.PASSED, "") if ran and int(ran[1]) else NOT_RUN
    # A failed check of Criterion, of the tests' own models, or of the product.
    pattern = r"^\[----\] \S+:\d+: Assertion Failed.*(\n\[----\](?! \S+:\d+: ).*){0,3}|^FAILED.*|^.*assertion.*"
    checks = [" ".join(check[0].replace("[----]", "").split()) for check in re.finditer(pattern, output, re.M)]
    if checks:
        return Outcome(journal.FAILED, min(checks, key=lambda check: bool(MINIMUM.search(check))))
    if code is None or re.search(r"^\[FAIL\] .*Timed out", output, re.M):
        return Outcome(journal.TIMEOUT, "timed out")
    return Outcome(journal.ERROR, "\n".join(output.splitlines()[-5:]))


def of_cluster_run(results, causes):
    """@results: {test: result} from the journal. @causes: the messages of the failures, in the same order."""
    failures = [result for result in results.values() if result not in (journal.PASSED, journal.SKIPPED)]
    outcomes = list(map(Outcome, failures, causes + [""] * len(failures)))
    if outcomes:
        return min(outcomes, key=lambda o: (journal.FAILED, journal.TIMEOUT, journal.ERROR).index(o.result))
    if set(results.values()) != {journal.PASSED}:
        return Outcome(journal.ERROR, "the test did not run")
    return Outcome(journal.PASSED, "")


def verdict(outcome, hang):
    """Returns "caught", "MISSED" or "ERROR", and the reason. @hang is the text of the patch's Hang: line, or None."""
    if outcome.result == journal.PASSED:
        return "MISSED", ""
    if MINIMUM.search(outcome.message):
        return "ERROR", "only a minimum was missed: " + outcome.message
    if outcome.result == journal.FAILED or (outcome.result == journal.TIMEOUT and hang and hang in outcome.message):
        return "caught", outcome.message
    if outcome.result == journal.TIMEOUT:
        return "ERROR", "a timeout that the patch does not predict: " + outcome.message
    return "ERROR", "no check failed: " + outcome.message
