"""Hosts that change different bytes of one page all keep their bytes. PAXFS_ROUNDS lengthens the random tests."""
import concurrent.futures, contextlib, mmap, multiprocessing, os, random, signal, time

import light_member, outages
from files import MIB, PAGE, read, write
from harness import PATIENCE, check, note, now, run, skip, test, wait_until
from kernels import kernel, need_resend
from light_member import LIGHT

STEP_COUNT = 300 * int(os.environ.get("PAXFS_ROUNDS", 1))


@contextlib.contextmanager
def mapped(path):
    with open(path, "r+b", buffering=0) as f, mmap.mmap(f.fileno(), 0) as pages:
        yield f.fileno(), pages


def write_at(path, data, offset):
    fd = os.open(path, os.O_WRONLY)
    try:
        os.pwrite(fd, data, offset)
        os.fsync(fd)
    finally:
        os.close(fd)


def check_file(path, expected):
    found = read(path)
    check(len(found) == len(expected), "%s has %d bytes instead of %d" % (path, len(found), len(expected)))
    if found != expected:
        wrong = [offset for offset, byte in enumerate(expected) if found[offset] != byte]
        check(False, "%s has %d wrong bytes, the first at offset %d" % (path, len(wrong), wrong[0]))


def create(c, name, size=PAGE):
    """Returns the contents of the new file."""
    contents = bytearray(b"." * size)
    write(c.mnt(1, name), contents)
    return contents


def in_processes(*calls):
    """Runs each (function, *arguments) in its own process. Returns their results."""
    with concurrent.futures.ProcessPoolExecutor(len(calls), multiprocessing.get_context("fork")) as pool:
        futures = [pool.submit(*call) for call in calls]
        for future in concurrent.futures.as_completed(futures):
            future.result()
        return [future.result() for future in futures]


def store_beside_writes(c, k, name):
    """The writes move through two chunks, and each finds its page modified on node @k."""
    expected = create(c, name, 16 * PAGE)
    with mapped(c.mnt(k, name)) as (_, pages):
        for offset in range(0, len(expected), PAGE // 2):
            pages[offset] = expected[offset] = ord("m")
            expected[offset + 1:offset + 6] = b"entry"
            write_at(c.mnt(2, name), b"entry", offset + 1)
            pages.flush()
    check_file(c.mnt(3, name), expected)


@test(shared=True, unfinished=True)
def a_writeback_keeps_another_hosts_write_to_its_page(c):
    store_beside_writes(c, 1, "beside")


@test(up=False, unfinished=True)
def a_writeback_of_a_light_member_keeps_another_hosts_write(c):
    light_member.up(c)
    store_beside_writes(c, LIGHT, "file")


@test(shared=True, unfinished=True)
def three_mappings_keep_alternate_bytes_of_large_writebacks(c):
    expected = random.randbytes(3 * MIB + 300)
    create(c, "alternate", len(expected))
    with contextlib.ExitStack() as stack:
        mappings = [stack.enter_context(mapped(c.mnt(k, "alternate")))[1] for k in (1, 2, 3)]
        for first, pages in enumerate(mappings):
            pages[first::3] = expected[first::3]
        for pages in mappings:
            pages.flush()
    check_file(c.mnt(1, "alternate"), expected)


@test(shared=True, unfinished=True)
def a_writeback_does_not_bring_back_what_another_host_has_removed(c):
    def truncate(path):
        os.truncate(path, 100)
        os.truncate(path, PAGE)

    def punch(path):
        run("fallocate", "--punch-hole", "--offset", 100, "--length", PAGE - 100, path)

    for remove in truncate, punch:
        name = remove.__name__
        create(c, name)
        with mapped(c.mnt(1, name)) as (_, pages):
            pages[0] = ord("m")
            remove(c.mnt(2, name))
            pages.flush()
        check_file(c.mnt(3, name), b"m" + b"." * 99 + bytes(PAGE - 100))


@test(shared=True, unfinished=True)
def a_store_of_the_same_value_sets_the_mtime(c):
    expected = create(c, "same")
    os.utime(c.mnt(1, "same"), (1, 1))
    with mapped(c.mnt(1, "same")) as (_, pages):
        pages[7] = pages[7]
        pages.flush()
    check(os.stat(c.mnt(2, "same")).st_mtime > 1, "the mtime is unchanged")
    check_file(c.mnt(2, "same"), expected)


def await_flag(fd, value):
    deadline = now() + 20 * PATIENCE
    while os.pread(fd, 1, 0) != value:
        check(now() < deadline, "the flag never becomes %r" % value)
        time.sleep(0.0001)


def set_flags(path, count):
    fd = os.open(path, os.O_RDWR)
    for _ in range(count):
        os.pwrite(fd, b"!", 0)
        await_flag(fd, b".")


def clear_flags(path, count):
    with mapped(path) as (fd, pages):
        for number in range(count):
            pages[1] = number % 256 # the page is cached, with a clear flag
            await_flag(fd, b"!")
            pages[0] = ord(".")
            pages.flush()


@test(shared=True, unfinished=True)
def a_mapping_clears_a_flag_of_another_host_that_a_read_has_shown(c):
    if kernel() < (6, 6):
        skip("before Linux 6.6, O_RDWR reads through the page cache")
    create(c, "flag")
    in_processes((set_flags, c.mnt(2, "flag"), 100), (clear_flags, c.mnt(1, "flag"), 100))


def store_first_byte(path):
    global kept_pages
    kept_pages = mmap.mmap(os.open(path, os.O_RDWR), 0)
    kept_pages[0] = ord("m")


def sync_pages():
    kept_pages.flush()


@contextlib.contextmanager
def modified_page(c, k):
    """Another process has the page, because each child of this one would write it back. The block must write "entry"
    at offset 1, and await the result of the function that it receives."""
    expected = create(c, "file")
    with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as mapper:
        mapper.submit(store_first_byte, c.mnt(k, "file")).result()
        yield lambda: mapper.submit(sync_pages)
    expected[:6] = b"mentry"
    check_file(c.mnt(c.leader(), "file"), expected)


@test(unfinished=True)
def a_writeback_that_waits_through_an_outage_keeps_the_writes_of_that_time(c):
    k, other = c.follower(), c.leader()
    with modified_page(c, k) as sync:
        with outages.cut(c, k):
            synced = sync()
            wait_until(lambda: c.status(k)["mount"]["waiting"], 10, "the writeback waits")
            write_at(c.mnt(other, "file"), b"entry", 1)
        synced.result()


@test(unfinished=True)
def a_page_that_outlasts_its_daemon_keeps_the_writes_that_the_daemon_has_missed(c):
    need_resend()
    k, other = c.follower(), c.leader()
    with modified_page(c, k) as sync:
        pid, size = c.pid(k), len(c.log(k))
        outages.stop_daemon(c, k)
        write_at(c.mnt(other, "file"), b"entry", 1)
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: "event=swept" in c.log(k)[size:], 30, "the next daemon has taken over")
        sync().result()


