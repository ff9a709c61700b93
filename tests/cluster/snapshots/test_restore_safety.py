"""A restore in place that is killed or lacks room leaves each file whole, and --dry-run predicts its outcome.
PAXFS_SEED repeats the random test, and PAXFS_FAULTS sets its rounds."""
import collections, contextlib, itertools, json, os, random, shutil, stat

import harness, seeds
from full_disks import small
from harness import PAXFS, check, note, run, test, wait_until
from random_trees import CHUNK, Changer, check_tree, describe_exactly
from restores import check_refused, check_restored, check_says, command, fill, restore, set_quota, start
from snapshots import paused, snapshot, snapshot_names
from trees import MIB, all_paths, read, write

CALLS = "unlinkat", "renameat,renameat2", "copy_file_range", "ftruncate,fallocate", "mkdirat,linkat", "utimensat"
GID_RESTORE = 4294967200


def contents(top):
    found = {}
    for path in all_paths(top):
        st = os.lstat(path)
        data = read(path) if stat.S_ISREG(st.st_mode) else os.readlink(path) if stat.S_ISLNK(st.st_mode) else st.st_rdev
        found[os.path.relpath(path, top)] = stat.S_IFMT(st.st_mode), data
    return found


def inodes(top):
    return {os.path.relpath(path, top): os.lstat(path).st_ino for path in all_paths(top) if os.path.isfile(path)}


class Rule:
    """Made at the time of the snapshot. Call changed() before the restore."""

    def __init__(self, top):
        self.top, self.old, self.old_inodes = top, contents(top), inodes(top)
        self.new, self.new_inodes = {}, {}

    def changed(self):
        self.new, self.new_inodes = contents(self.top), inodes(self.top)

    def check(self):
        now = contents(self.top)
        for path in self.old.keys() & self.new.keys():
            check(path in now, "%a is missing" % path)
            check(now[path] in (self.old[path], self.new[path]), "%a is in neither version" % path)
        names = {inode: path for path, inode in self.new_inodes.items()}
        for path, inode in self.old_inodes.items():
            if inode in names and path not in self.new:
                check({self.old[path], self.new[names[inode]]} & set(now.values()), "the renamed %a is lost" % path)


def kill_at(arguments, calls, number):
    """Returns the exit status, which is negative if the command got that far, and the output."""
    with paused(arguments, calls, number) as process:
        process.kill()
    return process.returncode, process.output


@test(shared=True)
def a_restore_replaces_open_files_in_an_exceeded_quota(c):
    top, expected = start(c, "over", {name: MIB for name in "abc"})
    run("sh", "-c", "rm a b c && head -c 1M /dev/urandom | tee a b >d", cwd=top)
    set_quota(top, "--bytes", "2M", "--inodes", "4")
    with open(top + "/a"), open(c.mnt(2, "over/b")), open(c.mnt(3, "over/d")):
        restore("over", top, "--dry-run")
        check(kill_at(command("over", top), "copy_file_range", 2)[0] < 0, "it was not interrupted")
        restore("over", top)
    check_restored(expected, "over", top)
    check_says(run("touch", top + "/more", expect=1).output, "quota exceeded")


@test(shared=True)
def the_group_of_restores_exceeds_no_quota_without_cap_sys_admin(c):
    top, _ = start(c, "group", {"f": 0})
    set_quota(top, "--inodes", "2")
    in_group = "setpriv", "--clear-groups", "--regid=%d" % GID_RESTORE
    for unprivileged in ["--bounding-set=-sys_admin", "--inh-caps=-all"], ["unshare", "--map-root-user"]:
        check_says(run(*in_group, *unprivileged, "touch", top + "/g", expect=1).output, "quota exceeded")
    with paused(["unshare", "--user", *in_group, "touch", top + "/g"], "unshare", 1) as process:
        for name in "uid_map", "gid_map": # the same maps as the daemon's
            with open("/proc/%d/%s" % (process.pid, name), "wb") as f:
                f.write(read("/proc/self/" + name))
    check_says(process.output, "quota exceeded")
    run(*in_group, "touch", top + "/g")


