"""The faults that one host may suffer without the loss of a returned call.

Each is a function of a Victim. It causes the fault, calls hold() for as long as the fault shall last, and
ends it. The faults of two victims run in two threads; Cluster.heal() ends the network faults of both."""
import os, signal, time

from harness import PAXFS, run, wait_until

SESSION_EXPIRY_S = 10


class Victim:
    def __init__(self, cluster, k, rng, hold, expect_down):
        """@expect_down: to be called before the host loses its mount."""
        self.c, self.k, self.random, self.hold, self.expect_down = cluster, k, rng, hold, expect_down
        self.killed = None # the pid of the last killed daemon

    def wait_briefly(self):
        time.sleep(self.random.uniform(0.02, 0.3))

    def power_off(self):
        self.expect_down()
        self.c.kill(self.k)

    def kill_daemon(self):
        """paxfs-holder keeps the mount, and starts the next daemon. An arbiter has no mount, so its holder exits."""
        def count_ends():
            return self.c.log(self.k).count("event=daemon_ended")
        self.killed, before = self.c.pid(self.k), count_ends()
        os.kill(self.killed, signal.SIGKILL)
        # A blocked notification remains until the next daemon runs, which a stalled disk prevents.
        wait_until(lambda: self.has_exited() or count_ends() > before, 10, "the daemon of n%d ends" % self.k)

    def has_exited(self):
        return not os.path.exists("/proc/%d" % self.killed)

    def await_daemon(self):
        wait_until(self.has_exited, 10, "the daemon of n%d exits" % self.k)
        if self.c.is_arbiter(self.k): # systemd does this on a real host
            self.c.start(self.k)
        wait_until(lambda: self.c.status(self.k), 10, "a new daemon runs on n%d" % self.k)


def pause(v):
    v.c.signal(v.k, signal.SIGSTOP)
    v.hold()
    v.c.signal(v.k, signal.SIGCONT)


def cut(v, **directions):
    v.c.isolate(v.k, **directions)
    v.hold()
    v.c.heal()


def cut_sending(v):
    cut(v, receiving=False)


def cut_receiving(v):
    cut(v, sending=False)


def cut_one_link(v):
    ends = [v.k, v.random.choice([k for k in v.c.members() if k != v.k])]
    v.random.shuffle(ends)
    v.random.choice((v.c.cut, v.c.cut_one_way))(*ends)
    v.hold()
    v.c.heal()


def cut_until_expiry(v):
    v.c.isolate(v.k)
    time.sleep(SESSION_EXPIRY_S + 1.5)
    v.hold()
    v.c.heal()


def slow_link(v):
    v.c.slow_down(v.k, v.random.choice((32, 128, 512)))
    time.sleep(1) # the rate limit admits the traffic of one second as a burst
    v.hold()
    v.c.heal()


def stall_disk(v):
    v.c.stall_disk(v.k)
    v.hold()
    v.c.release_disk(v.k)


def power_off(v):
    v.power_off()
    v.hold()
    v.c.start(v.k)


def cut_and_power_off(v):
    v.c.isolate(v.k)
    v.wait_briefly()
    v.power_off()
    v.c.heal()
    v.hold()
    v.c.start(v.k)


def stall_and_power_off(v):
    """The host forgets votes that it has reported, and is back as soon as possible."""
    v.c.stall_disk(v.k)
    v.wait_briefly()
    v.power_off()
    v.c.release_disk(v.k)
    v.c.start(v.k)
    v.hold()


def stall_and_kill_daemon(v):
    v.c.stall_disk(v.k)
    v.wait_briefly()
    v.kill_daemon()
    v.c.release_disk(v.k)
    v.await_daemon()
    v.hold()


def kill_daemon(v):
    v.kill_daemon()
    v.await_daemon()
    v.hold()


def restart(v):
    run(PAXFS, "restart", "--state", v.c.state(v.k))
    v.hold()


def stop_and_start(v):
    v.expect_down()
    v.c.stop(v.k)
    v.hold()
    v.c.start(v.k)


def remove(v):
    """The caller adds another host afterwards."""
    v.expect_down()
    v.c.dev("remove", "n%d" % v.k, timeout=150)
    v.hold()


def replace(v):
    v.random.choice((v.expect_down, v.power_off))()
    v.c.replace(v.k, *["--arbiter"] * v.c.is_arbiter(v.k))
    v.hold()


FAULTS = (pause, cut, cut_sending, cut_receiving, cut_one_link, cut_until_expiry, slow_link, stall_disk,
          power_off, cut_and_power_off, stall_and_power_off, stall_and_kill_daemon, kill_daemon, restart,
          stop_and_start, remove, replace)
MEMBERSHIP = {remove, replace} # only one of these can be in progress
