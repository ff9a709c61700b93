"""`paxfs backup init`, `run`, `list`, `prune` and `record`, and the age of the last good backup."""
import fcntl, itertools, json, os, shutil, time

import harness
from backup_directories import Directory, flip
from backups import Restored, check_says, tree_of
from clocks import HOUR, set_clock, start_with_clock
from files import MIB
from harness import PAXFS, REPOSITORY, check, run, test, wait_until
from reports import ask
from snapshots import snapshot, snapshot_names


@test()
def a_backup_directory_keeps_chains_and_every_host_shows_the_last_backup(c):
    check(c.status(2)["last_backup"] == {"slot": 0, "time_s": 0, "age_s": None}, "a new cluster has a backup")
    d = Directory(c, "--keep", "last=2", "--full-every", "3")
    for wanted in "1.0", "1.0 1.1", "1.0 1.1 1.2", "1.0 1.1 1.2 2.0", "2.0 2.1":
        d.back_up()
        d.check_has(wanted)
    d.check_current()
    d.check_clean()
    last = c.status(1)["last_backup"]
    c.kill(1)
    wait_until(lambda: c.status(2)["last_backup"]["slot"] == last["slot"] > 0, 10, "n2 knows the backup")
    check_says(run(PAXFS, "status", "--state", c.state(2), expect=None), "the last good one is from", " ago")
    metrics = ask(c, 2, "/metrics")[1]
    check("\npaxfs_backup_timestamp_seconds %d\n" % last["time_s"] in metrics and "\npaxfs_backup_age_seconds " in metrics,
          "the metrics lack the backup")
    d.command("run", expect=1)
    c.start(1)
    d.back_up("--state", c.state(2))
    d.check_has("2.0 2.1 2.2")
    d.check_current()


@test(nodes=1)
def a_backup_directory_replaces_a_damaged_chain_and_keeps_the_good_one(c):
    d = Directory(c, "--keep", "last=2")
    d.back_up()
    d.back_up("--full")
    flip(d.files()[1], 3000)
    check_says(d.back_up(expect=2), d.files()[1] + " is damaged")
    d.check_has("1.0 2.0 3.0")
    d.check_current()
    d.back_up()
    d.check_has("3.0 3.1")
    d.check_clean()

    os.unlink(d.files()[0])
    check_says(d.command("prune", expect=1), "nothing was deleted")
    check_says(d.back_up(expect=2), "starting a new chain")
    d.check_has("3.1 4.0")
    snapshot(c, 1, "delete", *snapshot_names(c, 1))
    check_says(d.back_up(), "no longer exists")
    d.check_has("4.0 5.0")
    os.truncate(d.files()[1], 3000)
    d.back_up("--full", expect=2)
    d.check_has("4.0 5.0 6.0")
    flip(d.files()[2], 20)
    check_says(d.back_up(expect=2), d.files("000006")[0] + " is damaged")
    d.check_current()


@test(nodes=1)
def a_backup_directory_leaves_foreign_files_and_snapshots_alone(c):
    d, other = Directory(c, "--keep", "last=1", "--full-every", "1"), Directory(c, name="other")
    other.back_up()
    snapshot(c, 1, "create", "backup-1")
    snapshots = snapshot_names(c, 1)
    shutil.copy(other.files()[0], d.path)
    d.back_up(expect=2)
    own = d.files("000002")[0]
    for name in "saved.pax", own + ".copy", "000001-000-20200101T000000Z-full.pax":
        shutil.copy(own, os.path.join(d.path, name))
    os.mkfifo(os.path.join(d.path, "000001-001-20200101T000000Z-incr.pax"))
    before = tree_of(d.path)
    del before["paxfs-backups.list"]
    d.back_up()
    after = tree_of(d.path)
    check([name for name in before if after.get(name) != before[name]] == [os.path.basename(own)], after)
    check(snapshot_names(c, 1)[:-1] == snapshots, "a foreign snapshot was deleted")

    restored = Restored(c, other.files()[0]).mount()
    try:
        for verb in "run", "init":
            check_says(d.command(verb, "--state", restored.state, expect=1), "has the backups of cluster")
    finally:
        restored.stop()
    with open(os.path.join(d.path, "paxfs-backups.lock")) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for verb in "run", "prune", "init":
            check_says(d.command(verb, expect=1), "another command is using")
    for option in "--keep=daily=0", "--full-every=0", "--overdue-after=soon":
        check_says(d.command("init", option, expect=1), "is invalid")
    check(tree_of(d.path) == after, "a refused command changed the directory")
    check_says(run(PAXFS, "backup", "init", c.mnt(1, "inside"), "--state", c.state(1), expect=1), "another disk")
    check_says(run(PAXFS, "backup", "record", "never", "--state", c.state(1), expect=1), "does not exist")


