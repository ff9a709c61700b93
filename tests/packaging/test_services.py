"""The package under systemd, on test machines (machines.py)."""
import json, re, tempfile

import hosts, seeds
from failover_recipes import code_blocks
from harness import REPOSITORY, check, run, test, wait_until
from machines import form_cluster, run_on_all, service
from packages import as_last_release, network, package

# Copies files repeatedly until /tmp/enough exists. No copy may fail or differ.
COPY = """
n=0
until [ -e /tmp/enough ]; do
    n=$((n + 1)); sleep 0.1; cp -r /usr/include/asm-generic /srv/shared/$0-$n || exit 1
done
for k in $(seq $n); do diff -r /usr/include/asm-generic /srv/shared/$0-$k || exit 1; done
"""
# Makes, renames and deletes the same names as the other hosts.
CONTEND = """python3 -c '
import contextlib, os, random, sys
random.seed(sys.argv[1])
while not os.path.exists("/tmp/quiet"):
    name = "/srv/shared/%d" % random.randrange(30)
    with contextlib.suppress(FileNotFoundError):
        random.choice([lambda: open(name, "w").close(), lambda: os.rename(name, name + "x"),
                       lambda: os.unlink(name), lambda: os.listdir("/srv/shared")])()
'"""
OLD_UNIT = """
[Service]
Type=notify
ExecStart=paxfsd --state /srv/other --foreground
Restart=on-failure
KillMode=mixed
"""
# Process 1 itself reads the EnvironmentFile. The unit records whether the mount exists when it starts and stops.
APP_UNIT = """cat >/etc/systemd/system/app.service <<'END'
[Unit]
After=remote-fs.target
StartLimitIntervalSec=0
[Service]
Type=oneshot
RemainAfterExit=yes
EnvironmentFile=/srv/shared/app.env
ExecStart=sh -c 'echo start $A >/root/started'
ExecStop=sh -c 'sleep 0.05; cat /srv/shared/app.env >/root/stopped'
[Install]
WantedBy=multi-user.target
END
echo A=1 >/srv/shared/app.env && sync -d /srv/shared && systemctl daemon-reload && systemctl enable --now app
"""
RESTART_APP = "until [ -e /tmp/enough ]; do systemctl restart app || { journalctl -n 20 -u app; exit 1; }; done"
# Appends through one descriptor, on a volume in another mount namespace.
CONTAINER = """mkdir -p /srv/shared/volume /root/volume && exec unshare --mount sh -ec '
mount --bind /srv/shared/volume /root/volume; exec 5>/root/volume/$0; n=0
until [ -e /tmp/enough ]; do n=$((n + 1)); echo $n >&5; sleep 0.02; done
seq $n | cmp - /root/volume/$0' $0"""


@test(needs=package, limit=600)
def two_servers_and_an_arbiter_without_fuse_follow_the_manual(package):
    with network(3, package) as cluster:
        first, second, small = cluster
        small.run("umount /dev/fuse; rm /dev/fuse")
        run_on_all(cluster, "dpkg -i paxfs.deb")
        second.run(hosts.joining_lines(first.run("paxfs init").output)[0])
        run_on_all([first, second], "paxfs mount /srv/shared --update-fstab")
        invitation = first.run("paxfs member remove n3 && paxfs member add pi --arbiter").output
        printed = small.run(hosts.joining_lines(invitation)[0]).output
        check("is an arbiter" in printed and "paxfs mount" not in printed, printed)
        wait_until(lambda: first.status()["membership"]["can_lose"] == 1, 20, "the arbiter is a voter")
        small.run("systemctl restart paxfsd")
        pid = small.daemon()
        check(pid, "the arbiter does not reply")
        small.run("kill -9 %d" % pid)
        wait_until(lambda: small.daemon() not in (0, pid), 20, "systemd restarts the arbiter")
        first.run("paxfs stop")
        second.run("echo hello >/srv/shared/file")
        small.reboot()
        second.run("paxfs stop")
        first.run("paxfs start")
        check(first.run("cat /srv/shared/file").output == "hello\n", "the file has other data")


