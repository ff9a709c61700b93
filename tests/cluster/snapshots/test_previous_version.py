"""Where `paxfs snapshot restore` keeps the version that it replaces, and how to get that back."""
import json, os, re, shutil, stat

from harness import BIN, PAXFS, check, run, test
from restores import check_says, locked, set_quota
from snapshots import paused, snapshot
from trees import GROUP, USER, as_user, read, write

OTHER = USER + 1


def restore(*arguments, **options):
    return run(PAXFS, "snapshot", "restore", *arguments, **options).output


def kept_by(output):
    return re.search(r"^the previous version is now (.*)$", output, re.M)[1]


def undo(output, runner=run, programs=BIN, **options):
    """Types the printed command into a shell."""
    line = re.search(r"^to get it back: (.*)$", output, re.M)[1]
    return runner("env", "PATH=%s:%s" % (programs, os.environ["PATH"]), "sh", "-c", line, **options).output


def changed(c, name, *files):
    """Returns the directory @name, whose @files have changed since the snapshot @name."""
    top = c.mnt(1, name)
    for file in files:
        os.makedirs(os.path.dirname(os.path.join(top, file)), exist_ok=True)
        write(os.path.join(top, file), b"old")
    snapshot(c, 1, "create", name)
    for file in files:
        write(os.path.join(top, file), b"new")
    return top


def admit_users(c):
    """Returns a program that they can run."""
    for path in c.dir, os.path.dirname(c.dir), os.path.dirname(os.path.dirname(c.dir)), c.node(1):
        os.chmod(path, os.stat(path).st_mode | 0o011)
    snapshot(c, 1, "access", "all")
    return shutil.copy(PAXFS, c.dir)


def can_read(uid, gid, path):
    return run("setpriv", "--reuid=%d" % uid, "--regid=%d" % gid, "--clear-groups", "cat", path, expect=None).code == 0


def private_directories(top):
    return [os.path.join(above, name) for above, names, _ in os.walk(top) for name in names if name.startswith(".paxfs-")]


@test(nodes=1)
def the_previous_version_leaves_the_served_directory_and_is_private(c):
    admit_users(c)
    top = changed(c, "site", "www/index.php", "www/lib/db.php")
    os.chown(c.mnt(1), 0, GROUP)
    os.chmod(c.mnt(1), 0o2775)
    run("setfacl", "-d", "-m", "u:%d:rwx,g::rwx,o::rx" % USER, c.mnt(1))
    for path, file in ("/www/index.php", ""), ("/www/lib", "/db.php"):
        kept = kept_by(restore("site", top + path))
        private = os.path.dirname(kept)
        check(sorted(os.listdir(top + "/www")) == ["index.php", "lib"], os.listdir(top + "/www"))
        check((read(top + path + file), read(kept + file)) == (b"old", b"new"), "the wrong versions of " + path)
        check(os.path.dirname(private) == c.mnt(1), private)
        check(stat.S_IMODE(os.stat(private).st_mode) == 0o700 and not os.listxattr(private), "inherited rights")
        check(can_read(USER, GROUP, top + path + file), "the user cannot reach the mount")
        check(not can_read(USER, GROUP, kept + file) and not can_read(OTHER, 0, kept + file), "others read " + kept)


@test(shared=True, nodes=1)
def the_previous_version_stays_in_its_quota(c):
    top = changed(c, "limits", "inner/a/file", "inner/a/dir/file", "b/file")
    set_quota(top)
    set_quota(top + "/inner")
    os.link(top + "/inner/a/file", top + "/inner/link") # such a file cannot change its quota
    for path, quota in ("/inner/a/file", "/inner"), ("/inner/a/dir", "/inner"), ("/b/file", ""), ("/inner", ""):
        kept = kept_by(restore("limits", top + path))
        check(os.path.dirname(os.path.dirname(kept)) == top + quota, "%s is kept as %s" % (path, kept))


@test(shared=True, nodes=1)
def keeping_a_version_needs_only_the_room_of_the_copy(c):
    top = changed(c, "tight", "a/file")
    set_quota(top)
    used = int(os.getxattr(top, "paxfs.usage").split(b"inodes=")[1])
    set_quota(top, "--inodes", str(used + 1))
    check_says(restore("tight", top + "/a/file", expect=1), "quota exceeded")
    check(not private_directories(top), "a refusal has left a directory")
    set_quota(top, "--inodes", str(used + 2))
    undo(restore("tight", top + "/a/file")) # the quota is full by then
    check(read(top + "/a/file") == b"new", "not undone")
    shutil.rmtree(*private_directories(top))
    restore("tight", top + "/a/file")


@test(shared=True, nodes=1)
def the_printed_command_gets_every_version_back(c):
    names = "plain", "a b", "it's $(true) \"*\"", "-rf", "two\nlines\x1b", r"a\x0ab", os.fsdecode(b"\xff"), "n" * 255
    top = changed(c, "odd", *("%s/%s" % (name, name) for name in names))
    for name in names:
        directory = os.path.join(top, name)
        file = os.path.join(directory, name)
        for path in file, directory:
            inode = os.stat(path).st_ino
            output = undo(restore("odd", path.replace("\\", r"\x5c")))
            check((read(file), os.stat(path).st_ino) == (b"new", inode), "%r is not back" % path)
            output = undo(output)
            check(read(file) == b"old", "the restored %r was lost" % path)
            undo(output)
    file, outputs = top + "/plain/plain", []
    for version in b"1", b"2", b"3":
        write(file, version)
        outputs.append(restore("odd", file))
    undo(outputs[0])
    check(read(file) == b"1", "a later restore has replaced a kept version")
    os.unlink(file)
    undo(outputs[1])
    check(read(file) == b"2" and not os.path.exists(os.path.dirname(kept_by(outputs[1]))), "a deleted path")


