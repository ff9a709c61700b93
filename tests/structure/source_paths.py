#!/usr/bin/env python3
"""Check that the source paths in the manual exist, and so do the pages that comments in the source name.

manual.py checks the links between the pages."""
import re
import sys
from pathlib import Path
from typing import Iterator

ROOT = Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path.append(str(ROOT / "scripts"))
from reference_parts.layers import OTHER_FOLDERS, SOURCE_FOLDERS, documents

FOLDERS = SOURCE_FOLDERS + OTHER_FOLDERS
SOURCE_PATH = re.compile(rf"(?<![\w/.-])(?:{'|'.join(FOLDERS)})/[\w/.*-]*")
PAGE = re.compile(r"\b(?:docs/[\w/-]+|[\w/-]+/README)\.md\b")
PLACEHOLDER = re.compile(r"/[A-Z]+\b")  # as in tests/KIND/NAME.c


def exists(path: str) -> bool:
    """A path may contain wildcards, and may name a module without the suffix of its header or source."""
    return any(any(ROOT.glob(path.rstrip("/.") + suffix)) for suffix in ("", ".[ch]"))


def paths_in_manual() -> Iterator[tuple[Path, str]]:
    for page in documents(ROOT):
        for code in re.findall(r"```.*?```|`[^`]+`", page.read_text(), re.S):
            for path in SOURCE_PATH.findall(code):
                yield page, PLACEHOLDER.split(path)[0]


def pages_in_source() -> Iterator[tuple[Path, str]]:
    for folder in FOLDERS:
        for source in sorted((ROOT / folder).rglob("*.[ch]")):
            for path in PAGE.findall(source.read_text()):
                yield source, path


def main() -> int:
    in_manual, in_source = list(paths_in_manual()), list(pages_in_source())
    if not in_manual or not in_source:
        sys.exit("source_paths.py: a pattern matches nothing; update the test")
    missing = [(origin, path) for origin, path in in_manual + in_source if not exists(path)]
    for origin, path in missing:
        print(f"{origin.relative_to(ROOT)}: {path} does not exist; correct the path")
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