@test(needs=package, limit=600)
def three_hosts_are_installed_upgraded_rebooted_and_removed_while_files_are_copied(package):
    with network(3, package) as cluster:
        first, second, third = cluster
        run_on_all(cluster, "dpkg -i paxfs.deb")
        lines = []
        for command, comment in hosts.commands_of_readme("On three hosts"):
            if "on the first host" in comment:
                lines = hosts.joining_lines(first.run(command).output)
            elif "on each other host" in comment:
                second.run(lines[0])
                third.run(lines[1])
            else:
                run_on_all(cluster, command)

        # The kernel may block the notify thread until the next daemon replies to a request.
        changes = [machine.start("%s %d-%d" % (CONTEND, seeds.current(), i)) for i, machine in enumerate(2 * list(cluster))]
        for _ in range(5):
            second.run("sleep 0.5; systemctl restart paxfsd")
        run_on_all(cluster, "touch /tmp/quiet")
        for change in changes:
            text = change.communicate(timeout=300)[0]
            check(change.returncode == 0, "a change failed: %s" % text)
        check(not re.search("timed out|mounts_anew|not_adopted", second.log()), "a restart waited, or ended the mount")

        copies = [machine.start(COPY, machine.address) for machine in cluster]
        pids = [machine.daemon() for machine in cluster]
        first.run("kill -9 %d" % pids[0])
        wait_until(lambda: first.daemon() not in (0, pids[0]), 10, "a new daemon starts after a crash")
        second.run("systemctl restart paxfsd")
        third.run("kill -9 $(systemctl show --value -p MainPID paxfsd)") # the holder
        wait_until(lambda: third.daemon() not in (0, pids[2]), 20, "a new daemon starts after a crash of the holder")
        printed = run_on_all(cluster, "dpkg -i later.deb")
        for machine, text in zip(cluster, printed):
            check("restarted: paxfsd now has pid %d" % machine.daemon() in text, "not restarted: %s" % text)
        run_on_all(cluster, "touch /tmp/enough")
        for copy in copies:
            text = copy.communicate(timeout=300)[0]
            check(copy.returncode == 0, "a copy failed: %s" % text)

        second.reboot()
        wait_until(lambda: "1-1" in second.run("ls /srv/shared").output, 20, "the filesystem is mounted after the boot")
        check(second.run("systemctl is-active paxfsd srv-shared.mount").output == "active\nactive\n",
              "a unit is not active")
        check(not second.run("systemctl --failed --quiet").output, "a unit failed")

        third.run("dpkg -r paxfs")
        check(not third.run("pgrep -a paxfs; findmnt -t fuse.paxfs", expect=None).output, "a process or mount remains")
        third.run("dpkg -i later.deb")
        third.run("ls /srv/shared/%s-1/types.h" % third.address)
        printed = third.run("dpkg -P paxfs").output
        check("/var/lib/paxfs is kept" in printed, "the output does not name the kept files: %s" % printed)
        left = third.run("cat /etc/fstab; ls /srv; find /etc /run /srv /var/lib -name '*paxfs*' "
                         "-not -path '/var/lib/paxfs*'").output
        check(left == "# as the installer left it\n", "left behind: %s" % left)
        third.reboot()
        check(not third.run("systemctl --failed --quiet").output, "a unit fails without the package")
        check("2 of 3 voters are up" in first.run("paxfs status", expect=None).output,
              "the other hosts do not continue")


