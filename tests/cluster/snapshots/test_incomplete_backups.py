"""Backups, restores and diffs of files with a chunk that is corrupt on some hosts, or on all."""
import errno, glob, json, os, tempfile

from backup_directories import Directory, flip
from backups import Restored, back_up, backup, check_says
from corruption import environment, flip_all, read_or_error
from harness import PAXFS, check, run, test, wait_until
from job_reports import await_problems
from snapshots import snapshot
from trees import read, write
from volumes import data, refused, volume

CHUNK = 32 << 10
BAD = CHUNK + 1000 # the offset that is corrupted


def create(c, *names):
    """Returns {name: contents} of new files with three chunks."""
    files = {name: os.urandom(3 * CHUNK - 2000) for name in names}
    for name, contents in files.items():
        write(c.mnt(1, name), contents)
    return files


def corrupt(c, hosts, *contents, at=BAD):
    """The hosts are stopped meanwhile, so that none repairs another one, or has the data in a cache."""
    c.check_equal()
    for k in hosts:
        c.stop(k)
    for k in hosts:
        for one in contents:
            flip_all(environment(c, k), one[at:at + 32], 7)
    for k in hosts:
        c.start(k)
    c.leader()


def patch(path, offset, contents):
    with open(path, "r+b", buffering=0) as f:
        os.pwrite(f.fileno(), contents, offset)
        os.fsync(f.fileno())


def is_eio(path):
    return getattr(read_or_error(path), "errno", None) == errno.EIO


def check_extracts(c, chain, files, lacking=(), options=()):
    with tempfile.TemporaryDirectory(dir=c.dir) as to:
        done = run(PAXFS, "backup", "extract", *chain, "/", "--to", to, *options, expect=3 if lacking else 0)
        check_says(done, *("unreadable /%s\n" % name for name in lacking))
        found = {name: read(os.path.join(to, name)) for name in os.listdir(to)}
    wanted = {name: contents for name, contents in files.items() if name not in lacking}
    check(found == wanted, "extracted %s instead of %s, or other contents" % (sorted(found), sorted(wanted)))


def check_restores(c, chain, files, lacking):
    """Only the second chunk of the files in @lacking is lost."""
    restored = Restored(c, chain[0], incrementals=chain[1:], expect=3)
    try:
        check_says(restored.result, *("unreadable /%s\n" % name for name in lacking))
        restored.mount()
        for name, contents in files.items():
            path = os.path.join(restored.mnt, name)
            if name not in lacking:
                check(read(path) == contents, "%s differs" % name)
                continue
            check(is_eio(path), "%s can be read" % name)
            with open(path, "rb", buffering=0) as f:
                check(os.pread(f.fileno(), CHUNK, 0) == contents[:CHUNK] and
                      os.pread(f.fileno(), CHUNK, 2 * CHUNK) == contents[2 * CHUNK:], "the rest of %s differs" % name)
            write(path, contents)
            check(read(path) == contents, "%s cannot be overwritten" % name)
    finally:
        restored.stop()
    run(PAXFS, "fsck", restored.state)


def await_scrubber(c):
    c.check_equal()
    wait_until(lambda: b"paxfs_scrub_passes_total 0" not in read(c.mnt(1, ".paxfs", "metrics")), 60, "the scrubber rests")


def back_up_to_stdout(c, path, **options):
    run("sh", "-c", '"$@" >"$0"', path, PAXFS, "backup", "-", "--state", c.state(1), **options)
    return path


def repair_and_save(c):
    """The scrubber rests, so only the backup can find the corruption."""
    files, path = create(c, "first", "second", "third"), os.path.join(c.dir, "whole.pax")
    snapshot(c, 1, "create", "one")
    await_scrubber(c)
    flip_all(environment(c, 1), files["first"][BAD:BAD + 32], 7)
    check_extracts(c, [back_up(c, 1, "one")], files)
    flip_all(environment(c, 1), files["second"][BAD:BAD + 32], 7)
    backup(c, 1, path)
    check_extracts(c, [path], files)
    flip_all(environment(c, 1), files["third"][BAD:BAD + 32], 7)
    check_extracts(c, [back_up_to_stdout(c, path)], files)


