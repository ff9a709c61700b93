"""For which hosts a change waits, and that no host, fault or other change makes it wait forever."""
import ctypes, os, shlex, threading, time

import outages, releases
from cached_files import Stalls, allow_stalls, readable
from distance import Distance
from exact_rounds import READERS, WRITER, check_mapping_follows, describe, new_file, pollers, prepare, text
from files import PAGE, read
from harness import MOUNT, REPOSITORY, check, mounts_below, now, run, test, wait_until
from hosts import Network
from io_ways import open_as
from kernels import need_resend
from read_paths import USER, by_sendfile, descriptor, mapping_of, padded, size_by_seek
from unconfirmed import Call, check_waiting

DISTANT = 3


def keep_without_lease(c):
    def has_no_lease():
        row = next(m for m in c.status(DISTANT)["members"] if m["name"] == "n%d" % DISTANT)
        return row["no_lease"] == "distant" and not row["lease_ms"]
    outages.paxfs(c, DISTANT, "config", "set", "distant-reads", "remote")
    wait_until(lambda: c.leader() != DISTANT and has_no_lease(), 30, "the distant host has no lease")


@test(up=False, unfinished=True)
def a_distant_host_is_waited_for_only_if_it_has_the_file_open(c):
    def returns_within_a_round_trip():
        """The distant kernel holds the inode, and has had the file open."""
        there, here = new_file(c, DISTANT, b"old")
        read(here)
        os.stat(here)
        with descriptor(there, os.O_WRONLY) as fd:
            began = now()
            os.write(fd, b"new")
            return now() - began < distance.round_trip_ms.value / 1000
    with Distance(c, DISTANT, 60) as distance:
        keep_without_lease(c.up())
        there, here = new_file(c, DISTANT, text(0, 100))
        with descriptor(there, os.O_WRONLY) as fd:
            check_mapping_follows("a distant mapping", 20, fd, here)
        with descriptor(here):
            wait_until(returns_within_a_round_trip, 10, "the first write to another file does not wait for the distant host")


@test(unfinished=True)
def a_reader_is_waited_for_across_a_cut_link(c):
    leader = c.leader()
    writer, reader = (k for k in c.running() if k != leader)
    name = os.path.basename(new_file(c, reader, text(0, 100))[0])
    c.cut(writer, reader)
    wait_until(lambda: not all(m["connected"] for m in c.status(writer)["members"]), 30, "the link is down")
    with descriptor(c.mnt(writer, name), os.O_WRONLY) as fd:
        check_mapping_follows("a mapping behind a cut link", 40, fd, c.mnt(reader, name))
    c.heal()


def change_in_every_way(path):
    """Returns the new contents."""
    with descriptor(path, os.O_WRONLY) as fd:
        for number in range(1, 21):
            os.pwrite(fd, text(number, 2 * PAGE), 0)
            os.ftruncate(fd, 3000)
            os.fchmod(fd, 0o600 + number % 2 * 0o44)
        os.fsync(fd)
    return text(20, 3000)


def check_outage(c, outage, drops_pages):
    """@drops_pages: the daemon runs during the outage."""
    for k in READERS:
        there, here = new_file(c, k, text(0, 2 * PAGE))
        with mapping_of(here) as mapping:
            mapping.read()
            with outage(c, k):
                data = Call("the changes", lambda: change_in_every_way(there)).result()
                if drops_pages:
                    wait_until(lambda: not mapping.has_first_page(), 10, "n%d drops its old page" % k)
            wait_until(lambda: mapping.read() == padded(data), 20, "the mapping on n%d has the new data" % k)


@test(unfinished=True)
def a_paused_host_blocks_no_writer_and_settles_afterwards(c):
    prepare(c)
    check_outage(c, outages.pause, drops_pages=False)


@test(unfinished=True)
def a_cut_off_host_blocks_no_writer_and_drops_its_pages(c):
    prepare(c)
    check_outage(c, outages.cut, drops_pages=True)


@test(up=False, unfinished=True)
def a_host_with_a_frozen_disk_blocks_no_writer_and_drops_its_pages(c):
    prepare(c.give_disks(outages.WRITE_BEHIND_DISK).up())
    check_outage(c, outages.frozen, drops_pages=True)


