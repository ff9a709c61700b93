"""Takes and restores single backups, and compares their trees."""
import glob, hashlib, os, socket, stat, sys

from files import MIB
from harness import PAXFS, check, run
from releases import COMPAT

ODD_NAME = "new\nline \x1b[31m"


def tree_of(directory, but=()):
    """{path: (type and mode, size, target or digest of the contents)} of the files below a directory."""
    found = {}
    for parent, names, files in os.walk(directory):
        names[:] = sorted(n for n in names if os.path.relpath(os.path.join(parent, n), directory)
                          not in but)
        for name in names + files:
            path = os.path.join(parent, name)
            s = os.lstat(path)
            if stat.S_ISLNK(s.st_mode):
                what = os.readlink(path)
            elif stat.S_ISREG(s.st_mode):
                with open(path, "rb") as f:
                    what = hashlib.file_digest(f, "sha256").hexdigest()
            else:
                what = None
            found[os.path.relpath(path, directory)] = (s.st_mode, s.st_size if what else 0, what)
    return found


def fill_tree(directory):
    os.makedirs(os.path.join(directory, "a/b/c"))
    for i in range(40):
        with open(os.path.join(directory, "a/b/f%d" % i), "wb") as f:
            f.write(os.urandom(1 + 3000 * i))
    os.symlink("b/f3", os.path.join(directory, "a/link"))
    os.chmod(os.path.join(directory, "a/b/f1"), 0o4751)
    with open(os.path.join(directory, "a/sparse"), "wb") as f:
        f.truncate(5 * MIB)
        f.seek(3 * MIB)
        f.write(b"in the middle")


def check_same_tree(wanted, directory):
    found = tree_of(directory)
    differ = [p for p in wanted if found.get(p) != wanted[p]]
    check(not differ, "not as it was: %s" % [(p, wanted[p], found.get(p)) for p in differ[:4]])


class Restored:
    """A cluster of one restored host, mounted, on an address that no node of @c has."""

    def __init__(self, c, backup, name="r", incrementals=(), expect=0):
        self.root = os.path.join(c.dir, name) # so that down() detaches the mount
        self.state, self.mnt = os.path.join(self.root, "state"), os.path.join(self.root, "mnt")
        self.address = "127.0.0.%d:%d" % (c.nodes + 3, c.port)
        os.makedirs(self.mnt)
        self.result = run(PAXFS, "restore", backup, *incrementals, "--new-cluster", "--state", self.state,
                          "--listen", self.address, "--name", "r1", expect=expect)

    def mount(self):
        run(PAXFS, "mount", self.state, self.mnt, timeout=30)
        return self

    def stop(self):
        run(PAXFS, "umount", "-l", self.mnt, expect=None)
        run(PAXFS, "stop", "--state", self.state, expect=None)


def backup(c, k, path, **options):
    return run(PAXFS, "backup", path, "--state", c.state(k), timeout=90, **options)


def attributes_of(top):
    """{path: attributes} of @top and the files below it. Reads no file, so the access times stay."""
    found, first_names = {}, {}
    paths = [top] + sorted(os.path.join(parent, name) for parent, dirs, files in os.walk(top) for name in dirs + files)
    for path in paths:
        s, name = os.lstat(path), os.path.relpath(path, top)
        xattrs = {x: os.getxattr(path, x, follow_symlinks=False) for x in os.listxattr(path, follow_symlinks=False)}
        found[name] = (s.st_mode, s.st_uid, s.st_gid, s.st_rdev, s.st_mtime_ns, xattrs,
                       s.st_atime_ns if stat.S_ISREG(s.st_mode) else 0, 0 if stat.S_ISDIR(s.st_mode) else s.st_nlink,
                       first_names.setdefault(s.st_ino, name))
    return found


def fill_every_kind(root):
    fill_tree(root)
    run("bash", "-ec", """
        head -c 7000001 /dev/urandom >large; touch empty "$0"
        mkfifo fifo; mknod device c 259 70000; ln -s /nowhere dangling; ln -s b current
        ln b/f2 second; ln b/f2 b/c/third; ln -P link link2
        chown -h 1234:5678 b/f1 b/f4 b/c dangling fifo; chmod 6751 b/f1
        setfattr -n security.capability -v 0sAQAAAgAgAAAAAAAAAAAAAAAAAAA= b/f4
        setfattr -n user.note -v text b/f5 b; setfattr -h -n trusted.note -v text dangling
        setfacl -m u:77:r b/f5; chmod 440 b/f5; setfacl -m g:88:rx,d:g:88:rwx b; chmod 1555 b/c
        touch -h -d '1969-12-31 23:59:58.25Z' empty dangling; touch -d '2001-02-03 04:05:06.789Z' large b/c b .
        find -type f -exec touch -a -d '+2 days' {} + # so that reading does not change the access times
        """, ODD_NAME, cwd=os.path.join(root, "a"))
    with socket.socket(socket.AF_UNIX) as s:
        s.bind(os.path.join(root, "a/socket"))


def shell(directory, script):
    run("bash", "-ec", script, cwd=directory)


def back_up(c, k, name, since=None, lacks_data=False, **options):
    """Returns the path of the backup, or the command's result if it is expected to fail."""
    path = os.path.join(os.path.dirname(c.dir), "%s-since-%s.pax" % (name, since))
    result = run(PAXFS, "backup", path, "--snapshot", name, *(["--since", since] if since else []),
                 "--state", c.state(k), **({"expect": 3} if lacks_data else options))
    return result if options else path


def check_says(result, *phrases):
    check(all(phrase in result.output for phrase in phrases), "expected %s: %s" % (phrases, result))


def check_manifest(folder, top):
    """A restored cluster also has the snapshots of its backup."""
    found = run(sys.executable, os.path.join(COMPAT, "manifest.py"), "--copy", top).output.splitlines()
    with open(folder + "/manifest") as f:
        differing = set(f.read().splitlines()) ^ {line for line in found if not line.startswith("'./.paxfs/")}
    check(not differing, "%s differs from its manifest:\n%s" % (top, "\n".join(sorted(differing)[:20])))


def check_stored_backups(c, *names):
    """These folders of an extracted archive each have a backup or a chain, and the manifest of its files."""
    for name in names:
        folder = os.path.join(c.dir, "backups", name)
        files = sorted(glob.glob(folder + "/*.pax"))
        run(PAXFS, "backup", "verify", *files)
        run(PAXFS, "backup", "extract", *files, "/", "--to", folder + "/tree")
        check_manifest(folder, folder + "/tree")
        check_says(run(PAXFS, "backup", "ls", *files), "Z /", *("Z /%s\n" % top for top in os.listdir(folder + "/tree")))
        restored = Restored(c, files[0], name, files[1:]).mount()
        try:
            check_manifest(folder, restored.mnt)
        finally:
            restored.stop()
        run(PAXFS, "fsck", restored.state)
