#!/usr/bin/env python3
"""Check the manual against the source: public names are documented, and relative links resolve."""
import re
import sys
from pathlib import Path
from typing import Iterator

ROOT = Path(__file__).resolve().parents[2]
SOURCE_FOLDERS = ("backup", "base", "consensus", "fs", "mount-helper", "node", "rpc", "volumes")
REFERENCE = "docs/REFERENCE.md"
TROUBLESHOOTING = "docs/TROUBLESHOOTING.md"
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


def missing(page: str, heading: str, names: set[str]) -> Iterator[str]:
    spans = " ; ".join(re.findall(r"`([^`\n]+)`", section(page, heading)))
    for name in sorted(names):
        if not re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", spans):
            yield f"{page}: the section '{heading}' does not describe {name}"


def differences(page: str, heading: str, actual: set[str], documented: set[str]) -> Iterator[str]:
    for name in sorted(actual - documented):
        yield f"{page}: the section '{heading}' does not describe {name}"
    for name in sorted(documented - actual):
        yield f"{page}: the section '{heading}' describes {name}, which is not in the source"


def first_column(page: str, heading: str) -> set[str]:
    return find(r"`(\w+)[`{]", "".join(find(r"^\| (`.*?) \|", section(page, heading))))


def man_options(page: str) -> set[str]:
    """tests/packaging checks that the man pages have exactly the options of --help."""
    return {"-" + name for name in find(r"Fl (-[a-z-]+)", read("packaging/man/" + page))} - {"--help", "--version"}


def check_commands() -> Iterator[str]:
    verbs = find(r'\{"(\w+)", command_\w+\}', source("mount-helper/cli/*.c"))
    subcommands = find(r"^\.It Cm ([a-z]+ [a-z][a-z-]+)\b", read("packaging/man/paxfs.8"))
    yield from missing(REFERENCE, "Commands", {"paxfs " + name for name in verbs | subcommands})
    yield from missing(REFERENCE, "Commands", man_options("paxfs.8"))
    yield from missing(REFERENCE, "The daemon", man_options("paxfsd.8"))


def check_mount_options() -> Iterator[str]:
    text = source("mount-helper/options.c")
    flags = find(r'^\s*\{"(\w+)",', text)
    with_values = find(r'"(\w+)=\w*"', text) - {"comment", "user_id", "group_id"}  # these three are ignored
    yield from missing(REFERENCE, "Mount options", flags | with_values)


def check_metrics() -> Iterator[str]:
    metrics = find(r'"((?:paxfs|process)_\w+)"', source("node/report/metrics*.c"))
    yield from differences(REFERENCE, "Metrics", metrics, first_column(REFERENCE, "Metrics"))


def check_status_codes(code: str) -> Iterator[str]:
    documented = find(r"^- `(\w+)`:", section(TROUBLESHOOTING, "Status codes"))
    codes = find(r'(?:add_reason\(\s*\w+,[^";]+,|\.code =)\s*"(\w+)"', code)
    yield from differences(TROUBLESHOOTING, "Status codes", codes, documented)


def check_events(code: str) -> Iterator[str]:
    for level, heading in ("LOG_ERROR", "Errors"), ("LOG_WARN", "Warnings"):
        events = find(rf'log_event\([^";]*\b{level}\b[^";]*"event=(\w+)', code)
        events |= {name for name in COMPUTED_EVENTS[level] if re.search(rf'"(?:event=)?{name}[" ]', code)}
        yield from differences(TROUBLESHOOTING, heading, events, first_column(TROUBLESHOOTING, heading))


def check_messages(code: str) -> Iterator[str]:
    for quotes in find(r'^- ((?:"[^"]+"(?:,\s+)?)+)', section(TROUBLESHOOTING, "Messages of commands")):
        for message in re.findall(r'"([^"]+)"', " ".join(quotes.split())):
            if message not in code:
                yield f'{TROUBLESHOOTING}: no program prints "{message}"'


def without_code_blocks(page: Path) -> str:
    return re.sub(r"^ *```.*?^ *```", "", page.read_text(), flags=re.M | re.S)


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub generates for the headings of a page."""
    headings = re.findall(r"^#+ (.*)", without_code_blocks(page), re.M)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def check_links() -> Iterator[str]:
    for page in sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")]):
        for link in re.findall(r"\]\((?!\w+:)([^)\s]+)\)", without_code_blocks(page)):
            path, _, anchor = link.partition("#")
            target = page.parent / path if path else page
            if not target.exists() or (anchor and anchor not in anchors(target)):
                yield f"{page.relative_to(ROOT)}: the link to {link} is broken"


def main() -> int:
    code = source(*(folder + "/**/*.[ch]" for folder in SOURCE_FOLDERS))
    problems = [*check_commands(), *check_mount_options(), *check_metrics(), *check_status_codes(code),
                *check_events(code), *check_messages(code), *check_links()]
    for problem in problems:
        print(problem)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
