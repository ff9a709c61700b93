"""The commands that add, configure and report a light member, and those that it refuses."""
import os, re, shutil, tempfile

import outages, releases, trees
import light_member as light
from harness import MOUNT, PAXFS, check, run, test, wait_until
from light_hosts import restart_daemon
from light_member import CHUNK, LIGHT, MIB, cache, check_read, create
from outages import paxfs
from rejoining import member
from reports import size_finding
from setting_commands import listed
from snapshots import snapshot, snapshot_names

USE_FULL = "use a full member (n1, n2, n3)"


def check_refused(c, k, text, *words):
    done = paxfs(c, k, *words, expect=1)
    check(text in done.output, "the error lacks '%s': %s" % (text, done))


@test(shared=True, up=False)
def status_and_metrics_show_the_kind_and_the_cache(c):
    light.up_shared(c)
    check_read(c, "shown", create(c, "shown", 4 * CHUNK))
    for k in 1, LIGHT:
        wait_until(lambda k=k: c.status(k)["health"] == "fine", 10, "n%d is fine" % k)
        status, text, is_light = c.status(k), paxfs(c, k, "status", expect=None).output, k == LIGHT
        check(status["node"]["light"] == ("cache" in status) == is_light, status)
        check([(m["name"], m["role"], m["capacity"]) for m in status["members"] if m["light"]] ==
              [("n4", "learner", 0)], status["members"])
        for table in text, c.member(k, "ls").output:
            check(re.search(r"\bn4 .* light\b", table), "the role is not shown: %s" % table)
        check(("light digest" in text) == bool(re.search(r"cache .* used; hits: [1-9]", text)) == is_light, text)
        check(b"\npaxfs_light %d\n" % is_light in trees.read(c.mnt(k, ".paxfs/metrics")), "paxfs_light is wrong")
    shown = status["cache"]
    check(shown["size"] == MIB and shown["used"] >= 4 * CHUNK and shown["misses"] > 0 and shown["errors"] == 0, shown)


@test(shared=True, up=False)
def commands_that_need_file_data_name_the_full_members_and_change_nothing(c):
    light.up_shared(c)
    os.mkdir(c.mnt(1, "tree"))
    create(c, "tree/file", CHUNK)
    snapshot(c, 1, "create", "old")
    data, local = create(c, "tree/file", CHUNK), os.path.join(c.dir, "local")
    os.mkdir(local)
    paxfs(c, 1, "backup", local + "/backup")
    paxfs(c, 1, "backup", "init", local + "/prepared")

    def state():
        files = {path: os.path.isfile(path) and trees.read(path) for path in trees.all_paths(local)}
        return files, snapshot_names(c, 1), os.listdir(c.mnt(1, "tree")), trees.read(c.mnt(1, "tree/file"))
    before = state()
    for words in ([local + "/backup"], [local + "/backup", "--snapshot", "old"], ["init", local + "/new"],
                  ["init", local + "/prepared"], ["run", local + "/prepared"]):
        check_refused(c, LIGHT, USE_FULL, "backup", *words)
        check(state() == before, "backup %s has changed something" % words)
    check_refused(c, LIGHT, USE_FULL, "snapshot", "diff", "old")
    check_refused(c, LIGHT, USE_FULL, "recover") # although the daemon is running
    for options in (), ("--no-undo",), ("--dry-run",):
        done = run(PAXFS, "snapshot", "restore", "old", c.mnt(LIGHT, "tree"), "--in-place", *options, expect=1)
        check(USE_FULL in done.output, "the error names no full member: %s" % done)
    check(state() == before, "a refused diff or restore has changed something")
    check_read(c, "tree/file", data)
    for k in 1, LIGHT:
        wait_until(lambda k=k: not outages.reasons(c, k), 10, "n%d reports no failed backup or restore" % k)


@test(shared=True, up=False)
def the_option_fallback_is_refused(c):
    def check_refusal(options):
        done = run(MOUNT, c.state(LIGHT), c.mnt(LIGHT), "-o", options, expect=1)
        check(USE_FULL in done.output, "the error names no full member: %s" % done)
        check(b"fallback" not in trees.read(c.state(LIGHT, "mount-options")), "the option was saved")
    light.up_shared(c)
    check_refusal("remount,fallback=5")
    c.stop(LIGHT)
    check_refusal("fallback=5")
    check(not os.path.ismount(c.mnt(LIGHT)) and not c.pid(LIGHT), "the refused mount has started something")
    c.start(LIGHT)


@test(shared=True, up=False)
def no_member_changes_its_kind(c):
    light.up_shared(c)
    before = c.status(1)["membership"]["version"]
    for k in 1, LIGHT:
        for words in "promote n4", "promote n4 --shrink", "replace n2 n4", "replace n2 n4 --arbiter":
            check_refused(c, k, "only a full member (n1, n2, n3) can vote", "member", *words.split())
        for words in "replace n4 n5", "replace n4 n5 --arbiter", "replace n4 n2":
            check_refused(c, k, "paxfs member remove n4", "member", *words.split())
    check_refused(c, 1, "member replace: ", "member", "replace", "n4", "n5")
    for words in "add n5 --learner", "add n5 --arbiter", "replace n2 n5", "promote n4", "remove n4", "ls":
        check_refused(c, 1, "--light applies only to add", "member", *words.split(), "--light")
    for words in "n2 --light", "n4 --learner", "n4":
        check_refused(c, 1, "already", "member", "add", *words.split())
    check(c.status(1)["membership"]["version"] == before, "the membership has changed")


