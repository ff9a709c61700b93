"""The disk under the state of one host hangs, while its daemon continues to exchange messages."""
import errno, os, time

import outages
from failovers import Changes, scene
from file_changes import CHANGED, ORIGINAL, open_locked, read, write
from harness import check, note, now, test, wait_until
from outages import frozen
from reports import await_fine, await_slowly

REPORT_S, EXPIRY_S = 20, 60 # STALL_REPORT_NS in node/host/roster.h, and STALL_NS in node/locks/expiry.c
MARGIN_S = 3 # on a busy machine, the store can stall before the freeze
SNAPSHOT_S = 15


def write_until_refused(fd):
    while True:
        os.pwrite(fd, ORIGINAL, 0)
        os.fsync(fd)
        time.sleep(0.1)


def start_instances(s):
    """The owner rewrites the locked file in a loop, and the standby waits. Returns the lock and the writer."""
    owner = s.owner()
    writer = owner.process.fork()
    writer.begin(write_until_refused, owner.fd)
    s.standby.begin(open_locked, s.there(owner.name))
    wait_until(lambda: any(record["state"] == "waiting" for record in outages.locks(s.c, s.third)), 10,
               "the standby waits")
    return owner, writer


def hang_disk(c, of_leader):
    with scene(c, transfers=True, of_leader=of_leader) as s:
        outages.paxfs(c, 1, "config", "set", "lock-timeout", 10) # so that a busy machine causes no early failover
        owner, writer = start_instances(s)
        during = Changes(s, owner.process, "the old instance, while its disk hung")
        after = Changes(s, owner.process, "the old instance, after its disk returned")
        await_fine(c)
        check((c.leader() == s.victim) == of_leader, "the leader has changed before the freeze")
        began = now()
        with frozen(c, s.victim):
            for k in s.other, s.third:
                text = await_slowly(lambda: outages.reasons(c, k).get("store_stalled"), REPORT_S + 5,
                                    "n%d reports store_stalled" % k)
                reported = now() - began
                check(text.startswith("n%d " % s.victim), "n%d does not name n%d: %s" % (k, s.victim, text))
                check(reported > REPORT_S - MARGIN_S, "n%d reports the stall after only %.0f s" % (k, reported))
            await_slowly(s.standby.has_returned, EXPIRY_S, "the standby gets the lock")
            granted = now() - began
            fd = s.standby.result()
            check(granted > EXPIRY_S - MARGIN_S, "the standby got the lock after only %.0f s" % granted)
            s.standby.call(write, s.there(owner.name), CHANGED)
            s.standby.call(os.fsync, fd)
            during.begin()
        check(writer.errno() == errno.EIO, "the pending write of the old instance did not fail with EIO")
        during.finish().check_refused()
        s.await_return()
        after.make().check_refused()
        owner.service.end()
        for k in c.running():
            check(read(c.mnt(k, owner.name)) == CHANGED, "n%d does not read the data of the new instance" % k)
        await_fine(c)
        note("reported after %.0f s, failover after %.0f s" % (reported, granted))


@test(up=False, limit=200)
def a_follower_with_a_hung_disk_is_reported_and_loses_its_lock(c):
    hang_disk(c, of_leader=False)


@test(up=False, limit=200)
def a_leader_with_a_hung_disk_is_reported_and_loses_its_lock(c):
    hang_disk(c, of_leader=True)


@test(up=False)
def a_freeze_of_15_s_costs_no_lock_and_is_not_reported(c):
    """scene() sets lock-timeout to 3 s."""
    with scene(c, transfers=True) as s:
        owner, writer = start_instances(s)
        await_fine(c)
        began = now()
        with frozen(c, s.victim):
            while now() - began < SNAPSHOT_S: # the duration is the fault
                for k in s.other, s.third:
                    reasons = c.status(k)["reasons"]
                    is_overdue = now() - began > REPORT_S - MARGIN_S # a busy machine has prolonged the freeze
                    check(not reasons or is_overdue, "n%d reports %s" % (k, reasons))
                time.sleep(0.5)
            check(c.status(s.victim)["slot_applied"] < c.status(s.other)["slot_applied"], "the store has not stalled")
        s.check_works(owner.process, "the owner")
        check(not s.standby.has_returned(), "the standby got the lock")
        check(not writer.has_returned(), "a write of the owner has failed")
        check(outages.expiries(c, s.victim) == 0, "the session of n%d has expired" % s.victim)
        await_fine(c)
