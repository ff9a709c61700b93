"""The playbook refuses a running cluster below the floor, and upgrades it once it has stopped.

Needs ansible-core, openssh-server and sudo."""
import below_floor
from harness import CONSECUTIVE, check, scratch_directory, test
from machines import run_on_all
from packages import archive_path, as_last_release
from playbook_site import APPLY, UPGRADE, site

STEPS = CONSECUTIVE


@test(needs=site, limit=900)
def one_host_that_runs_below_the_floor_keeps_the_playbook_from_changing_any(site):
    """The first host lacks the package, and nothing on that host would refuse an installation."""
    first, second = cluster = site.hosts[:2]
    released = as_last_release("/proc/%d/root/root/paxfs.deb" % site.controller.inside().pid, scratch_directory())
    for host in cluster:
        host.run("rm /usr/local/sbin/paxfs") # the wrapper would hide a removal
        below_floor.install_release(host, released)
    below_floor.start_cluster(first, second)
    site.controller.run("sed -i -E '/^web3/d; s/^web([12]) .*/& paxfs_name=n\\1/' inventory")
    first.run("paxfs stop && dpkg --remove paxfs")

    before = run_on_all(cluster, below_floor.FACTS)
    for command in UPGRADE, APPLY:
        check(not site.play(command, "runs at feature level 15"), "a host was changed")
        below_floor.check_advice(site.output.split("\nTASK ")[-1])
    check(run_on_all(cluster, below_floor.FACTS) == before, "a host was changed")


@test(needs=site, limit=900)
def the_playbook_upgrades_and_starts_a_stopped_cluster(site):
    """The first host gets the package, and the second one changes to the archive."""
    cluster, before = site.hosts[:2], site.boots()
    cluster[0].run("dpkg -i released.deb")
    cluster[1].run("paxfs stop")
    site.controller.put(archive_path(), "paxfs.tar.gz")
    site.controller.run("sed -i '/^web2/s/$/ paxfs_package=paxfs.tar.gz/' inventory")
    site.play(UPGRADE)
    below_floor.check_migrated(cluster)
    cluster[1].run("readlink /proc/%d/exe | grep -x /usr/local/sbin/paxfsd" % cluster[1].daemon())
    check(site.boots() == before, "a host was rebooted")
