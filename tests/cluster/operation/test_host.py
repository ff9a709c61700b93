"""Changes on a running host: settings, remounts, and unmounts under containers."""
import contextlib, ctypes, fcntl, os, select, signal, subprocess, time, urllib.request

from harness import MOUNT, PAXFS, check, free_port, holder_of, note, run, test, wait_until

SYS_PIDFD_GETFD = 438


def options(c):
    return set(run("findmnt", "-no", "OPTIONS", "--mountpoint", c.mnt(1), expect=None).output.strip().split(","))


def is_usable(c):
    return run("test", "-e", c.mnt(1, "file"), expect=None).code == 0


@test(nodes=1)
def settings_apply_while_mounted_and_persist(c):
    def config(*words, expect=0):
        return run(PAXFS, "config", *words, "--state", c.state(1), expect=expect).output

    check(config("get").split()[:6] == ["http", "default", "log-level", "info", "reads", "leases"], config("get"))
    for wrong in ("http", "nowhere"), ("reads", "quorum"), ("log-level", "loud"), ("color", "red"):
        check("'%s'" % wrong[wrong[0] != "color"] in config("set", *wrong, expect=1), "the mistake is not named")
    check("cannot listen" in config("set", "http", "127.0.0.1:%d" % c.port, expect=1), "the port is in use")
    address = "127.0.0.1:%d" % free_port(1)
    with open(c.mnt(1, "file"), "wb", buffering=0) as f:
        config("set", "log-level", "error")
        config("set", "http", address)
        check("paxfs restart" in config("set", "reads", "majority"), "the restart is not mentioned")
        for _ in range(2):
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with opener.open("http://%s/healthz" % address, timeout=20) as reply:
                check(reply.status == 200, "no HTTP on the new address")
            check(address not in c.log(1), "an info event was logged at level error")
            run(PAXFS, "restart", "--state", c.state(1))
        f.write(b"still open")
    check(c.status(1)["reads"] == "majority" == config("get", "reads").strip(), "the read mode is lost")


@test(nodes=1)
def remount_options_survive_when_the_holder_mounts_again(c):
    open(c.mnt(1, "file"), "wb").close()
    c.mount_with(1, "nodev,nosymfollow")
    run(MOUNT, c.state(1), c.mnt(1), "-o", "remount,ro,sync,nosuid,noexec,nosymfollow")
    before, pid = options(c), c.pid(1)
    check({"ro", "sync", "nosuid", "noexec", "nosymfollow"} <= before and "nodev" not in before, before)
    # An invalid takeover state makes the next daemon give up the mount.
    os.kill(pid, signal.SIGSTOP)
    descriptors = "/proc/%d/fd/" % holder_of(pid)
    memory, = (descriptors + fd for fd in os.listdir(descriptors) if "memfd:paxfs" in os.readlink(descriptors + fd))
    with open(memory, "r+b") as f:
        f.write(bytes(8))
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: "mounts_anew" in c.log(1) and is_usable(c), 30, "the filesystem is mounted again")
    check(options(c) == before, "%s became %s" % (before, options(c)))


@test(nodes=1)
def a_mount_that_is_aborted_after_a_long_wait_is_mounted_again(c):
    """The abort file does what the kernel does after fs.fuse.max_request_timeout, which is at least 15 s."""
    with open(c.mnt(1, "file"), "wb") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        minor = os.minor(os.fstat(f.fileno()).st_dev)
        with subprocess.Popen(["timeout", "60", "flock", c.mnt(1, "file"), "true"], stderr=subprocess.DEVNULL):
            wait_until(lambda: "flock" in run(PAXFS, "ps", "--state", c.state(1)).output, 20, "the lock call waits")
            time.sleep(14.5)
            run("unshare", "--mount", "sh", "-ec", "mount -t fusectl none /mnt; echo 1 >/mnt/%d/abort" % minor)
        with contextlib.suppress(OSError):
            f.close()
    wait_until(lambda: is_usable(c), 30, "the filesystem is mounted again")
    check("event=mount_aborted" in c.log(1), "the cause is not logged")


@test(nodes=1)
def a_stop_aborts_the_connection_without_fusectl(c):
    """A thread that is blocked in a notification keeps /dev/fuse open, as this test does. Only an abort frees it."""
    if os.path.ismount("/sys/fs/fuse/connections"):
        note("fusectl is mounted, so the daemon can also use that")
    pid = c.pid(1)
    found = run("find", "/proc/%d/fd/" % pid, "-lname", "/dev/fuse", "-printf", "fd=%f ", expect=None).output
    number = int(found.split("fd=")[1].split()[0])
    root = os.open(c.mnt(1), os.O_PATH) # so that the unmount does not end the connection
    device = ctypes.CDLL(None).syscall(SYS_PIDFD_GETFD, os.pidfd_open(pid), number, 0)
    check(device >= 0, "cannot copy the descriptor")
    try:
        c.stop(1)
        poll = select.poll()
        poll.register(device, select.POLLERR)
        check(poll.poll(0), "the connection is still open")
    finally:
        os.close(device)
        os.close(root)


@test(nodes=1)
def umount_mount_and_stop_name_the_containers_that_use_the_filesystem(c):
    volume = os.path.join(c.dir, "volume")
    os.mkdir(volume)
    os.mkdir(c.mnt(1, "app"))
    script = 'mount --bind "$0" "$1"; echo ready; read _; touch "$1/file"; echo works; read _'
    with subprocess.Popen(["unshare", "--mount", "sh", "-ec", script, c.mnt(1, "app"), volume],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as container:
        check(container.stdout.readline() == b"ready\n", "the container did not start")
        name = "sh (pid %d)" % container.pid
        check(name in run(PAXFS, "umount", c.mnt(1)).output, "umount does not name the container")
        check(name in run(PAXFS, "mount", c.state(1), c.mnt(1), expect=32).output, "mount does not name it")
        container.stdin.write(b"\n")
        check(container.stdout.readline() == b"works\n", "the container lost its volume")
        check(name in run(PAXFS, "stop", "--state", c.state(1)).output, "stop does not name the container")
        c.start(1)
    check("warning" not in run(PAXFS, "umount", c.mnt(1)).output, "a warning without a container")
    run(PAXFS, "mount", c.state(1), c.mnt(1))


@test(nodes=1)
def umount_mount_stop_and_status_name_the_bind_mounts_of_the_host(c):
    def reasons():
        return {r["code"]: r["text"] for r in c.status(1)["reasons"]}
    volume = os.path.join(c.dir, "volume")
    os.mkdir(volume)
    os.mkdir(c.mnt(1, "app"))
    for source in c.mnt(1, "app"), c.mnt(1):
        run("mount", "--bind", source, volume)
        try:
            wait_until(lambda: not reasons(), 10, "a working bind mount is no problem")
            check(volume in run(PAXFS, "umount", c.mnt(1)).output, "umount does not name the bind mount")
            check(volume in reasons().get("mount_detached", ""), "status: %s" % reasons())
            for mount in (PAXFS, "mount"), (MOUNT,):
                check(volume in run(*mount, c.state(1), c.mnt(1), expect=32).output, "mount does not name it")
            run("touch", os.path.join(volume, "file"))
            run("umount", volume)
            run(PAXFS, "mount", c.state(1), c.mnt(1))

            run("mount", "--bind", source, volume)
            output = run(PAXFS, "stop", "--state", c.state(1)).output
            check(c.mnt(1) + " is unmounted" in output and "fail: " + volume in output, output)
            c.start(1)
            check(volume in reasons().get("bind_mount_dead", ""), "status: %s" % reasons())
        finally:
            run("umount", "-l", volume)
