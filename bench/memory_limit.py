"""A temporary control group that limits the memory of some programs, including their page cache."""
import contextlib, os, signal
from collections.abc import Iterator

from filled_cluster import Failure, number_after, read_text, run, wait_until

ROOT = "/sys/fs/cgroup"


class MemoryLimit:
    def __init__(self, path: str) -> None:
        self.path = path
        self.fetched: dict[int, int] = {} # the bytes that each process had read from the disk at its last sample

    def command(self, *words: str) -> list[str]:
        """A command line that runs @words, and all processes that they start, within the limit."""
        return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', self.path, *words]

    def run(self, *words: str) -> str:
        return run(*self.command(*words))

    def pids(self) -> list[int]:
        return [int(pid) for pid in read_text(self.path + "/cgroup.procs").split()]

    def sample(self) -> float:
        """Updates `fetched`. Returns the MiB of anonymous memory and page tables, which cannot be reclaimed."""
        kib = 0
        for pid in self.pids():
            with contextlib.suppress(OSError, Failure): # the process has ended
                if read_text("/proc/%d/comm" % pid) != "paxfs-holder\n": # it inherits the counts of ended daemons
                    self.fetched[pid] = number_after("read_bytes", "/proc/%d/io" % pid)
                kib += sum(number_after(label, "/proc/%d/status" % pid) for label in ("RssAnon", "VmPTE"))
        return kib / 1024

    def kills(self) -> int:
        """The number of processes that the kernel has killed for lack of memory."""
        events = self.path + "/memory.events"
        words = read_text(events if os.path.exists(events) else self.path + "/memory.oom_control").split()
        return int(words[words.index("oom_kill") + 1])

    def try_remove(self) -> bool:
        for pid in self.pids():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        with contextlib.suppress(OSError):
            os.rmdir(self.path)
        return not os.path.exists(self.path)


def parent_group() -> tuple[str, str]:
    """The closest group, from this process's own upwards, whose children can have a limit; and the limit's file."""
    own = dict(line.split(":", 2)[1:] for line in read_text("/proc/self/cgroup").splitlines())
    if "memory" in own:
        return ROOT + "/memory" + own["memory"], "memory.limit_in_bytes"
    path = os.path.normpath(ROOT + own.get("", "/"))
    while os.path.exists(path + "/cgroup.subtree_control"):
        if "memory" in read_text(path + "/cgroup.subtree_control").split():
            return path, "memory.max"
        path = os.path.dirname(path)
    raise Failure("cannot limit memory: %s has no memory controller; run outside a container" % ROOT)


@contextlib.contextmanager
def memory_limit(name: str, size: int) -> Iterator[MemoryLimit]:
    """Processes that are still in the group at the end are killed."""
    parent, limit_file = parent_group()
    limit = MemoryLimit(os.path.join(parent, "paxfs-bench-%d-%s" % (os.getpid(), name)))
    try:
        os.mkdir(limit.path)
    except OSError as error:
        raise Failure("cannot limit memory: %s; run as root, outside a container" % error) from error
    try:
        for file, value in ((limit_file, size), ("memory.swap.max", 0), ("memory.swappiness", 0)):
            if file == limit_file or os.path.exists(os.path.join(limit.path, file)):
                with open(os.path.join(limit.path, file), "w") as f:
                    f.write(str(value))
        yield limit
    finally:
        wait_until(limit.try_remove, "the removal of " + limit.path)
