"""The seeds of the cluster tests (tests/README.md, "Seeds"), and the minimums that a test must reach with any seed.
A test never draws its own seed."""
import collections, functools, os, random

from harness import check

DEFAULT = 1
EXTRA_ROUNDS_MAX = 30
KEPT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "seeds")


def current():
    """The seed of the running test; outside a test, that of the run."""
    return int(os.environ.get("PAXFS_SEED") or str(DEFAULT), 0)


def of(function):
    return getattr(function, "kept_seed", current())


def begin(name, seed):
    """Seed the test that this process is about to run, and the programs and processes that it starts."""
    os.environ["PAXFS_SEED"] = str(seed)
    random.seed("%d %s" % (seed, name))
    # Python would seed each forked process from the operating system.
    drawn = []
    os.register_at_fork(before=lambda: drawn.append(random.getrandbits(64)),
                        after_in_child=lambda: random.seed(drawn[-1]))


def kept():
    """[(FILE.FUNCTION, the text of its seed)] from tests/seeds. Names without a dot belong to the C test programs."""
    with open(KEPT) as f:
        lines = [line.partition("#")[0].split() for line in f]
    return [(name, " ".join(seed)) for name, *seed in filter(None, lines) if "." in name]


def copy_of(function, seed):
    """The test @function with a kept seed. It has its own cluster, because the original has used the shared one."""
    @functools.wraps(function)
    def copy(c):
        function(c)
    copy.__name__ += "@%d" % seed
    copy.kept_seed, copy.shared = seed, False
    return copy


def check_reached(counts, situations, minimum=1):
    """Each of @situations must occur @minimum times in the Counter @counts."""
    missed = ["%s: %d" % (getattr(s, "__name__", s), counts[s]) for s in dict.fromkeys(situations) if counts[s] < minimum]
    check(not missed, "too rarely reached, with a minimum of %d: %s" % (minimum, ", ".join(missed)))


def rounds(count, counts, situations):
    """Like range(@count), but continues until the rounds have counted each of @situations in @counts."""
    for number in range(count + EXTRA_ROUNDS_MAX):
        if number >= count and all(counts[s] for s in situations):
            break
        yield number
    check_reached(counts, situations)


class Deck:
    """Random choices that cannot miss a card: the deck is shuffled again only when it is empty."""

    def __init__(self, rng, cards):
        self.rng, self.cards, self.left, self.counts = rng, list(cards), [], collections.Counter()

    def draw(self):
        self.left = self.left or self.rng.sample(self.cards, len(self.cards))
        self.counts[self.left[-1]] += 1
        return self.left.pop()

    def check_drawn(self, minimum=None):
        """All cards must have been drawn, or at least @minimum different ones."""
        if minimum is None or len(self.counts) < minimum:
            check_reached(self.counts, self.cards)
