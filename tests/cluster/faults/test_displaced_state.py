"""The state directory of a running host is covered, renamed or replaced (base/anchor.h, mount-helper/holder/displaced.h)."""
import contextlib, json, os, re, shutil, signal

from files import MIB, read
from harness import MOUNT, PAXFS, check, run, test, wait_until


def paxfs(*arguments, expect=None):
    return run(PAXFS, *arguments, expect=expect).output


def store(path, data):
    with open(path, "wb", buffering=0) as f:
        f.write(data)
        os.fsync(f.fileno())


@contextlib.contextmanager
def covered(directory, size="2g"):
    run("mount", "-t", "tmpfs", "-o", "mode=700,size=" + size, "cover", directory)
    try:
        yield
    finally:
        run("umount", "--lazy", directory)


def listing(directory):
    """Changes with any creation, removal or write below @directory, except the mark of a copy."""
    return sorted(run("find", directory, "-mindepth", "1", "!", "-name", "copied*", "-printf", "%P %i %s %T@\n").output.splitlines())


def check_names_cause(output, cause):
    check(cause in output and "paxfs init" not in output, output)


def check_running_commands(c, state, mount, cause):
    check_names_cause(paxfs("status", "--state", state), cause)
    check("n1: " in paxfs("status", "--state", mount), "status has not found the daemon")
    check_names_cause(paxfs("doctor", "--state", state, expect=2), cause)
    for line in ("member", "ls", "--state", state), ("start", "--state", state), ("mount", state, mount):
        check_names_cause(paxfs(*line, expect=0), cause)
    check_names_cause(run(MOUNT, state, mount, expect=None).output, cause)
    check_names_cause(paxfs("restart", "--state", state, expect=1), cause)
    check_names_cause(paxfs("init", "--state", state, "--listen", "127.0.0.2:%d" % c.port, expect=1), cause)


@contextlib.contextmanager
def sole_host(c):
    """Yields the state directory, whose parent contains nothing else, and the mount point."""
    state, mount = os.path.join(c.dir, "parent", "state"), os.path.join(c.dir, "mount")
    os.makedirs(state)
    paxfs("init", "--state", state, "--listen", "127.0.0.1:%d" % c.port, expect=0)
    paxfs("mount", state, mount, expect=0)
    try:
        store(mount + "/file", b"text")
        yield state, mount
    finally:
        paxfs("stop", "--state", state)


def check_file_survives(state, mount):
    paxfs("mount", state, mount, expect=0)
    check(read(mount + "/file") == b"text", "the file has changed")


@test()
def a_small_filesystem_over_one_state_directory_leaves_the_capacity_alone(c):
    def reports():
        return [m for m in c.status(1)["members"] if m["name"] == "n3"][0]
    wait_until(lambda: c.status(1)["space"]["capacity"], 20, "a capacity")
    total = reports()["disk_total"]
    with covered(c.state(3), "16m"):
        wait_until(lambda: any(r["code"] == "disk_failing" for r in c.status(1)["reasons"]), 10, "n3 reports it")
        check(reports()["disk_total"] == total and reports()["capacity"] > 16 * MIB, reports())
        for k in 1, 3:
            store(c.mnt(k, "file%d" % k), bytes(20 * MIB))
        check(os.listdir(c.state(3)) == [], "the daemon has written to the cover")


def work_beside(c, other):
    """Makes the daemon use each kind of its files while @other is at their path. Returns the last data."""
    def status():
        return c.status(1) or {}
    before = listing(other)
    paxfs("config", "set", "log-level", "warn", "--state", c.state(1), expect=0)
    paxfs("notify", "on", "--state", c.state(1), expect=0)
    for _ in range(24): # new segments, and checkpoints
        store(c.mnt(1, "file"), os.urandom(2 * MIB))
    paxfs("compact", "--state", c.state(1), expect=0)
    pid = c.pid(1)
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: status().get("node", {}).get("pid", pid) != pid and status()["mount"], 20, "the next daemon")
    store(c.mnt(1, "file"), data := os.urandom(MIB))
    paxfs("stop", "--state", c.state(1), expect=0)
    check(listing(other) == before, "the other directory has changed: %s" % (set(listing(other)) ^ set(before)))
    return data


def check_has_everything(c, data):
    paxfs("fsck", c.state(1), expect=0)
    c.start(1)
    check(read(c.mnt(1, "file")) == data, "the last write is missing")
    check("warn" in paxfs("config", "get", "log-level", "--state", c.state(1), expect=0), "the setting is missing")


@test(nodes=1, up=False)
def a_host_that_is_covered_by_a_copy_of_its_state_writes_only_to_the_original(c):
    c.give_disks(512 * MIB).up()
    copy = os.path.join(c.dir, "copy")
    run("cp", "-a", c.state(1), copy, expect=None) # a temporary file can vanish
    run("mount", "--bind", copy, c.state(1))
    try:
        data = work_beside(c, copy)
    finally:
        run("umount", "--lazy", c.state(1))
    check_has_everything(c, data)


