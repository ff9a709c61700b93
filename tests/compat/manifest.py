#!/usr/bin/env python3
"""Print the contents of a directory tree: manifest.py [--copy] DIR

Each name has one line with its inode's attributes, its link target or its data ranges and their digest, and its
extended attributes. The snapshots of a mount and the usage of its quotas are included. --copy omits what differs
between two correct copies on a local disk: inode numbers, change times, data ranges and the sizes of directories."""
import glob, hashlib, os, stat, sys
from collections.abc import Iterator


def data(path: str) -> Iterator[str]:
    """Each range between holes, and a digest of the whole."""
    with open(path, "rb") as f:
        size, end = os.fstat(f.fileno()).st_size, 0
        while end < size:
            try:
                start = os.lseek(f.fileno(), end, os.SEEK_DATA)
            except OSError: # a hole up to the end
                break
            end = os.lseek(f.fileno(), start, os.SEEK_HOLE)
            yield "%d-%d" % (start, end)
        f.seek(0)
        yield hashlib.blake2b(f.read(), digest_size=8).hexdigest()


def line(path: str, is_copy: bool) -> str:
    s = os.lstat(path)
    words = [repr(path), stat.filemode(s.st_mode)]
    if is_copy:
        words += map(str, (s.st_uid, s.st_gid) if path == "." else (s.st_uid, s.st_gid, s.st_mtime_ns))
        words += [] if stat.S_ISDIR(s.st_mode) else [str(s.st_nlink), str(s.st_size)]
    else:
        words += map(str, (s.st_ino, s.st_nlink, s.st_uid, s.st_gid, s.st_size, s.st_mtime_ns, s.st_ctime_ns))
    if stat.S_ISLNK(s.st_mode):
        words.append(os.readlink(path))
    if stat.S_ISREG(s.st_mode):
        words += list(data(path))[-1 if is_copy else 0:]
    words += ("%s=%s" % (name, os.getxattr(path, name, follow_symlinks=False).hex())
              for name in sorted(os.listxattr(path, follow_symlinks=False)))
    if path.endswith("quota") and not is_copy and not path.startswith("./.paxfs"):
        words.append(os.getxattr(path, "paxfs.usage").decode())
    return " ".join(words)


if __name__ == "__main__":
    os.chdir(sys.argv[-1])
    found = ["."] + [os.path.join(top, name) for start in [".", *glob.glob("./.paxfs/snapshots/*")]
                     for top, dirs, files in os.walk(start) for name in dirs + files]
    print("\n".join(line(path, "--copy" in sys.argv) for path in sorted(found)))
