"""A state directory that is an outdated copy or a clone is refused before it votes.

PAXFS_SEED=N repeats the choices of the random test."""
import contextlib, os, random, shutil, signal

import harness, seeds
from harness import PAXFS, PAXFSD, check, run, test, wait_until
from outages import crash_daemon, need_takeover
from state_copies import knows_more, last_batch, life, read, take_copy, votes, write


def await_witnesses(c, k, copy, witnesses):
    def has_advanced():
        """A node that was paused for the copy can log all these writes in one batch."""
        for name in "a", "b", "c":
            write(c, witnesses[0], name)
        with contextlib.suppress(FileNotFoundError): # a segment was recycled
            return life(c.state(k)) > life(copy) or last_batch(c.state(k)) > last_batch(copy) + 1
    wait_until(has_advanced, 10, "n%d has a later state than the copy" % k)
    wait_until(lambda: all(knows_more(c, w, k, copy) for w in witnesses), 10, "the later state is recorded")


@contextlib.contextmanager
def rolled_back(c, k, copy):
    """The copy is in the place of the stopped node's state directory."""
    os.rename(c.state(k), c.state(k) + ".current")
    os.rename(copy, c.state(k))
    yield
    os.rename(c.state(k), copy)
    os.rename(c.state(k) + ".current", c.state(k))


@contextlib.contextmanager
def rolled_back_in_place(c, k, copy):
    """Like rolled_back(), for a holder, which would follow a renamed directory."""
    def move_files(source, target):
        os.makedirs(target, exist_ok=True)
        for name in os.listdir(source):
            os.rename(os.path.join(source, name), os.path.join(target, name))
    move_files(c.state(k), c.state(k) + ".current")
    move_files(copy, c.state(k))
    yield
    move_files(c.state(k), copy)
    move_files(c.state(k) + ".current", c.state(k))


def check_refused(state):
    before = votes(state)
    output = run(PAXFSD, "--state", state, "--foreground", expect=1, timeout=15).output
    check("event=copied" in output and "assertion" not in output, output)
    check(votes(state) == before or "event=torn_tail" in output, "the copy has voted:\n" + output)
    for command in (PAXFSD, "--state", state, "--foreground"), (PAXFS, "start", "--state", state):
        output = run(*command, expect=1).output
        check("is an outdated copy or a clone" in output and "aside" in output and "delete" not in output, output)


def start_alone(c, k, state, count):
    """Start and stop a daemon that reaches no other host."""
    c.isolate(k)
    for _ in range(count):
        run(PAXFSD, "--state", state)
        run(PAXFS, "stop", "--state", state)
    c.heal()


@test()
def an_old_state_directory_stays_refused_after_all_hosts_restart_and_the_current_one_works(c):
    c.stop(2)
    copy = take_copy(c, 2)
    c.start(2)
    await_witnesses(c, 2, copy, (1, 3))
    c.kill(3)
    write(c, 1, "synced") # only n1 and n2 have this
    c.stop(2)
    c.stop(1)
    with rolled_back(c, 2, copy):
        start_alone(c, 2, c.state(2), 3) # more starts than the current directory has had
        c.start(3)
        check_refused(c.state(2))
        check("outdated copy" in run(PAXFS, "status", "--state", c.state(2), expect=3).output, "status names no cause")
    c.start(2)
    check(read(c, 3, "synced") == "synced", "the synced file is lost")
    c.start(1)


@test()
def a_copy_from_the_same_incarnation_is_refused(c):
    copy = take_copy(c, 2)
    await_witnesses(c, 2, copy, (1, 3))
    c.kill(2)
    with rolled_back(c, 2, copy):
        check_refused(c.state(2))
    c.start(2)


@test()
def a_takeover_skips_the_wait_for_absent_voters_unless_the_directory_was_rolled_back(c):
    def checks():
        return c.log(2).count("event=checking_for_copy")

    need_takeover()
    c.stop(2)
    c.start(2)
    copy = take_copy(c, 2)
    await_witnesses(c, 2, copy, (1, 3))
    before = checks()
    check(before > 0, "a new start was not checked")
    c.kill(3)
    crash_daemon(c, 2)
    write(c, 2, "after the crash")
    check(checks() == before, "the next daemon has waited for n3")

    c.start(3)
    copy = take_copy(c, 2)
    await_witnesses(c, 2, copy, (1, 3))
    daemon, holder = c.pid(2), harness.holder_of(c.pid(2))
    os.kill(holder, signal.SIGSTOP)
    try:
        os.kill(daemon, signal.SIGKILL)
        wait_until(lambda: not c.status(2), 10, "the daemon ends")
        with rolled_back_in_place(c, 2, copy):
            os.kill(holder, signal.SIGCONT)
            wait_until(lambda: "event=copied" in c.log(2) and not os.path.exists("/proc/%d/fd/0" % holder), 20,
                       "the copy is refused")
            check(checks() == before + 1, "the copy was not checked")
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(holder, signal.SIGCONT)
    c.start(2)


@test()
def a_member_that_knows_the_later_state_only_from_the_log_refuses_the_copy(c):
    c.stop(2)
    copy = take_copy(c, 2)
    c.stop(3)
    c.start(2)
    write(c, 2, "later")
    c.stop(2)
    c.start(3)
    check(read(c, 3, "later") == "later", "n3 has not caught up")
    c.stop(1)
    check(not knows_more(c, 3, 2, copy), "n3 has met the later incarnation")
    with rolled_back(c, 2, copy):
        check_refused(c.state(2))
    c.start(2)
    c.start(1)


