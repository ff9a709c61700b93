"""The records that released versions have stored keep their meaning. tests/compat/records.py writes the archives."""
import errno, json, os, re
from pathlib import Path
from unittest import mock

import harness, light_member, outages, trees
from archives import (BARS_LEVEL, CLOSES_LEVEL, CONDITIONS_LEVEL, INCIDENTS_LEVEL, JOBS_LEVEL, LIGHT_LEVEL, MARKS_LEVEL,
                      OVERDUE_HOURS, PLACE, PORT, Archive, check_same, report)
from backups import Restored
from early_changes import OLD, await_drained, refused_paths
from harness import PAXFS, check, run, test, wait_until
from inotify import CLOSE_WRITE, Watch
from joining import join
from light_member import CHUNK, LIGHT
from outages import paxfs
from releases import (COMPAT, ELEVENTH, FIFTEENTH, FOURTEENTH, LAST, LAST_OF_14, LAST_OF_15, SIXTEENTH, THIRTEENTH,
                      TWELFTH, check_no_quarantine, finish, level)
from state_copies import life
from volumes import Service, data, files, write

# The release of each feature level. Version 0.11.0 also contains feature level 10.
RELEASES = {11: ELEVENTH, 12: TWELFTH, 13: THIRTEENTH, 14: FOURTEENTH, 15: FIFTEENTH, 16: SIXTEENTH}


def open_archive(c: harness.Cluster, kind: str, old_level: int, commit: str) -> Archive:
    """@commit selects another release of that feature level."""
    a = Archive(c, kind, commit or RELEASES[old_level])
    check(a.level == old_level, "the archive has a different feature level")
    return a


def pick(entries: list[dict], *keys: str) -> list[dict]:
    return [{key: entry[key] for key in keys if key in entry} for entry in entries]


# ---- the files of each host

def positions(inspection: str) -> list[list[str]]:
    """The name, kind, slot and time of each other member in the output of `paxfs recover`."""
    return [re.findall(r"^ +\w+|arbiter|light|slot \d+|[\d-]+ [\d:]+", line)
            for line in inspection.splitlines() if re.match(r" +n\d\b", line)]


def check_stopped_hosts(a: Archive) -> None:
    for k in a.c.numbers():
        run(PAXFS, "fsck", a.c.state(k))
        if old := a.reports.get("recover n%d" % k):
            check(a.level < JOBS_LEVEL or len(positions(old)) == len(a.c.numbers()) - 1, "no positions in:\n" + old)
            check_same(positions(old), positions(paxfs(a.c, k, "recover").output), "n%d: positions" % k)


def check_members(a: Archive, status: dict) -> None:
    keys = "name", "node_id", "address", "role", "arbiter", "light", "fenced"
    check_same(pick(a.status["members"], *keys), status["members"], "members")
    check_same(pick([a.status["membership"]], "from", "stale_access"), [status["membership"]], "membership")


def incarnations(state: str) -> list[str]:
    """The used lines of that file."""
    head, *lines = trees.read(os.path.join(state, "incarnations")).decode().splitlines()
    return lines[:int(head.split()[1], 16)]


def check_copy_is_refused(a: Archive) -> None:
    """Needs n1 without a quorum. It knows a later batch of the incarnation in which n2 was copied, so the refusal
    depends on both its file `seen` and an old line in the copy's `incarnations`."""
    c, copy = a.c, os.path.join(a.c.dir, "outdated")
    os.rename(c.state(2), c.state(2) + ".current")
    os.rename(copy, c.state(2))
    light_member.start_daemon(c, 2)

    def is_refused() -> bool:
        # The copy does the refusing, so the status of n1 can show it as connected for one round trip.
        check("event=peer_connected" not in c.log(1) + c.log(2), "n1 and an outdated copy of n2 have connected")
        return "event=copied" in c.log(2) and not c.pid(2)
    wait_until(is_refused, 20, "the outdated copy stops")
    os.rename(c.log_path(2), copy + ".log")
    os.rename(c.state(2), copy)
    os.rename(c.state(2) + ".current", c.state(2))


