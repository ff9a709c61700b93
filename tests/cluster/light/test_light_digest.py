"""Full members have equal light digests, whether they have scanned their chunks or followed the changes."""
import json, os

import memory
from archives import Archive
from backups import Restored, backup
from files import read
from harness import MOUNT, PAXFS, check, run, test, wait_until
from light_member import CHUNK, create, repeating
from releases import NINTH
from transfers import await_patch, outrun_logs, prepare

SCAN_STEP = 4096 # LIGHT_SCAN_STEP


def verify(state):
    """Returns the members, or none while the cluster cannot answer."""
    output = run(PAXFS, "verify", "--json", "--state", state, expect=None).output
    return json.JSONDecoder().raw_decode(output[output.find("{"):])[0].get("members", []) if "{" in output else []


def check_light_digests(state):
    def all_known():
        members = verify(state)
        return all(m.get("light_digest") for m in members) and members
    members = wait_until(all_known, 60, "all members have a light digest")
    check(len({m["light_digest"] for m in members}) == 1, "the light digests differ: %s" % members)
    check(members[0]["light_digest"] != members[0]["digest"], "the light digest includes the checksums")


@test(up=False, limit=240)
def light_digests_agree_after_scans_under_load(c):
    """Version 0.9.0 kept no light digest. Its file `sparse` has one byte in each chunk of two steps of the scan."""
    def change_both_ends():
        with open(c.mnt(1, "sparse"), "r+b", 0) as f:
            for index in 0, 2 * SCAN_STEP - 1:
                os.pwrite(f.fileno(), os.urandom(9), index * CHUNK)

    archive = Archive(c, "chunks", NINTH)
    for k in 1, 2, 3:
        run(PAXFS, "fsck", c.state(k))
    archive.start_daemon(1) # the scan begins with the end of the migration, for which the load is already waiting
    run(MOUNT, c.state(1), c.mnt(1))
    with repeating(change_both_ends, lambda: run(memory.FSX, c.mnt(1), "--seconds", 1)):
        c.dev("up", 3)
        run(PAXFS, "snapshot", "create", "before", "--state", c.state(1))
        check_light_digests(c.state(1))
        run(PAXFS, "compact", "--state", c.state(2))
        c.kill(3)
        c.start(3)
        c.add()
        check_light_digests(c.state(1))
    c.stop(2)
    run(PAXFS, "fsck", c.state(2))
    c.start(2)


@test(up=False)
def the_light_digest_follows_an_incremental_transfer(c):
    victim, other = prepare(c)
    check_light_digests(c.state(other))
    c.stop(victim)
    outrun_logs(c, victim, other)
    before = len(c.log(victim))
    c.start(victim)
    await_patch(c, victim, before)
    check_light_digests(c.state(other))


@test(nodes=1, up=False)
def a_restored_cluster_has_a_light_digest(c):
    data, path = create(c.up(), "file", 9 * CHUNK), os.path.join(c.dir, "backup")
    check_light_digests(c.state(1))
    backup(c, 1, path)
    restored = Restored(c, path)
    try:
        check_light_digests(restored.mount().state)
        check(read(os.path.join(restored.mnt, "file")) == data, "the restored file differs")
    finally:
        restored.stop()
    run(PAXFS, "fsck", restored.state)
