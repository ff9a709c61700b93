"""Small changes share transactions and checkpoints (node/engine/gathering.h), and nobody notices the wait."""
import contextlib, mmap, os, re, sqlite3, time

from harness import PAXFS, check, note, now, run, test, wait_until
from inotify import DELETE_SELF, MODIFY, Watch, await_active, notify
from reports import metric
from watch_command import Watcher

WAIT_S, PAUSE_S, BATCH, REPORTS_PER_S = 9.5, 1.4, 64, 2
HOSTS = 1, 2, 3


def transactions_during(c, step, count, per_second):
    """Returns the store transactions of each host, and the seconds that the steps took."""
    c.check_equal()
    ballot = c.status(1)["ballot"]
    start, before = now(), [metric(c, k, "store_transactions_total") for k in HOSTS]
    for i in range(count):
        step(i)
        time.sleep(1 / per_second)
    made = [metric(c, k, "store_transactions_total") - n for k, n in zip(HOSTS, before)]
    note("transactions for %d changes: %s" % (count, made))
    check(c.status(1)["ballot"] == ballot, "there was an election")
    return made, now() - start


def append_to(path):
    return open(path, "ab", buffering=0)


def claimed_log(c, k, name):
    log = append_to(os.path.join(c.claim(k, name), "log"))
    log.write(b"first\n")
    return log


@test()
def log_lines_share_transactions_on_every_host(c):
    for writer in c.leader(), c.follower():
        with claimed_log(c, writer, "d%d" % writer) as log:
            made, seconds = transactions_during(c, lambda i: log.write(b"x" * 100), 120, 20)
        check(max(made) <= 2 * (120 / BATCH + seconds / WAIT_S) + 8, "transactions: %s" % made)
    for k in HOSTS:
        check(c.status(k)["health"] == "fine", c.status(k)["reasons"])
        check([os.path.getsize(c.mnt(k, d, "log")) for d in os.listdir(c.mnt(k))] == [12006] * 2, "lines are missing")


@test()
def log_lines_share_transactions_on_a_host_without_a_lease(c):
    """Its periodic read indexes (node/locks/absence.h) must not end a batch."""
    k = c.follower()
    run(PAXFS, "config", "set", "reads", "majority", "--state", c.state(k))
    run(PAXFS, "restart", "--state", c.state(k))
    with claimed_log(c, c.leader(), "d") as log:
        made, seconds = transactions_during(c, lambda i: log.write(b"x" * 100), 80, 4)
    check(max(made) <= 2 * (80 / BATCH + seconds / WAIT_S) + 8, "transactions: %s" % made)


@test()
def synchronous_changes_share_transactions_on_the_other_hosts(c):
    run(PAXFS, "ahead", "off", "--state", c.state(2))
    with append_to(c.mnt(2, "log")) as log:
        made, seconds = transactions_during(c, lambda i: log.write(b"x" * 100), 120, 30)
    check(made[1] >= 120 and max(made[0], made[2]) <= REPORTS_PER_S * seconds + 8, "transactions: %s" % made)


@test()
def the_inserts_of_sqlite_share_transactions(c):
    database = sqlite3.connect(os.path.join(c.claim(2, "d"), "db"), isolation_level=None)
    database.execute("create table t(x)")
    made, seconds = transactions_during(c, lambda i: database.execute("insert into t values(?)", (i,)), 30, 10)
    database.close()
    check(max(made[0], made[2]) <= REPORTS_PER_S * seconds + 2 * 30 + 8, "transactions: %s" % made)


def publish(temporary, path):
    """Without fsync, which waits for the store if the disk is slow (fs/writebehind/early_sync.h)."""
    with open(temporary, "wb", buffering=0) as f:
        f.write(b"x" * 200)
    os.rename(temporary, path)


@test()
def replacements_by_rename_and_mail_deliveries_share_transactions(c):
    def replace(i):
        publish(c.mnt(2, "d", "next"), c.mnt(2, "d", "status"))

    def deliver(i):
        publish(c.mnt(2, "d", "tmp", str(i)), c.mnt(2, "d", "new", str(i)))
    os.mkdir(c.mnt(1, "d")) # this kernel holds the directory, but none of its files
    for name in "tmp", "new":
        os.mkdir(c.mnt(1, "d", name))
    c.await_ahead(2)
    for step in replace, deliver:
        for i in range(80, 100): # until the directories are claimed
            step(i)
            time.sleep(0.02)
        made, _ = transactions_during(c, step, 80, 10)
        check(max(made) <= 25, "transactions: %s" % made)
    check(len(os.listdir(c.mnt(3, "d", "new"))) == 100, "mails are missing")


