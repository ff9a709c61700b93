"""A host that is two relays from the leader does not work, and its status prints the remedy."""
import contextlib, subprocess, time

import status_faults
from distant_leader import printed_remedy, type_on
from harness import check, now, test, wait_end, wait_until

ADVISED_AFTER_S = 5 # DISTANT_LEADER_NS in node/report/health/distant_leader.h


def begin_write(c, k):
    """It is large enough to fill network packets."""
    return subprocess.Popen(["dd", "if=/dev/urandom", "of=" + c.mnt(k, "n%d" % k), "bs=128K", "count=1", "conv=fsync"],
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def await_fine(c):
    wait_until(lambda: all((c.status(k) or {}).get("health") == "fine" for k in c.members()), 30, "all hosts are fine")


@contextlib.contextmanager
def chain(c, fault):
    """Kills one of five voters, and leaves intact only the links between neighbors in the returned list. Its first
    node leads. The other links have @fault."""
    await_fine(c)
    leader = c.leader()
    dead, second, third, last = (k for k in c.members() if k != leader)
    c.kill(dead)
    with fault(c, leader, third), fault(c, second, last), fault(c, leader, last):
        yield leader, second, third, last


def check_remedy(c, fault):
    with chain(c, fault) as (leader, second, third, last):
        writer = begin_write(c, last)
        host, command = wait_until(lambda: printed_remedy(c, last), 45, "n%d advises a leader transfer" % last)
        check(writer.poll() is None, "the write on n%d does not wait" % last)
        check(host == leader == c.leader(), "the advice names n%d instead of the leader" % host)
        for k in leader, second, third:
            check(not printed_remedy(c, k), "n%d reaches the leader, but advises a transfer" % k)
        type_on(c, host, command)
        check(wait_end(writer, 15) == 0, "the waiting write fails")
        check(wait_end(begin_write(c, last), 15) == 0, "a new write fails")
        wait_until(lambda: c.status(last)["health"] == "degraded", 15, "n%d reports that it works" % last)


@test(nodes=5)
def the_printed_remedy_cures_a_host_two_relays_from_the_leader(c):
    check_remedy(c, status_faults.cut_link)


@test(nodes=5)
def the_printed_remedy_also_works_if_the_broken_links_carry_small_packets(c):
    """The host still follows the leader. Afterwards, it must choose the relay whose links are intact."""
    check_remedy(c, status_faults.wrong_mtu)


@test(nodes=5)
def no_transfer_is_advised_after_the_quorum_is_lost(c):
    with chain(c, status_faults.cut_link) as (leader, second, third, last):
        wait_until(lambda: printed_remedy(c, last), 45, "n%d advises a leader transfer" % last)
        c.kill(leader)
        c.kill(second)

        def advice(k):
            return " ".join(reason["what_to_do"] for reason in c.status(k)["reasons"])
        wait_until(lambda: "start more hosts" in advice(last) and "transfer" not in advice(last), 10,
                   "the advice changes")
        end = now() + ADVISED_AFTER_S + 2
        while now() < end:
            check(not printed_remedy(c, third) and not printed_remedy(c, last), "a transfer is advised")
            time.sleep(0.5)
