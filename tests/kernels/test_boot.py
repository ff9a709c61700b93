"""Take one member through real boots. `scripts/kernels boot` runs these steps.

The member is a virtual machine with a Debian release of $PAXFS_DEBIAN, and the two others are namespaces. After each
step, an ordinary user logs in with ssh. After each step with a quorum, all synced files are compared.

The machine has Debian's kernel and initramfs, systemd, the package, a state directory on XFS and an address from DHCP.
It shares real time with its peers, and therefore takes one core at a raised priority. It has no route to other networks."""
import contextlib, functools, os, re

import hosts
from harness import AFTER_FIRST, BIN, REPOSITORY, Failed, check, note, run, scratch_directory, test
from host_clusters import root_of
from releases import COMPAT, LAST, LEVEL
from virtual_machine import FSTAB, MEMBER, VirtualMachine, end

STEPS = AFTER_FIRST
PROMPT_S = 60 # shorter than the 90 s after which systemd gives up on a generator or a unit
LATE_S = 120  # the earliest uptime at which a late address arrives
# systemd omits the unit of this line if its generator hangs at the paxfs line before it.
LATER_LINE = "tmpfs /srv/later tmpfs noauto 0 0\n"
# Prints the checksum of each new file once the file is synced.
WRITE = """cd /srv/shared; for k in $(seq %d); do
    name=$(mktemp synced-XXXXXXXX) && head -c 100000 /dev/urandom >/run/data && cat /run/data >$name &&
    sync $name . && md5sum </run/data | sed s/-/$name/ || exit; done"""


class Cluster:
    def __init__(self, net, machine):
        self.net, self.machine = net, machine
        self.first, self.second = net.hosts
        self.synced = "" # as md5sum prints it
        self.has_quorum = True
        self.has_failed = False # the previous step

    def set_quorum(self, has_quorum):
        self.has_quorum = has_quorum
        for host in self.net.hosts:
            self.net.plug(host, has_quorum)
        if not has_quorum and self.machine.qemu:
            self.await_command("paxfs status >/dev/null; [ $? = 2 ]")

    def await_command(self, line, seconds=120):
        self.machine.run("until %s; do sleep 2; done" % line, seconds)

    def await_address(self):
        self.await_command("ip address | grep -q %s/" % MEMBER)

    def boot(self):
        """Start the machine, and wait for the end of its boot."""
        self.machine.power_on()
        self.machine.await_console("Multi-User System.\n")

    def log_in(self):
        """pam_systemd sets the variable. pam_nologin would admit only root during a boot."""
        self.machine.run('[ -n "$XDG_SESSION_ID" ]', PROMPT_S, user="user")

    def check_files(self):
        """The machine has its mount and all synced files, and the second host sees its next file."""
        self.await_command("grep -q ' /srv/shared fuse.paxfs ' /proc/mounts")
        self.synced += self.machine.run(WRITE % 1).output
        compare = "cd /srv/shared && md5sum --quiet --strict --check <<END\n%sEND" % self.synced
        self.machine.run(compare)
        self.second.run(compare)

    def check_systemd(self):
        self.machine.run("systemctl is-active paxfsd srv-shared.mount && ls /run/systemd/generator/srv-later.mount",
                         PROMPT_S)

    def reexecutions(self):
        return self.machine.run("journalctl -b _PID=1 -o cat").output.count("Reexecuting.")

    def repair(self):
        self.await_address()
        self.machine.run("systemctl daemon-reload && grep -q nofail /etc/fstab && systemctl start srv-shared.mount")
        self.check_files()

    def recover(self):
        """Undo a failed step, so that the next one has a result of its own."""
        self.set_quorum(True)
        self.machine.start_dhcp()
        try:
            check(self.machine.connection and self.machine.qemu.poll() is None, "root is not logged in")
            self.repair()
        except Failed:
            self.machine.restore_root()
            self.boot()
            self.repair()


@contextlib.contextmanager
def debian(version, c):
    run(os.path.join(REPOSITORY, "tests/kernels/prepare"), version, timeout=720)
    files = os.path.join(REPOSITORY, "build/kernels/debian-" + version)
    with hosts.Network(c, 2) as net, VirtualMachine(net, files, scratch_directory()) as machine:
        yield Cluster(net, machine)


RELEASES = {version: functools.partial(debian, version) for version in (os.environ.get("PAXFS_DEBIAN") or "12 13").split()}


def attempt(c, function):
    must_recover, c.has_failed = c.has_failed, True
    try:
        if must_recover:
            c.recover()
        elif not c.machine.qemu and function not in (joins_and_mounts, boots_without_a_quorum):
            c.set_quorum(True)
            c.boot()
        function(c)
        if c.machine.qemu:
            c.log_in()
        if c.has_quorum:
            c.check_files()
        c.has_failed = False
    except Failed:
        console = c.machine.console() if c.machine.qemu else ""
        print("---- the end of the console\n" + "\n".join(console.splitlines()[-40:]))
        print("---- the status of the first host\n" + c.first.run("paxfs status", expect=None).output, end="")
        raise


def step(function):
    """Declares a test for each release."""
    for version, needs in RELEASES.items():
        variant = test(needs=needs, limit=1200)(lambda c: attempt(c, function))
        variant.__name__ = "Debian_%s_%s" % (version, function.__name__)
        globals()[variant.__name__] = variant
    return function


