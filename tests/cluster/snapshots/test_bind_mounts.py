"""Commands that take a path accept one in a bind mount of paxfs, or of one of its directories."""
import contextlib, json, os, signal, tempfile

from files import read, write
from harness import PAXFS, check, run, test
from job_reports import await_problems
from restores import check_says
from snapshots import paused


@contextlib.contextmanager
def bound(c, source, *options):
    point = tempfile.mkdtemp(prefix="bind point ", dir=c.dir)
    run("mount", "--bind", *options, source, point)
    try:
        yield point
    finally:
        run("umount", "--lazy", point)


def snapshot(*arguments, **options):
    return run(PAXFS, "snapshot", *arguments, **options).output


def start(c, name):
    """Returns a directory whose file sub/file has changed since the snapshot @name."""
    top = c.mnt(1, name, "a b")
    os.makedirs(top + "/sub")
    write(top + "/sub/file", b"old")
    snapshot("create", name, "--state", c.state(1))
    write(top + "/sub/file", b"new")
    return top


@test(shared=True, nodes=1)
def versions_are_listed_through_a_bind_mount(c):
    top = start(c, "listed")
    wanted = json.loads(snapshot("list", top + "/sub/file", "--json"))
    check(wanted["versions"], wanted)
    with bound(c, top) as part, bound(c, c.mnt(1)) as whole, bound(c, part + "/sub", "-o", "ro") as inner:
        for path, cwd in ((part + "/sub/file", None), (inner + "/file", None), ("file", part + "/sub"),
                          (inner + "/../" + os.path.basename(part) + "/sub/file", None)):
            check(json.loads(snapshot("list", path, "--json", cwd=cwd)) == wanted, "other versions of " + path)
        check_says(snapshot("list", whole + "/listed/a b/sub/file"), "listed")
        check_says(snapshot("list", part), "directory")
        check_says(snapshot("list", part + "/none"), "no snapshot contains " + top + "/none")


@test(shared=True, nodes=1)
def files_are_restored_through_a_bind_mount(c):
    top = start(c, "restored")
    with bound(c, top) as part, bound(c, top, "-o", "ro") as read_only:
        file = part + "/sub/file"
        for option in [], ["--in-place"]:
            check_says(snapshot("restore", "restored", read_only + "/sub/file", *option, expect=1), "read-only")
        check_says(snapshot("restore", "restored", part, expect=1), "is a mount point; use --in-place")
        check_says(snapshot("restore", "restored", read_only + "/sub/file", "--to", part + "/copy"), part + "/copy")
        check((read(file), read(top + "/copy")) == (b"new", b"old"), "the wrong file has changed")
        for arguments in [file], [file, "--in-place"], [part, "--in-place"]:
            write(file, b"new")
            snapshot("restore", "restored", *arguments)
            check(read(file) == b"old", "not restored: %s" % arguments)


@test(shared=True, nodes=1)
def a_restore_is_abandoned_through_a_bind_mount(c):
    top = start(c, "abandoned")
    with bound(c, top) as part:
        with paused([PAXFS, "snapshot", "restore", "abandoned", top, "--in-place"], "copy_file_range", 1) as process:
            os.killpg(process.pid, signal.SIGKILL)
        await_problems(c, "restore_incomplete")
        snapshot("abandon", part)
        await_problems(c)


@test(shared=True, nodes=1)
def the_other_commands_accept_a_bind_mount(c):
    top = start(c, "others")
    with bound(c, top) as part:
        run(PAXFS, "quota", "set", part + "/sub", "--bytes", "1M")
        check_says(run(PAXFS, "quota", "list", "--state", part).output, "/others/a b/sub")
        for arguments in (["locks", "--break", part + "/sub/file"], ["trace", part + "/sub/file"], ["status", "--state", part],
                          ["snapshot", "list", "--state", part], ["volume", "list", "--state", part]):
            run(PAXFS, *arguments)


@test()
def a_bind_mount_without_a_usable_path_is_refused_with_the_cause(c):
    top = start(c, "refused")
    with bound(c, top) as part:
        alone = 'umount --lazy "$1" && exec "$2" snapshot list "$3"' # as in a container
        check_says(run("unshare", "--mount", "sh", "-c", alone, "sh", c.mnt(1), PAXFS, part + "/sub", expect=1).output,
                   "snapshots need a mount of all of it")
        os.rename(c.mnt(2, "refused"), c.mnt(2, "moved"))
        os.makedirs(c.mnt(2, "refused", "a b", "sub"))
        write(c.mnt(2, "refused", "a b", "sub", "file"), b"other")
        result = run(PAXFS, "snapshot", "restore", "refused", part + "/sub/file", expect=1)
        check(read(top + "/sub/file") == b"other", "another directory has changed: %s" % result)


@test(shared=True, nodes=1)
def a_restore_through_a_bind_mount_does_not_write_to_a_covering_mount(c):
    top = start(c, "covered")
    other = c.mnt(1, "covered", "other")
    os.mkdir(other)
    with bound(c, top, "--make-private") as part:
        for source in ["-t", "tmpfs", "tmpfs"], ["--bind", other]:
            run("mount", *source, top + "/sub")
            try:
                check_says(snapshot("restore", "covered", part + "/sub/file", expect=1), "covered by another mount")
                check(not os.listdir(top + "/sub"), "the file was restored to the covering mount")
            finally:
                run("umount", top + "/sub")
        with bound(c, top + "/sub") as inner:
            run("mount", "--bind", inner, top + "/sub") # this cover shows the same files
            try:
                check_says(snapshot("list", part + "/sub/file"), "covered")
            finally:
                run("umount", top + "/sub")


@test(shared=True, nodes=1)
def a_link_from_a_bind_mount_to_the_whole_mount_is_followed(c):
    """Version 1.0.0 treats a bind mount as another filesystem, and therefore accepts such a path."""
    top = start(c, "linked")
    os.symlink(top + "/sub", top + "/absolute")
    os.symlink("sub", top + "/relative")
    with bound(c, top) as part:
        snapshot("restore", "linked", part + "/relative/file", expect=1)
        snapshot("restore", "linked", part + "/absolute/file")
        check(read(top + "/sub/file") == b"old", "not restored")


@test()
def a_bind_mount_is_accepted_after_its_source_has_returned(c):
    """The kernel then takes the source for deleted."""
    top = start(c, "returned")
    with bound(c, top) as part:
        os.rename(c.mnt(2, "returned", "a b"), c.mnt(2, "returned", "away"))
        check(not os.path.exists(top), "the old name is still there")
        refusal = snapshot("list", part + "/sub/file", expect=1)
        check("moved, removed" in refusal and "//deleted" not in refusal, refusal)
        os.rename(c.mnt(2, "returned", "away"), c.mnt(2, "returned", "a b"))
        snapshot("restore", "returned", part + "/sub/file")
        check(read(top + "/sub/file") == b"old", "not restored")
