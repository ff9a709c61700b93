"""PostgreSQL continues through short outages of its host. Its processes use timers, and signal each other."""
import os, re, subprocess, time

import outages
from harness import check, note, test, wait_until
from postgresql import PARTS_OF_A_TRANSFER, Server

HOST = 1
CUTS, CUT_S = 20, 3
# Frequent checkpoints and new log segments make more kinds of calls meet a cut.
SETTINGS = """
shared_buffers = 2MB
min_wal_size = 2MB
max_wal_size = 4MB
autovacuum_naptime = 1s
"""


def problems(server):
    with open(server.log, errors="replace") as f:
        return re.findall(r"^.*(?:WARNING|ERROR|FATAL|PANIC|could not).*", f.read(), re.M)


def await_commits(server, load):
    def count():
        check(not problems(server), "PostgreSQL reports: %s" % problems(server)[:5])
        check(load.poll() is None, "pgbench has ended")
        return int(server.ask("select count(*) from pgbench_history"))
    goal = count() + 50
    wait_until(lambda: count() >= goal, 60, "transactions commit")
    return goal


@test(limit=600)
def postgresql_reports_no_error_in_20_cuts_of_3_s(c):
    server = Server(c, HOST)
    server.make("--data-checksums", "--wal-segsize=1")
    with open(os.path.join(server.data, "postgresql.conf"), "a") as f:
        f.write(SETTINGS)
    server.start()
    try:
        server.tool("pgbench", "--initialize", "--quiet", "postgres")
        with subprocess.Popen(server.command("pgbench", "--no-vacuum", "--client=8", "--time=3600", "postgres"),
                              stdout=subprocess.DEVNULL, **server.options()) as load:
            try:
                for _ in range(CUTS):
                    await_commits(server, load)
                    with outages.cut(c, HOST):
                        time.sleep(CUT_S)
                commits = await_commits(server, load)
                sums = server.ask("select " + ", ".join("(select sum(%s) from %s)" % (column, table)
                                                        for table, column in PARTS_OF_A_TRANSFER))
                check(len(set(sums.split("|"))) == 1, "a transfer is partly applied: %s" % sums)
                server.tool("pg_amcheck", "--install-missing", "--heapallindexed", "postgres")
                check(not problems(server), "PostgreSQL reports: %s" % problems(server)[:5])
            finally:
                load.kill()
    finally:
        print(*problems(server)[:20], sep="\n") # shown only after a failure
        server.tool("pg_ctl", "stop", "--wait", "--mode=immediate", expect=None)
    note("%d commits" % commits)
