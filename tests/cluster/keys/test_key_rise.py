"""The rise gives each host its own key, without an interruption, and ends the shared key and the open tokens."""
import json, re

from disk_copies import check_shut_out, copy_disk, with_keys_of, write_news
from harness import check, test
from host_keys import LEARNER, add, await_connected, files_with, has_secret, rotate, token_secret
from light_member import invite
from outages import paxfs
from releases import FLOOR, finish, level, released_programs
from shared_key import await_risen, programs_without_own_keys, read_shared_key, upgrade
from token_use import check_refused
from trees import read
from writers import Load


def connection_events(c):
    return {k: re.findall(r"event=peer_(?:down|connected) .*", c.log(k)) for k in c.running()}


def check_rise_under_load(c, previous):
    previous.up(has_light=True)
    write_news(c, 1) # an empty filesystem would rise immediately
    key = read_shared_key(c)
    tokens = [json.loads(previous.command(1, "member", "add", "n5", LEARNER, "--json"))["token"]]
    upgrade(c, (1, 2, 4))
    tokens.append(invite(c, 6, LEARNER))
    c.stop(3)
    before_rise = copy_disk(c, 3)
    c.start(3)
    await_connected(c)

    load = Load(c, c.running())
    load.await_progress(10)
    events = connection_events(c)
    check(level(c, 1) == FLOOR, "the cluster has risen too early")
    finish(c, 2)
    await_risen(c, key)
    load.await_progress(20)
    for k, now in connection_events(c).items():
        check(now == events[k], "a connection of n%d has changed: %s" % (k, now[len(events[k]):]))
    load.end()
    load.check_kept(4)

    check(not files_with(c.state(1), key), "the disk still has the shared key")
    paxfs(c, 1, "backup", c.dir + "/backup")
    for secret in key, *map(token_secret, tokens):
        check(not has_secret(read(c.dir + "/backup"), secret), "a new backup contains an old secret")
    for token in tokens:
        check_refused(c, token)
    c.stop(3)
    check_shut_out(c, 3, with_keys_of(c, 3, before_rise))
    c.start(3)
    add(c, 5, LEARNER)
    rotate(c)


@test(up=False, verify=False, unfinished=True)
def the_last_release_rises_under_load_and_its_secrets_end(c):
    check_rise_under_load(c, released_programs(c))


@test(up=False, verify=False, unfinished=True)
def the_previous_level_rises_under_load_and_its_secrets_end(c):
    check_rise_under_load(c, programs_without_own_keys(c))


@test(nodes=2, up=False, unfinished=True)
def the_last_release_with_an_arbiter_rises_without_a_command(c):
    previous = released_programs(c)
    previous.up()
    previous.dev("add", "--arbiter")
    key = read_shared_key(c)
    upgrade(c, (3, 1, 2))
    await_risen(c, key)
    upgrade(c, (3, 1, 2)) # the connections from before the rise end
    rotate(c)
