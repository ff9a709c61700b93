"""`paxfs volume restore` completes or changes nothing, and so does a restore that cannot exceed quotas.
PAXFS_SEED repeats the random test, and PAXFS_FAULTS sets its rounds."""
import collections, json, os, random, re, signal, stat

import harness, seeds
from files import MIB
from full_disks import small
from harness import PAXFS, check, note, run, test
from job_reports import await_problems, status_text
from random_trees import Changer, check_tree, describe_exactly
from restores import check_refused, check_restored, check_says, command, fill, locked, set_quota, start
from snapshots import paused, snapshot
from trees import all_paths, write
from volume_restores import attempt, restore, start_volume, write_files
from volumes import create_with_file, data, equal, purged_by, removed, volume

# As in an unprivileged LXC container, the group of restores is not mapped.
IN_CONTAINER = "unshare", "--map-root-user"
UNPRIVILEGED = "setpriv", "--bounding-set=-sys_admin", "--inh-caps=-all"
WITHOUT_GROUP = "setpriv", "--bounding-set=-setgid", "--inh-caps=-all"
KIB, BLOCK = 1024, 4096


def empty(top):
    run("find", top, "-mindepth", "1", "-delete")


def missing_in(output):
    """The amount that a refusal names. Bytes are rounded down to blocks."""
    found = re.search(r"(?:exceeded by|needs up to) ([\d.]+) (\w+)", output)
    check(found, output)
    if found[2] == "inodes":
        return {"bytes": 0, "inodes": int(found[1])}
    size = int((float(found[1]) - 0.05) * {"B": 1, "KiB": KIB, "MiB": MIB}[found[2]])
    return {"bytes": max(size - size % BLOCK, BLOCK), "inodes": 0}


@test(nodes=1, up=False)
def a_volume_restore_on_a_nearly_full_cluster_completes_or_changes_nothing(c):
    top, expected = start_volume(small(c), "web", 400, 4000)
    empty(top)
    write(top + "/current", b"new")
    write(c.mnt(1, "spare"), os.urandom(2 * MIB))
    fill(c.mnt(1, "logs"))
    spare, forecasts = 2 * MIB, 0
    while output := attempt(c, top, restore(c, "web@good")):
        is_forecast = "nothing was restored" in output # otherwise not even the preparations have room
        forecasts += is_forecast
        spare -= missing_in(output)["bytes"] if is_forecast else 128 * KIB
        check(spare > 0, "the restore never fits: " + output)
        os.truncate(c.mnt(1, "spare"), spare)
    check(forecasts, "no restore was too large")
    check_tree(expected, top)


@test(nodes=1)
def a_volume_restore_purges_removed_volumes_only_if_it_then_fits(c):
    top, expected = start_volume(c, "web", 24, 256 * KIB)
    empty(top)
    for name, size in ("first", MIB), ("second", 2 * MIB), ("third", MIB):
        create_with_file(c, name, size)
        volume(c, 1, "remove", name)
    write(c.mnt(1, "volumes", "other"), os.urandom(5 * MIB))
    set_quota(c.mnt(1, "volumes"), "--bytes=17000K")
    check_says(attempt(c, top, restore(c, "web@good")) or "", "quota exceeded")
    equal(removed(c), ["first", "second", "third"])
    set_quota(c.mnt(1, "volumes"), "--bytes=19000K") # 3.5 MiB are free, so the volumes do not count as full
    equal([name for name, _ in purged_by(c, "restore", "web@good")], ["first", "second"])
    check_tree(expected, top)


@test(nodes=1)
def a_volume_restore_that_has_another_obstacle_purges_nothing(c):
    top = volume(c, 1, "create", "web")["path"]
    os.mkdir(top + "/sub")
    write(top + "/a", os.urandom(4 * MIB))
    write(top + "/sub/b", b"linked")
    os.link(top + "/sub/b", top + "/b")
    volume(c, 1, "snapshot", "web@good")
    expected = describe_exactly(top)
    for name in "a", "sub/b":
        os.unlink(os.path.join(top, name))
    create_with_file(c, "old", 4 * MIB)
    volume(c, 1, "remove", "old")
    set_quota(c.mnt(1, "volumes"), "--bytes=11M")

    def check_kept(cause):
        output = attempt(c, top, restore(c, "web@good")) or ""
        equal(removed(c), ["old"])
        check(cause in output and "separate copy" not in output, output)
    set_quota(top + "/sub", "--bytes=1M")
    check_kept("in another quota")
    run(PAXFS, "quota", "remove", top + "/sub")
    with locked(top + "/b", "ofd"):
        check_kept("--ignore-locks")
    equal([name for name, _ in purged_by(c, "restore", "web@good")], ["old"])
    check_tree(expected, top)


