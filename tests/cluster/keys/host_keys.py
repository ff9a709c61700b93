"""Reads the hosts' keys, renews them, and adds members of each role."""
import os, re
from pathlib import Path

from harness import PAXFS, check, run, wait_until
from light_member import invite, prepare_node, use_token
from outages import paxfs

KEYS_LEVEL = 17
ZEROS = bytes(64 << 10)
LEARNER, LIGHT, ARBITER = "--learner", "--light", "--arbiter"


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


def read_nonzero(path):
    """Omits the large runs of zeros, which are most of a log."""
    try:
        with open(path, "rb") as f:
            return b"".join(block[:64] if block == ZEROS else block for block in iter(lambda: f.read(len(ZEROS)), b""))
    except FileNotFoundError: # a running daemon has renamed it
        return b""


def files_with(directory, *secrets):
    paths = [os.path.join(folder, name) for folder, _, names in os.walk(directory) for name in names]
    return [path for path in filter(os.path.isfile, paths) for data in [read_nonzero(path)]
            if any(has_secret(data, secret) for secret in secrets)]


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
        check(not os.path.exists(c.state(k, "keys.own")), "n%d has kept its first key" % k)


def rotate(c, by=1):
    before = keys_of(c, c.running())
    output = paxfs(c, by, "keys", "rotate").output
    check("all previous keys are revoked" in output, output)
    check_renewed(c, before)
    await_connected(c)


def rotate_after_failure(c, by):
    """Repeats the command, which fails while a host is still recovering from a fault."""
    before = keys_of(c, c.running())
    wait_until(lambda: paxfs(c, by, "keys", "rotate", expect=None).code == 0, 20, "a rotation succeeds")
    check_renewed(c, before)
    await_connected(c)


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
        wait_until(lambda: shared_key not in secrets_in(c.state(k)), 20, "n%d has erased the shared key" % k)
        found = [str(path) for path in Path(c.state(k)).glob("keys*") if has_secret(read_nonzero(path), shared_key)]
        check(not found, "the shared key is still in %s" % found)
    check_own_keys(keys_of(c, c.running()))
