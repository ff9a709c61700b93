"""Compatibility with released versions: the stored data of all, and the programs of the last one in a mixed cluster.

PAXFS_SEED=N reproduces the order in which hosts are upgraded, and which of them are killed instead of
stopped."""
import contextlib, fcntl, functools, json, os, random, signal, sys, time
from collections.abc import Iterator

import harness, light_member, memory, outages, seeds
from backups import check_stored_backups
from changes import Changes
from harness import check, note, run, test, wait_until
from light_member import CHUNK, LIGHT
from releases import (CACHE_SIZE, COMPAT, ELEVENTH, FIFTEENTH, FIFTH, FLOOR, FOURTEENTH, FOURTH, LAST, LAST_OF_14,
                      LAST_OF_15, LEVEL, NINTH, RELEASED, SECOND, SEVENTH, SIXTEENTH, SIXTH, THIRTEENTH, TWELFTH,
                      Programs, Upgrade, await_level, await_write_behind, check_no_quarantine, extract, finish, level,
                      next_programs, released_programs)
from reports import ask
from writers import Load, check_stall

TIMED = True # tests run alone unless they set alone=False

CLAIMS = "748500f"   # the first commit of version 0.3.0 with claims; same formats as that version
CLAIMER_DIRECTORIES = 64 # as in fs/writebehind/claimer.h
ROOT_INO = 1


def do_everything(c: harness.Cluster) -> None:
    """Run every kind of change on all hosts concurrently, and check that they end with the same tree."""
    mounts = [word for k in c.running() for word in ("--mount", c.mnt(k))]
    run(memory.DIFFERENTIAL, "--together", *mounts, "--workers", 3, "--seconds", 1)


def check_stored(c: harness.Cluster, stored: list[str]) -> None:
    for k in (3, 2, 1): # n3 first: it may have saved changes to send, which would delay the other hosts
        found = run(sys.executable, os.path.join(COMPAT, "manifest.py"), c.mnt(k)).output.splitlines()
        check(found == stored, "n%d has missing or extra entries:\n%s" %
              (k, "\n".join(sorted(set(stored) ^ set(found))[:20])))
    check_no_quarantine(c)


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
    check_stored_backups(c, "chain", "whole")


@test(up=False, alone=False)
def data_stored_by_version_0_9_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, NINTH)
    check_stored_backups(c, "chain", "whole")


@test(up=False, alone=False)
def data_stored_by_version_0_11_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, ELEVENTH)
    check_stored_backups(c, "chain", "whole")


@test(up=False, alone=False)
def data_stored_by_version_0_12_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, TWELFTH)
    check_stored_backups(c, "chain", "whole")


@test(up=False, alone=False)
def data_stored_by_version_0_13_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, THIRTEENTH)
    check_stored_backups(c, "chain", "whole")


@test(up=False, alone=False)
def data_stored_by_version_0_14_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, FOURTEENTH)
    check_stored_backups(c, "chain", "whole")


@test(up=False, alone=False)
def data_stored_by_version_0_14_2_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, LAST_OF_14)
    check_stored_backups(c, "chain", "whole")


@test(up=False, alone=False)
def data_stored_by_version_1_0_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, FIFTEENTH)
    check_stored_backups(c, "chain", "whole")


@test(up=False, alone=False)
def data_stored_by_version_1_0_0_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, LAST_OF_15)
    check_stored_backups(c, "chain", "whole")


@test(up=False, alone=False)
def data_stored_by_version_1_1_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, SIXTEENTH)
    check_stored_backups(c, "chain", "whole")


@test(up=False, alone=False)
def data_stored_by_version_1_1_0_opens_intact(c: harness.Cluster) -> None:
    open_stored(c, LAST)
    check_stored_backups(c, "chain", "whole")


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


@test(up=False)
def the_last_release_is_upgraded_under_load_with_a_light_member(c: harness.Cluster) -> None:
    seed = seeds.current()
    chance = random.Random(seed)
    released = released_programs(c)
    released.up(has_light=True)
    order = chance.sample(c.numbers(), len(c.numbers()))
    load, ends = Load(c, ()), seeds.Deck(chance, (c.stop, c.kill))
    for k, start in [(k, c.start) for k in order] + [(order[0], released.start), (order[0], c.start)]:
        for node in order:
            load.begin(node)
        load.await_progress(10)
        with fetching(c, k != LIGHT):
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
    if FLOOR < LEVEL:
        check("upgrade paxfs on this host" in released.start(order[1], expect=1), "the remedy is not named")
    c.start(order[1])
    load.check_kept(order[1])
    check_light_member(c)
    check_no_quarantine(c)


def crash_while_isolated(c: harness.Cluster, k: int) -> None:
    """The next daemon inherits a call that waits for a majority."""
    with outages.cut(c, k):
        time.sleep(0.1)
        outages.crash_daemon(c, k)


