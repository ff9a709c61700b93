"""The top-level folders of the source, each with the folders that it may use. tests/structure/circles.py checks that."""
LIBRARIES = {"base", "consensus", "fs", "rpc", "backup", "state"}
MAY_USE: dict[str, set[str]] = {
    "base": set(),
    "consensus": {"base"},
    "fs": {"base", "consensus"},
    "rpc": {"base", "consensus", "fs"},
    "backup": {"base", "consensus", "fs"},
    "state": {"base", "consensus", "fs", "rpc"},
    "volumes": LIBRARIES,
    "mount-helper": LIBRARIES,
    "node": LIBRARIES | {"mount-helper/holder"},
    "cli": LIBRARIES | {"mount-helper", "volumes"},
}
SOURCE_FOLDERS = tuple(MAY_USE)
OTHER_FOLDERS = ("bench", "packaging", "scripts", "tests")
