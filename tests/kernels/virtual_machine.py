"""A host in QEMU with Debian's kernel, initramfs and systemd, on the switch of a hosts.Network.

Its root disk is a copy of the root that `prepare` built, and its state directory is a second disk with XFS. Its one
network card has two addresses. The member's address comes from DHCP. A fixed address in another subnet serves only
for ssh, so that a login can be tested before DHCP has replied."""
import glob, os, re, shlex, shutil, signal, subprocess

import hosts
from harness import check, now, run, wait_end

MEMBER = "10.0.0.3"
FSTAB = "/dev/vda / ext4 defaults 0 1\n/dev/vdb /var/lib/paxfs xfs defaults 0 2\n"
FILES = {
    "etc/fstab": FSTAB,
    "etc/hostname": "machine\n",
    "etc/resolv.conf": "",
    "etc/default/locale": "",
    "etc/apt/sources.list": "",
    "etc/systemd/logind.conf": "[Login]\nNAutoVTs=0\nUserStopDelaySec=infinity\n",
    "etc/systemd/journald.conf": "[Journal]\nStorage=volatile\nForwardToConsole=yes\nMaxLevelConsole=notice\n",
}
NETWORK = "[Match]\nName=eth0\n[Network]\nAddress=%s/24\nDHCP=ipv4\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n"
# Without wait-online, network-online.target is reached before the address exists, as with allow-hotplug or a VPN.
MASKED = ["systemd-networkd-wait-online.service", "getty.target", "timers.target", "e2scrub_reap.service",
          "systemd-binfmt.service", "systemd-pstore.service", "modprobe@drm.service", "dev-hugepages.mount",
          "dev-mqueue.mount", "sys-kernel-config.mount", "sys-kernel-debug.mount", "sys-kernel-tracing.mount"]
DHCP = "interface br0\nstart {0}\nend {0}\nmax_leases 1\noption subnet 255.255.255.0\nlease_file /dev/null\n"
# The machine shares real time with its peers. With a fraction of a core, it cannot keep up with their heartbeats.
# Where the kernel schedules by session, only the priority of the session counts.
URGENT = ["setsid", "nice", "-n", "-10", "sh", "-c", 'echo -10 >/proc/self/autogroup; exec "$@"', "urgent"]


