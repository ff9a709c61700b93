"""The automatic snapshots of a new cluster, which undo a deletion and yield their space."""
import errno, hashlib, itertools, json, os, random, shutil, threading, time
from concurrent.futures import ThreadPoolExecutor

import harness, outages, seeds
from clocks import HOUR, set_clock, start_with_clock
from files import KIB, MIB, errno_of, read
from full_disks import fill_completely, small
from harness import MOUNT, PAXFS, check, run, test, wait_until
from snapshots import MORNING, TICKS_S, snapshot, snapshot_json, snapshot_names

DAY = 24 * HOUR
NOBODY = 65534
PRICE_PER_BYTE = 1.14 # a chunk of 8 pages takes 9, and its key


def write(path, content):
    with open(path, "wb") as f:
        f.write(content)


def automatic(c, k=1):
    return [entry["name"] for entry in snapshot_json(c, k, "list")["snapshots"] if entry["automatic"]]


def undo_line(c, k=1):
    output = run(PAXFS, "status", "--state", c.state(k), expect=None).output
    return " ".join(output.partition("\n  undo")[2].partition("\n  scrub")[0].split())


def setting(c):
    return run(PAXFS, "config", "get", "snapshot-schedule", "--state", c.state(1)).output.strip()


def is_idle(c):
    before = c.status(1)["slot_applied"]
    time.sleep(2 * TICKS_S)
    return c.status(1)["slot_applied"] == before


class Clocks:
    """Restarts the nodes with clocks that the test advances."""

    def __init__(self, c):
        self.c, self.offset, self.elapsed = c, MORNING - time.time(), 0
        for k in c.members():
            c.stop(k)
            start_with_clock(c, k, self.offset)

    def advance(self, seconds):
        time.sleep(TICKS_S) # every host has seen the latest snapshot
        self.elapsed += seconds
        for k in self.c.members():
            set_clock(self.c, k, self.offset + self.elapsed, -self.elapsed)

    def next_snapshot(self):
        name = time.strftime("hourly-%F-%H", time.gmtime(MORNING + self.elapsed + HOUR))
        self.advance(HOUR)
        wait_until(lambda: name in snapshot_names(self.c, 1), 30, "the snapshot " + name)
        return name


def turn_on(c):
    """Returns the names of the hourly and the daily snapshot."""
    snapshot(c, 1, "schedule", "automatic")
    names = wait_until(lambda: len(found := automatic(c)) >= 2 and found, 20, "two automatic snapshots")
    return sorted(names, reverse=True)[:2]


def init_and_mount(c):
    os.makedirs(c.mnt(1))
    output = run(PAXFS, "init", "--state", c.state(1), "--listen", "127.0.0.1:%d" % c.port).output
    run(MOUNT, c.state(1), c.mnt(1))
    return " ".join(output.split())


@test(nodes=1, up=False, verify=False, unfinished=True)
def a_new_cluster_begins_with_automatic_snapshots_until_they_are_turned_off(c):
    printed = init_and_mount(c)
    check("deleted data stays for up to a week" in printed and "snapshot access" in printed, printed)
    wait_until(lambda: len(automatic(c)) >= 2, 20, "the first snapshots")
    check(snapshot_json(c, 1, "schedule") == dict(hourly=24, daily=7, weekly=0, monthly=0, automatic_rules=["hourly", "daily"]),
          snapshot(c, 1, "schedule"))
    check(setting(c) == "automatic", setting(c))
    oldest = time.gmtime(snapshot_json(c, 1, "list")["snapshots"][0]["time_s"])
    check(time.strftime("reaches back to %F %T UTC", oldest) in undo_line(c), undo_line(c))
    wait_until(lambda: is_idle(c), 20, "the log stands still")

    check("paxfs snapshot schedule off" in printed, printed)
    snapshot(c, 1, "schedule", "off")
    outages.crash_daemon(c, 1)
    c.leader()
    wait_until(lambda: is_idle(c), 20, "the log stands still")
    check(setting(c) == "off", "the default has returned: " + setting(c))


@test(nodes=1, unfinished=True)
def only_the_rules_that_an_administrator_sets_become_ordinary(c):
    time.sleep(TICKS_S)
    check(setting(c) == "off" and not snapshot_names(c, 1), "paxfs dev up has a schedule")
    turn_on(c)
    snapshot(c, 1, "schedule", "daily=0", "monthly=2")
    check(setting(c) == "automatic,daily=0,monthly=2", setting(c))
    again = run(PAXFS, "config", "set", "snapshot-schedule", setting(c), "--json", "--state", c.state(1))
    check(not json.loads(again.output)["changed"], again)
    wait_until(lambda: any(name.startswith("monthly") for name in snapshot_names(c, 1)), 20, "the monthly snapshot")
    check(not any(name.startswith("monthly") for name in automatic(c)), "the monthly snapshot is automatic")
    snapshot(c, 1, "schedule", "hourly=24")
    check(setting(c) == "hourly=24,monthly=2", setting(c))


