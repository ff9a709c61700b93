"""The contract of the mount options `relaxed` and `buffered`, under random calls and faults.

In each round, one process on one host performs a random script: appends, overwrites, changes of modes, renames of files
that it has written, syncs, unlocks, and commits and checkpoints of SQLite. An outage begins in the middle of the script.

1. During the outage, another host must find the result of a prefix of the script. That prefix includes every step up to
   the last returned one that cannot be early. The returned steps after the prefix are late.
2. The other host then interferes. For example, it changes the files, takes the process's lock or fills the quota.
3. The daemon may be killed during the outage, or while it writes the late changes.
4. After the outage, the script continues. The files, the errors of the steps and the refusals in the status must equal
   those of a model, and the database must have every commit.

Most writes continue the previous one of their file, so that the host joins them. With `buffered`, only overwrites are early.

PAXFS_ROUNDS=N  at least N rounds (--long: 300; default: each kind of interference twice)
PAXFS_SEED=N    the same random choices as an earlier run; the timing still differs"""
import collections, contextlib, copy, errno, fcntl, mmap, os, random, shutil, signal, sqlite3, time

import early_changes, harness, outages, seeds
from early_changes import MODE, OLD, Job, await_drained, counter, late_count
from failovers import Scene
from file_changes import open_locked, read
from files import KIB, MIB, mode_of, write
from harness import Failed, check, check_in_time, note, now, test, wait_until
from joined_writes import find_joined
from quota_commands import quota
from services import Exited, Services
from unconfirmed import LEASE_S, check_no_loss

ROUNDS = int(os.environ.get("PAXFS_ROUNDS", 300 if harness.LONG else 0))
LIMIT_S = 300 + 15 * ROUNDS
LEASE_WAIT_S = 3 # a host that is not early by then has been denied its read lease
SIZES = 1, 30, 30, 500, 4 * KIB, 4097, 40000
ROWS = 40
QUOTA = 256 * MIB
KILLS_MAX = 3 # during the late writes of one round
FILES = "log", "table", "mixed", "draft"
NOT_RUN, SQLITE_ERROR = -1, -2 # outcomes of a step, in addition to 0 and an errno

Step = collections.namedtuple("Step", "kind file data number", defaults=(None, b"", 0))
CHANGES = "append", "overwrite", "chmod"
BARRIERS = "sync", "truncate", "publish", "relock", "commit"
FAIL_AFTER_REFUSAL = "append", "overwrite", "sync", "close", "publish"
SQLITE = "commit", "hold_back", "checkpoint"


