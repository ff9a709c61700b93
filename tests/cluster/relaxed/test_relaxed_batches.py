"""Early changes share their slots, and adjacent writes are joined.

A host holds a change only until its next tick, which can follow each write on a busy machine. The best attempt counts."""
import contextlib, errno, itertools, os

import early_changes, light_member, releases
from files import KIB, MIB, error_of, read, write
from harness import Failed, check, note, run, test
from joined_writes import find_joined
from light_member import CHUNK, LIGHT
from outages import reasons
from quota_commands import quota
from unconfirmed import ATTEMPTS, check_no_loss

numbers = itertools.count()


def attempt_until(what, attempt):
    if not any(attempt("attempt%d" % next(numbers)) for _ in range(ATTEMPTS)):
        raise Failed("not in %d attempts: %s" % (ATTEMPTS, what))


def check_file(c, name, data):
    for k in c.members():
        check(read(c.mnt(k, name)) == data, "n%d reads wrong data from %s" % (k, name))


def random_pieces(count, size):
    return [os.urandom(size) for _ in range(count)]


@test(up=False)
def small_writes_share_their_slots(c):
    def slot():
        os.utime(c.mnt(k)) # a synchronous change, which returns when all earlier ones are applied
        return int(read(c.mnt(k, ".paxfs", "slot")))

    def copy(name):
        directory, before = c.claim(k, name), slot()
        run("dd", "if=" + source, "of=%s/copy" % directory, "bs=4k", "conv=fsync")
        slots = slot() - before
        check_file(c, name + "/copy", data)
        note("%d slots" % slots)
        return slots <= writes / 3

    k, writes = early_changes.up(c).follower(), 512
    data, source = os.urandom(writes * 4 * KIB), os.path.join(c.dir, "source")
    write(source, data)
    for options in "relaxed", "buffered":
        c.mount_with(k, options)
        attempt_until("three writes share a slot with " + options, copy)


def check_joined(c, k, witness):
    """Node @k writes three files in turn. All hosts must read them, and the log of node @witness must have joined writes."""
    def write_in_turn(name):
        directory, pieces = c.claim(k, name), {mode: random_pieces(100, 1000) for mode in ("wb", "ab", "w+b")}
        with contextlib.ExitStack() as stack:
            files = {mode: stack.enter_context(open(os.path.join(directory, mode), mode, 0)) for mode in pieces}
            for index, mode in itertools.product(range(100), pieces):
                files[mode].write(pieces[mode][index])
            times = {mode: os.fstat(f.fileno()).st_mtime_ns for mode, f in files.items()}
        for mode in pieces:
            check_file(c, os.path.join(name, mode), b"".join(pieces[mode]))
            check(os.stat(c.mnt(witness, name, mode)).st_mtime_ns == times[mode], "the mtime has changed")
        return all(find_joined(c, witness, written) for written in pieces.values())
    attempt_until("n%d joins the writes of each file" % k, write_in_turn)


@test(up=False)
def files_that_are_written_in_turn_have_joined_writes(c):
    early_changes.up(c)
    for k in c.leader(), c.follower():
        check_joined(c, k, k % 3 + 1)


@test(up=False)
def hosts_of_the_last_release_apply_joined_writes_to_the_same_digest(c):
    previous = releases.up_with_old_host(c, 3)
    c.mount_with(1, "relaxed")
    check_joined(c, 1, 3)
    check(previous.runs(3), "n3 does not run the last release")
    c.check_equal()
    releases.check_no_quarantine(c)


@test(up=False)
def a_light_member_makes_and_sees_joined_writes(c):
    def overwrite(k, name):
        """The writes begin and end within chunks, which the light member has only if it has read them."""
        data, pieces, offset = bytearray(os.urandom(8 * CHUNK)), random_pieces(100, 1500), CHUNK + 100
        os.mkdir(c.mnt(1, name))
        write(c.mnt(1, name, "file"), data)
        if k != LIGHT:
            check_file(c, name + "/file", data)
        with open(c.claim(k, name) + "/file", "r+b", 0) as f:
            f.seek(offset)
            for piece in pieces:
                f.write(piece)
        data[offset:offset + 150000] = b"".join(pieces)
        check_file(c, name + "/file", data)
        return find_joined(c, 2, pieces)

    light_member.add(early_changes.up(c))
    check_joined(c, LIGHT, 1)
    for k in LIGHT, 1:
        attempt_until("n%d joins its overwrites" % k, lambda name: overwrite(k, name))


@test(up=False)
def joined_writes_fill_a_small_quota_without_a_refusal(c):
    """The store charges a joined write less than the write buffer has charged its parts."""
    def fill(name):
        os.mkdir(c.mnt(k, name))
        quota("set", c.mnt(k, name), "--bytes", limit)
        pieces = []
        with open(c.claim(k, name + "/work") + "/file", "wb", 0) as f:
            while not (code := error_of(f.write, piece := os.urandom(1500))):
                pieces.append(piece)
            os.fsync(f.fileno())
        data = b"".join(pieces)
        check(code == errno.EDQUOT, "the write has failed with " + errno.errorcode[code])
        check(limit - 4 * CHUNK < len(data) <= limit, "%d bytes were written" % len(data))
        check_file(c, name + "/work/file", data)
        check("write_refused" not in reasons(c, k), "the status reports a refused write")
        return find_joined(c, k % 3 + 1, pieces[:100])

    k, limit = early_changes.up(c).follower(), 2 * MIB
    attempt_until("writes are joined in the quota", fill)
    check_no_loss(c)
