"""Snapshots, volumes, quotas, fences and notifications work on a light member."""
import errno, os

import outages, trees
import light_member as light
from csi_driver import ONCE, Driver, write_error
from failovers import Changes, Scene
from harness import PAXFS, check, run, test, wait_until
from inotify import CREATE, MODIFY, MOVED_FROM, Watch
from light_member import CHUNK, LIGHT, MIB, check_read, create
from outages import paxfs
from services import Services
from snapshots import snapshot


@test(shared=True, up=False)
def a_tree_is_restored_from_a_snapshot(c):
    light.up_shared(c)
    trees.build_tree(c.mnt(1, "tree"))
    before = trees.describe(c.mnt(1, "tree"))
    snapshot(c, LIGHT, "create", "before")
    create(c, "tree/large", CHUNK)
    os.unlink(c.mnt(1, "tree/program"))
    run(PAXFS, "snapshot", "restore", "before", c.mnt(LIGHT, "tree"))
    for k in 1, LIGHT:
        differences = trees.differences(before, trees.describe(c.mnt(k, "tree")))
        check(not differences, "n%d has a different tree: %.500s" % (k, differences))


@test(shared=True, up=False)
def an_exclusive_volume_is_used_copied_and_restored(c):
    light.up_shared(c)
    data = os.urandom(2 * MIB)
    paxfs(c, LIGHT, "volume", "create", "db", "--exclusive", "--size", "8M")
    with Driver(c, LIGHT) as here, Driver(c, 1) as there:
        file = here.publish("db", "pod", ONCE) / "file"
        file.write_bytes(data)
        there.publish("db", "pod", ONCE, "FAILED_PRECONDITION")
        check(write_error(c.mnt(1, "volumes/db/data/other")) == errno.EROFS, "another host can write")
        paxfs(c, LIGHT, "volume", "snapshot", "db@old")
        taken = here.call("CreateSnapshot", name="taken", source_volume_id="db")["snapshot"]["snapshot_id"]
        times = file.stat()
        file.write_bytes(os.urandom(len(data)))
        os.utime(file, ns=(times.st_atime_ns, times.st_mtime_ns)) # only the data differs
        here.create("copy", volume_content_source={"snapshot": {"id": taken}})
        check((there.publish("copy", "copy") / "file").read_bytes() == data, "the copy has wrong data")
        here.unpublish("db", "pod")
        paxfs(c, LIGHT, "volume", "restore", "db@old")
        check((there.publish("db", "pod", ONCE) / "file").read_bytes() == data, "the volume is not restored")
        check(write_error(c.mnt(LIGHT, "volumes/db/data/other")) == errno.EROFS, "the light member can still write")
    check_read(c, "volumes/db/data/file", data)


@test(shared=True, up=False)
def a_quota_counts_the_data_that_a_light_member_does_not_store(c):
    light.up_shared(c)
    os.mkdir(c.mnt(1, "limited"))
    create(c, "limited/old", 3 * MIB)
    run(PAXFS, "quota", "set", c.mnt(LIGHT, "limited"), "--bytes", "4M")
    check(write_error(c.mnt(LIGHT, "limited/new"), 2 * MIB) == errno.EDQUOT, "the quota is not enforced")
    os.unlink(c.mnt(LIGHT, "limited/old"))
    wait_until(lambda: write_error(c.mnt(LIGHT, "limited/new"), 2 * MIB) == 0, 10, "the space is free again")
    usage = [os.getxattr(c.mnt(k, "limited"), "paxfs.usage") for k in (1, LIGHT)]
    check(usage[0] == usage[1], "the hosts count differently: %s" % usage)


@test(shared=True, up=False)
def changes_raise_notifications_in_both_directions(c):
    light.up_shared(c)
    os.mkdir(c.mnt(1, "watched"))
    for watcher, writer in (LIGHT, 1), (2, LIGHT):
        paxfs(c, watcher, "notify", "on")
        name = "from%d" % writer
        with Watch(c.mnt(watcher, "watched")) as watch:
            create(c, "watched/" + name, CHUNK, writer)
            watch.expect((CREATE, name))
            data = create(c, "watched/" + name, CHUNK, writer)
            watch.expect((MODIFY, name))
            check(trees.read(c.mnt(watcher, "watched", name)) == data, "the file has wrong contents")
            os.unlink(c.mnt(writer, "watched", name))
            watch.expect((MOVED_FROM, name))


@test(up=False)
def a_lock_passes_between_light_members_and_its_old_owner_is_fenced(c):
    light.up(c)
    light.join(c, LIGHT + 1)
    c.start(LIGHT + 1)
    outages.prepare(c)
    with Services() as services:
        s = Scene(c, services, LIGHT, (LIGHT + 1, 1))
        old = s.owner()
        waiting, later = Changes(s, old.process, "a waiting call"), Changes(s, old.process, "a later call")
        with outages.cut(c, LIGHT):
            waiting.begin()
            s.take_over(old)
        waiting.finish().check_refused()
        later.make().check_refused()
        s.await_return()
        old.service.end()
        s.await_states(None, old)
        s.check_unfenced(old.service.process(), "the restarted service")