@test(unfinished=True)
def a_backup_repairs_a_chunk_that_another_host_has(c):
    repair_and_save(c)


@test()
def a_backup_repairs_a_chunk_at_the_finished_level_too(c):
    repair_and_save(c)


@test(nodes=1, unfinished=True, verify=False)
def a_backup_verifies_intact_data_once_and_omits_a_chunk_that_it_finds_corrupt(c):
    def bytes_read(): # the export itself uses the map, which does not count
        return int(read("/proc/%d/io" % c.pid(1)).split()[1])
    await_scrubber(c)
    files, path = {"file": os.urandom(500 * CHUNK)}, os.path.join(c.dir, "whole.pax")
    write(c.mnt(1, "file"), files["file"])
    c.check_equal()
    before = bytes_read()
    backup(c, 1, path)
    passes = (bytes_read() - before) / len(files["file"])
    check(round(passes) == 1, "the daemon has verified the data %.1f times" % passes)
    os.unlink(path)
    flip_all(environment(c, 1), files["file"][BAD:BAD + 32], 7)
    backup(c, 1, path, expect=3)
    check_extracts(c, [path], files, ["file"])


@test(nodes=1, unfinished=True, verify=False)
def each_repetition_of_an_incomplete_backup_gets_a_name_of_its_own(c):
    files = create(c, "file", "sound")
    snapshot(c, 1, "create", "one")
    corrupt(c, [1], files["file"])
    for _ in range(4):
        path = back_up(c, 1, "one", lacks_data=True)
    check(len(glob.glob(path + "*")) == 4, "a backup was replaced")
    for repeated in glob.glob(path + "*"):
        check_extracts(c, [repeated], files, ["file"])


@test(nodes=1, unfinished=True, verify=False)
def a_single_backup_saves_the_rest_and_replaces_no_backup(c):
    files, path = create(c, "corrupt", "patched", "sound"), os.path.join(c.dir, "whole.pax")
    os.link(c.mnt(1, "corrupt"), c.mnt(1, "link"))
    files["link"] = files["corrupt"]
    backup(c, 1, path)
    complete = read(path)
    corrupt(c, [1], files["corrupt"], files["patched"])
    patch(c.mnt(1, "patched"), BAD + 5000, b"new")
    files |= create(c, "later")
    lacking = "corrupt", "link", "patched"

    check_says(backup(c, 1, path, expect=3), "was not replaced", "is incomplete: it lacks 2 chunks")
    check(read(path) == complete, "the complete backup was replaced")
    (incomplete,) = glob.glob(path + ".*")
    check_says(run(PAXFS, "backup", "verify", incomplete, expect=3), "incomplete", "/corrupt")
    check_says(run(PAXFS, "backup", "ls", incomplete, expect=3), "Z /patched", "unreadable /patched")
    run(PAXFS, "backup", "ls", incomplete, "/sound")
    check_extracts(c, [incomplete], files, lacking)
    check_extracts(c, [incomplete], files, lacking, ["--salvage"])
    check_restores(c, [incomplete], {name: files[name] for name in files if name != "link"}, ["corrupt", "patched"])
    check_extracts(c, [back_up_to_stdout(c, os.path.join(c.dir, "stream"), expect=3)], files, lacking)

    for name in lacking:
        write(c.mnt(1, name), files[name])
    wait_until(lambda: backup(c, 1, path, expect=None).code == 0, 20, "a backup is complete")
    check_extracts(c, [path], files)


