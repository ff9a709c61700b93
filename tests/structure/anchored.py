#!/usr/bin/env python3
"""The code that keeps the daemon's state passes each path through ANCHORED() (base/anchor.h)."""
import glob, os, re, sys

REPOSITORY = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
SOURCES = "base/disk*.c", "base/note.c", "fs/store/**/*.c", "fs/writebehind/**/*.c", "node/**/*.c", "state/**/*.c"
CALL = re.compile(r"(?<![\w.>])(f?open|creat|opendir|scandir|nftw|l?stat|statv?fs|access|unlink|remove|rename|mkdir|rmdir|"
                  r"(?:sym|read)?link|chmod|l?chown|truncate|mk[od]?s?temp|mdb_env_(?:open|copy2?)|\w+(?=\(AT_FDCWD))"
                  r"\(((?:[^()]|\((?:[^()]|\([^()]*\))*\))*)\)")
# The number of calls without ANCHORED() in each file. Calls whose path is a literal are not counted.
EXCEPTIONS = {
    # They check where the path leads now.
    "base/disk.c": 1, "node/integrity/cover_guard.c": 1, "node/main.c": 1, "state/cover.c": 2,
    "state/wal/wal_probe.c": 2,
    # Only commands make these calls, and they do not write to a running daemon's directory.
    "fs/store/maintenance/fsck.c": 3, "state/config_make.c": 4, "state/wal/fsck.c": 1,
    # fault_watch() has anchored the path.
    "fs/store/lmdb/fault.c": 1,
    # The paths are outside the state directory.
    "base/disk_space.c": 1, "node/integrity/scrub_schedule.c": 1, "node/integrity/scrubber.c": 1, "node/mounts.c": 1,
    "node/report/accounts.c": 2, "node/report/denials.c": 2, "node/report/mounted.c": 1,
}
problems = []

os.chdir(REPOSITORY)
for path in sorted({path for pattern in SOURCES for path in glob.glob(pattern, recursive=True)} | set(EXCEPTIONS)):
    with open(path) as f:
        code = re.sub(r"/\*.*?\*/", "", f.read(), flags=re.S)
    calls = [call[0] for call in CALL.finditer(code) if "ANCHORED(" not in call[2] and not call[2].startswith('"')]
    if len(calls) != EXCEPTIONS.get(path, 0):
        problems.append("%s has %d calls without ANCHORED(), not %d: %s"
                        % (path, len(calls), EXCEPTIONS.get(path, 0), "; ".join(calls)))

sys.exit("\n".join(problems) or 0)