@test(needs=package, limit=600)
def the_service_tracks_the_daemon_however_it_is_started_and_stopped(package):
    with network(1, package) as (machine,):
        machine.run("dpkg -i paxfs.deb && paxfs init")
        check(machine.run("systemctl is-enabled paxfsd").output == "enabled\n", "the service is not enabled")
        starts = {"paxfs mount /srv/shared --update-fstab": True, "systemctl start paxfsd": False,
                  "paxfs start": True, "mount /srv/shared": True}
        for k, (start, mounts) in enumerate(starts.items()):
            machine.run(start)
            check(service(machine, "ActiveState", "MainPID") == ["active", str(machine.holder())], start)
            check(machine.run("mountpoint -q /srv/shared", expect=None).code == (0 if mounts else 32), start)
            machine.run("paxfs stop" if k % 2 else "systemctl stop paxfsd")
            check(service(machine, "ActiveState", "Result") == ["inactive", "success"], "not stopped")
            check(not machine.run("pgrep -a paxfs; findmnt -t fuse.paxfs", expect=None).output,
                  "a process or mount remains")
        check("event=started" in machine.run("journalctl -u paxfsd PAXFS_EVENT=started").output,
              "the journal lacks the event")

        # Repeated crashes may be caused by the inherited state, so the next daemon creates a new mount.
        machine.run("paxfs mount /srv/shared; for k in $(seq 30); do pkill -9 -x paxfsd; sleep 0.1; done", expect=None)
        wait_until(lambda: machine.run("mountpoint -q /srv/shared && ls /srv/shared", expect=None).code == 0, 20,
                   "the filesystem is mounted again")
        machine.run("paxfs stop")

        # A daemon that cannot start reports the cause, and is retried until the service is stopped.
        machine.run("python3 -c 'import socket, time; s = socket.create_server((\"10.0.0.1\", 7600)); "
                    "time.sleep(1000)' >/dev/null 2>&1 &")
        printed = wait_until(lambda: machine.run("ss -ltn | grep 7600", expect=None).output, 5, "the listener starts")
        printed = machine.run("paxfs start", expect=1).output
        check("cannot listen on 10.0.0.1:7600" in printed, "the cause is not reported: %s" % printed)
        check(service(machine, "ActiveState") == ["activating"], "the start is not retried")
        machine.run("paxfs stop")
        check(service(machine, "ActiveState") == ["inactive"], "the start is retried after a stop")


@test(needs=package, limit=600)
def custom_units_work_and_a_daemon_without_a_holder_is_left_running(package):
    with network(1, package) as (machine,):
        machine.run("dpkg -i paxfs.deb && paxfs init --state /srv/other --listen 10.0.0.1:7600")
        # An override, as `systemctl edit paxfsd` creates it.
        machine.run("mkdir /etc/systemd/system/paxfsd.service.d && printf '[Unit]\\nConditionPathExists=\\n"
                    "[Service]\\nExecStart=\\nExecStart=paxfsd --state /srv/other --foreground\\n' "
                    ">/etc/systemd/system/paxfsd.service.d/override.conf && systemctl daemon-reload && "
                    "systemctl enable --now paxfsd && paxfs mount /srv/other /srv/shared && "
                    "(sleep 1000 >/srv/shared/open 2>&1 &)")
        machine.run("systemctl restart paxfsd && touch /srv/shared/file")
        machine.run("paxfs stop --state /srv/other")
        check(service(machine, "ActiveState") == ["inactive"], "paxfs does not know the unit")
        # A complete custom unit: with KillMode=mixed, a restart ends the mount.
        machine.run("rm -r /etc/systemd/system/paxfsd.service.d && cat >/etc/systemd/system/paxfsd.service <<'END'\n"
                    + OLD_UNIT + "END\nsystemctl daemon-reload && paxfs mount /srv/other /srv/shared && "
                    "kill -9 %s && ls /srv/shared/file && systemctl restart paxfsd && ! mountpoint -q /srv/shared"
                    % "$(pgrep -x paxfsd)")

        # Without paxfs-holder.
        machine.run("paxfs stop --state /srv/other; rm /etc/systemd/system/paxfsd.service; "
                    "mkdir /etc/systemd/system/paxfsd.service.d && printf '[Service]\\nEnvironment=PAXFS_HOLDER=off\\n' "
                    ">/etc/systemd/system/paxfsd.service.d/old.conf && systemctl daemon-reload && paxfs init && "
                    "paxfs mount /srv/shared")
        pid = machine.daemon()
        printed = machine.run("exec 5>/srv/shared/open && dpkg -i later.deb && echo x >&5").output
        check(machine.daemon() == pid and re.search("still runs version .*paxfs stop, then paxfs start", printed, re.S),
              "not left running, or without advice: %s" % printed)


