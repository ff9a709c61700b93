"""Compares `paxfs status` with reality under random faults of disks, links and processes.

PAXFS_SEED repeats the choices of a run, and PAXFS_ROUNDS sets its number of rounds with faults."""
import collections, contextlib, os, random, subprocess, time

import distant_leader, harness, outages, seeds, status_faults
from harness import PATIENCE, PAXFS, Failed, check, note, now, test, wait_end, wait_until

DISK = 512 * outages.MIB
SETTLE_S = 60 # the status may overlook a fault for so long
WRITE_S = 15
QUIET_S = 5
FAULTS = status_faults.OF_HOSTS + status_faults.OF_LINKS


def poll(condition, seconds):
    deadline = now() + seconds
    while not condition():
        if now() > deadline:
            return False
        time.sleep(0.5)
    return True


class Round:
    def __init__(self, c, choices):
        self.c, self.choices = c, choices
        self.faults, self.writers, self.seen, self.reached = [], [], {}, collections.Counter()

    def describe(self):
        lines = ["%s(n%d%s)" % (fault.__name__, k, ", n%d" % other if fault in status_faults.OF_LINKS else "")
                 for fault, k, other in self.faults]
        return " + ".join(lines) or "no fault"

    def describe_statuses(self):
        return "".join("\nn%d (%s): %s, %d may fail, %s" % (k, s["role"], s["health"], s["membership"]["can_lose"],
                                                            [r["text"] for r in s["reasons"]])
                       for k, s in self.seen.items())

    def statuses(self):
        """Of all daemons that respond."""
        pids = {k: self.c.pid(k) for k in self.c.members()}
        found = {k: self.c.status(k) for k, pid in pids.items() if pid and not outages.is_stopped(pid)}
        self.seen = {k: status for k, status in found.items() if status}
        return self.seen

    def claims(self):
        """The most optimistic ones of any host: whether all is fine, and how many hosts may fail."""
        statuses = self.statuses().values()
        return (any(s["health"] == "fine" for s in statuses),
                max((s["membership"]["can_lose"] for s in statuses), default=0))

    def is_healthy(self):
        return [(s["health"], s["reasons"], s["membership"]["can_lose"]) for s in self.statuses().values()] == \
            [("fine", [], (self.c.nodes - 1) // 2)] * self.c.nodes

    def begin_write(self, k):
        """It is large enough to fill network packets."""
        self.writers.append(subprocess.Popen(["dd", "if=/dev/urandom", "of=" + self.c.mnt(k, "n%d" % k), "bs=128K", "count=1",
                                              "conv=fsync"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        return self.writers[-1]

    def check_writes(self, hosts, claim):
        for k, writer in [(k, self.begin_write(k)) for k in hosts]:
            self.check_writer(k, writer, claim)

    def check_writer(self, k, writer, claim):
        with contextlib.suppress(subprocess.TimeoutExpired):
            writer.wait(WRITE_S * PATIENCE)
        check(writer.poll() == 0, "%s, but a write on n%d %s" % (claim, k, "fails" if writer.poll() else "waits"))

    def check_verdicts(self):
        """Each host is `not working` exactly if its write fails or waits. Returns the hosts that work."""
        writers = {k: self.begin_write(k) for k in self.c.data_hosts() if k in self.seen}
        wrong = {}

        def all_agree():
            time.sleep(1) # lets a write succeed that the status denies
            working = [k for k, s in self.statuses().items() if s["health"] != "not working"]
            wrong.clear()
            wrong.update({k: w.poll() for k, w in writers.items() if (w.poll() == 0) != (k in working)})
            writers.update({k: self.begin_write(k) for k, code in wrong.items() if code is not None})
            return not wrong
        check(poll(all_agree, SETTLE_S), "the verdicts contradict the exit codes of these hosts' writes: %s" % wrong)
        return [k for k, writer in writers.items() if writer.poll() == 0]

    def check_claims(self):
        """The claims are read before any write, which could reveal a fault to the daemons."""
        is_fine, spare = self.claims()
        if is_fine:
            self.check_writes(self.c.data_hosts(), "a host is fine")
            self.reached["claims that all is fine"] += 1
        working = self.check_verdicts()
        if spare == 0:
            return
        broken = [k for fault, k, _ in self.faults if fault in status_faults.OF_HOSTS]
        linked = [n for fault, *ends in self.faults if fault in status_faults.OF_LINKS for n in ends]
        # The loss of a host without any fault does the most harm.
        victims = sorted(self.c.members(), key=lambda k: (k in broken, k in linked, self.choices.random()))[:spare]
        claim = "%d may fail, and %s were killed" % (spare, victims)
        check(working or len(broken) >= len(self.c.data_hosts()), "%d may fail, but no mount works" % spare)
        for k in victims:
            self.c.kill(k)
        self.reached["claims that a host may fail"] += 1
        # "May fail" promises a quorum. A host with a broken link may lose its own way to that quorum.
        survivors = [k for k in working if k not in victims]
        reachable = [k for k in survivors if self.has_intact_link(k, set(self.c.members()) - {k, *victims})]
        writing = [k for k in survivors if k not in linked] or reachable or survivors
        distant = {k: self.two_relays_from(k, set(self.c.members()) - set(victims)) for k in writing}
        self.check_writes([k for k in writing if not distant[k]], claim)
        for k in writing:
            if distant[k]:
                self.check_write_with_remedy(k, distant[k], claim)

    def check_write_with_remedy(self, k, distant, claim):
        """While one of the hosts @distant leads, host @k must be `not working` and print a remedy."""
        writer, remedy = self.begin_write(k), None
        deadline = now() + WRITE_S * PATIENCE
        while writer.poll() is None and not remedy:
            check(now() < deadline, "%s, but a write on n%d waits without a remedy" % (claim, k))
            time.sleep(0.5)
            remedy = self.c.leader() in distant and distant_leader.printed_remedy(self.c, k)
        if remedy:
            host, command = remedy
            check(host in distant, "n%d advises a leader transfer on n%d, which is not a distant leader" % (k, host))
            distant_leader.type_on(self.c, host, command)
            claim += ", and the leader n%d was transferred" % host
            note("n%d was two relays from the leader" % k)
        self.check_writer(k, writer, claim)

    def has_intact_link(self, k, others):
        faulty = [set(ends) for fault, *ends in self.faults if fault in status_faults.OF_LINKS]
        return any({k, other} not in faulty for other in others)

    def two_relays_from(self, k, hosts):
        """Those of @hosts to which the shortest intact path from @k has three links. Such a path takes four faults
        among five voters, so it exists only after the victims are killed."""
        reached = {k}
        for _ in range(3):
            farthest = {n for n in hosts - reached if self.has_intact_link(n, reached)}
            reached |= farthest
        return farthest

    def recover(self):
        starts = [subprocess.Popen([PAXFS, "dev", "start", "n%d" % k, "--dir", self.c.dir], stdout=subprocess.DEVNULL)
                  for k in self.c.members() if not self.c.pid(k)]
        for process in starts + self.writers:
            wait_end(process, SETTLE_S)
        check(poll(self.is_healthy, 2 * SETTLE_S), "the status still warns after the faults have ended")

    def check_quiet(self):
        end = now() + QUIET_S
        while now() < end:
            self.check_writes(self.c.data_hosts(), "all hosts are fine")
            check(self.is_healthy(), "the status warns without a fault")
            time.sleep(0.2)

    def run(self, fault_count, deck):
        members = self.c.members()
        for k in self.choices.sample(members, fault_count):
            # The further faults of a round are not from the deck, so that two hosts can have the same fault.
            fault = deck.draw() if deck and not self.faults else self.choices.choice(FAULTS)
            self.faults.append((fault, k, self.choices.choice([n for n in members if n != k])))
        self.faults.sort(key=lambda fault: fault[0] is not status_faults.dead_mount) # mount after the others have ended
        with contextlib.ExitStack() as stack:
            for fault, k, other in self.faults:
                stack.enter_context(fault(self.c, k, other))
                self.reached["faults"] += 1
            if self.faults:
                poll(lambda: self.claims() == (False, 0), SETTLE_S)
            else:
                self.check_quiet()
            self.check_claims()
        self.recover()


def compare(c, fault_counts, may_repeat=False):
    """@may_repeat: the first fault of a round can occur again before all other kinds have occurred."""
    seed, reached = seeds.current(), collections.Counter()
    deck = None if may_repeat else seeds.Deck(random.Random("%d %s" % (seed, c.has_arbiter)), FAULTS)
    c.give_disks(DISK).up()
    wait_until(Round(c, None).is_healthy, 30, "all hosts are fine")
    for number in range(rounds() + 1):
        choices = random.Random("%d %d %d %s" % (seed, number, c.nodes, c.has_arbiter))
        current = Round(c, choices)
        try:
            current.run(choices.choice(fault_counts) if number < rounds() else 0, deck)
        except Failed as failure:
            raise Failed("PAXFS_SEED=%d, round %d, %s: %s%s" % (seed, number, current.describe(), failure,
                                                                current.describe_statuses())) from failure
        note(current.describe())
        reached += current.reached
    seeds.check_reached(reached, ["faults"], rounds())
    seeds.check_reached(reached, ["claims that all is fine", "claims that a host may fail"])
    if deck:
        deck.check_drawn(rounds())


def rounds():
    return int(os.environ.get("PAXFS_ROUNDS", 20 if harness.LONG else 2))


LIMIT_S = SETTLE_S * (max(rounds(), 20) + 1)


@test(up=False, limit=LIMIT_S)
def the_status_of_three_voters_is_true(c):
    compare(c, (1, 1, 2))


@test(up=False, limit=LIMIT_S)
def the_status_beside_an_arbiter_is_true(c):
    compare(c.with_arbiter(), (1, 1, 2))


@test(nodes=5, up=False, limit=LIMIT_S)
def the_status_of_five_voters_is_true(c):
    compare(c, (1, 2, 2, 3), may_repeat=True) # tests/seeds depends on these choices
