"""The kernel caches the targets of symbolic links, which changes no result."""
import errno, os, re, signal

import outages
from files import errno_of, fresh, read, write
from harness import BIN, PAXFS, check, run, test, wait_until
from releases import Installation, released_programs
from snapshots import snapshot
from trees import as_user

CALLS = 200


def readlinks(c, k):
    found = re.search(rb'^paxfs_operation_duration_seconds_count\{operation="readlink"\} (\d+)',
                      read(c.mnt(k, ".paxfs", "metrics")), re.M)
    return int(found[1]) if found else 0


def point(link, target):
    os.symlink(target, link + ".new")
    os.rename(link + ".new", link)


def make_site(c, name):
    """Returns the paths of a link on nodes 1 and 2. Each target is a file that contains its name."""
    here, there = fresh(c, name)
    for target in "one", "two":
        write(os.path.join(here, target), target.encode())
    point(here + "/current", "one")
    return here + "/current", there + "/current"


def is_cached(c, k, link):
    before = readlinks(c, k)
    for _ in range(CALLS):
        os.stat(link)
    return readlinks(c, k) - before < CALLS // 10


def check_switch(here, there):
    for target in "two", "one":
        read(there)
        point(here, target)
        check(read(there) == target.encode(), "the link does not lead to " + target)


@test(shared=True)
def a_path_through_a_link_needs_no_request_and_follows_each_replacement(c):
    here, there = make_site(c, "site")
    check(is_cached(c, 2, there), "each stat reads the link")
    for _ in range(10):
        check_switch(here, there)


@test(shared=True)
def a_new_link_never_has_the_target_of_a_removed_one(c):
    here, there = fresh(c, "removed")
    held = {}
    try:
        for number in range(60):
            writer, reader = (here, there) if number // 10 % 2 else (there, here)
            target = "%02d" % number + "x" * (4093 if number % 3 == 0 else 0)
            os.symlink(target, writer + "/link")
            for top in reader, writer:
                check(os.readlink(top + "/link") == target, "link %d has a wrong target in %s" % (number, top))
                held[os.open(top + "/link", os.O_PATH | os.O_NOFOLLOW)] = target # the kernel keeps its inode
            os.unlink(writer + "/link")
        check(all(os.readlink("", dir_fd=fd) == target for fd, target in held.items()), "a target has changed")
    finally:
        for fd in held:
            os.close(fd)


@test(shared=True)
def snapshots_their_restores_and_the_stale_view_have_their_own_targets(c):
    here, there = make_site(c, "versions")
    kept = c.mnt(2, ".paxfs/snapshots/kept/versions/current")
    for target, other in ("one", "two"), ("two", "one"):
        point(here, target)
        snapshot(c, 1, "create", "kept")
        check(read(kept) == target.encode(), "the snapshot has the link of its deleted namesake")
        point(here, other)
        check((os.readlink(kept), os.readlink(there)) == (target, other), "the snapshot and the live link are confused")
        wait_until(lambda: os.readlink(c.mnt(2, ".paxfs/stale/versions/current")) == other, 30, "the view is current")
        run(PAXFS, "snapshot", "restore", "kept", os.path.dirname(here), "--in-place")
        check(os.readlink(there) == target, "the restored link has the later target")
        snapshot(c, 1, "delete", "kept")
        check(errno_of(os.readlink, kept) == errno.ENOENT, "a deleted snapshot still has its link")


@test(shared=True)
def a_user_inside_a_snapshot_cannot_read_a_link_that_root_has_just_read(c):
    make_site(c, "private")
    snapshot(c, 1, "create", "private")
    top = c.mnt(2, ".paxfs/snapshots/private/private")
    for _ in range(5):
        check(os.readlink(top + "/current") == "one", "root gets a wrong target")
        result = as_user("readlink", "-v", "current", cwd=top, expect=None)
        check("Permission denied" in result.output, str(result))


@test()
def cached_links_are_right_after_a_fallback_and_fail_on_a_stopped_mount(c):
    c.mount_with(2, "fallback=2")
    here, there = make_site(c, "outage")
    check(is_cached(c, 2, there), "each stat reads the link")
    c.check_equal()
    c.isolate(2)
    wait_until(lambda: c.status(2)["mount"]["fallback"], 30, "the mount falls back")
    point(here, "two")
    check(read(there) == b"one", "the mount does not show its own copy")
    c.heal()
    wait_until(lambda: not c.status(2)["mount"]["fallback"], 30, "the fallback ends")
    check(read(there) == b"two", "the link from the outage is still followed")

    outages.paxfs(c, 1, "fence", "n2")
    wait_until(lambda: "host_fenced" in outages.reasons(c, 2), 30, "the mount stops")
    wait_until(lambda: errno_of(os.readlink, there) == errno.EIO, 30, "the link fails")
    outages.paxfs(c, 1, "unfence", "n2")


@test()
def cached_links_survive_a_takeover(c):
    outages.need_takeover()
    here, there = make_site(c, "takeover")
    for number in None, signal.SIGKILL:
        read(there)
        outages.restart(c, 2, number)
        check(is_cached(c, 2, there), "each stat reads the link")
        check_switch(here, there)


@test(up=False)
def a_mount_of_the_last_release_is_kept_in_both_directions_and_caches_no_link(c):
    outages.need_takeover()
    last = released_programs(c)
    last.up()
    old = os.path.dirname(last.paxfs)
    host = Installation(c, 2, old)
    here, there = make_site(c, "upgrade")
    with open(there, "rb", 0) as held:
        for programs in BIN, old, BIN:
            host.restart(programs)
            check(os.pread(held.fileno(), 10, 0) == b"one", "the mount was not kept")
            check(not is_cached(c, 2, there), "the mount has changed its features")
            check_switch(here, there)

    for programs in BIN, old: # a new mount, and then the downgrade of the manual
        c.stop(2)
        host.install(programs)
        host.start(2)
        check(is_cached(c, 2, there) == (programs == BIN), "a new mount does not follow its daemon")
        check_switch(here, there)
