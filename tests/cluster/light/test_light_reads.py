"""A light member reads every kind of data through its cache: node/light/README.md."""
import errno, mmap, os, shutil

import outages, trees
import light_member as light
from files import errno_of
from harness import check, run, test, wait_until
from light_member import CHUNK, LIGHT, MIB, cache, check_read, counting, create
from snapshots import snapshot


@test(up=False)
def data_much_larger_than_the_cache_is_read_and_written(c):
    light.up(c)
    c.mount_with(LIGHT, "cache=pages")
    for name, writer in ("foreign", 1), ("own", LIGHT):
        data = create(c, name, 12 * MIB + 17, writer)
        check(trees.read(c.mnt(2, name)) == data, "a voter reads wrong data")
        with counting(c, fetched_bytes=2 * 11 * MIB, errors=0):
            check_read(c, name, data)
            check(trees.read(c.mnt(LIGHT, name)) == data, "the page cache has wrong data")
    check(0 < cache(c)["used_bytes"] <= MIB, "the cache is empty or exceeds its size")


@test(up=False)
def small_sequential_reads_fetch_ahead(c):
    """The kernel reads nothing ahead for a direct descriptor."""
    light.up(c, 64 * MIB)
    data = create(c, "file", 8 * MIB)
    with open(c.mnt(LIGHT, "file"), "rb", 0) as f:
        before = cache(c)["fetched_bytes"]
        for at in range(0, MIB, 4096):
            check(f.read(4096) == data[at:at + 4096], "wrong data at %d" % at)
        wait_until(lambda: cache(c)["fetched_bytes"] >= before + MIB + 8 * CHUNK, 20, "later chunks are fetched")


@test(up=False)
def holes_are_not_fetched_and_read_as_zeros(c):
    light.up(c)
    data = bytearray(create(c, "file", 4 * CHUNK)[:3 * CHUNK + 5].ljust(8 * MIB, b"\0"))
    with open(c.mnt(1, "file"), "r+b", 0) as f:
        f.truncate(3 * CHUNK + 5)
        f.truncate(len(data))
        os.pwrite(f.fileno(), b"island", 6 * MIB - 3)
    run("fallocate", "--punch-hole", "-o", 100, "-l", 2 * CHUNK, c.mnt(1, "file"))
    data[6 * MIB - 3:6 * MIB + 3], data[100:100 + 2 * CHUNK] = b"island", bytes(2 * CHUNK)
    fd = os.open(c.mnt(LIGHT, "file"), os.O_RDONLY | os.O_DIRECT)
    with counting(c, misses=0, fetched_bytes=0):
        check(os.pread(fd, MIB, MIB) == bytes(MIB), "a hole has data")
        check(os.lseek(fd, MIB, os.SEEK_DATA) == 6 * MIB - CHUNK, "SEEK_DATA misses the data")
    with counting(c, fetched_bytes=2 * CHUNK):
        check_read(c, "file", data)
    check(cache(c)["used_bytes"] == 5 * CHUNK, "holes are cached: %s" % cache(c))


@test(up=False)
def the_targets_of_symbolic_links_are_fetched(c):
    light.up(c, CHUNK)
    targets = {"short": "x", "longest": "dir/" * 1023 + "end"}
    for name, target in targets.items():
        os.symlink(target, c.mnt(1, name))
    snapshot(c, 1, "create", "s")
    for top in "", ".paxfs/snapshots/s":
        for name, target in targets.items():
            with counting(c, misses=1, fetched_bytes=len(target)):
                check(os.readlink(c.mnt(LIGHT, top, name)) == target, "%s/%s has a wrong target" % (top, name))


