"""Two filesystems on one disk both count its free space, so init and status warn."""
import os

from harness import PAXFS, check, run, test

WARNING = "shares the same disk"


@test(nodes=2, up=False)
def init_and_status_name_another_filesystem_on_the_same_disk(c):
    def init(path):
        return run(PAXFS, "init", "--state", path, "--listen", "127.0.0.9:%d" % c.port).output

    def status():
        return run(PAXFS, "status", "--state", c.state(1), expect=None).output

    run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=2g,mode=755", "none", c.dir) # no other test is on it
    c.up()
    check(WARNING not in status(), "a warning for the members of one cluster")
    other = os.path.join(c.node(1), "other")
    printed = init(other)
    check(WARNING in printed, "init does not warn: " + printed)
    printed = status()
    check(WARNING in printed and other in printed, "status does not name the stopped filesystem: " + printed)
    os.makedirs(os.path.join(c.dir, "far"))
    printed = init(os.path.join(c.dir, "far", "state"))
    check(WARNING in printed, "init does not find the mounted filesystem: " + printed)

    disk = os.path.join(c.node(1), "disk")
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=200m,mode=700", "none", disk)
    check(WARNING not in init(disk), "a warning for a filesystem with its own disk")


@test(up=False, verify=False)
def an_arbiter_and_a_directory_that_was_moved_aside_do_not_compete_for_the_disk(c):
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=2g,mode=755", "none", c.dir)
    c.with_arbiter().up()
    for k in 1, 2:
        run(PAXFS, "umount", c.mnt(k))
    other = os.path.join(c.node(3), "other")
    for beside in "an arbiter", "its predecessor":
        printed = run(PAXFS, "init", "--state", other, "--listen", "127.0.0.9:%d" % c.port, "--name", beside[:2]).output
        check(WARNING not in printed, "a warning beside %s: %s" % (beside, printed))
        os.rename(other, other + "." + beside[:2])
    check(WARNING not in run(PAXFS, "status", "--state", c.state(3), expect=None).output, "the arbiter warns")
