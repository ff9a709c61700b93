"""Read calls and initializers from C source. A construct that is not understood raises Mismatch."""
import functools
import json
import re
import subprocess
from pathlib import Path
from typing import Iterable, Iterator

from .layers import SOURCE_FOLDERS

ROOT = Path(__file__).resolve().parents[2]
COMPILER = ("cc", "-I.", "-D_GNU_SOURCE")
STRING = r'"(?:\\.|[^"\\\n])*"'
QUOTED = STRING + r"|'(?:\\.|[^'\\\n])+'"


class Mismatch(Exception):
    """The source disagrees with a table, or with an assumption of the generator."""


def require_none(names: Iterable[str], problem: str) -> None:
    if listed := sorted(names):
        raise Mismatch(f"{problem}: {', '.join(listed)}")


def parse(pattern: str, text: str, origin: str) -> tuple[str, ...]:
    """Return the groups of a pattern that must match the whole text."""
    match = re.fullmatch(pattern, text, re.S)
    if not match:
        raise Mismatch(f"{origin}: {text!r} does not have the form {pattern}")
    return match.groups()


def output(*command: str | Path, stdin: str = "") -> str:
    done = subprocess.run(command, cwd=ROOT, input=stdin, capture_output=True, text=True)
    if done.returncode != 0:
        raise Mismatch(f"{' '.join(map(str, command))} failed:\n{done.stderr}")
    return done.stdout.rstrip()


def c_files() -> list[str]:
    return sorted(str(path.relative_to(ROOT)) for folder in SOURCE_FOLDERS
                  for path in (ROOT / folder).rglob("*.c"))


@functools.cache
def code(path: str) -> str:
    """Return a file without its comments."""
    return re.sub(rf"({QUOTED})|/\*.*?\*/|//[^\n]*", r"\1", (ROOT / path).read_text(), flags=re.S)


def preprocessed(path: str) -> str:
    return output(*COMPILER, "-E", "-P", path)


def items(text: str, start: int) -> list[str]:
    """Split the text from start to the closing bracket at its outermost commas."""
    found, depth = [], 0
    for token in re.compile(QUOTED + r"|[(){},]").finditer(text, start):
        depth += (token[0] in "({") - (token[0] in ")}")
        if depth < 0 or (depth == 0 and token[0] == ","):
            found.append(text[start:token.start()].strip())
            start = token.end()
        if depth < 0:
            return [item for item in found if item]
    raise Mismatch(f"no closing bracket after {text[start:start + 80]!r}")


def calls(text: str, pattern: str) -> Iterator[tuple[str, list[str]]]:
    """Yield the name and arguments of each call of a matching function. Unlike definitions, calls are indented."""
    for match in re.finditer(rf"\b({pattern})\(", text):
        if text[text.rfind("\n", 0, match.start()) + 1] in " #":
            yield match[1], items(text, match.end())


def array(text: str, name: str) -> list[list[str]]:
    """Return the fields of each element of an array of structures."""
    match = re.search(rf"\b{name}\[\w*\] = \{{", text)
    if not match:
        raise Mismatch(f"the array {name} no longer exists")
    return [items(parse(r"(?:\[\w+\] = )?\{(.*\})", element, name)[0], 0) for element in items(text, match.end())]


def string(expression: str) -> str:
    """Return the value of adjacent string literals."""
    parse(rf"(?:{STRING}\s*)+", expression, "expected a string literal")
    return "".join(json.loads(literal) for literal in re.findall(STRING, expression))
