"""Clusters of released versions that were killed under load open with every synced file.

tests/compat/killed.py writes the archives. In each, n1 led until the end, and its log ends with undecided slots. In the
cluster with the light member n4, the voter n3 lacks slots that no log retains. In the other, n3 is an arbiter."""
import glob, hashlib, json, os

import harness, light_member, outages, trees
from archives import PORT
from harness import PAXFS, check, run, test, wait_until
from light_member import LIGHT
from releases import COMPAT, FLOOR, LAST, LAST_OF_14, LAST_OF_15, await_level, check_no_quarantine, extract

RELEASES = {"0_14_2": LAST_OF_14, "1_0_0": LAST_OF_15, "1_1_0": LAST}
BEHIND = 3


def check_synced(c: harness.Cluster, k: int) -> None:
    """A log may have grown since its last fsync."""
    synced = json.loads(trees.read(os.path.join(c.dir, "reports.json")))["synced"]
    check(len(synced) > 10, "the archive lists no synced files")
    for path, (size, digest) in synced.items():
        data = trees.read(c.mnt(k, path))
        check(hashlib.sha256(data[:size] if path.endswith("/log") else data).hexdigest() == digest,
              "%s has wrong contents on n%d" % (path, k))


def start(c: harness.Cluster, *hosts: int) -> None:
    for k in hosts:
        light_member.start_daemon(c, k)
    for k in hosts:
        wait_until(lambda: (c.status(k) or {}).get("participating"), 60, "n%d has a quorum" % k)
    await_level(c, FLOOR)
    for k in hosts:
        if not c.is_arbiter(k):
            c.start(k)
            check_synced(c, k)
            trees.write(c.mnt(k, "new%d" % k), b"new")


def check_remains_are_gone(c: harness.Cluster) -> None:
    """Each writer held a lock, and a deleted file."""
    def is_freed() -> bool:
        usage = os.statvfs(c.mnt(1))
        return usage.f_files - usage.f_ffree == len(trees.all_paths(c.mnt(1)))
    locks = glob.glob(c.mnt(1, "n*/lock"))
    check(len(locks) == len(c.data_hosts()), "not every writer has a lock file: %s" % locks)
    for path in locks:
        run("flock", path, "true")
    wait_until(is_freed, 30, "the deleted files are freed")


def open_killed(c: harness.Cluster, commit: str, kind: str, absent: int | None) -> None:
    """The host @absent starts only when the others serve the files."""
    extract(c, "killed/%s-%s" % (commit, kind))
    c.port = PORT
    for k in c.numbers():
        os.mkdir(c.mnt(k))
    start(c, *(k for k in c.numbers() if k != absent))
    if absent:
        start(c, absent)
    check_remains_are_gone(c)
    c.check_equal()
    if kind == "light":
        light_member.await_verdict(c, 1, "equal", 0)
    transferred = [k for k in c.numbers() if outages.transfers(c, k)]
    # A needless transfer would hide a wrong replay.
    check(transferred == ([BEHIND] if kind == "light" else []), "these hosts got a state transfer: %s" % transferred)
    check_no_quarantine(c)
    for k in c.numbers():
        c.stop(k)
        run(PAXFS, "fsck", c.state(k))


def variant_of(version: str, kind: str, absent: int | None, sentence: str):
    @test(nodes=LIGHT, up=False)
    def variant(c: harness.Cluster) -> None:
        open_killed(c, RELEASES[version], kind, absent)
    variant.__name__ = "version_%s_%s" % (version, sentence)
    return variant


def variants() -> list:
    return [variant_of(version, *case) for version in RELEASES for case in (
        ("light", None, "with_a_light_member_opens_with_every_synced_file"),
        ("light", 1, "opens_without_its_leader_after_a_state_transfer"),
        ("light", BEHIND, "opens_without_the_host_that_needs_a_state_transfer"),
        ("arbiter", None, "with_an_arbiter_opens_with_every_synced_file"),
        ("arbiter", 1, "opens_without_its_leader_from_the_log_of_the_arbiter"))]


@test(nodes=1, up=False)
def the_last_release_has_archives_of_killed_clusters(c: harness.Cluster) -> None:
    check(LAST in RELEASES.values() and len(glob.glob("%s/killed/%s-*.tar.zst" % (COMPAT, LAST))) == 2,
          "run tests/compat/store.py %s, and add that release to RELEASES" % LAST)
