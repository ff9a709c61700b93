"""A light member joins and catches up through a transfer of stubs."""
import os, re, shutil

import outages, trees
import light_member as light
from corruption import environment, flip_all
from harness import check, run, test, wait_until
from inotify import ATTRIB, Watch
from light_member import CHUNK, LIGHT, MIB, await_log, check_read, check_store, counting, create
from snapshots import snapshot
from transfers import sizes
from writers import Load

XATTR_SIZE = 32 << 10


def check_same_tree(c, *path):
    differences = trees.differences(trees.describe(c.mnt(1, *path)), trees.describe(c.mnt(LIGHT, *path)))
    check(not differences, "the light member has a different tree: %.500s" % differences)


def await_transfers(c, count):
    wait_until(lambda: outages.transfers(c, LIGHT) >= count, 30, "transfer %d is installed" % count)


def check_only_metadata(c, data_size):
    received, stored = max(sizes(c.log(LIGHT), "snapshot_installed")), os.stat(environment(c, LIGHT)).st_blocks * 512
    check(received < data_size // 20, "the transfer had %d bytes" % received)
    check(stored < data_size // 4, "the store has %d bytes" % stored)


def create_metadata(c, size):
    """Enlarges the transfer by extended attributes. Returns the last value."""
    os.mkdir(c.mnt(1, "metadata"))
    for number in range(size // XATTR_SIZE):
        path, value = c.mnt(1, "metadata", str(number)), os.urandom(XATTR_SIZE)
        os.mknod(path)
        os.setxattr(path, "user.value", value)
    return value


@test(up=False)
def a_light_member_joins_a_busy_cluster_without_copying_its_data(c):
    data = create(c.up(), "file", 16 * MIB)
    trees.build_tree(c.mnt(1, "tree"))
    run("cp", c.mnt(1, "tree/large"), c.mnt(1, "tree/clone"))
    snapshot(c, 1, "create", "before")
    os.pwrite(os.open(c.mnt(1, "tree/large"), os.O_WRONLY), b"changed", CHUNK - 3)
    os.unlink(c.mnt(1, "tree/program"))
    load = Load(c, (2,))
    load.await_progress()
    light.join(c)
    c.start(LIGHT)
    await_transfers(c, 1)
    load.await_progress()
    load.end()
    outages.paxfs(c, LIGHT, "compact") # the number of free pages depends on the duration of the load
    check_only_metadata(c, len(data))
    load.check_kept(LIGHT)
    check_same_tree(c, "tree")
    check_same_tree(c, ".paxfs/snapshots/before/tree")
    light.await_verdict(c, LIGHT, "equal", 0)
    check_store(c, "file", data)


@test(up=False)
def a_stopped_light_member_catches_up_beyond_the_log(c):
    light.up(c.give_disks(outages.SMALL_DISK))
    create(c, "file", 4 * CHUNK, LIGHT)
    c.stop(LIGHT)
    data, before = create(c, "file", 8 * MIB), outages.transfers(c, LIGHT)
    light.outrun_logs(c)
    c.start(LIGHT)
    await_transfers(c, before + 1)
    check_store(c, "file", data)
    check_only_metadata(c, len(data))


@test(up=False)
def open_files_names_and_watches_follow_a_transfer(c):
    light.up(c.give_disks(outages.SMALL_DISK))
    outages.paxfs(c, 1, "config", "set", "lock-timeout", 300) # the session keeps the removed file
    outages.paxfs(c, LIGHT, "notify", "on")
    files = {name: create(c, name, 4 * CHUNK) for name in ("kept", "changed", "shortened", "removed")}
    fds = {name: os.open(c.mnt(LIGHT, name), os.O_RDONLY) for name in files}

    def check_open_files():
        for name, data in files.items():
            check(os.pread(fds[name], MIB, 0) == data, "the open file %s has wrong contents" % name)
    check_open_files()
    check(not os.path.exists(c.mnt(LIGHT, "new")), "the name exists too early")
    before = outages.transfers(c, LIGHT)
    with Watch(c.mnt(LIGHT, "changed")) as watch:
        with outages.cut(c, LIGHT):
            os.write(os.open(c.mnt(1, "changed"), os.O_WRONLY), b"new")
            os.truncate(c.mnt(1, "shortened"), CHUNK + 5)
            os.unlink(c.mnt(1, "removed"))
            new = create(c, "new", CHUNK)
            light.outrun_logs(c)
            watch.poll().clear()
        await_transfers(c, before + 1)
        watch.expect((ATTRIB, ""))
    with counting(c, hits=4, misses=0):
        check_read(c, "kept", files["kept"])
    files.update(changed=b"new" + files["changed"][3:], shortened=files["shortened"][:CHUNK + 5])
    check_open_files()
    check(not os.path.exists(c.mnt(LIGHT, "removed")), "the removed name remains")
    for fd in fds.values():
        os.close(fd)
    check_store(c, "new", new)


@test(up=False, limit=240)
def a_light_member_reads_and_writes_three_times_the_size_of_its_disk(c):
    disk_size, file_size = 96 * MIB, 8 * MIB
    c.give_disk(LIGHT, disk_size)
    c.up()
    files = {str(n): create(c, str(n), file_size) for n in range(3 * disk_size // file_size)}
    light.join(c, LIGHT, "auto")
    c.start(LIGHT)
    for name, data in files.items():
        check_read(c, name, data)
        data = create(c, name, file_size, LIGHT)
        check(trees.read(c.mnt(2, name)) == data, "%s has wrong contents on a full member" % name)
    status = c.status(1)
    check(status["space"]["capacity"] > 3 * disk_size, "the light member limits the capacity: %s" % status["space"])
    check(shutil.disk_usage(c.mnt(LIGHT)).total > 3 * disk_size, "df shows the light member's own disk")
    check("member_too_small" not in outages.reasons(c, 1), "the status reports its disk")
    check_store(c, name, data)
    check_only_metadata(c, disk_size)


def begin_slow_transfer(c):
    """Returns the contents of `file` and the donor, once a part of the transfer has arrived."""
    data = create(c.up(), "file", MIB)
    create_metadata(c, 6 * MIB)
    light.join(c)
    c.slow_down(LIGHT, 300)
    light.start_daemon(c)

    def donor():
        transfer = (c.status(LIGHT) or {}).get("snapshot") or {}
        return transfer.get("bytes") and int(transfer["from"][1:])
    return data, wait_until(donor, 20, "the first piece arrives")


def check_completion(c, data, count=1):
    await_transfers(c, count)
    c.start(LIGHT)
    check_same_tree(c, "metadata")
    check_store(c, "file", data)


@test(up=False)
def a_receiver_that_is_killed_starts_the_transfer_again(c):
    data, _ = begin_slow_transfer(c)
    c.kill(LIGHT)
    check(outages.transfers(c, LIGHT) == 0, "the transfer was already complete")
    c.heal()
    light.start_daemon(c)
    check_completion(c, data)


@test(up=False)
def a_donor_that_is_killed_is_replaced(c):
    data, donor = begin_slow_transfer(c)
    c.kill(donor)
    c.heal()
    await_log(c, LIGHT, "event=snapshot_failed")
    await_transfers(c, 1)
    c.start(donor)
    check_completion(c, data)


@test(up=False)
def a_donor_with_a_corrupt_record_ends_the_transfer_and_repairs_it(c):
    data, value = create(c.up(), "file", MIB), create_metadata(c, MIB)
    c.check_equal()
    light.join(c)
    donor = c.leader()
    for other in set(light.VOTERS) - {donor}:
        c.cut(LIGHT, other)
    flip_all(environment(c, donor), value[1000:1032], 7)
    light.start_daemon(c)
    await_log(c, LIGHT, "event=snapshot_failed")
    c.heal()
    await_log(c, donor, "event=repaired")
    check_completion(c, data)


@test(up=False)
def a_transfer_that_does_not_fit_succeeds_once_there_is_space(c):
    c.give_disk(LIGHT, outages.SMALL_DISK)
    light.up(c.give_disks(outages.SMALL_DISK))
    before = outages.transfers(c, LIGHT)
    with outages.cut(c, LIGHT):
        data = create(c, "file", MIB)
        create_metadata(c, 16 * MIB)
        light.outrun_logs(c)
        run("fallocate", "-l", shutil.disk_usage(c.state(LIGHT)).free - 20 * MIB, c.state(LIGHT, "filler"))
    await_log(c, LIGHT, "No space left")
    check(outages.transfers(c, LIGHT) == before, "the transfer has taken the reserve")
    create(c, "meanwhile", MIB)
    os.unlink(c.state(LIGHT, "filler"))
    check_completion(c, data, before + 1)


@test(up=False, verify=False)
def a_new_host_asks_neither_the_arbiter_nor_a_stopped_member(c):
    value = create_metadata(c.with_arbiter().up(), XATTR_SIZE)
    c.check_equal()
    light.join(c)
    c.stop(2)
    create(c, "later", MIB)
    flip_all(environment(c, 1), value[1000:1032], 7) # each transfer fails, while the core names all members in turn
    light.start_daemon(c)

    def donors():
        found = re.findall(r"event=snapshot_receive from_node=(\w+)", c.log(LIGHT))
        check(len(set(found)) <= 1, "a member that cannot answer was asked: %s" % found)
        return found
    wait_until(lambda: len(donors()) >= 10, 30, "ten requests")


@test(up=False)
def a_new_host_that_reaches_only_the_arbiter_waits_for_a_donor(c):
    create_metadata(c.with_arbiter().up(), XATTR_SIZE)
    light.join(c)
    for k in 1, 2:
        c.cut(k, LIGHT)
    light.start_daemon(c)
    wait_until(lambda: "event=following" in c.log(LIGHT), 10, "the arbiter relays the leader's messages")
    check("event=snapshot_receive" not in c.log(LIGHT), "a member that cannot answer was asked")
    c.heal()
    c.start(LIGHT)
    check_same_tree(c)
