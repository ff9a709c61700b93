"""A copy of a member's disk acts as that member, and as no other, until a command excludes it."""
import shutil

from disk_copies import check_let_in, check_shut_out, copy_disk, with_keys_of
from harness import test, wait_until
from host_keys import LEARNER, add, await_connected, rotate
from light_member import invite
from token_use import try_token


def steal(c, k):
    """Returns a copy of the disk of node @k, which stays stopped."""
    c.check_equal()
    c.stop(k)
    return copy_disk(c, k)


@test(verify=False, unfinished=True)
def a_copied_disk_acts_as_its_member(c):
    check_let_in(c, 3, steal(c, 3))


@test(unfinished=True)
def the_keys_of_a_member_are_refused_under_another_name(c):
    for k, owner in (3, 1), (1, 3): # the host with the lower number dials
        c.stop(k)
        check_shut_out(c, k, with_keys_of(c, k, c.state(owner)))
        c.start(k)
        await_connected(c)


@test(unfinished=True)
def a_rotation_shuts_out_a_copied_disk(c):
    for k in 3, 1:
        copy = steal(c, k)
        c.start(k)
        await_connected(c)
        rotate(c, by=2)
        c.stop(k)
        check_shut_out(c, k, copy)
        check_shut_out(c, k, with_keys_of(c, k, copy)) # the first copy is also outdated
        c.start(k)


@test(unfinished=True)
def a_rotation_shuts_out_a_copied_disk_while_a_token_names_its_key(c):
    invite(c, 4, LEARNER)
    copy = steal(c, 3)
    c.start(3)
    await_connected(c)
    rotate(c)
    c.stop(3)
    check_shut_out(c, 3, with_keys_of(c, 3, copy))
    c.start(3)


@test(verify=False, unfinished=True)
def a_removal_shuts_out_a_copied_disk_also_as_an_absent_member(c):
    add(c, 4, LEARNER)
    copy = steal(c, 4)
    c.stop(3)
    c.member(1, "remove", "n4")
    check_shut_out(c, 4, copy)
    check_shut_out(c, 3, with_keys_of(c, 3, copy))
    c.start(3)
    await_connected(c)
    check_shut_out(c, 4, copy)


@test(unfinished=True)
def a_replacement_under_the_same_name_shuts_out_a_copied_disk(c):
    copy = steal(c, 3)
    wait_until(lambda: not c.status(1)["members"][2]["connected"], 20, "n3 is down")
    token = max(c.member(1, "replace", "n3", "n3").output.split(), key=len)
    check_shut_out(c, 3, copy)
    shutil.rmtree(c.state(3))
    try_token(c, token, 3, c.state(3))
    c.start(3)
    await_connected(c)
    c.stop(3)
    check_shut_out(c, 3, copy)
    check_shut_out(c, 3, with_keys_of(c, 3, copy))
    c.start(3)