@test(up=False)
def a_snapshot_has_its_old_data_and_shares_the_entries_of_unchanged_files(c):
    light.up(c)
    old = {name: create(c, name, 4 * CHUNK) for name in ("kept", "overwritten", "deleted")}
    snapshot(c, 1, "create", "s")
    new = os.urandom(4 * CHUNK)
    os.write(os.open(c.mnt(1, "overwritten"), os.O_WRONLY), new)
    os.unlink(c.mnt(1, "deleted"))
    check_read(c, "overwritten", new)
    for name, data in old.items():
        with counting(c, fetched_bytes=len(data), direct_reads=0):
            check_read(c, ".paxfs/snapshots/s/" + name, data)
    with counting(c, hits=8, misses=0):
        check_read(c, "kept", old["kept"])
        check_read(c, "overwritten", new)


@test(up=False)
def a_read_fails_with_estale_if_its_snapshot_is_deleted_during_the_fetch(c):
    light.up(c)
    data = create(c, "file", CHUNK)
    snapshot(c, 1, "create", "s")
    with light.no_source(c):
        reader = light.start(errno_of, light.read, c, ".paxfs/snapshots/s/file")
        light.await_fetch(c)
        c.isolate(LIGHT)
        wait_until(lambda: light.connected(c) == 0, 30, "the replies are lost with their connections")
        snapshot(c, 1, "delete", "s")
        for k in light.VOTERS:
            check(not os.listdir(c.mnt(k, ".paxfs/snapshots")), "n%d still has the snapshot" % k)
    check(light.result(reader) == errno.ESTALE, "the read ends with errno %d" % reader.result())
    check_read(c, "file", data)


@test(up=False)
def a_mapping_fetches_its_pages_and_writes_them_back(c):
    light.up(c)
    data = bytearray(create(c, "file", 4 * MIB))
    with counting(c, fetched_bytes=len(data)):
        pages = mmap.mmap(os.open(c.mnt(LIGHT, "file"), os.O_RDWR), 0)
        check(pages[:] == data, "the mapping shows wrong data")
    for at in range(CHUNK - 2, len(data), 9 * CHUNK):
        pages[at:at + 5] = data[at:at + 5] = b"store"
    pages.flush()
    check(trees.read(c.mnt(2, "file")) == data, "a voter reads wrong data")
    with counting(c, fetched_bytes=CHUNK):
        os.write(os.open(c.mnt(1, "file"), os.O_WRONLY), b"foreign")
        wait_until(lambda: pages[:7] == b"foreign", 5, "the mapping shows another host's write")


@test(up=False)
def a_program_larger_than_the_cache_runs(c):
    light.up(c, 4 * CHUNK)
    shutil.copy(shutil.which("bash"), c.mnt(1, "bash"))
    with counting(c, fetched_bytes=8 * CHUNK):
        check(run(c.mnt(LIGHT, "bash"), "-c", "echo $((6 * 7))").output == "42\n", "the output is wrong")


@test(up=False)
def an_open_file_is_fetched_after_it_is_unlinked(c):
    light.up(c)
    for remover in 1, LIGHT:
        data = create(c, "file", 3 * MIB)
        fd = os.open(c.mnt(LIGHT, "file"), os.O_RDONLY)
        os.unlink(c.mnt(remover, "file"))
        c.check_equal()
        with counting(c, fetched_bytes=len(data)):
            check(os.read(fd, 4 * MIB) == data, "wrong data after an unlink on n%d" % remover)


@test(up=False)
def a_stale_read_returns_cached_data_and_fails_on_a_miss(c):
    light.up(c)
    warm, cold = create(c, "warm", CHUNK), create(c, "cold", CHUNK)
    c.check_equal()
    check_read(c, "warm", warm)

    def check_stale_reads():
        with counting(c, hits=1, misses=1, fetched_bytes=0):
            check_read(c, ".paxfs/stale/warm", warm)
            check(errno_of(light.read, c, ".paxfs/stale/cold") == errno.EIO, "a miss does not fail with EIO")
    check_stale_reads()
    with outages.cut(c, LIGHT):
        wait_until(lambda: not c.status(LIGHT)["serving"], 15, "the light member has no quorum")
        check_stale_reads()
    check_read(c, "cold", cold)
