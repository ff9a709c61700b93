"""The top-level folders of the source, each with the folders that it may use. tests/structure/circles.py checks that.

The folders of migrate/ lie at different heights, between those of the other libraries. Their order follows from the
rule that folders have no cycles."""
from pathlib import Path

LIBRARIES = {"base", "migrate", "consensus", "fs", "rpc", "backup", "state"}
MAY_USE: dict[str, set[str]] = {
    "base": set(),
    "migrate": {"base", "consensus", "fs", "backup"},
    "consensus": {"base", "migrate"},
    "fs": {"base", "migrate", "consensus"},
    "rpc": {"base", "consensus", "fs"},
    "backup": {"base", "migrate", "consensus", "fs"},
    "state": {"base", "migrate", "consensus", "fs", "rpc"},
    "volumes": LIBRARIES,
    "mount-helper": LIBRARIES,
    "node": LIBRARIES | {"mount-helper/holder"},
    "cli": LIBRARIES | {"mount-helper", "volumes"},
}
SOURCE_FOLDERS = tuple(MAY_USE)
OTHER_FOLDERS = ("bench", "packaging", "scripts", "tests")


def documents(root: Path) -> list[Path]:
    """Return the pages of the manual, and the README.md of each folder that has one."""
    readmes = [page for folder in SOURCE_FOLDERS + OTHER_FOLDERS for page in (root / folder).rglob("README.md")]
    return sorted([*root.glob("*.md"), *root.glob("docs/**/*.md"), *readmes])
