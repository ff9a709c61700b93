"""`paxfs notify`: the events that node 1 raises for the removals and renames of node 2.

PAXFS_SEED=N reproduces the random changes, and PAXFS_NOTIFY_ROUNDS sets their amount."""
import collections, concurrent.futures, contextlib, ctypes, errno, itertools, os, random, resource, select, shutil, signal
import struct, subprocess, time

import seeds
from cached_files import Stalls, allow_stalls, inode_locked, is_unlinked, opened
from files import errno_of, libc, read, write
from harness import PAXFS, Failed, check, detach, holder_of, note, run, test, wait_until
from inotify import (ATTRIB, CREATE, DELETE, DELETE_SELF, ISDIR, MODIFY, MOVED_FROM, MOVED_TO, Moves, Watch, await_active,
                     drain, has_pairs, notify, paused_replayer, repeating, state_of, watched_dir)
from kernels import kernel, need_resend
from releases import released_programs
from transfers import HOT_MIB, outrun_logs, prepare, sizes, write as write_mib

ARRIVAL, REMOVAL, OVERFLOW, ONLYDIR = CREATE | MOVED_TO, DELETE | MOVED_FROM, 0x4000, 0x1000000
ROUNDS = int(os.environ.get("PAXFS_NOTIFY_ROUNDS", 8))
SINK_NAME = "-" * 256


def make(top, *names):
    """Creates files, and directories for the names that end with a slash."""
    for name in names:
        os.makedirs(os.path.dirname(top + "/" + name), exist_ok=True)
        if not name.endswith("/"):
            write(top + "/" + name, name.encode())


def move(top, *names):
    """Renames the first name to the second, that one to the third, and so on."""
    for old, new in zip(names, names[1:]):
        os.rename(top + "/" + old, top + "/" + new)


def exchange(a, b):
    if libc.renameat2(-100, os.fsencode(a), -100, os.fsencode(b), 2) < 0:
        raise OSError(ctypes.get_errno(), "cannot exchange", a)


def tree(top):
    """The paths below @top; those of directories end with a slash."""
    return {os.path.relpath(os.path.join(parent, name), top) + end for parent, directories, files in os.walk(top)
            for names, end in ((directories, "/"), (files, "")) for name in names}


class Index(contextlib.AbstractContextManager):
    """Follows a tree by the names in its events. Lists a directory only when it arrives, and only a removal of
    the right type takes a name out."""

    def __init__(self, top):
        self.top, self.fd = top, libc.inotify_init1(os.O_NONBLOCK)
        self.paths, self.watches, self.history = set(), {}, []
        self.enter("")

    def __exit__(self, *_):
        os.close(self.fd)

    def enter(self, path):
        with contextlib.suppress(FileNotFoundError, NotADirectoryError), opened(self.top + "/" + path) as fd:
            watch = libc.inotify_add_watch(self.fd, b"/proc/self/fd/%d" % fd, ARRIVAL | REMOVAL | ONLYDIR)
            self.watches[watch] = path
            for entry in list(os.scandir(fd)):
                self.add(path + entry.name + "/" * entry.is_dir(follow_symlinks=False))

    def add(self, path):
        self.paths.add(path)
        if path.endswith("/"):
            self.enter(path)

    def remove(self, path):
        self.paths.discard(path)
        if path.endswith("/"):
            self.paths = {other for other in self.paths if not other.startswith(path)}
            for watch in [watch for watch, other in self.watches.items() if other.startswith(path)]:
                libc.inotify_rm_watch(self.fd, watch)
                del self.watches[watch]

    def poll(self):
        while select.select([self.fd], [], [], 0)[0]:
            data = os.read(self.fd, 65536)
            while data:
                watch, mask, _, size = struct.unpack_from("iIII", data)
                name, data = os.fsdecode(data[16:16 + size].rstrip(b"\0")), data[16 + size:]
                check(not mask & OVERFLOW, "the inotify queue has overflowed")
                if name and watch in self.watches:
                    path = self.watches[watch] + name + "/" * bool(mask & ISDIR)
                    self.history.append(("+" if mask & ARRIVAL else "-") + path)
                    (self.add if mask & ARRIVAL else self.remove)(path)
        return self.paths

    def expect(self, c, expected):
        """The index must have the paths @expected when no event is left."""
        with Watch(self.top) as watch:
            drain(c, watch)
        with contextlib.suppress(Failed):
            wait_until(lambda: self.poll() == expected and notify(c)["queued"] == 0 and self.poll() == expected, 30, "")
        check(self.paths == expected, "the index keeps %s and lacks %s after %s" %
              (sorted(self.paths - expected)[:9], sorted(expected - self.paths)[:9], " ".join(self.history[-200:])))
        self.history.clear()