@test(nodes=1)
def a_volume_restore_that_may_not_exceed_the_size_keeps_the_file(c):
    def volume(*arguments):
        return PAXFS, "volume", *arguments, "--state", c.state(1)

    path, old, new = c.mnt(1, "volumes/v/data/f"), os.urandom(MIB), os.urandom(2 * MIB)
    run(*volume("create", "v", "--size", "2M"))
    write(path, old)
    run(*volume("snapshot", "v@s"))
    write(path, new)
    arguments = volume("restore", "v@s", "--no-undo")
    unprivileged = "setpriv", "--bounding-set=-sys_admin", "--inh-caps=-all", *arguments
    for number in itertools.count(1):
        status, output = kill_at(unprivileged, "unlinkat", number)
        check(os.path.exists(path) and read(path) in (old, new), "the file is in neither version")
        if status >= 0:
            break
    check_says(output, "a larger size")
    run(*arguments)
    check(read(path) == old, "the file was not restored")


@test(shared=True)
def a_restore_that_exceeds_any_quota_changes_nothing(c):
    top, expected = start(c, "nested", {"path/outer/inner/f": MIB, "path/outer/inner/g": 0})
    run("sh", "-c", "rm f g && echo new >f", cwd=top + "/path/outer/inner")
    for name, limit in [("/path/outer/inner", "--inodes=2"), ("/path/outer", "--bytes=1020K"), ("", "--bytes=1020K")]:
        set_quota(top + name, limit)
        check_refused(c, top, command("nested", top + "/path"), top + name, "quota exceeded by")
        set_quota(top + name, "--bytes=1M", "--inodes=none")
    restore("nested", top + "/path")
    check_restored(expected, "nested", top)


@test(shared=True)
def a_restore_warns_of_a_quota_that_does_not_move_back(c):
    top, _ = start(c, "swap", {"a/f": 5, "b/g": 5})
    set_quota(top + "/a", "--bytes=1M")
    os.rename(top + "/a", top + "/x")
    check("warning" not in run(*command("swap", top, "--dry-run")).output, "a plain rename keeps the quota")
    os.rename(top + "/b", top + "/a")
    for options in ["--dry-run"], []:
        check_says(run(*command("swap", top, *options)).output, "%s/x does not move back to %s/a" % (top, top))


@test(shared=True)
def a_dry_run_reports_the_changes_that_a_restore_has_to_omit(c):
    top, _ = start(c, "omit", {"a/f": 5, "b/g": 5, "owned/f": 5})
    os.link(top + "/a/f", top + "/b/f")
    snapshot(c, 1, "create", "omit-linked")
    run("rm", "b/f", "owned/f", cwd=top)
    for name in "/b", "/owned":
        set_quota(top + name)
    run(PAXFS, "quota", "take", c.mnt(2, "omit/owned"))
    for options in ["--dry-run"], []:
        check_says(run(*command("omit-linked", top, *options), expect=1).output, "a separate copy", "is exclusive")
    check(read(top + "/b/f") == read(top + "/a/f"), "the link has not become a copy")
    restore("omit", c.mnt(2, "omit"))


def check_plain_restore_is_refused(c, name, top):
    """Only --in-place may overwrite a file that a program is writing."""
    with open(top + "/app/orders", "r+b", 0) as orders:
        before, names = contents(top), snapshot_names(c, 1)
        check_says(run(*command(name, top + "/app")[:-1], expect=1).output, "nothing was restored", "--in-place")
        check(contents(top) == before and snapshot_names(c, 1) == names, "the refused restore has changed something")
        check(orders.read() == b"paid", "the open file was overwritten")


