"""Scheduled snapshots: retention, changes of the leader, and wrong clocks."""
import time

from clocks import HOUR, leads, set_clock, start_with_clock
from harness import check, test, wait_until
from snapshots import MORNING, TICKS_S, snapshot, snapshot_json, snapshot_names

YEAR = 365 * 24 * HOUR


@test()
def the_schedule_survives_leader_changes_and_wrong_clocks(c):
    offset = MORNING - time.time()

    def set_clocks(wall_s, elapsed_s):
        """@elapsed_s advances the monotonic clocks."""
        for k in c.members():
            set_clock(c, k, offset + wall_s, -elapsed_s)

    def await_names(*prefixes):
        def are_there():
            names = snapshot_names(c, 1)
            return len(names) == len(prefixes) and all(map(str.startswith, names, prefixes))
        wait_until(are_there, 20, "the snapshots are %s" % (prefixes,))

    def check_nothing_happens(why):
        """Afterwards the schedule of every host has seen the latest snapshot."""
        before = [snapshot_names(c, k) for k in c.members()]
        time.sleep(TICKS_S)
        after = [snapshot_names(c, k) for k in c.members()]
        check(after == before, "%s: %s became %s" % (why, before, after))

    for k in c.members():
        c.stop(k)
        start_with_clock(c, k, offset)
    snapshot(c, 1, "create", "daily-2031-03-06")
    snapshot(c, 2, "schedule", "daily=3")
    taken = wait_until(lambda: snapshot_names(c, 1)[1:], 20, "the daily snapshot")[0]
    check(taken.startswith("daily-2031-03-06."), "the name is %s" % taken)
    check(snapshot_json(c, 3, "schedule", "hourly=2") == {"hourly": 2, "daily": 3, "weekly": 0, "monthly": 0, "changed": True},
          "setting one rule changed another")
    await_names("daily-2031-03-06", taken, "hourly-2031-03-06-01")
    snapshot(c, 2, "schedule", "daily=0")
    snapshot(c, 1, "delete", "daily-2031-03-06", taken)

    set_clock(c, c.leader(), offset + 10 * YEAR)
    check_nothing_happens("the leader's clock is ahead")
    set_clocks(HOUR, 0)
    await_names("hourly-2031-03-06-01", "hourly-2031-03-06-02")
    snapshot(c, 3, "keep", "hourly-2031-03-06-01")

    set_clocks(10 * YEAR, 0)
    successor = c.follower()
    wait_until(lambda: leads(c, successor), 20, "a new leader")
    check_nothing_happens("all clocks jumped, and a new leader was elected")
    set_clocks(10 * YEAR + HOUR, HOUR)
    await_names("hourly-2031-03-06-01", "hourly-2031-03-06-02", "hourly-2041-")
    set_clocks(3 * HOUR, HOUR)
    check_nothing_happens("all clocks were set back")
    set_clocks(4 * HOUR, 2 * HOUR)
    await_names("hourly-2031-03-06-01", "hourly-2041-", "hourly-2031-")
    rules = [entry["rule"] for entry in snapshot_json(c, 2, "list")["snapshots"]]
    check(rules == ["manual", "hourly", "hourly"], "the rules are %s" % rules)


@test(nodes=1)
def an_idle_cluster_with_snapshots_writes_nothing(c):
    def is_idle():
        before = snapshot_json(c, 1, "list")["slot"]
        time.sleep(TICKS_S)
        return snapshot_json(c, 1, "list")["slot"] == before

    snapshot(c, 1, "schedule", "monthly=1")
    wait_until(lambda: snapshot_names(c, 1), 10, "the monthly snapshot")
    wait_until(is_idle, 10, "the log stands still")
