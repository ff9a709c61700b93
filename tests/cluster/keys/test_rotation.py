"""`paxfs keys rotate` renews the key of every host, and hosts join, rejoin and recover with such keys."""
import os, shutil, signal

from disk_copies import write_news
from harness import check, test, wait_until
from host_keys import ARBITER, LEARNER, LIGHT, add, await_connected, check_own_keys, keys_of, rotate, secrets_in
from light_member import invite, prepare_node
from outages import paxfs
from rejoining import await_back, member
from token_use import check_refused, only_at, try_token
from trees import read
from writers import Load


@test(nodes=2, unfinished=True)
def a_rotation_renews_the_key_of_every_role_under_load(c):
    for k, role in (3, ARBITER), (4, LIGHT), (5, LEARNER):
        add(c, k, role)
    check_own_keys(keys_of(c, c.running()))
    load = Load(c, c.data_hosts())
    for by in c.data_hosts():
        load.await_progress(5)
        rotate(c, by)
    load.await_progress(5)
    load.end()
    for k in c.numbers(): # only the stored keys remain
        c.kill(k)
    c.dev("up", 5)
    await_connected(c)
    load.check_kept(4)


def check_rotation_fails(c, by, k):
    output = paxfs(c, by, "keys", "rotate", expect=1).output
    check("has not finished on n%d." % k in output and "revoked" not in output, output)


@test(unfinished=True)
def a_rotation_fails_and_names_the_member_that_is_down(c):
    add(c, 4, LIGHT)
    for k in 3, 4:
        c.kill(k)
        check_rotation_fails(c, 1, k)
        c.start(k)
        await_connected(c)
        rotate(c, by=2)


@test(up=False, unfinished=True)
def a_rotation_fails_and_names_the_member_with_a_frozen_disk(c):
    c.give_disk(3, 256 << 20)
    c.up()
    c.freeze_disk(3)
    check_rotation_fails(c, 1, 3)
    unfinished = keys_of(c, (1, 2, 3))
    c.thaw_disk(3)
    rotate(c, by=2)
    for k, keys in unfinished.items():
        check(secrets_in(c.state(k))[0] not in keys, "n%d uses a key that existed before the second command" % k)


@test(unfinished=True)
def a_member_that_could_not_store_its_new_key_renews_it_after_a_restart(c):
    rotate(c)
    add(c, 4, LEARNER)
    before = keys_of(c, c.running())
    os.mkdir(c.state(4, "keys.new")) # in the way of the next version
    check_rotation_fails(c, 1, 4)
    c.kill(4)
    os.rmdir(c.state(4, "keys.new"))
    c.start(4)
    wait_until(lambda: all(len(keys) == 1 and keys != before[k] for k, keys in keys_of(c, before).items()), 20,
               "each host has a new key")


@test(verify=False, unfinished=True)
def a_rotation_succeeds_once_the_missing_member_is_removed(c):
    add(c, 4, LEARNER)
    c.signal(4, signal.SIGSTOP) # it is still connected when the rotation begins
    check_rotation_fails(c, 1, 4)
    c.kill(4)
    c.member(1, "remove", "n4")
    rotate(c)


@test(nodes=1, unfinished=True)
def an_interrupted_join_is_finished_with_the_key_of_the_host(c):
    token = invite(c, 2, LEARNER)
    prepare_node(c, 2)
    try_token(c, only_at(c, token, 2), 2, c.state(2), expect=1) # no daemon listens there
    key = secrets_in(c.state(2))
    twin, keyless = (shutil.copytree(c.state(2), os.path.join(c.dir, name)) for name in ("twin", "keyless"))
    try_token(c, token, 2, twin) # for node 2, the reply is lost

    os.unlink(keyless + "/keys") # the token and the node ID are not enough
    try_token(c, token, 9, keyless, expect=1)
    check(member(c, 1, "n2")["address"] == "127.0.0.2:%d" % c.port, "the token has changed the address")
    check_refused(c, token, "another host has joined as n2")
    check_rotation_fails(c, 1, 2)

    try_token(c, token, 2, c.state(2))
    check(secrets_in(c.state(2)) == key, "the repetition has made another key")
    c.start(2)
    await_connected(c)
    rotate(c)
    try_token(c, token, 2, c.state(2))
    try_token(c, token, 2, twin, expect=1)


@test(unfinished=True)
def a_host_rejoins_after_a_rotation_and_the_loss_of_its_log(c):
    for k in 3, 1:
        rotate(c, by=2)
        name, secret = write_news(c, k)
        former = member(c, 2, "n%d" % k)["node_id"]
        c.kill(k)
        shutil.rmtree(c.state(k, "wal"))
        c.start(k)
        await_back(c, k, 2, former)
        await_connected(c)
        check(read(c.mnt(k, name)) == secret.encode(), "n%d reads other contents" % k)
    rotate(c)


@test(unfinished=True)
def a_host_without_its_log_rejoins_under_a_leader_that_joined_in_its_absence(c):
    former = member(c, 1, "n3")["node_id"]
    c.kill(3)
    shutil.rmtree(c.state(3, "wal"))
    newcomer = c.replace(2)
    if c.leader() == 1:
        paxfs(c, 1, "leader", "transfer")
    check(c.leader() == newcomer, "n%d does not lead" % newcomer)
    c.start(3)
    await_back(c, 3, 1, former)


@test(nodes=1, unfinished=True)
def a_join_that_has_lost_its_reply_is_finished_with_a_token_from_before_a_rotation(c):
    token = invite(c, 2, LEARNER)
    rotate(c)
    prepare_node(c, 2)
    try_token(c, only_at(c, token, 2), 2, c.state(2), expect=1) # no daemon listens there
    try_token(c, token, 2, shutil.copytree(c.state(2), os.path.join(c.dir, "twin")))
    c.stop(1)
    c.start(1) # which reviews its earlier keys
    try_token(c, token, 2, c.state(2))
    c.start(2)
    await_connected(c)
    wait_until(lambda: not secrets_in(c.state(1), "retired"), 10, "n1 has erased its earlier key")


@test(verify=False, unfinished=True)
def old_hosts_stop_after_a_recovery_and_a_rotation(c):
    rotate(c)
    name, secret = write_news(c, 1)
    c.check_equal()
    for k in 2, 3, 1:
        c.kill(k)
    paxfs(c, 1, "recover", "--force-new-cluster")
    c.start(1)
    rotate(c)
    c.stop(1)
    c.start(1)
    for k in 2, 3:
        paxfs(c, k, "start", expect=None)
        wait_until(lambda: os.path.exists(c.state(k, "copied")) and not c.pid(k), 30, "n%d stops as outdated" % k)
        output = paxfs(c, k, "start", expect=1).output
        check("n1 was recovered as a new cluster" in output, output)
    add(c, 4, LEARNER)
    check(read(c.mnt(4, name)) == secret.encode(), "n4 reads other contents")
    rotate(c, by=4)
