"""Turso's multiprocess WAL shares the mapped FILE-tshm, so one host at a time may have the database open."""
import errno, fcntl, json, os, shutil, struct, subprocess

from files import errno_of, fresh
from harness import check, run, skip, test, wait_until

CLIENT = """
const {connect} = require("@tursodatabase/database");
(async () => {
    let db;
    for await (const sql of require("readline").createInterface({input: process.stdin})) {
        try {
            db ??= await connect(process.argv[1], {experimental: ["multiprocess_wal"]});
            console.log(JSON.stringify(await (await db.prepare(sql)).raw(true).all()));
        } catch (error) {
            console.log(JSON.stringify(error.message));
        }
    }
})();
"""


def share(f):
    """Takes the lock that each process of Turso holds. Returns 0 or an errno."""
    return errno_of(fcntl.fcntl, f, fcntl.F_OFD_SETLKW, struct.pack("hhqqi4x", fcntl.F_RDLCK, os.SEEK_SET, 0, 1, 0))


@test(shared=True)
def the_shared_memory_belongs_to_one_host_at_a_time(c):
    here, there = fresh(c, "tshm")
    with open(here + "/db-tshm", "w+b") as first, open(here + "/db-tshm", "r+b") as second, \
            open(there + "/db-tshm", "r+b") as remote:
        check(share(first) == 0 and share(second) == 0, "the first host is refused")
        check(share(remote) == errno.EAGAIN, "the second host is admitted")
        first.close()
        second.close()
        wait_until(lambda: share(remote) == 0, 20, "the second host is admitted after the first")


class Client:
    def __init__(self, directory):
        self.process = subprocess.Popen(["node", "-e", CLIENT, directory + "/db"], text=True, stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()

    def execute(self, sql):
        """Returns the rows, or the text of the error."""
        print(sql, file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())


@test(shared=True)
def the_real_program_is_refused_on_a_second_host_and_keeps_its_commits(c):
    if not shutil.which("node") or run("node", "-e", "require('@tursodatabase/database')", expect=None).code != 0:
        skip("needs @tursodatabase/database in NODE_PATH; see tests/README.md")
    here, there = fresh(c, "turso")
    with Client(there) as remote:
        with Client(here) as first, Client(here) as second:
            check(first.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)") == [], "the table was not created")
            for i in range(20):
                result = (first, second)[i % 2].execute("INSERT INTO t VALUES (%d)" % i)
                check(result == [], result)
            result = remote.execute("INSERT INTO t VALUES (99)")
            check("locked" in result, "the second host got: %s" % result)
        wait_until(lambda: remote.execute("SELECT count(*) FROM t") == [[20]], 30, "the second host finds all commits")
