"""A light store is repaired or replaced like a full one, but never counts as a copy of the files."""
import contextlib, ctypes, errno, os, re, shutil, struct, subprocess, time

import outages, trees
import light_member as light
from archives import Archive
from corruption import (DECISION_S, STORE_EDIT, check_not_set_aside, corrupt_checkpoint, environment, flip_all,
                        up_with_file)
from files import errno_of
from harness import PAXFS, check, run, test, wait_until
from light_hosts import restart_daemon
from light_member import CHUNK, LIGHT, MIB, VOTERS, await_log, await_verdict, check_read, check_store, create
from outages import paxfs
from rejoining import member
from releases import NINTH
from snapshots import snapshot


def write_with_checksum(path, text):
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    xxh3.argtypes, xxh3.restype = (ctypes.c_char_p, ctypes.c_size_t), ctypes.c_uint64
    trees.write(path, text + b"check=%016x\n" % xxh3(text, len(text)), 0o600)


def check_replaced(c, data):
    await_log(c, LIGHT, "event=quarantine_ended")
    c.start(LIGHT)
    check_store(c, "file", data)


@test(nodes=1, up=False, verify=False)
def a_corrupt_stub_is_repaired_from_the_only_full_member(c):
    data, index = up_with_file(c), 0x1234567
    os.pwrite(os.open(c.mnt(1, "sparse"), os.O_CREAT | os.O_WRONLY | os.O_SYNC), data[:CHUNK], index * CHUNK)
    await_verdict(c, 1, "equal", 0)
    c.stop(LIGHT)
    flip_all(environment(c, LIGHT), struct.pack(">Q", index), 16) # the key ends in the index, and the stub follows
    run(PAXFS, "fsck", c.state(LIGHT), expect=1)
    c.start(LIGHT)
    with open(c.mnt(LIGHT, "sparse"), "rb") as f:
        check(os.pread(f.fileno(), CHUNK, index * CHUNK) == data[:CHUNK], "the chunk has wrong contents")
    await_log(c, LIGHT, "event=repaired")
    check_store(c, "file", data)
    check("event=quarantine" not in c.log(LIGHT), "the whole store was replaced")


@test(up=False)
def a_light_store_that_cannot_be_opened_is_replaced(c):
    data = up_with_file(c)
    c.stop(LIGHT)
    corrupt_checkpoint(c, LIGHT)
    light.start_daemon(c)
    check_replaced(c, data)


@test(up=False)
def a_light_store_that_is_truncated_while_in_use_is_replaced(c):
    data = up_with_file(c)
    os.truncate(environment(c, LIGHT), 8192)
    create(c, "other", CHUNK)
    check_replaced(c, data)


@test(up=False)
def a_light_member_that_lost_its_log_rejoins_with_a_light_store(c):
    data, former = up_with_file(c), member(c, 1, "n4")["node_id"]
    c.stop(LIGHT)
    shutil.rmtree(c.state(LIGHT, "wal"))
    c.start(LIGHT)
    wait_until(lambda: not os.path.exists(c.state(LIGHT, "comeback")), 20, "the rejoin is complete")
    check_store(c, "file", data)
    rejoined = member(c, 1, "n4")
    check(rejoined["node_id"] != former and rejoined["role"] == "learner", "it is not a new learner: %s" % rejoined)
    check(rejoined["light"], "the membership has lost the kind")
    c.start(LIGHT)
    check(c.status(LIGHT)["node"]["light"], "the config has lost the kind")
    check(light.cache(c)["size_bytes"] == MIB, "the cache size is lost")


def check_divergence(c):
    data = up_with_file(c)
    c.stop(LIGHT)
    run(STORE_EDIT, c.state(LIGHT))
    c.start(LIGHT)
    wait_until(lambda: light.connected(c) == c.nodes, 10, "the light member is connected")
    output = paxfs(c, 1, "verify", expect=2).output
    check("light member: different" in output, "verify does not name the light member: %s" % output)
    check_replaced(c, data)


@test(up=False)
def a_light_member_that_differs_from_the_majority_gets_a_transfer(c):
    check_divergence(c)


@test(nodes=1, up=False, verify=False)
def a_light_member_that_differs_from_the_only_voter_gets_a_transfer(c):
    check_divergence(c)


def corrupt_only_copy(c):
    data = create(c, "corrupt", CHUNK)
    run("sync", "-d", c.mnt(1, "corrupt"))
    paxfs(c, 1, "verify", expect=None) # after this slot, the write buffer no longer has the data
    wait_until(lambda: data[1000:1032] in trees.read(environment(c, 1)), 10, "the data is stored")
    flip_all(environment(c, 1), data[1000:1032], 7)
    check(errno_of(os.read, os.open(c.mnt(1, "corrupt"), os.O_DIRECT), CHUNK) == errno.EIO, "no EIO")


