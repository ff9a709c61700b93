"""Two data hosts with an arbiter: the failure table and the conversions of docs/SITES.md."""
import errno, os, shutil, signal, subprocess, time

import harness, memory
from arbiters import (SMALL_DISK, W, await_standby, begin, begin_with_different_stores, check_blocks, destroy,
                      make_outdated, recover, write_blocks)
from corruption import (LINES, SMALL, codes, environment, flip_all, flip_record_of_small, read_or_error, without_stubs,
                        write_file)
from files import MIB
from harness import PAXFS, check, note, run, test, wait_until
from releases import finish, level, next_programs, stay_at_finished_level
from reports import doctor
from writers import Load


def start_without_waiting(c, k):
    """`dev start` waits for the mount to reply, which needs a leader."""
    starting = subprocess.Popen([PAXFS, "dev", "start", "n%d" % k, "--dir", c.dir], stdout=subprocess.DEVNULL)
    wait_until(lambda: c.status(k), 10, "the daemon of n%d runs" % k)
    return starting


def disk_used(c):
    return int(run("du", "-sk", c.state(W), expect=None).output.splitlines()[-1].split()[0]) << 10


def bytes_read(c, k):
    with open("/proc/%d/io" % c.pid(k)) as f:
        return int(f.readline().split()[1])


def check_nobody_leads(c):
    for _ in range(10):
        time.sleep(0.25)
        check(not any((c.status(k) or {}).get("serving") for k in c.running()), "an outdated host serves its files")


@test(up=False)
def an_arbiter_on_standby_gets_no_data_and_may_hang_crash_or_lose_its_log(c):
    a, b = begin(c)

    def writes_without_the_arbiter():
        """On a loaded machine, a data host may vote late during some attempts."""
        before = bytes_read(c, W)
        write_blocks(c, b, "large", 4)
        return bytes_read(c, W) < before + MIB
    wait_until(writes_without_the_arbiter, 10, "a file is written that the arbiter does not receive")
    load = Load(c, (a, b))
    c.signal(W, signal.SIGSTOP)
    load.await_progress(50)
    c.kill(W)
    wait_until(lambda: c.status(a)["health"] == "degraded", 5, "the status is degraded")
    load.await_progress(50)
    shutil.rmtree(c.state(W, "wal"))
    c.start(W)
    wait_until(lambda: not os.path.exists(c.state(W, "comeback")) and c.role("n3", a) == "voter", 30, "it rejoins")
    await_standby(c, a)
    destroy(c, a)
    load.lost(a)
    load.await_progress()
    load.end()
    load.check_kept(b)
    check_blocks(c, b, "large", 4)


@test(up=False)
def changes_made_with_the_arbiter_survive_the_destruction_of_their_only_store(c):
    a, b = begin(c)
    load = Load(c, (a, b))
    wait_until(lambda: c.changes_made(a) > 50, 20, "A uses write-behind")
    c.kill(a)
    load.lost(a)
    load.await_progress(200)
    status = c.status(b)
    check(status["arbiter"]["voting"] and not status["one_copy"] and not status["ahead"]["allowed_here"], str(status))
    write_blocks(c, b, "large", 8)
    check(bytes_read(c, W) > 8 * MIB, "the arbiter did not receive the file")
    destroy(c, b)
    load.lost(b)
    c.kill(W)
    c.start(W)
    c.start(a)
    load.check_kept(a)
    check_blocks(c, a, "large", 8)
    new = c.replace(b)
    await_standby(c, new)
    destroy(c, a)
    load.check_kept(new)


