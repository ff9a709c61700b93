"""Slow links: heartbeats and election messages must not wait behind file data, and a leader whose own links are
slow must be replaced."""
import re, subprocess, time

from harness import check, note, now, test, wait_until
from hosts import Network
from test_start import begin
from writers import Load

MBIT, WRITERS = 100, 12 # Mbit/s of each link; writers on the leader's host
FULL_S = 8              # long enough to fill any queue behind a link
REPLY_MAX_S = 5

TIMED = True # these tests run alone


def slow_down(host):
    """Limit the outgoing rate of @host, with a queue as long as that of a typical switch."""
    host.run("tc qdisc add dev eth0 root tbf rate %dmbit burst 64kb latency 50ms" % MBIT)


def leader_events(network):
    """The log lines that report a lost leader lease or a new leader."""
    return [line for host in network.hosts for line in host.log().splitlines()
            if re.search("event=(lease_lost|leader) ", line)]


def sent(host):
    return int(host.run("cat /sys/class/net/eth0/statistics/tx_bytes").output)


@test(nodes=1, up=False, verify=False, limit=60)
def saturated_links_neither_depose_a_leader_nor_delay_failover(c):
    with Network(c, 3) as network:
        begin(network)
        leader = next(host for host in network.hosts if host.status()["role"] == "leader")
        other = next(host for host in network.hosts if host is not leader)
        for host in network.hosts:
            slow_down(host)
        before, sent_before = leader_events(network), sent(leader)
        for i in range(WRITERS):
            subprocess.Popen(leader.command("dd if=/dev/zero of=/srv/shared/large%d bs=1M" % i),
                             stderr=subprocess.DEVNULL)
        time.sleep(FULL_S)
        carried = (sent(leader) - sent_before) * 8 / FULL_S / 1e6
        check(carried > MBIT / 2, "the link was not full: %d Mbit/s" % carried)
        since = [line for line in leader_events(network) if line not in before]
        check(not since, "saturated links caused a change of leadership: %s" % since)
        leader.run("kill -STOP $(pidof paxfs-holder) && kill -9 $(pidof paxfsd)") # no new daemon for the writers
        began = now()
        other.run("echo small >/srv/shared/small", timeout=FULL_S)
        took = now() - began
        note("returned after %.1f s at %d Mbit/s" % (took, carried))
        check(took < REPLY_MAX_S, "a change took %.1f s after the leader was killed" % took)


@test(alone=False)
def a_leader_whose_links_drop_packets_is_replaced(c):
    leader = c.leader()
    others = [k for k in c.running() if k != leader]
    load = Load(c, others)
    load.await_progress()
    c.slow_down(leader, 128)
    began = now()
    wait_until(lambda: any(c.status(k)["role"] == "leader" for k in others), 40, "another host leads")
    note("replaced after %.1f s%s" % (now() - began, "" if "event=slow_links" in c.log(leader) else " by an election"))
    load.await_progress(100)
    c.heal()
    load.end()
    load.check_kept(leader)
