"""Active and standby instances of small services, with each way of locking, and the check of their histories.

An instance acquires its service's lock and becomes the owner. It first records the state that the previous owners
have left, and then changes files until a call fails. Each change stores a counter in a place that belongs to this
instance, so a late change cannot be hidden by a later owner: the state of every owner must remain exactly as its
successor recorded it. The records are kept outside the mount."""
import contextlib, errno, fcntl, itertools, json, os, random, sqlite3, time

from file_changes import map_page, open_locked, lock, range_command, read, store, store_and_sync
from harness import check
from services import fork

STEP_S = 0.1 # the longest pause between two changes
POLL_S = 0.3 # the longest pause of a standby that cannot wait for the lock
LINGER_S = 1.5 # the longest time between the close of a lost lock and the exit


# ---- ways of locking. Each calls work() while it holds the lock, with the descriptors whose close would release it.

def run_in_child(function):
    os.waitpid(fork(function), 0)


def plain(kind):
    def way(top, work):
        work(open_locked(top + "/lock", kind))
    return way


def held_by_parent(top, work):
    """flock -o LOCK COMMAND"""
    fd = open_locked(top + "/lock")
    run_in_child(lambda: (os.close(fd), work()))


def inherited(top, work):
    """exec 9>LOCK; flock 9; COMMAND: the process that took the lock has exited."""
    fd = os.open(top + "/lock", os.O_WRONLY)

    def take():
        try:
            lock(fd, "flock")
        except OSError as e:
            os._exit(e.errno)
    error = os.waitstatus_to_exitcode(os.waitpid(fork(take), 0)[1])
    if error:
        raise OSError(error, "flock failed")
    run_in_child(work)


def several(top, work):
    """Like MariaDB, which locks each of its data files. The next owner does not conflict with the last lock."""
    work(open_locked(top + "/lock", "fcntl"), open_locked(top + "/lock2", "flock"), open_locked(top + "/lock3", "ofd"),
         open_locked(top + "/shared", is_shared=True))


def shared_and_getlk(top, work):
    """Like QEMU: take shared locks, and then check that there are no others."""
    fd, offsets = os.open(top + "/lock", os.O_RDWR), (101, 201)
    while True:
        for offset in offsets:
            range_command(fd, fcntl.F_OFD_SETLK, fcntl.F_RDLCK, offset, 1)
        if all(range_command(fd, fcntl.F_OFD_GETLK, fcntl.F_WRLCK, offset, 1) == fcntl.F_UNLCK for offset in offsets):
            return work(fd)
        range_command(fd, fcntl.F_OFD_SETLK, fcntl.F_UNLCK)
        time.sleep(random.uniform(POLL_S / 2, POLL_S))


def implicit(_, work):
    """SQLite takes its own locks."""
    work()


# ---- data. survey() returns {owner: {kind of change: its last counter}}, and journal() returns [(owner, counter)].

class Files:
    KINDS = "append", "append", "write", "rename", "xattr", "truncate", "msync", "store"

    def __init__(self, top):
        self.top = top

    def create(self):
        os.makedirs(self.top + "/owners")
        for name in "lock", "lock2", "lock3", "shared", "journal":
            open(os.path.join(self.top, name), "w").close()

    def open(self, owner):
        self.owner, self.home, self.name = owner, "%s/owners/%s" % (self.top, owner), 0
        self.appended = os.open(self.top + "/journal", os.O_WRONLY | os.O_APPEND)

    def close(self):
        os.close(self.appended)

    def create_home(self):
        os.mkdir(self.home)
        self.fds = {name: os.open(os.path.join(self.home, name), os.O_RDWR | os.O_CREAT)
                    for name in ("write", "truncate", "msync", "store", "rename.0")}
        for name in "msync", "store":
            os.write(self.fds[name], b"%08d" % 0)
        self.pages = {name: map_page(self.fds[name]) for name in ("msync", "store")}

    def change(self, kind, n):
        if kind == "append":
            os.write(self.appended, b"%s %d\n" % (self.owner.encode(), n))
        elif kind == "write":
            os.pwrite(self.fds[kind], b"%08d" % n, 0)
        elif kind == "rename":
            os.rename("%s/rename.%d" % (self.home, self.name), "%s/rename.%d" % (self.home, n))
            self.name = n
        elif kind == "xattr":
            os.setxattr(self.home, "user.n", b"%d" % n)
        elif kind == "truncate":
            os.ftruncate(self.fds[kind], n)
        else:
            (store if kind == "store" else store_and_sync)(self.pages[kind], b"%08d" % n)

    def journal(self):
        return [(owner, int(n)) for owner, n in map(str.split, read(self.top + "/journal").decode().splitlines())]

    def survey(self):
        found = {owner: {"append": n} for owner, n in self.journal()}
        for owner in os.listdir(self.top + "/owners"):
            home, state = "%s/owners/%s" % (self.top, owner), found.setdefault(owner, {})
            state["xattr"] = int(os.getxattr(home, "user.n")) if os.listxattr(home) else 0
            for name in os.listdir(home):
                kind, _, n = name.partition(".")
                path = os.path.join(home, name)
                state[kind] = os.path.getsize(path) if kind == "truncate" else int(n or read(path) or 0)
        return found


