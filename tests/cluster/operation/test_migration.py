"""A cluster below the floor migrates with a quorum, and a new cluster begins at the program's feature level.

PAXFS_SEED repeats the archives, hosts and steps that the tests of faults choose."""
import collections, json, os, random, re, shutil, signal, subprocess, sys, time

import harness, seeds
from harness import PAXFS, check, note, run, test, wait_until
from power_cuts import Disk, cut_power
from releases import COMPAT, LEVEL, check_no_quarantine, extract, level, next_programs, released_programs

LEVEL_1, LEVEL_6, LEVEL_15 = "f9b9dab", "c3310ed5", "7a7c5e63"
ARCHIVES = LEVEL_1, "748500f", LEVEL_6, "c86b1343", "edefc6f0", LEVEL_15
DEBUG = os.path.join(harness.REPOSITORY, "build", "debug", "bin")
HOSTS = 1, 2, 3


def reasons(c, k):
    return {r["code"]: r for r in (c.status(k) or {}).get("reasons", [])}


def launch(c, k, folder=os.path.dirname(PAXFS), **environment):
    """Start a daemon without a mount or a holder, and without waiting for it."""
    os.makedirs(c.mnt(k), exist_ok=True)
    with open(c.log_path(k), "a") as log:
        daemon = subprocess.Popen([os.path.join(folder, "paxfsd"), "--state", c.state(k), "--foreground"],
                                  stderr=log, stdin=subprocess.DEVNULL, env=dict(os.environ, **environment))
    with open(os.path.join(c.node(k), "paxfsd.pid"), "w") as f:
        f.write("%d\n" % daemon.pid)
    return daemon


def launch_and_await(c, k, **options):
    daemon = launch(c, k, **options)
    wait_until(lambda: c.status(k), 20, "the daemon of n%d responds" % k)
    return daemon


def manifest(c, k):
    return run(sys.executable, os.path.join(COMPAT, "manifest.py"), c.mnt(k)).output


def check_whole(c, archive):
    with open(os.path.join(COMPAT, archive + ".manifest")) as f:
        stored = f.read()
    for k in HOSTS:
        check(manifest(c, k) == stored, "n%d does not have the stored files of %s" % (k, archive))
        check(level(c, k) == LEVEL, "n%d is at feature level %d" % (k, level(c, k)))
    check_no_quarantine(c)


@test(up=False)
def a_migration_serves_nothing_before_its_quorum_and_an_absent_host_follows(c):
    extract(c, LEVEL_6)
    launch_and_await(c, 3)
    run(harness.MOUNT, c.state(3), c.mnt(3))
    found = reasons(c, 3)["migrating"]
    check("from feature level 6" in found["text"] and "majority" in found["what_to_do"], found)
    check(run(PAXFS, "status", "--state", c.state(3), expect=None).code == 2, "the status is not `not working`")
    with open(c.state(3, "config")) as f:
        check(f.readline() == "version=%d\n" % LEVEL, "an earlier program could still start there")
    output = run(PAXFS, "snapshot", "create", "early", "--state", c.state(3), expect=1).output
    check("migrat" in output or "majority" in output, output)

    waiting = [subprocess.Popen(["sh", "-c", line, "sh", c.mnt(3)]) for line in
               ('touch "$1"', 'cd "$1" && echo one >file && truncate -s 2 file && flock file true')]
    launch(c, 1)
    check([harness.wait_end(p, 60) for p in waiting] == [0, 0], "a waiting call has failed")
    check(level(c, 3) == LEVEL and "migrating" not in reasons(c, 3), "the migration has not finished")
    check("early" not in run(PAXFS, "snapshot", "list", "--state", c.state(3)).output, "a failed command took effect")
    os.mkdir(c.mnt(2))
    c.start(2)
    with open(c.mnt(2, "file")) as f:
        check(f.read() == "on" and level(c, 2) == LEVEL, "the absent host has not followed")
    check_no_quarantine(c)


