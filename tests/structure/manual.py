#!/usr/bin/env python3
"""Check the manual: its log events and messages are those of the source, and its relative links resolve.

reference.py checks the generated pages."""
import re
import sys
from pathlib import Path
from typing import Iterator

ROOT = Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path.append(str(ROOT / "scripts"))
from reference_parts.layers import SOURCE_FOLDERS, documents

EVENTS = "docs/reference/log-events.md"
ERRORS = "docs/reference/errors.md"
# Events whose name is not in the format string of their log_event() call.
COMPUTED_EVENTS = {
    "LOG_ERROR": {"changes_not_saved"},
    "LOG_WARN": {"changes_saved", "join_refused", "lease_lost", "slow_links", "suspect_leader"},
}


def read(path: str) -> str:
    return (ROOT / path).read_text()


def source(*patterns: str) -> str:
    """Return the text of the matching C files, with adjacent string literals joined."""
    text = "\n".join(path.read_text() for pattern in patterns for path in sorted(ROOT.glob(pattern)))
    return re.sub(r'(?<!\\)"\s*"', "", text)


def find(pattern: str, text: str) -> set[str]:
    """Return all matches. A pattern that no longer matches the source must not pass silently."""
    names = set(re.findall(pattern, text, re.M))
    if not names:
        sys.exit(f"manual.py: the pattern {pattern!r} matches nothing; update the test")
    return names


def section(page: str, heading: str) -> str:
    """Return the text below a heading, including its subsections."""
    match = re.search(rf"^(#+) {re.escape(heading)}\n(.*?)(?=^(?!\1#)#+ |\Z)", read(page), re.M | re.S)
    if not match:
        sys.exit(f"{page} has no section '{heading}'")
    return match[2]


def differences(page: str, heading: str, actual: set[str], documented: set[str]) -> Iterator[str]:
    for name in sorted(actual - documented):
        yield f"{page}: the section '{heading}' does not describe {name}"
    for name in sorted(documented - actual):
        yield f"{page}: the section '{heading}' describes {name}, which is not in the source"


def first_column(page: str, heading: str) -> set[str]:
    return find(r"`(\w+)[`{]", "".join(find(r"^\| (`.*?) \|", section(page, heading))))


def check_events(code: str) -> Iterator[str]:
    for level, heading in ("LOG_ERROR", "Errors"), ("LOG_WARN", "Warnings"):
        events = find(rf'log_event\([^";]*\b{level}\b[^";]*"event=(\w+)', code)
        events |= {name for name in COMPUTED_EVENTS[level] if re.search(rf'"(?:event=)?{name}[" ]', code)}
        yield from differences(EVENTS, heading, events, first_column(EVENTS, heading))


def check_messages(code: str) -> Iterator[str]:
    for quotes in find(r'^- ((?:"[^"]+"(?:,\s+)?)+)', section(ERRORS, "Messages of commands")):
        for message in re.findall(r'"([^"]+)"', " ".join(quotes.split())):
            if message not in code:
                yield f'{ERRORS}: no program prints "{message}"'


def without_code_blocks(page: Path) -> str:
    return re.sub(r"^ *```.*?^ *```", "", page.read_text(), flags=re.M | re.S)


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub generates for the headings of a page."""
    headings = re.findall(r"^#+ (.*)", without_code_blocks(page), re.M)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def check_links() -> Iterator[str]:
    for page in documents(ROOT):
        for link in re.findall(r"\]\((?!\w+:)([^)\s]+)\)", without_code_blocks(page)):
            path, _, anchor = link.partition("#")
            target = page.parent / path if path else page
            if not target.exists() or (anchor and anchor not in anchors(target)):
                yield f"{page.relative_to(ROOT)}: the link to {link} is broken"


def main() -> int:
    code = source(*(folder + "/**/*.[ch]" for folder in SOURCE_FOLDERS))
    problems = [*check_events(code), *check_messages(code), *check_links()]
    for problem in problems:
        print(problem)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
