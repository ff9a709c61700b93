"""Real programs whose files have a bounded size, and depend only on the number of completed steps (the version).

The same check therefore applies to a mount, a snapshot and an extracted backup. Only child processes use the mounts,
for the reason given in call_ledger.py."""
import hashlib, os, random, sys

import light_member, load, trees
from harness import Failed, check, run

relaxed_mounts = [] # a change there is on a majority only after a sync


class CommandFailed(Failed):
    """A program has reported an error, as opposed to returning wrong data or hanging."""


def shell(directory, script, *arguments):
    """Returns the output. The caller's git configuration has no effect."""
    done = run("sh", "-ec", 'cd "$0"; ' + script, directory, *arguments, expect=None,
               env={"PATH": os.environ["PATH"], "LC_ALL": "C", "GIT_CONFIG_NOSYSTEM": "1", "GIT_DIR": ".git"})
    if done.code:
        raise CommandFailed("exit %d in %s: %s\n%s" % (done.code, directory, script, done.output[-2000:]))
    return done.output


def change(directory, script, *arguments):
    """Any output is an error. git only warns if it cannot remove a lock file, which makes its next run fail."""
    if directory.startswith(tuple(relaxed_mounts)):
        script += "; sync ."
    if output := shell(directory, script, *arguments):
        raise CommandFailed("a warning in %s: %s\n%s" % (directory, script, output))


class Program:
    """A subclass has write(directory, version), and read(directory), which checks the files and returns the version."""
    SETUP = ""  # shell commands before the first step
    REPAIR = "" # shell commands after a step whose host has lost its mount
    DAMAGE = "" # a pattern of files in which read() must detect wrong bytes

    def __init__(self, top):
        self.name = type(self).__name__.lower()
        self.returned = self.started = self.checks = 0
        shell(top, 'mkdir "$1"; cd "$1"; ' + self.SETUP, self.name)
        self.step([top])

    def directory(self, top):
        return os.path.join(top, self.name)

    def step(self, tops):
        """@tops: the directory of all programs, on each host that may write now."""
        self.started += 1
        self.write(self.directory(tops[0]), self.started)
        self.returned = self.started

    def verify(self, top, bounds=None):
        first, last = bounds or (self.returned, self.started)
        found = self.read(self.directory(top))
        check(first <= found <= last, "%s has version %d, but %d steps had returned and %d had started" % (
            self.directory(top), found, first, last))
        self.checks += 1
        return found

    def settle(self, top):
        """An interrupted step may have taken effect or not. From now on, all hosts must agree on that."""
        if self.started > self.returned:
            self.returned = self.started = self.verify(top)
            shell(self.directory(top), self.REPAIR)


class Git(Program):
    FILES, HISTORY = 12, 20
    SETUP = """git init -q --template=; git config core.bare false; git config core.logAllRefUpdates false
               git config user.name soak; git config user.email soak@example.org; git config maintenance.auto false"""
    REPAIR = "find .git -name '*.lock' -delete -o -name '.tmp-*' -delete; git reset -q --hard"
    DAMAGE = "$(find .git/objects -type f)"

    def write(self, directory, version):
        change(directory, 'printf %s "$1" >$2; git add -A; git commit -qm $3',
               load.content(version).decode(), "f%d" % (version % self.FILES), version)
        if version % self.HISTORY == 0:
            change(directory, "git rev-parse HEAD~5 >.git/cut; mv .git/cut .git/shallow; git repack -adq; git prune")

    def read(self, directory):
        subject, *entries = shell(directory, "git log -1 --format=%s; git ls-tree HEAD").splitlines()
        version = int(subject)
        wanted = {"100644 blob %s\tf%d" % (hashlib.sha1(b"blob %d\0%s" % (len(data), data)).hexdigest(), i % self.FILES)
                  for i in range(1, version + 1)[-self.FILES:] for data in [load.content(i)]}
        check(set(entries) == wanted, "%s: commit %d has the wrong files: %s" % (directory, version, entries))
        settled = range(1, version + 1)[1 - self.FILES:] # the next step may have begun to rewrite the oldest file
        found = shell(directory, 'cat "$@"', *("f%d" % (i % self.FILES) for i in settled))
        check(found == b"".join(map(load.content, settled)).decode(), "%s: the working tree has wrong data" % directory)
        shell(directory, "git fsck --strict")
        return version


