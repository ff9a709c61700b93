"""Every use of a file advances its atime as relatime does, also if the kernel has the data in its page cache."""
import ctypes, mmap, os, shutil, time

from files import fresh, libc, read, write
from harness import check, run, test, wait_until

DAY_NS = 86400 * 10 ** 9
AT_FDCWD, AT_SYMLINK_NOFOLLOW, UTIME_OMIT = -100, 0x100, (1 << 30) - 2
DATA = b"line\n" * 2000


def make_old(path):
    """Sets only the atime, because setting the mtime drops the pages of other hosts."""
    times = (ctypes.c_long * 4)(*divmod(time.time_ns() - 40 * DAY_NS, 10 ** 9), 0, UTIME_OMIT)
    check(libc.utimensat(AT_FDCWD, path.encode(), times, AT_SYMLINK_NOFOLLOW) == 0, "utimensat has failed")


def is_old(path):
    return os.lstat(path).st_atime_ns < time.time_ns() - 30 * DAY_NS


def await_use(path):
    wait_until(lambda: not is_old(path), 30, "the atime of %s advances" % path)


def send(path):
    """Uses the page cache, even through a direct descriptor."""
    with open(path, "rb") as f, open(os.devnull, "wb") as null:
        os.sendfile(null.fileno(), f.fileno(), 0, os.fstat(f.fileno()).st_size)


def cache(here, there, names):
    """Lets the host of @there cache the files @names, and then sets their atimes back by 40 days."""
    for name in names:
        make_old(os.path.join(here, name))
        send(os.path.join(there, name))
    for name in names:
        await_use(os.path.join(here, name))
        make_old(os.path.join(here, name))


def await_earlier_uses(here, there, *used):
    """Waits for the files @used, and for a marker, after which no other use is expected. The marker alone can
    overtake a use that is being repeated, for example because the other host had claimed the directory."""
    for name in used:
        await_use(os.path.join(here, name))
    write(here + "/marker", DATA)
    cache(here, there, ["marker"])
    os.unlink(here + "/marker")


def prepare(c, directory, *names):
    here, there = fresh(c, directory)
    for name in names:
        write(os.path.join(here, name), DATA)
    cache(here, there, names)
    return here, there


def check_cleanup(c):
    here, there = prepare(c, "cleanup", "read", "mapped", "sent", "target", "unused", "written", "backed-up", "listed")
    shutil.copy("/bin/true", here + "/program")
    cache(here, there, ["program"])
    write(here + "/copied", DATA) # the other host has no pages of this one
    for name in "link", "unused-link":
        os.symlink("target", os.path.join(here, name))
    for name in "copied", "link", "unused-link":
        make_old(os.path.join(here, name))

    read(there + "/read")
    read(there + "/link")
    run(there + "/program")
    with open(there + "/mapped", "rb") as f, mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as memory:
        check(memory[:] == DATA, "the mapping differs")
    send(there + "/sent")
    with open(there + "/copied", "rb") as f, open(there + "/copy", "wb") as copy:
        os.copy_file_range(f.fileno(), copy.fileno(), len(DATA))
    with open(there + "/written", "ab") as f:
        f.write(b"more")
    with open(os.open(there + "/backed-up", os.O_RDONLY | os.O_NOATIME), "rb") as f, open(there + "/copy", "wb") as copy:
        check(f.read() == DATA, "the file differs")
        os.copy_file_range(f.fileno(), copy.fileno(), len(DATA), 0)
    os.stat(there + "/listed")

    await_earlier_uses(here, there, "copied", "link", "mapped", "program", "read", "sent", "target")
    run("find", here, "!", "-type", "d", "-atime", "+30", "-delete")
    left = sorted(os.listdir(here))
    check(left == ["copied", "copy", "link", "mapped", "program", "read", "sent", "target"], left)


