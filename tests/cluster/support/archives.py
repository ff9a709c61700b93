"""Definitions that tests/compat/records.py, which writes archives, shares with the tests that open them."""
import json

from harness import PAXFS, run

PLACE = "/run/cluster" # of every archived cluster; jobs and backup directories store absolute paths
PORT = 7600
JOBS_LEVEL, BARS_LEVEL, LIGHT_LEVEL = 12, 13, 14
MARKS_LEVEL = FILE_CLAIMS_LEVEL = CONDITIONS_LEVEL = CLOSES_LEVEL = INCIDENTS_LEVEL = 15
OVERDUE_HOURS = 100    # of the backup directory `good`


def report(c, k, command):
    """The JSON output of a command on node @k. The exit code of `status` depends on the health."""
    return json.loads(run(PAXFS, *command.split(), "--json", "--state", c.state(k),
                          expect=None if command == "status" else 0).output.splitlines()[0])
