"""Reads the hosts' keys, renews them, and adds members of each role."""
import os, re
from pathlib import Path

from harness import PAXFS, check, run, wait_until
from light_member import invite, prepare_node, use_token
from outages import paxfs

KEYS_LEVEL = 17
VOTER, LEARNER, LIGHT, ARBITER = "--json", "--learner", "--light", "--arbiter" # for invite(); a voter has no option


def secrets_in(state, label="key"):
    """The secrets that the file `keys` in the directory @state has under this @label."""
    return re.findall(r"^%s=\d+:(\w+)$" % label, Path(state, "keys").read_text(), re.M)


def keys_of(c, hosts):
    return {k: secrets_in(c.state(k)) for k in hosts}


def token_secret(token):
    return token.split(":")[2]


def has_secret(data, secret):
    """@secret is hexadecimal, and may be stored as text or as bytes."""
    return secret.encode() in data or bytes.fromhex(secret) in data


def files_with(directory, *secrets):
    found = []
    for folder, _, names in os.walk(directory):
        for path in (Path(folder, name) for name in names):
            try:
                data = path.read_bytes().rstrip(b"\0") + bytes(32) if path.is_file() else b"" # most of a log is zeros
            except FileNotFoundError: # a running daemon has renamed it
                continue
            if any(has_secret(data, secret) for secret in secrets):
                found.append(str(path))
    return found


def join(c, k, token):
    prepare_node(c, k)
    use_token(c, k, token)
    c.start(k)
    await_connected(c)


def add(c, k, role):
    """Returns the token that the new member has used."""
    token = invite(c, k, role)
    join(c, k, token)
    return token


def await_connected(c):
    """Waits until all running hosts have a leader and direct connections to each other, and each has its final role."""
    names = {"n%d" % k for k in c.running()}

    def is_connected(k):
        status = c.status(k)
        return status and status["leader"] and names <= {
            m["name"] for m in status["members"] if m["connected"] and not m["relayed_by"] and not m["wants_vote"]}
    for k in c.running():
        wait_until(lambda: is_connected(k), 30, "n%d is connected to %s" % (k, sorted(names)))


def check_own_keys(keys):
    """@keys: a result of keys_of()."""
    check(all(len(own) == 1 for own in keys.values()), "a host has more than one key: %s" % keys)
    check(len({own[0] for own in keys.values()}) == len(keys), "two hosts have the same key")


def check_renewed(c, before):
    """@before: the result of keys_of() before a successful rotation."""
    after = keys_of(c, before)
    check_own_keys(after)
    for k in before:
        check(after[k][0] not in before[k], "n%d still uses its previous key" % k)


def rotate(c, by=1):
    before = keys_of(c, c.running())
    output = paxfs(c, by, "keys", "rotate").output
    check("all previous keys are revoked" in output, output)
    check_renewed(c, before)


def init_founders(c):
    """Prepares the nodes as the playbook does, and starts none. Returns the founders' key."""
    key = os.urandom(32).hex()
    for k in range(1, c.nodes + 1):
        prepare_node(c, k)
    Path(c.dir, "founders.key").write_text(key + "\n")
    for k in range(1, c.nodes + 1):
        init_founder(c, k, c.state(k))
    return key


def init_founder(c, k, state):
    members = ",".join("n%d=127.0.0.%d:%d" % (n, n, c.port) for n in range(1, c.nodes + 1))
    run(PAXFS, "init", "--state", state, "--name", "n%d" % k, "--cluster", members,
        "--key-file", os.path.join(c.dir, "founders.key"))


def await_erased(c, shared_key):
    """Waits until each running host has stored a key of its own instead."""
    for k in c.running():
        wait_until(lambda: shared_key not in secrets_in(c.state(k)) and not os.path.exists(c.state(k, "keys.own")), 20,
                   "n%d has erased the shared key" % k)
        found = files_with(c.state(k), shared_key)
        check(not found, "the shared key is still in %s" % found)
    check_own_keys(keys_of(c, c.running()))
