"""A change that completed on one mount is there for the next operation on every other, each time."""
import errno, mmap, os

from files import read
from harness import check, note, now, test

ROUNDS = 1000


def others(k):
    return [n for n in (1, 2, 3) if n != k]


def each_round(c, change, look):
    """change(k, i) on mount k, then look(n, i) on the two others: all ROUNDS times it must hold."""
    stale, began = [], now()
    for i in range(ROUNDS):
        k = i % 3 + 1
        change(k, i)
        for n in others(k):
            found = look(n, i)
            if found is not True:
                stale.append("round %d, changed on n%d, seen on n%d: %r" % (i, k, n, found))
    seen = 2 * ROUNDS - len(stale)
    note("%d of %d, %.0f rounds/s" % (seen, 2 * ROUNDS, ROUNDS / (now() - began)))
    check(not stale, "%d stale looks, the first: %s" % (len(stale), stale[:3]))


def directory(c, name):
    os.mkdir(c.mnt(1, name))
    return lambda k, *path: c.mnt(k, name, *path)


@test(shared=True)
def a_created_name_is_there(c):
    at = directory(c, "create")

    def create(k, i):
        os.close(os.open(at(k, "f%d" % i), os.O_CREAT | os.O_EXCL | os.O_WRONLY))
    # looked up before, everywhere: the kernel then knows that it is not there
    def change(k, i):
        for n in others(k):
            if os.path.lexists(at(n, "f%d" % i)):
                raise AssertionError("there before it was made")
        create(k, i)
    each_round(c, change, lambda n, i: os.path.lexists(at(n, "f%d" % i)))


@test(shared=True)
def written_and_closed_data_is_read(c):
    at = directory(c, "write")

    def change(k, i):
        with open(at(k, "f%d" % (i % 50)), "wb") as f:
            f.write(b"%d " % i * 100)
    each_round(c, change, lambda n, i: read(at(n, "f%d" % (i % 50))) == b"%d " % i * 100)


@test(shared=True)
def an_overwrite_is_read_through_a_descriptor_opened_long_before(c):
    at = directory(c, "overwrite")
    with open(at(1, "f"), "wb") as f:
        f.write(b"-" * 8192)
    held = {k: os.open(at(k, "f"), os.O_RDWR) for k in (1, 2, 3)}

    def change(k, i):
        os.pwrite(held[k], b"%08d" % i, 4090) # across a page boundary
    each_round(c, change, lambda n, i: os.pread(held[n], 8, 4090) == b"%08d" % i)
    for fd in held.values():
        os.close(fd)


@test(shared=True)
def the_last_of_many_changes_is_there_for_hosts_that_only_watched_them(c):
    """Nobody claims the top directory, or a file that is written with O_DSYNC."""
    at = lambda k, name: c.mnt(k, "stream-%s" % name)
    open(at(1, 0), "w").close()
    held = {k: os.open(at(k, 0), os.O_RDWR | os.O_DSYNC) for k in (1, 2, 3)}
    for turn in range(60):
        k, kind = turn % 3 + 1, turn // 3 % 2
        for i in range(30):
            os.pwrite(held[k], b"%04d%04d" % (turn, i), 0)
        if kind:
            os.rename(at(k, 0), at(k, 1))
        for n in others(k):
            check(os.path.exists(at(n, 0)) != kind, "turn %d: n%d is wrong about the name" % (turn, n))
            check(os.pread(held[n], 8, 0) == b"%04d0029" % turn, "turn %d: n%d reads what is old" % (turn, n))
        if kind:
            os.rename(at(k, 1), at(k, 0))
    for fd in held.values():
        os.close(fd)


