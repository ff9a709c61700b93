"""The workloads of other tests, and real programs, with the mount option `buffered`."""
import contextlib, itertools, os, random, sqlite3, time

import harness, light_member, memory, outages, streams
import minority_faults as faults
from harness import TESTS, check, note, run, test, wait_until
from services import Services
from streams import MIB, Stream, buffered_writes
from tool_trees import GIT
from trees import read, write


@contextlib.contextmanager
def beside_streams(c):
    """The workloads seldom fill a file themselves, so their calls need other buffered writes to wait for."""
    def fill(k):
        name = "stream-%d" % next(streams.numbers)
        os.mkdir(c.mnt(k, name))
        stream = Stream(c, k, name + "/file", sizes=(20000,))
        stream.write(MIB)
        stream.close()
        stream.check_complete()
        os.unlink(stream.path)

    def fill_all():
        for k in c.members():
            fill(k)

    def total():
        return sum(buffered_writes(c, k) for k in c.members())
    before = total()
    with light_member.repeating(fill_all):
        yield
    check(total() > before, "nothing was buffered")
    note("%d buffered writes" % (total() - before))


def run_workload(c, workload):
    memory.up(c.with_options("buffered"))
    with beside_streams(c):
        workload(c)


@test(up=False, limit=900)
def fsx_passes_on_buffered_mounts(c):
    run_workload(c, TESTS["differential.files_changed_in_every_way_from_all_hosts_in_turn_have_the_bytes_of_a_model"])


@test(up=False, limit=900)
def calls_on_buffered_mounts_are_linearizable(c):
    run_workload(c, TESTS["differential.what_any_process_sees_is_never_behind_what_has_returned_on_any_host"])


@test(up=False, limit=900)
def concurrent_calls_on_buffered_mounts_leave_one_tree(c):
    run_workload(c, TESTS["differential.many_processes_on_all_hosts_in_one_directory_leave_one_tree"])


@test(up=False, limit=400)
def buffered_mounts_behave_like_a_local_disk(c):
    TESTS["differential.random_operations_on_random_hosts_do_what_a_local_disk_does"](c.with_options("buffered"))


@test(up=False, limit=600)
def postgresql_loses_no_commit_on_buffered_mounts(c):
    TESTS["postgresql_failover.postgresql_loses_no_commit_in_failovers_of_every_kind"](streams.up(c))


def contents(number):
    return random.Random(number).randbytes(400000)


def commit_to_git(top, number):
    if number == 0:
        run("git", "init", top, env=GIT)
    run("dd", "if=/dev/urandom", "of=file", "bs=4k", "count=100", cwd=top) # git opens its own files with O_RDWR
    for words in ("add", "file"), ("commit", "-m", number):
        run("git", *words, cwd=top, env=GIT)


def count_in_git(top):
    run("git", "fsck", "--full", cwd=top, env=GIT)
    return int(run("git", "rev-list", "--count", "HEAD", cwd=top, env=GIT).output)


def commit_to_sqlite(top, number):
    with contextlib.closing(sqlite3.connect(top + "/db")) as db, db:
        db.execute("create table if not exists t (data)")
        db.execute("insert into t values (?)", (contents(number),))


def count_in_sqlite(top):
    with contextlib.closing(sqlite3.connect(top + "/db", timeout=outages.EXPIRY_S * harness.PATIENCE)) as db:
        check(db.execute("pragma integrity_check").fetchall() == [("ok",)], "the database is corrupt")
        rows = db.execute("select data from t order by rowid").fetchall()
    check(rows == [(contents(number),) for number in range(len(rows))], "a row is wrong")
    return len(rows)


def commit_repeatedly(commit, top, record):
    """Appends one byte to @record for each confirmed commit."""
    os.mkdir(top)
    with open(record, "ab", 0) as f:
        for number in itertools.count():
            commit(top, number)
            f.write(b".")


def check_commits(c, services, fault, k, other):
    def confirmed(name):
        return len(read(os.path.join(c.dir, name)))

    def await_commits():
        for name, process in processes.items():
            goal = confirmed(name) + 3
            wait_until(lambda: process.result() if process.has_returned() else confirmed(name) >= goal, 30,
                       "%s commits" % name)

    def check_count(name, count):
        least, found = confirmed(name), count(c.mnt(other, name))
        check(found >= least, "%s has %d of %d confirmed commits" % (name, found, least))

    git, sqlite = "git-" + fault.__name__, "sqlite-" + fault.__name__
    service, before = services.new(), buffered_writes(c, k)
    processes = {git: service.process(), sqlite: service.process()}
    for name, commit in (git, commit_to_git), (sqlite, commit_to_sqlite):
        write(os.path.join(c.dir, name), b"")
        processes[name].begin(commit_repeatedly, commit, c.mnt(k, name), os.path.join(c.dir, name))
    wait_until(lambda: await_commits() or buffered_writes(c, k) > before, 20, "the work tree is buffered")
    time.sleep(random.uniform(0, 0.1))
    fault(faults.Victim(c, k, random, lambda: check_count(git, count_in_git),
                        lambda: (outages.stop_daemon(c, k), service.kill())))
    if fault is not faults.power_off:
        await_commits()
    service.end()
    check_count(git, count_in_git)
    check_count(sqlite, count_in_sqlite)


@test(up=False, limit=300)
def git_and_sqlite_lose_no_commit_on_buffered_mounts(c):
    outages.prepare(streams.up(c))
    with Services() as services:
        for k, fault in zip(random.sample(c.members(), 3), (faults.pause, faults.cut, faults.power_off)):
            check_commits(c, services, fault, k, k % 3 + 1)
