"""Metrics, from their tables and HELP texts. tests/cluster/status/test_reference.py compares them with a daemon's."""
import re
from typing import Iterator, NamedTuple

from .source import array, calls, code, preprocessed, require_none, string
from .tables import markdown

SOURCE = "node/report/metrics.c"
# The labels that appear only in format strings.
LABELS = {"paxfs_info": "node,version,cluster", "paxfs_problem": "code", "paxfs_queue_length": "queue",
          "paxfs_operation_duration_seconds": "operation", "paxfs_degraded": "code"}
# A metric belongs to the first subject whose pattern occurs in its name.
SUBJECTS = {
    "Health": "_(info|uptime|working|problem|degraded|leader|serving|elections|voters|arbiter|one_copy)",
    "Incidents": "paxfs_unacknowledged_",
    "Members": "_member_",
    "The mount": "paxfs_(mount|calls|read|written|operation|errors)",
    "Locks and fences": "_(fence|barred|lock)",
    "Write-behind": "_(ahead|buffered|claims|terms|changes_lost|losses|recall)",
    "Space and quotas": "_(space|inodes|disk|quota)",
    "Snapshots and backups": "_(tree_snapshot|backup|restores)",
    "Light members": "_(light|cache)",
    "Log and store": "paxfs_(slots|change_|log|store|snapshots|damaged|scrub|quarantined)",
    "Memory and queues": "_(memory|held|changes_bytes|queue)",
}


class Metric(NamedTuple):
    name: str
    type: str
    labels: str
    help: str


def read() -> Iterator[Metric]:
    text = preprocessed(SOURCE)
    for table, labels in ("of_status", ""), ("of_stats", ""), ("of_member", "member"):
        for name, kind, _, meaning, _ in array(text, table):
            yield Metric(string(name), string(kind), labels, string(meaning))
    for _, name, meaning in array(text, "stages"):
        yield Metric(string(name), "histogram", "", string(meaning))
    for _, (*_, label, name, meaning) in calls(text, "print_counts"):
        yield Metric(string(name), "counter", string(label), string(meaning))
    for function in text.split("\n}\n"):
        constants = dict(re.findall(r'const char (\w+)\[\] = ("\w+");', function))
        for _, (_, name, kind, meaning) in calls(function, "print_head"):
            if meaning.startswith('"'):  # the other calls print the metrics above
                name = string(constants.get(name, name))
                yield Metric(name, string(kind), LABELS.get(name, ""), string(meaning))


def row(metric: Metric) -> tuple[str, str, str]:
    labels = "{" + metric.labels + "}" if metric.labels else ""
    return f"`{metric.name}{labels}`", metric.type, metric.help.removesuffix(".")


def render() -> str:
    remaining = {metric.name: metric for metric in read()}
    named = set(re.findall(r'"((?:paxfs|process)_\w+)', code(SOURCE)))
    require_none(named - set(remaining), f"{SOURCE} prints these in a way that {__file__} does not understand")
    blocks = []
    for subject, pattern in SUBJECTS.items():
        rows = [row(remaining.pop(name)) for name in sorted(remaining) if re.search(pattern, name)]
        blocks += [f"## {subject}", markdown(("Metric", "Type", "Meaning"), rows)]
    require_none(remaining, f"SUBJECTS in {__file__} has no pattern for")
    return "\n\n".join(blocks)
