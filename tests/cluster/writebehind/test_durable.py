"""The settings that control write-behind: `paxfs ahead`, `paxfs init --durable` and the mount option sync."""
import json, os

import harness
from backups import Restored, backup
from harness import check, run, test, wait_until
from releases import SECOND, extract


def ahead(c, k, *words, **options):
    return run(harness.PAXFS, "ahead", *words, "--state", c.state(k), **options).output


def setting(c, k):
    """Returns the cluster's setting, and the reason why node @k cannot use write-behind."""
    printed = json.loads(ahead(c, k, "--json"))
    check(printed["allowed_here"] == (printed["why_not"] == ""), printed)
    return printed["on"], printed["why_not"]


def wait_for(c, wanted):
    for k in c.running():
        wait_until(lambda: setting(c, k) == wanted, 10, "%s on n%d" % (wanted, k))


@test()
def a_new_cluster_uses_write_behind_until_it_is_turned_off(c):
    wait_for(c, (True, ""))
    check(ahead(c, 2, "off").startswith("off: "), "the new setting is not printed")
    for k in c.running():
        check(setting(c, k) == (False, "off"), "n%d has the old setting after the command returned" % k)
    c.kill(1)
    c.start(1)
    wait_for(c, (False, "off"))
    ahead(c, 3, "on")
    wait_for(c, (True, ""))


@test(up=False)
def a_cluster_of_version_0_2_stays_synchronous_until_write_behind_is_turned_on(c):
    extract(c, SECOND)
    c.dev("up", 3)
    os.mkdir(c.mnt(1, "d"))
    old = write_many(c, 600)
    wait_for(c, (False, "off"))
    check("paxfs ahead on" in ahead(c, 1), "the output does not explain how to enable write-behind")
    ahead(c, 1, "on")
    wait_for(c, (True, ""))
    check(read_many(c.mnt(2, "d")) == old, "the existing files have changed")
    run("rm", "-r", c.mnt(1, "d"), c.mnt(1, "logged-n1"))
    check(c.status(1)["ahead"]["changes_made"] > 0, "changes to existing files do not use write-behind")
    check(not {"d", "logged-n1"} & set(os.listdir(c.mnt(2))), "the removed files still exist")


@test(nodes=1, up=False, verify=False)
def a_repeated_init_fails_if_it_cannot_apply_an_option(c):
    state = os.path.join(c.dir, "state")
    os.makedirs(state)

    def init(*options, expect=0):
        return run(harness.PAXFS, "init", "--state", state, *options, expect=expect).output

    def check_setting():
        init("--durable", "fsync")
        check("ahead off" in init("--durable", "return", expect=1), "no remedy is named")

    init("--listen", "127.0.0.1:%d" % c.port)
    check_setting()
    run(harness.PAXFS, "start", "--state", state)
    try:
        wait_until(lambda: not os.path.exists(state + "/durable"), 20, "the setting is committed")
        check_setting()
    finally:
        run(harness.PAXFS, "stop", "--state", state)
    check_setting()
    check("member set-addr n1" in init("--listen", "127.0.0.2:%d" % c.port, expect=1), "no remedy is named")


@test(up=False)
def durable_return_on_one_host_applies_to_the_whole_cluster(c):
    members = ",".join("n%d=127.0.0.%d:%d" % (k, k, c.port) for k in (1, 2, 3))
    os.makedirs(c.node(2))
    init = [harness.PAXFS, "init", "--state", c.state(2), "--name", "n2", "--cluster", members, "--durable"]
    printed = run(*init, "soon", expect=1).output
    check("return: when its call returns" in printed, printed)
    printed = run(*init, "return").output
    check("--name n3 --cluster %s --durable return --key" % members in printed, printed)
    c.up()
    wait_for(c, (False, "off"))
    wait_until(lambda: not os.path.exists(c.state(2, "durable")), 10, "the file with the initial setting is removed")
    ahead(c, 1, "on") # a later command overrides the initial setting
    c.stop(2)
    c.start(2)
    wait_for(c, (True, ""))


@test()
def a_mount_with_the_option_sync_is_durable_on_return(c):
    wait_for(c, (True, ""))
    run("mount", "-i", "-o", "remount,sync", c.mnt(1))
    wait_until(lambda: setting(c, 1) == (True, "sync"), 10, "the option sync takes effect")
    check(setting(c, 2) == (True, ""), "the option affects the mount of another host")
    c.kill(1)
    c.start(1) # mounts again, without the option
    wait_for(c, (True, ""))


@test(up=False)
def a_remount_with_sync_before_the_daemon_watches_the_mount_table_takes_effect(c):
    """The daemon starts to watch at its first tick in a formed cluster."""
    members = ",".join("n%d=127.0.0.%d:%d" % (k, k, c.port) for k in (1, 2, 3))
    os.makedirs(c.mnt(1))
    run(harness.PAXFS, "init", "--state", c.state(1), "--name", "n1", "--cluster", members)
    run(harness.MOUNT, c.state(1), c.mnt(1))
    run("mount", "-i", "--no-canonicalize", "-o", "remount,sync", c.mnt(1))
    run("unshare", "--mount", harness.PAXFS, "dev", "up", 3, "--base", c.port, "--dir", c.dir) # n1 sees no new mount
    wait_until(lambda: c.status(1)["ahead"]["why_not"] == "sync", 10, "the option sync takes effect")


@test(up=False)
def a_small_disk_disables_write_behind_on_all_hosts(c):
    c.give_disk(2, 1 << 30)
    c.up()
    wait_for(c, (True, "space"))


@test(limit=180)
def a_backup_includes_the_returned_changes_of_another_host(c):
    wait_for(c, (True, ""))
    os.mkdir(c.mnt(1, "d"))
    wait_until(lambda: write_many(c, 20) and c.status(1)["ahead"]["claimed_by"] == "n1", 20, "a claim")
    wanted = write_many(c, 500)
    backup(c, 2, os.path.join(c.dir, "backup"))
    restored = Restored(c, os.path.join(c.dir, "backup"))
    try:
        restored.mount()
        check(read_many(os.path.join(restored.mnt, "d")) == wanted, "the backup lacks changes")
        printed = run(harness.PAXFS, "ahead", "--state", restored.state).output
        check(printed.startswith("on:"), "the setting was not restored: %s" % printed)
    finally:
        restored.stop()


def write_many(c, count):
    """Write @count files. Returns {name: text}."""
    for i in range(count):
        with open(c.mnt(1, "d", "f%d" % i), "w") as f:
            f.write("%d of %d" % (i, count))
    return {"f%d" % i: "%d of %d" % (i, count) for i in range(count)}


def read_many(directory):
    found = {}
    for name in os.listdir(directory):
        with open(os.path.join(directory, name)) as f:
            found[name] = f.read()
    return found
