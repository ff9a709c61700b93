"""A host whose disk, or whose state, turns out to be wrong gives nothing wrong out and repairs itself."""
import glob, os, signal, time

from corruption import (LINES, SMALL, STORE_EDIT, await_rebuilt, await_repaired, codes, environment, flip_all,
                        flip_record_of_small, read_or_error, without_stubs, write_file)
from harness import PAXFS, PAXFSD, check, note, now, run, test, wait_until

MIB = 1 << 20
HINT_S = 0.1 # HINT_NS in consensus/replica.c


@test(limit=120)
def a_host_with_flipped_bytes_gives_none_of_them_out_and_repairs_them(c):
    write_file(c, LINES)
    victim = c.follower()
    c.stop(victim)
    flip_all(environment(c, victim), b"line %09d of" % 12345, 7)
    c.start(victim)
    began = now()
    wait_until(lambda: read_or_error(c.mnt(victim, "file")) == LINES, 20, "the file can be read")
    note("read after %.2f s" % (now() - began))
    await_repaired(c, victim)

    c.kill(victim)
    c.start(victim)
    wait_until(lambda: read_or_error(c.mnt(victim, "file")) == LINES, 20, "the file, again")
    wait_until(lambda: codes(c, victim) == [], 10, "its status has nothing to say")


@test(limit=120)
def a_host_whose_store_cannot_even_be_opened_rebuilds_itself(c):
    write_file(c, b"content" * 1000)
    victim = c.leader()
    c.stop(victim)
    with open(c.state(victim, "checkpoint"), "r+b") as f:
        f.seek(100)
        f.write(b"\xff" * 16)
    c.start(victim) # calls on its mount wait for the files
    await_rebuilt(c, victim)


@test(limit=120)
def what_nobody_reads_is_found_to_be_damaged_all_the_same(c):
    write_file(c, LINES)
    victim = c.follower()
    c.stop(victim)
    flip_all(environment(c, victim), b"line %09d of" % 12345, 7)
    c.start(victim)
    await_repaired(c, victim)
    wait_until(lambda: codes(c, victim) == [], 10, "its status has nothing to say")


@test(limit=120)
def a_host_whose_store_is_cut_off_under_it_begins_anew_with_another_ones_state(c):
    content = b"line of a file that is cut off\n" * 100000
    write_file(c, content)
    victim = c.follower()
    os.truncate(environment(c, victim), 16384)
    wait_until(lambda: "event=store_fault" in c.log(victim) or
               read_or_error(c.mnt(victim, "file")) is None, 40, "it notices")
    await_rebuilt(c, victim)
    check(not os.path.exists(c.state(victim, "fault")), "it would do the same at the next start")
    c.start(victim, expect=None) # mounts it
    wait_until(lambda: read_or_error(c.mnt(victim, "file")) == content, 20, "the file can be read")


@test(nodes=1)
def a_host_that_is_alone_forgives_its_store_one_fault(c):
    write_file(c, LINES)
    for faults in ("fault",), ("fault", "fault.forgiven"):
        c.stop(1)
        for name in faults:
            with open(c.state(1, name), "w") as f:
                f.write("its file could not be read")
        said = c.start(1, expect=len(faults) - 1)
        check(c.pid(1) or "check the disk" in said.output, "not what to do: %s" % said)
        check(not c.pid(1) or read_or_error(c.mnt(1, "file")) == LINES, "the file cannot be read")


def check_failed_replay(c, content, at, corrupt):
    """The log rewrites the byte @at of a file, and corrupt(k) makes its replay fail."""
    write_file(c, content)
    victim = c.follower()
    c.stop(victim) # which makes the last checkpoint
    c.start(victim, env=dict(c.environment(), PAXFS_CHECKPOINTS="off"))
    with open(c.mnt(victim, "file"), "r+b", 0) as f:
        os.pwrite(f.fileno(), content[at:at + 1], at)
        os.fsync(f.fileno())
    c.check_equal()
    # After HINT_NS, the victim's next log batch records that the write is decided. Without a third host, each
    # fsync waits for a batch.
    third = min({1, 2, 3} - {victim, c.leader()})
    c.signal(third, signal.SIGSTOP)
    for i in range(3):
        time.sleep(HINT_S)
        with open(c.mnt(victim, "later%d" % i), "wb") as f:
            os.fsync(f.fileno())
    c.kill(victim)
    c.signal(third, signal.SIGCONT)
    corrupt(victim)
    c.start(victim, expect=None)
    check("assertion_failed" not in c.log(victim), "the daemon continued after a half-applied command")

    def is_readable():
        if "event=quarantine_ended" in c.log(victim):
            c.start(victim, expect=None) # mounts it, if it is not mounted
        return read_or_error(c.mnt(victim, "file")) == content
    wait_until(is_readable, 40, "the file can be read")
    c.check_equal()
    check("replaying the log failed" in c.log(victim), "the replay did not meet the corrupt record")


@test(limit=120)
def a_host_that_meets_a_corrupt_record_while_it_replays_its_log_rebuilds_itself(c):
    check_failed_replay(c, SMALL, 0, lambda k: flip_record_of_small(c, k))


@test(up=False, limit=120)
def without_stubs_a_host_that_replays_a_write_to_corrupt_data_rebuilds_itself(c):
    check_failed_replay(without_stubs(c).up(), LINES, LINES.index(b"line %09d of" % 12346),
                        lambda k: flip_all(environment(c, k), b"line %09d of" % 12345, 7))


