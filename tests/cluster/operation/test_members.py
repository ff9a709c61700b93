"""Hosts join, leave and replace each other while the mounts are used; laggards get snapshots."""
import fcntl, json, os, re, signal, socket, subprocess, time

import harness, releases
from files import MIB
from harness import PAXFS, PAXFSD, check, note, now, run, test, wait_end, wait_until
from joining import check_filled, fill, join
from writers import Load, check_stall

TIMED = True # run by themselves, but for those that say otherwise
CATCH_UP_S = 2 # after so long `member` and `locks` go by what their host has


def voters(c, by):
    return sorted(m["name"] for m in c.status(by)["members"] if m["role"] == "voter")


def await_voters(c, by, nodes):
    """Another host than the one that was asked to change them hears of it a moment later."""
    names = sorted("n%d" % k for k in nodes)
    wait_until(lambda: voters(c, by) == names, 10, "n%d knows that %s vote" % (by, names))


@test(limit=240)
def a_fourth_and_a_fifth_host_join_under_load_and_then_any_two_of_five_may_die(c):
    block = fill(c.mnt(1, "before"), 64 * MIB)
    load = Load(c, (1, 2, 3))
    load.await_progress()
    check(c.add() == 4 and c.add() == 5, "not the fourth and the fifth")
    load.await_progress()
    load.end()
    check_stall(load)
    await_voters(c, 4, (1, 2, 3, 4, 5))
    for k in (4, 5):
        load.check_kept(k)
        check_filled(c.mnt(k, "before"), 64 * MIB, block)
    c.check_equal()

    load = Load(c, (1, 2, 3, 4, 5))
    load.await_progress()
    for _ in range(2):
        victim = c.leader()
        c.kill(victim)
        load.lost(victim)
        load.await_progress(20, c.running())
    load.end()
    check_stall(load, c.running())
    for k in c.running():
        load.check_kept(k)


@test(limit=180)
def a_killed_node_is_replaced_under_load_and_comes_back_only_to_be_told_so(c):
    victim = c.follower()
    load = Load(c, (1, 2, 3))
    load.await_progress()
    c.kill(victim)
    load.lost(victim)
    load.await_progress(20, c.running())
    new = c.replace(victim)
    load.await_progress(20, [k for k in c.running() if k != new])
    load.end()
    check_stall(load, [k for k in c.running() if k != new])
    load.check_kept(new)
    await_voters(c, new, c.running())

    # The newcomer counts: with another one dead it and the third go on.
    c.kill(c.leader())
    with open(c.mnt(new, "after"), "w") as f:
        f.write("two of three")

    # The retired one is told, stops, and keeps what it had.
    result = run(PAXFSD, "--state", c.state(victim), "--foreground", expect=1, timeout=30)
    check("removed" in result.output or "retired" in result.output, "it does not say why: %s" % result)
    said = run(PAXFS, "status", "--state", c.state(victim), expect=3).output
    check("removed" in said, "nor afterwards: %s" % said)
    check(os.path.exists(c.state(victim, "checkpoint")), "its directory is gone")


@test(limit=120, alone=False)
def a_host_set_up_anew_at_the_same_address_takes_the_place_of_its_former_self(c):
    victim, state = c.follower(), os.path.join(os.path.dirname(c.dir), "anew")
    by = next(k for k in (1, 2, 3) if k != victim)
    c.kill(victim)
    token = json.loads(c.member(by, "replace", "n%d" % victim, "n5", "--json").output)["token"]
    join(c, state, victim, token[:40] + "\r\n" + token[40:] + " ") # as a mail wraps it
    with open(state + ".log", "w") as log:
        process = subprocess.Popen([PAXFSD, "--state", state, "--foreground"], stdin=subprocess.DEVNULL,
                                   stdout=log, stderr=log)
    try:
        wait_until(lambda: "n5" in voters(c, by) and "n%d" % victim not in voters(c, by), 60, "n5 votes")
    finally:
        process.kill()
        process.wait()
    with open(state + ".log") as log: # a large snapshot would never be whole
        check("replaced by a newer connection" not in log.read(), "its former self is dialled, and it answers")


