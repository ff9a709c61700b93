"""What one user does, or may see, must not affect other users."""
import errno, fcntl, json, os, resource, signal, threading, traceback

from harness import PAXFS, check, run, test, wait_until

USER, OTHER_USER = 1000, 1001
WAITERS = 800


def as_user(uid, work):
    """Run @work in a child process of @uid, which stops itself afterwards. Returns its process ID."""
    pid = os.fork()
    if pid == 0:
        try:
            resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
            os.setgroups([])
            os.setgid(uid)
            os.setuid(uid)
            work()
            os.kill(os.getpid(), signal.SIGSTOP)
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(1)
    return pid


def has_succeeded(pid):
    return os.WIFSTOPPED(os.waitpid(pid, os.WUNTRACED)[1])


def kill(pid):
    os.kill(pid, signal.SIGKILL)
    os.waitpid(pid, 0)


@test(nodes=1, alone=False)
def the_files_of_paxfs_have_no_private_name(c):
    secret = c.mnt(1, "private", "secret-directory")
    os.mkdir(os.path.dirname(secret), 0o700)
    os.mkdir(secret)
    with open(secret + "/secret-file", "w") as f:
        f.write("x" * 10000)
        f.flush()
        fcntl.flock(f, fcntl.LOCK_EX)
        run(PAXFS, "quota", "set", secret, "--bytes", 1)
        run(PAXFS, "snapshot", "create", "secret-snapshot", "--state", c.state(1))
        wait_until(lambda: "quota_low" in str(c.status(1)["reasons"]), 20, "the quota is reported")
        for name in os.listdir(c.mnt(1, ".paxfs")):
            with open(c.mnt(1, ".paxfs", name)) as public:
                text = public.read()
            check("secret" not in text, ".paxfs/%s has a private name:\n%s" % (name, text))
    check(c.status(1)["snapshots"]["newest"] == "secret-snapshot", "the administrator does not see the snapshot")


@test(nodes=1, alone=False)
def one_user_cannot_use_up_the_files_of_paxfs(c):
    os.chdir(c.mnt(1, ".paxfs"))

    def exhaust():
        try:
            while True:
                os.open("metrics", os.O_RDONLY)
        except OSError as error:
            assert error.errno == errno.ENFILE

    def read():
        with open("metrics") as f:
            assert "paxfs_info" in f.read()

    greedy = as_user(USER, exhaust)
    check(has_succeeded(greedy), "the open files of one user have no limit")
    for uid in 0, OTHER_USER:
        reader = as_user(uid, read)
        check(has_succeeded(reader), "user %d cannot read the metrics" % uid)
        kill(reader)
    kill(greedy)
    os.chdir("/")


@test(alone=False)
def killing_many_lock_waiters_does_not_hold_up_another_file(c):
    """The host is cut off meanwhile, so that the order in the log does not depend on timing."""
    k = c.follower()

    def ask(*command):
        return run(PAXFS, *command, "--state", c.state(k)).output

    def waiter_count():
        return sum(lock["state"] == "waiting" for lock in json.loads(ask("locks", "--json"))["locks"])

    def wait():
        threading.stack_size(65536)
        for _ in range(WAITERS):
            threading.Thread(target=fcntl.flock, args=(os.open("lock", os.O_RDONLY), fcntl.LOCK_EX)).start()
        signal.pause()

    ask("config", "set", "lock-timeout", 3600)
    os.chdir(c.mnt(k))
    with open("lock", "w") as held, open("other", "w") as other:
        os.chmod("lock", 0o644)
        fcntl.flock(held, fcntl.LOCK_EX)
        pid = as_user(USER, wait)
        os.chdir("/")
        wait_until(lambda: waiter_count() == WAITERS, 60, "all threads wait")
        before = c.status(k)["slot_applied"]
        c.isolate(k)
        kill(pid)
        locker = threading.Thread(target=fcntl.flock, args=(other.fileno(), fcntl.LOCK_EX))
        locker.start()
        wait_until(lambda: str(locker.native_id) in ask("ps", "--json"), 20, "the other file's lock waits")
        c.heal()
        locker.join()
        slots = int(os.getxattr(other.fileno(), "paxfs.lock_slot")) - before
        check(slots < WAITERS / 4, "the other file's lock came after %d slots" % slots)
        wait_until(lambda: waiter_count() == 0, 60, "the waiters are gone")
