"""The workloads of bench/beside. Each function works on one cluster for one turn."""
import contextlib, fcntl, functools, mmap, multiprocessing, os, sqlite3
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from . import wal
from .processes import MIB, Task, libc, now, run
from .variant import ARCHIVED, FILES, LARGE_MIB, PAGE, PAGES, Variant, write_file
from .workloads import read

TURN_S = 0.2
HAND_OVERS = 100
CALLERS = 16
MS_REMOUNT = 32
PACKAGES = [f"/usr/lib/python3/dist-packages/{name}" for name in ("numpy", "scipy")]


class Turn(NamedTuple):
    amount: int
    seconds: float


def once(step: Callable[[], object], amount: int) -> Turn:
    began = now()
    step()
    return Turn(amount, now() - began)


def repeat(step: Callable[[], object], amount: int = 1) -> Turn:
    """Call @step for the length of a turn. Each call counts as @amount operations."""
    began, count = now(), 0
    while now() < began + TURN_S:
        step()
        count += amount
    return Turn(count, now() - began)


def stats(v: Variant) -> Turn:
    return repeat(lambda: os.stat("%s/read/%d" % (v.top, next(v.numbers) % FILES)))


def misses(v: Variant) -> Turn:
    """Lookups of names that do not exist, and that the kernel has not seen."""
    return repeat(lambda: os.access("%s/read/missing-%d" % (v.top, next(v.numbers)), os.F_OK))


def reads(v: Variant) -> Turn:
    def read_one() -> None:
        with open("%s/read/%d" % (v.top, next(v.numbers) % FILES), "rb", 0) as f:
            f.read(len(PAGE))
    return repeat(read_one)


def read_warm(v: Variant, size: int) -> Turn:
    """Sequential reads of @size bytes in a file of 16 MiB that is in memory."""
    buffer = bytearray(size)
    with open(v.top + "/pages", "rb", 0) as f:
        while f.read(MIB):
            pass
        return repeat(lambda: f.readinto(buffer) or f.seek(0))


def reads_4k(v: Variant) -> Turn:
    return read_warm(v, 4 << 10)


def reads_128k(v: Variant) -> Turn:
    return read_warm(v, 128 << 10)


def has_packages() -> bool:
    return all(map(os.path.isdir, PACKAGES))


def imports(v: Variant) -> Turn:
    """A new Python process imports SciPy, with hundreds of modules and about a hundred shared libraries."""
    def start_python() -> None:
        run("env", "PYTHONPATH=" + packages, "OPENBLAS_NUM_THREADS=1", "/usr/bin/python3", "-c", "import scipy.stats")
    packages = v.top + "/packages"
    if not os.path.exists(packages):
        os.mkdir(packages)
        run("cp", "-a", *PACKAGES, packages)
        start_python()
    return once(start_python, 1)


def creates(v: Variant) -> Turn:
    return repeat(lambda: write_file("%s/created/%d" % (v.top, next(v.numbers)), PAGE[:1000]))


def shared(v: Variant) -> Turn:
    """Three hosts create files of 4 KiB in one directory."""
    def create_on(top: str) -> Turn:
        return repeat(lambda: write_file("%s/shared/%d" % (top, next(v.numbers)), PAGE))
    with ThreadPoolExecutor(3) as pool:
        amounts, seconds = zip(*pool.map(create_on, v.tops))
    return Turn(sum(amounts), max(seconds))


def parallel(v: Variant) -> Turn:
    """Concurrent callers on one host overwrite 4 KiB, each in its own file."""
    def overwrite(caller: int) -> Turn:
        with open("%s/created/caller%d" % (v.top, caller), "wb", 0) as f:
            return repeat(lambda: os.pwrite(f.fileno(), PAGE, 0))
    with ThreadPoolExecutor(CALLERS) as pool:
        began = now()
        return Turn(sum(turn.amount for turn in pool.map(overwrite, range(CALLERS))), now() - began)


def temporaries(v: Variant) -> Turn:
    def create_and_delete() -> None:
        path = "%s/temporary/%d" % (v.top, next(v.numbers))
        write_file(path, PAGE)
        os.unlink(path)
    return repeat(create_and_delete)


def renames(v: Variant) -> Turn:
    def there_and_back() -> None:
        path = "%s/renamed/%d" % (v.top, next(v.numbers) % FILES)
        os.rename(path, path + ".new")
        os.rename(path + ".new", path)
    return repeat(there_and_back, 2)


def writes(v: Variant) -> Turn:
    """Random 4 KiB overwrites with fdatasync, in a file of 16 MiB."""
    with open(v.top + "/pages", "r+b", 0) as f:
        def write() -> None:
            os.pwrite(f.fileno(), PAGE, next(v.numbers) * 1021 % PAGES * len(PAGE))
            os.fdatasync(f.fileno())
        return repeat(write)


