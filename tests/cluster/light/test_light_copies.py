"""When the other full members are lost, no light member is taken for a copy of the files."""
import errno, os, shutil, time

import outages, trees
import light_member as light
from corruption import DECISION_S, check_not_set_aside, corrupt_checkpoint, environment, flip_all, up_with_file
from files import errno_of
from harness import check, run, test, wait_until
from light_member import CHUNK, LIGHT, MIB, await_log, create
from outages import paxfs

LIGHTS = LIGHT, LIGHT + 1
GUEST_S = 5 # NEWS_NS in node/members/guest.c


def up_with_two_light_members(c):
    """Returns the contents of `file`."""
    light.up(c)
    light.join(c, LIGHTS[1])
    c.start(LIGHTS[1])
    return create(c, "file", MIB // 2, LIGHT)


def destroy(c, *hosts):
    for k in hosts:
        c.kill(k)
        shutil.rmtree(c.state(k))


def check_keeps_store(c, code):
    wait_until(lambda: code in outages.reasons(c, 1) and all(light.connected(c, k) == 1 for k in LIGHTS), 20,
               "n1 reports %s, and is connected to the light members" % code)
    time.sleep(DECISION_S)
    check_not_set_aside(c)
    check("event=repaired" not in c.log(1) and outages.transfers(c, 1) == 0, "n1 has used a light member's records")


@test(up=False, verify=False)
def the_last_full_member_keeps_its_damaged_store_and_is_recovered(c):
    data, corrupt = up_with_two_light_members(c), create(c, "corrupt", CHUNK, 2)
    for k in LIGHTS:
        check(trees.read(c.mnt(k, "corrupt")) == corrupt, "n%d has cached wrong data" % k)
    c.check_equal()
    destroy(c, 2, 3)
    flip_all(environment(c, 1), corrupt[1000:1032], 7)
    check(errno_of(trees.read, c.mnt(1, ".paxfs/stale/corrupt")) == errno.EIO, "no EIO")
    check_keeps_store(c, "damaged")

    c.stop(1)
    intact = corrupt_checkpoint(c, 1)
    light.start_daemon(c, 1)
    check_keeps_store(c, "quarantined")
    paxfs(c, 1, "stop")
    trees.write(c.state(1, "checkpoint"), intact)

    c.kill(LIGHT)
    done = paxfs(c, LIGHT, "recover", "--force-new-cluster", expect=1)
    check("use a full member (n1, n2, n3)" in done.output, "the error names no full member: %s" % done)
    paxfs(c, 1, "recover", "--force-new-cluster")
    c.start(1)
    check(trees.read(c.mnt(1, "file")) == data, "the intact file is lost")
    check(errno_of(trees.read, c.mnt(1, "corrupt")) == errno.EIO, "the corrupt file is readable")
    check([m["name"] for m in c.status(1)["members"]] == ["n1"], "the new cluster has other members")

    def advice():
        return {r["what_to_do"] for r in c.status(LIGHTS[1])["reasons"] if r["code"] != "newest_data"}
    wait_until(lambda: any("recovered" in text for text in advice()), 20, "the old light member notices the recovery")
    check(not any(text.startswith(("start ", "run paxfs start")) for text in advice()), "wrong advice: %s" % advice())


@test(up=False, verify=False)
def a_lagging_voter_gets_no_slots_from_a_light_member(c):
    data = up_with_file(c)
    c.stop(3)
    create(c, "later", CHUNK, LIGHT)
    run("sync", "-d", c.mnt(LIGHT, "later"))
    destroy(c, 1, 2)
    light.start_daemon(c, 3)
    wait_until(lambda: light.connected(c) == 1 and c.status(3), 10, "n3 is connected to the light member")
    wait_until(lambda: c.status(3)["members"][LIGHT - 1]["last_slot"] == c.status(LIGHT)["slot_decided"], 20,
               "n3 knows the position of the light member")
    time.sleep(DECISION_S)
    paxfs(c, 3, "stop")
    output = paxfs(c, 3, "recover").output
    check("certainly slots" in output and "choice: n4" not in output, "wrong losses or advice: %s" % output)
    paxfs(c, 3, "recover", "--force-new-cluster")
    c.start(3)
    check(trees.read(c.mnt(3, "file")) == data and not os.path.exists(c.mnt(3, "later")), "n3 has the wrong files")


@test(nodes=1, up=False, verify=False)
def a_full_member_that_lost_its_member_list_keeps_its_store(c):
    data, full = up_with_file(c), LIGHT + 1
    light.join_as(c, full, "--learner")
    c.start(full)
    check(trees.read(c.mnt(full, "file")) == data, "the new member has wrong data")
    c.stop(full)
    c.stop(1)
    corrupt_checkpoint(c, full)
    os.unlink(c.state(full, "members"))
    light.start_daemon(c, full)
    wait_until(lambda: "quarantined" in outages.reasons(c, full), 10, "n5 waits for a copy")
    time.sleep(GUEST_S)
    c.kill(LIGHT) # a new daemon connects immediately
    light.start_daemon(c)
    wait_until(lambda: c.status(LIGHT), 10, "the light member runs")
    time.sleep(DECISION_S)
    check_not_set_aside(c, full)
    check("news_from=n4" not in c.log(full), "n5 has chosen the light member for a transfer")
    c.start(1)
    await_log(c, full, "event=quarantine_ended")
    c.start(full)
    check(trees.read(c.mnt(full, "file")) == data, "n5 has wrong data after the transfer")


@test(nodes=1, up=False, verify=False)
def the_advice_for_an_unusable_state_directory_keeps_the_kind(c):
    up_with_file(c)
    c.stop(LIGHT)
    shutil.rmtree(os.path.dirname(environment(c, LIGHT)))
    for cause in "No such file", "outdated copy":
        output = " ".join(c.start(LIGHT, expect=1).output.split())
        check(cause in output and "member remove n4" in output and "member add n4 --light" in output, output)
        trees.write(c.state(LIGHT, "copied"), b"")
