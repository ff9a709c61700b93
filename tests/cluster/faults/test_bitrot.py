"""Bytes of a stopped host's disk are flipped at random; then it starts, and everything is read through
its own mount. It may repair itself, or refuse to start with a clear line; it never gives out wrong
data, and never dies again and again.

PAXFS_SEED=N selects the faults, PAXFS_ROUNDS=N sets how many rounds."""
import collections, glob, itertools, os, random, struct, time

import harness, seeds
from harness import Failed, check, check_in_time, note, now, test, wait_until

ROUNDS, ROUNDS_LONG = 12, 500
FILES = 60
STARTS_MAX = 3     # of one host in one round: it, in quarantine, and once more
ROUND_S = 60       # all of it, on a busy machine
PAGE = 4096
PARTS = "data", "tree", "log", "checkpoint"


def environment(c, k):
    files = [f for f in glob.glob(c.state(k, "store.*", "data.mdb")) if ".bad/" not in f]
    check(len(files) == 1, "not one store: %s" % files)
    return files[0]


def flip(path, places, rng):
    """Returns what undoes it."""
    undo = []
    with open(path, "r+b") as f:
        for at in places:
            f.seek(at)
            byte = f.read(1)
            if byte:
                undo.append((path, at, byte))
                f.seek(at)
                f.write(bytes([byte[0] ^ (1 << rng.randrange(8))]))
    return undo


def put_back(undo):
    for path, at, byte in reversed(undo):
        with open(path, "r+b") as f:
            f.seek(at)
            f.write(byte)


def tree_pages(path):
    """Numbers of all pages that are, or were, of a tree."""
    found = []
    with open(path, "rb") as f:
        for number in range(os.path.getsize(path) // PAGE):
            f.seek(number * PAGE)
            own, _, flags = struct.unpack("<QHH", f.read(12))
            if own == number and flags in (1, 2):
                found.append(number)
    return found


def used_size(path):
    """Up to the last byte that is not zero."""
    with open(path, "rb") as f:
        return len(f.read().rstrip(b"\0")) or 1


def damage(c, k, what, rng):
    count = rng.choice((1, 1, 2, 8))
    if what == "data":
        path = environment(c, k)
        places = [rng.randrange(os.path.getsize(path)) for _ in range(count * 4)]
    elif what == "tree":
        path = environment(c, k)
        pages = tree_pages(path)
        places = [rng.choice(pages) * PAGE + rng.randrange(rng.choice((32, PAGE)))
                  for _ in range(count)]
    elif what == "log":
        path = rng.choice(sorted(glob.glob(c.state(k, "wal", "segment.0*"))))
        size = used_size(path)
        places = [rng.randrange(size) for _ in range(count)]
    else:
        path = c.state(k, "checkpoint")
        places = [rng.randrange(os.path.getsize(path)) for _ in range(count)]
    return flip(path, places, rng)


class Files:
    """What must be there, to the byte."""

    def __init__(self, rng):
        self.rng, self.content, self.number = rng, {}, 0

    def write(self, c, k, count):
        for _ in range(count):
            self.number += 1
            name = "file-%d" % (self.number % FILES)
            size = self.rng.choice((0, 10, 3000, 5000, 40000, 200000))
            self.content[name] = self.rng.randbytes(size)
            with open(c.mnt(k, name), "wb") as f:
                f.write(self.content[name])

    def compare(self, c, k):
        """True: all of it; False: something cannot be read now. Wrong data is a failure."""
        try:
            names = os.listdir(c.mnt(k))
            if not os.path.ismount(c.mnt(k)): # any more: those are of the directory below
                return False
            check(sorted(names) == sorted(self.content), "n%d lists other names" % k)
            for name, content in self.content.items():
                check(os.stat(c.mnt(k, name)).st_size == len(content), "n%d: size of %s" % (k, name))
                with open(c.mnt(k, name), "rb") as f:
                    check(f.read() == content, "n%d gives out wrong data of %s" % (k, name))
            return True
        except FileNotFoundError as e:
            check(not os.path.ismount(c.mnt(k)), "n%d misses a file: %s" % (k, e))
            return False
        except OSError:
            return False


def serve_again(c, k, files, log_size):
    """Until the host has given out everything, right. Mounts it anew after a quarantine."""
    deadline = now() + ROUND_S * harness.PATIENCE

    def said():
        return c.log(k)[log_size:]
    while not (os.path.ismount(c.mnt(k)) and files.compare(c, k)):
        check_in_time(now() < deadline, "n%d does not serve again: %s" % (k, said()[-2000:]))
        check(said().count("event=started") <= STARTS_MAX, "n%d starts again and again" % k)
        quarantined = said().count("event=quarantined")
        if quarantined and said().count("event=quarantine_ended") == quarantined:
            c.start(k, expect=None) # mounts it, if it is not
        time.sleep(0.05)
    return said()


def one_round(c, files, rng, what, end):
    victim = rng.randrange(1, 4)
    if what == "log":
        # It comes back as another node. One whose checkpoint is damaged knows only those that the
        # cluster began with, and needs one of them to find the others.
        victim = 3
    files.write(c, rng.randrange(1, 4), rng.randrange(1, 8))
    getattr(c, end)(victim)
    files.write(c, 1 + victim % 3, rng.randrange(3))
    undo = damage(c, victim, what, rng)
    log_size = len(c.log(victim))
    started = c.start(victim, expect=None)
    if started.code != 0 and not c.pid(victim):
        line = (started.output + c.log(victim)[log_size:]).strip()
        check(what == "log" and "/wal" in line, "no clear line, or no reason to refuse: %s" % line)
        put_back(undo)
        c.start(victim)
        serve_again(c, victim, files, log_size)
        return what, "refused"
    said = serve_again(c, victim, files, log_size)
    c.check_equal()
    for word, outcome in (("event=comeback", "new id"), ("event=quarantined", "quarantine"),
                          ("event=repaired", "repaired"), ("event=torn_tail", "torn tail")):
        if word in said:
            return what, outcome
    return what, "no effect"


@test(limit=40000 if harness.LONG else 600)
def bit_rot_never_gives_wrong_data_nor_a_crash_loop(c):
    seed = seeds.current()
    rounds = int(os.environ.get("PAXFS_ROUNDS", ROUNDS_LONG if harness.LONG else ROUNDS))
    rng = random.Random(seed)
    files = Files(rng)
    files.write(c, 1, FILES)
    outcomes, reached = collections.Counter(), collections.Counter()
    faults = seeds.Deck(rng, itertools.product(PARTS, ("stop", "kill")))
    for i in seeds.rounds(rounds, reached, ["detected damage"]):
        try:
            what, outcome = one_round(c, files, rng, *faults.draw())
        except Failed as e:
            raise Failed("PAXFS_SEED=%d, round %d: %s" % (seed, i, e)) from e
        outcomes["%s: %s" % (what, outcome)] += 1
        reached["detected damage"] += outcome != "no effect"
    faults.check_drawn(rounds)
    note(", ".join("%s %d" % o for o in sorted(outcomes.items())))
