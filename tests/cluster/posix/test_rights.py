"""Callers whose credentials the daemon cannot read in the usual way, and attributes that another host has changed."""
import ctypes, errno, fcntl, os, struct, subprocess, threading

from files import ACL_ACCESS, as_user, errno_of, fresh, mode_of, write
from harness import check, run, test
from kernels import kernel
from user_namespaces import (AT_EMPTY_PATH, AT_FDCWD, FIRST, MOUNT_ATTR_IDMAP, MOUNT_SETATTR, OPEN_TREE,
                             OPEN_TREE_CLONE, contained, mapped_namespace, syscall)

USER, GROUP = 1000, 2000
MDB_NOSUBDIR = 0x4000


def check_lmdb_is_for_one_host(c, name, flags):
    lmdb = ctypes.CDLL("liblmdb.so.0")
    environments = [ctypes.c_void_p(), ctypes.c_void_p()]
    errors = []
    for k, env in enumerate(environments, 1):
        check(lmdb.mdb_env_create(ctypes.byref(env)) == 0, "no memory")
        errors.append(lmdb.mdb_env_open(env, os.fsencode(c.mnt(k, name)), flags, 0o600))
    for env in environments:
        lmdb.mdb_env_close(env)
    check(errors == [0, errno.EAGAIN], "the two opens of %s return %s" % (name, errors))


@test(shared=True)
def an_lmdb_file_of_any_name_is_open_on_one_host_only(c):
    check_lmdb_is_for_one_host(c, "app.db", MDB_NOSUBDIR)


@test(nodes=2, up=False, verify=False)
def lmdb_is_open_on_one_host_only_for_callers_outside_the_pid_namespace(c):
    with contained(c):
        os.mkdir(c.mnt(1, "db"))
        check_lmdb_is_for_one_host(c, "db", 0)
        check_lmdb_is_for_one_host(c, "app.db", MDB_NOSUBDIR)
        with open(c.mnt(1, "plain"), "w+") as here, open(c.mnt(2, "plain")) as there:
            for f in here, there: # other files can be locked in the same way on both hosts
                fcntl.lockf(f, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 0)


def copy_into(path):
    with open(os.path.dirname(path) + "/source", "rb") as source, open(path, "r+b") as target:
        check(os.copy_file_range(source.fileno(), target.fileno(), 1) == 1, "nothing is copied")


def allocate(path):
    with open(path, "r+b") as f:
        os.posix_fallocate(f.fileno(), 0, 100)


@test(nodes=2, up=False, verify=False)
def only_root_keeps_suid_from_outside_the_pid_namespace(c):
    changes = {"write": lambda path: write(path, b"x"), "truncate": lambda path: os.truncate(path, 1),
               "fallocate": allocate, "copy": copy_into}
    with contained(c):
        here, there = fresh(c, "suid")
        write(here + "/source", b"x")
        for name, change in changes.items():
            write(here + "/" + name, b"program")
            os.chmod(there + "/" + name, 0o4777)
            change(here + "/" + name)
            check(mode_of(there + "/" + name) == 0o4777, "root's %s cleared suid" % name)
            check(as_user(USER, here, lambda: change("./" + name)) == 0, "a user's %s failed" % name)
            check(mode_of(there + "/" + name) == 0o777, "a user's %s kept suid" % name)
        with open(here + "/write", "r+b", buffering=0) as f:
            os.chmod(there + "/write", 0o4777) # which this kernel does not see
            check(as_user(USER, here, lambda: f.write(b"x")) == 0, "a user's write failed")
        check(mode_of(there + "/write") == 0o777, "a user's write kept another host's suid")
        os.setxattr(here + "/write", "trusted.a", b"1")
        check(os.listxattr(here + "/write") == ["trusted.a"], "root does not see trusted.a")


