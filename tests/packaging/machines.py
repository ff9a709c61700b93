"""Test machines: hosts (tests/cluster/support/hosts.py) in namespaces, with systemd as process 1 as on any
Debian system. They have the package but none of the real machine's services, and can be rebooted.
Their disks are overlays on the real machine's root, or on the directory PAXFS_MACHINE_ROOT."""
import contextlib, json, os, shlex, shutil, subprocess, types

import harness, hosts
from harness import check, scratch_directory, wait_until

# The disk and the network survive a reboot.
POWER = r"""
set -e
top=$1 root=$1/root boot=$2 system=$3 prefix=$4
mount -t tmpfs tmpfs "$top"
mkdir "$root" "$top/upper" "$top/work" "$top/groups"
mount -t overlay overlay -o "lowerdir=$system,upperdir=$top/upper,workdir=$top/work" "$root"
mount -t cgroup2 none "$top/groups"
rm -rf "$root"/var/lib/paxfs "$root"/var/lib/dpkg/updates/* "$root"/etc/systemd/system "$root"/etc/rc?.d "$root"/var/log/journal \
    "$root"/usr/sbin/policy-rc.d "$root"/var/lib/man-db/auto-update
mkdir -p "$root"/etc/systemd/system/multi-user.target.wants
ln -s /lib/systemd/system/remote-fs.target "$root"/etc/systemd/system/multi-user.target.wants # as installed
# Mask the units that would have effects outside these namespaces.
for unit in systemd-udevd.service systemd-udev-trigger.service systemd-modules-load.service \
    systemd-sysctl.service systemd-binfmt.service systemd-timesyncd.service systemd-networkd.service \
    sys-kernel-debug.mount sys-kernel-tracing.mount; do
    ln -s /dev/null "$root/etc/systemd/system/$unit"
done
echo "# as the installer left it" >"$root/etc/fstab"
ip link set lo up
group=$(mktemp -d "$top/groups/$prefix-XXXXXX")
echo ready
status=129
while [ "$status" = 129 ]; do # the kernel reports a reboot request as SIGHUP
    status=0
    unshare --mount --pid --uts --ipc --fork --kill-child bash -ec "$boot" boot "$top" "$group" || status=$?
done
"""

BOOT = r"""
root=$1/root PATH=$PATH:/sbin:/bin
echo $$ >"$2/cgroup.procs"
mount -t proc proc "$root/proc"
mount -o bind,ro /proc/sys "$root/proc/sys"
# These settings belong to the machine's own network namespace. Docker must write those of IPv6, if the kernel has it.
mount --bind /proc/sys/net "$root/proc/sys/net"
mount -t sysfs sysfs "$root/sys"
mount -t tmpfs tmpfs "$root/dev"
mkdir "$root/dev/shm" "$root/dev/pts"
for device in null zero full random urandom tty fuse; do
    touch "$root/dev/$device"
    mount --bind "/dev/$device" "$root/dev/$device"
done
mount -t devpts -o newinstance,ptmxmode=0666 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
ln -s /proc/self/fd "$root/dev/fd"
for dir in /run /tmp /dev/shm; do mount -t tmpfs tmpfs "$root$dir"; done
[ ! -e "$root/etc/read-only-usr" ] || for dir in /sbin /usr; do mount -o bind,ro "$root$dir" "$root$dir"; done
exec unshare --cgroup bash -ec '
    mount -t cgroup2 none "$0/sys/fs/cgroup"
    cd "$0"; pivot_root . mnt; umount -l /mnt
    exec env -i container=paxfs-test PATH=/usr/sbin:/usr/bin:/sbin:/bin \
        /lib/systemd/systemd --show-status=no' "$root"
"""

# At the end of its input, kills the machines whose cgroups begin with $0, and removes those cgroups.
REMOVE_GROUPS = """
read -r
mount -t cgroup2 none /mnt
for k in $(seq 300); do
    compgen -G "/mnt/$0-*" >/dev/null || break
    for group in "/mnt/$0"-*; do echo 1 >"$group/cgroup.kill"; done
    find "/mnt/$0"-* -depth -type d -exec rmdir {} +
    sleep 0.1
done 2>/dev/null
"""


def group_prefix():
    return "paxfs-test-" + os.path.basename(os.environ["PAXFS_TEST_DIR"])


