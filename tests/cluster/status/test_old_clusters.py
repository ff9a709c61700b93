"""What the commands do while a cluster is below the floor of the feature levels, before and during its migration."""
import glob, json, os, shutil, urllib.request
from collections.abc import Iterator

import harness, light_member
from harness import check, run, test, wait_until
from outages import paxfs, reasons
from releases import COMPAT, LEVEL, Installation, extract, level, released_programs

OLDEST, WITH_CLAIMS, BELOW_FLOOR = "f9b9dab", "748500f", "7a7c5e63" # archives; the last is one level below the floor
BOTH_WAYS = "stop all hosts", "upgrade all hosts to 1.1.0"
HTTP = "127.0.0.1:9600"


def up_below_floor(c: harness.Cluster) -> Installation:
    """n1 and n2 run the last release, and the absent n3 prevents the rise. Returns the programs of n1."""
    last = released_programs(c)
    extract(c, BELOW_FLOOR)
    for k in 1, 2:
        os.mkdir(c.mnt(k))
        run(last.paxfs, "start", "--state", c.state(k))
    wait_until(lambda: c.status(1)["participating"], 30, "n1 has a quorum")
    return Installation(c, 1, os.path.dirname(last.paxfs))


def start_migrating(c: harness.Cluster, k: int) -> None:
    light_member.start_daemon(c, k)
    wait_until(lambda: "migrating" in reasons(c, k), 30, "n%d is migrating" % k)


@test(up=False, alone=False, verify=False)
def restart_refuses_to_take_a_host_out_of_a_cluster_below_the_floor(c: harness.Cluster) -> None:
    host = up_below_floor(c)
    pid = c.pid(1)
    host.install(os.path.dirname(harness.PAXFS))
    for output in paxfs(c, 1, "restart", expect=1).output, paxfs(c, 1, "upgrade").output, paxfs(c, 1, "start").output:
        check(all(way in output for way in BOTH_WAYS), output)
    check(c.pid(1) == pid and c.status(1)["participating"], "the daemon was restarted")

    for k in 1, 2:
        paxfs(c, k, "stop")
    check("migrating" in paxfs(c, 1, "start").output, "the start does not mention the migration")
    output = paxfs(c, 1, "upgrade").output
    check("migrating" in output and "downgraded" not in output and BOTH_WAYS[1] not in output, output)
    pid = c.pid(1)
    paxfs(c, 1, "restart")
    check(c.pid(1) != pid, "the migrating daemon was not restarted")
    paxfs(c, 2, "start")
    wait_until(lambda: level(c, 1) == LEVEL, 30, "the migration has ended")


@test(up=False, alone=False, verify=False)
def an_invitation_outlasts_the_migration_and_is_cancelled_only_after_it(c: harness.Cluster) -> None:
    up_below_floor(c)
    paxfs(c, 1, "member", "add", "n4")
    for k in 1, 2:
        paxfs(c, k, "stop")
    start_migrating(c, 1)
    output = paxfs(c, 1, "member", "remove", "n4", expect=1).output
    check("cannot be cancelled while the cluster is migrating" in output, output)
    paxfs(c, 2, "start")
    wait_until(lambda: level(c, 1) == LEVEL, 30, "the migration has ended")
    output = paxfs(c, 1, "member", "remove", "n4").output
    check("the invitation of n4 is cancelled" in output, output)


def each_archive(c: harness.Cluster, *archives: str) -> Iterator[str]:
    """Replaces the cluster with each of @archives in turn, and yields its name."""
    for archive in archives:
        shutil.rmtree(c.dir, ignore_errors=True)
        extract(c, archive)
        yield archive


def check_reports(c: harness.Cluster, archive: str) -> None:
    status = json.loads(paxfs(c, 1, "status", "--json", expect=2).output)
    is_old = status["membership"]["level"] < LEVEL
    for command, code in ("status", 2), ("doctor", 2), ("upgrade", 0):
        output = paxfs(c, 1, command, expect=code).output
        check(("is migrating" in output) == is_old, archive + ":\n" + output)
    with urllib.request.urlopen("http://%s/metrics" % HTTP, timeout=30) as response:
        metrics = response.read().decode()
    check(('paxfs_problem{code="migrating"} 1' in metrics) == is_old, archive + ":\n" + metrics)


@test(up=False, alone=False, verify=False, limit=600)
def a_host_without_a_quorum_reports_on_a_store_of_every_archived_feature_level(c: harness.Cluster) -> None:
    names = [name.removesuffix(".tar.zst") for name in sorted(glob.glob("*.tar.zst", root_dir=COMPAT))]
    for archive in each_archive(c, *names):
        paxfs(c, 1, "config", "set", "http", HTTP)
        light_member.start_daemon(c, 1)
        wait_until(lambda: c.status(1), 30, "the daemon of %s runs" % archive)
        check_reports(c, archive)
        paxfs(c, 1, "stop")


def mount_and_invite(c: harness.Cluster, archive: str) -> None:
    """The next steps of the manual, without any pause."""
    os.makedirs(c.mnt(1), exist_ok=True)
    run(harness.PAXFS, "mount", c.state(1), c.mnt(1))
    check(level(c, 1) == LEVEL, "%s is still migrating after paxfs mount" % archive)
    paxfs(c, 1, "member", "add", "other")
    paxfs(c, 1, "stop")
    run("chattr", "-i", c.mnt(1), expect=None) # so that it can be removed


@test(up=False, alone=False, verify=False, limit=600)
def a_recovered_or_restored_old_cluster_has_migrated_once_it_is_mounted(c: harness.Cluster) -> None:
    for archive in each_archive(c, OLDEST, WITH_CLAIMS, BELOW_FLOOR):
        paxfs(c, 1, "recover", "--force-new-cluster")
        mount_and_invite(c, archive)
        for backup in glob.glob(os.path.join(c.dir, "backups", "whole", "*.pax")):
            shutil.rmtree(c.state(1))
            paxfs(c, 1, "restore", backup, "--new-cluster", "--listen", "127.0.0.1")
            mount_and_invite(c, "the backup of " + archive)
