"""The tables behind docs/reference describe the JSON and the metrics that a cluster really prints."""
import fcntl, json, os, re, subprocess, sys
from fnmatch import fnmatch
from pathlib import Path

import light_member
from harness import PAXFS, REPOSITORY, check, run, test, wait_until
from json_outputs import Outputs

sys.path.append(os.path.join(REPOSITORY, "scripts"))
from reference_parts import metrics

# These appear only after a fault, or briefly. The generator still compares their names with the source.
NOT_PROVOKED = ("status: ahead.losses.*", "status: jobs.restores.*", "status: compaction.*", "volume: host",
                "status: ahead.early_last_*",
                "status: incidents.hosts.*", # test_incidents.py compares these
                "status: damaged_files*", # test_lost_chunks.py compares these
                "snapshot: automatic_rules", # test_automatic_snapshots.py compares this
                "status: refused*") # test_buffered_refusals.py compares these


def use_snapshots(c, outputs):
    for command in "create s", "keep s", "schedule daily=1", "access group root", "delete s --dry-run":
        outputs.run("snapshot " + command)
    os.rename(c.mnt(1, "dir/file"), c.mnt(1, "dir/renamed"))
    outputs.run("snapshot list", "snapshot list")
    outputs.run("snapshot list dir", "snapshot list PATH")
    outputs.run("snapshot diff s", "snapshot diff")
    for options in "--in-place --dry-run", "--in-place", "--to copy":
        outputs.run("snapshot restore s dir " + options, "snapshot restore")


def use_backups(c, outputs):
    backups = os.path.join(c.dir, "backups")
    for verb in "init", "run":
        run(PAXFS, "backup", verb, backups, "--state", c.state(1))
    for command in "backup list", "backup verify":
        outputs.run(command + " " + backups, command)


def use_quotas_and_volumes(c, outputs):
    for command in "set dir --bytes 1M --inodes 100", "take dir", "list", "release dir", "share dir", "remove dir":
        outputs.run("quota " + command)
    for command in ("create v", "resize v 1M", "access v shared", "snapshot v@s", "restore v@s", "list",
                    "list --snapshots", "remove v", "list --removed", "undelete v", "remove v",
                    "purge v", "retention"):
        outputs.run("volume " + command)


def wait_for_a_lock(c, outputs):
    with open(c.mnt(2, "locked"), "w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        waiter = subprocess.Popen(["flock", c.mnt(1, "locked"), "true"])
        wait_until(lambda: outputs.run("ps")["waits"], 10, "a call waits")
        outputs.run("locks")
    waiter.wait()


def watch_changes(c, outputs):
    with subprocess.Popen([PAXFS, "watch", c.mnt(1, "dir"), "--json"], stdout=subprocess.PIPE) as watch:
        try:
            for event in map(json.loads, watch.stdout):
                outputs.compare("watch", event)
                if event["kind"] == "start":
                    os.link(c.mnt(1, "dir/file"), c.mnt(1, "dir/link"))
                    os.chmod(c.mnt(1, "dir/link"), 0o600)
                    os.rename(c.mnt(1, "dir/link"), c.mnt(1, "dir/last"))
                if "new_path" in event:
                    break
        finally:
            watch.kill()


def inspect(c, outputs):
    for command in "config list", "doctor", "notify", "notify off", "verify", "bench --seconds 1 ..":
        outputs.run(command)
    outputs.run("config set log-level info", prefix="settings.")
    outputs.run("member ls", "status", "members.")
    for command in "ahead", "ahead on", "ahead acknowledge":
        outputs.run(command, "status", "ahead.")
    with light_member.repeating(Path(c.mnt(1, "busy")).touch):
        wait_until(lambda: all(map(outputs.run("top --once").get, ("stages", "operations"))), 20, "top shows calls")
        wait_until(lambda: outputs.run("trace --last")["messages"], 20, "a trace has messages")


def compare_metrics(c):
    printed = set()
    for k in 1, light_member.LIGHT:
        text = Path(c.mnt(k, ".paxfs/metrics")).read_text()
        for name, meaning, kind, sample in re.findall(r"^# HELP (\w+) (.*)\n# TYPE \w+ (\w+)\n(\w.*)", text, re.M):
            labels = [label for label in re.findall(r'(\w+)="', sample) if label != "le"]
            printed.add(metrics.Metric(name, kind, ",".join(labels), meaning))
    described = set(metrics.read())
    check(printed == described, "only printed: %s; only described: %s" % (printed - described, described - printed))


@test(up=False)
def real_output_has_exactly_the_described_keys_and_metrics(c):
    light_member.up(c.with_arbiter())
    outputs = Outputs(c)
    os.mkdir(c.mnt(1, "dir"))
    Path(c.mnt(1, "dir/file")).write_text("data")
    for step in use_snapshots, use_backups, use_quotas_and_volumes, wait_for_a_lock, watch_changes, inspect:
        step(c, outputs)
    for command in "member add guest --learner", "fence n2", "fence --list", "status":  # the fence is a reason
        outputs.run(command)
    outputs.run("status", k=light_member.LIGHT)
    compare_metrics(c)
    outputs.run("unfence n2", "fence")
    outputs.run("member remove guest")
    unseen = [row for row in outputs.types
              if row not in outputs.seen and not any(fnmatch(row, pattern) for pattern in NOT_PROVOKED)]
    check(not unseen, "no command of this test printed %s" % ", ".join(unseen))
