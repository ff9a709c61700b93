"""What the status reports about restores and backups."""
import os

from harness import PAXFS, run, wait_until
from trees import read

METRICS = {"backup_failed": "paxfs_backup_directories_failed", "backup_lost": "paxfs_backup_directories_damaged",
           "backup_overdue": "paxfs_backup_directories_overdue", "restore_incomplete": "paxfs_restores_incomplete"}


def fill(directory, count, size=100):
    os.makedirs(directory, exist_ok=True)
    for i in range(count):
        with open("%s/%d" % (directory, i), "wb") as f:
            f.write(os.urandom(size))


def await_problems(c, *codes):
    def reports(k):
        status, metrics = c.status(k), read(c.mnt(k, ".paxfs", "metrics")).decode()
        return ({r["code"] for r in status["reasons"]} & set(METRICS) == set(codes) and
                (not codes or status["health"] == "degraded") and
                all("\n%s %d\n" % (metric, code in codes) in metrics for code, metric in METRICS.items()))
    for k in c.running():
        wait_until(lambda: reports(k), 20, "n%d reports exactly %s" % (k, codes))


def status_text(c, k):
    return " ".join(run(PAXFS, "status", "--state", c.state(k), expect=None).output.split())


def restore_command(c, k, name):
    return [PAXFS, "snapshot", "restore", name, c.mnt(k, "secret"), "--in-place"]