class Database:
    """SQLite in WAL mode, which only one host at a time can open."""
    KINDS = ("append",)

    def __init__(self, top):
        self.path = top + "/db"

    def create(self):
        os.makedirs(os.path.dirname(self.path))
        with contextlib.closing(sqlite3.connect(self.path, isolation_level=None)) as db:
            db.execute("pragma journal_mode = wal")
            db.execute("create table journal (owner text, n integer)")

    def open(self, owner):
        self.owner, self.db = owner, sqlite3.connect(self.path, isolation_level=None)
        while True:
            try:
                self.journal()
                self.db.execute("pragma wal_autocheckpoint = 20")
                return
            except sqlite3.OperationalError as e:
                if str(e) not in ("locking protocol", "database is locked"):
                    raise
                time.sleep(random.uniform(0, POLL_S))

    def close(self):
        self.db.close()

    def create_home(self):
        pass

    def change(self, _, n):
        self.db.execute("insert into journal values (?, ?)", (self.owner, n))

    def journal(self):
        return self.db.execute("select owner, n from journal order by rowid").fetchall()

    def survey(self):
        verdict = self.db.execute("pragma integrity_check").fetchall()
        check(verdict == [("ok",)], "%s is corrupt: %s" % (self.path, verdict))
        return {owner: {"append": n} for owner, n in self.journal()}


WAYS = {"flock": (plain("flock"), Files), "fcntl": (plain("fcntl"), Files), "ofd": (plain("ofd"), Files),
        "parent": (held_by_parent, Files), "inherited": (inherited, Files), "several": (several, Files),
        "getlk": (shared_and_getlk, Files), "sqlite": (implicit, Database)}


# ---- instances

def run_instance(way, top, name, log_path, seed):
    """The program of an instance. After an error it attempts more changes, as a real shutdown would, and exits."""
    random.seed(seed)
    acquire, data = WAYS[way][0], WAYS[way][1](top)
    log = os.open(log_path, os.O_WRONLY | os.O_APPEND)

    def record(*event):
        os.write(log, json.dumps(event).encode() + b"\n")

    def succeeds(function, *arguments):
        try:
            function(*arguments)
            return True
        except (OSError, sqlite3.Error) as e:
            record("error", getattr(e, "errno", None), "%s%r: %r" % (function.__name__, arguments[-2:], e))
            return False

    def change(kind, n):
        try:
            data.change(kind, n)
        except OSError:
            record("refused", kind, n)
            raise
        record("done", kind, n)

    def begin():
        data.open(name)
        record("found", data.survey())
        change("append", 1)
        data.create_home()

    def work(*locked):
        if not succeeds(begin):
            return
        counters = itertools.count(2)
        while succeeds(change, random.choice(data.KINDS), next(counters)):
            time.sleep(random.uniform(0, STEP_S))
        for kind in random.sample(data.KINDS, random.randint(0, len(data.KINDS))):
            succeeds(change, kind, next(counters))
        if locked and random.random() < 0.7: # the page is still modified when the lock is closed
            change("store", next(counters))
            for fd in locked:
                succeeds(os.close, fd)
            time.sleep(random.uniform(0, LINGER_S))
    succeeds(acquire, top, work)
    os._exit(0)


def read_result(way, top):
    data = WAYS[way][1](top)
    data.open("check")
    with contextlib.closing(data):
        return data.survey(), data.journal()