@contextlib.contextmanager
def delayed(c):
    """The changes in the block are replayed after it."""
    with Watch(c.mnt(1)) as root:
        drain(c, root)
    with paused_replayer(c):
        os.utime(c.mnt(2))
        wait_until(lambda: notify(c)["queued"], 30, "the replay thread is occupied")
        yield


@test(shared=True)
def an_index_follows_each_kind_of_removal_and_rename(c):
    for name, timing in ("prompt", contextlib.nullcontext()), ("merged", delayed(c)):
        here, there = watched_dir(c, name)
        make(here, "gone", "open", "moving", "over", "new", "linked", "again", "chain", "to-dir", "to-file/f", "x/1",
             "y/2", "tree/deep/f", "project/sub/f", "live/old", "back/f", "done/", "leaves")
        os.link(here + "/linked", here + "/done/linked")
        os.symlink("gone", here + "/symlink")
        with Index(here) as index, contextlib.ExitStack() as stack:
            files = {name: stack.enter_context(open(here + "/" + name)) for name in ("open", "moving", "over")}
            with timing:
                for gone in "gone", "open", "linked", "symlink", "again", "to-dir", "project/sub/f", "back/f":
                    os.unlink(there + "/" + gone)
                for gone in "tree", "to-file":
                    shutil.rmtree(there + "/" + gone)
                make(there, "again", "to-dir/f", "to-file", "project/sub/g", "next/new", "brief")
                os.unlink(there + "/brief")
                for names in (("moving", "done/moved"), ("new", "over"), ("chain", "a", "done/b", "c"),
                              ("project", "done/project"), ("live", "previous"), ("next", "live"),
                              ("back", "away", "back"), ("leaves", "../left-" + name)):
                    move(there, *names)
                exchange(there + "/x", there + "/y")
                expected = tree(there)
                before = state_of(there, expected)
            index.expect(c, expected)
            check(state_of(there, expected) == before and tree(here) == expected, "an event has changed a file")
            check(all(file.read() == name for name, file in files.items()), "an open file has changed")
            make(there, *[path + "later" for path in expected if path.endswith("/")])
            index.expect(c, tree(there))


@test(shared=True)
def a_removed_directory_receives_delete_self(c):
    here, there = watched_dir(c, "self")
    make(here, "d/")
    with Watch(here) as parent, Watch(here + "/d") as directory:
        os.rmdir(there + "/d")
        parent.expect((MOVED_FROM | ISDIR, "d"), (ATTRIB | ISDIR, ""))
        directory.expect((DELETE_SELF, ""))


@test(shared=True)
def both_halves_of_a_rename_wait_while_the_new_name_is_in_use(c):
    here, there = watched_dir(c, "used")
    make(here, "mounted/point/", "entered/", "file", "cached/sub/f", "home/")
    with Index(here) as index, opened(here + "/home") as home:
        with contextlib.ExitStack() as uses:
            with delayed(c):
                for name in "mounted", "entered", "file", "cached", "home":
                    move(there, name, name + "2")
                run("mount", "--bind", c.node(2), here + "/mounted2/point")
                uses.callback(detach, here + "/mounted2/point")
                fds = {name: uses.enter_context(opened(here + name)) for name in ("/entered2", "/file2")}
                check(read(here + "/cached2/sub/f") and not os.path.exists(here + "/cached2/sub/no"), "wrong entries")
            index.expect(c, {"mounted/", "mounted/point/", "entered/", "file", "home2/", "cached2/", "cached2/sub/",
                             "cached2/sub/f"})
            for name, fd in [*fds.items(), ("/home2", home)]:
                check(os.readlink("/proc/self/fd/%d" % fd) == here + name, name + " has lost its path")
            check(os.path.exists(here + "/mounted2/point/state"), "a mount was detached")
        index.expect(c, tree(there))


