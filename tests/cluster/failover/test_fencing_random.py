"""Active and standby services under random faults: an old owner changes nothing after the next owner's grant, every
acknowledged change is stored, and unrelated services get no error.

PAXFS_SEED repeats the random choices of a run, but not the scheduling of its processes. PAXFS_FAULTS sets the number
of faults, and PAXFS_FAULT_KINDS selects them by name, separated by commas. By default, each kind occurs once."""
import contextlib, os, random, time

import outages, seeds
from harness import Failed, check, note, test, wait_until
from services import Services
from standby_services import WAYS, Group

HOSTS = 1, 2, 3
LIMIT_S = 60 + 15 * int(os.environ.get("PAXFS_FAULTS", 9))


class Run:
    def __init__(self, c, services, seed):
        self.c, self.random, self.up = c, random.Random(seed), set(HOSTS)
        self.contested = [Group(c, services, way, way, HOSTS, seed) for way in WAYS]
        self.unrelated = [Group(c, services, "unrelated-%s-n%d" % (way, k), way, (k,), seed)
                          for k in HOSTS for way in ("several", "sqlite")]
        self.groups = self.contested + self.unrelated
        self.helper = services.new().process() # the test itself may be in the root cgroup, which every fence covers

    def wait(self, condition, what):
        def supervise_and_check():
            for group in self.groups:
                group.supervise(self.up)
                check(not group.has_two_owners(), "%s has two owners" % group.name)
            time.sleep(0.05)
            return condition()
        wait_until(supervise_and_check, outages.EXPIRY_S, what)

    def await_progress(self, groups, hosts, changes=3):
        self.wait(lambda: True, "the logs are read")
        goals = [(group, group.progress(hosts) + changes) for group in groups]
        for group, goal in goals:
            self.wait(lambda: group.progress(hosts) >= goal, "%s makes progress on one of %s" % (group.name, hosts))

    def start(self):
        """All services start on one host, so that the first fault affects each way of locking."""
        self.up = {self.random.choice(HOSTS)}
        self.await_progress(self.contested, self.up)
        self.up = set(HOSTS)
        self.await_progress(self.groups, HOSTS)

    def choose_victim(self):
        """The probability of a host is proportional to the number of its owners."""
        owners = [k for k in HOSTS for group in self.contested if group.has_owner_on(k)] or HOSTS
        return owners[int(self.random.random() * len(owners))]

    def await_failover(self, k):
        others = sorted(set(HOSTS) - {k})
        self.await_progress(self.contested, others)
        inode = os.stat(self.c.mnt(others[0], "several", "shared")).st_ino
        states = [lock["state"] for lock in outages.locks(self.c, others[0]) if lock["inode"] == inode]
        check("silent" not in states, "the old owner has lost only some of its locks")

    def await_recovery(self):
        self.await_progress(self.groups, HOSTS)
        for group in self.contested:
            self.wait(lambda: sum(map(group.has_owner_on, HOSTS)) == 1, "the old owner of %s fails" % group.name)

    def wait_briefly(self):
        time.sleep(self.random.uniform(0, 0.5))

    def kill_services(self, k, groups):
        for group in groups:
            group.kill(k)

    def violations(self):
        """End all services, and check their histories."""
        for is_owner in False, True:
            for group in self.groups:
                for k in HOSTS:
                    if group.has_owner_on(k) == is_owner:
                        group.kill(k)
        self.up = set()
        for group in self.groups:
            for service in group.services.values():
                service.end()
        return [text for group in self.groups for text in group.violations(self.helper, self.random.choice(HOSTS))]


# ---- faults of node k

def cut(run, k):
    with outages.cut(run.c, k):
        run.await_failover(k)


def pause(run, k):
    with outages.pause(run.c, k):
        run.await_failover(k)


def deafness_and_crash(run, k):
    """Changes take effect, but their results do not arrive."""
    with outages.deafness(run.c, k):
        run.await_failover(k)
        outages.crash_daemon(run.c, k)


