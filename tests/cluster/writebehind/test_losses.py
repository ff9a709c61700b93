"""The residual case of write-behind: simultaneous faults on all hosts lose changes that had returned.
The mount must stop, and every host must report the loss until it is acknowledged."""
import errno, fcntl, json, os, re, shutil, signal, subprocess, sys, time

import harness
from archives import PORT
from backups import Restored, backup
from browser import Browser
from buffer_checks import check_files, check_no_loss_is_reported, others, start_in_order, write_files
from harness import PAXFS, PAXFSD, check, run, test, wait_until
from outages import holder_stopped
from rejoining import await_back, codes, member
from releases import PREVIOUS, extract
from reports import Prometheus, ask, text_of

LOST = 3 # changes that lose_changes() loses

PROGRAM = """import fcntl, mmap, os, resource, sys
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
for line in sys.stdin:
    try:
        exec(line)
        print(0, flush=True)
    except OSError as e:
        print(e.errno, flush=True)
"""

SETUP = """fd = os.open(d + "/f0", os.O_RDWR)
cached = os.open(d + "/f1", os.O_RDONLY); os.pread(cached, 9, 0); os.fstat(cached); os.stat(d + "/f1")
mapped = mmap.mmap(cached, 0, prot=mmap.PROT_READ); mapped[0]
folder = os.open(d, os.O_RDONLY); os.listdir(folder)
locked = os.open(root + "/lock", os.O_RDWR | os.O_CREAT); fcntl.lockf(locked, fcntl.LOCK_EX)
flocked = os.open(root + "/flock", os.O_RDWR | os.O_CREAT); fcntl.flock(flocked, fcntl.LOCK_EX)"""

CALLS = """os.pread(cached, 9, 0)
os.fstat(cached)
os.stat(d + "/f1")
os.stat(d + "/lost0")
os.stat(d + "/never")
os.stat(root)
os.statvfs(root)
os.pread(fd, 9, 0)
os.pwrite(fd, b"over the gap", 0)
os.ftruncate(fd, 0)
os.fchmod(fd, 0o600)
os.fsync(fd)
os.fsync(folder)
os.listdir(folder)
os.listdir(root)
os.listxattr(fd)
fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
os.open(d + "/f2", os.O_RDONLY)
os.open("new", os.O_WRONLY | os.O_CREAT, dir_fd=folder)
os.mkdir(root + "/new")
os.rename(d + "/f2", d + "/renamed")
os.unlink(d + "/f2")"""


# Reports the signal that ends a child process instead of an errno.
READ_MAPPING = "raise OSError(os.WTERMSIG(os.waitpid(os.fork() or os._exit(mapped[0]), 0)[1]), 'signal')"


class Program:
    """A process that runs statements on the mount of node @k. The test itself must keep no descriptor
    there: each of its child processes would flush it, which blocks while the daemon is down."""

    def __init__(self, c, k):
        self.process = subprocess.Popen([sys.executable, "-c", PROGRAM], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True, bufsize=1)
        self.do("root, d = %r, %r" % (c.mnt(k), c.mnt(k, "d")))

    def errno_of(self, statement):
        self.process.stdin.write(statement + "\n")
        return int(self.process.stdout.readline())

    def do(self, statements):
        for statement in statements.splitlines():
            code = self.errno_of(statement)
            check(code == 0, "%s: %s" % (statement, os.strerror(code)))

    def check_all_calls_fail(self, when):
        results = {call: self.errno_of(call) for call in CALLS.splitlines()}
        wrong = {call: code for call, code in results.items() if code != errno.EIO}
        check(not wrong, "%s, these calls did not fail with EIO: %s" % (when, wrong))

    def end(self):
        self.process.stdin.close()
        harness.wait_end(self.process, 10)


def prepare(c):
    """Returns a follower that has written and synced three files in the directory d."""
    c.allow_disk_stalls().up()
    k = c.follower()
    write_files(c.claim(k, "d"), 3)
    run("sync", "-d", c.mnt(k, "d"))
    return k


