"""A precious file as the argument, a forgotten word, or a misspelled name: the command fails, and destroys nothing."""
import glob, os, shutil, stat, subprocess

import outages
from backups import backup, check_says, shell, tree_of
from harness import PAXFS, PAXFSD, REPOSITORY, check, run, test, wait_until
from snapshots import paused, snapshot
from trees import read, write


def vault(c):
    path = os.path.join(c.dir, "vault")
    os.mkdir(path)
    return path


def write_backup(c, k, path, *options, **keywords):
    return run(PAXFS, "backup", path, *options, "--state", c.state(k), timeout=90, **keywords)


def refused(c, k, path, cause, *options, code=1):
    before = tree_of(os.path.dirname(path))
    check_says(write_backup(c, k, path, *options, expect=code), cause)
    check(tree_of(os.path.dirname(path)) == before, "the refused backup to %s has changed its directory" % path)


def check_has(name, *files):
    check_says(run(PAXFS, "backup", "ls", *files), " /%s\n" % name)


def unfinished(path):
    return glob.glob(path + ".paxfs-unfinished-*.new")


@test(nodes=1)
def a_backup_replaces_no_file_that_is_not_a_backup(c):
    top = vault(c)
    for name in "mon", "tue":
        snapshot(c, 1, "create", name)
    backup(c, 1, top + "/single")
    shell(top, """echo orders >orders.db; printf x >short; head -c 1M /dev/zero >zeros; tar -cf archive single
                  mkdir directory; mkfifo fifo; mknod device c 1 3; ln -s single link; ln -s nowhere dangling""")
    for options in (), ("--snapshot", "mon"), ("--snapshot", "tue", "--since", "mon"):
        for name in "orders.db", "short", "zeros", "archive":
            refused(c, 1, os.path.join(top, name), "not recognized as a paxfs backup", *options)
        for name in "directory", "fifo", "device", "link", "dangling":
            refused(c, 1, os.path.join(top, name), "not a regular file", *options)

    single = read(top + "/single")
    for draft in b"a draft", b"", single, single[:100]:
        write(top + "/single.new", draft)
        backup(c, 1, top + "/single")
        check(read(top + "/single.new") == draft, "the user's FILE.new was changed")

    with paused([PAXFS, "backup", top + "/late", "--state", c.state(1)], "fsync", 1) as process:
        write(top + "/late", b"created meanwhile")
    check(process.returncode == 1 and read(top + "/late") == b"created meanwhile", process.output)


@test(nodes=1)
def a_backup_needs_a_file_name(c):
    top = vault(c)
    for name, cause in ("", "name is empty"), ("new/", "names a directory"):
        check_says(write_backup(c, 1, name, cwd=top, expect=1), cause)
    check(not os.listdir(top), "a file is left")


@test(nodes=1)
def a_backup_replaces_no_file_in_the_state_directory(c):
    top, lock = vault(c), os.stat(c.state(1, "lock"))
    os.symlink(c.state(1), top + "/link")
    shell(c.state(1), "mkdir sub; touch sub/empty")
    for path in c.state(1, "lock"), top + "/link/lock", top + "/link/sub/empty":
        check_says(write_backup(c, 1, path, expect=1), "in the state directory")
    check(os.path.samestat(lock, os.stat(c.state(1, "lock"))), "the lock file was replaced")


@test(nodes=1)
def a_backup_to_a_full_disk_names_one_cause_and_keeps_the_earlier_file(c):
    top = vault(c)
    run("mount", "-t", "tmpfs", "-o", "size=4M", "none", top)
    try:
        backup(c, 1, top + "/latest")
        earlier = tree_of(top)
        write(c.mnt(1, "large"), os.urandom(8 << 20))
        snapshot(c, 1, "create", "mon")
        for name, *options in ("/latest",), ("/mon", "--snapshot", "mon"):
            result = write_backup(c, 1, top + name, *options, expect=1)
            check(len(result.output.splitlines()) == 1, result)
            check_says(result, "No space left", "no file was replaced")
        check(tree_of(top) == earlier, "the failed backup has changed its directory")
    finally:
        run("umount", top)


@test(nodes=1)
def a_backup_replaces_an_empty_file_and_a_single_backup_of_any_version(c):
    top = vault(c)
    path = os.path.join(top, "n" * 255)
    write(c.mnt(1, "file"), b"data")
    backup(c, 1, path)
    good = read(path)
    earlier = [b"", good, good[:20], good[:-1], good[:12] + bytes(4096) + good[4108:]]
    for archive in glob.glob(os.path.join(REPOSITORY, "tests/compat/*.tar.zst")):
        names = [name for name in run("tar", "-tf", archive).output.split() if name.endswith("whole/1.pax")]
        earlier += [subprocess.check_output(["tar", "-xOf", archive, name]) for name in names]
    check(len(earlier) > 10, "the archives of the releases have no backups")
    for contents in earlier:
        write(path, contents)
        backup(c, 1, path)
        check(read(path) != contents and stat.S_IMODE(os.stat(path).st_mode) == 0o600, "the file was not replaced")
    check_has("file", path)
    check(len(os.listdir(top)) == 1, "a temporary file is left")


