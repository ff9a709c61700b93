"""Simulated daily backups with a disk that fills, failed runs, and files that are damaged or disappear.

PAXFS_SEED repeats the random choices."""
import collections, os, random, tempfile, time

import seeds
from backup_directories import (NO_TMPDIR, Directory, await_report, fill_bytes, fill_inodes, flip, follow_advice,
                                mount_disk)
from backups import tree_of
from clocks import HOUR, set_clock, start_with_clock
from files import MIB
from harness import PAXFS, check, note, run, test, wait_until

KEEP = "last=2,daily=4,weekly=3,monthly=4"
PERIODS = {"daily": "%F", "weekly": "%G-%V", "monthly": "%Y-%m"}
FAULTS = "missing", "chain", "header", "flipped", "truncated", "bytes", "inodes", "unmounted", "stopped", "killed"


def chain_of(name, names):
    """The files that the backup @name needs."""
    return sorted(other for other in names if other[:6] == name[:6] and other <= name)


def retained(names, keep):
    """The backups among @names that the rules @keep select, as the manual describes them."""
    kept = set()
    for rule, count in (text.split("=") for text in keep.split(",")):
        last = {}
        for name in sorted(names):
            date = time.strptime(name.split("-")[2], "%Y%m%dT%H%M%SZ")
            last[time.strftime(PERIODS[rule], date) if rule in PERIODS else name] = name
        kept.update(sorted(last.values())[-int(count):])
    return kept


