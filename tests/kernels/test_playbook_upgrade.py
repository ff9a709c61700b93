"""The playbook upgrades three virtual machines with Linux 6.1 from the archive of the last release.

All of them write meanwhile, and two run a service with a standby, whose daemon cannot restart on that kernel. The
prefix is a mount of its own. `scripts/kernels boot 12 playbook` runs this test."""
import concurrent.futures, contextlib, json, os, re, shutil

import hosts
from harness import REPOSITORY, Failed, check, note, run, scratch_directory, skip, test
from packages import archive_path, released_archive
from releases import LAST
from standby import add_service, roles, separate
from virtual_machine import VirtualMachine

# Lists each synced file on the local disk. An error ends the program, and leaves its cause in /root/errors.
WRITER = """import hashlib, os, sys, time, uuid
while True:
    name, data = "/srv/shared/load/%s-%s" % (sys.argv[1], uuid.uuid4()), os.urandom(20000)
    with open(name, "wb", buffering=0) as f:
        f.write(data)
        os.fsync(f.fileno())
    with open("/root/synced", "a") as f:
        f.write("%s  %s\\n" % (hashlib.md5(data).hexdigest(), name))
    time.sleep(1)
"""
WRITER_UNIT = """[Unit]
BindsTo=srv-shared.mount
After=srv-shared.mount
[Service]
ExecStart=python3 /root/writer.py n%d
StandardError=append:/root/errors
[Install]
WantedBy=srv-shared.mount
"""
INVENTORY = """[paxfs]
%s
[paxfs:vars]
paxfs_package=paxfs.tar.gz
paxfs_mount=/srv/shared
ansible_user=root
ansible_python_interpreter=/usr/bin/python3
ansible_ssh_common_args=-F none -oIdentitiesOnly=yes -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -oKexAlgorithms=curve25519-sha256
"""


def on_all(machines, function):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return list(pool.map(function, machines))


def outputs(machines, line):
    return on_all(machines, lambda machine: machine.run(line, 600).output)


@contextlib.contextmanager
def three_machines(c):
    if "12" not in (os.environ.get("PAXFS_DEBIAN") or "12").split():
        skip("only Debian 12 has Linux 6.1")
    run(os.path.join(REPOSITORY, "tests/kernels/prepare"), "12", "package", "root", timeout=720)
    run(os.path.join(REPOSITORY, "scripts/package"), "static", timeout=720)
    released, files = released_archive(LAST), os.path.join(REPOSITORY, "build/kernels/debian-12")
    with hosts.Network(c, 0) as net, contextlib.ExitStack() as stack:
        machines = [stack.enter_context(VirtualMachine(net, files, scratch_directory(), number, can_reboot=True))
                    for number in (1, 2, 3)]
        try:
            for machine in machines:
                machine.start_qemu()
            for machine in machines:
                machine.connect()
                machine.put(released, "released.tar.gz")
            yield machines
        except Failed:
            for machine in machines:
                print("---- the console of %s\n%s" % (machine.address, "\n".join(machine.console().splitlines()[-40:])))
            raise


def await_cluster(machines):
    first = machines[0]
    first.poll(lambda: json.loads(first.run("paxfs status --json", expect=None).output)["membership"]["can_lose"] == 1,
               300, "all hosts vote")


def set_up_last_release(machines):
    first = machines[0]
    on_all(machines, lambda machine: separate(machine, "/usr/local"))
    outputs(machines, "tar -xzf released.tar.gz && paxfs-*/install")
    invitations = hosts.joining_lines(first.run("paxfs init --listen %s:7600" % first.address).output)
    for machine, line in zip(machines[1:], invitations):
        machine.run(line, 300)
    await_cluster(machines)
    outputs(machines, "paxfs mount /srv/shared --update-fstab && mkdir -p /srv/shared/load")
    # The first host to be upgraded is the standby, and the second one is active.
    for machine, expected in (machines[1], {"n2": "held"}), (first, {"n2": "held", "n1": "waiting"}):
        add_service(machine)
        first.poll(lambda expected=expected: roles(first) == expected, 120, "the roles are %s" % expected)
    for machine in machines:
        machine.write("/root/writer.py", WRITER)
        machine.write("/etc/systemd/system/writer.service", WRITER_UNIT % machine.number)
    outputs(machines, "systemctl enable --now writer")
    await_writers(machines)


def await_writers(machines):
    outputs(machines, "touch synced; n=$(wc -l <synced); "
                      "until [ $(wc -l <synced) -gt $((n + 2)) ]; do ! grep . errors || exit; sleep 2; done")


def upgrade(machines):
    """Runs the playbook of the archive. Returns its output, and the checksum of the new daemon."""
    site = scratch_directory()
    shutil.copy(archive_path(), site + "/paxfs.tar.gz")
    run("tar", "-xf", "paxfs.tar.gz", "--strip-components=1", cwd=site)
    with open(site + "/inventory", "w") as f:
        f.write(INVENTORY % "\n".join("n%d ansible_host=%s ansible_ssh_private_key_file=%s/key"
                                      % (machine.number, machine.address, machine.dir) for machine in machines))
    for machine in machines:
        machine.disconnect()
    printed = run(*machines[0].on_switch(
        "env", "LC_ALL=C.UTF-8", "ANSIBLE_HOME=" + site, "ANSIBLE_SSH_CONTROL_PATH_DIR=" + site, "ANSIBLE_TIMEOUT=60",
        "ansible-playbook", "-v", "-i", "inventory", "files/share/doc/paxfs/packaging/ansible/paxfs.yml",
        "--tags", "upgrade", "-e", "paxfs_package=%s/paxfs.tar.gz" % site), cwd=site, timeout=1800).output
    for machine in machines:
        machine.connect()
    return printed, run("sha256sum", site + "/files/sbin/paxfsd").output.split()[0]


@test(needs=three_machines, limit=3600)
def the_playbook_upgrades_three_hosts_with_a_standby_under_load(machines):
    first = machines[0]
    kernels = set(outputs(machines, "uname -r"))
    check(all(kernel.startswith("6.1.") for kernel in kernels), kernels)
    set_up_last_release(machines)
    boots = outputs(machines, "cat /proc/sys/kernel/random/boot_id")

    printed, checksum = upgrade(machines)
    refusals = re.findall(r"^changed: \[(n\d)\].*cannot resend", printed, re.M)
    check("n1" in refusals, "the standby's daemon has not refused its restart: " + printed)
    check(not set(boots) & set(outputs(machines, "cat /proc/sys/kernel/random/boot_id")), "a host was not rebooted")
    running = outputs(machines, "sha256sum </proc/$(pgrep -x paxfsd)/exe")
    check(all(checksum in line for line in running), "a host runs the previous daemon")

    await_cluster(machines)
    first.poll(lambda: sorted(roles(first).values()) == ["held", "waiting"], 120, "the service has a standby again")
    outputs(machines[:2], "systemctl show app@srv-shared -p Restart | grep =always")
    await_writers(machines)
    synced = "".join(outputs(machines, "systemctl is-active -q writer && systemctl stop writer && ! grep . errors && "
                                       "cat synced"))
    listing = scratch_directory() + "/synced"
    with open(listing, "w") as f:
        f.write(synced)
    first.put(listing, "/srv/shared/synced")
    outputs(machines, "md5sum --quiet --strict --check /srv/shared/synced")
    first.run("paxfs verify && paxfs status --wait 120", 300)
    note("Linux %s; %d synced files; refused restarts: %s"
         % (kernels.pop().strip(), len(synced.splitlines()), ", ".join(refusals)))
