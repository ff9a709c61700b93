"""A used join token obtains nothing (node/members/keys/tokens.h), and its host can still repeat `paxfs join`."""
import os, re, shutil
from pathlib import Path

from clocks import HOUR, set_clock, start_with_clock
from harness import PAXFS, check, run, test, wait_until
from joining import join
from light_member import invite, prepare_node


def only_at(token, address):
    """Without its checksum, a token may name any address."""
    return re.sub(r"check-[0-9a-f]+,.*", address, token)


def keys(state):
    """What the host has received from the cluster: the shared keys, or the members' public keys."""
    path = Path(state, "keys")
    text = path.read_text() if path.exists() else ""
    return re.findall(r"^member=.*$" if text.startswith("version=2") else r"^key=.*$", text, re.M)


def spent(token, cause="the token is used up"):
    """A token that names keys is spent by the join, so nothing that happens later changes the refusal."""
    return "another host has joined as" if ":keys-" in token else cause


def address(c, k):
    return next(m["address"] for m in c.status(1)["members"] if m["name"] == "n%d" % k)


def begin_join(c, k, kind):
    """Leaves an unfinished join on node @k. Returns its token and a copy of it, which has the node ID but no key.
    A backup reveals as much."""
    token, copy = invite(c, k, kind), os.path.join(c.dir, "copy%d" % k)
    prepare_node(c, k)
    join(c, c.state(k), k, only_at(token, "127.0.0.%d:%d" % (k, c.port)), expect=1) # no daemon listens there yet
    shutil.copytree(c.state(k), copy, ignore=shutil.ignore_patterns("keys"))
    return token, copy


def start(c, k):
    run(PAXFS, "start", "--state", c.state(k))
    wait_until(lambda: c.status(k)["leader"], 20, "n%d follows a leader" % k)


def stop(c, k):
    run(PAXFS, "stop", "--state", c.state(k))


def has_position(c, k, name):
    """Node @k has stored an incarnation of the member @name."""
    return re.search(r"^\w+ [1-9a-f].* %s$" % name, Path(c.state(k, "positions")).read_text(), re.M)


def rotate(c, by=1):
    check("all previous keys are revoked" in run(PAXFS, "keys", "rotate", "--state", c.state(by)).output, "not revoked")


def check_refused(c, k, token, state, cause):
    """Asks each voter, both for the address of node @k and for another one."""
    before = keys(state)
    for voter in range(1, c.nodes + 1):
        for host in k, 9:
            output = join(c, state, host, only_at(token, "127.0.0.%d:%d" % (voter, c.port)), expect=1).output
            check(cause in output, output)
    check(keys(state) == before, "the token has obtained a key")
    check(address(c, k) == "127.0.0.%d:%d" % (k, c.port), "the token has changed the address")


def check_token_is_spent(c, k, kind):
    token, copy = begin_join(c, k, kind)
    join(c, c.state(k), k, token)
    image = shutil.copytree(c.state(k), copy + ".image")
    start(c, k)
    rotate(c, by=k)
    join(c, c.state(k), k, token)
    stop(c, k)
    for voter in range(1, c.nodes + 1): # nothing may depend on their memory
        c.stop(voter)
    for voter in range(1, c.nodes + 1):
        run(PAXFS, "start", "--state", c.state(voter))
    c.leader()
    check_refused(c, k, token, copy, "rejected this host's key" if ":keys-" in token else spent(token)) # it names old keys
    check_refused(c, k, token, image, "no longer accepts the state directory")
    output = run(PAXFS, "doctor", token, expect=None).output
    check("the cluster has" not in output and "not compared" in output, output)
    join(c, c.state(k), k, token)
    start(c, k)


@test(nodes=1, verify=False)
def the_used_token_of_a_voter_obtains_nothing(c):
    token, copy = begin_join(c, 2, "--json")
    join(c, c.state(2), 2, token)
    start(c, 2)
    wait_until(lambda: c.role("n2", 1) == "voter", 30, "n2 votes")
    output = join(c, copy, 9, token, expect=1).output
    check(spent(token) in output and not keys(copy), output)
    check(address(c, 2) == "127.0.0.2:%d" % c.port, "the token has changed the address")


