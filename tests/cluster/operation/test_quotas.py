"""Directory quotas are exact on all hosts, with write-behind, and across failures."""
import errno, json, os, subprocess
from concurrent.futures import ThreadPoolExecutor

from files import error_of
from harness import PAXFS, check, now, run, test, wait_until
from quota_commands import listed, quota

BLOCK, MIB = 4096, 1 << 20


def usage(path):
    pairs = dict(word.split("=") for word in os.getxattr(path, "paxfs.usage").decode().split())
    return int(pairs["bytes"]), int(pairs["inodes"])


def recount(path):
    names = [path] + [os.path.join(top, name) for top, dirs, files in os.walk(path) for name in dirs + files]
    inodes = {status.st_ino: status.st_blocks * 512 for status in map(os.lstat, names)}
    return sum(inodes.values()), len(inodes)


def write(path, size):
    with open(path, "ab", buffering=0) as f:
        check(f.write(b"x" * size) == size, "a short write")


def until_refused(call):
    """Call @call(0), @call(1), ... until it fails with EDQUOT. Returns how many calls succeeded."""
    count = 0
    while (error := error_of(call, count)) == 0:
        count += 1
    check(error == errno.EDQUOT, "failed with " + errno.errorcode[error])
    return count


def claim(c, k, top, name):
    """Let host @k claim a new directory in the quota @top, and wait until what that deleted is freed."""
    inodes = usage(c.mnt(k, top))[1]
    path = c.claim(k, top + "/" + name)
    wait_until(lambda: usage(c.mnt(k, top))[1] == inodes + 1, 30, "deleted inodes are freed")
    return path


def fill_from_all_hosts(c, top, change):
    """Each host repeats @change(directory, n) in its own claimed directory. Returns the total count."""
    hosts = (1, 2, 3)
    dirs = [claim(c, k, top, "n%d" % k) for k in hosts]
    before = sum(map(c.changes_made, hosts))
    with ThreadPoolExecutor(len(hosts)) as pool:
        total = sum(pool.map(lambda path: until_refused(lambda n: change(path, n)), dirs))
    check(sum(map(c.changes_made, hosts)) > before, "no change used write-behind")
    return total


@test(shared=True)
def three_hosts_with_write_behind_fill_a_byte_limit_exactly(c):
    os.mkdir(c.mnt(1, "bytes"))
    quota("set", c.mnt(2, "bytes"), "--bytes", "6mib")
    total = fill_from_all_hosts(c, "bytes", lambda path, n: write(os.path.join(path, "f"), BLOCK))
    check(total * BLOCK == 6 * MIB, "%d blocks were written" % total)
    check(recount(c.mnt(3, "bytes"))[0] == usage(c.mnt(1, "bytes"))[0] == 6 * MIB, str(listed(c, 1)))


@test(shared=True)
def three_hosts_with_write_behind_fill_an_inode_limit_exactly(c):
    os.makedirs(c.mnt(1, "inodes", "inner"))
    quota("set", c.mnt(1, "inodes", "inner"), "--inodes", "1M")
    quota("set", c.mnt(3, "inodes"), "--inodes", "0.6k")
    fill_from_all_hosts(c, "inodes/inner", lambda path, n: os.mknod(os.path.join(path, str(n))))
    check(recount(c.mnt(2, "inodes")) == usage(c.mnt(2, "inodes")) == (0, 600), str(listed(c, 2)))
    check(os.statvfs(c.mnt(2, "inodes", "inner")).f_files == 600, "df does not show the tightest limit")


@test(shared=True)
def deleted_data_makes_room_once_it_is_closed(c):
    top = c.mnt(1, "deleted")
    os.mkdir(top)
    quota("set", top, "--bytes", "1M")
    write(top + "/f", MIB)
    for k in (1, 1, 2, 3):
        began = now()
        os.unlink(top + "/f")
        if error_of(write, c.mnt(k, "deleted", "f"), MIB): # a slow host can take more than a second
            check(now() - began >= 1, "the write did not wait for the deleted file")
            wait_until(lambda: error_of(write, top + "/f", MIB) == 0, 20, "the deleted file is freed")
    with open(c.mnt(2, "deleted", "f")):
        os.unlink(top + "/f")
        check(error_of(write, top + "/g", 1) == errno.EDQUOT, "an open deleted file does not count")
    wait_until(lambda: error_of(write, top + "/g", MIB) == 0, 20, "the closed file is freed")


