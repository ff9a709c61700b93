"""The volumes of version 0.9.0 keep their options and their meaning."""
import errno, os, stat

import docker_client
from archives import Archive
from csi_driver import MANY, ONCE, Driver, pairs
from files import MIB
from harness import test
from releases import NINTH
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
    """That version ran CREATIONS and create_through_engines(), and stored the replies. It also resized a volume,
    removed two that were named `gone`, and attached `docker-full` on n1."""
    def check_lists():
        for command in "volume list", "volume list --snapshots", "volume list --removed":
            a.check_report(1, command, "path")

    a = Archive(c, "volumes", NINTH).up()
    check_lists()
    refused(c, 2, "in use on host n1", "remove", "docker-full")
    with docker_client.Plugin(c, 1) as plugin:
        plugin.call("Unmount", Name="docker-full", ID=docker_client.PODMAN_ID)
    for verb in "remove", "undelete":
        volume(c, 2, verb, "copy")
    before = volume(c, 1, "list")
    equal(create_through_engines(c), a.reports["replies"])    # engines repeat their requests
    for line in CREATIONS:
        volume(c, 2, *line.split())
    equal(volume(c, 1, "list"), before)
    equal(volume(c, 2, "retention")["retention_s"], 3 * 86400)
    first, = (v["id"] for v in a.reports["volume list --removed"]["volumes"] if not v["from"])
    for line in ("undelete gone", "undelete %s --as gone-plain" % first, "create new-copy --from full@s", "restore full@s"):
        volume(c, 2, *line.split())
    for name in "full", "copy", "from-snapshot", "new-copy", "gone":
        equal(files(data(c, 3, name)), {"f": b"x"})
    with Service(c, 1) as one, Service(c, 2) as two:
        for name in EXPECTED:
            check_meaning(c, one, two, name)
