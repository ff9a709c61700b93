"""Compatibility with released versions: their stored data, and their programs in a mixed cluster.

PAXFS_SEED=N reproduces the order in which hosts are upgraded, and which of them are killed instead of
stopped."""
import contextlib, errno, fcntl, functools, glob, json, os, random, signal, subprocess, sys, time
from collections.abc import Callable, Iterator

import harness, light_member, memory, outages, seeds
from changes import Changes
from harness import check, note, run, test, wait_until
from light_member import CHUNK, LIGHT
from releases import (CACHE_SIZE, COMPAT, ELEVENTH, FIFTEENTH, FIFTH, FOURTEENTH, FOURTH, LAST, LAST_OF_14, LAST_OF_15,
                      LEVEL, NINTH, PREVIOUS, RELEASED, SECOND, SEVENTH, SIXTEENTH, SIXTH, THIRTEENTH, TWELFTH, Programs,
                      Upgrade, await_write_behind, check_no_quarantine, extract, finish, level, next_programs,
                      released_programs, up_at_level_14)
from reports import ask
from unconfirmed import ATTEMPTS, fsync, is_soon
from writers import Load, check_stall

TIMED = True # tests run alone unless they set alone=False

CLAIMS = "748500f"   # the first commit of version 0.3.0 with claims; same formats as PREVIOUS
CLAIMER_DIRECTORIES = 64 # as in fs/writebehind/claimer.h
ROOT_INO = 1
# These versions can leave a renamed directory empty in their kernel (fs/fuse/cache/renamed_dirs.h).
KEEP_DEAD_DIRECTORIES = ("0.4.0", "0.5.0")


def do_everything(c: harness.Cluster) -> None:
    """Run every kind of change on all hosts concurrently, and check that they end with the same tree."""
    mounts = []
    for k in c.running():
        version = wait_until(lambda k=k: c.status(k), 10, "the status of n%d" % k)["node"]["version"]
        mounts += "--old-mount" if version in KEEP_DEAD_DIRECTORIES else "--mount", c.mnt(k)
    run(memory.DIFFERENTIAL, "--together", "--old-daemons", *mounts, "--workers", 3, "--seconds", 1)


def check_stored(c: harness.Cluster, stored: list[str]) -> None:
    for k in (3, 2, 1): # n3 first: it may have saved changes to send, which would delay the other hosts
        found = run(sys.executable, os.path.join(COMPAT, "manifest.py"), c.mnt(k)).output.splitlines()
        check(found == stored, "n%d has missing or extra entries:\n%s" %
              (k, "\n".join(sorted(set(stored) ^ set(found))[:20])))
    check_no_quarantine(c)


def check_stored_backups(c: harness.Cluster) -> None:
    """Each folder of backups/ has a backup or a chain, and the manifest of what its own version extracted."""
    for folder in glob.glob(os.path.join(c.dir, "backups", "*")):
        files = sorted(glob.glob(folder + "/*.pax"))
        run(harness.PAXFS, "backup", "extract", *files, "/", "--to", folder + "/tree")
        found = run(sys.executable, os.path.join(COMPAT, "manifest.py"), "--copy", folder + "/tree").output
        with open(folder + "/manifest") as f:
            check(found == f.read(), "the files of the backup %s differ:\n%s" % (folder, found))


def open_stored(c: harness.Cluster, commit: str) -> None:
    extract(c, commit)
    c.dev("up", 3)
    with open(os.path.join(COMPAT, commit + ".manifest")) as f:
        stored = f.read().splitlines()
    check_stored(c, stored)
    finish(c, 1)
    c.kill(2) # the restart opens data of both feature levels
    c.start(2)
    check_stored(c, stored)
    check_stored_backups(c)


@test(up=False, alone=False)
def data_stored_by_version_0_1_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, RELEASED)


@test(up=False, alone=False)
def data_stored_by_version_0_2_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, SECOND)


@test(up=False, alone=False)
def data_stored_with_write_behind_opens_intact_including_unsent_changes(c: harness.Cluster) -> None:
    open_stored(c, CLAIMS)


@test(up=False, alone=False)
def data_stored_by_version_0_4_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, FOURTH)


