"""Other volumes, whether damaged, removed or numerous, do not get in the way of a volume."""
import errno, glob, itertools, os, re, shutil, signal, time
from concurrent.futures import ThreadPoolExecutor

import outages
from csi_driver import Driver, write_error
from docker_client import Plugin
from files import MIB, read
from harness import PAXFS, check, run, test, wait_until
from volumes import (EXCLUSIVE, QUOTAS_MAX, Service, check_no_remains, create_with_file, data, equal, purged_by,
                     purges_in, refused, removed, volume, write)

PAUSE_S = 2    # longer than the time in which hosts must release a deleted file
LEVEL_YIELDING_VOLUMES = 17


def fill(directory, error=errno.ENOSPC):
    names = itertools.count(len(os.listdir(directory)))
    for size in 4 * MIB, 128 << 10, 4096, 100:
        while (result := write(os.path.join(directory, str(next(names))), b"x" * size)) == 0:
            pass
        equal(result, error)


@test(nodes=1)
def a_damaged_volume_is_reported_and_affects_no_other(c):
    def problems(*options):
        listed, = volume(c, 1, "list", *options).values()
        return {v["name"]: bool(v["problem"]) for v in listed}

    top = c.mnt(1, "volumes")
    damages = {"owner": "chown -R 999:999 .", "mode": "chmod 777 .", "no-settings": "rm settings",
               "bad-settings": "echo >settings", "no-data": "rmdir data", "bad-users": "rmdir users; touch users"}
    expected = dict.fromkeys(damages, True) | {"web": False}
    for name in *expected, "old", "older":
        volume(c, 1, "create", name, "--size", "1M")
    for name in "older", "old":
        volume(c, 1, "snapshot", name + "@s")
        volume(c, 1, "remove", name)
    with Service(c, 1) as service:
        service.expect("ok", "attach owner a")
        run(PAXFS, "snapshot", "create", "s", "--state", c.state(1))
        for name, script in damages.items():
            run("sh", "-c", script, cwd=os.path.join(top, name))
        run("chown", "-R", "999", *glob.glob(top + "/.*/older@*"))
        write(top + "/.trash/web@note")
        equal(problems(), expected)
        for option in "--snapshots", "--removed":
            equal(problems(option), {"older": True, "old": False})
        check(top + "/owner can be changed" in run(PAXFS, "volume", "list", "--state", c.state(1)).output, "no report")
        for name, words in ("owner", "in use on host n1"), ("bad-users", "cannot check"):
            result = run(PAXFS, "snapshot", "restore", "s", os.path.join(top, name), "--in-place", expect=1)
            check(words in result.output, result)
        run(PAXFS, "quota", "remove", data(c, 1, "web"))
        service.expect("failed", "maintain")
        equal(write(data(c, 1, "web", "f"), b"x" * 2 * MIB), errno.EDQUOT)
    with Plugin(c, 1) as plugin, Driver(c, 1) as driver:
        equal({v["Name"]: "error" in v["Status"] for v in plugin.call("List")["Volumes"]}, expected)
        equal({e["volume"]["volume_id"] for e in driver.call("ListVolumes")["entries"]}, set(expected))
        equal({e["snapshot"]["snapshot_id"]: "ready_to_use" in e["snapshot"] for e in driver.call("ListSnapshots")["entries"]},
              {"older@s": False, "old@s": True})
        driver.call("DeleteSnapshot", snapshot_id="older@s")
        for name, is_damaged in expected.items():
            plugin.call("Get", Name=name)
            equal(bool(plugin.attempt("Mount", Name=name, ID="a")["Err"]), is_damaged)
    volume(c, 1, "undelete", "old")
    volume(c, 1, "purge", "older")
    run(PAXFS, "snapshot", "restore", "s", top + "/no-settings/settings")
    run("sh", "-c", "chown root owner; chmod go-w mode; mkdir no-data/data; rm -r bad-*", cwd=top)
    equal(problems(), dict.fromkeys(["owner", "mode", "no-data", "no-settings", "old", "web"], False))


