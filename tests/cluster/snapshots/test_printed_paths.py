"""Commands accept a path with or without its mount point."""
import json, os, shutil, signal, subprocess

from harness import PAXFS, check, run, test
from job_reports import await_problems
from restores import check_says, locked
from snapshots import paused, snapshot
from trees import USER, read, write

# Other tests have mounts too. This script leaves only the mount $1.
ALONE = '''findmnt -rn -t fuse.paxfs -o TARGET | tac | while read -r dir; do
               [ "$dir" = "$1" ] || umount -cil "$(printf %b "$dir")" 2>/dev/null
           done; shift; exec "$@"'''


def paxfs(*arguments, **options):
    return run(PAXFS, *arguments, **options).output


def alone(c, *arguments, **options):
    """Runs a command on a host whose only paxfs mount is that of n1."""
    return run("unshare", "--mount", "bash", "-c", ALONE, "bash", c.mnt(1), *arguments, cwd="/", **options).output


def first_record(*arguments, **options):
    with subprocess.Popen([PAXFS, "watch", *arguments, "--json"], stdout=subprocess.PIPE, **options) as process:
        try:
            return process.stdout.readline().decode()
        finally:
            process.kill()


@test()
def every_command_accepts_a_printed_path(c):
    """The host has a directory /var too."""
    state = "--state", c.state(1)
    for top in "var", "only in\npaxfs":
        os.makedirs(c.mnt(1, top, "a>b"))
        file = c.mnt(1, top, "a>b", "file")
        write(file, b"old")
        snapshot(c, 1, "create", "s")
        os.unlink(file)
        printed_dir, printed = (line.split(None, 1)[1] for line in snapshot(c, 1, "diff", "s").output.splitlines())
        for prefix, selection, cwd in (("", state, "/"), ("", ("--state", c.mnt(1)), c.mnt(2)), ("", (), c.mnt(1, top)),
                                       (c.mnt(1), state, "/")):
            def command(*arguments):
                return paxfs(*arguments, *selection, cwd=cwd)

            path, directory = prefix + printed, prefix + printed_dir
            versions = paxfs("snapshot", "list", path, "--json", *(() if prefix else selection), cwd=cwd)
            check(json.loads(versions)["versions"], "no versions of " + path)
            for options in (), ("--in-place",):
                write(file, b"new")
                command("snapshot", "restore", "s", path, *options)
                check(read(file) == b"old", "%s is not restored" % path)
            for name in [n for n in os.listdir(c.mnt(1, ".paxfs/snapshots")) if n != "s"]:
                snapshot(c, 1, "delete", name)
            with locked(file):
                check_says(command("locks", "--break", path), "1 lock of inode %d" % os.stat(file).st_ino)
            command("trace", path)
            check_says(first_record(directory, *selection, cwd=cwd), '"start"')
            listed = prefix + json.loads(command("quota", "set", directory, "--json"))["quotas"][0]["path"]
            for verb in "list", "take", "release", "share", "remove":
                command("quota", verb, listed)
        paxfs("snapshot", "restore", "s", printed, "--to", printed + ".copy", *state)
        check(read(file + ".copy") == b"old", "--to")
        snapshot(c, 1, "delete", "s")


@test(nodes=1)
def a_copy_with_the_directory_of_a_printed_path_is_beside_it(c):
    """The host has that directory too."""
    original, local = c.mnt(1) + c.dir + "/file", c.dir + "/file.old"
    os.makedirs(os.path.dirname(original))
    write(original, b"old")
    snapshot(c, 1, "create", "s")
    paxfs("snapshot", "restore", "s", c.dir + "/file", "--to", local, "--state", c.state(1))
    check(not os.path.exists(local), "the copy is on the host's disk")
    check(read(original + ".old") == b"old", "the copy differs")

    os.symlink(os.path.dirname(original), c.dir + "/link") # this path has a meaning on the host
    paxfs("snapshot", "restore", "s", c.dir + "/link/", "--to", c.dir + "/copy")
    check(read(c.dir + "/copy/file") == b"old", "--to has left the host")