@test(up=False, alone=False)
def data_stored_by_version_0_5_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, FIFTH)


@test(up=False, alone=False)
def data_stored_by_version_0_6_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, SIXTH)


@test(up=False, alone=False)
def data_stored_by_version_0_7_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, SEVENTH)


@test(up=False, alone=False)
def data_stored_by_version_0_9_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, NINTH)
    check(len(os.listdir(os.path.join(c.dir, "backups"))) == 2, "the archive lacks its backups")


@test(up=False, alone=False)
def data_stored_by_version_0_11_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, ELEVENTH)


@test(up=False, alone=False)
def data_stored_by_version_0_12_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, TWELFTH)


@test(up=False, alone=False)
def data_stored_by_version_0_13_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, THIRTEENTH)


@test(up=False, alone=False)
def data_stored_by_version_0_14_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, FOURTEENTH)


@test(up=False, alone=False)
def data_stored_by_version_0_14_2_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, LAST_OF_14)
    check(len(os.listdir(os.path.join(c.dir, "backups"))) == 2, "the archive lacks its backups")


@test(up=False, alone=False)
def data_stored_by_version_1_0_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, FIFTEENTH)
    check(len(os.listdir(os.path.join(c.dir, "backups"))) == 2, "the archive lacks its backups")


@test(up=False, alone=False)
def data_stored_by_version_1_0_0_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, LAST_OF_15)
    check(len(os.listdir(os.path.join(c.dir, "backups"))) == 2, "the archive lacks its backups")


@test(up=False, alone=False)
def data_stored_by_version_1_1_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, SIXTEENTH)
    check(len(os.listdir(os.path.join(c.dir, "backups"))) == 2, "the archive lacks its backups")


@test(up=False, alone=False)
def data_stored_by_version_1_1_0_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, LAST)
    check(len(os.listdir(os.path.join(c.dir, "backups"))) == 2, "the archive lacks its backups")


@contextlib.contextmanager
def fetching(c: harness.Cluster, is_wanted: bool) -> Iterator[None]:
    """The light member keeps reading a file that exceeds its cache."""
    if not is_wanted:
        yield
        return
    data = light_member.create(c, "uncached", 2 * CACHE_SIZE)

    def read() -> None:
        light_member.check_read(c, "uncached", data)
        time.sleep(0.02) # limits the load
    with light_member.repeating(read):
        yield
    with light_member.counting(c, fetched_bytes=CHUNK):
        read()


def check_light_member(c: harness.Cluster) -> None:
    light_member.await_verdict(c, 1, "equal", 0)
    check(c.log(LIGHT).count("event=snapshot_installed") == 1, "the light member needed a second state transfer")


def upgrade_one_by_one(c: harness.Cluster, commit: str, refusal: str, has_light: bool = False) -> None:
    seed = seeds.current()
    chance = random.Random(seed)
    released = released_programs(c, commit)
    released.up(has_light)
    order = chance.sample(c.numbers(), len(c.numbers()))
    old_level = c.status(1)["membership"].get("level", 1) # version 0.1.0 reports none
    load, ends = Load(c, ()), seeds.Deck(chance, (c.stop, c.kill))
    for k, start in [(k, c.start) for k in order] + [(order[0], released.start), (order[0], c.start)]:
        for node in order:
            load.begin(node)
        load.await_progress(10)
        with fetching(c, has_light and k != LIGHT):
            ends.draw()(k)
            load.lost(k)
            load.await_progress(10, [other for other in order if other != k])
            start(k)
        check(released.runs(k) == (start == released.start), "n%d runs the other version" % k)
        load.begin(k)
        load.await_progress(10)
        load.end() # fails if a host that stayed up saw an error
        if len({released.runs(node) for node in order}) == 2:
            do_everything(c)
    ends.check_drawn()
    load.check_kept(order[0])
    if has_light:
        load.check_kept(LIGHT)
    check_stall(load)

    load = Load(c, order)
    load.await_progress(10)
    finish(c, order[0])
    wait_until(lambda: all(level(c, k) == LEVEL for k in order), 20, "all hosts have the current feature level")
    load.await_progress(10)
    load.end()
    do_everything(c)
    c.stop(order[1])
    if old_level < LEVEL:
        check(refusal in released.start(order[1], expect=1), "the remedy is not named")
    c.start(order[1])
    load.check_kept(order[1])
    if has_light:
        check_light_member(c)
    check_no_quarantine(c)