@test(unfinished=True)
def each_kind_of_rename_arrives_as_a_pair(c):
    for name, timing in ("prompt", contextlib.nullcontext()), ("merged", delayed(c)):
        here, there = watched_dir(c, name)
        make(here, "file", "dir/f", "a/file", "a/dir/f", "a/same", "b/", "new", "target", "next/f", "empty/", "x/1", "y/2")
        os.symlink("target", here + "/link")
        with Moves(here, "a/", "b/") as moves, Index(here) as index, opened(here + "/dir"), opened(here + "/target"):
            pairs = [("file", "file2"), ("link", "link2"), ("dir/", "dir2/"), ("a/file", "b/file2"), ("a/dir/", "b/dir2/"),
                     ("a/same", "b/same"), ("new", "target"), ("next/", "empty/")]
            with timing:
                for pair in pairs:
                    move(there, *pair)
                exchange(there + "/x", there + "/y")
                expected = tree(there)
                before = state_of(there, expected)
            moves.expect(c, *pairs, ("empty/", None), ("x/", "y/"), ("y/", "x/"))
            index.expect(c, expected)
            check(state_of(there, expected) == before and tree(here) == expected, "an event has changed a file")


@test(unfinished=True)
def merged_renames_pair_each_old_name_with_the_last_one(c):
    here, there = watched_dir(c, "chains")
    make(here, "file", "dir/f", "sub/", "back/f", "live/1", "next/2", "doomed/f", "log", "p", "q")
    with Moves(here, "sub/") as moves, Index(here) as index:
        with delayed(c):
            for names in (("file", "sub/f1", "f2"), ("dir", "d1", "sub/d2"), ("back", "away", "back"), ("live", "old"),
                          ("next", "live"), ("doomed", "bin"), ("log", "log.1")):
                move(there, *names)
            shutil.rmtree(there + "/bin")
            make(there, "log")
            exchange(there + "/p", there + "/q")
        moves.expect(c, ("file", "f2"), ("sub/f1", "f2"), ("dir/", "sub/d2/"), ("d1/", "sub/d2/"), ("away/", "back/"),
                     ("live/", "old/"), ("next/", "live/"), ("doomed/", None), ("bin/", None),
                     (None, "log.1"), (None, "p"), (None, "q")) # a file's name that exists again is not removed
        index.expect(c, tree(there))


@test(unfinished=True)
def directories_whose_numbers_share_a_shard_are_exchanged(c):
    """Both need a mark in the same shard of fs/fuse/tables/inode_refs.c."""
    here, there = watched_dir(c, "marks")
    make(here, *["%d/" % i for i in range(65)])
    shards = collections.defaultdict(list)
    for name in os.listdir(here):
        shards[os.stat(here + "/" + name).st_ino * 0x9e3779b97f4a7c15 % 2**64 >> 58].append(name + "/")
    x, y = max(shards.values(), key=len)[:2]
    with Moves(here) as moves:
        exchange(there + "/" + x, there + "/" + y)
        moves.expect(c, (x, y), (y, x))


@test(unfinished=True)
def no_copy_is_removed_while_the_path_to_its_new_name_is_in_use(c):
    """Each group of changes has one name in use, and further removals that would make a mirror delete its files."""
    here, there = watched_dir(c, "held")
    make(here, "plain/f", "inner/f", "unpacked/deep/release/f", "outer/part", "outer/rest")
    with Moves(here, "unpacked/", "unpacked/deep/", "outer/") as moves, Index(here) as index:
        with contextlib.ExitStack() as uses:
            with delayed(c):
                move(there, "plain", "plain2")
                make(there, "made/below/")
                move(there, "inner", "made/below/inner")
                move(there, "unpacked/deep/release", "release")
                shutil.rmtree(there + "/unpacked")
                move(there, "outer/part", "part")
                move(there, "outer", "outer2")
                for name in "plain2/f", "made", "release/f", "part":
                    uses.enter_context(opened(here + "/" + name))
            moves.expect(c)
        index.expect(c, tree(there))
        check({("plain/", "plain2/"), ("outer/part", "part"), ("outer/", "outer2/")} <= set(moves.poll()), str(moves.poll()))


@test(limit=600, unfinished=True)
def a_removal_waits_for_a_later_rename_that_is_still_in_the_history(c):
    here, there = watched_dir(c, "backlog")
    make(here, "first/f", "bulk/")
    with Moves(here) as moves, Watch(here + "/bulk") as bulk, contextlib.ExitStack() as uses:
        with delayed(c):
            move(there, "first", "second")
            for i in range(9000): # twice as many as the queue holds
                os.mknod(there + "/bulk/%d" % i)
            move(there, "second", "third")
            uses.enter_context(opened(here + "/third/f"))
        wait_until(lambda: (CREATE, "8999") in bulk.poll(), 300, "the backlog is replayed")
        moves.expect(c)
        uses.close()
        moves.expect(c, ("first/", "third/"), ("second/", "third/"))


