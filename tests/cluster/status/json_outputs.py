"""Compares the JSON output of commands with the reference."""
import json, os, subprocess, sys

from harness import PATIENCE, PAXFS, REPOSITORY, check

sys.path.append(os.path.join(REPOSITORY, "scripts"))
from reference_parts import json_keys

TYPES = {str: "string", int: "number", float: "number", bool: "boolean", dict: "object", list: "array"}
# Arrays whose elements are the output of another command.
ELEMENTS = {("volume", "volumes"): "volume", ("volume", "snapshots"): "volume",
            ("snapshot restore", "changes"): "snapshot diff"}


class Outputs:
    """Compares JSON values with the tables, and records which rows have appeared."""

    def __init__(self, c):
        self.cluster, self.seen = c, set()
        self.types = {"%s: %s" % (output.command, path): kind
                      for output in json_keys.read()[0] for path, kind in output.types().items()}

    def compare(self, table, value, prefix=""):
        if isinstance(value, list):
            for element in value:
                self.compare(table, element, prefix)
        for key, child in value.items() if isinstance(value, dict) else ():
            row = "%s: %s%s" % (table, prefix, key)
            check(row in self.types, "%s has no row in %s" % (row, " or ".join(json_keys.TABLES)))
            check(child is None or TYPES[type(child)] == self.types[row],
                  "%s is %r, but its row says %s" % (row, child, self.types[row]))
            self.seen.add(row)
            if (table, key) in ELEMENTS:
                self.compare(ELEMENTS[table, key], child)
            else:
                self.compare(table, child, prefix + key + ".")

    def run(self, command, table=None, prefix="", k=1):
        """Runs the command in the mount of node @k. The default table is the one of its first word."""
        done = subprocess.run([PAXFS, *command.split(), "--json"], cwd=self.cluster.mnt(k), capture_output=True,
                              text=True, timeout=60 * PATIENCE)
        check(done.stdout, "paxfs %s printed nothing: %s" % (command, done.stderr))
        values = [json.loads(line) for line in done.stdout.splitlines()]
        self.compare(table or command.split()[0], values, prefix)
        return values[0]
