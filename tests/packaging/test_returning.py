"""An installation reports a host that worked before and does not return to its cluster."""
from harness import check, test, wait_until
from machines import run_on_all
from packages import archive_path, network, package, unpack
from returning import cluster, succeeds, warns

# Only the existing connections continue to work.
FIREWALL = ("nft 'table inet wall { chain in { type filter hook input priority 0; policy drop; iif lo accept; "
            "ct state established accept; }; }'")


@test(needs=package, limit=900)
def behind_a_firewall_the_installer_fails_until_the_host_has_returned(package):
    with cluster(3, package, "archive/install") as machines:
        first = machines[0]
        run_on_all(machines, FIREWALL)
        warns(first, "archive/install")
        warns(first, "archive/install", advice="firewall")
        machines[2].run("echo works >/srv/shared/file && sync /srv/shared/file")
        run_on_all(machines, "nft delete table inet wall")
        succeeds(first, "archive/install && grep works /srv/shared/file")


@test(needs=package, limit=900)
def behind_a_firewall_the_package_warns_and_a_change_to_the_archive_fails(package):
    with cluster(3, package, "dpkg -i paxfs.deb") as machines:
        first = machines[0]
        run_on_all(machines, FIREWALL)
        warns(first, "dpkg -i later.deb", code=0)
        run_on_all(machines, "nft delete table inet wall")
        succeeds(first, "dpkg -i later.deb")
        run_on_all(machines, "paxfs status --wait 50")
        run_on_all(machines, FIREWALL)
        warns(first, "dpkg --remove paxfs && archive/install")


@test(needs=package, limit=900)
def a_daemon_or_mount_that_cannot_start_fails_the_installer_and_a_repetition_starts_it(package):
    drop_in = "/etc/systemd/system/paxfsd.service.d"
    obstacles = {
        "mkdir {0} && printf '[Service]\\nExecStartPre=/bin/false\\nRestart=no\\n' >{0}/fail.conf".format(drop_in):
            "rm -r " + drop_in,
        "printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin /usr/sbin/policy-rc.d": "rm /usr/sbin/policy-rc.d",
        "sed -i s/_netdev/misspelled,_netdev/ /etc/fstab": "sed -i s/misspelled,// /etc/fstab && paxfs start",
    }
    with cluster(1, package, "archive/install") as (machine,):
        machine.run("echo kept >/srv/shared/file")
        for obstacle, remedy in obstacles.items():
            machine.run("paxfs-uninstall && " + obstacle)
            warns(machine, "archive/install")
            succeeds(machine, remedy + " && archive/install && grep kept /srv/shared/file")


@test(needs=package, limit=900)
def a_host_that_did_not_work_or_has_a_masked_unit_does_not_fail_the_installer(package):
    with cluster(2, package, "archive/install") as (first, second):
        first.run("ln -sf /dev/null /etc/systemd/system/paxfsd.service && systemctl daemon-reload")
        succeeds(first, "archive/install && paxfs-uninstall && archive/install && touch /srv/shared/file")
        succeeds(second, "paxfs stop && archive/install && ! pgrep -x paxfsd")
        wait_until(lambda: not first.status()["participating"], 30, "the host notices that it has no quorum")
        succeeds(first, "archive/install && paxfs-uninstall && archive/install")


@test(needs=package, limit=1800)
def after_a_purge_the_installer_fails_and_its_advice_works(package):
    with cluster(1, package, "dpkg -i paxfs.deb") as (machine,):
        machine.run("echo kept >/srv/shared/file && dpkg --purge paxfs")
        for _ in range(2):
            warns(machine, "archive/install", advice="paxfs mount /var/lib/paxfs DIR --update-fstab")
        machine.run("paxfs mount /var/lib/paxfs /srv/shared --update-fstab && echo again >>/srv/shared/file")
        succeeds(machine, "paxfs stop && archive/install")
        machine.reboot()
        machine.run("grep kept /srv/shared/file")


@test(needs=package, limit=900)
def a_purged_member_fails_the_installer_only_if_it_was_running(package):
    with cluster(2, package, "archive/install") as (first, second):
        warns(first, "paxfs-uninstall --purge && archive/install", advice="--update-fstab")
        warns(first, "archive/install", advice="delete /var/lib/paxfs/condition-before")
        succeeds(first, "rm /var/lib/paxfs/condition-before && archive/install")
        succeeds(second, "paxfs stop && paxfs-uninstall --purge && archive/install")


