"""The workloads of bench/light. Each cluster has its own instance, which works in a copy of the prepared directory."""
import abc, argparse, contextlib, hashlib, itertools, os, random, re, shutil, sqlite3, tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from .databases import run_postgresql
from .processes import MIB, now, require, run
from .turns import Turn, once

ROWS, ROW_BYTES = 219_000, 240 # 65 MiB
KEY_GAP = 1 << 40 # between the keys of the prepared rows
LARGE_MIB, SMALL_FILES, SMALL_BYTES = 64, 2000, 8192


def content(key: int, size: int) -> bytes:
    return hashlib.shake_128(b"%d" % key).digest(size)


def bytes_in(directory: Path) -> int:
    return sum(path.stat().st_size for path in directory.rglob("*") if path.is_file())


def read_and_compare(path: Path, blocks: list[bytes]) -> None:
    with open(path, "rb", 0) as f:
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        require(all(f.read(len(block)) == block for block in blocks), f"{path} has the wrong content")


class Work(abc.ABC):
    unit = "tx"
    overflows_cache = True # whether it continues to fetch data after the warm-up

    def __init__(self, top: Path, options: argparse.Namespace) -> None:
        self.top, self.options = top, options

    @abc.abstractmethod
    def prepare(self) -> int:
        """Create the files. Return the size of which the cache is a share."""

    @abc.abstractmethod
    def running(self) -> contextlib.AbstractContextManager[None]:
        """Surrounds all turns, and checks their results."""

    @abc.abstractmethod
    def turn(self) -> Turn:
        """Work for about --seconds."""

    def fill_cache(self) -> None:
        self.turn()

    def repeat(self, step: Callable[[], object], amount: int = 1) -> Turn:
        began, count = now(), 0
        while now() < began + self.options.seconds:
            step()
            count += amount
        return Turn(count, now() - began)


class SqliteSelect(Work):
    rows = ROWS

    def prepare(self) -> int:
        with contextlib.closing(sqlite3.connect(self.top / "db")) as db, db:
            db.execute("create table t (k integer primary key, v blob)")
            keys = random.sample(range(0, ROWS * KEY_GAP, KEY_GAP), ROWS) # in order, they would leave every page full
            db.executemany("insert into t values (?, ?)", ((key, content(key, ROW_BYTES)) for key in keys))
        return bytes_in(self.top)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        self.db = sqlite3.connect(self.top / "db", isolation_level=None)
        yield
        self.db.close()
        with tempfile.TemporaryDirectory(dir=".") as local: # a sequential copy is faster than a check in place
            with contextlib.closing(sqlite3.connect(shutil.copy(self.top / "db", local))) as db:
                require(db.execute("pragma integrity_check").fetchall() == [("ok",)], f"{self.top}/db is corrupt")
                correct = [value == content(key, ROW_BYTES) for key, value in db.execute("select * from t")]
        require(correct == [True] * self.rows, f"{self.top}/db has wrong or missing rows")

    def select(self) -> None:
        key = random.randrange(ROWS) * KEY_GAP
        found = self.db.execute("select v from t where k = ?", (key,)).fetchall()
        require(found == [(content(key, ROW_BYTES),)], f"row {key} of {self.top}/db is wrong")

    def turn(self) -> Turn:
        return self.repeat(self.select)


class SqliteInsert(SqliteSelect):
    def insert(self) -> None:
        key = random.randrange(ROWS * KEY_GAP)
        self.db.execute("insert into t values (?, ?)", (key, content(key, ROW_BYTES)))
        self.rows += 1

    def turn(self) -> Turn:
        return self.repeat(self.insert)

    def fill_cache(self) -> None:
        self.repeat(self.select) # the same distribution of pages, in less time