@test(nodes=1, up=False, verify=False)
def a_light_member_is_converted_by_removing_it_and_adding_a_full_one(c):
    light.up(c)
    data = create(c, "file", CHUNK, LIGHT)
    c.stop(LIGHT)
    c.member(1, "remove", "n4")
    shutil.rmtree(c.state(LIGHT))
    wait_until(lambda: not c.role("n4", 1), 10, "n4 is removed")
    token = light.invite(c, LIGHT)
    check(releases.is_one_invitation(light.invite(c, LIGHT), token), "the same request makes another invitation")
    check_refused(c, 1, "already invited with a different role", "member", "add", "n4", "--learner")
    c.member(1, "remove", "n4")
    light.use_token(c, LIGHT, light.invite(c, LIGHT, "--learner"))
    c.start(LIGHT)
    check_read(c, "file", data)
    check(not member(c, 1, "n4")["light"] and not cache(c), "the new member is light")


@test(nodes=1, up=False, verify=False)
def the_cache_size_is_a_setting_of_light_members(c):
    def check_size_after_restart(size):
        restart_daemon(c, LIGHT)
        check_read(c, "file", data)
        check(cache(c)["size_bytes"] == size, "the cache should have %d bytes: %s" % (size, cache(c)))
    outages.need_takeover()
    c.give_disk(LIGHT, outages.SMALL_DISK)
    data = create(c.up(), "file", MIB)
    check("n4 is a light member" in light.join_as(c, LIGHT, "--light"), "join does not name the kind")
    c.start(LIGHT)
    default = shutil.disk_usage(c.state(LIGHT)).total // 4 // CHUNK * CHUNK
    check(listed(c, LIGHT)["cache-size"]["value"] == "auto" and cache(c)["size_bytes"] == default, cache(c))

    check("restart" in paxfs(c, LIGHT, "config", "set", "cache-size", "2M").output, "no restart is requested")
    for value in "0", "31K", "2T", "many", "":
        check_refused(c, LIGHT, "32K to 1T", "config", "set", "cache-size", value)
    check(paxfs(c, LIGHT, "config", "get", "cache-size").output == "2M\n", "the value is not saved")
    check_size_after_restart(2 * MIB)

    trees.write(c.state(LIGHT, "cache-size"), b"\xff" * 10)
    check_refused(c, LIGHT, "cache-size", "config", "get", "cache-size")
    check_size_after_restart(default)
    light.await_log(c, LIGHT, "event=cache_size_unreadable")
    paxfs(c, LIGHT, "config", "set", "cache-size", "auto")
    check(listed(c, LIGHT)["cache-size"]["is_default"], "the corrupt value remains")

    for words in ("get", "cache-size"), ("set", "cache-size", "2M"):
        check_refused(c, 1, "only a light member", "config", *words)
    check("cache-size" not in [*listed(c, 1), *os.listdir(c.state(1))], "a full member has the setting")


@test(nodes=1, up=False, verify=False)
def join_and_doctor_compare_the_disk_with_the_metadata(c):
    create(c.up(), "file", 60 * MIB)
    run("sync", "-d", c.mnt(1, "file"))
    token = light.invite(c, LIGHT)
    check(size_finding(96, light.invite(c, 5, "--learner"))["level"] == "fail", "the data would fit")
    for mib, level in (96, "ok"), (16, "fail"):
        finding = size_finding(mib, token)
        check(finding["level"] == level and "of metadata" in finding["text"], finding)
    c.give_disk(LIGHT, 96 * MIB)
    with tempfile.TemporaryFile(dir=c.state(LIGHT)) as filler:
        os.posix_fallocate(filler.fileno(), 0, 64 * MIB)
        done = light.use_token(c, LIGHT, token, expect=1)
    check("too small" in done.output and "of metadata" in done.output and not c.role("n4", 1), done)
    run("sync", "--file-system", c.state(LIGHT))
    light.use_token(c, LIGHT, token)
    check(member(c, 1, "n4")["light"], "the token no longer admits a light member")
    c.give_disk(5, 96 * MIB)
    done = light.use_token(c, 5, token, expect=1)
    check("another host has joined as n4" in done.output, "the error has the wrong cause: %s" % done)


@test(nodes=1, up=False, verify=False)
def light_members_leave_one_place_for_the_replacement_of_a_voter(c):
    light.join(c.up())
    tokens = [light.invite(c, k) for k in range(5, 18)] # with n1 and n4, 15 places
    check_refused(c, 1, "needed to replace a voter", "member", "add", "n18", "--light")
    check(releases.is_one_invitation(light.invite(c, 5), tokens[0]), "an open invitation is not printed again")
    c.member(1, "remove", "n5")
    light.invite(c, 18)
    light.invite(c, 19, "--learner")


@test(up=False)
def a_light_member_that_is_only_relayed_reports_no_full_member(c):
    light.up(c)
    relay = LIGHT + 1
    light.join(c, relay)
    c.start(relay)
    warm, cold = create(c, "warm", CHUNK), create(c, "cold", CHUNK)
    check_read(c, "warm", warm)
    for k in light.VOTERS:
        c.cut(LIGHT, k)
    wait_until(lambda: "no_full_member" in outages.reasons(c, LIGHT), 30, "the status reports no_full_member")
    wait_until(lambda: member(c, LIGHT, "n%d" % c.leader())["relayed_by"], 20, "the leader is relayed")
    check_read(c, "warm", warm)
    reader = light.start(check_read, c, "cold", cold)
    light.await_fetch(c)
    check(["no_full_member" in outages.reasons(c, k) for k in (1, LIGHT, relay)] == [False, True, False],
          "the wrong hosts report no_full_member")
    c.heal()
    light.result(reader)
    wait_until(lambda: "no_full_member" not in outages.reasons(c, LIGHT), 10, "the problem ends")
