"""The results of single tests in a file, so that an interrupted run can continue (scripts/journal.bash).

Each line is "STATE NAME". The state is `planned` or one of the results below. A line "read NAME DOCUMENT CHECKSUM"
means that the test's result depends on that document."""
import collections, os

PASSED, SKIPPED = "passed", "skipped"
FAILED = "failed"   # a check failed
TIMEOUT = "timeout" # a wait or the whole test reached its limit
ERROR = "error"     # the cluster did not start, or the test raised an exception other than a failed check


class Journal:
    """Without a @path, nothing is recorded."""

    def __init__(self, path):
        self.path = path or os.devnull
        self.earlier = read(self.path)

    def plan(self, names):
        """Returns the names that have no result yet, and the counts of the others' results."""
        remaining = [name for name in names if name not in self.earlier]
        with open(self.path, "a") as f:
            f.writelines("planned %s\n" % name for name in remaining)
        return remaining, collections.Counter(self.earlier[name] for name in names if name in self.earlier)

    def add(self, name, result):
        self.append(result, name)

    def add_document(self, name, document, checksum):
        self.append("read", name, document, checksum)

    def append(self, *words):
        with open(self.path, "a") as f: # a single write, because other processes add lines too
            f.write(" ".join(words) + "\n")


def read(path):
    """{name: result}"""
    if not os.path.exists(path):
        return {}
    with open(path) as f:
        lines = [line.split() for line in f if line.endswith("\n")]
    return {words[1]: words[0] for words in lines if len(words) == 2 and words[0] != "planned"}
