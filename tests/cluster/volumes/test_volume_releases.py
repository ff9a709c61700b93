"""The volumes of version 0.9.0 keep their options and their meaning."""
import errno, json, os, stat
from unittest import mock

import csi_driver, docker_client
from csi_driver import MANY, ONCE, Driver, pairs
from files import MIB
from harness import run, test, wait_until
from random_trees import check_tree
from releases import COMPAT, NINTH, Programs, finish
from restores import check_says
from volume_restores import attempt, restore, start_volume, write_files
from volumes import Service, data, equal, files, refused, volume, write

# The size, owner, group and mode of each volume, and whether it is exclusive.
PLAIN, FULL = (None, 0, 0, 0o755, False), (MIB, 7, 8, 0o2750, True)
EXPECTED = {"plain": PLAIN, "docker-plain": PLAIN, "csi-plain": PLAIN, "docker-shared": PLAIN, "gone-plain": PLAIN,
            "full": FULL, "docker-full": FULL, "csi-full": FULL, "copy": FULL, "from-snapshot": FULL, "gone": FULL,
            "new-copy": FULL, "resized": (2 * MIB, *PLAIN[1:])}
OPTIONS = " --size 1M --owner 7:8 --mode 2750 --exclusive"
CREATIONS = ["create plain", "create full" + OPTIONS, "create copy --from full", "create from-snapshot --from full@s"]


def create_through_engines(c):
    with docker_client.Plugin(c, 1) as plugin, Driver(c, 1) as driver:
        plugin.call("Create", Name="docker-plain")
        plugin.call("Create", Name="docker-shared", Opts={"exclusive": "false"})
        plugin.call("Create", Name="docker-full", Opts=dict(size="1M", uid="7", gid="8", mode="2750", exclusive="true"))
        return [driver.create("csi-plain", mode=MANY),
                driver.create("csi-full", MIB, ONCE, parameters=pairs(owner="7:8", mode="2750")),
                driver.call("CreateSnapshot", source_volume_id="csi-full", name="by-csi")]


def check_meaning(c, one, two, name):
    size, *attributes, is_exclusive = EXPECTED[name]
    one.expect("ok", "attach", name, "a")
    two.expect("in_use" if is_exclusive else "ok", "attach", name, "b")
    root = os.stat(data(c, 2, name))
    equal([name, root.st_uid, root.st_gid, stat.S_IMODE(root.st_mode)], [name, *attributes])
    equal([write(data(c, k, name, "small")) for k in (1, 2)], [0, errno.EROFS if is_exclusive else 0])
    equal(write(data(c, 1, name, "large"), b"x" * 3 * MIB), errno.EDQUOT if size else 0)
    equal(volume(c, 2, "list", name)["volumes"][0]["size_bytes"], size)
    equal(volume(c, 2, "list", name)["volumes"][0]["access"], "exclusive" if is_exclusive else "shared")


@test(up=False, limit=400)
def the_volumes_of_version_0_9_keep_their_options_and_meaning(c):
    def old(line):
        return json.loads(run(programs.paxfs, "volume", *line.split(), "--json", "--state", c.state(1)).output)

    def check_lists():
        for option, before in lists.items():
            after, = volume(c, 1, "list", *option.split()).values()
            equal(len(after), len(before))
            for a, b in zip(after, before):
                equal({key: a[key] for key in b}, b)

    folder = run(os.path.join(COMPAT, "build"), NINTH, "paxfs-docker", "paxfs-csi", timeout=300).output.splitlines()[-1]
    programs = Programs(c, folder)
    programs.environment.pop("PAXFS_UNFINISHED", None)    # the release would use its own unfinished feature level
    programs.up()
    old("create full" + OPTIONS)
    write(data(c, 1, "full", "f"))
    for line in ("snapshot full@s", *CREATIONS, "create resized --size 1M", "resize resized 2M", "retention 3d",
                 "create gone", "remove gone", "create gone --from full", "remove gone"):
        old(line)
    with mock.patch.object(docker_client, "BIN", folder), mock.patch.object(csi_driver, "PROGRAM", folder + "/paxfs-csi"):
        replies = create_through_engines(c)
        with docker_client.Plugin(c, 1) as plugin:
            plugin.call("Mount", Name="docker-full", ID=docker_client.PODMAN_ID)
    lists = {option: old("list " + option).popitem()[1] for option in ("", "--snapshots", "--removed")}

    for k in c.numbers():
        c.stop(k)
        c.start(k)
    volume(c, 2, "remove", "copy")
    old("undelete copy")
    check_lists()
    wait_until(lambda: all(m["connected"] for m in c.status(1)["members"]), 20, "all are connected")
    finish(c, 1)
    equal(create_through_engines(c), replies)    # engines repeat their requests
    for line in CREATIONS:
        volume(c, 2, *line.split())
    check_lists()
    equal(volume(c, 2, "retention")["retention_s"], 3 * 86400)
    refused(c, 2, "in use on host n1", "remove", "docker-full")
    with docker_client.Plugin(c, 1) as plugin:
        plugin.call("Unmount", Name="docker-full", ID=docker_client.PODMAN_ID)
    first, = (v["id"] for v in lists["--removed"] if not v["from"])
    for line in ("undelete gone", "undelete %s --as gone-plain" % first, "create new-copy --from full@s", "restore full@s"):
        volume(c, 2, *line.split())
    for name in "full", "copy", "from-snapshot", "new-copy", "gone":
        equal(files(data(c, 3, name)), {"f": b"x"})
    with Service(c, 1) as one, Service(c, 2) as two:
        for name in EXPECTED:
            check_meaning(c, one, two, name)


@test(nodes=1, up=False, limit=400)
def a_volume_restore_at_feature_level_9_needs_room_for_both_versions(c):
    """First the daemon of version 0.9.0 runs, and then the current one."""
    programs = Programs(c, run(os.path.join(COMPAT, "build"), NINTH, timeout=300).output.splitlines()[-1])
    programs.environment.pop("PAXFS_UNFINISHED", None)
    programs.up()
    for name in "old", "new":
        top, expected = start_volume(c, name, 2, 5 * MIB, "--size=12M")
        write_files(top, range(2), 5 * MIB)
        write(top + "/current")
        check_says(attempt(c, top, restore(c, name + "@good")) or "", "a larger size")
        volume(c, 1, "resize", name, "15M")
        run(*restore(c, name + "@good"))
        check_tree(expected, top)
        c.stop(1)
        c.start(1)
    equal(c.status(1)["membership"]["level"], 9)
