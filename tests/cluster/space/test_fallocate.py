"""`fallocate` reserves space, so that later writes into its range succeed on any host."""
import errno, mmap, os, random, shutil
from concurrent.futures import ThreadPoolExecutor

from backups import Restored, back_up, backup
from files import KIB, MIB, errno_of, read, write
from full_disks import fill_completely, small
from harness import PAXFS, check, run, test, wait_until
from quota_commands import quota
from snapshots import snapshot


def allocated(path):
    return os.stat(path).st_blocks * 512


def fill_quota(path):
    with open(path, "ab", buffering=0) as f:
        for size in MIB, 4 * KIB:
            while not (error := errno_of(f.write, bytes(size))):
                pass
            check(error == errno.EDQUOT, "%s: %s" % (path, os.strerror(error)))


def download(path, data, pieces):
    """Writes the @pieces of @data, which are offsets of 20,000 bytes each, and syncs them."""
    with open(path, "r+b", buffering=0) as f:
        for start in pieces:
            piece = data[start:start + 20000]
            check(os.pwrite(f.fileno(), piece, start) == len(piece), "a short write at %d" % start)
        os.fsync(f.fileno())


def check_download_by_all_hosts(c, name, size):
    data, pieces = os.urandom(size), list(range(0, size, 20000))
    random.Random(1).shuffle(pieces)
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda k: download(c.mnt(k, name), data, pieces[k - 1::3]), (1, 2, 3)))
    check(read(c.mnt(1, name)) == data, "the file has other bytes")
    check(allocated(c.mnt(2, name)) == size, "st_blocks has changed")


@test(nodes=2, unfinished=True)
def removing_a_ballast_file_makes_room_in_a_full_quota(c):
    top = c.mnt(2, "data")
    os.mkdir(top)
    quota("set", top, "--bytes", "16M")
    before = shutil.disk_usage(top).free
    run("fallocate", "--length", 8 * MIB, top + "/ballast")
    check(before - shutil.disk_usage(c.mnt(1, "data")).free == 8 * MIB, "df does not count the ballast")
    fill_quota(top + "/log")
    check(os.path.getsize(top + "/log") == 8 * MIB, "the log has taken the space of the ballast")
    os.unlink(top + "/ballast")
    wait_until(lambda: shutil.disk_usage(top).free == 8 * MIB, 30, "the ballast is freed")
    check(write(top + "/repair", bytes(8 * MIB), os.O_SYNC) == 8 * MIB, "a short write")


@test(up=False, unfinished=True)
def three_hosts_write_a_preallocated_file_on_a_full_filesystem(c):
    small(c, 128 * MIB)
    for name in "download", "mapped":
        run("fallocate", "--length", 4 * MIB, c.mnt(1, name))
    write(c.mnt(2, "refused"), b"")
    fill_completely(c.mnt(2, "log"))
    check("No space left" in run("fallocate", "--length", 3 * MIB, c.mnt(3, "refused"), expect=1).output,
          "not ENOSPC")
    check_download_by_all_hosts(c, "download", 4 * MIB)
    with open(c.mnt(3, "mapped"), "r+b") as f, mmap.mmap(f.fileno(), 0) as pages:
        pages[:] = b"x" * len(pages)
        pages.flush()
    check(read(c.mnt(1, "mapped")) == b"x" * 4 * MIB, "the mapping was not stored")
    os.unlink(c.mnt(1, "download"))
    wait_until(lambda: run("fallocate", "--length", MIB, c.mnt(3, "refused"), expect=None).code == 0, 30,
               "the space of the deleted file can be reserved")


