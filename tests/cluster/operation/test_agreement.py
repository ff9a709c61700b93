"""All commands accept the same spellings, and agree about the facts of their host."""
import contextlib, json, os, re, signal, subprocess, sys

from harness import PAXFS, check, run, test, wait_end, wait_until
from hosts import Network, joining_lines
from terminal import on_terminal


@contextlib.contextmanager
def mounted_host(c):
    with Network(c, 1) as network:
        host, = network.hosts
        host.run("paxfs init && paxfs mount /srv/shared --update-fstab")
        yield host


def check_says(host, line, *phrases, expect=None):
    output = " ".join(host.run(line, expect=expect).output.split())
    check(all(phrase in output for phrase in phrases), "%s: %s" % (line, output))


@test(nodes=1, up=False, verify=False)
def times_lists_switches_and_subcommands_have_the_same_spellings(c):
    with mounted_host(c) as host:
        for line, name, value in (("config set lock-timeout 1m", "lock-timeout", "60"),
                                  ("snapshot schedule hourly=24,daily=7", "snapshot-schedule", "hourly=24,daily=7"),
                                  ("snapshot schedule off", "snapshot-schedule", "off"),
                                  ("config set snapshot-schedule 'daily=2 weekly=1'", "snapshot-schedule", "daily=2,weekly=1"),
                                  ("config set lock-servers 'a.service, b*,'", "lock-servers", "a.service,b*"),
                                  ("config set ahead False", "ahead", "off"), ("ahead TRUE", "ahead", "on"),
                                  ("snapshot access group:adm", "snapshot-access", "group:adm"),
                                  ("config set http false", "http", "off")):
            host.run("paxfs " + line)
            check(host.run("paxfs config get " + name).output == value + "\n", line)
        for setting in json.loads(host.run("paxfs config ls --json").output)["settings"]:
            host.run("paxfs config set {name} '{value}'".format(**setting))
        for verb in "remove", "rm", "delete":
            host.run("paxfs snapshot create a && paxfs snapshot {0} a && paxfs volume create {0} && paxfs volume {0} {0} && "
                     "paxfs quota set /srv/shared && paxfs quota {0} /srv/shared".format(verb))
        host.run("paxfs quota ls && paxfs restart --timeout 30s && paxfs top --once --interval 500ms && "
                 "paxfs top --once --interval 2e-1 && "
                 "paxfs backup init /mnt/b --overdue-after 2d --keep 'daily=7, weekly=4'")
        for line in "config set snapshot-schedule ,", "config set lock-servers ''", "volume retention 7", \
                "backup init /mnt/b --overdue-after 30m", "snapshot schedule daily=3 0":
            host.run("paxfs " + line, expect=1)
        host.run("paxfs init --state /var/lib/b --name a --cluster 'a=10.0.0.1:7610, b=10.0.0.2 c=10.0.0.3:7610,'")
        check_says(host, "paxfs init --state /var/lib/c --name a --cluster a=10.0.0.1:7620,b=10.0.0.010:7620", "octal", expect=1)


@test(nodes=1, up=False, verify=False)
def all_commands_find_the_same_entry_in_fstab(c):
    with mounted_host(c) as host:
        host.run("paxfs stop && mv /var/lib/paxfs /var/lib/moved && ln -s moved /var/lib/paxfs && "
                 "echo '/var/lib/paxfs/ /srv/shared/ fuse.paxfs defaults' >/etc/fstab")
        check_says(host, "paxfs doctor", "/srv/shared is listed in /etc/fstab but is not mounted")
        check_says(host, "paxfs quota set /srv/shared/dir", "not mounted on /srv/shared", expect=1)
        host.run("sed -i s/fuse.paxfs/paxfs/ /etc/fstab") # only the package installs mount.fuse.paxfs
        host.run("paxfs start && paxfs status && paxfs umount /srv/shared && paxfs mount /srv/other")
        check_says(host, "paxfs status", "/srv/shared is in /etc/fstab, but the mount is elsewhere", expect=1)
        host.run("ln -s other /srv/link && sed -i s/shared/link/ /etc/fstab && paxfs status")
        check_says(host, "sed -i s/defaults/noauto/ /etc/fstab && paxfs mount /srv/other --update-fstab",
                   "nothing is mounted at boot", expect=0)


@test(nodes=1, up=False, verify=False)
def doctor_without_a_daemon_tests_the_hosts_that_joined_later(c):
    with Network(c, 2) as network:
        first, second = network.hosts
        second.run(joining_lines(first.run("paxfs init").output)[0])
        first.run("paxfs stop")
        check_says(first, "paxfs doctor", "10.0.0.2:7600 accepts connections")


