"""The main file of an SQLite database uses the page cache."""
import os, shutil

from harness import check, test, wait_until
from sqlite_users import connect, requests

ROWS = 40000 # about 3,000 pages


def create(c, pragma):
    with connect(os.path.join(c.dir, "db")) as db:
        db.executescript("""PRAGMA %s; CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n
            LIMIT %d) SELECT 1 AS number, randomblob(300) FROM n""" % (pragma, ROWS))
    os.mkdir(c.mnt(2, "d"))
    return shutil.copy(os.path.join(c.dir, "db"), c.mnt(2, "d"))


def check_scans(c, db, total):
    def is_cached():
        os.stat(c.mnt(2, "d/db"))
        before = requests(c, 2, "read", "getattr")
        check(db.execute("SELECT sum(number) FROM t").fetchall() == [(total,)], "a scan has a wrong result")
        return requests(c, 2, "read", "getattr") - before <= 100
    wait_until(is_cached, 20, "a scan takes at most 100 requests")


@test()
def cached_scans_see_the_commits_of_other_hosts(c):
    with connect(create(c, "auto_vacuum = FULL")) as here, connect(c.mnt(3, "d/db")) as there:
        check_scans(c, here, ROWS)
        for number, writer in enumerate((there, here, there), 1):
            writer.execute("UPDATE t SET number = 2 WHERE rowid = ?", (number * 100,))
            check_scans(c, here, ROWS + number)
        there.execute("DELETE FROM t WHERE rowid > ?", (ROWS - 100,)) # shrinks the file
        check_scans(c, here, ROWS + 3 - 100)


@test()
def scans_are_cached_again_after_a_checkpoint(c):
    with connect(create(c, "journal_mode = WAL")) as db:
        check_scans(c, db, ROWS)
        db.executescript("UPDATE t SET number = 2 WHERE rowid = 100; PRAGMA wal_checkpoint")
        check(db.execute("SELECT count(*) FROM t").fetchall() == [(ROWS,)], "a scan has a wrong result")
        check_scans(c, db, ROWS + 1)