@test(unfinished=True)
def an_index_follows_a_directory_that_moves_below_its_old_name_or_above_its_parent(c):
    """No single call can have both of these names."""
    here, there = watched_dir(c, "nested")
    make(here, "sunk/f", "parent/child/f")
    with Index(here) as index:
        with delayed(c):
            move(there, "sunk", "temporary")
            make(there, "sunk/")
            move(there, "temporary", "sunk/sunk")
            move(there, "parent/child", "child")
            move(there, "parent", "child/parent")
        index.expect(c, tree(there))
        make(there, "sunk/sunk/later", "child/parent/later")
        index.expect(c, tree(there))


@test(up=False, unfinished=True)
def renames_are_paired_only_once_the_last_release_cannot_take_the_mount_over(c):
    """That release would execute the call. A rename that waits during the rise arrives as a pair."""
    previous = released_programs(c)
    previous.up()
    for k in 1, 2:
        c.stop(k)
        c.start(k)
    here, there = watched_dir(c, "rising")
    make(here, "early/f", "waiting/f")
    with Moves(here) as moves, contextlib.ExitStack() as uses:
        with delayed(c):
            move(there, "early", "early2")
            move(there, "waiting", "waiting2")
            uses.enter_context(opened(here + "/waiting2/f"))
        moves.expect(c, ("early/", None), (None, "early2/"))
        c.stop(3)
        c.start(3)
        wait_until(lambda: run(PAXFS, "upgrade", "finish", "--state", c.state(1), expect=None).code == 0 and has_pairs(c),
                   60, "the feature level rises")
        uses.close()
        moves.expect(c, ("waiting/", "waiting2/"))


@test(shared=True)
def a_file_that_arrives_by_a_rename_raises_create_and_moved_to(c):
    here, there = watched_dir(c, "spool")
    make(here, "tmp/plain", "tmp/merged")
    with Watch(here) as watch:
        with delayed(c):
            os.link(there + "/tmp/merged", there + "/merged")
            os.unlink(there + "/merged")
            for name in "plain", "merged":
                move(there, "tmp/" + name, name)
        watch.expect(*itertools.product((CREATE, MOVED_TO), ("plain", "merged")))


@test(shared=True)
def the_old_name_of_a_file_is_never_removed_before_the_new_one_is_reported(c):
    """A program could open the new name after the removal, which would delay a later arrival indefinitely."""
    here, there = watched_dir(c, "ordered")
    make(here, "old")
    with Index(here) as index, Moves(here) as moves:
        move(there, "old", "new")
        wait_until(lambda: index.poll() == {"new"}, 30, "the rename is reported")
        check(moves.poll() == [("old", "new")] or index.history[:2] == ["+new", "-old"], str(index.history))


@test(shared=True)
def inotifywait_reports_the_new_paths_below_renamed_directories(c):
    here, there = watched_dir(c, "deployed")
    make(here, "live/sub/", "next/sub/")
    output = os.path.join(c.dir, "inotifywait")
    with Watch(here) as watch, subprocess.Popen(["inotifywait", "-mr", "-e", "create", "--format", "%w%f", "-o", output,
                                                 here], stderr=subprocess.PIPE, text=True) as child:
        try:
            check(any("established" in line for line in child.stderr), "inotifywait has failed")
            with delayed(c):
                move(there, "live", "away", "old")
                move(there, "next", "live")
            watch.expect((CREATE | ISDIR, "old"), (CREATE | ISDIR, "live"))
            make(there, "old/sub/file1", "live/sub/file2")
            wait_until(lambda: read(output).count(b"/sub/file") >= 2, 30, "both files are reported")
            paths = read(output).decode().split()
            check({here + "/old/sub/file1", here + "/live/sub/file2"} <= set(paths), str(paths))
        finally:
            child.kill()


@test(shared=True)
def a_descriptor_of_the_old_name_does_not_prolong_the_use_of_the_new_name(c):
    here, there = watched_dir(c, "rotated")
    make(here, "log")
    with Index(here) as index, opened(here + "/log"):
        with contextlib.ExitStack() as uses:
            with delayed(c):
                move(there, "log", "log.1")
                uses.enter_context(opened(here + "/log.1"))
            index.expect(c, {"log"})
        index.expect(c, {"log.1"})