def lose_changes(c, k, before_restart=lambda: None):
    """Node @k and the leader accept changes in memory only, and crash. The third voter is down. The
    other two hosts restart first, and end the claim generation before node @k can resend its buffer."""
    leader = c.leader()
    check(leader != k, "the leader has changed")
    third = next(n for n in others(c, k) if n != leader)
    c.kill(third)
    path, daemon = c.claim(k, "d"), c.pid(k)
    run("sync", "-d", path)
    with holder_stopped(c, k):
        c.stall_disk(k)
        c.stall_disk(leader)
        for i in range(LOST):
            os.mkdir(os.path.join(path, "lost%d" % i))
        os.kill(daemon, signal.SIGKILL)
        c.kill(leader)
        c.release_disk(k)
        c.release_disk(leader)
        start_in_order(c, (leader, third))
        check_only_synced_files(c, third)
        before_restart()
    wait_until(lambda: c.pid(k) not in (None, daemon) and c.status(k), 20, "the next daemon of n%d" % k)


def check_only_synced_files(c, k):
    names = sorted(os.listdir(c.mnt(k, "d")))
    check(names == ["f0", "f1", "f2"], "n%d has %s" % (k, names))
    check_files(c.mnt(k, "d"), 3)


def node_id(c, k, by):
    return member(c, by, "n%d" % k)["node_id"]


def metric(c, k, name):
    return float(re.search(r"^%s (\S+)$" % name, ask(c, k, "/metrics")[1], re.M).group(1))


