"""A host that has missed more than the logs retain fetches only the records that have changed.

The test of fault steps needs a debug build: cmake --build --preset debug --target paxfs paxfsd"""
import collections, os, random, re, signal, subprocess, sys

import harness, seeds
from files import MIB, read
from full_disks import fill_from_outside
from harness import PAXFS, REPOSITORY, check, note, run, test, wait_until
from transfers import COLD_MIB, DISK, HOT_MIB, await_patch, outrun_logs, prepare, sizes, write

DEBUG = os.path.join(REPOSITORY, "build", "debug", "bin")
FAULTS = 3  # of all there are, in a run that is not long
READER = """import sys
with open(sys.argv[1], "rb", buffering=0) as f:
    f.read()
    print(flush=True)
    sys.stdin.read()
    f.seek(0)
    sys.stdout.buffer.write(f.read())"""


@test(up=False, limit=90)
def a_returning_host_fetches_only_the_changed_data(c):
    victim, other = prepare(c)
    c.stop(victim)
    stores = [name for name in os.listdir(c.state(victim)) if name.startswith("store.")]
    outrun_logs(c, victim, other)
    before = len(c.log(victim))
    c.start(victim)
    size = sizes(await_patch(c, victim, before), "snapshot_installed")[0]
    note("%.2f MiB for a change of %d MiB" % (size / MIB, HOT_MIB))
    check(size < (HOT_MIB + 1) * MIB, "it fetched %d bytes" % size)
    check(all(os.path.isdir(c.state(victim, name)) for name in stores), "the store was replaced")
    check(read(c.mnt(victim, "hot")) == read(c.mnt(other, "hot")), "the file differs")
    check(c.status(victim)["snapshot"]["installed"] == 1, "the status does not count it")
    write(c.mnt(victim, "new"), 1)
    c.stop(victim)
    run(PAXFS, "fsck", c.state(victim))
    c.start(victim)


@test(up=False, limit=90)
def an_incremental_transfer_waits_for_a_backup_of_the_receiver(c):
    victim, other = prepare(c)
    before = len(c.log(victim))
    with subprocess.Popen([PAXFS, "backup", "-", "--state", c.state(victim)], stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE) as backup:
        backup.stdout.read(MIB)  # it has begun, and now waits for this reader
        c.signal(victim, signal.SIGSTOP)
        try:
            for _ in range(7):  # more than can be on its way to the stopped node
                write(c.mnt(other, "hot"), HOT_MIB)
            outrun_logs(c, victim, other)
        finally:
            c.signal(victim, signal.SIGCONT)
        backup.stdout.read(8 * MIB)  # the daemon aborts a backup that is not read for a minute
        wait_until(lambda: any("until a backup has finished" in r["text"] for r in c.status(victim)["reasons"]),
                   20, "the status names the backup")
        _, errors = backup.communicate()
    check(backup.returncode == 0, "the backup failed: %s" % errors)
    check("busy" not in await_patch(c, victim, before), "the installation failed")


@test(up=False, limit=120)
def a_transfer_that_waits_for_a_backup_ends_when_its_host_becomes_the_leader(c):
    for k in 1, 2:
        c.give_disk(k, DISK)
    donor = c.with_arbiter().up().leader()
    victim, arbiter = 3 - donor, 3
    write(c.mnt(donor, "cold"), COLD_MIB)
    c.check_equal()
    with subprocess.Popen([PAXFS, "backup", "-", "--state", c.state(victim)], stdout=subprocess.PIPE) as backup:
        backup.stdout.read(MIB)
        c.isolate(victim)
        for _ in range(7):
            write(c.mnt(donor, "hot"), HOT_MIB)
        outrun_logs(c, victim, donor)
        data = read(c.mnt(donor, "hot"))
        c.stop(arbiter) # it has the missing slots
        c.heal()
        backup.stdout.read(8 * MIB)
        wait_until(lambda: any("until a backup has finished" in r["text"] for r in c.status(victim)["reasons"]),
                   30, "the transfer waits for the backup")
        c.kill(donor)
        c.start(arbiter)
        backup.stdout.read(8 * MIB)
        check(read(c.mnt(victim, "hot")) == data, "the new leader lacks a change")
        check("why=not_needed" in c.log(victim), "the transfer still waits")
        backup.communicate()
    check(backup.returncode == 0, "the backup failed")
    c.start(donor)