@test(shared=True)
def cached_names_that_are_not_in_use_only_delay_their_events(c):
    here, there = watched_dir(c, "cached")
    make(here, "dir/", "file", "linked")
    mounts = run("findmnt", c.mnt(1)).output
    with Index(here) as index:
        with delayed(c):
            move(there, "dir", "dir2")
            move(there, "file", "file2")
            os.link(there + "/linked", there + "/link")
            for name in "file2", "link", "linked":
                os.stat(here + "/" + name)
            for i in range(4200): # more missing names than the daemon records
                os.path.exists(here + "/dir2/%d" % i)
        index.expect(c, tree(there))
    check(run("findmnt", c.mnt(1)).output == mounts, "the eviction has changed a mount option")


@test(up=False)
def the_eviction_of_a_missing_name_spares_a_directory_that_is_created_meanwhile(c):
    allow_stalls(c).up()
    here, there = watched_dir(c, "raced")
    make(here, "old/marker")
    with Watch(here) as watch, contextlib.ExitStack() as uses:
        with Stalls(c, [here + "/old"]):
            with delayed(c):
                move(there, "old", "new")
                marker = uses.enter_context(opened(here + "/new/marker"))
                check(not os.path.exists(here + "/new/made"), "the name exists")
            drain(c, watch)
            os.mkdir(here + "/new/made")
            made = uses.enter_context(opened(here + "/new/made"))
        os.unlink(there + "/new/marker")
        wait_until(lambda: is_unlinked(marker), 10, "the directory's notifications are sent")
        check(not is_unlinked(made), "the new directory has lost its path")


@test(shared=True)
def thousands_of_names_that_are_briefly_in_use_keep_their_events(c):
    here, there = watched_dir(c, "crowd")
    names = {str(i) for i in range(4200)}
    with Index(here) as index:
        with contextlib.ExitStack() as uses:
            limits = resource.getrlimit(resource.RLIMIT_NOFILE)
            resource.setrlimit(resource.RLIMIT_NOFILE, [max(limit, 2 * len(names)) for limit in limits])
            uses.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
            with delayed(c):
                for name in names:
                    os.mknod(there + "/" + name)
                for name in names:
                    uses.callback(os.close, os.open(here + "/" + name, os.O_PATH))
            index.expect(c, set())
        index.expect(c, names)


@test(shared=True)
def a_moved_directory_that_is_open_has_its_new_path_before_the_next_replayed_rename(c):
    """While a rename holds the rename mutex, the kernel cannot move the dentry for a watcher's lookup."""
    here, there = watched_dir(c, "placed")
    make(here, "from/d/")
    with Watch(here) as watch, opened(here + "/from/d") as fd:
        move(there, "from/d", "moved")
        check((CREATE | ISDIR, "moved") in drain(c, watch), "no arrival")
        path = os.readlink("/proc/self/fd/%d" % fd)
        check(path == here + "/moved", path)


@test(shared=True)
def a_removal_is_raised_while_a_program_polls_the_name(c):
    here, there = watched_dir(c, "polled")
    names = [str(i) for i in range(50)]
    make(here, *names)

    def poll(_):
        check(not any(os.path.lexists(here + "/" + name) for name in names), "a placeholder is visible")
        time.sleep(0.001)
    with Watch(here) as watch, contextlib.ExitStack() as stack:
        with delayed(c):
            for name in names:
                os.unlink(there + "/" + name)
            stack.enter_context(repeating(poll))
        watch.expect(*[(MOVED_FROM, name) for name in names])


@test(shared=True)
def no_other_process_can_use_the_sink(c):
    here, there = watched_dir(c, "sink")
    make(here, "first", "second", "kept")
    with Watch(here) as watch:
        os.unlink(there + "/first")
        watch.expect((MOVED_FROM, "first"))
        drain(c, watch)
        descriptors = "/proc/%d/fd/" % await_active(c)
        sink, = [descriptors + fd for fd in os.listdir(descriptors) if SINK_NAME in os.readlink(descriptors + fd)]
        for path in sink, c.mnt(1, SINK_NAME):
            errors = [errno_of(os.stat, path), errno_of(os.listdir, path), errno_of(os.mkdir, path + "/d"),
                      errno_of(os.rename, here + "/kept", path + "/x")]
            check(all(errors), "%s: %s" % (path, errors))
        os.unlink(there + "/second")
        watch.expect((MOVED_FROM, "second"))
    check(os.listdir(there) == ["kept"], "a file was moved")


