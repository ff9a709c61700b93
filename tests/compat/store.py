#!/usr/bin/env python3
"""Record the data that a released version stores: sudo tests/compat/store.py COMMIT [killed]

Writes COMMIT.tar.zst and COMMIT.manifest beside this file, for tests/cluster/operation/test_compat.py. All
three hosts have claims. Some changes are in a checkpoint, some are only in the log, and n3 has saved some
unsent changes. Versions that have them also store snapshots, quotas and backups. The manifest lists the files
that the same version shows after opening this data.

From version 0.11.0 on, records.py also writes records/COMMIT.tar.zst and arbiter/COMMIT.tar.zst, and from
version 1.1.0 on late/COMMIT.tar.zst. killed.py writes killed/COMMIT-light.tar.zst and killed/COMMIT-arbiter.tar.zst.
With the word `killed`, only those two are written."""
import contextlib, fcntl, functools, glob, os, random, signal, socket, subprocess, sys, tempfile, time
from collections.abc import Callable

HERE = os.path.dirname(os.path.abspath(__file__))
CHECKPOINT_S = 7


def run(*command: str) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def work(top: str) -> None:
    """Make each kind of change in the new directory @top, after the host has claimed it."""
    os.mkdir(top)
    os.chdir(top)
    for i in range(10):
        os.mkdir("d%d" % i)
        time.sleep(0.02)
    with open("d0/data", "wb", 0) as f:
        fcntl.lockf(f, fcntl.LOCK_EX)
        f.write(random.randbytes(40000))
        os.pwrite(f.fileno(), b"behind a hole", 200000)
        os.posix_fallocate(f.fileno(), 0, 300000)
    for name in "small", "replaced", "gone", "cut":
        with open("d1/" + name, "ab") as f:
            f.write(random.randbytes(500))
    run("cp", "d1/small", "d1/copy")
    run("setfacl", "-m", "u:7:r", "d1/small")
    run("setfacl", "-d", "-m", "g:8:rx", "d2")
    os.rename("d1/copy", "d1/replaced")
    os.rename("d3", "d2/moved")
    os.link("d1/small", "d1/same")
    os.link("d0/data", "d2/far")
    os.symlink("../d1/small", "d2/link")
    os.mkfifo("d2/fifo")
    os.setxattr("d1/cut", "user.a", b"\0value")
    os.truncate("d1/cut", 7)
    os.chown("d1/cut", 1000, 100)
    os.chmod("d1/cut", 0o4750)
    os.utime("d1/cut", ns=(1, 2))
    os.unlink("d1/gone")
    os.rmdir("d4")
    os.chdir("/")


def use_later_features(paxfs: str, place: str, level: int) -> None:
    """Store snapshots, quotas, shared data and backups."""
    mount = os.path.join(place, "n1/mnt")

    def command(*words: str) -> None:
        run(paxfs, *words, "--state", os.path.join(place, "n1/state"))

    def back_up(folder: str, name: str, *options: str) -> None:
        os.makedirs(os.path.join(place, "backups", folder), exist_ok=True)
        command("backup", os.path.join(place, "backups", folder, name), *options)

    os.mkdir(mount + "/quota")
    run(paxfs, "quota", "set", mount + "/quota", "--bytes", "10M", "--inodes", "1000")
    work(mount + "/quota/work")
    command("snapshot", "create", "first")
    back_up("chain", "1.pax", "--snapshot", "first")
    run("cp", mount + "/quota/work/d0/data", mount + "/quota/shared")
    with open(mount + "/quota/work/d0/data", "r+b") as f:
        f.write(b"after the snapshot")
    os.unlink(mount + "/quota/work/d1/replaced")
    command("snapshot", "create", "second")
    back_up("chain", "2.pax", "--snapshot", "second", "--since", "first")
    back_up("whole", "1.pax")
    command("config", "set", "lock-timeout", "12")
    if level >= 8:
        run(paxfs, "quota", "take", mount + "/quota")
    for folder in glob.glob(place + "/backups/*"):
        with tempfile.TemporaryDirectory(dir=place) as temp, open(folder + "/manifest", "w") as manifest:
            run(paxfs, "backup", "extract", *sorted(glob.glob(folder + "/*.pax")), "/", "--to", temp + "/tree")
            manifest.write(run(sys.executable, os.path.join(HERE, "manifest.py"), "--copy", temp + "/tree"))