@test()
def a_copy_that_first_meets_a_member_that_knows_less_does_not_cost_the_current_directory(c):
    c.stop(3)
    c.stop(2)
    copy = take_copy(c, 2)
    c.start(2)
    await_witnesses(c, 2, copy, (1,))
    c.stop(2)
    c.cut(1, 3)
    c.start(3)
    with rolled_back(c, 2, copy): # n2 dials n3 at once, but has to wait until n1 dials it
        check_refused(c.state(2))
    c.heal()
    c.start(2)
    write(c, 2, "again")
    check("event=copied" not in c.log(2), "the current directory was refused")


@test(up=False)
def an_arbiter_refuses_a_copy_and_a_copy_of_an_arbiter_is_refused(c):
    c.with_arbiter().up()
    for k, witness, other in (2, 3, 1), (3, 1, 2):
        c.stop(k)
        copy = take_copy(c, k)
        c.start(k)
        wait_until(lambda: knows_more(c, witness, k, copy), 10, "the later state is recorded")
        c.stop(other)
        c.stop(k)
        with rolled_back(c, k, copy):
            check_refused(c.state(k))
        c.start(k)
        c.start(other)


@test()
def a_clone_of_an_idle_host_does_not_displace_it(c):
    write(c, 3, "file")
    clone = take_copy(c, 3)
    with open(c.mnt(3, "file")) as f:
        run(PAXFS, "member", "set-addr", "n3", "127.0.0.6:%d" % c.port, "--state", clone)
        check_refused(clone)
        check(f.read() == "file", "the original has lost its mount")
    c.stop(3)
    c.start(3)
    write(c, 3, "again")


@test(verify=False)
def a_refused_copy_can_be_checked_and_recovered_if_nothing_else_is_left(c):
    write(c, 2, "kept")
    c.stop(2)
    copy = take_copy(c, 2)
    c.start(2)
    await_witnesses(c, 2, copy, (1, 3))
    c.stop(2)
    shutil.rmtree(c.state(2))
    os.rename(copy, c.state(2))
    check_refused(c.state(2))
    c.stop(1)
    c.stop(3)
    run(PAXFS, "fsck", c.state(2))
    run(PAXFS, "recover", "--force-new-cluster", "--state", c.state(2))
    c.start(2)
    check(read(c, 2, "kept") == "kept", "the file is lost")


EVENTS = "stop", "kill", "crash", "crash while starting", "isolate", "write"


def disturb(c, chance, events):
    """One random event. All nodes run again afterwards."""
    k = chance.choice((1, 2, 3))
    other = chance.choice([n for n in (1, 2, 3) if n != k])
    kind = events.draw()
    if kind in ("stop", "kill", "crash while starting"):
        (c.stop if kind == "stop" else c.kill)(k)
        write(c, other, "while-down")
        if kind == "crash while starting":
            run("timeout", "--signal=KILL", chance.uniform(0.001, 0.05), PAXFSD, "--state", c.state(k), "--foreground",
                expect=None)
        c.start(k)
    elif kind == "crash":
        pid = c.pid(k)
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: c.pid(k) not in (None, pid) and (c.status(k) or {}).get("mount"), 10, "the next daemon")
    elif kind == "isolate":
        c.isolate(k)
        write(c, other, "while-cut")
        c.heal()
    else:
        write(c, k, "plain")


@test(limit=600)
def random_rollbacks_are_refused_before_a_vote_and_a_current_directory_never_is(c):
    seed = seeds.current()
    chance = random.Random(seed)
    turns, events = 30 if harness.LONG else 2, seeds.Deck(chance, EVENTS)
    is_stopped, starts_alone, is_cut = coins = [seeds.Deck(chance, (False, True)) for _ in range(3)]
    for turn in range(turns):
        k = chance.choice((1, 2, 3))
        others = [n for n in (1, 2, 3) if n != k]
        disturb(c, chance, events)
        was_stopped = is_stopped.draw()
        if was_stopped:
            c.stop(k)
        copy = take_copy(c, k)
        if was_stopped:
            c.start(k)
        for _ in range(chance.randrange(3)):
            disturb(c, chance, events)
        await_witnesses(c, k, copy, others)
        for _ in range(chance.randrange(2)):
            disturb(c, chance, events)
        write(c, k, "synced%d" % turn)

        stopped = chance.sample(others, chance.randrange(3))
        for n in chance.sample([k] + stopped, 1 + len(stopped)):
            chance.choice((c.stop, c.kill))(n)
        with rolled_back(c, k, copy):
            if starts_alone.draw():
                start_alone(c, k, c.state(k), 1)
            for n in stopped:
                c.start(n)
            if is_cut.draw():
                c.cut(k, chance.choice(others))
            check_refused(c.state(k))
            c.heal()
        c.start(k)
        check(all(read(c, n, "synced%d" % turn) for n in (1, 2, 3)), "a synced file is lost")
    check(not any("event=copied" in c.log(k) for k in (1, 2, 3)), "a current directory was refused")
    events.check_drawn(turns)
    for coin in coins:
        coin.check_drawn()