@test(up=False)
def version_1_1_0_is_upgraded_under_load_with_a_light_member(c: harness.Cluster) -> None:
    upgrade_one_by_one(c, LAST, "upgrade paxfs on this host", has_light=True)


@test(up=False)
def version_1_0_0_is_upgraded_under_load_with_a_light_member(c: harness.Cluster) -> None:
    upgrade_one_by_one(c, LAST_OF_15, "upgrade paxfs on this host", has_light=True)


@test(up=False)
def version_0_14_2_is_upgraded_under_load_with_a_light_member(c: harness.Cluster) -> None:
    upgrade_one_by_one(c, LAST_OF_14, "upgrade paxfs on this host", has_light=True)


@test(up=False)
def version_0_14_is_upgraded_under_load_with_a_light_member(c: harness.Cluster) -> None:
    upgrade_one_by_one(c, FOURTEENTH, "upgrade paxfs on this host", has_light=True)


@test(up=False)
def version_0_9_is_upgraded_under_load_and_can_be_downgraded_until_the_finish(c: harness.Cluster) -> None:
    upgrade_one_by_one(c, NINTH, "upgrade paxfs on this host")


@test(up=False)
def version_0_2_is_upgraded_under_load_and_can_be_downgraded_until_the_finish(c: harness.Cluster) -> None:
    upgrade_one_by_one(c, SECOND, "upgrade paxfs on this host")


@test(up=False)
def version_0_1_is_upgraded_under_load_and_can_be_downgraded_until_the_finish(c: harness.Cluster) -> None:
    upgrade_one_by_one(c, RELEASED, "start a later one")


def check_synchronous(c: harness.Cluster, k: int, work: Changes) -> None:
    work.await_more(50)
    found = c.status(k)["ahead"]
    check((found["on"], found["allowed_here"], found["why_not"], found["changes_made"]) == (True, False, "level", 0),
          "n%d at level 3: %s" % (k, found))


def crash_while_isolated(c: harness.Cluster, k: int, is_ready: Callable[[dict], object], what: str) -> None:
    """Kill the daemon of the isolated node @k, and heal the network once the next daemon's status @is_ready."""
    pid = c.pid(k)
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: c.pid(k) not in (None, pid) and is_ready(c.status(k) or {}), 10, what)
    c.heal()


def crash_with_queue(c: harness.Cluster, k: int) -> None:
    """Kill a daemon of version 0.3.0 that has replied to changes which no other host has."""
    for _ in range(ATTEMPTS):
        await_write_behind(c, k)
        c.isolate(k)
        before = c.changes_made(k)
        if is_soon(lambda: c.changes_made(k) > before):
            crash_while_isolated(c, k, lambda status: status.get("ahead", {}).get("changes"),
                                 "the next daemon has inherited the queue")
            return
        c.heal()
    check(False, "n%d never replied while it was cut off" % k)


@test(up=False, alone=False, limit=240)
def version_0_3_is_upgraded_under_write_behind_load_with_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade = Upgrade(c, PREVIOUS, "0.3.0")
    hosts, leader, restarted, crashed = upgrade.hosts, upgrade.leader, upgrade.restarted, upgrade.crashed

    # A recall across versions, before the load: version 0.3.0 loses unsynced changes if it replies late.
    hosts[restarted].restart(harness.BIN)
    fsync(c.claim(leader, "recalled"))
    os.mkdir(c.mnt(restarted, "recalled/new"))
    check(c.status(restarted)["ahead"]["recalls"] > 0, "n%d ignored the claim of n%d" % (restarted, leader))
    check(os.listdir(c.mnt(leader, "recalled")) == ["new"], "n%d does not see the change" % leader)
    hosts[restarted].restart(upgrade.old)

    works = {k: Changes(c, k, "work%d" % k, pause_s=0.005) for k in hosts}

    def restart_upgraded(k: int) -> None:
        await_write_behind(c, k)
        hosts[k].restart(harness.BIN)
        check_synchronous(c, k, works[k])
    restart_upgraded(restarted)
    hosts[restarted].restart(upgrade.old)
    restart_upgraded(restarted)

    hosts[crashed].install(harness.BIN)
    crash_with_queue(c, crashed)
    check_synchronous(c, crashed, works[crashed])
    upgrade.check_only_leader_is_old()

    restart_upgraded(leader)
    upgrade.finish_under_load(works)