class Simulation:
    def __init__(self, c, seed):
        self.c, self.chance, self.keep = c, random.Random(seed), KEEP
        self.ahead_s = -(time.time() - 3 * HOUR) % (7 * 24 * HOUR) # always the same weekday and hour
        c.stop(1)
        start_with_clock(c, 1)
        self.disk = mount_disk(c, "tmpfs", 16 * MIB)
        self.d = Directory(c, "--keep", KEEP, "--full-every", self.chance.randint(3, 7), name="tmpfs/backups")
        self.trees = {}      # the contents of each backup that has not expired
        self.spoiled = set() # the files that the test has damaged or deleted
        self.restored = {}   # the files from which each backup was last extracted
        self.is_full = False
        self.empty_fillers()
        self.codes, self.last_code = collections.Counter(), 0

    def empty_fillers(self):
        run("sh", "-c", "rm -rf empty filler && mkdir empty && touch filler", cwd=self.disk)

    def present(self):
        return set(map(os.path.basename, self.d.files()))

    def good(self):
        return {name for name in self.trees if not self.spoiled.intersection(chain_of(name, self.trees))}

    def kept(self):
        wanted = retained(self.trees, self.keep) | retained(self.good(), self.keep)
        return {needed for name in wanted for needed in chain_of(name, self.trees)}

    def work(self):
        self.ahead_s += 24 * HOUR
        set_clock(self.c, 1, self.ahead_s)
        root = self.c.mnt(1)
        wait_until(lambda: os.utime(root) or os.stat(root).st_mtime > time.time() + self.ahead_s - HOUR, 20, "the next day")
        first, second = (self.c.mnt(1, "file%d" % number) for number in self.chance.sample(range(8), 2))
        with open(first, self.chance.choice(("wb", "ab"))) as f:
            f.write(self.chance.randbytes(self.chance.randrange(40000)))
        if self.chance.random() < 0.3:
            os.rename(first, second)

    def spoil(self, fault):
        intact = sorted(self.present() - self.spoiled)
        if not intact:
            return
        victim = self.chance.choice(intact)
        for name in [n for n in intact if n[:6] == victim[:6]] if fault == "chain" else [victim]:
            path = os.path.join(self.d.path, name)
            offset = int(self.chance.random() * os.path.getsize(path))
            if fault in ("missing", "chain"):
                os.unlink(path)
            elif fault == "truncated":
                os.truncate(path, offset)
            else:
                flip(path, offset % 64 if fault == "header" else offset)
            self.spoiled.add(name)

    def check_list(self):
        """Compares the directory with the model, and extracts each good backup unless its files are unchanged."""
        files = tree_of(self.d.path)
        for name in self.present() - set(self.trees):
            self.trees[name] = tree_of(self.c.mnt(1))
        kept = self.kept()
        check(kept - self.spoiled <= set(files), "kept backups were deleted: %s" % (kept - self.spoiled - set(files)))
        needed = {n for name in kept | self.present() for n in chain_of(name, self.trees)}
        self.trees = {name: self.trees[name] for name in needed}
        listed = self.d.listed()
        check({b["name"] for b in listed if b["kept"]} == kept, "%s should keep %s" % (listed, sorted(kept)))
        good = {b["name"] for b in listed if b["state"] == "good"}
        check(good == self.good(), "the good backups are %s, not %s" % (sorted(self.good()), sorted(good)))
        for name in good:
            chain = {n: files[n] for n in chain_of(name, self.present())}
            if self.restored.get(name) != chain:
                with tempfile.TemporaryDirectory(dir=self.c.dir) as to:
                    run(PAXFS, "backup", "extract", *chain, "/", "--to", to, cwd=self.d.path)
                    check(tree_of(to) == self.trees[name], "%s has other files" % name)
                self.restored[name] = chain

    def back_up(self, *wrapper):
        return run(*wrapper, PAXFS, "backup", "run", self.d.path, "--state", self.c.state(1), expect=None,
                   env=dict(NO_TMPDIR, ASAN_OPTIONS="detect_leaks=0") if wrapper else NO_TMPDIR)

    def run_with(self, fault):
        if fault == "unmounted":
            run("mount", "-t", "tmpfs", "none", self.disk)
            result = self.back_up()
            run("umount", self.disk)
        elif fault == "stopped":
            self.c.stop(1)
            result = self.back_up()
            start_with_clock(self.c, 1, self.ahead_s)
        else:
            result = self.back_up()
        return result

    def kill_a_run(self):
        inject = "inject=fsync,connect:signal=KILL:when=%d" % self.chance.randint(1, 10)
        self.back_up("strace", "-o", os.devnull, "-e", inject)
        run("flock", self.d.path + "/paxfs-backups.lock", "true") # its child has exited too

    def react(self, result):
        """The administrator needs a few days to follow the advice."""
        if "--lost" in result.output and self.chance.random() < 0.3:
            follow_advice(result, "--lost", expect=None)
            self.trees = {name: self.trees[name] for name in self.good()}
            self.check_list()
        elif "keep fewer" in result.output and self.chance.random() < 0.5:
            before = self.present()
            self.keep = follow_advice(result, "--keep", expect=None).arguments[-1]
            check(self.present() < before, "the advice has freed nothing: %s" % result)
            self.check_list()
        elif self.is_full and self.chance.random() < 0.4:
            self.make_room()

    def make_room(self):
        self.empty_fillers()
        self.d.command("prune", expect=None)
        self.check_list()
        self.d.command("init", "--keep", KEEP)
        self.is_full, self.keep = False, KEEP

    def day(self, fault):
        self.work()
        if fault == "bytes":
            fill_bytes(self.disk, self.chance.choice((0, self.chance.randrange(MIB))))
        elif fault == "inodes":
            fill_inodes(self.disk)
        elif fault == "killed":
            self.kill_a_run()
        elif fault in FAULTS[:5]:
            self.spoil(fault)
        self.is_full |= fault in ("bytes", "inodes")
        if fault:
            self.check_list()
        before, had_loss = self.present(), self.good() != set(self.trees)
        reported = {name.removesuffix(".lost") for name in os.listdir(self.d.path) if name.endswith(".lost")}
        result = self.run_with(fault)
        self.codes[result.code] += 1
        self.check_list()
        lost = self.kept() - self.good()
        if not self.present() - before:
            check(result.code == 1 and (fault in ("unmounted", "stopped") or self.is_full), result)
        elif lost:
            check(all(name in result.output for name in lost), result)
            if lost - reported or lost - self.present():
                check(result.code == 2, result)
            elif not fault and not self.is_full and self.last_code != 1: # no damage since the last complete run
                check(result.code == 0, result)
        else:
            check(result.code == 0 or (result.code == 2 and had_loss), result)
        check(result.code == 1 or self.present() <= self.kept(), "expired backups remain: %s" % result)
        if fault != "stopped":
            await_report(self.c, 1, self.d, result.code != 0 or bool(lost))
        self.last_code = result.code
        self.react(result)


def simulate(c, days, rounds):
    """Each kind of fault happens on @rounds days."""
    seed = seeds.current()
    simulation = Simulation(c, seed)
    faults = list(FAULTS) * rounds
    faults += [None] * (days - len(faults) - 3)
    simulation.chance.shuffle(faults)
    for fault in [None, None] + faults:
        simulation.day(fault)
    simulation.make_room()
    simulation.day(None)
    simulation.d.check_current()
    note("runs by exit code: %s" % dict(sorted(simulation.codes.items())))


@test(nodes=1)
def a_month_of_backups_loses_none_unnoticed(c):
    simulate(c, 28, 1)


@test(nodes=1, limit=900)
def a_year_of_backups_loses_none_unnoticed(c):
    simulate(c, 365, 7)
