"""Opens the archives in tests/compat. The programs that write them share some of these definitions."""
import json, os, struct, sys, time

import harness, light_member, trees
from clocks import HOUR
from harness import PAXFS, check, compile_preload, run, wait_until
from releases import COMPAT, FLOOR, await_level, extract

PLACE = "/run/cluster" # of every archived cluster; jobs and backup directories store absolute paths
PORT = 7600
JOBS_LEVEL, BARS_LEVEL, LIGHT_LEVEL = 12, 13, 14
MARKS_LEVEL = FILE_CLAIMS_LEVEL = CONDITIONS_LEVEL = CLOSES_LEVEL = INCIDENTS_LEVEL = 15
OVERDUE_HOURS = 100    # of the backup directory `good`


def report(c, k, command):
    """The JSON output of a command on node @k. The exit code of `status` depends on the health."""
    return json.loads(run(PAXFS, *command.split(), "--json", "--state", c.state(k),
                          expect=None if command == "status" else 0).output.splitlines()[0])


def differences(old: object, new: object, path: str, ignored: tuple[str, ...]) -> list[str]:
    """Compares two JSON values. @new may have further keys."""
    if isinstance(old, dict) and isinstance(new, dict):
        return [found for key in old if key not in ignored
                for found in differences(old[key], new.get(key, "no key"), path + "." + key, ignored)]
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return [found for i in range(len(old)) for found in differences(old[i], new[i], "%s[%d]" % (path, i), ignored)]
    return [] if old == new else ["%s was %r, but is %r" % (path, old, new)]


def check_same(old: object, new: object, what: str, *ignored: str) -> None:
    found = differences(old, new, what, ignored)
    check(not found, "\n".join(found))


class Archive:
    """An extracted cluster, and the reports of its release. The clocks of its daemons are set back to the time of
    the archive, so that its age has no effect."""

    def __init__(self, c: harness.Cluster, kind: str, commit: str) -> None:
        self.c = c
        extract(c, os.path.join(kind, commit))
        c.port = PORT
        for k in c.numbers():
            os.mkdir(c.mnt(k))
        self.reports = json.loads(trees.read(os.path.join(c.dir, "reports.json")))
        self.status = self.reports["status"]
        self.level = self.status["membership"]["level"]

        library, self.clock = os.path.join(c.dir, "settable_clock.so"), os.path.join(c.dir, "clock")
        compile_preload(library)
        self.offset_s = os.stat(os.path.join(c.dir, "reports.json")).st_mtime + 10 - time.time()
        trees.write(self.clock, struct.pack("dd", self.offset_s, 0))
        c.environment = lambda: dict(os.environ, LD_PRELOAD=library, PAXFS_TEST_CLOCK=self.clock)

    def up(self) -> "Archive":
        self.c.dev("up", len(self.c.numbers()))
        await_level(self.c, FLOOR)
        return self

    def set_age(self, hours: int) -> None:
        with open(self.clock, "r+b") as f:
            f.write(struct.pack("dd", self.offset_s + hours * HOUR, -hours * HOUR))

    def start_daemon(self, k: int) -> dict:
        """Waits for neither a quorum nor a mount. Returns the status."""
        light_member.start_daemon(self.c, k)
        return wait_until(lambda: self.status_if_accepted(k), 20, "n%d runs" % k)

    def status_if_accepted(self, k: int) -> dict | None:
        check("event=copied" not in self.c.log(k), "the current state directory of n%d was refused" % k)
        return self.c.status(k)

    def join(self, k: int) -> None:
        """Starts a host and mounts it, once it has a quorum."""
        self.start_daemon(k)

        def participates() -> bool:
            statuses = {n: self.status_if_accepted(n) for n in self.c.numbers()}
            return bool(statuses[k] and statuses[k]["participating"])
        wait_until(participates, 30, "n%d has a quorum" % k)
        self.c.start(k)

    def check_report(self, k: int, command: str, *ignored: str) -> None:
        check_same(self.reports[command], report(self.c, k, command), "n%d: %s" % (k, command), *ignored)

    def check_files(self, k: int) -> None:
        found = run(sys.executable, os.path.join(COMPAT, "manifest.py"), self.c.mnt(k)).output
        differing = set(found.splitlines()) ^ set(self.reports["manifest"].splitlines())
        check(not differing, "n%d has missing or extra entries:\n%s" % (k, "\n".join(sorted(differing)[:20])))

    def run_in_place(self, *command: object) -> None:
        """Runs a command that sees the cluster at its original path."""
        script = 'mount -t tmpfs tmpfs /run; mkdir "$0"; mount -c --bind . "$0"; "$@"'
        run("unshare", "--mount", "sh", "-ec", script, PLACE, *command, cwd=self.c.dir)