@test(needs=package, limit=600)
def the_daemon_runs_under_the_system_call_filter_of_version_0_3_0(package):
    """An administrator's copy of the unit is not upgraded, and its filter kills the daemon."""
    unit = run("git", "-c", "safe.directory=" + REPOSITORY, "-C", REPOSITORY, "show",
               "e6ee6f5:packaging/paxfsd.service").output
    with network(1, package) as (machine,):
        machine.run("dpkg -i paxfs.deb && cat >/etc/systemd/system/paxfsd.service <<'END'\n" + unit +
                    "END\nsystemctl daemon-reload && paxfs init && paxfs mount /srv/shared && sync -d /srv/shared")
        pid = machine.daemon()
        machine.run("set -e; cd /srv/shared; head -c 5000000 /dev/urandom >/root/data; cp -a /usr/include/asm-generic /root/data .; "
                    "sync -d .; echo more | tee -a data >>/root/data; cp data copy; sync -d .; paxfs compact; "
                    "dd if=copy iflag=direct bs=1M | cmp - /root/data; paxfs backup /root/backup; paxfs verify")
        check(machine.daemon() == pid, "the daemon was killed")


def finish(cluster, children):
    run_on_all(cluster, "touch /tmp/enough")
    for child in children:
        text = child.communicate(timeout=60)[0]
        check(child.returncode == 0, "a program failed: %s" % text)


def check_systemd_has_no_mount(machine):
    check("/dev/fuse" not in machine.run("ls -l /proc/1/fd", expect=None).output, "process 1 has /dev/fuse open")


@test(needs=package, limit=600)
def systemd_can_use_the_mount_while_the_service_restarts_and_at_boot(package):
    with network(1, package) as (machine,):
        machine.run("dpkg -i paxfs.deb && paxfs init && paxfs mount /srv/shared --update-fstab && " + APP_UNIT)
        check_systemd_has_no_mount(machine)
        children = [machine.start(RESTART_APP), machine.start(CONTAINER, "log")]
        for restart in ("paxfs restart", "systemctl restart paxfsd", "systemctl restart paxfsd", "dpkg -i later.deb",
                        "kill -9 $(systemctl show --value -p MainPID paxfsd)"):
            pid = machine.daemon()
            machine.run(restart)
            wait_until(lambda old=pid: machine.daemon() not in (0, old), 30, "a new daemon starts after " + restart)
            check("deleted" not in machine.run("readlink /proc/%d/exe" % machine.holder()).output, "the holder is old")
        finish([machine], children)

        # If both processes die, the kernel ends the mount, so process 1 gets an error instead of waiting.
        machine.run("kill -STOP {0}; kill -9 {1} {0}; systemctl restart app".format(machine.holder(), machine.daemon()),
                    expect=None)
        wait_until(lambda: machine.run("systemctl restart app", expect=None).code == 0, 30, "it is mounted again")

        machine.run("rm started stopped")
        machine.reboot()
        check(machine.run("cat stopped started").output == "A=1\nstart 1\n", "a unit ran without the mount")


@test(needs=package, limit=600)
def a_cluster_of_the_last_release_is_upgraded_under_load_and_a_removed_member_stays_stopped(package):
    with network(2, package) as cluster, tempfile.TemporaryDirectory() as temp:
        first, second = cluster
        previous = as_last_release(package, temp)
        for machine in cluster:
            machine.put(previous, "old.deb")
        run_on_all(cluster, "dpkg -i old.deb")
        form_cluster(cluster)
        run_on_all(cluster, APP_UNIT.replace("echo A=1 >", "echo A=1 >>"))
        children = [machine.start(CONTAINER, machine.address) for machine in cluster]
        # A downgrade keeps the mount too.
        first.run("dpkg -i paxfs.deb && paxfs config set log-level info && dpkg -i old.deb")
        children += [machine.start(RESTART_APP) for machine in cluster]
        for machine in cluster:
            machine.run("dpkg -i paxfs.deb")
            check_systemd_has_no_mount(machine)
        finish(cluster, children)

        run_on_all(cluster, "systemctl disable --now app")
        second.run("paxfs stop")
        first.reboot()
        first.run("systemctl is-active remote-fs.target srv-shared.mount") # without a majority
        second.run("paxfs start")
        first.run("paxfs member remove n2")
        for _ in range(2): # when it is removed, and when it is started again
            wait_until(lambda: service(second, "ActiveState", "ExecMainStatus") == ["failed", "78"], 30,
                       "the service of the removed member stays stopped")
            second.run("paxfs start", expect=1)


