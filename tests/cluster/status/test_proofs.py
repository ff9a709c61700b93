"""The disk and link tests behind "may fail": rpc/proof/README.md."""
import contextlib, fcntl, itertools, os, shutil, signal, struct, time

from files import MIB, read
from harness import PAXFS, check, check_in_time, now, run, test, wait_until
from redundancy import await_reason, await_spare, begin_with_idle_arbiter, has_spare, join, texts, write
from releases import released_programs

IDLE_WRITE_S = 30
EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2


def check_removal_is_refused(c, by, k):
    result = c.member(by, "remove", "n%d" % k, expect=None)
    check(result.code != 0 and "would lose its quorum" in result.output, result)


def stop(c, k):
    return run(PAXFS, "stop", "--state", c.state(k)).output


@test(up=False)
def a_hung_log_is_no_spare_and_no_part_of_a_majority(c):
    leader = c.allow_disk_stalls().up().leader()
    hung, other = (k for k in c.members() if k != leader)
    await_spare(c)
    c.stall_disk(hung)
    write(c, leader)
    await_reason(c, c.members(), "disk_failing", "n%d is on a disk that has not responded" % hung)
    check(c.status(hung)["health"] == "not working", "the hung host claims to work")
    c.kill(other)
    await_reason(c, [leader], "no_majority", "cannot be written on n%d" % hung)
    c.release_disk(hung)
    c.start(other)
    await_spare(c)


@test(up=False)
def the_frozen_disk_of_an_idle_arbiter_is_found(c):
    begin_with_idle_arbiter(c)
    c.freeze_disk(3)
    await_reason(c, (1, 2, 3), "disk_failing", "n3 is on a disk that has not responded", IDLE_WRITE_S)
    write(c, 1)
    c.thaw_disk(3)
    await_spare(c)


@test(up=False, verify=False)
def the_failed_disk_of_an_idle_arbiter_is_found(c):
    begin_with_idle_arbiter(c)
    fd = os.open(c.state(3), os.O_RDONLY)
    fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
    os.close(fd)
    await_reason(c, (1, 2), "disk_failing", "n3 is on a disk that returns errors", IDLE_WRITE_S)
    write(c, 1)


@test(up=False)
def a_disk_without_inodes_or_space_is_no_spare(c):
    os.makedirs(c.state(3))
    run("mount", "-t", "tmpfs", "-o", "size=256m,nr_inodes=200,mode=700", "tmpfs", c.state(3))
    c.up()
    await_spare(c)
    os.mkdir(c.state(3, "other"))
    with contextlib.suppress(OSError):
        for i in itertools.count():
            open(c.state(3, "other", str(i)), "w").close()
    await_reason(c, (1, 2, 3), "disk_failing", "n3 accepts no new file")
    check_removal_is_refused(c, 1, 2)
    shutil.rmtree(c.state(3, "other"))
    await_spare(c)

    run("fallocate", "-l", shutil.disk_usage(c.state(3)).free - MIB, c.state(3, "other"))
    await_reason(c, (1, 2, 3), "disk_short", "suspended")
    c.kill(2)
    await_reason(c, [1], "no_majority", "cannot be written on n3")
    os.unlink(c.state(3, "other"))
    c.start(2)
    await_spare(c)


@test()
def a_log_that_a_restart_would_not_find_is_no_spare(c):
    log, aside = c.state(3, "wal"), c.state(3, "aside")
    segment = os.path.join(log, "segment.00000001")
    await_spare(c)
    run("mount", "-t", "tmpfs", "tmpfs", log)
    await_reason(c, (1, 2, 3), "disk_failing", "n3 was deleted, replaced or covered")
    write(c, 3)
    run("umount", "--lazy", log)
    await_spare(c)

    os.link(segment, aside)
    open(c.state(3, "copy"), "w").close()
    os.rename(c.state(3, "copy"), segment)
    await_reason(c, [1], "disk_failing", "n3 was deleted, replaced or covered")
    os.rename(aside, segment)
    await_spare(c)

    run("mount", "--bind", "-o", "ro", log, log)
    await_reason(c, [1], "disk_failing", "n3 is on a read-only filesystem")
    write(c, 3) # the open segment is still writable
    wait_until(lambda: c.status(3)["health"] == "degraded", 10, "n3 counts as working")
    run("umount", "--lazy", log)
    await_spare(c)


@test(verify=False)
def a_deleted_state_directory_is_reported_by_the_other_hosts(c):
    await_spare(c)
    shutil.rmtree(c.state(3), ignore_errors=True)
    await_reason(c, (1, 2), "disk_failing", "n3 was deleted, replaced or covered")


