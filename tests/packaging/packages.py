"""The Debian package under test, and machines that have a copy of it."""
import contextlib, glob, os, subprocess

from harness import REPOSITORY, run, scratch_directory
from machines import bare_network


def output(*command, **more):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          stdin=subprocess.DEVNULL, timeout=240, **more)
    return done.returncode, done.stdout


@contextlib.contextmanager
def package(_):
    """For a test's `needs`: the path in $PAXFS_PACKAGE, or else that of the result of scripts/package."""
    path = os.environ.get("PAXFS_PACKAGE")
    if not path:
        run(os.path.join(REPOSITORY, "scripts/package"), timeout=240)
        architecture = run("dpkg", "--print-architecture").output.strip()
        path, = glob.glob(os.path.join(REPOSITORY, "build/package/*_%s.deb" % architecture))
    yield os.path.abspath(path)


def as_later_version(package, directory):
    """Repack @package with a higher version number."""
    later = os.path.join(directory, "later.deb")
    run("dpkg-deb", "-R", package, directory + "/new")
    run("sed", "-i", "s/^Version: .*/&+later/", directory + "/new/DEBIAN/control")
    run("dpkg-deb", "--root-owner-group", "-Znone", "-b", directory + "/new", later)
    return later


@contextlib.contextmanager
def network(count, package):
    """Machines with the package in /root, as paxfs.deb and, with a higher version, as later.deb."""
    later = as_later_version(package, scratch_directory())
    with bare_network(count) as cluster:
        for machine in cluster:
            machine.put(package, "paxfs.deb")
            machine.put(later, "later.deb")
        yield cluster
