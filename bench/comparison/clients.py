"""bench/network --clients: workloads on a host that is not a server.

The light member and the learner have separate clusters. A server's host writes the files once. Each round of reads
starts with a new client process and mount, so all its caches are empty. The servers' data, the learner's store and the
light member's cache file stay in memory. The writes come last, so that their background work slows no read."""
import argparse, collections, os, random, statistics, time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

from . import workloads
from .glusterfs import GlusterFS
from .hosts import HOSTS, Network
from .moosefs import MooseFS
from .paxfs import Paxfs
from .processes import MIB, Task, require, run
from .ratios import ROUNDS_MIN, ratio_text
from .results import figure, log, print_header, print_row
from .schedule import start_system
from .workloads import PAGE, Inputs, Trial

Cluster = Paxfs | GlusterFS | MooseFS
PEERS: dict[str, Callable[[str, Path], Cluster]] = {"GlusterFS": GlusterFS, "MooseFS": MooseFS}
CLIENT = 4
TREE_FACTOR = 3 # for ls and git, whose start would otherwise take much of the time
EXTRA_TURNS = 2 # of the two paxfs members at each warm workload, for a narrower interval


def git_status(t: Trial) -> int:
    require(not run("git", "-C", f"{t.there}/git", "--no-optional-locks", "status", "--porcelain"), "git sees changes")
    return len(t.inputs.trees["git"])


def git_cold(t: Trial) -> int:
    with t.timed():
        return git_status(t)


def git_warm(t: Trial) -> int:
    return t.time_warm(lambda: git_status(t))


def list_warm(t: Trial) -> int:
    return t.time_warm(lambda: run("ls", "-lR", f"{t.there}/files").count("\n-"))


def large_evicted(t: Trial) -> int:
    with open(t.there / "large", "rb") as f:
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return workloads.large_cold(t)


class Row(NamedTuple):
    label: str
    function: Callable[[Trial], int]
    files: str = "data"
    is_warm: bool = False # the light member must fetch nothing
    fetched: int = 0      # the bytes that it must fetch for each unit of work
    hits: int = 0         # the chunks that it must find in its cache for each unit


READS = [Row("`ls -lR`, cold, files/s", workloads.list_cold, "trees"),
         Row("`ls -lR`, warm, files/s", list_warm, "trees", is_warm=True),
         Row("`git status`, cold, files/s", git_cold, "trees"),
         Row("`git status`, warm, files/s", git_warm, "trees", is_warm=True),
         Row("Open and read 4 KiB, cold, per s", workloads.small_cold, fetched=PAGE),
         Row("Read a large file, cold, MiB/s", workloads.large_cold, fetched=MIB),
         Row("Read a large file, warm, MiB/s", workloads.large_warm, is_warm=True),
         Row("Read it again without the mount's page cache, MiB/s", large_evicted, is_warm=True, hits=32)]
WRITES = [Row("SQLite `INSERT`, per s", workloads.insert),
          Row("Write a large file and `fsync`, MiB/s", workloads.write_large)]


class Comparison:
    def __init__(self, top: Path, options: argparse.Namespace) -> None:
        self.options = options
        self.light, self.learner = (Paxfs(kind, top / kind, options.paxfs[0][1], port)
                                    for kind, port in (("light", 7600), ("learner", 7610)))
        self.systems = [self.light, self.learner, *(PEERS[name](name, top / name.lower()) for name in options.others)]
        self.inputs = {"data": Inputs(top / "data", options.scale, options.mib),
                       "trees": Inputs(top / "trees", TREE_FACTOR * options.scale, 0)}
        self.rates: dict[tuple[Row, Cluster], list[float]] = collections.defaultdict(list)

    def on_all(self, function: Callable[[Cluster], object]) -> None:
        for task in [Task(partial(function, system)) for system in self.systems]:
            task.result()

    def start(self, system: Cluster) -> None:
        log(f"{system.name}: {start_system(system)}")
        if isinstance(system, Paxfs):
            system.join(CLIENT, system.name)
        system.start_client(CLIENT)
        data, trees = (Trial(system, name, inputs) for name, inputs in self.inputs.items())
        workloads.write_large(data)
        workloads.clone(trees)
        for trial in data, trees:
            workloads.untar("files", trial)
        time.sleep(self.options.rest)
        run("git", "-C", f"{system.mount(CLIENT)}/trees/git", "status") # updates the index, so that no file is read
        run("sync", "--file-system", str(system.directory))

    def remount(self, system: Cluster) -> None:
        system.stop_client(CLIENT)
        system.start_client(CLIENT)
        os.listdir(system.mount(CLIENT))
        time.sleep(self.options.rest / 3)

    def counters(self) -> list[float]:
        return [self.light.cache_metric(CLIENT, name) for name in ("fetched_bytes_total", "hits_total")]

    def sample(self, row: Row, system: Cluster, directory: str) -> float:
        t = Trial(system, directory, self.inputs[row.files])
        t.there = system.mount(CLIENT) / directory
        if row in WRITES:
            t.here, t.there = t.there, t.here
        before = self.counters()
        amount = row.function(t)
        fetched, hits = (new - old for new, old in zip(self.counters(), before))
        if system is self.light:
            require((fetched == 0 if row.is_warm else fetched >= amount * row.fetched) and hits >= amount * row.hits,
                    f"{row.label}: the sample is invalid, with {fetched:.0f} fetched bytes and {hits:.0f} cache hits")
        return amount / t.seconds

    def take_turns(self, row: Row, systems: list[Cluster], directory: str) -> None:
        for system in random.sample(systems, len(systems)): # a turn affects the next one
            rate = Task(partial(self.sample, row, system, directory), self.options.limit).result()
            self.rates[row, system].append(rate)
            log(f"{row.label:52} {system.name:10} {figure(rate)}")

    def measure(self) -> None:
        for _ in range(self.options.rounds):
            self.on_all(self.remount)
            for row in READS:
                self.take_turns(row, self.systems, row.files)
                for _ in range(EXTRA_TURNS if row.is_warm else 0):
                    self.take_turns(row, [self.light, self.learner], row.files)
        # This fails if a remount changes the attributes in the index, so that `git status` has read the files.
        self.on_all(lambda system: run("git", "-C", f"{system.mount(CLIENT)}/trees/git", "diff-files", "--quiet"))
        for row in WRITES:
            for number in range(max(ROUNDS_MIN, self.options.rounds // 3)):
                self.take_turns(row, self.systems, f"round{number}")
        for peer in self.systems[2:]:
            Task(partial(peer.check_copies, "round0/large")).result()
        for cluster in self.light, self.learner:
            cluster.command(HOSTS[0], "verify")

    def report(self) -> None:
        print_header("Workload", *(system.name for system in self.systems), "light / learner", "Pairs")
        for row in READS + WRITES:
            rates = [self.rates[row, system] for system in self.systems]
            if min(map(len, rates)) >= ROUNDS_MIN:
                print_row(row.label, *(figure(statistics.median(own)) for own in rates), ratio_text(*rates[:2]),
                          str(len(rates[0])))


def compare_clients(top: Path, options: argparse.Namespace) -> int:
    network = Network(top, options.bandwidth, (*HOSTS, CLIENT))
    measured_ms = network.set_round_trip(options.round_trips[0])
    comparison = Comparison(top, options)
    comparison.on_all(comparison.start)
    try:
        comparison.measure()
    finally:
        comparison.report()
    print(f"\nMedians, and the 95% confidence interval of the ratio. Round trip: {measured_ms:.2f} ms.", flush=True)
    return 0