@test(nodes=1)
def a_sole_host_keeps_its_files_after_its_state_directory_was_covered(c):
    data = os.urandom(MIB)
    run("mount", "-t", "tmpfs", "tmpfs", c.state(1))
    try:
        for i in range(16):  # several checkpoints are due
            with open(c.mnt(1, str(i % 2)), "wb", buffering=0) as f:
                f.write(data)
                os.fsync(f.fileno())
            time.sleep(1)
    finally:
        run("umount", "--lazy", c.state(1))
    c.kill(1)
    c.start(1)
    check(all(read(c.mnt(1, name)) == data for name in "01"), "a file has changed")


@test(verify=False)
def a_cut_between_two_hosts_makes_the_third_essential(c):
    await_spare(c)
    c.cut(2, 3)
    await_reason(c, [1], "link_failing", "n3 is up, but is not connected to n2")
    wait_until(lambda: any("that host is running" in r["what_to_do"] for r in c.status(2)["reasons"]), 5,
               "n2 does not advise starting n3")
    check([c.status(k)["membership"]["is_needed"] for k in (1, 2, 3)] == [True, False, False], "only n1 is needed")
    check_removal_is_refused(c, 1, 1)
    check("no proved quorum without this host" in stop(c, 1), "stop does not warn")


@test(nodes=1, verify=False)
def a_sole_voter_that_fails_its_disk_test_still_promotes_a_new_host(c):
    run("mount", "-t", "tmpfs", "tmpfs", c.state(1, "wal"))
    await_reason(c, [1], "disk_failing", "n1 was deleted, replaced or covered")
    join(c, 2)
    wait_until(lambda: c.role("n2", 1) == "voter", 10, "n2 votes")


@test(up=False, verify=False)
def the_servers_need_no_link_between_a_learner_and_the_arbiter(c):
    join(c.with_arbiter().up(), 4, "--learner")
    await_spare(c)
    c.cut(3, 4)
    wait_until(lambda: not all(m["connected"] for m in c.status(4)["members"]), 10, "n4 notices the cut")
    c.cut(2, 4) # becomes overdue later than the first cut
    await_reason(c, [1], "link_failing", "n4 is up, but is not connected to n2", can_lose=1)
    check("n3" not in texts(c.status(1), "link_failing"), "the link to the arbiter is reported")


@test(verify=False)
def a_learner_that_relays_keeps_a_voter_spare(c):
    join(c, 4, "--learner")
    await_spare(c)
    c.cut(2, 3)
    await_reason(c, [1], "link_failing", "n3 is up, but is not connected to n2", can_lose=1)
    check("warning" not in stop(c, 1), "stop warns")
    write(c, 2)
    write(c, 3)


@test(up=False, verify=False)
def a_cut_between_hosts_of_the_last_release_is_found(c):
    released_programs(c).up()
    c.stop(1)
    c.start(1)
    await_spare(c)
    c.cut(2, 3)
    await_reason(c, [1], "link_failing", "n3 is up, but is not connected to n2")
    check(not any("malformed" in c.log(k) for k in (2, 3)), "an older host received a new message")


@test()
def dropped_large_packets_are_found_without_stopping_small_changes(c):
    await_spare(c)
    c.drop_large_packets(3, 8000)
    await_reason(c, (1, 2, 3), "link_failing", "large test messages do not arrive", 30)
    check("MTU" in run(PAXFS, "doctor", "--state", c.state(3), expect=None).output, "doctor omits the MTU")
    c.kill(2)
    write(c, 3)
    c.heal()
    c.start(2)
    await_spare(c)


@test()
def an_idle_cluster_renews_its_proofs_without_alarms_or_log_slots(c):
    await_spare(c)
    probe = c.state(1, "wal", "probe")
    deadline = now() + 10 * IDLE_WRITE_S
    while not os.path.exists(probe):
        statuses = [c.status(k) for k in c.members()]
        check(all(map(has_spare, statuses)), [s["reasons"] for s in statuses])
        check_in_time(now() < deadline, "the log was never idle for long enough to need a test write")
        time.sleep(0.5)
    for number, seconds in ((signal.SIGSTOP, 12), (signal.SIGCONT, 0)): # longer than a disk may hang
        c.signal(1, number)
        time.sleep(seconds)
    await_spare(c)
    check("disk_test_failed" not in c.log(1), "a pause counts as a hung disk")
