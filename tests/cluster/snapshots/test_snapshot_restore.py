"""`paxfs snapshot restore`."""
import itertools
import json
import os
import re
import shutil
import signal

from harness import PAXFS, check, run, test, wait_end
from snapshots import paused, snapshot
from trees import GROUP, MIB, USER, as_user, build_tree, describe, differences, read, write


def restore(*arguments, **options):
    return run(PAXFS, "snapshot", "restore", *arguments, **options)


def refused(message, *arguments, **options):
    result = restore(*arguments, expect=1, **options)
    check(message in result.output, "no '%s' in: %s" % (message, result))


def check_entries(directory, *names):
    check(sorted(os.listdir(directory)) == sorted(names), "%s has %s" % (directory, os.listdir(directory)))


@test(shared=True)
def restore_brings_back_a_deleted_tree_exactly(c):
    build_tree(c.mnt(1, "exact/www"))
    expected = describe(c.mnt(1, "exact/www"))
    snapshot(c, 1, "create", "exact")
    shutil.rmtree(c.mnt(1, "exact/www"))
    os.chown(c.mnt(1, "exact"), 0, GROUP)  # the copy must inherit nothing
    os.chmod(c.mnt(1, "exact"), 0o2775)
    run("setfacl", "-d", "-m", "u:99:rwx", c.mnt(1, "exact"))
    result = json.loads(restore("exact", "../exact/./www/", "--json", cwd=c.mnt(2, "exact")).output)
    check(result == {"name": "exact", "path": c.mnt(2, "exact/www"), "previous_path": None}, str(result))
    different = differences(expected, describe(c.mnt(2, "exact/www")))
    check(not different, str(different[:3]))
    check_entries(c.mnt(3, "exact"), "www")
    snapshot(c, 1, "delete", "exact")


@test(shared=True)
def restore_keeps_what_it_replaces(c):
    top, long_name = c.mnt(1, "kept"), "n" * 255
    os.makedirs(top + "/dir")
    for name in "file", "dir/a", long_name:
        write(top + "/" + name, b"old")
    os.symlink("dir", top + "/link")
    snapshot(c, 2, "create", "kept")
    for version in b"1", b"2":
        for name, changed in ("file", ""), ("dir", "/a"), (long_name, ""):
            write(top + "/" + name + changed, version)
            previous = json.loads(restore("kept", top + "/" + name, "--json").output)["previous_path"]
            check((read(top + "/" + name + changed), read(previous + changed)) == (b"old", version), name)
    check_entries(top, "file", "dir", "link", long_name)
    check("previous version" in restore("kept", top + "/link").output and os.readlink(top + "/link") == "dir",
          "a symbolic link")
    restore("kept", top + "/dir/a", "--to", top + "/elsewhere")
    check(read(top + "/elsewhere") == b"old", "--to")
    os.symlink(c.mnt(1), c.node(1) + "/shortcut")
    restore("kept", c.node(1) + "/shortcut", "--to", c.node(1) + "/never", expect=1)
    restore("kept", c.node(1) + "/shortcut/", "--to", c.node(1) + "/whole")
    check(read(c.node(1) + "/whole/kept/file") == b"old", "the root, to a local disk")
    restore("kept", c.mnt(1), "--to", top + "/whole")
    check(read(top + "/whole/kept/file") == b"old", "the root, within the mount")


@test(shared=True)
def restore_refuses_wrong_paths_and_follows_no_symbolic_link_in_the_mount(c):
    top, outside = c.mnt(1, "wrong"), c.node(1) + "/outside"
    os.mkdir(outside)
    for name in "swapped", "gone":
        os.makedirs(top + "/" + name)
        write(top + "/" + name + "/f", b"old")
    os.symlink(outside, top + "/link")
    snapshot(c, 1, "create", "wrong")
    for name in "swapped", "gone":
        shutil.rmtree(top + "/" + name)
    os.symlink(outside, top + "/swapped")
    refused("swapped is a symbolic link;", "wrong", top + "/swapped/f")
    refused("link is a symbolic link in the snapshot", "wrong", top + "/link/f")
    os.symlink(outside, c.node(1) + "/planted")
    os.lchown(c.node(1) + "/planted", USER, USER)
    refused("symbolic link of another user", "wrong", top + "/gone", "--to", c.node(1) + "/planted/new")
    refused("gone does not exist; restore or create it", "wrong", top + "/gone/f")
    refused("does not exist in snapshot 'wrong'", "wrong", top + "/never")
    refused("'missing' does not exist", "missing", top)
    refused("'..' does not exist", "..", top)
    refused("is a mount point", "wrong", c.mnt(1))
    refused("not below a paxfs mount point", "wrong", outside)
    refused("already exists", "wrong", top + "/gone", "--to", outside)
    refused("cannot resolve", "wrong", "")
    refused("usage", "wrong")
    check_entries(outside)
    check_entries(top, "link", "swapped")