class Sqlite(Program):
    ROWS = 100
    SETUP = "sqlite3 db 'CREATE TABLE t(n INTEGER PRIMARY KEY, body); CREATE INDEX bodies ON t(body)'"
    DAMAGE = "db"
    BODY = "replace(hex(zeroblob(n * 7919 % 500 + 1)), '0', printf('%06d', n))"
    INSERT = """BEGIN IMMEDIATE; INSERT INTO t SELECT n, %s FROM (SELECT coalesce(max(n), 0) + 1 AS n FROM t);
                DELETE FROM t WHERE n <= (SELECT max(n) FROM t) - %d; COMMIT""" % (BODY, ROWS)

    def _query(self, directory, *commands):
        """The busy timeout must be shorter than the limit for a step: if the mount ends while SQLite recovers db-wal,
        SQLite takes the error of each lock request for a conflict."""
        return shell(directory, 'sqlite3 -init /dev/null -bail -cmd ".timeout 120000" db "$@"', *commands)

    def step(self, tops):
        """The given hosts write concurrently, so a fault of the locks would lose a row."""
        self.started += len(tops)
        for future in [light_member.start(self.write, self.directory(top), None) for top in tops]:
            future.result()
            self.returned += 1

    def write(self, directory, _):
        self._query(directory, self.INSERT)

    def read(self, directory):
        verdict, *rows = self._query(directory, "PRAGMA integrity_check; SELECT iif(body = %s, n, -n) FROM t ORDER BY n"
                                     % self.BODY).splitlines()
        check(verdict == "ok" and rows and list(map(int, rows)) == list(range(1, int(rows[-1]) + 1)[-self.ROWS:]),
              "%s: integrity: %s; rows: %s" % (directory, verdict, rows))
        return int(rows[-1])


class SqliteWal(Sqlite):
    """Most connections leave their frames in db-wal, so the next host, a snapshot and a backup must recover them."""
    SETUP = Sqlite.SETUP + " 'PRAGMA journal_mode = WAL'"
    DAMAGE = "db db-wal"
    STEPS_PER_CHECKPOINT, STEPS_PER_REMOVAL = 3, 10 # the latter of db-wal and db-shm, at the close
    SCAN = "PRAGMA shrink_memory; SELECT coalesce(sum(n), 0) FROM t NOT INDEXED WHERE body = " + Sqlite.BODY
    CHECKPOINT = "PRAGMA wal_checkpoint(TRUNCATE)", "0|0|0" # with its output
    step = Program.step # only one host can open the database

    def _query(self, directory, *commands):
        return super()._query(directory, ".dbconfig no_ckpt_on_close on", *commands).partition("\n")[2]

    def _expect(self, directory, script):
        """@script: pairs of a command and its output, for one connection."""
        commands, wanted = zip(*script)
        found = self._query(directory, *commands).split()
        check(found == " ".join(wanted).split(), "%s: SQLite prints %s instead of %s" % (directory, found, wanted))

    def _scan(self, version):
        """It empties SQLite's own cache first, so that it reads the files."""
        return self.SCAN, str(sum(range(version + 1)[-self.ROWS:]))

    def write(self, directory, version):
        script = [("PRAGMA journal_mode", "wal"), ("PRAGMA synchronous = " + ("NORMAL", "FULL")[version % 2], ""),
                  self._scan(version - 1), (self.INSERT, ""), self._scan(version)]
        if version % self.STEPS_PER_CHECKPOINT == 0:
            script += [self.CHECKPOINT, self._scan(version), self._scan(version)]
        if version % self.STEPS_PER_REMOVAL == 0:
            script += [(".dbconfig no_ckpt_on_close off", "no_ckpt_on_close off")]
        self._expect(directory, script)


