"""A member that cannot promise the next feature level delays its rise, and affects nothing else."""
import contextlib, functools, os, time
from concurrent.futures import ThreadPoolExecutor

import harness, light_member
from files import MIB
from harness import check, run, test, wait_until
from releases import LEVEL, finish, level

BLOCKED = 3 # it is restarted last, so it does not lead
DISK_SIZE = 2048 * MIB # a small disk has no room for write-behind


def upgrade(c, k):
    """Node @k then supports one more feature level."""
    c.stop(k)
    c.start(k, env=dict(c.environment(), PAXFS_UNFINISHED="1"))


def await_connections(c):
    for k in c.numbers():
        wait_until(lambda: all(m["connected"] for m in c.status(k)["members"]), 20, "n%d is connected to all" % k)


@contextlib.contextmanager
def immutable(path):
    run("chattr", "+i", path)
    try:
        yield
    finally:
        run("chattr", "-i", path)


@contextlib.contextmanager
def mounted_read_only(path):
    run("mount", "--bind", "-o", "ro", path, path)
    try:
        yield
    finally:
        run("umount", path)


def beside_a_writer(c, writer, *functions):
    """Runs @functions concurrently, and returns their results. The writer must keep write-behind meanwhile."""
    with open(c.claim(writer, "own") + "/log", "ab", buffering=0) as log, ThreadPoolExecutor() as pool:
        before, count = c.changes_made(writer), 0
        commands = [pool.submit(function) for function in functions]
        while not all(command.done() for command in commands):
            log.write(b"line\n")
            count += 1
            time.sleep(0.05)
        behind = c.changes_made(writer) - before
    check(behind > count / 2, "only %d of %d appends used write-behind" % (behind, count))
    return [command.result() for command in commands]


def refusals_beside_a_writer(c, writer, *askers):
    """Runs `upgrade finish` on the nodes @askers, and returns their errors."""
    return beside_a_writer(c, writer, *(functools.partial(finish, c, k, expect=1) for k in askers))


def check_says(text, *parts):
    check(all(part in text for part in parts), "%s is not in: %s" % (parts, text))


def await_level(c, wanted):
    """After a change of the leader, the automatic rise waits for a minute."""
    wait_until(lambda: all(level(c, k) == wanted for k in c.numbers()), 70, "feature level %d" % wanted)


def check_unwritable_file(c, protect, name, error):
    """In a filesystem without files, the leader begins the rise immediately."""
    c.give_disk(BLOCKED, DISK_SIZE)
    c.up()
    with protect(c.state(BLOCKED, name)):
        for k in c.numbers():
            upgrade(c, k)
        wait_until(lambda: "event=level_not_noted" in c.log(BLOCKED), 20, "the automatic rise has begun")
        await_connections(c)
        other = 3 - c.leader() if c.leader() != BLOCKED else 1
        remote, local = refusals_beside_a_writer(c, other, other, BLOCKED)
        check_says(remote, "n3 has not written feature level %d" % (LEVEL + 1), "config and wal/format", "immutable")
        check_says(local, "n3 cannot write feature level", c.state(BLOCKED), error, "lsattr")
        check([level(c, k) for k in c.numbers()] == [LEVEL] * 3, "the level has risen without a promise")
        check(c.log(BLOCKED).count("event=level_not_noted") == 1, "each attempt is logged")
    await_level(c, LEVEL + 1)


@test(up=False, limit=180)
def an_immutable_config_delays_only_the_rise(c: harness.Cluster) -> None:
    check_unwritable_file(c, immutable, "config", "Operation not permitted")


@test(up=False, limit=180)
def a_read_only_log_format_delays_only_the_rise(c: harness.Cluster) -> None:
    check_unwritable_file(c, mounted_read_only, "wal/format", "busy")


def up_and_upgraded(c):
    """The file delays the automatic rise by a minute."""
    c.give_disk(BLOCKED, DISK_SIZE)
    c.up()
    open(c.mnt(1, "file"), "w").close()
    for k in c.numbers():
        upgrade(c, k)
    await_connections(c)


def finish_again(c, wanted):
    wait_until(lambda: "is finished" in finish(c, 1, expect=None), 30, "the rise")
    await_level(c, wanted)


@test(up=False, limit=180)
def a_full_disk_delays_only_the_rise(c: harness.Cluster) -> None:
    up_and_upgraded(c)
    filler = c.state(BLOCKED, "filler")
    run("fallocate", "--length", c.disk_usage(BLOCKED).free - MIB, filler)
    run("dd", "if=/dev/zero", "of=" + filler + "2", "bs=1k", expect=1)
    wait_until(lambda: "disk_short" in str(c.status(1)["reasons"]), 20, "n1 knows of the full disk")
    for refusal in refusals_beside_a_writer(c, 2, 1, BLOCKED):
        check_says(refusal, "the disk of n3 is full", "free space")
    os.unlink(filler)
    finish_again(c, LEVEL + 1)


@test(up=False, limit=180)
def a_frozen_disk_delays_only_the_rise(c: harness.Cluster) -> None:
    up_and_upgraded(c)
    c.freeze_disk(BLOCKED)
    check_says(refusals_beside_a_writer(c, 2, 1)[0], "n3 has not written", "that the disk responds")
    c.thaw_disk(BLOCKED)
    finish_again(c, LEVEL + 1)


@test(up=False, limit=180)
def a_light_member_finishes_the_upgrade_beside_a_claim(c: harness.Cluster) -> None:
    up_and_upgraded(c)
    c.claim(2, "own")
    light_member.join(c)
    c.start(light_member.LIGHT, env=dict(c.environment(), PAXFS_UNFINISHED="1"))
    await_connections(c)
    wait_until(lambda: "is finished" in finish(c, light_member.LIGHT, expect=None), 30, "the rise")
    await_level(c, LEVEL + 1)
