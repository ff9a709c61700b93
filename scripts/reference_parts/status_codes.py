"""Status codes, from their table. It must have exactly the codes and verdicts that the source emits."""
import re
from typing import Iterator

from .source import c_files, calls, code, parse, require_none, string
from .tables import markdown, rows

TABLE = "node/report/health/codes.table"
VERDICTS = {"NONE": "fine", "DEGRADED": "degraded", "MOUNT": "not working", "HOST": "not working"}
# For a code that is not a literal in its call: the file whose `.code = "..."` initializers supply it.
INDIRECT = {"problems[i].code": "node/snapshots/job_report.c"}


def initialized_codes(path: str) -> list[str]:
    return re.findall(r'\.code = "(\w+)"', code(path))


def emitted() -> Iterator[tuple[str, str]]:
    """Yield each code with each verdict that it can cause."""
    impact = f"IMPACT_({'|'.join(VERDICTS)})"
    for path in c_files():
        for _, (_, impacts, name, *_) in calls(code(path), "health_add_reason"):
            names = initialized_codes(INDIRECT[name]) if name in INDIRECT else [string(name)]
            for one in filter(None, parse(rf"(?:[^?]+\?\s*{impact}\s*:\s*)?{impact}", impacts, path)):
                yield from ((name, VERDICTS[one]) for name in names)
        if path not in INDIRECT.values():  # only health_add_reason() changes the verdict
            yield from ((name, "fine") for name in initialized_codes(path))
        for name in re.findall(r'pack_key_text\([^,]+,\s*"code",\s*"(\w+)"', code(path)):
            yield name, "no daemon"


def render() -> str:
    table = sorted(rows(TABLE, 3))
    listed = {f"{name} ({verdict})" for name, verdicts, _ in table for verdict in verdicts.split(", ")}
    actual = {f"{name} ({verdict})" for name, verdict in emitted()}
    require_none(actual - listed, f"{TABLE} has no row for")
    require_none(listed - actual, f"{TABLE} has rows that nothing emits")
    return markdown(("Code", "Verdict", "Meaning"), ((f"`{name}`", *rest) for name, *rest in table))