@test(nodes=1, limit=300)
def the_oldest_removed_volume_gives_its_quota_to_a_new_one(c):
    for name in "no-quota", "z", "a", "m":
        create_with_file(c, name, 1)
    run(PAXFS, "quota", "remove", data(c, 1, "no-quota"))
    with Service(c, 1) as service:
        for name in "no-quota", "z", "a", "m":
            service.expect("ok", "remove", name)
        for k in range(QUOTAS_MAX - 3):
            service.expect("ok", "create v%d" % k)
    refused(c, 1, "does not exist", "create", "copy", "--from", "missing")
    equal(purged_by(c, "create", "one"), [("z", "quotas")])
    equal(removed(c), ["a", "m", "no-quota"])
    with Plugin(c, 1) as plugin, Driver(c, 1) as driver:
        plugin.call("Create", Name="two")
        equal(removed(c), ["m", "no-quota"])
        driver.create("three")
        driver.create("four", expect="RESOURCE_EXHAUSTED")
    equal(removed(c), ["no-quota"])


@test(nodes=1, up=False)
def a_full_filesystem_purges_only_the_oldest_removed_volume_that_frees_space(c):
    c.give_disks(300 * MIB).up()
    create_with_file(c, "held", 10 * MIB)
    run(PAXFS, "snapshot", "create", "s", "--state", c.state(1))
    sizes = {"copied": 12 * MIB, "tiny": 100, "once-copied": 10 * MIB, "newer": 10 * MIB, "newest": 10 * MIB}
    for name, size in sizes.items():
        create_with_file(c, name, size)
    for arguments in "snapshot copied@s", "snapshot once-copied@s", "remove once-copied@s", "create big":
        volume(c, 1, *arguments.split())
    for name in "held", *sizes:
        volume(c, 1, "remove", name)
    refused(c, 1, "larger size", "create", "small", "--from", "copied@s", "--size", "1M")
    fill(data(c, 1, "big"))
    if c.status(1)["membership"]["level"] >= LEVEL_YIELDING_VOLUMES: # the writes have waited for all that helps
        equal(purges_in(c.log(1)), [(name, "space") for name in ("once-copied", "newer", "newest")])
        refused(c, 1, "space", "create", "more")
        equal(removed(c), ["copied", "held", "tiny"])
        return
    equal(purged_by(c, "create", "more"), [("once-copied", "space")])
    with Service(c, 1) as service:
        fill(data(c, 1, "more"))
        for path in glob.glob(data(c, 1, "more", "*")):
            os.unlink(path)
        service.expect("ok", "maintain")    # the space of the deleted files suffices
        for remaining in ["newer", "newest"], ["newest"], []:
            equal(removed(c), ["copied", "held", *remaining, "tiny"])
            fill(data(c, 1, "big"))
            service.expect("ok", "maintain")
        service.expect("no_space", "create last")
    equal(removed(c), ["copied", "held", "tiny"])


@test()
def hosts_that_make_room_together_purge_no_more_than_one_would(c):
    for name in "abcd":
        create_with_file(c, name, 2 * MIB)
        volume(c, 1, "remove", name)
    volume(c, 1, "create", "big")
    run(PAXFS, "quota", "set", c.mnt(1, "volumes"), "--bytes", "16M")
    with Service(c, 1) as one, Service(c, 2) as two, Service(c, 3) as three:
        fill(data(c, 1, "big"), errno.EDQUOT)
        for service in one, two, three:
            service.send("maintain")
        equal([service.reply() for service in (one, two, three)], ["ok"] * 3)
        equal(removed(c), list("bcd"))
        fill(data(c, 1, "big"), errno.EDQUOT)
        with one.paused_before("unlinkat", "maintain"), Service(c, 2, timeout_s=2) as hasty:
            check(hasty.ask("maintain") in ("in_progress", "unavailable"), "the second host did not wait")
        equal(one.reply(), "ok")
    equal(removed(c), list("cd"))
    check_no_remains(c)


