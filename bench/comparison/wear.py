"""bench/network --wear: the bytes that light loads write to each host's disk.

Each host of each system has an ext4 on a loop device, whose counter includes the journal. A further device has the
metadata servers. The systems share no counter, so they run at the same time.

A system may defer a write, for example until its next checkpoint. Each load therefore lies between two rests, and the
count includes the second one. Subtracting the idle rate for that time could hide writes, because that rate varies."""
import argparse, contextlib, os, random, sqlite3, time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from .hosts import HOSTS, Network
from .processes import MIB, Failure, Task, now, require, retry, run
from .results import figure, log, print_header, print_row
from .schedule import start_system
from .system import Replicated, System
from .workloads import PAGE, fill, page

GB_PER_DAY = 86400 / 1e9 # for one byte per second
WRITEBACK_S = 30 # Linux's default for vm.dirty_expire_centisecs
AFTERMATH_S = 7 # for the changes that follow a load, such as giving up a claim
SCATTERED_MIB, AGING_MIB = 128, 256
Step = Callable[[int], object]


class Disks:
    def __init__(self, system: System) -> None:
        hosts = [system.data(host) for host in HOSTS] if isinstance(system, Replicated) else []
        self.mounts = [system.directory, *hosts]
        for number, mount in enumerate(self.mounts):
            image = f"{system.directory}-disk{number}"
            # Without the last option, the kernel would initialize the filesystem during the count.
            run("mkfs.ext4", "-q", "-N", "65536", "-J", "size=64", "-E", "lazy_itable_init=0,lazy_journal_init=0",
                image, "32G")
            mount.mkdir(exist_ok=True)
            run("mount", "-n", "-o", "loop", image, str(mount))
            (mount / "lost+found").rmdir()
        self.synced_at = now()

    def sync(self) -> None:
        self.synced_at = now()
        run("sync", "--file-system", *map(str, self.mounts))

    def sleep_until(self, deadline: float) -> None:
        """Modified pages are written at least as often as by default, whatever the settings of this machine."""
        while (due := self.synced_at + WRITEBACK_S) < deadline:
            time.sleep(max(0, due - now()))
            self.sync()
        time.sleep(max(0, deadline - now()))

    def written(self) -> list[float]:
        """The bytes that each host has written, after a sync. The hosts share those of the metadata servers."""
        self.sync()
        devices = [mount.stat().st_dev for mount in self.mounts]
        statistics = [Path(f"/sys/dev/block/{os.major(d)}:{os.minor(d)}/stat").read_text().split() for d in devices]
        shared, *hosts = (int(fields[6]) * 512 for fields in statistics)
        return [own + shared / len(hosts) for own in hosts] or [shared]

    def rates(self, before: Sequence[float], seconds: float) -> list[float]:
        return [(new - old) / seconds for new, old in zip(self.written(), before)]


# Each load opens its files below the mounts of the two clients, yields its step, and closes them.

def append_lines(names: Sequence[str], mounts: Sequence[Path]) -> Iterator[Step]:
    """The clients take turns if there is a name for each."""
    with contextlib.ExitStack() as stack:
        files = [stack.enter_context(open(mount / name, "ab", 0)) for mount, name in zip(mounts, names)]
        yield lambda number: files[number % len(files)].write(b"%99d\n" % number)


def insert_rows(mounts: Sequence[Path]) -> Iterator[Step]:
    with contextlib.closing(sqlite3.connect(mounts[0] / "sqlite/db", isolation_level=None)) as db:
        yield lambda _: db.execute("INSERT INTO t VALUES (random(), randomblob(100))")


def replace_file(mounts: Sequence[Path]) -> Iterator[Step]:
    def replace(number: int) -> None:
        (mounts[0] / "status/next").write_bytes(b"%199d\n" % number)
        os.rename(mounts[0] / "status/next", mounts[0] / "status/file")
    yield replace


def deliver_mails(mounts: Sequence[Path]) -> Iterator[Step]:
    def deliver(number: int) -> None:
        with open(mounts[0] / f"mail/tmp/{number}", "xb", 0) as f:
            f.write(page(number))
            os.fsync(f.fileno())
        os.rename(mounts[0] / f"mail/tmp/{number}", mounts[0] / f"mail/new/{number}")
    yield deliver