@test(nodes=1, unfinished=True)
def a_deletion_can_be_undone_and_its_data_expires_after_the_schedule_is_turned_off(c):
    clocks = Clocks(c)
    turn_on(c)
    os.mkdir(c.mnt(1, "project"))
    write(c.mnt(1, "project", "file"), b"precious")
    source, permanent = clocks.next_snapshot(), clocks.next_snapshot()
    shutil.rmtree(c.mnt(1, "project"))
    run(PAXFS, "snapshot", "restore", source, c.mnt(1, "missing"), expect=1)
    run(PAXFS, "snapshot", "restore", source, c.mnt(1, "project"), "--to", c.mnt(1, "missing", "copy"), expect=1)
    run(PAXFS, "snapshot", "restore", source, c.mnt(1, "project"), "--in-place", "--dry-run")
    snapshot(c, 1, "access", "all")
    for path in c.dir, os.path.dirname(c.dir), os.path.dirname(os.path.dirname(c.dir)), c.node(1):
        os.chmod(path, os.stat(path).st_mode | 0o011)
    os.mkdir(c.mnt(1, "home"))
    os.chown(c.mnt(1, "home"), NOBODY, NOBODY)
    run("setpriv", "--reuid", NOBODY, "--regid", NOBODY, "--clear-groups", shutil.copy(PAXFS, c.dir), "snapshot", "restore",
        source, c.mnt(1, "project"), "--to", c.mnt(1, "home", "project"))
    check(source in automatic(c), "a user, or a restore that did nothing, has made its source ordinary")
    run(PAXFS, "snapshot", "restore", source, c.mnt(1, "project"))
    check(read(c.mnt(1, "project", "file")) == b"precious", "the file was not restored")
    snapshot(c, 1, "keep", permanent)
    table = {entry["name"]: (entry["rule"], entry["automatic"]) for entry in snapshot_json(c, 1, "list")["snapshots"]}
    check((table[source], table[permanent]) == (("hourly", False), ("manual", False)), table)

    snapshot(c, 1, "schedule", "off")
    clocks.advance(6 * DAY)
    time.sleep(TICKS_S)
    check(len(automatic(c)) == 2, "they expired early")
    clocks.advance(DAY)
    wait_until(lambda: snapshot_names(c, 1) == [source, permanent], 20, "the automatic snapshots expire")


@test(nodes=1, unfinished=True)
def a_backup_makes_its_sources_ordinary_or_reports_the_deleted_data(c):
    def backup(*arguments):
        return run(PAXFS, "backup", os.path.join(c.dir, "backup%d" % next(numbers)), *arguments, "--state", c.state(1)).output

    numbers = itertools.count()
    turn_on(c)
    check("includes deleted data" in backup(), "a backup of the whole store does not report them")
    older, newer = automatic(c)[:2]
    snapshot(c, 1, "schedule", "off")
    check("includes deleted data" not in backup("--snapshot", newer, "--since", older), "a snapshot backup reports them")
    check(not {older, newer} & set(automatic(c)), "the sources can still yield")
    for name in automatic(c):
        snapshot(c, 1, "delete", name)
    wait_until(lambda: c.status(1)["snapshots"]["deleting"] == 0, 10, "the sweep")
    check("includes deleted data" not in backup(), "it reports snapshots that are not automatic")


