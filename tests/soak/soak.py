"""The rounds of test_returned_calls.py on one long-lived cluster, together with real programs, snapshots and backups.

A program may fail only on a host that has lost its mount (docs/GUARANTEES.md, "Consistency"). call_ledger.py has the
rules for the single calls.

Hosts with odd numbers mount with `buffered`, and one light member with `relaxed`. There, each step of a program ends with
a sync or a commit of SQLite, and the random calls use O_DSYNC, so late changes occur only by chance; relaxed_random tests
those. In each round, one host is killed, paused, cut off or replaced, or its log is stalled. Some stay away until they need
an incremental state transfer. The results are checked on every host, and those of the programs also in each snapshot and
backup. At the end, the soak damages files on purpose to test its checks.

Backups run and notifications are checked between the faults, not during them. The faulty host has `lock-fence file` and no
competing SQLite writer, so the soak does not test fencing; fencing_random does.

A slow checkpoint enlarges the store, which does not shrink again. The soak therefore first writes and deletes the space
that is reserved for freed pages, and checks the used pages separately. At the end, it writes most of the store's free
space, which must hardly enlarge the store."""
import collections, contextlib, functools, glob, os, random, re, shutil, signal, subprocess, sys, time

import call_ledger, harness, held_threads, light_member, outages, seeds, soak_programs, trees
import minority_faults as faults
from early_changes import early_count, late_count
from fault_campaign import Round
from harness import PAXFS, Failed, check, now, run, wait_until
from light_hosts import fill_membership, light_members
from reports import metric
from snapshots import snapshot, snapshot_names
from soak_programs import CommandFailed, Copy, Git, Log, Mapped, Sqlite, SqliteWal, TopLog, Upload, shell
from soak_resources import PROCESS_RISES, RISES, Resources, processor_seconds
from streams import buffered_writes
from trees import MIB
from watchers import CREATED, Inotifywait

SURVIVOR = 1 # the voter whose daemon is never restarted
RELAXED = 4  # the light member with the mount option `relaxed`; its daemon is not restarted either
CORES = 0.5  # a pause after each round keeps the average use of the processors at this level
CALM_S, STEP_PAUSE_S = 3, 0.5 # how long the programs run before and after a fault; their mean pause
KEPT_ROUNDS = 4               # the snapshot and the directories of a round expire after this many rounds
DISK = 3072 * MIB             # write-behind needs 320 MiB of free space per member
ROUNDS_PER_BACKUP, CHAIN_LENGTH = 4, 3
BALLAST_MIB, COLD_MIB = 4, 16 # a file that is rewritten to fill the log; a file that never changes
MIRROR_MIB = 16
# The space that such a disk reserves for freed pages (state/shares.h). The store's file never shrinks, and its size
# reflects the slowest checkpoint so far. Unless it includes this space from the start, a late one resembles a leak.
SLACK_MIB = 192
EXPECTED_ENDS = {signal.SIGKILL, 111 << 8} # the wait statuses of an injected kill, and of a planned restart
call_ledger.CLAIMER_CALLS_PER_S, call_ledger.VISITOR_CALLS_PER_S, call_ledger.READS_PER_S = 40, 10, 10
call_ledger.RELAXED_HOSTS = (RELAXED,)