@test(shared=True)
def mv_works_between_quotas_and_links_do_not(c):
    a, b = c.mnt(1, "a"), c.mnt(1, "b")
    os.makedirs(a + "/dir")
    os.mkdir(b)
    write(a + "/dir/f", BLOCK)
    write(a + "/big", MIB)
    quota("set", a)
    quota("set", b, "--bytes", "100 KiB")
    check(error_of(os.link, a + "/dir/f", b + "/f") == errno.EXDEV, "a link crossed quotas")
    check(error_of(os.rename, a + "/big", b + "/big") == errno.EDQUOT, "a rename exceeded the limit")
    run("mv", a + "/dir", b)
    check(usage(b) == recount(b) == (BLOCK, 3), str(usage(b)))
    quota("set", b, "--bytes", "none")
    os.rename(a + "/big", b + "/big")
    os.rename(b, c.mnt(1, "c"))
    check(listed(c, 2)["/c"]["used_bytes"] == MIB + BLOCK, str(listed(c, 2)))
    run("rm", "-r", c.mnt(1, "c"))
    check(json.loads(quota("remove", a, "--json"))["removed"], "not removed")
    check(not {"/a", "/b", "/c"} & set(listed(c, 3)), str(listed(c, 3)))
    check(error_of(usage, a) == errno.ENODATA, "a removed quota still has a usage")


@test(nodes=1)
def the_command_df_and_status_show_a_quota(c):
    top = c.mnt(1, "1000")
    os.mkdir(top)
    for option, value in ("--bytes", "100Gbit"), ("--bytes", "0"), ("--bytes", "9999P"), ("--inodes", "1MB"):
        printed = quota("set", top, option, value, expect=1)
        check(value in printed and "for example" in printed, printed)
    check("no quota of its own" in quota("remove", top, expect=1), "removed a missing quota")
    check("not on a paxfs mount" in quota("set", c.dir, expect=1), "accepted a local directory")
    write(top + "/f", 800 * 1024)
    check("only a directory" in quota("set", top + "/f", expect=1), "accepted a file")
    check(quota("list", "--state", c.state(1)) == "no quotas\n", "a refused command had an effect")

    quota("set", "1000", "--bytes", "1M", cwd=c.mnt(1))
    printed = quota("set", top, "--inodes", "10")
    check(printed.splitlines()[1].split() == "800.0 KiB 1.0 MiB 78% 2 10 20% /1000".split(), printed)
    printed = run("df", "--output=size,used,avail,itotal,iused", "-B1K", top).output
    check(printed.splitlines()[1].split() == ["1024", "800", "224", "10", "2"], printed)
    check("quota_low" not in str(c.status(1)["reasons"]), "reported too early")

    write(top + "/f", 160 * 1024)
    check(usage(top) == (960 * 1024, 2), str(usage(top)))
    wait_until(lambda: c.status(1)["health"] == "fine", 10, "n1 is fine")
    printed = run(PAXFS, "status", "--state", c.state(1)).output
    check("the quota of %s has used 94 %% of its byte limit" % top in " ".join(printed.split()), printed)
    with open(c.mnt(1, ".paxfs", "metrics")) as f:
        metrics = f.read().splitlines()
    check({"paxfs_quotas 1", "paxfs_quotas_nearly_full 1", "paxfs_quota_fullest_ratio 0.9375"} <= set(metrics),
          "the metrics lack the quota")


@test()
def a_scan_and_its_limits_survive_a_crash_of_all_hosts(c):
    top = c.claim(1, "tree")
    for d in range(20):
        os.mkdir("%s/%d" % (top, d))
        for n in range(100):
            os.symlink("target", "%s/%d/%d" % (top, d, n))
    expected = recount(top)
    setter = subprocess.Popen([PAXFS, "quota", "set", top, "--bytes", str(expected[0] + BLOCK)],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        wait_until(lambda: listed(c, 2), 30, "the quota exists") # usually before its scan has finished
        for k in c.running():
            c.signal(k, 9)
    finally:
        setter.kill()
        setter.wait()
    wait_until(lambda: not c.running(), 10, "all daemons have ended")
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(c.start, (1, 2, 3)))
    wait_until(lambda: [q for q in listed(c, 3).values() if not q["counting"]], 60, "the scan finishes")
    wait_until(lambda: usage(c.mnt(3, "tree")) == expected, 30, "the usage equals a recount")
    check(until_refused(lambda n: write(c.mnt(2, "tree", "f"), BLOCK)) == 1, "the limit is not exact")
    c.check_equal()
    c.stop(3)
    run(PAXFS, "fsck", c.state(3))
    c.start(3)


@test()
def the_room_reserved_for_a_dead_host_is_not_lost(c):
    os.mkdir(c.mnt(1, "top"))
    quota("set", c.mnt(1, "top"), "--bytes", "8M")
    own = claim(c, 3, "top", "n3")
    write(own + "/f", BLOCK)
    blocks = 1

    def has_grant(): # a file can grow with write-behind only within a grant
        nonlocal blocks
        before = c.changes_made(3)
        write(own + "/f", BLOCK)
        blocks += 1
        return c.changes_made(3) > before
    wait_until(has_grant, 10, "n3 has a grant")
    write(own + "/f", (16 - blocks % 16) * BLOCK)
    c.kill(3)
    count = until_refused(lambda n: write(c.mnt(2, "top", "f"), 16 * BLOCK))
    check(count == 127 - blocks // 16, "%d writes succeeded after %d blocks" % (count, blocks))
    check(usage(c.mnt(1, "top"))[0] == 8 * MIB, str(listed(c, 1)))
    c.start(3)
