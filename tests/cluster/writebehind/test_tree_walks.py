"""Programs that walk a tree of small directories use write-behind, and leave the claims of other hosts alone."""
import os, signal, tempfile, threading

from buffer_checks import check_no_loss_is_reported, others
from harness import check, note, run, test, wait_until
from kernels import need_resend
from outages import restart
from unconfirmed import Call


def make_tree(top):
    """Each leaf has one file, so that a claim after its second change would come too late."""
    for n in range(150):
        leaf = os.path.join(top, str(n // 15), str(n // 3), str(n))
        os.makedirs(leaf)
        os.mknod(os.path.join(leaf, "f"))


def entries(top):
    """The paths of a tree, in the order of `rm -r`. Reading them ends the claims of other hosts."""
    return run("find", top, "-depth").output.split()


def prepare(c, walker, name):
    """Creates a tree that no host has claimed, without a recall from @walker, which would make it back off."""
    make_tree(c.mnt(others(c, walker)[0], name))
    c.await_ahead(walker)
    return entries(c.mnt(walker, name))


@test()
def recursive_commands_use_write_behind_in_small_directories(c):
    k = c.follower()
    commands = {"chown": ["chown", "-R", "7:7"], "chmod": ["chmod", "-R", "700"], "rm": ["rm", "-r"]}
    calls = {name: len(prepare(c, k, name + "/tree")) for name in reversed(commands)} # not one walk
    for name, command in commands.items():
        before = c.changes_made(k)
        run(*command, c.mnt(k, name, "tree"), timeout=100)
        made = c.changes_made(k) - before
        note("%s: %d of %d" % (name, made, calls[name]))
        check(made > calls[name] / 2, "%s made only %d of %d changes with write-behind" % (name, made, calls[name]))
    n = others(c, k)[1]
    check({os.stat(path).st_uid for path in entries(c.mnt(n, "chown/tree"))} == {7}, "an owner is unchanged")
    check({os.stat(path).st_mode & 0o777 for path in entries(c.mnt(n, "chmod/tree"))} == {0o700}, "a mode is unchanged")
    check(os.listdir(c.mnt(n, "rm")) == [], "the tree was not removed")


@test()
def the_recall_of_an_ordinary_claim_does_not_slow_the_next_walk(c):
    """Each recall would double a suspension of the speculative claims."""
    k = c.follower()
    n = others(c, k)[1]
    names = ["a", "b", "c", "d", "e"]
    calls = {name: len(prepare(c, k, name + "/tree")) for name in reversed(names)}
    for name in names:
        before = c.changes_made(k)
        run("chown", "-R", "7:7", c.mnt(k, name, "tree"), timeout=100)
        made = c.changes_made(k) - before
        note("%s: %d of %d" % (name, made, calls[name]))
        check(made > calls[name] / 2, "walk %s used write-behind for only %d changes" % (name, made))
        own, recalls = "own-" + name, c.status(n)["ahead"]["recalls"]
        os.mkdir(c.mnt(k, own))

        def is_recalled():
            for _ in range(5):
                os.close(tempfile.mkstemp(dir=c.mnt(k, own))[0])
            os.listdir(c.mnt(n, own))
            return c.status(n)["ahead"]["recalls"] > recalls
        wait_until(is_recalled, 60, "a recall of " + own)


@test()
def a_walk_does_not_claim_the_neighbors_of_its_tree(c):
    k = c.follower()
    n = others(c, k)[1]
    for name in "tree", "read", "written":
        os.makedirs(c.mnt(others(c, k)[0], "home", name))
    prepare(c, k, "home/tree")
    run("chown", "-R", "7:7", c.mnt(k, "home/tree"), timeout=100)
    check(c.changes_made(k) > 0, "the walk did not use write-behind")
    os.listdir(c.mnt(n, "home/read"))
    os.mknod(c.mnt(n, "home/written/f"))
    check(c.status(n)["ahead"]["recalls"] == 0, "n%d had to recall a claim" % n)


class Removal:
    """Removes @paths in a thread. The last quarter waits for finish(), so that a fault always precedes it."""

    def __init__(self, c, k, paths):
        self.done = 0
        self.progress, self.may_finish = threading.Event(), threading.Event()
        self.call = Call("the removal", lambda: self._remove(c, k, paths))
        check(self.progress.wait(60), "the removal made no progress: %r" % self.call.error)

    def _remove(self, c, k, paths):
        for path in paths:
            if self.done == len(paths) // 4:
                check(c.changes_made(k) > 0, "the walk does not use write-behind")
                self.progress.set()
            if self.done == len(paths) * 3 // 4:
                self.may_finish.wait(60)
            (os.unlink if path.endswith("/f") else os.rmdir)(path)
            self.done += 1

    def finish(self):
        self.may_finish.set()
        wait_until(self.call.has_returned, 60, "the end of the removal")


@test()
def a_walk_continues_after_a_crash_of_its_daemon(c):
    need_resend()
    k = c.follower()
    removal = Removal(c, k, prepare(c, k, "tree"))
    restart(c, k, signal.SIGKILL)
    removal.finish()
    removal.call.result()
    check(not any(os.path.exists(c.mnt(n, "tree")) for n in c.numbers()), "the tree was not removed")
    check_no_loss_is_reported(c)


@test()
def the_returned_calls_of_a_walk_survive_the_loss_of_its_host(c):
    k = c.follower()
    n = others(c, k)[1]
    paths = prepare(c, k, "tree")
    removal = Removal(c, k, paths)
    c.kill(k)
    removal.finish()
    left = [path.replace(c.mnt(n, "tree"), c.mnt(k, "tree")) for path in entries(c.mnt(n, "tree"))]
    check(left in (paths[removal.done:], paths[removal.done + 1:]),
          "%d of %d entries are left after %d removals" % (len(left), len(paths), removal.done))
    run("rm", "-r", c.mnt(n, "tree"), timeout=100)
    c.start(k)
    check_no_loss_is_reported(c)
