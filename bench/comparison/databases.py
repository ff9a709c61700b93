"""The workloads of databases: pgbench, SQLite, and warm reads through an O_RDWR descriptor."""
import contextlib, glob, os, random, re, shutil, sqlite3
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from . import wal
from .processes import MIB, require, run
from .workloads import PAGE, Trial, Workload, page

ACCOUNTS = 100_000 # at pgbench's smallest scale
TEMPLATE = Path("/run/postgresql-template")


def run_postgresql(data: Path, sockets: Path | str, name: str, *arguments: str) -> str:
    programs = sorted(glob.glob("/usr/lib/postgresql/*/bin/" + name))
    require(programs, f"{name} is missing; run scripts/install-deps")
    return run("setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups", "env", "-i", "--chdir=/",
               f"PGHOST={sockets}", f"PGDATA={data}", programs[-1], *arguments)


def data_directory(t: Trial) -> Path:
    return Path("/run/postgresql", t.system.directory.name, t.directory)


@contextlib.contextmanager
def server(t: Trial) -> Iterator[Callable[..., str]]:
    """Start PostgreSQL, and yield a function that runs its programs."""
    data = data_directory(t)
    tool = partial(run_postgresql, data, data)
    tool("pg_ctl", "start", "--wait", f"--log={data}/log", "--options", f"-c listen_addresses='' -k {data}")
    try:
        yield tool
    finally:
        tool("pg_ctl", "stop", "--wait")


def initialize(t: Trial) -> int:
    """The write-ahead log and the tables are on the measured system. The 1,000 files of the catalogs stay in memory,
    because copying them would take longer than the workloads."""
    if not TEMPLATE.exists():
        run("install", "-d", "-o", "postgres", str(TEMPLATE))
        run_postgresql(TEMPLATE, TEMPLATE, "initdb", "--auth=trust", "--no-sync")
    data = data_directory(t)
    data.parent.mkdir(parents=True, exist_ok=True)
    run("cp", "-a", str(TEMPLATE), str(data))
    run("cp", "-r", "--sparse=never", f"{data}/pg_wal", str(t.here))
    shutil.rmtree(data / "pg_wal")
    (data / "pg_wal").symlink_to(t.here / "pg_wal")
    (t.here / "tables").mkdir(0o700)
    run("chown", "-R", "postgres", str(t.here))
    with server(t) as tool:
        tool("psql", "-Xc", f"CREATE TABLESPACE t LOCATION '{t.here}/tables'", "-c", "CREATE EXTENSION pg_prewarm")
        with t.timed():
            tool("pgbench", "--initialize", "--quiet", "--tablespace=t", "--index-tablespace=t")
            tool("psql", "-Xc", "CHECKPOINT")
        require(int(tool("psql", "-XAtc", "SELECT count(*) FROM pgbench_accounts")) == ACCOUNTS, "rows are missing")
    return ACCOUNTS


def transact(clients: int, t: Trial) -> int:
    with server(t) as tool:
        def recorded() -> int:
            return int(tool("psql", "-XAtc", "SELECT count(*) FROM pgbench_history"))

        tool("psql", "-Xc", "SELECT pg_prewarm('pgbench_accounts'), pg_prewarm('pgbench_accounts_pkey')")
        before = recorded()
        with t.timed():
            output = tool("pgbench", "--no-vacuum", "--skip-some-updates", f"--client={clients}",
                          f"--time={t.inputs.scaled(3)}")
        count = int(re.findall(r"actually processed: (\d+)", output)[0])
        t.seconds = count / float(re.findall(r"tps = (\S+)", output)[0])
        require(recorded() - before == count, "the history has a wrong number of transactions")
    return count


def read_writable(t: Trial) -> int:
    pages = [(number * PAGE, page(number)) for number in range(t.inputs.scaled(2048))]
    with open(t.here / "file", "xb", MIB) as f:
        f.writelines(data for _, data in pages)
        f.flush()
        os.fsync(f)
    random.Random(0).shuffle(pages)
    fd = os.open(t.here / "file", os.O_RDWR)

    def read_all() -> int:
        require(all(os.pread(fd, PAGE, offset) == data for offset, data in pages), "a page has wrong contents")
        return len(pages)
    count = t.time_warm(read_all)
    os.close(fd)
    (t.here / "file").unlink()
    return count


def scan(mmap_size: int, t: Trial) -> int:
    """The table has 30 MiB, and SQLite's own cache 2 MB."""
    source, rows = t.inputs.directory / "table", t.inputs.scaled(100_000)
    if not source.exists():
        with contextlib.closing(sqlite3.connect(source)) as db, db:
            db.execute("CREATE TABLE t (number, data)")
            db.executemany("INSERT INTO t VALUES (?, randomblob(300))", ((i,) for i in range(rows)))
    run("dd", f"if={source}", f"of={t.here}/db", "bs=1M", "conv=fsync")
    with contextlib.closing(sqlite3.connect(t.here / "db")) as db:
        require(db.execute(f"PRAGMA mmap_size = {mmap_size}").fetchall() == [(mmap_size,)], "SQLite ignores mmap_size")

        def add_up() -> int:
            require(db.execute("SELECT sum(number) FROM t").fetchall() == [(rows * (rows - 1) // 2,)], "a wrong sum")
            return 1
        count = t.time_warm(add_up)
    (t.here / "db").unlink()
    return count


def repeat_in_wal(step: wal.Step, count: int, t: Trial) -> int:
    with wal.database(t.here / "db") as db:
        step(db)
        with t.timed():
            for _ in range(t.inputs.scaled(count)):
                step(db)
    return t.inputs.scaled(count)


def checkpoint(t: Trial) -> int:
    """Only the checkpoints are timed, each with its syncs. The first one also copies the setup of the database."""
    pages, seconds, calls = 0, 0.0, 0
    with wal.database(t.here / "db") as db:
        db.execute("PRAGMA wal_checkpoint")
        for _ in range(t.inputs.scaled(3)):
            wal.update_pages(db)
            with t.timed():
                [(is_busy, frames, copied)] = db.execute("PRAGMA wal_checkpoint").fetchall()
            require(not is_busy and copied == frames == wal.PAGES, f"a checkpoint copied {copied} of {frames} pages")
            pages, seconds, calls = pages + copied, seconds + t.seconds, calls + t.calls
    t.seconds, t.calls = seconds, calls
    return pages


DATABASES = {
    "pgbench-init": Workload("`pgbench -i` and a checkpoint, rows/s", initialize, stage=6, needs_packages=True),
    "pgbench": Workload("`pgbench -N`, 1 client, per s", partial(transact, 1), "pgbench-init", stage=6,
                        needs_packages=True),
    "pgbench-16": Workload("`pgbench -N`, 16 clients, per s", partial(transact, 16), "pgbench-init", stage=8,
                           needs_packages=True),
    "read-rdwr": Workload("Read 4 KiB through `O_RDWR`, warm, per s", read_writable, changes=False, stage=7),
    "scan": Workload("SQLite scans of 30 MiB, warm, per s", partial(scan, 0), changes=False, stage=7),
    "scan-mmap": Workload("SQLite scans with `PRAGMA mmap_size`, per s", partial(scan, 1024 * MIB), changes=False,
                          stage=7),
    **{name: Workload(label, partial(repeat_in_wal, step, count), changes=False, stage=7)
       for name, (label, step, count) in wal.ROWS.items()},
    "wal-checkpoint": Workload("SQLite WAL: checkpoint, pages/s", checkpoint, stage=7),
}
