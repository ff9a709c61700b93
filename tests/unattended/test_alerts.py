"""paxfs-check on hosts with systemd.

Debian's Postfix and Exim are downloaded, and installed only in the test machines (machines.py), which have no route
to other networks."""
import glob, os, re, shlex, tempfile

from failover_recipes import code_blocks
from harness import check, run, test, wait_until
from machines import form_cluster, run_on_all
from packages import network, package

POSTFIX, EXIM = ["postfix"], ["exim4-config", "exim4-base", "exim4-daemon-light"]
# Exim's daemon is masked, so that no queue run can make up for a killed delivery.
INSTALL_MAIL = """set -e
export DEBIAN_FRONTEND=noninteractive
[ ! -e /usr/sbin/sendmail ] || dpkg -P --force-depends postfix exim4 exim4-config exim4-base exim4-daemon-light
rm -f /etc/resolv.conf /etc/aliases /root/.forward /var/mail/*
systemctl mask exim4.service exim4-base.timer
debconf-set-selections <<END
postfix postfix/main_mailer_type select Local only
postfix postfix/mailname string localhost
exim4-config exim4/dc_eximconfig_configtype select local delivery only; not on a network
END
touch /etc/resolv.conf
dpkg --force-unsafe-io -i mail-*.deb
[ ! -e /usr/sbin/postfix ] || systemctl start postfix postfix@-
"""
IS_RUNNING = "systemctl is-enabled paxfs-check.timer && systemctl is-active paxfs-check.timer"
IS_OFF = "! systemctl is-enabled paxfs-check.timer && ! systemctl is-active paxfs-check.timer"


def put_packages(cluster, names):
    """Copy the Debian packages @names and their missing dependencies to /root/mail-*.deb."""
    plan = run("apt-get", "--simulate", "--no-install-recommends", "install", *names).output
    with tempfile.TemporaryDirectory() as temp:
        run("apt-get", "download", *set(names + re.findall(r"^Inst (\S+)", plan, re.M)), cwd=temp, timeout=300)
        for path in glob.glob(temp + "/*.deb"):
            for machine in cluster:
                machine.put(path, "mail-" + os.path.basename(path))


def drop_in(machine, unit, text):
    machine.run("printf %%s %s | install -D -m 644 /dev/stdin /etc/systemd/system/%s.d/test.conf && "
                "systemctl daemon-reload" % (shlex.quote(text), unit))


def await_problems(cluster, *codes):
    """Without @codes, wait until the hosts are fine."""
    def is_reached(machine):
        status = machine.status()
        found = [reason["code"] for reason in status.get("reasons", [])]
        return status["health"] == health and all(found.count(code) >= codes.count(code) for code in codes)
    health = "not working" if "no_majority" in codes else "degraded" if codes else "fine"
    wait_until(lambda: all(map(is_reached, cluster)), 60, "the status is %s" % (codes or "fine",))


def run_checks(cluster, *results):
    """Start the service as the timer would, once for each expected result."""
    for result in results:
        for text in run_on_all(cluster, "systemctl start paxfs-check; journalctl -n 9 -u paxfs-check; "
                                        "systemctl show --value -p ActiveState paxfs-check"):
            check(text.split()[-1] == result, "the service is not %s: %s" % (result, text))


def expect_mail(cluster, word=None):
    """Each host has received exactly one mail, with @word in its subject, or none. Empties the mailboxes."""
    for machine in cluster:
        wait_until(lambda: machine.run("mailq").output in ("", "Mail queue is empty\n"), 30, "the mail is delivered")
        text = machine.run("cat /var/mail/*; rm -f /var/mail/*").output
        subjects = re.findall(r"^Subject: (.*)", text, re.M)
        check([str(word) in subject for subject in subjects] == [True] * bool(word), "expected %s: %s" % (word, text))
        check(not word or " -> " in text, "the mail has no remedy: " + text)


def set_link(machine, state):
    machine.run("ip link set eth0 " + state)