@test(needs=package, limit=600)
def three_hosts_of_the_last_release_are_upgraded_one_by_one_without_an_error_or_a_hang(package):
    with network(3, package) as cluster, tempfile.TemporaryDirectory() as temp:
        previous = as_last_release(package, temp)
        for machine in cluster:
            machine.put(previous, "old.deb")
        run_on_all(cluster, "dpkg -i old.deb")
        form_cluster(cluster)
        wait_until(lambda: "3 of 3 voters are up" in cluster[0].run("paxfs status", expect=None).output, 30,
                   "all hosts vote")
        run_on_all(cluster, APP_UNIT.replace("echo A=1 >", "echo A=1 >>"))
        cluster[0].run("mkdir /srv/shared/volume && cd /srv/shared/volume && touch " + " ".join(m.address for m in cluster))
        children = [machine.start(line, machine.address) for machine in cluster for line in (CONTAINER, RESTART_APP)]

        def progress(machine):
            for child in children:
                if child.poll() is not None:
                    check(False, "a program failed: %s" % child.communicate()[0])
            return machine.run("wc -l </srv/shared/volume/%s && systemctl show --value -p InvocationID app"
                               % machine.address).output.split("\n")[:2]

        def await_progress():
            for machine in cluster:
                before = progress(machine)
                wait_until(lambda m=machine, b=before: all(x != y for x, y in zip(progress(m), b)), 10,
                           "the container writes and the unit restarts on %s, after %s" % (machine.address, before))

        def status(machine):
            return json.loads(machine.run("paxfs status --json", expect=None).output)

        for machine in cluster:
            await_progress()
            pid = machine.daemon()
            machine.run("dpkg -i paxfs.deb")
            check(machine.daemon() not in (0, pid), "the previous daemon still runs")
            machine.run("cmp /proc/%d/exe /usr/sbin/paxfsd" % machine.daemon())
            check_systemd_has_no_mount(machine)
        await_progress()
        wait_until(lambda: cluster[0].run("paxfs upgrade finish", expect=None).code == 0, 20, "the feature level rises")
        await_progress()
        finish(cluster, children)

        check(len(set(run_on_all(cluster, "cksum /srv/shared/volume/*"))) == 1, "the hosts read different data")
        for machine in cluster:
            wait_until(lambda m=machine: status(m)["health"] == "fine", 20, "the host is fine")
            check(not machine.run("systemctl --failed --quiet").output, "a unit failed")
            errors = machine.run("journalctl -q -p err -u paxfsd -u app").output
            check(not errors, "errors were logged: %s" % errors)
        cluster[0].run("paxfs verify")