def check_host_settings(a: Archive) -> None:
    wanted, status = a.reports["host settings"], a.c.status(2)
    check_same(wanted, {s["name"]: s["value"] for s in report(a.c, 2, "config list")["settings"]}, "settings of n2")
    check_same([wanted["http"], wanted["reads"], wanted["lock-fence"]],
               [status["http"], status["reads"], status["fencing"]["lock_fence"]], "settings in effect on n2")


def check_incidents(a: Archive, status: dict) -> None:
    """The crash that ended the archived cluster is a further incident of n1."""
    old, new = (next(h for h in s["incidents"]["hosts"] if h["member"] == "n1") for s in (a.status, status))
    check_same({"unplanned_exits": 1, "total": 2}, old, "archived incidents")
    check_same(old | {"unplanned_exits": 2, "total": 3}, new, "incidents", "last_time_s", "text", "what_to_do")


# ---- the replicated records

def check_jobs(a: Archive, status: dict) -> None:
    """The restore that was running has ended with its host."""
    check_same(a.status.get("jobs", {}), status["jobs"], "jobs", "running", "restore_incomplete")


def check_checkpoint(a: Archive) -> None:
    """n1 runs alone, so no new command can change the records in its store."""
    earlier, last = incarnations(a.c.state(1)), life(a.c.state(1))
    status = a.start_daemon(1)
    *kept, added = incarnations(a.c.state(1))
    check(kept == earlier and int(added.split()[0], 16) == last, "n1 has not continued its list of incarnations")
    check_members(a, status)
    check_same(pick([a.status["membership"]], "version", "level"), [status["membership"]], "membership")
    check_jobs(a, status)
    a.check_report(1, "locks", "since_s")
    if a.level >= INCIDENTS_LEVEL:
        check_incidents(a, status)


def check_marks(a: Archive, mount: str) -> None:
    """The inodes of these files have the format with a mark."""
    if a.level >= MARKS_LEVEL:
        found = tuple(Path(mount, "marks", name).read_text() for name in ("log", "once", "shrunk"))
        check_same(("first\nmore\n", "first\n", "new\n"), found, "the marked files in " + mount)


def replacements(status: dict) -> list[str]:
    return [r["member"] for r in status["reasons"] if r["code"] == "replacement_unfinished"]


def check_reports(a: Archive, k: int) -> None:
    status = a.c.status(k)
    check_members(a, status)
    check_same(pick(a.status["membership"]["invited"], "name"), status["membership"]["invited"], "invited")
    check_jobs(a, status)
    values = {s["name"]: s["value"] for s in report(a.c, k, "config list")["settings"]}
    check_same({s["name"]: s["value"] for s in a.reports["config list"]["settings"] if s["scope"] == "cluster"}, values,
               "settings of the cluster")
    a.check_report(k, "quota list")
    for command in "volume list", "volume list --snapshots", "volume list --removed", "volume retention":
        a.check_report(k, command, "path")
    a.check_files(k)
    check_marks(a, a.c.mnt(k))
    if a.level >= CONDITIONS_LEVEL:
        check_same(["replaced"], replacements(status), "unfinished replacements")
        check(os.path.isdir(a.c.mnt(k, ".paxfs/snapshots/spared")), "a late deletion has removed the newer snapshot")


def snapshots_in_use(c: harness.Cluster) -> set[str]:
    return {s["name"] for s in report(c, 1, "snapshot list")["snapshots"] if s["in_use"]}


