"""`paxfs snapshot restore --in-place`. PAXFS_SEED repeats the random test, and PAXFS_FAULTS sets its rounds."""
import collections, json, os, random, shutil, signal, subprocess

import harness, seeds
from full_disks import small
from harness import PAXFS, check, detach, run, test, wait_end
from random_trees import CHUNK, Changer, check_tree, describe_exactly
from restores import check_restored, check_says, command, restore, start
from snapshots import paused, snapshot, snapshot_names
from terminal import on_terminal
from trees import MIB, USER, build_tree, read, write


def counts(result):
    return [result[key] for key in ("removed", "added", "renamed", "modified", "copied_bytes")]


@test(shared=True)
def in_place_restores_every_kind_of_file_and_can_be_undone(c):
    build_tree(c.mnt(1, "kinds"))
    top, expected = start(c, "kinds", {})
    inode = os.stat(top).st_ino
    run("find", top, "-mindepth", "1", "-delete")
    run("setfacl", "-d", "-m", "u:99:rwx", top)
    write(top + "/sub", b"new")
    changed = describe_exactly(top)
    check_says(on_terminal(*command("kinds", c.mnt(2, "kinds"))), "restoring, 1 of", "saved the current state")
    undo = snapshot_names(c, 2)[-1]
    check_restored(expected, "kinds", top)
    check(restore("kinds", top)["undo_snapshot"] is None and snapshot_names(c, 1)[-1] == undo, "a needless snapshot")
    restore(undo, top, "--no-undo")
    check_restored(changed, undo, top)
    check(os.stat(top).st_ino == inode and snapshot_names(c, 1)[-1] == undo, "another inode or snapshot")


@test(shared=True)
def in_place_touches_only_what_differs(c):
    top, expected = start(c, "least", {"large": 4 * MIB, "dir/untouched": 1, "gone/untouched": 1, "untouched": 1})
    shutil.rmtree(top + "/gone")
    restore("least", top)  # its copies have new inode numbers
    os.rename(top + "/dir", top + "/moved")
    with open(top + "/large", "r+b", 0) as f:
        original = os.pread(f.fileno(), 9, MIB + 5)
        os.pwrite(f.fileno(), b"new bytes", MIB + 5)
        changed, names = describe_exactly(top), snapshot_names(c, 1)
        check_says(run(*command("least", top, "--dry-run")).output, "renamed  /least/moved/ -> /least/dir/\n",
                   "modified /least/large\n", "would restore")
        check_tree(changed, top)
        check(snapshot_names(c, 1) == names, "--dry-run has created a snapshot")
        trace = c.node(1) + "/trace"
        result = json.loads(run("strace", "-fo", trace, "-EASAN_OPTIONS=detect_leaks=0",
                                *command("least", top, "--json")).output)
        check(os.pread(f.fileno(), 9, MIB + 5) == original, "an open file keeps the bad version")
    check(counts(result) == [0, 0, 1, 2, CHUNK], str(result))
    check(b'"untouched"' not in read(trace) and b"getdents" not in read(trace), "it has looked at equal files")
    check_restored(expected, "least", top)


@test(shared=True)
def in_place_restores_holes_sizes_and_hard_links(c):
    os.mkdir(c.mnt(1, "holes"))
    for name in "filled", "cut", "emptied", "punched", "longer":
        with open(c.mnt(1, "holes", name), "wb", 0) as f:
            for offset, size in (CHUNK, 100), (4 * CHUNK, 2 * MIB + 5):
                os.pwrite(f.fileno(), os.urandom(size), offset)
            f.truncate(3 * MIB + 7)
    run("sh", "-c", "mkdir dir && echo 1 >a && ln a dir/b && echo 2 >x && cp -p x y", cwd=c.mnt(1, "holes"))
    top, expected = start(c, "holes", {})
    run("sh", "-c", "cat cut | cat 1<>filled && touch -r cut filled && truncate -s 32800 cut && : >emptied && "
        "fallocate -p -o 200000 -l 2M punched && echo more >>longer && rm a && cp -p dir/b a && ln -f x y", cwd=top)
    restore("holes", top)
    check_restored(expected, "holes", top)


@test(shared=True)
def in_place_restores_a_path_that_is_missing_replaced_or_moved_into_itself(c):
    top, _ = start(c, "paths", {"www/a/b/f": 5, "www/g": 5, "other": 5})
    for i, script in enumerate(["mv www x && mkdir www && mv x www/old", "mv www/a x && mv www x/b/up && mv x www",
                                "mv www/a/b x && mv www/a x/b && mv x www/a", "mv www/a outside", "rm -r www",
                                "mv www real && ln -s real www"]):
        expected, name = describe_exactly(top + "/www"), "paths%d" % i
        snapshot(c, 1, "create", name)
        run("sh", "-c", script + " && echo new >other", cwd=top)
        restore(name, top + "/www")
        check_restored(expected, name, top + "/www")
    check(read(restore("paths", top + "/other")["previous_path"]) == b"new\n", "a file beside the path has changed")
    check(len(read(top + "/other")) == 5 and os.path.exists(top + "/outside/b/f"), "a single file")
    for message, arguments in [("does not exist in snapshot", command("paths", top + "/real")),
                               ("'none' does not exist", command("none", top)),
                               ("exclude each other", command("paths", top, "--to", top + "/new")),
                               ("need --in-place", command("paths", top)[:-1] + ("--dry-run",))]:
        check_says(run(*arguments, expect=1).output, message)