def store(paxfs: str, place: str, level: int, out: str, claim_file: Callable[[int, str], None]) -> None:
    def dev(*verb: str) -> None:
        run(paxfs, "dev", *verb, "--dir", place)

    def pid(node: str) -> int:
        with open(os.path.join(place, node, "paxfsd.pid")) as f:
            return int(f.read())

    dev("up", "3")
    os.mkdir(os.path.join(place, "backups"))
    if level >= 7:
        use_later_features(paxfs, place, level)
    for name, pause in ("checkpointed", CHECKPOINT_S), ("logged", 0):
        for node in "n1", "n2", "n3":
            work(os.path.join(place, node, "mnt", name + "-" + node))
            if level >= 15:
                claim_file(int(node[1]), "%s-%s.file" % (name, node))
        time.sleep(pause)
    claimed_path = os.path.join(place, "n3/mnt/logged-n3.file")
    claimed = open(claimed_path, "r+b") if level >= 15 else None
    for node in "n1", "n2":
        os.kill(pid(node), signal.SIGSTOP)
    # From version 0.4.0 on, the call waits for a majority, and fails when the daemon stops.
    writers = [subprocess.Popen(["sh", "-c", "echo in no log of a majority >saved"], stderr=subprocess.DEVNULL,
                                cwd=os.path.join(place, "n3/mnt/logged-n3/d5"))]
    if claimed:
        writers.append(subprocess.Popen(["sh", "-c", "printf saved"], stdout=claimed, stderr=subprocess.DEVNULL))
    time.sleep(0.2)
    dev("stop", "n3")
    for writer in writers:
        writer.wait()
    if claimed:
        with contextlib.suppress(OSError): # its mount has ended
            claimed.close()
    for node in "n1", "n2":
        dev("kill", node)
    with open(os.path.join(place, "n3/paxfsd.log")) as f:
        if level >= 3 and "event=changes_saved" not in f.read():
            sys.exit("store: n3 has saved nothing")
    run("tar", "-I", "zstd -19 --long", "--hole-detection=raw", "-cSf", out + ".tar.zst", "-C", place,
        "--exclude", "*.sock", "dev", "backups", "n1/state", "n2/state", "n3/state")
    dev("up", "3")
    if claimed:
        with open(claimed_path, "rb") as f:
            if f.read(5) != b"saved":
                sys.exit("store: n3 has not saved the write to its claimed file")
    with open(out + ".manifest", "w") as f:
        f.write(run(sys.executable, os.path.join(HERE, "manifest.py"), os.path.join(place, "n3/mnt")))


def restart_in_namespaces(programs: str) -> None:
    """The shell is the first process there, and reaps the daemons."""
    os.execvpe("unshare", ["unshare", "--net", "--uts", "--pid", "--mount-proc", "--kill-child", "sh", "-c",
                           '"$@"; exit', "sh", sys.executable, *sys.argv],
               dict(os.environ, PAXFS_ISOLATED="1", PAXFS_BIN=programs))


def hide_machine() -> None:
    """Keep the paths, name and boot ID of this machine out of the archives. With its real boot ID, the users of a
    volume would count as running until this machine reboots."""
    run("ip", "link", "set", "lo", "up")
    socket.sethostname("archive")
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    with open("/run/boot_id", "w") as f:
        f.write("00000000-0000-4000-8000-000000000000\n")
    run("mount", "--bind", "/run/boot_id", "/proc/sys/kernel/random/boot_id")


def main() -> None:
    if len(sys.argv) < 2 or sys.argv[2:] not in ([], ["killed"]):
        sys.exit(__doc__)
    commit = sys.argv[1]
    if "PAXFS_ISOLATED" not in os.environ:
        restart_in_namespaces(run(os.path.join(HERE, "build"), commit, "paxfs-docker").splitlines()[-1])
    hide_machine()
    os.environ.pop("PAXFS_UNFINISHED", None)
    sys.path += glob.glob(os.path.join(HERE, "../cluster/*/"))
    sys.dont_write_bytecode = True
    import killed, records, releases

    killed.store_with_light_member(os.path.join(HERE, "killed", commit + "-light.tar.zst"))
    killed.store_with_arbiter(os.path.join(HERE, "killed", commit + "-arbiter.tar.zst"))
    if sys.argv[2:]:
        return
    level = releases.level_of(run(records.PAXFS, "--version").split()[1])
    with records.cluster() as c:
        store(records.PAXFS, c.dir, level, os.path.join(HERE, commit), functools.partial(records.claim_file, c))
    if level >= 11:
        records.store_records(level, os.path.join(HERE, "records", commit + ".tar.zst"))
        records.store_arbiter(os.path.join(HERE, "arbiter", commit + ".tar.zst"))
    if level >= 16:
        records.store_late_changes(os.path.join(HERE, "late", commit + ".tar.zst"))


if __name__ == "__main__":
    main()
