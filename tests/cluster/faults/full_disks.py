"""Small disks, and ways to fill them."""
import errno, glob, itertools, mmap, os, time

from files import KIB, MIB, PAGE, errno_of
from harness import Failed, check, run, wait_until

DISK = 200 * MIB


def small(c, size=DISK):
    c.give_disks(size).up()
    wait_until(lambda: c.status(1)["space"]["capacity"], 20, "a capacity")
    return c


def write_until_full(path, sizes, failures):
    """Writes files of @sizes in turn until ENOSPC. Any other error is a failure."""
    os.makedirs(path, exist_ok=True)
    count = 0
    try:
        while True:
            size = sizes[count % len(sizes)]
            with open(os.path.join(path, "f%d" % count), "wb", buffering=0) as f:
                f.write(os.urandom(size))
            count += 1
    except OSError as e:
        if e.errno != errno.ENOSPC:
            failures.append("%s: %s" % (path, e))


def fill_completely(path):
    """Appends to one file until not even a page fits."""
    with open(path, "ab", buffering=0) as f:
        for size in MIB, 64 * KIB, 4 * KIB:
            while not (error := errno_of(f.write, os.urandom(size))):
                pass
            check(error == errno.ENOSPC, "%s: %s" % (path, os.strerror(error)))


def fill_with_reserve(path):
    """Fills the filesystem, and then extends the file through a mapping until the reserve for writebacks is used up."""
    fill_completely(path)
    with open(path, "r+b", buffering=0) as f:
        for offset in itertools.count((os.path.getsize(path) // PAGE + 1) * PAGE, PAGE):
            f.truncate(offset + PAGE)
            with mmap.mmap(f.fileno(), PAGE, offset=offset) as page:
                page[:] = os.urandom(PAGE)
                if error := errno_of(page.flush):
                    check(error == errno.ENOSPC, "%s: %s" % (path, os.strerror(error)))
                    return


def expect_full(path):
    try:
        with open(path, "wb", buffering=0) as f:
            f.write(bytes(MIB))
    except OSError as e:
        check(e.errno == errno.ENOSPC, "%s: %s" % (path, e))
        return
    raise Failed("%s could be written" % path)


def check_df(c):
    """All hosts report the same space once they have applied the same slots."""
    def numbers():
        seen = [os.statvfs(c.mnt(k)) for k in (1, 2, 3)]
        return len({(s.f_blocks, s.f_bavail, s.f_files) for s in seen}) == 1 and seen[0]
    return wait_until(numbers, 5, "one df everywhere")


def check_all_take_part(c):
    for k in (1, 2, 3):
        check("disk_short" not in c.log(k) and "_waits why" not in c.log(k),
              "the disk of n%d was fuller than the capacity says" % k)


def fill_from_outside(c, k, left):
    """Fills the disk with a file beside the state, except for @left bytes."""
    path = c.state(k, "filler")
    with open(path, "wb", buffering=0) as f:
        try:
            while (more := c.disk_usage(k).free - left) > 0:
                if c.filesystem == "ext4":
                    f.write(bytes(256 * KIB))
                else: # XFS would allocate more than is written
                    os.posix_fallocate(f.fileno(), f.seek(0, os.SEEK_END), max(more // 2, 256 * KIB))
        except OSError as e:
            check(e.errno == errno.ENOSPC, str(e))
    return path


def prepare(c):
    c.give_disk(3, 1 << 30)
    c.up()
    open(c.state(3, "paxfsd.log"), "a").close() # `paxfs dev` logs elsewhere, and a full XFS cannot create files
    with open(c.mnt(1, "file"), "w") as f:
        f.write("text")
    check(os.path.exists(c.mnt(3, "file")), "n3 lacks the file")


def is_suspended(c):
    return any(reason["code"] == "disk_short" for reason in (c.status(3) or {}).get("reasons", ()))


def fill(c):
    """The daemon can free blocks meanwhile, so one pass may not suffice."""
    def fill_once():
        if c.filesystem != "ext4": # a failed fallocate() takes nothing there
            try:
                os.rename(fill_from_outside(c, 3, 0), c.state(3, "filler%d" % time.monotonic_ns()))
            except OSError as e: # a full XFS can refuse the new name
                check(e.errno == errno.ENOSPC, e)
        run("sh", "-c", 'f=$0$$; fallocate -l 2G "$f"; sync -f "$f"; '
            'head -c 32M /dev/zero | split -b 4k -a 4 - "$f-"; sync -f "$f"', c.state(3, "filler"), expect=None)
        if c.filesystem != "ext4": # statvfs() counts some blocks that no file can get
            return run("sh", "-c", 'head -c 4k /dev/zero >"$0$$"', c.state(3, "filler-probe"), expect=None).code != 0
        return os.statvfs(c.state(3)).f_bavail == 0
    wait_until(fill_once, 10, "the disk is full")
    wait_until(lambda: is_suspended(c), 10, "n3 is suspended")
    check("suspended until" in str(c.status(3)["reasons"]), "the status does not say when n3 resumes")


def free(c):
    for path in glob.glob(c.state(3, "filler*")):
        os.unlink(path)