@test(nodes=1, up=False, verify=False)
def a_corrupt_chunk_delays_neither_the_scan_of_an_old_store_nor_a_transfer(c):
    """Version 0.9.0 kept no light digest, so a scan has to compute it before the members can be compared."""
    a = Archive(c, "single", NINTH)
    flip_all(environment(c, 1), bytes.fromhex(a.reports["chunk"]), 7)
    a.up()
    data = trees.read(c.mnt(1, "large"))
    light.join(c)
    c.start(LIGHT)
    for k in 1, LIGHT:
        await_verdict(c, k, "equal", 0)
        check("event=digest_differs" not in c.log(k) and "event=quarantine" not in c.log(k), "n%d reports a difference" % k)
    check_read(c, "large", data)


@test(nodes=1, up=False, verify=False)
def the_last_full_copy_is_kept_despite_a_corrupt_chunk(c):
    data = up_with_file(c)
    corrupt_only_copy(c)
    time.sleep(DECISION_S)
    check_not_set_aside(c)
    check("damaged" in outages.reasons(c, 1), "the status does not report the corruption")
    check_read(c, "file", data)


@test(nodes=1, up=False, verify=False)
def the_last_full_copy_is_kept_although_it_cannot_be_opened(c):
    data = up_with_file(c)
    c.stop(1)
    intact = corrupt_checkpoint(c, 1)
    done = c.start(1, expect=1)
    check("checkpoint" in done.output and "event=quarantine" not in c.log(1), "n1 expects another copy: %s" % done)
    check_not_set_aside(c)
    trees.write(c.state(1, "checkpoint"), intact)
    c.start(1)
    check_read(c, "file", data)


def edit_config(c, k, old, new):
    """Also updates the checksum."""
    text = trees.read(c.state(k, "config")).decode().rpartition("check=")[0]
    check(old in text, "the config lacks %s" % old)
    write_with_checksum(c.state(k, "config"), text.replace(old, new, 1).encode())


@test(nodes=1, up=False, verify=False)
def a_new_full_member_gets_no_store_from_a_light_member(c):
    data, new = up_with_file(c), LIGHT + 1
    light.join_as(c, new, "--learner")
    entry = member(c, 1, "n4") # `join` omits it, so the new member would never ask it
    edit_config(c, new, "member=n5=", "member=n4=%(address)s\nmember=n5=" % entry)
    edit_config(c, new, "pin=", "pin=n4=%(node_id)s\npin=" % entry)
    wait_until(lambda: member(c, LIGHT, "n5"), 10, "the light member knows the new member")
    c.cut(1, new)
    light.start_daemon(c, new)
    wait_until(lambda: "light member, which has no file data" in c.log(new) or "event=snapshot_send" in c.log(LIGHT),
               10, "the light member is asked")
    check("event=snapshot_send" not in c.log(LIGHT), "the light member has sent its store")
    c.heal()
    c.start(new)
    check(trees.read(c.mnt(new, "file")) == data, "the new member has wrong data")


@test(up=False)
def a_light_member_is_not_promoted(c):
    up_with_file(c)

    def check_refusal(k):
        done = c.member(k, "promote", "n4", expect=1)
        check("is a light member" in done.output and "(n1, n2, n3)" in done.output, "no clear refusal: %s" % done)
        check(c.role("n4", k) == "learner", "it was promoted")
    check_refusal(1)
    check_refusal(LIGHT)
    c.stop(LIGHT)
    check_refusal(1)


@test(up=False)
def a_light_member_supplies_no_backup_diff_or_recovery(c):
    up_with_file(c)
    os.utime(c.mnt(1, "file"), (1, 1))
    snapshot(c, LIGHT, "create", "old")
    data = create(c, "file", MIB)
    os.utime(c.mnt(1, "file"), (1, 1)) # only the data differs
    snapshot(c, LIGHT, "create", "new")
    directory = os.path.join(c.dir, "backups")
    os.mkdir(directory)
    for options in (), ("--snapshot", "new"), ("--snapshot", "new", "--since", "old"):
        done = paxfs(c, LIGHT, "backup", directory + "/backup", *options, expect=1)
        check("use a full member" in done.output, "the error names no remedy: %s" % done)
        check(not os.listdir(directory), "the backup %s has left a file" % (options,))
    stream = directory + "/stream"
    for options in (), ("--snapshot", "new"):
        run("sh", "-c", '"$@" >"$0"', stream, PAXFS, "backup", "-", *options, "--state", c.state(LIGHT), expect=1)
        run(PAXFS, "backup", "verify", stream, expect=2)
    check("use a full member" in paxfs(c, LIGHT, "snapshot", "diff", "old", "new", expect=1).output, "no remedy")
    c.stop(LIGHT)
    for options in (), ("--force-new-cluster",):
        done = paxfs(c, LIGHT, "recover", *options, expect=1)
        check("light member" in done.output, "the error names no cause: %s" % done)
    c.start(LIGHT)
    check_store(c, "file", data)
    check("event=damaged" not in c.log(LIGHT), "a stub was taken for corruption")


