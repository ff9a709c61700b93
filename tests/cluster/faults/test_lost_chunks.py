"""Corrupt file data stops no host. It is repaired if any host has a good copy, and otherwise only its chunk fails."""
import errno, glob, os, time

import light_member as light
import arbiters, outages, releases, transfers, trees
from corruption import DECISION_S, check_not_set_aside, codes, environment, flip_all, read_or_error, without_stubs
from files import errno_of
from harness import PAXFS, check, run, test, wait_until
from light_member import CHUNK
from lost_chunks import (MARK_SIZE, await_no_damage, check_chunks, check_no_host_stopped, copy_range, corrupt, damaged_files,
                         paused, write_at)
from snapshots import snapshot

HOSTS = 1, 2, 3
PAGE = 4096
SIZE = 2 * CHUNK + 9000
MIDDLE, LAST = CHUNK + 100, 2 * CHUNK + 100 # offsets in the chunks 1 and 2


def create(c, name, size=SIZE):
    data = light.create(c, name, size)
    c.check_equal()
    return data


def append(path, data):
    with open(path, "ab", 0) as f:
        f.write(data)
        os.fsync(f.fileno())
    return data


def create_lost(c, name):
    """Chunk 1 of the new file is corrupt on all hosts, and its last chunk has become a stub."""
    data = create(c, name)
    corrupt(c, c.data_hosts(), data, MIDDLE, LAST)
    return data + append(c.mnt(1, name), b"one more line\n")


def check_lost(path, data, lost, **options):
    check(check_chunks(path, data, lost, **options) == lost, "%s: destroyed data was read" % path)


def await_named(c, k, *files):
    wait_until(lambda: damaged_files(c, k) == set(files), 20, "the status of n%d names %s" % (k, files))


@test(unfinished=True)
def appends_to_logs_that_are_each_corrupt_on_another_host_lose_nothing(c):
    logs = {k: create(c, "log%d" % k) for k in HOSTS}
    for k in HOSTS:
        corrupt(c, [k], logs[k], LAST)
    appends = {k: light.start(append, c.mnt(k % 3 + 1, "log%d" % k), b"one more line\n") for k in HOSTS}
    for k in HOSTS:
        logs[k] += light.result(appends[k])
    for k in HOSTS: # no program has read the log yet
        wait_until(lambda k=k: "event=repaired" in c.log(k), 20, "n%d repairs its log" % k)
        for n in HOSTS:
            check_chunks(c.mnt(k, "log%d" % n), logs[n])
    await_no_damage(c)
    check_no_host_stopped(c)


@test(nodes=1, unfinished=True)
def a_sole_host_survives_an_append_to_a_corrupt_chunk(c):
    other, log = create(c, "other"), create(c, "log")
    c.stop(1)
    c.start(1, env=dict(c.environment(), PAXFS_CHECKPOINTS="off"))
    corrupt(c, [1], log, LAST)
    log += append(c.mnt(1, "log"), b"one more line\n")
    for end in c.kill, c.stop, None: # the first start replays the append, and the second finds its stub
        await_named(c, 1, ("/log", None))
        check_chunks(c.mnt(1, "other"), other)
        check_lost(c.mnt(1, "log"), log, {2})
        if end:
            end(1)
            c.start(1)
    os.unlink(c.mnt(1, "log"))
    await_no_damage(c)
    check_no_host_stopped(c)
    c.stop(1)
    run(PAXFS, "fsck", c.state(1))
    c.start(1)