@test(shared=True)
def a_plain_restore_refuses_if_a_quota_has_no_room_for_its_copy(c):
    top, expected = start(c, "tight", {"app/assets": 2 * MIB, "app/orders": 0})
    write(top + "/app/orders", b"paid")
    for limits in ("--bytes", "3M"), ("--bytes", "1G", "--inodes", "5"):
        set_quota(top, *limits)
        check_plain_restore_is_refused(c, "tight", top)
        check_says(run(*command("tight", top + "/app")[:-1], "--to", top + "/new", expect=1).output, "Make room for")
    restore("tight", top)
    check_restored(expected, "tight", top)


@test(nodes=1, up=False)
def a_plain_restore_on_a_full_cluster_names_the_restore_in_place(c):
    top, _ = start(small(c), "brim", {"app/orders": 0, **{"app/%d" % i: 0 for i in range(100)}})
    write(top + "/app/orders", b"paid")
    fill(c.mnt(1, "junk"))
    check_plain_restore_is_refused(c, "brim", top)


@test(nodes=1, up=False)
def a_restore_on_a_full_cluster_deletes_no_file_that_it_cannot_replace(c):
    top, expected = start(small(c), "full", {str(i): 3000 for i in range(60)})
    rule = Rule(top)
    for i in range(60):
        write(top + "/new", b"second")
        os.rename(top + "/new", "%s/%d" % (top, i))
    write(top + "/added", b"")
    snapshot(c, 1, "create", "later")
    rule.changed()
    with paused(command("full", top, "--no-undo"), "unlinkat", 1) as process:
        fill(c.mnt(1, "logs"))
    check_says(process.output, "No space left", "run the command again")
    rule.check()
    check(len(os.listdir(top)) == 60, "temporary files are left")
    check_refused(c, top, command("full", top, "--no-undo"), "no space left")

    shutil.rmtree(c.mnt(1, "logs"))
    fill(top + "/junk")
    check_says(run(*command("full", top, "--dry-run"), expect=1).output, "no space left", "--no-undo")
    restore("full", top, "--no-undo")
    check_restored(expected, "full", top)


@test(nodes=1, limit=400)
def a_restore_can_be_killed_after_any_call(c):
    scripts = [("", "echo x 1<>large && echo x >>large && echo x >>a && echo x >b"),
               ("", "mv b c && mv a b && echo new >a"),
               ("", "mv a x && mv b a && mv x b && mv large moved && echo x 1<>moved"),
               ("", "mv d old && cp -r old d && echo x >old/f && mv old/g d/g"),
               ("", "mv d x && mv e d && mv x e"),
               ("/a", "mv a x && mkdir a && mv x a/old"), ("/d", "rm -r d && echo x >d")]
    kills = 0
    for i, (below, script) in enumerate(scripts):
        for j, calls in enumerate(CALLS[:4]):
            for number in itertools.count(1):
                name = "k%d-%d-%d" % (i, j, number)
                top, _ = start(c, name, {"large": 3 * CHUNK, "a": 9, "b": 9, "d/f": 9, "d/g": 9, "e/f": 9})
                rule, arguments = Rule(top), command(name, top + below, "--no-undo")
                run("sh", "-c", script, cwd=top)
                rule.changed()
                status, output = kill_at(arguments, calls, number)
                check(status <= 0, output)
                rule.check()
                run(*arguments)
                check(contents(top) == rule.old, "%s: %s" % (name, all_paths(top)))
                if status == 0:
                    break
                kills += 1
    check(kills > 3 * len(scripts), "only %d kills" % kills)


def set_random_quotas(rng, top):
    below = [path for path in all_paths(top)[1:] if stat.S_ISDIR(os.lstat(path).st_mode)]
    for path in [path for path in (os.path.dirname(top), top) if rng.random() < 0.5] + rng.sample(
            below, min(len(below), rng.randrange(3))):
        set_quota(path)
        quota = json.loads(run(PAXFS, "quota", "list", path, "--json").output)["quotas"][0]
        set_quota(path, "--bytes=%d" % max(4096, quota["used_bytes"] + rng.choice([-1, 0, 4, 12, 40]) * CHUNK),
                  "--inodes=%d" % (quota["used_inodes"] + rng.choice([0, 3, 30, 60])))


