"""State directories on XFS and Btrfs: the tests of full disks, and the blocks that XFS allocates beyond the end of a
growing file (base/in_place.h)."""
import contextlib, fcntl, functools, glob, os, stat, struct, time

import light_member as light
from files import MIB
from harness import PAXFS, TESTS, check, run, test, wait_until
from transfers import await_patch, outrun_logs, prepare, write

EXCESS_MAX = 5 * MIB # a write in progress reserves up to 4 MiB before it raises the size

FULL_DISK_TESTS = (
    "backup.a_slow_backup_takes_no_room_that_its_host_needs",
    "capacity.a_nearly_full_filesystem_is_degraded_until_files_are_deleted",
    "catch_up.a_joining_host_that_hangs_does_not_fill_the_disks_of_other_hosts",
    "faults.a_host_whose_disk_is_filled_waits_alone_and_comes_back_by_itself",
    "full_host.a_daemon_that_restarts_on_a_full_disk_is_suspended_and_keeps_its_open_files",
    "full_host.a_host_that_boots_with_a_full_disk_mounts_and_resumes_by_itself",
    "full_host.a_start_that_needs_disk_space_waits_for_it_and_keeps_the_open_files",
    "full_host.a_host_that_started_on_a_full_disk_can_do_so_again",
    "light_faults.the_cache_leaves_space_on_its_disk_and_gives_way_to_other_files",
    "light_faults.the_cache_gives_way_to_a_compaction_and_is_bypassed_without_space",
    "light_transfer.a_transfer_that_does_not_fit_succeeds_once_there_is_space",
    "space.a_full_cluster_says_so_on_every_host_and_deletes_make_room",
    "space.who_deletes_a_file_of_a_full_cluster_can_write_another",
    "space.a_host_with_a_small_disk_catches_up_without_filling_it",
    "space.a_host_without_room_for_two_states_gets_the_one_it_needs",
    "space.a_host_whose_own_log_fills_its_disk_comes_back_by_itself",
    "space.who_is_slow_to_take_the_files_does_not_fill_the_disk_of_who_gives_them",
    "space.files_on_their_way_make_room_on_a_disk_that_gets_full",
    "space.a_state_that_was_set_aside_goes_where_the_new_one_has_no_room",
    "space.a_host_without_room_for_the_files_says_so_and_has_them_once_there_is",
    "incremental.a_host_without_room_for_the_changes_replaces_its_store",
    "thin_leaves.thin_leaves_end_in_enospc_before_the_disk_is_full",
)


def variant_of(function, filesystem):
    """A copy of the test @function whose disks have @filesystem."""
    @functools.wraps(function)
    def variant(c):
        c.filesystem = filesystem
        function(c)
    variant.__name__, variant.__module__ = "on_%s_%s" % (filesystem, function.__name__), __name__
    if variant.alone is None:
        variant.alone = function.__globals__.get("TIMED", False)
    return variant


def variants():
    """The runner calls this when it has loaded all test files."""
    return [variant_of(TESTS[name], filesystem) for filesystem in ("xfs", "btrfs") for name in FULL_DISK_TESTS]


def excess(c, k):
    """{path: bytes beyond its end} of the files on its disk that node @k has open, including deleted ones."""
    found, disk = {}, os.stat(c.state(k)).st_dev
    for link in glob.glob("/proc/%d/fd/*" % c.pid(k)):
        with contextlib.suppress(FileNotFoundError):
            path = os.readlink(link)
            if path.startswith(c.state(k)) and stat.S_ISREG((s := os.stat(link)).st_mode) and s.st_dev == disk:
                found[path] = s.st_blocks * 512 - os.stat(link).st_size # the file may grow meanwhile
    return found


def check_no_excess(c, k):
    for path, size in excess(c, k).items():
        # A new segment of the log is allocated before it gets its size.
        check(size <= EXCESS_MAX or "/wal/" in path, "%s has %d KiB beyond its end" % (path, size >> 10))