@test(nodes=1, unfinished=True)
def a_zeroed_page_of_file_data_costs_only_its_chunk(c):
    data = create(c, "file")
    with paused(c, 1), open(environment(c, 1), "r+b", 0) as f:
        content = f.read()
        for offset in MIDDLE, LAST: # with the header of the page
            os.pwrite(f.fileno(), bytes(PAGE), content.index(data[offset:offset + MARK_SIZE]) // PAGE * PAGE)
    data += append(c.mnt(1, "file"), b"one more line\n")
    check_lost(c.mnt(1, "file"), data, {1, 2})
    wait_until(lambda: outages.paxfs(c, 1, "compact", expect=None).code == 0, 20, "the store can be copied")
    check_lost(c.mnt(1, "file"), data, {1, 2})
    os.unlink(c.mnt(1, "file"))
    await_no_damage(c)
    check_no_host_stopped(c)


@test(nodes=1)
def a_flipped_bit_in_the_header_of_a_page_costs_nothing(c):
    files = {name: create(c, name) for name in ("read", "saved", "replaced")}
    with paused(c, 1), open(environment(c, 1), "r+b", 0) as f:
        content = f.read()
        for data in files.values():
            for offset, field in (MIDDLE, 12), (LAST, 10): # the number of pages, and the flags
                at = content.index(data[offset:offset + MARK_SIZE]) // PAGE * PAGE + field
                os.pwrite(f.fileno(), bytes([content[at] ^ 0x02]), at)
    files["replaced"] = light.create(c, "replaced", SIZE)
    check_chunks(c.mnt(1, "read"), files["read"])
    files["read"] += append(c.mnt(1, "read"), b"one more line\n")
    outages.paxfs(c, 1, "backup", os.path.join(c.dir, "backup"))
    outages.paxfs(c, 1, "compact")
    for name, data in files.items():
        check_chunks(c.mnt(1, name), data)
    await_no_damage(c)
    check_no_host_stopped(c)


@test()
def a_chunk_that_is_corrupt_everywhere_fails_alone(c):
    c.mount_with(2, "cache=pages") # its read-ahead covers the other chunks
    os.mkdir(c.mnt(1, "private"), 0o700)
    data = create(c, "private/file")
    corrupt(c, HOSTS, data, MIDDLE)
    for k in HOSTS:
        check_lost(c.mnt(k, "private/file"), data, {1}, flags=0)
        await_named(c, k, ("/private/file", None))
    check("/private/file" in outages.paxfs(c, 1, "status", expect=1).output, "the status does not name the file")
    public = trees.read(c.mnt(1, ".paxfs", "status"))
    check(b"damaged" in public and b"private" not in public, "all users can read the name")
    time.sleep(DECISION_S)
    check_no_host_stopped(c)
    trees.write(c.mnt(2, "private/file"), b"new")
    await_no_damage(c)


@test()
def hosts_keep_their_stores_if_a_record_is_corrupt_everywhere(c):
    value = os.urandom(32)
    trees.write(c.mnt(1, "file"), b"kept")
    os.setxattr(c.mnt(1, "file"), "user.a", value)
    c.check_equal()
    for k in HOSTS:
        with paused(c, k):
            flip_all(environment(c, k), value, 7)
    check(errno_of(os.getxattr, c.mnt(2, "file"), "user.a") == errno.EIO, "no EIO")
    for k in HOSTS:
        wait_until(lambda k=k: "event=not_repaired" in c.log(k), 20, "n%d finds no copy" % k)
    time.sleep(DECISION_S)
    check_no_host_stopped(c)
    for k in HOSTS:
        check_not_set_aside(c, k)
        check(trees.read(c.mnt(k, "file")) == b"kept", "n%d has lost the file" % k)


@test()
def many_corrupt_chunks_on_every_host_are_all_repaired(c):
    data = create(c, "file", 150 * CHUNK)
    for k in HOSTS: # each chunk keeps one good copy
        corrupt(c, [k], data, *(index * CHUNK + 100 for index in range(150) if index % 3 != k % 3))
    for k in HOSTS:
        check(read_or_error(c.mnt(k, "file")) == data, "n%d cannot read the file" % k)
    await_no_damage(c)
    check_no_host_stopped(c)


@test(nodes=2, unfinished=True)
def a_file_with_lost_chunks_can_be_overwritten_truncated_and_deleted(c):
    files = {name: create_lost(c, name) for name in ("replaced", "rewritten", "truncated", "deleted")}
    await_named(c, 2, *(("/" + name, None) for name in files if check_chunks(c.mnt(2, name), files[name], {1, 2})))
    new = os.urandom(SIZE + 100)
    trees.write(c.mnt(2, "replaced"), new)
    for at in reversed(range(0, len(new), 5000)):
        write_at(c.mnt(1, "rewritten"), at, new[at:at + 5000])
    os.truncate(c.mnt(1, "truncated"), MIDDLE)
    check_lost(c.mnt(2, "truncated"), files["truncated"][:MIDDLE], {1})
    os.truncate(c.mnt(1, "truncated"), CHUNK)
    os.unlink(c.mnt(2, "deleted"))
    for k in 1, 2:
        for name, data in ("replaced", new), ("rewritten", new), ("truncated", files["truncated"][:CHUNK]):
            check_chunks(c.mnt(k, name), data)
    await_no_damage(c)
    check_no_host_stopped(c)


@test(nodes=1, unfinished=True)
def the_status_names_copies_and_snapshots_of_a_lost_chunk(c):
    trees.write(c.mnt(1, "file"), bytes(40 << 20)) # once it is emptied, its data is not under its inode number
    data = create_lost(c, "file")
    os.mkdir(c.mnt(1, "directory"))
    trees.write(c.mnt(1, "directory/copy"), b"")
    copy_range(c.mnt(1, "file"), c.mnt(1, "directory/copy"), 0)
    check_lost(c.mnt(1, "directory/copy"), data, {1, 2})
    await_named(c, 1, ("/file", None), ("/directory/copy", None))
    snapshot(c, 1, "create", "old")
    os.unlink(c.mnt(1, "directory/copy"))
    trees.write(c.mnt(1, "file"), b"new")
    check_lost(c.mnt(1, ".paxfs/snapshots/old/file"), data, {1, 2})
    await_named(c, 1, ("/file", "old"), ("/directory/copy", "old"))
    snapshot(c, 1, "delete", "old")
    await_no_damage(c)


@test(nodes=2, unfinished=True)
def a_copy_combines_chunks_that_are_corrupt_on_different_hosts(c):
    for submitter, at in (1, 100), (2, 100), (1, 20000): # n1 lacks a chunk of the source, and n2 the end of the target
        data, head = create(c, "source"), create(c, "target", 5000)
        with open(c.mnt(1, "source"), "rb", 0) as f:
            f.read(1) # later small reads check only their own pages
        corrupt(c, [1], data, at)
        corrupt(c, [2], head, 100)
        copy_range(c.mnt(submitter, "source"), c.mnt(submitter, "target"), len(head))
        for k in 1, 2:
            check_chunks(c.mnt(k, "target"), head + data)


@test(unfinished=True)
def write_behind_continues_beside_a_corrupt_chunk(c):
    path = os.path.join(c.claim(1, "directory"), "log")
    data = light.create(c, "directory/log", SIZE)
    wait_until(lambda: data[LAST:LAST + MARK_SIZE] in trees.read(environment(c, 1)), 10, "the data is stored")
    c.check_equal()
    corrupt(c, [1], data, LAST)
    with open(path, "ab", 0) as f:
        def is_buffered():
            nonlocal data
            before, line = c.changes_made(1), os.urandom(10)
            data += line[:f.write(line)]
            return c.changes_made(1) > before and "event=repaired" in c.log(1)
        wait_until(is_buffered, 20, "the chunk is repaired, and appends use write-behind")
    for k in HOSTS:
        check_chunks(c.mnt(k, "directory/log"), data)
    check("changes_lost" not in codes(c, 1), "changes were lost")
    check_no_host_stopped(c)


@test(unfinished=True)
def a_chunk_that_keeps_changing_is_repaired(c):
    data, counter = create(c, "file", CHUNK), iter(range(1 << 60))
    victim = c.follower()
    corrupt(c, [victim], data, 20000)
    with open(c.mnt(c.leader(), "file"), "r+b", 0) as f:
        def change():
            os.pwrite(f.fileno(), b"%16d" % next(counter), 0)
        change()
        with light.repeating(change, change):
            wait_until(lambda: "event=repaired" in c.log(victim), 20, "the chunk is repaired")
    check("event=not_repaired" not in c.log(victim), "a repair has failed")
    check(trees.read(c.mnt(victim, "file"))[16:] == data[16:], "wrong data")


@test(unfinished=True)
def two_hosts_with_stubs_do_not_outvote_the_good_copy(c):
    data = create(c, "file")
    c.stop(3)
    corrupt(c, [1, 2], data, LAST)
    data += append(c.mnt(1, "file"), b"one more line\n")
    check_lost(c.mnt(1, "file"), data, {2})
    c.dev("verify", expect=1) # n3 will replay this comparison
    c.start(3)
    for k in HOSTS:
        wait_until(lambda k=k: read_or_error(c.mnt(k, "file")) == data, 20, "n%d has the file" % k)
    await_no_damage(c)
    check_no_host_stopped(c)


@test(nodes=1, unfinished=True)
def compaction_transfers_and_fsck_carry_lost_chunks(c):
    data = create_lost(c, "file")
    await_named(c, 1, ("/file", None))
    outages.paxfs(c, 1, "compact")
    c.add()
    light.join(c, 3)
    c.start(3)
    light.await_verdict(c, 1, "equal", 0)
    for k in HOSTS:
        check_lost(c.mnt(k, "file"), data, {1, 2})
    await_named(c, 2, ("/file", None))
    check_no_host_stopped(c)
    c.stop(2)
    problems = run(PAXFS, "fsck", c.state(2), expect=1).output
    check(problems.count("is corrupt in chunk") == 2 and "digest" not in problems, "fsck: %s" % problems)
    c.start(2)


@test(up=False)
def a_light_member_reads_chunks_that_are_corrupt_on_different_hosts(c):
    light.up(c)
    data = create(c, "file", 3 * CHUNK)
    for k in HOSTS:
        corrupt(c, [k], data, (k - 1) * CHUNK + 100)
    light.check_read(c, "file", data)


@test(up=False)
def a_cluster_rises_to_stubs_with_corrupt_chunks_and_appends_to_them(c):
    without_stubs(c).up()
    files = {name: create(c, name) for name in ("lost", "repaired")}
    corrupt(c, HOSTS, files["lost"], LAST)
    check_lost(c.mnt(1, "lost"), files["lost"], {2})
    os.environ["PAXFS_UNFINISHED"] = "1"
    for k in HOSTS:
        c.stop(k)
        c.start(k)
    corrupt(c, [1, 2], files["repaired"], LAST)
    leader = c.leader()
    check(releases.level(c, leader) == releases.FLOOR, "the feature level has already risen")
    wait_until(lambda: all(m["connected"] for m in c.status(leader)["members"]), 20, "all are connected")
    releases.finish(c, leader)
    releases.await_level(c, releases.FLOOR + 1)
    for name in files:
        files[name] += append(c.mnt(1, name), b"one more line\n")
    for k in HOSTS:
        check_lost(c.mnt(k, "lost"), files["lost"], {2})
        check_chunks(c.mnt(k, "repaired"), files["repaired"])
    os.unlink(c.mnt(1, "lost"))
    await_no_damage(c)
    check_no_host_stopped(c)


def leave_only_good_copy(c):
    """Of two data hosts, A has a corrupt file, and B is stopped. A transfer can be incremental. Returns A, B and the data."""
    a, b = arbiters.begin(c.give_disks(transfers.DISK))
    transfers.write(c.mnt(a, "cold"), transfers.COLD_MIB)
    data = create(c, "file")
    c.stop(b)
    corrupt(c, [a], data, MIDDLE, LAST)
    return a, b, data


def await_intact(c, name, data):
    for k in c.data_hosts():
        wait_until(lambda k=k: read_or_error(c.mnt(k, name)) == data, 40, "n%d has all of %s" % (k, name))
        check_not_set_aside(c, k)


@test(up=False)
def a_transfer_keeps_the_only_good_copy_of_chunks_that_a_copy_has_moved(c):
    a, b, data = leave_only_good_copy(c)
    trees.write(c.mnt(a, "copy"), b"")
    copy_range(c.mnt(a, "file"), c.mnt(a, "copy"), 0)
    transfers.outrun_logs(c, b, a)
    c.start(b, expect=None)
    wait_until(lambda: outages.transfers(c, b), 30, "n%d installs a transfer" % b)
    c.start(b, expect=None) # mounts it, if it is not mounted
    for name in "file", "copy":
        await_intact(c, name, data)
    await_no_damage(c)


@test(up=False, unfinished=True)
def the_log_stays_for_the_host_that_has_the_chunk_from_before_an_append(c):
    a, b, data = leave_only_good_copy(c)
    data += append(c.mnt(a, "file"), b"one more line\n")
    await_named(c, a, ("/file", None))
    for _ in range(10): # three times the usual size of the log
        transfers.write(c.mnt(a, "hot"), transfers.HOT_MIB)
    missed = c.status(a)["slot_applied"]
    c.start(b)
    await_intact(c, "file", data)
    check(not outages.transfers(c, b), "n%d needed a transfer" % b)
    wait_until(lambda: c.status(a)["log"]["slot_first"] > missed // 2, 30, "the log is collected")


@test(up=False, unfinished=True, verify=False)
def a_full_disk_ends_the_wait_for_that_host_which_then_keeps_its_store(c):
    a, b, data = leave_only_good_copy(c)
    append(c.mnt(a, "file"), b"one more line\n")
    await_named(c, a, ("/file", None))
    transfers.outrun_logs(c, b, a)
    check("event=log_dropped" in c.log(a), "the log was collected without a warning")
    c.start(b, expect=None)
    wait_until(lambda: outages.transfers(c, b), 60, "n%d installs a transfer" % b)
    (kept,) = glob.glob(c.state(b, "store.*.bad", "data.mdb"))
    check(data[LAST:LAST + MARK_SIZE] in trees.read(kept), "the kept store lacks the chunk")
    check("event=store_kept" in c.log(b), "the log does not name the kept store")
    check_no_host_stopped(c)
