#!/usr/bin/env python3
"""Check that the scripts of the packages have the floor of base/level.h, and that the playbook has the same check."""
import pathlib, re, sys, textwrap

TOP = pathlib.Path(__file__).resolve().parents[2]


def find(pattern: str, path: str) -> str:
    found = re.search(pattern, (TOP / path).read_text(), re.M | re.S)
    if not found:
        sys.exit(f"floor_check.py: {path} no longer matches {pattern}; update the test")
    return found[1]


def main() -> None:
    floor = "LEVEL_FLOOR"
    while not floor.isdigit():
        floor = find(rf"\b{floor} = (\w+)", "base/level.h")
    version = find(r'^#define FLOOR_RELEASE "(.*?)"', "base/level.h")
    for script in "packaging/preinst", "packaging/postinst":
        if find(r"^(floor=\d+ floor_version=[\d.]+)", script) != f"floor={floor} floor_version={version}":
            sys.exit(f"{script} needs floor={floor} floor_version={version}")
    check = r"(^ *floor=.*?^ *\)$)"
    if textwrap.dedent(find(check, "packaging/ansible/paxfs.yml")) != find(check, "packaging/preinst"):
        sys.exit("packaging/ansible/paxfs.yml has an outdated copy of the check in packaging/preinst; copy it again")


if __name__ == "__main__":
    main()
