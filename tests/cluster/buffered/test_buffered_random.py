"""The contract of the mount option `buffered`, under random calls and faults.

In each round, the leader or a follower fills up to three files, and one event occurs directly after a write:

- An observation on any host must include every returned write.
- A barrier, such as close, must leave no write unconfirmed. If the host is then reset, no earlier write is missing.
- A fault must discard nothing. Meanwhile, other hosts see a prefix.

Only the rounds that took the buffered path count.

PAXFS_ROUNDS=N  at least N rounds in each test (--long: 500; default: each event a fixed number of times)
PAXFS_SEED=N    the same random choices as an earlier run; the timing still differs"""
import collections, fcntl, os, random, shutil, signal, tempfile, time

import harness, outages, streams
import minority_faults as faults
from harness import PAXFS, Failed, check, note, now, run, test, wait_until
from snapshots import snapshot
from streams import KIB, Stream, buffered_bytes
from unconfirmed import check_no_loss, fsync

ROUNDS = int(os.environ.get("PAXFS_ROUNDS", 500 if harness.LONG else 0))
LIMIT_S = 200 + 5 * ROUNDS
SIZES = 100, 4 * KIB, 4 * KIB, 4097, 8 * KIB, 10 * KIB, 33000
RARE_SIZES = 1, 128 * KIB, 200 * KIB, 600 * KIB # the last is too large to share a slot
BUFFERING_WAIT_S = 1.5 # a host that does not buffer by then has been denied its read lease


class Round:
    def __init__(self, c, name, rng):
        self.c, self.name, self.random = c, name, rng
        leader = c.leader()
        self.k = rng.choice((leader, rng.choice([k for k in c.members() if k != leader])))
        self.other, self.third = rng.sample([k for k in c.members() if k != self.k], 2)
        self.is_on_leader, self.is_reset, self.was_silent = self.k == leader, False, False
        self.ended = self.generations_ended()
        os.mkdir(c.mnt(self.k, name))
        self.side = Stream(c, self.k, rng.choice((name + "/side", name + "-side"))) # for calls on another file
        self.streams = [Stream(c, self.k, "%s/%d" % (name, i), sizes=self._choose_sizes())
                        for i in range(rng.randint(1, 3))]
        self.first = self.streams[0]
        self.required = {stream: 0 for stream in self.streams} # the sizes that must survive a reset

    def _choose_sizes(self):
        return self.random.choices(SIZES, k=40) + [self.random.choice(SIZES + RARE_SIZES)]

    def generations_ended(self):
        return sum(self.c.status(k)["ahead"]["terms_ended"] for k in self.c.members())

    def await_buffering(self):
        deadline = now() + BUFFERING_WAIT_S
        while not self.first.is_buffered():
            if now() > deadline:
                return False
            time.sleep(0.1)
        return True

    def write(self, may_continue=True):
        """Returns the sizes directly after a write. The streams other than the first may continue."""
        for stream in self.streams[1:]:
            stream.write(self.random.randint(1, 300 * KIB))
            if may_continue and self.random.random() < 0.5:
                stream.start()
        self.first.write(self.random.randint(100 * KIB, 300 * KIB))
        return {stream: stream.returned for stream in self.streams}

    def check_sizes(self, required, size_of):
        for stream, least in required.items():
            size = size_of(stream)
            check(size >= least, "%s has only %d of %d returned bytes" % (stream.name, size, least))

    def finish(self):
        c = self.c
        for stream in self.streams + [self.side]:
            if self.is_reset:
                stream.abandon()
                stream.returned = stream.prefix(c.mnt(self.other))
            stream.stop()
            if stream.fd is not None and self.random.random() < 0.5:
                stream.call(os.fsync, stream.fd)
            stream.close()
        self.check_sizes(self.required, lambda stream: stream.returned)
        for stream in self.streams:
            stream.check_complete()
        check("write_refused" not in outages.reasons(c, self.k), "the status reports a refused write")
        shutil.rmtree(c.mnt(self.k, self.name))
        for k in c.members():
            os.utime(c.mnt(k)) # a restarted voter has recovered once one of its commands is decided


# Observations by node @k. Each returns a function that gives the size of a stream.

def read(r, k):
    return lambda stream: stream.prefix(r.c.mnt(k))


def stat(r, k):
    return lambda stream: os.stat(r.c.mnt(k, stream.name)).st_size


