"""A command that exits with 0 has had its effect, now or earlier. test_every_command.py has the wrong arguments."""
import fcntl, json, os, signal, subprocess

import outages, releases
from harness import PAXFS, Cluster, check, free_port, run, test, wait_end, wait_until
from joining import join
from late_requests import run_late
from outages import paxfs


def says(result, text):
    check(text in " ".join(result.output.split()), "'%s' is missing: %s" % (text, result))


def invite(c, k, name):
    return json.loads(c.member(k, "add", name, "--learner", "--json").output)["token"]


@test()
def a_removal_succeeds_only_for_a_name_that_the_cluster_has_had(c):
    c.dev("remove", "n3")
    check(releases.is_one_invitation(invite(c, 1, "guest"), invite(c, 2, "guest")), "the repetition is another invitation")
    c.member(1, "remove", "guest")
    for k in 1, 2:
        for words in ("remove", "n3"), ("remove", "guest"), ("replace", "n3", "n2"):
            says(c.member(k, *words), "nothing was changed")
        for words in ("remove", "n4"), ("remove", "gust", "--json"), ("replace", "n4", "n2"):
            says(c.member(k, *words, expect=1), "n1, n2")
    c.stop(1)
    c.start(1)
    c.member(1, "remove", "n3")
    says(c.member(1, "remove", "guest", expect=1), "knows of no earlier member or invitation")


@test(verify=False)
def a_host_that_is_cut_off_confirms_no_earlier_change_of_the_members(c):
    join(c, os.path.join(c.dir, "first"), 4, invite(c, 1, "back"))
    c.member(3, "remove", "back")
    invite(c, 3, "cancelled")
    with outages.cut(c, 3):
        wait_until(lambda: c.member(1, "remove", "cancelled", expect=None).code == 0, 40, "the invitation is cancelled")
        invite(c, 1, "back")
        for words in ("remove", "back"), ("add", "cancelled", "--learner"):
            says(c.member(3, *words, expect=1), "no quorum")


@test(verify=False)
def a_removal_fails_until_it_is_in_effect(c):
    leader = c.leader()
    down, removed = (k for k in c.numbers() if k != leader)
    c.kill(down)
    says(c.member(leader, "remove", "n%d" % removed, "--force", expect=1), "not yet in effect")
    c.start(down)
    wait_until(lambda: c.member(leader, "remove", "n%d" % removed, expect=None).code == 0, 40, "the repetition succeeds")
    check(c.role("n%d" % removed, leader) is None, "n%d is still a member" % removed)


@test()
def a_leader_transfer_succeeds_only_when_another_voter_leads(c):
    leader = c.leader()
    others = [k for k in c.numbers() if k != leader]
    for k in others:
        outages.stop_daemon(c, k)
    try:
        paxfs(c, leader, "leader", "transfer", expect=1)
    finally:
        for k in others:
            c.signal(k, signal.SIGCONT)
    wait_until(lambda: not any(outages.reasons(c, k) for k in c.numbers()), 30, "all hosts are fine")
    leader = c.leader()
    paxfs(c, leader, "leader", "transfer")
    check(c.leader() != leader, "n%d still leads" % leader)


@test(nodes=1, up=False)
def upgrade_finish_fails_while_the_daemon_lacks_the_installed_feature_level(c):
    releases.stay_at_finished_level()
    c.up()
    newer = dict(os.environ, PAXFS_UNFINISHED="1")
    says(paxfs(c, 1, "upgrade", "finish", env=newer, expect=1), "paxfs restart")
    says(paxfs(c, 1, "upgrade", "finish"), "the upgrade is finished")


@test(nodes=1)
def mount_fails_if_an_existing_mount_lacks_the_given_options(c):
    def mount(options, expect=0):
        return run(PAXFS, "mount", c.state(1), c.mnt(1), "-o", options, expect=expect)

    for options in "ro", "noexec", "timeo=5", "relaxed":
        says(mount(options, 32), "paxfs umount")
    mount("rw")
    run(PAXFS, "umount", c.mnt(1))
    for _ in range(2):
        mount("defaults,ro,noatime,sync,timeo=5")
    mount("timeo=5")
    mount("defaults", 32)
    run("mount", "--internal-only", "-o", "remount,bind,noexec", c.mnt(1))
    mount("noexec")
    mount("exec", 32)


@test(nodes=1, verify=False)
def start_fails_if_the_daemon_exits_before_the_command_ends(c):
    c.stop(1)
    trace = os.path.join(c.dir, "trace")
    # The command looks for /etc/fstab only after the daemon has responded.
    command = subprocess.Popen(["strace", "-o", trace, "-P", "/etc/fstab", "-e", "inject=openat:signal=STOP:when=1",
                                PAXFS, "start", "--state", c.state(1)], stderr=subprocess.PIPE, text=True)
    try:
        wait_until(lambda: os.path.exists(trace) and "stopped by" in run("cat", trace).output, 30, "the command stops")
        paxfs(c, 1, "stop")
    finally:
        for child in run("pgrep", "-P", command.pid, "-x", "paxfs", expect=None).output.split():
            os.kill(int(child), signal.SIGCONT)
    check(wait_end(command, 20) == 1 and "has exited" in command.stderr.read(), "the start has succeeded")


@test(nodes=1)
def locks_are_broken_only_on_the_file_that_was_meant(c):
    other = Cluster(os.path.join(c.dir, "other"), 1)
    os.mkdir(os.path.dirname(other.dir))
    other.port = free_port(2)
    with open(c.mnt(1, "locked"), "w") as locked:
        fcntl.flock(locked, fcntl.LOCK_EX)
        number = str(os.fstat(locked.fileno()).st_ino)
        run("touch", c.mnt(1, number))
        says(paxfs(c, 1, "locks", "--break", number, cwd=c.mnt(1), expect=1), "./" + number)
        try:
            other.up()
            for words in ("locks", "--break"), ("trace",):
                says(paxfs(other, 1, *words, c.mnt(1, "locked"), expect=1), "omit --state")
        finally:
            other.down()
        for count in "1 lock", "0 locks":
            says(paxfs(c, 1, "locks", "--break", number), count)


@test(nodes=2)
def a_release_fails_if_another_host_has_just_taken_the_quota(c):
    os.mkdir(c.mnt(1, "dir"))
    for verb in "set", "take":
        paxfs(c, 1, "quota", verb, c.mnt(1, "dir"))
    _, output = run_late(c, "quota release " + c.mnt(1, "dir"), b"release",
                         lambda: paxfs(c, 2, "quota", "take", "--force", c.mnt(2, "dir")), expect=1)
    check("n2 has just taken it" in output, output)
    for _ in range(2):
        paxfs(c, 2, "quota", "release", c.mnt(2, "dir"))
