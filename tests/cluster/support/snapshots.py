"""Runs `paxfs snapshot` on the nodes of a test cluster."""
import json

from harness import PAXFS, run


def snapshot(cluster, k, *arguments, **options):
    return run(PAXFS, "snapshot", *arguments, "--state", cluster.state(k), **options)


def snapshot_json(cluster, k, *arguments):
    return json.loads(snapshot(cluster, k, *arguments, "--json").output)


def snapshot_names(cluster, k):
    """Oldest first."""
    return [entry["name"] for entry in snapshot_json(cluster, k, "list")["snapshots"]]