def ls(r, k):
    sizes = {entry.path: entry.stat().st_size for entry in os.scandir(r.c.mnt(k, r.name))}
    return lambda stream: sizes[r.c.mnt(k, stream.name)]


def take_snapshot(r, k):
    snapshot(r.c, k, "create", r.name)
    sizes = {stream: stream.prefix(r.c.mnt(k, ".paxfs", "snapshots", r.name)) for stream in r.streams}
    snapshot(r.c, k, "delete", r.name)
    return sizes.get


def backup(r, k):
    with tempfile.TemporaryDirectory(dir=r.c.dir) as top:
        outages.paxfs(r.c, k, "backup", top + "/backup")
        run(PAXFS, "backup", "extract", top + "/backup", "/" + r.name, "--to", top, env=dict(os.environ, TMPDIR=top))
        return {stream: stream.prefix(top) for stream in r.streams}.get


# Barriers. Each returns the call, after its preparation.

def close(r):
    return r.first.close


def close_other_file(r):
    return r.side.close


def sync(r):
    return lambda: r.first.call(r.random.choice((os.fsync, os.fdatasync)), r.first.fd)


def sync_other_file(r):
    return r.random.choice((lambda: r.side.call(os.fsync, r.side.fd), lambda: fsync(r.c.mnt(r.k))))


def rename(r):
    def call():
        stream = r.random.choice((r.first, r.side, r.side))
        os.rename(stream.path, stream.path + ".new")
        stream.name += ".new"
    return call


def unlock(r):
    lock = r.random.choice((fcntl.flock, fcntl.lockf))
    r.side.call(lock, r.side.fd, fcntl.LOCK_EX)
    return lambda: r.side.call(lock, r.side.fd, fcntl.LOCK_UN)


def change(r):
    new = r.side.path + ".new"
    return r.random.choice((lambda: os.truncate(r.side.path, 0), lambda: os.mkdir(new), lambda: os.link(r.side.path, new),
                            lambda: os.chmod(r.side.path, 0o600), lambda: os.setxattr(r.side.path, "user.a", b"1")))


def no_barrier(r):
    return None


# Faults in addition to those of minority_faults.py.

def cut_and_kill_daemon(v):
    with outages.cut(v.c, v.k):
        v.random.choice((v.wait_briefly, v.hold))()
        faults.kill_daemon(v)


def pause_the_others(v):
    first, second = (k for k in v.c.members() if k != v.k)
    with outages.pause(v.c, first), outages.pause(v.c, second):
        time.sleep(v.random.uniform(0.1, 1.5))


# Events. One that returns False has missed its aim, and is repeated.

def observe(r, observation, k):
    required = r.write()
    sizes = dict(zip(required, map(observation(r, k), required)))
    # On a busy machine, the writer can be silent for so long that its claim is ended.
    r.was_silent = k != r.k and r.generations_ended() > r.ended
    if not r.was_silent:
        r.check_sizes(required, sizes.get)
    return not r.was_silent


def observe_here(r, observation):
    return observe(r, observation, r.k)


def observe_elsewhere(r, observation):
    return observe(r, observation, r.other)


def drain(r, barrier):
    call = barrier(r)
    r.write(may_continue=False)
    call()
    left = buffered_bytes(r.c, r.k)
    check(left == 0, "%d earlier bytes are not on a majority after the call" % left)


def reset_after(r, barrier):
    call, daemon = barrier(r), r.c.pid(r.k)
    sizes = r.write()
    if call:
        call()
        r.required = sizes
    os.kill(daemon, signal.SIGSTOP) # faster than the kill, so that the daemon sends nothing more
    r.c.kill(r.k)
    r.is_reset = True
    r.check_sizes(r.required, read(r, r.other))
    r.c.start(r.k)


def disturb(r, fault, k):
    """Returns whether another host lacked returned writes during the fault."""
    lacked = []

    def hold():
        for stream in r.streams:
            returned, size = stream.returned, stream.prefix(r.c.mnt(r.other))
            check(size >= r.required[stream], "%s has shrunk to %d bytes" % (stream.name, size))
            r.required[stream] = size
            lacked.append(size < returned)
        time.sleep(r.random.uniform(0, 0.3))

    running = r.streams[r.random.randint(0, 1):] # the first may be idle, with its last writes unsent
    for stream in running:
        stream.start()
    for stream in running:
        stream.await_progress()
    if r.first not in running:
        r.first.write(200 * KIB)
    fault(faults.Victim(r.c, k, r.random, hold, lambda: None))
    if r.random.random() < 0.5:
        r.check_sizes({stream: stream.returned for stream in r.streams}, r.random.choice((read, stat))(r, r.k))
    for stream in running:
        stream.await_progress()
    if r.first not in running: # the data must arrive without a further call
        wait_until(lambda: stat(r, r.other)(r.first) == r.first.returned or not buffered_bytes(r.c, r.k), 30,
                   "the writes are sent")
    return any(lacked)


