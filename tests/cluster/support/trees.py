"""Builds a directory tree with every kind of file and attribute, and describes trees for comparison."""
import hashlib
import os
import shutil
import stat
import struct

from harness import run

MIB = 1 << 20
USER, GROUP = 4321, 4322


def write(path, data, mode=0o644):
    with open(path, "wb") as f:
        f.write(data)
    os.chmod(path, mode)


def read(path):
    with open(path, "rb") as f:
        return f.read()


def as_user(*arguments, groups=None, **options):
    return run("setpriv", "--reuid=%d" % USER, "--regid=%d" % USER,
               "--groups=%d" % groups if groups else "--clear-groups", *arguments, **options)


def build_tree(top):
    def at(name):
        return os.path.join(top, name)

    os.makedirs(at("sub/deep"))
    os.mkdir(at("many"))
    for i in range(150):
        write(at("many/%s%d" % ("n" * 60, i)), b"%d" % i if i % 10 == 0 else b"")
    write(at("large"), os.urandom(2 * MIB + 17))
    write(at("sub/linked"), b"two names")
    os.link(at("sub/linked"), at("sub/deep/link"))
    write(at("-odd \n name"), b"odd")
    with open(at("sparse"), "wb") as f:
        f.seek(4 * MIB)
        f.write(b"x" * 65536)
        f.truncate(16 * MIB)
    os.symlink("sub/linked", at("symlink"))
    os.symlink("/nowhere", at("dangling"))
    os.mkfifo(at("fifo"))
    os.mknod(at("zero"), stat.S_IFCHR, os.makedev(1, 5))
    os.chmod(at("zero"), 0o666)
    for name in "program", "setuid", "setgid", "capable":
        shutil.copy(shutil.which("true"), at(name))
    for name in "sub", "large", "dangling", "setuid":
        os.lchown(at(name), USER, GROUP)
    os.chmod(at("setuid"), 0o4755)
    os.chmod(at("setgid"), 0o2755)
    os.setxattr(at("capable"), "security.capability", struct.pack("<5I", 0x2000001, 1 << 13, 0, 0, 0))  # net_raw
    os.setxattr(at("large"), "user.color", b"blue" * 500)
    os.setxattr(at("sub"), "trusted.mark", b"1")
    run("setfacl", "-m", "u:77:rw", at("large"))
    run("setfacl", "-d", "-m", "g:78:rx", at("sub"))
    os.chmod(at("sub/deep"), 0o1555)
    # rsync does not set the time of a link, special file or directory that is already right to the second.
    for i, path in enumerate(all_paths(top)):
        os.utime(path, ns=(10**18, 12 * 10**17 + 123 + i), follow_symlinks=False)


def all_paths(top):
    return sorted([top] + [os.path.join(d, n) for d, dirs, files in os.walk(top) for n in dirs + files])


def describe(top):
    """Maps each relative path to everything that a copy must preserve."""
    found, first_names = {}, {}
    for path in all_paths(top):
        st, name = os.lstat(path), os.path.relpath(path, top)
        content = None
        if stat.S_ISREG(st.st_mode):
            content = hashlib.sha256(read(path)).hexdigest(), st.st_blocks * 1024 < st.st_size
        elif stat.S_ISLNK(st.st_mode):
            content = os.readlink(path)
        xattrs = {key: os.getxattr(path, key, follow_symlinks=False)
                  for key in os.listxattr(path, follow_symlinks=False)}
        found[name] = (oct(st.st_mode), st.st_uid, st.st_gid, st.st_nlink, st.st_rdev, st.st_mtime_ns,
                       content, xattrs, first_names.setdefault(st.st_ino, name))
    return found


def differences(expected, found):
    return [(name, expected.get(name), found.get(name)) for name in sorted({*expected, *found})
            if expected.get(name) != found.get(name)]
