"""Small disks: what is full is agreed, deletes always work, and a host without room waits alone."""
import glob, json, os, signal, threading, time

from files import MIB
from full_disks import check_all_take_part, check_df, expect_full, fill_from_outside, small, write_until_full
from harness import PAXFS, check, note, now, run, test, wait_until
from rejoining import daemon
from writers import Load


def write(path, count):
    """@count MiB over and over in the same place: much for the log, little for the disk."""
    with open(path, "wb", buffering=0) as f:
        for _ in range(count):
            f.write(os.urandom(MIB))
            f.seek(0)


def fill(c, name, sizes):
    failures = []
    threads = [threading.Thread(target=write_until_full, args=(c.mnt(k, name, "n%d" % k), sizes,
                                                               failures)) for k in (1, 2, 3)]
    os.makedirs(c.mnt(1, name), exist_ok=True)
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    check(not failures, "; ".join(failures))


def empty(c, name):
    for k in (1, 2, 3):
        path = c.mnt(k, name, "n%d" % k)
        for entry in os.listdir(path):
            os.unlink(os.path.join(path, entry)) # also where everything is full
        os.rmdir(path)


@test(up=False, limit=120)
def a_full_cluster_says_so_on_every_host_and_deletes_make_room(c):
    size = 128 * MIB
    small(c, size)
    capacity = c.status(1)["space"]["capacity"]
    check(capacity > size // 4, "of %d bytes only %d are for files" % (size, capacity))
    for name, sizes in (("large", [700000]), ("small", [4096, 100, 1900, 33000]),
                        ("large again", [300000, 1000000])):
        fill(c, name, sizes)
        df = check_df(c)
        check(df.f_bavail < df.f_blocks // 20, "full with %d of %d blocks free" %
              (df.f_bavail, df.f_blocks))
        for k in (1, 2, 3):
            expect_full(c.mnt(k, "one more"))
            with open(c.mnt(k, name, "n%d" % k, "f0"), "r+b", buffering=0) as f:
                f.write(b"over") # takes no more
        files = [os.stat(c.state(k, "store.1", "data.mdb")).st_size // MIB for k in (1, 2, 3)]
        note("%s: %d MiB of %d, stores of %s" % (name, c.status(1)["space"]["used"] // MIB,
                                                 capacity // MIB, files))
        check_all_take_part(c)
        c.check_equal()
        if os.path.exists(c.mnt(2, "one more")): # there was room for a name
            os.unlink(c.mnt(2, "one more"))
        empty(c, name)
        wait_until(lambda: os.statvfs(c.mnt(3)).f_bavail > df.f_blocks * 9 // 10, 20, "room again")


@test(up=False, limit=120)
def who_deletes_a_file_of_a_full_cluster_can_write_another(c):
    """The space is free only once no host has the file open, which a dead one does not say for 10 s."""
    small(c)
    for name in "first", "second":
        with open(c.mnt(1, name), "wb") as f:
            f.write(os.urandom(5 * MIB))
    took = []
    for k, name in (1, "first"), (2, "second"):
        fill(c, "beside " + name, [300000])
        if name == "second":
            c.kill(3)
        os.unlink(c.mnt(k, name))
        begun = now()
        with open(c.mnt(k, "new " + name), "wb", buffering=0) as f:
            for _ in range(4):
                f.write(os.urandom(MIB)) # no ENOSPC
        took.append(now() - begun)
    note("after %.1f s, and %.1f s with a dead host" % tuple(took))
    check(took[0] < 5, "it took %.1f s" % took[0])
    c.start(3)


@test(up=False, limit=120)
def a_host_with_a_small_disk_catches_up_without_filling_it(c):
    """Its log keeps what no checkpoint covers: that must not be all that the others have done since."""
    c.give_disk(3, 128 * MIB)
    c.up()
    wait_until(lambda: c.status(1)["space"]["capacity"], 20, "a capacity")
    most = 0
    for turn in range(2):
        c.signal(3, signal.SIGSTOP)
        write(c.mnt(1, "over and over"), 120)
        c.signal(3, signal.SIGCONT)
        write(c.mnt(2, "over and over"), 80)
        most = max(most, c.status(3)["log"]["bytes"] // MIB)
    wait_until(lambda: c.status(3)["slot_applied"] >= c.status(1)["slot_applied"], 30,
               "n3 has caught up")
    note("its log took %d MiB" % most)
    check("disk_short" not in c.log(3) and "_waits why" not in c.log(3), "its disk was full")


@test(limit=240)
def a_store_gives_back_what_was_deleted_while_it_is_in_use(c):
    c.up()
    os.mkdir(c.mnt(1, "gone"))
    for i in range(24):
        with open(c.mnt(1, "gone", "f%d" % i), "wb") as f:
            f.write(os.urandom(4 * MIB))
    for i in range(24):
        os.unlink(c.mnt(1, "gone", "f%d" % i))
    wait_until(lambda: c.status(2)["space"]["store_free_bytes"] > 48 * MIB, 60,
               "what was deleted to be free in the store")
    load = Load(c, (1, 2, 3))
    load.await_progress(20, seconds=60)
    before = c.status(2)["space"]["store_bytes"]
    said = run(PAXFS, "compact", "--state", c.state(2), timeout=120).output
    after = c.status(2)["space"]["store_bytes"]
    note(said.strip())
    check(after < before - 32 * MIB, "the store was %d bytes and is %d" % (before, after))
    load.await_progress(20, seconds=60)
    c.kill(2)
    load.lost(2)
    c.start(2) # finds what has taken the place
    load.end()
    for k in (1, 2, 3):
        load.check_kept(k)


@test(up=False, limit=90)
def what_a_snapshot_skipped_reaches_the_kernel_of_its_host(c):
    """On disks so small that the log soon lacks what a host missed. Its kernel holds the names of before."""
    small(c)
    k = c.follower()
    other = next(n for n in (1, 2, 3) if n != k)
    for name in ("from/moved", "to", "then"):
        os.makedirs(c.mnt(k, name))
    with open(c.mnt(k, "deleted"), "w") as f:
        f.write("held")
    c.signal(k, signal.SIGSTOP)
    try:
        write(c.mnt(other, "data"), 60) # more than is on its way to the host
        os.unlink(c.mnt(other, "deleted"))
        os.rename(c.mnt(other, "from/moved"), c.mnt(other, "to/moved"))
        write(c.mnt(other, "data"), 60)
    finally:
        c.signal(k, signal.SIGCONT)
    wait_until(lambda: "event=snapshot_installed" in c.log(k), 30, "n%d has a snapshot" % k)
    wait_until(lambda: c.status(other)["space"]["orphans"] == 0, 10, "the deleted file is gone")
    os.rename(c.mnt(k, "to/moved"), c.mnt(k, "then/moved"))


def write_whole(path, size):
    """The first @size MiB of it, none of them as another."""
    with open(path, "r+b" if os.path.exists(path) else "wb") as f:
        for _ in range(size):
            f.write(os.urandom(MIB))


@test(limit=150)
def a_host_without_room_for_the_files_says_so_and_has_them_once_there_is(c):
    write_whole(c.mnt(1, "big"), 120)
    c.give_disk(4, 600 * MIB)
    token = json.loads(c.member(1, "add", "n4", "--json").output)["token"]
    run(PAXFS, "join", "--state", c.state(4), "--listen", "127.0.0.4:%d" % c.port, token)
    filler = fill_from_outside(c, 4, 160 * MIB)
    process = daemon(c.state(4), c.log_path(4))
    try:
        def says_so():
            reasons = (c.status(4) or {"reasons": []})["reasons"]
            return any(r["code"] == "needs_snapshot" and "too little free space" in r["text"] for r in reasons)
        wait_until(says_so, 30, "n4 says so")
        os.unlink(filler)
        wait_until(lambda: any(r["code"] == "member_too_small" for r in c.status(1)["reasons"]), 40,
                   "n4 has the files")
        wait_until(lambda: c.member(1, "promote", "n4", "--shrink", expect=None).code == 0, 10, "the promotion")
        wait_until(lambda: c.role("n4", 1) == "voter", 10, "n4 votes")
    finally:
        process.kill()
        process.wait()


@test(up=False, limit=240)
def a_host_without_room_for_two_states_gets_the_one_it_needs(c):
    c.give_disks(500 * MIB).up()
    capacity = wait_until(lambda: c.status(1)["space"]["capacity"], 20, "a capacity")
    victim = c.follower()
    by = next(k for k in c.running() if k != victim)
    write_whole(c.mnt(by, "big"), capacity * 2 // 5 // MIB)
    c.check_equal()
    c.stop(victim)
    with open(c.state(victim, "checkpoint"), "r+b") as f:
        f.seek(100)
        f.write(b"\xff" * 16)
    c.start(victim, expect=None)
    wait_until(lambda: "event=quarantine_ended" in c.log(victim), 60, "n%d has its state anew" % victim)
    # What was damaged takes no room from the cluster's files.
    wait_until(lambda: c.status(victim)["space"]["own_capacity"] > capacity * 4 // 5, 10,
               "n%d can hold what it could: %s" % (victim, c.status(victim)["space"]))

    write_whole(c.mnt(by, "big"), capacity * 3 // 4 // MIB) # takes 84 %; space_low begins at 90 %
    c.check_equal()
    c.stop(victim)
    write_whole(c.mnt(by, "big"), capacity * 2 // 5 // MIB) # more than the others keep of their logs
    fill_from_outside(c, victim, capacity // 4)
    c.start(victim, expect=None)
    wait_until(lambda: (c.status(victim) or {}).get("health") == "fine", 60, "n%d is back" % victim)
    check('why="write: No space left' in c.log(victim), "there was room for two")
    c.check_equal()


@test(up=False, limit=120)
def a_host_whose_own_log_fills_its_disk_comes_back_by_itself(c):
    """It lets go of what its checkpoint covers, also while it takes no part."""
    small(c)
    victim = c.follower()
    other = next(k for k in (1, 2, 3) if k != victim)
    c.stop(victim)
    c.start(victim, env=dict(os.environ, PAXFS_CHECKPOINTS="off")) # so that it keeps all of its log
    write(c.mnt(other, "data"), 60)
    c.check_equal()
    c.stop(victim) # which writes one
    fill_from_outside(c, victim, 4 * MIB)
    c.start(victim, expect=None)
    wait_until(lambda: (c.status(victim) or {}).get("health") == "fine", 30, "n%d is back" % victim)


def join(c, k, size):
    """Node @k begins to get the files of the others. Its process, once @size bytes have come."""
    token = json.loads(c.member(1, "add", "n%d" % k, "--json").output)["token"]
    run(PAXFS, "join", "--state", c.state(k), "--listen", "127.0.0.%d:%d" % (k, c.port), token)
    process = daemon(c.state(k), c.log_path(k))
    wait_until(lambda: coming(c, k) > size, 30, "n%d gets the files" % k)
    return process


def coming(c, k):
    """Bytes of another's state that lie beside the own one."""
    try:
        return os.stat(c.state(k, "store.2", "data.mdb")).st_size
    except FileNotFoundError:
        return 0


@test(up=False, limit=120)
def who_is_slow_to_take_the_files_does_not_fill_the_disk_of_who_gives_them(c):
    small(c)
    # On Btrfs, the capacity can be just too small for 51 MiB of data, which costs 9/8 of its size.
    write_whole(c.mnt(1, "big"), min(50, c.status(1)["space"]["capacity"] * 8 // 9 // MIB - 2))
    os.makedirs(c.state(4))
    process = join(c, 4, 10 * MIB)
    try:
        process.send_signal(signal.SIGSTOP)
        write(c.mnt(1, "data"), 200)
        check_all_take_part(c)
        process.send_signal(signal.SIGCONT)
        wait_until(lambda: c.role("n4", 1) == "voter", 60, "n4 has the files, and votes")
    finally:
        process.kill()
        process.wait()


@test(limit=120)
def files_on_their_way_make_room_on_a_disk_that_gets_full(c):
    write_whole(c.mnt(1, "big"), 200)
    c.give_disk(4, 600 * MIB)
    process = join(c, 4, 60 * MIB)
    try:
        for k in (1, 2, 3):
            c.signal(k, signal.SIGSTOP)
        time.sleep(0.5) # what had left them has come
        size = coming(c, 4)
        with open(c.state(4, "filler"), "wb") as f:
            os.posix_fallocate(f.fileno(), 0, c.disk_usage(4).free - 10 * MIB)
        run("sync", "-f", c.state(4)) # Btrfs counts the filler only when it commits
        wait_until(lambda: "event=disk_short" in c.log(4), 3, "n4 is short of room")
        for k in (1, 2, 3):
            c.signal(k, signal.SIGCONT)
        wait_until(lambda: "event=disk_has_room" in c.log(4), 20, "what had come (%d) is gone" % size)
    finally:
        process.kill()
        process.wait()


@test(up=False, limit=120)
def a_state_that_was_set_aside_goes_where_the_new_one_has_no_room(c):
    small(c)
    for _ in range(2): # the store's file is larger than what is in it
        write_whole(c.mnt(1, "big"), 30)
    victim = c.follower()
    c.stop(victim)
    with open(c.state(victim, "checkpoint"), "r+b") as f:
        f.seek(100)
        f.write(b"\xff" * 16)
    fill_from_outside(c, victim, 6 * MIB)
    others = [k for k in (1, 2, 3) if k != victim]

    def is_kept(): # set aside, or still in its place
        stores = glob.glob(c.state(victim, "store*", "data.mdb"))
        return any(os.path.getsize(store) > 30 * MIB for store in stores)
    for k in others: # so that it is short before it hears of anybody
        c.signal(k, signal.SIGSTOP)
    process = daemon(c.state(victim), c.log_path(victim))
    try:
        wait_until(lambda: "event=disk_short" in c.log(victim), 10, "n%d is short of room" % victim)
        time.sleep(0.5)
        check(is_kept(), "it is gone though nobody can send another")
        for k in others:
            c.signal(k, signal.SIGCONT)
        wait_until(lambda: "event=quarantine_ended" in c.log(victim), 30,
                   "n%d has its state anew" % victim)
    finally:
        process.kill()
        process.wait()