@test(needs=package, limit=600)
def a_second_filesystem_has_its_own_unit_and_is_upgraded_and_removed_too(package):
    with network(1, package) as (machine,):
        machine.run("dpkg -i paxfs.deb && paxfs init && paxfs mount /srv/shared --update-fstab && "
                    "paxfs init --state /var/lib/paxfs-b --listen 10.0.0.1:7610 && "
                    "paxfs mount /var/lib/paxfs-b /srv/b --update-fstab && systemctl is-enabled paxfsd@b")
        machine.run("echo 'OPTIONS=--mount /srv/b' >/etc/default/paxfs-docker && systemctl enable paxfs-docker")
        machine.reboot()
        plugin = machine.run("pgrep -x paxfs-docker").output
        pids = "for unit in paxfsd paxfsd@b; do pgrep -P $(systemctl show --value -p MainPID $unit) || exit; done"
        before = set(machine.run(pids).output.split())
        machine.run("exec 5>/srv/b/open 6>/srv/shared/open && dpkg -i later.deb && echo x >&5 && echo x >&6")
        after = set(machine.run(pids).output.split())
        check(len(after) == 2 and not before & after, "not both were restarted: %s, %s" % (before, after))
        check(machine.run("pgrep -x paxfs-docker && rm /etc/default/paxfs-docker").output != plugin,
              "the volume plugin was not restarted")
        printed = machine.run("paxfs stop --state /srv/shared && paxfs config").output
        check("using /var/lib/paxfs-b;" in printed, "the filesystem is not named: %s" % printed)
        printed = machine.run("paxfs start").output
        check("/srv/shared is mounted" in printed, "the stopped filesystem was not started: %s" % printed)
        printed = machine.run("mv /sbin/mount.paxfs . && paxfs mount /srv/shared --update-fstab && mv mount.paxfs /sbin").output
        check("mount(8) cannot find mount.paxfs" in printed, "no warning: %s" % printed)
        machine.run("dpkg -P paxfs")
        left = machine.run("pgrep -a paxfs; findmnt -t fuse.paxfs; ls /srv; find /etc -name '*paxfs*'").output
        check(not left, "left behind: %s" % left)


@test(needs=package, limit=600)
def the_backup_timer_of_the_manual_runs_and_survives_a_reinstallation(package):
    def status(machine):
        return json.loads(machine.run("paxfs status --json", expect=None).output)

    with network(1, package) as (machine,):
        machine.run("dpkg -i paxfs.deb && paxfs init && paxfs mount /srv/shared && echo saved >/srv/shared/file && "
                    "mkdir -p /mnt/backup")
        machine.run("set -e\n" + code_blocks("Scheduled backups", "BACKUPS.md")[0])
        timer = "paxfs-backup@mnt-backup-paxfs.timer"
        machine.run("dpkg -r paxfs && ! systemctl is-active {0} && dpkg -i paxfs.deb && systemctl is-active {0}".format(timer))
        wait_until(lambda: status(machine)["health"] == "fine", 20, "the host is fine")
        first = status(machine)["last_backup"]["slot"]
        machine.run("mkdir /run/systemd/system/{0}.d && printf '[Timer]\\nOnActiveSec=1\\nAccuracySec=1\\nRandomizedDelaySec=0\\n' "
                    ">/run/systemd/system/{0}.d/now.conf && systemctl daemon-reload && systemctl restart {0}".format(timer))
        wait_until(lambda: status(machine)["last_backup"]["slot"] > first, 30, "the timer has made a backup")
        machine.run("paxfs backup extract /mnt/backup/paxfs/000001-*.pax /file --to out && grep saved out/file")
        left = machine.run("dpkg -P paxfs >/dev/null 2>&1 && find /etc -name '*paxfs*'").output
        check(not left, "left behind: %s" % left)


BACKUP_DROP_IN = """[Service]
User=root
Environment=RCLONE_CONFIG_OFFSITE_TYPE=alias RCLONE_CONFIG_OFFSITE_REMOTE=/root/remote
ExecStartPre=mount --bind /root/disk /home/user
ExecStartPost=/root/copy
ExecStartPost=bash -c 'echo >/dev/tcp/127.0.0.1/7601 && grep -qx Seccomp:.0 /proc/self/status'
ExecStartPost=bash -c 'cmp <(grep CapBnd /proc/1/status) <(grep CapBnd /proc/self/status)'
ExecStartPost=setarch --addr-no-randomize true
ExecStartPost=+grep -qx Seccomp:.0 /proc/self/status
ExecStopPost=umount /home/user
"""