@test(limit=180)
def the_leader_is_removed_under_load_and_the_others_go_on(c):
    c.add()
    load = Load(c, (1, 2, 3, 4))
    load.await_progress()
    leader = c.leader()
    rest = [k for k in (1, 2, 3, 4) if k != leader]
    load.lost(leader) # its mount goes with it
    c.dev("remove", "n%d" % leader, timeout=60)
    check(not c.pid(leader), "the removed node still runs")
    load.await_progress(20, rest)
    load.end()
    check_stall(load, rest)
    for k in rest:
        load.check_kept(k)
        await_voters(c, k, rest)
    again = c.member(rest[0], "remove", "n%d" % leader, expect=None)
    check("n%d" % leader in again.output and "assert" not in again.output,
          "removing it again: %s" % again)


@test(limit=120, alone=False)
def a_change_that_would_lose_the_quorum_is_refused_with_the_safe_command(c):
    victim = c.follower()
    c.kill(victim)
    by, other = c.running()
    result = c.member(by, "remove", "n%d" % other, expect=1)
    check("quorum" in result.output and "n%d" % victim in result.output,
          "not the reason and what to do: %s" % result)
    check(c.role("n%d" % other, by) == "voter", "it was removed all the same")
    c.member(by, "remove", "n%d" % victim)
    wait_until(lambda: c.role("n%d" % victim, by) is None, 10, "the dead one has left")
    result = c.member(by, "ls")
    check("2 of 2 voters are up; 0 may fail until another voter joins" in result.output, "member ls: %s" % result)
    with open(c.mnt(by, "x"), "w") as f:
        f.write("two of two")


@test(limit=120, alone=False)
def a_token_is_good_for_one_host_which_may_try_again(c):
    root = os.path.dirname(c.dir)
    token = json.loads(c.member(1, "add", "n4", "--json").output)["token"]
    again = json.loads(c.member(2, "add", "n4", "--json").output)["token"]
    check(releases.is_one_invitation(token, again), "asked again, another invitation: %s and %s" % (token, again))
    released = re.sub("check-[0-9a-f]*,", "", token) # made by version 0.1.0, it had no check
    secret = token.split(":")[2]
    mistyped = join(c, os.path.join(root, "bad"), 4, token.replace(secret, secret[::-1]), expect=1)
    check("mistyped" in mistyped.output, "not the cause: %s" % mistyped)
    bad = join(c, os.path.join(root, "bad"), 4, released.replace(secret, secret[::-1]), expect=1)
    check("token" in bad.output, "not what to do: %s" % bad)
    cut = join(c, os.path.join(root, "cut"), 4, token[:60], expect=1)
    check("copy the complete token" in cut.output, "not what to do: %s" % cut)

    first, second = (os.path.join(root, name) for name in ("first", "second"))
    join(c, first, 4, token)
    join(c, first, 4, token) # a repetition changes nothing
    late = join(c, second, 5, token, expect=1)
    check("token" in late.output, "a used token: %s" % late)
    wait_until(lambda: c.role("n4", 3), 10, "n3 knows n4") # let in by another host, a moment ago
    members = [m["name"] for m in c.status(3)["members"]]
    check(members.count("n4") == 1 and len(members) == 4, "members: %s" % members)
    strange = join(c, os.path.join(root, "third"), 5,
                   released.replace(token.split(":")[1], "00000000000000aa"), expect=1)
    check("cluster" in strange.output, "a token of another cluster: %s" % strange)
    c.member(1, "remove", "n4")


@test(limit=120, alone=False)
def an_invitation_that_is_removed_lets_nobody_in(c):
    state = os.path.join(os.path.dirname(c.dir), "stranger")
    token = json.loads(c.member(1, "add", "leaked", "--json").output)["token"]
    check("leaked     is invited, expires in " in c.member(3, "ls").output, "no word of whom it awaits")
    check("leaked " in c.member(3, "list").output, "member list differs from member ls")
    said = c.member(2, "remove", "leaked")
    check("leaked" not in c.member(2, "ls").output, "it is invited still")
    check("no longer valid" in said.output, "not what it did: %s" % said)
    join(c, state, 4, token, expect=1)
    members = [m["name"] for m in c.status(3)["members"]]
    check(members == ["n1", "n2", "n3"], "members: %s" % members)
    again = json.loads(c.member(3, "add", "leaked", "--json").output)["token"]
    check(again != token, "the name's next invitation is the one that was ended")
    c.member(3, "remove", "leaked")
    said = c.member(3, "remove", "leaked")
    check("nothing was changed" in said.output and "n1, n2, n3" in said.output, "removed twice: %s" % said)
    said = c.member(3, "add", "observer", "--learner").output
    check("joins as a learner" in said and "becomes a voter" not in said, "wrong role: %s" % said)


