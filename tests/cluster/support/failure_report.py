"""The beginning of a failure report. It fits into 20 lines, because a CI service may omit the rest."""
import os, re, traceback

CAUSE_LINES, LOG_LINES = 6, 11
MARK = "FAILED: "
# Log lines, the most important kind first.
KINDS = [re.compile(pattern) for pattern in (
    r"(?i)assertion|Sanitizer|runtime error|daemon_ended number=(6|7|11)\b",
    r"level=error|^paxfsd: |event=(\w*(expire|fence|quarantine)|changes_lost|lock_broken|session_ended|stop_forced)",
    r"event=(daemon_ended|stopping)",
    r"level=warn")]


def describe(error, text):
    frames = [f for f in traceback.extract_tb(error.__traceback__)
              if os.path.basename(f.filename) not in ("child.py", "lane.py", "harness.py")]
    places = ", ".join("%s:%d" % (os.path.basename(f.filename), f.lineno) for f in frames)
    return "%sat %s: %s" % (MARK, places or "the start or the final checks", text)


def cause(output):
    """The result of describe() in a test's output. After a timeout, the end of that output."""
    _, mark, text = output.rpartition(MARK + "at ")
    lines = (mark + text).strip().splitlines()
    if mark and len(lines) > CAUSE_LINES: # a command prints its error last
        lines = lines[:2] + lines[2 - CAUSE_LINES:]
    return "\n".join(lines[-CAUSE_LINES:])


def causes(output):
    """For each failed test in the @output of tests/cluster/run, the lines that explain its failure."""
    return re.findall(r"(?ms)^FAILED +[0-9.]+ s  [^\n]*\n(?:output of the test:\n)?(.*?)\n---- decisive log lines", output)


def decisive_lines(logs):
    """@logs: node -> text. Returns the latest lines of each kind, as far as they fit."""
    found = [set() for _ in KINDS] # a failed assertion repeats the recent lines
    for k, log in logs.items():
        for line in log.splitlines():
            kind = next((i for i, pattern in enumerate(KINDS) if pattern.search(line)), None)
            if kind is not None:
                found[kind].add((line, k))
    chosen = []
    for lines in found: # they begin with the time
        chosen += reversed(sorted(lines, reverse=True)[:LOG_LINES - len(chosen)])
    return ["n%d: %s" % (k, re.sub(r"^time=\S+T| node=n%d\b" % k, "", line)) for line, k in chosen]
