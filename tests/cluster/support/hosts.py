"""Hosts of their own, on this machine: each has its network address, its processes and its root: an
overlay over this one's, so that /var/lib/paxfs, /etc/fstab and the like are its own. paxfs is installed
there. All are namespaces that end with the process that holds them, and so with the test."""
import ctypes, ipaddress, json, os, re, shlex, socket, subprocess, threading

import harness
from harness import Failed, check, run

HOLD = r"""
set -e
top=$1 bin=$2 repository=$3 root=$1/root
mount -t tmpfs tmpfs "$top"
mkdir "$root" "$top/upper" "$top/work"
mount -t overlay overlay -o "lowerdir=/,upperdir=$top/upper,workdir=$top/work" "$root"
mount --bind /dev "$root/dev"
mount -t proc proc "$root/proc"
mount -t sysfs sysfs "$root/sys"
for dir in /run /tmp /dev/shm; do mount -t tmpfs tmpfs "$root$dir"; done
for dir in "$bin" "$repository"; do mkdir -p "$root$dir"; mount --bind "$dir" "$root$dir"; done
rm -rf "$root/var/lib/paxfs"
ln -sf "$bin"/* "$root/usr/sbin/"
echo "# as the installer left it" >"$root/etc/fstab"
ip link set lo up
cd "$root"; pivot_root . mnt; umount -l /mnt # nothing that is mounted here stays in use there
echo ready; exec sleep infinity
"""


def hold(script, *arguments):
    """A process that has namespaces of its own, once await_ready() returns. All that runs in them ends
    with it."""
    return subprocess.Popen(
        ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--propagation", "slave",
         "bash", "-c", script, "hold", *arguments], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, start_new_session=harness.KEEP)


def await_ready(process):
    line = process.stdout.readline()
    check(line == "ready\n", "no namespaces: %s" % line)


def enter(process, *kinds):
    names = {"pid": "pid_for_children", "mount": "mnt"}
    return ["nsenter"] + ["--%s=/proc/%d/ns/%s" % (k, process.pid, names.get(k, k)) for k in kinds]


class Host:
    directory = harness.REPOSITORY

    def __init__(self, top):
        self.process = hold(HOLD, top, harness.BIN, harness.REPOSITORY)
        self.address = None

    def inside(self):
        """A process whose namespaces are the host's."""
        return self.process

    def command(self, line):
        """To run @line, as root would type it in the repository."""
        return enter(self.inside(), "net", "mount", "pid") + [
            "env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LC_ALL=C",
            "bash", "-c", 'cd "$1" && eval "$2"', "host", self.directory, line]

    def run(self, line, **options):
        """As harness.run(): must exit with 0 unless told otherwise."""
        return run(*self.command(line), **options)

    def log(self):
        try:
            with open("/proc/%d/root/var/lib/paxfs/paxfsd.log" % self.process.pid) as f:
                return f.read()
        except OSError:
            return ""

    def status(self):
        return json.loads(self.run("paxfs status --json", expect=None).output.splitlines()[0])

    def socket(self, *arguments):
        """A socket of this host's network, for this process to use."""
        libc, sockets = ctypes.CDLL(None, use_errno=True), []

        def make(): # in a thread of its own: only that one moves
            with open("/proc/%d/ns/net" % self.process.pid) as namespace:
                check(libc.setns(namespace.fileno(), 0x40000000) == 0, "setns") # CLONE_NEWNET
            sockets.append(socket.socket(*arguments))
        thread = threading.Thread(target=make)
        thread.start()
        thread.join()
        return sockets[0]


class Network:
    """Hosts on one switch: the first is 10.0.0.1, and so on. For a `with`: at the end they are gone,
    after an exception their logs are printed."""

    def __init__(self, c, count, kind=Host):
        self.subnet = ipaddress.ip_network("10.0.0.0/24")
        self.top = os.path.join(os.path.dirname(c.dir), "host") # each mounts its own there
        os.makedirs(self.top)
        self.switch = hold("ip link add br0 type bridge && ip link set br0 up && echo ready && "
                           "exec sleep infinity")
        self.hosts = [kind(self.top) for _ in range(count)]
        await_ready(self.switch)
        for k, host in enumerate(self.hosts, 1):
            self.connect(host, k)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for host in self.hosts:
            log = host.log()
            if kind:
                print("---- %s, the end of its log" % host.address)
                print("\n".join(log.splitlines()[-25:]))
            else:
                check("assertion" not in log.lower() and "Sanitizer" not in log, log)
        if kind and harness.KEEP:
            for host in self.hosts:
                print("to enter %s: %s" % (host.address, shlex.join(host.command("bash"))))
            print("to remove the hosts: kill -9", self.switch.pid, *(host.process.pid for host in self.hosts))
            return
        for host in self.hosts: # calls that wait for a daemon which is killed could wait for ever
            host.run("grep fuse.paxfs /proc/mounts | cut -d' ' -f2 | xargs -r -n1 umount -f", expect=None)
        for process in [host.process for host in self.hosts] + [self.switch]:
            process.kill()
            process.wait()

    def connect(self, host, k):
        await_ready(host.process)
        host.address, host.port = str(self.subnet[k]), "port%d" % k
        self.configure("ip", "link", "add", host.port, "type", "veth", "peer", "name", "eth0", "netns",
                       str(host.process.pid))
        self.configure("ip", "link", "set", host.port, "master", "br0", "up")
        host.run("ip address add %s/%d dev eth0 && ip link set eth0 up"
                 % (host.address, self.subnet.prefixlen))

    def configure(self, *command):
        run(*enter(self.switch, "net"), *command)

    def plug(self, host, is_in):
        """Its cable. Neither side is told when it is pulled, nor do connections end."""
        self.configure("ip", "link", "set", host.port, "master" if is_in else "nomaster",
                       *(["br0"] if is_in else []))


def commands_of_readme(heading):
    """[(command, comment)] of the code block that follows a heading."""
    with open(os.path.join(harness.REPOSITORY, "README.md")) as f:
        section = f.read().split("\n## %s\n" % heading)
    if len(section) != 2:
        raise Failed("the README has no section \"%s\"" % heading)
    block = section[1].split("\n## ")[0].split("```")[1]
    lines = [re.match(r"(.*?)(?:\s+# (.*))?$", line).groups("") for line in block.splitlines()]
    return [(command, comment) for command, comment in lines if command]


def joining_lines(output):
    """What `paxfs init` printed for other hosts to run."""
    return re.findall(r"^  (paxfs (?:join|init) .*)$", output, re.M)
