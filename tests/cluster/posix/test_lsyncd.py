"""lsyncd on node 1 keeps a copy of a tree that node 2 changes.

PAXFS_SECONDS sets the duration of the random test, and PAXFS_SEED repeats its choices, but not their timing. With
PAXFS_LOCAL=1, the tree is on the local filesystem instead, which shows the faults of lsyncd itself."""
import contextlib, os, random, select, signal, stat, time

import harness, seeds
from harness import Failed, check, note, now, run, test, wait_until
from inotify import Moves, Watch, await_active, drain, notify
from kernels import need_resend
from random_trees import AT_FDCWD, LIBC, RENAME_EXCHANGE, Changer, check_call
from trees import describe, differences, write
from watchers import Lsyncd

IS_LOCAL = bool(os.environ.get("PAXFS_LOCAL"))
SECONDS = int(os.environ.get("PAXFS_SECONDS") or (600 if harness.LONG else 20))
CHANGES_PER_ROUND = 60


def new_tree(c):
    """Its paths for the watcher and for the writer."""
    notify(c, "on")
    await_active(c)
    here, there = [os.path.join(c.dir if IS_LOCAL else c.mnt(k), "tree") for k in (1, 2)]
    os.mkdir(there)
    return here, there


def contents(top):
    """The type, mode, owner and data of everything below @top."""
    return {name: (mode, uid, gid, rdev, content[0] if stat.S_ISREG(int(mode, 8)) else content)
            for name, (mode, uid, gid, _, rdev, _, content, _, _) in describe(top).items() if name != "."}


def await_copy(lsyncd, there, changes):
    expected = contents(there)

    def is_equal():
        time.sleep(0.1)
        with contextlib.suppress(OSError): # rsync is changing the copy
            return contents(lsyncd.copy) == expected
    try:
        wait_until(is_equal, 6, "the copy equals the tree")
    except Failed as failure:
        raise Failed("%s; (name, tree, copy): %a\nlsyncd's last output: %a\nthe last changes:\n%s" % (
            failure, differences(expected, contents(lsyncd.copy))[:5], lsyncd.output()[-4000:], changes)) from failure
    check(lsyncd.full_copies() == 1, "lsyncd has copied the whole tree again")


@test()
def renames_of_watched_directories_and_open_files_lose_nothing_in_the_copy(c):
    here, there = new_tree(c)
    run("sh", "-ec", "mkdir -p dir/deep other empty; for f in dir/deep/file open target source; do echo $f >$f; done",
        cwd=there)
    with Lsyncd(c, here) as lsyncd, open(here + "/open") as renamed, open(here + "/target") as replaced:
        for command in ["mv dir renamed", "echo 1 >>renamed/deep/file; echo 1 >renamed/new",
                        "mv renamed other/moved", "echo 2 >>other/moved/deep/file",
                        "mv -T other/moved empty", "echo 3 >>empty/new",
                        "mv empty old; mkdir empty", "echo 4 >empty/new; echo 4 >>old/new",
                        "mv old away; mv away old", "echo 5 >>old/new",
                        "mv old x; mv empty old; mv x empty", "echo 6 >>old/new; echo 6 >>empty/deep/file",
                        "mv open other/open", "echo 7 >>other/open",
                        "mv source target", "echo 8 >>target"]:
            run("sh", "-ec", command, cwd=there)
            await_copy(lsyncd, there, command)
        check((renamed.read(), replaced.read()) == ("open\n7\n", "target\n"), "an open file has changed")