# ---- random histories ----

def make_cells(size):
    cells = [slice(0, 0)]
    while cells[-1].stop < size:
        cells.append(slice(cells[-1].stop, min(size, cells[-1].stop + random.choice((1, 8, 40, 300, 900)))))
    return cells[1:]


def change_cells(path, cells, barrier, seed):
    """Only this process changes @cells, so every read has one right result. Returns their last contents."""
    rng, expected = random.Random(seed), {cell.start: b"." * (cell.stop - cell.start) for cell in cells}
    with mapped(path) as (fd, pages):
        # Before Linux 6.6, O_RDWR writes through the page cache (docs/reference/platforms.md).
        writer = fd if kernel() >= (6, 6) else os.open(path, os.O_WRONLY)
        barrier.wait()
        for _ in range(STEP_COUNT):
            cell = rng.choice(cells)
            size = cell.stop - cell.start
            found = pages[cell] if rng.random() < 0.5 else os.pread(fd, size, cell.start)
            check(found == expected[cell.start], "%s has lost the bytes at offset %d" % (path, cell.start))
            # With few values, a byte often returns to an earlier one.
            data = expected[cell.start] = bytes(rng.choices(b".ab", k=size))
            if rng.random() < 0.7:
                pages[cell] = data
            else:
                os.pwrite(writer, data, cell.start)
            if rng.random() < 0.3:
                pages.flush()
            time.sleep(rng.random() / 1000)
        pages.flush()
        os.fsync(writer)
    return expected


def change_at_random(c, hosts):
    os.mkdir(c.mnt(1, "random"))
    expected = create(c, "random/file", 3 * PAGE + 500)
    cells = make_cells(len(expected))
    with multiprocessing.get_context("fork").Manager() as manager:
        barrier = manager.Barrier(len(hosts))
        results = in_processes(*((change_cells, c.mnt(k, "random/file"), cells[i::len(hosts)], barrier,
                                  random.getrandbits(64)) for i, k in enumerate(hosts)))
    for offset, data in (item for result in results for item in result.items()):
        expected[offset:offset + len(data)] = data
    for k in set(hosts):
        check_file(c.mnt(k, "random/file"), expected)
    note("%d steps in %d cells" % (STEP_COUNT * len(hosts), len(cells)))


@test(shared=True, unfinished=True)
def random_stores_and_writes_of_three_hosts_keep_their_bytes(c):
    change_at_random(c, (1, 1, 2, 3))


@test(up=False, unfinished=True)
def random_stores_and_writes_keep_their_bytes_with_a_light_member(c):
    light_member.up(c)
    change_at_random(c, (1, 2, LIGHT, LIGHT))


@test(up=False, unfinished=True)
def random_stores_and_writes_keep_their_bytes_with_early_replies(c):
    c.with_options("relaxed,buffered").up()
    change_at_random(c, (1, 2, 3))
