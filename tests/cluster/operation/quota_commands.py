"""Runs `paxfs quota`."""
import json, os

import outages
from harness import PAXFS, run, wait_until


def quota(*arguments, **options):
    return run(PAXFS, "quota", *arguments, **options).output


def listed(c, k):
    return {q["path"]: q for q in json.loads(quota("list", "--json", "--state", c.state(k)))["quotas"]}


def take(c, k, name, *options):
    """Repeats the command, as a container engine does."""
    wait_until(lambda: run(PAXFS, "quota", "take", c.mnt(k, name), *options, expect=None).code == 0, outages.EXPIRY_S,
               "n%d takes %s" % (k, name))


def make_exclusive(c, k, name):
    os.makedirs(c.mnt(k, name), exist_ok=True)
    quota("set", c.mnt(k, name))
    take(c, k, name)