@test(shared=True)
def a_locked_directory_delays_only_its_own_events(c):
    here, there = watched_dir(c, "locked")
    make(there, "locked/gone", "locked/moved", "free/gone", "free/own")
    with Watch(here) as watch:
        drain(c, watch)
    with Watch(here + "/locked") as locked, Watch(here + "/free") as free, opened(here + "/locked") as fd, \
            concurrent.futures.ThreadPoolExecutor(2) as pool:
        with inode_locked(pool, fd):
            os.unlink(there + "/locked/gone")
            move(there, "locked/moved", "free/moved")
            make(there, *["locked/%d/" % i for i in range(300)], "free/new")
            os.unlink(there + "/free/gone")
            free.expect((CREATE, "new"), (MOVED_FROM, "gone"), (CREATE if has_pairs(c) else MOVED_TO, "moved"))
            pool.submit(move, here, "free/own", "own").result(30)
        locked.expect((MOVED_FROM, "gone"), (MOVED_FROM, "moved"), (CREATE | ISDIR, "299"))


@test(shared=True)
def a_locked_file_delays_only_its_own_events(c):
    here, there = watched_dir(c, "busy")
    make(here, "locked", "free")
    with Watch(here) as watch, open(here + "/locked", "ab") as file, concurrent.futures.ThreadPoolExecutor(1) as pool:
        with inode_locked(pool, file.fileno(), libc.write):
            os.chmod(there + "/locked", 0o700)
            move(there, "free", "moved")
            seen = watch.expect((MOVED_FROM, "free"), (MODIFY, "moved"))
            check((ATTRIB, "locked") not in seen, "the file was not locked")
        watch.expect((ATTRIB, "locked"))


@test()
def the_status_file_is_readable_without_a_quorum_while_removals_are_queued(c):
    here, _ = watched_dir(c, "waiting")
    make(c.mnt(1), "waiting/gone", "free/gone", "gone")
    with Watch(here) as waiting, Watch(c.mnt(1, "free")) as free, opened(here) as fd, opened(c.mnt(1)) as root, \
            concurrent.futures.ThreadPoolExecutor(2) as pool:
        try:
            with delayed(c):
                for name in "gone", "waiting/gone", "free/gone":
                    os.unlink(c.mnt(2, name))
                os.utime(c.mnt(1))
                c.isolate(1)
                change = pool.submit(os.fchmod, fd, 0o700) # holds the lock of the directory
                pool.submit(os.listdir, root)
                wait_until(lambda: "/waiting" in run(PAXFS, "ps", "--state", c.state(1), expect=None).output, 20,
                           "a call waits in the directory")
            free.expect((MOVED_FROM, "gone"))
            check(run("cat", c.mnt(1, ".paxfs/status"), timeout=20).output, "the status is empty")
            check(not change.done(), "the host has a quorum")
        finally:
            c.heal()
        waiting.expect((MOVED_FROM, "gone"))


@test(shared=True)
def an_index_follows_more_changes_than_the_queue_holds(c):
    here, there = watched_dir(c, "many")
    for i in range(4500):
        os.mknod(here + "/%d" % i)
    with Index(here) as index:
        with delayed(c):
            move(there, "0", "first")
            for i in range(1, 4500):
                os.unlink(there + "/%d" % i) if i % 8 else move(there, str(i), str(i - 1))
            move(there, "first", "last")
        index.expect(c, tree(there))


@test(shared=True)
def an_index_follows_a_restore_in_place(c):
    here, there = watched_dir(c, "restored")
    make(here, "a/f", "b/g", "file")
    expected = tree(there)
    run(PAXFS, "snapshot", "create", "indexed", "--state", c.state(2))
    shutil.rmtree(here + "/a")
    move(here, "file", "a")
    move(here, "b", "c")
    make(here, "c/extra", "new/f")
    with Index(here) as index:
        run(PAXFS, "snapshot", "restore", "indexed", there, "--in-place")
        index.expect(c, expected)


@contextlib.contextmanager
def skipped_by_transfer(c):
    c.signal(1, signal.SIGSTOP)
    try:
        for _ in range(7): # more than can be on its way to the stopped node
            write_mib(c.mnt(2, "hot"), HOT_MIB)
        yield
        outrun_logs(c, 1, 2)
    finally:
        c.signal(1, signal.SIGCONT)
    wait_until(lambda: sizes(c.log(1), "snapshot_installed"), 60, "the state transfer")


