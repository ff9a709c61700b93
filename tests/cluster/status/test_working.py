"""One verdict includes the mount, and serves the exit code for all users, /readyz and paxfs_working."""
import fcntl, os, shutil, signal, subprocess, tempfile, time

import outages, status_faults
from harness import PAXFS, PAXFSD, check, now, run, test, wait_end, wait_until
from host_clusters import cluster, host_test
from outages import MIB, paxfs, reasons
from reports import RULES, ask, await_fine, await_slowly

WAIT_MAX_S = 10 # WAIT_MAX_NS in node/report/working.c
NOBODY = ["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"]


def run_piped(*arguments, **options):
    """Also waits for any process that keeps the output open, as a monitoring agent does."""
    return run("bash", "-o", "pipefail", "-c", '"$@" 2>&1 | cat', "bash", *arguments, **options)


def status_of_user(c, k, **options):
    path = c.node(k)
    while path not in (tempfile.gettempdir(), "/"):
        os.chmod(path, os.stat(path).st_mode | 0o111)
        path = os.path.dirname(path)
    program = os.path.join(c.dir, "paxfs")
    if not os.path.exists(program):
        shutil.copy(PAXFS, program)
    return run_piped(*NOBODY, program, "status", "--state", c.mnt(k), timeout=8, **options)


def check_not_working(c, k, code):
    await_slowly(lambda: code in reasons(c, k), WAIT_MAX_S, "n%d reports %s" % (k, code))
    paxfs(c, k, "status", expect=2)
    status_of_user(c, k, expect=2)
    check(ask(c, k, "/readyz")[0] == 503, "/readyz succeeds despite %s" % code)
    check("\npaxfs_working 0" in ask(c, k, "/metrics")[1], "paxfs_working is 1 despite %s" % code)


@test()
def a_fenced_host_does_not_work_until_it_mounts_again(c):
    paxfs(c, 1, "fence", "n2")
    check_not_working(c, 2, "host_fenced")
    paxfs(c, 1, "unfence", "n2")
    check_not_working(c, 2, "host_fenced")
    wait_until(lambda: "n2 was fenced" in reasons(c, 1).get("host_fenced", ""), 5, "n1 reports the old mount")
    run(PAXFS, "umount", c.mnt(2))
    run(PAXFS, "mount", c.state(2), c.mnt(2))
    os.mkdir(c.mnt(2, "d"))
    await_fine(c)


@test()
def restart_waits_for_a_voter_whose_mount_does_not_work(c):
    k = c.follower()
    paxfs(c, c.leader(), "fence", "n%d" % k)
    check_not_working(c, k, "host_fenced")
    for command in ["config", "list"], ["restart"]:
        result = paxfs(c, k, *command)
        check("warning" not in result.output, str(result))
    c.refuse_connections(k)
    paxfs(c, k, "restart", "--timeout", 0, expect=2)
    c.heal()


@test()
def all_hosts_report_a_dead_mount(c):
    with status_faults.dead_mount(c, 3):
        wait_until(lambda: "mount_dead" in reasons(c, 3) and c.status(3)["leader"], 10, "n3 is back")
        paxfs(c, 3, "status", expect=2)
        await_slowly(lambda: "n3" in reasons(c, 1).get("member_not_working", ""), 15, "n1 reports the mount of n3")
        paxfs(c, 1, "status", expect=1)
    await_fine(c)


@test(up=False)
def a_host_does_not_work_during_a_state_transfer(c):
    c.give_disks(outages.SMALL_DISK).up().stop(3)
    missed = c.status(1)["slot_applied"] + 1

    def are_collected():
        outages.write_ballast(c.mnt(1, "ballast"))
        return all(c.status(k)["log"]["slot_first"] > missed for k in (1, 2))
    await_slowly(are_collected, 30, "the logs are collected")
    c.slow_down(3, 256)
    with subprocess.Popen([PAXFS, "dev", "start", "n3", "--dir", c.dir], stdout=subprocess.DEVNULL):
        wait_until(lambda: (s := c.status(3)) and s["mount"] and s["leader"], 10, "n3 has a mount and a leader")
        check_not_working(c, 3, "needs_snapshot")
        c.heal()
    await_fine(c)


