"""The seeds of the cluster tests (docs/TESTING.md, "Seeds"). A test never draws its own seed."""
import functools, os, random

DEFAULT = 1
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
