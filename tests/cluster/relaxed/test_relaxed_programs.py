"""Real programs, and the workloads of other tests, with the mount option `relaxed`.

The tests of speed count the changes and syncs that were not early. Each of them costs its program a round trip."""
import contextlib, io, os, random, sqlite3, tarfile

import early_changes, harness, light_member, memory, outages
from early_changes import early_count, early_total
from files import mode_of, read, write
from harness import TESTS, check, note, run, test
from sqlite_users import requests
from unconfirmed import fsync

CHANGES = ("write", "copy_file_range", "setattr", "setxattr", "removexattr", "fallocate", "create", "mknod", "mkdir", "link",
           "symlink", "rename", "unlink", "rmdir", "fsync")


def count_waits(c, k, action):
    before = requests(c, k, *CHANGES) - early_count(c, k)
    action()
    return requests(c, k, *CHANGES) - early_count(c, k) - before


def check_waits(c, k, limit, prepare):
    """prepare(directory) returns the action. On a busy machine, a host can lose its lease, so the best attempt counts.
    Returns the directory of that attempt, relative to the mount."""
    counts = []
    for attempt in range(10):
        name = "attempt%d" % attempt
        action = prepare(c.claim(k, name))
        counts.append(count_waits(c, k, action))
        if counts[-1] <= limit:
            note("%d calls were not early" % counts[-1])
            return name
    raise harness.Failed("more than %d calls were not early: %s" % (limit, counts))


@test(up=False)
def a_checkpoint_does_not_wait_for_each_page(c):
    def prepare(directory):
        db = stack.enter_context(contextlib.closing(sqlite3.connect(directory + "/db", isolation_level=None)))
        db.executescript("""CREATE TABLE pages AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 600)
            SELECT 2 AS version, randomblob(3000) AS body FROM n;
            PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 0; UPDATE pages SET version = 3 WHERE rowid % 2""")
        return lambda: check(db.execute("PRAGMA wal_checkpoint").fetchone()[2] >= 300, "the checkpoint is too small")

    k = early_changes.up(c).follower()
    with contextlib.ExitStack() as stack:
        name = check_waits(c, k, 75, prepare)
    with contextlib.closing(sqlite3.connect(c.mnt(k % 3 + 1, name, "db"))) as db:
        check(db.execute("SELECT sum(version) FROM pages").fetchone() == (1500,), "another host reads old rows")


@test(up=False)
def sed_does_not_wait_for_each_write(c):
    def prepare(directory):
        write(directory + "/dump.sql", dump)
        return lambda: run("sed", "-i", "s/old/new/", directory + "/dump.sql")

    dump = b"".join(b"insert into links values ('http://old.example/page/%d');\n" % n for n in range(50000))
    k = early_changes.up(c).follower()
    name = check_waits(c, k, 50, prepare)
    check(read(c.mnt(k % 3 + 1, name, "dump.sql")) == dump.replace(b"old", b"new"), "another host reads wrong data")


@test(up=False)
def tar_waits_about_once_per_file(c):
    files, archive = {"src/f%d" % i: random.randbytes(4096) for i in range(60)}, os.path.join(early_changes.up(c).dir, "files.tar")
    with tarfile.open(archive, "w") as tar:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode, entry.mtime = len(data), 0o664, 1700000000
            tar.addfile(entry, io.BytesIO(data))
    k = c.follower()
    top = check_waits(c, k, 1.5 * len(files), lambda directory: lambda: (run("tar", "-C", directory, "-xf", archive), fsync(directory)))
    with outages.cut(c, k):
        for name, data in files.items():
            path = c.mnt(k % 3 + 1, top, name)
            check((read(path), mode_of(path), os.stat(path).st_mtime) == (data, 0o664, 1700000000), name + " is wrong")


@test(up=False)
def a_copy_within_the_mount_waits_once_per_file(c):
    def prepare(directory):
        os.mkdir(directory + "/template")
        for name, data in files.items():
            write(os.path.join(directory, "template", name), data)
        return lambda: copy_all(directory)

    def copy_all(directory):
        for name, data in files.items():
            with open(os.path.join(directory, "template", name), "rb") as source, open(directory + "/" + name, "xb") as copy:
                check(os.copy_file_range(source.fileno(), copy.fileno(), len(data)) == len(data), "a short copy")

    files = {"f%d" % i: random.randbytes(3000) for i in range(60)}
    k = early_changes.up(c).follower()
    top = check_waits(c, k, 1.3 * len(files), prepare)
    for name, data in files.items():
        check(read(c.mnt(k % 3 + 1, top, name)) == data, name + " is wrong")


# ---- the workloads of other tests

def run_workload(c, name):
    """The hosts of the workloads share their directories, so other files must provide early changes."""
    def fill():
        for k in c.members():
            path = c.mnt(k, "own-%d" % k, "file")
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "wb", 0) as f:
                for line in early_changes.lines(50):
                    f.write(line)
            check(read(path) == b"".join(early_changes.lines(50)), "n%d reads wrong data" % k)

    memory.up(c.with_options("relaxed"))
    with light_member.repeating(fill):
        TESTS[name](c)
    check(early_total(c), "no change was early")


@test(up=False, limit=900)
def fsx_passes_on_relaxed_mounts(c):
    run_workload(c, "differential.files_changed_in_every_way_from_all_hosts_in_turn_have_the_bytes_of_a_model")


@test(up=False, limit=900)
def fsx_passes_on_one_relaxed_mount(c):
    k, seconds = early_changes.up(c).follower(), 300 if harness.LONG else 5
    for options in (), ("--aio",):
        before = early_count(c, k)
        run(memory.FSX, *options, c.claim(k, "fsx" + "".join(options)), "--seconds", seconds, timeout=seconds + 60)
        check(early_count(c, k) > before, "no change was early")
    note("%d early changes" % early_count(c, k))


@test(up=False, limit=900)
def calls_on_relaxed_mounts_are_linearizable(c):
    run_workload(c, "differential.what_any_process_sees_is_never_behind_what_has_returned_on_any_host")


@test(up=False, limit=400)
def relaxed_mounts_behave_like_a_local_disk(c):
    TESTS["differential.random_operations_on_random_hosts_do_what_a_local_disk_does"](c.with_options("relaxed"))
    check(early_total(c), "no change was early")


@test(up=False, limit=600)
def sqlite_loses_no_commit_on_relaxed_mounts(c):
    TESTS["sqlite_random.commits_survive_faults_with_write_behind"](early_changes.up(c))
    check(early_total(c), "no change was early")
