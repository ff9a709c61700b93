"""The commands that a playbook needs: repeatable set-up, replacement, safe reboots, and visible risks."""
import json, os, re, signal, subprocess

from harness import PAXFS, check, run, test, wait_end, wait_until
from hosts import Network, joining_lines

UNCHANGED = "nothing was changed"
WIPE = "paxfs stop && mv /var/lib/paxfs $(mktemp -u /var/lib/old.XXXX)"


def static_init(host, hosts=3):
    members = ",".join("web%d=10.0.0.%d" % (k, k) for k in range(1, hosts + 1))
    return host.run("echo %s | paxfs init --cluster %s --name web%s --key-file -" % ("ab" * 32, members, host.address[-1])).output


def remedy(host, code):
    return wait_until(lambda: {r["code"]: r["what_to_do"] for r in host.status()["reasons"]}.get(code), 20, code)


def await_voters(hosts):
    for host in hosts:
        wait_until(lambda: host.status()["membership"]["voters"] == len(hosts), 30, "all hosts vote")
        host.run("paxfs status --wait 30")


def rejoin_as_advised(host, survivor, name):
    command = "paxfs member replace %s %s" % (name, name)
    wait_until(lambda: re.search("reinstalled.*" + command, remedy(survivor, "member_unreachable")), 20, "the advice")
    line, = joining_lines(survivor.run(command).output)
    check(joining_lines(survivor.run(command).output) == [line], "a repetition prints another token")
    host.run(WIPE + " && " + line)


@test(nodes=1, up=False, verify=False)
def the_static_setup_can_be_repeated_after_any_change(c):
    with Network(c, 3) as network:
        first, _, third = network.hosts
        for host in network.hosts:
            check(UNCHANGED not in static_init(host), "the first run reports no change")
        await_voters(network.hosts)
        for _ in "before", "after the rotation":
            check(all(UNCHANGED in static_init(host) for host in network.hosts), "a repetition reports a change")
            third.run(WIPE)
            static_init(third)
            check("paxfs member replace web3 web3" in remedy(third, "not_formed"), "the way to rejoin is missing")
            rejoin_as_advised(third, first, "web3")
            await_voters(network.hosts)
            first.run("paxfs keys rotate")
        check(UNCHANGED in static_init(third, hosts=4), "a longer list is refused")
        third.run("paxfs init --key zz --cluster web3=10.0.0.3 --name web3", expect=1)
        third.run("paxfs stop")
        check("daemon was started" in static_init(third), "the start is not reported")
        for options in "web3=10.0.0.3,x=10.0.0.9 --name web3", "web1=10.0.0.1,x=10.0.0.3 --name x", "web1,x --name web3":
            third.run("paxfs init --key %s --cluster %s" % ("ab" * 32, options), expect=1)


def check_reinstalled_first_host(c, option):
    with Network(c, 3) as network:
        first, second, third = network.hosts
        for host, line in zip((second, third), joining_lines(first.run("paxfs init" + option).output)):
            host.run(line)
        await_voters(network.hosts)
        second.run("paxfs mount /srv/shared && echo text >/srv/shared/file")
        first.run(WIPE + " && paxfs init%s && paxfs mount /srv/shared" % option)
        check(re.search("reinstalled.*paxfs member replace NAME NAME", remedy(first, "other_cluster")), str(first.status()))
        first.run("paxfs status", expect=1)
        rejoin_as_advised(first, second, "n1")
        await_voters(network.hosts)
        first.run("paxfs mount /srv/shared && grep text /srv/shared/file")


@test(nodes=1, up=False, verify=False)
def a_reinstalled_first_host_is_noticed_on_both_sides(c):
    check_reinstalled_first_host(c, "")


@test(nodes=1, up=False, verify=False)
def a_reinstalled_first_host_is_noticed_without_encryption(c):
    check_reinstalled_first_host(c, " --insecure-plain-text")


@test(nodes=1, up=False, verify=False)
def a_single_host_stays_fine_beside_scans_and_old_tokens(c):
    with Network(c, 2) as network:
        first, second = network.hosts
        line = joining_lines(first.run("paxfs init").output)[0]
        first.run(WIPE + " && paxfs init")
        second.run("for i in 1 2 3 4 5; do echo 'GET /' >/dev/tcp/10.0.0.1/7600; %s; sleep 0.4; done" % line)
        first.run("paxfs status")
        first.run("paxfs status --can-stop", expect=1)


@test(nodes=1, up=False, verify=False)
def a_replacement_under_the_same_name_keeps_the_role(c):
    with Network(c, 4) as network:
        first, second, third, fourth = network.hosts

        def roles():
            return {m["name"]: (m["role"], m["arbiter"], m["light"]) for m in first.status()["members"]}

        def replace(host, name):
            before = roles()
            first.run("paxfs member replace %s %s" % (name, name), expect=1) # it is running
            host.run(WIPE)
            first.run("paxfs member replace %s %s" % (name, name))
            host.run("paxfs join " + json.loads(first.run("paxfs member replace %s %s --json" % (name, name)).output)["token"])
            wait_until(lambda: roles() == before, 30, "%s has its role again" % name)
            first.run("paxfs status --wait 30")
            host.run("paxfs status --can-stop --wait 30")

        second.run(joining_lines(first.run("paxfs init").output)[0])
        third.run(*joining_lines(first.run("paxfs member remove n3 && paxfs member add n3 --arbiter").output))
        await_voters(network.hosts[:3])
        replace(third, "n3")
        replace(second, "n2")
        for option in "--light", "--learner":
            fourth.run(*joining_lines(first.run("paxfs member add n4 " + option).output))
            replace(fourth, "n4")
            fourth.run(WIPE)
            first.run("paxfs member remove n4")