@test(nodes=1)
def a_backup_directory_loses_nothing_on_a_full_or_unmounted_disk(c):
    disk = os.path.join(c.dir, "disk")
    run("mount", "-t", "tmpfs", "-o", "size=200M,X-mount.mkdir", "none", disk)
    environment = dict(os.environ, TMPDIR="")
    d = Directory(c, "--keep", "last=2", "--full-every", "1", name="disk")
    for _ in range(2):
        d.back_up(size=2 * MIB, env=environment)
    before, slot = tree_of(disk), c.status(1)["last_backup"]["slot"]
    for size, cause in ("5M", "cannot write"), ("7M", "cannot verify"):
        run("mount", "-o", "remount,size=" + size, disk)
        check_says(d.back_up(size=2 * MIB, env=environment, expect=1), cause, "No space left")
        check(tree_of(disk) == before and c.status(1)["last_backup"]["slot"] == slot, "a failed run had an effect")
        d.check_clean()
    d.command("init", "--keep", "last=1")
    check_says(d.command("prune", "--dry-run"), "delete " + d.files()[0], "keep   " + d.files()[1])
    d.command("prune")
    d.check_has("2.0")
    d.back_up(size=2 * MIB, env=dict(os.environ, TMPDIR=c.dir))
    d.check_has("3.0")
    run("umount", disk)
    check_says(d.back_up(expect=1), "is mounted")
    check(not os.listdir(disk), "the run wrote to the mount point")


@test(nodes=1, limit=300)
def a_backup_directory_survives_a_kill_at_each_step(c):
    """Each killed run would replace a chain of two files. Only --long also kills at each sync and request."""
    d = Directory(c, "--keep", "last=1", "--full-every", "500")
    environment = dict(os.environ, TMPDIR="", ASAN_OPTIONS="detect_leaks=0") # the leak check fails under ptrace
    d.back_up()
    d.back_up()
    for calls in ["renameat,renameat2", "?unlink,unlinkat"] + (["fsync", "connect"] if harness.LONG else []):
        for number in itertools.count(1):
            result = run("strace", "-o", os.devnull, "-e", "inject=%s:signal=KILL:when=%d" % (calls, number),
                         PAXFS, "backup", "run", d.path, "--full", env=environment, expect=None)
            check(result.code == -9 or (result.code == 0 and number > 1), result)
            run("flock", os.path.join(d.path, "paxfs-backups.lock"), "true") # its child has exited too
            d.check_current()
            check("cannot be restored" not in d.command("prune", "--dry-run").output, "a backup has lost its base")
            d.back_up()
            check(d.files()[-1].endswith("incr.pax"), "the base snapshot was lost")
            d.check_clean()
            if result.code == 0:
                break


@test(nodes=1)
def a_backup_directory_keeps_its_history_when_the_clock_jumps(c):
    c.stop(1)
    start_with_clock(c, 1)
    d = Directory(c, "--keep", "daily=2", "--full-every", "1")
    d.back_up()
    set_clock(c, 1, 10000 * HOUR)
    check(c.status(1)["last_backup"]["age_s"] > 9999 * HOUR, "the backup has not aged")
    wait_until(lambda: os.utime(c.mnt(1)) or os.stat(c.mnt(1)).st_mtime > time.time() + HOUR, 20, "the cluster's time")
    d.back_up()
    d.check_has("1.0 2.0")
    set_clock(c, 1, 0)
    check_says(run(PAXFS, "status", "--state", c.state(1), expect=None), "in the future")
    d.back_up()
    d.check_current()


@test(nodes=1, up=False, verify=False)
def the_backup_alerts_fire_for_an_old_or_missing_backup(c):
    run("promtool", "test", "rules", os.path.join(REPOSITORY, "packaging", "prometheus", "paxfs.rules.test.yml"))


@test(nodes=1)
def a_killed_prune_with_new_rules_leaves_no_missing_backup(c):
    d = Directory(c, "--keep", "last=3", "--full-every", "1")
    for _ in range(3):
        d.back_up()
    run("strace", "-o", os.devnull, "-P", os.path.basename(d.files()[0]), "-e", "inject=?unlink,unlinkat:signal=KILL",
        PAXFS, "backup", "prune", d.path, "--keep", "last=1", expect=-9)
    d.check_has("1.0 3.0")
    d.command("list")


@test(nodes=1)
def verify_lists_only_the_backups_and_foreign_files_of_a_directory(c):
    d = Directory(c)
    d.back_up()
    backup, = d.files()
    for path in backup + ".damaged", backup + ".lost", d.path + "/notes":
        open(path, "w").close()
    found = {f["path"]: f["result"] for f in json.loads(d.command("verify", "--json").output)["files"]}
    check(found == {backup: "ok", d.path + "/notes": "skipped"}, found)


@test(nodes=1)
def only_a_crash_of_the_service_is_recorded(c):
    d = Directory(c)

    def is_recorded(result, code, status):
        """The arguments are systemd's variables for ExecStopPost=."""
        d.command("run", "--record-crash", env=dict(os.environ, SERVICE_RESULT=result, EXIT_CODE=code, EXIT_STATUS=status))
        return any(r["code"] == "backup_failed" for r in c.status(1)["reasons"])

    for ending in (("success", "exited", "0"), ("exit-code", "exited", "1"),
                   ("signal", "killed", "TERM"),  # systemctl stop, or a shutdown
                   ("signal", "exited", "0"),     # the same during ExecStartPost=
                   ("exit-code", "exited", "7"), ("exit-code", "exited", "255")): # a second ExecStart=
        check(not is_recorded(*ending), "%s counts as a failed backup" % (ending,))
    for ending in ("timeout", "killed", "TERM"), ("core-dump", "dumped", "SYS"), ("exit-code", "exited", "127"):
        check(is_recorded(*ending), "%s does not count as a failed backup" % (ending,))
        d.back_up()
        check(not is_recorded("success", "exited", "0"), "the report outlasts a good run")