@test()
def a_call_that_waits_for_an_unknown_cause_is_reported(c):
    """The links are slow, but all hosts remain connected."""
    k = c.follower()
    c.slow_down(k, 16)
    writer = subprocess.Popen(["dd", "if=/dev/urandom", "of=" + c.mnt(k, "f"), "bs=1M", "count=1", "conv=fsync", "status=none"])
    check_not_working(c, k, "calls_wait")
    c.heal()
    check(wait_end(writer, 30) == 0, "the write has failed")
    await_fine(c)


@test()
def calls_that_exceed_timeo_are_reported(c):
    def is_reported():
        run("dd", "if=/dev/urandom", "of=" + c.mnt(k, "f"), "bs=1M", "count=1", "conv=fsync", expect=None)
        return "timeo" in reasons(c, k).get("calls_wait", "") and ask(c, k, "/readyz")[0] == 503
    k = c.follower()
    c.mount_with(k, "timeo=2")
    c.slow_down(k, 16)
    wait_until(is_reported, 10, "the failed call is reported")
    c.heal()
    await_fine(c)


@test(nodes=1)
def a_wait_for_a_lock_is_no_fault(c):
    with open(c.mnt(1, "lock"), "w") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        waiter = subprocess.Popen(["flock", f.name, "true"])
        wait_until(lambda: any(lock["state"] == "waiting" for lock in outages.locks(c, 1)), 10, "the call waits")
        end = now() + WAIT_MAX_S + 2
        while now() < end:
            paxfs(c, 1, "status")
            time.sleep(0.5)
    check(wait_end(waiter, 10) == 0, "the lock was not granted")


@test(nodes=1)
def the_status_of_a_user_returns_while_the_daemon_hangs(c):
    status_of_user(c, 1)
    with outages.pause(c, 1):
        check("no response from " + c.mnt(1) in status_of_user(c, 1, expect=2).output, "the mount is not named")


@test(nodes=1, up=False)
def doctor_returns_while_the_disk_hangs(c):
    with status_faults.hung_disk(c.give_disks(512 * MIB).up(), 1):
        output = run_piped(PAXFS, "doctor", "--state", c.state(1), expect=2, timeout=10).output
        check("did not complete a write" in output and "  daemon  " in output, output)


@host_test
def the_status_of_an_unmounted_mount_point_names_the_missing_mount(c):
    with cluster(c, 1) as (host,):
        host.run("paxfs umount /srv/shared && install $(command -v paxfs) /srv/paxfs")
        status = "/srv/paxfs status --state /srv/shared"
        wait_until(lambda: "mount_missing" in host.run(status, expect=None).output, 5, "the mount is missing")
        for line in status, " ".join(NOBODY + [status]):
            result = host.run(line, expect=2)
            check("/srv/shared is in /etc/fstab" in result.output, str(result))
        host.run("paxfs restart && mount /srv/shared && " + status)
        result = host.run("paxfs umount /srv/shared && : >/etc/fstab && " + status, expect=3)
        check("is not mounted" in result.output, str(result))


@test(nodes=1, verify=False)
def a_lost_learner_is_reported(c):
    token = max(c.member(1, "add", "n2", "--learner").output.split(), key=len)
    os.makedirs(c.mnt(2))
    run(PAXFS, "join", token, "--state", c.state(2), "--listen", "127.0.0.2:%d" % c.port)
    run(PAXFSD, "--state", c.state(2))
    await_fine(c)
    c.signal(2, signal.SIGKILL)
    wait_until(lambda: not all(m["connected"] for m in c.status(1)["members"]), 10, "the learner is gone")
    paxfs(c, 1, "status")
    await_slowly(lambda: "n2" in reasons(c, 1).get("member_unreachable", ""), 15, "n1 reports the learner")
    paxfs(c, 1, "status", expect=1)


@test(up=False)
def an_arbiter_reports_no_blocked_mount(c):
    c.give_disk(3, 256 * MIB)
    with status_faults.full_disk(c.with_arbiter().up(), 3):
        wait_until(lambda: "disk_short" in reasons(c, 3), 10, "the arbiter is suspended")
        code, text = ask(c, 3, "/readyz")
        check(code == 503 and "mount" not in text.replace(c.dir, ""), text)


@test(nodes=1, up=False, verify=False)
def an_alert_fires_when_all_daemons_are_down(c):
    run("promtool", "test", "rules", RULES.replace(".yml", ".test.yml"))