@test(limit=120)
def a_host_that_hung_knows_at_once_what_was_done_on_another_one(c):
    """Also of who belongs to the cluster, and of locks: it catches up before it answers."""
    by = c.leader()
    late = next(k for k in c.running() if k != by)
    in_time = []

    def check_knows(what, *question):
        said = run(PAXFS, *question, "--state", c.state(late))
        in_time.append(said.seconds < CATCH_UP_S)
        check(what in said.output or not in_time[-1], "n%d does not know: %s" % (late, said))
    for turn in range(5):
        name = "guest%d" % turn
        c.signal(late, signal.SIGSTOP)
        c.member(by, "add", name)
        c.signal(late, signal.SIGCONT)
        check_knows(name, "member", "ls")
        c.signal(late, signal.SIGSTOP)
        with open(c.mnt(by, name), "w") as f:
            fcntl.flock(f, fcntl.LOCK_EX)
            c.signal(late, signal.SIGCONT)
            check_knows('"state": "held"', "locks", "--json")
    check(any(in_time), "n%d never caught up in time" % late)


@test(limit=240)
def a_node_down_while_gigabytes_are_written_catches_up_by_snapshot_and_stalls_nobody(c):
    size = (2048 if harness.LONG else 1280) * MIB
    victim = c.follower()
    c.kill(victim)
    rest = c.running()
    block = fill(c.mnt(rest[0], "big"), size)
    logs = [c.status(k)["log"]["bytes"] for k in rest]
    note("%d MiB written, logs of %s MiB" % (size // MIB, [b // MIB for b in logs]))
    check(max(logs) < 1300 * MIB, "the logs grow without bound: %s" % logs)
    load = Load(c, rest)
    load.await_progress()
    began = now()
    c.start(victim)
    wait_until(lambda: all(m["lag_slots"] < 1000 for m in c.status(victim)["members"]
                           if m["name"] == "n%d" % victim) and
               not c.status(victim).get("needs_snapshot"), 120, "n%d has caught up" % victim)
    note("caught up in %.1f s" % (now() - began))
    load.await_progress()
    load.end()
    check_stall(load)
    check("snapshot" in c.log(victim), "not by snapshot: see its log")
    check_filled(c.mnt(victim, "big"), size, block)
    load.check_kept(victim)
    c.check_equal(60)


def return_after_all_were_replaced(c):
    away = c.follower()
    c.kill(away)
    for k in [k for k in (1, 2, 3) if k != away]:
        c.replace(k)
    rest = c.running()
    with open(c.mnt(rest[0], "news"), "w") as f:
        f.write("all others are new")
    c.start(away)
    return away, rest


@test(limit=180, alone=False, unfinished=True)
def a_node_that_knows_the_key_of_no_member_is_told_not_to_recover(c):
    away, _ = return_after_all_were_replaced(c)
    wait_until(lambda: any("recover nothing, and replace this host" in r["what_to_do"] for r in c.status(away)["reasons"]),
               40, "n%d reports the hosts that it does not know" % away)
    check(not c.status(away).get("leader"), "n%d follows a host whose key it does not know" % away)
    c.kill(away)
    c.replace(away)


@test(limit=180, alone=False, up=False)
def a_node_away_while_all_it_knew_were_replaced_finds_its_way_back(c):
    """Only a shared key lets it recognize the new members."""
    releases.stay_at_finished_level()
    away, rest = return_after_all_were_replaced(c.up())
    wait_until(lambda: c.status(away).get("leader") in ["n%d" % k for k in rest], 40,
               "n%d follows one of those it has never met" % away)
    with open(c.mnt(away, "news")) as f:
        check(f.read() == "all others are new", "not what was written")
    c.kill(rest[0]) # it counts: with the other one it is a majority
    with open(c.mnt(rest[1], "more"), "w") as f:
        f.write("two of three")


@test(nodes=5, limit=150)
def five_nodes_outlive_two(c):
    outlive(c, 2)


@test(nodes=7, limit=200)
def seven_nodes_outlive_three(c):
    outlive(c, 3)


def outlive(c, deaths):
    nodes = c.running()
    load = Load(c, nodes)
    load.await_progress()
    for turn in range(deaths):
        victim = c.leader() if turn % 2 == 0 else c.follower()
        c.kill(victim)
        load.lost(victim)
        load.await_progress(20, c.running())
    load.end()
    check_stall(load, c.running())
    dead = [k for k in nodes if not c.pid(k)]
    for k in dead:
        c.start(k)
    for k in nodes:
        load.check_kept(k)


@test(limit=90)
def the_leadership_is_handed_over_without_a_stall(c):
    load = Load(c, (1, 2, 3))
    load.await_progress()
    for turn in range(5):
        before = c.leader()
        asked = next(k for k in c.running() if (k == before) == (turn % 2 == 0)) # it passes that on
        run(PAXFS, "leader", "transfer", "--state", c.state(asked))
        wait_until(lambda: c.leader() != before, 5, "another leader than n%d" % before)
        load.await_progress(20)
    load.end()
    stall = load.longest_stall()
    note("longest stall %.3f s" % stall)
    check(stall < 0.5, "a hand-over took %.2f s" % stall)


@test(up=False, limit=90, alone=False)
def what_a_dead_host_held_is_released_after_its_session_expires(c):
    releases.stay_at_finished_level()
    victim = c.up().follower()
    by = next(k for k in c.running() if k != victim)
    holder = subprocess.Popen(["sleep", "1000"], stdin=open(c.mnt(victim, "held"), "w+"))
    try:
        with open(c.mnt(victim, "held"), "wb") as f:
            f.write(b"x" * MIB)
        os.unlink(c.mnt(by, "held"))
        wait_until(lambda: c.status(by)["space"]["orphans"] == 1, 5, "the orphan")
        began = now()
        c.kill(victim)
        wait_until(lambda: c.status(by)["space"]["held_by"] == "n%d" % victim, 5, "it is named")
        said = run(PAXFS, "status", "--state", c.state(by), expect=1).output
        check("1.0 MiB of deleted files will be freed within 10 s, unless n%d" % victim in said, said)
        wait_until(lambda: c.status(by)["space"]["orphans"] == 0, 30, "the orphan is released")
        took = now() - began
        note("released after %.1f s" % took)
        check(took > 8, "released after %.1f s: the session cannot have expired" % took)
        check(took < 30, "released only after %.1f s" % took)
    finally:
        holder.kill()
        holder.wait()
    c.start(victim)
    with open(c.mnt(victim, "again"), "w") as f: # with a new epoch
        f.write("here")


@test(limit=90, alone=False, unfinished=True)
def what_a_dead_host_held_counts_as_free_after_its_session_expires(c):
    victim = c.follower()
    by = next(k for k in c.running() if k != victim)
    holder = subprocess.Popen(["sleep", "1000"], stdin=open(c.mnt(victim, "held"), "w+"))
    try:
        with open(c.mnt(victim, "held"), "wb") as f:
            f.write(b"x" * MIB)
        os.unlink(c.mnt(by, "held"))
        wait_until(lambda: c.status(by)["space"]["orphans"] == 1, 5, "the orphan")
        began = now()
        c.kill(victim)
        wait_until(lambda: c.status(by)["space"]["held_by"] == "n%d" % victim, 5, "it is named")
        said = run(PAXFS, "status", "--state", c.state(by), expect=1).output
        check("1.0 MiB of deleted files are kept for n%d" % victim in said, said)
        wait_until(lambda: c.status(by)["space"]["used"] < MIB, 30, "the orphan counts as free")
        took = now() - began
        note("released after %.1f s" % took)
        check(took > 8, "released after %.1f s: the session cannot have expired" % took)
        check(took < 30, "released only after %.1f s" % took)
    finally:
        holder.kill()
        holder.wait()
    c.start(victim)
    wait_until(lambda: c.status(by)["space"]["orphans"] == 0, 30, "the orphan is released")
    with open(c.mnt(victim, "again"), "w") as f: # with a new epoch
        f.write("here")


@test(nodes=1, limit=90, alone=False)
def a_pause_of_the_only_voter_ends_the_session_of_no_learner(c):
    token = json.loads(c.member(1, "add", "n2", "--learner", "--json").output)["token"]
    state, mount = (os.path.join(os.path.dirname(c.dir), name) for name in ("learner", "mount"))
    run(PAXFS, "join", "--state", state, "--listen", "127.0.0.2:%d" % c.port, token, timeout=60)
    run(PAXFS, "mount", state, mount, timeout=60)
    try:
        open(os.path.join(mount, "file"), "w").close() # it has a session now
        c.signal(1, signal.SIGSTOP)
        time.sleep(12)
        c.signal(1, signal.SIGCONT)
        time.sleep(3)
        check("session_expired" not in c.log(1), "it heard nobody, because it did not listen")
    finally:
        run(PAXFS, "stop", "--state", state, expect=None)
        c.member(1, "remove", "n2")


@test(limit=120, alone=False)
def a_host_cut_off_longer_than_its_session_lasts_comes_back_and_goes_on(c):
    victim = c.follower()
    rest = [k for k in c.running() if k != victim]
    fd = os.open(c.mnt(victim, "log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.write(fd, b"before\n")
    for k in rest:
        c.cut(victim, k)
    writer = subprocess.Popen(["sh", "-c", "echo during >> %s" % c.mnt(victim, "log")])
    time.sleep(14)
    wait_until(lambda: "session_expired" in "".join(c.log(k) for k in rest), 10,
               "the session was expired")
    c.heal()
    check(wait_end(writer, 20) == 0, "the write that waited failed")
    os.write(fd, b"after\n")
    os.close(fd)
    with open(c.mnt(rest[0], "log")) as f:
        text = f.read()
    check(text == "before\nduring\nafter\n", "the log says %r" % text)


@test(limit=90, alone=False)
def a_member_moves_to_another_address(c):
    by = c.leader()
    victim = next(k for k in c.running() if k != by)
    first, second = (("127.0.0.%d" % k, c.port) for k in (4, 5)) # nobody is there
    c.member(by, "set-addr", "n%d" % victim, "%s:%d" % first)
    wait_until(lambda: "%s:%d" % first in [m["address"] for m in c.status(victim)["members"]], 10,
               "it knows that it has moved")
    wait_until(lambda: all(m["connected"] for m in c.status(by)["members"]), 10, "all connected")
    c.stop(victim)
    with socket.socket() as taken: # so it has to move while it is stopped
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        taken.bind(first)
        taken.listen()
        address = "%s:%d" % second
        result = run(PAXFS, "member", "set-addr", "--state", c.state(victim), "n%d" % victim, address)
        check("next start" in result.output, "%s" % result)
        c.member(by, "set-addr", "n%d" % victim, address)
        c.start(victim)
    with open(c.mnt(victim, "x"), "w") as f:
        f.write("there")
    wait_until(lambda: all(m["connected"] for m in c.status(by)["members"]), 10, "connected again")


@test(limit=60)
def a_follower_holds_a_read_lease_and_answers_alone(c):
    leader = c.leader()
    follower = next(k for k in c.running() if k != leader)
    path = c.mnt(follower, "quiet")
    with open(path, "w") as f:
        f.write("x")
    lease = wait_until(lambda: next(m["lease_ms"] for m in c.status(follower)["members"]
                                    if m["name"] == "n%d" % follower), 5, "a read lease")
    note("lease %d ms" % lease)
    time.sleep(0.2)
    c.signal(leader, signal.SIGSTOP)
    try:
        began = now()
        os.stat(path) # neither the leader nor anybody is asked
        took = now() - began
    finally:
        c.signal(leader, signal.SIGCONT)
    note("stat took %.1f ms beside a leader that hangs" % (took * 1000))
    check(took < 0.2, "it waited for the leader: %.2f s" % took)
