"""Programs that use the odd corners of a filesystem: run on one host, verified on another."""
import ctypes, errno, os, shutil, signal, sqlite3, sys, tempfile

import harness, memory
from harness import check, note, now, run, skip
from lock_users import DIES
from tool_trees import GIT, check_same, make_tree, scratch


def needs(*programs):
    """A long run installs nothing: it says what is missing, and fails."""
    missing = [p for p in programs if not shutil.which(p)]
    check(not missing, "not installed: %s" % " ".join(missing))


def git(c, k, *arguments, path="clone", **options):
    return run("git", *arguments, cwd=c.mnt(k, path), env=GIT, **options).output


@memory.test()
def git_worktrees_of_three_hosts_share_one_repository(c):
    os.mkdir(c.mnt(1, "clone"))
    git(c, 1, "init", "-q", "-b", "main")
    make_tree(c.mnt(1, "clone", "tree"), 40)
    git(c, 1, "add", "-A")
    git(c, 1, "commit", "-qm", "first")
    for k in (1, 2, 3):
        # The paths that git writes down are those of one host: relative ones are the same everywhere.
        git(c, k, "worktree", "add", "-q", "-b", "w%d" % k, "../w%d" % k)
        with open(c.mnt(k, "w%d" % k, "new"), "w") as f:
            f.write("of n%d\n" % k)
        git(c, k, "add", "new", path="w%d" % k)
        git(c, k, "commit", "-qm", "by n%d" % k, path="w%d" % k)
    git(c, 2, "gc", "-q", "--prune=now")
    for k in (1, 2, 3):
        git(c, k, "fsck", "--full", "--strict")
        found = git(c, k, "show", "w%d:new" % (k % 3 + 1))
        check(found == "of n%d\n" % (k % 3 + 1), "n%d finds %r" % (k, found))


def fill(path, journal, rounds):
    db = sqlite3.connect(path)
    mode = db.execute("pragma journal_mode = %s" % journal).fetchone()[0]
    check(mode == journal, "sqlite chose journal mode %s instead of %s" % (mode, journal))
    db.execute("create table t (k integer primary key, v blob)")
    for i in range(rounds):
        with db:
            db.executemany("insert into t (v) values (?)", [(os.urandom(200 + i),) for _ in range(30)])
        with db:
            db.execute("delete from t where k % 7 = ?", (i % 7,))
    count = db.execute("select count(*), sum(length(v)) from t").fetchone()
    db.close()
    return count


@memory.test(limit=900 if harness.LONG else 120)
def sqlite_databases_of_every_journal_mode_are_whole_on_other_hosts(c):
    for k, journal in enumerate(("delete", "truncate", "persist", "wal"), 1):
        writer, reader = k % 3 + 1, (k + 1) % 3 + 1
        path = "sqlite-%s/db" % journal
        os.mkdir(c.mnt(writer, os.path.dirname(path)))
        count = fill(c.mnt(writer, path), journal, 200 if harness.LONG else 10)
        db = sqlite3.connect(c.mnt(reader, path))
        check(db.execute("pragma integrity_check").fetchone() == ("ok",), "%s: integrity" % journal)
        found = db.execute("select count(*), sum(length(v)) from t").fetchone()
        check(found == count, "%s: %s rows and bytes, not %s" % (journal, found, count))
        db.close()


def add_rows(path, host, rows):
    """Each by a connection of its own."""
    for i in range(rows):
        db = sqlite3.connect(path, timeout=100, isolation_level=None)
        db.execute("insert into t values (?, ?)", (host, i))
        db.close()


@memory.test()
def hosts_take_turns_with_a_database_in_wal_mode(c):
    rows = 10
    os.mkdir(c.mnt(1, "turns"))
    db = sqlite3.connect(c.mnt(1, "turns/db"), isolation_level=None)
    db.execute("pragma journal_mode = wal")
    db.execute("create table t (host, i)")
    db.close()
    ended = in_processes(*[(add_rows, c.mnt(k, "turns/db"), k, rows) for k in (1, 2)])
    check(not any(ended), "a connection failed")
    db = sqlite3.connect(c.mnt(3, "turns/db"))
    found = db.execute("select count(*), count(distinct host * 1000 + i) from t").fetchone()
    check(found == (2 * rows, 2 * rows), "%s rows of %d" % (found, 2 * rows))
    check(db.execute("pragma integrity_check").fetchone() == ("ok",), "integrity")
    db.close()


@memory.test()
def an_lmdb_that_is_open_on_one_host_is_refused_to_others(c):
    lmdb = ctypes.CDLL("liblmdb.so.0")

    def opened(k):
        db = ctypes.c_void_p()
        check(lmdb.mdb_env_create(ctypes.byref(db)) == 0, "no memory")
        error = lmdb.mdb_env_open(db, os.fsencode(c.mnt(k, "lmdb")), 0, 0o600)
        return db, error
    os.mkdir(c.mnt(1, "lmdb"))
    db, error = opened(1)
    check(error == 0, os.strerror(error))
    other, error = opened(2)
    check(error == errno.EAGAIN, "a second host gets %d" % error)
    lmdb.mdb_env_close(other)
    lmdb.mdb_env_close(db)
    db, error = opened(2)
    check(error == 0, "after its close: %s" % os.strerror(error))
    lmdb.mdb_env_close(db)


