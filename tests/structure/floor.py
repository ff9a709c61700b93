#!/usr/bin/env python3
"""Check that only migrate/ knows the feature levels below LEVEL_FLOOR and the releases that had them.

No other source may use the name or the number of such a level, name such a release, or include the header with the
names. The code that decides what is stored may not use LEVEL_FLOOR either, because an old log must apply in the same way
after the floor has risen. The tests, the benchmarks and the manual are not checked."""
import os
import re
import sys
from pathlib import Path
from typing import Iterator

ROOT = Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path.append(str(ROOT / "scripts"))
from reference_parts.layers import OTHER_FOLDERS, SOURCE_FOLDERS

FOLDERS = sorted({*SOURCE_FOLDERS, *OTHER_FOLDERS} - {"migrate", "tests", "bench"})
STORING = "consensus/", "fs/apply/", "fs/store/", "backup/"
OLD_NAMES = "migrate/old_levels.h"

# For each file, the findings that it may contain.
ALLOWED: dict[str, set[str]] = {
    "volumes/csi/identity.c": {"1.0.0"},  # the version of CSI
}

DEFINITION = re.compile(r"^ *(LEVEL_\w+) = (\w+)(?: \+ (\d+))?,", re.M)
# A comment or a string may continue on the next line.
GAP = r'(?:[ \t]+|[ \t]*"?\n[ \t]*(?:\*|#|")?[ \t]*)'
COMPARISON = r"(?:[<>]=?|[=!]=|-(?:lt|le|gt|ge|eq|ne))"
NUMBERED_LEVELS = (
    re.compile(rf"\blevels?{GAP}(\d+)\b", re.I),
    re.compile(rf"level\w*(?:\([^()\n]*\))?[\"'}}\]]* (?:{COMPARISON}|=) (\d+)\b"),
    re.compile(rf"\b(\d+) {COMPARISON} [\w.>-]*level\b"),
)
# Four numbers are an address.
VERSION = re.compile(rf"(?<![\w.])(\d+)\.(\d+)\.\d(?!\.?\d)|\b(?:paxfs|versions?|releases?){GAP}(\d+)\.(\d+)(?!\.?\d)", re.I)


def read_levels(header: str, known: dict[str, int]) -> dict[str, int]:
    """The levels that @header defines. Their definitions may use the @known ones."""
    levels: dict[str, int] = {}
    path = ROOT / header
    for name, value, step in DEFINITION.findall(path.read_text() if path.exists() else ""):
        levels[name] = (int(value) if value.isdigit() else (known | levels)[value]) + int(step or 0)
    return levels


def read_versions() -> list[tuple[int, int]]:
    """The major and minor version of each finished level."""
    pairs = re.findall(r"\{(\d+), (\d+)\}", (ROOT / "tests/unit/base/level.c").read_text())
    return [(int(major), int(minor)) for major, minor in pairs]


class Past:
    """The levels and releases below the floor."""

    def __init__(self) -> None:
        current = read_levels("base/level.h", {})
        self.floor = current["LEVEL_FLOOR"]
        self.names = {*read_levels(OLD_NAMES, current), *(name for name in current if current[name] < self.floor)}
        self.versions = read_versions()[:self.floor - 1]

    def find(self, text: str) -> Iterator[re.Match[str]]:
        yield from (found for found in re.finditer(r"\bLEVEL_\w+", text) if found[0] in self.names)
        yield from re.finditer(rf'#include "{re.escape(OLD_NAMES)}"', text)
        for pattern in NUMBERED_LEVELS:  # the level 0 means "none" or "unknown"
            yield from (found for found in pattern.finditer(text) if 0 < int(found[1]) < self.floor)
        for found in VERSION.finditer(text):
            if tuple(int(number) for number in found.groups() if number) in self.versions:
                yield found


def check_patterns(past: Past) -> None:
    """A pattern that matches nothing would let every source pass."""
    old = ("LEVEL_FIRST", f'#include "{OLD_NAMES}"', "m->level < 12", "store_level(s) >= 5", "3 <= h->config.level",
           'status["level"] == 7', '[ "$level" -lt 9 ]', "feature level 12", "feature level\n * 12", "before 0.14.2.",
           "paxfs 1.0.0", "version 0.9 wrote")
    current = ("LEVEL_FLOOR", "m->level == 0", f"feature level {past.floor}", "10.0.1.0", "LMDB 0.9.24", "0.5 s")
    wrong = [text for text in old + current if any(past.find(text)) != (text in old)]
    if wrong:
        sys.exit(f"floor.py: the patterns are wrong about {wrong}; update the test")


def sources() -> Iterator[Path]:
    for top in FOLDERS:
        for folder, subfolders, names in os.walk(ROOT / top):
            subfolders[:] = sorted(set(subfolders) - {"__pycache__"})
            yield from (Path(folder, name) for name in sorted(names) if not name.endswith(".md"))


def main() -> int:
    past = Past()
    check_patterns(past)
    unused = {(name, finding) for name, findings in ALLOWED.items() for finding in findings}
    status = 0
    for source in sources():
        name, text = str(source.relative_to(ROOT)), source.read_text(errors="replace")
        if name.startswith(STORING) and "LEVEL_FLOOR" in text:
            print(f"{name} uses LEVEL_FLOOR, which rises at each release; add a row to a table in migrate/ instead")
            status = 1
        for found in sorted(past.find(text), key=lambda found: found.start()):
            finding = " ".join(found[0].split())
            unused.discard((name, finding))
            if finding not in ALLOWED.get(name, ()):
                line = text.count("\n", 0, found.start()) + 1
                print(f"{name}:{line}: '{finding}' is below the floor; delete it, or move its code to migrate/")
                status = 1
    for name, finding in sorted(unused):
        print(f"{name} no longer contains '{finding}'; remove it from ALLOWED in floor.py")
        status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