@test(up=False, limit=600)
def a_directory_arrives_after_its_removal_however_much_a_state_transfer_skips(c):
    """The root is compared last, so more than one batch of removals lies between the two halves."""
    def for_each_name(call, directory):
        for i in range(17000):
            call(directory + "/%d" % i)
    prepare(c)
    here, there = watched_dir(c, "bulk")
    make(c.mnt(1), "old/")
    for_each_name(os.mknod, there)
    with Watch(c.mnt(1)) as watch, Watch(here):
        drain(c, watch)
        with skipped_by_transfer(c):
            move(c.mnt(2), "old", "new")
            for_each_name(os.unlink, there)
        seen = watch.expect((MOVED_FROM | ISDIR, "old")) + drain(c, watch)
        check((CREATE | ISDIR, "new") in seen[seen.index((MOVED_FROM | ISDIR, "old")):], str(seen))


@test(up=False)
def an_index_follows_the_changes_that_a_state_transfer_skips(c):
    need_resend()
    prepare(c)
    here, there = watched_dir(c, "skipped")
    make(here, "unread", "gone", "written", "dir/gone", "dir/kept", "type/f")
    with Index(here) as index, Watch(here) as watch:
        with delayed(c):
            move(there, "unread", "unread2")
            os.utime(here)
            with skipped_by_transfer(c):
                os.unlink(there + "/gone")
                os.unlink(there + "/dir/gone")
                move(there, "dir", "dir2")
                shutil.rmtree(there + "/type")
                make(there, "type", "written", "new/f")
            move(there, "new", "after")
            os.kill(c.pid(1), signal.SIGKILL)
        index.expect(c, tree(there))
        watch.expect((MODIFY, "written"))
        wait_until(lambda: os.path.getsize(c.state(1, "notify.missed")) == 0, 30, "the record is emptied")


@test()
def the_events_of_a_name_in_use_are_counted_and_survive_restarts(c):
    need_resend()
    here, there = watched_dir(c, "served")
    make(here, "app/v1", "next/v2")
    with Index(here) as index, Watch(here) as watch:
        with contextlib.ExitStack() as uses:
            with delayed(c):
                move(there, "app", "old")
                move(there, "next", "app")
                position = read(c.state(1, "notify.position"))
                uses.enter_context(opened(here + "/app/v2"))
            watch.expect((ATTRIB | ISDIR, "app"))
            for _ in range(2):
                wait_until(lambda: notify(c)["in_use"] == 2, 30, "both renames wait")
                for _ in range(2): # the first advance can stop before the renames
                    drain(c, watch)
                    wait_until(lambda: read(c.state(1, "notify.position")) != position, 30, "the position advances")
                    position = read(c.state(1, "notify.position"))
                replayer = await_active(c)
                os.kill(c.pid(1), signal.SIGKILL)
                await_active(c, other_than=replayer)
        index.expect(c, tree(there))
        wait_until(lambda: os.path.getsize(c.state(1, "notify.waiting")) == 0, 30, "the record is emptied")


def change_at_random(rng, top):
    """Returns the function that it has called, or None if that has failed."""
    paths = sorted(tree(top))
    directories = ["", *[path for path in paths if path.endswith("/") and path.count("/") < 4]]
    new = top + "/" + rng.choice(directories) + rng.choice("abcdef")
    old, other = [top + "/" + rng.choice(paths or ["a"]).rstrip("/") for _ in range(2)]
    remove = shutil.rmtree if os.path.isdir(old) else os.unlink
    call, = rng.choices([(write, new, b"x"), (os.mkdir, new), (os.link, old, new), (os.rename, old, new),
                         (exchange, old, other), (remove, old)], [4, 3, 1, 5, 1, 2])
    error = errno_of(*call)
    check(error in (0, errno.ENOENT, errno.EEXIST, errno.EISDIR, errno.ENOTDIR, errno.ENOTEMPTY, errno.EINVAL,
                    errno.EPERM), "%s: %s" % (call, os.strerror(error)))
    return None if error else call[0]


