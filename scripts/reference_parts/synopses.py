"""The synopses of paxfs(8), from the usage lines of the help texts.

In the page, the comment "Usage of WORDS" is followed by a generated list item for each usage line that begins with
these words. A line belongs to the longest such comment."""
import re
from pathlib import Path

from .commands import groups, help_text
from .source import require_none

PAGE = "packaging/man/paxfs.8"
ITEMS = re.compile(r'^(\.\\" Usage of (.*)\n)(?:\.It .*\n)*', re.M)
# The alternatives of one argument, as in DIR|MNT, stay together.
TOKEN = re.compile(r"[A-Z]+(?:\|(?!--)[^][|\s]+)+|[^][|\s]+(?:\[[:@][A-Z]+\])?|\S")
BRACKETS = {"[": "Oo", "]": "Oc"}


def usage_lines(text: str) -> list[str]:
    """Return the forms of a command, without the program's name and the descriptions beside them."""
    forms: list[str] = []
    for line in text.removeprefix("usage:").splitlines():
        if not line.startswith(" "):
            break
        form = re.split(r"  |(?<=\]) (?=[a-z])", line.strip())[0]
        if form.startswith("paxfs "):
            forms.append(form.removeprefix("paxfs "))
        elif form.startswith("["):
            forms[-1] += " " + form
    return forms


def all_forms(programs: Path) -> list[str]:
    forms: list[str] = []
    for commands in groups(programs).values():
        for command in commands:
            added = usage_lines(help_text(programs, command))
            # The help of a subcommand replaces the summary in the help of its command.
            names = [form.split()[:2] for form in added]
            forms = [form for form in forms if form.split()[:2] not in names] + added
    return forms


def list_item(form: str) -> str:
    words, previous = [".It"], ""
    for token in TOKEN.findall(form):
        if token == "|":
            words.append(token)
        elif token in BRACKETS:
            previous = BRACKETS[token]
            words.append(previous)
        elif re.match(r"--?[a-z]", token):
            previous = "Fl"
            words += [previous, token[1:]]
        else:
            macro = "Ar" if re.search("[A-Z0-9]", token) else "Cm"
            name = re.sub(r"\b[A-Z_]+\b", lambda word: word[0].lower().replace("_", "-"), token)
            words += [name] if macro == previous else [macro, name]
            previous = macro
    return " ".join(words) + "\n"


def updated(page: str, programs: Path) -> str:
    items = {words: "" for _, words in ITEMS.findall(page)}
    missing = []
    for form in all_forms(programs):
        if candidates := [words for words in items if f"{form} ".startswith(f"{words} ")]:
            items[max(candidates, key=len)] += list_item(form)
        else:
            missing.append(form)
    require_none(missing, f"{PAGE} needs a comment 'Usage of' and a description for")
    require_none((words for words in items if not items[words]), f"{PAGE} describes forms that no help text has")
    return ITEMS.sub(lambda match: match[1] + items[match[2]], page)
