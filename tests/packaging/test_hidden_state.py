"""Installations and restarts while the state directory is covered, or its disk is not mounted."""
from harness import check, test, wait_until
from machines import service
from packages import package
from returning import cluster, succeeds, warns

EMPTY = "mount -t tmpfs cover /var/lib/paxfs"
COPY = "rm -rf /copy && cp -a /var/lib/paxfs /copy && mount --bind /copy /var/lib/paxfs"
UNCOVER = "umount -l /var/lib/paxfs"


def check_cover_is_named(machine, line, code):
    pid = machine.run("pgrep -x paxfsd").output
    printed = machine.run(line, expect=code, timeout=240).output
    check("was not restarted" in printed and "covered" in printed and "umount -l" in printed, printed)
    check("paxfs stop" not in printed and "paxfs start" not in printed, printed)
    check(machine.run("pgrep -x paxfsd").output == pid, "the daemon was replaced")


def install_under(machine, cover):
    pid = machine.daemon()
    check_cover_is_named(machine, cover + " && archive/install", 1)
    succeeds(machine, UNCOVER + " && archive/install && touch /srv/shared/file")
    check(machine.daemon() not in (0, pid), "the daemon was not restarted")


@test(needs=package, limit=900)
def a_cover_fails_the_installer(package):
    with cluster(1, package, "archive/install") as (machine,):
        for cover in EMPTY, COPY:
            install_under(machine, cover)


@test(needs=package, limit=900)
def the_package_advises_no_restart_under_a_copy(package):
    with cluster(1, package, "dpkg -i paxfs.deb") as (machine,):
        check_cover_is_named(machine, COPY + " && dpkg -i later.deb", 0)
        machine.run("dpkg --purge paxfs && ! pgrep -x paxfsd")


@test(needs=package, limit=900)
def a_missing_disk_fails_the_installer_but_a_deleted_state_does_not(package):
    disk = "mkdir /disk /var/lib/paxfs && echo /disk /var/lib/paxfs none bind >>/etc/fstab && mount /var/lib/paxfs"
    with cluster(1, package, disk + " && archive/install") as (machine,):
        machine.run("echo kept >/srv/shared/file && paxfs-uninstall && umount /var/lib/paxfs")
        for _ in range(2):
            warns(machine, "archive/install", advice="Mount its disk")
        succeeds(machine, "mount /var/lib/paxfs && archive/install && grep kept /srv/shared/file")
        succeeds(machine, "paxfs-uninstall --purge && rm -r /var/lib/paxfs/* && archive/install")
        succeeds(machine, "umount /var/lib/paxfs && archive/install")


@test(needs=package, limit=900)
def after_a_removal_under_a_cover_the_installer_fails_and_starts_no_copy(package):
    with cluster(1, package, "archive/install") as (machine,):
        for cover in EMPTY, COPY:
            machine.run(cover + " && echo more >>/srv/shared/file && paxfs-uninstall")
            for line in "archive/install", UNCOVER + " && archive/install":
                warns(machine, line, advice="paxfs start --state /var/lib/paxfs")
                machine.run("! pgrep -x paxfsd")
            succeeds(machine, "paxfs start && archive/install")
        check(machine.run("cat /srv/shared/file").output == "more\n" * 2, "a change is lost")


@test(needs=package, limit=900)
def a_restart_of_the_service_under_a_cover_keeps_the_state_the_mount_and_the_supervision(package):
    with cluster(1, package, "dpkg -i paxfs.deb") as (machine,):
        for cover in EMPTY, COPY:
            pid = machine.daemon()
            machine.run(cover + " && exec 5>>/srv/shared/file && echo before >&5 && systemctl restart paxfsd && "
                        "echo after >&5 && sync /srv/shared/file", timeout=120)
            check(service(machine, "ActiveState") == ["active"], machine.log())
            wait_until(lambda: machine.daemon() not in (0, pid), 30, "the next daemon")
            machine.run(UNCOVER + " && paxfs start")
            pid = machine.daemon()
            machine.run("kill -9 %d" % pid)
            wait_until(lambda: machine.daemon() not in (0, pid), 30, "a new daemon starts after a crash")
        check(machine.run("cat /srv/shared/file").output == "before\nafter\n" * 2, "a change is lost")
        machine.run("paxfs stop && " + EMPTY + " && systemctl start paxfsd")
        check(service(machine, "ActiveState") == ["inactive"], "the unit starts without a state or a daemon")


@test(needs=package, limit=900)
def the_directory_that_a_state_has_left_for_a_new_disk_does_not_start(package):
    with cluster(1, package, "archive/install") as (machine,):
        succeeds(machine, "paxfs-uninstall && " + COPY + " && archive/install && echo kept >/srv/shared/file")
        warns(machine, "paxfs-uninstall && " + UNCOVER + " && archive/install", advice="Mount its disk")
        machine.run("! pgrep -x paxfsd")
        succeeds(machine, "mount --bind /copy /var/lib/paxfs && archive/install && grep kept /srv/shared/file")


@test(needs=package, limit=900)
def a_removal_that_cannot_write_its_list_lets_no_copy_start(package):
    with cluster(1, package, "dpkg -i paxfs.deb") as (machine,):
        printed = machine.run(COPY + " && mount -o bind,ro /var/lib/misc /var/lib/misc && dpkg -r paxfs").output
        machine.run("umount /var/lib/misc && dpkg -i paxfs.deb && ! pgrep -x paxfsd", timeout=240)
        check("not a copy" in printed, printed)


@test(needs=package, limit=900)
def the_disk_of_a_purged_sole_member_can_be_retired(package):
    disk = "mkdir /disk /var/lib/paxfs && mount --bind /disk /var/lib/paxfs"
    with cluster(1, package, disk + " && archive/install") as (machine,):
        succeeds(machine, "paxfs-uninstall --purge && " + UNCOVER + " && archive/install")


@test(needs=package, limit=900)
def an_inherited_file_named_lock_does_not_displace_a_daemon(package):
    with cluster(1, package, "archive/install") as (machine,):
        machine.run("paxfs stop && mkdir /run/guard && "
                    "systemd-run flock /run/guard/lock paxfsd --state /var/lib/paxfs --foreground")
        wait_until(machine.daemon, 30, "the daemon starts")
        machine.run("paxfs status --wait 50; ls -l /proc/%d/fd | grep /run/guard/lock" % machine.daemon(), timeout=120)
        succeeds(machine, "paxfs-uninstall && archive/install && pgrep -x paxfsd")
