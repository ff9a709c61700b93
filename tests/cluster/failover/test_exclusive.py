"""Only the owner of an exclusive quota can change it, and a move loses no change whose call has returned.

PAXFS_SEED repeats the choices of the random test, and PAXFS_FAULTS sets its number of faults."""
import contextlib, errno, itertools, json, mmap, os, random, shutil, struct, time

import outages, seeds
from backups import Restored, backup
from failovers import Changes, Mapping, scene
from file_changes import CHANGED, ORIGINAL, map_page, msync, read, store, write
from files import error_of
from harness import PAXFS, check, note, run, test, wait_until
from quota_commands import listed, make_exclusive, quota, take
from rejoining import await_back, member
from services import Services

HOSTS = 1, 2, 3


def check_fails(text, *arguments):
    output = quota(*arguments, expect=1)
    check(text in output, output)


def writers(c, name):
    errors = {k: error_of(write, c.mnt(k, name, "probe"), ORIGINAL) for k in c.running()}
    check(set(errors.values()) <= {0, errno.EROFS}, errors)
    return [k for k in errors if not errors[k]]


@test()
def exclusive_quotas_are_taken_released_and_shared(c):
    one, two = c.mnt(1, "db"), c.mnt(2, "db")
    os.makedirs(one + "/below")
    check_fails("has no quota of its own", "take", one)
    quota("set", one)
    check_fails("is not exclusive", "release", one)
    check_fails("usage:", "remove", one, "--force")
    check("/db (exclusive, owned by n1)" in quota("take", one) and writers(c, "db") == [1], "n1 is not the owner")
    for verb in "take", "release", "share":
        check_fails("in exclusive use on host n1", verb, two)
    check_fails("paxfs quota share", "remove", two)
    before = listed(c, 3)["/db"]
    claimed = c.claim(1, "db/below")
    after, = json.loads(quota("take", two, "--force", "--json"))["quotas"]
    check(error_of(os.mkdir, claimed + "/late") == errno.EROFS, "n1 still uses write-behind")
    check(after["owner"] == "n2" and after["exclusive"] and after["generation"] > before["generation"], after)
    check(writers(c, "db") == [2], "n2 is not the only writer")
    c.stop(3)
    run(PAXFS, "fsck", c.state(3))
    c.start(3)
    check("(exclusive, no owner)" in quota("release", two) and writers(c, "db") == [], "the quota is not released")
    check("exclusive" not in quota("share", one) and writers(c, "db") == [1, 2, 3], "the quota is not shared")
    quota("remove", two)


@test()
def exclusive_quotas_refuse_every_change_of_a_host_that_returns(c):
    with scene(c) as s:
        process = s.services.new().process()
        lost, kept = Changes(s, process, "the old owner", kinds=None), Changes(s, process, "the owner")
        fd = process.call(os.open, s.here(lost.name + "/write/file"), os.O_RDWR)
        for changes in lost, kept:
            make_exclusive(c, s.victim, changes.name)
        for kind in "write", "append", "unlink":
            c.claim(s.victim, os.path.join(lost.name, kind))
        with outages.cut(c, s.victim):
            lost.begin()
            kept.begin()
            take(c, s.other, lost.name)
        for outcomes in lost.finish().outcomes, lost.make().outcomes:
            check(outcomes.pop("msync") in (errno.EROFS, errno.EIO), "msync succeeds") # depends on the kernel
            check(set(outcomes.values()) == {errno.EROFS}, outcomes)
        check([process.errno(os.fsync, fd) for _ in range(2)] == [errno.EIO] * 2, "fsync of the old owner succeeds")
        lost.check_no_effect()
        kept.finish().check_applied()


@test()
def exclusive_quotas_settle_dirty_pages_before_they_move(c):
    with scene(c) as s:
        mapping = Mapping(s, s.services.new().process(), "the owner")
        name = os.path.dirname(mapping.name)
        make_exclusive(c, s.victim, name)
        mapping.store()
        quota("release", s.here(name))
        mapping.check_contains(CHANGED)
        take(c, s.other, name)
        write(s.there(mapping.name), ORIGINAL)
        quota("release", s.there(name))
        mapping.check_contains(ORIGINAL)
        mapping.store()
        take(c, s.victim, name)
        mapping.close()
        mapping.check_contains(ORIGINAL)