@test(verify=False)
def the_used_token_of_a_learner_obtains_nothing(c):
    check_token_is_spent(c, 4, "--learner")


@test(verify=False)
def the_used_token_of_a_light_member_obtains_nothing(c):
    check_token_is_spent(c, 4, "--light")


@test(nodes=2, verify=False)
def the_used_token_of_an_arbiter_that_does_not_vote_yet_obtains_nothing(c):
    token, copy = begin_join(c, 3, "--arbiter")
    join(c, c.state(3), 3, token)
    c.stop(2) # prevents the promotion
    run(PAXFS, "start", "--state", c.state(3))
    wait_until(lambda: has_position(c, 1, "n3"), 20, "n3 has connected")
    stop(c, 3)
    c.stop(1)
    for k in 1, 2:
        run(PAXFS, "start", "--state", c.state(k))
    c.leader()
    wait_until(lambda: has_position(c, 2, "n3"), 20, "n2 has learned of it from n1")
    check(c.role("n3", 1) == "learner", "n3 votes")
    check_refused(c, 3, token, copy, spent(token))
    join(c, c.state(3), 3, token)


@test(verify=False)
def a_member_that_is_behind_does_not_act_on_a_used_token(c):
    token, copy = begin_join(c, 4, "--learner")
    c.stop(1) # it knows the invitation as an open one
    join(c, c.state(4), 4, token)
    start(c, 4)
    stop(c, 4)
    c.isolate(1)
    run(PAXFS, "start", "--state", c.state(1))
    output = join(c, copy, 9, only_at(token, "127.0.0.1:%d" % c.port), expect=1).output
    check("no majority" in output, output)
    c.heal()
    invite(c, 5, "--learner") # follows whatever n1 had submitted
    check(address(c, 4) == "127.0.0.4:%d" % c.port and not keys(copy), "the token has had an effect")


@test(nodes=1, verify=False)
def an_interrupted_join_is_finished_after_a_key_change_and_at_another_address(c):
    token, copy = begin_join(c, 2, "--learner")
    shutil.copytree(c.state(2), copy, dirs_exist_ok=True)
    join(c, copy, 9, token) # node 2 itself has missed the reply
    check("n2" in run(PAXFS, "keys", "rotate", "--state", c.state(1), expect=1).output, "the rotation has ended")
    join(c, c.state(2), 2, token)
    check(address(c, 2) == "127.0.0.2:%d" % c.port, "the address is that of the first attempt")
    start(c, 2)
    rotate(c)


@test(nodes=1, verify=False)
def the_token_of_a_host_that_has_never_started_expires(c):
    c.stop(1)
    start_with_clock(c, 1)
    token, copy = begin_join(c, 2, "--learner")
    join(c, c.state(2), 2, token)
    set_clock(c, 1, 25 * HOUR)
    check_refused(c, 2, token, copy, spent(token, "the token has expired"))
    invite(c, 3, "--learner") # takes the place of the expired invitation
    join(c, c.state(2), 2, token)


@test(verify=False)
def a_host_repeats_its_join_after_it_has_lost_its_log(c):
    token, copy = begin_join(c, 4, "--learner")
    join(c, c.state(4), 4, token)
    start(c, 4)
    stop(c, 4)
    shutil.rmtree(c.state(4, "wal"))
    run(PAXFS, "start", "--state", c.state(4))
    wait_until(lambda: c.status(4)["leader"] and not os.path.exists(c.state(4, "comeback")), 60, "n4 has rejoined")
    stop(c, 4)
    join(c, c.state(4), 4, token)
    join(c, copy, 4, token, expect=1)
    check(not keys(copy), "the token has obtained a key")


