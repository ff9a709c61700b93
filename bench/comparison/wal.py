"""The steps of an SQLite database in WAL mode, for bench/network and bench/beside."""
import contextlib, sqlite3
from collections.abc import Callable, Iterator
from pathlib import Path

from .processes import require

PAGES, INDEXED_ROWS = 600, 5000
Step = Callable[[sqlite3.Connection], None]


def template() -> bytes:
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        db.executescript("CREATE TABLE log (v); CREATE TABLE pages (version, body); CREATE TABLE keys (k UNIQUE)")
        with db:
            db.executemany("INSERT INTO pages VALUES (2, randomblob(3000))", [()] * PAGES)
            db.executemany("INSERT INTO keys VALUES (randomblob(50))", [()] * INDEXED_ROWS)
        return db.serialize()


@contextlib.contextmanager
def database(path: Path) -> Iterator[sqlite3.Connection]:
    """A new database, which is removed afterwards. Every commit is synced, and no checkpoint runs."""
    path.write_bytes(template())
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as db:
        require(db.execute("PRAGMA journal_mode = WAL").fetchall() == [("wal",)], "SQLite refuses WAL mode")
        db.executescript("PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0; PRAGMA cache_size = -16384")
        for _ in range(5):
            insert(db)
        yield db
        db.execute("PRAGMA shrink_memory")
        require(db.execute("PRAGMA quick_check").fetchall() == [("ok",)], "the database is corrupt")
        path.unlink() # before the close, which then makes no checkpoint
    for suffix in "-wal", "-shm":
        Path(f"{path}{suffix}").unlink(missing_ok=True)


def query(db: sqlite3.Connection) -> None:
    require(db.execute("SELECT v FROM log WHERE rowid = 1").fetchall() == [(7,)], "a wrong row")


def insert(db: sqlite3.Connection) -> None:
    db.execute("INSERT INTO log VALUES (7)")


def insert_indexed(db: sqlite3.Connection) -> None:
    db.execute("INSERT INTO keys VALUES " + ", ".join(["(randomblob(50))"] * 20))


def update_pages(db: sqlite3.Connection) -> None:
    db.execute("UPDATE pages SET version = version + 1")


# The label, the step, and its repetitions in bench/network.
ROWS: dict[str, tuple[str, Step, int]] = {
    "wal-query": ("SQLite WAL: query of one row, per s", query, 500),
    "wal-insert": ("SQLite WAL: synced `INSERT`, per s", insert, 80),
    "wal-rows": ("SQLite WAL: commit of 20 indexed rows, per s", insert_indexed, 10),
    "wal-pages": (f"SQLite WAL: commit of {PAGES} pages, per s", update_pages, 2),
}