def check_snapshots(a: Archive) -> None:
    """Needs n3 to be absent, because it ends its pin when it returns."""
    old = a.reports["snapshot list"]["snapshots"]
    check_same(pick(old, "name", "slot", "time_s", "rule"), report(a.c, 1, "snapshot list")["snapshots"], "snapshots")
    if a.level >= JOBS_LEVEL:
        wanted = {"browsed", "interrupted", "running"}
        if any(job["path"].startswith("/volumes/") for job in a.status["jobs"]["restores"]): # from version 0.14.2 on
            wanted |= {s["name"] for s in old if s["name"].startswith("volume-copy:")}
        wait_until(lambda: snapshots_in_use(a.c) == wanted, 10, "a reader and the restores keep their snapshots in use")


def check_stale_view_is_open(mount: str) -> None:
    """Below feature level 12, it is open without the setting."""
    trees.as_user("ls", ".paxfs/stale/first", cwd=mount)


def check_bar(a: Archive) -> None:
    def outcomes() -> list[int]:
        return [write(data(a.c, k, "guarded", "probe")) for k in (1, 2, 3)]
    check_same([0, 0, errno.EROFS], outcomes(), "writes to the guarded volume")
    with Service(a.c, 3) as service:
        service.expect("ok", "maintain") # deletes the user of an earlier boot
    check_same([0, 0, 0], outcomes(), "writes after the end of the bar")


def check_volumes(a: Archive) -> None:
    c = a.c
    check_same(errno.EROFS, write(data(c, 2, "exclusive", "probe")), "a write to the exclusive volume")
    paxfs(c, 1, "volume", "undelete", "removed")
    paxfs(c, 1, "volume", "restore", "shared@full", "--no-undo")
    wanted = files(c.mnt(1, "volumes/.snapshots/shared@full/data"))
    check(len(wanted) == 4 and files(data(c, 3, "shared")) == files(data(c, 3, "removed")) == wanted,
          "a restored volume has wrong files")


def check_restores_are_completed(a: Archive) -> None:
    def restores() -> list[dict]:
        return a.c.status(3)["jobs"]["restores"]
    if a.level >= JOBS_LEVEL:
        wait_until(lambda: [r["running"] for r in restores()] == [False, False], 20, "both restores are interrupted")
        check("restore_incomplete" in outages.reasons(a.c, 3), "the incomplete restores are not reported")
    for name in "interrupted", "running":
        run(PAXFS, "snapshot", "restore", name, a.c.mnt(3, name), "--in-place", "--no-undo")
        check(files(a.c.mnt(1, name)) == files(a.c.mnt(1, ".paxfs/snapshots", name, name)), name + " is incomplete")
    check(not restores(), "a completed restore is still listed: %s" % restores())


def check_invitation(a: Archive) -> None:
    state = os.path.join(a.c.dir, "invited")
    run(PAXFS, "join", a.reports["token"], "--listen", "127.0.0.9:%d" % PORT, "--state", state)
    member = wait_until(lambda: [m for m in a.c.status(1)["members"] if m["name"] == "n9"], 10, "n9 is a member")
    check_same([{"role": "learner", "wants_vote": False, "light": a.level >= LIGHT_LEVEL}], member, "n9")
    a.c.member(1, "remove", "n9")


def check_replacement_is_finished(a: Archive) -> None:
    join(a.c, os.path.join(a.c.dir, "replaced"), 8, a.reports["replacement token"])
    wait_until(lambda: a.c.role("replaced", 1) == "learner" and not replacements(a.c.status(1)), 10,
               "the replacement is finished")
    a.c.member(1, "remove", "replaced")


def check_removed_names(a: Archive) -> None:
    """`member remove` refuses a host name, unless a removed member had that name."""
    c = a.c
    for name, code in ("removed", 0), ("other", 1):
        c.stop(3)
        run("unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', name, PAXFS, "dev", "start", "n3",
            "--dir", c.dir, env=c.environment())
        wait_until(lambda: name in [m["host_name"] for m in c.status(1)["members"]], 20, "the host name is known")
        c.member(1, "remove", name, expect=code)