@test(nodes=1, verify=False)
def a_repeated_join_fails_on_a_host_that_is_no_member(c):
    token, _ = begin_join(c, 2, "--learner")
    join(c, c.state(2), 2, token)
    start(c, 2)
    output = join(c, c.state(2), 9, token, expect=1).output
    check("member set-addr n2 127.0.0.9" in output, output)
    clone = shutil.copytree(c.state(2), c.state(2) + ".clone", ignore=lambda _, names: set(names) - {"config", "keys"})
    output = join(c, clone, 9, token, expect=1).output
    check("running at another address" in output and "is a clone" in output and "set-addr" not in output, output)

    c.cut(1, 2) # n2 keeps running, and does not learn of its removal
    c.member(1, "remove", "n2")
    for removed in token, invite(c, 2, "--learner"):
        output = join(c, c.state(2), 2, removed, expect=1).output
        check("no longer accepts the state directory" in output, output)


def run_learner(c):
    token, _ = begin_join(c, 2, "--learner")
    join(c, c.state(2), 2, token)
    start(c, 2)
    return token


def stop_learner(c):
    stop(c, 2)
    wait_until(lambda: not next(m["connected"] for m in c.status(1)["members"] if m["name"] == "n2"), 20, "n2 is down")


@test(nodes=1, verify=False)
def a_repetition_without_an_address_keeps_the_recorded_one(c):
    token = run_learner(c)
    stop_learner(c)
    for options in (), ("--advertise", address(c, 2)):
        run(PAXFS, "join", token, "--state", c.state(2), *options)
        check(address(c, 2) == "127.0.0.2:%d" % c.port, "the member has moved")
    first, listen = c.dir + "/first", "127.0.0.9:%d" % c.port
    run(PAXFS, "init", "--state", first, "--listen", listen)
    output = run(PAXFS, "init", "--state", first).output
    check("listening on " + listen in output, output)


@test(nodes=1, verify=False)
def a_join_from_a_copy_does_not_move_a_stopped_member(c):
    token = run_learner(c)
    stop_learner(c)
    copy = c.state(2) + ".copy"
    run("cp", "-a", c.state(2), copy)
    config = Path(copy, "config").read_text()
    output = join(c, copy, 9, token, expect=1).output
    check("is a clone" in output and Path(copy, "config").read_text() == config, output)
    check(address(c, 2) == "127.0.0.2:%d" % c.port, "the member has moved")

    moved = "127.0.0.8:%d" % c.port
    c.member(2, "set-addr", "n2", moved)
    c.member(1, "set-addr", "n2", moved)
    output = join(c, copy, 2, token, expect=1).output
    check("registered at another address" in output, output)
    for _ in range(2): # a script still has the first address
        join(c, c.state(2), 2, token)
    check(address(c, 2) == moved, "the member has moved back")


@test(nodes=1, verify=False)
def a_working_member_repeats_its_join_although_another_cluster_has_the_address_of_the_token(c):
    token = run_learner(c)
    other, listen = c.dir + "/other", "127.0.0.9:%d" % c.port
    run(PAXFS, "init", "--state", other, "--listen", listen)
    run(PAXFS, "start", "--state", other)
    try:
        output = join(c, c.state(2), 2, only_at(token, listen)).output
        check("first copies" not in output, output)
        c.stop(1)
        wait_until(lambda: not c.status(2)["leader"], 20, "n2 has no leader")
        output = join(c, c.state(2), 2, only_at(token, listen), expect=1).output
        check("no longer accepts the state directory" in output, output)
    finally:
        run(PAXFS, "stop", "--state", other)


@test(nodes=2, verify=False)
def a_rotation_without_a_quorum_advises_no_removal(c):
    c.stop(2)
    wait_until(lambda: not c.status(1)["leader"], 20, "n1 has no leader")
    output = run(PAXFS, "keys", "rotate", "--state", c.state(1), expect=1).output
    check("no quorum" in output and "member remove" not in output, output)
