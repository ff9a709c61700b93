#!/usr/bin/env python3
"""Check that nothing imports a test file, and that the modules on the runner's path have different names."""
import collections, re, sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
IMPORT = re.compile(r"^\s*(?:from +|import +(?:[\w. ]+, *)*)(test_\w+)", re.M)

problems = ["%s imports %s; move the shared code into a module that is named after its subject" % (path, name)
            for path in sorted(TESTS.rglob("*.py")) for name in IMPORT.findall(path.read_text())]
modules = collections.defaultdict(list)
for path in [*TESTS.glob("cluster/*/*.py"), *TESTS.glob("packaging/*.py")]:
    modules[path.stem].append(str(path))
problems += ["%s have the same name; rename one" % " and ".join(paths) for paths in modules.values() if len(paths) > 1]
sys.exit("\n".join(problems) or 0)