class Machine(hosts.Host):
    directory = "/root"

    def __init__(self, top): # pylint: disable=super-init-not-called
        self.process = hosts.hold(POWER, top, BOOT, os.environ.get("PAXFS_MACHINE_ROOT", "/"), group_prefix())
        self.address = None

    def inside(self):
        """The machine's process 1."""
        def find():
            pid = self.process.pid
            for _ in range(3): # unshare, the loop, unshare, systemd
                with open("/proc/%d/task/%d/children" % (pid, pid)) as f:
                    pid = int((f.read().split() or [0])[0])
            with open("/proc/%d/comm" % pid) as f:
                return pid if f.read() == "systemd\n" else 0
        return types.SimpleNamespace(pid=wait_until(quietly(find), 20, "systemd starts"))

    def command(self, line):
        """With the PATH of a login, which includes an installation from the archive."""
        return super().command("[ ! -e /etc/profile.d/paxfs.sh ] || . /etc/profile.d/paxfs.sh; " + line)

    def protect_usr(self):
        """From now on, /usr and /sbin are read-only."""
        self.run("touch /etc/read-only-usr")
        self.reboot()
        self.run("! touch /usr/local/file && ! touch /sbin/file")

    def log(self):
        return self.run("journalctl --no-pager -u paxfsd", expect=None).output

    def put(self, path, name):
        """Copy the file @path to /root/@name."""
        shutil.copyfile(path, "/proc/%d/root/root/%s" % (self.inside().pid, name))

    def start(self, line, *arguments):
        """Like run(), but in the background. Returns a subprocess.Popen."""
        return subprocess.Popen(self.command("bash -c %s" % " ".join(map(shlex.quote, (line,) + arguments))),
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                text=True)

    def daemon(self):
        """The daemon's pid inside the machine, or 0 if no daemon replies."""
        output = self.run("paxfs status --json", expect=None).output
        return json.loads(output.splitlines()[0]).get("node", {}).get("pid", 0) if output.startswith("{") else 0

    def holder(self):
        return int(self.run("ps -o ppid= %d" % self.daemon()).output)

    def await_boot(self):
        wait_until(lambda: self.run("systemctl is-system-running --wait", expect=None).output in
                   ("running\n", "degraded\n"), 30, "the machine boots")

    def reboot(self):
        before = self.inside().pid
        self.run("systemctl reboot", expect=None)
        wait_until(lambda: not os.path.exists("/proc/%d" % before), 30, "the machine shuts down")
        self.await_boot()


def quietly(find):
    """Wrap @find to return None if a process exits while it is being inspected."""
    def attempt():
        try:
            return find()
        except OSError:
            return None
    return attempt


@contextlib.contextmanager
def powered(count, kind=Machine):
    """A hosts.Network of booted machines. Their cgroups are removed even if the test is killed."""
    with subprocess.Popen(["unshare", "--mount", "bash", "-c", REMOVE_GROUPS, group_prefix()], stdin=subprocess.PIPE,
                          start_new_session=True) as remover:
        try:
            with hosts.Network(types.SimpleNamespace(dir=scratch_directory() + "/test"), count, kind) as network:
                for machine in network.hosts:
                    machine.await_boot()
                yield network
        except Exception:
            if harness.KEEP:
                remover.kill()
            raise


@contextlib.contextmanager
def bare_network(count):
    """Machines without paxfs."""
    with powered(count) as network:
        yield network.hosts


def run_on_all(cluster, line):
    """Run @line on all machines concurrently. Returns their outputs."""
    children = [machine.start(line) for machine in cluster]
    printed = [child.communicate(timeout=300)[0] for child in children]
    for child, text in zip(children, printed):
        check(child.returncode == 0, "%s: exit %d: %s" % (line, child.returncode, text))
    return printed


def service(machine, *properties):
    printed = machine.run("systemctl show %s paxfsd" % " ".join("-p " + p for p in properties)).output
    values = dict(line.split("=", 1) for line in printed.splitlines())
    return [values[p] for p in properties]


# Appends through one descriptor until /tmp/enough exists, and prints the number of lines.
WRITER = """set -e; mkdir /srv/shared/$0; cd /srv/shared/$0; exec 5>lines; n=0
until [ -e /tmp/enough ]; do n=$((n + 1)); echo $n >&5; echo $n >new; sync new; mv new last; sleep 0.1; done
rm /tmp/enough; sync lines; echo $n"""


@contextlib.contextmanager
def writing(machine, readers, name="written"):
    """A program on @machine writes meanwhile. It must see no error, and @readers must then see all its data."""
    writer = machine.start(WRITER, name)

    def await_lines():
        start = lines()
        wait_until(lambda: writer.poll() is not None or lines() > start + 5, 60, "the writer continues")

    def lines():
        return int(machine.run("cat /srv/shared/%s/last 2>/dev/null || echo 0" % name).output)
    await_lines()
    yield
    await_lines()
    machine.run("touch /tmp/enough")
    count = writer.communicate(timeout=60)[0].strip()
    check(writer.returncode == 0 and int(count) > 10, "the writer printed: %s" % count)
    run_on_all(readers, "cd /srv/shared/{1} && seq {0} | cmp - lines && grep -x {0} last".format(count, name))


def form_cluster(cluster):
    lines = hosts.joining_lines(cluster[0].run("paxfs init").output)
    for machine, line in zip(cluster[1:], lines):
        machine.run(line)
    run_on_all(cluster, "paxfs mount /srv/shared --update-fstab")
