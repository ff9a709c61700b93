"""Removed volumes yield their space to a call that would fail, after everything else that can."""
import errno, os, shutil
from concurrent.futures import ThreadPoolExecutor

import outages
from files import MIB, errno_of, read
from full_disks import fill_completely, small
from harness import PAXFS, check, run, test, wait_until
from snapshots import snapshot, snapshot_names
from unconfirmed import Call
from volumes import Service, create_with_file, data, equal, purges_in, removed, volume, write


def free(c):
    return shutil.disk_usage(c.mnt(1)).free


def remove_volumes(c, names, size):
    """Their files belong to another user, as those of a database do."""
    for name in names:
        create_with_file(c, name, size)
        run("chown", "-R", "999", data(c, 1, name))
        os.chmod(data(c, 1, name), 0o700)
        volume(c, 1, "remove", name)


def append(path, size):
    with open(path, "ab") as f:
        f.write(os.urandom(size))


def use_up(c, path, left):
    while free(c) > left:
        append(path, MIB // 2)


@test(up=False, unfinished=True, limit=180)
def snapshots_yield_first_then_the_files_of_an_absent_host_then_removed_volumes(c):
    def kept_bytes():
        return c.status(1)["space"]["held_bytes"]

    outages.prepare(small(c), write_behind=False)
    remove_volumes(c, ("older", "newer"), 10 * MIB)
    path = c.mnt(1, "big")
    equal(write(c.mnt(3, "open"), os.urandom(8 * MIB)), 0)
    with outages.pause(c, 3): # the cluster cannot know which files it has open
        os.unlink(c.mnt(1, "open"))
        wait_until(lambda: c.status(1)["space"]["used"] < 26 * MIB, 30, "the file of the absent host counts as free")
        equal(write(c.mnt(1, "deleted"), os.urandom(8 * MIB)), 0)
        snapshot(c, 1, "schedule", "automatic")
        wait_until(lambda: len(snapshot_names(c, 1)) >= 2, 30, "the automatic snapshots")
        snapshot(c, 1, "schedule", "off")
        os.unlink(c.mnt(1, "deleted"))
        wait_until(lambda: c.status(1)["snapshots"]["held_bytes"] >= 8 * MIB, 20, "they hold the deleted file")

        use_up(c, path, 12 * MIB)
        wait_until(lambda: not snapshot_names(c, 1), 20, "the snapshots yield")
        check(kept_bytes() >= 8 * MIB, "the file of the absent host yielded to no call")
        use_up(c, path, 3 * MIB)
        check(kept_bytes() < MIB, "the file of the absent host did not yield")
        with Service(c, 1) as service:
            service.expect("ok", "maintain")
        equal(removed(c), ["newer", "older"])
        append(path, 6 * MIB)
        equal(removed(c), ["newer"])
    equal(purges_in(c.log(1)), [("older", "space")])
    volume(c, 1, "undelete", "newer")
    equal(len(read(data(c, 1, "newer", "f"))), 10 * MIB)


@test(up=False, unfinished=True)
def three_hosts_that_lack_space_together_purge_only_the_volumes_that_they_need(c):
    remove_volumes(small(c), "abcd", 10 * MIB)
    use_up(c, c.mnt(1, "big"), 2 * MIB)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda k: append(c.mnt(k, "from%d" % k), 2 * MIB), (1, 2, 3)))
    equal(removed(c), list("bcd"))


@test(nodes=1, up=False, unfinished=True)
def no_volume_is_purged_for_a_call_that_it_cannot_help(c):
    remove_volumes(small(c), ["held"], 10 * MIB)
    snapshot(c, 1, "create", "holds-it")
    remove_volumes(c, ["free"], 10 * MIB)
    volume(c, 1, "create", "limited", "--size", "1M")
    equal(write(data(c, 1, "limited", "f"), bytes(2 * MIB)), errno.EDQUOT)
    use_up(c, c.mnt(1, "big"), 4 * MIB)
    with open(c.mnt(1, "allocated"), "wb") as f:
        equal(errno_of(os.posix_fallocate, f.fileno(), 0, 30 * MIB), errno.ENOSPC)
    with open(data(c, 1, "limited", "f"), "r+b") as f:
        equal(errno_of(os.posix_fallocate, f.fileno(), 0, 8 * MIB), errno.EDQUOT)
    equal(removed(c), ["free", "held"])

    fill_completely(c.mnt(1, "big"))
    equal(removed(c), ["held"])
    run(PAXFS, "snapshot", "delete", "holds-it", "--state", c.state(1))
    append(c.mnt(1, "big"), 6 * MIB)
    equal(removed(c), [])


@test(nodes=1, up=False, unfinished=True)
def too_many_extended_attributes_are_refused_and_cost_no_volume(c):
    def add_attributes():
        for number in range(100):
            os.setxattr(path, "user.%d" % number, bytes(30000))

    remove_volumes(small(c), ["kept"], 10 * MIB)
    path = c.mnt(1, "file")
    equal(write(path), 0)
    Call("setxattr", add_attributes).check_fails(errno.ENOSPC)
    use_up(c, c.mnt(1, "big"), 2 * MIB)
    Call("setxattr on a nearly full filesystem", add_attributes).check_fails(errno.ENOSPC)
    equal(removed(c), ["kept"])
