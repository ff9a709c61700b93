"""Clusters whose hosts still share one key, and their rise to a key for each host."""
import harness
from host_keys import KEYS_LEVEL, await_connected, await_erased, secrets_in
from releases import Programs, await_level


def programs_without_own_keys(c):
    """The current programs, limited to the finished feature level."""
    programs = Programs(c, harness.BIN)
    programs.environment.pop("PAXFS_UNFINISHED", None)
    return programs


def read_shared_key(c):
    keys = {key for k in c.running() for key in secrets_in(c.state(k))}
    harness.check(len(keys) == 1, "the hosts do not share one key")
    return keys.pop()


def upgrade(c, hosts):
    for k in hosts:
        c.stop(k)
        c.start(k)
    await_connected(c)


def await_risen(c, shared_key):
    await_level(c, KEYS_LEVEL)
    await_erased(c, shared_key)
