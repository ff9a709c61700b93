"""JSON keys, from their tables, which have these kinds of lines:

    ## COMMAND              begins the output of a command
    > TEXT                  an introduction
    source: FILE...         the C files that pack the output
    skip: KEY; ...          packed strings that are not keys of the output, and expressions that compute a key
    KEY... | TYPE | TEXT    a row, indented below its object or array; KEY* is not a literal in a pack call
    internal: FILE...       C files that pack no --json output

This module compares the names in the tables with the pack calls in the source. The nesting, the types and the computed
keys are compared with real output by tests/cluster/status/test_reference.py."""
import re
import textwrap
from dataclasses import dataclass, field
from typing import Iterator

from .source import c_files, calls, code, parse, require_none, string
from .tables import cells, lines, markdown, quoted

TABLES = ("node/report/status.table", "cli/json.table")
OWN_TABLE_ROWS = 4  # an object with this many rows gets a heading


@dataclass
class Row:
    keys: list[str]
    type: str
    meaning: str
    children: list["Row"] = field(default_factory=list)

    def names(self) -> list[str]:
        return [key.rstrip("*") + ("[]" if self.type == "array" else "") for key in self.keys]


@dataclass
class Output:
    command: str
    introduction: list[str] = field(default_factory=list)
    sources: set[str] = field(default_factory=set)
    skipped: set[str] = field(default_factory=set)
    rows: list[Row] = field(default_factory=list)

    def keys(self) -> set[str]:
        return {key for _, row in walk(self.rows, [""]) for key in row.keys}

    def types(self) -> dict[str, str]:
        """Return the type of each path, such as members.name."""
        return {path.replace("[]", ""): row.type for paths, row in walk(self.rows, [""]) for path in paths}


def walk(rows: list[Row], prefixes: list[str]) -> Iterator[tuple[list[str], Row]]:
    """Yield the rows and their descendants, each with the paths of its keys."""
    for row in rows:
        paths = [prefix + name for prefix in prefixes for name in row.names()]
        yield paths, row
        yield from walk(row.children, [path + "." for path in paths])


def add_row(rows: list[Row], table: str, line: str) -> None:
    keys, kind, meaning = cells(table, line, 3)
    parse("string|number|boolean|object|array", kind, table)
    for _ in range((len(line) - len(line.lstrip())) // 2):
        rows = rows[-1].children
    rows.append(Row(keys.split(), kind, meaning))


def read() -> tuple[list[Output], set[str]]:
    """Return the outputs and the internal files."""
    outputs: list[Output] = []
    internal: set[str] = set()
    for table in TABLES:
        for line in lines(table):
            match line.split(" ", 1):
                case "##", command:
                    outputs.append(Output(command))
                case ">", text:
                    outputs[-1].introduction.append(text)
                case "source:", paths:
                    outputs[-1].sources.update(paths.split())
                case "skip:", keys:
                    outputs[-1].skipped.update(keys.split("; "))
                case "internal:", paths:
                    internal.update(paths.split())
                case _:
                    add_row(outputs[-1].rows, table, line)
    return outputs, internal


def packed_keys(path: str) -> Iterator[str]:
    """Yield each key that a file packs, or the expression that computes it."""
    for function, arguments in calls(code(path), r"pack_\w+"):
        key = arguments[1] if len(arguments) > 1 else "NULL"
        if choice := re.fullmatch(r'[^?]+\?\s*"(\w+)"\s*:\s*"(\w+)"', key):
            yield from choice.groups()
        elif key.startswith('"'):
            yield string(key)
        elif key != "NULL" and function.startswith(("pack_key_", "pack_begin")):
            yield key


def check(outputs: list[Output], internal: set[str]) -> None:
    tables = " or ".join(TABLES)
    packed = {path: keys for path in c_files() if (keys := set(packed_keys(path)))}
    listed = internal.union(*(output.sources for output in outputs))
    require_none(listed - set(packed), f"{tables} names files that have moved or pack no keys")
    require_none(set(packed) - listed, f"{tables} needs a `source:` or `internal:` line for")
    for path in sorted(listed - internal):
        known = (output.keys() | output.skipped for output in outputs if path in output.sources)
        require_none(packed[path].difference(*known), f"{tables} has no row for these keys of {path}")
    for output in outputs:
        literal = {key for key in output.keys() if not key.endswith("*")} | output.skipped
        require_none(literal.difference(*(packed[path] for path in output.sources)),
                     f"{tables} has keys of `{output.command}` that its sources do not pack")


def table_of(rows: list[Row]) -> str:
    return markdown(("Key", "Type", "Meaning"),
                    ((quoted(paths), row.type, row.meaning) for paths, row in walk(rows, [""])))


def wrapped(text: str) -> str:
    return textwrap.fill(text, 120, break_long_words=False, break_on_hyphens=False)


def render() -> str:
    outputs, internal = read()
    check(outputs, internal)
    blocks = [wrapped(", ".join(f"[{o.command}](#paxfs-{o.command.lower().replace(' ', '-')})" for o in outputs))]
    for output in outputs:
        blocks += [f"## paxfs {output.command}", *map(wrapped, output.introduction)]
        if small := [row for row in output.rows if len(list(walk(row.children, []))) < OWN_TABLE_ROWS]:
            blocks.append(table_of(small))
        for row in output.rows:
            if row not in small:
                blocks += [f"### {quoted(row.names())}", wrapped(row.meaning + "."), table_of(row.children)]
    return "\n\n".join(blocks)