def upgrade_with_write_behind(c: harness.Cluster, commit: str, old_level: int) -> None:
    upgrade = Upgrade(c, commit, "0.%d.0" % old_level)
    hosts, restarted, crashed = upgrade.hosts, upgrade.restarted, upgrade.crashed
    works = {k: Changes(c, k, "work%d" % k, syncs_each=50, pause_s=0.005) for k in hosts}

    for folder in harness.BIN, upgrade.old, harness.BIN:
        await_write_behind(c, restarted)
        hosts[restarted].restart(folder)
    hosts[crashed].install(harness.BIN)
    await_write_behind(c, crashed)
    c.isolate(crashed) # the next daemon inherits a call that waits for a majority
    time.sleep(0.1)
    crash_while_isolated(c, crashed, bool, "the next daemon runs")
    do_everything(c)
    upgrade.check_only_leader_is_old()

    hosts[upgrade.leader].restart(harness.BIN)
    upgrade.previous.add() # every donor is upgraded, and must still send a store that the old version can read
    check(upgrade.previous.runs(4) and "event=snapshot_installed" in c.log(4), "the older version got no state transfer")
    for k in hosts:
        await_write_behind(c, k)
        check(level(c, k) == old_level, "n%d is at level %d" % (k, level(c, k)))
    c.check_equal()
    c.dev("remove", "n4")
    upgrade.finish_under_load(works)


@test(up=False, alone=False)
def version_0_4_is_upgraded_with_write_behind_in_effect_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_write_behind(c, FOURTH, 4)


@test(up=False, alone=False)
def version_0_5_is_upgraded_with_write_behind_in_effect_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_write_behind(c, FIFTH, 5)


@test(up=False, alone=False)
def version_0_6_is_upgraded_with_write_behind_in_effect_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_write_behind(c, SIXTH, 6)


@test(up=False, alone=False)
def version_0_7_is_upgraded_with_write_behind_in_effect_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_write_behind(c, SEVENTH, 7)


@test(up=False, alone=False)
def version_0_9_is_upgraded_with_write_behind_in_effect_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_write_behind(c, NINTH, 9)


@test(up=False, alone=False)
def version_0_11_is_upgraded_with_write_behind_in_effect_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_write_behind(c, ELEVENTH, 11)


@test(up=False, alone=False)
def version_0_12_is_upgraded_with_write_behind_in_effect_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_write_behind(c, TWELFTH, 12)


@test(up=False, alone=False)
def version_0_13_is_upgraded_with_write_behind_in_effect_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_write_behind(c, THIRTEENTH, 13)


def upgrade_with_light_member(c: harness.Cluster, commit: str, version: str) -> None:
    upgrade = Upgrade(c, commit, version, has_light=True)
    hosts, crashed = upgrade.hosts, upgrade.crashed
    works = {k: Changes(c, k, "work%d" % k, syncs_each=50, pause_s=0.005) for k in hosts}

    def restart(k: int, folder: str) -> None:
        await_write_behind(c, k)
        hosts[k].restart(folder)
        works[k].await_more(20)

    def crash(k: int) -> None:
        hosts[k].install(harness.BIN)
        await_write_behind(c, k)
        outages.crash_daemon(c, k)
        check(hosts[k].runs(k), "n%d does not run the installed daemon" % k)
        works[k].await_more(20)

    # The first block ends with a new light member among old voters, and the second with the reverse.
    with fetching(c, True):
        restart(LIGHT, harness.BIN)
    with fetching(c, True):
        restart(LIGHT, upgrade.old)
        restart(upgrade.restarted, harness.BIN)
        crash(crashed)
        do_everything(c)
        restart(upgrade.leader, harness.BIN)
    with fetching(c, True):
        crash(LIGHT)
    upgrade.finish_under_load(works)
    check_light_member(c)


