"""Installations on other distributions, such as `cmake --install` and the RPM package, on test machines
(machines.py)."""
import glob, os, re, shlex, shutil, tempfile

import below_floor
from harness import REPOSITORY, check, run, test
from machines import bare_network, service
from packages import network, package

# Debian's rpm lacks these macros of Fedora. The build is not optimized, which saves a minute.
RPM_MACROS = ["cmake cmake -B out -G Ninja -DCMAKE_INSTALL_PREFIX=%{_prefix} -DBUILD_SHARED_LIBS=ON "
              "-DCMAKE_BUILD_TYPE=Debug -DCMAKE_C_FLAGS_DEBUG=-O0",
              "cmake_build cmake --build out", "cmake_install DESTDIR=%{buildroot} cmake --install out",
              "_unitdir /usr/lib/systemd/system"]


def build_tree(package):
    """The CMake build that @package was made from."""
    return os.path.join(REPOSITORY, "build/package-" + run("dpkg-deb", "--field", package, "Architecture").output.strip())


def check_installation(machine, prefix):
    """Mounts a new filesystem at /srv/shared, and again after a reboot."""
    for page in "1 paxfs-when-active", "7 paxfs", "8 paxfs", "8 paxfsd", "8 mount.paxfs":
        machine.run("man -w %s | grep ^%s/" % (page, prefix))
    machine.run("{0}/bin/paxfs-when-active --help && test -f {0}/share/paxfs/failover.conf".format(prefix))
    machine.run("source %s/share/bash-completion/completions/paxfs && complete -p paxfs" % prefix)
    machine.run("export PATH={0}/bin:/usr/bin; paxfs init && paxfs mount /srv/shared --update-fstab && "
                "echo kept >/srv/shared/file".format(prefix))
    machine.reboot()
    machine.run("systemctl is-active paxfsd && systemctl is-active srv-shared.mount && grep kept /srv/shared/file")
    machine.run("systemctl start paxfs-check && systemctl start paxfs-check")
    machine.run("mount -o remount,ro /srv/shared && ! touch /srv/shared/file && mount -o remount,rw /srv/shared")
    check(prefix + "/sbin/paxfsd " in service(machine, "ExecStart")[0], "the unit runs another program")


@test(needs=package, limit=600)
def cmake_install_alone_gives_a_working_installation(package):
    tree = build_tree(package)
    install = shlex.join([shutil.which("cmake"), "--install", tree])
    with tempfile.TemporaryDirectory() as temp, bare_network(1) as (machine,):
        # The machine does not see a checkout that is on another filesystem or in /tmp.
        with open(os.path.join(tree, "packaging", "cmake_install.cmake")) as f:
            documents = re.findall(r'"(/[^"]*\.md)"', f.read())
        run("tar", "-cPf", temp + "/tree.tar", "--exclude=*.[oa]", tree, *documents,
            *(os.path.join(REPOSITORY, name) for name in ("packaging", "docs", "LICENSE")))
        machine.await_boot() # which empties /tmp
        machine.put(temp + "/tree.tar", "tree.tar")
        machine.put(package, "paxfs.deb")
        machine.run("tar -xPf tree.tar && dpkg -i paxfs.deb")
        check("another installation" in machine.run(install).output, "no warning about the package")
        machine.run("test ! -L /sbin/mount.paxfs && dpkg -P paxfs")

        # As on Fedora and Arch Linux, sbin is a link to bin.
        machine.run("mkdir -p /opt/p/bin && ln -s bin /opt/p/sbin && %s --prefix /opt/p && /opt/p/bin/paxfs --version && "
                    "test ! -e /sbin/mount.paxfs" % install)

        machine.run("{0} && {0} && cp {1}/install_manifest.txt .".format(install, shlex.quote(tree)))
        check_installation(machine, "/usr/local")
        left = machine.run("/usr/local/bin/paxfs stop >/dev/null && xargs rm <install_manifest.txt && "
                           "find /usr/local/{bin,sbin,lib/systemd} /sbin/ -name '*paxfs*'").output
        check(not left, "not in the manifest: %s" % left)


