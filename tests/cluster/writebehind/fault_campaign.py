"""Rounds of random calls, each with a fault of one host."""
import collections, concurrent.futures, functools, os, random, time

import harness, seeds
from call_ledger import Work
from harness import Failed, check, note, now, run, wait_until
from minority_faults import FAULTS, MEMBERSHIP, Victim, cut_until_expiry, slow_link

FAULT_COUNT = int(os.environ.get("PAXFS_FAULTS", 1000 if harness.LONG else 0))
KINDS = [fault for fault in FAULTS
         if fault.__name__ in os.environ.get("PAXFS_FAULT_KINDS", fault.__name__).split(",")]
LIMIT_S = 200 + 5 * FAULT_COUNT
HIT_SHARE_MIN = 0.5    # of all faults, those that must hit a host that is using write-behind
ATTEMPTS_MAX = 8       # for each kind of fault to hit such a host once
CLAIM_WAIT_S = 2       # a host that does not use write-behind by then has been denied its read lease
SPRINT_S = 0.08        # the writers do not pause when a fault begins, so that calls are in flight
ROUNDS_PER_CLUSTER = 12
ADDED_NODES_MAX = 4    # the harness reserves addresses for this many


def uses_write_behind(c, k):
    """Whether node @k has made a change with write-behind within the last 100 ms or so."""
    before = c.changes_made(k)
    for _ in range(4):
        time.sleep(0.025)
        if c.changes_made(k) > before:
            return True
    return False


class Round:
    """Simultaneous faults on a minority, from a healthy cluster back to a healthy cluster."""
    def __init__(self, c, name, rng, faults, is_required):
        """@is_required: each victim is a claimer, and another host reads its files during the fault."""
        self.c, self.random, self.is_required = c, rng, is_required
        self.leader = c.leader()
        self.faults = dict(zip(self._choose_victims(faults), faults))
        self.is_held_for_visitors = is_required or rng.random() < 0.5
        healthy = [k for k in self._workers() if k not in self.faults]
        pairs = [(k, rng.choice(healthy)) for k in self.faults
                 if not c.is_arbiter(k) and (is_required or rng.random() < 0.85)]
        bystander = rng.choice(healthy) # for its changes, the victims are witnesses
        pairs.append((bystander, rng.choice([k for k in self._workers() if k != bystander])))
        print("%s at %s: leader n%d; %s; %s" % (
            name, time.strftime("%T", time.gmtime()), self.leader,
            ", ".join("%s n%d" % (fault.__name__, k) for k, fault in self.faults.items()),
            ", ".join("n%d visits n%d" % (visitor, claimer) for claimer, visitor in pairs)), flush=True)
        # The writers' lock guards none of their files, and all writers share the test's cgroup. By default, a writer
        # that loses the lock would fence all of them; test_fencing_random.py covers that.
        for k in set(self.faults) & set(c.data_hosts()):
            run(harness.PAXFS, "config", "set", "lock-fence", "descriptor", "--state", c.state(k))
        large_share = 0.3 if slow_link in faults else 0.02
        self.works = [Work(c, "%s-n%d" % (name, claimer), rng, claimer, visitor, large_share)
                      for claimer, visitor in pairs]

    def _workers(self):
        """The hosts that can be visitors and bystanders."""
        return self.c.data_hosts()

    def _choose_victims(self, faults):
        members = self.c.data_hosts() if self.is_required else self.c.members()
        while True:
            victims = self.random.choices(members, [2 if k == self.leader else 1 for k in members], k=len(faults))
            # `paxfs dev` sends a membership change to the first other member, which must be healthy.
            contacts = {min(set(members) - {k}) for k, fault in zip(victims, faults) if fault in MEMBERSHIP}
            if len(set(victims)) == len(faults) and not contacts & set(victims):
                return victims

    def await_write_behind(self):
        """Whether all claimers use write-behind."""
        for work in self.works:
            work.wait_for(lambda: work.ledger.is_created, 15, "the directory is created")
        deadline, waiting = now() + CLAIM_WAIT_S, [work.claimer for work in self.works]
        while waiting and now() < deadline:
            waiting = [k for k in waiting if not uses_write_behind(self.c, k)]
        return not waiting

    def inject(self):
        """Returns, for each victim, whether it was using write-behind."""
        with concurrent.futures.ThreadPoolExecutor() as pool:
            hits = {k: pool.submit(self._inject, k, random.Random(self.random.random())) for k in self.faults}
        self.works[0].check()
        return {k: hit.result() for k, hit in hits.items()}

    def _inject(self, k, rng):
        time.sleep(rng.choice((0, 0, rng.uniform(0, 0.3))))
        is_hit = uses_write_behind(self.c, k)
        # A recall that races with the fault may end the claim first, so it does not count as a hit.
        is_race = not self.is_required and rng.random() < 0.1
        for work in self.works:
            if work.claimer == k or work.claimer not in self.faults:
                work.sprint(SPRINT_S)
                work.visit(0 if is_race else rng.uniform(0.15, rng.choice((0.4, 1.5))))
        time.sleep(rng.uniform(0, 0.02))
        self.faults[k](Victim(self.c, k, rng, functools.partial(self._hold, rng),
                              lambda: [work.expect_down(k) for work in self.works]))
        return is_hit and not is_race

    def _hold(self, rng):
        time.sleep(rng.uniform(0, 0.3 if self.is_held_for_visitors else 1.5))
        for work in self.works:
            if self.is_held_for_visitors and work.visitor not in self.faults:
                work.wait_for(lambda: work.ledger.visitor_has_read_all, 15,
                              "n%d reads all files during the fault" % work.visitor)

    def finish(self):
        for work in self.works:
            work.visit(0)
        for work in self.works:
            work.await_progress(4)
        for work in self.works:
            work.stop()
        self._replace_removed()
        for k in self.c.data_hosts():
            self._await_recovery(k)
        for work in self.works:
            work.audit(self.c.data_hosts())

    def _replace_removed(self):
        if len(self.c.members()) < self.c.nodes:
            self.c.add(*["--arbiter"] * any(map(self.c.is_arbiter, self.faults)))

    def _await_recovery(self, k):
        """A restarted voter has recovered once a command from its new daemon is decided. A change in the
        root directory is such a command, because that directory is never claimed."""
        run("touch", self.c.mnt(k), timeout=15)
        status = None

        def is_fine():
            nonlocal status
            status = self.c.status(k)
            if not status:
                return False
            check(not status["ahead"]["lost_changes"] and not status["ahead"]["losses"],
                  "n%d reports a loss: %s" % (k, status["ahead"]))
            return status["health"] == "fine"
        try:
            wait_until(is_fine, 15, "n%d is fine again" % k)
        except Failed as e:
            raise Failed("%s; its status: %s" % (e, status)) from e


