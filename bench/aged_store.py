"""The workload `--aged` of bench/scale: a large file in a store whose free pages are scattered."""
import contextlib, os, random, time
from collections.abc import Iterator

from filled_cluster import KIB, MIB, PAXFS, Host, now, read_text, run, wait_until

WRITES_PER_MIB = 187.5  # 12,000 for 64 MiB
FILES = ("first", "second")
STATES = {"emptied": FILES, "half full": FILES[:1]} # the files that are deleted
ROWS = (("requests", "Write requests per MiB"), ("pause", "Longest call, ms"),
        ("store_before", "Store before the file, MiB"), ("store_after", "Store after the file, MiB"))


@contextlib.contextmanager
def running(image: str) -> Iterator[Host]:
    """A cluster of one host on the disk @image. All images of a directory use the same mount point."""
    disk = os.path.join(os.path.dirname(image), "disk")
    top = os.path.join(disk, "cluster")
    with contextlib.ExitStack() as undo:
        os.mkdir(disk)
        undo.callback(os.rmdir, disk)
        run("mount", "-o", "loop", image, disk)
        undo.callback(wait_until, lambda: unmounts(disk), "the disk to be unused", 30)
        undo.callback(run, PAXFS, "dev", "down", "--dir", top)
        run(PAXFS, "dev", "up", "1", "--dir", top)
        yield Host(top, "n1")


def unmounts(disk: str) -> bool:
    return os.spawnlp(os.P_WAIT, "umount", "umount", "-q", disk) == 0


def write_file(path: str, mib: int) -> float:
    """Returns the duration of the longest call."""
    longest = 0.0
    with open(path, "wb", 0) as f:
        for _ in range(mib):
            block = os.urandom(MIB)
            began = now()
            f.write(block)
            longest = max(longest, now() - began)
        began = now()
        os.fsync(f.fileno())
        return max(longest, now() - began)


def age(image: str, mib: int) -> None:
    unfinished = image + ".new"
    with open(unfinished, "wb") as f:
        f.truncate((30 * KIB + 4 * mib) * MIB)
    run("mkfs.ext4", "-q", "-N", "10000", "-J", "size=32", "-E", "lazy_itable_init=0,lazy_journal_init=0", unfinished)
    choose = random.Random(1)
    with running(unfinished) as host, contextlib.ExitStack() as stack:
        os.mkdir(host.path("aged"))
        paths = [host.path("aged/" + name) for name in FILES]
        for path in paths:
            write_file(path, mib // 2)
        files = [stack.enter_context(open(path, "r+b", 0)) for path in paths]
        for _ in range(int(mib * WRITES_PER_MIB)):
            os.pwrite(choose.choice(files).fileno(), choose.randbytes(4 * KIB),
                      choose.randrange(0, mib // 2 * MIB, 4 * KIB))
    os.rename(unfinished, image)


def requests_at_rest(host: Host) -> int:
    """The number of write requests that the disk has received, after the next checkpoint."""
    def is_at_rest() -> bool:
        time.sleep(2)
        status = host.status()
        return bool(status["slot_checkpointed"] >= status["slot_decided"])
    wait_until(is_at_rest, "a checkpoint")
    run("sync", "-f", host.state)
    device = os.stat(host.state).st_dev
    return int(read_text("/sys/dev/block/%d:%d/stat" % (os.major(device), os.minor(device))).split()[4])


def measure(directory: str, mib: int, state: str) -> dict[str, float]:
    """Works on a copy of the aged disk in @directory, which is created if it is missing."""
    aged, image = (os.path.join(directory, name) for name in ("aged-%d.img" % mib, "copy.img"))
    if not os.path.exists(aged):
        age(aged, mib)
    try:
        run("cp", "--sparse=always", aged, image)
        run("sync", image)
        with running(image) as host:
            left = host.status()["space"]["used"] - len(STATES[state]) * (mib // 2) * MIB
            for name in STATES[state]:
                os.unlink(host.path("aged/" + name))
            wait_until(lambda: host.status()["space"]["used"] <= left, "the space of the deleted files", pause_s=1)
            before = requests_at_rest(host)
            column = {"store_before": host.status()["space"]["store_bytes"] / MIB,
                      "pause": write_file(host.path("aged/large"), mib // 2) * 1000}
            column["requests"] = (requests_at_rest(host) - before) / (mib // 2)
            column["store_after"] = host.status()["space"]["store_bytes"] / MIB
            return column
    finally:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(image)