@test(nodes=1, up=False, verify=False)
def the_lack_of_an_undo_is_shown_with_its_remedy(c):
    with Network(c, 1) as network:
        host, = network.hosts

        def advice():
            return [re.findall("no snapshots.*(paxfs snapshot schedule.*)", host.run("paxfs " + command, expect=code).output)
                    for command, code in (("init", 0), ("status --wait 10", 0), ("doctor", None))]

        first = advice()
        if json.loads(host.run("paxfs status --json").output)["membership"]["level"] >= 17: # `init` has turned on automatic snapshots
            host.run("paxfs snapshot schedule off")
            for entry in json.loads(host.run("paxfs snapshot list --json").output)["snapshots"]:
                host.run("paxfs snapshot delete " + entry["name"])
            first = advice()
        check(first[0] and first == [first[0]] * 3, str(first))
        check(re.search("^ok +undo", host.run("paxfs doctor", expect=None).output, re.M), "it affects the exit code")
        host.run("paxfs snapshot create s")
        check(not any(advice()), "it ignores a snapshot")
        host.run("paxfs snapshot delete s")
        check(advice() == first, "it ignores the deletion")
        host.run(first[0][0])
        check(not any(advice()), "it ignores the schedule")


@test(nodes=1)
def commands_that_set_something_report_whether_it_changed(c):
    os.mkdir(c.mnt(1, "d"))
    run(PAXFS, "volume", "create", "v", "--state", c.state(1))
    run(PAXFS, "ahead", "on", "--state", c.state(1))
    for words, one, same, other in (("config set lock-timeout", "60", "1m", "61"), ("config set log-level", "warn", "warn", "info"),
                                    ("quota set %s --bytes" % c.mnt(1, "d"), "1G", "1024M", "none"),
                                    ("snapshot schedule", "daily=2", "daily=2", "off"), ("snapshot access group", "1", "1", "2"),
                                    ("ahead", "off", "false", "on"), ("notify", "on", "true", "off"),
                                    ("volume resize v", "1G", "1024M", "2G"), ("volume access v", "shared", "shared", "guarded"),
                                    ("volume retention", "2d", "48h", "0")):
        def output(*arguments):
            return run(PAXFS, *words.split(), *arguments, "--state", c.state(1)).output
        check([json.loads(output(value, "--json"))["changed"] for value in (one, same)] == [True, False], words)
        check([UNCHANGED in output(other) for _ in range(2)] == [False, True], words)
    reports = [UNCHANGED in run(PAXFS, "backup", "init", os.path.join(c.dir, "backups"), "--full-every", count,
                                "--state", c.state(1)).output for count in (3, 3, 4)]
    check(reports == [False, True, False], str(reports))


@test(nodes=1)
def a_repeated_command_is_silent_if_its_output_is_discarded(c):
    def mail(words):
        return run("sh", "-c", '"$@" >/dev/null', "sh", PAXFS, *words.split(), "--state", c.state(1)).output

    os.mkdir(c.mnt(1, "d"))
    run("mount", "--mkdir", "-t", "tmpfs", "none", c.dir + "/disk")
    for words in ("volume create v", "volume resize v 1G", "volume access v shared", "volume retention 2d",
                  "config set lock-timeout 60", "config set log-level warn", "quota set %s --bytes 1G" % c.mnt(1, "d"),
                  "snapshot schedule daily=2", "snapshot access group 1", "ahead off", "notify off", "upgrade finish",
                  "start", "backup init %s/disk/backups" % c.dir):
        mail(words)
        text = mail(words)
        check(not text, "%s prints: %s" % (words, text))


@test()
def a_host_can_stop_only_if_the_others_can_spare_it(c):
    def status(k, *options, expect=0):
        return run(PAXFS, "status", "--state", c.state(k), *options, expect=expect).output

    run(PAXFS, "fence", "n2", "--state", c.state(1)) # degraded, but it still votes
    check("n1 can stop" in status(1, "--can-stop", "--wait", "30s"), "no verdict")
    status(1, "--wait", 1, expect=1)
    pid = c.status(3)["node"]["pid"]
    os.kill(pid, signal.SIGSTOP) # its connections stay open, as after a power cut
    try:
        check("n1 cannot stop" in status(1, "--can-stop", expect=1), "no verdict")
    finally:
        os.kill(pid, signal.SIGCONT)
    check(json.loads(status(1, "--can-stop", "--wait", 30, "--json"))["membership"]["can_stop"], "no key")
    for options in ("--wait", "soon"), ("--wait", 1, "--watch"):
        status(1, *options, expect=3)
    check("never ends" in status(1, "--wa", "--can-stop", expect=3), "--wa no longer means --watch")


@test(up=False)
def a_host_cannot_stop_just_after_the_disk_or_the_link_of_another_has_failed(c):
    c.give_disk(3, 512 << 20)
    c.up()
    command = PAXFS, "status", "--state", c.state(1), "--can-stop"
    for fail, repair in (lambda: c.freeze_disk(3), lambda: c.thaw_disk(3)), (lambda: c.cut(2, 3), c.heal):
        run(*command, "--wait", 50)
        fail()
        try:
            run(*command, expect=1)
        finally:
            repair()


@test()
def status_waits_for_a_daemon_and_prints_one_result(c):
    c.stop(3)
    command = [PAXFS, "status", "--json", "--state", c.state(3), "--wait"]
    run(*command, 1, "--can-stop", expect=3)
    waiter = subprocess.Popen(command + ["5m"], stdout=subprocess.PIPE)
    try:
        run(*command, 1, expect=3)
        c.start(3)
        check(wait_end(waiter, 60) == 0 and json.load(waiter.stdout)["health"] == "fine", "the wait has failed")
    finally:
        waiter.kill()
