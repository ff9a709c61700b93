"""Systems with large memory pages, a small address space or another kernel (support/other_system.c)."""
import errno, glob, os, shutil, struct, time

from harness import MOUNT, PAXFS, check, run, test, wait_until
from kernels import kernel, require_cache_none, system

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30


def up(c, env):
    c.dev("up", c.nodes, "--base", c.port, env=env)


def page_size(path):
    with open(path, "rb") as f:
        return struct.unpack_from("I", f.read(44), 40)[0]


def store_page_size(c, k):
    path, = glob.glob(c.state(k, "store.*", "data.mdb"))
    return page_size(path)


@test(up=False, nodes=1)
def extended_attributes_that_overflow_a_large_page_are_stored(c):
    """With 16 KiB pages, LMDB before 0.9.30 cannot split the page that holds these records."""
    env = system(c, page_size=16 * KIB)
    up(c, env)
    values = {"user.%s%02d" % (letter, i): b"v" * size for letter, size in (("a", 1), ("b", 940)) for i in range(16)}
    values["user.b07x"] = b"v" * 980
    with open(c.mnt(1, "file"), "w") as f:
        for name, value in values.items():
            os.setxattr(f.fileno(), name, value)
    c.stop(1)
    c.start(1, env=env)
    check({name: os.getxattr(c.mnt(1, "file"), name) for name in values} == values, "the attributes differ")


@test(up=False, nodes=1)
def the_store_and_the_write_buffer_have_small_pages_on_a_system_with_large_ones(c):
    env = system(c, page_size=64 * KIB)
    up(c, env)
    os.mkdir(c.mnt(1, "dir"))
    check(store_page_size(c, 1) == 4 * KIB, "the store has pages of %d bytes" % store_page_size(c, 1))
    buffers = []
    for fd in glob.glob("/proc/%d/fd/*" % c.pid(1)):
        try:
            if os.readlink(fd).endswith("ahead (deleted)"):
                buffers.append(page_size(fd))
        except FileNotFoundError: # closed meanwhile
            pass
    check(set(buffers) == {4 * KIB}, "the write buffer has pages of %s bytes" % buffers)
    run(PAXFS, "compact", "--state", c.state(1))
    c.stop(1)
    check(store_page_size(c, 1) == 4 * KIB, "the compacted store has pages of %d bytes" % store_page_size(c, 1))
    run(PAXFS, "fsck", c.state(1), env=env)


@test(up=False, nodes=1)
def a_small_map_limits_the_capacity_and_a_full_filesystem_can_be_emptied(c):
    up(c, system(c, map_mib=64))
    capacity = wait_until(lambda: c.status(1)["space"]["capacity"], 20, "a capacity")
    check(32 * MIB < capacity < 64 * MIB, "the capacity is %d bytes" % capacity)
    try:
        with open(c.mnt(1, "file"), "wb", buffering=0) as f:
            for _ in range(64):
                f.write(bytes(MIB))
        check(False, "the file is larger than the map")
    except OSError as e:
        check(e.errno == errno.ENOSPC, "the write failed with %s" % e)
    os.unlink(c.mnt(1, "file"))
    with open(c.mnt(1, "next"), "wb", buffering=0) as f:
        f.write(bytes(MIB))


@test(nodes=1)
def compaction_keeps_the_size_of_the_map_in_a_small_address_space(c):
    def map_size():
        with open("/proc/%d/maps" % c.pid(1)) as f:
            start, end = next(line for line in f if line.endswith("/data.mdb\n")).split()[0].split("-")
        return int(end, 16) - int(start, 16)

    c.stop(1)
    run("prlimit", "--as=%d" % (340 * GIB), PAXFS, "dev", "start", "n1", "--dir", c.dir)
    os.mkdir(c.mnt(1, "dir"))
    before = map_size()
    run(PAXFS, "compact", "--state", c.state(1))
    check(before == map_size() == 128 * GIB, "the map had %d bytes and has %d" % (before, map_size()))


