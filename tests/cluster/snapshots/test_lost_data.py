"""What the status, restores and single backups report about file data that has no good copy."""
import glob, os, shutil, tempfile

import outages
from backup_directories import Directory
from backups import Restored, backup, check_says
from corruption import codes
from harness import PAXFS, check, run, test, wait_until
from light_member import CHUNK
from lost_chunks import corrupt, damaged_files, read_chunks, write_at
from reports import metric
from snapshots import snapshot
from trees import USER, read, write
from volumes import data, refused, volume

SIZE = 3 * CHUNK
BAD = CHUNK + 1000


def create(*paths):
    """Returns the contents of new files."""
    contents = [os.urandom(SIZE) for _ in paths]
    for path, one in zip(paths, contents):
        os.makedirs(os.path.dirname(path), exist_ok=True)
        write(path, one)
    return contents


def lose(c, *contents):
    """Nothing reads the chunks, so the daemons do not know of the loss, and the kernel keeps its cached pages."""
    c.check_equal()
    for k in c.data_hosts():
        wait_until(lambda k=k: c.status(k)["integrity"]["scrub_passes"], 60, "the scrubber of n%d rests" % k)
    for one in contents:
        corrupt(c, c.data_hosts(), one, BAD)


def notice(path):
    check(read_chunks(path)[1] is None, "%s can be read" % path)


def await_named(c, *files):
    wait_until(lambda: damaged_files(c, 1) == set(files), 20, "the status names %s" % (files,))


def restore(name, path, *options, lost, command=(PAXFS,)):
    """Checks that the restore fails, and names exactly the paths in @lost."""
    done = run(*command, "snapshot", "restore", name, path, *options, expect=1)
    named = [line.split(": ")[1] for line in done.output.splitlines() if "has a good copy" in line]
    check(sorted(named) == sorted("cannot restore " + one for one in lost), done)
    return done


def check_files(top, files):
    """The files are read from the store."""
    paths = [os.path.join(parent, name) for parent, _, names in os.walk(top) for name in names]
    found = {os.path.relpath(path, top): read_chunks(path) for path in paths}
    check(sorted(found) == sorted(files), "%s has %s" % (top, sorted(found)))
    for name, chunks in found.items():
        check(None not in chunks and b"".join(chunks) == files[name], "%s differs in %s" % (name, top))


# ---- the status ----

@test(nodes=1, verify=False)
def the_status_names_each_snapshot_that_reads_a_lost_chunk(c):
    write(c.mnt(1, "gap"), b"")
    write(c.mnt(1, "file"), bytes(40 << 20)) # once it is emptied, its data is not under its inode number
    os.unlink(c.mnt(1, "gap"))
    snapshot(c, 1, "create", "earlier")
    (contents,) = create(c.mnt(1, "file"))
    snapshot(c, 1, "create", "one")
    os.rename(c.mnt(1, "file"), c.mnt(1, "moved"))
    snapshot(c, 1, "create", "two")
    lose(c, contents)
    notice(c.mnt(1, "moved"))
    await_named(c, ("/moved", None), ("/file", "one"), ("/moved", "two"))
    text = " ".join(outages.paxfs(c, 1, "status", expect=1).output.split())
    check("/file in the snapshot one" in text, text)


@test(nodes=1, unfinished=True, verify=False)
def the_status_names_each_snapshot_of_a_deleted_file(c):
    write(c.mnt(1, "gap"), b"")
    write(c.mnt(1, "file"), bytes(40 << 20))
    os.unlink(c.mnt(1, "gap"))
    (contents,) = create(c.mnt(1, "file"))
    for name in "one", "two":
        snapshot(c, 1, "create", name)
    os.unlink(c.mnt(1, "file"))
    snapshot(c, 1, "create", "later")
    lose(c, contents)
    notice(c.mnt(1, ".paxfs/snapshots/one/file"))
    await_named(c, ("/file", "one"), ("/file", "two"))


@test(nodes=1, verify=False)
def lost_file_data_is_never_reported_in_the_words_for_corrupt_metadata(c):
    lose(c, *create(c.mnt(1, "file")))
    notice(c.mnt(1, "file"))
    public = c.mnt(1, ".paxfs", "status") # it names no file, like root's status before the search has ended
    wait_until(lambda: b"file data is damaged" in read(public), 20, "the status reports file data")
    check(b"not served" not in read(public), read(public))


# ---- restores ----

@test(nodes=1)
def a_restore_reads_no_data_of_a_sound_store_if_it_keeps_the_previous_version(c):
    top = c.mnt(1, "dir")
    create(top + "/file")
    snapshot(c, 1, "create", "one")
    for options in (), ("--in-place",):
        os.unlink(top + "/file")
        before = metric(c, 1, "read_bytes_total")
        run(PAXFS, "snapshot", "restore", "one", top, *options)
        check(os.path.getsize(top + "/file") == SIZE, "the file was not restored")
        check(metric(c, 1, "read_bytes_total") - before < SIZE, "%s has read the data" % (options,))


