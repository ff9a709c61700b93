"""Hosts with systemd that lack a quorum or their address, or have an older kernel or a hand-written fstab."""
import shlex, tempfile

import hosts
from harness import REPOSITORY, check, run, test, wait_until
from machines import run_on_all
from packages import network, package

# Process 1 examines the source of a bind mount, and reads an EnvironmentFile.
DEPENDENTS = """
mkdir -p /srv/shared/www /srv/shared/scratch /var/www && echo A=1 >/srv/shared/app.env && echo page >/srv/shared/www/index
echo '/srv/shared/www /var/www none bind,_netdev,nofail 0 0' >>/etc/fstab
echo 'tmpfs /srv/shared/scratch tmpfs _netdev,nofail 0 0' >>/etc/fstab
printf '[Service]\\nType=oneshot\\nEnvironmentFile=/srv/shared/app.env\\nExecStart=test ${A} = 1\\n' \\
    >/etc/systemd/system/app.service
"""


def found(cluster):
    run_on_all(cluster, "dpkg -i paxfs.deb")
    for machine, line in zip(cluster[1:], hosts.joining_lines(cluster[0].run("paxfs init").output)):
        machine.run(line)
    run_on_all(cluster, "paxfs mount /srv/shared --update-fstab")
    wait_until(lambda: cluster[0].status()["membership"]["voters"] == len(cluster), 20, "all hosts vote")


@test(needs=package, limit=600)
def systemd_reloads_boots_and_shuts_down_without_a_quorum(package):
    with network(2, package) as (first, second):
        found([first, second])
        first.run(DEPENDENTS + "systemctl daemon-reload && systemctl start var-www.mount srv-shared-scratch.mount")
        second.run("paxfs stop")
        wait_until(lambda: first.run("timeout -s KILL 1 stat /srv/shared/.", expect=None).code, 10, "calls wait")
        for line in ("systemctl daemon-reload", "systemctl daemon-reexec", "systemctl start app", "ls -l /srv /var",
                     "df", "sync", "test -e /run/systemd/generator/srv-shared-scratch.mount"):
            first.run(line, timeout=40)
        first.run("timeout -s KILL 4 cat /srv/shared/app.env", expect=137)

        before = first.inside().pid
        first.run("systemctl reboot", expect=None)
        wait_until(lambda: first.inside().pid != before, 30, "the machine shuts down")
        wait_until(lambda: first.run("timeout 5 systemctl is-active -q srv-shared.mount && "
                                     "systemctl is-active -q multi-user.target", expect=None).code == 0,
                   30, "the machine boots")
        first.run("systemctl start app", timeout=40)
        second.run("paxfs start")
        wait_until(lambda: first.run("cat /var/www/index", expect=None).output == "page\n", 30, "the bind mount works")


@test(needs=package, limit=600)
def a_hand_written_fstab_boots_before_the_address_and_without_the_state(package):
    with network(1, package) as (machine,):
        machine.run("dpkg -i paxfs.deb && paxfs init && mkdir -p /srv/shared /var/www && "
                    "echo '/var/lib/paxfs /srv/shared paxfs defaults 0 2' >>/etc/fstab && mount /srv/shared && "
                    "echo page >/srv/shared/index && echo '/srv/shared /var/www none bind 0 0' >>/etc/fstab")
        machine.run("ip address flush dev eth0")
        machine.reboot()
        machine.run("systemctl is-active multi-user.target && findmnt /srv/shared && findmnt /var/www")
        check("cycle" not in machine.run("journalctl -b").output, "systemd reports an ordering cycle")
        check(machine.status()["reasons"][0]["code"] == "address_lost", machine.status())
        machine.run("ip address add 10.0.0.1/24 dev eth0")
        check(machine.run("cat /var/www/index").output == "page\n", "the files are missing")

        machine.run("umount /var/www && paxfs stop && mv /var/lib/paxfs /var/lib/moved")
        machine.reboot()
        machine.run("systemctl is-active multi-user.target && systemctl is-failed srv-shared.mount")