@test(up=False, nodes=1)
def the_map_is_found_beside_a_mapped_file_with_the_same_inode_number(c):
    def is_advised():
        with open("/proc/%d/smaps" % c.pid(1)) as f:
            return "rr" in f.read().partition("/data.mdb\n")[2].partition("VmFlags:")[2].split("\n")[0].split()

    state, other = c.state(1), os.path.join(c.dir, "other")
    for path in state, other:
        os.makedirs(path)
        run("mount", "-t", "tmpfs", "-o", "mode=700", "none", path)
    try:
        up(c, os.environ)
        check(is_advised(), "the map does not have MADV_RANDOM")
        c.stop(1)
        number = os.stat(c.state(1, "store.1", "data.mdb")).st_ino
        for i in range(number):
            open(os.path.join(other, str(i)), "w").close()
        twin, = (entry.path for entry in os.scandir(other) if entry.inode() == number)
        os.rename(twin, other + "/paxfsd")
        for program in "paxfs", "paxfsd", "paxfs-holder", "mount.paxfs":
            shutil.copy(os.path.join(os.path.dirname(PAXFS), program), other)
        run(other + "/paxfs", "dev", "start", "n1", "--dir", c.dir)
        check(is_advised(), "the daemon has taken a different mapping for the store")
        c.stop(1)
    finally:
        run("umount", "-l", state, other)


@test(up=False, nodes=1)
def a_libfuse_without_custom_io_mounts_and_keeps_the_mount_in_a_restart(c):
    up(c, system(c, no_custom_io=1))
    check(os.path.ismount(c.mnt(1)), "nothing is mounted")
    with open(c.mnt(1, "file"), "w+b", buffering=0) as f:
        f.write(b"before ")
        run(PAXFS, "restart", "--state", c.state(1))
        f.write(b"after")
        check(os.pread(f.fileno(), 99, 0) == b"before after", "the open file has lost data")


def kernel_findings(c, k):
    output = run(PAXFS, "doctor", "--state", c.state(k), expect=None).output
    lines = [line for line in output.splitlines() if line.split()[1:2] == ["kernel"]]
    check(all(line.startswith("ok ") for line in lines), "a limit of the kernel changes the exit code: " + output)
    return "\n".join(lines)


@test(up=False)
def a_kernel_that_keeps_negative_names_is_detected_and_another_hosts_new_file_exists(c):
    up(c, system(c, names=1))
    for attempt in range(10):
        os.mkdir(c.mnt(1, str(attempt)))
    time.sleep(2) # missing names are cached only in a directory that has not changed recently
    for attempt in range(10):
        name = "%d/ready" % attempt
        for _ in range(3):
            check(not os.path.exists(c.mnt(2, name)), "the file exists too early")
        open(c.mnt(1, name), "w").close()
        check(os.path.exists(c.mnt(2, name)), "n2 does not see " + name)
    run(PAXFS, "restart", "--state", c.state(2))
    found = c.status(2)["mount"]["kernel"]
    check(found["names_probed"] and not found["caches_names"], "after a restart: %s" % found)
    check("may cache no names" in kernel_findings(c, 2), kernel_findings(c, 2))


@test(up=False, nodes=1)
def a_kernel_whose_invalidation_passes_a_lookup_caches_no_names(c):
    up(c, system(c, names=2))
    found = wait_until(lambda: c.status(1)["mount"].get("kernel"), 10, "FUSE_INIT")
    check(found["names_probed"] and not found["caches_names"], found)


@test(up=False, nodes=1)
def doctor_names_the_limits_of_the_kernel_that_the_daemon_has_found(c):
    up(c, system(c, no_resend=1))
    os.listdir(c.mnt(1))
    check("a crash of the daemon breaks all open files" in kernel_findings(c, 1), kernel_findings(c, 1))
    c.stop(1)
    c.start(1)
    os.listdir(c.mnt(1))
    findings = kernel_findings(c, 1)
    check("was tested" in findings and ("crash" in findings) == (kernel() < (6, 9)), findings)
    check((6, 19) <= kernel() <= (7, 1) or "no names" not in findings, findings)


@test(nodes=1)
def the_probe_of_names_has_the_same_results_under_yama(c):
    """A probe that reaches its time limit has no result."""
    def results():
        found = wait_until(lambda: c.status(1)["mount"].get("kernel"), 10, "FUSE_INIT")
        return found["names_probed"], found["caches_names"]

    for fault, expected in (0, results()), (2, (True, False)):
        c.stop(1)
        c.start(1, env=system(c, no_attach=1, names=fault))
        check(results() == expected, "with fault %d: %s" % (fault, results()))


@test(nodes=1)
def cache_none_depends_on_the_kernels_flag_and_without_the_probe_on_its_version(c):
    require_cache_none()
    run("umount", c.mnt(1))
    mount = MOUNT, c.state(1), c.mnt(1), "-o", "cache=none"
    for refused in (run(*mount, env=system(c, no_mmap=1), expect=1),
                    run("setarch", "--uname-2.6", "setpriv", "--bounding-set", "-sys_admin", *mount, expect=1)):
        check("needs Linux 6.6" in refused.output, refused.output)
    run("setarch", "--uname-2.6", *mount)
    os.mkdir(c.mnt(1, "dir"))
