"""Commands and settings, from the help texts that the programs print."""
import re
from pathlib import Path

from .source import Mismatch, array, code, output, parse, preprocessed, require_none, string
from .tables import markdown

SETTINGS = "state/setting_table.c"
OTHER_PROGRAMS = ("paxfsd", "mount.paxfs", "paxfs-docker", "paxfs-csi")
SUBCOMMANDS_WITH_HELP = {"backup": ["backup run"]}


def groups(programs: Path) -> dict[str, list[str]]:
    """Return the commands below each heading of `paxfs help all`."""
    found = {}
    for paragraph in output(programs / "paxfs", "help", "all").split("\n\n")[1:-1]:
        title, lines = parse(r"([^\n]+):\n(.*)", paragraph, "paxfs help all")
        verbs = dict.fromkeys(parse(r"  ([a-z]+) .*", line, "paxfs help all")[0] for line in lines.splitlines())
        found[title] = [name for verb in verbs for name in (verb, *SUBCOMMANDS_WITH_HELP.get(verb, []))]
    known = {string(name) for name, _ in array(code("cli/paxfs.c"), "verbs")}
    require_none(known.difference(*found.values()), "`paxfs help all` omits")
    return {title: ["paxfs " + name for name in names] for title, names in found.items()}


def help_text(programs: Path, command: str) -> str:
    program, *words = command.split()
    return output(programs / program, *words, "--help")


def config_help(programs: Path) -> tuple[str, ...]:
    """Return the usage of `paxfs config`, the settings of a host, and those of the cluster."""
    return parse(r"(.*)\nThe value default [^\n]*\nSettings of this host:\n(.*)\nSettings of the cluster[^\n]*\n(.*)",
                 help_text(programs, "paxfs config"), "paxfs help config")


def link(command: str) -> str:
    return f"[{command.removeprefix('paxfs ')}](#{command.replace(' ', '-').replace('.', '')})"


def render(programs: Path) -> str:
    if not (programs / "paxfs").exists():
        raise Mismatch(f"{programs} has no programs; run scripts/build")
    grouped = {**groups(programs), "Other programs": list(OTHER_PROGRAMS)}
    blocks = [markdown(("Subject", "Commands"),
                       ((title, ", ".join(map(link, commands))) for title, commands in grouped.items()))]
    for title, commands in grouped.items():
        blocks.append(f"## {title}")
        for command in commands:
            blocks.append(f"### {command}")
            if command == "paxfs config":
                blocks += [f"```text\n{config_help(programs)[0]}\n```", "See the [list of settings](settings.md)."]
            else:
                blocks.append(f"```text\n{help_text(programs, command)}\n```")
    return "\n\n".join(blocks)


def render_settings(programs: Path) -> str:
    defaults = {string(name): string(default) for name, default, *_ in array(preprocessed(SETTINGS), "setting_table")}
    host, cluster = ([parse(r"  ([a-z-]+)  +(.*)", line, "paxfs help config")
                      for line in re.sub(r"\n   +", " ", text).splitlines()] for text in config_help(programs)[1:])
    require_none(set(defaults) ^ {name for name, _ in host + cluster}, f"`paxfs help config` and {SETTINGS} differ in")
    blocks = []
    for scope, settings in ("a host", host), ("the cluster", cluster):
        blocks += [f"## Settings of {scope}",
                   markdown(("Name", "Default", "Values and meaning"),
                            ((f"`{name}`", f"`{defaults[name]}`", meaning) for name, meaning in settings))]
    return "\n\n".join(blocks)