ENTRIES = {
    "/var/lib/paxfs /srv/shared paxfs defaults\n/srv/shared/www /var/www none bind\ntmpfs /var/www/cache tmpfs":
        ["srv-shared", "var-www", "var-www-cache"],
    "/var/lib/paxfs /srv/shared fuse.paxfs\r\nnone /mnt overlay lowerdir=/usr,x-systemd.requires-mounts-for=/srv/shared":
        ["srv-shared", "mnt"],
    "/var/lib/paxfs /srv/shared/ paxfs nofail\ntmpfs /srv/shared/tmp tmpfs x-systemd.automount\n/srv/sharedx /mnt none bind":
        ["srv-shared", "srv-shared-tmp"],
    "/var/lib/paxfs /srv/shared paxfs x-systemd.before=local-fs.target,x-systemd.wanted-by=local-fs.target":
        ["srv-shared"],
}


@test(needs=package, limit=600)
def fstab_entries_that_depend_on_paxfs_are_mounted_with_it_and_form_no_cycle(package):
    with network(1, package) as (machine,):
        machine.run("dpkg -i paxfs.deb")
        for entries, units in ENTRIES.items():
            machine.run("echo %s >/etc/fstab && systemctl daemon-reload" % shlex.quote(entries))
            output = machine.run("systemd-analyze verify --generators=yes multi-user.target", expect=None).output
            check("cycle" not in output, "%s: %s" % (entries, output))
            remote = machine.run("systemctl show --value -p Wants -p Requires remote-fs.target").output.split()
            check(sorted(unit for unit in remote if unit.endswith("mount")) == sorted(unit + ".mount" for unit in units),
                  "%s: remote-fs.target has %s" % (entries, remote))


@test(needs=package, limit=600)
def before_linux_6_9_a_restart_of_a_standby_is_refused_and_changes_nothing(package):
    with network(1, package) as (machine,), tempfile.TemporaryDirectory() as temp:
        run("cc", "-shared", "-fPIC", "-o", temp + "/system.so", REPOSITORY + "/tests/cluster/support/other_system.c")
        machine.put(temp + "/system.so", "system.so")
        machine.run("mkdir /etc/systemd/system/paxfsd.service.d && printf '[Service]\\nEnvironment=PAXFS_TEST_NO_RESEND=1 "
                    "LD_PRELOAD=/root/system.so\\n' >/etc/systemd/system/paxfsd.service.d/kernel.conf")
        found([machine])
        machine.run("for name in active standby; do systemd-run -u $name flock /srv/shared/lock sleep 1000; done")
        wait_until(lambda: "flock" in machine.run("paxfs ps").output and "waiting" in machine.run("paxfs locks").output,
                   10, "the standby waits")
        pid = machine.daemon()
        machine.run("systemctl restart paxfsd")
        check("paxfsd was not restarted" in machine.run("systemctl status paxfsd").output, "systemd shows no refusal")
        check("event=not_restarted" in machine.run("journalctl -p warning -u paxfsd").output, machine.log())
        check("cannot resend" in machine.run("paxfs restart", expect=1).output, "paxfs restart names no cause")

        machine.run("systemctl stop active standby && echo 1 >/srv/shared/file")
        check(machine.daemon() == pid, "the daemon has restarted at the failover")
        machine.run("systemctl restart paxfsd")
        check(machine.daemon() != pid and machine.status()["mount"]["taken_over"], "an idle daemon was not restarted")


@test(needs=package, limit=600)
def the_service_restarts_although_proc_hides_its_daemon(package):
    with network(1, package) as (machine,):
        machine.run("mkdir /etc/systemd/system/paxfsd.service.d && mount -o remount,hidepid=2,gid=77 /proc && "
                    "printf '[Service]\\nCapabilityBoundingSet=~CAP_SYS_PTRACE\\n' "
                    ">/etc/systemd/system/paxfsd.service.d/hardened.conf")
        found([machine])
        pid = machine.daemon()
        machine.run("exec 5>/srv/shared/file && systemctl restart paxfsd && echo kept >&5")
        check(machine.daemon() != pid and machine.status()["mount"]["taken_over"], "the daemon was not restarted")
