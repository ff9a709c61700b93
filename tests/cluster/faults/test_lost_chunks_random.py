"""Bits of file data flip in the stores of all hosts, while the files are read, changed, copied, snapshotted, backed up
and transferred. No daemon stops, no read is wrong, and only a chunk whose copies were all destroyed gives EIO.

Each round flips bits, then uses the files that it has hit, and then reads everything on every host, which repairs all
chunks that have a good copy. PAXFS_SEED=N selects the faults, PAXFS_ROUNDS=N sets how many rounds."""
import collections, contextlib, dataclasses, errno, os, random, shutil

import harness, outages, seeds, trees
import light_member as light
from harness import PAXFS, Failed, check, note, run, test, wait_until
from light_member import CHUNK
from lost_chunks import (MARK_SIZE, await_no_damage, check_chunks, check_no_host_stopped, copy_range, damaged_files, flip,
                         write_at)
from snapshots import snapshot

ROUNDS, ROUNDS_LONG = 8, 200
FILES, FLIPS, SNAPSHOTS = 8, 6, 2
SIZES = 100, 3000, 5000, CHUNK, CHUNK + 200, 3 * CHUNK + 9000 # a store has several forms of chunks
SIZE_MAX = 6 * CHUNK
BACKUP_INCOMPLETE = 3


