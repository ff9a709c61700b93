"""The list of watchers in docs/reference/inotify.md: real programs on node 1 notice the changes of node 2.

With PAXFS_LOCAL=1, the tree is on the local filesystem instead, which shows the limits of the programs themselves."""
import contextlib, itertools, os, time

import watchers
from cached_files import opened
from harness import Failed, check, run, test, wait_until
from inotify import await_active, notify
from trees import write
from watchers import CHANGED, CREATED, REMOVED

IS_LOCAL = bool(os.environ.get("PAXFS_LOCAL"))
PREPARE = "mkdir dir && touch file dir/inner && echo text >other"
# Each cell has its own directory, a command, and the changes that a watcher must notice.
CELLS = {
    "create-file": ("touch new", [(CREATED, "new")]),
    "create-dir": ("mkdir new", [(CREATED, "new")]),
    "write": ("echo text >>file", [(CHANGED, "file")]),
    "replace": ("mv other file", [(CHANGED, "file")]),
    "remove-file": ("rm file", [(REMOVED, "file")]),
    "remove-dir": ("rm -r dir", [(REMOVED, "dir")]),
    "rename-file": ("mv file new", [(REMOVED, "file"), (CREATED, "new")]),
    "rename-dir": ("mv dir new", [(REMOVED, "dir"), (CREATED, "new")]),
}
NEW_DIRECTORIES = "create-dir", "rename-dir"
barriers = itertools.count()


def catch_up(watcher):
    """Waits until the watcher has noticed a new local file. It misses those that precede its watches."""
    names = []

    def has_seen_one():
        names.append("local/barrier/%d" % next(barriers))
        write(os.path.join(watcher.top, names[-1]), b"")
        time.sleep(0.3)
        return any(watcher.has_seen(CREATED, name) for name in names)
    wait_until(has_seen_one, 20, "the watcher notices a local change")


def change(there, group):
    """Runs the command of each cell. Returns the changes to notice."""
    for cell, (command, _) in CELLS.items():
        run("sh", "-c", command, cwd=os.path.join(there, group, cell))
    return [(kind, os.path.join(group, cell, name)) for cell, (_, changes) in CELLS.items() for kind, name in changes]


def missed(watcher, changes):
    with contextlib.suppress(Failed):
        wait_until(lambda: time.sleep(0.1) or all(watcher.has_seen(*each) for each in changes), 10, "")
    return [each for each in changes if not watcher.has_seen(*each)]


def check_row(c, program, follows=NEW_DIRECTORIES, watches_files=False):
    """@follows: the cells in whose new directory the program must also notice later changes."""
    here, there = [os.path.join(c.dir if IS_LOCAL else c.mnt(k), "tree") for k in (1, 2)]
    os.makedirs(here + "/local/barrier")
    for directory in (os.path.join(here, group, cell) for group in ("off", "on") for cell in CELLS):
        os.makedirs(directory)
        run("sh", "-c", PREPARE, cwd=directory)
    with program(c, here) as watcher:
        for _ in range(2): # the first file may be found by the initial scan
            catch_up(watcher)
        unreported = [] if IS_LOCAL else change(there, "off")
        c.check_equal()
        notify(c, "on")
        await_active(c)
        lost = missed(watcher, change(there, "on"))
        for _ in range(2): # fswatch adds new watches one round later
            catch_up(watcher)
        later = [(CREATED, "on/%s/new/later" % cell) for cell in follows]
        for _, name in later:
            write(os.path.join(there, name), b"")
        lost += missed(watcher, later)
        # Only a rescan could find the changes from before `notify on`, except that IN_DELETE_SELF is always raised.
        self_reported = ["off/remove-dir/dir"] + (["off/remove-file/file"] if watches_files else [])
        found = [name for kind, name in unreported if name not in self_reported and watcher.has_seen(kind, name)]
        check(not lost and not found, "missed: %s; noticed with `notify off`: %s\n%s"
              % (lost, found, watcher.output().replace(here, "")[-3000:]))


@test()
def lsyncd_notices_each_kind_of_change(c):
    check_row(c, watchers.Lsyncd)


@test()
def watchdog_notices_each_kind_of_change(c):
    check_row(c, watchers.Watchdog)


@test()
def fswatch_notices_each_kind_of_change(c):
    """After a local rename of a directory, fswatch loses its watch."""
    check_row(c, watchers.Fswatch, follows=["create-dir"] if IS_LOCAL else NEW_DIRECTORIES)


@test()
def node_notices_each_kind_of_change(c):
    check_row(c, watchers.NodeWatch)


@test()
def inotifywait_notices_each_kind_of_change(c):
    check_row(c, watchers.Inotifywait)


@test()
def syncthing_notices_each_kind_of_change(c):
    check_row(c, watchers.Syncthing)


@test()
def chokidar_notices_each_kind_of_change(c):
    check_row(c, watchers.Chokidar, watches_files=True)


@test()
def watchman_notices_each_kind_of_change(c):
    check_row(c, watchers.Watchman)


@test()
def a_path_unit_notices_each_kind_of_change(c):
    check_row(c, watchers.PathUnits, follows=())


@test(unfinished=True)
def watchdog_and_inotifywait_follow_renames_also_of_a_directory_in_use(c):
    here, there = c.mnt(1, "tree"), c.mnt(2, "tree")
    run("sh", "-ec", "mkdir -p tree/local/barrier tree/used; touch tree/file", cwd=c.mnt(1))
    notify(c, "on")
    await_active(c)
    with watchers.Watchdog(c, here) as watchdog, watchers.Inotifywait(c, here) as inotifywait, opened(here + "/used"):
        for watcher in watchdog, inotifywait:
            catch_up(watcher)
        run("sh", "-ec", "mv used used2; mv file file2", cwd=there)
        lines = ["moved {0}/used {0}/used2", "moved {0}/file {0}/file2", "created {0}/file2"]
        wait_until(lambda: all(line.format(here) in watchdog.output() for line in lines), 20, "watchdog reports the renames")
        write(there + "/used2/later", b"")
        for watcher in watchdog, inotifywait:
            check(not missed(watcher, [(CREATED, "used2/later")]), watcher.output())
