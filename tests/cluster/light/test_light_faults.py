"""Faults of a light member's sources, of its cache and of its daemon."""
import contextlib, errno, functools, glob, os, re, signal, subprocess

import outages, status_faults, trees
import light_member as light
from corruption import environment, flip_all
from files import errno_of
from harness import check, run, test, wait_end, wait_until
from light_hosts import restart_daemon
from light_member import CHUNK, LIGHT, MIB, VOTERS, cache, check_read, counting, create

ATTEMPTS = 8 # the light member can change its source just before a fault


def reading(c):
    """During the block, three threads read files that exceed the cache, through descriptors that stay open."""
    def read(fd, data, size):
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        for at in range(0, len(data), size):
            check(os.pread(fd, size, at) == data[at:at + size], "a read returns wrong data")

    def reader(name, flags, size):
        data = create(c, name, 2 * MIB)
        return functools.partial(read, os.open(c.mnt(LIGHT, name), flags), data, size)
    c.mount_with(LIGHT, "cache=pages")
    return light.repeating(reader("paged", os.O_RDONLY, CHUNK), reader("small", os.O_DIRECT, 50000),
                           reader("large", os.O_DIRECT, MIB))


def await_fetches(c):
    goal = cache(c)["fetched_bytes"] + 8 * MIB
    wait_until(lambda: cache(c)["fetched_bytes"] >= goal, 15, "the readers continue to fetch")


def find_source(c):
    """The voter whose threads answer most of the current fetches."""
    def wakeups(k):
        count = 0
        for path in glob.glob("/proc/%d/task/*/status" % c.pid(k)):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                found = re.search(rb"(?s)\tchunk-server\n.*\nvoluntary_ctxt_switches:\s(\d+)", trees.read(path))
                count += int(found[1]) if found else 0
        return count
    before = {k: wakeups(k) for k in VOTERS}
    await_fetches(c)
    return max(VOTERS, key=lambda k: wakeups(k) - before[k])


def check_source_is_replaced(c, fault):
    def fails_a_fetch():
        source = find_source(c)
        failures = cache(c)["fetch_failures"]
        with fault(c, source):
            # A source with a frozen disk still supplies the data that it has.
            check_read(c, "new", create(c, "new", 4 * CHUNK, source % 3 + 1))
            await_fetches(c)
            failures = cache(c)["fetch_failures"] - failures
        if not c.pid(source):
            c.start(source)
        c.check_equal()
        return failures > 0
    light.up(c)
    with reading(c):
        check(any(fails_a_fetch() for _ in range(ATTEMPTS)), "the fault never affected a fetch")


@test(up=False)
def reads_continue_when_the_source_is_killed(c):
    check_source_is_replaced(c, status_faults.killed)


@test(up=False)
def reads_continue_when_the_source_is_paused(c):
    check_source_is_replaced(c, status_faults.paused)


@test(up=False)
def reads_continue_when_the_disk_of_the_source_is_frozen(c):
    check_source_is_replaced(c.give_disks(outages.SMALL_DISK), status_faults.hung_disk)


@test(up=False)
def reads_continue_when_the_disk_of_the_cache_is_frozen(c):
    c.give_disk(LIGHT, outages.SMALL_DISK)
    light.up(c.give_disks(outages.SMALL_DISK))
    c.mount_with(LIGHT, "noatime") # the frozen host could not apply a new access time
    data = create(c, "file", 16 * CHUNK)
    c.check_equal()
    with counting(c, direct_reads=4), status_faults.hung_disk(c, LIGHT):
        light.result(light.start(check_read, c, "file", data))

    def is_cached():
        misses = cache(c)["misses"]
        check_read(c, "file", data)
        return cache(c)["misses"] == misses
    wait_until(is_cached, 10, "the cache works again")


