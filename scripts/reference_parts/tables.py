"""Read the *.table files of the source tree, and write Markdown tables.

A row is one line, with " | " between its cells. A backslash continues it on the next line, and "# " begins a comment
line. Cells contain Markdown, whose links are relative to docs/reference."""
import re
from typing import Iterable, Sequence

from .source import ROOT, Mismatch, require_none


def lines(path: str) -> list[str]:
    text = re.sub(r"\\\n *", "", (ROOT / path).read_text())
    return [line for line in text.splitlines() if line and not re.match(r"#( |$)", line)]


def cells(path: str, line: str, count: int) -> list[str]:
    found = [cell.strip() for cell in line.split(" | ")]
    if len(found) != count or not all(found):
        raise Mismatch(f"{path}: expected {count} cells: {line}")
    return found


def rows(path: str, count: int) -> list[list[str]]:
    found = [cells(path, line, count) for line in lines(path)]
    names = [row[0] for row in found]
    require_none({name for name in names if names.count(name) > 1}, f"{path} repeats")
    return found


def quoted(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def markdown(head: Sequence[str], body: Iterable[Sequence[str]]) -> str:
    return "\n".join("| " + " | ".join(cell.replace("|", r"\|") for cell in row) + " |"
                     for row in (head, ["---"] * len(head), *body))