def mapped(v: Variant) -> Turn:
    """Random overwrites of 100 bytes, each after a store into the same page of a shared mapping."""
    with open(v.top + "/pages", "r+b", 0) as f, mmap.mmap(f.fileno(), 0) as pages:
        def store_and_write() -> None:
            offset = next(v.numbers) * 1021 % PAGES * len(PAGE)
            pages[offset] ^= 1
            os.pwrite(f.fileno(), PAGE[:100], offset + 100)
        return repeat(store_and_write)


def mapped_ro(v: Variant) -> Turn:
    """Random overwrites of 4 KiB, each of which is then read through a mapping, as LMDB does."""
    with open(v.top + "/pages", "r+b", 0) as f, mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as pages:
        def write_and_load() -> int:
            offset = next(v.numbers) * 1021 % PAGES * len(PAGE)
            os.pwrite(f.fileno(), PAGE, offset)
            return pages[offset]
        return repeat(write_and_load)


def appends(v: Variant) -> Turn:
    """Appends of 100 bytes with fdatasync."""
    with open(v.top + "/log", "ab", 0) as f:
        def append() -> None:
            f.write(PAGE[:100])
            os.fdatasync(f.fileno())
        return repeat(append)


def append_to_open_log(v: Variant, is_synced: bool) -> Turn:
    """Appends of 100 bytes to a log that a second host has open, as a shipper does."""
    with open(v.top + "/shipped", "ab", 0) as f, open(v.tops[1] + "/shipped", "rb", 0) as shipper:
        def append() -> None:
            f.write(PAGE[:100])
            if is_synced:
                os.fdatasync(f.fileno())
        shipper.read(1)
        return repeat(append)


def shipped(v: Variant) -> Turn:
    return append_to_open_log(v, False)


def shipped_sync(v: Variant) -> Turn:
    return append_to_open_log(v, True)


def inserts(v: Variant) -> Turn:
    db = sqlite3.connect(v.top + "/database/db", isolation_level=None)
    db.execute("create table if not exists t (a text)")
    turn = repeat(lambda: db.execute("insert into t values (?)", ("x" * 100,)))
    db.close()
    return turn


def repeat_in_wal(step: wal.Step, v: Variant) -> Turn:
    with wal.database(Path(v.top, "database/wal")) as db:
        return repeat(lambda: step(db))


def locks(v: Variant) -> Turn:
    """A host requests the lock as soon as the other one has it, and the other one then releases it."""
    may_request = multiprocessing.Semaphore(1), multiprocessing.Semaphore(0)
    barrier = multiprocessing.Barrier(2)

    def alternate(side: int) -> float:
        with open(v.tops[side] + "/lock", "r+b", 0) as f:
            barrier.wait()
            began = now()
            for _ in range(HAND_OVERS // 2):
                may_request[side].acquire()
                fcntl.flock(f, fcntl.LOCK_EX)
                may_request[1 - side].release()
                fcntl.flock(f, fcntl.LOCK_UN)
            return now() - began
    tasks = [Task(functools.partial(alternate, side)) for side in (0, 1)]
    return Turn(HAND_OVERS, max(task.result() for task in tasks))


def untars(v: Variant) -> Turn:
    target = "%s/created/tar%d" % (v.top, next(v.numbers))
    os.mkdir(target)
    return once(lambda: run("tar", "-C", target, "-xf", v.place + "/files.tar"), ARCHIVED)


def cold(v: Variant) -> Turn:
    """Open and read 4 KiB on a second host, after a remount has evicted the files from its kernel's caches."""
    libc("mount", b"", os.path.dirname(v.tops[1]).encode(), b"", MS_REMOUNT, b"")
    return once(lambda: [read("%s/read/%d" % (v.tops[1], k)) for k in range(FILES)], FILES)


def new_large_file(v: Variant) -> str:
    path = v.top + "/created/large"
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)
    return path


def write_large(v: Variant, offset: int) -> Turn:
    """Write and sync a large file from a buffer that starts @offset bytes after a page boundary. The unit is 1 MiB."""
    block = memoryview(mmap.mmap(-1, offset + MIB))[offset:]
    block[:] = PAGE * (MIB // len(PAGE))
    with open(new_large_file(v), "xb", 0) as f:
        def write() -> None:
            for _ in range(LARGE_MIB):
                f.write(block)
            os.fsync(f)
        return once(write, LARGE_MIB)


def large(v: Variant) -> Turn:
    return write_large(v, 16)


def aligned(v: Variant) -> Turn:
    return write_large(v, 0)


def copies(v: Variant) -> Turn:
    path = new_large_file(v)
    return once(lambda: (run("cp", v.place + "/large", path), run("sync", "-d", path)), LARGE_MIB)


WORKS: dict[str, Callable[[Variant], Turn]] = {
    **{work.__name__: work for work in (stats, misses, reads, cold, writes, appends, inserts, renames, temporaries,
                                        creates, shared, parallel, locks, untars, large, aligned, copies,
                                        mapped, mapped_ro, reads_4k, reads_128k, shipped, shipped_sync, imports)},
    **{name: functools.partial(repeat_in_wal, step) for name, (_, step, _) in wal.ROWS.items()},
}
