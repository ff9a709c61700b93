"""RWF_APPEND, which a FUSE request does not show (fs/fuse/ops/append.h)."""
import concurrent.futures, operator, os, types

import outages
from cached_files import NEW, OLD, Files, grow
from files import read, write
from harness import PAXFS, check, run, test, wait_until
from kernels import system


def append(fd, data):
    check(os.pwritev(fd, [data], 0, os.RWF_APPEND) == len(data), "a short write")


def shrink(path):
    os.truncate(path, 100)
    return OLD[:100]


@test(shared=True)
def rwf_append_writes_at_the_end_that_another_host_has_set(c):
    files = Files(c, "rwf_append")
    for kind in "plain", "write-only", "cached":
        for change in grow, shrink:
            for data in b"!", os.urandom(3 << 19):
                fd, path = files.open(kind)
                expected = change(path) + data
                append(fd, data)
                check(read(path) == expected == read("/proc/self/fd/%d" % fd), "%s, %s" % (kind, change.__name__))
                os.close(fd)


@test()
def rwf_append_is_right_with_write_behind_and_after_a_restart(c):
    outages.need_takeover()
    for name in "claimed", "restarted":
        fd = os.open(c.claim(1, name) + "/file", os.O_WRONLY | os.O_CREAT)
        os.write(fd, OLD)
        expected = grow(c.mnt(2, name, "file")) + NEW
        c.claim(1, name)
        if name == "restarted":
            run(PAXFS, "restart", "--state", c.state(1))
            c.claim(1, name)
        append(fd, NEW)
        check(read(c.mnt(2, name, "file")) == expected, "%s: the other host's data is overwritten" % name)


def append_lines(path, lines):
    with open(path, "r+b", 0) as f:
        for line in lines:
            append(f.fileno(), line)


@test(shared=True)
def hosts_that_use_rwf_append_together_lose_no_line(c):
    lines = {k: [b"%d %d\n" % (k, i) for i in range(30)] for k in (1, 2, 3)}
    with concurrent.futures.ProcessPoolExecutor(3) as pool:
        for name in map("together%d".__mod__, range(5)):
            write(c.claim(1, name) + "/file", b"")
            list(pool.map(append_lines, [c.mnt(k, name, "file") for k in lines], lines.values()))
            found = read(c.mnt(1, name, "file")).splitlines(True)
            check(sorted(found) == sorted(sum(lines.values(), [])), "the file has %d lines" % len(found))


@test(up=False)
def rwf_append_sees_a_write_that_arrives_in_a_state_transfer(c):
    outages.prepare(c, write_behind=False, transfers=True)
    fd, path = Files(c, "transfer").open("write-only")
    with outages.cut(c, 1):
        expected = grow(path) + NEW
        outages.outrun_logs(c, 1, types.SimpleNamespace(call=operator.call))
    wait_until(lambda: outages.transfers(c, 1), 60, "the state transfer")
    append(fd, NEW)
    check(read(path) == expected, "the other host's data is overwritten")


@test(nodes=1, up=False)
def overwrites_and_write_behind_need_no_query_of_the_caller(c):
    record = os.path.join(c.dir, "queries")
    c.environment = lambda: system(c, queries=record)
    c.up()

    def count_queries(fd):
        write(record, b"", os.O_TRUNC)
        for _ in range(50):
            os.write(fd, b"data")
        return len(read(record))

    fd = os.open(c.mnt(1, "synchronous"), os.O_WRONLY | os.O_CREAT | os.O_SYNC)
    check(count_queries(fd) >= 50, "the queries are not counted")
    os.lseek(fd, 0, os.SEEK_SET)
    check(count_queries(fd) == 0, "a synchronous overwrite is examined")
    fd = os.open(c.claim(1, "claimed") + "/file", os.O_WRONLY | os.O_CREAT)
    wait_until(lambda: count_queries(fd) == 0, 20, "write-behind extends a file without queries")
