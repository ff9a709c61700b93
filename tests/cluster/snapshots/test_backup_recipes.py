"""Runs the manual's recipes for rclone, restic, borg, SQLite, uploads, Samba, deploys and moving data in."""
import contextlib, glob, os, pathlib, re, signal, sqlite3, subprocess, time

from backup_directories import Directory
from backups import check_says, fill_tree, tree_of
from failover_recipes import code_blocks
from harness import PAXFS, Failed, check, free_port, run, test, wait_until
from snapshots import snapshot, snapshot_json, snapshot_names
from streams import MIB, buffered_writes, up


class Recipe:
    """The code blocks of a section, with their paths moved into the test's directory."""

    def __init__(self, c, heading):
        paths = {"/srv/shared": c.mnt(1), "/mnt/backup": c.dir, "/etc": c.dir, "/run": c.dir}
        self.c = c
        self.blocks = [re.sub("|".join(paths), lambda m: paths[m[0]], block)
                       for block in code_blocks(heading, "RECIPES.md")]
        self.prelude = 'paxfs() { "%s" "$@" --state "%s"; }\n' % (PAXFS, c.state(1))
        self.prelude += "".join(re.findall(r"^export .*\n", self.blocks[0], re.M))
        self.environment = {"PATH": os.environ["PATH"], "HOME": c.dir}
        pathlib.Path(c.dir, "backup-password").write_text("secret")

    def shell(self, script, **options):
        return run("sh", "-ec", self.prelude + script, cwd=self.c.dir, env=self.environment, **options)

    def run(self, block, **options):
        return self.shell(self.blocks[block], **options)


@test(nodes=1)
def the_rclone_recipe_mirrors_backups_but_not_their_loss(c):
    recipe, d = Recipe(c, "Remote copies with rclone"), Directory(c, "--keep", "last=1", name="paxfs")
    recipe.environment.update(RCLONE_CONFIG_OFFSITE_TYPE="alias", RCLONE_CONFIG_OFFSITE_REMOTE=c.dir + "/remote")
    for _ in range(2):
        d.back_up("--full")
        recipe.run(0)
    os.truncate(d.files()[0], 100)
    check_says(recipe.run(0, expect=None), "immutable file modified")
    os.rename(d.path, d.path + ".lost")
    os.mkdir(d.path)
    recipe.run(0, expect=2)
    Directory(c, name="paxfs")
    recipe.run(0)
    recipe.run(1)
    d.path, = glob.glob(c.dir + "/fetched/*")
    d.check_has("2.0")
    d.check_current()


@test(nodes=1)
def the_rclone_recipe_copies_new_backups_and_keeps_the_copies_of_lost_ones(c):
    recipe, d = Recipe(c, "Remote copies with rclone"), Directory(c, "--keep", "last=9", name="paxfs")
    recipe.environment.update(RCLONE_CONFIG_OFFSITE_TYPE="alias", RCLONE_CONFIG_OFFSITE_REMOTE=c.dir + "/remote")
    for arguments in (), (), ("--full",):
        d.back_up(*arguments)
    recipe.run(0)
    os.truncate(d.files()[2], 100)
    os.unlink(d.files()[0])
    check_says(d.back_up(expect=2), "fetch that backup from the mirror")
    d.back_up(expect=2)
    recipe.run(0)
    recipe.run(1)
    d.path, = glob.glob(c.dir + "/fetched/*")
    d.check_has("1.0 1.1 2.0 3.0 3.1")
    run(PAXFS, "backup", "verify", d.path)


# The recipe in the manual of 0.14.1.
UNFILTERED_MIRROR = """cd paxfs
id=$(sed -n 's/^id=//p' paxfs-backups)
flock paxfs-backups.lock rclone sync --immutable --include '/*.pax' . "offsite:paxfs/${id:?}"
"""