def restore_keeps_readable_files(c, *options):
    c.mount_with(1, "cache=pages")
    top = c.mnt(1, "dir")
    names = "sub/rewritten", "patched", "deleted", "now_directory", "sound"
    old = dict(zip(names, create(*(os.path.join(top, name) for name in names))))
    os.link(top + "/patched", top + "/link")
    snapshot(c, 1, "create", "one")
    mtime = os.stat(top + "/sub").st_mtime_ns
    for name in "deleted", "now_directory":
        os.unlink(os.path.join(top, name))
    create(top + "/sound", top + "/added")
    write(top + "/sub/rewritten", b"newer")
    write_at(top + "/patched", CHUNK, bytes(CHUNK))
    kept = {"sub/rewritten": b"newer", "patched": read(top + "/patched"), "link": read(top + "/link"),
            "now_directory/file": create(top + "/now_directory/file")[0]}
    read(c.mnt(1, ".paxfs/snapshots/one/dir/patched"))
    lose(c, *(old[name] for name in names[:-1]))
    if "--no-undo" not in options: # otherwise the restore itself must find the loss
        notice(c.mnt(1, ".paxfs/snapshots/one/dir/deleted"))

    lost = [os.path.join(top, name) for name in (*names[:-1], "link")]
    restore("one", top, *options, lost=lost)
    check_files(top, kept | {"sound": old["sound"]})
    check(os.stat(top + "/sub").st_mtime_ns == mtime, "the directory has another time than in the snapshot")
    restore("one", top + "/sub/rewritten", *options, lost=lost[:1])
    check(os.listdir(top + "/sub") == ["rewritten"], "a temporary or previous file is left")
    check_files(top, kept | {"sound": old["sound"]})
    check(codes(c, 1) == ["damaged"], codes(c, 1))
    return top, lost, old["sound"]


@test(nodes=1, unfinished=True, verify=False)
def a_restore_keeps_the_files_whose_saved_data_is_lost(c):
    top, lost, sound = restore_keeps_readable_files(c)
    with tempfile.TemporaryDirectory(dir=c.dir) as outside:
        for to in c.mnt(1, "copy"), outside + "/copy":
            restore("one", top, "--to", to, lost=lost)
            check(sorted(os.listdir(to)) == ["sound", "sub"] and read(to + "/sound") == sound, os.listdir(to))


@test(nodes=1, unfinished=True, verify=False)
def a_restore_in_place_keeps_the_files_whose_saved_data_is_lost(c):
    top, lost, _ = restore_keeps_readable_files(c, "--in-place", "--no-undo")
    restore("one", top, "--in-place", "--dry-run", lost=lost)


@test(nodes=1, verify=False)
def a_restore_keeps_such_files_at_the_finished_level_too(c):
    restore_keeps_readable_files(c)


@test(nodes=1, verify=False)
def a_restore_in_place_keeps_such_files_at_the_finished_level_too(c):
    restore_keeps_readable_files(c, "--in-place")


@test(nodes=1, unfinished=True, verify=False)
def a_users_restore_keeps_the_files_whose_saved_data_is_lost(c):
    top = c.mnt(1, "home/dir")
    lost, sound = create(top + "/sub/lost", top + "/sound")
    run("chown", "-R", "%d:%d" % (USER, USER), c.mnt(1, "home"))
    os.chmod(top + "/sub", 0o555)
    snapshot(c, 1, "access", "all")
    snapshot(c, 1, "create", "one")
    for name in "sub/lost", "sound":
        write(os.path.join(top, name), b"newer")
    lose(c, lost)
    for path in c.dir, os.path.dirname(c.dir), os.path.dirname(os.path.dirname(c.dir)), c.node(1):
        os.chmod(path, os.stat(path).st_mode | 0o011)
    as_user = "setpriv", "--reuid=%d" % USER, "--regid=%d" % USER, "--clear-groups"
    restore("one", top, lost=[top + "/sub/lost"], command=(*as_user, shutil.copy(PAXFS, c.dir)))
    check_files(top, {"sub/lost": b"newer", "sound": sound})
    check(os.stat(top + "/sub").st_mode & 0o777 == 0o555, "the directory has another mode")


@test(nodes=1, unfinished=True, verify=False)
def a_restore_names_a_lost_file_that_has_not_changed(c):
    top = c.mnt(1, "dir")
    lost, _ = create(top + "/lost", top + "/sound")
    snapshot(c, 1, "create", "one")
    lose(c, lost)
    notice(top + "/lost")
    for path in top, top + "/lost":
        restore("one", path, "--in-place", lost=[top + "/lost"])
    restore("one", top + "/lost", lost=[top + "/lost"])
    run(PAXFS, "snapshot", "restore", "one", top + "/sound", "--in-place")