def xattrs(top):
    found = {}
    for directory, names, files in os.walk(top):
        for name in names + files:
            path = os.path.join(directory, name)
            found[os.path.relpath(path, top)] = {
                key: os.getxattr(path, key, follow_symlinks=False)
                for key in os.listxattr(path, follow_symlinks=False)}
    return found


@memory.test()
def rsync_and_tar_carry_links_times_owners_and_xattrs_to_other_hosts(c):
    source = scratch(c, "attributed")
    make_tree(source, 100, seed=5)
    for i, (directory, _, files) in enumerate(os.walk(source)):
        os.setxattr(directory, "user.number", b"%d" % i)
        for name in files[:3]:
            path = os.path.join(directory, name)
            os.chown(path, i, i + 1, follow_symlinks=False)
            if not os.path.islink(path):
                os.setxattr(path, "user.name", os.fsencode(name))
                os.setxattr(path, "trusted.binary", bytes(range(100)))
    wanted = xattrs(source)
    run("rsync", "-aHAX", source + "/", c.mnt(1, "rsync"))
    run("tar", "c", "--xattrs", "--xattrs-include=*", "-f", c.mnt(2, "x.tar"), "-C", c.mnt(2, "rsync"), ".")
    os.mkdir(c.mnt(3, "tar"))
    run("tar", "xp", "--xattrs", "--xattrs-include=*", "-f", c.mnt(3, "x.tar"), "-C", c.mnt(3, "tar"))
    for k, name in ((2, "rsync"), (3, "rsync"), (1, "tar")):
        check_same(source, c.mnt(k, name))
        check(xattrs(c.mnt(k, name)) == wanted, "extended attributes differ in %s on n%d" % (name, k))
    again = run("rsync", "-aHAXi", source + "/", c.mnt(2, "tar")).output
    check(again == "", "rsync finds changes: %s" % again[:400])


def deliver(top, host, count):
    """As a mail server does: whole in tmp, then its name in new; no locks."""
    for i in range(count):
        name = "%d.%d.n%d" % (i, os.getpid(), host)
        with open(os.path.join(top, "tmp", name), "x") as f:
            f.write("Subject: %s\n\n%s" % (name, name * 50))
            f.flush()
            os.fsync(f.fileno())
        os.link(os.path.join(top, "tmp", name), os.path.join(top, "new", name))
        os.unlink(os.path.join(top, "tmp", name))


def collect(top, host, total):
    """As a reader does: from new to cur; another one may be faster. Until all are in cur."""
    mine = 0
    while len(os.listdir(os.path.join(top, "cur"))) < total:
        for name in os.listdir(os.path.join(top, "new")):
            try:
                os.rename(os.path.join(top, "new", name), os.path.join(top, "cur", name + ":2,S"))
                mine += 1
            except FileNotFoundError:
                continue
    with open(os.path.join(top, "by%d" % host), "w") as f:
        f.write(str(mine))


def in_processes(*calls):
    pids = []
    for function, *arguments in calls:
        pid = os.fork()
        if pid == 0:
            code = 1
            try:
                function(*arguments)
                code = 0
            except BaseException as e:
                print("%s%s: %r" % (function.__name__, arguments, e))
            sys.stdout.flush()
            os._exit(code)
        pids.append(pid)
    return [os.waitpid(pid, 0)[1] for pid in pids]


@memory.test(limit=900 if harness.LONG else 120)
def mail_from_three_hosts_into_one_maildir_is_read_once_each(c):
    count = 1000 if harness.LONG else 40
    for name in ("box", "box/tmp", "box/new", "box/cur"):
        os.mkdir(c.mnt(1, name))
    calls = [(deliver, c.mnt(k, "box"), k, count) for k in (1, 2, 3)]
    calls += [(collect, c.mnt(k, "box"), k, 3 * count) for k in (1, 2, 3)]
    check(not any(in_processes(*calls)), "a delivery or a reader failed")
    names = os.listdir(c.mnt(2, "box", "cur"))
    check(len(set(names)) == 3 * count and not os.listdir(c.mnt(3, "box", "tmp")), "%d mails" % len(names))
    read = [int(open(c.mnt(1, "box", "by%d" % k)).read()) for k in (1, 2, 3)]
    check(sum(read) == 3 * count, "%s mails read, but %d were sent" % (read, 3 * count))
    for name in names:
        with open(c.mnt(1, "box", "cur", name)) as f:
            own = name.split(":")[0]
            check(f.read() == "Subject: %s\n\n%s" % (own, own * 50), "%s is not as it was sent" % name)