@test(limit=120 + 10 * ROUNDS)
def an_index_follows_random_changes_through_delays_and_kills(c):
    seed = seeds.current()
    rng = random.Random(seed)
    here, there = watched_dir(c, "random")
    done, kills_daemon = collections.Counter(), seeds.Deck(rng, (False, kernel() >= (6, 9)))
    with Index(here) as index:
        for number in seeds.rounds(ROUNDS, done, [write, os.mkdir, os.link, os.rename, exchange, shutil.rmtree, os.unlink]):
            replayer = await_active(c)
            with delayed(c) if number % 2 else contextlib.nullcontext():
                for _ in range(60):
                    done[change_at_random(rng, there)] += 1
                    index.poll()
                expected = tree(there)
            if number % 3 == 2:
                select.select([index.fd], [], [], 1)
                os.kill(c.pid(1) if kills_daemon.draw() else replayer, signal.SIGKILL)
                await_active(c, other_than=replayer)
            index.expect(c, expected)
            check(tree(there) == expected, "an event has changed a name")
    kills_daemon.check_drawn(ROUNDS // 3)


@contextlib.contextmanager
def slow_replies(c):
    """Delays each message from the daemon to the kernel. Yields a function that counts the begun ones."""
    trace = os.path.join(c.node(1), "trace")
    with subprocess.Popen(["strace", "-fo", trace, "-p", str(c.pid(1)), "-P", "/dev/fuse", "-etrace=writev",
                           "-einject=writev:delay_enter=25000"], stderr=subprocess.PIPE, text=True) as tracer:
        try:
            check("attached" in tracer.stderr.readline(), "strace cannot attach to the daemon")
            yield lambda: read(trace).count(b"writev(")
        finally:
            tracer.kill()


@test(limit=600)
def a_kill_during_each_request_of_a_replayed_rename_changes_nothing(c):
    """Replays the replacement of a directory by a file, which renames an existing name in both directions."""
    need_resend()
    for request in itertools.count(1):
        here, there = watched_dir(c, "kill%d" % request)
        make(here, "watched/name/", "watched/x")
        make(there, "unwatched/file")
        if c.leader() == 1:
            run(PAXFS, "leader", "transfer", "--state", c.state(1))
        with Watch(here + "/watched") as watch, contextlib.ExitStack() as stack:
            replayer = await_active(c)
            with delayed(c):
                os.rmdir(there + "/watched/name")
                move(there, "unwatched/file", "watched/name")
                before = state_of(there + "/watched", ["name", "x"])
                os.utime(c.mnt(1))
                replies = stack.enter_context(slow_replies(c))
            pid = c.pid(1)
            while not (is_done := (MOVED_TO, "name") in watch.poll()) and replies() < request:
                time.sleep(0.002)
            os.kill(pid, signal.SIGKILL)
            stack.close()
            await_active(c, other_than=replayer)
            wait_until(lambda: errno_of(os.readlink, "/proc/%d/exe" % replayer), 30, "the previous replayer has ended")
            os.utime(c.mnt(1))
            check(state_of(there + "/watched", ["name", "x"]) == before, "kill %d has changed a file" % request)
            watch.expect((MOVED_FROM | ISDIR, "name"), (MOVED_TO, "name"))
            check(read(here + "/watched/name") == b"unwatched/file", "kill %d has left a placeholder" % request)
        if is_done:
            check(request > 8, "the requests of the replay were not counted")
            note("%d requests" % request)
            return


@test(limit=600, unfinished=True)
def a_kill_during_each_request_of_a_replayed_pair_changes_nothing(c):
    """The directory returns to its old name before the next daemon starts, so the replayed call could succeed."""
    need_resend()
    for request in itertools.count(1):
        here, there = watched_dir(c, "kill%d" % request)
        make(here, "old/f")
        if c.leader() == 1:
            run(PAXFS, "leader", "transfer", "--state", c.state(1))
        with Moves(here) as moves, contextlib.ExitStack() as stack:
            replayer = await_active(c)
            with delayed(c):
                move(there, "old", "new")
                os.utime(c.mnt(1))
                replies = stack.enter_context(slow_replies(c))
            pid = c.pid(1)
            holder = holder_of(pid)
            while not (is_done := moves.poll()) and replies() < request:
                time.sleep(0.002)
            os.kill(holder, signal.SIGSTOP)
            try:
                os.kill(pid, signal.SIGKILL)
                stack.close()
                move(there, "new", "old")
                before = state_of(there, ["old", "old/f"])
            finally:
                os.kill(holder, signal.SIGCONT)
            await_active(c, other_than=replayer)
            wait_until(lambda: errno_of(os.readlink, "/proc/%d/exe" % replayer), 30, "the previous replayer has ended")
            wait_until(lambda: ("new/", "old/") in moves.poll(), 30, "the last rename is reported")
            os.utime(c.mnt(1))
            check(state_of(there, ["old", "old/f"]) == before, "kill %d has changed a file" % request)
            check(all(None not in pair for pair in moves.poll()), "kill %d has split a pair: %s" % (request, moves.poll()))
            check(tree(here) == {"old/", "old/f"}, "kill %d has left a placeholder" % request)
        if is_done:
            check(request > 4, "the requests of the replay were not counted")
            note("%d requests" % request)
            return