@test(shared=True)
def users_restore_their_own_files_if_they_have_access(c):
    home, program = c.mnt(1, "home"), c.mnt(1, "paxfs")
    shutil.copy(PAXFS, program)
    os.makedirs(home + "/dir/read-only")
    write(home + "/dir/read-only/f", b"mine")
    run("chown", "-R", "%d:%d" % (USER, USER), home)
    os.chmod(home + "/dir/read-only", 0o555)
    write(home + "/dir/secret", b"root's", 0o600)
    snapshot(c, 1, "create", "home")
    for path in c.dir, os.path.dirname(c.dir), os.path.dirname(os.path.dirname(c.dir)), c.node(1):
        os.chmod(path, os.stat(path).st_mode | 0o011)
    command = program, "snapshot", "restore", "home"
    check("paxfs snapshot access" in as_user(*command, home + "/dir", expect=1).output, "no access")
    snapshot(c, 1, "access", "all")
    check("nothing was restored" in as_user(*command, home + "/dir", expect=1).output, "an unreadable file")
    check_entries(home, "dir")
    as_user(*command, home + "/dir/read-only/f", "--to", home + "/f")
    check(read(home + "/f") == b"mine", "the user's file")
    as_user(*command, home + "/dir/read-only")
    check(os.stat(home + "/dir/read-only").st_mode & 0o7777 == 0o555, "the mode of a read-only directory")
    snapshot(c, 1, "access", "root")


@test(shared=True)
def restore_warns_that_a_quota_stays_on_the_previous_directory(c):
    top = c.mnt(1, "limited")
    os.makedirs(top + "/sub")
    snapshot(c, 1, "create", "limited")
    run(PAXFS, "quota", "set", top, "--bytes", "1M", "--state", c.state(1))
    check("quota" not in restore("limited", top + "/sub").output, "a warning although the quota still applies")
    check("paxfs quota set" in restore("limited", top).output, "no warning")


@test(shared=True)
def a_failed_restore_leaves_the_target_and_no_temporary_files(c):
    top = c.mnt(1, "failed")
    os.makedirs(top + "/dir")
    write(top + "/dir/a", os.urandom(5 * MIB))  # more than one copy_file_range
    snapshot(c, 1, "create", "failed")
    write(top + "/dir/a", b"new")

    def check_untouched():
        check_entries(top, "dir")
        check(read(top + "/dir/a") == b"new", "the target has changed")

    run(PAXFS, "quota", "set", top, "--bytes", "1M", "--state", c.state(1))
    refused("quota exceeded", "failed", top + "/dir")
    check_untouched()
    run(PAXFS, "quota", "remove", top, "--state", c.state(1))

    command = PAXFS, "snapshot", "restore", "failed", top + "/dir"
    with paused(command, "copy_file_range", 1) as process:
        process.send_signal(signal.SIGTERM)
        check(wait_end(process, 20) == 1, "the exit code after a signal")
    check_untouched()
    with paused(command, "copy_file_range", 1) as process:
        snapshot(c, 1, "delete", "failed")
    check(process.returncode == 1 and "Stale file handle" in process.output, process.output)
    check_untouched()


@test(shared=True)
def every_name_is_true_if_a_restore_ends_at_any_of_its_renames(c):
    """strace makes one rename fail, or kills the command in its place."""
    allowed = {"www": (b"previous", b"restored"), ".paxfs-other-version": (b"previous", b"restored"),
               ".paxfs-previous": (b"previous",), ".paxfs-restore": (b"restored",)}
    top = c.mnt(1, "ended")
    os.makedirs(top + "/www")
    write(top + "/www/f", b"restored")
    snapshot(c, 1, "create", "ended")
    for fault in "error=EIO:signal=KILL", "error=EIO":
        for step in itertools.count(1):
            shutil.rmtree(top)
            os.makedirs(top + "/www")
            run(PAXFS, "quota", "set", top) # all versions stay below it
            write(top + "/www/f", b"previous")
            trace = c.node(1) + "/renames"
            result = run("strace", "-o", trace, "-etrace=renameat2", "-einject=renameat2:%s:when=%d" % (fault, step),
                         PAXFS, "snapshot", "restore", "ended", top + "/www", expect=None)
            found = {os.path.relpath(directory, top).split("/")[0]: read(directory + "/f")
                     for directory, _, files in os.walk(top) if files}
            where = "%s at rename %d left %s: %s" % (fault, step, found, result)
            check("www" in found and b"previous" in found.values(), where)
            for name, contents in found.items():
                check(contents in allowed[re.match(r"www|[-.a-z]+(?=-)", name)[0]], where)
                check("KILL" in fault or name in result.output, where)
            check("KILL" in fault or (result.code == 0) == (found["www"] == b"restored"), where)
            if read(trace).count(b"renameat2(") < step:
                break
        check(step > 5 and result.code == 0 and "/.paxfs-previous-" in result.output, where)
    snapshot(c, 1, "delete", "ended")
