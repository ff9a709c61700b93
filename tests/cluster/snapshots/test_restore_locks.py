"""A restore refuses while a program on any host has a lock below its path."""
import contextlib, fcntl, os, shutil, signal, sqlite3, subprocess

from harness import PAXFS, check, run, test, wait_until
from restores import locked
from snapshots import paused, snapshot, snapshot_names
from trees import USER, as_user, read, write

FORMS = ("--in-place",), ("--in-place", "--dry-run"), ("--in-place", "--no-undo"), ()
STRACE = "strace", "-E", "ASAN_OPTIONS=detect_leaks=0"


def start(c, name):
    """Creates a directory in which only `data` differs from the snapshot @name. Returns the restore command."""
    os.makedirs(c.mnt(1, name, "sub"))
    write(c.mnt(1, name, "sub/lock"), b"")
    write(c.mnt(1, name, "data"), b"old")
    snapshot(c, 1, "create", name)
    write(c.mnt(1, name, "data"), b"new")
    return PAXFS, "snapshot", "restore", name, c.mnt(1, name)


def check_refused(command, *words, runner=run):
    output = runner(*command, expect=1).output
    check(all(word in output for word in (*words, "--ignore-locks")), "not all of %s in: %s" % (words, output))
    return output


def check_restores(command, data, runner=run):
    check(read(data) == b"new", "a refused restore changed " + data)
    runner(*command)
    check(read(data) == b"old", data + " was not restored")
    write(data, b"new")


@test(shared=True)
def restore_spares_a_database_in_a_transaction(c):
    os.mkdir(c.mnt(1, "database"))
    with contextlib.closing(sqlite3.connect(c.mnt(2, "database/app.db"), isolation_level=None)) as db:
        db.execute("create table old(a)")
        snapshot(c, 1, "create", "database")
        db.executescript("create table new(b); begin exclusive; insert into new values(1)")
        before = snapshot_names(c, 1), os.listdir(c.mnt(1)), os.listdir(c.mnt(1, "database"))
        for form in FORMS:
            for path in "database", "database/app.db":
                check_refused((PAXFS, "snapshot", "restore", "database", c.mnt(1, path), *form),
                              "app.db has an exclusive fcntl lock of process %d on host n2" % os.getpid())
        check(before == (snapshot_names(c, 1), os.listdir(c.mnt(1)), os.listdir(c.mnt(1, "database"))), "leftovers")
        db.execute("commit")
        check(db.execute("pragma integrity_check").fetchall() == [("ok",)], "the database is corrupt")


@test(shared=True)
def restore_sees_every_kind_of_lock_on_an_unchanged_file(c):
    command = start(c, "every-lock")
    for k, kind in (2, "flock"), (3, "fcntl"), (2, "ofd"), (1, "fcntl"), (1, "ofd"):
        with locked(c.claim(k, "every-lock/sub") + "/lock", kind):
            check_refused((*command, "--in-place", "--no-undo"), "sub/lock", kind, "host n%d" % k)
    with locked(c.mnt(2, "every-lock/sub/lock")):
        check_refused((*command[:-1], c.mnt(1), "--in-place", "--dry-run"), "every-lock/sub/lock")
        run(*command, "--to", c.mnt(1, "every-lock-copy"))
        for form in ("--in-place",), ():
            check_restores((*command, *form, "--ignore-locks"), c.mnt(1, "every-lock/data"))


@test(shared=True)
def restore_counts_only_the_locks_below_its_path(c):
    command = *start(c, "below"), "--in-place"
    os.mkdir(c.mnt(2, "beside"))
    with contextlib.ExitStack() as stack:
        for i in range(100):
            write(c.mnt(2, "beside/%d" % i), b"")
            f = stack.enter_context(open(c.mnt(2, "beside/%d" % i), "r+"))
            for offset in range(0, 40, 2):
                fcntl.lockf(f, fcntl.LOCK_EX, 1, offset)
        os.link(c.mnt(1, "beside/99"), c.mnt(1, "below/link"))
        check_refused(command, "below/link")
        os.unlink(c.mnt(1, "below/link"))
        check_restores(command, c.mnt(1, "below/data"))
        os.rename(c.mnt(1, "beside"), c.mnt(1, "below/beside"))
        check(len(check_refused(command, "more locks").splitlines()) < 20, "the list is not limited")


