"""Filesystem features that container runtimes need for volumes and image layers."""
import contextlib, errno, os, stat, struct, tempfile, time

from files import as_user, errno_of, fresh, mode_of, read, write
from harness import check, run, skip, test, wait_until
from kernels import kernel
from user_namespaces import (AT_EMPTY_PATH, AT_FDCWD, FIRST, MOUNT_ATTR_IDMAP, MOUNT_SETATTR, MOVE_MOUNT,
                             MOVE_MOUNT_F_EMPTY_PATH, OPEN_TREE, OPEN_TREE_CLONE, mapped_namespace, syscall)


@contextlib.contextmanager
def mapped_volume(directory):
    """An ID-mapped mount of @directory, as a runtime creates for a container with a user namespace."""
    with tempfile.TemporaryDirectory() as point:
        tree = syscall(OPEN_TREE, AT_FDCWD, os.fsencode(directory), OPEN_TREE_CLONE)
        try:
            with mapped_namespace() as namespace:
                wanted = struct.pack("QQQQ", MOUNT_ATTR_IDMAP, 0, 0, namespace)
                syscall(MOUNT_SETATTR, tree, b"", AT_EMPTY_PATH, wanted, len(wanted))
            syscall(MOVE_MOUNT, tree, b"", AT_FDCWD, os.fsencode(point), MOVE_MOUNT_F_EMPTY_PATH)
        finally:
            os.close(tree)
        os.chmod(point, 0o755) # applies to the mounted directory
        try:
            yield point
        finally:
            run("umount", "-l", point)


def owner(path):
    found = os.lstat(path)
    return found.st_uid, found.st_gid


@test(shared=True)
def an_id_mapped_volume_translates_owners(c):
    here, there = fresh(c, "mapped")
    if kernel() < (6, 12):
        refused = errno_of(mapped_volume(here).__enter__)
        check(refused == errno.EINVAL, "expected EINVAL before Linux 6.12")
        skip("needs ID-mapped FUSE mounts (Linux 6.12)")
    write(here + "/theirs", b"x")
    with mapped_volume(here) as volume:
        check(owner(volume + "/theirs") == (FIRST, FIRST), "%s" % (owner(volume + "/theirs"),))
        os.chmod(volume, 0o1777)
        make = lambda: (write("f", b"x"), os.mkdir("d"), os.symlink("f", "l"), os.mkfifo("p"))
        check(as_user(FIRST + 5, volume, make) == 0, "the mapped user cannot create files")
        for name in "fdlp":
            check(owner(there + "/" + name) == (5, 5), "%s is owned by %s" % (name, owner(there + "/" + name)))
        os.chown(volume + "/f", FIRST + 6, FIRST + 7)
        check(owner(there + "/f") == (6, 7), "chown")
        os.chmod(there + "/f", 0o6777)
        # not by O_CREAT: fs.protected_regular would refuse that on any filesystem
        overwrite = lambda: os.write(os.open("f", os.O_WRONLY), b"y")
        check(as_user(FIRST + 5, volume, overwrite) == 0, "write")
        check(mode_of(there + "/f") == 0o777, "suid and sgid stay: %o" % mode_of(there + "/f"))
        take = lambda name: (lambda: os.rename(name, name + name), lambda: os.unlink(name))
        for call in take("f"):
            check(as_user(FIRST + 5, volume, call) == errno.EPERM, "the sticky bit is ignored")
        for name in "lp":
            rename, _ = take(name)
            _, unlink = take(name + name)
            check(as_user(FIRST + 5, volume, rename) == 0, "the owner cannot rename")
            check(as_user(FIRST + 5, volume, unlink) == 0, "the owner cannot unlink")
        check(as_user(FIRST + 5, volume, lambda: os.rmdir("d")) == 0, "the owner cannot rmdir")


@test()
def overlayfs_can_use_the_mount_as_its_upper_layer(c):
    """podman and Docker store container layers in this way."""
    for name in ("lower/old", "upper", "work", "merged"):
        os.makedirs(c.mnt(1, name))
    for name in ("kept", "moved", "removed", "old/file"):
        write(c.mnt(1, "lower", name), b"of the image")
    merged = c.mnt(1, "merged")
    run("mount", "-t", "overlay", "-o", "lowerdir=%s,upperdir=%s,workdir=%s"
        % tuple(c.mnt(1, name) for name in ("lower", "upper", "work")), "none", merged)
    try:
        write(merged + "/kept", b", changed", os.O_APPEND)
        os.rename(merged + "/moved", merged + "/new")
        os.unlink(merged + "/removed")
        run("rm", "-r", merged + "/old")
        os.mkdir(merged + "/old")
        check(sorted(os.listdir(merged)) == ["kept", "new", "old"], "%s" % os.listdir(merged))
        check(os.listdir(merged + "/old") == [], "the contents of a removed directory reappeared")
        check(read(merged + "/kept") == b"of the image, changed", "%r" % read(merged + "/kept"))
    finally:
        run("umount", merged)
    for name in ("moved", "removed"):
        left = os.lstat(c.mnt(2, "upper", name))
        check(stat.S_ISCHR(left.st_mode) and left.st_rdev == 0, "%s has no whiteout" % name)
    check(read(c.mnt(2, "upper", "new")) == b"of the image", "the renamed file has the wrong contents")
    check(sorted(os.listdir(c.mnt(3, "lower"))) == ["kept", "moved", "old", "removed"], "the image changed")


@test(shared=True)
def a_bind_mounted_file_survives_replacement_by_another_host(c):
    here, there = fresh(c, "bound")
    write(here + "/conf", b"old")
    with tempfile.NamedTemporaryFile() as place:
        for change, content in (("echo new >'%s/tmp'; mv '%s/tmp' '%s/conf'" % (there, there, there), b"old"),
                                ("rm '%s/conf'" % there, b"new\n")):
            run("mount", "--bind", here + "/conf", place.name)
            try:
                run("sh", "-c", change)
                wait_until(lambda: not os.path.exists(here + "/conf") or read(here + "/conf") != content, 5, "the change")
                time.sleep(1) # until the kernel has invalidated the dentry
                check(read(place.name) == content, "not the file that was bound: %s" % read(place.name))
            finally:
                run("umount", place.name)
