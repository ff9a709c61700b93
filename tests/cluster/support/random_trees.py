"""Random changes of a directory tree, and an exact comparison of two trees."""
import collections
import ctypes
import errno
import os
import shutil
import stat
import struct

from harness import check
from seeds import check_reached
from trees import all_paths, describe, differences

CHUNK = 32768
EXTRA_CHANGES_MAX = 1000
NAMES = "a", "b", "c", "d", "e \n", os.fsdecode(b"\xff")  # few, so that changes collide
REFUSALS = errno.EEXIST, errno.ENOTEMPTY, errno.EISDIR, errno.ENOTDIR, errno.EINVAL, errno.ENODATA, errno.EXDEV
LIBC = ctypes.CDLL(None, use_errno=True)
AT_FDCWD, RENAME_EXCHANGE, PUNCH_HOLE = -100, 2, 3


def extents(path):
    """The offsets at which data starts and ends."""
    found = [0]
    with open(path, "rb") as f:
        try:
            while True:
                found.append(os.lseek(f.fileno(), found[-1], os.SEEK_DATA))
                found.append(os.lseek(f.fileno(), found[-1], os.SEEK_HOLE))
        except OSError as error:
            check(error.errno == errno.ENXIO, str(error))
    return found[1:]


def describe_exactly(top):
    """As describe(), with exact holes. Hard links count only within the tree."""
    found = {}
    for name, (mode, uid, gid, _, rdev, mtime, content, xattrs, first_name) in describe(top).items():
        if stat.S_ISREG(int(mode, 8)):
            content = content[0], extents(os.path.join(top, name))
        found[name] = mode, uid, gid, rdev, mtime, content, xattrs, first_name
    return found


def check_tree(expected, top):
    different = differences(expected, describe_exactly(top))
    check(not different, "%s: %a" % (top, different[:3]))


def check_call(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


class Changer:
    """@tops are the paths of one directory on several hosts."""

    def __init__(self, rng, tops):
        self.rng, self.tops, self.top, self.modes = rng, tops, tops[0], {}

    def change(self, count, in_every_way=False):
        """Tries @count changes. With @in_every_way, it continues until each kind of change has succeeded."""
        of_names = [self.create] * 4 + [self.mkdir, self.rename] * 3 + [
            self.link, self.link, self.special, self.remove, self.exchange, self.copy]
        others = [self.write, self.write, self.truncate, self.punch, self.chown, self.chmod, self.xattr, self.acl,
                  self.utime]
        done, self.modes = collections.Counter(), None

        def attempt(steps):
            if self.modes is None:
                self.modes = {os.path.relpath(p, self.top): os.lstat(p).st_mode for p in all_paths(self.top)}
            self.top, step = self.rng.choice(self.tops), self.rng.choice(steps)
            try:
                step()
                done[step] += 1
            except IndexError:  # there is no such file yet
                pass
            except OSError as error:
                check(error.errno in REFUSALS, "%s: %s" % (step.__name__, error))
            if step in of_names:
                self.modes = None

        for _ in range(count):
            attempt(of_names + others)
        if in_every_way:
            for i in range(1, EXTRA_CHANGES_MAX):
                if missing := [step for step in of_names + others if not done[step]]:
                    attempt(missing if i % 8 else of_names) # a missing kind may need a file, or a free name
            check_reached(done, of_names + others)

    def pick(self, *types):
        """Without @types, anything but the top directory."""
        names = [n for n, mode in self.modes.items() if (stat.S_IFMT(mode) in types if types else n != ".")]
        return os.path.join(self.top, self.rng.choice(names))

    def place(self):
        return os.path.join(self.pick(stat.S_IFDIR), self.rng.choice(NAMES))

    def size(self):
        return self.rng.choice([0, 1, self.rng.randrange(4) * CHUNK, self.rng.randrange(5 * CHUNK)])

    def create(self):
        with open(self.place(), "xb") as f:
            f.write(self.rng.randbytes(self.size()))

    def mkdir(self):
        os.mkdir(self.place())

    def special(self):
        kind = self.rng.choice([stat.S_IFLNK, stat.S_IFLNK, stat.S_IFIFO, stat.S_IFSOCK, stat.S_IFCHR])
        if kind == stat.S_IFLNK:
            os.symlink(self.rng.choice(NAMES), self.place())
        else:
            os.mknod(self.place(), kind | 0o640, os.makedev(1, self.rng.choice([3, 5])))

    def link(self):
        os.link(self.pick(stat.S_IFREG, stat.S_IFLNK, stat.S_IFIFO), self.place(), follow_symlinks=False)

    def rename(self):
        os.rename(self.pick(), self.place())

    def exchange(self):
        check_call(LIBC.renameat2(AT_FDCWD, os.fsencode(self.pick()), AT_FDCWD, os.fsencode(self.pick()),
                                  RENAME_EXCHANGE))

    def remove(self):
        path = self.pick()
        (shutil.rmtree if stat.S_ISDIR(os.lstat(path).st_mode) else os.unlink)(path)

    def copy(self):
        """The copy shares the data, and may replace the original."""
        original, place = self.pick(stat.S_IFREG), self.place()
        with open(original, "rb") as source, open(place, "xb") as target:
            os.copy_file_range(source.fileno(), target.fileno(), 1 << 20)
        shutil.copystat(original, place)
        if self.rng.random() < 0.5:
            os.rename(place, original)

    def write(self):
        """The mtime may hide the change."""
        with open(self.pick(stat.S_IFREG), "r+b", 0) as f:
            before = os.fstat(f.fileno())
            os.pwrite(f.fileno(), self.rng.choice([bytes, self.rng.randbytes])(self.size()), self.size())
            if self.rng.random() < 0.5:
                os.utime(f.fileno(), ns=(before.st_atime_ns, before.st_mtime_ns))

    def truncate(self):
        os.truncate(self.pick(stat.S_IFREG), self.size())

    def punch(self):
        with open(self.pick(stat.S_IFREG), "r+b") as f:
            check_call(LIBC.fallocate(f.fileno(), PUNCH_HOLE, ctypes.c_long(self.size()), ctypes.c_long(self.size())))

    def chown(self):
        os.lchown(self.pick(), self.rng.randrange(3), self.rng.randrange(3))

    def chmod(self):
        os.chmod(self.pick(stat.S_IFREG, stat.S_IFDIR, stat.S_IFIFO), self.rng.getrandbits(12))

    def utime(self):
        os.utime(self.pick(), ns=(0, self.rng.getrandbits(60)), follow_symlinks=False)

    def xattr(self):
        path, name = self.rng.choice([(self.pick(), "trusted.t"), (self.pick(stat.S_IFREG, stat.S_IFDIR), "user.u")])
        if self.rng.random() < 0.3:
            os.removexattr(path, name, follow_symlinks=False)
        else:
            os.setxattr(path, name, self.rng.randbytes(self.rng.choice([0, 1, 3000])), follow_symlinks=False)

    def acl(self):
        path, kind = self.rng.choice([(self.pick(stat.S_IFDIR), "default"),
                                      (self.pick(stat.S_IFREG, stat.S_IFDIR), "access")])
        entries = [struct.pack("<HHi", tag, self.rng.randrange(8), 77 if tag == 2 else -1) for tag in (1, 2, 4, 16, 32)]
        os.setxattr(path, "system.posix_acl_" + kind, struct.pack("<I", 2) + b"".join(entries))
