"""`paxfs snapshot list PATH`."""
import json, os, shutil

from harness import PAXFS, check, run, test
from snapshots import snapshot
from trees import as_user, read, write

LIST = PAXFS, "snapshot", "list"


def versions(path, runner=run, **options):
    output = runner(*LIST, path, "--json", **options).output
    return [" ".join(version["snapshots"]) for version in json.loads(output.splitlines()[-1])["versions"]]


def refused(message, *arguments, runner=run):
    output = runner(*arguments, expect=1).output
    check(message in output, output)


@test(nodes=1)
def snapshot_list_shows_the_versions_of_a_path_and_a_failed_restore_names_them(c):
    top, path = c.mnt(1, "www"), c.mnt(1, "www/sub/my page")

    def rewrite(data):
        write(path, data)
        os.utime(path, (86400, 86400))

    os.makedirs(top + "/sub")
    for name, change in (("empty", lambda: None), ("one", lambda: rewrite(b"one")), ("read", lambda: read(path)),
                         ("changed", lambda: rewrite(b"two")), ("beside", lambda: write(top + "/sub/other", b"")),
                         ("gone", lambda: shutil.rmtree(top)), ("file", lambda: write(top, b""))):
        change()
        snapshot(c, 1, "create", name)
    check(versions(path) == ["one read", "changed beside"], versions(path))
    check(versions(top) == ["empty", "one read", "changed", "beside", "file"], versions(top))
    check(len(versions(c.mnt(1))) == 6, versions(c.mnt(1)))
    rows = [" ".join(line.split()) for line in run(*LIST, path).output.splitlines()[1:]]
    check(rows == ["read 1970-01-02 00:00:00 UTC 3 B one", "beside 1970-01-02 00:00:00 UTC 3 B changed"], rows)
    check(versions(top + "/never") == [] and "no snapshot contains" in run(*LIST, top + "/never").output, "not empty")

    os.unlink(top)
    os.makedirs(top + "/sub")
    for name in "empty", "gone", "mistyped":
        for options in [], ["--in-place"]:
            refused("newest first: beside, read; see paxfs snapshot list '%s'" % path,
                    PAXFS, "snapshot", "restore", name, path, *options)
    run(PAXFS, "snapshot", "restore", "read", path)
    check(read(path) == b"one", "the named snapshot has another version")


@test(nodes=1)
def snapshot_list_and_restore_explain_a_wrong_path(c):
    snapshot(c, 1, "create", "nightly")
    refused("omit the path", *LIST, c.dir)
    refused("omit either PATH or --state", *LIST, c.mnt(1), "--state", c.state(1))
    refused(".paxfs/snapshots/nightly", "env", "-C", c.dir, *LIST, "nightly")
    for name in "nightly", "other":
        output = run("env", "-C", c.mnt(1), *LIST, name).output
        check((c.mnt(1, ".paxfs/snapshots/" + name) in output) == (name == "nightly"), output)
    for options in [], ["--in-place"]:
        refused("no snapshot contains", PAXFS, "snapshot", "restore", "nightly", c.mnt(1, "never"), *options)


@test(nodes=1)
def snapshot_list_does_not_report_an_unreadable_path_as_missing(c):
    def user(_, *arguments, **options):
        return as_user(program, *arguments, **options)

    for parent in c.dir, os.path.dirname(c.dir), os.path.dirname(os.path.dirname(c.dir)), c.node(1):
        os.chmod(parent, os.stat(parent).st_mode | 0o011)
    path, program = c.mnt(1, "dir/file"), shutil.copy(PAXFS, c.dir)
    os.makedirs(c.mnt(1, "dir/private"), 0o700)
    write(path, b"data")
    os.symlink(c.mnt(1, "dir"), c.mnt(1, "link"))
    for name in "a", "b":
        snapshot(c, 1, "create", name)
    refused("symbolic link", *LIST, c.mnt(1, "link/file"))
    refused("not below a paxfs mount point", *LIST, c.state(1))
    refused("ordinary path", *LIST, c.mnt(1, ".paxfs/snapshots/a/dir/file"))
    refused("usage", *LIST, path, path)
    refused("usage", *LIST, path, "--state", c.state(1))
    refused("Permission denied", *LIST, path, runner=user)
    snapshot(c, 1, "access", "all")
    check(versions(path, user) == ["a b"], "a user with access sees no versions")
    refused("Permission denied", *LIST, c.mnt(1, "dir/private/file"), runner=user)
    check(user(*LIST, c.mnt(1, "dir")).output.count("(not compared)") == 2, "unreadable trees count as equal")
    os.chmod(c.mnt(1, "dir"), 0o700)
    snapshot(c, 1, "create", "closed")
    check(versions(path, user, expect=1) == ["a b"], "one unreadable snapshot hides the others")