@test(nodes=1, unfinished=True, verify=False)
def a_single_backup_in_a_pipe_names_each_file_that_shares_a_lost_chunk(c):
    files, path = create(c, "first", "sound"), os.path.join(c.dir, "whole.pax")
    run("cp", c.mnt(1, "first"), c.mnt(1, "second"))
    write(c.mnt(1, "small"), small := os.urandom(3000))
    corrupt(c, [1], files["first"])
    corrupt(c, [1], small, at=100)
    backup(c, 1, path, expect=3)
    piped = "sh", "-c", 'cat "$0" | "$@"', path, PAXFS, "backup"
    check_says(run(*piped, "ls", "-", expect=3), "unreadable /first\n", "unreadable /second\n", "unreadable /small\n")
    to = os.path.join(c.dir, "out")
    check_says(run(*piped, "extract", "-", "/second", "--to", to, expect=3), "unreadable /second\n")
    run(*piped, "extract", "-", "/sound", "--to", to)
    check(os.listdir(to) == ["sound"] and read(to + "/sound") == files["sound"], os.listdir(to))


@test(nodes=1, unfinished=True, verify=False)
def a_single_backup_reports_data_that_only_a_snapshot_lacks(c):
    files, path = create(c, "old"), os.path.join(c.dir, "whole.pax")
    snapshot(c, 1, "create", "one")
    corrupt(c, [1], files["old"])
    patch(c.mnt(1, "old"), 0, files["old"])
    backup(c, 1, path, expect=3)
    check_says(run(PAXFS, "backup", "verify", path, expect=3), "only snapshots")
    check_extracts(c, [path], files)


@test(nodes=1, unfinished=True, verify=False)
def a_chain_never_shows_old_bytes_for_a_lost_chunk(c):
    files = create(c, "file", "sound")
    os.symlink("target-" + os.urandom(20).hex(), c.mnt(1, "link"))
    corrupt(c, [1], os.readlink(c.mnt(1, "link")).encode(), at=0)
    snapshot(c, 1, "create", "one")
    first = back_up(c, 1, "one", lacks_data=True)
    check_says(run(PAXFS, "backup", "ls", first, expect=3), "Z /link\n", "Z /sound")
    check_extracts(c, [first], files, ["link"])

    os.unlink(c.mnt(1, "link"))
    changed = files["file"][:CHUNK] + os.urandom(CHUNK) + files["file"][2 * CHUNK:]
    patch(c.mnt(1, "file"), 0, changed)
    corrupt(c, [1], changed)
    snapshot(c, 1, "create", "two")
    chain = [first, back_up(c, 1, "two", "one", lacks_data=True)]
    check_extracts(c, chain, files, ["file"])
    check_extracts(c, chain, files, ["file"], ["--salvage"])
    check_restores(c, chain, files, ["file"])

    snapshot(c, 1, "create", "three") # nothing has changed, so the chain still lacks the chunk
    chain.append(back_up(c, 1, "three", "two", lacks_data=True))
    patch(c.mnt(1, "file"), CHUNK, changed[CHUNK:2 * CHUNK]) # with the hash of the lost chunk
    snapshot(c, 1, "create", "four")
    chain.append(back_up(c, 1, "four", "three"))
    check_extracts(c, chain, files | {"file": changed})
    results = json.loads(run(PAXFS, "backup", "verify", *chain, "--json", expect=3).output)
    check([f["result"] for f in results["files"]] == ["incomplete"] * 3 + ["ok"] and not results["restorable"], results)


def lose_while_a_host_is_down(c, contents):
    """Only n3 has a good copy, and it is stopped."""
    c.check_equal()
    c.stop(3)
    for k in 1, 2:
        c.stop(k)
    for k in 1, 2:
        flip_all(environment(c, k), contents[BAD:BAD + 32], 7)
    for k in 1, 2:
        c.start(k)
    c.leader()


def bring_back_copy(c, contents):
    c.start(3)
    wait_until(lambda: read_or_error(c.mnt(1, "file")) == contents, 60, "the file is repaired")