@test(up=False, alone=False)
def the_last_release_is_upgraded_with_write_behind_in_effect_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade = Upgrade(c)
    hosts, restarted, crashed = upgrade.hosts, upgrade.restarted, upgrade.crashed
    works = {k: Changes(c, k, "work%d" % k, syncs_each=50, pause_s=0.005) for k in hosts}

    for folder in harness.BIN, upgrade.old, harness.BIN:
        await_write_behind(c, restarted)
        hosts[restarted].restart(folder)
    hosts[crashed].install(harness.BIN)
    await_write_behind(c, crashed)
    crash_while_isolated(c, crashed)
    do_everything(c)
    upgrade.check_only_leader_is_old()

    hosts[upgrade.leader].restart(harness.BIN)
    upgrade.previous.add() # every donor is upgraded, and must still send a store that the old version can read
    check(upgrade.previous.runs(4) and "event=snapshot_installed" in c.log(4), "the older version got no state transfer")
    for k in hosts:
        await_write_behind(c, k)
        check(level(c, k) == FLOOR, "n%d is at level %d" % (k, level(c, k)))
    c.check_equal()
    c.dev("remove", "n4")
    upgrade.finish_under_load(works)


@test(up=False, alone=False)
def the_last_release_is_upgraded_with_a_light_member_and_its_mounts_kept(c: harness.Cluster) -> None:
    upgrade = Upgrade(c, has_light=True)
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


@test(up=False, alone=False)
def the_json_keys_and_metrics_of_the_last_release_still_exist(c: harness.Cluster) -> None:
    old = names_with_light_member(c, released_programs(c))
    check({"status.jobs.backups[].result", "quota list.quotas[].barred", "light: status.cache.hits"} <= old and
          any("paxfs_cache" in name for name in old), "the names were not collected: %s" % sorted(old))
    c.down()
    missing = old - names_with_light_member(c, Programs(c, harness.BIN))
    check(not missing, "missing: %s" % sorted(missing))
    note("%d names" % len(old))


def directory_sharing_the_entry_of_the_root(c: harness.Cluster, k: int) -> str:
    """A new directory on node @k whose inode number has the hash of the root's in fs/writebehind/claimer.c."""
    for number in range(1000):
        path = c.mnt(k, "n%d-%d" % (k, number))
        os.mkdir(path)
        if os.stat(path).st_ino % CLAIMER_DIRECTORIES == ROOT_INO:
            return path
    raise harness.Failed("no new directory on n%d has the hash of the root" % k)


def start_next_version(c: harness.Cluster, *hosts: int) -> None:
    for k in hosts:
        c.stop(k)
        next_programs(c).start(k)


@test(alone=False)
def the_level_rises_while_hosts_keep_claiming_directories(c: harness.Cluster) -> None:
    def change(directory: str) -> None:
        os.mkdir(directory + "/new")
        os.rmdir(directory + "/new")
    start_next_version(c, 1, 2)
    directories = {k: directory_sharing_the_entry_of_the_root(c, k) for k in c.numbers()}
    start_next_version(c, 3)
    with light_member.repeating(*(functools.partial(change, path) for path in directories.values())):
        for k in directories:
            await_write_behind(c, k)
        finish(c, 3)
    await_level(c, LEVEL + 1)


@test()
def upgrade_finish_needs_all_hosts_and_an_unused_promise_expires(c: harness.Cluster) -> None:
    """The current programs are the old ones."""
    old, newer = Programs(c, harness.BIN), next_programs(c)
    with open(c.mnt(1, "f"), "w") as f: # a cluster with files does not raise its level automatically
        f.write("kept")
    start_next_version(c, 1, 2)
    wait_until(lambda: all(m["connected"] for m in c.status(1)["members"]), 20, "all are connected")
    check("n3 runs paxfs %s; upgrade it" % c.status(3)["node"]["version"] in finish(c, 1, expect=1),
          "the outdated host is not named")
    old.add()
    check(old.runs(4), "the older version did not join")
    c.dev("remove", "n4")
    c.stop(3)
    check("n3 is not connected; start it, or first remove" in finish(c, 2, expect=1), "the stopped host is not named")
    newer.start(3)
    wait_until(lambda: all(m["connected"] for m in c.status(1)["members"]), 20, "all are connected")

    c.signal(3, signal.SIGSTOP)
    check("n3 is not connected" in finish(c, 1, expect=1), "the paused host is not named")
    c.signal(3, signal.SIGCONT)
    check([level(c, k) for k in (1, 2)] == [LEVEL] * 2, "the level has risen")
    c.stop(1)
    check("upgrade paxfs on this host" in old.start(1, expect=1), "an older program started despite the promise of n1")
    newer.start(1)
    wait_until(lambda: "event=level_promise_ended" in c.log(1), 10, "the promise ends")
    c.stop(1)
    old.start(1)
    check(old.runs(1), "n1 cannot be downgraded")
    start_next_version(c, 1)

    finish(c, 3)
    await_level(c, LEVEL + 1)
    refused = old.dev("add", expect=1)
    check("is too old for this cluster" in refused, refused)
    check_no_quarantine(c)


@test(up=False, alone=False)
def a_current_host_joins_a_cluster_of_the_last_release(c: harness.Cluster) -> None:
    released = released_programs(c)
    released.up()
    load = Load(c, (1, 2, 3))
    load.await_progress()
    c.add()
    load.begin(4)
    load.await_progress()
    load.end()
    load.check_kept(4)
    do_everything(c)
    check("event=snapshot_installed" in c.log(4), "n4 got no state transfer")
    check_no_quarantine(c)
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