def strand_writer(r, fault):
    return disturb(r, fault, r.k)


def disturb_writer(r, fault):
    disturb(r, fault, r.k)


def disturb_another_host(r, fault):
    disturb(r, fault, r.third)


def renew_cluster(c):
    """A host that has delayed decisions gets no read lease for a time that doubles with each fault."""
    c.check_equal()
    c.check_no_assertion()
    check_no_loss(c)
    has_stalls = "LD_PRELOAD" in c.environment()
    c.down()
    (c.allow_disk_stalls() if has_stalls else c).up()


def play(r, event, argument):
    """Returns whether the round counts."""
    title = "%s: %s %s, %d streams on n%d" % (r.name, event.__name__, argument.__name__, len(r.streams), r.k)
    print(time.strftime("%T", time.gmtime()), title, flush=True)
    try:
        is_ready = r.await_buffering()
        is_hit = is_ready and event(r, argument) is not False
        r.finish()
    except (Failed, OSError) as e:
        r.c.heal() # the process cannot exit while its streams wait
        for k in r.c.running():
            r.c.release_disk(k)
            r.c.signal(k, signal.SIGCONT)
        raise Failed("%s: %s" % (title, e)) from e
    if not is_ready:
        renew_cluster(r.c)
    return is_hit


def campaign(c, kinds, repeats=1):
    """@kinds: {event: its arguments}."""
    events = [(event, argument) for event in kinds for argument in kinds[event]] * repeats
    events += random.choices(events, k=max(0, ROUNDS - len(events)))
    random.shuffle(events)
    streams.up(c)
    counts = collections.Counter()
    for number, (event, argument) in enumerate(events):
        seed = random.getrandbits(64)
        for attempt in range(streams.ATTEMPTS):
            r = Round(c, "round%d-%d" % (number, attempt), random.Random(seed + attempt))
            if play(r, event, argument):
                break
            counts.update(repeated=1, silent=r.was_silent)
        else:
            raise Failed("%s %s never met buffered data" % (event.__name__, argument.__name__))
        counts["leader"] += r.is_on_leader
    check_no_loss(c)
    check(counts["silent"] <= len(events) // 20, "%d claims were ended without a fault" % counts["silent"])
    note("%d rounds, %d on the leader, %d repeated" % (len(events), counts["leader"], counts["repeated"]))


OBSERVATIONS = read, stat, ls, take_snapshot, take_snapshot, backup
BARRIERS = close, close_other_file, sync, sync_other_file, rename, unlock, change


@test(up=False, limit=LIMIT_S)
def every_host_sees_every_buffered_write(c):
    campaign(c, {observe_here: OBSERVATIONS, observe_elsewhere: OBSERVATIONS}, 4)


@test(up=False, limit=LIMIT_S)
def buffered_writes_before_a_barrier_survive_a_reset(c):
    campaign(c, {drain: BARRIERS * 5, reset_after: BARRIERS + (no_barrier,)})


@test(up=False, limit=LIMIT_S)
def no_outage_of_the_writer_discards_a_buffered_write(c):
    outages.need_takeover()
    campaign(c, {strand_writer: (faults.pause, faults.cut, cut_and_kill_daemon),
                 disturb_writer: (faults.kill_daemon, faults.restart), disturb_another_host: (faults.power_off,)})


@test(up=False, limit=LIMIT_S)
def no_other_fault_discards_a_buffered_write(c):
    outages.need_takeover()
    c.allow_disk_stalls()
    campaign(c, {strand_writer: (faults.cut_sending, faults.cut_until_expiry),
                 disturb_writer: (faults.cut_receiving, faults.cut_one_link, faults.stall_disk,
                                  faults.stall_and_kill_daemon, pause_the_others),
                 disturb_another_host: (faults.pause, faults.cut, faults.kill_daemon, faults.stall_and_power_off)})
