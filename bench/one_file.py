"""The cost of one small file from a large backup, for `bench/restore --backup`."""
import contextlib, os, shutil, statistics, subprocess, time
from collections.abc import Iterator
from typing import NamedTuple

from filled_cluster import (FILL, GIB, KIB, MIB, PAXFS, Failure, Host, drop_cached_pages, new_cluster, now,
                            number_after, run)

REPEATS = 3
NAME = "wanted"
BACKUP_OPTIONS: dict[str, list[str]] = {"Scheduled backup": ["--snapshot", "s"], "Single backup": []}
ROW = "| %4s | %-22s | %9s | %7s | %7s | %11s | %14s |"
COLUMNS = "GiB", "Source", "Size, GiB", "Cold, s", "Warm, s", "Memory, MiB", "Temporary, MiB"


class Cost(NamedTuple):
    seconds: float
    memory: int
    temporary: int


@contextlib.contextmanager
def temporary_filesystem(path: str) -> Iterator[str]:
    """Its usage includes the files without a name."""
    os.mkdir(path)
    run("mount", "-t", "tmpfs", "none", path)
    try:
        yield path
    finally:
        run("umount", "--lazy", path)


def cost_of(command: list[str], temp: str, piped: str | None) -> Cost:
    memory = temporary = 0
    began = now()
    with (subprocess.Popen(["cat", piped or os.devnull], stdout=subprocess.PIPE) as cat,
          subprocess.Popen(command, stdin=cat.stdout, stdout=subprocess.DEVNULL,
                           env=dict(os.environ, TMPDIR=temp)) as process):
        while process.poll() is None:
            with contextlib.suppress(Failure, OSError): # it has just ended
                memory = max(memory, KIB * number_after("VmHWM", "/proc/%d/status" % process.pid))
            temporary = max(temporary, shutil.disk_usage(temp).used)
            time.sleep(0.002)
    if process.returncode:
        raise Failure("%s: exit status %d" % (" ".join(command), process.returncode))
    return Cost(now() - began, memory, temporary)


def measure_archive(gib: float, title: str, archive: str, temp: str, contents: bytes) -> None:
    out = archive + ".out"
    for piped in None, archive:
        source = "-" if piped else archive
        command = (["tar", "-xf", source, "-C", out, NAME] if archive.endswith(".tar")
                   else [PAXFS, "backup", "extract", source, "/" + NAME, "--to", out])
        drop_cached_pages(archive)
        costs = []
        for _ in range(1 + REPEATS):
            os.mkdir(out)
            costs.append(cost_of(command, temp, piped))
            with open(os.path.join(out, NAME), "rb") as f:
                if f.read() != contents:
                    raise Failure("%s gave a wrong file" % title)
            shutil.rmtree(out)
        print(ROW % ("%g" % gib, title + (", pipe" if piped else ""), "%.2f" % (os.path.getsize(archive) / GIB),
                     "%.2f" % costs[0].seconds, "%.2f" % statistics.median(cost.seconds for cost in costs[1:]),
                     "%.0f" % (max(cost.memory for cost in costs) / MIB),
                     "%.1f" % (max(cost.temporary for cost in costs) / MIB)), flush=True)
    os.unlink(archive)


def fill(host: Host, gib: float, contents: bytes) -> None:
    run(PAXFS, "dev", "up", "1", "--dir", host.top)
    host.sync_write()
    run(PAXFS, "dev", "verify", "--dir", host.top)
    host.dev("stop")
    run(FILL, host.state, "aged", str(round(gib * 1024)))
    host.dev("start")
    with open(host.path(NAME), "wb") as f:
        f.write(contents)
    run(PAXFS, "snapshot", "create", "s", "--state", host.state)


def measure(parent: str, gib: float) -> None:
    contents = os.urandom(4 * KIB)
    with new_cluster(parent) as cluster:
        host = cluster.hosts[0]
        fill(host, gib, contents)
        pax, tar = (os.path.join(host.top, host.name, "archive" + suffix) for suffix in (".pax", ".tar"))
        with temporary_filesystem(os.path.join(host.top, host.name, "temp")) as temp:
            for title, options in BACKUP_OPTIONS.items():
                run(PAXFS, "backup", pax, *options, "--state", host.state)
                measure_archive(gib, title, pax, temp, contents)
            run("tar", "-cf", tar, "-C", host.path(""), "filled", NAME)
            measure_archive(gib, "tar", tar, temp, contents)


def print_table(parent: str, sizes: list[float]) -> None:
    print(ROW % COLUMNS)
    print(ROW % ("---:", "---", *5 * ["---:"]), flush=True)
    for gib in sizes:
        measure(parent, gib)
