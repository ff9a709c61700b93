"""One of the clusters that bench/beside compares, with its settings and files."""
import ctypes, itertools, json, os, subprocess, time
from pathlib import Path

from .hosts import HOSTS
from .paxfs import Paxfs
from .processes import LIBC, MIB, require, retry, run

FILES, PAGES, ARCHIVED, LARGE_MIB = 200, 4096, 50, 16
PAGE = os.urandom(4096)


def write_file(path: str, data: bytes) -> None:
    with open(path, "wb") as f:
        f.write(data)


def processor_clock(pid: int) -> int:
    clock = ctypes.c_int()
    require(LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)) == 0, f"process {pid} has ended")
    return clock.value


class Variant:
    """@tops is the working directory as the two followers and the leader see it, and @top is the first of them."""

    def __init__(self, text: str, directory: Path, port: int, is_local: bool) -> None:
        programs, *self.settings = text.split(":")
        options = [s for s in self.settings if s.startswith("-")]
        mount_options = [word for s in self.settings if s.startswith("cache=") for word in ("-o", s)]
        self.cluster = Paxfs(text, directory, Path(programs), port, options, is_local, mount_options)
        self.place = str(directory)
        self.snapshots = sum(int(s.partition("=")[2]) for s in self.settings if s.startswith("snapshots="))
        self.snapshots_made = 0
        self.numbers = itertools.count()
        self.cluster.start()
        self.hosts = [*self.cluster.clients(), retry(self.cluster.leader)]
        self.tops = [f"{self.cluster.mount(host)}/work" for host in self.hosts]
        self.top = self.tops[0]
        self.turn_off_automatic_snapshots()
        self.fill()
        self.clocks = [processor_clock(self.cluster.server_pids(host)[-1]) for host in HOSTS]

    def fill(self) -> None:
        os.mkdir(self.top)
        if "quota" in self.settings:
            run(self.cluster.program, "quota", "set", self.top, "--bytes", "100G", "--inodes", "10000000")
        if "watch" in self.settings:
            subprocess.Popen([self.cluster.program, "watch", self.top], stdout=subprocess.DEVNULL)
        for name in "read", "renamed", "temporary", "created", "shared", "database":
            os.mkdir(f"{self.top}/{name}")
        for k in range(FILES):
            write_file(f"{self.top}/read/{k}", PAGE)
            write_file(f"{self.top}/renamed/{k}", PAGE)
        write_file(self.top + "/pages", PAGE * PAGES)
        write_file(self.top + "/lock", b"")
        write_file(self.place + "/large", os.urandom(MIB) * LARGE_MIB)
        run("tar", "-C", self.top + "/read", "-cf", self.place + "/files.tar", *map(str, range(ARCHIVED)))
        while self.snapshots_made < self.snapshots:
            self.next_snapshot()
            write_file(f"{self.top}/read/{self.snapshots_made % FILES}", PAGE)

    def turn_off_automatic_snapshots(self) -> None:
        """Only the setting `snapshots` may distinguish the variants."""
        host = self.hosts[0]
        self.cluster.command(host, "snapshot", "schedule", "hourly=0", "daily=0")
        for entry in json.loads(self.cluster.command(host, "snapshot", "list", "--json"))["snapshots"]:
            self.cluster.command(host, "snapshot", "delete", entry["name"])

    def next_snapshot(self) -> None:
        self.cluster.command(self.hosts[0], "snapshot", "create", f"s{self.snapshots_made}")
        self.snapshots_made += 1
        if self.snapshots_made > self.snapshots:
            self.cluster.command(self.hosts[0], "snapshot", "delete", f"s{self.snapshots_made - self.snapshots - 1}")

    def processor_seconds(self) -> float:
        """The processor time that the three daemons have used."""
        return sum(map(time.clock_gettime, self.clocks))
