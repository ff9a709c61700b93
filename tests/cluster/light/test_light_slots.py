"""A light member gets the slots of other hosts without their file data, and no full member gets such a slot."""
import contextlib, glob, json, os, re

import light_member as light
import outages, trees
from harness import PAXFS, check, note, run, test, wait_until
from light_member import CHUNK, LIGHT, MIB, check_read, create
from outages import paxfs
from writers import Load

SECOND = LIGHT + 1 # another light member
MARK = os.urandom(16)


def up_two(c):
    light.up(c)
    light.add(c, SECOND)


def write_marked(c, k, name, size=4 * MIB):
    """Returns the contents of the new file, which have MARK in each KiB."""
    data = b"".join(MARK + os.urandom(1024 - len(MARK)) for _ in range(size // 1024))
    trees.write(c.mnt(k, name), data)
    run("sync", "-d", c.mnt(k, name))
    return data


def write_both_ways(c, *hosts):
    """Each host writes synchronously and with write-behind. Returns the contents of the files by name."""
    files = {}

    def uses_write_behind(k, name):
        before = c.status(k)["ahead"]["bytes_made"]
        files[name] = write_marked(c, k, name)
        return c.status(k)["ahead"]["bytes_made"] > before + MIB
    for k in hosts:
        check(not uses_write_behind(k, "synchronous%d" % k), "a file in the root directory uses write-behind")
        wait_until(lambda k=k: c.claim(k, "claimed%d" % k) and uses_write_behind(k, "claimed%d/file" % k), 20,
                   "n%d writes a file with write-behind" % k)
    return files


def files_with_data(c, k, folder=""):
    found = []
    for path in filter(os.path.isfile, glob.glob(c.state(k, folder, "**"), recursive=True)):
        with contextlib.suppress(FileNotFoundError):
            if MARK in trees.read(path):
                found.append(path)
    return found


def await_slots(c):
    slot = c.status(1)["slot_decided"]
    wait_until(lambda: (c.status(LIGHT) or {}).get("slot_applied", 0) >= slot, 30, "the light member has all slots")


def check_little_received(c, files):
    await_slots(c)
    received, written = c.received_bytes(), sum(map(len, files.values()))
    note("%d KiB received for %d KiB" % (received >> 10, written >> 10))
    check(0 < received < written // 4, "the light member has received %d bytes for %d" % (received, written))


def check_without_data(c, files):
    """Checks that the light member has followed the log, stores none of the @files, and reads all of them."""
    check_all_equal(c)
    check(files_with_data(c, 1, "wal"), "the search finds no data in the log of a voter")
    found = files_with_data(c, LIGHT)
    check(not found, "the light member has file data in %s" % found)
    for name, data in files.items():
        check_read(c, name, data)
    check(outages.transfers(c, LIGHT) == 1, "the light member needed a transfer after its join")


def check_all_equal(c):
    def are_equal():
        done = paxfs(c, 1, "verify", expect=None)
        check(done.code != 2, "the members differ: %s" % done)
        return done.code == 0
    wait_until(are_equal, 20, "all members are compared")
    check(not any("event=quarantine" in c.log(k) for k in c.numbers()), "a member was in quarantine")


@test(up=False)
def the_writes_of_other_hosts_arrive_without_data(c):
    up_two(c)
    c.count_received(LIGHT)
    files = write_both_ways(c, c.follower(), c.leader(), SECOND)
    check_little_received(c, files)
    check_without_data(c, files)


@test(up=False)
def a_light_member_catches_up_from_a_log_without_data(c):
    up_two(c)
    c.stop(LIGHT)
    files = write_both_ways(c, 1, SECOND)
    c.count_received(LIGHT)
    c.start(LIGHT)
    check_little_received(c, files)
    check_without_data(c, files)


@test(up=False)
def a_light_member_catches_up_from_the_log_of_an_arbiter_without_data(c):
    light.up(c.with_arbiter())
    c.stop(2) # the arbiter gets slots only while it is needed
    create(c, "first", CHUNK)
    await_slots(c)
    c.stop(LIGHT)
    os.setxattr(c.mnt(1, "first"), "user.large", bytes(CHUNK))
    files = {"file": write_marked(c, 1, "file", 8 * MIB)}
    c.drop_large_packets(LIGHT, CHUNK // 4, peer=1) # the leader announces the slots, but cannot supply them
    c.count_received(LIGHT)
    light.start_daemon(c)
    check_little_received(c, files)
    c.heal()
    for k in 2, LIGHT:
        c.start(k)
    check_without_data(c, files)


@test(up=False)
def a_light_member_replays_a_log_without_data_after_a_crash(c):
    up_two(c)
    files = {}

    def replays_writes():
        c.claim(SECOND, "claimed")
        before = c.status(1)["slot_decided"]
        for k, prefix in (1, "file"), (SECOND, "claimed/file"):
            name = prefix + str(before)
            files[name] = write_marked(c, k, name, 4 * CHUNK)
        after = c.status(1)["slot_decided"]
        files["own"] = create(c, "own", 4 * CHUNK, LIGHT) # the log records decisions together with later slots
        c.kill(LIGHT)
        c.start(LIGHT)
        replays = re.findall(r"event=replayed first=(\d+) last=(\d+)", c.log(LIGHT))
        return any(int(first) <= before + 1 and int(last) >= after for first, last in replays)
    wait_until(replays_writes, 60, "a crash precedes the checkpoint of the writes")
    check_without_data(c, files)


@test(up=False)
def new_leaders_keep_all_data_and_send_none_to_a_light_member(c):
    up_two(c)
    files, load = {}, Load(c, (*light.VOTERS, LIGHT, SECOND))
    with light.repeating(lambda: files.update(file=write_marked(c, SECOND, "file", CHUNK))):
        for _ in range(3):
            load.await_progress()
            leader = c.leader()
            c.kill(leader)
            load.lost(leader)
            load.await_progress()
            c.start(leader)
            load.begin(leader)
    load.end()
    for k in c.members():
        load.check_kept(k)
    check_without_data(c, files)


@test(up=False)
def a_full_member_with_the_index_of_a_removed_light_member_gets_all_data(c):
    light.up(c)
    index, load = c.status(LIGHT)["node"]["seat"], Load(c, (1, 2))
    with light.repeating(lambda: write_marked(c, 3, "file", CHUNK)):
        load.await_progress()
        with outages.cut(c, LIGHT): # slots without data remain in the send queues
            load.await_progress()
            c.member(1, "remove", "n%d" % LIGHT)
            full = c.add()
            c.kill(LIGHT)
        check(c.status(full)["node"]["seat"] == index, "the new member has a different index")
        load.await_progress()
    load.end()
    load.check_kept(full)
    check(files_with_data(c, full, "wal"), "the log of the full member has no file data")
    check_all_equal(c)


@test(up=False)
def a_trace_shows_a_write_with_its_full_size_on_all_members(c):
    light.up(c)
    os.write(os.open(c.mnt(1, "file"), os.O_CREAT | os.O_WRONLY), os.urandom(1000))

    def complete_trace(k):
        trace = json.loads(run(PAXFS, "trace", c.mnt(k, "file"), "--json").output)
        return sum(host.get("applied_ns") is not None for host in trace["hosts"]) == LIGHT and trace
    full, stripped = (wait_until(lambda k=k: complete_trace(k), 10, "the trace has all members") for k in (1, LIGHT))
    check(full["command"]["operation"] == "write" and full["command"]["bytes"] > 1000, "a wrong command: %s" % full)
    check(all(full[key] == stripped[key] for key in ("slot", "command", "proposer")), "%s, but %s" % (full, stripped))
    for k in light.VOTERS:
        c.kill(k)
    alone = json.loads(paxfs(c, LIGHT, "trace", full["slot"], "--json").output)
    check(alone["command"] == full["command"], "the light member itself describes the command as %s" % alone["command"])


@test(up=False)
def a_trace_does_not_say_that_a_learner_votes(c):
    light.up(c)

    def diagram():
        write_marked(c, 1, "file", 1024)
        output = run(PAXFS, "trace", c.mnt(LIGHT, "file")).output
        return "n%d: accepts" % LIGHT in output and output
    output = wait_until(diagram, 30, "the light member accepts a slot")
    check(not re.search(r"n%d: .*vote|vote of n%d" % (LIGHT, LIGHT), output), output)