@test(up=False, alone=False)
def version_0_14_is_upgraded_with_a_light_member_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_light_member(c, FOURTEENTH, "0.14.1")


@test(up=False, alone=False)
def version_0_14_2_is_upgraded_with_a_light_member_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_light_member(c, LAST_OF_14, "0.14.2")


@test(up=False, alone=False)
def version_1_0_0_is_upgraded_with_a_light_member_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_light_member(c, LAST_OF_15, "1.0.0")


@test(up=False, alone=False)
def version_1_1_0_is_upgraded_with_a_light_member_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade_with_light_member(c, LAST, "1.1.0")


@test(up=False, alone=False)
def a_lock_of_version_0_6_survives_the_upgrade_and_then_fences_its_host(c: harness.Cluster) -> None:
    upgrade = Upgrade(c, SIXTH, "0.6.0")
    old, new = upgrade.restarted, upgrade.crashed
    with open(c.mnt(old, "lock"), "w") as lock, open(c.mnt(old, "data"), "wb", 0) as data:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for host in upgrade.hosts.values():
            host.restart(harness.BIN)
        refusal = run(harness.PAXFS, "fence", "n%d" % old, "--state", c.state(new), expect=1).output
        check("needs feature level 7; see paxfs upgrade" in refusal, refusal)
        wait_until(lambda: all(m["connected"] for m in c.status(new)["members"]), 20, "all are connected")
        finish(c, new)
        run(harness.PAXFS, "config", "set", "lock-timeout", 3, "--state", c.state(new))
        run("flock", "--nonblock", c.mnt(new, "lock"), "true", expect=1)
        data.write(b"old")
        standby = subprocess.Popen(["flock", c.mnt(new, "lock"), "sh", "-c", 'printf new >"$0"', c.mnt(new, "data")])
        c.isolate(old)
        try:
            check(standby.wait(60) == 0, "the standby failed")
        finally:
            c.heal()
        try:
            data.write(b"late")
            check(False, "the old owner wrote after the failover")
        except OSError as error:
            check(error.errno == errno.EIO, str(error))
    with open(c.mnt(old, "data")) as f:
        check(f.read() == "new", "the data of the standby was changed")


