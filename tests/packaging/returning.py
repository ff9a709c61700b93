"""Working clusters, and checks of whether an installation reports that its host has not returned."""
import contextlib

from harness import check, wait_until
from machines import form_cluster, run_on_all
from packages import archive_path, network, unpack

WARNING = "this host has not returned to its cluster"


@contextlib.contextmanager
def cluster(count, package, installation):
    """Its machines also have the archive in /root/archive."""
    with network(count, package) as machines:
        for machine in machines:
            unpack(machine, archive_path())
        run_on_all(machines, installation)
        form_cluster(machines)
        wait_until(lambda: machines[0].status()["membership"]["voters_up"] == count, 60, "all hosts vote")
        run_on_all(machines, "paxfs status --wait 50")
        yield machines


def warns(machine, line, code=1, advice="paxfs status --state /var/lib/paxfs"):
    printed = machine.run(line, expect=code, timeout=240).output
    check(WARNING in printed and advice in printed and "serves its mount" not in printed, "%s: %s" % (line, printed))


def succeeds(machine, line):
    printed = machine.run(line, timeout=240).output
    check(WARNING not in printed, "%s: %s" % (line, printed))
    return printed
