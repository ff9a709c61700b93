"""Clusters on hosts that have their own addresses (hosts.py)."""
import contextlib

from harness import check, test, wait_until
from hosts import Network, commands_of_readme, joining_lines

MBIT, WRITERS = 100, 12 # Mbit/s of each link; writers on the leader's host


def found(hosts, options=""):
    for host, line in zip(hosts[1:], joining_lines(hosts[0].run("paxfs init " + options.format(1)).output)):
        host.run(line + " " + options.format(hosts.index(host) + 1))
    for host in hosts:
        host.run("paxfs mount /srv/shared --update-fstab")
    await_fine(hosts)


def await_fine(hosts):
    def is_fine(host):
        result = host.run("paxfs status", expect=None)
        return result.code == 0 and "%d of %d voters are up" % (len(hosts), len(hosts)) in result.output
    wait_until(lambda: all(map(is_fine, hosts)), 20, "all hosts are fine")


@contextlib.contextmanager
def cluster(c, count, spare=0):
    with Network(c, count + spare) as network:
        found(network.hosts[:count])
        network.hosts[0].run("echo hello >/srv/shared/file && sync -d /srv/shared/file")
        yield network.hosts


def root_of(host):
    return "/proc/%d/root" % host.process.pid


def host_test(function):
    return test(nodes=1, up=False, verify=False)(function)


def begin(network):
    """Runs the README's commands, each on the hosts that it is meant for."""
    first, others = network.hosts[0], network.hosts[1:]
    lines, said = [], []
    for command, comment in commands_of_readme("On three hosts"):
        if "on the first host" in comment:
            said.append(first.run(command).output)
            lines = joining_lines(said[-1])
            check(len(lines) == len(others), "not a line for each other host: %s" % said[-1])
        elif "on each other host" in comment:
            for host, line in zip(others, lines):
                check(line.startswith(command.replace("TOKEN", "")), "%s, and not %s" % (line, command))
                said.append(host.run(line).output)
        else:
            check("on all three" in comment, "the README does not say where: %s" % command)
            said += [host.run(command).output for host in network.hosts]
    return lines, said


def slow_down(host, mbit=MBIT):
    """Limit the outgoing rate of @host, with a queue as long as that of a typical switch."""
    host.run("tc qdisc add dev eth0 root tbf rate %dmbit burst 64kb latency 50ms" % mbit)


def sent(host):
    return int(host.run("cat /sys/class/net/eth0/statistics/tx_bytes").output)


def by_role(network):
    """Forms a cluster of the first three hosts, and returns them with the leader first."""
    found(network.hosts[:3])
    return sorted(network.hosts[:3], key=lambda host: host.status()["role"] != "leader")
