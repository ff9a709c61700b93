"""A daemon is killed before each change of its key files (base/fault.h) while the cluster forms, rises or rotates.

With --long, it is killed at every occurrence of each step. Needs a debug build of the daemon for that host."""
import collections, concurrent.futures, functools, itertools, os, random, subprocess

import harness, seeds
from disk_copies import write_news
from harness import REPOSITORY, check, note, test, wait_until
from host_keys import (await_connected, await_erased, check_renewed, init_founders, keys_of, rotate_after_failure,
                       secrets_in)
from lone_daemons import start_daemon, stop_daemon
from outages import paxfs
from shared_key import await_risen, programs_without_own_keys, read_shared_key, upgrade
from trees import read
from writers import Load

DEBUG_DAEMON = os.path.join(REPOSITORY, "build", "debug", "bin", "paxfsd")
# The last step follows each write of `keys` that has no shared key.
KEY_STEPS = "rename:keys", "remove:keys.own"
FIRST_KEY_STEPS = "rename:config", "rename:keys.own", *KEY_STEPS
USUAL_COUNT = 4 # of the occurrences of a step


class Victim:
    """The daemon of node @k, which is killed when it reaches @step for the @count-th time. It has no mount."""

    def __init__(self, c, k, step, count):
        self.c, self.k = c, k
        self.was_killed = self.has_missed_rise = False
        environment = dict(os.environ, PAXFS_FAULT="%s,%d" % (step, count), PAXFS_HOLDER="off")
        with open(c.log_path(k), "a") as log:
            self.process = subprocess.Popen([DEBUG_DAEMON, "--state", c.state(k), "--foreground"], stdout=log,
                                            stderr=log, env=environment)

    def restart_if_killed(self):
        if not self.was_killed and self.process.poll() is not None:
            check(self.process.returncode == -9, "n%d has exited with %d" % (self.k, self.process.returncode))
            self.was_killed = True
            start_daemon(self.c, self.k)

    def wait_until(self, condition, what):
        wait_until(lambda: self.restart_if_killed() or condition(), 30, what)

    def run(self, *command):
        """Runs a command of outages.paxfs(), which may fail."""
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            result = pool.submit(paxfs, self.c, *command, expect=None)
            self.wait_until(result.done, "the command ends")
        return result.result()

    def disarm(self):
        """Afterwards, the node has a daemon that reaches no fault."""
        if not self.was_killed:
            self.process.terminate()
            self.was_killed = self.process.wait() == -9
            start_daemon(self.c, self.k)

    def await_own_key(self):
        self.wait_until(lambda: b"\nmember=" in read(self.c.state(self.k, "keys")), "n%d stores its own key" % self.k)

    def await_role(self, is_leader):
        def has_role():
            status = self.c.status(self.k)
            if not status or not status["leader"] or not all(m["connected"] for m in status["members"]):
                return False
            if (self.c.leader() == self.k) == is_leader:
                return True
            paxfs(self.c, self.c.leader(), "leader", "transfer", expect=None)
            return False
        self.wait_until(has_role, "n%d %s" % (self.k, "leads" if is_leader else "follows"))


def kill_at_each(steps, attempt):
    """@attempt(step, count) returns its Victim. A short run kills at one random occurrence of each step."""
    kills = collections.Counter()
    for step in steps:
        for count in itertools.count(1) if harness.LONG else range(random.randint(1, USUAL_COUNT), 0, -1):
            print(step, count, flush=True)
            was_killed = attempt(step, count).was_killed
            kills[step] += was_killed
            if was_killed != harness.LONG:
                break
        check(kills[step], "the daemon never reached the step %s" % step)
    note(", ".join("%s %d" % item for item in kills.items()))


