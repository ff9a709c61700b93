"""An archive whose prefix is a filesystem of its own, which systemd mounts only after it has read its units."""
import contextlib, re

from failover_recipes import code_blocks
from harness import check, test, wait_until
from machines import bare_network, form_cluster
from packages import archive_path, unpack
from standby import add_service, roles, separate

DANGLING = "find /etc/systemd /usr/bin /usr/sbin /usr/share/paxfs /usr/share/doc/paxfs -xtype l 2>&- | sort"


@contextlib.contextmanager
def host(_):
    with bare_network(1) as (machine,):
        unpack(machine, archive_path())
        yield machine


def delay_mount(machine, unit):
    """No unit that fails to wait for the mount can start after it by luck."""
    machine.run("cd /etc/systemd/system && mkdir {0}.d && "
                "printf '[Unit]\\nWants=slow.service\\nAfter=slow.service\\n' >{0}.d/slow.conf && "
                "printf '[Unit]\\nDefaultDependencies=no\\n[Service]\\nType=oneshot\\nExecStart=/bin/sleep 4\\n' "
                ">slow.service".format(unit))


def check_service_after_a_boot(machine):
    machine.reboot()
    wait_until(lambda: roles(machine) == {"n1": "held"}, 30, "the service runs")
    machine.run("systemctl show app@srv-shared -p Restart | grep =always")
    check("ordering cycle" not in machine.run("journalctl -b").output, "systemd reports an ordering cycle")


@test(needs=host, limit=600)
def a_service_returns_after_a_boot_and_the_units_wait_for_the_prefix(machine):
    separate(machine, "/usr/local", "bind,nofail")
    delay_mount(machine, "usr-local.mount")
    machine.run("archive/install && systemctl enable paxfs-docker")
    form_cluster([machine])
    add_service(machine)
    check_service_after_a_boot(machine)
    journal = machine.run("journalctl -b").output
    check(not re.search("Failed to (locate|execute)|203/EXEC", journal), journal)
    for unit in ("paxfsd", "paxfsd@b", "paxfs-check", "paxfs-backup@mnt", "paxfs-csi", "paxfs-docker", "srv-shared.mount"):
        machine.run("systemctl show -p After %s | grep -w usr-local.mount" % unit)


@test(needs=host, limit=600)
def a_linked_prefix_on_a_network_disk_causes_no_ordering_cycle(machine):
    separate(machine, "/data", "bind,_netdev")
    machine.run("ln -s /data /programs && archive/install --prefix /programs/paxfs")
    form_cluster([machine])
    add_service(machine)
    check_service_after_a_boot(machine)
    machine.run("systemctl show -p After srv-shared.mount | grep -w data.mount")


@test(needs=host, limit=600)
def with_a_read_only_usr_the_link_to_the_drop_in_works_at_boot(machine):
    machine.protect_usr()
    separate(machine, "/opt")
    separate(machine, "/usr/local/bin") # for the program of the service
    machine.run("archive/install")
    form_cluster([machine])
    add_service(machine, "sed -i s,=paxfs-when,=/opt/paxfs/bin/paxfs-when, /etc/systemd/system/app@.service\n" +
                code_blocks("Active and standby with systemd")[1].replace("/usr/share/", "/etc/systemd/"))
    check_service_after_a_boot(machine)


@test(needs=host, limit=600)
def a_removal_leaves_no_dangling_link_and_the_next_installation_enables_the_same_units(machine):
    before = machine.run(DANGLING).output
    machine.run("archive/install")
    form_cluster([machine])
    add_service(machine)
    machine.run("systemctl enable paxfs-backup@mnt.timer && systemctl disable --now paxfs-check.timer")
    enabled = "find /etc/systemd/system/*.wants -name 'paxfs*' -printf '%p %l\\n' | sort"
    links = machine.run(enabled).output
    machine.run("paxfs-uninstall")
    left = machine.run(DANGLING).output
    check(left == before, "dangling links: " + left)
    machine.run("archive/install")
    check(machine.run(enabled).output == links, "other units are enabled")
    check_service_after_a_boot(machine)
    machine.run("paxfs-uninstall --purge && test ! -e /var/lib/misc/paxfs-enabled")
    left = machine.run(DANGLING).output
    check(left == before, "dangling links: " + left)


@test(needs=host, limit=600)
def a_unit_is_masked_and_unmasked_as_the_manual_says(machine):
    mask, unmask = code_blocks("Disabling a unit", "reference/platforms.md")
    machine.run("set -e; archive/install\n" + mask)
    machine.run("archive/install && ! systemctl start paxfs-check.timer && ! systemctl is-active paxfs-check.timer")
    machine.run("set -e\n" + re.sub(r"\S+/install", "archive/install", unmask))
    machine.run("systemctl is-active paxfs-check.timer")


@test(needs=host, limit=600)
def doctor_advises_how_to_unmask_the_periodic_check(machine):
    mask, _ = code_blocks("Disabling a unit", "reference/platforms.md")
    machine.run("archive/install && paxfs init && paxfs start")
    for line in mask, mask + "\nln -sf /dev/null /etc/systemd/system/paxfs-check.service && systemctl daemon-reload":
        advice = machine.run(line + "\npaxfs doctor | grep ' alerts  '").output.split("run: ")[1]
        machine.run(advice.replace("the archive's installer", "archive/install").replace(", then ", " && "))
        machine.run("systemctl is-active paxfs-check.timer")