def cut_and_kill(run, k):
    """A watchdog kills the services, and the daemon crashes while the host returns."""
    with outages.cut(run.c, k):
        run.wait_briefly()
        run.kill_services(k, run.contested)
        run.await_failover(k)
    run.wait_briefly()
    outages.crash_daemon(run.c, k)


def power_cut(run, k):
    outages.stop_daemon(run.c, k)
    run.up.remove(k)
    run.kill_services(k, run.groups)
    run.c.kill(k)
    run.await_failover(k)
    run.c.start(k)
    run.up.add(k)


def state_transfer(run, k):
    before = outages.transfers(run.c, k)
    with run.random.choice((outages.cut, outages.pause))(run.c, k):
        outages.outrun_logs(run.c, k, run.helper)
        run.await_failover(k)
    run.wait(lambda: outages.transfers(run.c, k) > before, "a state transfer to n%d" % k)


def fence(run, k, outage=lambda *_: contextlib.nullcontext()):
    """An operator fences a host, by default one that is working."""
    for group in run.groups:
        group.expect_errors(k)
    run.up.remove(k)
    by = run.random.choice(sorted(run.up))
    with outage(run.c, k):
        outages.paxfs(run.c, by, "fence", "n%d" % k)
        run.await_failover(k)
        outages.paxfs(run.c, by, "unfence", "n%d" % k)
    run.wait(lambda: "host_fenced" in outages.reasons(run.c, k), "the old mount of n%d stops" % k)
    run.kill_services(k, run.groups)
    for group in run.groups:
        run.wait(lambda: k not in group.services or group.services[k].is_empty(), "%s exits" % group.name)
    run.c.mount_with(k, "rw")
    run.up.add(k)


def pause_and_fence(run, k):
    fence(run, k, outages.pause)


def crash(run, k):
    outages.crash_daemon(run.c, k)


FAULTS = cut, pause, deafness_and_crash, cut_and_kill, power_cut, state_transfer, fence, pause_and_fence, crash


def plan(rng):
    names = os.environ.get("PAXFS_FAULT_KINDS", "").split(",")
    kinds = [fault for fault in FAULTS if fault.__name__ in names or names == [""]]
    check(kinds, "PAXFS_FAULT_KINDS must name some of: %s" % ", ".join(fault.__name__ for fault in FAULTS))
    count, faults = int(os.environ.get("PAXFS_FAULTS", len(kinds))), []
    while len(faults) < count:
        faults += rng.sample(kinds, len(kinds))
    return faults[:count]


def check_failovers(c, write_behind):
    outages.need_takeover()
    seed = seeds.current()
    outages.prepare(c, write_behind, transfers=True)
    with Services() as services:
        run, problems = Run(c, services, seed), []
        try:
            run.start()
            faults = plan(run.random)
            for fault in faults:
                k = run.choose_victim()
                print("%s of n%d" % (fault.__name__, k), flush=True)
                fault(run, k)
                run.await_recovery()
        except Failed as e: # the histories often show the cause
            problems.append(str(e))
            for k in set(HOSTS) - run.up:
                c.start(k, expect=None)
        problems = run.violations() + problems
        check(not problems, "\n".join(problems))
        failovers = sum(sum(bool(i.done) for i in group.instances) - 1 for group in run.contested)
        note("%d failovers, %d changes" % (failovers, sum(group.progress(HOSTS) for group in run.groups)))
    seeds.check_reached({"failovers": failovers}, ["failovers"], sum(fault is not crash for fault in faults) // 2)
    check(any(c.changes_made(k) for k in HOSTS) == write_behind, "write-behind was not used as configured")


@test(up=False, limit=LIMIT_S)
def services_fail_over_safely_with_write_behind(c):
    check_failovers(c, True)


@test(up=False, limit=LIMIT_S)
def services_fail_over_safely_without_write_behind(c):
    check_failovers(c, False)
