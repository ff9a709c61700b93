"""Slow links: heartbeats and election messages must not wait behind file data, and a leader whose own links are
slow must be replaced."""
import glob, re, shlex, subprocess, time

from corruption import flip_all
from harness import check, note, now, test, wait_until
from host_clusters import MBIT, WRITERS, begin, by_role, sent, slow_down
from hosts import Network, joining_lines
from writers import Load

FULL_S = 8              # long enough to fill any queue behind a link
REPLY_MAX_S = 5
MIB = 1 << 20

TIMED = True # these tests run alone


def leader_events(network):
    """The log lines that report a lost leader lease or a new leader."""
    return [line for host in network.hosts for line in host.log().splitlines()
            if re.search("event=(lease_lost|leader) ", line)]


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


def ballots(hosts):
    return sum(host.log().count(" event=leader ") for host in hosts)


def received(host):
    return int(host.run("cat /sys/class/net/eth0/statistics/rx_bytes").output)


def write_random(host, name, mib):
    host.run("head -c %dM /dev/urandom >/tmp/data && cp /tmp/data /srv/shared/%s && sync -d /srv/shared/%s"
             % (mib, name, name), timeout=90)


def add_fourth(network, options):
    line, = joining_lines(network.hosts[0].run("paxfs member add n4 " + options).output)
    network.hosts[3].run(line + " && paxfs mount /srv/shared", timeout=90)
    return network.hosts[3]


def check_copy(c, mbit, mib, writer):
    with Network(c, 3) as network:
        hosts = by_role(network)
        for host in hosts:
            slow_down(host, mbit)
        elected, before = ballots(hosts), sum(map(sent, hosts))
        write_random(hosts[writer], "large", mib)
        check(len({host.run("cksum /srv/shared/large", timeout=60).output for host in hosts}) == 1, "the copies differ")
        # Each other host needs a copy. Packets add a share, and each follower may fetch 2 MiB to compare its links.
        extra_mib = (sum(map(sent, hosts)) - before) / MIB - 2 * mib
        note("%.1f MiB more than two copies" % extra_mib)
        check(extra_mib < 0.25 * mib + 4, "%.1f MiB more than two copies were sent" % extra_mib)
        check(ballots(hosts) == elected, "the copy has caused an election")


@test(nodes=1, up=False, verify=False, limit=120)
def a_copy_by_a_follower_crosses_links_of_10_mbit_once(c):
    check_copy(c, 10, 12, 1)


@test(nodes=1, up=False, verify=False, limit=120)
def a_copy_by_the_leader_crosses_links_of_2_mbit_once(c):
    check_copy(c, 2, 4, 0)


@test(nodes=1, up=False, verify=False, limit=120)
def a_relayed_copy_reaches_the_leader_once_at_5_mbit(c):
    with Network(c, 3) as network:
        hosts = leader, writer, _ = by_role(network)
        for host in hosts:
            slow_down(host, 5)
        leader.run("ip route add blackhole " + writer.address)
        wait_until(lambda: all("relay_started" in host.log() for host in (leader, writer)), 20, "the relay works")
        before = received(leader)
        write_random(writer, "large", 4)
        check(received(leader) - before < 7 * MIB, "the leader received %d bytes" % (received(leader) - before))


@test(nodes=1, up=False, verify=False, limit=120)
def a_returning_and_a_new_host_receive_the_files_once_at_2_mbit(c):
    with Network(c, 4) as network:
        leader, follower, absent = by_role(network)
        absent.run("paxfs stop")
        write_random(leader, "large", 4)
        for host in leader, follower:
            slow_down(host, 2)
        elected, before = ballots(network.hosts), received(absent)
        absent.run("paxfs start && cksum /srv/shared/large", timeout=90)
        check(received(absent) - before < 5 * MIB, "the returning host received %d bytes" % (received(absent) - before))
        slow_down(absent, 2)
        new = add_fourth(network, "--learner")
        new.run("cksum /srv/shared/large", timeout=90)
        check(received(new) < 6 * MIB, "the new host received %d bytes" % received(new))
        check(ballots(network.hosts) == elected, "the transfers have caused an election")


@test(nodes=1, up=False, verify=False, limit=120)
def a_repair_waits_for_its_record_behind_a_copy_at_2_mbit(c):
    with Network(c, 3) as network:
        leader, victim, absent = by_role(network)
        leader.run("seq -f 'line %09g of the damaged file' 5000 >/tmp/lines && cp /tmp/lines /srv/shared/lines")
        leader.run("sync -d /srv/shared/lines")
        victim.run("test -s /srv/shared/lines && paxfs stop && paxfs start && test -s /srv/shared/lines")
        absent.run("paxfs stop") # only the leader can supply the record
        slow_down(leader, 2)
        before = received(victim)
        with subprocess.Popen(leader.command("dd if=/dev/urandom of=/srv/shared/large bs=1M count=3 conv=fsync"),
                              stderr=subprocess.DEVNULL):
            wait_until(lambda: received(victim) - before > MIB / 4, 20, "the copy is under way")
            store, = glob.glob("/proc/%d/root/var/lib/paxfs/store.*/data.mdb" % victim.process.pid)
            flip_all(store, b"line %09d of" % 2500, 7)
            read = victim.run("cksum </srv/shared/lines", timeout=60, expect=None).output
        check("event=not_repaired" not in victim.log(), "the repair was given up")
        check("event=repaired" in victim.log(), "nothing was repaired")
        check(read == leader.run("cksum </tmp/lines").output, "the read returned %s" % read)


SMALL_READS = """
import statistics, time
def received():
    return int(open("/sys/class/net/eth0/statistics/rx_bytes").read())
ahead = []
for k in range(9):
    time.sleep(0.1)
    before = received()
    open("/srv/shared/small%d" % k, "rb").read()
    ahead.append(received() - before)
print(statistics.median(ahead))
"""


@test(nodes=1, up=False, verify=False, limit=60)
def a_small_read_of_a_light_member_waits_behind_little_of_a_large_one(c):
    with Network(c, 4) as network:
        leader = by_role(network)[0]
        write_random(leader, "large", 150)
        leader.run("for k in $(seq 0 8); do head -c 20000 /dev/urandom >/srv/shared/small$k; done")
        light = add_fourth(network, "--light")
        network.configure("tc", "qdisc", "add", "dev", light.port, "root", "tbf", "rate", "%dmbit" % MBIT,
                          "burst", "64kb", "latency", "5ms")
        with subprocess.Popen(light.command("exec cat /srv/shared/large"), stdout=subprocess.DEVNULL) as large:
            wait_until(lambda: received(light) > 20 * MIB, 20, "the large read is under way")
            ahead = float(light.run("python3 -c " + shlex.quote(SMALL_READS)).output)
            check(large.poll() is None, "the large read has ended too early")
        check(ahead < 0.15 * MBIT * 1e6 / 8, "%d bytes arrived during a small read" % ahead)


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