def check_return(c, outage):
    def play(number):
        with outage(c, reader):
            Call("the first write", lambda: os.pwrite(fd, text(0, 100), 0)).result()
            time.sleep(1) # until the reader has lost its lease, and counts as cut off
        check(os.pread(own, 100, 0) == text(0, 100), "a read has old data")
        for step in range(1, 21):
            mapping.read()
            os.pwrite(fd, text(step, 100), 0)
            found = mapping.read()
            check(found == padded(text(step, 100)), "round %d, write %d: the mapping has %s" % (number, step, describe(found)))
    leader = c.leader()
    writer, reader = (k for k in c.running() if k != leader)
    name = os.path.basename(new_file(c, reader, text(0, 100))[0])
    with descriptor(c.mnt(writer, name), os.O_WRONLY) as fd, descriptor(c.mnt(reader, name)) as own, \
            mapping_of(c.mnt(reader, name)) as mapping:
        for number in range(4):
            play(number)


@test(unfinished=True)
def a_host_that_serves_again_after_a_pause_is_waited_for(c):
    check_return(c, outages.pause)


@test(unfinished=True)
def a_host_that_serves_again_after_a_cut_is_waited_for(c):
    check_return(c, outages.cut)


@test(unfinished=True)
def a_writer_that_was_paused_waits_for_a_file_that_was_opened_meanwhile(c):
    def play(number):
        there, here = new_file(c, 2, text(0, 100))
        with descriptor(there, os.O_WRONLY) as fd:
            os.pwrite(fd, text(0, 100), 0)
            os.fsync(fd)
            with outages.pause(c, WRITER):
                mapping = mapping_of(here)
                mapping.read()
                write = Call("the write", lambda: (os.pwrite(fd, text(number, 100), 0), mapping.read()))
            with mapping:
                return write.result()[1], padded(text(number, 100))
    outages.paxfs(c, WRITER, "ahead", "off")
    for number in range(1, 4):
        found, expected = play(number)
        check(found == expected, "the mapping has %s" % describe(found))


# ---- two hosts at once

def truncate(fd, _, number):
    os.ftruncate(fd, PAGE + number % 7 * 1000)


def append(fd, _, number):
    os.pwrite(fd, text(number, 1000), 3 * PAGE)


def empty(fd, *_):
    os.close(os.open("/proc/self/fd/%d" % fd, os.O_WRONLY | os.O_TRUNC))


def write_back(_, mapping, number):
    mapping.store(number % 100, b"m")
    mapping.sync()


def allocate(fd, _, number):
    os.posix_fallocate(fd, 0, 2 * PAGE + number % 7 * 1000)


def check_at_once(c, first, second, kind="plain", count=40):
    """Two hosts make their changes at the same moment, and must then have the same size and data as the third.
    FIONREAD returns the kernel's size without correcting it."""
    def act(change, side, number):
        barrier.wait()
        change(fds[side], mappings[side], number)

    def play(number):
        os.pwrite(fds[number % 2], text(number, 2 * PAGE), 0)
        calls = [Call("%s on n%d" % (change.__name__, side + 1), lambda change=change, side=side: act(change, side, number))
                 for side, change in enumerate((first, second) if number % 4 < 2 else (second, first))]
        for each in calls:
            each.result()
        data = read(c.mnt(3, os.path.basename(paths[0])))
        for k, fd in enumerate(fds, 1):
            what = "round %d, %s and %s: n%d" % (number, first.__name__, second.__name__, k)
            wait_until(lambda fd=fd: readable(fd, None) == len(data), 5, "%s has the size %d" % (what, len(data)))
            wait_until(lambda fd=fd: by_sendfile(fd) == data, 5, "%s has the data %s" % (what, describe(data)))

    paths, barrier = new_file(c, 2, text(0, 2 * PAGE)), threading.Barrier(2)
    fds = [open_as(kind, path) for path in paths]
    with mapping_of(paths[0], os.O_RDWR) as here, mapping_of(paths[1], os.O_RDWR) as there:
        mappings = here, there
        for number in range(count):
            play(number)
    for fd in fds:
        os.close(fd)


@test(shared=True, unfinished=True)
def two_hosts_truncate_at_once(c):
    check_at_once(c, truncate, truncate)
    check_at_once(c, truncate, allocate)


@test(shared=True, unfinished=True)
def two_hosts_write_back_at_once(c):
    check_at_once(c, write_back, write_back)
    check_at_once(c, write_back, truncate)
    check_at_once(c, write_back, append)


@test(shared=True, unfinished=True)
def a_write_that_another_hosts_truncation_overtakes_leaves_no_old_size(c):
    for kind in "plain", "cached":
        check_at_once(c, append, truncate, kind)
        check_at_once(c, append, empty, kind)


@test(shared=True, unfinished=True)
def a_short_read_and_an_extending_cached_write_do_not_wait_for_each_other(c):
    def poll():
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        mapping.read()
        os.pwrite(fd, b"x" * 100, size_by_seek(fd) % PAGE)

    def truncate_often():
        for number in range(200):
            os.truncate(there, 2000 - number % 4 * 600)
    there, here = new_file(c, 2, text(0, 3000))
    fd = open_as("cached", here)
    with mapping_of(here) as mapping, pollers(poll):
        Call("the truncations", truncate_often).result()
    os.close(fd)