def rename_and_reuse(c, renamed):
    top = c.mnt(1, "dir")
    lost, sound = create(top + "/sub/lost", top + "/sub/sound")
    snapshot(c, 1, "create", "one")
    os.rename(os.path.join(top, renamed), top + "/away")
    newer, _ = create(top + "/sub/lost", top + "/sub/sound")
    lose(c, lost)
    restore("one", top, "--in-place", "--no-undo", lost=[top + "/sub/lost"])
    check_files(top + "/sub", {"lost": newer, "sound": sound})


@test(nodes=1, unfinished=True, verify=False)
def a_restore_renames_no_lost_file_over_a_readable_one(c):
    rename_and_reuse(c, "sub/lost")


@test(nodes=1, unfinished=True, verify=False)
def a_restore_renames_no_directory_with_a_lost_file_over_a_readable_one(c):
    rename_and_reuse(c, "sub")


def restore_volume(c):
    volume(c, 1, "create", "db")
    lost, sound = create(data(c, 1, "db", "lost"), data(c, 1, "db", "sound"))
    volume(c, 1, "snapshot", "db@one")
    for name in "lost", "sound":
        write(data(c, 1, "db", name), b"newer")
    lose(c, lost)
    refused(c, 1, "cannot restore " + data(c, 1, "db", "lost"), "restore", "db@one", "--no-undo")
    check_files(data(c, 1, "db"), {"lost": b"newer", "sound": sound})
    check(codes(c, 1) == ["damaged"], codes(c, 1))
    volume(c, 1, "snapshot", "db@two") # it is refused during an incomplete restore


@test(nodes=1, unfinished=True, verify=False)
def a_volume_restore_keeps_the_files_whose_saved_data_is_lost(c):
    restore_volume(c)


@test(nodes=1, verify=False)
def a_volume_restore_keeps_such_files_at_the_finished_level_too(c):
    restore_volume(c)


# ---- deleted files ----

def check_only_deleted_files_are_damaged(c, sound):
    wait_until(lambda: "damaged_deleted" in codes(c, 1), 20, "the status reports damage in deleted files")
    check("damaged" not in codes(c, 1) and not damaged_files(c, 1), c.status(1)["reasons"])
    path = os.path.join(c.dir, "whole.pax")
    for _ in range(2):
        backup(c, 1, path)
    check(not glob.glob(path + ".*"), "a backup is beside the first one")
    run(PAXFS, "backup", "verify", path)
    restored = Restored(c, path)
    try:
        check(read(os.path.join(restored.mount().mnt, "sound")) == sound, "the restored file differs")
    finally:
        restored.stop()


@test(nodes=1, unfinished=True, verify=False)
def lost_data_of_an_open_deleted_file_leaves_a_backup_complete(c):
    lost, stub, sound = create(c.mnt(1, "lost"), c.mnt(1, "stub"), c.mnt(1, "sound"))
    snapshot(c, 1, "create", "named")
    lose(c, lost, stub)
    write_at(c.mnt(1, "stub"), BAD + 5000, b"new")
    with open(c.mnt(1, "lost"), "rb"), open(c.mnt(1, "stub"), "rb"):
        for name in "lost", "stub":
            os.unlink(c.mnt(1, name))
        snapshot(c, 1, "create", "unnamed")
        incomplete = os.path.join(c.dir, "incomplete.pax")
        check_says(backup(c, 1, incomplete, expect=3), "paxfs backup ls lists")
        run(PAXFS, "backup", "verify", incomplete, expect=3)
        await_named(c, ("/lost", "named"), ("/stub", "named"))
        snapshot(c, 1, "delete", "named")
        check_only_deleted_files_are_damaged(c, sound)
        outages.paxfs(c, 1, "status")
    wait_until(lambda: not codes(c, 1), 30, "the status is fine")


@test(unfinished=True, verify=False)
def lost_data_that_is_kept_for_an_absent_host_leaves_a_backup_complete(c):
    lost, sound = create(c.mnt(1, "lost"), c.mnt(1, "sound"))
    lose(c, lost)
    c.kill(3)
    c.leader()
    os.unlink(c.mnt(1, "lost"))
    backup(c, 1, os.path.join(c.dir, "first.pax"))
    check_only_deleted_files_are_damaged(c, sound)


# ---- tables ----

@test(nodes=1, unfinished=True, verify=False)
def the_columns_of_incomplete_backups_are_aligned(c):
    d = Directory(c)
    d.command("run")
    lose(c, *create(c.mnt(1, "lost")))
    d.command("run", expect=2)
    rows = d.command("list", expect=3).output.splitlines()[:3]
    check({row.rindex("  ") for row in rows} == {rows[0].index("  FILE")}, rows)
    rows = run(PAXFS, "backup", "verify", d.path, expect=3).output.splitlines()
    check(len(rows) == 2 and len({row.index(d.path) for row in rows}) == 1, rows)