def fill_most(c):
    """Fills 88 % of the size that df shows at first."""
    wait_until(lambda: c.status(1)["space"]["capacity"], 20, "a capacity")
    size, count = os.statvfs(c.mnt(1)).f_blocks, 0
    while (df := os.statvfs(c.mnt(1))).f_blocks - df.f_bfree < 0.88 * size:
        check(df.f_blocks > 0.9 * size, "the size fell from %d to %d blocks" % (size, df.f_blocks))
        write(c.mnt(1, "file%d" % count), 4)
        count += 1
        check_no_excess(c, 1)


@test(nodes=1, up=False)
def a_new_store_on_xfs_keeps_its_capacity(c):
    c.filesystem = "xfs"
    fill_most(c.give_disks(400 * MIB).up())


@test(nodes=1, up=False)
def a_store_with_blocks_beyond_its_end_on_xfs_regains_its_capacity(c):
    """XFS has left such blocks in the stores of version 0.14.1."""
    c.filesystem = "xfs"
    c.give_disks(1024 * MIB).up()
    write(c.mnt(1, "old"), 48)
    c.stop(1)
    store = c.state(1, "store.1", "data.mdb")
    run("fallocate", "--keep-size", "--offset", os.path.getsize(store), "--length", 200 * MIB, store)
    c.start(1)
    check_no_excess(c, 1)
    wait_until(lambda: (s := c.status(1)["space"])["capacity"] > 0.95 * s["own_capacity"], 30, "the capacity is back")
    fill_most(c)


@test(up=False, limit=180)
def transfers_compactions_and_caches_on_xfs_take_no_more_than_their_size(c):
    def watching(k):
        return light.repeating(lambda: (check_no_excess(c, k), time.sleep(0.005)))
    c.filesystem = "xfs"
    victim, other = prepare(c, 600 * MIB)
    c.give_disk(light.LIGHT, 600 * MIB)
    light.add(c, light.LIGHT, 64 * MIB)
    with watching(light.LIGHT):
        light.read(c, "cold")
    with watching(victim), light.repeating(lambda: write(c.mnt(other, "hot"), 8)):
        run(PAXFS, "compact", "--state", c.state(victim), timeout=120)
    c.stop(victim)
    outrun_logs(c, victim, other)
    before = len(c.log(victim))
    c.start(victim, expect=None)
    with watching(victim):
        await_patch(c, victim, before)


def has_extent_beyond_end(path):
    fs_ioc_fiemap, header = 0xC020660B, struct.Struct("QQIIII")
    with open(path, "rb") as f:
        return header.unpack(fcntl.ioctl(f, fs_ioc_fiemap, header.pack(1 << 40, 1 << 60, 0, 0, 0, 0)))[3] > 0


@test(nodes=1, up=False)
def backup_files_on_xfs_have_no_block_beyond_their_end(c):
    c.filesystem = "xfs"
    c.give_disks(400 * MIB).up()
    check(has_extent_beyond_end(c.state(1, "store.1", "data.mdb")), "the store has no such block")
    directory = c.state(1, "backups")
    for verb in "init", "run":
        run(PAXFS, "backup", verb, directory, "--state", c.state(1))
    files = [os.path.join(parent, name) for parent, _, names in os.walk(directory) for name in names]
    check(files, "the backup has no files")
    for path in files:
        check(not has_extent_beyond_end(path), "%s has a block beyond its end" % path)


@test(nodes=1, up=False)
def a_compaction_on_btrfs_counts_uncommitted_data(c):
    c.filesystem = "btrfs"
    c.give_disks(400 * MIB)
    run("mount", "-o", "remount,commit=300", c.state(1))
    c.up()
    write(c.mnt(1, "file"), 1)
    filler = c.state(1, "filler")
    run("dd", "if=/dev/zero", "of=" + filler, "bs=1M", "count=%d" % (c.disk_usage(1).free // MIB - 24))
    output = run(PAXFS, "compact", "--state", c.state(1), expect=1).output # it must leave 1/16 of the disk
    check("space" in output, "the compaction has failed for another reason: %s" % output)
    os.unlink(filler)
    c.disk_usage(1)
    wait_until(lambda: run(PAXFS, "compact", "--state", c.state(1), expect=None).code == 0, 20, "a compaction fits")