def watch_closes(a: Archive) -> Watch:
    wait_until(lambda: report(a.c, 2, "notify")["active"], 20, "n2 raises events")
    return Watch(a.c.mnt(2, "watched"))


def check_closes(a: Archive, watch: Watch) -> None:
    """The light member has returned without the file that it was writing."""
    with watch:
        events = watch.expect((CLOSE_WRITE, "open"))
        trees.write(a.c.mnt(LIGHT, "watched/later"), b"1")
        events += watch.expect((CLOSE_WRITE, "later"))
    check_same({"open", "later"}, {name for mask, name in events if mask == CLOSE_WRITE}, "the closed files")


# ---- backups

def check_backup_directory(a: Archive) -> None:
    c, good = a.c, os.path.join(a.c.dir, "backups/good")

    def listed() -> dict:
        return json.loads(run(PAXFS, "backup", "list", good, "--json").output)

    def overdue() -> list[str]:
        return [os.path.basename(b["path"]) for b in c.status(1)["jobs"]["backups"] if b["overdue"]]
    if a.level >= JOBS_LEVEL:
        check_same(a.reports["backup list"], listed(), "backup list")
        for hours, wanted in (OVERDUE_HOURS - 1, []), (OVERDUE_HOURS + 1, ["good"]):
            a.set_age(hours)
            check_same(wanted, overdue(), "the overdue directories after %d hours" % hours)
    for _ in range(2):
        a.run_in_place(PAXFS, "backup", "run", PLACE + "/backups/good")
    check_same([(1, 0), (1, 1), (1, 2), (2, 0)], [(b["chain"], b["index"]) for b in listed()["backups"]], "the chains")
    check(not overdue(), "the new backups were not recorded in the job of their directory")
    run(PAXFS, "backup", "verify", good)


def check_whole_backup(a: Archive) -> None:
    with mock.patch.dict(os.environ, a.c.environment()): # marks expire
        restored = Restored(a.c, os.path.join(a.c.dir, "backups/whole.pax")).mount()
    try:
        check(files(restored.mnt + "/second") == files(a.c.mnt(1, "second")), "the backup has wrong files")
        check_stale_view_is_open(restored.mnt)
        check_marks(a, restored.mnt)
        status = json.loads(run(PAXFS, "status", "--json", "--state", restored.state, expect=None).output)
        check_same(a.status.get("jobs", {}).get("restores", []), status["jobs"]["restores"], "restores", "running")
    finally:
        restored.stop()


# ---- the light member

def check_light_member(a: Archive) -> None:
    a.join(LIGHT)
    check_same(3 * CHUNK, light_member.cache(a.c)["size_bytes"], "the size of the cache")
    with light_member.counting(a.c, fetched_bytes=CHUNK):
        a.check_files(LIGHT)
    light_member.await_verdict(a.c, 1, "equal", 0)


def check_no_store_was_replaced(c: harness.Cluster) -> None:
    """A state transfer or a repair would hide a record that a host has misread."""
    c.check_equal()
    check_no_quarantine(c)
    for k in c.running():
        check(not outages.transfers(c, k), "n%d got a state transfer" % k)
        check(not c.status(k)["integrity"]["damaged"], "n%d has found corruption" % k)


# ---- the tests