def check_reported(c, by, k, changes=LOST):
    wait_until(lambda: "changes_lost" in codes(c, by), 10, "n%d reports the loss" % by)
    status = c.status(by)
    losses = status["ahead"]["losses"]
    check([(loss["host"], loss["changes"]) for loss in losses] == [("n%d" % k, changes)],
          "n%d reports %s" % (by, losses))
    check(abs(losses[0]["time_ms"] / 1000 - time.time()) < 3600, "the time is wrong: %s" % losses)
    check(status["health"] != "fine", "n%d is fine" % by)
    check(status["ahead"]["lost_changes"] == (changes if by == k else 0), status["ahead"])
    check(metric(c, by, "paxfs_losses_unacknowledged") == 1, "the metric of n%d" % by)
    check(metric(c, by, "paxfs_changes_lost_total") == (changes if by == k else 0), "the counter of n%d" % by)
    text = " ".join(run(PAXFS, "status", "--state", c.state(by), expect=None).output.split())
    when = time.strftime("%F %T UTC", time.gmtime(losses[0]["time_ms"] // 1000))
    for part in "n%d lost %d " % (k, changes), when, "paxfs ahead acknowledge":
        check(part in text, "%r is not in: %s" % (part, text))


def acknowledge(c, by, *options, expect=0):
    return run(PAXFS, "ahead", "acknowledge", *options, "--state", c.state(by), expect=expect).output


def await_fine(c):
    for k in c.running():
        wait_until(lambda: (c.status(k) or {}).get("health") == "fine", 10, "n%d is fine" % k)
        check(c.status(k)["ahead"]["losses"] == [], "n%d still lists the loss" % k)


def await_stopped(c, k):
    wait_until(lambda: "mount_stopped" in codes(c, k), 20, "the mount of n%d is stopped" % k)


def mount_again(c, k):
    printed = run(PAXFS, "mount", c.state(k), c.mnt(k), expect=32).output
    check("was stopped because it lost changes" in printed and "paxfs umount" in printed, printed)
    printed = run(PAXFS, "umount", c.mnt(k)).output
    check("was stopped because it lost changes" in printed, printed)
    wait_until(lambda: "mount_stopped" not in codes(c, k), 5, "an unmounted host has no stopped mount")
    run(PAXFS, "mount", c.state(k), c.mnt(k))
    check("mount_stopped" not in codes(c, k), "the new mount is stopped")


def can_lock(c, k):
    with open(c.mnt(k, "lock"), "r+") as locked, open(c.mnt(k, "flock"), "r+") as flocked:
        try:
            fcntl.lockf(locked, fcntl.LOCK_EX | fcntl.LOCK_NB)
            fcntl.flock(flocked, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


@test(up=False)
def after_a_loss_every_call_fails_until_the_filesystem_is_mounted_again(c):
    k = prepare(c.with_options("cache=pages"))
    other = others(c, k)[0]
    program = Program(c, k)
    program.do(SETUP)
    lose_changes(c, k)
    await_stopped(c, k)
    program.check_all_calls_fail("after the loss")
    wait_until(lambda: program.errno_of(READ_MAPPING) == signal.SIGBUS, 5, "the cached pages are dropped")
    check(metric(c, k, "paxfs_mount_stopped") == 1, "the metric of the stopped mount")
    check(metric(c, other, "paxfs_mount_stopped") == 0, "the metric of another mount")

    run(PAXFS, "restart", "--state", c.state(k))
    program.check_all_calls_fail("after a restart")
    daemon = c.pid(k)
    os.kill(daemon, signal.SIGKILL)
    wait_until(lambda: c.pid(k) not in (None, daemon), 10, "the next daemon")
    program.check_all_calls_fail("after a crash")
    check_reported(c, k, k)
    acknowledge(c, k)
    program.check_all_calls_fail("after the acknowledgement")
    await_stopped(c, k)

    program.end()
    wait_until(lambda: can_lock(c, other), 10, "the locks of the stopped mount are released")
    check_only_synced_files(c, other)
    check(sorted(os.listdir(c.mnt(other))) == ["d", "flock", "lock"], "a change was applied over the gap")

    mount_again(c, k)
    check_only_synced_files(c, k)
    count = write_files(c.claim(k, "d"), 10)
    check_files(c.mnt(other, "d"), count)
    await_fine(c)


@test(up=False)
def a_change_that_waits_while_the_daemon_is_down_is_not_applied_over_the_gap(c):
    k = prepare(c)
    waiting = []

    def start_calls():
        for path in c.mnt(k, "d", "later"), c.mnt(k, "later"):
            waiting.append(subprocess.Popen(["mkdir", path], stderr=subprocess.PIPE, text=True))
    lose_changes(c, k, start_calls)
    for process in waiting:
        check(harness.wait_end(process, 20) != 0 and "Input/output error" in process.stderr.read(),
              "%s did not fail with EIO" % process.args)
    other = others(c, k)[0]
    check_only_synced_files(c, other)
    check(os.listdir(c.mnt(other)) == ["d"], "a change was applied over the gap")


@test(up=False, limit=180)
def every_host_reports_a_loss_until_it_is_acknowledged(c):
    k = prepare(c)
    first, second = others(c, k)
    check("no unacknowledged loss" in acknowledge(c, first), "a loss is reported before any fault")
    lose_changes(c, k)
    for by in c.members():
        check_reported(c, by, k)
    wait_until(lambda: c.status(first)["health"] == "degraded", 10, "n%d is degraded" % first)

    c.kill(k)
    for n in first, second:
        c.stop(n)
    run(PAXFS, "fsck", c.state(first))
    shutil.rmtree(c.state(second, "wal"))
    run(PAXFSD, "--state", c.state(first))
    check_reported(c, first, k) # without the host that lost the changes, and without a majority
    c.start(k)
    old_id = node_id(c, second, k)
    c.start(second)
    await_back(c, second, k, old_id)
    for by in c.members():
        check_reported(c, by, k) # the rejoined host has it from a snapshot

    acknowledged = json.loads(acknowledge(c, first, "--json"))["losses"]
    check([(loss["host"], loss["changes"]) for loss in acknowledged] == [("n%d" % k, LOST)], acknowledged)
    await_fine(c)
    for n in c.members():
        c.kill(n)
    start_in_order(c, c.members())
    await_fine(c)
    check(c.status(k)["ahead"]["lost_changes"] == LOST, "the counter did not survive")


@test(up=False)
def the_names_of_lost_files_appear_neither_in_the_virtual_files_nor_over_http(c):
    """Every user can read both, even if the files were in a private directory."""
    k = prepare(c)
    lose_changes(c, k)
    await_stopped(c, k)
    mount_again(c, k)
    for by in c.numbers():
        check_reported(c, by, k)
        public = {path: ask(c, by, path)[1] for path in ("/", "/status.json", "/stats.json", "/recent.json",
                                                         "/metrics", "/healthz", "/readyz")}
        for name in os.listdir(c.mnt(by, ".paxfs")):
            public[".paxfs/" + name] = run("cat", c.mnt(by, ".paxfs", name)).output
        for name in "/status.json", ".paxfs/status", ".paxfs/status.json":
            check("changes_lost" in public[name], "%s of n%d does not report the loss" % (name, by))
        for name, text in public.items():
            check(not re.search(r"lost\d|(?<!\w)/d\b", text), "%s of n%d names a file: %s" % (name, by, text))
    acknowledge(c, k)


@test(up=False)
def an_acknowledgement_needs_a_majority(c):
    k = prepare(c)
    first, second = others(c, k)
    lose_changes(c, k)
    check_reported(c, first, k)
    c.kill(k)
    c.kill(second)
    printed = acknowledge(c, first, expect=1)
    check("no majority" in printed, printed)
    check_reported(c, first, k)
    c.start(second)
    acknowledge(c, first)
    c.start(k) # the host that lost the changes was down, and must not report them again
    await_fine(c)


@test(up=False, limit=180)
def the_page_an_alert_and_a_restored_backup_show_a_loss(c):
    k = prepare(c)
    other = others(c, k)[0]
    lose_changes(c, k)
    check_reported(c, other, k)
    path = os.path.join(c.dir, "backup")
    backup(c, other, path)
    restored = Restored(c, path)
    try:
        printed = run(PAXFS, "status", "--state", restored.mount().state, expect=None).output
        check("n%d lost %d " % (k, LOST) in printed, printed)
    finally:
        restored.stop()
    with Browser() as page:
        page.call("Page.navigate", url="http://%s/" % c.status(other)["http"])
        wait_until(lambda: text_of(page, "#word") == ["degraded"], 15, "the verdict on the page")
        shown = " ".join(text_of(page, "#reasons li"))
        check("n%d lost %d " % (k, LOST) in shown and "paxfs ahead acknowledge" in shown, shown)
    with Prometheus(c) as prometheus:
        def alerts():
            return {name for name, _ in prometheus.firing()} & {"PaxfsChangesLost", "PaxfsMountStopped"}
        wait_until(lambda: len(alerts()) == 2, 20, "both alerts")
        mount_again(c, k)
        wait_until(lambda: alerts() == {"PaxfsChangesLost"}, 10, "only the alert for the loss")
        check("%d changes made on n%d" % (LOST, k) in acknowledge(c, other), "the loss is not named")
        wait_until(lambda: not alerts(), 10, "the end of the alert")


@test()
def a_host_that_loses_its_log_while_it_uses_write_behind_loses_no_change(c):
    k = c.follower()
    other, daemon = others(c, k)[0], c.pid(k)
    old_id = node_id(c, k, k)
    count = write_files(c.claim(k, "d"), 20)
    os.kill(daemon, signal.SIGSTOP)
    shutil.rmtree(c.state(k, "wal"))
    os.kill(daemon, signal.SIGKILL)
    check_files(c.mnt(other, "d"), count)
    await_back(c, k, other, old_id)
    check_files(c.mnt(k, "d"), count)
    check_no_loss_is_reported(c)


@test(up=False, limit=180)
def a_loss_is_reported_by_a_host_that_has_also_lost_its_log(c):
    k = prepare(c)
    other = others(c, k)[0]
    old_id = node_id(c, k, k)
    lose_changes(c, k, lambda: shutil.rmtree(c.state(k, "wal")))
    await_back(c, k, other, old_id)
    for by in c.members():
        check_reported(c, by, k)
    await_stopped(c, k)


@test(up=False)
def a_change_that_version_0_3_has_saved_too_late_is_reported_as_lost(c):
    """That version replied before any other host had a change. n3 was cut off, created d/lost, and saved that change
    when it stopped. The other hosts then ended its claim."""
    extract(c, os.path.join("lost", PREVIOUS))
    c.port = PORT
    c.dev("up", 3, expect=None) # the new mount is stopped if the loss is detected after mounting
    for _ in range(2):
        for by in c.members():
            check_reported(c, by, 3, changes=1)
        c.stop(3)
        c.start(3)
    check(os.listdir(c.mnt(3, "d")) == [], "the change was not lost")
    acknowledge(c, 2)
    await_fine(c)


@test(nodes=1)
def a_corrupt_record_of_losses_is_reported_as_a_loss(c):
    c.stop(1)
    with open(c.state(1, "losses"), "w") as f:
        f.write("total=3\n")
    c.start(1)
    text = " ".join(run(PAXFS, "status", "--state", c.state(1), expect=None).output.split())
    check("n1 lost an unknown number of" in text, text)
    acknowledge(c, 1)
    c.stop(1)
    c.start(1)
    check("changes_lost" not in codes(c, 1), "the acknowledgement did not survive a restart")
