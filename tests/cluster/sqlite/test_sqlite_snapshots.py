"""A database in WAL mode is read from a snapshot as docs/SNAPSHOTS.md describes."""
import contextlib, os, shutil, sqlite3

from harness import check, test
from outages import paxfs
from sqlite_users import connect


def rows(uri):
    with contextlib.closing(sqlite3.connect(uri, uri=True)) as db:
        return db.execute("SELECT count(*) FROM t").fetchone()[0]


@test(nodes=1)
def a_closed_database_is_read_as_immutable_and_an_open_one_from_a_copy(c):
    with connect(c.mnt(1, "db")) as db:
        db.executescript("PRAGMA journal_mode = WAL; CREATE TABLE t(a); PRAGMA wal_checkpoint; INSERT INTO t VALUES (1)")
        paxfs(c, 1, "snapshot", "create", "open")
    paxfs(c, 1, "snapshot", "create", "closed")
    snapshots = c.mnt(1, ".paxfs", "snapshots")
    check(not os.path.exists(snapshots + "/closed/db-wal"), "the closed database has a log")
    check(rows("file:%s/closed/db?immutable=1" % snapshots) == 1, "the closed database lacks its commit")
    for name in "db", "db-wal":
        shutil.copy(os.path.join(snapshots, "open", name), c.dir)
    check(rows("file:%s/db" % c.dir) == 1, "the copy lacks the commit")
    check(rows("file:%s/open/db?immutable=1" % snapshots) == 0, "the manual's warning is outdated")