@test(shared=True)
def in_place_changes_nothing_behind_links_or_mounts(c):
    top, expected = start(c, "links", {"dir/f": 5, "file": 5, "linked": 5, "owned": 0, "covered/f": 5})
    outside = c.mnt(1, "links-outside")
    os.mkdir(outside)
    run("sh", "-c", "echo new | tee dir/f file linked covered/f $0/f $0/g dir/g && ln linked $0 && rm owned && "
        "touch owned && chown %d owned && mkdir -p z/z/z" % USER, outside, cwd=top)
    untouched, foreign = describe_exactly(outside), os.stat(top + "/owned").st_ino
    run("mount", "--bind", outside, top + "/covered")
    try:
        check_says(run(*command("links", top + "/covered"), expect=1).output, "covered by another mount")
        with paused(command("links", top), "unlinkat", 1) as process:
            run("sh", "-c", "rm -r dir file && ln -s $0 dir && ln -s $0/f file && touch z/late", outside, cwd=top)
    finally:
        detach(top + "/covered")
    check_says(process.output, "changed it meanwhile", "a mount point is in the way", "run the command again")
    check(process.returncode == 1 and os.path.exists(top + "/z/late"), "a file that no snapshot has is gone")
    restore("links", top)
    check_restored(expected, "links", top)
    check_tree(untouched, outside)
    check(os.stat(top + "/owned").st_ino != foreign, "another user's file has become root's")


@test(shared=True)
def in_place_replaces_a_running_program(c):
    top, expected = start(c, "running", {"sleep": 5})
    shutil.copy(shutil.which("sleep"), top + "/sleep")
    process = subprocess.Popen([top + "/sleep", "600"])
    try:
        restore("running", top)
    finally:
        process.terminate()
    check(wait_end(process, 20) == -signal.SIGTERM, "the program has crashed")
    check_restored(expected, "running", top)


@test(shared=True)
def a_restore_succeeds_if_its_result_fits_the_quota(c):
    top, expected = start(c, "fits", {"p/a": MIB, "p/b": 0, "p/c": MIB, "p/d": 0, "p/e": MIB})
    run(PAXFS, "quota", "set", top, "--bytes", "3M", "--inodes", "7")
    for arguments in command("fits", top), command("fits", top + "/p"):
        run("sh", "-c", ": >a && rm c d e && touch c && head -c 1M /dev/urandom | tee b d >f", cwd=top + "/p")
        run(*arguments)
        check_restored(expected, "fits", top)
    run("sh", "-c", "rm b d && mkdir -p x/y", cwd=top + "/p")
    restore("fits", top + "/p")
    os.unlink(top + "/p/a")
    run(PAXFS, "quota", "set", top, "--bytes", "2M")
    changed, names = describe_exactly(top), snapshot_names(c, 1)
    check_says(run(*command("fits", top), expect=1).output, "quota exceeded by 1", "nothing was restored")
    check_tree(changed, top)
    check(snapshot_names(c, 1) == names, "a needless snapshot")


@test(shared=True)
def in_place_copies_what_cannot_move_between_quotas(c):
    top, expected = start(c, "between", {"a/dir/f": 5, "b/g": 5})
    os.rename(top + "/a/dir", top + "/b/dir")
    run(PAXFS, "quota", "set", top + "/b")
    restore("between", top)
    check_tree(expected, top)
    run(PAXFS, "quota", "list", top + "/b")


@test(shared=True)
def only_the_owner_restores_an_exclusive_directory(c):
    top, expected = start(c, "owned", {"volume/sub/f": 5, "other": 5})
    for name in "/volume/sub/f", "/other":
        os.unlink(top + name)
    run(PAXFS, "quota", "set", top + "/volume")
    run(PAXFS, "quota", "take", c.mnt(2, "owned/volume"))
    for arguments in command("owned", top + "/volume/sub"), command("owned", top + "/volume")[:-1]:
        check_says(run(*arguments, expect=1).output, "exclusive to host n2")
    check(snapshot_names(c, 1)[-1] == "owned" and os.listdir(top) == ["volume"], "a refusal has left something")
    check_says(run(*command("owned", top), expect=1).output, "the directory is exclusive")
    check(os.path.exists(top + "/other"), "the other files are not restored")
    restore("owned", c.mnt(2, "owned"))
    check_restored(expected, "owned", top)
    check_says(run(*command("owned", c.mnt(2, "owned/volume"))[:-1]).output, "is not exclusive")


@test(shared=True)
def in_place_needs_one_run_if_a_file_took_the_name_and_data_of_another(c):
    top, expected = start(c, "taken", {"first": 5, "second": 5, "a/f": 1, "b": 1})
    # A directory in the place of a file makes the first run compare all files by their digests.
    run("sh", "-ec", "cat second >first; mv first second; rm b; mv a b", cwd=top)
    restore("taken", top)
    check_restored(expected, "taken", top)