@memory.test(limit=900)
def a_tree_of_thousands_of_small_files_is_made_found_and_removed(c):
    """As npm and cargo leave them: many directories, few bytes in each file."""
    packages = 1000 if harness.LONG else 60
    began = now()
    for i in range(packages):
        top = c.mnt(1, "modules", "p%d" % i, "lib")
        os.makedirs(top)
        for j in range(10):
            with open(os.path.join(top, "m%d.js" % j), "w") as f:
                f.write("module.exports = %d\n" % (i * 10 + j))
    note("%.0f files/s" % (packages * 10 / (now() - began)))
    found = run("grep", "-rl", "exports", c.mnt(2, "modules"), timeout=300).output.count("\n")
    check(found == packages * 10, "grep on n2 finds %d files" % found)
    run("rm", "-r", c.mnt(3, "modules"), timeout=300)
    check(not os.path.exists(c.mnt(1, "modules")), "something is left")


@memory.test()
def a_program_that_dies_leaves_its_core_at_once(c):
    """The kernel writes it by the page."""
    data = os.urandom(8 << 20)
    first, before = c.status(1)["slot_applied"], os.listdir(c.mnt(1))
    with tempfile.NamedTemporaryFile() as f:
        f.write(data)
        f.flush()
        run(sys.executable, "-S", "-c", DIES, c.mnt(1), f.name, expect=-signal.SIGSEGV)
    cores = [name for name in os.listdir(c.mnt(2)) if name not in before]
    with open("/proc/sys/kernel/core_pattern") as f:
        if f.read(1) in "|/":
            check(cores == [], "this machine has another place for cores")
            skip("kernel.core_pattern does not write core dumps to the working directory")
    with open(c.mnt(2, cores[0]), "rb") as f:
        core = f.read()
    check(data in core, "the program's memory is not in its core of %d bytes" % len(core))
    slots = c.status(1)["slot_applied"] - first
    check(slots < len(core) / 4096 / 4, "%d changes for %d pages" % (slots, len(core) / 4096))


# ---- only with --long: a CI run has no time for these

def a_large_build_on_one_host_runs_on_the_others(c):
    """This project."""
    needs("cmake", "ninja")
    run("git", "clone", "-q", harness.REPOSITORY, c.mnt(1, "paxfs"), env=GIT, timeout=300)
    run("cmake", "--preset", "debug", cwd=c.mnt(1, "paxfs"), timeout=300)
    run("cmake", "--build", "build/debug", "-j", "2", "--target", "paxfsd", "unit_acceptor",
        cwd=c.mnt(1, "paxfs"), timeout=1800)
    for k in (2, 3):
        run(c.mnt(k, "paxfs", "build", "debug", "bin", "unit_acceptor"))


def postgres_on_one_host_goes_on_on_the_next(c):
    """After a clean stop: each time its sums must be right."""
    versions = "/usr/lib/postgresql"
    check(os.path.isdir(versions), "not installed: postgresql")
    programs = os.path.join(versions, max(os.listdir(versions), key=int), "bin")
    sockets = tempfile.mkdtemp(prefix="paxfs-pg-")
    os.chmod(sockets, 0o777)

    def pg(name, *arguments, **options):
        return run("runuser", "-u", "postgres", "--", os.path.join(programs, name), *arguments, cwd="/",
                   **options).output

    def sum_of(table, column):
        return pg("psql", "-h", sockets, "-Atc", "select sum(%s) from pgbench_%s" % (column, table), "postgres")

    for directory in (os.path.dirname(os.path.dirname(c.dir)), os.path.dirname(c.dir)):
        os.chmod(directory, 0o755) # or only root gets to the mounts
    os.mkdir(c.mnt(1, "pg"))
    shutil.chown(c.mnt(1, "pg"), "postgres", "postgres")
    pg("initdb", "-D", c.mnt(1, "pg"), timeout=300)
    for k in (1, 2, 3):
        pg("pg_ctl", "-w", "-D", c.mnt(k, "pg"), "-o", "-k %s -c listen_addresses=" % sockets, "-l",
           os.path.join(sockets, "log"), "start", timeout=120)
        if k == 1:
            pg("pgbench", "-h", sockets, "-i", "-s", "5", "postgres", timeout=600)
        said = pg("pgbench", "-n", "-h", sockets, "-c", "4", "-T", "20", "postgres", timeout=120)
        note("n%d: %s" % (k, said.splitlines()[-1]))
        sums = [sum_of("accounts", "abalance"), sum_of("tellers", "tbalance"), sum_of("branches", "bbalance"),
                sum_of("history", "delta")]
        check(len(set(sums)) == 1, "accounts, tellers, branches and history differ: %s" % sums)
        pg("pg_ctl", "-w", "-D", c.mnt(k, "pg"), "-m", "fast", "stop", timeout=120)
    shutil.rmtree(sockets)


if harness.LONG:
    for function in (a_large_build_on_one_host_runs_on_the_others, postgres_on_one_host_goes_on_on_the_next):
        globals()[function.__name__] = memory.test(limit=3000)(function)