@test(limit=180)
def files_that_are_kept_for_a_silent_host_cause_no_further_purge(c):
    run(PAXFS, "config", "set", "lock-timeout", "3600", "--state", c.state(1))
    for name in "abc":
        create_with_file(c, name, 2 * MIB)
        volume(c, 1, "remove", name)
    volume(c, 3, "create", "big")
    run(PAXFS, "quota", "set", c.mnt(1, "volumes"), "--bytes", "16M")
    with Service(c, 1, timeout_s=150) as service:
        fill(data(c, 1, "big"), errno.EDQUOT)
        with outages.pause(c, 3):
            service.expect("ok", "maintain")
        wait_until(lambda: write(data(c, 1, "big", "more")) == 0, 20, "the space of the purged volume")
    equal(removed(c), list("bc"))


def fill_beside_removed_volume(c):
    """Returns a file in a full quota whose deletion ends the shortage."""
    create_with_file(c, "removed", 2 * MIB)
    volume(c, 1, "remove", "removed")
    create_with_file(c, "big", 4 * MIB)
    run(PAXFS, "quota", "set", c.mnt(1, "volumes"), "--bytes", "8M")
    fill(data(c, 1, "big"), errno.EDQUOT)
    return data(c, 1, "big", "f")


@test(nodes=1)
def a_pause_of_the_daemon_after_a_deletion_causes_no_purge(c):
    path, daemon = fill_beside_removed_volume(c), c.pid(1)
    with Service(c, 1) as service:
        with service.paused_before("fallocate", "maintain"):
            os.unlink(path)
        time.sleep(0.03)    # the call arrives, but the release of the file takes at least 0.1 s
        os.kill(daemon, signal.SIGSTOP)
        time.sleep(PAUSE_S)
        os.kill(daemon, signal.SIGCONT)
        equal(service.reply(), "ok")
    equal(removed(c), ["removed"])


@test()
def a_write_waits_for_a_paused_host_to_release_a_deleted_file(c):
    run(PAXFS, "config", "set", "lock-timeout", "3600", "--state", c.state(1))
    path = fill_beside_removed_volume(c)
    follower = next(k for k in (2, 3) if k != c.leader())
    write(c.mnt(follower, "opens-a-session"))
    with ThreadPoolExecutor() as pool, outages.pause(c, follower):
        os.unlink(path)
        result = pool.submit(write, path, b"x" * MIB)
        time.sleep(PAUSE_S)
    equal(result.result(), 0)


@test()
def a_write_waits_for_the_expiry_of_a_host_that_holds_a_deleted_file(c):
    outages.prepare(c, write_behind=False)
    path = fill_beside_removed_volume(c)
    follower = next(k for k in (2, 3) if k != c.leader())
    write(c.mnt(follower, "opens-a-session"))
    with outages.pause(c, follower):
        os.unlink(path)
        equal(write(path, b"x" * MIB), 0)


@test(nodes=1, up=False)
def a_container_starts_on_a_full_filesystem_to_delete_files(c):
    c.give_disks(200 * MIB).up()
    for name in "big", "db":
        volume(c, 1, "create", name)
    run(PAXFS, "snapshot", "create", "holds-the-reserve", "--state", c.state(1))
    with Service(c, 1) as service:
        service.expect("ok", "maintain")
        fill(data(c, 1, "big"))
        service.expect("ok", "attach db a", EXCLUSIVE)
    with Plugin(c, 1) as plugin, Driver(c, 1) as driver:
        fill(data(c, 1, "big"))
        plugin.call("Mount", Name="big", ID="a")
        fill(data(c, 1, "big"))
        pod = driver.publish("big", "cleaner")
        os.unlink(pod / "0")
        wait_until(lambda: write_error(pod / "new", MIB) == 0, 10, "the space of the deleted file")