def key_paths(value: object, path: str) -> Iterator[str]:
    """The path of each key in a JSON value."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield path + "." + key
            yield from key_paths(inner, path + "." + key)
    elif isinstance(value, list):
        for inner in value:
            yield from key_paths(inner, path + "[]")


def public_names(c: harness.Cluster, paxfs: str, directory: str, k: int = 1) -> set[str]:
    """The JSON keys, the metrics with their types and the files of .paxfs, after some work on node @k."""
    check(Changes(c, k, directory, count=100, syncs_each=100).wait() == 0, "the changes failed")
    names = {".paxfs/" + name for name in os.listdir(c.mnt(k, ".paxfs"))}
    with open(c.mnt(k, directory, "log/log"), "a") as locked:
        fcntl.flock(locked, fcntl.LOCK_EX)
        for command in "status", "ahead", "verify", "top --once", "locks", "ps", "trace --last", "doctor", "member ls":
            output = run(paxfs, *command.split(), "--json", "--state", c.state(k), expect=None).output
            names.update(key_paths(json.loads(output), command))
    for page in "/status.json", "/stats.json":
        names.update(key_paths(json.loads(ask(c, k, page)[1]), page))
    return names | {line for line in ask(c, k, "/metrics")[1].splitlines() if line.startswith("# TYPE ")}


def check_public_names(c: harness.Cluster, commit: str) -> None:
    previous = released_programs(c, commit)
    previous.up()
    old = public_names(c, previous.paxfs, "old")
    check({"status.ahead.lost_changes", "locks.locks[].state"} <= old and any("paxfs_ahead" in n for n in old),
          "the names were not collected: %s" % sorted(old))
    c.down()
    c.up()
    missing = old - public_names(c, harness.PAXFS, "new")
    check(not missing, "missing: %s" % sorted(missing))
    note("%d names" % len(old))


@test(up=False, alone=False)
def the_json_keys_and_metrics_of_version_0_3_still_exist(c: harness.Cluster) -> None:
    check_public_names(c, PREVIOUS)


@test(up=False, alone=False)
def the_json_keys_and_metrics_of_version_0_6_still_exist(c: harness.Cluster) -> None:
    check_public_names(c, SIXTH)


@test(up=False, alone=False)
def the_json_keys_and_metrics_of_version_0_9_still_exist(c: harness.Cluster) -> None:
    check_public_names(c, NINTH)


def names_with_light_member(c: harness.Cluster, programs: Programs) -> set[str]:
    """The public names of a voter and of a light member, in a new cluster with a volume and a backup directory."""
    programs.up(has_light=True)
    programs.command(1, "backup", "init", os.path.join(c.dir, "backups"))
    programs.command(1, "backup", "run", os.path.join(c.dir, "backups"))
    names = set()
    for command in ("volume create v", "volume snapshot v@s", "volume list", "quota list", "snapshot create s",
                    "snapshot list", "config list", "fence --list", "notify"):
        names.update(key_paths(json.loads(programs.command(1, *command.split(), "--json")), command))
    light_member.await_verdict(c, 1, "equal", 0)
    names |= public_names(c, programs.paxfs, "voter")
    return names | {"light: " + name for name in public_names(c, programs.paxfs, "light", LIGHT)}


def check_names_with_light_member(c: harness.Cluster, commit: str) -> None:
    old = names_with_light_member(c, released_programs(c, commit))
    check({"status.jobs.backups[].result", "quota list.quotas[].barred", "light: status.cache.hits"} <= old and
          any("paxfs_cache" in name for name in old), "the names were not collected: %s" % sorted(old))
    c.down()
    missing = old - names_with_light_member(c, Programs(c, harness.BIN))
    check(not missing, "missing: %s" % sorted(missing))
    note("%d names" % len(old))


@test(up=False, alone=False)
def the_json_keys_and_metrics_of_version_0_14_still_exist(c: harness.Cluster) -> None:
    check_names_with_light_member(c, FOURTEENTH)


@test(up=False, alone=False)
def the_json_keys_and_metrics_of_version_0_14_2_still_exist(c: harness.Cluster) -> None:
    check_names_with_light_member(c, LAST_OF_14)


@test(up=False, alone=False)
def the_json_keys_and_metrics_of_version_1_0_0_still_exist(c: harness.Cluster) -> None:
    check_names_with_light_member(c, LAST_OF_15)


@test(up=False, alone=False)
def the_json_keys_and_metrics_of_version_1_1_0_still_exist(c: harness.Cluster) -> None:
    check_names_with_light_member(c, LAST)


def directory_sharing_the_entry_of_the_root(c: harness.Cluster, k: int) -> str:
    """A new directory on node @k whose inode number has the hash of the root's in fs/writebehind/claimer.c."""
    for number in range(1000):
        path = c.mnt(k, "n%d-%d" % (k, number))
        os.mkdir(path)
        if os.stat(path).st_ino % CLAIMER_DIRECTORIES == ROOT_INO:
            return path
    raise harness.Failed("no new directory on n%d has the hash of the root" % k)


@test(up=False, alone=False)
def the_level_rises_while_hosts_keep_claiming_directories(c: harness.Cluster) -> None:
    def change(directory: str) -> None:
        os.mkdir(directory + "/new")
        os.rmdir(directory + "/new")
    up_at_level_14(c)
    directories = {k: directory_sharing_the_entry_of_the_root(c, k) for k in c.numbers()}
    c.stop(3)
    c.start(3)
    with light_member.repeating(*(functools.partial(change, path) for path in directories.values())):
        for k in directories:
            await_write_behind(c, k)
        finish(c, 3)
    wait_until(lambda: all(level(c, k) == LEVEL for k in directories), 20, "all hosts have the current feature level")


