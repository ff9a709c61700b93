"""The plugin and the driver confine themselves, can still do their jobs, and leave the commands of drop-ins alone."""
import contextlib

from csi_client import Client, capability
from harness import check, nothing, test, wait_until
from plugin_client import call, use_volume
from testbed import cluster

VOLUMES = "/srv/shared/volumes"
FILES = """
mkdir private; echo data >private/file; chown -R 1000:1000 private; chmod 0 private/file private
install -o 1000 -g 1001 -m 6755 /dev/null set-ids
install -d -o 1000 -g 1001 -m 2770 group; setfacl -m u:1002:rx -m d:u:1002:r group
touch capable; setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 capable
touch attributes; setfattr -n trusted.a -v 1 attributes; setfattr -n user.a -v 2 attributes
mknod device c 1 3; mkfifo pipe; ln -s pipe link; chown -h 1000 link; ln set-ids second-name
"""
DESCRIBE = ("find . -mindepth 1 | sort | xargs stat -c '%n %F %a %u %g %h %t:%T %Y' && "
            "getfattr -hd -m - $(find * | sort)")
COMMANDS = """[Service]
ExecStartPre=mount -t tmpfs none /mnt
ExecStartPre=+touch /mnt/privileged
ExecStartPre=chroot / setpriv --reuid 1000 renice -n 1 -p 0
ExecStartPre=cp /proc/self/status /mnt/status
ExecStopPost=umount /mnt
"""
OWN_FILTER = "[Service]\nSystemCallFilter=~capset seccomp\n"


def status_field(host, directory, name):
    return host.run("grep ^%s: %s/status" % (name, directory)).output.split()[1]


def check_copy(host, name):
    source, copy = (host.run("cd %s/%s/data && %s" % (VOLUMES, volume, DESCRIBE)).output for volume in ("source", name))
    check(source == copy, "the source has\n%s\nand the copy has\n%s" % (source, copy))


@contextlib.contextmanager
def host_with_unit(unit):
    """A host that runs @unit, and has the volume `source`."""
    with cluster(1) as network:
        host, = network.hosts
        host.run("set -e; paxfs volume create source --size 10M; cd %s/source/data; %s" % (VOLUMES, FILES))
        host.write("/etc/systemd/system/%s.service.d/test.conf" % unit, COMMANDS)
        host.run("systemctl daemon-reload && systemctl start " + unit)
        check(status_field(host, "/mnt", "CapBnd") == status_field(host, "/proc/1", "CapBnd"),
              "the command of a drop-in lacks capabilities")
        process = "/proc/$(systemctl show -P MainPID %s)" % unit
        host.run("test %s/ns/mnt -ef /proc/1/ns/mnt" % process)
        inherited = int(status_field(host, "/mnt", "Seccomp_filters"))
        wait_until(lambda: int(status_field(host, process, "Seccomp_filters")) > inherited, 10, "it adds a filter")
        for name in "CapBnd", "CapPrm":
            mask = int(status_field(host, process, name), 16)
            check(bin(mask).count("1") <= 9, "the capabilities are %x" % mask)
        yield host
        host.run("systemctl stop %s && test ! -e /mnt/status" % unit)


@test(needs=nothing, limit=240)
def the_confined_plugin_copies_every_kind_of_file():
    with host_with_unit("paxfs-docker") as host:
        host.run("test -s /etc/containers/containers.conf.d/paxfs.conf")
        call(host, "Create", {"Name": "copy", "Opts": {"from": "source"}})
        check_copy(host, "copy")
        use_volume(host, "other")


@test(needs=nothing, limit=240)
def the_confined_driver_copies_every_kind_of_file_and_mounts_for_a_group():
    target = "/var/lib/kubelet/pod/mount"
    with host_with_unit("paxfs-csi") as host, \
            contextlib.closing(Client("/proc/%d/root/run/paxfs-csi/csi.sock" % host.inside().pid)) as driver:
        snapshot = driver.call("CreateSnapshot", name="saved", source_volume_id="source")["snapshot"]["snapshot_id"]
        for name, source in ("clone", {"volume": {"id": "source"}}), ("restored", {"snapshot": {"id": snapshot}}):
            driver.call("CreateVolume", name=name, volume_capabilities=[capability()], volume_content_source=source)
            check_copy(host, name)
        driver.call("ControllerExpandVolume", volume_id="clone", capacity_range={"required_bytes": 20 << 20})
        host.run("mkdir -p /var/lib/kubelet/pod")
        for fields, command in (({"volume_capability": capability(volume_mount_group="2000")},
                                 "test $(stat -c %g private/file) = 2000 && touch new"),
                                ({"volume_capability": capability(), "readonly": True}, "test -e new && ! touch new")):
            driver.call("NodePublishVolume", volume_id="clone", target_path=target, **fields)
            host.run("cd %s && %s" % (target, command))
            driver.call("DeleteVolume", "FAILED_PRECONDITION", volume_id="clone")
            driver.call("NodeUnpublishVolume", volume_id="clone", target_path=target)
        driver.call("DeleteVolume", volume_id="clone")


@test(needs=nothing, limit=240)
def the_plugin_runs_under_a_filter_that_prevents_its_confinement():
    with cluster(1) as network:
        host, = network.hosts
        for name, action in ("killing", ""), ("refusing", "SystemCallErrorNumber=EPERM\n"):
            host.write("/etc/systemd/system/paxfs-docker.service.d/test.conf", OWN_FILTER + action)
            host.run("systemctl daemon-reload && systemctl restart paxfs-docker")
            use_volume(host, name)
        wait_until(lambda: host.log().count("cannot drop capabilities") == 2, 10, "each start warns")
