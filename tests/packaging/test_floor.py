"""An installation refuses a running cluster below the floor, and both ways that it names lead to the new version."""
import re

from below_floor import STORED, add_state, check_migrated, check_refused, hosts, level, start_cluster
from harness import check, test, wait_until
from machines import run_on_all, writing
from packages import network, package

PACKAGE, ARCHIVE = "dpkg -i paxfs.deb", "archive/install --replace-package"


def install_while_stopped(package, stop, installation):
    with hosts(2, package) as cluster:
        first, second = cluster
        start_cluster(first, second)
        with writing(first, cluster, "refused"):
            check_refused(first, installation, "runs at feature level 15")
        first.run("systemctl enable paxfs-docker paxfs-csi")
        run_on_all(cluster, stop)
        for machine in cluster:
            printed = machine.run(installation + " && ! pgrep -x paxfsd", timeout=120).output
            check("warning" not in printed, printed)
        first.run("paxfs start && findmnt -t fuse.paxfs /srv/shared")
        second.run("paxfs start")
        check_migrated(cluster)


@test(needs=package, limit=900)
def the_package_upgrades_a_stopped_cluster(package):
    install_while_stopped(package, "paxfs stop", PACKAGE)


@test(needs=package, limit=900)
def the_archive_upgrades_a_cluster_whose_services_were_stopped(package):
    install_while_stopped(package, "systemctl stop paxfsd", ARCHIVE)


@test(needs=package, limit=900)
def the_package_upgrades_a_cluster_that_the_last_release_has_raised(package):
    with hosts(2, package) as cluster:
        first, second = cluster
        start_cluster(first, second)
        first.run("paxfs member remove n3", timeout=120)
        wait_until(lambda: first.run("paxfs upgrade finish", expect=None).code == 0, 120, "the feature level rises")
        wait_until(lambda: level(second) == 16, 30, "both hosts have the feature level")
        with writing(first, cluster):
            for machine in cluster:
                printed = machine.run(PACKAGE, timeout=120).output
                check("restarted: paxfsd now has pid %d" % machine.daemon() in printed, printed)


@test(needs=package, limit=900)
def a_reinstallation_does_not_start_a_host_whose_cluster_may_still_run_below_the_floor(package):
    with hosts(2, package) as cluster:
        first, second = cluster
        start_cluster(first, second)
        printed = first.run("dpkg -r paxfs && %s && ! pgrep -x paxfsd" % PACKAGE, timeout=240).output
        check("was not started" in printed and "install paxfs\npaxfs: 1.1.0 instead" in printed, printed)
        first.run("grep -x version=15 /var/lib/paxfs/config")
        second.run("paxfs stop && " + PACKAGE, timeout=240)
        run_on_all(cluster, "paxfs start")
        check_migrated(cluster)


@test(needs=package, limit=900)
def a_host_of_the_last_release_without_state_is_told_to_stop_alone(package):
    with hosts(1, package) as (machine,):
        machine.run("paxfs init --name a --cluster a=10.0.0.1,b=10.0.0.2,c=10.0.0.3 && paxfs start")
        printed = machine.run(PACKAGE, expect=1, timeout=120).output
        check("does not have the state of its cluster yet" in printed and "on this host only" in printed, printed)
        machine.run("paxfs stop && %s && paxfs start" % PACKAGE, timeout=240)


@test(needs=package, limit=900)
def each_running_daemon_is_found_and_named(package):
    """None of them has a mount, a unit or a usual path. The last one is at the floor."""
    with hosts(1, package) as (machine,):
        add_state(machine, "n3", "'/srv/an arbiter'", "arbiter/" + STORED)
        add_state(machine, "n2", "/srv/relative")
        add_state(machine, "n1", "/srv/user")
        machine.run("paxfs start --state '/srv/an arbiter' && "
                    "systemd-run --working-directory /srv -E PAXFS_HOLDER=off paxfsd --state relative --foreground && "
                    "chown -R nobody /srv/user && runuser -u nobody -- paxfs start --state /srv/user && "
                    "paxfs init --listen 10.0.0.1:7610 && paxfs start && paxfs status --wait 50", timeout=240)
        wait_until(lambda: machine.run("paxfs status --state /srv/relative", expect=None).code < 3, 60, "the daemon starts")
        named = re.findall(r"the daemon of (.*) runs at feature level 15", machine.run(PACKAGE, expect=1).output)
        check(named == ["/srv/an arbiter", "/srv/relative", "/srv/user"], named)


@test(needs=package, limit=900)
def a_daemon_that_does_not_respond_is_refused_until_it_does(package):
    with hosts(1, package) as (machine,):
        machine.run("paxfs init --state /srv/a && paxfs start --state /srv/a && paxfs status --state /srv/a --wait 50")
        machine.run("kill -STOP $(pgrep -x paxfsd)")
        check_refused(machine, PACKAGE, "/srv/a does not respond")
        machine.run("kill -CONT $(pgrep -x paxfsd) && " + PACKAGE)


@test(needs=package, limit=900)
def a_migrating_daemon_is_upgraded_but_its_mark_does_not_admit_the_last_release(package):
    """The mark is that of a promise, which a daemon without a quorum cannot withdraw."""
    with hosts(1, package) as (machine,):
        add_state(machine, "n1")
        machine.run(PACKAGE + " && paxfs start")
        check("migrating" in [reason["code"] for reason in machine.status()["reasons"]], machine.status())
        pid = machine.daemon()
        machine.run("dpkg -i later.deb", timeout=240)
        check(machine.daemon() not in (0, pid), "the daemon was not restarted")

        machine.run("paxfs stop && dpkg -i released.deb && paxfs start && grep -x version=16 /var/lib/paxfs/config")
        check_refused(machine, PACKAGE, "runs at feature level 15")


@test(needs=package, limit=900)
def a_founder_that_waits_for_the_others_is_upgraded(package):
    with network(1, package) as (machine,):
        machine.run(PACKAGE + " && paxfs init --name a --cluster a=10.0.0.1,b=10.0.0.2,c=10.0.0.3 && paxfs start")
        check("not_formed" in [reason["code"] for reason in machine.status()["reasons"]], machine.status())
        pid = machine.daemon()
        machine.run("dpkg -i later.deb", timeout=240)
        check(machine.daemon() not in (0, pid), "the daemon was not restarted")
