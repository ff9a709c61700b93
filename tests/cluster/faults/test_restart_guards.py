"""What a restart or a stop checks, and waits for, before the daemon gives up its work."""
import contextlib, datetime, os, re, shutil, signal, time

from buffer_checks import check_files, others, write_files
from harness import BIN, PAXFS, check, holder_of, run, skip, test, wait_until
from outages import signal_and_await

SILENCE_S = 1 # of a restarted voter
DEPARTURE_S = 2 # for how long a leader remembers that a voter has exited


@test()
def a_restart_refuses_a_program_that_cannot_run(c):
    k, programs = c.follower(), os.path.join(c.dir, "programs")
    os.mkdir(programs)
    for name in "paxfs", "paxfsd", "paxfs-holder", "mount.paxfs":
        shutil.copy(os.path.join(BIN, name), programs)
    c.stop(k)
    run(os.path.join(programs, "paxfs"), "dev", "start", "n%d" % k, "--dir", c.dir, env=c.environment())
    daemon, pid = os.path.join(programs, "paxfsd"), c.pid(k)
    write_files(c.mnt(k), 1)
    os.rename(daemon, daemon + ".good")
    for script, mode, cause in ((None, 0, "No such file"), ("exit 0", 0o644, "Permission denied"),
                                ("exit 1", 0o755, "exited with 1"), ("kill -9 $$", 0o755, "signal 9")):
        if script:
            with open(daemon, "w") as f:
                f.write("#!/bin/sh\n%s\n" % script)
            os.chmod(daemon, mode)
        result = run(PAXFS, "restart", "--state", c.state(k), expect=1, timeout=10)
        check(all(part in result.output for part in (daemon, cause, "Reinstall")), str(result))
        check(c.pid(k) == pid, "the daemon has exited")
    os.rename(daemon + ".good", daemon)
    run(PAXFS, "restart", "--state", c.state(k))
    check_files(c.mnt(k), 1)


def last_time(c, k, event):
    text = re.findall(r"time=(\S+)Z .*event=%s\b" % event, c.log(k))[-1]
    return datetime.datetime.fromisoformat(text + "+00:00").timestamp()


@test()
def a_leader_exits_only_when_restarted_voters_can_elect(c):
    for command in "restart", "stop":
        time.sleep(DEPARTURE_S)
        leader = c.leader()
        for k in others(c, leader):
            run(PAXFS, "restart", "--state", c.state(k))
        run(PAXFS, command, "--state", c.state(leader))
        exited = min(last_time(c, k, "ends_for_the_next") for k in others(c, leader))
        passed = last_time(c, leader, "handover") - exited
        check(passed >= SILENCE_S, "%s: the leader handed over %.2f s after the first voter exited" % (command, passed))


def interrupt_restart(c, k, pid, number):
    """Sends a signal to @pid while the restarting daemon of @k waits for a leader."""
    daemon, size = c.pid(k), len(c.log(k))
    for other in others(c, k):
        c.kill(other)
    began = time.monotonic()
    signal_and_await(c, k, signal.SIGUSR2, "restarting")
    time.sleep(0.2) # no event marks the last phase, which takes 0.5 s
    if c.pid(k) == daemon:
        os.kill(pid, number)
    if time.monotonic() - began > 0.45:
        skip("this machine is too busy to interrupt a restart")
    wait_until(lambda: re.search("event=(not_restarted|stopped|ends_for_the_next)", c.log(k)[size:]), 20, "an outcome")
    check("event=ends_for_the_next" not in c.log(k)[size:], "the daemon has exited for a restart")


@test()
def a_restart_keeps_the_mount_if_the_holder_dies_in_its_last_phase(c):
    k = c.leader()
    rest = others(c, k)
    with open(c.mnt(k, "file"), "wb+", buffering=0) as f:
        interrupt_restart(c, k, holder_of(c.pid(k)), signal.SIGKILL)
        for other in rest:
            c.start(other)
        f.write(b"data")
        check(os.pread(f.fileno(), 10, 0) == b"data", "the open file has other contents")


@test(verify=False)
def a_stop_cancels_a_pending_restart(c):
    k = c.leader()
    interrupt_restart(c, k, c.pid(k), signal.SIGTERM)
    wait_until(lambda: not c.pid(k), 20, "the daemon has exited")


@test(nodes=1)
def a_restart_that_cannot_keep_the_mount_says_so(c):
    fd = os.open(c.mnt(1, "file"), os.O_RDWR | os.O_CREAT)
    try:
        check("could not" not in run(PAXFS, "restart", "--state", c.state(1)).output, "the mount was not kept")
        with open("/proc/%d/maps" % c.pid(1)) as f:
            memory = next(line.split()[0] for line in f if "/memfd:paxfs " in line)
        with open("/proc/%d/map_files/%s" % (c.pid(1), memory), "r+b") as f:
            f.write(bytes(8)) # the layout of another version
        output = run(PAXFS, "restart", "--state", c.state(1), expect=2).output
        check("could not take over the mount " + c.mnt(1) in output, output)
        wait_until(lambda: os.path.exists(c.mnt(1, "file")), 10, "the new mount")
    finally:
        with contextlib.suppress(OSError):
            os.close(fd)