def check_mirror_of_missing_files(c, script=None):
    recipe = Recipe(c, "Remote copies with rclone")
    recipe.environment.update(RCLONE_CONFIG_OFFSITE_TYPE="alias", RCLONE_CONFIG_OFFSITE_REMOTE=c.dir + "/remote")
    d = Directory(c, "--keep", "last=99", "--full-every", 1, name="paxfs")

    def run_service(*codes):
        for code in codes:
            result = d.back_up(expect=code)
            if code == 0:
                recipe.shell(script or recipe.blocks[0], expect=None)
        return result

    def copies_of(file):
        return glob.glob("%s/remote/paxfs/*/%s" % (c.dir, os.path.basename(file)))

    run_service(0, 0)
    fetched, abandoned = d.files()
    os.unlink(fetched)
    pathlib.Path(fetched + ".lost").touch() # as 0.14.2 leaves it
    check_says(run_service(2, 2), fetched + " is missing", "every run exits with 2")
    d.check_has("2.0 3.0 4.0")
    run("cp", "-p", *copies_of(fetched), fetched)
    run_service(0)
    d.check_clean()

    os.truncate(abandoned, 3000)
    run_service(2, 0)
    os.unlink(abandoned)
    run_service(2)
    d.command("prune", expect=2)
    check_says(run_service(2), "paxfs backup prune %s --lost" % d.path)
    run(PAXFS, "backup", "verify", *copies_of(abandoned))
    d.command("prune", "--lost")
    run_service(0)
    d.check_clean()

    expiring = d.files()[-1]
    os.unlink(expiring)
    d.command("init", "--keep", "last=3")
    run_service(2, 2)
    run(PAXFS, "backup", "verify", *copies_of(expiring))
    run_service(0)
    d.check_clean()
    check(not copies_of(expiring) and all(map(copies_of, d.files())), "the mirror has not caught up")


@test(nodes=1)
def the_rclone_recipe_pauses_until_a_missing_backup_is_back_given_up_or_expired(c):
    check_mirror_of_missing_files(c)


@test(nodes=1)
def the_rclone_recipe_of_0_14_1_keeps_the_copy_of_a_missing_backup(c):
    check_mirror_of_missing_files(c, UNFILTERED_MIRROR)


@test(nodes=1)
def the_encryption_recipe_hides_names_and_data_and_restores_with_only_the_password(c):
    recipe, d = Recipe(c, "Encrypted copies in an object store"), Directory(c, name="paxfs")
    recipe.prelude = 'paxfs() { "%s" "$@"; }\n' % PAXFS
    definition = recipe.blocks[0].replace("type = s3", "type = local").replace("BUCKET", c.dir + "/BUCKET")
    pathlib.Path(c.mnt(1, "letter")).write_text("confidential")
    d.back_up()
    d.back_up()
    recipe.shell(definition)
    Recipe(c, "Remote copies with rclone").run(0)
    run("grep", "-r", "confidential", d.path)
    run("grep", "-r", "confidential", c.dir + "/BUCKET", expect=1)
    check(not list(pathlib.Path(c.dir, "BUCKET").rglob("*.pax*")), "the names are readable")
    recipe.shell("rm -r .config; echo wrong >backup-password\n" + definition)
    check_says(recipe.run(1, expect=3), "directory not found")
    recipe.shell("rm -r .config; echo secret >backup-password\n" + definition)
    recipe.run(1)
    d.path, = glob.glob(c.dir + "/fetched/*")
    d.check_current()


def check_sqlite_recipe(c, mode):
    recipe, path = Recipe(c, "Backing up a live SQLite database"), c.mnt(2, "app/app.db")
    os.mkdir(c.mnt(2, "app"))
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as db:
        # The small cache makes the open transaction write to the files.
        db.executescript("""PRAGMA journal_mode = %s; PRAGMA cache_size = 5; CREATE TABLE t(state, padding);
            WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 50)
            INSERT INTO t SELECT 'saved', zeroblob(3000) FROM n;
            BEGIN; UPDATE t SET state = 'later'""" % mode)
        recipe.run(0)
        db.execute("COMMIT")
    run("sqlite3", path, ".dbconfig no_ckpt_on_close on", "DELETE FROM t") # leaves app.db-wal
    os.rename(path, path + ".old")
    recipe.run(0, expect=1)
    check(not snapshot_names(c, 1), "the snapshot was left behind")
    recipe.run(1)
    found = run("sqlite3", path, "PRAGMA integrity_check; SELECT state, count(*) FROM t GROUP BY state").output
    check(found == "ok\nsaved|50\n", found)


@test()
def the_sqlite_recipe_saves_the_commits_in_the_wal_of_another_host(c):
    check_sqlite_recipe(c, "WAL")


@test()
def the_sqlite_recipe_rolls_back_the_open_transaction_of_another_host(c):
    check_sqlite_recipe(c, "DELETE")


@test(up=False)
def the_upload_recipe_is_buffered_and_publishes_the_whole_file(c):
    recipe, data = Recipe(up(c), "Uploads with `buffered`"), os.urandom(2 * MIB)
    pathlib.Path(c.dir, "video.mp4").write_bytes(data)
    c.claim(1, "uploads")

    def is_buffered():
        recipe.shell(recipe.blocks[0].replace("HOST", "-D /usr/lib/openssh/sftp-server"))
        return buffered_writes(c, 1) > 0
    wait_until(is_buffered, 20, "an upload is buffered")
    check(os.listdir(c.mnt(2, "uploads")) == ["video.mp4"], "the upload was not renamed")
    check(pathlib.Path(c.mnt(2, "uploads/video.mp4")).read_bytes() == data, "the upload differs")


