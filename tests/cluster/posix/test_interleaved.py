"""On one host, each byte has the value that was last written to it, by whatever call. PAXFS_ROUNDS lengthens a test."""
import mmap, os, signal

import light_member, memory, outages
from files import PAGE, read, write
from full_disks import fill_completely, fill_with_reserve, small
from harness import check, note, test, wait_until
from interleaving import Run
from kernels import need_resend
from light_member import LIGHT, repeating

ROUNDS = int(os.environ.get("PAXFS_ROUNDS", 1))
COUNT = 15 * ROUNDS # of the rarest kind of step


def interleave(path, elsewhere, **options):
    with Run(path, **options) as run:
        run.await_every_step(COUNT)
    for each in path, elsewhere:
        run.check_file(each)
    note("%d steps" % sum(run.counts().values()))


@test(up=False, verify=False)
def interleaved_bytes_keep_their_values_on_ext4(c):
    path = os.path.join(memory.up(c, start=False), "file")
    interleave(path, path, is_ext4=True)


@test()
def interleaved_bytes_keep_their_values_with_write_behind(c):
    k = c.follower()
    directory = c.claim(k, "d")
    before = c.changes_made(k)
    interleave(directory + "/file", c.mnt(c.leader(), "d/file"))
    check(c.changes_made(k) > before + COUNT, "the writes did not use write-behind")


@test()
def interleaved_bytes_keep_their_values_without_write_behind(c):
    outages.paxfs(c, 1, "ahead", "off")
    interleave(c.mnt(c.follower(), "file"), c.mnt(c.leader(), "file"))


@test()
def interleaved_bytes_keep_their_values_with_cached_reads(c):
    c.mount_with(2, "cache=pages")
    interleave(c.claim(2, "d") + "/file", c.mnt(1, "d/file"))
    outages.paxfs(c, 1, "ahead", "off")
    interleave(c.mnt(2, "file"), c.mnt(1, "file"))


@test(up=False)
def interleaved_bytes_keep_their_values_with_other_mount_options(c):
    c.with_options("buffered,parallel").up()
    interleave(c.claim(1, "d") + "/file", c.mnt(2, "d/file"))


@test(up=False)
def interleaved_bytes_keep_their_values_on_a_light_member(c):
    light_member.up(c)
    interleave(c.mnt(LIGHT, "file"), c.mnt(1, "file"))


@test()
def interleaved_bytes_keep_their_values_across_restarts_and_crashes(c):
    need_resend()
    k = c.follower()
    with Run(c.claim(k, "d") + "/file") as run:
        for setting in "on", "off":
            outages.paxfs(c, k, "ahead", setting)
            for number in (None, signal.SIGKILL, signal.SIGKILL) * ROUNDS:
                run.await_every_step(1)
                outages.restart(c, k, number)
        run.await_every_step(1)
    for each in c.running():
        run.check_file(c.mnt(each, "d/file"))


def interleave_when_full(c, fill):
    """Returns the run, which has had a full filesystem while a snapshot shared its file."""
    run = Run(c.mnt(1, "file"), is_full=True)
    outages.paxfs(c, 1, "snapshot", "create", "shared")
    fill(c.mnt(2, "filler"))
    with run:
        run.await_count(["mapping"], 500)
        os.unlink(c.mnt(2, "filler"))
        run.await_count(["mapping", "pwrite"], COUNT)
    return run


@test(up=False)
def interleaved_bytes_never_go_back_on_a_full_filesystem(c):
    check(interleave_when_full(small(c), fill_with_reserve).failed > 0, "no writeback was refused")


@test(up=False)
def interleaved_bytes_keep_their_values_in_the_reserve_of_a_full_filesystem(c):
    run = interleave_when_full(small(c), fill_completely)
    check(run.failed == 0, "%d processes have failed" % run.failed)
    run.check_file(c.mnt(2, "file"))


@test(shared=True)
def a_flag_that_is_cleared_through_a_mapping_stays_cleared(c):
    """The mapping can show a write before it has returned. A store that follows must win."""
    write(c.mnt(1, "mailbox"), bytes(PAGE))
    seen = []
    with open(c.mnt(1, "mailbox"), "r+b") as f, mmap.mmap(f.fileno(), PAGE) as page:
        def consume():
            if flag := page[100]:
                page[100] = 0
                seen.append(flag)
            os.sched_yield()
        writer = os.open(c.mnt(1, "mailbox"), os.O_WRONLY)
        with repeating(consume):
            for flag in range(1, 101):
                os.pwrite(writer, bytes([flag]), 100)
                wait_until(lambda flag=flag: flag in seen, 10, "the consumer sees flag %d" % flag)
        os.close(writer)
    check(seen == list(range(1, 101)), "the consumer has seen %s" % seen)
    check(read(c.mnt(2, "mailbox")) == bytes(PAGE), "the last flag is set again")