@test(needs=package, limit=900)
def the_installer_replaces_a_package_only_after_it_has_checked_the_archive(package):
    with cluster(1, package, "dpkg -i paxfs.deb") as (machine,):
        machine.run("echo kept >/srv/shared/file && cp -a archive cut && truncate -s 1M cut/files/sbin/paxfsd")
        pid = machine.daemon()
        machine.run("cut/install --replace-package", expect=1)
        check(machine.daemon() == pid, "the daemon was stopped")
        succeeds(machine, "archive/install --replace-package --prefix /opt/paxfs && grep kept /srv/shared/file")
        machine.reboot()
        machine.run("grep kept /srv/shared/file && readlink /proc/%d/exe | grep ^/opt/paxfs/" % machine.daemon())


@test(needs=package, limit=900)
def daemons_that_are_not_in_fstab_return_after_a_removal(package):
    """One is known only by its unit, and the other only by its mount."""
    with network(1, package) as (machine,):
        unpack(machine, archive_path())
        machine.run("archive/install && paxfs init --state /srv/a && "
                    "mkdir /etc/systemd/system/paxfsd.service.d && printf '[Unit]\\nConditionPathExists=\\n[Service]\\n"
                    "ExecStart=\\nExecStart=paxfsd --state /srv/a --foreground\\n' "
                    ">/etc/systemd/system/paxfsd.service.d/state.conf && systemctl daemon-reload && systemctl start paxfsd")
        machine.run("paxfs init --state /srv/b --listen 10.0.0.1:7610 && paxfs mount /srv/b /srv/shared")
        succeeds(machine, "paxfs-uninstall && archive/install && paxfs status --state /srv/a && paxfs status --state /srv/b")


@test(needs=package, limit=900)
def a_mount_that_is_not_in_fstab_returns_with_its_options_or_fails_the_installer(package):
    is_mounted = "findmnt -t fuse.paxfs -O noexec '/srv/a 1'"
    with network(1, package) as (machine,):
        unpack(machine, archive_path())
        machine.run("dpkg -i paxfs.deb && paxfs init --state '/srv/st ate' && "
                    "paxfs mount '/srv/st ate' '/srv/a 1' -o noexec && paxfs status --state '/srv/st ate' --wait 50")
        succeeds(machine, "archive/install --replace-package && " + is_mounted)

        machine.run("paxfs-uninstall && { chattr -i '/srv/a 1'; rm -r '/srv/a 1'; }")
        for _ in range(2):
            warns(machine, "archive/install", advice="paxfs mount '/srv/st ate' '/srv/a 1' --keep-options")
        succeeds(machine, "mkdir '/srv/a 1' && archive/install && " + is_mounted)
        succeeds(machine, "paxfs umount '/srv/a 1' && paxfs-uninstall && archive/install && ! " + is_mounted)


@test(needs=package, limit=900)
def a_state_directory_elsewhere_is_reported_after_a_purge(package):
    with network(1, package) as (machine,):
        unpack(machine, archive_path())
        machine.run("dpkg -i paxfs.deb && paxfs init --state /srv/a && paxfs mount /srv/a /srv/shared --update-fstab && "
                    "paxfs status --state /srv/a --wait 50 && dpkg --purge paxfs")
        warns(machine, "archive/install", advice="paxfs mount /srv/a DIR --update-fstab")


@test(needs=package, limit=900)
def a_read_only_state_directory_does_not_fail_the_removal_of_the_package(package):
    with cluster(1, package, "dpkg -i paxfs.deb") as (machine,):
        machine.run("mount -o bind,ro /var/lib/paxfs /var/lib/paxfs")
        printed = machine.run("dpkg --purge paxfs && ! pgrep -x paxfsd").output
        check("cannot write to /var/lib/paxfs" in printed, printed)


@test(needs=package, limit=900)
def a_mount_that_is_not_in_fstab_returns_after_a_removal_that_has_recorded_nothing(package):
    with network(1, package) as (machine,):
        unpack(machine, archive_path())
        machine.run("archive/install && paxfs init && paxfs mount /srv/shared && echo kept >/srv/shared/file")
        machine.run("paxfs-uninstall && rm /var/lib/paxfs/condition-before /var/lib/misc/paxfs-states")
        succeeds(machine, "archive/install && grep kept /srv/shared/file")
