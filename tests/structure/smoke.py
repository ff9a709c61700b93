#!/usr/bin/env python3
"""Check that the selection `smoke` reaches every feature of the selection `quick`."""
import re, subprocess, sys
from pathlib import Path

CLUSTER = Path(__file__).resolve().parent.parent / "cluster"


def sections(selection):
    text = re.sub("#.*", "", (CLUSTER / "selections" / selection).read_text())
    return {heading: tuple(names.split()) for heading, names in re.findall(r"\[([a-z-]+)\]([^[]*)", text)}


tests = subprocess.check_output([CLUSTER / "run", "--list", "--only", "smoke"], text=True).split()
missing = [feature for feature, names in sections("quick").items() if not any(t.startswith(names) for t in tests)]
if missing:
    sys.exit("tests/cluster/selections/smoke has no test of these headings of `quick`: " + ", ".join(missing))
