"""What `paxfs doctor` reports on a host that restricts the daemon."""
import os, re, subprocess
from pathlib import Path

from harness import PAXFS, PAXFSD, REPOSITORY, check, run, skip, test, wait_until
from kernels import system
from reports import doctor

DENIALS = ("find this command", "other users", "/proc/PID/fd", "/proc/PID/syscall", "/proc/PID/stack", "abort",
           "read-ahead", "mincore")


def check_denials(c, *expected):
    findings = doctor(c, 1).get("hardening", [])
    check(all(level == "ok" for level, _ in findings), "a denial changes the exit code: %s" % findings)
    text = "\n".join(line for _, line in findings)
    check({words for words in DENIALS if words in text} == set(expected), "expected %s in: %s" % (expected, text))
    check(("no restriction" in text) == (not expected), text)
    printed = run(PAXFS, "doctor", "--state", c.state(1), expect=None).output
    check(set(re.findall(r"^(\w+) +hardening", printed, re.M)) == {"note" if expected else "ok"}, printed)


def stop_unrestricted(c):
    if run("sh", "-c", "cat /proc/$PPID/stack && test -w /sys/class/bdi", expect=None).code != 0:
        skip("needs a machine that does not restrict root")
    c.stop(1)


def start_daemon(c, *prefix):
    """Start only the daemon under @prefix, and mount without it."""
    run(*prefix, PAXFSD, "--state", c.state(1))
    run(PAXFS, "mount", c.state(1), c.mnt(1))


@test(nodes=1)
def doctor_reports_missing_capabilities_but_nothing_with_those_of_the_unit(c):
    unit = Path(REPOSITORY, "packaging/paxfsd.service.in").read_text()
    granted = re.search("^CapabilityBoundingSet=(.*)", unit, re.M).group(1).lower().replace("cap_", "+").split()
    stop_unrestricted(c)
    start_daemon(c, "setpriv", "--no-new-privs", "--bounding-set", ",".join(["-all"] + granted))
    check_denials(c)
    c.stop(1)
    start_daemon(c, "setpriv", "--bounding-set", "-sys_ptrace")
    check_denials(c, "other users", "/proc/PID/fd", "/proc/PID/syscall", "/proc/PID/stack")
    c.stop(1)
    start_daemon(c, "setpriv", "--bounding-set", "-dac_read_search") # it can still examine root's processes
    check_denials(c, "other users")


@test(nodes=1)
def doctor_reports_a_daemon_without_cap_sys_admin_and_a_small_read_ahead(c):
    stop_unrestricted(c)
    start_daemon(c, "setpriv", "--bounding-set", "-sys_admin")
    Path("/sys/class/bdi/0:%d/read_ahead_kb" % os.minor(os.stat(c.mnt(1)).st_dev)).write_text("128")
    without_fusectl = [] if os.path.ismount("/sys/fs/fuse/connections") else ["abort"]
    check_denials(c, "/proc/PID/stack", "read-ahead", *without_fusectl)
    run("umount", c.mnt(1))
    c.stop(1)


@test(nodes=1)
def doctor_reports_yama_and_a_system_call_filter(c):
    stop_unrestricted(c)
    c.start(1, env=system(c, no_attach=1, no_mincore=1))
    check_denials(c, "/proc/PID/syscall", "/proc/PID/stack", "mincore")


@test(nodes=1)
def doctor_reports_a_daemon_in_another_pid_namespace(c):
    stop_unrestricted(c)
    with subprocess.Popen(["unshare", "--pid", "--kill-child", "--mount-proc", PAXFSD, "--state", c.state(1),
                           "--foreground"], stderr=subprocess.DEVNULL) as daemon:
        try:
            wait_until(lambda: run(PAXFS, "status", "--state", c.state(1), expect=None).code == 0, 20, "a daemon")
            check_denials(c, "find this command")
        finally:
            daemon.kill()