@test(shared=True, nodes=1)
def getting_a_version_back_refuses_wrong_paths_and_locked_files(c):
    top = changed(c, "careful", "dir/file", "other")
    file = top + "/dir/file"
    output = restore("careful", file)
    kept = kept_by(output)
    for arguments, message in (((file, kept), "is not a previous version"), ((c.mnt(1), file), "is not a previous version"),
                               ((os.path.dirname(kept), file), "is not a previous version"),
                               ((kept, os.path.dirname(kept)), "nothing was restored"),
                               ((kept, top + "/other"), "another name"),
                               ((kept + "x", file), "cannot find"), ((kept, c.mnt(1)), "is a mount point"),
                               ((kept, file, "--in-place"), "excludes"), ((kept, file, "--to", top + "/x"), "excludes")):
        check_says(restore("--previous", *arguments, expect=1), message)
    with locked(file):
        check_says(undo(output, expect=1), "it is in use")
    set_quota(top)
    check_says(undo(output, expect=1), "different quotas")
    run(PAXFS, "quota", "remove", top)
    check((read(file), read(kept)) == (b"old", b"new"), "a refusal has changed a version")
    result = json.loads(restore("--previous", kept, file, "--json"))
    check(result == {"name": None, "path": file, "previous_path": kept} and read(file) == b"new", result)


@test(shared=True)
def later_writes_of_open_descriptors_are_kept_and_announced(c):
    top = changed(c, "logs", "file", "dir/file")
    for path, file in ("/file", ""), ("/dir", "/file"):
        with open(top + path + file, "ab", 0) as here, open(c.mnt(2, "logs") + path + file, "ab", 0) as there:
            output = restore("logs", top + path)
            check_says(output, "descriptor %d of process %d stays" % (here.fileno(), os.getpid()), "on any host")
            here.write(b" here")
            there.write(b" there")
            check(read(kept_by(output) + file) == b"new here there", "a write is lost")
            undo(output)
            there.write(b" again")
        check(read(top + path + file) == b"new here there again", "a write is lost after the return")
    with open(top + "/file", "rb"):
        check("warning" not in restore("logs", top + "/file"), "a warning about a reader")


@test(nodes=1)
def a_user_keeps_the_previous_version_in_the_highest_writable_directory(c):
    program = admit_users(c)
    top = changed(c, "home", "me/www/file", "me/www/frozen/file", "me/www/roots/file", "tmp/mine", "tmp/roots")
    run("chown", "-R", "%d:%d" % (USER, USER), top + "/me", top + "/tmp/mine")
    os.chown(top + "/me/www/roots", 0, 0)
    os.chmod(top + "/me/www/frozen", 0o555)
    os.chmod(top + "/tmp", 0o1777)
    command = program, "snapshot", "restore", "home"
    for path in "/tmp/roots", "/me/www/roots":
        check_says(as_user(*command, top + path, expect=1).output, "nothing was restored", "as root")
    check(not private_directories(top), "a refusal has left %s" % private_directories(top))
    for path, file, home in ("/me/www/file", "", "/me"), ("/me/www/frozen", "/file", "/me"), ("/tmp/mine", "", "/tmp"):
        output = as_user(*command, top + path).output
        kept = kept_by(output)
        check(os.path.dirname(os.path.dirname(kept)) == top + home, kept)
        check(can_read(USER, USER, kept + file) and not can_read(OTHER, USER, kept + file), "the readers of " + kept)
        undo(output, as_user, c.dir)
        check(read(top + path + file) == b"new", path + " is not back")
    check(stat.S_IMODE(os.stat(top + "/me/www/frozen").st_mode) == 0o555, "the mode of a read-only directory")
    set_quota(top + "/me/www")
    os.chmod(top + "/me/www", 0o300) # its user cannot see the quota
    check(kept_by(as_user(*command, top + "/me/www/file").output).startswith(top + "/me/www/"), "another quota")


@test(shared=True, nodes=1)
def a_replaced_directory_does_not_redirect_root(c):
    """The owner of the quota's directory can rename everything in it."""
    top, outside = changed(c, "swapped", "www/file"), c.mnt(1, "swapped-outside")
    os.mkdir(outside, 0o700)
    write(outside + "/file", b"secret")
    set_quota(top)
    with paused([PAXFS, "snapshot", "restore", "swapped", top + "/www/file"], "renameat2", 2) as process:
        private, = private_directories(top)
        os.rename(private, top + "/moved")
        os.symlink(outside, private)
    check(read(top + "/moved/file") == b"new", process.output)
    private = os.path.dirname(kept_by(process.output))
    check_says(undo(process.output, expect=1), "cannot open directory")
    os.unlink(private)
    os.rename(top + "/moved", private)
    os.chown(private, USER, USER)
    check_says(undo(process.output, expect=1), "is not your directory")
    os.chown(private, 0, 0)
    os.rename(top + "/www", top + "/away")
    os.symlink(outside, top + "/www")
    check_says(undo(process.output, expect=1), "symbolic link")
    check(os.listdir(outside) == ["file"] and read(outside + "/file") == b"secret", "the other directory has changed")


@test(nodes=1)
def previous_versions_of_volumes_are_no_volumes(c):
    def volume(*arguments):
        return run(PAXFS, "volume", *arguments, "--state", c.state(1)).output

    volume("create", "web", "--size", "10M")
    top = changed(c, "volumes", "web/data/html/file")
    check(kept_by(restore("volumes", top + "/web/data/html/file")).startswith(top + "/web/data/.paxfs-previous-"),
          "outside the volume's quota")
    restore("volumes", top + "/web")
    check("warning" not in volume("list") and len(volume("list").splitlines()) == 2, volume("list"))
