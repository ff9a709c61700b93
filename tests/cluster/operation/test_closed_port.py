"""A closed advertised port is reported before its host stops."""
import contextlib, json

from cloud import Cloud
from harness import check, test, wait_until
from host_clusters import await_fine
from hosts import joining_lines


@contextlib.contextmanager
def cluster(c):
    """n2 has its public address itself. The other two hosts are translated."""
    with Cloud(c, 3) as cloud:
        first, second, third = cloud.hosts
        cloud.place(second, "192.0.2.2", "192.0.2.2")
        lines = joining_lines(first.run("paxfs init --advertise 192.0.2.1").output)
        second.run(lines[0])
        third.run(lines[1] + " --advertise 192.0.2.3")
        for host in cloud.hosts:
            host.run("paxfs mount /srv/shared --update-fstab")
        await_fine(cloud.hosts)
        yield cloud.hosts


def close_port(host, source="0.0.0.0/0"):
    host.run("nft 'table ip firewall { chain input { type filter hook input priority 0; "
             "ip saddr %s tcp dport 7600 tcp flags == syn drop; }; }'" % source)


def closed(host):
    return [reason["member"] for reason in host.status()["reasons"] if reason["code"] == "port_closed"]


@test(nodes=1, up=False, verify=False, limit=240)
def a_closed_advertised_port_is_reported_and_can_stop_refuses(c):
    with cluster(c) as hosts:
        first, _, third = hosts
        close_port(third)
        output = third.run("paxfs status --can-stop", expect=1).output
        check("n3 cannot stop: no member can connect to its advertised address" in output, output)
        wait_until(lambda: all(closed(host) == ["n3"] for host in hosts), 60, "all hosts report the port")
        check("192.0.2.3:7600" in first.run("paxfs status", expect=1).output, "the address is not named")
        first.run("grep -F 'paxfs_problem{code=\"port_closed\"} 1' /srv/shared/.paxfs/metrics")
        third.run("nft delete table ip firewall")
        await_fine(hosts)
        third.run("paxfs status --can-stop --wait 30 && paxfs stop && paxfs start")
        await_fine(hosts)


@test(nodes=1, up=False, verify=False, limit=240)
def stop_and_start_mention_a_closed_port_of_their_own_host(c):
    with cluster(c) as (first, _, third):
        close_port(third)
        wait_until(lambda: closed(first) == closed(third) == ["n3"], 90, "the port is reported")
        output = first.run("paxfs stop").output
        check("advertised" not in output, output)
        for verb, message in ("stop", "until you open that port"), ("start", "192.0.2.3:7600"):
            output = third.run("paxfs " + verb).output
            check(message in output, output)


@test(nodes=1, up=False, verify=False, limit=240)
def a_host_that_could_rejoin_is_not_reported_for_its_port(c):
    def check_silence(hosts):
        """For longer than a closed port takes to be reported."""
        for _ in range(3):
            status = json.loads(hosts[0].run("paxfs status --can-stop --json", expect=None).output)
            check(not status["membership"]["port_unproved"] and not any(map(closed, hosts)), status)

    with cluster(c) as (first, second, third):
        close_port(second)
        close_port(third, "192.0.2.1")
        check_silence([third, second, first])
        check(not second.status()["membership"]["port_unproved"], "a host without translation tests its port")
        for host in second, third:
            host.run("paxfs stop")
        check_silence([first])
        second.run("paxfs start")
        third.run("paxfs start")
        await_fine([first, second, third])


@test(nodes=1, up=False, verify=False, limit=240)
def can_stop_does_not_take_an_interrupted_port_test_for_a_passed_one(c):
    with cluster(c) as (_, _, third):
        pause = "kill -STOP {0}; sleep 3; kill -CONT {0}".format(third.status()["node"]["pid"])
        third.run("paxfs status --can-stop --wait 30")
        close_port(third)
        output = third.run("paxfs status --can-stop & sleep 1; %s; wait $!" % pause, expect=1).output
        check("its advertised address" in output, output)
