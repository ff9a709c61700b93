"""Samples the resources of one daemon, and checks that they level off.

Memory is measured both as resident pages and by the allocator's count. The kernel evicts pages of the store at any time,
so the peak of the resident pages is compared with the size of the store.

If the resident memory rises while the allocator's count is level, no allocated blocks are leaking. The resident memory
includes free space that the allocator keeps, and the pages of large fixed tables become resident only when they are first
used. That has added up to 4.2 MiB per hour in a run of two hours.

The count itself rises by about 1 MiB at first, for two reasons that both have a limit. glibc keeps some freed small blocks
for each thread, and counts them as allocated. The table of recent names (fs/fuse/cache/dentries.h) frees an expired name
only when another name needs the same set, so it approaches one name for each of its sets."""
import collections, contextlib, glob, os, statistics

from harness import check
from trees import MIB, read

LEGEND = """Sizes are in MiB. Hits are the faults of a host that was using write-behind.
Resident memory: private, mapped (the store), shared (with paxfs-holder), files (all others).
From paxfs status: heap (allocated and not freed), buffers (slots, changes and messages),
watchers (including snapshot comparisons).
On disk: store, used (the store without its free pages), wal, and disk (the whole state directory)."""
# The permitted rise of each resource from the second third of the run to the last: an amount, plus a share.
PROCESS_RISES = {"heap": (1, 0), "private": (1, 0.05), "buffers": (1, 0), "threads": (2, 0), "fds": (2, 0)}
RISES = PROCESS_RISES | {"mapped": (8, 0), "shared": (1, 0.05), "files": (1, 0), "watchers": (1, 0), "store": (8, 0),
                         "used": (4, 0.1), "wal": (16, 0), "disk": (24, 0)}
MINUTES_MIN = 30 # in a shorter run, the log and the caches are still filling
TABLE_ROWS = 12


def processor_seconds():
    """The time used by all processes of this PID namespace, including those that have ended."""
    ticks = 0
    for path in glob.glob("/proc/[0-9]*/stat"):
        with contextlib.suppress(OSError):
            ticks += sum(map(int, read(path).rpartition(b")")[2].split()[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def resident_bytes(pid):
    sizes = collections.Counter()
    for line in read("/proc/%d/smaps" % pid).decode().splitlines():
        key, value = line.split()[:2]
        if not key.endswith(":"):
            kind = "mapped" if "/data.mdb" in line else "shared" if "/memfd:" in line else "files"
        elif key == "Rss:":
            sizes[kind] += 1024 * int(value)
        elif key in ("Anonymous:", "Swap:"): # Rss includes the first
            sizes["private"] += 1024 * int(value)
            sizes[kind] -= 1024 * int(value) * (key == "Anonymous:")
    return sizes


def allocated_bytes(pattern):
    total = 0
    for path in glob.glob(pattern):
        with contextlib.suppress(FileNotFoundError):
            total += 512 * os.stat(path).st_blocks
    return total


class Resources:
    def __init__(self, c, k, rises):
        self.c, self.k, self.rises, self.pid, self.samples = c, k, rises, c.pid(k), []

    def sample(self, **progress):
        """@progress: the first columns, which must include `minute`."""
        c, k = self.c, self.k
        check(c.pid(k) == self.pid, "the daemon of n%d has restarted" % k)
        status = c.status(k)
        memory, space = status["memory"], status["space"]
        check(memory["allocated_bytes"], "the daemon does not count its heap; use programs that are built with glibc")
        sizes = dict(resident_bytes(self.pid), heap=memory["allocated_bytes"],
                     buffers=memory["bytes_held"] + memory["bytes_clients"] + memory["bytes_queued"],
                     watchers=memory["bound_parts"]["watchers"] + memory["bound_parts"]["diffs"],
                     store=allocated_bytes(c.state(k, "store.*", "*")), wal=allocated_bytes(c.state(k, "wal", "*")),
                     used=space["store_bytes"] - space["store_free_bytes"], disk=c.disk_usage(k).used)
        values = dict({name: size / MIB for name, size in sizes.items()},
                      threads=len(os.listdir("/proc/%d/task" % self.pid)),
                      fds=len(os.listdir("/proc/%d/fd" % self.pid)))
        self.samples.append({name: round(value, 2) for name, value in
                             [*progress.items(), *((name, values[name]) for name in self.rises)]})
        print("    n%d" % k, *("%s=%s" % item for item in self.samples[-1].items()))

    def print_table(self):
        if self.samples:
            print("\nThe daemon of n%d. %s" % (self.k, LEGEND))
            rows = sorted({i * (len(self.samples) - 1) // TABLE_ROWS for i in range(TABLE_ROWS + 1)})
            for cells in [self.samples[0].keys()] + [self.samples[i].values() for i in rows]:
                print(*("%8s" % cell for cell in cells))

    def print_slopes(self):
        half = [sample for sample in self.samples if sample["minute"] >= self.samples[-1]["minute"] / 2]
        hours = [sample["minute"] / 60 for sample in half]
        if len(set(hours)) < 2:
            return
        print("\nLeast-squares slopes of the second half (minutes %.0f to %.0f, %d samples):" % (
            half[0]["minute"], half[-1]["minute"], len(half)))
        for name in self.rises:
            values = [sample[name] for sample in half]
            print("%8s: %+.2f per hour, between %.1f and %.1f" % (
                name, statistics.linear_regression(hours, values).slope, min(values), max(values)))

    def check_level(self):
        minutes = self.samples[-1]["minute"]
        if minutes < MINUTES_MIN:
            print("NOT CHECKED: whether the resources level off; that needs %d minutes" % MINUTES_MIN)
            return
        print("\nThe limits of n%d:" % self.k)
        rising, third = [], len(self.samples) // 3
        for name, (amount, share) in self.rises.items():
            # The kernel evicts pages of the store at any time, so their peak is compared with the size of the file.
            base, level = ("store", max) if name == "mapped" else (name, statistics.median)
            before = statistics.median(sample[base] for sample in self.samples[-2 * third:-third])
            after = level(sample[name] for sample in self.samples[-third:])
            limit = before * (1 + share) + amount
            print("%8s: %s %.1f in the last third; limit %.1f, from the median %.1f of %s in the second" % (
                name, level.__name__, after, limit, before, base))
            if after > limit:
                rising.append(name)
        check(not rising, "these resources of n%d do not level off: %s" % (self.k, ", ".join(rising)))
