"""Mount options: the described ones from their table, and the generic ones from the parser."""
import re
import textwrap

from .source import array, code, require_none, string
from .tables import markdown, quoted, rows

SOURCE = "mount-helper/options.c"
TABLE = "mount-helper/options.table"


def render() -> str:
    flags = [string(name) for name, _, _ in array(code(SOURCE), "flag_options")]
    with_values = set(re.findall(r'"(\w+=\w*|\w-)"', code(SOURCE))) - {"cache="}  # each cache mode has a row
    switches = set(re.findall(r'text_is\(text, size, "(\w+)"\)', code(SOURCE)))
    table = [(names.split(), meaning) for names, meaning in rows(TABLE, 2)]
    described = {re.sub(r"[A-Z]+$", "", name) for names, _ in table for name in names}
    require_none((with_values | switches) - described, f"{TABLE} has no row for")
    require_none(described - with_values - switches - set(flags), f"{TABLE} has options that {SOURCE} lacks")
    generic = quoted(flag for flag in flags if flag not in described)
    return "\n\n".join((markdown(("Option", "Meaning"), ((quoted(names), meaning) for names, meaning in table)),
                        textwrap.fill(f"The other valid options are these generic ones of mount(8): {generic}.", 120)))