@test(up=False, alone=True)
def a_migration_delays_a_command_that_the_old_level_would_reject(c):
    extract(c, LEVEL_1)
    for k in 1, 2:
        launch_and_await(c, k)
        c.signal(k, signal.SIGSTOP)
    launch_and_await(c, 3)
    with subprocess.Popen([PAXFS, "snapshot", "create", "first", "--state", c.state(3)]) as command:
        for k in 1, 2:
            c.signal(k, signal.SIGCONT)
        check(harness.wait_end(command, 30) == 0, "the command has failed")
    c.dev("up", 3)


@test(up=False, alone=True)
def a_migration_waits_for_the_saved_changes_of_a_host_that_starts_last(c):
    extract(c, "748500f") # n3 has saved changes whose calls have returned
    launch_and_await(c, 3)
    c.signal(3, signal.SIGSTOP)
    for k in 1, 2:
        launch_and_await(c, k)
    leader = c.leader()
    start = c.status(leader)["slot_decided"]
    wait_until(lambda: level(c, leader) == LEVEL or c.status(leader)["slot_decided"] > start + 15, 20, "the raise is tried")
    c.signal(3, signal.SIGCONT)
    c.dev("up", 3)
    check_whole(c, "748500f")


@test(up=False, limit=3600 if harness.LONG else 240)
def a_daemon_that_is_killed_at_any_step_of_a_migration_loses_nothing(c):
    def migrate(archive, victim, fault):
        """Returns the steps of the victim."""
        if os.path.exists(c.dir):
            c.dev("down")
            harness.remove(c.dir)
        extract(c, archive)
        steps = os.path.join(c.dir, "steps")
        for k in set(HOSTS) - {victim}:
            launch(c, k)
        daemon = launch(c, victim, DEBUG, PAXFS_FAULT=fault, PAXFS_FAULT_LOG=steps)
        wait_until(lambda: daemon.poll() is not None or
                   (c.status(victim) or {"membership": {"level": 0}})["membership"]["level"] == LEVEL, 60,
                   "n%d has migrated, or has ended" % victim)
        daemon.terminate() # it writes the first checkpoint at the floor
        harness.wait_end(daemon, 30)
        c.dev("up", 3)
        check_whole(c, archive)
        c.check_equal()
        with open(steps) as f:
            return [(line.split()[0], line.endswith(" !\n")) for line in f]

    chance, reached = random.Random(seeds.current()), collections.Counter()
    archive, victim = chance.choice(ARCHIVES), chance.choice((1, 2))
    names = [name for name, _ in migrate(archive, victim, "")]
    check("rename:config" in names and "rename:checkpoint" in names, "steps are missing: %s" % names)
    places = ["%s,%d" % (name, names[:i + 1].count(name)) for i, name in enumerate(names) if "room:" not in name]
    note("%s, n%d: %d steps" % (archive, victim, len(places)))
    deck = seeds.Deck(chance, places)
    for _ in seeds.rounds(len(places) if harness.LONG else 3, reached, ["killed"]):
        reached["killed"] += any(was_fault for _, was_fault in migrate(archive, victim, deck.draw()))


@test(up=False, limit=240)
def power_cuts_of_all_hosts_during_a_migration_lose_nothing(c):
    chance = random.Random(seeds.current())
    archive = chance.choice(ARCHIVES)
    extract(c, archive)
    disks = []
    for k in HOSTS:
        os.rename(c.state(k), c.state(k) + ".old")
        disks.append(Disk(c, k, 1 << 30))
        disks[-1].power_on()
        run("cp", "-a", c.state(k) + ".old/.", c.state(k))
        run("sync", "-f", c.state(k))
        shutil.rmtree(c.state(k) + ".old")
    for event in "event=checking_for_copy", "event=leader", "event=session_open", "event=level level=%d" % LEVEL:
        before = {k: len(c.log(k)) for k in HOSTS}
        daemons = [launch(c, k) for k in HOSTS]
        wait_until(lambda: any(event in c.log(k)[before[k]:] for k in HOSTS) or
                   all(c.status(k) and level(c, k) == LEVEL for k in HOSTS), 60, event)
        cut_power(*disks)
        for daemon, disk in zip(daemons, disks):
            daemon.wait()
            disk.power_on()
    c.dev("up", 3)
    check_whole(c, archive)


