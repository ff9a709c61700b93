"""The README's two commands with few rights, in a copy of the checkout whose builds are stand-ins."""
import contextlib, re, shutil
from pathlib import Path

from harness import BIN, REPOSITORY, check, run, test

NOBODY = "setpriv --reuid 65534 --regid 65534 --clear-groups "
CONTAINER = "setpriv --bounding-set -sys_admin,-net_admin "
# The copy appears in /mnt, where every user can reach it. $1 is the mode of /dev/fuse, or `none`.
ENTER = """set -e; mount --bind "$0" /mnt; cd /mnt; ip link set lo up; mount -t tmpfs none /tmp
if [ "$1" = none ]; then touch /tmp/fuse; else mknod -m "$1" /tmp/fuse c 10 229; fi
mount --bind /tmp/fuse /dev/fuse; env -i PATH=/mnt/stubs:/usr/sbin:/usr/bin HOME=/tmp bash -ec "$2"
"""


def checkout(c):
    top = Path(c.dir)
    for name in "scripts", "tests", "base", "consensus":
        shutil.copytree(Path(REPOSITORY, name), top / name)
    shutil.copy(Path(REPOSITORY, "README.md"), top)
    run("install", "-D", "-t", top / "build/bin", "paxfs", "paxfsd", "mount.paxfs", "paxfs-holder", cwd=BIN)
    (top / "stubs").mkdir()
    for name in "scripts/build", "scripts/install-deps", "stubs/cmake", "stubs/sudo":
        (top / name).write_text("#!/bin/sh\n" + ("exit 1" if name == "stubs/sudo" else "touch /tmp/built"))
    run("chmod", "-R", "a+rx", top)

    def enter(device, script):
        return run("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", ENTER,
                   top, device, script, timeout=100).output
    return contextlib.nullcontext(enter)


@test(needs=checkout)
def the_demo_names_the_remedy_before_it_builds(enter):
    for device, prefix, remedy in (("none", CONTAINER, "--device /dev/fuse --cap-add SYS_ADMIN"),
                                   ("none", "", "mknod"), ("600", NOBODY, "chmod 666 /dev/fuse")):
        output = enter(device, "! %s scripts/demo && [ ! -e /tmp/built ]" % prefix)
        check(remedy in output, output)


@test(needs=checkout)
def the_tests_are_skipped_without_fuse_but_the_gate_fails(enter):
    output = enter("none", CONTAINER + "scripts/test cluster-smoke")
    check(output.count("--privileged") == 1 and re.search(r"\n[1-9]\d skipped\n0 passed, 0 failed\n$", output), output)
    output = enter("none", "! %s scripts/test --gate" % CONTAINER)
    check(output.endswith("\n0 passed, 1 failed\n"), output)


@test(needs=checkout)
def the_user_of_the_demo_can_write_to_its_mount(enter):
    for prefix in NOBODY, "SUDO_UID=65534 SUDO_GID=65534 ":
        enter("666", "{0} scripts/demo; {1} sh -ec 'cd /tmp/paxfs-demo/n2/mnt; touch new; rm -r demo-*'; "
              "{0} build/bin/paxfs dev down --dir /tmp/paxfs-demo --delete".format(prefix, NOBODY))


@test(needs=checkout)
def the_demo_runs_in_a_user_namespace(enter):
    output = enter("666", NOBODY + "--no-new-privs scripts/demo; [ ! -e /tmp/paxfs-demo ]")
    check("running in a user namespace" in output, output)