@test(up=False, limit=90)
def open_files_and_cached_names_follow_an_incremental_transfer(c):
    victim, other = prepare(c, 2048 * MIB)  # large enough for write-behind
    for name in ("from/moved", "to", "then"):
        os.makedirs(c.mnt(victim, name))
    write(c.mnt(victim, "deleted"), 1)
    buffered = os.path.join(c.claim(victim, "claimed"), "file")
    # A separate process has the file open, or each child of this one would wait for the stopped node.
    with subprocess.Popen([sys.executable, "-c", READER, c.mnt(victim, "hot")], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as reader:
        reader.stdout.readline()
        with open(buffered, "wb") as f:
            f.write(b"returned")
        before = len(c.log(victim))
        c.signal(victim, signal.SIGSTOP)
        try:
            for _ in range(7):  # more than can be on its way to the stopped node
                write(c.mnt(other, "hot"), HOT_MIB)
            os.unlink(c.mnt(other, "deleted"))
            os.rename(c.mnt(other, "from/moved"), c.mnt(other, "to/moved"))
            outrun_logs(c, victim, other)
        finally:
            c.signal(victim, signal.SIGCONT)
        await_patch(c, victim, before)
        check(reader.communicate()[0] == read(c.mnt(other, "hot")), "an open file has old data")
    check(not os.path.exists(c.mnt(victim, "deleted")), "a deleted name remains")
    wait_until(lambda: c.status(other)["space"]["orphans"] == 0, 10, "the deleted file is freed")
    os.rename(c.mnt(victim, "to/moved"), c.mnt(victim, "then/moved"))
    check(read(buffered) == b"returned", "a write-behind change is lost")


@test(up=False, limit=120)
def a_host_without_room_for_the_changes_replaces_its_store(c):
    victim, other = prepare(c)
    if c.filesystem == "ext4":  # a log that is collected later would make room
        wait_until(lambda: c.status(victim)["log"]["segments"] == 1, 20, "the log is collected")
    else:  # the longer log of a larger disk is collected only after a start
        c.stop(victim)
        size = len(os.listdir(c.state(victim, "wal")))
        c.start(victim)
        wait_until(lambda: len(os.listdir(c.state(victim, "wal"))) < size, 20, "the log is collected")
    c.stop(victim)
    outrun_logs(c, victim, other)
    if c.filesystem == "ext4":  # room for the spool only
        fill_from_outside(c, victim, DISK // 16 + HOT_MIB * MIB * 3 // 2)
    else:  # these disks are larger than DISK
        fill_from_outside(c, victim, c.disk_usage(victim).total // 16 + HOT_MIB * MIB * 5 // 4)
    c.start(victim, expect=None)  # the daemon restarts to set its store aside
    wait_until(lambda: "event=quarantine_ended" in c.log(victim), 60, "n%d has a new store" % victim)
    check(re.search(r"event=snapshot_falls_back .*No space", c.log(victim)), "no patch was tried")
    c.check_equal(60)


def run_with_fault(c, victim, other, fault):
    """Lets @victim catch up with a debug daemon. Returns its steps as (name, was the fault)."""
    steps = os.path.join(c.dir, "steps")
    if os.path.exists(steps):
        os.unlink(steps)
    c.stop(victim)
    outrun_logs(c, victim, other)
    before = len(c.log(victim))
    environment = dict(os.environ, PAXFS_FAULT_LOG=steps, PAXFS_FAULT=fault, PAXFS_HOLDER="off")
    run(os.path.join(DEBUG, "paxfs"), "dev", "start", "n%d" % victim, "--dir", c.dir, timeout=40,
        env=environment, expect=None)
    wait_until(lambda: not c.pid(victim) or sizes(c.log(victim)[before:], "snapshot_installed"), 60,
               "n%d has caught up, or has ended" % victim)
    with open(steps) as f:
        result = [(line.split()[0], line.endswith(" !\n")) for line in f]
    if c.pid(victim):
        c.stop(victim, expect=None)
    wait_until(lambda: not c.pid(victim), 20, "n%d has ended" % victim)
    return result


@test(up=False, limit=120)
def an_incremental_transfer_resumes_after_a_crash(c):
    victim, other = prepare(c)
    steps = run_with_fault(c, victim, other, "append:snapshot-diff,%d" % (HOT_MIB - 1))
    check(steps[-1][1], "the daemon was not killed: %s" % steps)
    kept = os.path.getsize(c.state(victim, "snapshot-diff"))
    check(kept > 3 * MIB, "only %d bytes were fetched" % kept)
    before = len(c.log(victim))
    c.start(victim)
    size = sizes(await_patch(c, victim, before), "snapshot_installed")[0]
    check(kept + size < (HOT_MIB + 1) * MIB, "it fetched %d bytes after %d" % (size, kept))


@test(up=False, limit=3600 if harness.LONG else 240)
def a_host_that_fails_at_any_step_of_an_incremental_transfer_comes_back_equal(c):
    victim, other = prepare(c)
    names = [name for name, _ in run_with_fault(c, victim, other, "")]
    c.start(victim)
    first, last = names.index("create:snapshot-diff"), names.index("remove:snapshot-diff")
    check(names.count("patch:data.mdb") > 1, "the patch had one commit: %s" % names)
    places = [(name, names[:i + 1].count(name)) for i, name in enumerate(names)
              if first <= i <= last and not name.startswith("room:") and "segment" not in name]
    chance, reached = random.Random(seeds.current()), collections.Counter()
    errors = {"killed": "", "EIO": ",5", "ENOSPC": ",28"}
    faults = [(seeds.Deck(chance, places), kind) for kind in errors]
    for number in seeds.rounds(len(places) * len(errors) if harness.LONG else FAULTS, reached, errors):
        deck, kind = faults[number % len(faults)]
        fault = "%s,%d%s" % (*deck.draw(), errors[kind])
        print(fault, flush=True)
        reached[kind] += any(was_fault for _, was_fault in run_with_fault(c, victim, other, fault))
        c.start(victim)
        c.check_equal(60)
