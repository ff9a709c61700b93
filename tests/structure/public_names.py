#!/usr/bin/env python3
"""Check that no report which all users can read contains a file name: public_names.py BUILD_DIR

The files in .paxfs and the HTTP pages ignore the permissions of directories. So none of the daemon's files that
they use, directly or indirectly, may call a function that returns a name or file data."""
import sys

sys.dont_write_bytecode = True
import circles

PUBLIC = {"node/report/pseudo.c", "node/report/routes.c", "node/report/events.c", "node/report/recent.c"}
PRIVATE = {"store_path", "store_name", "store_readdir", "store_scan_names", "store_readlink", "store_read",
           "store_getxattr", "store_listxattr", "frontend_waits"}


def main() -> int:
    calls, sources = circles.read_calls(sys.argv[1])
    unknown = (PUBLIC - sources) | (PRIVATE - set().union(*calls.values()))
    if unknown:
        sys.exit(f"public_names.py: {sorted(unknown)} no longer exist; update the test")
    paths, pending = {source: [source] for source in PUBLIC}, sorted(PUBLIC)
    problems = []
    while pending:
        source = pending.pop(0)
        for (caller, callee), functions in sorted(calls.items()):
            if caller != source:
                continue
            problems += [f"{' -> '.join(paths[source])} calls {name}()" for name in sorted(functions & PRIVATE)]
            if callee.startswith(("node/", "state/", "rpc/render/")) and callee not in paths:
                paths[callee] = paths[source] + [callee]
                pending.append(callee)
    print("\n".join(problems))
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
