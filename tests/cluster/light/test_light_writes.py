"""Writes enter a light member's cache or outdate it, and direct reads stay linearizable beside them."""
import functools, os, random

import light_member as light
import trees
from harness import check, test, wait_until
from light_member import CHUNK, LIGHT, MIB, cache, check_read, counting, create
from snapshots import snapshot
from unconfirmed import Call


def open_direct(c, name, k=LIGHT):
    return os.open(c.mnt(k, name), os.O_RDWR | os.O_DIRECT)


def overwrite(fd, model, offset, size):
    model[offset:offset + size] = data = os.urandom(size)
    check(os.pwrite(fd, data, offset) == size, "a write is short")


@test(up=False)
def own_writes_are_hits_and_foreign_writes_are_fetched_only_when_read(c):
    light.up(c)
    c.claim(LIGHT, "claimed")
    for name in "claimed/buffered", "synchronous":
        with counting(c, fetched_bytes=0, misses=0):
            data = bytearray(create(c, name, 4 * CHUNK, LIGHT))
            fd = open_direct(c, name)
            os.fsync(fd)
            overwrite(fd, data, CHUNK - 50, 100)
            check(trees.read(c.mnt(1, name)) == data, "a voter reads wrong data")
            c.check_equal()
        with counting(c, hits=4, misses=0):
            check_read(c, name, data)
        with counting(c, fetched_bytes=0, used_bytes=0):
            create(c, "unread", MIB)
            overwrite(open_direct(c, name, 1), data, 10, 100)
            check(os.stat(c.mnt(LIGHT, "unread")).st_size == MIB, "the size is wrong")
        with counting(c, misses=1, fetched_bytes=CHUNK):
            check_read(c, name, data)


@test(up=False)
def a_synchronous_partial_write_fetches_nothing_and_is_not_merged_into_an_outdated_entry(c):
    light.up(c)
    data = bytearray(create(c, "file", CHUNK))
    check_read(c, "file", data)
    with counting(c, fetched_bytes=0):
        overwrite(open_direct(c, "file", 1), data, 100, 100)
        overwrite(open_direct(c, "file"), data, 300, 100)
    with counting(c, fetched_bytes=CHUNK):
        check_read(c, "file", data)


def prepare_claimed_file(c, size):
    """Returns a descriptor on the light member, and the contents, none of which are cached."""
    os.mkdir(c.mnt(1, "claimed"))
    data = bytearray(create(c, "claimed/file", size))
    c.claim(LIGHT, "claimed")
    return open_direct(c, "claimed/file"), data


