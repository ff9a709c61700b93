"""What a restart or a stop checks, and waits for, before the daemon gives up its work."""
import datetime, os, re, shutil, time

from harness import BIN, PAXFS, check, run, test
from test_draining import check_files, others, write_files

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