class SoakCluster(harness.Cluster):
    """Each voter has a small disk, so that its log retains little."""
    def __init__(self, root):
        super().__init__(root)
        self.stalls = {} # node -> the process of held_threads.py

    def voters(self):
        return sorted(set(self.members()) - set(light_members(self)))

    def dev(self, verb, *arguments, **options):
        if verb in ("add", "replace"):
            self.give_disk(self.numbers()[-1] + 1, DISK)
        return super().dev(verb, *arguments, **options)

    def stall_disk(self, k):
        threads = map(str.split, run("ps", "-L", "-o", "tid=,comm=", self.pid(k)).output.splitlines())
        [thread] = [words[0] for words in threads if words[1:] == ["log"]]
        self.stalls[k] = subprocess.Popen([sys.executable, held_threads.__file__, thread, self.state(k, "wal")],
                                          stdout=subprocess.PIPE)
        with self.stalls[k].stdout as output:
            check(output.readline(), "the log of n%d cannot be stalled" % k)

    def release_disk(self, k):
        if stall := self.stalls.pop(k, None):
            stall.kill()
            stall.wait()

    def mount_buffered(self):
        """Give the hosts with odd numbers the option `buffered`, which they lose with their mount."""
        for k in self.members():
            if k % 2 and not self.status(k)["mount"]["buffered"]:
                self.mount_with(k, "buffered")

    def discard_disk(self, k):
        harness.detach(self.state(k))
        shutil.rmtree(self.state(k))
        with contextlib.suppress(FileNotFoundError): # a light member has none
            os.unlink(os.path.join(self.dir, "disk%d" % k))


def outlast_logs(fault, v):
    """Hold @fault until no log has the slots that the victim needs. A voter must then fetch only the differences."""
    c, before, hold = v.c, len(v.c.log(v.k)), v.hold
    others = [k for k in c.voters() if k != v.k]

    def is_disconnected(): # an open connection would deliver the slots from its queue
        time.sleep(0.5)
        return not any(m["connected"] for k in others for m in c.status(k)["members"] if m["name"] == "n%d" % v.k)

    def are_collected(missed):
        ballast = os.path.join(c.dir, "ballast")
        trees.write(ballast, os.urandom(BALLAST_MIB * MIB))
        shell(c.mnt(others[0]), 'dd if="$1" of=ballast bs=1M conv=notrunc,fsync; cmp "$1" "$2"',
              ballast, c.mnt(others[1], "ballast"))
        return all(c.status(k)["log"]["slot_first"] > missed for k in others)

    def hold_long():
        hold()
        wait_until(is_disconnected, 30, "the connections to n%d are closed" % v.k)
        wait_until(functools.partial(are_collected, c.status(others[0])["slot_applied"]), 60, "the logs are collected")
    v.hold = hold_long
    fault(v)
    wait_until(lambda: "event=snapshot_installed" in c.log(v.k)[before:], 30, "a state transfer to n%d" % v.k)
    log = c.log(v.k)[before:]
    check(v.k in light_members(c) or ("incremental=1" in log and "incremental=0" not in log),
          "the state transfer to n%d was not incremental" % v.k)


def long_cut(v):
    outlast_logs(faults.cut, v)


def long_power_off(v):
    outlast_logs(faults.power_off, v)


FAULTS = (*faults.FAULTS, long_cut, long_power_off)
KEEP_DAEMON = {faults.pause, faults.cut, faults.cut_sending, faults.cut_receiving, faults.cut_one_link,
               faults.cut_until_expiry, faults.slow_link, faults.stall_disk, long_cut}
ONLY_VOTERS = {faults.replace, long_power_off}


class SoakRound(Round):
    def _choose_victims(self, kinds):
        hosts = (self.c.voters() if kinds[0] in ONLY_VOTERS else self.c.members()) + [self.leader]
        self.victim = self.random.choice([k for k in hosts if k not in (SURVIVOR, RELAXED) or kinds[0] in KEEP_DAEMON])
        self.healthy = [k for k in self.c.members() if k != self.victim]
        return [self.victim]

    def _replace_removed(self):
        if self.victim not in self.c.members():
            self.c.discard_disk(self.victim)
            fill_membership(self.c)
            outages.paxfs(self.c, self.c.members()[-1], "notify", "on")

    def has_lost_mount(self, k):
        return self.works[0].ledger.is_down[k]


