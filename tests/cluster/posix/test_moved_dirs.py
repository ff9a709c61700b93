"""A directory that another host renames stays the same directory on this host.

Node 1 uses the directory and node 2 renames it, within its parent or into another directory."""
import concurrent.futures, contextlib, errno, fcntl, os, struct, subprocess, sys, threading

from cached_files import inode_locked, opened
from files import errno_of, fresh, libc, read, write
from harness import check, test, wait_until

NEW_NAMES = ("from/e", "to/d")
IN_CREATE, IN_ISDIR = 0x100, 0x40000000
# Keeps the lock of the directory argv[1], and the filesystem's rename mutex, most of the time.
RENAMES = """
import os, sys
a, b = sys.argv[1:]
open(a, "w").close()
print(flush=True)
while True:
    os.rename(a, b)
    os.rename(b, a)
"""


def each_move(c, name):
    """A new tree with from/d and to, as nodes 1 and 2 see it, for each of NEW_NAMES."""
    for i, new in enumerate(NEW_NAMES):
        here, there = fresh(c, "%s%d" % (name, i))
        for directory in "from/d", "to":
            os.makedirs(os.path.join(there, directory))
        yield here + "/", there + "/", new


def is_locked(path):
    with opened(path) as fd:
        return errno_of(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB) == errno.EWOULDBLOCK


def await_freed(c, what):
    wait_until(lambda: c.status(2)["space"]["orphans"] == 0, 10, "the space of %s is freed" % what)


def unlink(c, path):
    """Returns once the deletion is applied, so that it counts as an orphan while it is held."""
    os.unlink(path)
    with opened(os.path.dirname(path)) as directory:
        os.fsync(directory)
    os.listdir(c.mnt(2))


@test(shared=True)
def the_lock_of_a_moved_directory_is_granted_once(c):
    for here, there, new in each_move(c, "lock"):
        with opened(here + "from/d") as fd:
            fcntl.flock(fd, fcntl.LOCK_EX)
            os.rename(there + "from/d", there + new)
            # As flock(1) does: this lookup is followed by no request for the directory.
            check(errno_of(os.open, here + new, os.O_RDONLY | os.O_CREAT) == errno.EISDIR, "O_CREAT")
            check(is_locked(here + new), "the lock of %s was granted twice" % new)
            os.rename(there + new, there + "from/d")
            check(is_locked(here + "from/d"), "the lock was granted twice after the move back from " + new)


@test(shared=True)
def a_watch_on_a_moved_directory_reports_local_changes(c):
    for here, there, new in each_move(c, "watch"):
        with open(libc.inotify_init1(os.O_NONBLOCK), "rb", buffering=0) as watch:
            check(libc.inotify_add_watch(watch.fileno(), os.fsencode(here + "from/d"), IN_CREATE) > 0, "no watch")
            os.rename(there + "from/d", there + new)
            os.mkdir(here + new + "/own")
            event = watch.read(4096)
            check(event, "no event after the move to " + new)
            check(struct.unpack_from("iIII4s", event)[1::3] == (IN_CREATE | IN_ISDIR, b"own\0"), "another event: %r" % event)


@test(shared=True)
def a_working_directory_has_its_new_path_once_that_was_used(c):
    for here, there, new in each_move(c, "cwd"):
        with opened(here + "from/d") as fd:
            os.rename(there + "from/d", there + new)
            os.stat(here + new)
            path = os.readlink("/proc/self/fd/%d" % fd)
            check(path == os.path.realpath(here + new), "the path is " + path)


@test(shared=True)
def files_deleted_in_a_moved_directory_are_freed(c):
    for here, there, new in each_move(c, "space"):
        for name in "open", "closed", "own":
            write(there + "from/d/" + name, b"x")
        with opened(here + "from/d") as directory:
            with opened(here + "from/d/open"):
                with opened(here + "from/d/closed"), opened(here + "from/d/own"):
                    os.rename(there + "from/d", there + new)
                    os.stat(here + new)
                unlink(c, there + new + "/open")
            unlink(c, there + new + "/closed")
            unlink(c, here + new + "/own")
            write(there + new + "/later", b"x")
            os.stat("later", dir_fd=directory)
            unlink(c, there + new + "/later")
            await_freed(c, "the files in " + new)


@test(shared=True)
def a_moved_directory_that_is_in_use_can_be_renamed(c):
    """The rename holds the locks that the kernel needs to move the cached directory."""
    here, there, _ = next(each_move(c, "rename"))
    os.mkdir(there + "from/other")
    with opened(here + "from/d") as fd, opened(here + "from/other"):
        fcntl.flock(fd, fcntl.LOCK_EX)
        for _ in range(5):
            os.rename(there + "from/d", there + "to/d")
            os.rename(here + "to/d", here + "from/d")
        os.rename(there + "from/d", there + "to/d")
        os.rename(there + "from/other", there + "other")
        os.rename(here + "to/d", here + "other") # both names are those of moved directories
        wait_until(lambda: is_locked(here + "other"), 10, "the new name leads to the locked directory")


