"""The playbook changes hosts from the package to the archive, and upgrades a host whose daemon cannot restart.

Needs ansible-core, openssh-server and sudo."""
from harness import CONSECUTIVE, REPOSITORY, check, run, scratch_directory, test, wait_until
from machines import run_on_all, writing
from packages import archive_path
from playbook_site import CREATE, UPGRADE, site
from standby import add_service, roles

STEPS = CONSECUTIVE
# The static daemon cannot load the library that imitates a kernel before Linux 6.9, so that of the package stands in.
OLD_KERNEL = """set -e
dpkg-deb --extract old.deb old && cp --remove-destination old/usr/sbin/paxfsd /usr/local/sbin/paxfsd
mkdir /etc/systemd/system/paxfsd.service.d
printf '[Service]\\nEnvironment=PAXFS_TEST_NO_RESEND=1 LD_PRELOAD=/root/system.so\\n' \\
    >/etc/systemd/system/paxfsd.service.d/kernel.conf
systemctl daemon-reload && paxfs stop && paxfs start"""


def check_archive(hosts):
    for host in hosts:
        host.run("readlink /proc/%d/exe | grep -x /usr/local/sbin/paxfsd && systemctl is-enabled paxfsd" % host.daemon())


@test(needs=site, limit=900)
def a_damaged_archive_leaves_the_package_in_place(site):
    site.play(CREATE)
    site.hosts[0].run("echo kept >/srv/shared/file")
    run_on_all(site.hosts, "rm /usr/local/sbin/paxfs") # the wrapper would hide a removal
    site.controller.put(archive_path(), "good.tar.gz")
    site.controller.run("sed -i s/=paxfs.deb/=paxfs.tar.gz/ inventory && tar -xf good.tar.gz && "
                        "truncate -s 1M paxfs-*/files/sbin/paxfsd && tar -czf paxfs.tar.gz paxfs-*/")
    before = site.boots(), site.hosts[0].daemon()
    site.play(UPGRADE, "incomplete or damaged")
    check((site.boots(), site.hosts[0].daemon()) == before, "a host was restarted")
    site.controller.run("mv good.tar.gz paxfs.tar.gz")


@test(needs=site, limit=900)
def one_run_changes_hosts_to_the_archive_and_first_starts_one_whose_package_was_purged(site):
    _, second, third = site.hosts
    second.run("dpkg --purge paxfs")
    before = site.boots()
    with writing(third, site.hosts): # it would fail to continue without a quorum
        site.play(UPGRADE + " --limit web1,web2")
    check([old != new for old, new in zip(before, site.boots())] == [True, True, False], "the wrong hosts rebooted")
    check_archive(site.hosts[:2])
    site.check_cluster()


@test(needs=site, limit=900)
def a_host_whose_package_was_removed_is_completed(site):
    site.hosts[2].run("dpkg --remove paxfs")
    site.play(UPGRADE + " --limit web3")
    check_archive(site.hosts)
    site.check_cluster()


@test(needs=site, limit=900)
def before_linux_6_9_a_host_with_a_standby_is_upgraded_by_its_reboot(site):
    first, second, _ = site.hosts
    library = scratch_directory() + "/system.so"
    run("cc", "-shared", "-fPIC", "-o", library, REPOSITORY + "/tests/cluster/support/other_system.c")
    first.put(library, "system.so")
    first.put("/proc/%d/root/root/paxfs.deb" % site.controller.inside().pid, "old.deb")
    first.run(OLD_KERNEL)
    for host, expected in (second, {"web2": "held"}), (first, {"web2": "held", "web1": "waiting"}):
        add_service(host)
        wait_until(lambda expected=expected: roles(second) == expected, 30, "the roles are %s" % expected)

    first.put(archive_path(), "paxfs.tar.gz")
    printed = first.run("tar -xf paxfs.tar.gz && paxfs-*/install", expect=1).output
    check("cannot resend" in printed and "paxfs stop, then paxfs start" in printed, printed)
    before = first.inside().pid
    site.play(UPGRADE + " --limit web1")
    check(first.inside().pid != before, "the host was not rebooted")
    check_archive([first])
    wait_until(lambda: roles(second) == expected, 30, "the standby waits again")
