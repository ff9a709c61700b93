"""Limits and exit codes. The compiler evaluates their constants."""
import re
import tempfile
from typing import Iterable, Iterator

from .source import COMPILER, ROOT, output, parse
from .tables import cells, lines, markdown

LIMITS = "scripts/reference_parts/limits.table"
EXIT_CODES = "base/exit_codes.h"


def substitute(text: str, headers: Iterable[str]) -> str:
    """Replace each {EXPRESSION} with its value in C."""
    expressions = re.findall(r"\{(.*?)\}", text)
    includes = "".join(f'#include "{header}"\n' for header in ("stdio.h", *headers))
    prints = "".join(f'printf("%.17g\\n", (double){expression});\n' for expression in expressions)
    with tempfile.TemporaryDirectory() as folder:
        output(*COMPILER, "-x", "c", "-o", folder + "/values", "-", stdin=f"{includes}int main(void) {{\n{prints}}}")
        values = iter(output(folder + "/values").split())
    return re.sub(r"\{.*?\}", lambda _: f"{float(next(values)):,.17g}", text)


def render_limits() -> str:
    first, *rows = lines(LIMITS)
    headers = parse(r"headers: (.*)", first, LIMITS)[0].split()
    return substitute(markdown(("Item", "Limit"), (cells(LIMITS, row, 2) for row in rows)), headers)


def exit_codes() -> Iterator[tuple[str, list[tuple[str, ...]]]]:
    """Yield the commands of each enum, with the value and the meaning of each of their codes."""
    enums, = parse(r".*?#define \w+\n\n(.*)\n\n#endif\n", (ROOT / EXIT_CODES).read_text(), EXIT_CODES)
    for enum in enums.split("\n\n"):
        commands, members = parse(r"/\* ([^\n]*) \*/\nenum [\w ]*\{\n(.*)\n\};", enum, EXIT_CODES)
        yield commands, [parse(r" +\w+ = (\d+), +/\* (.*) \*/", member, EXIT_CODES) for member in members.splitlines()]


def render_exit_codes() -> str:
    rows = [("" if index else commands, value, meaning)
            for commands, codes in exit_codes() for index, (value, meaning) in enumerate(codes)]
    rows.append(("paxfsd under a service manager", "{HOLDER_EXIT_REMOVED}",
                 "this host was removed, or its state directory is an outdated copy"))
    return substitute(markdown(("Command", "Code", "Meaning"), rows), ["mount-helper/holder/holder.h"])