@test(up=False)
def parallel_writes_to_the_same_uncached_chunks_all_take_effect(c):
    light.up(c)
    fd, data = prepare_claimed_file(c, 4 * CHUNK)
    offsets = range(100, len(data) - 200, CHUNK // 8)
    for call in [Call("a write", functools.partial(overwrite, fd, data, offset, 100)) for offset in offsets]:
        call.result()
    check_read(c, "claimed/file", data)
    check(trees.read(c.mnt(1, "claimed/file")) == data, "a voter reads wrong data")


def check_both_kinds(c, name, data):
    check_read(c, name, data)
    check(trees.read(c.mnt(2, name)) == data, "a voter reads wrong data")


@test(up=False)
def a_partial_write_behind_change_first_fetches_its_chunks(c):
    light.up(c)
    fd, data = prepare_claimed_file(c, 8 * MIB)
    untouched = iter(range(len(data) - 4 * CHUNK, 0, -4 * CHUNK))

    def truncate(size):
        os.ftruncate(fd, size)
        del data[size:]

    def is_buffered(change, chunks):
        """A busy machine can cause the loss of a claim, or a repeated request."""
        c.claim(LIGHT, "claimed")
        changes, fetched = c.changes_made(LIGHT), cache(c)["fetched_bytes"]
        at = next(untouched)
        change(at)
        found = c.changes_made(LIGHT) > changes and cache(c)["fetched_bytes"] == fetched + chunks * CHUNK
        check(os.pread(fd, 3 * CHUNK, at) == data[at:at + 3 * CHUNK], "the changed chunks are wrong")
        return found
    for what, chunks, change in (("a truncation", 1, lambda at: truncate(at + 100)),
                                 ("a write inside a chunk", 1, lambda at: overwrite(fd, data, at + 100, 100)),
                                 ("a write to three chunks", 2, lambda at: overwrite(fd, data, at + 100, 2 * CHUNK)),
                                 ("a write of a whole chunk", 0, lambda at: overwrite(fd, data, at, CHUNK))):
        check(any(is_buffered(change, chunks) for _ in range(10)),
              "%s is not buffered after a fetch of %d chunks" % (what, chunks))
    check_both_kinds(c, "claimed/file", data)


@test(up=False)
def a_write_succeeds_if_its_chunks_evict_each_other_or_cannot_be_fetched(c):
    light.up(c, CHUNK)
    fd, data = prepare_claimed_file(c, MIB)

    def raises(metric, amount):
        c.claim(LIGHT, "claimed")
        before = cache(c)[metric]
        overwrite(fd, data, random.randrange(1, 32) * CHUNK - 50, 100)
        return cache(c)[metric] >= before + amount
    wait_until(lambda: raises("fetched_bytes", 2 * CHUNK), 10, "a write fetches two chunks")
    with light.no_source(c):
        wait_until(lambda: raises("fetch_failures", 1), 10, "the fetch of a write fails")
    check_both_kinds(c, "claimed/file", data)


def read_beside_busy_writer(c):
    """Each write fills one unaligned range with its number."""
    offset, words, returned = 1000, CHUNK // 2, 0
    trees.write(c.mnt(1, "file"), bytes(offset + 8 * words))
    writer, reader = os.open(c.mnt(1, "file"), os.O_WRONLY), open_direct(c, "file")
    seen = {0}

    def write():
        nonlocal returned
        os.pwrite(writer, (returned + 1).to_bytes(8, "big") * words, offset)
        returned += 1

    def has_read_enough():
        for _ in range(20):
            oldest = max(returned, *seen)
            data = light.result(light.start(os.pread, reader, 8 * words, offset))
            number = int.from_bytes(data[:8], "big")
            check(data == data[:8] * words, "a read is torn")
            check(oldest <= number <= returned + 1, "a read returns write %d after write %d" % (number, oldest))
            seen.add(number)
        return len(seen) >= 100 and cache(c)["direct_reads"] >= 30
    with light.repeating(write):
        wait_until(has_read_enough, 15, "30 direct reads, and 100 different results")


@test(up=False)
def direct_reads_under_a_busy_writer_are_whole_and_current(c):
    light.up(c, 16 * MIB)
    read_beside_busy_writer(c)


@test(up=False)
def direct_reads_larger_than_the_cache_are_whole_and_current(c):
    light.up(c, 2 * CHUNK)
    read_beside_busy_writer(c)


@test(up=False)
def direct_reads_include_the_buffered_writes_of_their_host(c):
    light.up(c, CHUNK)
    fd, data = prepare_claimed_file(c, 6 * CHUNK)

    def reads_after_buffered_writes():
        c.claim(LIGHT, "claimed")
        changes = c.changes_made(LIGHT)
        with counting(c, direct_reads=100):
            for offset, size in [(CHUNK, CHUNK), (100, 100), (None, 10), (CHUNK + 5, 1)] * 25:
                overwrite(fd, data, offset or len(data), size)
                found = light.result(light.start(os.pread, fd, 8 * CHUNK, 0))
                check(found == data, "a read of %d of %d bytes lacks the write at %s" % (len(found), len(data), offset))
        return c.changes_made(LIGHT) >= changes + 50
    wait_until(reads_after_buffered_writes, 15, "most writes use write-behind")
    check_both_kinds(c, "claimed/file", data)


@test(up=False)
def direct_reads_respect_holes_the_end_of_the_file_and_snapshots(c):
    light.up(c, CHUNK)
    data = create(c, "file", 2 * CHUNK + 7).ljust(20 * CHUNK + 9, b"\0") + b"end"
    os.pwrite(open_direct(c, "file", 1), b"end", len(data) - 3)
    snapshot(c, 1, "create", "s")
    for name in "file", ".paxfs/snapshots/s/file":
        fd = os.open(c.mnt(LIGHT, name), os.O_RDONLY | os.O_DIRECT)
        for offset, size in (0, MIB), (CHUNK - 1, 2), (CHUNK + 1, MIB), (5, 10 * CHUNK):
            with counting(c, direct_reads=1):
                found = light.result(light.start(os.pread, fd, size, offset))
            check(found == data[offset:offset + size], "%s is wrong at offset %d" % (name, offset))
        create(c, "file", MIB)