@test(nodes=1)
def exclusive_quotas_have_no_owner_in_a_restored_cluster(c):
    make_exclusive(c, 1, "db")
    path = os.path.join(c.node(1), "backup")
    backup(c, 1, path)
    restored = Restored(c, path)
    try:
        top = restored.mount().mnt + "/db"
        check("(exclusive, no owner)" in quota("list", top), "the quota is not exclusive, or has an owner")
        check(error_of(os.mkdir, top + "/new") == errno.EROFS, "the restored host can write")
        quota("take", top)
        os.mkdir(top + "/new")
    finally:
        restored.stop()


@test(limit=150)
def exclusive_quotas_stay_with_an_owner_that_restarts_or_rejoins(c):
    def check_kept():
        check_fails("in exclusive use on host n%d;" % k, "take", c.mnt(other, "db"))
        check(writers(c, "db") == [k] and listed(c, other)["/db"]["generation"] == generation, "the owner has changed")
    outages.need_takeover()
    outages.prepare(c)
    k, other = c.follower(), c.leader()
    make_exclusive(c, k, "db")
    generation = listed(c, other)["/db"]["generation"]
    opens = c.log(k).count("event=session_open")
    with outages.pause(c, k):
        wait_until(lambda: outages.expiries(c, k), outages.EXPIRY_S, "the session expires")
        outages.paxfs(c, other, "config", "set", "lock-timeout", 600)
    wait_until(lambda: c.log(k).count("event=session_open") > opens, 20, "the idle owner reopens its session")
    check_kept()
    outages.crash_daemon(c, k)
    take(c, k, "db")
    generation = listed(c, other)["/db"]["generation"]
    outages.crash_daemon(c, k)
    write(c.mnt(k, "db", "probe"), CHANGED)
    check_kept()
    node_id = member(c, other, "n%d" % k)["node_id"]
    outages.stop_daemon(c, k)
    shutil.rmtree(c.state(k, "wal"))
    outages.crash_daemon(c, k)
    await_back(c, k, other, node_id)
    write(c.mnt(k, "db", "probe"), CHANGED)
    check_kept()
    c.kill(k)
    c.start(k)
    take(c, other, "db") # long before the lock timeout


# ---- random faults

RECORD = struct.Struct("<II") # an instance, and the number of its change