def remove_quotas(top):
    for path in all_paths(top):
        if stat.S_ISDIR(os.lstat(path).st_mode):
            run(PAXFS, "quota", "remove", path, expect=None)


def leave_room(c, size):
    write(c.mnt(1, "spare"), b"x" * size)
    fill(c.mnt(1, "filler"))
    os.truncate(c.mnt(1, "spare"), 0)


def restore_with_kills(rng, arguments, rule, outcomes):
    """Returns the exit status of the first run that ends by itself."""
    for kills in itertools.count():
        predicted = run(*arguments, "--dry-run", expect=None)
        check(kills == 0 or "quota exceeded" not in predicted.output, "a quota prevents the repeat: %s" % predicted)
        before = describe_exactly(rule.top)
        status, output = kill_at(arguments, ",".join(rng.sample(CALLS, 2)), rng.randint(1, 2) + kills)
        rule.check()
        if status >= 0:
            break
        outcomes["killed"] += 1
    check(status == predicted.code, "%s\nbut the restore printed: %s" % (predicted, output))
    if "nothing was restored" in output:
        check_says(output, "quota exceeded" if "quota exceeded" in predicted.output else "no space left")
        check_tree(before, rule.top)
        outcomes["refused"] += 1
    else:
        check(status == 0 or "except for these hard links" in output, output)
        check(contents(rule.top) == rule.old, "the files differ after: %s" % output)
        outcomes["restored"] += 1
    return status


@test(up=False, limit=1200)
def random_restores_with_little_room_keep_every_file(c):
    seed = seeds.current()
    outcomes = collections.Counter()
    small(c)
    rounds = int(os.environ.get("PAXFS_FAULTS") or (60 if harness.LONG else 6))
    for i in seeds.rounds(rounds, outcomes, ["killed", "refused", "restored"]):
        rng, name = random.Random(seed + i), "r%d" % i
        tops = [c.mnt(k, name, "top") for k in (1, 2, 3)]
        top, changer = rng.choice(tops), Changer(rng, tops)
        os.makedirs(top)
        changer.change(80)
        snapshot(c, 1, "create", name)
        rule, expected = Rule(top), describe_exactly(top)
        changer.change(rng.choice([8, 20, 50]), in_every_way=i == 0)
        rule.changed()
        if rng.random() < 0.3:
            snapshot(c, 1, "create", "later")
        set_random_quotas(rng, top)
        with contextlib.ExitStack() as files:
            for path, (kind, _) in rule.new.items():
                if kind == stat.S_IFREG and rng.random() < 0.4:
                    files.enter_context(open(os.path.join(rng.choice(tops), path)))
            if rng.random() < 0.4:
                leave_room(c, rng.choice([0, rng.randrange(60000), rng.randrange(600000)]))
            status = restore_with_kills(rng, command(name, top, *rng.choice([[], ["--no-undo"]])), rule, outcomes)
        if status == 0:
            check_tree(expected, top)
        for old in snapshot_names(c, 1)[1:]:
            snapshot(c, 1, "delete", old)
        shutil.rmtree(c.mnt(1, "filler"), ignore_errors=True)
        wait_until(lambda: os.statvfs(c.mnt(1)).f_bavail * 2 > os.statvfs(c.mnt(1)).f_blocks, 60, "the space is freed")
        if status:
            remove_quotas(c.mnt(1, name))
            check(restore_with_kills(rng, command(name, top, "--no-undo"), rule, outcomes) == 0, "it fails with room")
        check_restored(expected, name, top)
        snapshot(c, 1, "delete", name)
        shutil.rmtree(c.mnt(1, name))
    note(str(dict(outcomes)))