def chunks_of(offset, size):
    return set(range(offset // CHUNK, (offset + size - 1) // CHUNK + 1))


@dataclasses.dataclass(frozen=True)
class File:
    data: bytes = b""
    doomed: frozenset = frozenset() # the indexes of the chunks whose copies were all destroyed

    def written(self, offset, data, doomed=frozenset()):
        new = self.data[:offset] + data + self.data[offset + len(data):]
        replaced = {index for index in chunks_of(offset, len(data))
                    if offset <= index * CHUNK and min((index + 1) * CHUNK, len(self.data)) <= offset + len(data)}
        return File(new, self.doomed - replaced | doomed)


class Campaign:
    def __init__(self, c, rng):
        self.c, self.rng = c, rng
        self.stores = c.data_hosts() # whose bits flip
        self.mounts = list(self.stores)
        self.pids = {k: c.pid(k) for k in c.members()}
        self.files = {} # by their paths below the mount, including those in snapshots
        self.snapshots = []
        self.reached = collections.Counter()
        self.has_destroyed = False
        self.changes = seeds.Deck(rng, (self.append, self.overwrite, self.truncate, self.copy, self.concatenate, self.replace))
        self.services = seeds.Deck(rng, (self.back_up, self.compact, self.transfer, self.restart))

    def live(self):
        return sorted(name for name in self.files if not name.startswith(".paxfs/"))

    def host(self):
        return self.rng.choice(self.mounts)

    # ---- faults

    def flip_bits(self):
        """Returns the live files that were hit."""
        marks = {}
        for number in range(FLIPS):
            data = self.files[self.rng.choice(sorted(self.files))].data
            at = self.rng.choice((self.rng.randrange(len(data) - MARK_SIZE), len(data) - MARK_SIZE))
            count = len(self.stores) if number == 0 else self.rng.randint(1, max(1, len(self.stores) - 1))
            marks[data[at:at + MARK_SIZE]] = self.rng.sample(self.stores, count)
        for k in self.stores:
            self.reached["flips"] += flip(self.c, k, [mark for mark, hosts in marks.items() if k in hosts])
        return [name for name in sorted(self.files) if self.account(name, marks) and name in self.live()]

    def account(self, name, marks):
        """Copies and snapshots contain the same marks, whether or not they share their chunks."""
        file, victims = self.files[name], collections.defaultdict(set)
        for mark, hosts in marks.items():
            at = file.data.find(mark)
            while at >= 0:
                victims[at // CHUNK].update(hosts)
                at = file.data.find(mark, at + 1)
        doomed = {index for index, hosts in victims.items() if len(hosts) == len(self.stores)}
        self.files[name] = File(file.data, file.doomed | doomed)
        self.has_destroyed |= bool(doomed)
        return bool(victims)

    # ---- changes of one file

    def write(self, name, offset, size):
        data = self.rng.randbytes(size)
        write_at(self.c.mnt(self.host(), name), offset, data)
        self.files[name] = self.files[name].written(offset, data)

    def append(self, name):
        self.write(name, len(self.files[name].data), self.rng.choice((1, 100, 5000)))

    def overwrite(self, name):
        self.write(name, self.rng.randrange(len(self.files[name].data)), self.rng.choice((1, 4096, CHUNK)))

    def truncate(self, name):
        file = self.files[name]
        size = self.rng.randint(SIZES[0], len(file.data))
        os.truncate(self.c.mnt(self.host(), name), size)
        self.files[name] = File(file.data[:size], file.doomed & chunks_of(0, size))

    def replace(self, name):
        self.files[name] = File(self.rng.randbytes(self.rng.choice(SIZES)))
        trees.write(self.c.mnt(self.host(), name), self.files[name].data)

    def copy_into(self, k, source, target):
        """Appends @source to @target. The copy may fail if it has to read a chunk without a good copy."""
        file, offset = self.files[source], len(self.files[target].data)
        doomed = {index for bad in file.doomed for index in chunks_of(offset + bad * CHUNK, CHUNK)}
        try:
            copy_range(self.c.mnt(k, source), self.c.mnt(k, target), offset)
            self.files[target] = self.files[target].written(offset, file.data, doomed & chunks_of(offset, len(file.data)))
        except OSError as e:
            check(e.errno == errno.EIO and file.doomed, "the copy of %s fails: %s" % (source, e))
            self.replace(target)

    def other_than(self, name):
        return self.rng.choice([other for other in self.live() if other != name])

    def copy(self, name):
        k, target = self.host(), self.other_than(name)
        trees.write(self.c.mnt(k, target), b"")
        self.files[target] = File()
        self.copy_into(k, name, target)

    def concatenate(self, name):
        """Only a host that stores the data can tell whether such a copy combines corrupt chunks."""
        target = self.other_than(name)
        if len(self.files[target].data) > SIZE_MAX:
            self.replace(target)
        self.copy_into(self.rng.choice(self.stores), name, target)

    # ---- snapshots

    def delete_snapshot(self):
        name = self.snapshots.pop(0)
        snapshot(self.c, self.stores[0], "delete", name)
        self.files = {path: file for path, file in self.files.items() if not path.startswith(".paxfs/snapshots/%s/" % name)}

    def take_snapshot(self, name):
        snapshot(self.c, self.rng.choice(self.stores), "create", name)
        self.snapshots.append(name)
        self.files.update({".paxfs/snapshots/%s/%s" % (name, path): self.files[path] for path in self.live()})

    def reading_snapshots(self):
        """Their files do not change, so other threads can read them at any time."""
        files = sorted((path, file) for path, file in self.files.items() if path.startswith(".paxfs/"))
        rng, mounts = random.Random(self.rng.random()), list(self.mounts)

        def read():
            path, file = rng.choice(files)
            check_chunks(self.c.mnt(rng.choice(mounts), path), file.data, file.doomed)
        return light.repeating(read) if files else contextlib.nullcontext()

    # ---- whole stores

    def back_up(self):
        path, out = os.path.join(harness.scratch_directory(), "backup"), harness.scratch_directory()
        codes = (0, BACKUP_INCOMPLETE) if self.has_destroyed else (0,)
        for result in (outages.paxfs(self.c, self.rng.choice(self.stores), "backup", path, expect=None),
                       run(PAXFS, "backup", "extract", path, "/", "--to", out + "/files", expect=None)):
            check(result.code in codes, str(result))
        for name in self.live():
            if not self.files[name].doomed:
                check(trees.read(os.path.join(out, "files", name)) == self.files[name].data, "the backup lacks %s" % name)
        shutil.rmtree(out)
        os.unlink(path)

    def compact(self):
        """A compaction is abandoned if a repair changes the store meanwhile."""
        k = self.rng.choice(self.stores)
        wait_until(lambda: outages.paxfs(self.c, k, "compact", expect=None).code == 0, 30, "n%d is compacted" % k)

    def transfer(self):
        k = self.c.numbers()[-1] + 1
        light.join_as(self.c, k, "--learner")
        self.c.start(k)
        self.check_files(k)
        self.c.stop(k)
        self.c.member(self.stores[0], "remove", "n%d" % k)
        trees.write(os.path.join(self.c.node(k), "removed"), b"")

    def restart(self):
        k = self.rng.choice(self.stores)
        check(self.c.pid(k) == self.pids[k], "the daemon of n%d has stopped" % k)
        self.c.stop(k)
        self.c.start(k)
        self.pids[k] = self.c.pid(k)

    def add_light_member(self):
        k = self.c.numbers()[-1] + 1
        light.join(self.c, k, 4 * CHUNK * FILES)
        self.c.start(k)
        self.mounts.append(k)
        self.pids[k] = self.c.pid(k)

    # ---- checks

    def check_files(self, k):
        """Returns the live files that gave EIO."""
        failed = [path for path, file in sorted(self.files.items()) if check_chunks(self.c.mnt(k, path), file.data, file.doomed)]
        self.reached["EIO"] += len(failed)
        return {("/" + path, None) for path in failed if path in self.live()}

    def check_host(self, k):
        failed = self.check_files(k)
        if k in self.stores:
            wait_until(lambda: failed <= damaged_files(self.c, k), 20, "the status of n%d names %s" % (k, failed))

    def check_all(self):
        for future in [light.start(self.check_host, k) for k in self.mounts]:
            future.result()
        self.c.check_equal()
        check_no_host_stopped(self.c)
        check(all(self.c.pid(k) == pid for k, pid in self.pids.items()), "a daemon has been restarted")

    def one_round(self, number):
        if len(self.snapshots) == SNAPSHOTS:
            self.delete_snapshot()
        self.c.check_equal() # every host has applied the bytes that are about to flip
        hit = self.flip_bits()
        with self.reading_snapshots():
            self.take_snapshot("round%d" % number)
            for name in hit + self.rng.sample(self.live(), 2):
                self.changes.draw()(name)
        self.services.draw()()
        if number == 1:
            self.add_light_member()
        self.check_all()

    def check_recovery(self):
        """Without the files that have lost chunks, no trace of the corruption remains."""
        while self.snapshots:
            self.delete_snapshot()
        for name in self.live():
            if self.files[name].doomed:
                self.replace(name)
        self.check_all()
        await_no_damage(self.c)
        for k in self.stores:
            self.c.stop(k)
            run(PAXFS, "fsck", self.c.state(k))
            self.c.start(k)


def campaign(c):
    seed = seeds.current()
    rounds = int(os.environ.get("PAXFS_ROUNDS", ROUNDS_LONG if harness.LONG else ROUNDS))
    state = Campaign(c, random.Random(seed))
    for number in range(FILES):
        state.replace("file%d" % number)
    for number in seeds.rounds(rounds, state.reached, ["EIO"]):
        try:
            state.one_round(number)
        except (Failed, OSError) as e:
            raise Failed("PAXFS_SEED=%d, round %d: %s" % (seed, number, e)) from e
    state.check_recovery()
    state.changes.check_drawn(rounds)
    state.services.check_drawn(rounds)
    repairs = sum(c.log(k).count("event=repaired") for k in state.stores)
    check(repairs > 0 or len(state.stores) == 1, "no chunk was repaired")
    note("%d flips, %d repairs, %d files with EIO" % (state.reached["flips"], repairs, state.reached["EIO"]))


LIMIT = 20000 if harness.LONG else 300


@test(nodes=1, unfinished=True, limit=LIMIT)
def flipped_bits_cost_only_their_chunks_on_one_host(c):
    campaign(c)


@test(nodes=2, unfinished=True, limit=LIMIT)
def flipped_bits_cost_only_their_chunks_on_two_hosts(c):
    campaign(c)


@test(up=False, unfinished=True, limit=LIMIT)
def flipped_bits_cost_only_their_chunks_beside_an_arbiter(c):
    campaign(c.with_arbiter().up())


@test(unfinished=True, limit=LIMIT)
def flipped_bits_cost_only_their_chunks_on_three_hosts(c):
    campaign(c)