class Pgbench(Work):
    script, transfers = "tpcb-like", 0

    def tool(self, name: str, *arguments: str) -> str:
        return run_postgresql(self.top, self.sockets, name, *arguments)

    @contextlib.contextmanager
    def server(self) -> Iterator[None]:
        self.sockets: str = tempfile.mkdtemp(dir="/run")
        run("chown", "postgres:postgres", self.sockets, str(self.top))
        if not os.listdir(self.top):
            self.tool("initdb", "--auth=trust", "--no-sync")
        log = Path(self.sockets, "log")
        try:
            self.tool("pg_ctl", "start", "--wait", f"--log={log}", "--options",
                      f"-c listen_addresses='' -k {self.sockets} -c shared_buffers={self.options.shared_buffers}MB")
            yield
            self.tool("pg_ctl", "stop", "--wait")
        finally:
            errors = re.findall(r"(?:ERROR|PANIC|WARNING|FATAL):(?!.*administrator command).*", log.read_text())
            require(not errors, f"PostgreSQL in {self.top}: {errors[:3]}")

    def prepare(self) -> int:
        with self.server():
            self.tool("pgbench", "--initialize", "--quiet", "--scale=10")
            return int(self.tool("psql", "-XAtc", "select pg_database_size(current_database())"))

    def ask(self, expression: str, table: str) -> int:
        return int(self.tool("psql", "-XAtc", f"select coalesce({expression}, 0) from pgbench_{table}"))

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with self.server():
            yield
            sums = {self.ask(f"sum({table[0]}balance)", table) for table in ("accounts", "tellers", "branches")}
            require(sums == {self.ask("sum(delta)", "history")}, f"a transfer in {self.top} is partly applied")
            require(self.ask("count(*)", "history") == self.transfers, f"{self.top} has the wrong number of transfers")

    def turn(self) -> Turn:
        printed = self.tool("pgbench", "--no-vacuum", f"--builtin={self.script}", f"--client={self.options.clients}",
                            f"--time={self.options.seconds}")
        count = int(re.findall(r"actually processed: (\d+)", printed)[0])
        if self.script == Pgbench.script:
            self.transfers += count
        return Turn(count, count / float(re.findall(r"tps = ([\d.]+)", printed)[0]))


class PgbenchSelect(Pgbench):
    script = "select-only"


class ReadCold(Work):
    unit = "MiB"

    def contents(self) -> list[list[bytes]]:
        """The blocks of each file. A block counts as one operation."""
        return [[content(k, MIB) for k in range(LARGE_MIB)]]

    def prepare(self) -> int:
        return sum((self.top / str(k)).write_bytes(b"".join(blocks)) for k, blocks in enumerate(self.contents()))

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        files = [(self.top / str(k), blocks) for k, blocks in enumerate(self.contents())]
        self.files, self.blocks_per_file = itertools.cycle(files), len(files[0][1])
        yield
        read_and_compare(*next(self.files))

    def turn(self) -> Turn:
        return self.repeat(lambda: read_and_compare(*next(self.files)), self.blocks_per_file)


class ReadWarm(ReadCold):
    """The file takes half of the cache."""
    overflows_cache = False

    def prepare(self) -> int:
        return int(2 * super().prepare() / self.options.cache_share)


class WriteLarge(ReadCold):
    """Each turn writes and syncs one new file."""
    overflows_cache = False

    def turn(self) -> Turn:
        path, blocks = next(self.files)
        random.shuffle(blocks) # the final check must not accept an earlier version
        path.unlink()
        with open(path, "xb", 0) as f:
            def write() -> None:
                require(sum(map(f.write, blocks)) == LARGE_MIB * MIB, f"a write to {path} was short")
                os.fsync(f)
            return once(write, LARGE_MIB)


class SmallFilesCold(ReadCold):
    unit = "file"

    def contents(self) -> list[list[bytes]]:
        return [[content(k, SMALL_BYTES)] for k in range(SMALL_FILES)]


WORKS: dict[str, Callable[[Path, argparse.Namespace], Work]] = {
    "sqlite-insert": SqliteInsert, "sqlite-select": SqliteSelect, "pgbench": Pgbench, "pgbench-select": PgbenchSelect,
    "read-cold": ReadCold, "read-warm": ReadWarm, "write-large": WriteLarge, "small-files-cold": SmallFilesCold}