def build_rpms(version, temp):
    """Builds the package as its spec describes, and packs the same files again as the next release.
    The RPM database of Debian is empty, so all commands need --nodeps."""
    os.mkdir(temp + "/lmdb")
    run(os.path.join(REPOSITORY, "tests/packaging/lmdb-source"), temp + "/lmdb", timeout=300)
    archive = "%s/paxfs-%s.tar.gz" % (temp, version)
    run("tar", "-czf", archive, "-C", REPOSITORY, "--exclude=./.git", "--exclude=./build",
        "--transform=s,^\\.,paxfs-%s,S" % version, ".")
    macros = RPM_MACROS + ["_topdir " + temp, "lmdb_source %s/lmdb/libraries/liblmdb" % temp]
    rpmbuild = ["rpmbuild", "--nodeps", "--noclean"] + ["--define=" + macro for macro in macros]
    run(*rpmbuild, "-tb", archive, timeout=600)
    run(*rpmbuild, "-tb", "--noprep", "--define=dist .later", archive, timeout=600)
    return [glob.glob("%s/RPMS/*/paxfs-%s-%s.%s.rpm" % (temp, version, release, os.uname().machine))[0]
            for release in ("1", "1.later")]


@test(needs=package, limit=600)
def the_rpm_package_is_built_installed_upgraded_and_removed(package):
    version = run("dpkg-deb", "--field", package, "Version").output.strip()
    with open(os.path.join(REPOSITORY, "packaging/paxfs.spec")) as spec:
        check(["Version:", version] in map(str.split, spec), "packaging/paxfs.spec must have version " + version)
    with tempfile.TemporaryDirectory() as temp:
        rpm, later = build_rpms(version, temp)
        needs = run("rpm", "--query", "--requires", "--dbpath", temp + "/db", "--package", rpm).output
        check("libfuse3.so" in needs and "lmdb" not in needs, needs)
        with bare_network(1) as (machine,):
            machine.put(rpm, "paxfs.rpm")
            machine.put(later, "later.rpm")
            printed = machine.run("rpm --install --nodeps paxfs.rpm && rpm --verify --nodeps paxfs").output
            check("scriptlet" not in printed, printed)
            check_installation(machine, "/usr")
            machine.run("systemctl is-active paxfs-check.timer")

            printed = machine.run("exec 5>/srv/shared/open && rpm --upgrade --nodeps later.rpm && echo x >&5").output
            check("restarted: paxfsd now has pid %d" % machine.daemon() in printed, "not restarted: %s" % printed)
            check("fstab" not in printed and "scriptlet" not in printed, printed)

            printed = machine.run("rpm --erase paxfs").output
            check("/etc/fstab still lists /srv/shared" in printed and "purge" not in printed, printed)
            left = machine.run("pgrep -a paxfs; findmnt -t fuse.paxfs; "
                               "find /usr/{bin,sbin,lib/systemd,share} -name '*paxfs*'").output
            check(not left, "left behind: %s" % left)
            machine.run("rpm --install --nodeps later.rpm && grep kept /srv/shared/file")
        with below_floor.hosts(1, package) as (machine,):
            machine.put(rpm, "paxfs.rpm")
            below_floor.add_state(machine, "n1")
            machine.run("paxfs start")
            below_floor.check_refused(machine, "rpm --install --nodeps paxfs.rpm", "runs at feature level 15")


@test(needs=package, limit=600)
def the_package_is_purged_on_a_system_without_chattr(package):
    """A minimal Debian 13 has no e2fsprogs."""
    with network(1, package) as (machine,):
        printed = machine.run("dpkg -i paxfs.deb && paxfs init && paxfs mount /srv/shared --update-fstab && "
                              "rm /usr/bin/chattr && dpkg -P paxfs && ! grep paxfs /etc/fstab").output
        check("chattr -i /srv/shared" in printed, "no remedy: %s" % printed)
