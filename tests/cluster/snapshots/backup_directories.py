"""Backup directories, and small disks for them."""
import errno, glob, itertools, json, os, shlex, tempfile

from backups import tree_of
from files import MIB
from harness import PAXFS, check, run, wait_until
from snapshots import snapshot_names

SETTINGS = {"paxfs-backups", "paxfs-backups.list", "paxfs-backups.lock"}
NO_TMPDIR = dict(os.environ, TMPDIR="") # the temporary store is then on the backup disk


class Directory:
    """A backup directory of node 1."""

    def __init__(self, c, *settings, name="backups", program=PAXFS):
        self.c, self.path, self.program = c, os.path.join(c.dir, name), program
        self.command("init", "--state", c.state(1), *settings)

    def command(self, verb, *arguments, **options):
        return run(self.program, "backup", verb, self.path, *arguments, **options)

    def back_up(self, *arguments, size=5000, **options):
        """First changes a file."""
        with open(self.c.mnt(1, "changing"), "wb") as f:
            f.write(os.urandom(size))
        return self.command("run", *arguments, **options)

    def files(self, prefix=""):
        return sorted(glob.glob("%s/%s*.pax" % (self.path, prefix)))

    def listed(self):
        result = self.command("list", "--json", expect=None)
        found = json.loads(result.output)
        is_lost = any(b["kept"] and b["state"] != "good" for b in found["backups"])
        check((result.code, found["restorable"]) == ((2, False) if is_lost else (0, True)), result)
        return found["backups"]

    def check_states(self, wanted):
        found = " ".join(b["state"] for b in self.listed())
        check(found == wanted, "the backups are %s, not %s" % (found, wanted))

    def check_has(self, wanted):
        """@wanted: CHAIN.INDEX of each file."""
        found = " ".join("%d.%d" % tuple(map(int, os.path.basename(f).split("-")[:2])) for f in self.files())
        check(found == wanted, "the backups are %s, not %s" % (found, wanted))

    def check_current(self):
        chain = self.files(os.path.basename(self.files()[-1])[:6])
        with tempfile.TemporaryDirectory(dir=self.c.dir) as to:
            run(PAXFS, "backup", "extract", *chain, "/", "--to", to)
            check(tree_of(to) == tree_of(self.c.mnt(1)), "the newest backup differs from the files")

    def check_clean(self):
        left = {name for name in os.listdir(self.path) if not name.endswith(".pax")} - SETTINGS
        snapshots = snapshot_names(self.c, 1)
        check(not left and len(snapshots) == 1, "left behind: %s, %s" % (left, snapshots))


def follow_advice(result, word, **options):
    """Runs the command that @result advises and that contains @word, as it is printed."""
    commands = [line.partition(": paxfs ")[2] for line in result.output.splitlines()]
    found = [command for command in commands if word in command]
    check(len(found) == 1, "no advice with '%s': %s" % (word, result))
    return run(PAXFS, *shlex.split(found[0]), **options)


def flip(path, offset):
    with open(path, "r+b") as f:
        os.pwrite(f.fileno(), bytes([os.pread(f.fileno(), 1, offset)[0] ^ 1]), offset)


def mount_disk(c, kind, size=32 * MIB, inodes=128):
    disk = os.path.join(c.dir, kind)
    os.mkdir(disk)
    if kind == "tmpfs":
        run("mount", "-t", "tmpfs", "-o", "size=%d,nr_inodes=%d" % (size, inodes), "none", disk)
    else:
        run("mkfs.ext4", "-q", "-m", 0, "-b", 4096, "-N", inodes, disk + ".image", size // 4096)
        run("mount", "-o", "loop", disk + ".image", disk)
    return disk


def fill(directory, size):
    """Adds files of @size bytes until one does not fit."""
    os.makedirs(directory, exist_ok=True)
    try:
        for number in itertools.count(len(os.listdir(directory))):
            with open(os.path.join(directory, str(number)), "wb") as f:
                f.write(os.urandom(size))
    except OSError as e:
        check(e.errno == errno.ENOSPC, e)


def fill_bytes(disk, free=0):
    with open(disk + "/filler", "ab", buffering=0) as f:
        # On ext4, a fifth extent needs a further block, so a file with four could not take the last free one.
        if f.seek(0, os.SEEK_END) == 0:
            for block in range(0, 10, 2):
                os.posix_fallocate(f.fileno(), block * 4096, 4096)
        for size in MIB, 4096, 4096:
            try:
                while True:
                    os.posix_fallocate(f.fileno(), f.seek(0, os.SEEK_END), size)
            except OSError as e:
                check(e.errno == errno.ENOSPC, e)
            os.fsync(f.fileno())
        check(os.statvfs(disk).f_bavail == 0, "the disk is not full")
        f.truncate(max(0, f.seek(0, os.SEEK_END) - free))
        os.fsync(f.fileno())


def fill_inodes(disk):
    fill(disk + "/empty", 0)
    check(os.statvfs(disk).f_favail == 0, "the disk has free inodes")


def await_report(c, k, d, is_wanted):
    wait_until(lambda: (d.path in str(c.status(k)["reasons"])) == is_wanted, 10,
               "n%d reports %s problem with %s" % (k, "a" if is_wanted else "no", d.path))