@test(nodes=1)
def a_backup_replaces_no_file_of_a_chain(c):
    top = vault(c)

    def create_snapshots():
        for name in "mon", "tue", "wed":
            write(c.mnt(1, name), os.urandom(100))
            snapshot(c, 1, "create", name)

    create_snapshots()
    forms = {"mon": ("--snapshot", "mon"), "tue": ("--snapshot", "tue", "--since", "mon")}
    for name, options in forms.items():
        write_backup(c, 1, os.path.join(top, name), *options)
    chain = tree_of(top)
    for name, options in forms.items():
        for others in (), ("--snapshot", "wed"), ("--snapshot", "wed", "--since", "tue"), ("--snapshot", "tue"):
            refused(c, 1, os.path.join(top, name), "is the backup of snapshot '%s'" % name, *others)
        write_backup(c, 1, os.path.join(top, name), *options) # a repeat has had its effect
    check(tree_of(top) == chain, "a repeated command has changed the chain")

    for contents, cause in (read(top + "/mon")[:-1], "backup of snapshot"), (read(top + "/mon")[:100], "damaged or"):
        write(top + "/bad", contents)
        refused(c, 1, top + "/bad", cause)
        refused(c, 1, top + "/bad", "damaged or incomplete", *forms["mon"])

    snapshot(c, 1, "delete", "mon", "tue", "wed")
    create_snapshots()
    for name, options in forms.items():
        refused(c, 1, os.path.join(top, name), "first delete the file", *options)
    check_has("tue", top + "/mon", top + "/tue")


@test()
def a_backup_is_not_written_into_its_own_filesystem(c):
    top, inside = vault(c), "inside the filesystem"
    os.mkdir(c.mnt(1, "dir"))
    write(c.mnt(1, "dir/empty"), b"")
    snapshot(c, 1, "create", "mon")
    shell(top, "mkdir bound; ln -s %s link" % c.mnt(1, "dir"))
    run("mount", "--bind", c.mnt(1, "dir"), top + "/bound")
    try:
        for directory in c.mnt(1, "dir"), c.mnt(2, "dir"), top + "/link", top + "/bound":
            refused(c, 1, directory + "/empty", inside)
            refused(c, 1, directory + "/new", inside, "--snapshot", "mon")
            check_says(write_backup(c, 1, "new", cwd=directory, expect=1), inside)
            check_says(write_backup(c, 1, "init", directory + "/backups", expect=1), inside)
    finally:
        run("umount", top + "/bound")
    check_says(run("sh", "-c", '"$@" >"$0"', c.mnt(1, "dir/empty"), PAXFS, "backup", "-", "--state", c.state(1),
                   expect=1), inside)
    check(os.listdir(c.mnt(1, "dir")) == ["empty"] and not read(c.mnt(1, "dir/empty")), "something was written")

    write_backup(c, 1, "init", top + "/backups")
    shutil.move(top + "/backups", c.mnt(1, "backups"))
    os.symlink(c.mnt(1, "backups"), top + "/backups")
    check_says(write_backup(c, 1, "run", top + "/backups", expect=1), inside)
    check(not glob.glob(top + "/backups/*.pax"), "the run has added a backup")

    os.symlink(top, c.mnt(1, "out"))
    backup(c, 1, c.mnt(1, "out/single"))
    check_has("dir", top + "/single")


@test(limit=180)
def a_host_without_a_majority_fails_and_replaces_no_backup(c):
    top, cause = vault(c), "no majority confirmed"
    write(c.mnt(3, "early"), b"1")
    snapshot(c, 3, "create", "mon")
    write_backup(c, 3, "init", top + "/backups", "--keep", "last=1")
    write_backup(c, 3, "run", top + "/backups")
    write(top + "/empty", b"")
    c.check_equal()
    with outages.cut(c, 3):
        write(c.mnt(1, "late"), b"2")
        backup(c, 1, top + "/latest")
        refused(c, 3, top + "/latest", cause, code=2)
        refused(c, 3, top + "/empty", cause, "--snapshot", "mon", code=2)
        before = tree_of(top)
        check_says(write_backup(c, 3, "run", top + "/backups", "--full", expect=1), "paxfs: backup: no majority")
        check(tree_of(top) == before, "the run has changed the backup directory")
        result = write_backup(c, 3, "init", top + "/second", expect=1)
        check_says(result, "paxfs: backup: no majority", "the settings are stored")
        check("no effect" not in result.output, result)
        check_says(write_backup(c, 3, top + "/rescue", expect=2), cause)
        run("sh", "-c", '"$@" >"$0"', top + "/stream", PAXFS, "backup", "-", "--state", c.state(3), expect=2)
    check_has("late", top + "/latest")
    for name in "rescue", "stream":
        check_has("early", os.path.join(top, name))