def back_up_twice_and_restore(c, program, init):
    """Returns the output of the second backup, before which only a/b/f1 has changed."""
    recipe = Recipe(c, program)
    fill_tree(c.mnt(1))
    changing = pathlib.Path(c.mnt(1, "a/b/f1"))
    changing.touch() # borg does not cache the newest file
    check(recipe.run(0, expect=None).code != 0, "the script succeeded without a repository")
    check(c.status(1)["last_backup"]["slot"] == 0, "a failed backup was recorded")
    recipe.shell(init)
    recipe.run(0)
    first = c.status(1)["last_backup"]["slot"]
    snapshot(c, 1, "create", program) # as after a kill
    changing.write_text("changed")
    output = recipe.run(0).output
    check(c.status(1)["last_backup"]["slot"] > first > 0, "the backups were not recorded")
    check(not snapshot_names(c, 1), "the snapshot was left behind")
    recipe.run(1)
    check(tree_of(c.dir + "/recovered") == tree_of(c.mnt(1)), "the restored files differ")
    return output


@test(nodes=1)
def the_restic_recipe_reads_only_changed_files_and_restores(c):
    output = back_up_twice_and_restore(c, "restic", "restic init")
    check(re.search(r"Files: +0 new, +1 changed, +40 unmodified", output), output)


@test(nodes=1)
def the_borg_recipe_reads_only_changed_files_and_restores(c):
    output = back_up_twice_and_restore(c, "borg", "borg init --encryption repokey")
    check(re.findall(r"^[AME] (.*)", output, re.M) == ["a/b/f1"], output)


@contextlib.contextmanager
def samba(c, share):
    """Serves @share to guests on the loopback address. Yields a function that runs a command of smbclient."""
    home, port = pathlib.Path(c.dir, "samba"), free_port(1)
    home.mkdir()
    places = "private dir", "lock directory", "state directory", "cache directory", "pid directory", "ncalrpc dir"
    lines = ["[global]", "interfaces = 127.0.0.1", "bind interfaces only = yes", "smb ports = %d" % port,
             "disable netbios = yes", "load printers = no", "map to guest = bad user", "guest ok = yes",
             "log file = %s/log" % home, *("%s = %s" % (place, home) for place in places), share]
    config = home / "smb.conf"
    config.write_text("\n".join(lines))

    def client(command, **options):
        return run("smbclient", "-s", config, "-p", port, "-U", "%", "//127.0.0.1/office", "-c", command, **options)

    with subprocess.Popen(["smbd", "--foreground", "--no-process-group", "-s", config, "-l", home],
                          stdin=subprocess.PIPE, start_new_session=True) as server:
        try:
            wait_until(lambda: server.poll() is not None or "REFUSED" not in client("ls", expect=None).output, 20, "smbd")
            client("ls")
            yield client
        except Failed:
            print(*(log.read_text() for log in home.glob("log*")))
            raise
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(server.pid, signal.SIGKILL)


def time_names(c):
    """The name by time of each snapshot, oldest first."""
    return [time.strftime("@GMT-%Y.%m.%d-%H.%M.%S", time.gmtime(entry["time_s"]))
            for entry in snapshot_json(c, 1, "list")["snapshots"]]


@test(nodes=1)
def the_samba_recipe_shows_the_snapshots_of_all_rules(c):
    recipe = Recipe(c, "Samba with Previous Versions")
    for directory in pathlib.Path(c.mnt(1)).parents[:4]: # up to that of the test run
        os.chmod(directory, 0o755)
    os.makedirs(c.mnt(1, "office/letters"))
    letter, versions = pathlib.Path(c.mnt(1, "office/letters/one")), {}
    for rule in "monthly", "weekly", "daily", "hourly":
        letter.write_text(rule)
        snapshot(c, 1, "schedule", rule + "=2")
        wait_until(lambda: any(name.startswith(rule) for name in snapshot_names(c, 1)), 20, "the snapshot")
        versions[time_names(c)[-1]] = rule
        time.sleep(1.01 - time.time() % 1)
    letter.write_text("present")
    with samba(c, recipe.blocks[1]) as client:
        check_says(client("get %s/letters/one -" % min(versions), expect=1), "NT_STATUS_") # only root has access
        recipe.run(0)
        listed = set(re.findall(r"^@GMT\S+", client("allinfo letters/one").output, re.M))
        check(len(versions) == 4 and listed >= set(versions), "listed %s of %s" % (listed, versions))
        letter.unlink()
        for name, rule in versions.items():
            check_says(client("get %s/letters/one -" % name), rule)
        check_says(client("ls %s/letters/*" % min(versions)), " one ")


