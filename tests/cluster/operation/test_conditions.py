"""Administrative commands carry their conditions, and take no host name for a member."""
import json, os

import releases
from clocks import wrong_clock
from harness import PAXFS, check, run, test, wait_until
from joining import join
from late_requests import run_late
from snapshots import snapshot_names

UNFINISHED = "replacement_unfinished"


def paxfs(c, k, line, **options):
    return run(PAXFS, *line.split(), "--state", c.state(k), **options).output


def unfinished(c, k):
    return [r["member"] for r in c.status(k)["reasons"] if r["code"] == UNFINISHED]


def kill_third(c):
    c.kill(3)
    for k in 1, 2:
        wait_until(lambda: any(r["code"] == "member_unreachable" for r in c.status(k)["reasons"]), 20, "n3 is missed")


def move_third_to_web3(c):
    c.stop(3)
    run("unshare", "--uts", "sh", "-c", 'hostname web3.example && exec "$@"', "sh",
        PAXFS, "dev", "start", "n3", "--dir", c.dir)
    wait_until(lambda: c.status(1)["members"][2]["host_name"] == "web3.example", 20, "the host name is known")


def add_learner(c, name):
    token = json.loads(paxfs(c, 1, "member add %s --learner --json" % name))["token"]
    join(c, os.path.join(c.dir, "learner-" + name), 4, token)


def replace_third(c, k):
    return json.loads(paxfs(c, k, "member replace n3 n3 --json"))["token"]


@test(nodes=2)
def a_late_deletion_spares_a_new_snapshot_of_the_same_name(c):
    paxfs(c, 1, "snapshot create nightly")
    run_late(c, "snapshot delete nightly", b"snapshot_change",
             lambda: [paxfs(c, 2, "snapshot %s nightly" % verb) for verb in ("delete", "create")])
    check(snapshot_names(c, 2) == ["nightly"], "the new snapshot was deleted")
    paxfs(c, 1, "snapshot delete nightly")
    check(snapshot_names(c, 2) == [], "the snapshot was not deleted")


@test(nodes=2)
def only_one_of_two_equal_commands_reports_a_change(c):
    c.await_ahead(1)
    os.mkdir(c.mnt(1, "dir"))
    paxfs(c, 1, "config set stale-access root")
    for line, marker in (("config set lock-timeout 20", b"lock_timeout"),
                         ("config set stale-access all", b"stale_access"),
                         ("config set snapshot-access all", b"snapshot_change"),
                         ("config set snapshot-schedule daily=2", b"snapshot_change"),
                         ("config set ahead off", b"set"),
                         ("ahead on", b"set"),
                         ("snapshot access root", b"snapshot_change"),
                         ("snapshot schedule daily=3", b"snapshot_change"),
                         ("quota set {}/dir --bytes 1M", b"quota_set")):
        outputs = run_late(c, line.format(c.mnt(1)) + " --json", marker,
                           lambda: paxfs(c, 2, line.format(c.mnt(2)) + " --json"))
        reports = [(json.loads(text)["changed"], text.count('"changed"')) for text in outputs]
        check(reports == [(True, 1), (False, 1)], "%s: %s" % (line, outputs))


@test(up=False, verify=False)
def a_replacement_is_one_step_and_is_degraded_until_the_host_joins(c):
    def meanwhile():
        check(c.role("n3", 2) == "voter", "n3 was removed before its invitation")
        return replace_third(c, 2)

    c.up()
    address, = (m["address"] for m in c.status(1)["members"] if m["name"] == "n3")
    kill_third(c)
    token, second = run_late(c, "member replace n3 n3 --json", b"member_add", meanwhile)
    tokens = [token, json.loads(second)["token"], replace_third(c, 1)]
    check(releases.is_one_invitation(*tokens), "a repetition makes another invitation: %s" % tokens)
    check(address not in token, "the token leads to the removed member: %s" % token)
    check(c.role("n3", 1) is None and unfinished(c, 1) == ["n3"], str(c.status(1)["reasons"]))
    paxfs(c, 1, "status", expect=1)
    os.rename(c.state(3), c.state(3) + ".old")
    paxfs(c, 3, "join %s --listen %s" % (token, address))
    c.start(3)
    wait_until(lambda: c.role("n3", 1) == "voter", 30, "n3 votes")
    paxfs(c, 1, "status --wait 30")


