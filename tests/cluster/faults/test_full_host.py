"""Another program has filled the disk of a host's state directory to its last block."""
import contextlib, glob, os, select, signal, subprocess

from full_disks import fill, free, is_suspended, prepare
from harness import PAXFS, check, run, skip, test, wait_until
from kernels import kernel


@contextlib.contextmanager
def surviving_descriptor(c):
    """Another process has it: each child of this one would close it, and that can wait on a suspended host."""
    with subprocess.Popen(["sh", "-c", 'exec 3<"$0"; echo open; read -r _; cat <&3', c.mnt(3, "file")],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as reader:
        reader.stdout.readline()
        try:
            yield
        finally:
            free(c)
        check(reader.communicate("\n")[0] == "text", "the descriptor has not survived")


def check_start_names_the_disk(c):
    """Frees the disk, for which the daemon of n3 is waiting."""
    full = "the disk of %s is full" % c.state(3)
    with subprocess.Popen([PAXFS, "start", "--state", c.state(3)], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                          text=True) as start:
        try:
            check(select.select([start.stderr], [], [], 30)[0], "paxfs start waits silently")
            warning = start.stderr.readline()
            check(full in warning, warning)
            wait_until(lambda: full in run(PAXFS, "status", "--state", c.state(3), expect=None).output, 10,
                       "paxfs status names the disk")
        finally:
            free(c)
        errors = start.communicate()[1]
        check(start.returncode == 0, errors)


def crash(c):
    pid = c.pid(3)
    os.kill(pid, signal.SIGKILL)
    return pid


@test(up=False)
def a_daemon_that_restarts_on_a_full_disk_is_suspended_and_keeps_its_open_files(c):
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")
    prepare(c)
    with surviving_descriptor(c):
        fill(c)
        for _ in range(2):
            pid = crash(c)
            wait_until(lambda: is_suspended(c) and c.status(3)["node"]["pid"] != pid, 10, "the next daemon")
            run(PAXFS, "restart", "--timeout", 0, "--state", c.state(3), expect=None)
            wait_until(lambda: is_suspended(c), 10, "the restarted daemon")


@test(up=False)
def a_host_that_boots_with_a_full_disk_mounts_and_resumes_by_itself(c):
    prepare(c)
    fill(c)
    for end in c.kill, c.stop:
        end(3)
        run(PAXFS, "mount", c.state(3), c.mnt(3))
        wait_until(lambda: is_suspended(c), 10, "n3 is suspended")
    free(c)
    check(run("cat", c.mnt(3, "file")).output == "text", "the mount does not work")


@test(up=False)
def a_host_that_started_on_a_full_disk_can_do_so_again(c):
    prepare(c)
    spare = c.state(3, "start.spare")
    for _ in range(2):
        fill(c)
        c.kill(3)
        run(PAXFS, "mount", c.state(3), c.mnt(3))
        wait_until(lambda: is_suspended(c), 10, "n3 is suspended")
        free(c)
        check(run("cat", c.mnt(3, "file")).output == "text", "the mount does not work")
        wait_until(lambda: c.filesystem == "ext4" or os.path.exists(spare) and os.path.getsize(spare), 20,
                   "start.spare is back")


@test(up=False)
def a_start_that_needs_disk_space_waits_for_it_and_keeps_the_open_files(c):
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")
    prepare(c)
    for path in glob.glob(c.state(3, "*.spare")): # as after an upgrade from 0.9.0
        os.unlink(path)
    with surviving_descriptor(c):
        fill(c)
        crash(c)
        wait_until(lambda: "event=start_waits" in c.log(3), 10, "the daemon waits")
        check_start_names_the_disk(c)


@test(up=False)
def programs_that_examine_all_mount_points_return_on_a_suspended_host(c):
    prepare(c)
    fill(c)
    wait_until(lambda: run("timeout", "-s", "KILL", 1, "stat", c.mnt(3, "file"), expect=None).code, 10, "calls wait")
    table = c.node(3) + "/df"
    run("sh", "-c", '''df -l >"$0" & du -x "$1" >/dev/null & find "$1" -xdev >/dev/null & findmnt --df >/dev/null &
                       wait''', table, c.node(3), timeout=15)
    with open(table) as f:
        check(c.state(3) + "\n" in f.read(), "df does not list the full disk")
    # Only the mount point is examined without a quorum.
    for command in ("ls", c.mnt(3)), ("stat", c.mnt(3, "missing")):
        check(run("timeout", "-s", "KILL", 3.5, *command, expect=None).code in (-9, 137), "%s has returned" % command[0])
    free(c)