@test(nodes=1, up=False)
def a_volume_restore_purges_only_when_the_space_really_runs_out(c):
    top, _ = start_volume(small(c), "web", 40, 4000)
    for name in range(40):
        os.setxattr("%s/%d" % (top, name), "user.note", bytes(50000))
    volume(c, 1, "snapshot", "web@noted")
    expected, arguments = describe_exactly(top), ("web@noted", "--no-undo")
    write(c.mnt(1, "spare"), os.urandom(16 * MIB))
    create_with_file(c, "old", 8 * MIB)

    def purged_when_short():
        fill(c.mnt(1, "logs"), (4 * MIB, 100000, 4000))
        while "needs up to" not in (output := attempt(c, top, restore(c, *arguments)) or ""):
            check(output, "the restore is not too large")
            os.truncate(c.mnt(1, "spare"), os.path.getsize(c.mnt(1, "spare")) - 256 * KIB) # for the preparations
        os.truncate(c.mnt(1, "spare"), os.path.getsize(c.mnt(1, "spare")) - 320 * KIB) # for the removal
        volume(c, 1, "remove", "old")
        purged = purged_by(c, "restore", *arguments)
        check_tree(expected, top)
        return purged
    run("find", top, "-type", "f", "-exec", "chmod", "700", "{}", "+") # the estimate counts the unchanged attributes
    equal(purged_when_short(), [])
    volume(c, 1, "undelete", "old")
    empty(top)
    equal(purged_when_short(), [("old", "space")])


@test(nodes=1)
def the_repeat_of_a_volume_restore_ignores_outer_quotas_and_a_refusal_says_that_it_is_incomplete(c):
    top, expected = start_volume(c, "db", 4, 2 * MIB)
    volume(c, 1, "snapshot", "db@other")
    empty(top)
    with paused(restore(c, "db@good"), "copy_file_range", 1) as process:
        os.killpg(process.pid, signal.SIGKILL)
    await_problems(c, "restore_incomplete")
    set_quota(c.mnt(1, "volumes"), "--bytes=21M")
    check_says(run(*restore(c, "db@other"), expect=1).output, "quota exceeded", "still not completely restored")
    run(*restore(c, "db@good"))
    check_tree(expected, top)


@test(nodes=1)
def a_volume_restore_that_cannot_begin_withdraws_only_its_own_report(c):
    def count_reports_after_refusal():
        failing = ("strace", "-fo", os.devnull, "-Prestoring", "-einject=/^renameat:error=EIO",
                   "-EASAN_OPTIONS=detect_leaks=0")
        check_says(run(*failing, *restore(c, "db@good"), expect=1).output, "begin the restore")
        return len(c.status(1)["jobs"]["restores"])

    top, _ = start_volume(c, "db", 0, 0)
    os.mkdir(top + "/sub")
    write_files(top + "/sub", range(2), 100)
    equal(count_reports_after_refusal(), 0)
    snapshot(c, 1, "create", "all")
    empty(top + "/sub")
    with paused(command("all", top + "/sub"), "copy_file_range", 1) as process:
        os.killpg(process.pid, signal.SIGKILL)
    await_problems(c, "restore_incomplete")
    check(count_reports_after_refusal() > 0, "the report of the other restore has ended")


@test(nodes=1)
def a_quota_above_the_volumes_does_not_limit_the_files_that_a_restore_replaces(c):
    top, expected = start_volume(c, "web", 1, 5 * MIB)
    write(top + "/0", b"short")
    set_quota(c.mnt(1, "volumes"), "--bytes=6M")
    run(*restore(c, "web@good"))
    check_tree(expected, top)


@test()
def every_host_reports_a_killed_volume_restore(c):
    top, expected = start_volume(c, "db", 20, 100, "--exclusive", "--size=1M")
    empty(top)
    with paused(restore(c, "db@good"), "copy_file_range", 1) as process:
        check_says(status_text(c, 2), "restore running on n1")
        os.killpg(process.pid, signal.SIGKILL)
    await_problems(c, "restore_incomplete")
    undo, = [s["snapshot"] for s in volume(c, 1, "list", "--snapshots")["snapshots"] if s["snapshot"] != "good"]
    check_says(status_text(c, 2), "restore interrupted on n1: %s from snapshot db@good" % data(c, 2, "db").rstrip("/"),
               "the previous state is in snapshot db@" + undo, "on n1, run paxfs volume restore NAME@SNAPSHOT")
    run(*restore(c, "db@good"))
    check_tree(expected, top)
    await_problems(c)


@test(nodes=1)
def a_restore_in_a_container_needs_room_for_both_versions_of_one_file(c):
    names = ["large", *map(str, range(40))]
    top, expected = start(c, "q", {name: 5 * MIB if name == "large" else 64 * KIB for name in names})
    for name in names: # other inodes, so that all are replaced
        write(top + "/new", os.urandom(os.path.getsize(os.path.join(top, name))))
        os.rename(top + "/new", os.path.join(top, name))
    set_quota(top, "--bytes=%d" % (10 * MIB + 40 * 64 * KIB - BLOCK))
    for wrapper in IN_CONTAINER, UNPRIVILEGED:
        check_refused(c, top, [*wrapper, *command("q", top)], "quota exceeded by 4.0 KiB while both versions")
    set_quota(top, "--bytes=%d" % (10 * MIB + 40 * 64 * KIB), "--inodes=43")
    for options in ["--dry-run"], []:
        run(*IN_CONTAINER, *command("q", top, *options))
    check_restored(expected, "q", top)

    top, expected = start_volume(c, "v", 2, 5 * MIB, "--size=12M")
    write_files(top, range(2), 5 * MIB)
    write(top + "/current", b"")
    check_says(attempt(c, top, [*IN_CONTAINER, *restore(c, "v@good")]) or "", "a larger size")
    volume(c, 1, "resize", "v", "15M")
    run(*IN_CONTAINER, *restore(c, "v@good"))
    check_tree(expected, top)


