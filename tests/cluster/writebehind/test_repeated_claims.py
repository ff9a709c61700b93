"""Synchronous changes in a claimed directory rarely repeat its claim, and write-behind still resumes there."""
import os, time

import outages
from harness import PAXFS, check, note, run, test, wait_until

K, COUNT, SLOTS_PER_CHANGE = 2, 100, 1.25
ENTRIES_PER_CLAIM = 256 # CLAIM_ENTRIES_MAX
IDLE_S = 5 # CLAIMER_IDLE_NS


def fill(directory, count):
    paths = [os.path.join(directory, str(i)) for i in range(count)]
    for path in paths:
        with open(path, "w") as f:
            f.write("x")
    return paths


def opened(path, flags):
    return open(os.open(path, os.O_WRONLY | os.O_CREAT | flags), "wb", 0)


def slots_during(c, action):
    c.check_equal()
    before = c.status(K)["slot_decided"]
    action()
    return c.status(K)["slot_decided"] - before


def await_yield(c):
    wait_until(lambda: not c.status(K)["ahead"]["claimed_by"], 30, "the idle host gives up its claims")


@test()
def a_tree_of_hard_links_takes_about_one_slot_per_name(c):
    c.await_ahead(K)
    for d in range(4):
        os.makedirs(c.mnt(K, "packages", "cache", str(d)))
        fill(c.mnt(K, "packages", "cache", str(d)), COUNT)
    names = 4 * COUNT + 5
    for command in ["cp", "-rl", "cache", "environment"], ["rm", "-r", "environment"]:
        await_yield(c)
        slots = slots_during(c, lambda: run(*command, cwd=c.mnt(K, "packages")))
        note("%s: %d slots" % (command[0], slots))
        check(slots <= SLOTS_PER_CHANGE * names, "%s: %d slots for %d names" % (command[0], slots, names))


def check_each_kind(c, directory, sources):
    """The files @sources, which are not claimed, get second names in @directory."""
    def at(name, i=""):
        return os.path.join(directory, name + str(i))

    def link_unnamed(i):
        with open(os.open(directory, os.O_TMPFILE | os.O_WRONLY), "wb") as f:
            os.link("/proc/self/fd/%d" % f.fileno(), at("unnamed", i), src_dir_fd=f.fileno())

    with opened(at("dsync"), os.O_DSYNC) as dsync, opened(at("sync"), os.O_SYNC) as sync, \
            opened(at("plain"), 0) as plain, open(sources[0], "rb") as source:
        kinds = [ # a name, the changes of a step, and the step
            ("link", 1, lambda i: os.link(sources[i], at("link", i))),
            ("setxattr", 1, lambda i: os.setxattr(at("link", i), "user.a", b"1")),
            ("truncate", 1, lambda i: os.truncate(at("link", i), 2)),
            ("rename", 1, lambda i: os.rename(at("link", i), at("renamed", i))),
            ("copy", 1, lambda i: os.copy_file_range(source.fileno(), plain.fileno(), 1, 0, i)),
            ("unlink", 1, lambda i: os.unlink(at("renamed", i))),
            ("O_DSYNC", 1, lambda i: dsync.write(b"x")),
            ("O_SYNC", 1, lambda i: sync.write(b"x")),
            ("fallocate", 1, lambda i: os.posix_fallocate(plain.fileno(), (i + 1) << 16, 4096)),
            ("O_TMPFILE", 2, link_unnamed),
        ]
        costs = {name: slots_during(c, lambda: [step(i) for i in range(COUNT)]) / (changes * COUNT)
                 for name, changes, step in kinds}
    note(", ".join("%s %.2f" % cost for cost in costs.items()))
    check(max(costs.values()) <= SLOTS_PER_CHANGE, "slots per change: %s" % costs)


@test()
def each_kind_of_synchronous_change_takes_about_one_slot(c):
    sources = fill(c.mnt(K), COUNT)
    check_each_kind(c, c.claim(K, "d"), sources)