def check_forming(c, k):
    def attempt(step, count):
        c.down()
        key = init_founders(c)
        for other in {1, 2, 3} - {k}:
            start_daemon(c, other)
        victim = Victim(c, k, step, count)
        victim.await_own_key()
        victim.wait_until(lambda: (c.status(k) or {}).get("leader"), "n%d has a leader" % k)
        victim.disarm()
        await_connected(c)
        await_erased(c, key)
        rotate_after_failure(c, 1)
        c.check_no_assertion()
        return victim
    kill_at_each(FIRST_KEY_STEPS, attempt)


@test(up=False, verify=False, limit=240, unfinished=True)
def a_cluster_forms_although_its_first_host_is_killed_at_any_step(c):
    check_forming(c, 1) # it dials the others


@test(up=False, verify=False, limit=240, unfinished=True)
def a_cluster_forms_although_its_last_host_is_killed_at_any_step(c):
    check_forming(c, 3)


def rise_with_kill(c, is_leader, step, count):
    """Node 1 is the victim, and stays down until the first command has ended."""
    c.down()
    programs_without_own_keys(c).up()
    write_news(c, 1) # an empty filesystem would rise immediately
    key = read_shared_key(c)
    upgrade(c, (2, 3))
    c.stop(1)
    victim = Victim(c, 1, step, count)
    victim.await_role(is_leader)
    load = Load(c, (3,))
    load.await_progress(5)
    has_risen = paxfs(c, c.leader(), "upgrade", "finish", expect=None).code == 0
    if has_risen:
        wait_until(lambda: victim.process.poll() or key not in secrets_in(c.state(1)), 20, "n1 has risen or ended")
        wait_until(lambda: not any(key in secrets_in(c.state(k)) for k in (2, 3)), 20, "n2 and n3 have risen")
    victim.has_missed_rise = has_risen and key in secrets_in(c.state(1))
    wait_until(lambda: victim.run(2, "upgrade", "finish").code == 0, 30, "the rise")
    victim.await_own_key()
    victim.disarm()
    await_connected(c)
    await_risen(c, key)
    rotate_after_failure(c, 1)
    load.await_progress(5)
    load.end()
    load.check_kept(2)
    c.check_no_assertion()
    return victim


@test(up=False, verify=False, limit=400, unfinished=True)
def a_cluster_rises_although_its_leader_is_killed_at_any_step(c):
    kill_at_each(FIRST_KEY_STEPS, functools.partial(rise_with_kill, c, True))


@test(up=False, verify=False, limit=400, unfinished=True)
def a_cluster_rises_although_a_follower_is_killed_at_any_step(c):
    kill_at_each(FIRST_KEY_STEPS, functools.partial(rise_with_kill, c, False))


@test(up=False, verify=False, limit=400, unfinished=True)
def a_member_that_is_killed_between_its_promise_and_the_rise_returns(c):
    """The number of writes before the rise depends on the order in which the keys arrive."""
    reached, count = collections.Counter(), 3
    for _ in seeds.rounds(1, reached, ["missed rise"]):
        victim = rise_with_kill(c, False, "rename:keys", count)
        reached["missed rise"] += victim.has_missed_rise
        count = count + 1 if victim.was_killed else 2


def check_rotation(c, is_leader):
    load = Load(c, (3,))

    def attempt(step, count):
        stop_daemon(c, 1)
        victim = Victim(c, 1, step, count)
        victim.await_role(is_leader)
        before = keys_of(c, (1, 2, 3))
        result = victim.run(c.leader(), "keys", "rotate")
        if result.code == 0:
            check_renewed(c, before)
        victim.disarm()
        check(result.code == 0 or victim.was_killed, result)
        await_connected(c)
        rotate_after_failure(c, 2)
        load.await_progress(5)
        return victim
    c.stop(1) # unmounts it
    kill_at_each(KEY_STEPS, attempt)
    load.end()
    load.check_kept(2)


@test(limit=240, unfinished=True)
def a_rotation_survives_a_kill_of_the_leader_at_any_step(c):
    check_rotation(c, True)


@test(limit=240, unfinished=True)
def a_rotation_survives_a_kill_of_a_follower_at_any_step(c):
    check_rotation(c, False)