@test()
def of_two_backups_to_one_name_the_older_one_never_wins(c):
    path = vault(c) + "/latest"
    command = [PAXFS, "backup", path, "--state", c.state(1)]
    with paused(command, "fsync", 1) as process:
        check_says(backup(c, 2, path, expect=1), "another backup is writing " + path)
    check(process.returncode == 0, process.output)

    with paused(command, "fsync", 1) as process: # as on a backup server whose locks do not reach the other host
        write(c.mnt(2, "newer"), b"")
        backup(c, 2, path + "2")
        os.rename(path + "2", path)
    check(process.returncode == 1 and "is newer than this backup" in process.output, process.output)
    check_has("newer", path)

    with paused(command, "fsync", 1) as process:
        process.kill()
    check(unfinished(path), "the killed backup has left no file")
    check_says(run(PAXFS, "backup", "verify", os.path.dirname(path)), "skipped " + unfinished(path)[0])
    backup(c, 2, path)
    check(not unfinished(path), "the file of the killed backup remains")


@test(nodes=1)
def a_misspelled_name_fails_in_every_command_for_backups_snapshots_and_volumes(c):
    top = vault(c)
    os.mkdir(c.mnt(1, "dir"))
    for line in ("volume create db", "volume create old", "volume remove old", "volume snapshot db@s",
                 "snapshot create s", "backup %s/single" % top, "backup init %s/backups" % top):
        outages.paxfs(c, 1, *line.split())
    with_state = """backup new --snapshot typo; backup new --snapshot s --since typo; backup run typo; backup record typo
        backup forget typo; backup forget backups --host typo; snapshot delete typo; snapshot delete s typo
        snapshot delete typo --dry-run; snapshot keep typo; snapshot diff typo; snapshot diff s typo
        snapshot schedule typo=1; snapshot access typo; snapshot access group typo; volume list typo
        volume create new --from typo; volume create new --from db@typo; volume create db --from typo
        volume resize typo 1M; volume access typo shared; volume access db typo; volume snapshot typo@s
        volume restore typo@s; volume restore db@typo; volume remove typo; volume remove typo@s; volume remove db@typo
        volume remove db@; volume undelete typo; volume purge typo; volume purge db; volume release typo n1
        volume release db typo; volume retention typo; volume list typo --snapshots; volume list typo --removed"""
    without_state = """backup ls typo; backup ls single /typo; backup extract single /typo --to out; backup verify typo
        backup list typo; backup prune typo; backup prune .; restore typo --new-cluster --state new
        snapshot restore typo {0}/dir; snapshot restore s {0}/typo; snapshot restore typo {0}/dir --in-place
        snapshot restore s {0}/typo --in-place; snapshot restore s {0}/dir --to single; snapshot abandon {0}/typo"""
    before = tree_of(top)
    for lines, state in (with_state, ["--state", c.state(1)]), (without_state, []):
        for line in lines.replace("\n", ";").split(";"):
            result = run(PAXFS, *line.format(c.mnt(1)).split(), *state, cwd=top, expect=None)
            check(result.code in (1, 2), "paxfs %s: %s" % (line.strip(), result))
    check(tree_of(top) == before, "a failed command has changed a file")
    for line in "list old --snapshots", "list db --removed", "remove db", "purge db", "list db --removed":
        outages.paxfs(c, 1, "volume", *line.split()) # a removed volume or a snapshot still has the name


@test(nodes=1)
def the_daemon_neither_overwrites_nor_deletes_another_file_as_its_pid_file(c):
    path = vault(c) + "/orders.db"
    c.stop(1)
    for contents, is_kept in (b"1 order\n", True), (b"1" * 100, True), (b"12345\n", False), (bytes(6), False):
        write(path, contents)
        with subprocess.Popen([PAXFSD, "--state", c.state(1), "--foreground", "--pid-file", path],
                              stderr=subprocess.DEVNULL) as daemon:
            try:
                wait_until(lambda: c.status(1), 30, "the daemon runs")
                check(read(path) == (contents if is_kept else b"%d\n" % daemon.pid), read(path))
            finally:
                daemon.terminate()
        check(os.path.exists(path) == is_kept, "after the daemon's exit, %r is treated wrongly" % contents)
    c.start(1)