@test(up=False)
def upgrade_finish_needs_all_hosts_and_an_unused_promise_expires(c: harness.Cluster) -> None:
    released = released_programs(c)
    released.up()
    check("paxfs stop --state {0}, then paxfs start --state {0}".format(c.state(1)) in finish(c, 1, expect=1),
          "the remedy for an older daemon is not named")
    for k in (1, 2):
        c.stop(k)
        c.start(k)
    with open(c.mnt(1, "f"), "w") as f: # a cluster with files does not raise its level automatically
        f.write("kept")
    wait_until(lambda: all(m["connected"] for m in c.status(1)["members"]), 20, "all are connected")
    check("n3 runs paxfs 0.1.0; upgrade it" in finish(c, 1, expect=1), "the outdated host is not named")
    released.add()
    check(released.runs(4), "the older version did not join")
    c.dev("remove", "n4")
    c.stop(3)
    check("n3 is not connected; start it, or first remove" in finish(c, 2, expect=1), "the stopped host is not named")
    c.start(3)
    wait_until(lambda: all(m["connected"] for m in c.status(1)["members"]), 20, "all are connected")

    c.signal(3, signal.SIGSTOP)
    check("n3 is not connected" in finish(c, 1, expect=1), "the paused host is not named")
    c.signal(3, signal.SIGCONT)
    check([level(c, k) for k in (1, 2)] == [1, 1], "the level has risen")
    c.stop(1)
    check("start a later one" in released.start(1, expect=1), "an older program started despite the promise of n1")
    c.start(1)
    wait_until(lambda: "event=level_promise_ended" in c.log(1), 10, "the promise ends")
    c.stop(1)
    released.start(1)
    check(released.runs(1), "n1 cannot be downgraded")
    c.stop(1)
    c.start(1)

    finish(c, 3)
    wait_until(lambda: [level(c, k) for k in (1, 2, 3)] == [LEVEL] * 3, 10, "the level has risen")
    refused = released.dev("add", expect=1)
    check("is too old for this cluster" in refused, refused)
    check_no_quarantine(c)


def add_one(c: harness.Cluster, add: Callable[[], object]) -> None:
    """Add a host while the other hosts write, and then write on all hosts."""
    load = Load(c, (1, 2, 3))
    load.await_progress()
    add()
    load.begin(4)
    load.await_progress()
    load.end()
    load.check_kept(4)
    do_everything(c)
    check("event=snapshot_installed" in c.log(4), "n4 got no state transfer")
    check_no_quarantine(c)


@test(up=False, alone=False)
def a_current_host_joins_a_cluster_of_a_released_version(c: harness.Cluster) -> None:
    released = released_programs(c)
    released.up()
    add_one(c, c.add)
    check(released.runs(1) and not released.runs(4), "the cluster does not mix two versions")


@test()
def a_simulated_next_version_with_new_formats_is_upgraded_under_load(c: harness.Cluster) -> None:
    newer, backup = next_programs(c), os.path.join(c.dir, "backup")
    gone = c.add() # the claims of a removed host must not block the upgrade
    check(Changes(c, gone, "claimed", count=100).wait() == 0, "the changes of the added host failed")
    c.kill(gone)
    c.dev("remove", "n%d" % gone)
    load = Load(c, (1, 2, 3))
    for k in (2, 3, 1):
        load.await_progress()
        c.kill(k)
        load.lost(k)
        newer.start(k)
        load.begin(k)
    load.await_progress()
    check(level(c, 1) == LEVEL, "the feature level rose before the upgrade was finished")
    finish(c, 1)
    check(level(c, 1) == LEVEL + 1, "the feature level did not rise")
    load.await_progress()
    load.end()
    do_everything(c)

    run(newer.paxfs, "backup", backup, "--state", c.state(2), env=newer.environment)
    c.stop(1)
    upgrade = "upgrade paxfs on this host"
    for output in (run(harness.PAXFS, "dev", "start", "n1", "--dir", c.dir, expect=1).output,
                 run(harness.PAXFS, "fsck", c.state(1), expect=2).output,
                 run(harness.PAXFS, "recover", "--state", c.state(1), expect=1).output,
                 run(harness.PAXFS, "restore", backup, "--new-cluster", "--state", os.path.join(c.dir, "restored"),
                     "--listen", "127.0.0.9:%d" % c.port, expect=1).output):
        check(upgrade in output and "damage" not in output, output)
    output = run(harness.PAXFS, "dev", "add", "--dir", c.dir, expect=1).output
    check("is too old for this cluster" in output, output)
    newer.start(1)
    load.check_kept(1)
    check_no_quarantine(c)