@test(nodes=1, up=False, unfinished=True)
def they_yield_before_space_is_low_and_a_reader_gets_an_error(c):
    def reasons():
        return {reason["code"] for reason in c.status(1)["reasons"]}

    clocks = Clocks(small(c))
    capacity = c.status(1)["space"]["capacity"]
    write(c.mnt(1, "build"), os.urandom(capacity // 2))
    name, _ = turn_on(c)
    os.unlink(c.mnt(1, "build"))
    wait_until(lambda: shutil.disk_usage(c.mnt(1)).used < capacity // 10, 20, "their space counts as free")
    check(c.status(1)["space"]["held_bytes"] == 0, "it is reported as kept for an absent host")
    with open(c.mnt(1, ".paxfs", "snapshots", name, "build"), "rb", buffering=0) as reader:
        wait_until(lambda: any(entry["in_use"] for entry in snapshot_json(c, 1, "list")["snapshots"]), 10, "the pin")
        write(c.mnt(1, "first"), os.urandom(capacity // 10))
        time.sleep(TICKS_S)
        check(len(automatic(c)) == 2, "they yielded although there was room")
        write(c.mnt(1, "second"), os.urandom(capacity // 5))
        wait_until(lambda: not automatic(c), 20, "they yield")
        check(errno_of(reader.read, 4 * KIB) == errno.ESTALE, "the reader got no error")
    check("space_low" not in reasons(), "they yielded only when space was low")

    fill_completely(c.mnt(1, "third"))
    clocks.advance(HOUR)
    wait_until(lambda: is_idle(c), 20, "a full cluster is idle")
    check("schedule_failing" not in reasons() and not snapshot_names(c, 1), c.status(1)["reasons"])
    check("less than 80 %" in undo_line(c), undo_line(c))
    os.unlink(c.mnt(1, "third"))
    wait_until(lambda: automatic(c), 20, "the schedule continues")


@test(up=False, unfinished=True)
def a_call_that_needs_their_space_before_the_leader_acts_waits_for_it(c):
    size = small(c).status(1)["space"]["capacity"] * 55 // 100
    write(c.mnt(1, "build"), os.urandom(size))
    names = turn_on(c)
    os.unlink(c.mnt(1, "build"))
    wait_until(lambda: c.status(1)["snapshots"]["held_bytes"] >= size, 20, "they hold the deleted file")
    check(set(names) <= set(automatic(c)), "they yielded although there was room")
    with open(c.mnt(c.follower(), "download"), "wb") as f:
        os.posix_fallocate(f.fileno(), 0, size)


class Filling:
    """The files of three hosts, each of which writes to its own directory."""

    def __init__(self, c, seed):
        self.c, self.lock = c, threading.Lock()
        self.random = {k: random.Random(seed + k) for k in c.members()}
        self.files = {k: {} for k in c.members()} # name -> (size, hash)
        self.live = 0                             # bytes, including those of the writes in progress
        self.names = itertools.count()
        for k in c.members():
            os.mkdir(c.mnt(k, str(k)))

    def add_live(self, size):
        with self.lock:
            self.live += size
            return self.live

    def store(self, k, name, size):
        """Creates or overwrites a file. Returns None, or the live bytes at the time of ENOSPC."""
        content, path = self.random[k].randbytes(size), self.c.mnt(k, str(k), name)
        is_new = name not in self.files[k]
        self.add_live(size if is_new else 0)
        try:
            with open(path, "wb" if is_new else "r+b") as f:
                f.write(content)
        except OSError as error:
            check(error.errno == errno.ENOSPC, "%s: %s" % (path, error))
            self.files[k][name] = size, None
            return self.add_live(0)
        self.files[k][name] = size, hashlib.sha256(content).digest()
        return None

    def fill(self, k):
        choices = self.random[k]
        while True:
            if self.files[k] and choices.random() < 0.2:
                name = choices.choice(sorted(self.files[k]))
                live = self.store(k, name, self.files[k][name][0])
            else:
                live = self.store(k, str(next(self.names)), choices.choice((100, 40 * KIB, 300 * KIB, MIB)))
            if live is not None:
                return live

    def empty(self, k, share):
        for name, (size, digest) in sorted(self.files[k].items()):
            if digest is None or self.random[k].random() < share:
                error = errno_of(os.unlink, self.c.mnt(k, str(k), name))
                check(not error or (digest is None and error == errno.ENOENT), "%s: %s" % (name, error))
                del self.files[k][name]
                self.add_live(-size)

    def listing(self):
        return {"%d/%s" % (k, name): digest for k in self.files for name, (_, digest) in self.files[k].items() if digest}


def check_files(top, listing):
    for path, digest in listing.items():
        check(hashlib.sha256(read(os.path.join(top, path))).digest() == digest, "%s/%s has changed" % (top, path))


def cause_fault(c, kind, choices):
    """The mounts stay, so no call may fail because of it."""
    k = choices.choice((c.leader(), 1, 2, 3))
    time.sleep(choices.uniform(0, 0.5))
    seconds = choices.uniform(0.5, 3)
    if kind == "crash":
        outages.crash_daemon(c, k)
    elif kind == "pause":
        with outages.pause(c, k):
            time.sleep(seconds)
    else:
        c.isolate(k)
        time.sleep(seconds)
        c.heal()


@test(up=False, unfinished=True, limit=300)
def three_hosts_fill_and_empty_a_filesystem_and_get_enospc_only_when_it_is_full(c):
    seed = seeds.current()
    choices, clocks = random.Random(seed), Clocks(small(c))
    files, hosts, faults = Filling(c, seed), c.members(), seeds.Deck(choices, ("crash", "pause", "cut"))
    turn_on(c)
    with ThreadPoolExecutor() as pool:
        list(pool.map(files.fill, hosts))
        for number in range(12 if harness.LONG else 4):
            kept, kept_bytes = None, 0
            list(pool.map(files.empty, hosts, [0.7] * 3))
            for _ in range(choices.randint(1, 2)):
                name, listing, size = clocks.next_snapshot(), files.listing(), files.live
                list(pool.map(files.empty, hosts, [choices.uniform(0.5, 1)] * 3))
            if number % 2:
                kept, kept_bytes = name, size
                snapshot(c, choices.choice(hosts), "keep", kept)

            capacity = c.status(1)["space"]["capacity"]
            fault = pool.submit(cause_fault, c, faults.draw(), choices)
            live = min(pool.map(files.fill, hosts))
            fault.result()
            status = c.status(1)
            capacity = min(capacity, status["space"]["capacity"])
            check((live + kept_bytes) * PRICE_PER_BYTE + 2 * MIB >= capacity, "ENOSPC with %d live and %d kept bytes: %s %s"
                  % (live, kept_bytes, status["space"], status["snapshots"]))
            check(not automatic(c), "ENOSPC beside an automatic snapshot")
            check_files(c.mnt(choices.choice(hosts)), files.listing())
            if kept:
                check_files(c.mnt(choices.choice(hosts), ".paxfs", "snapshots", kept), listing)
                snapshot(c, 1, "delete", kept)