def check_open_files(c):
    here, there = prepare(c, "kept", "plain", "examined", "idle")
    with open(there + "/plain", "rb") as plain, open(there + "/examined", "rb") as examined, open(there + "/idle", "rb") as idle:
        for name in "plain", "examined", "idle":
            await_use(os.path.join(here, name))
            make_old(os.path.join(here, name))
        os.pread(plain.fileno(), 100, 0)
        for f in examined, idle: # the kernel would then need no request for a read
            for _ in range(3):
                os.stat(f.name)
                os.fstat(f.fileno())
        os.pread(examined.fileno(), 100, 0)
        await_earlier_uses(here, there, "plain", "examined")
        old = [name for name in sorted(os.listdir(here)) if is_old(os.path.join(here, name))]
        check(old == ["idle"], old)


@test(shared=True)
def a_cleanup_by_atime_spares_the_files_that_were_used_in_any_way(c):
    check_cleanup(c)


@test(shared=True)
def a_file_that_stays_open_counts_when_it_is_read(c):
    check_open_files(c)


@test()
def reads_from_the_page_cache_count_with_cache_pages(c):
    c.mount_with(2, "cache=pages")
    check_cleanup(c)
    check_open_files(c)


@test(shared=True)
def a_link_counts_when_it_is_followed_although_the_kernel_has_its_target(c):
    here, there = fresh(c, "links")
    names = "followed", "listed-and-followed", "listed"
    for name in names:
        os.symlink(".", os.path.join(here, name))
        make_old(os.path.join(here, name))
        os.stat(os.path.join(there, name))
    for name in names:
        await_use(os.path.join(here, name))
        make_old(os.path.join(here, name))
    time.sleep(0.5) # at least the lifetime of a cached name
    os.stat(there + "/followed")
    check(all(is_old(os.path.join(there, name)) for name in os.listdir(there) if name != "followed"), "lstat counts")
    os.stat(there + "/listed-and-followed")
    await_earlier_uses(here, there, "followed", "listed-and-followed")
    check(is_old(here + "/listed"), "a link that was only listed counts as used")


@test(shared=True)
def a_read_counts_although_a_write_follows_immediately(c):
    here, there = fresh(c, "counter")
    write(here + "/counter", b"1")
    make_old(here + "/counter")
    with open(there + "/counter", "r+b", buffering=0) as f:
        f.read()
        f.write(b"2")
    await_use(here + "/counter")


@test(shared=True, limit=300)
def thousands_of_files_that_are_read_together_all_count(c):
    here, there = fresh(c, "many")
    names = [str(i) for i in range(2200)]
    for name in names:
        os.symlink("x", os.path.join(here, name))
        make_old(os.path.join(here, name))
    for name in sorted(names, key=lambda name: os.lstat(os.path.join(there, name)).st_ino % 1024):
        os.readlink(os.path.join(there, name))
    wait_until(lambda: not any(is_old(os.path.join(here, name)) for name in names), 60, "all atimes advance")


@test()
def repeated_reads_and_mounts_without_atimes_write_nothing(c):
    here, there = c.mnt(1, "dir"), c.mnt(2, "dir")
    os.mkdir(here)
    write(here + "/file", DATA)
    os.symlink("file", here + "/link")
    cache(here, there, ["file"])
    make_old(here + "/link")
    for options in "noatime", "ro":
        c.mount_with(3, options)
        for _ in range(3):
            read(c.mnt(3, "dir", "link"))
    c.mount_with(3, "rw")
    await_earlier_uses(here, c.mnt(3, "dir"))
    check(is_old(here + "/file") and is_old(here + "/link"), "a mount without atimes has advanced one")

    read(there + "/link")
    await_earlier_uses(here, there, "file", "link")
    times = lambda: [os.lstat(here + name).st_atime_ns for name in ("/file", "/link")]
    before = times()
    for _ in range(100):
        read(there + "/link")
    await_earlier_uses(here, there)
    check(not is_old(here + "/file") and times() == before, "relatime allows one update: %s, %s" % (before, times()))


@test(shared=True)
def a_backup_that_restores_the_atimes_does_not_count_as_a_use(c):
    names = ["file%d" % n for n in range(20)]
    here, there = prepare(c, "preserved", *names)
    run("tar", "--atime-preserve", "-cf", c.node(1) + "/preserved.tar", "-C", there, *names)
    await_earlier_uses(here, there)
    used = [name for name in names if not is_old(os.path.join(here, name))]
    check(not used, "the atime that tar has restored is lost: %s" % used)