def link_files(mounts: Sequence[Path]) -> Iterator[Step]:
    yield lambda number: os.link(mounts[0] / f"packages/{number}", mounts[0] / f"environment/{number}")


def write_pages(mounts: Sequence[Path]) -> Iterator[Step]:
    choose = partial(random.Random(0).randrange, 0, SCATTERED_MIB * MIB, PAGE)
    fd = os.open(mounts[0] / "random/file", os.O_WRONLY)
    yield lambda number: os.pwrite(fd, page(number), choose())
    os.close(fd)


class Load(NamedTuple):
    label: str
    per_second: int
    steps: Callable[[Sequence[Path]], Iterator[Step]]


LOGS = {"log": ["slow/log"], "log-20": ["fast/log"], "log-top": ["log"], "log-shared": ["shared/a", "shared/b"]}
BUSY = {
    "log": Load("One log line per second", 1, partial(append_lines, LOGS["log"])),
    "log-20": Load("20 log lines per second", 20, partial(append_lines, LOGS["log-20"])),
    "log-top": Load("20 log lines per second, in the top directory", 20, partial(append_lines, LOGS["log-top"])),
    "log-shared": Load("20 log lines per second, from two hosts in one directory", 20,
                       partial(append_lines, LOGS["log-shared"])),
    "replace": Load("10 replacements of a small file per second", 10, replace_file),
    "deliver": Load("10 mail deliveries per second", 10, deliver_mails),
    "insert": Load("One SQLite insert per second", 1, insert_rows),
    "link": Load("20 hard links per second", 20, link_files),
    "random": Load("100 random writes of 4 KiB per second", 100, write_pages),
}
LOADS = {"idle": "Idle"} | {row: load.label for row, load in BUSY.items()}
LARGE = {"link", "random"} # their files are made just before them
LINK_ROWS = {"link-own": "The host that makes the link", "link-other": "Each other host"}


