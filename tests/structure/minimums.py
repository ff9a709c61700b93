#!/usr/bin/env python3
"""Check that each random C test states a minimum, and that a missed minimum fails (tests/support/random/reached.h)."""
import re, sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
RANDOM_KINDS = "crash", "model", "sim", "fuzz"
TOOLS = "coherence", "differential", "fsx", "looks", "races" # each of these folders is one program
STATES, CHECKS, SEEDED = (re.compile(r"\b(%s)\(" % names) for names in
                          ("expect_reached|EXPECT_REACHED", "reached_all", "test_seed|test_seed_from"))

texts = {path: re.sub(r"(?s)/\*.*?\*/", "", path.read_text()) for path in TESTS.rglob("*.[ch]") if path.stem != "reached"}
programs = {TESTS / tool: list((TESTS / tool).glob("*.c")) for tool in TOOLS}
for path in [*TESTS.glob("*/*.c"), *TESTS.glob("unit/*/*.c")]:
    if path.parent.name not in ("support", *TOOLS):
        programs[path] = [path, *path.with_suffix("").glob("*.c")]
problems, checked = [], set()
for program, own in sorted(programs.items()):
    headers = [TESTS / name for path in own for name in re.findall(r'#include "tests/(.+\.h)"', texts[path])]
    # NAME.h declares the functions of NAME.c and NAME_*.c.
    files = {*own, *headers, *(path for h in headers for path in h.parent.glob(h.stem + "*.c"))} & texts.keys()
    if program.parent.name in RANDOM_KINDS or any(SEEDED.search(texts[path]) for path in own):
        if not any(STATES.search(texts[path]) for path in files):
            problems.append("%s states no minimum; use expect_reached()" % program)
        elif not any(CHECKS.search(texts[path]) for path in files):
            problems.append("%s never calls reached_all()" % program)
    if any(CHECKS.search(texts[path]) for path in files):
        checked |= files
problems += ["%s states a minimum, but its program never calls reached_all()" % path
             for path in sorted(texts.keys() - checked) if STATES.search(texts[path])]
sys.exit("\n".join(problems) or 0)