@step
def joins_and_mounts(c):
    """The first host runs the last release until the next step, which needs the feature level of that release."""
    released = run(os.path.join(COMPAT, "build"), LAST, timeout=720).output.splitlines()[-1]
    run("cp", "-rLT", released, root_of(c.first) + "/opt/released")
    c.first.run("ln -sf /opt/released/* /usr/sbin/")
    lines = hosts.joining_lines(c.first.run("paxfs init").output)
    c.second.run(lines[0])
    for host in c.net.hosts:
        host.run("paxfs mount /srv/shared")
    c.machine.start_dhcp()
    c.boot()
    c.await_address()
    c.machine.run("dpkg -i paxfs.deb")
    c.machine.run(lines[1])
    c.machine.run("paxfs mount /srv/shared --update-fstab")
    c.machine.poll(lambda: c.first.status()["membership"]["can_lose"] == 1, 120, "the machine is a voter")
    c.machine.write("/etc/fstab", c.machine.run("cat /etc/fstab").output + LATER_LINE)
    c.machine.run("systemctl daemon-reload")
    c.check_systemd()
    c.machine.save_root()
    note(c.machine.run("uname -r; dpkg-query -W systemd 'libfuse3-[0-9]'; "
                       "paxfs doctor | grep -E '^\\S+ +(kernel|state) '").output.strip())


@step
def upgrades_from_the_last_release_with_an_open_file(c):
    c.set_quorum(True)
    c.machine.run("paxfs stop && dpkg -i previous.deb && paxfs start", 300)
    c.check_files()
    c.machine.run("""set -e; exec 5>/srv/shared/open; echo before >&5
        dpkg -i paxfs.deb 5>&- | tee /run/printed; grep -q '^restarted: ' /run/printed
        echo after >&5; sync /srv/shared/open; cmp /proc/$(pgrep -x paxfsd)/exe /usr/sbin/paxfsd""", 300)
    check(c.second.run("cat /srv/shared/open").output == "before\nafter\n", "the open file has other data")
    c.check_systemd()
    c.first.run("paxfs stop && ln -sf %s/* /usr/sbin/ && paxfs start" % BIN)
    c.await_command("paxfs upgrade finish")
    c.machine.poll(lambda: c.second.status()["membership"]["level"] == LEVEL, 60, "the feature level rises")


@step
def writes_and_syncs_files(c):
    c.synced += c.machine.run(WRITE % 10).output


@step
def keeps_synced_files_through_a_reset(c):
    """The second host misses the files, and the first is absent after the reset. Only the machine can supply them."""
    c.net.plug(c.second, False)
    writer = c.machine.start("timeout 300 sh -c '%s'" % (WRITE % 1000))
    lines = [writer.stdout.readline() for _ in range(10)]
    c.machine.cut_power()
    c.synced += "".join(lines + writer.stdout.readlines())
    end(writer)
    check(all(lines), "the machine could not write")
    c.net.plug(c.first, False)
    c.net.plug(c.second, True)
    c.boot()
    c.check_files()
    c.set_quorum(True)


@step
def boots_with_a_late_address(c):
    c.machine.shut_down()
    c.machine.stop_dhcp()
    c.boot()
    c.log_in()
    c.await_command("[ $(cut -d. -f1 /proc/uptime) -ge %d ]" % LATE_S, 2 * LATE_S)
    check(MEMBER not in c.machine.run("ip address").output, "the machine has its address without DHCP")
    c.machine.start_dhcp()
    c.await_address()


@step
def reloads_systemd_without_a_quorum(c):
    c.set_quorum(False)
    c.machine.run("systemctl daemon-reload", PROMPT_S)
    c.check_systemd()


@step
def reexecutes_systemd_without_a_quorum(c):
    c.set_quorum(False)
    before = c.reexecutions()
    c.machine.run("systemctl daemon-reexec", PROMPT_S)
    c.check_systemd()
    check(c.reexecutions() > before, "systemd was not re-executed")


@step
def lists_the_parent_directory_without_a_quorum(c):
    c.set_quorum(False)
    check(re.search(r"^d[rwx-]{9}.* shared$", c.machine.run("ls -l /srv", 30).output, re.M), "ls omits the mount point")


@step
def reinstalls_libc_without_a_quorum(c):
    c.set_quorum(False)
    before = c.reexecutions()
    c.machine.run("DEBIAN_FRONTEND=noninteractive apt-get install -y --reinstall ./libc6_*.deb", 300)
    c.check_systemd()
    check(c.reexecutions() > before, "the installation did not re-execute systemd")


@step
def shuts_down_without_a_quorum(c):
    """A program is waiting in the mount."""
    c.set_quorum(False)
    c.machine.run("systemd-run --property=After=remote-fs.target touch /srv/shared/waiting")
    c.log_in()
    seconds = c.machine.shut_down()
    check(seconds < PROMPT_S, "the shutdown took %d s" % seconds)


@step
def boots_without_a_quorum(c):
    c.set_quorum(False)
    if c.machine.qemu:
        c.machine.shut_down()
    c.boot()
    c.log_in()
    c.check_systemd()
    c.set_quorum(True)


def boot_with_entry(c, entry, has_quorum):
    c.set_quorum(True)
    c.machine.write("/etc/fstab", FSTAB + entry + "\n" + LATER_LINE)
    c.machine.run("umount /srv/shared && systemctl daemon-reload && mount /srv/shared")
    c.machine.shut_down()
    c.set_quorum(has_quorum)
    c.boot()
    c.log_in()
    c.set_quorum(True)
    c.check_files()
    c.check_systemd()


@step
def boots_with_a_handwritten_entry(c):
    boot_with_entry(c, "/var/lib/paxfs /srv/shared paxfs defaults 0 0", has_quorum=True)


@step
def boots_with_a_handwritten_entry_that_asks_for_fsck_and_no_quorum(c):
    boot_with_entry(c, "/var/lib/paxfs /srv/shared paxfs defaults 0 2", has_quorum=False)