@test(shared=True)
def a_moved_directory_is_found_while_its_old_parent_is_locked(c):
    here, there, _ = next(each_move(c, "busy"))
    os.mkdir(there + "from/d/sub")
    write(there + "from/d/sub/f", b"x")
    with opened(here + "from/d") as fd, opened(here + "from/d/sub"):
        fcntl.flock(fd, fcntl.LOCK_EX)
        with subprocess.Popen([sys.executable, "-c", RENAMES, here + "from/a", here + "a"],
                              stdout=subprocess.PIPE) as renames:
            try:
                renames.stdout.readline()
                for old, new in 10 * [("from/d", "to/d"), ("to/d", "from/d")]:
                    os.rename(there + old, there + new)
                    error = errno_of(os.mkdir, here + new)
                    check(error == errno.EEXIST, "mkdir: " + os.strerror(error or 0))
                    os.rename(there + new, there + old)
                    os.rename(there + old, there + new)
                    check(read(here + new + "/sub/f") == b"x", "the file has other data")
                check(renames.poll() is None, "the renames failed")
            finally:
                renames.kill()
        wait_until(lambda: is_locked(here + "from/d"), 10, "the name leads to the locked directory")


@test(shared=True)
def the_former_parent_of_a_directory_is_found_inside_it(c):
    """The kernel still has `from` above `d`, so it needs an alias node ID for the one below."""
    here, there, _ = next(each_move(c, "inverted"))
    for name in "remote", "own":
        write(there + "from/" + name, b"x")
    with opened(here + "from/d") as fd:
        os.rename(there + "from/d", there + "to/d")
        os.rename(there + "from", there + "to/d/from")
        with opened("/proc/self/fd/%d/from" % fd) as alias:
            os.stat(here + "to/d/from")
            check(sorted(os.listdir(alias)) == ["own", "remote"], "it has other entries")
            for name, mount in ("remote", there), ("own", here):
                os.stat(name, dir_fd=alias)
                unlink(c, mount + "to/d/from/" + name)
            await_freed(c, "the files that were looked up under the alias")


def race(fd, local, remote):
    """Runs @remote between the lookups and the request of the call @local, which removes the directory @fd."""
    threads = []

    def call():
        threads.append(threading.get_native_id())
        local()

    def waits_for_lock():
        return threads and read("/proc/self/task/%d/wchan" % threads[0]).startswith((b"vfs_r", b"lock_two", b"rwsem"))
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        with inode_locked(pool, fd):
            result = pool.submit(call)
            wait_until(waits_for_lock, 10, "the call waits for the lock of the directory")
            remote()
        result.result()


def check_intact(path):
    check(os.listdir(path) == ["f"], "%s lists %s" % (path, os.listdir(path)))
    check(read(path + "/f") == b"x", "the file has other data")
    os.mkdir(path + "/new")
    os.rmdir(path + "/new")


def removal_races(c, name, local, is_replaced):
    for here, there, new in each_move(c, name):
        write(there + "from/d/f", b"x")
        os.mkdir(there + "from/other")
        old = "from/d"
        with contextlib.ExitStack() as descriptors: # they keep the kernel's inodes
            for _ in range(2):
                def remote():
                    os.rename(there + old, there + new)
                    if is_replaced:
                        os.mkdir(there + old)
                race(descriptors.enter_context(opened(here + old)), lambda: local(here, old), remote)
                check_intact(here + new)
                os.makedirs(there + "from/other", exist_ok=True)
                old, new = new, new + "2"


@test(shared=True)
def a_directory_that_is_renamed_during_an_rmdir_of_its_old_name_keeps_its_entries(c):
    removal_races(c, "rmdir", lambda here, old: os.rmdir(here + old), is_replaced=True)


@test(shared=True)
def a_directory_that_is_renamed_during_a_rename_to_its_old_name_keeps_its_entries(c):
    for is_replaced in False, True:
        removal_races(c, "replace%d" % is_replaced, lambda here, old: os.rename(here + "from/other", here + old),
                      is_replaced)


@test(shared=True)
def a_moved_directory_keeps_its_lock_when_its_old_name_is_reused(c):
    """The rename of `stuck` delays the notifications, so that they are outstanding during the local calls."""
    for here, there, new in each_move(c, "reused"):
        for name in "from/other", "stuck/d":
            os.makedirs(there + name)
        with (opened(here + "from/d") as fd, opened(here + "stuck") as stuck, opened(here + "stuck/d"),
              concurrent.futures.ThreadPoolExecutor(1) as pool):
            fcntl.flock(fd, fcntl.LOCK_EX)
            with inode_locked(pool, stuck):
                os.rename(there + "stuck/d", there + "stuck/e")
                os.rename(there + "from/d", there + new)
                os.rename(here + "from/other", here + "from/d")
                os.rmdir(here + "from/d")
            wait_until(lambda: is_locked(here + new), 10, "the new name leads to the locked directory")