@test()
def a_write_on_any_host_gets_the_space_of_a_removal_in_a_series(c):
    os.makedirs(c.mnt(2, "quota", "other"))
    run(PAXFS, "quota", "set", c.mnt(2, "quota"), "--bytes", "3M")
    for number, (k, pause_s) in enumerate([(2, 0), (3, 0), (2, 1.5), (3, 2.5)]):
        name = "quota/%d" % number
        os.mkdir(c.mnt(2, name))
        for path in c.mnt(2, name, "file"), c.mnt(k, "quota", "other", "file"):
            with open(path, "wb") as f:
                f.write(b"x" * (2 << 20))
            for _ in range(3):
                c.claim(2, name) # makes four removals
            os.unlink(path)
            time.sleep(pause_s)


def check_df_beside_replacements(c, size, ways):
    """Counts the replacements of a status file until df shows the space of a removed file. A batch holds about 20."""
    def replace(pause_s):
        publish(c.mnt(2, "d", "next"), c.mnt(2, "d", "status"))
        time.sleep(pause_s)

    def free():
        return os.statvfs(c.mnt(2, "quota")).f_bfree

    def is_prompt(way):
        path = os.path.join(c.claim(2, "quota"), "file")
        with open(path, "wb", buffering=0) as f:
            f.write(b"x" * size)
            os.fsync(f.fileno())
            if way == "close":
                os.unlink(path)
            else:
                f.close()
            for _ in range(12):
                replace(0.05)
            c.status(2) # begins a new batch
            before = free()
            if way != "close":
                os.unlink(path) if way == "unlink" else os.truncate(path, 0)
        return any(replace(0.25) or free() >= before + size // 8192 for _ in range(8))
    os.mkdir(c.mnt(2, "quota"))
    run(PAXFS, "quota", "set", c.mnt(2, "quota"), "--bytes", "30M")
    c.claim(2, "d")
    late = [way for way in ways if not any(is_prompt(way) for _ in range(2))]
    check(not late, "df shows the space only after a batch: %s" % late)


@test()
def df_shows_the_space_of_a_large_file_during_a_series_of_removals(c):
    check_df_beside_replacements(c, 2 << 20, ["unlink", "truncate", "close"])


@test()
def a_checkpoint_waits_while_few_small_changes_keep_arriving(c):
    def is_checkpointed():
        status = c.status(2)
        return status["slot_checkpointed"] == status["slot_decided"]

    def replayed():
        status = c.status(2)
        return status["slot_decided"] - status["slot_checkpointed"]
    run(PAXFS, "ahead", "off", "--state", c.state(2))
    with append_to(c.mnt(2, "log")) as log:
        def is_put_off():
            wait_until(is_checkpointed, 30, "a pause leads to a checkpoint")
            for _ in range(80):
                log.write(b"x" * 100)
                time.sleep(0.1)
            return replayed() >= 70
        check(any(is_put_off() for _ in range(3)), "there is a checkpoint every 5 s")
        for _ in range(1000):
            log.write(b"x" * 100)
        wait_until(lambda: log.write(b"x") and replayed() < 1000, 8, "the replay is bounded")


@test()
def an_idle_claimer_yields_in_time_while_another_host_keeps_writing(c):
    def count_until_yield():
        """The slots between the change of node 2 and its yield. Node 1 adds at most five per second."""
        with claimed_log(c, 1, "busy") as busy, claimed_log(c, 2, "idle") as idle:
            time.sleep(2) # every host reports the directories that claim() has removed
            first = c.status(2)["slot_decided"]
            idle.write(b"x")
            for _ in range(60):
                busy.write(b"x")
                time.sleep(0.2)
        for slot in range(first + 1, c.status(2)["slot_decided"] + 1):
            if re.match(r"slot \d+: yield.* by n2", run(PAXFS, "trace", str(slot), "--state", c.state(2)).output):
                return slot - first
        return 60
    check(any(count_until_yield() <= 35 for _ in range(3)), "the yield waits for the batch")


@test(nodes=1)
def the_only_copy_is_checkpointed_while_changes_keep_arriving(c):
    run(PAXFS, "ahead", "off", "--state", c.state(1))
    with append_to(c.mnt(1, "log")) as log:
        for _ in range(2):
            log.write(b"x")
            slot, deadline = c.status(1)["slot_applied"], now() + 50
            while c.status(1)["slot_checkpointed"] < slot:
                check(now() < deadline, "the checkpoint is put off")
                log.write(b"x")
                time.sleep(0.2)


@test()
def a_write_gets_the_space_of_a_file_that_the_other_hosts_have_never_seen(c):
    directory = c.mnt(2, "quota")
    os.mkdir(directory)
    run(PAXFS, "quota", "set", directory, "--bytes", "3M")
    path, data = os.path.join(directory, "file"), bytes(range(256)) * 8192
    for _ in range(20):
        with open(path, "wb") as f:
            f.write(data)
        os.unlink(path)


@test()
def a_report_includes_the_changes_that_wait_for_a_batch(c):
    def in_file():
        with open(c.mnt(3, ".paxfs", "slot")) as f:
            return int(f.read())

    def includes_write(ask):
        time.sleep(0.3) # an earlier report has started to apply everything
        before = ask()
        log.write(b"x")
        time.sleep(0.3)
        return ask() > before
    with claimed_log(c, 2, "d") as log:
        for ask in in_file, lambda: c.status(3)["slot_applied"]:
            wait_until(lambda: all(includes_write(ask) for _ in range(3)), 10, "three reports in a row are current")


def check_prompt(c, change, is_noticed, what, claims=1):
    """Node 2 makes a change with write-behind. If node 1 lets it wait for a batch, it notices the change only after
    PAUSE_S. On a busy machine, a single attempt can take as long. Each of @claims makes four removals."""
    for attempt in range(1, 6):
        time.sleep(10.5) # a read that has waited shortens the waits of its host for 10 s
        for _ in range(claims):
            c.claim(2, "d")
        time.sleep(2) # every host reports the directories that this has removed, which ends its batch
        start = now()
        change(attempt)
        wait_until(lambda: is_noticed(attempt), 20, what)
        if now() - start < PAUSE_S - 0.1:
            return
    check(False, "only after a batch: " + what)


def open_log(c):
    os.mkdir(c.mnt(2, "d"))
    log = open(c.mnt(2, "d", "log"), "wb", buffering=0)
    log.write(b"\0")
    return log


@test()
def a_mapping_on_another_host_shows_a_write_without_the_wait(c):
    with open_log(c) as log, open(c.mnt(1, "d", "log"), "rb") as f, mmap.mmap(f.fileno(), 1, prot=mmap.PROT_READ) as page:
        check(page[0] == 0, "the mapping differs")
        check_prompt(c, lambda n: os.pwrite(log.fileno(), bytes([n]), 0), lambda n: page[0] == n, "the mapping changes")


@test()
def the_stale_view_shows_a_write_without_the_wait(c):
    def size():
        with open(c.mnt(1, ".paxfs", "stale", "d", "log"), "rb") as f:
            return len(f.read())
    with open_log(c) as log:
        check(os.path.getsize(c.mnt(1, "d", "log")) == size() == 1, "the size differs")
        check_prompt(c, lambda n: log.write(b"x"), lambda n: size() == 1 + n, "the file grows")


@test()
def paxfs_watch_reports_a_write_without_the_wait(c):
    with open_log(c) as log, Watcher(c.mnt(1)) as watcher:
        check_prompt(c, lambda n: log.write(b"x"),
                     lambda n: sum(str(change.get("path")).endswith("log") for change in watcher.changes()) >= n,
                     "the write is reported")


@test()
def inotify_reports_a_write_without_the_wait(c):
    notify(c, "on")
    await_active(c)
    with open_log(c) as log, Watch(c.mnt(1, "d", "log")) as watch:
        check_prompt(c, lambda n: log.write(b"x"), lambda n: watch.expect((MODIFY, "")), "there is an event")


@test()
def a_removal_in_a_series_reaches_a_kernel_that_holds_the_file_without_the_wait(c):
    os.mkdir(c.mnt(2, "d"))
    for n in range(6):
        os.mknod(c.mnt(2, "d", str(n)))
    with contextlib.ExitStack() as stack:
        watches = [stack.enter_context(Watch(c.mnt(1, "d", str(n)))) for n in range(6)]
        check_prompt(c, lambda n: os.unlink(c.mnt(2, "d", str(n))), lambda n: watches[n].expect((DELETE_SELF, "")),
                     "the kernel drops the file", claims=3)