@test(shared=True)
def an_exchanging_restore_keeps_limits_and_names_the_mounts_that_stay_behind(c):
    top, _ = start(c, "behind", {"sub/f": 5})
    bound = c.node(1) + "/bound"
    os.mkdir(bound)
    os.mkdir(top + "/later")
    for name, limit in ("", "2M"), ("/sub", "1M"), ("/later", "1M"):
        run(PAXFS, "quota", "set", top + name, "--bytes", limit)
    run("mount", "--bind", top + "/sub", bound)
    sleeper = subprocess.Popen(["sleep", "600"], cwd=top)
    try:
        check_says(run(*command("behind", top)[:-1]).output, "bind mount %s stays" % bound,
                   "working directory of process %d" % sleeper.pid, "quota of /behind/later stays")
    finally:
        sleeper.kill()
        sleeper.wait()
        detach(bound)
    for name, limit in ("", 2 * MIB), ("/sub", MIB):
        quota = json.loads(run(PAXFS, "quota", "list", top + name, "--json").output)["quotas"][0]
        check((quota["limit_bytes"], quota["limit_inodes"], quota["used_bytes"]) == (limit, None, 4096), str(quota))


@test(limit=600)
def in_place_undoes_random_changes_while_hosts_are_killed(c):
    seed = seeds.current()
    rng, states = random.Random(seed), {}
    changer = Changer(rng, [c.mnt(k) for k in (1, 2, 3)])
    changer.change(60)
    rounds, reached = int(os.environ.get("PAXFS_FAULTS") or (60 if harness.LONG else 4)), collections.Counter()
    pauses = seeds.Deck(rng, ["unlinkat", "renameat2", "copy_file_range", "mkdirat,linkat", "ftruncate", "fchownat"])
    for i in seeds.rounds(rounds, reached, ["interrupted restores"]):
        changer.change(15)
        snapshot(c, 1, "create", "s%d" % i)
        states["s%d" % i] = describe_exactly(c.mnt(1))
        changer.change(30, in_every_way=i == 0)
        name, k = rng.choice(["s%d" % i, rng.choice(sorted(states))]), rng.randint(1, 3)
        before, count = describe_exactly(c.mnt(k)), len(snapshot_names(c, k))
        victim = [k, c.leader(), None, None][i % 4]
        with paused(command(name, c.mnt(k)), pauses.draw() + ",utimensat", rng.randint(1, 2)) as process:
            if victim:
                c.kill(victim)
            elif i % 4 == 2:
                process.kill()
        check(process.returncode == 0 or victim == k or i % 4 == 2, process.output)
        other = (victim or k) % 3 + 1
        if process.returncode != 0:
            reached["interrupted restores"] += 1
            restore(name, c.mnt(other))
        if victim:
            c.start(victim)
        check_restored(states[name], name, c.mnt(k))
        undo = snapshot_names(c, other)[count]
        states[undo] = before
        if i % 2:
            restore_subdirectory(c, rng, undo)
            restore(undo, c.mnt(other))
            check_restored(before, undo, c.mnt(k))
            snapshot(c, k, "delete", name)
            del states[name]
    pauses.check_drawn(rounds)
    c.check_equal()
    for k in 1, 2, 3:
        c.stop(k)
        run(PAXFS, "fsck", "--snapshots", c.state(k))


def restore_subdirectory(c, rng, name):
    """Files have moved into it and out of it, and have names on both sides."""
    old = c.mnt(1, ".paxfs/snapshots", name)
    dirs = sorted(entry.name for entry in os.scandir(old) if entry.is_dir(follow_symlinks=False))
    for chosen in rng.sample(dirs, min(len(dirs), 1)):
        restore(name, c.mnt(2, chosen))
        check_restored(describe_exactly(os.path.join(old, chosen)), name, c.mnt(3, chosen))


@test(up=False)
def both_restores_work_on_a_cluster_that_is_95_percent_full(c):
    def used():
        space = os.statvfs(c.mnt(1))
        return 1 - space.f_bavail / space.f_blocks

    capacity = small(c).status(1)["space"]["capacity"]
    os.mkdir(c.mnt(1, "full"))
    write(c.mnt(1, "full/deleted"), os.urandom(capacity // 2))
    os.truncate(c.mnt(1, "full/deleted"), capacity)
    top, expected = start(c, "full", {"logs/%d" % i: 30000 for i in range(200)})
    os.unlink(top + "/deleted")
    for i in range(200):
        with open("%s/logs/%d" % (top, i), "ab") as f:
            f.write(b"more")
    with open(top + "/junk", "wb", 0) as f:
        while used() < 0.95:
            f.write(os.urandom(MIB // 4))
            os.fsync(f.fileno())
    check(restore("full", top)["undo_snapshot"], "no undo snapshot")
    check_restored(expected, "full", top)
    run(*command("full", top)[:-1])
    check_restored(expected, "full", top)