@test(nodes=1)
def the_list_by_time_has_the_first_snapshot_of_each_second(c):
    for i in range(12):
        pathlib.Path(c.mnt(1, "file")).write_text(str(i))
        snapshot(c, 1, "create", "s%d" % i)
    names, top = time_names(c), pathlib.Path(c.mnt(1, ".paxfs/snapshots-by-time"))
    check(os.listdir(top) == sorted(set(names)), "%s, not %s" % (os.listdir(top), names))
    for name in set(names):
        check((top / name / "file").read_text() == str(names.index(name)), "%s is another snapshot" % name)
    first = top / names[0]
    output = run("sh", "-ec", "ls ../../snapshots/s0 >/dev/null; env pwd -P", cwd=first).output
    check(output == "%s\n" % first, "the other name moved the working directory to %s" % output)
    check_says(run("sh", "-c", "echo x >file", cwd=first, expect=2), "Read-only")
    run("cp", first / "file", c.mnt(1, "copy"))
    check(pathlib.Path(c.mnt(1, "copy")).read_text() == "0", "the copy differs")
    snapshot(c, 1, "delete", *snapshot_names(c, 1))
    check(not os.listdir(top) and not first.exists(), "a deleted snapshot is still there")


@test(nodes=1)
def the_deploy_recipe_switches_between_complete_releases(c):
    recipe, site = Recipe(c, "Atomic deploys"), pathlib.Path(c.mnt(1, "site"))
    os.mkdir(c.dir + "/build")
    for release in "42", "43":
        pathlib.Path(c.dir, "build/index.html").write_text(release * int(release))
        recipe.shell(recipe.blocks[0].replace("releases/42", "releases/" + release))
        check((site / "current/index.html").read_text() == release * int(release), "%s is not current" % release)
    recipe.shell("cd %s\n" % site + "\n".join(recipe.blocks[0].splitlines()[-3:]))
    check((site / "current/index.html").read_text() == "42" * 42, "the rollback has had no effect")
    check(sorted(os.listdir(site)) == ["current", "releases"], "the site has %s" % os.listdir(site))
    check(os.listdir(site / "releases/42") == ["index.html"], "a link was made inside the previous release")


def make_old_files(top):
    """Files with everything that a copy can lose: a hard link, a hole, an owner, an ACL and an attribute."""
    os.makedirs(top)
    run("sh", "-ec", "echo one >one; ln one link; truncate -s 8M sparse; chown 1234:5678 sparse; echo old >obsolete;"
        "setfacl -m u:1001:rw one; setfattr -n user.color -v red one", cwd=top)


def check_moved_files(top, names):
    check(sorted(os.listdir(top)) == names, "the copy has %s" % os.listdir(top))
    sparse = os.stat(top + "/sparse")
    check((sparse.st_uid, sparse.st_gid, sparse.st_size) == (1234, 5678, 8 * MIB), "sparse has %s" % (sparse,))
    check(sparse.st_blocks * 512 < MIB, "the hole was filled")
    check(os.path.samefile(top + "/one", top + "/link") and os.stat(top + "/one").st_nlink == 2, "wrong hard links")
    check(sorted(os.listxattr(top + "/one")) == ["system.posix_acl_access", "user.color"], "wrong attributes")
    check_says(run("getfacl", "-n", top + "/one"), "user:1001:rw-")


@test(nodes=1)
def the_recipe_for_moving_data_in_keeps_all_attributes_and_finds_no_difference(c):
    recipe, old = Recipe(c, "Moving data in"), c.dir + "/old"
    first, last = (block.replace("/mnt/old", old) for block in recipe.blocks)
    make_old_files(old)
    recipe.shell(first)
    run("sh", "-ec", "rm obsolete; echo later >>one", cwd=old)
    output = recipe.shell(last).output
    check(not output, "the comparison has printed %s" % output)
    check_moved_files(c.mnt(1, "data"), ["link", "one", "sparse"])


@test(nodes=1)
def the_brick_recipe_omits_the_links_and_attributes_of_glusterfs(c):
    recipe, brick = Recipe(c, "Leaving GlusterFS from a brick"), c.dir + "/brick"
    make_old_files(brick)
    run("sh", "-ec", "mkdir .glusterfs .glusterfs-anonymous-inode-1; ln one .glusterfs/id;"
        "setfattr -n trusted.gfid -v id one", cwd=brick)
    output = recipe.shell("gluster() { :; }\n" + recipe.blocks[1].replace("/data/brick", brick)).output
    check(not output, "the comparison has printed %s" % output)
    check_moved_files(c.mnt(1, "data"), ["link", "obsolete", "one", "sparse"])