class VirtualMachine:
    """For a `with`. @files is the folder that `prepare` filled, and @directory an empty one for the disks.
    Each machine of a network needs its own @number. Unless it @can_reboot, QEMU exits at a reboot or a panic."""

    def __init__(self, net, files, directory, number=3, can_reboot=False):
        self.net, self.root, self.dir = net, files + "/root", directory
        self.qemu = self.dhcp = self.connection = None
        self.number, self.address, self.can_reboot = number, "10.0.1.%d" % number, can_reboot
        net.configure("sh", "-ec", "ip address replace 10.0.0.254/24 dev br0; ip address replace 10.0.1.254/24 dev br0; "
                                   "ip tuntap add $0 mode tap; ip link set $0 master br0 up", "tap%d" % number)
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", directory + "/key")
        self.configure_root(files)
        run("mkfs.ext4", "-q", "-d", self.root, directory + "/root", "2G")
        # The other hosts keep their state in a tmpfs, and a member with a smaller disk would not become a voter.
        run("truncate", "-s", os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGESIZE"), directory + "/state")
        run("mkfs.xfs", "-q", directory + "/state")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cut_power()
        self.stop_dhcp()

    def configure_root(self, files):
        with open(self.dir + "/key.pub") as f:
            keys = dict.fromkeys(["root/.ssh/authorized_keys", "home/user/.ssh/authorized_keys"], f.read())
        for name, text in (FILES | keys | {"etc/systemd/network/eth0.network": NETWORK % self.address}).items():
            path = os.path.join(self.root, name)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "w") as f:
                f.write(text)
        for package in glob.glob(files + "/*.deb"):
            shutil.copy(package, self.root + "/root")
        run("chroot", self.root, "systemctl", "enable", "systemd-networkd.service")
        run("chroot", self.root, "systemctl", "mask", *MASKED)

    def on_switch(self, *command):
        return hosts.enter(self.net.switch, "net") + list(command)

    def spawn(self, *command, stdout=subprocess.DEVNULL):
        """Start @command in the switch's network namespace. It ends with this process at the latest."""
        return subprocess.Popen(self.on_switch("setpriv", "--pdeathsig", "KILL", *command), stdin=subprocess.DEVNULL,
                                stdout=stdout, stderr=subprocess.DEVNULL if stdout == subprocess.PIPE else stdout,
                                text=True)

    def start_dhcp(self):
        if not self.dhcp:
            with open(self.dir + "/dhcp.conf", "w") as f:
                f.write(DHCP.format(MEMBER) + "pidfile %s/dhcp.pid\n" % self.dir)
            self.dhcp = self.spawn("busybox", "udhcpd", "-f", "-a", "1", self.dir + "/dhcp.conf")

    def stop_dhcp(self):
        self.dhcp = end(self.dhcp)

    def power_on(self):
        """Start the machine, and wait until root has logged in."""
        self.start_qemu()
        self.connect()

    def start_qemu(self):
        kernel, = glob.glob(self.root + "/boot/vmlinuz-*")
        disks = [word for name in ("root", "state") for word in
                 ("-drive", "file=%s/%s,format=raw,if=virtio,cache=unsafe" % (self.dir, name))]
        with open(self.dir + "/console", "w") as console:
            self.qemu = self.spawn(
                *URGENT, "qemu-system-x86_64", "-accel", "tcg", "-cpu", "Westmere", "-m", "1024", "-nographic",
                *([] if self.can_reboot else ["-no-reboot"]), "-nodefaults", "-serial", "stdio",
                "-kernel", kernel, "-initrd", kernel.replace("vmlinuz", "initrd.img"),
                "-append", "root=/dev/vda ro console=ttyS0 quiet panic=-1 net.ifnames=0 mitigations=off "
                           "cryptomgr.notests systemd.show_status=yes systemd.log_color=no", *disks,
                "-netdev", "tap,id=net,ifname=tap%d,script=no,downscript=no" % self.number,
                "-device", "virtio-net-pci,netdev=net,romfile=,mac=52:54:00:00:00:%02x" % self.number,
                "-device", "virtio-rng-pci", stdout=console)

    def connect(self):
        """Also replaces the connection after a reboot."""
        self.disconnect()
        self.await_console("OpenBSD Secure Shell server.\n")
        self.connection = self.spawn(*self.ssh("root", "-M", "-N"))
        self.poll(lambda: os.path.exists(self.dir + "/ssh"), 120, "root logs in")

    def disconnect(self):
        self.connection = end(self.connection)
        if os.path.exists(self.dir + "/ssh"):
            os.unlink(self.dir + "/ssh")

    def poll(self, condition, seconds, what):
        """Like wait_until(), with an exact limit, and with pauses that leave the processor to the emulation."""
        deadline = now() + seconds
        while not condition():
            check(now() < deadline, "not within %d s: %s" % (seconds, what))
            try:
                check(False, "QEMU exited with %d before this: %s" % (self.qemu.wait(1), what))
            except subprocess.TimeoutExpired:
                pass

    def console(self):
        with open(self.dir + "/console", errors="replace", newline="") as f:
            return f.read().replace("\r", "")

    def await_console(self, text):
        def is_printed():
            console = self.console()
            check("Emergency Mode" not in console, "the boot ends in emergency mode")
            check("ordering cycle" not in console, "the boot has an ordering cycle")
            return text in console
        self.poll(is_printed, 400, "the console shows %r" % text)

    def cut_power(self):
        """The machine loses its page cache. The disks keep every write that they have received."""
        self.qemu = end(self.qemu)
        self.disconnect()

    def shut_down(self):
        """Returns the seconds that the shutdown took."""
        began, printed = now(), len(self.console())
        self.run("systemctl poweroff", expect=None)
        wait_end(self.qemu, 40)
        console = self.console()[printed:]
        check("reboot: Power down" in console, "the machine did not power off")
        faults = re.findall(r".*(?:systemd\[1\]: .*timed out|Failed unmounting|Forcibly|Unable to finalize).*", console)
        check(not faults, "the shutdown was not clean: %s" % faults)
        self.cut_power()
        return now() - began

    def save_root(self):
        self.run("sync -f /")
        self.qemu.send_signal(signal.SIGSTOP)
        run("cp", "--sparse=always", self.dir + "/root", self.dir + "/saved")
        self.qemu.send_signal(signal.SIGCONT)

    def restore_root(self):
        self.cut_power()
        run("cp", "--sparse=always", self.dir + "/saved", self.dir + "/root")

    def ssh(self, user, *options):
        return ["ssh", "-F", "none", "-i", self.dir + "/key", "-S", self.dir + "/ssh" if user == "root" else "none",
                "-oBatchMode=yes", "-oIdentitiesOnly=yes", "-oStrictHostKeyChecking=no", "-oLogLevel=ERROR",
                "-oUserKnownHostsFile=/dev/null", "-oKexAlgorithms=curve25519-sha256", *options,
                user + "@" + self.address]

    def run(self, line, seconds=120, expect=0, user="root"):
        """Returns the harness.Result of @line. Root's commands share one connection; other users log in each time."""
        result = run("timeout", seconds, *self.on_switch(*self.ssh(user)), line, timeout=seconds, expect=None)
        check(result.code != 124, "not within %d s: %s\n%s" % (seconds, line, result.output))
        check(expect in (None, result.code), "exit %d: %s\n%s" % (result.code, line, result.output))
        return result

    def start(self, line):
        """Run @line in the background. Returns a subprocess.Popen with its standard output."""
        return self.spawn(*self.ssh("root"), line, stdout=subprocess.PIPE)

    def put(self, source, path):
        run("sh", "-c", 'exec "$@" <"$0"', source, *self.on_switch(*self.ssh("root")), "cat >" + path, timeout=300)

    def write(self, path, text):
        self.run("printf %%s %s >%s" % (shlex.quote(text), path))


def end(process):
    if process:
        process.kill()
        process.wait()
