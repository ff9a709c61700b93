"""Run the programs of the arm64 package under qemu-user, in a cluster with two native hosts.

Needs root, scripts/build and `scripts/package arm64`. Emulation shows neither weak memory ordering nor large pages;
tests/cluster/operation/test_systems.py imitates the latter."""
import contextlib, glob, os, shlex, shutil, signal

import harness
from harness import CONSECUTIVE, PAXFS, REPOSITORY, check, run, test, wait_until

STEPS = CONSECUTIVE
SYSROOT = os.path.join(REPOSITORY, "build", "arm64-sysroot")
ARM = 3 # the number of the emulated host
DATA = os.urandom(300000)


def package():
    path, = glob.glob(os.path.join(REPOSITORY, "build", "package", "*_arm64.deb"))
    return path


class Host:
    """The emulated host. Its daemon is started by native copies of paxfs and paxfs-holder, because an emulated
    program cannot execute another one without a change to the machine's binfmt_misc."""
    def __init__(self, c, root):
        self.c, self.bin = c, os.path.join(root, "bin")
        self.programs = os.path.join(root, "package", "usr", "sbin")
        run("dpkg-deb", "--extract", package(), os.path.join(root, "package"))
        os.mkdir(self.bin)
        for name in "paxfs", "paxfs-holder":
            shutil.copy(os.path.join(harness.BIN, name), self.bin)
        with open(os.path.join(self.bin, "paxfsd"), "w") as f:
            f.write('#!/bin/bash\nexec -a paxfsd %s "$@"\n' % shlex.join(self.command("paxfsd")))
            os.fchmod(f.fileno(), 0o755)

    def command(self, program):
        """qemu keeps a table of all mapped pages, so the address space must be small."""
        return ["qemu-aarch64", "-cpu", "cortex-a72", "-R", "64G", "-L", SYSROOT, os.path.join(self.programs, program)]

    def paxfs(self, *arguments):
        return run(*self.command("paxfs"), *arguments)

    def start(self, k=ARM):
        run(os.path.join(self.bin, "paxfs"), "dev", "start", "n%d" % k, "--dir", self.c.dir)
        program = os.readlink("/proc/%d/exe" % self.c.pid(k))
        check("qemu-aarch64" in program, "the daemon is %s" % program)


def emulated_host(c):
    return contextlib.nullcontext(Host(c, harness.scratch_directory()))


def write(c, k, name):
    with open(c.mnt(k, name), "wb") as f:
        f.write(DATA)
        f.flush()
        os.setxattr(f.fileno(), "user.name", name.encode())
        os.fsync(f.fileno())


def check_file(c, k, name):
    with open(c.mnt(k, name), "rb") as f:
        check(f.read() == DATA, "%s has other data on n%d" % (name, k))
    check(os.getxattr(c.mnt(k, name), "user.name") == name.encode(), "%s has another attribute on n%d" % (name, k))


@test(needs=emulated_host)
def the_package_is_for_arm64_and_names_its_libraries(arm):
    fields = run("dpkg-deb", "--field", package(), "Architecture", "Depends", "Built-Using").output
    for word in "Architecture: arm64", "libc6", "libfuse3-", "Built-Using: lmdb (= ", "libssl3", "fuse3, mount":
        check(word in fields, "%s is missing in %s" % (word, fields))
    for program in "paxfs", "paxfsd", "mount.paxfs", "paxfs-holder":
        check("aarch64" in run("file", "--brief", os.path.join(arm.programs, program)).output, program)


@test(needs=emulated_host)
def an_arm64_daemon_opens_the_store_and_log_of_a_native_one(arm):
    c = arm.c
    c.up()
    write(c, ARM, "before")
    c.stop(ARM)
    write(c, 1, "meanwhile")
    arm.start()
    check_file(c, ARM, "before")
    check_file(c, ARM, "meanwhile")


@test(needs=emulated_host)
def changes_pass_in_both_directions(arm):
    c = arm.c
    for writer, reader in (ARM, 1), (2, ARM):
        name = "from%d" % writer
        write(c, writer, "new")
        os.setxattr(c.mnt(writer, "new"), "user.name", name.encode())
        os.rename(c.mnt(writer, "new"), c.mnt(writer, name))
        check_file(c, reader, name)
        check(not os.path.exists(c.mnt(reader, "new")), "the old name still exists on n%d" % reader)


@test(needs=emulated_host)
def the_arm64_host_completes_a_majority(arm):
    c = arm.c
    c.stop(1)
    write(c, 2, "majority")
    c.start(1)
    check_file(c, 1, "majority")


@test(needs=emulated_host)
def it_compacts_its_store_and_recovers_from_a_crash(arm):
    c = arm.c
    arm.paxfs("compact", "--state", c.state(ARM))
    write(c, ARM, "compacted")
    c.signal(ARM, signal.SIGKILL)
    wait_until(lambda: not c.pid(ARM), 10, "the end of the daemon")
    arm.start()
    check_file(c, ARM, "compacted")
    c.check_equal()


@test(needs=emulated_host)
def backups_and_stores_are_portable(arm):
    c = arm.c
    for k, make, restore in (ARM, arm.paxfs, lambda *words: run(PAXFS, *words)), \
                            (1, lambda *words: run(PAXFS, *words), arm.paxfs):
        backup, state = os.path.join(c.dir, "backup%d" % k), os.path.join(c.dir, "restored%d" % k)
        make("backup", backup, "--state", c.state(k))
        restore("restore", backup, "--new-cluster", "--state", state, "--listen", "127.0.0.6:%d" % c.port)
        make("fsck", state)
    c.stop(ARM)
    c.start(ARM)
    check_file(c, ARM, "compacted")
    c.check_equal()
    c.check_no_assertion()


@test(needs=emulated_host)
def an_arm64_arbiter_completes_a_majority(arm):
    c = arm.c
    k = c.replace(ARM, "--arbiter")
    c.stop(k)
    arm.start(k)
    c.kill(1)
    write(c, 2, "arbiter")
    c.kill(2)
    c.start(1)
    check_file(c, 1, "arbiter")
