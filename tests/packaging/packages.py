"""The Debian package and the static archive under test, and machines that have a copy of them."""
import contextlib, glob, os, subprocess

from harness import REPOSITORY, check, run, scratch_directory
from machines import bare_network
from releases import COMPAT, LAST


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


def archive_path(architecture=None):
    """The archive in the folder of $PAXFS_PACKAGE, or else the result of `scripts/package static`."""
    folder = os.path.dirname(os.environ.get("PAXFS_PACKAGE", os.path.join(REPOSITORY, "build/package/")))
    architecture = architecture or run("dpkg", "--print-architecture").output.strip()
    paths = glob.glob(os.path.join(os.path.abspath(folder), "paxfs-*-linux-%s.tar.gz" % architecture))
    check(paths, "%s has no archive; run: scripts/package static %s" % (folder, architecture))
    return paths[0]


def archive(_):
    """For a test's `needs`."""
    return contextlib.nullcontext(archive_path())


def released_archive(commit):
    """The archive of a release, as the scripts of that release build it."""
    return run(os.path.join(REPOSITORY, "tests/packaging/released-archive"), commit, timeout=1200).output.splitlines()[-1]


def as_last_release(package, directory):
    """Repack @package with the daemon, the commands and the scripts of the last release, and a lower version."""
    programs = run(os.path.join(COMPAT, "build"), LAST, timeout=600).output.splitlines()[-1]
    released = os.path.join(directory, "released.deb")
    run("dpkg-deb", "-R", package, directory + "/released")
    run("bash", "-ec", """cp "$0"/{paxfs,paxfsd,paxfs-holder,mount.paxfs} usr/sbin; rm DEBIAN/md5sums
        for script in preinst postinst prerm postrm; do
            git -c safe.directory="$1" -C "$1" show "$2:packaging/$script" >DEBIAN/$script
        done
        sed -i 's/^Version: .*/&~released/' DEBIAN/control""", programs, REPOSITORY, LAST, cwd=directory + "/released")
    run("dpkg-deb", "--root-owner-group", "-Znone", "-b", directory + "/released", released)
    return released


def unpack(machine, archive, name="archive"):
    """Unpacks @archive as the directory /root/@name."""
    machine.put(archive, name + ".tar.gz")
    machine.run("mkdir {0} && tar -xf {0}.tar.gz -C {0} --strip-components=1".format(name))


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