# ---- daemons and mounts

@test(up=False, unfinished=True)
def an_append_whose_reply_is_held_during_a_crash_is_stored_once(c):
    need_resend()
    allow_stalls(c).up()
    for setting in "on", "off":
        outages.paxfs(c, WRITER, "ahead", setting)
        there, here = new_file(c, 2, b"first\n")
        with mapping_of(here) as mapping, descriptor(there, os.O_WRONLY | os.O_APPEND) as fd:
            mapping.read()
            with Stalls(c, [here]) as stalls:
                append_line = Call("the append", lambda: os.write(fd, b"second\n"))
                stalls.await_all()
                check_waiting({"the append": append_line}, 0.2)
                outages.crash_daemon(c, WRITER)
                check_waiting({"the resent append": append_line}, 0.2)
            check(append_line.result() == 7, "the append is short")
            check(mapping.read() == padded(b"first\nsecond\n"), "the mapping has %s" % describe(mapping.read()))
        check(read(there) == b"first\nsecond\n", "the file has %r" % read(there))


@test(unfinished=True)
def umount_directly_after_another_hosts_change_ends_the_mount(c):
    changes = (lambda path: os.chmod(path, 0o600), lambda path: os.truncate(path, 100), lambda path: os.chown(path, USER, -1),
               lambda path: os.chmod(os.path.dirname(path), 0o775))
    libc = ctypes.CDLL(None, use_errno=True)
    for change in changes * 2:
        there, here = new_file(c, 2, text(0, 9000))
        read(here)
        change(there)
        check(libc.umount(os.fsencode(c.mnt(2))) == 0, "umount failed: " + os.strerror(ctypes.get_errno()))
        wait_until(lambda: (c.status(2) or {}).get("mount", 0) is None, 10, "the daemon has no mount")
        check(c.mnt(2) not in mounts_below(c.dir), "the filesystem is still mounted")
        run(MOUNT, c.state(2), c.mnt(2))


WITHOUT_ROOT = """
import os, sys
sys.path[:0] = sys.argv[1:]
from exact_rounds import check_rounds, text
from read_paths import by_sendfile

def play(number):
    data = text(number, 9000)
    os.pwrite(writer, data, 0)
    grown = by_sendfile(reader)
    os.ftruncate(writer, 100)
    return (grown == data, by_sendfile(reader) == data[:100]), (True, True)

os.mkdir("c/n1/mnt/old")
writer, reader = os.open("c/n1/mnt/old/file", os.O_WRONLY | os.O_CREAT), os.open("c/n2/mnt/old/file", os.O_RDONLY)
check_rounds("an open file", 10, play)
os.rename("c/n1/mnt/old", "c/n1/mnt/new")
check_rounds("a file whose directory was renamed", 10, play)
os.unlink("c/n1/mnt/new/file")
check_rounds("an unlinked file", 10, play)
"""


@test(nodes=1, up=False, verify=False, unfinished=True)
def the_mounts_of_an_ordinary_user_are_settled(c):
    """Such a daemon cannot open file handles."""
    folders = " ".join(os.path.join(REPOSITORY, "tests/cluster", name) for name in ("exact", "support"))
    as_user = "cd /tmp/user && PAXFS_UNFINISHED=1 setpriv --reuid nobody --clear-groups "
    with Network(c, 1) as network:
        host, = network.hosts
        host.run("mknod -m 666 /tmp/fuse c 10 229 && mount --bind /tmp/fuse /dev/fuse && install -d -o nobody /tmp/user")
        host.run(as_user + "paxfs dev up 3 --dir c")
        host.run(as_user + "python3 -B -c %s %s" % (shlex.quote(WITHOUT_ROOT), folders))


@test(up=False)
def the_previous_level_settles_without_holding_the_writer(c):
    releases.stay_at_finished_level()
    allow_stalls(c).up()
    there, here = new_file(c, 2, text(0, 9000))
    with mapping_of(here) as mapping, descriptor(there, os.O_WRONLY) as fd:
        mapping.read()
        os.ftruncate(fd, 100)
        wait_until(lambda: mapping.read() == padded(text(0, 100)), 10, "the mapping shows the truncation")
        with Stalls(c, [here]) as stalls:
            Call("the write", lambda: os.pwrite(fd, text(1, 5000), 0)).result()
            stalls.await_all()
        wait_until(lambda: mapping.read() == padded(text(1, 5000)), 10, "the mapping shows the write")