@test(up=False)
def the_cache_leaves_space_on_its_disk_and_gives_way_to_other_files(c):
    c.give_disk(LIGHT, outages.SMALL_DISK)
    light.up(c.give_disks(outages.SMALL_DISK), 8 * MIB)
    data, fd = create(c, "file", 8 * MIB), open_cache_file(c)
    check_read(c, "file", data)
    check(os.fstat(fd).st_size == len(data), "the cache is not full")
    disk = c.disk_usage(LIGHT)
    reserve = 3 * (disk.total // 25) + disk.total // 16
    run("fallocate", "-l", disk.free - reserve + 4 * MIB, c.state(LIGHT, "filler"))
    wait_until(lambda: os.fstat(fd).st_size < 6 * MIB, 10, "the cache shrinks")
    with counting(c, fetched_bytes=2 * MIB, errors=0):
        check_read(c, "file", data)
    check(c.disk_usage(LIGHT).free > reserve - 2 * MIB, "the cache has taken the reserve")
    os.unlink(c.state(LIGHT, "filler"))
    wait_until(lambda: cache(c)["size_bytes"] == len(data), 10, "the cache may grow again")
    check_read(c, "file", data)
    with counting(c, misses=0):
        check_read(c, "file", data)


@test(up=False)
def the_cache_gives_way_to_uncommitted_data_on_btrfs(c):
    c.give_disks(outages.SMALL_DISK)
    c.filesystem = "btrfs"
    c.give_disk(LIGHT, 400 * MIB)
    run("mount", "-o", "remount,commit=300", c.state(LIGHT))
    light.up(c, 8 * MIB)
    data, fd = create(c, "file", 8 * MIB), open_cache_file(c)
    check_read(c, "file", data)
    check(os.fstat(fd).st_size == len(data), "the cache is not full")
    run("fallocate", "-l", c.disk_usage(LIGHT).free - 110 * MIB, c.state(LIGHT, "committed")) # the reserve is 88 MiB
    check(c.disk_usage(LIGHT).free > 100 * MIB, "the committed data has taken too much")
    run("dd", "if=/dev/zero", "of=" + c.state(LIGHT, "filler"), "bs=1M", "count=40")
    wait_until(lambda: os.fstat(fd).st_size == 0, 5, "the cache shrinks")
    os.unlink(c.state(LIGHT, "filler"))


@test(up=False)
def the_cache_gives_way_to_a_compaction_and_is_bypassed_without_space(c):
    c.give_disk(LIGHT, 800 * MIB)
    light.up(c.give_disks(outages.SMALL_DISK), 64 * MIB)
    data = create(c, "file", 4 * MIB)
    for copy in range(16): # the copies share their chunks in the store, but not in the cache
        run("cp", c.mnt(1, "file"), c.mnt(1, str(copy)))
        check_read(c, str(copy), data)

    def measured_free():
        return next(m["disk_free"] for m in c.status(LIGHT)["members"] if m["role"] != "voter")

    def leave_free(size):
        run("fallocate", "-l", c.disk_usage(LIGHT).free - size, c.state(LIGHT, "filler%d" % size))
    leave_free(240 * MIB) # a compaction needs 256 MiB more than the store
    wait_until(lambda: measured_free() < 256 * MIB, 10, "the daemon sees the free space")
    outages.paxfs(c, LIGHT, "compact")
    wait_until(lambda: len(glob.glob(c.state(LIGHT, "store.*"))) == 1, 10, "the old store is deleted")
    leave_free(60 * MIB)
    wait_until(lambda: cache(c)["size_bytes"] == 0, 10, "the cache is empty")
    before = cache(c)["fetched_bytes"]
    check_read(c, "file", data)
    check(cache(c)["fetched_bytes"] - before < 2 * len(data), "the data was fetched twice")


def create_corrupt(c, name, hosts):
    """Returns the contents of a new file, whose second chunk is corrupt on @hosts."""
    mark = os.urandom(32)
    data = os.urandom(CHUNK + 1000) + 2 * mark + os.urandom(CHUNK)
    trees.write(c.mnt(1, name), data)
    c.check_equal()
    for k in hosts:
        flip_all(environment(c, k), mark, 7)
    return data


@test(up=False)
def a_source_with_a_corrupt_chunk_refuses_it_and_repairs_it(c):
    light.up(c)
    for attempt in range(ATTEMPTS):
        name, hosts = "file%d" % attempt, set(VOTERS) - {VOTERS[attempt % 3]}
        data = create_corrupt(c, name, hosts)
        failures = cache(c)["fetch_failures"]
        check_read(c, name, data)
        if is_refused := cache(c)["fetch_failures"] > failures:
            wait_until(lambda: any("event=repaired" in c.log(k) for k in hosts), 20, "the source repairs its copy")
            break
    check(is_refused, "no host with a corrupt chunk was asked")


@test(up=False, verify=False)
def a_chunk_that_is_corrupt_on_all_hosts_fails_only_its_own_reads(c):
    light.up(c)
    other = create(c, "other", CHUNK)
    data = create_corrupt(c, "file", VOTERS)
    with counting(c, fetch_failures=len(VOTERS)):
        check(light.result(light.start(errno_of, light.read, c, "file")) == errno.EIO, "no EIO")
    check(os.read(os.open(c.mnt(LIGHT, "file"), os.O_DIRECT), CHUNK) == data[:CHUNK], "the intact chunk is wrong")
    check_read(c, "other", other)


def open_cache_file(c):
    def is_cache(path):
        with contextlib.suppress(FileNotFoundError):
            return os.readlink(path) == c.state(LIGHT, "chunk-cache (deleted)")
    return os.open(next(filter(is_cache, glob.glob("/proc/%d/fd/*" % c.pid(LIGHT)))), os.O_RDWR)


@test(up=False)
def a_corrupt_cache_entry_is_a_miss(c):
    light.up(c, 4 * CHUNK)
    data, fd = create(c, "file", 4 * CHUNK), open_cache_file(c)

    def flip_bits():
        for at in range(999, len(data), CHUNK):
            os.pwrite(fd, bytes([os.pread(fd, 1, at)[0] ^ 1]), at)

    def rotate_cells():
        os.pwrite(fd, os.pread(fd, 3 * CHUNK, CHUNK) + os.pread(fd, CHUNK, 0), 0)
    check_read(c, "file", data)
    for corrupt in flip_bits, rotate_cells, lambda: os.ftruncate(fd, 100):
        corrupt()
        with counting(c, errors=4, fetched_bytes=len(data)):
            check_read(c, "file", data)
        with counting(c, hits=4, misses=0):
            check_read(c, "file", data)
    light.await_log(c, LIGHT, "event=cache_errors")
    flip_bits()
    with counting(c, errors=1): # a merged entry would get a valid checksum
        os.write(os.open(c.mnt(LIGHT, "file"), os.O_WRONLY), b"new")
    check_read(c, "file", b"new" + data[3:])
    check(os.fstat(fd).st_size <= len(data), "the cache file exceeds its size")


@contextlib.contextmanager
def waiting_reader(c, *options):
    """Yields a process whose read waits for a source."""
    with light.no_source(c):
        reader = subprocess.Popen(["dd", "if=" + c.mnt(LIGHT, "file"), "bs=32K", "status=none", *options],
                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=dict(os.environ, LC_ALL="C"))
        wait = light.await_fetch(c)
        check(wait["path"].endswith("/file"), "ps does not name the file: %s" % wait)
        yield reader


def check_output(reader, data):
    check(wait_end(reader, 20) == 0, "the read fails: %s" % reader.stderr.read())
    found = reader.stdout.read()
    check(found == data, "the read returns wrong data: %d bytes for a file of %d" % (len(found), len(data)))


@test(up=False)
def without_a_source_a_read_waits_until_one_returns(c):
    light.up(c)
    data = create(c, "file", CHUNK)
    with waiting_reader(c) as reader:
        wait_until(lambda: cache(c)["fetch_failures"] > len(VOTERS), 15, "the sources are asked again")
        check(reader.poll() is None, "the read has ended")
    check_output(reader, data)


@test(up=False)
def a_truncation_is_not_hidden_by_a_read_ahead_beyond_the_new_end(c):
    """sendfile requests no attributes, so only a short READ lowers the kernel's size. The same holds for a read whose
    attributes the kernel has discarded, as after a state transfer. The requests beyond the end need no fetch."""
    def open_truncated(name):
        data = create(c, name, 3 * MIB)[:CHUNK + 5]
        fd = os.open(c.mnt(LIGHT, name), os.O_RDONLY)
        os.truncate(c.mnt(1, name), len(data))
        return fd, data

    def send(fd, offset):
        copy = os.memfd_create("copy")
        return os.pread(copy, os.sendfile(copy, fd, offset, 4 * MIB), 0)
    light.up(c)
    c.mount_with(LIGHT, "cache=pages")
    for number in range(5):
        fd, data = open_truncated("file%d" % number)
        os.posix_fadvise(fd, 0, 3 * MIB, os.POSIX_FADV_WILLNEED)
        found = send(fd, 0)
        check(found == data, "a file of %d bytes has returned %d" % (len(data), len(found)))
    fd, _ = open_truncated("beyond")
    check(send(fd, MIB) == b"", "a call beyond the end has returned data")


@test(up=False)
def a_truncation_during_a_fetch_adds_no_zeros_to_a_read(c):
    light.up(c)
    c.mount_with(LIGHT, "cache=pages")
    kept = create(c, "file", CHUNK)[:CHUNK // 2 + 100] # still too large to arrive
    # The first stat of an open file can raise the kernel's size, which would wait for the page that is being read.
    os.open(c.mnt(LIGHT, "file"), os.O_RDONLY)
    run("stat", "--cached=never", c.mnt(LIGHT, "file"))
    with waiting_reader(c) as reader:
        run("stat", "--cached=never", c.mnt(LIGHT, "file")) # the kernel then ignores the size of a short reply
        os.truncate(c.mnt(1, "file"), len(kept))
        slot = c.status(1)["slot_decided"]
        wait_until(lambda: c.status(LIGHT)["slot_applied"] >= slot, 30, "the light member applies the truncation")
        light.await_fetch(c)
    check_output(reader, kept)


@test(up=False)
def a_stat_behind_a_read_without_a_source_delays_no_other_file_and_ends_with_the_read(c):
    light.up(c)
    c.mount_with(LIGHT, "cache=pages")
    data = create(c, "file", CHUNK // 2 + 100)
    create(c, "other", 1)
    with waiting_reader(c, "count=1") as reader:
        os.truncate(c.mnt(1, "file"), len(data) + 1) # the new end is in a page that is being read
        stat = subprocess.Popen(["stat", "--cached=never", "--printf=%s", c.mnt(LIGHT, "file")],
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        failures = cache(c)["fetch_failures"]
        wait_until(lambda: cache(c)["fetch_failures"] > failures + len(VOTERS), 15, "the sources are asked again")
        run("stat", "--cached=never", c.mnt(LIGHT, "other"))
    check_output(stat, b"%d" % (len(data) + 1))
    check(wait_end(reader, 20) == 0 and reader.stdout.read() in (data, data + b"\0"), "the read returns wrong data")


@test(up=False)
def timeo_ends_the_wait_for_a_source(c):
    light.up(c)
    c.mount_with(LIGHT, "timeo=3,cache=pages")
    for options in [], ["iflag=direct"]:
        data = create(c, "file", CHUNK)
        with waiting_reader(c, *options) as reader:
            check(wait_end(reader, 10) == 1 and b"Input/output error" in reader.stderr.read(), "no EIO")
            wait_until(lambda: cache(c)["calls_waiting"] == 0, 5, "no call waits")
        wait_until(lambda: errno_of(check_read, c, "file", data) == 0, 20, "the file is readable")


@test(up=False)
def a_signal_ends_the_wait_for_a_source(c):
    light.up(c)
    c.mount_with(LIGHT, "cache=pages")
    for options in [], ["iflag=direct"]:
        data = create(c, "file", CHUNK)
        with waiting_reader(c, *options) as reader:
            reader.terminate()
            check(wait_end(reader, 5) == -signal.SIGTERM, "the reader has not ended by the signal")
            if options: # the kernel does not interrupt its own read-ahead
                wait_until(lambda: cache(c)["calls_waiting"] == 0, 5, "no call waits")
        check_read(c, "file", data)


@test(up=False)
def paxfs_stop_ends_the_wait_for_a_source(c):
    light.up(c)
    create(c, "file", CHUNK)
    with waiting_reader(c) as reader:
        outages.paxfs(c, LIGHT, "stop", timeout=15)
        check(wait_end(reader, 5) == 1 and not reader.stdout.read(), "the read does not fail")
        wait_until(lambda: not c.pid(LIGHT), 5, "the daemon exits")


@test(up=False)
def readers_do_not_notice_a_crash_or_restart_of_the_daemon(c):
    outages.need_takeover()
    light.up(c)
    with reading(c):
        for replace in outages.crash_daemon, restart_daemon:
            await_fetches(c)
            replace(c, LIGHT)
        await_fetches(c)


@test(up=False)
def the_next_daemon_completes_a_read_that_waits_for_a_source(c):
    outages.need_takeover()
    light.up(c)
    for replace in outages.crash_daemon, restart_daemon:
        data = create(c, "file", CHUNK)
        with waiting_reader(c, "iflag=direct") as reader: # the kernel would repeat a failed read of pages
            replace(c, LIGHT)
        check_output(reader, data)
        check(cache(c)["used_bytes"] == CHUNK, "the new cache does not hold exactly that chunk")


@test(up=False)
def a_state_transfer_outdates_only_the_entries_of_changed_chunks(c):
    light.up(c.give_disks(outages.SMALL_DISK))
    files = {name: create(c, name, 4 * CHUNK) for name in ("kept", "changed")}
    for name, data in files.items():
        check_read(c, name, data)
    transfers = outages.transfers(c, LIGHT)
    with outages.cut(c, LIGHT):
        os.write(os.open(c.mnt(1, "changed"), os.O_WRONLY), b"new")
        light.outrun_logs(c)
    wait_until(lambda: outages.transfers(c, LIGHT) > transfers, 30, "a state transfer")
    check_cache_works(c, files["kept"])
    with counting(c, misses=1, fetched_bytes=CHUNK):
        check_read(c, "changed", b"new" + files["changed"][3:])


def check_cache_works(c, kept):
    """The entries of the file `kept` remain, and new writes enter the cache."""
    with counting(c, hits=8, misses=0):
        check_read(c, "kept", kept)
        check_read(c, "own", create(c, "own", 4 * CHUNK, LIGHT))


@test(up=False)
def a_compaction_keeps_the_cache_and_disturbs_no_fetch(c):
    light.up(c)
    kept = create(c, "kept", 4 * CHUNK)
    check_read(c, "kept", kept)
    outages.paxfs(c, LIGHT, "compact")
    check_cache_works(c, kept)
    with reading(c):
        for k in find_source(c), LIGHT:
            outages.paxfs(c, k, "compact")
            await_fetches(c)
