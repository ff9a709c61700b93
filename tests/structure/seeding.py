#!/usr/bin/env python3
"""Check that no test draws its own seed, and that tests/seeds names existing C test programs: seeding.py BUILD"""
import re, sys
from pathlib import Path

TESTS = Path(__file__).resolve().parent.parent
OWN_SEED = re.compile(r"\b(getrandom|getentropy|arc4random\w*)\(|(seed|\.state) = [^;\n]*\b(clock_\w+|time|getpid)\(|"
                      r"\bsrand(om)?\([^;\n]*(time|getpid)|random\.(Random|seed)\(\)|SystemRandom|"
                      r"(getenv|environ\.get)\(\"PAXFS_SEED\"")
# The two readers of PAXFS_SEED, and the choice of a free port, which must differ between concurrent runs.
ALLOWED = {"support/seed.h", "cluster/support/seeds.py", "cluster/support/harness.py", "structure/seeding.py"}

problems = []
for path in sorted(TESTS.rglob("*")):
    if path.suffix in (".c", ".h", ".py") and str(path.relative_to(TESTS)) not in ALLOWED:
        problems += ["%s: %s; use test_seed() or seeds.current()" % (path, found[0])
                     for found in OWN_SEED.finditer(path.read_text())]
for line in (TESTS / "seeds").read_text().splitlines():
    entry = line.partition("#")[0].strip()
    if entry and not re.fullmatch(r"[a-z0-9_.]+ +[0-9]+", entry):
        problems.append("tests/seeds: '%s' is not a test and a decimal seed" % entry)
    elif entry and "." not in entry and not any(TESTS.glob(entry.split()[0].replace("_", "/**/", 1) + ".c")):
        problems.append("tests/seeds: %s is not a test program" % entry.split()[0])
sys.exit("\n".join(problems) or 0)