@test()
def a_new_cluster_begins_at_the_level_of_its_program(c):
    root = os.stat(c.mnt(1))
    check(abs(root.st_mtime - time.time()) < 600 and root.st_mtime_ns == root.st_ctime_ns, "the root has no time")
    check(run(PAXFS, "config", "get", "stale-access", "--state", c.state(1)).output.split()[-1] == "root",
          "all users can enter the stale view")
    for k in HOSTS:
        check(level(c, k) == LEVEL and not re.search("event=level(_raised)? ", c.log(k)), "n%d has risen" % k)
    # A founder that loses its store starts from the same state, although it has been upgraded since.
    c.stop(3)
    for name in os.listdir(c.state(3)):
        if name.startswith("store.") or name == "checkpoint":
            run("rm", "-r", c.state(3, name))
    next_programs(c).start(3)
    check(os.stat(c.mnt(3)).st_mtime_ns == root.st_mtime_ns, "n3 has another root directory")


def init(c, k, count, paxfs=PAXFS, **environment):
    members = ",".join("n%d=127.0.0.%d:%d" % (n, n, c.port) for n in range(1, count + 1))
    os.makedirs(c.mnt(k))
    run(paxfs, "init", "--state", c.state(k), "--name", "n%d" % k, "--cluster", members, "--insecure-plain-text",
        env=dict(os.environ, **environment))


@test(up=False, verify=False)
def founders_of_different_versions_form_no_cluster(c):
    for k, environment in (1, {}), (2, {"PAXFS_UNFINISHED": "1"}):
        init(c, k, 2, **environment)
        launch_and_await(c, k, **environment)
    for k in 1, 2:
        wait_until(lambda k=k: "different versions of paxfs on this host and on n%d" % (3 - k) in
                   reasons(c, k)["not_formed"]["text"], 20, "n%d names the other version" % k)


@test(up=False, verify=False)
def a_founder_of_the_last_release_begins_like_the_others_although_it_is_upgraded_first(c):
    previous = released_programs(c)
    for k in HOSTS:
        init(c, k, 3, previous.paxfs)
        launch(c, k, os.path.dirname(PAXFS if k == 3 else previous.paxfs))
    wait_until(lambda: all("event=level level=16 before=1\n" in c.log(k) for k in HOSTS), 60, "all hosts have risen")
    run(harness.MOUNT, c.state(3), c.mnt(3))
    check(os.stat(c.mnt(3)).st_mtime > 0, "the root has no time")
    wait_until(lambda: run(PAXFS, "verify", "--state", c.state(3), expect=None).code == 0, 30, "the replicas are equal")
    check_no_quarantine(c)


@test(up=False)
def a_member_that_the_last_release_admitted_but_never_ran_is_named_and_can_be_removed(c):
    previous = released_programs(c)
    extract(c, LEVEL_15)
    for k in 1, 3: # without n2, that release does not raise the level
        launch_and_await(c, k, folder=os.path.dirname(previous.paxfs))
    c.leader()
    token = json.loads(previous.command(1, "member", "add", "n4", "--json"))["token"]
    run(previous.paxfs, "join", token, "--listen", "127.0.0.4:7600", "--state", os.path.join(c.dir, "joined"))
    for k in 1, 3:
        previous.command(k, "stop")
    for k in HOSTS:
        launch_and_await(c, k)
    for k in HOSTS:
        found = wait_until(lambda k=k: "never run: n4" in reasons(c, k)["migrating"]["text"] and
                           reasons(c, k)["migrating"], 30, "n%d names the member" % k)
        check("member remove n4" in found["what_to_do"], found)
    c.member(2, "remove", "n4")
    c.dev("up", 3)
    check_whole(c, LEVEL_15)