@test(nodes=1, verify=False)
def a_backup_whose_thread_fails_immediately_keeps_the_previous_file(c):
    name, path, pid = "the-name-that-is-corrupted", os.path.join(c.dir, "backup"), c.pid(1)
    create(c, name, CHUNK)
    paxfs(c, 1, "backup", path)
    previous = trees.read(path)
    # The thread ends before pthread_create() returns.
    tracer = subprocess.Popen(["strace", "-p", str(pid), "-etrace=/^clone", "-einject=/^clone:delay_exit=200000"])
    try:
        wait_until(lambda: b"TracerPid:\t0" not in trees.read("/proc/%d/status" % pid), 10, "strace is attached")
        flip_all(environment(c, 1), name.encode(), 7)
        check("store is damaged" in paxfs(c, 1, "backup", path, expect=1).output, "the error is lost")
    finally:
        tracer.terminate()
        tracer.wait()
    check(trees.read(path) == previous, "the failed backup has replaced the file")


@test(up=False)
def a_store_stays_light_through_compaction_restart_and_crashes(c):
    outages.need_takeover()
    light.up(c)

    def crash_host(c, k):
        c.kill(k)
        c.start(LIGHT)
    before = outages.transfers(c, LIGHT)
    for event in lambda c, k: paxfs(c, k, "compact"), restart_daemon, outages.crash_daemon, crash_host:
        data = create(c, "file", MIB, LIGHT)
        run("sync", "-d", c.mnt(LIGHT, "file"))
        event(c, LIGHT)
        check_read(c, "file", data)
    check_store(c, "file", data)
    check(outages.transfers(c, LIGHT) == before, "the store was replaced")


@contextlib.contextmanager
def other_kind(c, k):
    """During the block, the config of the stopped node @k has the wrong kind."""
    texts = ["\nmember=", "\nlight=1\nmember="]
    own, other = reversed(texts) if b"light=1" in trees.read(c.state(k, "config")) else texts
    edit_config(c, k, own, other)
    yield
    edit_config(c, k, other, own)


def check_start_fails(c, k, cause):
    def state():
        paths = environment(c, k), c.state(k, "checkpoint"), c.state(k, "config")
        return sorted(os.listdir(c.state(k))), [trees.read(path) for path in paths]
    c.stop(k)
    before = state()
    with other_kind(c, k):
        done = c.start(k, expect=1)
    check(cause in done.output, "the error names no cause: %s" % done)
    check(state() == before, "the state of n%d has changed from %s to %s" % (k, before[0], state()[0]))


@test(up=False)
def a_daemon_refuses_a_store_of_the_other_kind(c):
    data, full = up_with_file(c), LIGHT + 1
    light.join_as(c, full, "--learner")
    c.start(full)
    for k, kind in (1, "full"), (full, "full"), (LIGHT, "light"):
        check_start_fails(c, k, "belongs to a %s member" % kind)
        c.start(k)
    check_store(c, "file", data)


@test(up=False)
def a_voter_in_quarantine_does_not_start_with_a_light_store(c):
    data, voter = create(c.up(), "file", MIB), c.add()
    c.check_equal()
    c.stop(voter)
    corrupt_checkpoint(c, voter)
    with other_kind(c, voter):
        done = c.start(voter, expect=1)
    check("the cluster has this host as a full member" in done.output, "the error names no cause: %s" % done)
    c.start(voter)
    await_log(c, voter, "event=quarantine_ended")
    check(data[1000:1032] in trees.read(environment(c, voter)), "the voter's new store has no file data")


def advance_light_position(c, k):
    """Makes the stopped host @k believe that the light member has seen the latest slot."""
    path = c.state(k, "positions")
    rows = [line.split() for line in trees.read(path).splitlines()[:-1]]
    row, = (row for row in rows if row[-1] == b"n%d" % LIGHT)
    row[2] = b"%x" % (int(row[2], 16) + 10000)
    write_with_checksum(path, b"".join(b" ".join(row) + b"\n" for row in rows))


@test(up=False)
def advice_after_an_outage_does_not_recommend_a_light_member(c):
    up_with_file(c)
    for k in VOTERS:
        c.stop(k)

    def advice():
        output = " ".join(paxfs(c, LIGHT, "status", expect=None).output.split())
        return "never be possible" in output and output
    output = wait_until(advice, 20, "the status reports the outage")
    check("on each of n1, n2, n3 whose" in output, "wrong advice: %s" % output)
    advance_light_position(c, 3)
    output = paxfs(c, 3, "recover").output
    lines = [line for line in output.splitlines() if re.search(r"\bn4\b", line)]
    check(len(lines) == 1 and "(light, no file data): slot" in lines[0], "it counts as a copy: %s" % output)
    c.stop(LIGHT)
    advance_light_position(c, LIGHT)
    output = paxfs(c, LIGHT, "recover", expect=1).output
    check(re.search("newest known data is on n[123] ", output), "recover names no full member: %s" % output)
