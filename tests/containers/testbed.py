"""Test hosts with systemd (tests/packaging/machines.py), on which paxfs is installed from a build directory.
Container engines run only inside these hosts, which have no route to any other network."""
import contextlib, fcntl, functools, os, re, shlex, shutil, signal, sys, tempfile, traceback, types

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "packaging"))
from services import form_cluster, run_on_all # first: it finds the next ones
import hosts, machines
from harness import REPOSITORY, check, run, skip

BUILD = os.environ.get("PAXFS_BUILD", os.path.join(REPOSITORY, "build", "release"))
KEEP = False
TESTS = []
SCRATCH = tempfile.TemporaryDirectory(prefix="paxfs-containers-")

# Removes the named cgroups, retrying while their processes exit.
REMOVE_GROUPS = """
mount -t cgroup2 none /mnt
for group in "$@"; do
    for k in $(seq 50); do
        find "/mnt/$group" -depth -type d -exec rmdir {} + && break
        sleep 0.1
    done
done
"""


def test(function):
    """Register a test, which takes no arguments."""
    TESTS.append(function)
    return function


def require(*programs):
    """Skip the test if the test hosts would lack one of @programs."""
    for program in programs:
        if not shutil.which(program, path="/usr/sbin:/usr/bin"):
            skip("%s is not in /usr/bin or /usr/sbin; see scripts/install-deps containers" % program)


@functools.cache
def installation():
    """A tar file with the result of `cmake --install`."""
    root = os.path.join(SCRATCH.name, "installation")
    run("cmake", "--install", BUILD, "--prefix", "/usr", env=dict(os.environ, DESTDIR=root))
    run("tar", "-C", root, "-cf", root + ".tar", *os.listdir(root))
    return root + ".tar"


class Host(machines.Machine):
    name = None

    def command(self, line):
        """Engines also need the host's name, IPC objects and cgroups."""
        return hosts.enter(self.inside(), "uts", "ipc", "cgroup") + super().command(line)[1:]

    def write(self, path, text):
        self.run("printf %%s %s | install -D -m 644 /dev/stdin %s" % (shlex.quote(text), path))

    def log(self):
        return self.run("journalctl --no-pager -u 'paxfs*'", expect=None).output

    def group(self):
        with open("/proc/%d/cgroup" % self.inside().pid) as f:
            return re.search(r"paxfs-test-\w+", f.read())[0]


def wait_for_inspection(network):
    traceback.print_exc(file=sys.stdout)
    for host in network.hosts:
        print("%s: nsenter --all --target %d" % (host.name, host.inside().pid))
    print("to remove the hosts: kill %d" % os.getpid(), flush=True)
    signal.pause()


@contextlib.contextmanager
def cluster(count):
    """A hosts.Network of host1 (10.0.0.1), host2 and so on, which have one filesystem on /srv/shared."""
    archive, groups = installation(), []
    with tempfile.TemporaryDirectory() as temp, open(machines.__file__) as lock:
        fcntl.flock(lock, fcntl.LOCK_SH) # the packaging tests remove the cgroups of all test hosts
        try:
            with hosts.Network(types.SimpleNamespace(dir=temp + "/test"), count, Host) as network:
                groups = [host.group() for host in network.hosts]
                for k, host in enumerate(network.hosts, 1):
                    host.name = "host%d" % k
                    host.await_boot()
                    host.put(archive, "paxfs.tar")
                    host.write("/etc/hostname", host.name + "\n")
                    host.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
                    host.write("/etc/hosts", "127.0.0.1 localhost\n" +
                               "".join("10.0.0.%d host%d\n" % (n, n) for n in range(1, count + 1)))
                run_on_all(network.hosts, "hostname -F /etc/hostname && mount --make-rshared / && "
                           "tar -C / --no-overwrite-dir -xf paxfs.tar && systemctl daemon-reload")
                try:
                    form_cluster(network.hosts)
                    yield network
                except Exception:
                    if KEEP:
                        wait_for_inspection(network)
                    raise
        finally:
            run("unshare", "--mount", "bash", "-c", REMOVE_GROUPS, "remove", *groups, expect=None)


def code_blocks(heading, page="docs/CONTAINERS.md"):
    """The code blocks between @heading and the next heading of any level."""
    with open(os.path.join(REPOSITORY, page)) as f:
        parts = re.split(r"^##+ %s\n" % re.escape(heading), f.read(), flags=re.M)
    check(len(parts) == 2, '%s has no section "%s"' % (page, heading))
    return re.findall(r"^```\w*\n(.*?)^```", parts[1].split("\n##")[0], re.M | re.S)