@test(up=False)
def a_full_log_is_reused_and_the_outdated_host_waits_for_the_other(c):
    a, b = begin(c, small_disk=True)
    make_outdated(c, a, b)
    check("new data has only one copy" in run(PAXFS, "status", "--state", c.state(b), expect=1).output, "no warning")
    check(b"\npaxfs_one_copy 1" in read_or_error(c.mnt(b, ".paxfs", "metrics")), "the metric is not set")
    check(disk_used(c) <= SMALL_DISK / 16 + 48 * MIB, "the arbiter uses %d MiB of disk" % (disk_used(c) // MIB))
    check("only one host has a current copy" in run(PAXFS, "stop", "--state", c.state(b)).output, "stop gave no warning")
    starting = start_without_waiting(c, a)
    check_nobody_leads(c)
    wait_until(lambda: "one_copy" in codes(c, a), 10, "the outdated host explains why it waits")
    c.start(b)
    harness.wait_end(starting, 40)
    await_standby(c, b)
    destroy(c, b)
    check_blocks(c, a, "new", 80)


@test(up=False, verify=False)
def if_the_only_current_host_loses_its_log_either_store_can_be_recovered(c):
    a, b = begin(c, small_disk=True)
    make_outdated(c, a, b)
    c.stop(b)
    shutil.rmtree(c.state(b, "wal"))
    starting = [start_without_waiting(c, k) for k in (a, b)]
    check_nobody_leads(c)
    for k in a, b, W:
        c.kill(k)
    for process in starting:
        harness.wait_end(process, 40)
    check("is an arbiter" in run(PAXFS, "recover", "--force-new-cluster", "--state", c.state(W), expect=1).output,
          "recover does not explain its refusal")
    refusal = run(PAXFS, "recover", "--force-new-cluster", "--state", c.state(b), expect=1).output
    run("sh", "-c", refusal.split("then try again: ")[1])
    recover(c, b)
    check_blocks(c, b, "new", 80)
    recover(c, a)
    check(os.listdir(c.mnt(a)) == ["old"], "the outdated host has %s" % os.listdir(c.mnt(a)))
    check_blocks(c, a, "old", 1)


@test(up=False)
def a_slow_data_host_slows_the_writers_and_does_not_become_outdated(c):
    a, b = begin(c.allow_disk_stalls(), small_disk=True)
    writer = subprocess.Popen(["dd", "if=/dev/zero", "of=" + c.mnt(a, "large"), "bs=1M", "count=64", "conv=fsync"])
    c.stall_disk(b)
    wait_until(lambda: c.status(a)["arbiter"]["log_percent"] >= 75, 10, "the arbiter's log fills")
    while writer.poll() is None:
        c.release_disk(b)
        time.sleep(0.3)
        c.stall_disk(b)
        time.sleep(0.5)
        check(not c.status(a)["one_copy"], "the slow host became outdated")
    destroy(c, a)
    c.kill(b)
    c.release_disk(b)
    c.start(b)
    check(writer.returncode == 0 and read_or_error(c.mnt(b, "large")) == bytes(64 * MIB), "the file has other data")


@test(up=False)
def data_hosts_that_are_cut_from_each_other_continue_through_the_arbiter(c):
    a, b = begin(c)
    load = Load(c, (a, b))
    c.cut(a, b)
    wait_until(lambda: any(m["relayed_by"] for m in c.status(a)["members"]), 20, "messages are relayed")
    load.await_progress(50)
    destroy(c, a)
    load.lost(a)
    load.end()
    load.check_kept(b)


@test(up=False)
def any_two_hosts_resume_after_a_power_cut_of_all(c):
    a, b = begin(c)
    for absent in W, a, b:
        load = Load(c, (a, b))
        load.await_progress(50)
        for k in a, b, W:
            c.signal(k, signal.SIGSTOP)
        for k in a, b, W:
            c.kill(k)
        load.lost(a)
        load.lost(b)
        present = sorted({a, b, W} - {absent})
        for starting in [start_without_waiting(c, k) for k in present]:
            harness.wait_end(starting, 40)
        load.check_kept(present[0], synced_only=True)
        c.start(absent)
        wait_until(lambda: not any(c.status(k)["one_copy"] or c.status(k)["arbiter"]["voting"] for k in (a, b)), 30,
                   "the absent host has caught up")


@test(up=False)
def a_corrupt_record_is_unreadable_until_the_other_data_host_returns(c):
    a, b = begin(c)
    write_file(c, LINES)
    c.stop(b)
    c.stop(a)
    flip_all(environment(c, b), b"line %09d of" % 12345, 7)
    c.start(b)
    result = read_or_error(c.mnt(b, "file"))
    check(isinstance(result, OSError) and result.errno == errno.EIO, "the corrupt record was read")
    write_blocks(c, b, "later", 1)
    c.start(a)
    wait_until(lambda: read_or_error(c.mnt(b, "file")) == LINES, 60, "the record is repaired")
    check("event=quarantine" not in c.log(b), "B gave up its store")


def check_both_are_kept(c, content, at, corrupt):
    """After corrupt(k), host k cannot apply a write to the byte @at of a file."""
    a, b = begin(c)
    write_file(c, content)
    for k in a, b:
        c.stop(k) # which makes a checkpoint
        c.start(k)
    await_standby(c, a)
    for k in a, b:
        corrupt(k)
    subprocess.Popen(["dd", "if=/dev/zero", "of=" + c.mnt(a, "file"), "bs=1", "count=1", "conv=notrunc,fsync",
                      "seek=%d" % at])
    for k in a, b:
        wait_until(lambda k=k: "event=disk_failed" in c.log(k) or "event=quarantine " in c.log(k), 30, "n%d stops" % k)
        check(not os.path.exists(c.state(k, "quarantine")), "n%d gave up its store" % k)


@test(up=False, verify=False)
def two_stores_that_are_both_corrupt_are_both_kept(c):
    check_both_are_kept(c, SMALL, 0, lambda k: flip_record_of_small(c, k))


@test(up=False, verify=False)
def without_stubs_two_stores_with_corrupt_data_are_both_kept(c):
    check_both_are_kept(without_stubs(c), LINES, LINES.index(b"line %09d of" % 12346),
                        lambda k: flip_all(environment(c, k), b"line %09d of" % 12345, 7))


@test(up=False)
def an_arbiter_gets_a_new_address(c):
    a, b = begin(c)
    c.stop(W)
    wait_until(lambda: "arbiter n3: down" in run(PAXFS, "status", "--state", c.state(a), expect=None).output, 10,
               "the status shows that the arbiter is down")
    for k in W, a:
        c.member(k, "set-addr", "n3", "127.0.0.5:%d" % c.port)
    c.start(W)
    wait_until(lambda: c.status(W)["members"][2]["address"].startswith("127.0.0.5"), 10, "it learns its address")
    await_standby(c, a)
    c.kill(a)
    write_blocks(c, b, "file", 1)


@test(up=False, verify=False)
def a_replacement_does_not_copy_the_differing_store_that_it_replaces(c):
    leader, _ = begin_with_different_stores(c) # a new host asks the leader first
    c.replace(leader)
    c.check_equal()


@test(up=False, verify=False)
def two_stores_that_differ_are_both_kept_and_reported(c):
    a, b = begin_with_different_stores(c)
    write_blocks(c, b, "later", 1)
    check(not any("event=quarantine" in c.log(k) for k in (a, b)), "a host gave up its store")
    check_blocks(c, c.replace(b), "later", 1)
    c.check_equal()


@test()
def a_cluster_of_three_copies_gets_an_arbiter_and_a_third_copy_again(c):
    load = Load(c, (1, 2))
    check("arbiter" in c.member(1, "add", "pi", "--arbiter", expect=1).output, "an arbiter beside three stores")
    arbiter = c.replace(3, "--arbiter")
    check("arbiter" in c.member(1, "add", "pi", "--arbiter", expect=1).output, "a second arbiter")
    check("is an arbiter" in run(PAXFS, "mount", c.state(arbiter), c.mnt(arbiter), expect=None).output, "it was mounted")
    check("fuse" in doctor(c, 1), "doctor ignores FUSE on a data host")
    findings = doctor(c, arbiter)
    check("fuse" not in findings, "doctor requires FUSE: %s" % findings)
    load.await_progress()
    third = c.replace(arbiter)
    load.await_progress()
    destroy(c, 1)
    load.lost(1)
    load.end()
    load.check_kept(third)


@test(up=False)
def a_cluster_with_an_arbiter_is_upgraded_to_the_next_level(c):
    stay_at_finished_level()
    a, b = begin(c)
    before, load = level(c, a), Load(c, (a, b))
    for k in a, b:
        c.kill(k)
        load.lost(k)
        next_programs(c).start(k)
        load.begin(k)
        load.await_progress()
    check("n3" in finish(c, a, expect=1), "the upgrade did not wait for the arbiter")
    c.stop(W)
    next_programs(c).start(W)
    await_standby(c, a)
    finish(c, a)
    wait_until(lambda: level(c, W) == before + 1, 10, "the arbiter has the new level")
    destroy(c, a)
    load.lost(a)
    load.await_progress()
    load.end()
    load.check_kept(b)


@test(up=False, limit=400)
def calls_are_linearizable_while_the_data_hosts_hang_in_turn(c):
    a, b = begin(c)
    seconds = 300 if harness.LONG else 8
    looks = subprocess.Popen([memory.LOOKS, "--no-truncate", "--seconds", str(seconds), c.mnt(a), c.mnt(b), c.mnt(a)])
    for k in (b, a) * (seconds // 8):
        time.sleep(1.5)
        c.signal(k, signal.SIGSTOP)
        wait_until(lambda k=k: c.status(3 - k)["arbiter"]["voting"], 10, "the arbiter votes")
        time.sleep(1)
        c.signal(k, signal.SIGCONT)
    check(harness.wait_end(looks, seconds + 60) == 0, "a call returned an outdated result")
    note("%d hangs" % (seconds // 8 * 2))
