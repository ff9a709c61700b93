"""Files with a planned sequence of changes, and the test whether an observation fits into that sequence.

The changes of a file are made one after another, by any host. An observation must therefore show a version between the
last one that had returned before it began, and the last one that had begun when it ended."""
import collections, multiprocessing, os

from exact_rounds import describe
from files import PAGE
from read_paths import SIZE_MAX, descriptor, padded

KINDS = "overwrite", "extend", "append", "truncate", "empty", "chmod"
WEIGHTS = 4, 2, 2, 3, 1, 3

Change = collections.namedtuple("Change", "kind offset size")
Version = collections.namedtuple("Version", "data is_public")
shared = multiprocessing.get_context("fork")


def plan(rng):
    """No change makes a hole, so no version contains a NUL byte."""
    size = 0
    while True:
        kind = rng.choices(KINDS, WEIGHTS)[0]
        if kind == "overwrite" and size:
            offset = rng.randrange(size)
            yield Change(kind, offset, rng.randint(1, size - offset))
        elif kind in ("extend", "append") and size < SIZE_MAX:
            offset, end = size if kind == "append" else rng.randint(0, size), rng.randint(size + 1, min(size + 2 * PAGE, SIZE_MAX))
            size = end
            yield Change(kind, offset, end - offset)
        elif kind in ("truncate", "empty") and size:
            size = 0 if kind == "empty" else rng.randrange(0, size, rng.choice((1, PAGE)))
            yield Change(kind, size, 0)
        elif kind == "chmod":
            yield Change(kind, 0, 0)


class ObservedFile:
    """Create it before the processes that use it. Each of them computes the versions by itself."""

    def __init__(self, name, rng):
        self.name, self.plan = name, plan(rng)
        self.changes, self.versions = [None], {0: Version(b"", True)}
        self.begun, self.returned = shared.RawValue("q"), shared.RawValue("q")

    def version(self, number):
        while len(self.changes) <= number:
            change, (data, is_public) = next(self.plan), self.versions[len(self.changes) - 1]
            if change.kind == "chmod":
                is_public = not is_public
            elif change.size:
                data = data[:change.offset] + bytes([1 + len(self.changes) % 255]) * change.size + data[change.offset + change.size:]
            else:
                data = data[:change.offset]
            self.versions[len(self.changes)] = Version(data, is_public)
            self.changes.append(change)
        return self.versions[number]

    def forget_before(self, number):
        while (oldest := next(iter(self.versions))) < min(number, len(self.changes) - 1):
            del self.versions[oldest]

    def begin_change(self, path, fd):
        """Makes the next change, and returns its kind. The caller then calls end_change()."""
        number = self.returned.value + 1
        version = self.version(number)
        kind, offset, size = self.changes[number]
        self.begun.value = number
        if kind == "chmod":
            os.fchmod(fd, 0o644 if version.is_public else 0o600)
        elif kind == "truncate":
            os.ftruncate(fd, offset)
        elif kind == "empty":
            os.close(os.open(path, os.O_WRONLY | os.O_TRUNC))
        elif kind == "append":
            with descriptor(path, os.O_WRONLY | os.O_APPEND) as appending:
                os.write(appending, version.data[offset:])
        else:
            os.pwrite(fd, version.data[offset:offset + size], offset)
        return kind

    def end_change(self):
        self.returned.value = self.begun.value
        self.forget_before(self.returned.value)

    def explain(self, first, last):
        return "".join("\n  version %d, after %s: %s, %s" % (n, self.changes[n], describe(self.version(n).data),
                                                            "public" if self.version(n).is_public else "private")
                       for n in range(first, min(last, first + 8) + 1))


# Each of these tells whether what a call has found fits the versions that it may show.

def is_a_version(found, versions):
    return any(found == version.data for version in versions)


def is_a_mixture(found, contents):
    """The page cache is read without a lock, also on ext4. While the file changes, a call can therefore combine
    versions, and find the zeros after the end of one of them."""
    if found in contents:
        return True
    if not min(map(len, contents)) <= len(found) <= max(map(len, contents)):
        return False
    return all(byte in choices for byte, *choices in zip(found, *(data.ljust(len(found), b"\0") for data in contents)))


def fits_pages(found, versions):
    return is_a_mixture(found, [version.data for version in versions])


def fits_mapping(found, versions):
    return is_a_mixture(found, [padded(version.data) for version in versions])


def fits_size(found, versions):
    return any(found == len(version.data) for version in versions)


def fits_permission(found, versions):
    return any(found == version.is_public for version in versions)