class Instance:
    def __init__(self, service, host, way, top, name, log_path, seed):
        self.host, self.name, self.log = host, name, open(log_path, "w+b")
        self.found, self.done, self.refused, self.errors = None, [], [], []
        self.may_fail = False # if set, further errors are ignored
        self.process = service.process()
        self.process.begin(run_instance, way, top, name, log_path, seed)

    def update(self):
        for line in iter(self.log.readline, b""):
            if not line.endswith(b"\n"):
                self.log.seek(-len(line), os.SEEK_CUR)
                break
            what, *details = json.loads(line)
            if what == "found":
                self.found = details[0]
            elif what == "done":
                self.done.append(tuple(details))
            elif not self.may_fail:
                (self.refused if what == "refused" else self.errors).append(tuple(details))


class Group:
    """One service, with an instance on each of @hosts."""

    def __init__(self, c, services, name, way, hosts, seed):
        self.c, self.name, self.way, self.seed = c, name, way, seed
        self.services = {k: services.new() for k in hosts}
        self.instances, self.running = [], {}
        WAYS[way][1](c.mnt(hosts[0], name)).create()

    def supervise(self, hosts):
        """Restart the instances on @hosts that have exited, like Restart=always."""
        for k in self.services:
            if k in hosts and self.services[k].is_empty():
                name = "n%d-%d" % (k, len(self.instances))
                log = os.path.join(self.c.dir, "%s-%s.log" % (self.name, name))
                self.running[k] = Instance(self.services[k], k, self.way, self.c.mnt(k, self.name), name, log,
                                           "%d %s %s" % (self.seed, self.name, name))
                self.instances.append(self.running[k])
        for instance in self.instances:
            instance.update()

    def expect_errors(self, k):
        if k in self.running:
            self.running[k].update()
            self.running[k].may_fail = True

    def kill(self, k):
        self.expect_errors(k)
        if self.running.pop(k, None):
            self.services[k].kill()

    def progress(self, hosts):
        """The number of changes that instances on @hosts have completed."""
        return sum(len(instance.done) for instance in self.instances if instance.host in hosts)

    def has_owner_on(self, k):
        """Whether the instance on node @k believes that it is the owner."""
        return k in self.running and bool(self.running[k].done) and not self.running[k].errors

    def has_two_owners(self):
        """Whether a running instance has appended since its successor began."""
        return any(kind == "append" and n > new.found[old.name]["append"]
                   for old in self.running.values() for kind, n in old.done[-10:]
                   for new in self.instances if new.done and old.name in new.found)

    def violations(self, process, k):
        """Call after all instances have exited. @process reads the result on node @k."""
        self.supervise(())
        try:
            final, journal = process.call(read_result, self.way, self.c.mnt(k, self.name))
        except sqlite3.DatabaseError as e:
            return ["%s: the database cannot be read: %s" % (self.name, e)]
        by_name = {instance.name: instance for instance in self.instances}
        owners = [by_name[name] for name in dict.fromkeys(name for name, _ in journal)]
        found = []
        for old, new in zip(owners, owners[1:]):
            before, after = new.found.get(old.name, {}), final[old.name]
            late = {kind: (before.get(kind), n) for kind, n in after.items() if before.get(kind) != n}
            if late:
                found.append("changes of %s landed after the grant to %s: %s" % (old.name, new.name, late))
        for instance in self.instances:
            found += self._violations_of(instance, final.get(instance.name, {}), journal, owners)
        return ["%s: %s" % (self.name, text) for text in found]

    def _violations_of(self, instance, state, journal, owners):
        stored = [n for name, n in journal if name == instance.name]
        appended = [n for kind, n in instance.done if kind == "append"]
        lost = [("append", n) for n in sorted(set(appended) - set(stored))]
        lost += [(kind, n) for kind, n in instance.done if kind not in ("append", "store") and state.get(kind, 0) < n]
        if lost:
            yield "acknowledged changes of %s are lost: %s" % (instance.name, lost[:5])
        applied = [(kind, n) for kind, n in instance.refused if kind != "msync" and state.get(kind) == n]
        if applied:
            yield "changes of %s failed, but took effect: %s" % (instance.name, applied)
        if stored != sorted(set(stored)):
            yield "appends of %s are repeated or out of order" % instance.name
        if not instance.errors:
            return
        if len(self.services) == 1 or instance in owners[-1:]:
            yield "%s got an error, although it had no successor: %s" % (instance.name, instance.errors[0][1])
        for number, text in instance.errors:
            if number not in (errno.EIO, None):
                yield "%s got an error other than EIO: %s" % (instance.name, text)