@test(needs=package, limit=600)
def the_confined_backup_service_writes_below_home_and_runs_the_commands_of_a_drop_in(package):
    directory, unit = "/home/user/paxfs", "paxfs-backup@home-user-paxfs.service"
    script = code_blocks("Remote copies with rclone", "RECIPES.md")[0].replace("/mnt/backup/paxfs", directory)
    with network(1, package) as (machine,):
        machine.run("dpkg -i paxfs.deb && paxfs init && paxfs mount /srv/shared && echo saved >/srv/shared/file && "
                    "mkdir -p disk /home/user && mount --bind disk /home/user && paxfs backup init %s && "
                    "chown -R nobody disk && chmod 700 disk && umount /home/user" % directory)
        machine.run("cat >copy <<'END' && chmod +x copy\n%sEND" % script)
        machine.run("install -D /dev/stdin /run/systemd/system/%s.d/test.conf <<'END'\n%sEND" % (unit, BACKUP_DROP_IN))
        machine.run("systemctl daemon-reload && systemctl start {0} || ! journalctl -u {0}".format(unit))
        machine.run("! mountpoint /home/user && paxfs backup extract remote/paxfs/*/*.pax /file --to out && "
                    "grep saved out/file")
        machine.run("rm disk/paxfs/*.pax && ! systemctl start {0} && ! systemctl start {0} && "
                    "test $(systemctl show -P ExecMainStatus {0}) = 2".format(unit))
        machine.run("cp -p remote/paxfs/*/000001-*.pax disk/paxfs && systemctl start %s && "
                    "ls remote/paxfs/*/000002-002-*.pax" % unit)


@test(needs=package, limit=600)
def the_status_reports_a_backup_service_that_dies_before_it_can_report(package):
    unit = "paxfs-backup@backups.service"

    def failure(machine, *lines):
        """Runs the service with a drop-in, and returns the status's report of a failed backup, or ""."""
        machine.run("install -D /dev/stdin /run/systemd/system/%s.d/test.conf <<'END'\n[Service]\n%s\nEND"
                    % (unit, "\n".join(lines)))
        machine.run("systemctl daemon-reload && systemctl reset-failed && systemctl start " + unit, expect=None)
        reasons = json.loads(machine.run("paxfs status --json", expect=None).output)["reasons"]
        return "".join(r["text"] for r in reasons if r["code"] == "backup_failed")

    with network(1, package) as (machine,):
        machine.run("dpkg -i paxfs.deb && paxfs init && paxfs mount /srv/shared && paxfs backup init /backups")
        for lines, cause in ((["SystemCallFilter=mincore"], "SIGSYS; remove SystemCallFilter="),
                             (["SystemCallFilter=mincore", "ExecStartPre=true"], "a command before the run was killed"),
                             (["ExecStart=", "ExecStart=sh -c 'kill -KILL $$$$'"], "killed by signal KILL"),
                             (["ExecStart=", "ExecStart=/missing"], "ended with status 203")):
            text = failure(machine, *lines)
            check(cause in text, "%s: the status does not report '%s': %s" % (lines, cause, text))
            check(not failure(machine), "the report outlasts a good run")
        wait_until(lambda: "killed by SIGSYS" in machine.run("journalctl -u " + unit).output, 10, "a hint in the journal")
        for line in "ExecCondition=false", "ExecStartPre=false", "ExecStartPost=false":
            check(not failure(machine, line), line + " counts as a failed backup")
        text = failure(machine, "Environment=TMPDIR=/missing")
        check("could not be written or verified" in text, "the run's own cause is lost: " + text)


@test(needs=package, limit=600)
def a_path_unit_reacts_to_an_edit_on_another_host(package):
    with network(2, package) as cluster:
        first, second = cluster
        run_on_all(cluster, "dpkg -i paxfs.deb")
        form_cluster(cluster)
        first.run("install -o nobody -m 400 /dev/null /srv/shared/site && paxfs notify on && "
                  "systemd-run --unit reload --path-property PathChanged=/srv/shared/site "
                  "--property StartLimitIntervalSec=0 cp /srv/shared/site /root/loaded")

        def is_loaded(edit, text): # systemd ignores events while the service runs, so the edit is repeated
            second.run("cd /srv/shared && %s && sleep 0.3" % edit)
            return first.run("cat /root/loaded", expect=None).output == text
        wait_until(lambda: is_loaded("echo 1 >site", "1\n"), 10, "the unit starts after a write")
        wait_until(lambda: is_loaded("echo 2 >new && mv new site", "2\n"), 10, "the unit starts after a rename")
        first.run("paxfs stop")
        check(not first.run("pgrep -a paxfs", expect=None).output, "a process remains")