@test(needs=package, limit=600)
def a_dead_host_a_failed_backup_and_a_lost_quorum_are_mailed_once_and_a_reboot_is_not(package):
    with network(3, package) as cluster:
        first, second, third = cluster
        put_packages([first], POSTFIX)
        put_packages([second, third], EXIM)
        for machine in cluster:
            machine.await_boot()
        run_on_all(cluster, INSTALL_MAIL + "dpkg -i paxfs.deb; systemctl disable --now paxfs-check.timer")
        form_cluster(cluster)
        wait_until(lambda: first.status()["membership"]["voters"] == 3, 30, "all hosts vote")

        # The worst case of a rolling reboot: every check finds a host down.
        for machine in cluster:
            await_problems(cluster)
            machine.run("paxfs stop")
            await_problems([other for other in cluster if other is not machine], "member_unreachable")
            run_checks(cluster, "inactive")
            machine.reboot()
        await_problems(cluster)
        run_checks(cluster, "inactive")
        expect_mail(cluster)

        first.run("mkdir /backup && mount -t tmpfs -o size=1m tmpfs /backup && paxfs backup init /backup/p --keep last=3 && "
                  "head -c 3M /dev/urandom >/srv/shared/file && ! systemctl start paxfs-backup@backup-p")
        await_problems(cluster, "backup_failed")
        run_checks(cluster, "inactive", "failed", "failed")
        expect_mail(cluster, "backup_failed")
        second.reboot()
        await_problems([second], "backup_failed")
        run_checks([second], "inactive", "failed")
        first.run("mount -o remount,size=500m /backup && systemctl start paxfs-backup@backup-p")
        await_problems(cluster)
        run_checks(cluster, "inactive")
        expect_mail(cluster)

        set_link(third, "down")
        await_problems([first, second], "member_unreachable")
        run_checks([first, second], "inactive", "failed", "failed")
        expect_mail([first, second], "member_unreachable:n3")

        set_link(second, "down")
        await_problems(cluster, "no_majority", "member_unreachable", "member_unreachable")
        run_checks([first, second], "failed")
        run_checks([third], "inactive")
        run_checks(cluster, "failed", "failed")
        expect_mail(cluster, "no_majority")

        set_link(second, "up")
        set_link(third, "up")
        await_problems(cluster)
        first.run("paxfs member remove n3")
        for _ in range(2):
            wait_until(lambda: third.run("systemctl is-failed paxfsd", expect=None).code == 0, 30, "n3 stops")
            run_checks([third], "inactive", "inactive")
            third.reboot()
        expect_mail(cluster)


@test(needs=package, limit=600)
def the_timer_runs_the_command_of_the_manual_once_even_with_a_full_disk(package):
    def await_failures():
        machine.run(": >failures; systemctl start paxfs-check.timer")
        wait_until(lambda: machine.run("cat failures").output.count("\n") >= 3, 60, "OnFailure= runs three times")
        machine.run("systemctl stop paxfs-check.timer paxfs-check")

    with network(1, package) as (machine,):
        machine.await_boot()
        machine.run("dpkg -i paxfs.deb && touch /var/lib/paxfs-b.img && " + IS_RUNNING)
        run_checks([machine], "inactive", "inactive")
        check(not (log := machine.run("journalctl -q -u paxfs-check").output), "not silent: " + log)

        machine.run(r"""set -e; systemctl stop paxfs-check.timer
            printf '#!/bin/sh\ncat >>/root/reports\n' | install /dev/stdin /usr/local/bin/notify-admin
            printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStart=sh -c "echo >>/root/failures"\n' \
                >/etc/systemd/system/failure.service
            mount -t tmpfs -o size=1m tmpfs /var/lib/misc
            paxfs init --state /var/lib/paxfs-b --listen 10.0.0.1:7610
            paxfs mount /var/lib/paxfs-b /srv/b --update-fstab""")
        drop_in(machine, "paxfs-check.service",
                code_blocks("Alerts by a command", "MONITORING.md")[0] + "[Unit]\nOnFailure=failure.service\n")
        machine.run("sed 's/=5min/=1s/; s/=10s/=1ms/' /lib/systemd/system/paxfs-check.timer "
                    ">/etc/systemd/system/paxfs-check.timer && systemctl daemon-reload")
        run_checks([machine], "inactive", "inactive")
        machine.run("! cat /dev/zero >/var/lib/misc/filler && paxfs stop --state /var/lib/paxfs-b")
        await_failures()
        machine.run("rm -r /run/paxfs-check") # as a reboot does
        await_failures()
        reports = machine.run("cat reports").output
        check(reports.count("/var/lib/paxfs-b: no daemon\n") == 1 and "paxfs start" in reports, reports)
        machine.run("journalctl -u paxfs-check | grep 'paxfs-b: no daemon' && systemctl disable paxfsd@b")
        run_checks([machine], "inactive")

        # A hung daemon. The watchdog would replace it after 60 s.
        machine.run("paxfs start --state /var/lib/paxfs-b")
        pid = machine.daemon()
        check(pid, "no daemon is running")
        machine.run("kill -STOP %d" % pid)
        run_checks([machine], "inactive", "failed")
        machine.run("kill -CONT %d; grep 'paxfs-b: not working' reports" % pid)


@test(needs=package, limit=600)
def an_installation_enables_the_timer_unless_the_administrator_has_turned_it_off(package):
    with network(1, package) as (machine,):
        machine.run("dpkg -i paxfs.deb && paxfs init && " + IS_RUNNING + " && dpkg -i later.deb && " + IS_RUNNING)
        machine.reboot()
        machine.run(IS_RUNNING + " && dpkg -r paxfs && " + IS_OFF + " && dpkg -i later.deb && " + IS_RUNNING)
        machine.run("systemctl disable --now paxfs-check.timer && dpkg -i later.deb && " + IS_OFF)
        machine.run("dpkg -r paxfs && dpkg -i later.deb && " + IS_OFF)
        machine.run("dpkg -P paxfs && dpkg -i later.deb && " + IS_RUNNING)
        machine.run("paxfs start && systemctl start paxfs-check && dpkg -P paxfs")
        check(not (left := machine.run("find /etc /run /var/lib -name '*paxfs-check*'").output), "left behind: " + left)
        machine.run("systemctl mask paxfs-check.timer && dpkg -i paxfs.deb && dpkg -i later.deb && " + IS_OFF)
