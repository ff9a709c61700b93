#!/usr/bin/env python3
"""Find dependency cycles: tests/structure/circles.py BUILD_DIR [--calls FROM TO]

Calls and includes between folders, which are libraries, must be acyclic, and so must calls between files. Files
that share a header named *_internal.h form one module and may call each other freely. A top-level folder may use only
those that MAY_USE names for it, so no other one uses node/. Exits with 1 if a rule is broken.

--calls FROM TO   list the functions of TO that FROM calls (folders or files), to show where to cut a cycle"""
import argparse
import os
import re
import subprocess
import sys
from collections import defaultdict
from typing import Iterable, Iterator

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.dont_write_bytecode = True
sys.path.append(os.path.join(ROOT, "scripts"))
from reference_parts.layers import MAY_USE, OTHER_FOLDERS, SOURCE_FOLDERS

Graph = dict[str, set[str]]


def objects(build: str) -> Iterator[tuple[str, str]]:
    """Yield each object file with its source file, such as fs/store/chunk.c."""
    for part in SOURCE_FOLDERS:
        for folder, _, names in os.walk(os.path.join(build, part)):
            for name in names:
                found = re.search(r"(.*)/CMakeFiles/[^/]*\.dir(/.*|)$", os.path.relpath(folder, build))
                source = "%s%s/%s" % (found[1], found[2], name[:-2]) if found else ""
                if source and name.endswith(".c.o") and os.path.exists(os.path.join(ROOT, source)):
                    yield os.path.join(folder, name), source


def symbols(build: str) -> Iterator[tuple[str, str, bool]]:
    """Yield each global symbol: its source file, its name, and whether that file defines it."""
    sources = dict(objects(build))
    listed = subprocess.run(["nm", "-APg", *sources], capture_output=True, text=True, check=True)
    for line in listed.stdout.splitlines():
        path, _, rest = line.rpartition(": ")
        name, kind = rest.split()[:2]
        yield sources[path], name, kind != "U"


def read_calls(build: str) -> tuple[dict[tuple[str, str], set[str]], set[str]]:
    """The functions called for each pair of source files, and the set of all source files."""
    needs: Graph = {source: set() for _, source in objects(build)}
    home = {}
    for source, name, is_defined in symbols(build):
        if not is_defined:
            needs[source].add(name)
        elif name != "main":
            home[name] = source
    calls = defaultdict(set)
    for source, names in needs.items():
        for name in names:
            if home.get(name, source) != source:
                calls[source, home[name]].add(name)
    return calls, set(needs)


def read_includes() -> Graph:
    """The project headers that each source file includes."""
    includes = {}
    for part in SOURCE_FOLDERS:
        for folder, _, names in os.walk(os.path.join(ROOT, part)):
            for name in names:
                if name.endswith((".c", ".h")):
                    with open(os.path.join(folder, name)) as f:
                        found = re.findall(r'^#include "([^"]+)"', f.read(), re.M)
                    source = os.path.relpath(os.path.join(folder, name), ROOT)
                    includes[source] = {i for i in found if i.split("/")[0] in SOURCE_FOLDERS}
    return includes


def cycles(graph: Graph) -> list[list[str]]:
    """The strongly connected components with more than one node (Tarjan's algorithm)."""
    index: dict[str, int] = {}
    low: dict[str, int] = {}
    stack: list[str] = []
    found = []

    def visit(node: str) -> None:
        index[node] = low[node] = len(index)
        stack.append(node)
        for other in graph.get(node, ()):
            if other not in index:
                visit(other)
            if other in stack:
                low[node] = min(low[node], low[other])
        if low[node] == index[node]:
            at = stack.index(node)
            if len(stack) - at > 1:
                found.append(sorted(stack[at:]))
            del stack[at:]

    for node in list(graph):
        if node not in index:
            visit(node)
    return found


def is_one_module(cycle: list[str], includes: Graph) -> bool:
    shared = set.intersection(*(includes[source] for source in cycle))
    return any(header.endswith("_internal.h") for header in shared)


def graph_of(edges: Iterable[tuple[str, str]]) -> Graph:
    graph: Graph = defaultdict(set)
    for source, target in edges:
        if source != target:
            graph[source].add(target)
    return graph


def report(what: str, count: int, found: list[list[str]]) -> bool:
    for cycle in found:
        print("%s in a cycle: %s" % (what, " ".join(cycle)))
    print("%d %s, %d cycles" % (count, what, len(found)))
    return bool(found)


def report_layers(uses: Iterable[tuple[str, str]]) -> bool:
    """Print each use that MAY_USE forbids, and each folder of the build that it lacks."""
    with open(os.path.join(ROOT, "CMakeLists.txt")) as f:
        unknown = set(re.findall(r"add_subdirectory\(([\w-]+)", f.read())) - {*SOURCE_FOLDERS, *OTHER_FOLDERS}
    for folder in sorted(unknown):
        print("%s/ has no place in the order; add it to scripts/reference_parts/layers.py" % folder)
    is_broken = bool(unknown)
    for source, target in sorted(uses):
        user, used = source.split("/")[0], target.split("/")[0]
        if user != used and not any(target.startswith(folder + "/") for folder in MAY_USE[user]):
            print("%s uses %s, but %s/ may not depend on %s/" % (source, target, user, used))
            is_broken = True
    return is_broken


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--calls", nargs=2, metavar=("FROM", "TO"))
    arguments = parser.parse_args()
    calls, files = read_calls(arguments.build)
    if not files:
        print("no object files in %s" % arguments.build)
        return 1
    if arguments.calls:
        for (source, target), names in sorted(calls.items()):
            if source.startswith(arguments.calls[0]) and target.startswith(arguments.calls[1]):
                print("%s -> %s: %s" % (source, target, ", ".join(sorted(names))))
        return 0
    includes = read_includes()
    included = [(source, header) for source, headers in includes.items() for header in headers]
    between = graph_of((os.path.dirname(a), os.path.dirname(b)) for a, b in list(calls) + included)
    of_files = [c for c in cycles(graph_of(calls)) if not is_one_module(c, includes)]
    bad = [report("folders", len({os.path.dirname(f) for f in files}), cycles(between)),
           report("files", len(files), of_files),
           report_layers(list(calls) + included)]
    return 1 if any(bad) else 0


if __name__ == "__main__":
    sys.exit(main())