@test(unfinished=True)
def a_server_that_opens_each_renamed_directory_costs_the_mirror_none(c):
    """The server polls the new name, and opens it at a different moment of each replay."""
    here, there = new_tree(c)
    count = 40

    def is_copied(*names):
        return all(any(os.path.exists("%s/%s%d/index" % (lsyncd.copy, name, i)) for name in names) for i in range(count))
    run("sh", "-ec", "for i in $(seq 0 %d); do mkdir old$i; echo page >old$i/index; done" % (count - 1), cwd=there)
    with Lsyncd(c, here) as lsyncd, Moves(here) as moves, Watch(here) as watch:
        with contextlib.ExitStack() as server:
            for i in range(count):
                os.rename("%s/old%d" % (there, i), "%s/new%d" % (there, i))
                if i % 2: # as soon as the first event has arrived, if one does
                    select.select([moves.fd], [], [], 0.2)
                server.enter_context(open("%s/new%d/index" % (here, i)))
                moves.poll()
            drain(c, watch)
            write(there + "/last", b"")
            wait_until(lambda: os.path.exists(lsyncd.copy + "/last"), 20, "lsyncd has handled all events")
            wait_until(lambda: is_copied("old", "new"), 6, "the mirror has each directory under one of its names")
            check(all(None not in pair for pair in moves.poll()), "half of a rename has arrived: %s" % moves.poll())
        wait_until(lambda: is_copied("new"), 60, "the mirror has the new names")
        await_copy(lsyncd, there, "renames")


class MirroredChanger(Changer):
    """Logs its changes, and omits those that lsyncd cannot follow on ext4."""

    def __init__(self, rng, top):
        super().__init__(rng, [top])
        self.log = []
        for name in "create mkdir special link rename exchange remove copy write truncate punch chown chmod utime " \
                    "xattr acl".split():
            setattr(self, name, self.logged(getattr(self, name)))

    def logged(self, step):
        def logged_step():
            time.sleep(self.rng.choice([0, 0, 0.01, 0.1]))
            self.log.append(time.strftime("%T ") + step.__name__)
            step()
            self.log[-1] += ": done"
        logged_step.__name__ = step.__name__
        return logged_step

    def pick(self, *types):
        path = super().pick(*types)
        self.log[-1] += " %a" % os.path.relpath(path, self.top)
        return path

    def place(self):
        path = super().place()
        self.log[-1] += "/%a" % os.path.basename(path)
        return path

    def link(self):
        """Leaves one name, because inotify reports a write only for the name that the writer has used."""
        original = self.pick(stat.S_IFREG)
        os.link(original, self.place())
        os.unlink(original)

    def special(self):
        """rsync hangs if a FIFO replaces a file that it is about to open, and ends lsyncd if a device does."""
        if self.rng.randrange(2):
            os.symlink("target", self.place())
        else:
            os.mknod(self.place(), stat.S_IFSOCK | 0o640)

    def truncate(self):
        """Opens the file, because lsyncd by default ignores IN_MODIFY."""
        with open(self.pick(stat.S_IFREG), "r+b") as file:
            file.truncate(self.size())

    def xattr(self):
        """Small enough for ext4."""
        os.setxattr(self.pick(), "trusted.t", self.rng.randbytes(8), follow_symlinks=False)

    def exchange(self):
        """Only of files, because lsyncd loses the watch of an exchanged directory."""
        first, second = (os.fsencode(self.pick(stat.S_IFREG)) for _ in range(2))
        check_call(LIBC.renameat2(AT_FDCWD, first, AT_FDCWD, second, RENAME_EXCHANGE))


@test(limit=SECONDS + 120)
def the_copy_follows_random_changes_while_daemons_are_killed(c):
    """The copy is compared after each round, because later changes could hide a lost event."""
    need_resend()
    seed = seeds.current()
    here, there = new_tree(c)
    changer, rounds, kills, end = MirroredChanger(random.Random(seed), there), 0, 0, now() + SECONDS
    with Lsyncd(c, here) as lsyncd:
        while now() < end or kills < 2:
            changer.log.clear()
            changer.change(CHANGES_PER_ROUND // 2)
            if rounds % 2:
                victim = 1 + kills % 2
                os.kill(wait_until(lambda: c.pid(victim), 20, "the daemon runs"), signal.SIGKILL)
                changer.log.append("kill n%d" % victim)
                kills += 1
            changer.change(CHANGES_PER_ROUND // 2, in_every_way=rounds == 1)
            await_copy(lsyncd, there, "\n".join(changer.log))
            rounds += 1
    note("%d changes tried, %d kills, %d names at the end" % (rounds * CHANGES_PER_ROUND, kills, len(contents(there))))