@test(limit=120)
def a_replica_that_differs_from_the_majority_rebuilds_itself(c):
    write_file(c, b"content" * 1000)
    victim = c.follower()
    c.stop(victim)
    run(STORE_EDIT, c.state(victim))
    c.start(victim)
    c.dev("verify", expect=None)
    wait_until(lambda: "event=stopping why=quarantine" in c.log(victim), 20, "it ends to begin anew")
    c.stop(victim) # ... and is to end now
    c.start(victim, expect=None) # its mount answers later
    await_rebuilt(c, victim)
    for k in c.running():
        if k != victim:
            check("event=quarantine " not in c.log(k), "n%d thought that it was wrong" % k)


@test(limit=60)
def hosts_whose_stores_all_seem_damaged_keep_them(c):
    write_file(c, LINES)
    checkpoints = {}
    for k in 1, 2, 3:
        c.stop(k)
        with open(c.state(k, "checkpoint"), "r+b") as f:
            checkpoints[k] = f.read()
            f.seek(0)
            f.write(b"as by a version that reads it wrong")
    for k in 1, 2, 3:
        run(PAXFSD, "--state", c.state(k)) # without a mount, which would be waited for
    for k in 1, 2, 3:
        wait_until(lambda: "quarantined" in codes(c, k), 20, "n%d says so" % k)
    time.sleep(2)
    for k in 1, 2, 3:
        check(not glob.glob(c.state(k, "store.*.bad")), "n%d has set aside what nobody else has" % k)
        run(PAXFS, "stop", "--state", c.state(k))
    with open(c.state(1, "checkpoint"), "wb") as f:
        f.write(checkpoints[1])
    c.up()
    for k in 2, 3:
        await_rebuilt(c, k)
    check(read_or_error(c.mnt(1, "file")) == LINES, "n1 is not as it was")


@test(nodes=1, limit=60)
def a_host_that_is_alone_refuses_what_is_damaged_and_keeps_the_rest(c):
    for name in ("bad", "good"):
        with open(c.mnt(1, name), "wb") as f:
            f.write(LINES.replace(b"damaged", name.encode()))
    c.stop(1)
    flip_all(environment(c, 1), b"line %09d of the file that is bad" % 12345, 7)
    c.start(1)
    check(isinstance(read_or_error(c.mnt(1, "bad")), OSError), "it was given out")
    check(read_or_error(c.mnt(1, "good")) == LINES.replace(b"damaged", b"good"), "not the rest")
    wait_until(lambda: "damaged" in codes(c, 1), 5, "the status says so")
    time.sleep(1)
    check(c.pid(1) and "quarantine" not in c.log(1), "it gave up the only state there is")


@test(limit=120)
def a_host_that_cannot_be_spared_keeps_what_is_damaged_until_the_others_are_back(c):
    write_file(c, LINES)
    for k in 1, 2: # so that neither can help the other
        c.stop(k)
        flip_all(environment(c, k), b"line %09d of" % 12345, 7)
    c.stop(3)
    for k in 1, 2:
        c.start(k, expect=None)
    for k in 1, 2:
        wait_until(lambda: "event=not_repaired" in c.log(k), 30, "n%d finds no help" % k)
        check(isinstance(read_or_error(c.mnt(k, "file")), OSError), "it was given out")
    with open(c.mnt(1, "other"), "wb") as f:
        f.write(b"goes on")
    time.sleep(2)
    check(not any("event=quarantine" in c.log(k) for k in (1, 2)), "two hosts, and one gave up its state")
    # The leader, n2, hears through n1 that n3 is there, and can ask n1 alone: which is mended later.
    if c.leader() != 2:
        run(PAXFS, "leader", "transfer", "--state", c.state(1))
        wait_until(lambda: c.leader() == 2, 10, "n2 leads")
    c.cut(2, 3)
    c.start(3)
    for k in 1, 2:
        wait_until(lambda: read_or_error(c.mnt(k, "file")) == LINES, 60, "n%d is whole again" % k)
        check("event=quarantine " not in c.log(k), "n%d gave up its state, and its mount" % k)


@test(limit=60)
def fsck_tells_what_is_wrong_with_a_stopped_host(c):
    os.mkdir(c.mnt(1, "directory"))
    write_file(c, LINES)
    result = run(PAXFS, "fsck", c.state(2), expect=2)
    check("stop it first" in result.output, "it checks under a daemon: %s" % result)
    c.kill(2)
    run(PAXFS, "fsck", c.state(2), expect=0)
    c.stop(1)
    run(PAXFS, "fsck", c.state(1), expect=0)
    flip_all(environment(c, 1), b"line %09d of" % 12345, 7)
    result = run(PAXFS, "fsck", c.state(1), expect=1)
    check("is corrupt in chunk" in result.output, "not said: %s" % result)

    c.stop(3)
    segment = sorted(glob.glob(c.state(3, "wal", "segment.0*")))[0]
    with open(segment, "r+b") as f:
        f.seek(8192 + 100)
        byte = f.read(1)
        f.seek(8192 + 100)
        f.write(bytes([byte[0] ^ 1]))
    result = run(PAXFS, "fsck", c.state(3), expect=1)
    check("the log:" in result.output, "not said: %s" % result)
