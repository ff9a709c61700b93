"""Disposable clusters with many files, for bench/scale, bench/snapshots and bench/large.

PAXFS_BIN selects the programs under test, and PAXFS_FILL the program bench/fill.c."""
import contextlib, ctypes, glob, json, os, re, shutil, subprocess, tempfile, time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

BUILD = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "build")
PAXFS = os.path.join(os.environ.get("PAXFS_BIN", os.path.join(BUILD, "bin")), "paxfs")
FILL = os.environ.get("PAXFS_FILL", os.path.join(BUILD, "release", "bin", "fill"))
KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
BACKGROUND = ("scrub", "page-check") # threads whose reads no call has caused
CLONE_NEWNET, MADV_PAGEOUT, SYS_PROCESS_MADVISE = 0x40000000, 21, 440
LIBC = ctypes.CDLL(None, use_errno=True)
now = time.monotonic


class Failure(Exception):
    pass


def run(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        raise Failure("%s: %s" % (" ".join(command), (done.stderr or done.stdout).strip()))
    return done.stdout


def wait_until(condition: Callable[[], object], what: str, seconds: float = 300, pause_s: float = 0.05) -> None:
    deadline = now() + seconds
    while not condition():
        if now() > deadline:
            raise Failure("timed out waiting for " + what)
        time.sleep(pause_s)


def read_text(path: str) -> str:
    with open(path) as f:
        return f.read()


def number_after(label: str, path: str) -> int:
    found = re.search(r"^\s*%s:\s*(\d+)" % label, read_text(path), re.MULTILINE)
    if not found:
        raise Failure("%s has no line %s" % (path, label))
    return int(found[1])


def drop_cached_pages(path: str) -> None:
    with open(path, "rb") as f:
        os.fsync(f.fileno())
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Cost(NamedTuple):
    at: float
    cpu_s: float
    written: int


class Host:
    def __init__(self, top: str, name: str) -> None:
        self.top, self.name = top, name
        self.state = os.path.join(top, name, "state")

    def path(self, name: str) -> str:
        return os.path.join(self.top, self.name, "mnt", name)

    def dev(self, verb: str) -> None:
        run(PAXFS, "dev", verb, self.name, "--dir", self.top)

    def pid(self) -> int:
        return int(read_text(os.path.join(self.top, self.name, "paxfsd.pid")))

    def status(self) -> Any:
        """The exit status is ignored, because it is not 0 while a member is down."""
        return json.loads(subprocess.run([PAXFS, "status", "--json", "--state", self.state],
                                         capture_output=True).stdout)

    def sync_write(self) -> float:
        """The duration of a small synced write, which also waits until this host has caught up."""
        began = now()
        with open(os.open(self.path("synced-" + self.name), os.O_WRONLY | os.O_CREAT, 0o644), "wb", 0) as f:
            f.write(b"x")
            os.fsync(f.fileno())
        return now() - began

    def await_checkpoint(self) -> None:
        applied = self.status()["slot_applied"]
        wait_until(lambda: self.status()["slot_checkpointed"] >= applied, "a checkpoint on " + self.name)

    def cost(self) -> Cost:
        """The main thread writes only to sockets, so its bytes are left out."""
        process = "/proc/%d" % self.pid()
        user, system = read_text(process + "/stat").rpartition(")")[2].split()[11:13]
        main = "%s/task/%d" % (process, self.pid())
        return Cost(now(), (int(user) + int(system)) / os.sysconf("SC_CLK_TCK"),
                    number_after("wchar", process + "/io") - number_after("wchar", main + "/io"))

    def fetched(self) -> int:
        """The bytes that the daemon's current threads have read from the disk for calls."""
        total = 0
        for task in glob.glob("/proc/%d/task/*" % self.pid()):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError): # the thread has ended
                if not read_text(task + "/comm").startswith(BACKGROUND):
                    total += number_after("read_bytes", task + "/io")
        return total

    def memory_mib(self) -> float:
        return number_after("RssAnon", "/proc/%d/status" % self.pid()) / 1024

    def evict_store(self) -> None:
        """Remove the store from memory. The page cache keeps mapped pages, so the daemon's are unmapped first."""
        self.await_checkpoint()
        pidfd = os.pidfd_open(self.pid())
        for line in read_text("/proc/%d/maps" % self.pid()).splitlines():
            if not line.endswith("/data.mdb") or self.state not in line:
                continue
            path = line.split(maxsplit=5)[5]
            start, end = (int(address, 16) for address in line.split()[0].split("-"))
            for at in range(start, min(end, start + os.path.getsize(path)), GIB):
                vector = (ctypes.c_size_t * 2)(at, min(GIB, end - at))
                if LIBC.syscall(SYS_PROCESS_MADVISE, pidfd, vector, 1, MADV_PAGEOUT, 0) < 0:
                    raise Failure("process_madvise: " + os.strerror(ctypes.get_errno()))
            drop_cached_pages(path)
        os.close(pidfd)


def leader_of(hosts: list[Host]) -> Host:
    found: list[Host] = []

    def find() -> list[Host]:
        found[:] = [host for host in hosts if host.status()["role"] == "leader"]
        return found
    wait_until(find, "a leader")
    return found[0]


class Cluster:
    def __init__(self, top: str, base: int) -> None:
        self.top, self.base = top, base
        self.hosts = [Host(top, name) for name in ("n1", "n2", "n3")]

    def up(self) -> None:
        run(PAXFS, "dev", "up", "3", "--base", str(self.base), "--dir", self.top)
        for host in self.hosts:
            host.sync_write()

    def followers(self) -> tuple[Host, Host]:
        def find() -> list[Host]:
            return [host for host in self.hosts if host.status()["role"] != "leader"]
        wait_until(lambda: len(find()) == 2, "a leader")
        first, second = find()[:2]
        return first, second

    def fill(self, task: str, files: int) -> None:
        """Stop the cluster, change the store of one host, and copy it to the other hosts."""
        run(PAXFS, "dev", "verify", "--dir", self.top)
        for host in self.hosts:
            host.await_checkpoint()
        run(PAXFS, "dev", "down", "--dir", self.top)
        source = self.hosts[0].state
        run(FILL, source, task, str(files))
        for host in self.hosts[1:]:
            for old in glob.glob(host.state + "/store.*"):
                shutil.rmtree(old)
            run("cp", "-a", source + "/checkpoint", *glob.glob(source + "/store.*"), host.state)
            run("sync", "-d", *glob.glob(host.state + "/store.*/*"))
        self.up()


def prepare() -> None:
    """Check that clusters can be filled, and move this process into a private network namespace."""
    if not os.path.exists(FILL):
        raise Failure("%s is missing; run: ninja -C build/release fill" % FILL)
    enter_private_network()


def enter_private_network() -> None:
    if LIBC.unshare(CLONE_NEWNET) < 0:
        raise Failure("cannot create a network namespace; run as root")
    run("ip", "link", "set", "lo", "up")


@contextlib.contextmanager
def new_cluster(parent: str, base: int = 7600) -> Iterator[Cluster]:
    """A cluster that is not started yet, and is deleted afterwards. @base is its first port."""
    scratch = os.path.realpath(tempfile.mkdtemp(prefix="paxfs-filled-", dir=parent))
    top = os.path.join(scratch, "cluster")
    try:
        yield Cluster(top, base)
    finally:
        if os.path.exists(top):
            subprocess.run([PAXFS, "dev", "down", "--delete", "--dir", top], stdout=subprocess.DEVNULL)
        if not os.path.exists(top): # otherwise a filesystem may still be mounted
            os.rmdir(scratch)