@test()
def each_kind_of_synchronous_change_takes_about_one_slot_in_a_large_directory_with_a_quota(c):
    os.makedirs(c.mnt(K, "quota", "elsewhere"))
    run(PAXFS, "quota", "set", c.mnt(K, "quota"), "--bytes", "100M")
    fill(c.claim(K, "quota/d"), 4 * ENTRIES_PER_CLAIM)
    sources = fill(c.mnt(K, "quota", "elsewhere"), COUNT)
    await_yield(c)
    check_each_kind(c, c.claim(K, "quota/d"), sources)


@test()
def changes_in_a_nearly_full_quota_take_about_one_slot(c):
    os.mkdir(c.mnt(K, "quota"))
    run(PAXFS, "quota", "set", c.mnt(K, "quota"), "--bytes", "200K")
    c.await_ahead(K)
    with open(c.mnt(K, "quota", "log"), "ab", 0) as log:
        wait_until(lambda: log.write(b"x") and c.status(K)["ahead"]["claimed_by"], 20, "a claim")
        before = c.changes_made(K)
        slots = slots_during(c, lambda: [log.write(b"x" * 1024) for _ in range(COUNT)])
    check(c.changes_made(K) == before, "the writes have used write-behind")
    check(slots <= SLOTS_PER_CHANGE * COUNT, "%d slots" % slots)


def unparented(c, count):
    """Returns files in a claimed directory that have had a second name elsewhere."""
    paths = fill(c.claim(K, "d"), count)
    for path in paths:
        os.link(path, c.mnt(K, "link"))
        os.unlink(c.mnt(K, "link"))
    c.claim(K, "d")
    return paths


@test()
def removals_in_a_large_directory_use_write_behind_after_the_second_links_are_gone(c):
    paths = unparented(c, 3 * ENTRIES_PER_CLAIM)
    before = c.changes_made(K)
    for path in reversed(paths): # the claims reach these entries last
        os.unlink(path)
    check(c.changes_made(K) - before >= len(paths) - 30, "%d of %d" % (c.changes_made(K) - before, len(paths)))


@test()
def durable_writes_still_lead_to_the_adoption_of_an_unparented_file(c):
    path, = unparented(c, 1)
    with open(path, "ab", 0) as file, opened(c.mnt(K, "d", "wal"), os.O_DSYNC) as wal:
        def uses_write_behind():
            for _ in range(20):
                wal.write(b"x")
            before = c.changes_made(K)
            return file.write(b"x") and c.changes_made(K) > before
        wait_until(uses_write_behind, 20, "the writes to the file use write-behind")


@test()
def durable_writes_keep_the_claim_and_regain_it_after_it_has_ended(c):
    def restart():
        run(PAXFS, "restart", "--state", c.state(K))

    def elect():
        leader = c.leader()
        other = leader % 3 + 1
        ballot = c.status(other)["ballot"]
        with outages.pause(c, leader):
            wait_until(lambda: c.status(other)["ballot"] != ballot, 30, "an election")

    def snapshot():
        run(PAXFS, "snapshot", "create", "s", "--state", c.state(3))

    def write():
        with opened(c.mnt(K, "d", "wal"), os.O_DSYNC) as wal:
            wal.write(b"x")

    def has_claim():
        write()
        before = c.changes_made(K)
        os.utime(c.mnt(K, "d", "wal"))
        return c.changes_made(K) > before

    def keeps_claim():
        before = c.status(K)["ahead"]["yields"]
        for _ in range(2 * (IDLE_S + 2)):
            write()
            time.sleep(0.5)
        return c.status(K)["ahead"]["yields"] == before

    c.claim(K, "d")
    check(any(keeps_claim() for _ in range(3)), "the host yields while it writes")
    for event in lambda: os.listdir(c.mnt(3, "d")), elect, snapshot, restart, lambda: await_yield(c):
        event()
        wait_until(has_claim, 30, "write-behind resumes")
