"""Another program has filled the disk of a host's state directory to its last block."""
import contextlib, errno, glob, os, select, signal, subprocess, time

from harness import PAXFS, check, run, skip, test, wait_until
from test_posix import kernel
from test_space import fill_from_outside


def prepare(c):
    c.give_disk(3, 1 << 30)
    c.up()
    open(c.state(3, "paxfsd.log"), "a").close() # `paxfs dev` logs elsewhere, and a full XFS cannot create files
    with open(c.mnt(1, "file"), "w") as f:
        f.write("text")
    check(os.path.exists(c.mnt(3, "file")), "n3 lacks the file")


def is_suspended(c):
    return any(reason["code"] == "disk_short" for reason in (c.status(3) or {}).get("reasons", ()))


def fill(c):
    """The daemon can free blocks meanwhile, so one pass may not suffice."""
    def fill_once():
        if c.filesystem != "ext4": # a failed fallocate() takes nothing there
            try:
                os.rename(fill_from_outside(c, 3, 0), c.state(3, "filler%d" % time.monotonic_ns()))
            except OSError as e: # a full XFS can refuse the new name
                check(e.errno == errno.ENOSPC, e)
        run("sh", "-c", 'f=$0$$; fallocate -l 2G "$f"; sync -f "$f"; '
            'head -c 32M /dev/zero | split -b 4k -a 4 - "$f-"; sync -f "$f"', c.state(3, "filler"), expect=None)
        if c.filesystem != "ext4": # statvfs() counts some blocks that no file can get
            return run("sh", "-c", 'head -c 4k /dev/zero >"$0$$"', c.state(3, "filler-probe"), expect=None).code != 0
        return os.statvfs(c.state(3)).f_bavail == 0
    wait_until(fill_once, 10, "the disk is full")
    wait_until(lambda: is_suspended(c), 10, "n3 is suspended")
    check("suspended until" in str(c.status(3)["reasons"]), "the status does not say when n3 resumes")


def free(c):
    for path in glob.glob(c.state(3, "filler*")):
        os.unlink(path)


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
