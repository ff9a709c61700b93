"""Tries join tokens on hosts that never start a daemon."""
import re, tempfile

from harness import check
from joining import join

STRANGER = 9 # no node has this address


def only_at(c, token, k):
    """The token with only the address of node @k, and therefore without its checksum."""
    return re.sub(r"check-[0-9a-f]+,.*", "127.0.0.%d:%d" % (k, c.port), token)


def try_token(c, token, k, state=None, expect=0):
    """Runs `paxfs join` at the address of node @k, by default in a new directory. Returns its output."""
    return join(c, state or tempfile.mkdtemp(dir=c.dir), k, token, expect=expect).output


def check_refused(c, token, cause=""):
    """Each running founder replies with a refusal."""
    def members(k):
        return {(m["node_id"], m["address"]) for m in c.status(k)["members"]}
    for k in (k for k in c.running() if k <= c.nodes):
        before = members(k)
        output = try_token(c, only_at(c, token, k), STRANGER, expect=1)
        check(cause in output and "cannot reach" not in output, "n%d: %s" % (k, output))
        check(members(k) <= before, "the token has changed the membership")