class Campaign:
    round_class = Round

    def __init__(self, c):
        seed = seeds.current()
        self.c, self.random = c, random.Random(seed)
        self.faults, self.hits = collections.Counter(), collections.Counter() # by kind
        self.on_leader = self.calls = self.round_count = 0
        self.rounds = [] # of the current cluster

    def run(self):
        check(KINDS, "PAXFS_FAULT_KINDS names no function of minority_faults.py")
        self._start_cluster()
        try:
            while self._missing() or sum(self.faults.values()) < FAULT_COUNT:
                self._run_round()
            self._check_cluster()
        finally:
            self._report()
        check(sum(self.hits.values()) >= HIT_SHARE_MIN * sum(self.faults.values()),
              "too few faults hit a host that was using write-behind")

    def _start_cluster(self):
        self.c.allow_disk_stalls().up()

    def _missing(self):
        """The kinds of fault that have not yet hit a host that was using write-behind."""
        return [fault for fault in KINDS if not self.hits[fault]]

    def _choose_faults(self):
        kinds = self._missing() or KINDS
        count = self.c.nodes // 2 if self.random.random() < 0.75 else 1
        weights = [0.25 if fault is cut_until_expiry else 1 for fault in kinds] # it takes the longest
        faults = self.random.choices(kinds, weights, k=count)
        return faults[:1] if sum(fault in MEMBERSHIP for fault in faults) > 1 else faults

    def _run_round(self):
        self.round_count += 1
        round_ = self.round_class(self.c, "round%d" % self.round_count, self.random, self._choose_faults(),
                                  bool(self._missing()))
        is_ready = round_.await_write_behind()
        if is_ready or not self.rounds: # in a new cluster, missing write-behind counts as a miss
            for k, is_hit in round_.inject().items():
                fault = round_.faults[k]
                self.faults[fault] += 1
                self.hits[fault] += is_hit
                self.on_leader += k == round_.leader
                check(self.hits[fault] or self.faults[fault] < ATTEMPTS_MAX,
                      "%s never hit a host that was using write-behind" % fault.__name__)
        round_.finish()
        self.calls += sum(work.returned() for work in round_.works)
        self.rounds.append(round_)
        if (not is_ready or len(self.rounds) == ROUNDS_PER_CLUSTER or
                len(self.c.numbers()) == self.c.nodes + ADDED_NODES_MAX):
            self._renew_cluster()

    def _check_cluster(self):
        """Later faults have not damaged the files of earlier rounds."""
        for round_ in self.rounds:
            for work in round_.works:
                work.audit([self.random.choice(self.c.data_hosts())])
        self.c.check_equal()
        self.c.check_no_assertion()
        for k in self.c.numbers():
            check("changes_lost" not in self.c.log(k), "the log of n%d reports a loss" % k)

    def _renew_cluster(self):
        """A host that has delayed decisions gets no read lease, and so no write-behind, for a time that
        doubles with each fault. A new cluster has no such history."""
        self._check_cluster()
        self.c.down()
        self._start_cluster()
        self.rounds = []

    def _report(self):
        note("%d returned calls, %d faults, %d on the leader, %d on a host using write-behind: %s" % (
            self.calls, sum(self.faults.values()), self.on_leader, sum(self.hits.values()),
            ", ".join("%s %d/%d" % (fault.__name__, self.hits[fault], self.faults[fault]) for fault in KINDS)))