def open_records(c: harness.Cluster, old_level: int, commit: str = "") -> None:
    a = open_archive(c, "records", old_level, commit)
    check_stopped_hosts(a)
    check_checkpoint(a)
    check_copy_is_refused(a)
    a.join(2)
    watch = watch_closes(a) if old_level >= CLOSES_LEVEL else None
    c.start(1)
    check_host_settings(a)
    check_snapshots(a)
    a.check_report(1, "fence --list")
    check_reports(a, 1)

    a.join(3) # applies the commands of the release from the logs of the other hosts
    check_reports(a, 3)
    if old_level >= LIGHT_LEVEL:
        check_light_member(a)
    if watch:
        check_closes(a, watch)
    check_no_store_was_replaced(c)

    finish(c, 1)
    wait_until(lambda: not outages.locks(c, 1) and "browsed" not in snapshots_in_use(c), 20,
               "the locks and the pin of the crashed programs end")
    check_stale_view_is_open(c.mnt(3))
    check_volumes(a)
    if old_level >= BARS_LEVEL:
        check_bar(a)
    check_whole_backup(a)
    check_restores_are_completed(a)
    check_invitation(a)
    if old_level >= CONDITIONS_LEVEL:
        check_replacement_is_finished(a)
        check_removed_names(a)
    check_backup_directory(a)
    check_marks(a, c.mnt(1))
    check_no_store_was_replaced(c)


def open_arbiter(c: harness.Cluster, old_level: int, commit: str = "") -> None:
    """n2 gets the changes that it has missed, including its own fence, from the log of the arbiter."""
    a = open_archive(c, "arbiter", old_level, commit)
    check_stopped_hosts(a)
    check_members(a, a.start_daemon(1))
    c.stop(1)
    a.start_daemon(3)
    a.start_daemon(2)
    wait_until(lambda: (a.status_if_accepted(2) or {}).get("slot_applied", 0) >= a.status["slot_applied"], 30,
               "n2 catches up")
    check_members(a, c.status(2))
    paxfs(c, 2, "unfence", "n2")
    c.start(2)
    a.check_files(2)
    a.join(1)
    check_no_store_was_replaced(c)


def open_late_changes(c: harness.Cluster, old_level: int, commit: str = "") -> None:
    """n5 applies the late changes of n1 from the logs. n2 has saved early changes, whose mount has ended."""
    a = open_archive(c, "late", old_level, commit)
    check_stopped_hosts(a)
    for k in 1, 3:
        a.start_daemon(k)
    for k in 4, 5:
        a.join(k)
    for k in 1, 3:
        c.start(k)
    for k in 1, 3, 4, 5:
        a.check_files(k)
    wanted = {"kept": b"late" + OLD[4:], "appended": b"newer" + OLD[5:] + b"late", "overtaken": b"newer" + OLD[5:]}
    for name, contents in wanted.items():
        check_same(contents, trees.read(c.mnt(5, a.reports["late"], name)), name)
    check_same(0o600, os.stat(c.mnt(5, a.reports["late"], "private")).st_mode & 0o777, "the mode")
    restored = Restored(c, os.path.join(c.dir, "whole.pax")).mount()
    try:
        run("diff", "-r", restored.mnt, c.mnt(1))
    finally:
        restored.stop()

    a.join(2)
    await_drained(c, 2)
    check_same({os.path.join(a.reports["saved"], "overtaken")}, refused_paths(c, 2), "the refused files of n2")
    for k in c.numbers():
        for name, contents in (wanted | {"appended": OLD + b"late"}).items():
            check_same(contents, trees.read(c.mnt(k, a.reports["saved"], name)), "the saved change of " + name)
        check_same(0o600, os.stat(c.mnt(k, a.reports["saved"], "private")).st_mode & 0o777, "the saved mode")
    check_no_store_was_replaced(c)


@test(up=False)
def data_stored_by_version_0_11_keeps_the_meaning_of_its_records(c: harness.Cluster) -> None:
    open_records(c, 11)


@test(up=False)
def data_stored_by_version_0_11_with_an_arbiter_opens_intact(c: harness.Cluster) -> None:
    open_arbiter(c, 11)


@test(up=False)
def data_stored_by_version_0_12_keeps_the_meaning_of_its_records(c: harness.Cluster) -> None:
    open_records(c, 12)


@test(up=False)
def data_stored_by_version_0_12_with_an_arbiter_opens_intact(c: harness.Cluster) -> None:
    open_arbiter(c, 12)