@test(nodes=1)
def a_host_whose_state_directory_is_replaced_by_a_copy_writes_only_to_the_original(c):
    moved = c.state(1) + ".moved"
    os.rename(c.state(1), moved)
    run("cp", "-a", moved, c.state(1), expect=None)
    data = work_beside(c, c.state(1))
    shutil.rmtree(c.state(1))
    os.rename(moved, c.state(1))
    check_has_everything(c, data)


def check_cover(c, is_on_parent):
    with sole_host(c) as (state, mount):
        top = os.path.dirname(state) if is_on_parent else state
        remedy = "umount -l " + top
        with covered(top):
            check_running_commands(c, state, mount, remedy)
            check_names_cause(paxfs("stop", "--state", state, expect=0), remedy)
            check(not os.path.ismount(mount), "the daemon has not stopped")
            for line in ("status", "--state", state), ("doctor", "--state", state), ("start", "--state", state), \
                    ("mount", state, mount):
                check_names_cause(paxfs(*line), remedy)
            check(os.listdir(top) == [], "a command has written to the cover")
        check_file_survives(state, mount)


@test(nodes=1, up=False, verify=False)
def commands_find_a_daemon_under_a_cover_and_name_the_mount(c):
    check_cover(c, is_on_parent=False)


@test(nodes=1, up=False, verify=False)
def commands_find_a_daemon_under_a_cover_of_the_parent(c):
    check_cover(c, is_on_parent=True)


@test(nodes=1, up=False, verify=False)
def commands_find_a_daemon_under_a_marked_copy(c):
    with sole_host(c) as (state, mount):
        run("cp", "-a", state, state + ".copy", expect=None) # a temporary file can vanish
        run("mount", "--bind", state + ".copy", state)
        try:
            wait_until(lambda: os.path.exists(state + "/copied"), 10, "the copy is marked")
            check_running_commands(c, state, mount, "umount -l " + state)
        finally:
            run("umount", "--lazy", state)


@test(nodes=1, up=False, verify=False)
def commands_find_a_daemon_whose_directory_was_renamed(c):
    with sole_host(c) as (state, mount):
        os.rename(state, state + ".old")
        try:
            check_running_commands(c, state, mount, "was moved to %s.old" % state)
            paxfs("stop", "--state", state + ".old", expect=0)
        finally:
            os.rename(state + ".old", state)
        check_file_survives(state, mount)


@test(nodes=1, up=False, verify=False)
def a_daemon_that_follows_a_crash_under_a_cover_logs_to_the_original(c):
    def daemon():
        output = paxfs("status", "--json", "--state", state)
        return json.loads(output.splitlines()[0]).get("node", {}).get("pid") if output.startswith("{") else None
    with sole_host(c) as (state, _):
        with covered(state):
            pid = daemon()
            os.kill(pid, signal.SIGKILL)
            wait_until(lambda: daemon() not in (None, pid), 20, "the next daemon")
            check(os.listdir(state) == [], "the cover has %s" % os.listdir(state))


@test(nodes=1, up=False, verify=False)
def a_command_in_a_chroot_leaves_the_daemon_of_the_same_path_alone(c):
    root = os.path.join(c.dir, "root")
    os.makedirs(root + "/proc")
    shutil.copy(PAXFS, root)
    for library in re.findall(r"(/\S+) \(", run("ldd", PAXFS, expect=None).output):
        run("cp", "--parents", "--dereference", library, root)
    with sole_host(c) as (state, _):
        os.makedirs(root + state)
        run("mount", "-t", "proc", "proc", root + "/proc")
        try:
            output = run("chroot", root, "/paxfs", "status", "--state", state, env={"PATH": os.environ["PATH"]},
                         expect=3).output
        finally:
            run("umount", "--lazy", root + "/proc")
    check("no daemon is running" in output and "was moved" not in output, output)


@test(nodes=1, up=False, verify=False)
def init_notes_a_stopped_state_under_its_directory(c):
    with sole_host(c) as (state, _):
        paxfs("stop", "--state", state, expect=0)
        with covered(state):
            output = paxfs("init", "--state", state, "--listen", "127.0.0.1:%d" % c.port, expect=0)
    check("note: this host has an earlier state" in output, output)


@test(nodes=1, up=False, verify=False)
def a_repeated_init_succeeds_under_a_copy_and_names_the_mount(c):
    state, copy = os.path.join(c.dir, "state"), os.path.join(c.dir, "copy")
    init = ("init", "--state", state, "--name", "n1", "--cluster", "n1=127.0.0.1:%d" % c.port,
            "--insecure-plain-text")
    os.makedirs(state)
    paxfs(*init, expect=0)
    paxfs("start", "--state", state, expect=0)
    try:
        run("cp", "-a", state, copy, expect=None) # a temporary file can vanish
        run("mount", "--bind", copy, state)
        try:
            check_names_cause(paxfs(*init, expect=0), "umount -l " + state)
        finally:
            run("umount", "--lazy", state)
    finally:
        paxfs("stop", "--state", state)


@test(nodes=1, verify=False)
def commands_name_a_state_directory_that_was_deleted(c):
    shutil.rmtree(c.state(1))
    os.mkdir(c.state(1))
    check_names_cause(paxfs("status", "--state", c.state(1), expect=3), "was deleted, but its daemon still runs")