@test(nodes=1)
def a_sole_mount_needs_no_selection(c):
    for path in c.dir, os.path.dirname(c.dir), os.path.dirname(os.path.dirname(c.dir)), c.node(1):
        os.chmod(path, os.stat(path).st_mode | 0o011)
    os.makedirs(c.mnt(1, "usr/lib"))
    write(c.mnt(1, "usr/lib/file"), b"old")
    snapshot(c, 1, "create", "s")
    snapshot(c, 1, "access", "all")
    shutil.rmtree(c.mnt(1, "usr")) # only the host and the snapshot have this name now
    user = "setpriv", "--reuid=%d" % USER, "--regid=%d" % USER, "--clear-groups", shutil.copy(PAXFS, c.dir)
    check_says(alone(c, *user, "snapshot", "list", "/usr/lib/file"), "FIRST IN")
    check_says(alone(c, PAXFS, "snapshot", "restore", "s", "/usr/"), "restored " + c.mnt(1, "usr"))
    check_says(alone(c, PAXFS, "quota", "set", "/"), " /\n")
    os.mkdir(c.mnt(1, "only-in-paxfs"))
    paxfs("quota", "set", c.mnt(1, "only-in-paxfs"), "--bytes", "1M")
    check_says(alone(c, PAXFS, "bench", "/only-in-paxfs", expect=1), c.mnt(1, "only-in-paxfs"), "MiB")


@test(nodes=1)
def the_path_in_the_status_abandons_its_restore(c):
    os.mkdir(c.mnt(1, "www"))
    write(c.mnt(1, "www/file"), b"old")
    snapshot(c, 1, "create", "s")
    write(c.mnt(1, "www/file"), b"new")
    with paused([PAXFS, "snapshot", "restore", "s", c.mnt(1, "www"), "--in-place"], "copy_file_range", 1) as process:
        os.killpg(process.pid, signal.SIGKILL)
    await_problems(c, "restore_incomplete")
    job, = json.loads(paxfs("status", "--json", "--state", c.state(1), expect=None))["jobs"]["restores"]
    paxfs("snapshot", "abandon", job["path"], "--state", c.state(1))
    await_problems(c)


@test()
def a_path_with_a_meaning_on_the_host_keeps_it(c):
    """The filesystem has each of these paths below its root too."""
    state, link, local = ("--state", c.state(1)), c.dir + "/link", c.dir + "/local"
    twins = [c.mnt(1) + path for path in (c.mnt(1, "www"), link, local)]
    for directory in c.mnt(1, "www"), *twins:
        os.makedirs(directory)
        write(directory + "/file", b"old")
    os.symlink(c.mnt(1, "www"), link)
    os.mkdir(local)
    snapshot(c, 1, "create", "s")
    for twin in twins:
        write(twin + "/file", b"new")
    for path in c.mnt(1, "www"), link + "/":
        shutil.rmtree(c.mnt(1, "www"))
        paxfs("snapshot", "restore", "s", path, *state)
        check(read(c.mnt(1, "www/file")) == b"old", path + " is not restored")
    paxfs("snapshot", "restore", "s", "/www/file", "--to", local + "/copy", *state)
    check(read(local + "/copy") == b"old", "--to has left the host")

    restore = "snapshot", "restore", "s"
    for arguments, message in (((*restore, "/www"), "select one with --state"),
                               ((*restore, "/", "--in-place", *state), "give its mount point"),
                               ((*restore, "/.", "--in-place", *state), "give its mount point"),
                               ((*restore, "//./", "--in-place", *state), "give its mount point"),
                               ((*restore, "/etc", *state), "not below a paxfs mount point"),
                               ((*restore, "www", *state), "not below a paxfs mount point"),
                               ((*restore, "/www/../../x", *state), "not below a paxfs mount point"),
                               ((*restore, "/www", "--state", local + "/none"), "state directory"),
                               ((*restore, "/www", "--state", local), "is not mounted"),
                               ((*restore, c.mnt(2, "www"), *state), "omit --state"),
                               (("snapshot", "abandon", c.mnt(2, "www"), *state), "omit --state"),
                               (("watch", c.mnt(2, "www"), *state), "omit --state")):
        check_says(paxfs(*arguments, cwd="/", expect=1), message)
    check(all(os.listdir(twin) == ["file"] and read(twin + "/file") == b"new" for twin in twins), "a twin has changed")