@test(shared=True)
def trusted_attributes_are_listed_for_exactly_those_who_can_read_them(c):
    here, there = fresh(c, "trusted")
    write(here + "/f", b"")
    os.setxattr(here + "/f", "trusted.a", b"1")
    os.setxattr(here + "/f", "user.a", b"1")
    user, container = ["setpriv", "--reuid", USER], ["setpriv", "--bounding-set", "-sys_admin"]
    backup_user = [*user, "--inh-caps", "+sys_admin", "--ambient-caps", "+sys_admin"]
    for caller in [], user, container, backup_user, ["unshare", "--map-root-user"]:
        names = run(*caller, "getfattr", "-m-", "f", cwd=there).output
        check("user.a" in names and ("trusted.a" in names) == (caller in ([], backup_user)),
              "%s sees %s" % (caller, names))
    for copy in ["rsync", "-X"], ["cp", "--preserve=xattr"]:
        check(run(*container, *copy, "f", copy[0], cwd=there).output == "", "%s complains" % copy[0])
    check("trusted" not in run(*user, "getfattr", "--only-values", "-n", "paxfs.xattr_names", "f", cwd=there).output,
          "paxfs.xattr_names shows the name to a user")


@test(shared=True)
def a_user_in_400_groups_keeps_sgid(c):
    here, there = fresh(c, "groups")
    groups = range(1500000000, 1500000400)
    write(here + "/f", b"")
    os.chown(here + "/f", 0, groups[-1])
    os.chmod(here + "/f", 0o2664)
    check(as_user(USER, here, lambda: write("f", b"x"), groups) == 0, "the write failed")
    check(mode_of(there + "/f") == 0o2664, "the mode is %o" % mode_of(there + "/f"))


@test(shared=True)
def sgid_is_kept_by_the_group_that_another_host_has_just_set(c):
    for name, groups, expected in ("member", [GROUP], 0o2666), ("former", [GROUP + 1], 0o666):
        here, there = fresh(c, name)
        write(here + "/f", b"")
        os.chown(here + "/f", 0, GROUP + 1)
        with open(here + "/f", "wb", buffering=0) as f:
            c.claim(2, name) # so that host 1 has not applied these changes when it gets the write
            os.chmod(there + "/f", 0o666)
            os.chown(there + "/f", 0, GROUP)
            os.chmod(there + "/f", 0o2666)
            check(as_user(USER, "/", lambda: f.write(b"x"), groups) == 0, "the write failed")
        check(mode_of(there + "/f") == expected, "%s: the mode is %o" % (name, mode_of(there + "/f")))


@test(shared=True)
def a_previous_owner_cannot_change_attributes_through_a_descriptor(c):
    acl = struct.pack("<I" + "HHi" * 3, 2, 1, 7, -1, 4, 7, -1, 0x20, 7, -1)
    calls = {"fchmod": lambda fd: os.fchmod(fd, 0o4777), "fchown": lambda fd: os.fchown(fd, USER, USER),
             "futimens": lambda fd: os.utime(fd, (1, 1)), "acl": lambda fd: os.setxattr(fd, ACL_ACCESS, acl)}
    here, there = fresh(c, "owner")
    for name, call in calls.items():
        with open(here + "/" + name, "wb") as f:
            os.fchown(f.fileno(), USER, USER)
            check(as_user(USER, "/", lambda: call(f.fileno())) == 0, "the owner's %s failed" % name)
            os.chown(there + "/" + name, 0, 0)
            error = as_user(USER, "/", lambda: call(f.fileno()))
            check(error == errno.EPERM, "%s by the previous owner returns %d" % (name, error))


def open_beside_writes(change, here, flags):
    """The errno of a user's open of f after @change. Each write of a second thread voids the attribute replies."""
    def overwrite():
        while not is_done.is_set():
            os.pwrite(fd, b"x", 0)
    fd, is_done = os.open(here + "/f", os.O_WRONLY), threading.Event()
    thread = threading.Thread(target=overwrite)
    thread.start()
    try:
        change()
        return as_user(USER, here, lambda: os.open("f", flags), [GROUP])
    finally:
        is_done.set()
        thread.join()
        os.close(fd)