@test(shared=True)
def restore_runs_under_the_flock_of_its_script(c):
    command = *start(c, "wrapped"), "--in-place"
    lock = c.mnt(1, "wrapped/sub/lock")
    wrappers = [("flock", option, lock) for option in ("-s", "-so", "-sF")]
    wrappers += [("sh", "-c", 'exec 9<"$0"; flock -s 9; "$@" %s; exit $?' % end, lock) for end in ("", "9<&-")]
    for wrapper in wrappers:
        check_restores((*wrapper, *command), c.mnt(1, "wrapped/data"))
    with subprocess.Popen(["flock", "-s", lock, "-c", "echo; cat"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as other:
        other.stdout.readline()
        for wrapper in wrappers:
            check_refused((*wrapper, *command), "process %d on host n1" % other.pid)


@test()
def restore_by_a_user_sees_locks(c):
    command = shutil.copy(PAXFS, c.dir), *start(c, "home")[1:]
    run("chown", "-R", "%d:%d" % (USER, USER), c.mnt(1))
    for path in c.dir, os.path.dirname(c.dir), os.path.dirname(os.path.dirname(c.dir)), c.node(1):
        os.chmod(path, os.stat(path).st_mode | 0o011)
    snapshot(c, 1, "access", "all")
    with locked(c.claim(2, "home/sub") + "/lock"):
        check_refused(command, "sub/lock has an exclusive fcntl lock", "host n2", runner=as_user)
    for path, call in (c.mnt(1), "getxattr"), (c.mnt(1, ".paxfs/locks"), "read"):
        check_refused((*STRACE, "-P", path, "-einject=%s:error=EIO" % call, *command), "cannot check", runner=as_user)
    check_restores(("flock", c.mnt(1, "home/sub/lock"), *command), c.mnt(1, "home/data"), runner=as_user)


@test()
def restore_sees_the_lock_of_an_unresponsive_host(c):
    command = *start(c, "silent"), "--in-place"
    with subprocess.Popen(["flock", c.mnt(2, "silent/sub/lock"), "-c", "echo; cat"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as owner:
        owner.stdout.readline()
        c.signal(2, signal.SIGSTOP)
        try:
            wait_until(lambda: b"silent" in read(c.mnt(1, ".paxfs/locks")), 40, "a silent lock")
            check_refused(command, "paxfs fence n2")
            run(PAXFS, "fence", "n2", "--state", c.state(1))
            check_restores(command, c.mnt(1, "silent/data"))
        finally:
            c.signal(2, signal.SIGCONT)


@test()
def restore_refuses_if_no_quorum_lists_the_locks(c):
    command = *start(c, "cut"), "--in-place", "--dry-run"
    trace = run(*STRACE, "-s100", *command).output
    with paused(command, "connect", trace[:trace.index("locks_below")].count("connect(")) as process:
        c.kill(2)
        c.kill(3)
    c.start(2)
    c.start(3)
    check(process.returncode == 1 and "for locks: no quorum" in process.output, process.output)


@test()
def volume_restore_sees_locks(c):
    volume = PAXFS, "volume", "--state", c.state(1)
    data = "volumes/db/data/file"
    run(*volume, "create", "db")
    write(c.mnt(1, data), b"old")
    run(*volume, "snapshot", "db@good")
    write(c.mnt(1, data), b"new")
    with locked(c.mnt(2, data)):
        check_refused((*volume, "restore", "db@good"), data, "host n2")
        check_restores((*volume, "restore", "db@good", "--ignore-locks"), c.mnt(1, data))
    check_restores((*volume, "restore", "db@good"), c.mnt(1, data))
