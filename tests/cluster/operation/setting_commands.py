"""Runs `paxfs config`."""
import json

from harness import PAXFS, run


def paxfs(c, k, *words, expect=0):
    return run(PAXFS, *words, "--state", c.state(k), expect=expect).output


def listed(c, k):
    """{name: its JSON object}. Warnings on standard error precede the JSON."""
    return {s["name"]: s for s in json.loads(paxfs(c, k, "config", "--json").splitlines()[-1])["settings"]}