@test(unfinished=True, limit=240)
def a_chain_picks_up_a_chunk_once_it_is_repaired(c):
    files = create(c, "file", "sound")
    lose_while_a_host_is_down(c, files["file"])
    snapshot(c, 1, "create", "one")
    first = back_up(c, 1, "one", lacks_data=True)
    c.stop(1)
    c.start(1)
    bring_back_copy(c, files["file"])
    snapshot(c, 1, "create", "two")
    second = back_up(c, 1, "two", "one")
    check(os.path.getsize(second) < 2 * CHUNK, "more than the chunk was sent")
    check_extracts(c, [first, second], files)

    back_up(c, 1, "one") # the repeated command completes the file
    check_extracts(c, [first], files)
    check_extracts(c, [first, second], files)
    snapshot(c, 1, "delete", "one")
    back_up(c, 1, "two")
    check(not os.path.exists(c.state(1, "omissions")), "the list has outlived its snapshot")


@test(unfinished=True, limit=240)
def a_directory_picks_up_a_repaired_chunk_on_another_host(c):
    files, d = create(c, "file"), Directory(c)
    lose_while_a_host_is_down(c, files["file"])
    d.command("run", expect=2)
    bring_back_copy(c, files["file"])
    d.command("run", "--state", c.state(3))
    d.check_has("1.0 2.0")
    d.check_current()


def states(d):
    return " ".join(b["state"] for b in json.loads(d.command("list", "--json", expect=3).output)["backups"])


@test(nodes=1, unfinished=True, verify=False, limit=240)
def retention_keeps_the_last_backup_with_each_intact_file(c):
    files, d = create(c, "first"), Directory(c, "--keep", "last=1", "--full-every", "2")
    d.command("run")
    corrupt(c, [1], files["first"])
    d.command("run") # the chain has the chunk
    good = c.status(1)["last_backup"]["slot"]
    files |= create(c, "second")
    for _ in range(2):
        check_says(d.command("run", expect=2), "unreadable /first", "incomplete")
    corrupt(c, [1], files["second"])
    for _ in range(3):
        check_says(d.command("run", expect=2), "unreadable /first", "unreadable /second")
    d.command("prune", "--lost")
    d.check_has("1.0 1.1 2.0 2.1 4.0")
    check(states(d) == "good good incomplete incomplete incomplete", states(d))
    run(PAXFS, "backup", "verify", d.path, expect=3)
    await_problems(c, "backup_failed")
    check(c.status(1)["last_backup"]["slot"] == good, "an incomplete backup counts as good")
    check_extracts(c, d.files("000001"), {"first": files["first"]})
    check_extracts(c, d.files("000002"), files, ["first"])

    for name, contents in files.items():
        write(c.mnt(1, name), contents)
    d.command("run")
    d.check_has("4.0 4.1")
    d.check_current()
    await_problems(c)
    check(c.status(1)["last_backup"]["slot"] > good, "the complete backup is not recorded")


@test(nodes=1, unfinished=True, verify=False)
def salvage_leaves_out_damaged_files_and_lost_chunks(c):
    files = create(c, "damaged", "lost", "sound")
    corrupt(c, [1], files["lost"])
    snapshot(c, 1, "create", "one")
    whole = os.path.join(c.dir, "whole.pax")
    backup(c, 1, whole, expect=3)
    for path in whole, back_up(c, 1, "one", lacks_data=True):
        flip(path, read(path).index(files["damaged"][BAD:BAD + 32]))
        done = run(PAXFS, "backup", "extract", path, "/", "--to", path + ".tree", "--salvage", expect=3)
        check_says(done, " /damaged\n", " /lost\n")
        check(os.listdir(path + ".tree") == ["sound"] and read(path + ".tree/sound") == files["sound"], done)