def write_forever(directory, number, report_path):
    """A database that takes no lock and ignores errors. It reports its successful appends and its errors."""
    with open(report_path, "r+b") as f:
        report = memoryview(mmap.mmap(f.fileno(), 0)).cast("I")
    log = os.open(directory + "/log", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    own = "%s/%d" % (directory, number)
    os.mkdir(own)
    write(own + "/page", ORIGINAL)
    page = map_page(os.open(own + "/page", os.O_RDWR))

    def append(record):
        os.write(log, record)
        report[0] += 1

    def replace(record):
        write(own + "/new", record)
        os.rename(own + "/new", own + "/state")
    for turn in itertools.count():
        calls = [(append, RECORD.pack(number, report[0])), (store, page, RECORD.pack(number, turn))]
        calls += {3: [(replace, RECORD.pack(number, turn))], 5: [(msync, page)], 7: [(os.fsync, log)]}.get(turn % 8, [])
        report[1] += sum(error_of(*call) != 0 for call in calls)
        time.sleep(0.05 if report[1] else 0.005)


class Instance:
    def __init__(self, volume, k):
        self.volume, self.k, self.number = volume, k, len(volume.instances)
        self.report = os.path.join(volume.c.node(k), "%s-%d" % (volume.name, self.number))
        write(self.report, bytes(8))
        self.process = volume.services.new().process()
        self.process.begin(write_forever, volume.c.mnt(k, volume.name), self.number, self.report)

    def appends(self):
        return RECORD.unpack(read(self.report))[0]

    def errors(self):
        return RECORD.unpack(read(self.report))[1]

    def await_progress(self):
        goal = self.appends() + 20
        wait_until(lambda: self.appends() >= goal or self.errors(), 30, "%s makes progress" % self.report)
        check(not self.errors(), "%s got an error while its host was the owner" % self.report)

    def stored(self, k):
        """Its records in the log, and its files."""
        top = self.volume.c.mnt(k, self.volume.name)
        own = "%s/%d/" % (top, self.number)
        return ([n for number, n in RECORD.iter_unpack(read(top + "/log")) if number == self.number],
                {name: read(own + name) for name in os.listdir(own)})


class Volume:
    def __init__(self, c, services, name, k):
        self.c, self.services, self.name, self.instances, self.at_move = c, services, name, [], []
        make_exclusive(c, k, name)
        self.start(k)

    def start(self, k):
        self.instances.append(Instance(self, k))
        self.instances[-1].await_progress()

    def move(self, k, *options):
        """The old instances on the other hosts continue."""
        for old in self.instances:
            if old.k == k:
                old.process.end()
        take(self.c, k, self.name, *options)
        self.at_move.append(self.instances[-1].stored(k))
        self.start(k)

    def check_history(self):
        for instance in self.instances:
            instance.process.end()
        for instance, at_move in itertools.zip_longest(self.instances, self.at_move):
            records, files = instance.stored(1)
            check(at_move in (None, (records, files)), "%s made a change after the move" % instance.report)
            check(records == list(range(len(records))) and 0 <= len(records) - instance.appends() <= 1,
                  "%s made %d appends, but the log ends with %s" % (instance.report, instance.appends(), records[-3:]))


@contextlib.contextmanager
def no_fault(c, k):
    yield


@contextlib.contextmanager
def deafness_and_crash(c, k):
    with outages.deafness(c, k):
        yield
        outages.crash_daemon(c, k)


@contextlib.contextmanager
def power_cut(c, k):
    c.kill(k)
    yield
    c.start(k)


FAULTS = no_fault, outages.cut, outages.pause, deafness_and_crash, power_cut
FAULT_COUNT = int(os.environ.get("PAXFS_FAULTS", len(FAULTS)))


@test(limit=60 + 20 * FAULT_COUNT)
def exclusive_quotas_move_safely_under_random_faults(c):
    outages.need_takeover()
    seed = seeds.current()
    rng = random.Random(seed)
    faults, forces = seeds.Deck(rng, FAULTS), seeds.Deck(rng, (True, True, False))
    outages.prepare(c)
    with Services() as services:
        local = {k: Volume(c, services, "local-n%d" % k, k) for k in HOSTS}
        moving = Volume(c, services, "moving", rng.choice(HOSTS))
        for _ in range(FAULT_COUNT):
            fault, old = faults.draw(), moving.instances[-1]
            target = rng.choice([k for k in HOSTS if k != old.k])
            options = ["--force"] if fault in (no_fault, deafness_and_crash) or forces.draw() else []
            print("%s of n%d; n%d takes" % (fault.__name__, old.k, target), *options, flush=True)
            made = c.changes_made(old.k)
            wait_until(lambda: c.changes_made(old.k) > made, 70, "n%d uses write-behind" % old.k)
            with fault(c, old.k):
                if fault is power_cut:
                    old.process.end()
                    local[old.k].instances[-1].process.end()
                moving.move(target, *options)
            if fault is power_cut:
                local[old.k].move(old.k)
            else:
                wait_until(old.errors, 30, "the old instance gets an error")
            for volume in moving, *local.values():
                volume.instances[-1].await_progress()
        for volume in moving, *local.values():
            volume.check_history()
        note("%d appends" % sum(instance.appends() for instance in moving.instances))
    faults.check_drawn(FAULT_COUNT)
    if FAULT_COUNT >= len(FAULTS):
        forces.check_drawn()
