"""A host resumes its work after `paxfs restart`, and after a boot with another address."""
import json, subprocess

from harness import PAXFS, check, run, test, wait_end, wait_until
from hosts import Network, joining_lines


@test()
def restart_returns_when_the_host_works_again_or_names_the_cause(c):
    k = c.follower()
    restart = [PAXFS, "restart", "--state", c.state(k)]
    check("--timeout" in run(*restart, "--timeout", "soon", expect=1).output, "the wrong option is not named")
    run(*restart)
    check(c.status(k)["health"] != "not working", c.status(k)["reasons"])

    c.refuse_connections(k)
    output = run(*restart, "--timeout", 0, expect=2).output
    check("does not work again" in output and "no_majority" in output, output)
    output = run(*restart, "--timeout", 0).output
    check("did not work before" in output and "no_majority" in output, output)
    c.heal()
    wait_until(lambda: c.status(k)["health"] == "fine", 10, "the host works")

    c.refuse_connections(k)
    previous = c.pid(k)
    with subprocess.Popen(restart, stdout=subprocess.DEVNULL) as waiting:
        def new_daemon_has_run_for_a_second():
            node = (c.status(k) or {}).get("node")
            return node and node["pid"] != previous and node["uptime_s"] >= 1
        wait_until(new_daemon_has_run_for_a_second, 10, "the new daemon")
        check(waiting.poll() is None, "restart has returned without a quorum")
        c.heal()
        check(wait_end(waiting, 15) == 0, "restart has failed")
    check(c.status(k)["health"] != "not working", c.status(k)["reasons"])


def boot_with_address(host, address):
    host.run("paxfs stop && ip address flush dev eth0 && ip address add %s/24 dev eth0" % address)
    status = json.loads(host.run("paxfs status --json 2>/dev/null", expect=3).output)
    check(status["health"] == "no daemon" and status["reasons"][0]["code"] == "address_lost", status)
    check("set-addr" in host.run("paxfs start", expect=1).output, "the daemon names no remedy")


@test(nodes=1, up=False, verify=False)
def one_set_addr_resumes_a_host_that_has_booted_with_another_address(c):
    with Network(c, 2) as network:
        first, second = network.hosts
        second.run(joining_lines(first.run("paxfs init").output)[0])
        for host in network.hosts:
            host.run("paxfs mount /srv/shared --update-fstab")
        first.run("echo hello >/srv/shared/file && sync -d /srv/shared/file")

        boot_with_address(second, "10.0.0.12")
        output = " ".join(second.run("paxfs status", expect=2).output.split())
        check("its address 10.0.0.2:7600" in output and "paxfs member set-addr n2 " in output, output)
        check(second.status()["reasons"][0]["code"] == "address_lost", second.status())

        second.run("paxfs member set-addr n2 10.0.0.12:7600")
        check(second.run("cat /srv/shared/file").output == "hello\n", "not mounted")
        check("10.0.0.12:7600" in first.run("paxfs member ls").output, "the other host has the previous address")
        wait_until(lambda: all(host.status()["health"] == "fine" for host in network.hosts), 10, "all is fine")