@test(up=False)
def data_stored_by_version_0_13_keeps_the_meaning_of_its_records(c: harness.Cluster) -> None:
    open_records(c, 13)


@test(up=False)
def data_stored_by_version_0_13_with_an_arbiter_opens_intact(c: harness.Cluster) -> None:
    open_arbiter(c, 13)


@test(up=False)
def data_stored_by_version_0_14_keeps_the_meaning_of_its_records(c: harness.Cluster) -> None:
    open_records(c, 14)


@test(up=False)
def data_stored_by_version_0_14_with_an_arbiter_opens_intact(c: harness.Cluster) -> None:
    open_arbiter(c, 14)


@test(up=False)
def data_stored_by_version_0_14_2_keeps_the_meaning_of_its_records(c: harness.Cluster) -> None:
    open_records(c, 14, LAST_OF_14)


@test(up=False)
def data_stored_by_version_0_14_2_with_an_arbiter_opens_intact(c: harness.Cluster) -> None:
    open_arbiter(c, 14, LAST_OF_14)


@test(up=False)
def data_stored_by_version_1_0_keeps_the_meaning_of_its_records(c: harness.Cluster) -> None:
    open_records(c, 15)


@test(up=False)
def data_stored_by_version_1_0_with_an_arbiter_opens_intact(c: harness.Cluster) -> None:
    open_arbiter(c, 15)


@test(up=False)
def data_stored_by_version_1_0_0_keeps_the_meaning_of_its_records(c: harness.Cluster) -> None:
    open_records(c, 15, LAST_OF_15)


@test(up=False)
def data_stored_by_version_1_0_0_with_an_arbiter_opens_intact(c: harness.Cluster) -> None:
    open_arbiter(c, 15, LAST_OF_15)


@test(up=False)
def data_stored_by_version_1_1_keeps_the_meaning_of_its_records(c: harness.Cluster) -> None:
    open_records(c, 16)


@test(up=False)
def data_stored_by_version_1_1_with_an_arbiter_opens_intact(c: harness.Cluster) -> None:
    open_arbiter(c, 16)


@test(nodes=5, up=False)
def data_stored_by_version_1_1_keeps_the_meaning_of_its_late_changes(c: harness.Cluster) -> None:
    open_late_changes(c, 16)


@test(up=False)
def data_stored_by_version_1_1_0_keeps_the_meaning_of_its_records(c: harness.Cluster) -> None:
    open_records(c, 16, LAST)


@test(up=False)
def data_stored_by_version_1_1_0_with_an_arbiter_opens_intact(c: harness.Cluster) -> None:
    open_arbiter(c, 16, LAST)


@test(nodes=5, up=False)
def data_stored_by_version_1_1_0_keeps_the_meaning_of_its_late_changes(c: harness.Cluster) -> None:
    open_late_changes(c, 16, LAST)


@test(nodes=1, up=False)
def the_finished_feature_level_has_archives_and_tests_that_open_them(c: harness.Cluster) -> None:
    os.environ.pop("PAXFS_UNFINISHED", None)
    finished = level(c.up(), 1)
    major, minor, _ = c.status(1)["node"]["version"].split(".")
    remedy = "; run tests/compat/store.py on the commit that finishes it, as CONTRIBUTING.md describes"
    check(finished in RELEASES, "RELEASES lacks feature level %d%s" % (finished, remedy))
    for kind, file, ending in (("", "compat", "opens_intact"),
                               ("records", "archives", "keeps_the_meaning_of_its_records"),
                               ("arbiter", "archives", "with_an_arbiter_opens_intact")):
        path = os.path.join(COMPAT, kind, RELEASES[finished] + ".tar.zst")
        check(os.path.exists(path), "feature level %d lacks the archive %s%s" % (finished, path, remedy))
        name = "%s.data_stored_by_version_%s_%s_%s" % (file, major, minor, ending)
        check(name in harness.TESTS, "no test opens %s; add %s" % (path, name))