class Meter:
    """Starts @system on new disks, with the files of the small loads."""

    def __init__(self, system: System, window_s: float, rest_s: float) -> None:
        self.system, self.window_s, self.rest_s = system, window_s, rest_s
        self.disks = Disks(system)
        self.version = start_system(system)
        self.clients = system.clients()
        self.mounts = [system.mount(host) for host in self.clients]
        self.age()
        for name in "status", "mail/tmp", "mail/new", "packages", "environment":
            (self.mounts[0] / name).mkdir(parents=True)
        for name in "sqlite/db", "random/file", *(name for names in LOGS.values() for name in names):
            (self.mounts[0] / name).parent.mkdir(exist_ok=True)
            (self.mounts[0] / name).touch()
        with contextlib.closing(sqlite3.connect(self.mounts[0] / "sqlite/db")) as db:
            db.executescript("CREATE TABLE t (key, data); CREATE INDEX keys ON t (key)")

    def age(self) -> None:
        """Overwrites 1 MiB many times. paxfs writes zeros ahead of its log only until it reuses the log's files."""
        with open(self.mounts[0] / "aging", "wb", 0) as f:
            for _ in range(AGING_MIB):
                os.pwrite(f.fileno(), os.urandom(MIB), 0)

    def rest(self) -> None:
        """The rest continues until the system has no deferred writes, if it reports them."""
        end = now() + self.rest_s
        self.disks.sleep_until(now() + AFTERMATH_S)
        change = self.system.last_change()
        self.disks.sleep_until(end)
        while not self.system.has_stored(change):
            require(now() < end + 300, "no checkpoint has covered the load within five minutes")
            self.disks.sleep_until(now() + 2)

    def idle_rates(self) -> list[float]:
        before, began = self.disks.written(), now()
        self.disks.sleep_until(began + self.window_s)
        return self.disks.rates(before, now() - began)

    def busy_rates(self, load: Load) -> tuple[list[float], float]:
        """Return each host's bytes per second, and the share of the load's pace that the system has reached."""
        count = round(self.window_s * load.per_second)
        seconds = count / load.per_second
        before, began = self.disks.written(), now()
        for step in load.steps(self.mounts):
            for number in range(count):
                step(number)
                self.disks.sleep_until(began + (number + 1) / load.per_second)
        pace = seconds / (now() - began)
        self.rest()
        return self.disks.rates(before, seconds), pace

    def prepare(self, row: str) -> None:
        """The loads with many files or a large one come last, because a larger store raises the cost of the others."""
        if row == "link":
            for number in range(round(self.window_s * BUSY[row].per_second)):
                (self.mounts[0] / f"packages/{number}").write_bytes(b"%99d\n" % number)
        else:
            fill(self.mounts[0] / "random/file", os.urandom(MIB), SCATTERED_MIB)
        self.rest()

    def link_cells(self, rates: Sequence[float]) -> dict[str, str]:
        """The KiB per link. A local filesystem has no other hosts."""
        others = [rate / BUSY["link"].per_second / 1024 for rate in rates]
        own = others.pop(HOSTS.index(self.clients[0]) if isinstance(self.system, Replicated) else 0)
        return {"link-own": figure(own), "link-other": figure(sum(others) / len(others)) if others else "-"}

    def measure(self, rows: Sequence[str]) -> dict[str, str]:
        """Return the cells of the tables."""
        cells = {}

        def record(row: str, rates: Sequence[float], pace: float = 1) -> None:
            mean, most = (round(rate * GB_PER_DAY, 2) for rate in (sum(rates) / len(rates), max(rates)))
            cells[row] = figure(mean) + (f" ({figure(most)})" if most > 1.15 * mean else "")
            cells[row] += f" at {pace:.0%} of the pace" if pace < 0.9 else ""
            log(f"{row:14} {self.system.name:10} {cells[row]}")

        if set(rows) - LARGE:
            self.rest()
        if "idle" in rows:
            record("idle", self.idle_rates())
        for row in filter(rows.__contains__, BUSY):
            if row in LARGE:
                self.prepare(row)
            rates, pace = self.busy_rates(BUSY[row])
            record(row, rates, pace)
            if row == "link":
                cells.update(self.link_cells(rates))
        self.check_logs(rows)
        self.system.await_replication()
        return cells

    def check_logs(self, rows: Sequence[str]) -> None:
        for row in LOGS.keys() & rows:
            size = 100 * round(self.window_s * BUSY[row].per_second)
            retry(lambda: require(sum((self.mounts[1] / name).stat().st_size for name in LOGS[row]) == size,
                                  f"{row}: lines are missing"), 5)


def compare_wear(top: Path, systems: Sequence[System], options: argparse.Namespace) -> int:
    def measure(system: System) -> tuple[str, dict[str, str]]:
        meter = Meter(system, options.wear, options.rest)
        return meter.version, meter.measure(options.workloads)

    network = Network(top, options.bandwidth)
    measured_ms = network.set_round_trip(options.round_trips[0])
    limit_s = (len(options.workloads) + 4) * (options.wear + options.rest + 300)
    columns, notes = [], []
    for system, task in [(system, Task(partial(measure, system), limit_s)) for system in systems]:
        try:
            note, cells = task.result()
        except Failure as failure:
            note, cells = " ".join(str(failure).split()), {}
        columns.append(cells)
        notes.append(f"- {system.name}: {note}")
    print_header("GB written to each host's disk per day", *(system.name for system in systems))
    for row in filter(options.workloads.__contains__, LOADS):
        print_row(LOADS[row], *(cells.get(row, "FAILED") for cells in columns))
    if "link" in options.workloads:
        print()
        print_header("KiB written per hard link", *(system.name for system in systems))
        for row, label in LINK_ROWS.items():
            print_row(label, *(cells.get(row, "FAILED") for cells in columns))
    print("\n- GB per day are the mean of the hosts. Parentheses give the busiest host, if it has written 15 % more.")
    print(f"- Each load ran for {options.wear:g} s, and later writes were counted for at least "
          f"{options.rest:g} s. Round trip: {measured_ms:.2f} ms.", *notes, sep="\n", flush=True)
    return int(not all(columns))