@test(shared=True)
def what_was_written_is_read_through_such_a_descriptor_though_the_mtime_was_put_back(c):
    """Once the kernel is told of such an mtime, it ignores the attributes that it is waiting for."""
    for top in "", "claimed":
        os.makedirs(c.mnt(1, top), exist_ok=True)
        for grows in 0, 1:
            name = "dated%d" % grows
            with open(c.mnt(1, top, name), "wb", 0) as f, open(c.mnt(2, top, name), "rb", 0) as held:
                for i in range(100):
                    for _ in range(i % 2 * 10 + 1): # alone, or the last of many
                        os.pwrite(f.fileno(), b"%08d" % i, grows * i)
                    os.utime(f.fileno(), (5, 5))
                    for _ in range(i // 2 % 2 * 4): # after these the kernel might keep the attributes
                        os.stat(held.name)
                    found = os.pread(held.fileno(), 8, grows * i)
                    check(found == b"%08d" % i, "%s/%s has %r after write %d" % (top, name, found, i))
                    check(os.fstat(held.fileno()).st_mtime_ns == 5 * 10**9, "the mtime is another one")


@test(shared=True)
def what_a_process_has_written_is_read_while_it_writes_on(c):
    at = directory(c, "records")
    record = lambda i: b"%08d" % i * 37 # no divisor of a page
    file = os.open(at(2, "f"), os.O_CREAT | os.O_RDWR)
    written = memoryview(mmap.mmap(-1, 8)).cast("Q") # how many, for all processes
    end = now() + 6

    def wrong(fd):
        count = 0
        while now() < end:
            i = written[0]
            count += i > 0 and os.pread(fd, 296, (i - 1) * 296) != record(i)
        return count
    readers = []
    for k, flags in (2, os.O_RDONLY), (2, os.O_RDWR), (3, os.O_RDONLY), (3, os.O_RDWR):
        readers.append(os.fork())
        if readers[-1] == 0:
            os._exit(min(wrong(os.open(at(k, "f"), flags)), 255))
    while now() < end:
        os.pwrite(file, record(written[0] + 1), written[0] * 296)
        written[0] += 1
    found = [os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) for pid in readers]
    note("%d records" % written[0])
    check(found == [0] * 4, "wrong, by reader: %s" % found)


@test(shared=True)
def a_renamed_file_has_its_new_name_and_not_the_old(c):
    at = directory(c, "rename")
    with open(at(1, "f0"), "wb") as f:
        f.write(b"data")

    def change(k, i):
        os.rename(at(k, "f%d" % i), at(k, "f%d" % (i + 1)))

    def look(n, i):
        return not os.path.lexists(at(n, "f%d" % i)) and read(at(n, "f%d" % (i + 1))) == b"data"
    each_round(c, change, look)


@test(shared=True)
def an_unlinked_name_is_gone(c):
    at = directory(c, "unlink")

    def change(k, i):
        with open(at(k, "f"), "wb"):
            pass
        for n in others(k):
            os.stat(at(n, "f"))
        os.unlink(at(k, "f"))

    def look(n, i):
        try:
            os.close(os.open(at(n, "f"), os.O_RDONLY))
        except OSError as e:
            return e.errno == errno.ENOENT
        return "opened"
    each_round(c, change, look)


@test(shared=True)
def a_new_directory_is_listed_and_a_removed_one_is_not(c):
    at = directory(c, "list")

    def change(k, i):
        os.mkdir(at(k, "d%d" % i))
        if i >= 10:
            os.rmdir(at(k, "d%d" % (i - 10)))

    def look(n, i):
        wanted = {"d%d" % j for j in range(max(0, i - 9), i + 1)}
        found = set(os.listdir(at(n)))
        return True if found == wanted else (wanted ^ found)
    each_round(c, change, look)


@test(shared=True)
def an_append_is_in_the_size_and_appends_of_all_hosts_never_overlap(c):
    at = directory(c, "append")
    open(at(1, "f"), "wb").close()
    held = {k: os.open(at(k, "f"), os.O_WRONLY | os.O_APPEND) for k in (1, 2, 3)}

    def change(k, i):
        os.write(held[k], b"%07d\n" % i)
    each_round(c, change, lambda n, i: os.stat(at(n, "f")).st_size == 8 * (i + 1))
    for fd in held.values():
        os.close(fd)
    wanted = b"".join(b"%07d\n" % i for i in range(ROUNDS))
    check(read(at(1, "f")) == wanted, "the lines are not those appended")


@test(shared=True)
def modes_owners_and_times_are_those_set_last(c):
    at = directory(c, "attributes")
    open(at(1, "f"), "wb").close()

    def change(k, i):
        os.chmod(at(k, "f"), 0o400 + i % 0o200)
        os.chown(at(k, "f"), i, i + 1)
        os.utime(at(k, "f"), ns=(i * 1000, i * 1001))

    def look(n, i):
        st = os.stat(at(n, "f"))
        found = (st.st_mode & 0o7777, st.st_uid, st.st_gid, st.st_atime_ns, st.st_mtime_ns)
        wanted = (0o400 + i % 0o200, i, i + 1, i * 1000, i * 1001)
        return True if found == wanted else (wanted, found)
    each_round(c, change, look)


@test(shared=True)
def a_truncated_file_is_short_and_its_old_tail_never_returns(c):
    at = directory(c, "truncate")

    def change(k, i):
        if i % 2 == 0:
            with open(at(k, "f"), "wb") as f:
                f.write(b"x" * 10000)
        else:
            os.truncate(at(k, "f"), 100)
            os.truncate(at(k, "f"), 5000)

    def look(n, i):
        return read(at(n, "f")) == (b"x" * 10000 if i % 2 == 0 else b"x" * 100 + b"\0" * 4900)
    each_round(c, change, look)