@test(nodes=1, up=False, verify=False)
def a_path_in_the_status_can_be_pasted(c):
    with mounted_host(c) as host:
        host.run(r"d=/mnt/$'My  Backup Disk with a long name, which needs a line: donn\xe9es'; mkdir " + '"$d" && '
                 'mount -t tmpfs -o size=1M,mode=700 none "$d" && paxfs backup init "$d" && '
                 '! cat /dev/zero >"$d/filler" && ! paxfs backup run "$d"')
        wait_until(lambda: host.status()["health"] == "degraded", 10, "the failure is reported")
        output = host.run("paxfs status", expect=1).output
        path = re.search("'/mnt/[^'\n]*es'", output)
        check(path and r"\x5c" not in output, output)
        host.run("paxfs backup forget " + path[0])
        wait_until(lambda: host.status()["health"] == "fine", 10, "the report ends")


@test(nodes=1)
def a_message_does_not_change_a_file_name(c):
    path = c.mnt(1, "old paxfs status.txt")
    run(PAXFS, "snapshot", "create", "s", "--state", c.state(1))
    for words in ("restore", "s"), ("abandon",):
        output = run(PAXFS, "snapshot", *words, path, expect=1).output
        check(path in output, output)


@test(nodes=1)
def a_restore_by_copying_shows_its_progress(c):
    run("cp", sys.executable, c.mnt(1, "f"))
    run(PAXFS, "snapshot", "create", "s", "--state", c.state(1))
    for options in (), ("--to", os.path.join(c.dir, "copy")):
        output = on_terminal(PAXFS, "snapshot", "restore", "s", c.mnt(1, "f"), *options)
        check(re.search(r"\rrestoring: .*\r\x1b\[Krestored", output), repr(output))


@test(nodes=1, up=False, verify=False)
def stop_removes_a_dead_mount(c):
    with Network(c, 1) as network:
        host, = network.hosts
        host.run("paxfs dev up 1 --dir /tmp/c && paxfs dev kill n1 --dir /tmp/c && grep /tmp/c/n1/mnt /proc/mounts")
        check_says(host, "paxfs stop /tmp/c/n1/state", "/tmp/c/n1/mnt is unmounted", expect=0)
        host.run("! grep /tmp/c/n1/mnt /proc/mounts")


@test(nodes=1, up=False, verify=False)
def the_status_is_unknown_to_a_user_who_can_reach_neither_daemon_nor_mount(c):
    with Network(c, 1) as network:
        host, = network.hosts
        host.run("paxfs init && install $(command -v paxfs) /tmp/paxfs")
        check_says(host, "setpriv --reuid 65534 --regid 65534 --clear-groups /tmp/paxfs status", "as root", expect=3)
        check_says(host, "setpriv --reuid 65534 --regid 65534 --clear-groups /tmp/paxfs doctor", "or as root", expect=2)


@test(nodes=1, up=False, verify=False)
def a_remedy_names_the_machine_of_a_member(c):
    with Network(c, 2) as network:
        first, second = network.hosts
        line = joining_lines(first.run("paxfs init").output)[0]
        second.run("unshare --uts sh -c 'hostname rack7 && %s'" % line)
        wait_until(lambda: "rack7" in str(first.status()["members"]), 10, "the host name is known")
        second.run("paxfs stop")
        reason, = wait_until(lambda: [r for r in first.status()["reasons"] if r.get("member") == "n2"], 10, "n2 is missed")
        check("n2 is the host rack7" in reason["what_to_do"], str(reason))


@test(nodes=1, up=False, verify=False)
def paths_with_several_spaces_are_printed_unchanged(c):
    with Network(c, 1) as network:
        host, = network.hosts
        state = " --state '/srv/my  state'"
        host.run(re.search("paxfs init.*", host.run("paxfs status" + state, expect=3).output)[0] + " && paxfs start" + state)
        host.run(re.search("paxfs mount.*", host.run("paxfs status --wait 20" + state).output)[0].replace("DIR", "'/srv/a  b'"))
        output = host.run("cd '/srv/a  b' && mkdir q && paxfs quota set q --inodes 1 && paxfs status").output
        check("quota of /srv/a  b/q " in output and "mount   /srv/a  b\n" in output, output)


@test()
def a_restore_in_place_reports_the_loss_of_the_quorum(c):
    top, log = c.mnt(1, "d"), os.path.join(c.dir, "restore.log")
    run("sh", "-c", 'mkdir "$0" && cd "$0" && seq 300 | xargs touch', top)
    run(PAXFS, "snapshot", "create", "s", "--state", c.state(1))
    run("find", top, "-type", "f", "-delete")
    with open(log, "w") as errors:
        restore = subprocess.Popen([PAXFS, "snapshot", "restore", "s", top, "--in-place"], stderr=errors)
    try:
        def has_begun():
            restore.send_signal(signal.SIGCONT)
            os.listdir(top)
            restore.send_signal(signal.SIGSTOP)
            return os.listdir(top)
        while not has_begun():
            check(restore.poll() is None, "the restore has ended")
        c.kill(2)
        c.kill(3)
        restore.send_signal(signal.SIGCONT)
        wait_until(lambda: "no quorum, so the command is waiting" in run("cat", log).output, 30, "the wait is explained")
        c.start(2)
        c.start(3)
        check(wait_end(restore, 60) == 0 and len(os.listdir(top)) == 300, "the restore is incomplete")
    finally:
        restore.kill()