@test()
def a_host_is_released_without_room_for_its_waiver(c):
    with Plugin(c, 1) as one, Plugin(c, 2) as two:
        for name in "running", "unlisted", "stopped":
            one.call("Create", Name=name)
            two.call("Mount", Name=name, ID="a")
        two.call("Unmount", Name="stopped", ID="a")
        shutil.rmtree(c.mnt(1, "volumes", "unlisted", "hosts"))
        top = c.mnt(1, "volumes")
        run(PAXFS, "quota", "set", top + "/stopped/users", "--inodes", 1)
        error = one.attempt("Remove", Name="stopped")["Err"]
        check("no space" in error and "paxfs volume remove stopped" in error, error)
        run(PAXFS, "quota", "set", top, "--inodes", 1)
        for name in "running", "unlisted", "stopped":
            volume(c, 1, "release", name, "n2")
        run(PAXFS, "quota", "set", top, "--inodes", 1000)
        for name in "running", "stopped":
            one.call("Remove", Name=name)
        volume(c, 1, "remove", "unlisted")


@test(nodes=1)
def a_command_about_one_volume_touches_no_other(c):
    def add_others(numbers):
        for k in numbers:
            driver.create("other%d" % k)
            driver.call("CreateSnapshot", source_volume_id="other%d" % k, name="s%d" % k)
            driver.create("job")
            driver.call("DeleteVolume", volume_id="job")

    def count_calls():
        counts, trace = {}, os.path.join(c.dir, "trace")
        for line in ("create job", "remove job", "create v", "list v", "resize v 1G", "snapshot v@s", "restore v@s --no-undo",
                     "remove v@s", "remove v", "undelete v", "rm v", "purge v"):
            run("strace", "-f", "-o", trace, "-e", "trace=%file", PAXFS, "volume", *line.split(), "--state", c.state(1),
                env=dict(os.environ, ASAN_OPTIONS="detect_leaks=0"))
            counts[line] = len(re.findall(rb'"(other\d|job@)', read(trace)))
        return counts

    with Driver(c, 1) as driver:
        add_others(range(1))
        few = count_calls()
        check(few["remove job"], "the trace shows no names")
        add_others(range(1, 6))
        equal(count_calls(), few)


@test(nodes=1)
def a_small_quota_is_full_below_a_sixteenth_of_its_size(c):
    for name in "abc":
        create_with_file(c, name, 3 * MIB)
        volume(c, 1, "remove", name)
    create_with_file(c, "big", 15 * MIB)
    run(PAXFS, "quota", "set", c.mnt(1, "volumes"), "--bytes", "30M")
    for size, remedy in ("none", "paxfs volume purge"), ("20M", "paxfs volume purge"), ("1M", "larger size"):
        wait_until(lambda: shutil.disk_usage(c.mnt(1, "volumes")).free > 5 * MIB, 20, "the space of the failed copy")
        output = run("strace", "-f", "--seccomp-bpf", "-e", "trace=mkdirat", PAXFS, "volume", "create", "copy", "--from", "big",
                     "--size", size, "--state", c.state(1), env=dict(os.environ, ASAN_OPTIONS="detect_leaks=0"), expect=1).output
        check(remedy in output, output)
        check(1 <= output.count('"data"') <= 3, "the failed copy was repeated needlessly: " + output)
    with Service(c, 1) as service:
        service.expect("ok", "maintain")
        equal(removed(c), list("abc"))
        fill(data(c, 1, "big"), errno.EDQUOT)
        service.expect("ok", "maintain")
    equal(removed(c), list("bc"))


@test(nodes=1)
def lost_settings_are_unknown_and_lost_data_can_be_restored(c):
    path = volume(c, 1, "create", "db", "--exclusive", "--owner", "7", "--size", "1M")["path"]
    write(path + "/f", b"rows")
    volume(c, 1, "snapshot", "db@s")
    shutil.rmtree(path)
    refused(c, 1, "mkdir, and then run paxfs volume restore", "restore", "db@s")
    os.mkdir(path)
    equal(volume(c, 1, "restore", "db@s")["size_bytes"], MIB)
    equal((read(path + "/f"), os.stat(path).st_uid), (b"rows", 7))
    os.unlink(c.mnt(1, "volumes", "db", "settings"))
    equal([v["access"] for v in volume(c, 1, "list")["volumes"]], ["unknown"])
