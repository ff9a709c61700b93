"""Test hosts with systemd (tests/packaging/machines.py), on which paxfs is installed from a build directory.
Container engines run only inside these hosts, which have no route to any other network."""
import contextlib, functools, os, re, shlex, shutil

import hosts, machines
from harness import REPOSITORY, check, run, scratch_directory, skip
from machines import form_cluster, run_on_all

BUILD = os.environ.get("PAXFS_BUILD", os.path.join(REPOSITORY, "build", "release"))


def require(*programs):
    """Skip the test if the test hosts would lack one of @programs."""
    for program in programs:
        if not shutil.which(program, path="/usr/sbin:/usr/bin"):
            skip("%s is not in /usr/bin or /usr/sbin; see scripts/install-deps containers" % program)


@functools.cache
def installation():
    """A tar file with the result of `cmake --install`. That also writes to the build directory, so it takes a lock."""
    root = os.path.join(scratch_directory(), "installation")
    run("flock", BUILD, "cmake", "--install", BUILD, "--prefix", "/usr", env=dict(os.environ, DESTDIR=root))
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


@contextlib.contextmanager
def cluster(count):
    """A hosts.Network of host1 (10.0.0.1), host2 and so on, which have one filesystem on /srv/shared."""
    archive = installation()
    with machines.powered(count, Host) as network:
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
        form_cluster(network.hosts)
        yield network


def code_blocks(heading, page="docs/CONTAINERS.md"):
    """The code blocks between @heading and the next heading of any level."""
    with open(os.path.join(REPOSITORY, page)) as f:
        parts = re.split(r"^##+ %s\n" % re.escape(heading), f.read(), flags=re.M)
    check(len(parts) == 2, '%s has no section "%s"' % (page, heading))
    return re.findall(r"^```\w*\n(.*?)^```", parts[1].split("\n##")[0], re.M | re.S)