@test(nodes=1, unfinished=True, verify=False)
def a_snapshot_replaces_files_with_lost_chunks(c):
    os.mkdir(c.mnt(1, "dir"))
    old = create(c, "dir/corrupt", "dir/patched", "dir/sound")
    snapshot(c, 1, "create", "one")
    new = {name: os.urandom(len(contents)) for name, contents in old.items()}
    for name, contents in new.items():
        patch(c.mnt(1, name), 0, contents)
    corrupt(c, [1], new["dir/corrupt"], new["dir/patched"])
    patch(c.mnt(1, "dir/patched"), BAD + 5000, b"new")
    snapshot(c, 1, "create", "two")
    check_says(snapshot(c, 1, "diff", "one", "two"), *old)
    check("dir/" not in snapshot(c, 1, "diff", "two").output, "a lost chunk differs from itself")

    run(PAXFS, "snapshot", "restore", "one", c.mnt(1, "dir"), "--in-place")
    check(all(read(c.mnt(1, name)) == contents for name, contents in old.items()), "the files were not restored")
    run(PAXFS, "snapshot", "restore", "two", c.mnt(1, "dir"), "--to", c.mnt(1, "copy"), expect=1)
    run(PAXFS, "snapshot", "restore", "two", c.mnt(1, "dir"), "--in-place", expect=1)
    check(os.listdir(c.mnt(1, "copy")) == ["sound"], "a file with a lost chunk was copied")
    check(all(read(c.mnt(1, name)) == old[name] for name in ("dir/corrupt", "dir/patched")), "a readable file was replaced")
    for top in "copy", "dir":
        check(read(c.mnt(1, top, "sound")) == new["dir/sound"], "the sound file was not restored")


@test(nodes=1, unfinished=True, verify=False)
def a_restore_in_place_replaces_a_corrupt_chunk_by_an_equal_one(c):
    os.mkdir(c.mnt(1, "dir"))
    files = create(c, "dir/rewritten")
    snapshot(c, 1, "create", "one")
    c.stop(1)
    contents, store = files["dir/rewritten"], environment(c, 1)
    piece = contents[BAD:BAD + 32]
    first_copy = read(store).index(piece)
    c.start(1)
    patch(c.mnt(1, "dir/rewritten"), 0, contents)
    c.stop(1)
    flip_all(store, piece, 7)
    patch(store, first_copy, piece)
    c.start(1)
    check(is_eio(c.mnt(1, "dir/rewritten")), "the live chunk is intact")
    run(PAXFS, "snapshot", "restore", "one", c.mnt(1, "dir"), "--in-place")
    check(read(c.mnt(1, "dir/rewritten")) == contents, "the file was not restored")


@test(nodes=1, unfinished=True, verify=False)
def a_restore_in_place_continues_after_a_link_whose_target_is_lost(c):
    os.makedirs(c.mnt(1, "dir", "sub"))
    files, target = create(c, "dir/sub/file"), os.urandom(20).hex()
    os.symlink(target, c.mnt(1, "dir/link"))
    snapshot(c, 1, "create", "one")
    corrupt(c, [1], target.encode(), at=0)
    os.unlink(c.mnt(1, "dir/link"))
    os.unlink(c.mnt(1, "dir/sub/file"))
    check_says(run(PAXFS, "snapshot", "restore", "one", c.mnt(1, "dir"), "--in-place", expect=1), "dir/link")
    check(read(c.mnt(1, "dir/sub/file")) == files["dir/sub/file"], "the other file was not restored")


@test(nodes=1, unfinished=True, verify=False)
def a_volume_with_a_lost_chunk_is_snapshotted_and_restored(c):
    volume(c, 1, "create", "db")
    old, new = os.urandom(3 * CHUNK), os.urandom(3 * CHUNK)
    path, other = data(c, 1, "db", "file"), data(c, 1, "db", "other")
    write(path, old)
    volume(c, 1, "snapshot", "db@good")
    patch(path, 0, new)
    write(other, b"other")
    corrupt(c, [1], new)
    undo = volume(c, 1, "restore", "db@good")["undo_snapshot"]
    check(read(path) == old and not os.path.exists(other), "the volume was not restored")
    refused(c, 1, path, "restore", "db", undo, "--no-undo")
    check(read(path) == old and read(other) == b"other", "not exactly the readable file was restored")