def check_appends_beside_a_full_quota(c):
    os.mkdir(c.mnt(1, "top"))
    quota("set", c.mnt(1, "top"), "--bytes", "8M")
    path, line = c.claim(1, "top/claimed") + "/log", b"x" * KIB
    with open(path, "ab", buffering=0) as f:
        run("fallocate", "--keep-size", "--length", MIB, path)
        before = c.changes_made(1)
        for number in range(MIB // KIB):
            if number == 512:
                check(c.changes_made(1) > before, "no append used write-behind")
                fill_quota(c.mnt(2, "top", "filler"))
            f.write(line)
        os.fsync(f.fileno())
        check(errno_of(f.write, line) == errno.EDQUOT, "the quota is not full")
    check(os.path.getsize(c.mnt(2, "top", "filler")) == 7 * MIB, "the reservation was not counted once")
    check(read(c.mnt(3, "top", "claimed", "log")) == line * (MIB // KIB), "appends are missing")


@test(unfinished=True)
def appends_with_write_behind_fill_their_reservation_while_another_host_fills_the_quota(c):
    check_appends_beside_a_full_quota(c)


@test(up=False, unfinished=True)
def relaxed_appends_fill_their_reservation_while_another_host_fills_the_quota(c):
    c.with_options("relaxed").up()
    check_appends_beside_a_full_quota(c)


@test(nodes=2, unfinished=True)
def another_host_sees_st_blocks_follow_each_mode(c):
    path, other = c.claim(1, "claimed") + "/file", c.mnt(2, "claimed", "file")
    write(path, b"x" * MIB)
    for arguments, size, blocks in ((("fallocate", "--keep-size", "-l", "4M"), 1, 4),
                                    (("fallocate", "-o", "3M", "-l", "3M"), 6, 6),
                                    (("fallocate", "--zero-range", "-l", "7M"), 7, 7),
                                    (("fallocate", "--punch-hole", "-o", "1M", "-l", "2M"), 7, 5),
                                    (("truncate", "-s", "4M"), 4, 2),
                                    (("chown", "1234"), 4, 2),
                                    (("truncate", "-s", "0"), 0, 0)):
        run(*arguments, path)
        found = [(os.path.getsize(p), allocated(p)) for p in (path, other)]
        check(found == [(size * MIB, blocks * MIB)] * 2, "after %s: %s" % (arguments, found))


@test(nodes=1, unfinished=True)
def preallocating_a_copy_takes_several_commands_and_keeps_its_bytes(c):
    data = os.urandom(13 * MIB)
    write(c.mnt(1, "template"), data)
    run("cp", c.mnt(1, "template"), c.mnt(1, "image"))
    before = c.status(1)["space"]["used"]
    run("fallocate", "--length", 14 * MIB, c.mnt(1, "image"))
    check(c.status(1)["space"]["used"] - before > 14 * MIB, "the copy still shares its data")
    check(read(c.mnt(1, "image")) == data + bytes(MIB), "the copy has other bytes")


@test(nodes=2, unfinished=True)
def a_reservation_reaches_a_new_host_and_a_whole_backup_but_no_snapshot(c):
    run("fallocate", "--length", 4 * MIB, c.mnt(1, "file"))
    write(c.mnt(1, "file"), b"x" * MIB)
    snapshot(c, 1, "create", "s")
    content = read(c.mnt(1, "file"))
    wait_until(lambda: (s := os.stat(c.mnt(2, "file"))).st_atime_ns > s.st_mtime_ns, 30, "the atime advances")
    check(snapshot(c, 1, "diff", "s").output == "", "the reservation counts as a change")
    check(allocated(c.mnt(2, ".paxfs", "snapshots", "s", "file")) == MIB, "the snapshot has a reservation")
    check(allocated(c.mnt(c.add(), "file")) == 4 * MIB, "the new host lacks the reservation")
    whole = os.path.join(c.dir, "whole.pax")
    backup(c, 1, whole)
    for name, path, size in ("whole", whole, 4 * MIB), ("tree", back_up(c, 1, "s"), MIB):
        restored = Restored(c, path, name).mount()
        try:
            found = allocated(restored.mnt + "/file")
            check(found == size and read(restored.mnt + "/file") == content, "%s: %d bytes" % (name, found))
        finally:
            restored.stop()
        run(PAXFS, "fsck", "--snapshots", restored.state)