@test(shared=True)
def open_is_checked_against_the_permissions_that_another_host_has_just_set(c):
    def acl(tag, number, permissions):
        entries = [(1, 6, -1), (4, 6, -1), (0x10, 6, -1), (0x20, 6, -1), (tag, permissions, number)]
        value = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in sorted(entries))
        return lambda path: os.setxattr(path, ACL_ACCESS, value)
    cases = [(lambda path: os.chmod(path, 0o600), os.O_RDONLY, errno.EACCES),
             (lambda path: os.chmod(path, 0o644), os.O_RDONLY, 0),
             (lambda path: os.chmod(path, 0o644), os.O_RDWR, errno.EACCES),
             (lambda path: os.chown(path, 0, 0), os.O_WRONLY, errno.EACCES),
             (lambda path: os.chown(path, USER, 0), os.O_WRONLY, 0),
             (lambda path: os.chmod(path, 0o060), os.O_RDWR, 0),
             (acl(2, USER, 4), os.O_WRONLY, errno.EACCES),
             (acl(2, USER + 1, 0), os.O_WRONLY, 0),
             (acl(8, USER, 0), os.O_WRONLY, 0)]
    for i, (change, flags, expected) in enumerate(cases):
        here, there = fresh(c, "open%d" % i)
        write(here + "/f", b"")
        os.chown(here + "/f", 0, GROUP)
        os.chmod(here + "/f", 0o660)
        error = open_beside_writes(lambda: change(there + "/f"), here, flags)
        check(error == expected, "case %d: open returns %d" % (i, error))


@test(shared=True)
def a_sticky_directory_works_in_a_detached_mount_with_mapped_ids(c):
    here, there = fresh(c, "detached")
    os.chmod(here, 0o1777)
    for name, uid in ("own", 5), ("other", 6):
        write(here + "/" + name, b"")
        os.chown(here + "/" + name, uid, uid)
    tree = syscall(OPEN_TREE, AT_FDCWD, os.fsencode(here), OPEN_TREE_CLONE)
    with mapped_namespace() as namespace:
        wanted = struct.pack("QQQQ", MOUNT_ATTR_IDMAP, 0, 0, namespace)
        error = errno_of(syscall, MOUNT_SETATTR, tree, b"", AT_EMPTY_PATH, wanted, len(wanted))
    check(error == (errno.EINVAL if kernel() < (6, 12) else 0), "mount_setattr returns %d" % error)
    for name, expected in ("own", 0), ("other", errno.EPERM):
        found = as_user(5 if error else FIRST + 5, "/", lambda: os.unlink(name, dir_fd=tree))
        check(found == expected, "unlinkat of %s returns %d" % (name, found))
    os.close(tree)
    check(os.listdir(there) == ["other"], "%s are left" % os.listdir(there))


@test(shared=True)
def a_program_survives_its_replacement_by_rename_on_another_host(c):
    here, there = fresh(c, "replaced")
    subprocess.run(["cp", "/bin/cat", here + "/program"], check=True)
    with subprocess.Popen([here + "/program"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as old:
        subprocess.run(["cp", "/bin/false", there + "/new"], check=True)
        os.rename(there + "/new", there + "/program")
        check(subprocess.run([here + "/program"]).returncode == 1, "mv: the old program starts")
        subprocess.run(["install", "/bin/true", there + "/program"], check=True)
        check(subprocess.run([here + "/program"]).returncode == 0, "install: the old program starts")
        with open("/proc/%d/exe" % old.pid, "rb") as running, open("/bin/cat", "rb") as original:
            os.posix_fadvise(running.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            check(running.read() == original.read(), "the running program has changed")
        check(old.communicate(b"alive")[0] == b"alive" and old.returncode == 0, "the old program failed")