class Log(Program):
    RECORDS = 100 # in each file
    FILES = DAMAGE = "*"

    def _record(self, version):
        return "%d %s\n" % (version, load.content(version)[:900].decode())

    def write(self, directory, version):
        number = version // self.RECORDS
        change(directory, 'printf %s "$1" >>$2; rm -f ./$3', self._record(version), "%06d" % number,
               "%06d" % (number - 3))

    def read(self, directory):
        text = shell(directory, "cat " + self.FILES)
        first = int(text.partition(" ")[0])
        version = first + text.count("\n") - 1
        check(first <= max(1, (version // self.RECORDS - 2) * self.RECORDS) and
              text == "".join(map(self._record, range(first, version + 1))), "%s has wrong records" % directory)
        return version


class TopLog(Log):
    """A log in the mount's top directory. A step appends enough records for a claim of the file; each is a version."""
    BATCH = 50
    PREFIX = "../../top-" # an absolute path would also work while nothing is mounted
    FILES = DAMAGE = PREFIX + "*"

    def step(self, tops):
        first = self.started + 1
        self.started = (first // self.BATCH + 1) * self.BATCH - 1
        path, expired = ("%s%06d" % (self.PREFIX, first // self.RECORDS - age) for age in (0, 3))
        change(self.directory(tops[0]), 'f=$1 old=$2; shift 2; for line; do printf %s "$line"; done >>$f; rm -f $old',
               path, expired, *map(self._record, range(first, self.started + 1)))
        self.returned = self.started


class Mapped(Program):
    """A ring of records in one file. The middle of each is written with pwrite, and its ends through a mapping."""
    RECORDS, PART, HEADER = 40, 300, 128
    SETUP = "truncate -s %d ring" % (HEADER + RECORDS * 3 * PART)
    DAMAGE = "ring"
    WRITE = """import mmap, os, sys
offset, header, first, middle, last = int(sys.argv[1]), *map(str.encode, sys.argv[2:])
fd = os.open("ring", os.O_RDWR)
with mmap.mmap(fd, 0) as ring:
    ring.seek(offset)
    ring.write(first)
    ring.seek(os.pwrite(fd, middle, ring.tell()), os.SEEK_CUR)
    ring.write(last)
    ring.flush()
    os.pwrite(fd, header, 0)
os.close(fd)"""

    def _header(self, version):
        return "%015d " % version * (self.HEADER // 16)

    def _offset(self, version):
        return self.HEADER + version % self.RECORDS * 3 * self.PART

    def _parts(self, version):
        return [("%s%d " % (letter, version) * self.PART)[:self.PART] for letter in "abc"]

    def write(self, directory, version):
        change(directory, '"$@"', sys.executable, "-IS", "-c", self.WRITE, self._offset(version),
               self._header(version), *self._parts(version))

    def read(self, directory):
        text = shell(directory, "cat ring")
        version = int(text.partition(" ")[0])
        check(text.startswith(self._header(version)), "%s has a wrong header" % directory)
        for i in range(1, version + 1)[1 - self.RECORDS:]: # the next step may have begun to replace the oldest record
            check(text.startswith("".join(self._parts(i)), self._offset(i)), "%s: record %d is wrong" % (directory, i))
        return version


class Copy(Program):
    """Copies a tree into the mount, and again within it, which shares the chunks."""
    TREES, SIZES = 5, (0, 100, 5000, 40000, 300000)
    REPAIR = "rm -rf .new"
    DAMAGE = "*/second/40000"
    IMPORT = 'cp -a "$1" .new/first'

    def __init__(self, top, sources):
        self.sources = [os.path.join(sources, str(i)) for i in range(self.TREES)]
        for source in self.sources:
            os.makedirs(source)
            for size in self.SIZES:
                trees.write(os.path.join(source, str(size)), random.randbytes(size))
        super().__init__(top)

    def write(self, directory, version):
        change(directory, """mkdir .new; %s; cp -a .new/first .new/second; mv -T .new $2
                             for old in *; do [ $old = $2 ] || rm -r $old; done""" % self.IMPORT,
               self.sources[version % self.TREES], version)

    def read(self, directory):
        version = max(map(int, shell(directory, "ls").split()), default=0)
        wanted = shell(self.sources[version % self.TREES], "md5sum *")
        found = shell(directory, "cd $1/first; md5sum *; cd ../second; md5sum *", version)
        check(found == 2 * wanted, "%s: copy %d differs from its source" % (directory, version))
        return version


class Upload(Copy):
    """Fills a new file with small writes, which a mount with the option `buffered` collects."""
    SIZES = (600000,)
    DAMAGE = "*/first/*"
    IMPORT = 'mkdir .new/first; dd if="$1"/600000 of=.new/first/600000 bs=6000 status=none'