@test(up=False, verify=False)
def a_replacement_outlasts_its_token_until_it_is_cancelled(c):
    def restart_on_day(day):
        for k in 1, 2:
            c.kill(k)
            c.start(k, env=wrong_clock(c, k, day * 86400))
        os.mkdir(c.mnt(1, "day%d" % day))
        check("token has expired" in paxfs(c, 1, "member ls"), "the expiry is not shown")
        check(unfinished(c, 1) == ["n3"], "the replacement was forgotten")

    c.with_arbiter().up()
    kill_third(c)
    token = replace_third(c, 1)
    restart_on_day(2)
    check(replace_third(c, 1) != token, "the token was not renewed")
    check([v["arbiter"] for v in c.status(1)["membership"]["invited"]] == [True], "the role was lost")
    restart_on_day(4)
    paxfs(c, 1, "member remove n3")
    check(not unfinished(c, 1) and not c.status(1)["membership"]["invited"], "the invitation remains")


@test(up=False, verify=False)
def a_host_name_is_refused_with_the_name_of_its_member(c):
    c.up()
    move_third_to_web3(c)
    paxfs(c, 1, "volume create data")
    kill_third(c)
    for line in ("member remove web3", "member remove WEB3.example", "member promote web3", "member replace web3 n4",
                 "member replace web3 n3", "member replace web3 web3", "member set-addr web3 127.0.0.1:1",
                 "fence web3", "unfence web3", "volume release data web3", "backup forget /backups --host web3"):
        check("host of the member n3" in paxfs(c, 1, line, expect=1), "%s does not name n3" % line)
    paxfs(c, 1, "member remove web", expect=1)
    for line in "add web3", "remove web3":
        paxfs(c, 1, "member " + line)
    check(c.role("n3", 1) == "voter", "n3 was removed")
    for _ in range(2):
        paxfs(c, 1, "member remove n3")


@test(nodes=2)
def a_removal_by_address_or_in_another_case_fails_and_names_the_member(c):
    address = c.status(1)["members"][1]["address"]
    for name in address, address.split(":")[0], "N2":
        for line in "member remove " + name, "member remove --json " + name:
            check("if you mean that member, write n2" in paxfs(c, 1, line, expect=1), "no advice: " + line)
    check("if you mean" not in paxfs(c, 1, "member remove " + address[:-1], expect=1), "a prefix counts as the address")
    check(c.role("n2", 1) == "voter", "n2 was removed")


@test(up=False, verify=False)
def a_removal_can_be_repeated_although_a_host_has_that_name(c):
    def join_and_remove(name):
        add_learner(c, name)
        paxfs(c, 1, "member remove " + name)

    c.up()
    move_third_to_web3(c)
    join_and_remove("other")
    paxfs(c, 1, "member remove web3", expect=1)
    join_and_remove("web3")
    for line in "member remove web3", "member replace web3 n3":
        check("host of the member n3" in paxfs(c, 2, line), "%s does not name n3" % line)
        check("nothing was changed" in json.loads(paxfs(c, 1, line + " --json"))["did"], line)
    check("host of the member n3" in paxfs(c, 1, "member replace web3 n4", expect=1), "n3 is not named")
    check(c.role("n3", 1) == "voter", "n3 was removed")


@test(up=False, verify=False)
def a_restarted_arbiter_reports_an_unfinished_replacement(c):
    c.with_arbiter().up()
    add_learner(c, "n4")
    paxfs(c, 1, "member replace n4 n4")
    wait_until(lambda: unfinished(c, 3) == ["n4"], 20, "the arbiter reports it")
    c.stop(3)
    c.start(3)
    wait_until(lambda: unfinished(c, 3) == ["n4"], 20, "the arbiter reports it again")
