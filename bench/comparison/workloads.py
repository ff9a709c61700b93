"""The workloads. Each prepares its files, times one step, checks the result, and returns the amount of work done."""
import contextlib, fcntl, functools, mmap, multiprocessing, os, random, sqlite3
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple, TypeVar

from .hosts import HOSTS
from .processes import MIB, Failure, Task, now, require, retry, run
from .system import System

T = TypeVar("T")
PAGE = 4096
WARM_S = 0.1


def page(number: int) -> bytes:
    return b"%15d\n" % number * (PAGE // 16)


def read(path: str | Path) -> bytes:
    """Read a small file with the fewest system calls."""
    fd = os.open(path, os.O_RDONLY)
    try:
        return os.read(fd, 2 * PAGE)
    finally:
        os.close(fd)


def fill(path: Path, block: bytes, count: int) -> None:
    """Write a file with @count copies of @block, and sync it."""
    with open(path, "wb") as f:
        f.writelines([block] * count)
        f.flush()
        os.fsync(f)


class Inputs:
    """The sizes and the source files, which are the same for all systems."""

    def __init__(self, directory: Path, scale: float, mib: int) -> None:
        self.directory, self.scale, self.mib = directory, scale, mib
        self.block = random.Random(0).randbytes(MIB)
        directory.mkdir()
        with open(directory / "large", "xb") as f:
            f.writelines(large_blocks(self))
            os.fsync(f)
        self.trees = {"files": self.make_tree("files", self.scaled(200), 50),
                      "dirs": self.make_tree("dirs", self.scaled(100), 1),
                      "git": self.make_tree("git", self.scaled(100), 10)}
        for name in "files", "dirs":
            run("tar", "-C", str(directory), "--sort=name", "-cf", f"{directory}/{name}.tar", name)
        for arguments in ["init"], ["add", "."], ["commit", "-m", "Add files"]:
            run("git", "-C", f"{directory}/git", "-c", "user.name=bench", "-c", "user.email=bench@invalid", *arguments)

    def scaled(self, count: int) -> int:
        return max(2, round(count * self.scale))

    def make_tree(self, name: str, files: int, per_directory: int) -> dict[str, bytes]:
        tree = {f"{name}/d{i // per_directory}/f{i}": random.Random(i).randbytes(PAGE) for i in range(files)}
        for path, data in tree.items():
            (self.directory / path).parent.mkdir(parents=True, exist_ok=True)
            (self.directory / path).write_bytes(data)
        return tree


class Trial:
    """One run of a workload. @here and @there are one directory, as the first and the second client see it."""

    def __init__(self, system: System, directory: str, inputs: Inputs) -> None:
        self.system, self.directory, self.inputs, self.clients = system, directory, inputs, system.clients()
        self.here, self.there = (system.mount(host) / directory for host in self.clients)
        self.here.mkdir(parents=True, exist_ok=True)
        self.seconds, self.calls = 0.0, 0

    @contextlib.contextmanager
    def timed(self) -> Iterator[None]:
        calls, began = self.system.calls(self.clients[0]), now()
        yield
        self.seconds = now() - began
        self.calls = self.system.calls(self.clients[0]) - calls

    def time_each(self, function: Callable[[int, Path], T], directories: Sequence[Path]) -> list[T]:
        """Time @function in all @directories at the same time, without the start of their processes."""
        barrier = multiprocessing.Barrier(len(directories))

        def client(index: int, directory: Path) -> tuple[float, T, float]:
            barrier.wait()
            return now(), function(index, directory), now()
        with self.timed():
            tasks = [Task(functools.partial(client, *pair)) for pair in enumerate(directories)]
            starts, results, ends = zip(*(task.result() for task in tasks))
        self.seconds = max(ends) - min(starts)
        return list(results)

    def time_warm(self, function: Callable[[], int]) -> int:
        """Call @function once to fill the caches, and then time its repetitions. Return the sum of their results."""
        function()
        with self.timed():
            deadline, total = now() + WARM_S, function()
            while now() < deadline:
                total += function()
        return total


def read_tree(top: Path, tree: dict[str, bytes]) -> int:
    for path, data in tree.items():
        if read(f"{top}/{path}") != data:
            raise Failure(f"{path} has wrong contents")
    return len(tree)


def untar(name: str, t: Trial) -> int:
    with t.timed():
        run("tar", "-C", str(t.here), "-xf", f"{t.inputs.directory}/{name}.tar")
    return read_tree(t.here, t.inputs.trees[name])


def chown(t: Trial) -> int:
    with t.timed():
        run("chown", "-R", "1:1", f"{t.here}/dirs")
    tree = t.inputs.trees["dirs"]
    require(all((t.here / path).stat().st_uid == 1 for path in tree), "a file has kept its owner")
    return len(tree)


def remove(t: Trial) -> int:
    with t.timed():
        run("rm", "-rf", f"{t.here}/dirs")
    require(not os.listdir(t.here), "the tree still exists")
    return len(t.inputs.trees["dirs"])


def clone(t: Trial) -> int:
    with t.timed():
        run("git", "clone", "-q", (t.inputs.directory / "git").as_uri(), f"{t.here}/git")
    return read_tree(t.here, t.inputs.trees["git"])


def insert(t: Trial) -> int:
    rows = [(i,) for i in range(t.inputs.scaled(40))]
    with contextlib.closing(sqlite3.connect(t.here / "db", isolation_level=None)) as db:
        db.executescript("PRAGMA journal_mode = DELETE; PRAGMA synchronous = FULL; CREATE TABLE t (v)")
        with t.timed():
            for row in rows:
                db.execute("INSERT INTO t VALUES (?)", row)
    with contextlib.closing(sqlite3.connect(t.there / "db")) as db:
        require(db.execute("SELECT v FROM t ORDER BY v").fetchall() == rows, "the table has wrong rows")
    return len(rows)


def append(t: Trial) -> int:
    records = [b"%99d\n" % i for i in range(t.inputs.scaled(100))]
    with open(t.here / "log", "ab", 0) as f, t.timed():
        for record in records:
            f.write(record)
            os.fdatasync(f)
    require((t.there / "log").read_bytes() == b"".join(records), "the log has wrong contents")
    return len(records)


def create_shared(t: Trial) -> int:
    trees = [{f"{side}-{i}": page(2 * i + side) for i in range(t.inputs.scaled(100))} for side in (0, 1)]

    def create(side: int, directory: Path) -> None:
        for name, data in trees[side].items():
            with open(f"{directory}/{name}", "xb", 0) as f:
                f.write(data)
    t.time_each(create, (t.here, t.there))
    return retry(lambda: read_tree(t.here, trees[0] | trees[1]), 5) # not every system is coherent


def hand_over(t: Trial) -> int:
    """A client requests the lock as soon as the other one has it, and the other one then releases it."""
    count = t.inputs.scaled(100)
    may_request = multiprocessing.Semaphore(1), multiprocessing.Semaphore(0)

    def alternate(side: int, directory: Path) -> None:
        with open(directory / "lock", "r+b", 0) as f:
            for _ in range(count):
                may_request[side].acquire()
                fcntl.flock(f, fcntl.LOCK_EX)
                may_request[1 - side].release()
                fcntl.flock(f, fcntl.LOCK_UN)
    (t.here / "lock").touch()
    t.time_each(alternate, (t.here, t.there))
    with open(t.here / "lock", "r+b") as first, open(t.there / "lock", "r+b") as second:
        fcntl.flock(first, fcntl.LOCK_EX)
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(second, fcntl.LOCK_EX | fcntl.LOCK_NB)
            raise Failure("both clients hold the lock")
    return 2 * count


def large_blocks(inputs: Inputs) -> Iterator[bytearray]:
    block = bytearray(inputs.block)
    for i in range(inputs.mib):
        block[:PAGE] = page(i)
        yield block


def read_large(top: Path, inputs: Inputs) -> int:
    buffer = bytearray(MIB)
    with open(top / "large", "rb", 0) as f:
        for block in large_blocks(inputs):
            require(f.readinto(buffer) == MIB and buffer == block, "the large file has wrong contents")
    return inputs.mib


def write_large(t: Trial) -> int:
    with t.timed(), open(t.here / "large", "xb", 0) as f:
        for block in large_blocks(t.inputs):
            f.write(block)
        os.fsync(f)
    return read_large(t.here, t.inputs)


def write_aligned(t: Trial) -> int:
    """The kernel needs one FUSE request for 1 MiB that starts at a page boundary, and two otherwise."""
    block = mmap.mmap(-1, MIB)
    block[:] = t.inputs.block
    with t.timed(), open(t.here / "large", "xb", 0) as f:
        for i in range(t.inputs.mib):
            block[:PAGE] = page(i)
            f.write(block)
        os.fsync(f)
    return read_large(t.here, t.inputs)


def copy_large(t: Trial) -> int:
    with t.timed():
        run("cp", f"{t.inputs.directory}/large", str(t.here))
        run("sync", "-d", f"{t.here}/large")
    return read_large(t.here, t.inputs)


def write_on_leader(t: Trial) -> int:
    [leader] = set(HOSTS) - set(t.clients)
    t.here = t.system.mount(leader) / t.directory / "own"
    t.here.mkdir()
    return write_large(t)


def list_cold(t: Trial) -> int:
    with t.timed():
        listing = run("ls", "-lR", f"{t.there}/files")
    sizes = [int(line.split()[4]) for line in listing.splitlines() if line.startswith("-")]
    require(sizes == [PAGE] * len(t.inputs.trees["files"]), "the listing is wrong")
    return len(sizes)


def stat_warm(t: Trial) -> int:
    paths = [f"{t.there}/{path}" for path in t.inputs.trees["files"]][:50]

    def stat_all() -> int:
        require(all(os.stat(path).st_size == PAGE for path in paths), "a file has a wrong size")
        return len(paths)
    return t.time_warm(stat_all)


def small_cold(t: Trial) -> int:
    with t.timed():
        return read_tree(t.there, t.inputs.trees["files"])


def small_warm(t: Trial) -> int:
    tree = dict(list(t.inputs.trees["files"].items())[:50])
    return t.time_warm(lambda: read_tree(t.there, tree))


def large_cold(t: Trial) -> int:
    with t.timed():
        return read_large(t.there, t.inputs)


def large_warm(t: Trial) -> int:
    return t.time_warm(lambda: read_large(t.there, t.inputs))


class Workload(NamedTuple):
    label: str
    function: Callable[[Trial], int]
    source: str = "" # the workload whose files this one uses, after a rest
    changes: bool = True
    stage: int = 1 # lower stages run first, so that other workloads fill the rests
    role: str = "" # only for systems with a server in this role
    needs_packages: bool = False # the group `workloads` of scripts/install-deps


BASIC = {
    "tar": Workload("`tar x`, 50 files in each directory, files/s", functools.partial(untar, "files")),
    "tar-dirs": Workload("`tar x`, one file in each directory, files/s", functools.partial(untar, "dirs"), stage=0),
    "chown": Workload("`chown -R`, one file in each directory, files/s", chown, "tar-dirs", stage=2),
    "rm": Workload("`rm -rf`, one file in each directory, files/s", remove, "tar-dirs", stage=5),
    "git": Workload("`git clone`, files/s", clone),
    "sqlite": Workload("SQLite `INSERT`, per s", insert, stage=3),
    "append": Workload("Append 100 bytes and `fdatasync`, per s", append, stage=3),
    "shared": Workload("Two hosts create files in one directory, files/s", create_shared, stage=3),
    "lock": Workload("`flock` handed between two hosts, per s", hand_over, stage=3),
    "write": Workload("Write a large file and `fsync`, MiB/s", write_large),
    "write-aligned": Workload("Write a large file from an aligned buffer, MiB/s", write_aligned),
    "cp": Workload("`cp` of a large file and `sync`, MiB/s", copy_large),
    "write-leader": Workload("Write a large file on the paxfs leader, MiB/s", write_on_leader, role="leader"),
    "read-cold": Workload("Read a large file, cold, MiB/s", large_cold, "write", False, 4),
    "read-warm": Workload("Read a large file, warm, MiB/s", large_warm, "write", False, 4),
    "ls-cold": Workload("`ls -lR`, cold, files/s", list_cold, "tar", False, 4),
    "open-cold": Workload("Open and read 4 KiB, cold, per s", small_cold, "tar", False, 4),
    "open-warm": Workload("Open and read 4 KiB, warm, per s", small_warm, "tar", False, 4),
    "stat-warm": Workload("`stat`, warm, per s", stat_warm, "tar", False, 4),
}
