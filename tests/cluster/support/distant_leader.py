"""The remedy for a host that is more than one relay from the leader."""
import os, re, shlex

from harness import BIN, PAXFS, check, run

NOT_WORKING = 2 # the exit code of `paxfs status`


def printed_remedy(c, k):
    """The node and the command of the leader transfer that the status of node @k advises, or None."""
    result = run(PAXFS, "status", "--state", c.state(k), expect=None, timeout=20)
    printed = " ".join(result.output.split())
    if "leader transfer" not in printed:
        return None
    remedy = re.search(r"-> on n(\d+), run (paxfs leader transfer[^.,;]*)", printed)
    check(remedy, "the advice names no host: %s" % result)
    check(result.code == NOT_WORKING and "n%d: not working" % k in printed, "the verdict is wrong: %s" % result)
    check("start more hosts" not in printed, "the advice contradicts itself: %s" % result)
    return int(remedy[1]), remedy[2]


def type_on(c, k, command):
    """All nodes share this machine, so the working directory selects node @k."""
    program, *arguments = shlex.split(command)
    run(os.path.join(BIN, program), *arguments, cwd=c.mnt(k))
