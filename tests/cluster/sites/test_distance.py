"""A voter or learner at a round-trip time of 30 ms. bench/distant measures the rates."""
import json, os, shutil, signal, subprocess

import harness, memory
from distance import Distance
from harness import PAXFS, PAXFSD, check, run, test, wait_until
from writers import Load


def member(c, by, name):
    return next(m for m in c.status(by)["members"] if m["name"] == name)


def await_distant(c, name):
    def has_no_lease():
        m = member(c, c.leader(), name)
        return m["no_lease"] == "distant" and not m["lease_ms"]
    wait_until(has_no_lease, 20, "%s has no lease, because it is distant" % name)


@test(up=False, limit=400)
def a_distant_voter_has_no_lease_does_not_lead_and_reads_current_data(c):
    with Distance(c, 1, 0) as distance:
        c.up()
        wait_until(lambda: c.leader() == 1 or not run(PAXFS, "leader", "transfer", "--state", c.state(c.leader()),
                                                      expect=None), 20, "n1 leads")
        distance.round_trip_ms.value = 30
        wait_until(lambda: c.leader() != 1, 20, "a near host leads")
        await_distant(c, "n1")
        wait_until(lambda: "further away" in run(PAXFS, "status", "--state", c.state(1), expect=None).output, 20,
                   "the status gives the reason")
        for i in range(10):
            with open(c.mnt(2, "file"), "w") as f:
                f.write(str(i))
            with open(c.mnt(1, "file")) as f:
                check(f.read() == str(i), "the distant host read outdated data")
        seconds = 300 if harness.LONG else 3
        run(memory.LOOKS, "--no-truncate", "--seconds", seconds, *(c.mnt(k) for k in (2, 3, 1)), timeout=seconds + 60)
        distance.round_trip_ms.value = 0
        wait_until(lambda: member(c, c.leader(), "n1")["lease_ms"], 60, "the host has a lease when it is near again")


@test(nodes=2, up=False)
def the_leader_reads_a_change_that_a_follower_has_decided_before_it(c):
    with Distance(c, 2, 60):
        c.up()
        run(PAXFS, "ahead", "off", "--state", c.state(1))

        def is_decided_by_follower():
            leader = c.leader()
            follower, text = 3 - leader, os.urandom(8).hex()
            with open(c.mnt(follower, "file"), "wb", buffering=0) as f:
                check(os.stat(c.mnt(leader, "file")).st_size == 0, "the leader has an outdated size")
                f.write(text.encode())
                with open(c.mnt(leader, "file")) as g:
                    check(g.read() == text, "the leader read outdated data")
            trace = json.loads(run(PAXFS, "trace", c.mnt(follower, "file"), "--json").output)
            return "decided" not in [m["what"] for m in trace["messages"]]
        for _ in range(5):
            wait_until(is_decided_by_follower, 30, "the follower decides without an announcement")


@test(nodes=2, up=False, verify=False)
def work_continues_from_a_distant_learner_after_the_first_site_is_destroyed(c):
    with Distance(c, 3):
        c.up()
        token = max(c.member(1, "add", "n3", "--learner").output.split(), key=len)
        os.makedirs(c.mnt(3))
        run(PAXFS, "join", token, "--state", c.state(3), "--listen", "127.0.0.3:%d" % c.port)
        with open(c.log_path(3), "w") as log:
            daemon = subprocess.Popen([PAXFSD, "--state", c.state(3), "--foreground"], stdout=log, stderr=log)
        await_distant(c, "n3")
        load = Load(c, (1, 2))
        c.signal(3, signal.SIGSTOP)
        load.await_progress(200)
        c.signal(3, signal.SIGCONT)
        load.end()
        os.mkdir(c.mnt(1, "last"))
        load.check_kept(1)
        slot = c.status(1)["slot_applied"]
        wait_until(lambda: c.status(3)["slot_applied"] >= slot, 20, "the learner catches up")
        for k in 1, 2:
            c.kill(k)
            shutil.rmtree(c.state(k))
    run(PAXFS, "stop", "--state", c.state(3))
    harness.wait_end(daemon, 10)
    print(run(PAXFS, "recover", "--state", c.state(3), expect=None).output)
    run(PAXFS, "recover", "--force-new-cluster", "--state", c.state(3))
    run(PAXFS, "mount", c.state(3), c.mnt(3))
    load.check_kept(3)
    os.rmdir(c.mnt(3, "last"))