class Soak:
    def __init__(self, c):
        self.c, self.random = c, random.Random(seeds.current())
        self.faults, self.counts = collections.Counter(), collections.Counter()
        self.kept = collections.deque() # (name, round, the versions in its snapshot)
        self.backups, self.scratch = os.path.join(c.dir, "backups"), os.path.join(c.dir, "scratch")
        self.fast_paths = collections.defaultdict(list) # name -> its uses after each round
        c.give_disks(DISK).up()
        fill_membership(c)
        c.mount_buffered()
        c.mount_with(RELAXED, "relaxed")
        soak_programs.relaxed_mounts.append(c.mnt(RELAXED))
        for k in c.members():
            outages.paxfs(c, k, "notify", "on")
        c.await_ahead(SURVIVOR)
        outages.paxfs(c, SURVIVOR, "backup", "init", self.backups, "--keep", "last=2", "--full-every", CHAIN_LENGTH)
        self.cold = light_member.create(c, "cold", COLD_MIB * MIB)
        top = self._top(SURVIVOR)
        os.mkdir(top)
        self.top_log, self.upload = TopLog(top), Upload(top, os.path.join(c.dir, "uploads"))
        self.programs = [Git(top), Sqlite(top), Log(top), Copy(top, os.path.join(c.dir, "sources")),
                         SqliteWal(top), Mapped(top), self.top_log, self.upload]
        self._fill_mirror()
        self._write_and_delete(SLACK_MIB)
        self.resources = [Resources(c, SURVIVOR, RISES), Resources(c, RELAXED, PROCESS_RISES)]

    def _fill_mirror(self):
        """The ring of unsynced votes (state/wal/wal_mirror.h) has a fixed size, but is resident only as far as its
        longest backlog has reached. Unless all of it is resident from the start, a late backlog resembles a leak."""
        c = self.c
        c.stall_disk(SURVIVOR)
        before = self._log_batches()
        for _ in range(MIRROR_MIB // BALLAST_MIB + 2):
            run("dd", "if=/dev/urandom", "of=" + c.mnt(c.voters()[-1], "ballast"), "bs=1M", "count=%d" % BALLAST_MIB)
        check(self._log_batches() <= before + 1, "a stalled log is still being written")
        c.release_disk(SURVIVOR)

    def _write_and_delete(self, mib):
        path = self.c.mnt(SURVIVOR, "slack")
        run("dd", "if=/dev/urandom", "of=" + path, "bs=1M", "count=%d" % mib, "conv=fsync")
        run("rm", path)

    def _check_reuse(self):
        """Free pages that cannot be reused are a leak which the resource `used` does not show."""
        before = self.c.status(SURVIVOR)["space"]
        mib = before["store_free_bytes"] // MIB * 7 // 8
        self._write_and_delete(mib)
        growth = (self.c.status(SURVIVOR)["space"]["store_bytes"] - before["store_bytes"]) / MIB
        print("%d MiB were written into free pages, and the store grew by %.1f MiB" % (mib, growth))
        check(growth <= 4, "the store of n%d does not reuse its free pages" % SURVIVOR)

    def _log_batches(self):
        return metric(self.c, SURVIVOR, "log_batches_total")

    def _top(self, k):
        return self.c.mnt(k, "programs")

    def run(self, seconds):
        began, kinds = now(), self._shuffled_faults()
        try:
            with Inotifywait(self.c, self._top(SURVIVOR)) as watcher:
                while now() < began + seconds or len(self.faults) < len(FAULTS):
                    name = "round%d" % (self.faults.total() + 1)
                    self._run_round(name, next(kinds))
                    self._check_notification(name, watcher)
                    self._expire(KEPT_ROUNDS)
                    self.c.mount_buffered()
                    time.sleep(max(0, began + processor_seconds() / CORES - now()))
                    for resources in self.resources:
                        resources.sample(minute=(now() - began) / 60, faults=self.faults.total(),
                                         hits=self.counts["faults during write-behind"],
                                         calls=self.counts["checked calls"],
                                         steps=sum(program.returned for program in self.programs))
            self.counts["late changes"] = late_count(self.c, RELAXED)
            self._expire(0)
            self._check_reuse()
            self._check_detection()
            self._check_stores()
        finally:
            self._report(now() - began)
        for resources in self.resources:
            resources.check_level()
        hits = [sample["hits"] for sample in self.resources[0].samples]
        check(hits[-1] > hits[len(hits) // 2], "no fault of the second half has hit a host that was using write-behind")
        for name, uses in self.fast_paths.items():
            check(any(uses[len(uses) // 2:]), "the second half had no " + name)
        for k in self.c.numbers(): # the holder hides a crash from the programs
            ends = set(map(int, re.findall(r"daemon_ended number=(\d+)", self.c.log(k)))) - EXPECTED_ENDS
            check(not ends, "a daemon of n%d has ended with the wait status %s" % (k, ends))

    def _shuffled_faults(self):
        while True:
            for fault in self.random.sample(FAULTS, len(FAULTS)):
                if fault not in faults.MEMBERSHIP or self.c.numbers()[-1] + 1 < call_ledger.NODES_MAX:
                    yield fault

    def _run_round(self, name, fault):
        c = self.c
        round_ = SoakRound(c, name, self.random, [fault], False)
        voter = self.random.choice([k for k in c.voters() if k != round_.victim])
        with light_member.repeating(*(self._stepper(program, round_) for program in self.programs)):
            round_.await_write_behind()
            time.sleep(CALM_S)
            versions = light_member.start(self._versions_during, snapshot, c, voter, "create", name)
            self.counts["faults during write-behind"] += round_.inject()[round_.victim]
            self.kept.append((name, round_, versions.result()))
            time.sleep(CALM_S)
            if self.faults.total() % ROUNDS_PER_BACKUP == 0:
                self._back_up()
        round_.finish()
        for program in self.programs:
            program.settle(self._top(voter))
            for k in c.members():
                program.verify(self._top(k))
        c.check_equal()
        c.check_no_assertion()
        self.faults[fault.__name__] += 1
        self.counts.update({"faults of the leader": round_.victim == round_.leader,
                            "faults of n%d" % SURVIVOR: round_.victim == SURVIVOR,
                            "checked calls": sum(work.returned() for work in round_.works)})
        self._count_fast_paths()

    def _count_fast_paths(self):
        """The metrics cover a whole host, so each program runs alone here. After a fault, the host may have no read
        lease for a while, so a single round need not use these paths."""
        c = self.c
        for name, k, program, counter in (
                ("buffered writes", SURVIVOR, self.upload, buffered_writes),
                ("write-behind in the top directory", SURVIVOR, self.top_log, SoakCluster.changes_made),
                ("early changes", RELAXED, self.upload, early_count)):
            before = counter(c, k)
            for _ in range(2): # one of them starts a new log, which no recall has paused
                program.step([self._top(k)])
            self.fast_paths["%s on n%d" % (name, k)].append(int(counter(c, k) - before))
            program.verify(self._top(c.members()[-1]))

    def _stepper(self, program, round_):
        """Returns a function that runs one step of @program, and checks the result, often on another host."""
        rng = random.Random(self.random.random())
        # The victim writes alone: with `lock-fence file`, SQLite could change the journal after losing its lock.
        writers = rng.choice(([round_.victim], rng.sample(round_.healthy, 2)))
        readers = rng.choice((writers, round_.healthy, round_.healthy + [round_.victim]))
        is_interrupted = False

        def step():
            nonlocal is_interrupted
            time.sleep(rng.uniform(0, 2 * STEP_PAUSE_S))
            k = writers[0]
            if is_interrupted or round_.has_lost_mount(k):
                return
            try:
                program.step([self._top(writer) for writer in writers])
                k = rng.choice(readers)
                if not round_.has_lost_mount(k):
                    program.verify(self._top(k))
            except CommandFailed:
                if not round_.has_lost_mount(k):
                    raise
                is_interrupted = True
                self.counts["programs that failed with their mount"] += 1
        return step

    def _versions_during(self, function, *arguments):
        """For each program, the first and the last version that can exist while @function runs."""
        firsts = [program.returned for program in self.programs]
        function(*arguments)
        return [(first, program.started) for first, program in zip(firsts, self.programs)]

    def _check_scratch(self, versions):
        for program, bounds in zip(self.programs, versions):
            program.verify(os.path.join(self.scratch, "programs"), bounds)
        shutil.rmtree(self.scratch)

    def _back_up(self):
        versions = self._versions_during(outages.paxfs, self.c, SURVIVOR, "backup", "run", self.backups)
        files = sorted(glob.glob(self.backups + "/*.pax"))
        check(len(files) <= CHAIN_LENGTH + 1, "backups do not expire: %s" % files)
        full = max(i for i, path in enumerate(files) if path.endswith("-full.pax"))
        run(PAXFS, "backup", "extract", *files[full:], "/", "--to", self.scratch)
        check(trees.read(os.path.join(self.scratch, "cold")) == self.cold, "the backup has wrong data")
        self._check_scratch(versions)
        self.counts["checked backups"] += 1

    def _check_notification(self, name, watcher):
        path = os.path.join(self._top(self.c.members()[-1]), name)
        os.truncate(watcher.file("output"), 0)
        run("touch", path)
        wait_until(lambda: watcher.has_seen(CREATED, name), 15, "inotify on n%d reports %s" % (SURVIVOR, path))
        run("rm", path)

    def _expire(self, keep):
        """Check that later faults have not changed the oldest snapshots and directories, and delete them."""
        while len(self.kept) > keep:
            (name, round_, versions), k = self.kept.popleft(), self.random.choice(self.c.members())
            os.mkdir(self.scratch) # SQLite needs a writable copy to roll back a transaction
            shell(self.c.mnt(k, ".paxfs", "snapshots", name), 'cp -r programs top-* "$1"', self.scratch)
            self._check_scratch(versions)
            snapshot(self.c, SURVIVOR, "delete", name)
            self.counts["checked snapshots"] += 1
            for work in round_.works:
                work.audit([k])
                run("rm", "-r", self.c.mnt(k, work.name))

    def _check_detection(self):
        """The check of each program must detect a lost step, and overwritten bytes."""
        def must_fail(program, bounds):
            with contextlib.suppress(Failed):
                program.verify(self._top(SURVIVOR), bounds)
                raise AssertionError("the check of %s does not detect deliberate damage" % program.name)
            self.counts["deliberate damages detected"] += 1
        for program in self.programs:
            must_fail(program, (program.returned + 1,) * 2)
            shell(program.directory(self._top(self.c.members()[-1])),
                  "for f in %s; do printf XXXX | dd of=$f bs=1 seek=100 conv=notrunc; done" % program.DAMAGE)
            must_fail(program, None)

    def _check_stores(self):
        c = self.c
        check(len(snapshot_names(c, SURVIVOR)) == 1, "the base of the backups is not the only remaining snapshot")
        for k in c.members():
            check(trees.read(c.mnt(k, "cold")) == self.cold, "the unchanged file has wrong data on n%d" % k)
        for k in reversed(c.members()):
            c.stop(k)
            run(PAXFS, "fsck", "--snapshots", c.state(k))
        c.check_no_assertion()
        for k in c.numbers(): # the repair after a quarantine would hide a difference between the replicas
            check("changes_lost" not in c.log(k) and "event=quarantine" not in c.log(k),
                  "the log of n%d reports a loss or a quarantine" % k)

    def _report(self, seconds):
        for resources in self.resources:
            resources.print_table()
            resources.print_slopes()
        print("\n%.0f minutes at %.2f cores" % (seconds / 60, processor_seconds() / seconds))
        print(self.faults.total(), "faults:", ", ".join("%s %d" % item for item in sorted(self.faults.items())))
        for name, count in sorted(self.counts.items()):
            print("%s: %d" % (name, count))
        for program in self.programs:
            print("%s: %d steps, %d checks" % (program.name, program.returned, program.checks))
        for name, uses in self.fast_paths.items():
            print("%s: %d, after %d of %d rounds" % (name, sum(uses), sum(map(bool, uses)), len(uses)))
        transfers = [text.partition("\n")[0] for k in self.c.numbers()
                     for text in self.c.log(k).split("event=snapshot_receive ")[1:]
                     if "event=snapshot_installed" in text]
        print("state transfers: %d, of which %d incremental" % (
            len(transfers), sum("incremental=1" in line for line in transfers)))