@test(shared=True)
def a_restore_in_a_container_refuses_files_that_it_may_not_create(c):
    top, _ = start(c, "rights", {"first": 5, "marked": 5})
    os.setxattr(top + "/marked", "trusted.mark", b"1")
    os.mknod(top + "/null", stat.S_IFCHR | 0o600, os.makedev(1, 3))
    snapshot(c, 1, "create", "special")
    empty(top)
    write(top + "/current", b"new")
    check_refused(c, top, [*IN_CONTAINER, *command("special", top)], "/marked: Operation not", "/null: Operation not")
    run(*IN_CONTAINER, *command("rights", top))


def run_with_ids(count, arguments):
    """Runs a command as root of a user namespace that maps the first @count IDs."""
    with paused(["unshare", "--user", *arguments], "unshare", 1) as process:
        for name in "uid_map", "gid_map":
            with open("/proc/%d/%s" % (process.pid, name), "w") as f:
                f.write("0 0 %d" % count)
    return process


@test(shared=True)
def a_restore_in_a_container_refuses_owners_that_are_not_mapped(c):
    top, _ = start(c, "ids", {name: 5 for name in ("user", "group", "acl", "nobody", "same", "team/inherits")})
    for name, uid, gid in (("user", 70000, 0), ("group", 0, 70000), ("nobody", 65534, 65534), ("same", 70000, 70000),
                           ("team", 0, 70000), ("team/inherits", 0, 70000)):
        os.chown(os.path.join(top, name), uid, gid)
    os.chmod(top + "/team", 0o2755)
    run("setfacl", "-m", "u:70000:r", top + "/acl")
    snapshot(c, 1, "create", "owners")
    expected = describe_exactly(top)
    for name in "user", "group", "acl":
        os.unlink(os.path.join(top, name))
    write(top + "/current", b"new")
    before, causes = describe_exactly(top), ["/%s: Operation not" % name for name in ("user", "group", "acl")]
    check_refused(c, top, [*IN_CONTAINER, *command("owners", top)], *causes)
    check_says(run_with_ids(65536, command("owners", top)).output, *causes) # as in LXC
    check_tree(before, top)

    run(*command("owners", top))
    for name in "nobody", "team/inherits":
        os.unlink(os.path.join(top, name))
    process = run_with_ids(65536, command("owners", top))
    check(process.returncode == 0, process.output)
    check_tree(expected, top)


@test(nodes=1, limit=1200)
def random_restores_that_cannot_exceed_a_quota_fit_the_predicted_room(c):
    seed, outcomes = seeds.current(), collections.Counter()
    rounds = int(os.environ.get("PAXFS_FAULTS") or (40 if harness.LONG else 4))
    for i in seeds.rounds(rounds, outcomes, ["refused", "restored"]):
        rng, name = random.Random(seed + i), "r%d" % i
        top = volume(c, 1, "create", name)["path"]
        changer = Changer(rng, [top])
        changer.change(80)
        if i % 2:
            old = volume(c, 1, "snapshot", name + "@good")
            arguments = restore(c, name + "@good", "--no-undo")
        else:
            snapshot(c, 1, "create", name)
            old = json.loads(run(PAXFS, "quota", "list", top, "--json").output)["quotas"][0]
            arguments = command(name, top, "--no-undo")
        expected = describe_exactly(top)
        changer.change(rng.choice([8, 20, 50]), in_every_way=i == 0)
        for path in [path for path in all_paths(top) if stat.S_ISREG(os.lstat(path).st_mode) and rng.random() < 0.5]:
            os.unlink(path)
            write(path, os.urandom(rng.randrange(200 * KIB)))
            os.chown(path, 4321, -1) # so that the restore replaces it
        limits = {key: max(old["used_" + key], 1) for key in ("bytes", "inodes")}
        while True: # the limits rise in small steps, so the first accepted restore has almost no room to spare
            set_quota(top, "--bytes=%d" % limits["bytes"], "--inodes=%d" % limits["inodes"])
            if not (output := attempt(c, top, [*WITHOUT_GROUP, *arguments])):
                break
            limits = {key: limits[key] + amount for key, amount in missing_in(output).items()}
            outcomes["refused"] += 1
        check_tree(expected, top)
        outcomes["restored"] += 1
    note(str(dict(outcomes)))
