"""One cluster of the archive, the Debian package of the last release, and the arm64 archive under qemu-user."""
import glob, os

import hosts
from harness import REPOSITORY, check, run, scratch_directory, test, wait_until
from machines import bare_network, run_on_all, writing
from packages import archive, archive_path, unpack

LAST = "64ef75f8"
QEMU = "qemu-aarch64 -cpu cortex-a72 -R 64G" # see tests/arm64
# An emulated program cannot execute another one without a change to the machine's binfmt_misc, so native programs
# start the arm64 daemon. Its state directory has no unit, because the unit's limits would stop qemu.
EMULATE = """cd archive/files && mkdir arm64 && cp /root/arm64/files/sbin/paxfsd arm64 && rm sbin/paxfsd &&
printf '#!/bin/bash\\nexec -a paxfsd %s /usr/local/arm64/paxfsd "$@"\\n' | install /dev/stdin sbin/paxfsd &&
find . ! -type d -printf '%%P\\n' | xargs sha256sum >../SHA256SUMS""" % QEMU


def released_package():
    programs = run(os.path.join(REPOSITORY, "tests/compat/build"), LAST, "paxfs-csi", "paxfs-docker", timeout=900)
    folder = scratch_directory()
    run("cpack", "--config", programs.output.splitlines()[-1] + "/../CPackConfig.cmake", "-B", folder, timeout=300)
    return glob.glob(folder + "/*.deb")[0]


@test(needs=archive, limit=1200)
def a_mixed_cluster_upgrades_under_load(archive):
    with bare_network(3) as cluster:
        packaged, native, arm = cluster
        for machine in cluster:
            machine.await_boot()
            unpack(machine, archive)
        unpack(arm, archive_path("arm64"), "arm64")
        arm.run(EMULATE)
        packaged.put(released_package(), "paxfs.deb")
        invitations = hosts.joining_lines(packaged.run("dpkg -i paxfs.deb && paxfs init").output)
        native.run("archive/install && " + invitations[0])
        arm.run("archive/install && %s --state /var/lib/arm && paxfs start --state /var/lib/arm" % invitations[1])
        run_on_all([packaged, native], "paxfs mount /srv/shared --update-fstab")
        arm.run(QEMU + " arm64/files/sbin/paxfs mount /var/lib/arm /srv/shared --update-fstab")
        wait_until(lambda: native.status()["membership"]["voters_up"] == 3, 60, "all hosts vote")
        old = packaged.run("paxfs --version").output.split()[1]
        check(old + " on n1" in native.run("paxfs upgrade", expect=None).output, "n1 does not run the release")

        with writing(native, cluster, "native"), writing(arm, cluster, "arm"):
            with writing(packaged, cluster, "packaged"):
                for machine in native, arm:
                    before = machine.daemon()
                    machine.run("paxfs status --can-stop --wait 60 && archive/install", timeout=120)
                    check(machine.daemon() not in (0, before), "the daemon was not restarted")
            packaged.run("archive/install", expect=1)
            packaged.run("paxfs status --can-stop --wait 60 && apt remove -y paxfs && archive/install && "
                         "dpkg --purge paxfs", timeout=120)
            packaged.reboot()
        arm.run("readlink /proc/%d/exe | grep qemu-aarch64" % arm.daemon())
        arm.run("cp archive.tar.gz /srv/shared") # large enough for the vector code of the hash
        run_on_all(cluster, "cmp archive.tar.gz /srv/shared/archive.tar.gz && paxfs status --wait 60")
        new = native.run("paxfs --version").output.split()[1] # that of the release, until the version is raised
        versions = native.run("paxfs upgrade finish && paxfs upgrade").output
        check(old == new or old not in versions, "a host runs the release")
        arm.run(QEMU + " arm64/files/sbin/paxfs verify")
