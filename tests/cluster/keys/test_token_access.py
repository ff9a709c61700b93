"""What a join token and the founders' key are worth, and which secrets a backup, a debug archive and a disk contain."""
import gzip, os, shutil

import trees
from clocks import HOUR, set_clock, start_with_clock
from disk_copies import check_shut_out, copy_disk, write_news
from harness import PAXFS, check, run, test, wait_until
from host_keys import (LEARNER, add, await_connected, await_erased, files_with, has_secret, init_founder, init_founders,
                       join, rotate, secrets_in, token_secret)
from light_member import invite
from outages import paxfs
from token_use import check_refused, only_at, try_token


@test(unfinished=True)
def an_open_token_admits_one_host(c):
    token = add(c, 4, LEARNER)
    name, secret = write_news(c, 1)
    check(trees.read(c.mnt(4, name)) == secret.encode(), "n4 reads other contents")
    check(token_secret(token) not in secrets_in(c.state(4))[0], "the key of n4 is that of its token")
    check_refused(c, token, "another host has joined as n4")


@test(nodes=1, verify=False, unfinished=True)
def an_open_token_expires_after_a_day_and_a_repetition_does_not_extend_it(c):
    c.stop(1)
    start_with_clock(c, 1)
    early, late = invite(c, 2, LEARNER), invite(c, 3, LEARNER)
    set_clock(c, 1, 23 * HOUR)
    try_token(c, early, 2)
    repeated = invite(c, 3, LEARNER)
    set_clock(c, 1, 24 * HOUR + 60)
    for token in late, repeated:
        check_refused(c, token, "expired")


@test(unfinished=True)
def no_token_of_a_cancelled_invitation_admits_a_host(c):
    tokens = [invite(c, 4, LEARNER) for _ in range(2)]
    c.member(2, "remove", "n4")
    c.check_equal()
    for token in tokens:
        check_refused(c, token, "rejected this host's key")
    fresh = invite(c, 4, LEARNER)
    for token in tokens:
        check_refused(c, token, "rejected this host's key")
    join(c, 4, fresh)


@test(nodes=1, verify=False, unfinished=True)
def a_used_token_admits_nobody_after_its_host_was_removed(c):
    token = add(c, 2, LEARNER)
    c.member(1, "remove", "n2")
    invite(c, 2, LEARNER)
    check_refused(c, token)


@test(verify=False, unfinished=True)
def each_token_of_a_repeated_invitation_is_valid_until_one_is_used(c):
    for used in range(3):
        k = 4 + used
        tokens = [max(c.member(by, "add", "n%d" % k, LEARNER).output.split(), key=len) for by in (1, 2, 3)]
        check(len(set(map(token_secret, tokens))) == 3, "a host has repeated a secret, so the cluster stores it")
        try_token(c, tokens.pop(used), k)
        for token in tokens:
            check_refused(c, token, "another host has joined as n%d" % k)


@test(verify=False, unfinished=True)
def a_token_outlasts_rotations_and_restarts(c):
    first = invite(c, 4, LEARNER)
    rotate(c)
    second = invite(c, 5, LEARNER)
    rotate(c, by=2)
    for k in 1, 2, 3:
        c.stop(k)
        c.start(k)
    await_connected(c)
    join(c, 4, only_at(c, first, 3))
    rotate(c, by=4)
    join(c, 5, second)
    for k in c.running():
        wait_until(lambda: not secrets_in(c.state(k), "retired"), 10, "n%d has erased its previous keys" % k)


@test(nodes=1, verify=False, unfinished=True)
def a_token_does_not_join_another_cluster_at_the_same_address(c):
    token = invite(c, 2, LEARNER)
    c.down()
    c.up()
    invite(c, 2, LEARNER)
    check_refused(c, token)


@test(up=False, unfinished=True)
def the_founders_key_admits_nobody_once_the_cluster_has_formed(c):
    key = init_founders(c)
    unformed = copy_disk(c, 3) # it even has the node ID
    c.up()
    await_erased(c, key)
    c.stop(3)
    check_shut_out(c, 3, unformed)
    init_founder(c, 3, c.dir + "/again")
    check_shut_out(c, 3, c.dir + "/again")
    c.start(3)
    await_connected(c)


def make_secrets(c):
    """Returns {description: secret} for a used token, two open ones, and the old and new keys of all hosts."""
    tokens = {"the used token": add(c, 4, LEARNER), "the open token": invite(c, 5, LEARNER),
              "the repeated token": invite(c, 5, LEARNER)}
    secrets = {name: token_secret(token) for name, token in tokens.items()}
    secrets.update({"the old key of n%d" % k: secrets_in(c.state(k))[0] for k in c.running()})
    paxfs(c, 1, "keys", "rotate")
    return secrets | {"the key of n%d" % k: secrets_in(c.state(k))[0] for k in c.running()}


@test(unfinished=True)
def backups_and_debug_archives_contain_no_secret(c):
    secrets = make_secrets(c)
    _, news = write_news(c, 1)
    paxfs(c, 1, "snapshot", "create", "now")
    for k in 1, 4:
        whole, snapshot, debug = ("%s/%d.%s" % (c.dir, k, kind) for kind in ("whole", "snapshot", "tar.gz"))
        paxfs(c, k, "backup", whole)
        paxfs(c, k, "backup", snapshot, "--snapshot", "now")
        paxfs(c, k, "debug", debug)
        for path, data, expected in ((whole, trees.read(whole), news), (snapshot, trees.read(snapshot), news),
                                     (debug, gzip.decompress(trees.read(debug)), "event=keys_changed")):
            check(expected.encode() in data, "the search cannot see the contents of %s" % path)
            found = [name for name, secret in secrets.items() if has_secret(data, secret)]
            check(not found, "%s contains %s" % (path, found))


@test(verify=False, unfinished=True)
def a_disk_contains_no_token_and_no_key_of_another_host(c):
    secrets = make_secrets(c)
    for k in c.running():
        c.stop(k)
    for k in c.numbers():
        check(files_with(c.node(k), secrets["the key of n%d" % k]) == [c.state(k, "keys")], "not just in `keys`")
        found = files_with(c.node(k), *(secret for name, secret in secrets.items() if not name.endswith("of n%d" % k)))
        check(not found, "%s contain a token or the key of another host" % found)


@test(verify=False, unfinished=True)
def a_restored_backup_is_a_cluster_of_its_own_that_hosts_can_join(c):
    name, secret = write_news(c, 1)
    old_token, backup = invite(c, 4, LEARNER), c.dir + "/backup"
    paxfs(c, 1, "backup", backup)

    c.stop(3) # the restored host takes its name and its address
    run(PAXFS, "restore", backup, "--new-cluster", "--name", "n3", "--listen", "127.0.0.3:%d" % c.port,
        "--state", c.dir + "/restored")
    shutil.copy(c.dir + "/restored/keys", forged := copy_disk(c, 3))
    check_shut_out(c, 3, forged)
    for k in 1, 2:
        c.stop(k)
        shutil.rmtree(c.state(k))
    shutil.rmtree(c.state(3))
    os.rename(c.dir + "/restored", c.state(3))
    c.start(3)

    check_refused(c, old_token)
    for k in 1, 2:
        try_token(c, max(c.member(3, "add", "n%d" % k).output.split(), key=len), k, c.state(k))
        c.start(k)
        await_connected(c)
        check(trees.read(c.mnt(k, name)) == secret.encode(), "n%d reads other contents" % k)
    rotate(c)
    c.check_equal()
