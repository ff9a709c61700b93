"""PostgreSQL runs on the mount while the daemon of that mount is killed repeatedly."""
import os, signal, threading

import harness
from harness import check, note, test, wait_until
from postgresql import PARTS_OF_A_TRANSFER, Server

TIMED = True # these tests run alone
KILLED_EVERY_S = 3


def kill_daemons(c, k, done):
    """Kill each successive daemon of node @k until @done is set. Returns the number of kills."""
    count = 0
    while not done.wait(KILLED_EVERY_S):
        pid = c.pid(k)
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: c.pid(k) not in (None, pid), 10, "the next daemon")
        count += 1
    return count


@test(limit=600)
def postgresql_survives_daemon_crashes_and_restarts_on_another_host(c):
    seconds = 180 if harness.LONG else 10
    server, other = Server(c, 1), Server(c, 2)
    done, counts = threading.Event(), []
    killer = threading.Thread(target=lambda: counts.append(kill_daemons(c, 1, done)))
    server.make()
    killer.start()
    try:
        server.start()
        server.tool("pgbench", "--initialize", "--quiet", "postgres")
        printed = server.tool("pgbench", "--client=4", "--time=%d" % seconds, "postgres", timeout=seconds + 60)
    finally:
        done.set()
        killer.join()
    check("number of failed transactions: 0 " in printed, printed)
    check(counts and counts[0] >= seconds // KILLED_EVERY_S - 1, "too few kills of the daemon: %s" % counts)
    with open(server.log) as f:
        bad = [line for line in f if any(word in line for word in ("ERROR", "FATAL", "PANIC", "WARNING"))]
    check(not bad, "".join(bad[:5]))
    server.stop()

    other.start()
    sums = {other.ask("select sum(%s) from %s" % (column, table)) for table, column in PARTS_OF_A_TRANSFER}
    transfers = other.ask("select count(*) from pgbench_history")
    other.stop()
    check(len(sums) == 1, "a transfer is partly applied: %s" % sums)
    check("number of transactions actually processed: %s\n" % transfers in printed, "%s, not %s" % (transfers, printed))
    note("%s transfers, %d crashes" % (transfers, counts[0]))