class Script:
    """The steps of a round. The outage begins after `before` steps, or with the step `interrupt` that ends the burst."""

    def __init__(self, rng, is_buffered, only_appends):
        self.random, self.steps, self.has_draft, self.is_buffered = rng, [], True, is_buffered
        self.early_kinds = ("overwrite",) if is_buffered else CHANGES
        self.barriers = BARRIERS + (("append", "chmod", "close") if is_buffered else ())
        self.ends = dict.fromkeys(FILES, len(OLD)) # of the latest overwrites
        self.add_any(rng.randint(5, 30))
        self.steps += [Step("hold_back", number=rng.randrange(ROWS // 2)), Step("sync", "log")]
        self.add_early(rng.choice((0, 0, 5)))
        self.before = len(self.steps)
        if only_appends:
            self.steps += [self.early("append", "log") for _ in range(70)]
        else:
            self.add_early(rng.choice((5, 30, 70)))
        if not is_buffered:
            self.steps += [Step("checkpoint", data="PASSIVE")]
        self.steps += [self.early(kind, name) for kind, name in rng.sample(
            [("append", "log"), ("overwrite", "table"), ("overwrite", "mixed"), ("overwrite", "draft"), ("chmod", "table")], 5)]
        self.steps += [Step("interrupt")]
        self.add_early(rng.choice((0, 3)))
        if rng.random() < 0.3:
            self.steps += [self.barrier()]
        self.steps += [Step("close", "draft"), Step("publish", "draft")]
        self.has_draft = False
        self.steps += [Step("checkpoint", data=rng.choice(("PASSIVE", "TRUNCATE"))), Step("commit", number=ROWS - 1)]
        self.add_any(rng.randint(5, 15))
        self.steps += [Step(kind, name) for name in FILES[:-1] for kind in ("sync", "close")]

    def file(self):
        return self.random.choice(FILES if self.has_draft else FILES[:-1])

    def change(self, kind, name):
        if kind == "chmod":
            return Step(kind, name, number=0o600 | self.random.randrange(0o100))
        data = self.random.randbytes(self.random.choice(SIZES))
        if kind == "append":
            return Step(kind, name, data)
        offset = self.ends[name] if name == "log" or self.random.random() < 0.6 else self.random.randrange(20000)
        self.ends[name] = offset + len(data)
        return Step(kind, name, data, offset)

    def early(self, kind, name):
        """With `buffered`, the log grows by overwrites at its end."""
        return self.change(kind if kind in self.early_kinds else "overwrite", name)

    def add_early(self, count):
        for _ in range(count):
            name = self.file()
            kinds = {"log": ["append"], "table": ["overwrite"] * 5 + ["chmod"]}.get(name, ["append", "overwrite"])
            self.steps.append(self.early(self.random.choice(kinds), name))

    def barrier(self):
        if self.is_buffered and self.random.random() < 0.3:
            return self.change(self.random.choice(("append", "chmod")), "mixed")
        return self.random.choice((Step("sync", self.file()), Step("truncate", "mixed", number=self.random.randrange(1, 9000)),
                                   Step("relock"), Step("commit", number=self.random.randrange(ROWS))))

    def add_any(self, count):
        for _ in range(count):
            if self.random.random() < 0.7:
                self.add_early(1)
            else:
                self.steps.append(self.barrier())


# ---- in the process of the script

script = outcomes = performer = None # the first two are set before the process is forked


def connect(path):
    return sqlite3.connect(path, isolation_level=None, timeout=0)


def commit(db, token, first):
    db.executescript("""BEGIN IMMEDIATE; UPDATE t SET version = version + 1, body = randomblob(3000) WHERE id >= {0};
        UPDATE total SET versions = versions + {1}; INSERT INTO commits VALUES ({2}); COMMIT""".format(first, ROWS - first, token))


class Performer:
    """Has a method for each kind of step."""

    def __init__(self, directory):
        self.directory, self.signal, self.fds, self.appenders = directory, None, {}, {}
        for name in FILES:
            self.fds[name] = os.open(directory + name, os.O_WRONLY | os.O_CREAT, MODE)
            self.appenders[name] = os.open(directory + name, os.O_WRONLY | os.O_APPEND)
            os.write(self.fds[name], OLD)
        self.lock, self.other_lock = (os.open(directory + name, os.O_RDWR | os.O_CREAT) for name in ("lock", "other-lock"))
        fcntl.flock(self.lock, fcntl.LOCK_EX)
        self.db, self.reader = connect(directory + "db"), connect(directory + "db")
        self.db.executescript("""PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 0; BEGIN;
            CREATE TABLE commits (token); CREATE TABLE total AS SELECT 0 AS versions;
            CREATE TABLE t (id INTEGER PRIMARY KEY, version, body); WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1
            FROM n LIMIT %d) INSERT INTO t SELECT i, 0, randomblob(3000) FROM n; COMMIT; PRAGMA wal_checkpoint""" % ROWS)

    def append(self, step, _):
        check(os.write(self.appenders[step.file], step.data) == len(step.data), "a short write")

    def overwrite(self, step, _):
        check(os.pwrite(self.fds[step.file], step.data, step.number) == len(step.data), "a short write")

    def chmod(self, step, _):
        os.fchmod(self.fds[step.file], step.number)

    def truncate(self, step, _):
        os.ftruncate(self.fds[step.file], step.number)

    def sync(self, step, index):
        (os.fsync, os.fdatasync)[index % 2](self.fds[step.file])

    def close(self, step, _):
        with contextlib.suppress(OSError):
            os.close(self.appenders[step.file])
        os.close(self.fds[step.file])

    def publish(self, step, _):
        os.rename(self.directory + step.file, self.directory + "published")

    def relock(self, *_):
        for operation in fcntl.LOCK_EX, fcntl.LOCK_UN:
            fcntl.flock(self.other_lock, operation)

    def commit(self, step, index):
        try:
            commit(self.db, index, step.number)
        finally:
            self.db.rollback()

    def hold_back(self, step, index):
        """A reader holds back the last frames, so the next checkpoint ends without a sync or truncation of the main file."""
        commit(self.db, index, step.number)
        self.reader.execute("BEGIN")
        self.reader.execute("SELECT * FROM total").fetchall()
        self.db.execute("UPDATE t SET body = randomblob(3000) WHERE id = 0")

    def checkpoint(self, step, _):
        try:
            self.db.execute("PRAGMA wal_checkpoint(%s)" % step.data).fetchall()
        finally:
            self.reader.rollback()

    def interrupt(self, *_):
        """The daemon sends early changes within milliseconds, so only this process can signal it in time."""
        if self.signal:
            os.kill(*self.signal)


def begin_script(directory):
    global performer
    performer = Performer(directory)


def perform_steps(start, end, signal_=None):
    performer.signal = signal_
    for index in range(start, end):
        try:
            getattr(performer, script.steps[index].kind)(script.steps[index], index)
            outcomes[index] = 0
        except OSError as e:
            outcomes[index] = e.errno
        except sqlite3.DatabaseError:
            outcomes[index] = SQLITE_ERROR


def read_database(path, token=None):
    """Returns the tokens of the commits, or None while the database is locked. It then commits @token, if there is one."""
    with contextlib.closing(connect(path)) as db:
        try:
            db.executescript("BEGIN IMMEDIATE; ROLLBACK")
        except sqlite3.OperationalError as e:
            check(str(e) in ("database is locked", "locking protocol"), "the database cannot be opened: %s" % e)
            return None
        verdict = db.execute("PRAGMA integrity_check").fetchall()
        check(verdict == [("ok",)], "the database is corrupt: %s" % verdict)
        excess, = db.execute("SELECT (SELECT sum(version) FROM t) - versions FROM total").fetchone()
        check(excess == 0, "the database has a part of a transaction")
        if token:
            commit(db, token, 0)
        return {row[0] for row in db.execute("SELECT token FROM commits")}


# ---- the model

class Model:
    """The files after some steps. Their keys remain the names in FILES, even after a rename."""

    def __init__(self):
        self.data, self.modes = {name: bytearray(OLD) for name in FILES}, dict.fromkeys(FILES, MODE)
        self.names = {name: name for name in FILES}
        self.newer_data, self.newer_mode, self.refused, self.is_fenced = set(), set(), set(), False
        self.incomplete = set() # the files with a refused write

    def apply(self, step):
        data = self.data.get(step.file)
        if step.kind == "append":
            data += step.data
        elif step.kind == "overwrite":
            data += bytes(max(0, step.number - len(data)))
            data[step.number:step.number + len(step.data)] = step.data
        elif step.kind == "truncate":
            self.data[step.file] = data[:step.number].ljust(step.number, b"\0")
        elif step.kind == "chmod":
            self.modes[step.file] = step.number
        elif step.kind == "publish":
            self.names[step.file] = "published"

    def apply_late(self, step):
        """Returns whether the step has taken effect."""
        overtaken = {"append": set(), "overwrite": self.newer_data, "chmod": self.newer_data | self.newer_mode}[step.kind]
        if not self.is_fenced and step.file not in overtaken | self.incomplete:
            self.apply(step)
            return True
        self.refused.add(step.file)
        if step.kind != "chmod":
            self.incomplete.add(step.file)
        return False

    def files(self):
        return {self.names[name]: (bytes(self.data[name]), self.modes[name]) for name in FILES}


def read_files(directory):
    names = set(os.listdir(directory)) & {*FILES, "published", "renamed"}
    return {name: (read(directory + name), mode_of(directory + name)) for name in names}


def differences(found, wanted):
    def describe(file):
        return "%d bytes with the mode %o" % (len(file[0]), file[1]) if file else "no file"
    return ["%s has %s, which differ from the model's %s" % (name, describe(found.get(name)), describe(wanted.get(name)))
            for name in sorted({*found, *wanted}) if found.get(name) != wanted.get(name)]


# ---- outages. Each lasts for a `with` statement, and lets the script continue.

@contextlib.contextmanager
def cut(r):
    with outages.cut(r.c, r.k):
        r.continue_script()
        yield


@contextlib.contextmanager
def deafness(r):
    """The other hosts apply early changes that the host cannot confirm."""
    with outages.deafness(r.c, r.k):
        r.continue_script()
        yield


@contextlib.contextmanager
def pause(r):
    daemon = r.c.pid(r.k)
    r.continue_script((daemon, signal.SIGSTOP))
    try:
        wait_until(lambda: outages.is_stopped(daemon), 30, "the script stops the daemon")
        yield
    finally:
        os.kill(daemon, signal.SIGCONT)


@contextlib.contextmanager
def daemon_down(r):
    r.has_crashed = True
    with outages.holder_stopped(r.c, r.k):
        r.continue_script((r.c.pid(r.k), signal.SIGKILL))
        wait_until(lambda: outcomes[script.steps.index(Step("interrupt"))] == 0, 30, "the script kills the daemon")
        yield


# ---- interference by another host

def only_read(r):
    pass


def change_data(r, kind, names):
    for name in names:
        step = script.change(kind, name)
        with open(r.job.there(r.model.names[name]), "ab" if kind == "append" else "r+b", 0) as f:
            f.seek(step.number)
            f.write(step.data)
            os.fsync(f.fileno())
        r.model.apply(step)
        r.model.newer_data.add(name)


def overwrite(r):
    change_data(r, "overwrite", ["draft", *r.random.sample(("table", "mixed"), r.random.randint(1, 2))])


def append(r):
    change_data(r, "append", ["log", *r.random.sample(("table", "mixed"), r.random.randint(0, 1))])


def rename_and_chmod(r):
    os.rename(r.job.there("mixed"), r.job.there("renamed"))
    r.model.names["mixed"] = "renamed"
    for name in "table", "mixed":
        os.chmod(r.job.there(r.model.names[name]), 0o700)
        r.model.modes[name] = 0o700
        r.model.newer_mode.add(name)


def write_to_database(r):
    """The bytes do not change, but the pages of a late checkpoint are refused."""
    write(r.job.there("db"), b"SQLite")
    r.may_lose_database = True


def fence(r):
    """A successor takes the lock, and continues with the database."""
    r.s.standby.call(open_locked, r.job.there("lock"))
    r.model.is_fenced = r.may_lose_database = True
    r.tokens.add(len(script.steps))
    r.check_database(len(script.steps))


def fill_quota(r):
    early_changes.fill_quota(r.s.there(r.top))
    r.is_full = True


OUTAGES = cut, cut, cut, deafness, pause, daemon_down
CRASHES = None, "during the outage", "during late writes"


class Round:
    def __init__(self, c, services, k, number, rng, crash):
        global script, outcomes
        script = Script(rng, c.mount_options == "buffered",
                        only_appends=crash == "during late writes") # only an append shows that it was repeated
        outcomes = memoryview(mmap.mmap(-1, 4 * len(script.steps))).cast("i")
        for index in range(len(outcomes)):
            outcomes[index] = NOT_RUN
        self.c, self.k, self.random, self.top = c, k, rng, "round%d" % number
        self.s = Scene(c, services, k, rng.sample([n for n in c.members() if n != k], 2))
        self.model, self.tokens, self.counts = Model(), set(), collections.Counter()
        self.has_crashed = self.may_lose_database = self.is_full = False
        self.s.witness.call(os.mkdir, c.mnt(k, self.top))
        quota("set", self.s.there(self.top), "--bytes", QUOTA)
        self.job = Job(self.s, self.top)
        self.job.process.call(begin_script, self.job.here())

    def await_lease(self):
        deadline = now() + LEASE_WAIT_S
        while not self.job.is_early():
            if now() > deadline:
                return False
            time.sleep(0.1)
        return True

    def continue_script(self, signal_=None):
        self.job.process.begin(perform_steps, script.before, len(script.steps), signal_)

    def count_returned(self):
        return (outcomes.tolist() + [NOT_RUN]).index(NOT_RUN)

    def find_prefix(self):
        """Sets `prefix` and `returned`, and brings the model to that prefix."""
        time.sleep(LEASE_S)
        os.listdir(self.job.there()) # ends the generation
        os.utime(self.s.there("")) # follows all slots that a previous leader has left undecided
        found, self.returned = read_files(self.job.there()), self.count_returned()
        check(not any(outcomes[:self.returned]), "steps have failed without a cause: %s" % outcomes.tolist())
        least = 1 + max(i for i, step in enumerate(script.steps[:self.returned]) if step.kind in script.barriers)
        model, self.prefix = Model(), None
        for count, step in enumerate(script.steps[:self.returned + 1], 1): # the last one is in progress
            model.apply(step)
            if count >= least and model.files() == found:
                self.prefix, self.model = self.prefix or count, copy.deepcopy(model)
                self.longest_prefix = count
        check(self.prefix, "another host finds no prefix of %d to %d steps: %s" % (
            least, self.returned + 1, differences(found, model.files())))

    def count_joined(self):
        for name in FILES:
            writes = [step for step in script.steps[:self.prefix] if step.file == name and step.data]
            for index in find_joined(self.c, self.s.other, [step.data for step in writes]):
                self.counts["joined %ss" % writes[index].kind] += 1

    def watch(self, crash):
        """Until the script ends, another host checks that the renamed file is whole as soon as it has its new name."""
        def log_size():
            return os.path.getsize(self.job.there("log"))

        size, deadline, self.published = log_size(), now() + 60 * harness.PATIENCE, None
        final_size = size + sum(len(step.data) for step in script.steps[self.prefix:self.returned] if step.file == "log")
        kills = KILLS_MAX if crash == "during late writes" else 0
        while not self.job.process.has_returned():
            check_in_time(now() < deadline, "the script does not continue after step %d" % self.count_returned())
            if self.published is None and os.path.exists(self.job.there("published")):
                self.published = read(self.job.there("published"))
            if kills and size < log_size() < final_size:
                early_changes.kill_daemon(self.c, self.k)
                self.has_crashed, kills, size = True, kills - 1, log_size()
                self.counts["crashes during late appends"] += size < final_size
            time.sleep(0.001)
        try:
            self.job.process.result()
        except Exited: # SIGBUS in the mapping of FILE-shm
            check(self.may_lose_database and script.steps[self.count_returned()].kind in SQLITE, "the process has exited")

    def may_fail(self, model, step, outcome):
        if step.kind in SQLITE:
            return self.may_lose_database or self.is_full
        return model.is_fenced or step.file in model.refused or (self.is_full and outcome == errno.EDQUOT)

    def explain(self, prefix, late_end, found, refused):
        """Assumes that the steps from @prefix to @late_end were late. Returns the contradictions, and the counts."""
        model, problems, counts = copy.deepcopy(self.model), [], collections.Counter()
        for index, step in list(enumerate(script.steps))[prefix:]:
            outcome = outcomes[index]
            if index < late_end:
                if step.kind in script.early_kinds:
                    cause = "fences" if model.is_fenced else "newer data"
                    counts["late changes" if model.apply_late(step) else "changes refused for " + cause] += 1
                    counts["late appends after another host's"] += step.file == "log" and "log" in model.newer_data
                counts["late checkpoints"] += step.kind == "checkpoint"
            elif outcome == 0:
                must_fail = step.file in model.refused and step.kind in FAIL_AFTER_REFUSAL and (
                    step.kind != "close" or script.is_buffered or index > late_end)
                if must_fail or (model.is_fenced and step.kind in (*CHANGES, "truncate", "publish", "commit")):
                    problems.append("step %d, %s %s, has succeeded after a refusal or fence" % (index, step.kind, step.file))
                model.apply(step)
            elif outcome != NOT_RUN:
                counts["refused renames"] += step.kind == "publish" and step.file in model.refused
                if not self.may_fail(model, step, outcome):
                    problems.append("step %d, %s %s, has failed with %d" % (index, step.kind, step.file, outcome))
        if self.published not in (None, model.data["draft"]):
            problems.append("the rename has overtaken the file's data")
        if refused - {"db"} != {model.names[name] for name in model.refused}:
            problems.append("the status reports refusals for %s, the model for %s" % (sorted(refused), sorted(model.refused)))
        counts["renames after late writes"] += model.names["draft"] == "published" and counts["late changes"] > 0
        counts["late changes in a full quota"] += self.is_full and counts["late changes"]
        counts["refused checkpoints"] += "db" in refused
        return problems + differences(found, model.files()), counts

    def check_files(self):
        """A step that has changed nothing may be in the prefix or not, and the step in progress may have been early."""
        await_drained(self.c, self.k)
        found = read_files(self.job.there())
        check(self.s.witness.call(read_files, self.job.here()) == found, "the hosts read different files")
        refused = {os.path.basename(path) for path in early_changes.refused_paths(self.c, self.k) if path.startswith(self.top + "/")}
        check("db" not in refused or self.may_lose_database, "a checkpoint was refused without a cause")
        ends = range(self.returned, self.returned + 1 + (outcomes[self.returned] == 0))
        explanations = [self.explain(prefix, end, found, refused)
                        for prefix in range(self.prefix, self.longest_prefix + 1) for end in ends]
        problems, counts = min(explanations, key=lambda explanation: len(explanation[0]))
        check(not problems, "another host had %d of %d returned steps; %s" % (self.prefix, self.returned, "; ".join(problems)))
        self.counts += counts

    def check_database(self, token=None):
        commits = {index for index, step in enumerate(script.steps) if step.kind in ("commit", "hold_back")}
        confirmed = self.tokens | {index for index in commits if outcomes[index] == 0}
        reader = self.s.standby
        found = wait_until(lambda: reader.call(read_database, self.job.there("db"), token), 60, "another host opens the database")
        check(confirmed <= found <= commits | self.tokens, "the database has the commits %s, not %s" % (found, confirmed))

    def play(self, outage, interfere, crash):
        self.job.process.call(perform_steps, 0, script.before)
        late_before = late_count(self.c, self.k)
        with outage(self):
            self.find_prefix()
            self.count_joined()
            interfere(self)
            if crash == "during the outage" and outage in (cut, deafness):
                self.counts["crashes with early changes"] += counter(self.c, self.k, "early_unconfirmed") > 0
                self.has_crashed = True
                outages.crash_daemon(self.c, self.k)
        self.watch(crash)
        self.check_files()
        late = late_count(self.c, self.k) - late_before
        check(self.has_crashed or late >= self.counts["late changes"] - 2, "the status counts only %d late changes" % late)
        self.job.service.end()
        quota("set", self.s.there(self.top), "--bytes", QUOTA) # SQLite needs space for FILE-shm
        self.check_database()

    def finish(self):
        for process in self.job.process, self.s.standby:
            process.service.end()
        self.s.witness.call(shutil.rmtree, self.c.mnt(self.k, self.top))
        self.s.witness.service.end()
        wait_until(lambda: "write_refused" not in outages.reasons(self.c, self.k), 20, "the report ends with the files")


def renew_cluster(c):
    """A host that has delayed decisions gets no read lease for a time that doubles with each fault."""
    c.check_equal()
    c.check_no_assertion()
    check_no_loss(c)
    c.down()
    outages.prepare(c.up())


# The situations that each kind of interference must produce. A round is repeated until it has.
AIMS = {only_read: ["late changes", "renames after late writes"], overwrite: ["changes refused for newer data", "refused renames"],
        append: ["late appends after another host's"], rename_and_chmod: ["late changes"],
        write_to_database: ["refused checkpoints"], fence: ["changes refused for fences"],
        fill_quota: ["late changes in a full quota"]}
BUFFERED_AIMS = {**AIMS, append: ["changes refused for newer data"]}
del BUFFERED_AIMS[write_to_database] # SQLite opens its files with O_RDWR
SITUATIONS = ["joined overwrites", "crashes with early changes", "crashes during late appends"]


def campaign(c, aims, situations):
    outages.need_takeover()
    outages.prepare(c)
    rng, counts = random.Random(random.getrandbits(64)), collections.Counter()
    hosts, kinds, interferences, crashes = (seeds.Deck(rng, cards) for cards in (c.members(), OUTAGES, tuple(aims), CRASHES))
    count = max(2 * len(aims), ROUNDS)
    with Services() as services:
        for number in seeds.rounds(count, counts, sum(aims.values(), situations)):
            outage, interfere, crash = kinds.draw(), interferences.draw(), crashes.draw()
            if missed := [kind for kind in aims if number >= count and not all(counts[aim] for aim in aims[kind])]:
                outage, interfere = cut, missed[0]
            elif number >= count:
                outage = cut # in the other outages, most changes arrive in time
            seed, k = rng.getrandbits(64), hosts.draw()
            while not (r := Round(c, services, k, number, random.Random(seed), crash)).await_lease():
                r.finish()
                counts["new clusters"] += 1
                check(counts["new clusters"] <= 10 + number, "the hosts do not reply early")
                renew_cluster(c)
            title = "round %d on n%d: %s, %s, crash %s" % (number, k, outage.__name__, interfere.__name__, crash)
            print(time.strftime("%T", time.gmtime()), title, flush=True)
            try:
                r.play(outage, interfere, crash)
                r.finish()
            except (Failed, OSError) as e:
                for index, step in enumerate(script.steps):
                    print(index, step.kind, step.file, len(step.data), step.number, "->", outcomes[index])
                raise Failed("%s: %s" % (title, e)) from e
            counts += r.counts
            counts["rounds"] += 1
    check_no_loss(c)
    for deck in hosts, kinds, interferences, crashes:
        deck.check_drawn()
    note(", ".join("%d %s" % (n, what) for what, n in sorted(counts.items())))


@test(up=False, limit=LIMIT_S)
def early_changes_keep_their_promises_under_random_faults(c):
    campaign(early_changes.up(c), AIMS, SITUATIONS + ["joined appends", "late checkpoints"])


@test(up=False, limit=LIMIT_S)
def buffered_writes_keep_their_promises_under_random_faults(c):
    campaign(early_changes.up(c, "buffered"), BUFFERED_AIMS, SITUATIONS)
