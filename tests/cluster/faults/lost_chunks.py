"""Corrupts file data under running daemons, and reads it back chunk by chunk."""
import contextlib, errno, glob, os, signal

import trees
from corruption import codes, environment
from harness import check, wait_until
from light_member import CHUNK

MARK_SIZE = 12


@contextlib.contextmanager
def paused(c, k):
    """A running daemon could reuse a page between the search for some bytes and their change."""
    pid = c.pid(k)
    check(pid, "the daemon of n%d has stopped" % k)

    def is_stopped(path):
        try:
            return trees.read(path).rpartition(b")")[2].split()[0] == b"T"
        except (FileNotFoundError, ProcessLookupError):
            return True
    os.kill(pid, signal.SIGSTOP)
    try:
        wait_until(lambda: all(map(is_stopped, glob.glob("/proc/%d/task/*/stat" % pid))), 10, "n%d pauses" % k)
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def flip(c, k, marks):
    """Flips a bit in the first byte of each occurrence of @marks in the store of node @k. Returns their number."""
    count = 0
    with paused(c, k), open(environment(c, k), "r+b", 0) as f:
        content = f.read()
        for mark in marks:
            at = content.find(mark)
            while at >= 0:
                count += os.pwrite(f.fileno(), bytes([mark[0] ^ 0x20]), at)
                at = content.find(mark, at + 1)
    return count


def corrupt(c, hosts, data, *offsets):
    """Corrupts the bytes at @offsets of a file with the random contents @data, which @hosts have applied."""
    for k in hosts:
        found = flip(c, k, [data[at:at + MARK_SIZE] for at in offsets])
        check(found >= len(offsets), "the store of n%d lacks the data" % k)


def read_chunks(path, flags=os.O_DIRECT):
    """Returns the chunks of a file, with None for each one that fails with EIO."""
    chunks = []
    with open(os.open(path, os.O_RDONLY | flags), "rb", 0) as f:
        for at in range(0, os.fstat(f.fileno()).st_size, CHUNK):
            try:
                chunks.append(os.pread(f.fileno(), CHUNK, at))
            except OSError as e:
                check(e.errno == errno.EIO, "%s: %s" % (path, e))
                chunks.append(None)
    return chunks


def check_chunks(path, data, may_fail=(), flags=os.O_DIRECT):
    """Returns the indexes of the chunks that fail, which must be among @may_fail."""
    chunks = read_chunks(path, flags)
    check(len(chunks) == -(-len(data) // CHUNK), "%s has a wrong size" % path)
    failed = {index for index, chunk in enumerate(chunks) if chunk is None}
    check(failed <= set(may_fail), "%s: EIO in the chunks %s, which have a good copy" % (path, failed - set(may_fail)))
    for index, chunk in enumerate(chunks):
        check(chunk in (None, data[index * CHUNK:(index + 1) * CHUNK]), "%s: wrong data in chunk %d" % (path, index))
    return failed


def write_at(path, offset, data):
    with open(path, "r+b", 0) as f:
        check(os.pwrite(f.fileno(), data, offset) == len(data), "a short write")
        os.fsync(f.fileno())


def copy_range(source, target, offset):
    """Copies all of @source to @offset of @target, with copy_file_range()."""
    with open(source, "rb", 0) as a, open(target, "r+b", 0) as b:
        done, size = 0, os.fstat(a.fileno()).st_size
        while done < size:
            count = os.copy_file_range(a.fileno(), b.fileno(), size - done, done, offset + done)
            check(count > 0, "the copy of %s ends early" % source)
            done += count


def damaged_files(c, k):
    """{(path, snapshot)} by the status of node @k."""
    return {(entry["path"], entry["snapshot"]) for entry in c.status(k).get("damaged_files", [])}


def await_no_damage(c):
    for k in c.data_hosts():
        wait_until(lambda k=k: "damaged" not in codes(c, k), 30, "n%d reports no damage" % k)


def check_no_host_stopped(c):
    for k in c.members():
        for event in "event=quarantine", "event=disk_failed", "event=digest_differs":
            check(event not in c.log(k), "n%d has logged %s" % (k, event))
        check(c.pid(k), "the daemon of n%d has stopped" % k)
