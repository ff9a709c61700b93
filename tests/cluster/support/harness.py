"""A cluster of real daemons and mounts for one test, through `paxfs dev`.

Everything lives in a fresh directory; ports are free ones, so that other clusters on this machine are
not in the way. down() always ends the processes and detaches the mounts."""
import contextlib, ctypes, json, os, random, select, shutil, signal, socket, subprocess, tempfile, time

from failure_report import decisive_lines

REPOSITORY = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
BIN = os.environ.get("PAXFS_BIN", os.path.join(REPOSITORY, "build", "bin"))
PAXFS, PAXFSD, MOUNT = (os.path.join(BIN, name) for name in ("paxfs", "paxfsd", "mount.paxfs"))
TOOLS = os.environ.get("PAXFS_TOOLS", os.path.join(REPOSITORY, "build", "release", "bin")) # target cluster_tools
LANES_MAX = 8
STALL_MAX_S = 2.0     # docs/GUARANTEES.md, "Availability"
PATIENCE = 5          # a machine may be so many times slower than the limits for what must come
lane = 0              # of tests/cluster/run --lanes: which this process is
LONG = False          # run --long: the sizes of the promises rather than those of CI
KEEP = False          # run --keep
TESTS = {}            # FILE.FUNCTION -> function, for a test that repeats another one under other conditions

now = time.monotonic


class Failed(Exception):
    """What a test found; its text is for the person who reads the run."""


class TimedOut(Failed):
    """A wait reached its limit."""


class NotStarted(Failed):
    """The cluster did not start, so the test has checked nothing."""


class Skipped(Exception):
    """The test cannot run on this machine; the text is the reason."""


def skip(reason):
    """End the test without a result. It counts as skipped, not as passed."""
    raise Skipped(reason)


def check(condition, text):
    if not condition:
        raise Failed(text)


def check_in_time(condition, text):
    """Like check(), for the limit of a wait."""
    if not condition:
        raise TimedOut(text)


class Result:
    def __init__(self, arguments, code, output, seconds):
        self.arguments, self.code, self.output, self.seconds = arguments, code, output, seconds

    def __str__(self):
        return "%s -> %s after %.1f s\n%s" % (" ".join(self.arguments), self.code, self.seconds,
                                              self.output)


def run(*arguments, timeout=60, cwd=None, env=None, expect=0, stdin=None):
    """Run to the end; what it printed (stdout and stderr) goes to a file, not a pipe, and a process
    that cannot be killed, as one that waits inside a mount, is left behind rather than waited for.
    expect: the exit code it must have, None: any. timeout: as of wait_until()."""
    arguments, timeout = [str(a) for a in arguments], timeout * PATIENCE
    began = now()
    with tempfile.TemporaryFile() as out:
        child = subprocess.Popen(arguments, stdout=out, stderr=subprocess.STDOUT, cwd=cwd, env=env,
                                 stdin=stdin or subprocess.DEVNULL)
        try:
            code = child.wait(timeout)
        except subprocess.TimeoutExpired:
            child.kill()
            code = None
        out.seek(0)
        result = Result(arguments, code, out.read().decode(errors="replace"), now() - began)
    check_in_time(code is not None, "did not end within %d s: %s" % (timeout, result))
    check(expect is None or code == expect, "expected exit %s: %s" % (expect, result))
    return result


def compile_preload(library):
    """Makes the file @library, NAME.so, from support/NAME.c, for LD_PRELOAD."""
    if "INTERP" not in run("readelf", "--program-headers", os.path.join(BIN, "paxfsd")).output:
        skip("static programs cannot preload a library")
    name = os.path.basename(library).removesuffix(".so")
    run("cc", "-shared", "-fPIC", "-o", library, os.path.join(REPOSITORY, "tests/cluster/support", name + ".c"))


def run_dev(paxfs, verb, *arguments, **options):
    try:
        return run(paxfs, "dev", verb, *arguments, **options)
    except Failed as failure:
        if verb != "up" or options.get("expect", 0) != 0:
            raise
        raise NotStarted("the cluster did not start: %s" % failure) from None


def wait_until(condition, seconds, what):
    """What @condition returns once that is true. It comes within @seconds, unless this machine is slow:
    who proves how long something takes measures it."""
    deadline = now() + seconds * PATIENCE
    while True:
        value = condition()
        if value:
            return value
        check_in_time(now() < deadline, "not within %g s: %s" % (seconds * PATIENCE, what))
        time.sleep(0.02)


def wait_end(process, seconds):
    """The exit code of a process that ends within @seconds, as in wait_until()."""
    try:
        return process.wait(seconds * PATIENCE)
    except subprocess.TimeoutExpired:
        raise TimedOut("does not end: %s" % process.args)


def free_port(count):
    """A port that is free on 127.0.0.1 to 127.0.0.count, and the next one too; no other lane's, and
    below the range of outgoing connections."""
    for _ in range(100):
        port = 20000 + 2 * (LANES_MAX * random.SystemRandom().randrange(12000 // 2 // LANES_MAX) + lane)
        sockets = []
        try:
            for k in range(1, count + 1):
                s = socket.socket()
                sockets.append(s)
                s.bind(("127.0.0.%d" % k, port))
            return port
        except OSError:
            continue
        finally:
            for s in sockets:
                s.close()
    raise NotStarted("no free port")


def mounts_below(directory):
    """Mount points below a directory, the innermost first; from /proc: no call goes into a mount."""
    found = []
    with open("/proc/self/mountinfo", "rb") as f:
        for line in f:
            point = line.split()[4].decode("unicode_escape")
            if point == directory or point.startswith(directory + "/"):
                found.append(point)
    return sorted(found, key=len, reverse=True)


def detach(point):
    """umount -l, by the bare call: umount(8) looks at other mounts too, and one that hangs would
    hold it up."""
    ctypes.CDLL(None).umount2(os.fsencode(point), 2) # MNT_DETACH


def remove(directory):
    """With the mount points in it, which are immutable while nothing is mounted there."""
    for path, _, names in os.walk(directory):
        if "PAXFS-IS-NOT-MOUNTED-HERE" in names:
            subprocess.run(["chattr", "-i", path])
    shutil.rmtree(directory, ignore_errors=True)


def holder_of(pid):
    """The process that would start another daemon after @pid, or None."""
    try:
        with open("/proc/%d/stat" % pid) as f:
            parent = int(f.read().rpartition(")")[2].split()[1])
        with open("/proc/%d/comm" % parent) as f:
            return parent if f.read() == "paxfs-holder\n" else None
    except (OSError, IndexError):
        return None


def fix_btrfs_chunks(image, mount):
    """Btrfs can add a metadata chunk of 64 MiB at any time, which is the whole capacity of a small disk. Give all
    space to data chunks instead, and keep them allocated with files outside the mounted subvolume."""
    run("btrfs", "subvolume", "create", mount + "/state")
    run("btrfs", "subvolume", "set-default", mount + "/state")
    size = 128 << 10
    paths = ["%s/%d" % (mount, i) for i in range(shutil.disk_usage(mount).free // size - 16)]
    for path in paths:
        with open(path, "wb") as f:
            os.posix_fallocate(f.fileno(), 0, size)
    for path in set(paths) - set(paths[::-128]):
        os.unlink(path)
    run("umount", mount)
    run("mount", "-o", "loop", image, mount)


class Cluster:
    def __init__(self, root, nodes=3):
        self.crashes_caused = 0 # the SIGABRT and SIGSEGV signals that the test sends
        self.dir = os.path.join(root, "d")
        self.nodes = nodes # to begin with
        self.has_arbiter = False # whether up() makes the third node an arbiter
        self.mount_options = None # of the mounts that up() and start() make
        self.filesystem = "ext4" # of the disks of give_disk()
        self.port = free_port(nodes + 4)
        self.table = "paxfs_test_%d" % self.port # of nft
        self.killed = {} # node -> (pid, pidfd)

    # ---- places

    def node(self, k):
        return os.path.join(self.dir, "n%d" % k)

    def mnt(self, k, *path):
        return os.path.join(self.node(k), "mnt", *path)

    def state(self, k, *path):
        return os.path.join(self.node(k), "state", *path)

    def log_path(self, k):
        return os.path.join(self.node(k), "paxfsd.log")

    def log(self, k):
        try:
            with open(self.log_path(k), errors="replace") as f:
                return f.read()
        except FileNotFoundError:
            return ""

    # ---- verbs

    def environment(self):
        """The default environment of the daemons."""
        stalls = {"LD_PRELOAD": self._stall_library()} if os.path.exists(self._stall_library()) else {}
        return dict(os.environ, **stalls)

    def dev(self, *arguments, **options):
        options.setdefault("env", self.environment())
        return run_dev(PAXFS, *arguments, "--dir", self.dir, **options)

    def up(self):
        self.dev("up", *((2, "--arbiter") if self.has_arbiter else (self.nodes,)), "--base", self.port, timeout=60)
        for k in self.data_hosts() if self.mount_options else ():
            self.mount_with(k, self.mount_options)
        return self

    def with_options(self, options):
        self.mount_options = options
        return self

    def with_arbiter(self):
        self.has_arbiter = True
        return self

    def is_arbiter(self, k):
        with open(self.state(k, "config")) as f:
            return any(line.startswith("arbiter=") for line in f)

    def data_hosts(self):
        return [k for k in self.members() if not self.is_arbiter(k)]

    def give_disk(self, k, size):
        """Before its first start: node @k's state on a disk of its own. It is unmounted with all else
        that is below the cluster's directory, and its loop device goes with the mount."""
        image = os.path.join(self.dir, "disk%d" % k)
        os.makedirs(self.state(k))
        with open(image, "wb") as f:
            f.truncate(size)
        if self.filesystem == "ext4":
            run("mkfs.ext4", "-q", "-m", "0", "-F", image)
        else: # their metadata takes about 80 MiB, and mkfs.xfs requires 300 MiB
            os.truncate(image, max(size + (80 << 20), 300 << 20))
            run("mkfs." + self.filesystem, "-q", image)
        run("mount", "-o", "loop", image, self.state(k))
        if self.filesystem == "ext4":
            os.rmdir(self.state(k, "lost+found"))
        elif self.filesystem == "btrfs":
            fix_btrfs_chunks(image, self.state(k))

    def disk_usage(self, k):
        """Of node @k's disk. Btrfs counts blocks only when it commits."""
        if self.filesystem == "btrfs":
            run("sync", "-f", self.state(k))
        return shutil.disk_usage(self.state(k))

    def give_disks(self, size):
        for k in range(1, self.nodes + 1):
            self.give_disk(k, size)
        return self

    def mount_with(self, k, options):
        """Mounts node @k's directory again, with @options."""
        run("umount", self.mnt(k))
        wait_until(lambda: (self.status(k) or {}).get("mount", 0) is None, 5, "n%d without a mount" % k)
        run(MOUNT, self.state(k), self.mnt(k), "-o", options)

    def kill(self, k):
        self.dev("kill", "n%d" % k, timeout=20)

    def start(self, k, **options):
        result = self.dev("start", "n%d" % k, timeout=40, **options)
        if self.mount_options and not self.is_arbiter(k):
            self.mount_with(k, self.mount_options)
        return result

    def stop(self, k, **options):
        return self.dev("stop", "n%d" % k, timeout=40, **options)

    def _is_daemon(self, k, pid):
        try:
            with open("/proc/%d/cmdline" % pid, "rb") as f:
                words = f.read().split(b"\0")
            return os.path.basename(words[0]) == b"paxfsd" and self.state(k).encode() in words
        except OSError:
            return False

    def _is_ending(self, k):
        """It was killed, and has no command line any more, but still its lock and its ports."""
        fd = self.killed[k][1]
        if not select.select([fd], [], [], 0)[0]:
            return True
        os.close(fd)
        del self.killed[k]
        return False

    def pid(self, k):
        """The pid of the running daemon, or None. mount.paxfs starts one without a pid file."""
        if k in self.killed and self._is_ending(k):
            return self.killed[k][0]
        try:
            with open(os.path.join(self.node(k), "paxfsd.pid")) as f:
                pid = int(f.read())
            if self._is_daemon(k, pid):
                return pid
        except (OSError, ValueError):
            pass
        pids = [int(name) for name in os.listdir("/proc") if name.isdigit()]
        return next((pid for pid in pids if self._is_daemon(k, pid)), None)

    def signal(self, k, number):
        """SIGKILL: as a host that crashes, with all that runs there."""
        pid = self.pid(k)
        check(pid, "n%d does not run" % k)
        if number == signal.SIGKILL and k not in self.killed:
            self.killed[k] = pid, os.pidfd_open(pid)
        if number == signal.SIGKILL and (holder := holder_of(pid)):
            with contextlib.suppress(ProcessLookupError): # down() has killed it already
                os.kill(holder, number)
        os.kill(pid, number)

    def numbers(self):
        """Of all nodes there ever were, from the disk: a test adds some in a process of its own."""
        try:
            names = os.listdir(self.dir)
        except FileNotFoundError:
            return []
        return sorted(int(name[1:]) for name in names if name[:1] == "n" and name[1:].isdigit())

    def members(self):
        """Those that were not removed."""
        return [k for k in self.numbers() if not os.path.exists(os.path.join(self.node(k), "removed"))]

    def running(self):
        return [k for k in self.numbers() if self.pid(k)]

    def member(self, by, *arguments, **options):
        return run(PAXFS, "member", *arguments, "--state", self.state(by), **options)

    def role(self, name, by):
        """What member @name is, as node @by sees it; None: no member."""
        members = self.status(by)["members"]
        return next((m["role"] for m in members if m["name"] == name), None)

    def await_ahead(self, k):
        """Until node @k may work ahead of the log, which it may not in a cluster's first moment."""
        wait_until(lambda: (self.status(k) or {}).get("ahead", {}).get("allowed_here"), 10, "n%d works ahead" % k)

    def changes_made(self, k):
        """How many changes the current daemon of node @k has made with write-behind."""
        return (self.status(k) or {}).get("ahead", {}).get("changes_made", 0)

    def claim(self, k, name):
        """Create the directory @name if necessary, and change it until node @k uses write-behind there.
        Returns its path; no entry is left in it. Nothing else may write on node @k meanwhile."""
        path = self.mnt(k, name)
        os.makedirs(path, exist_ok=True)

        def uses_write_behind():
            before = self.changes_made(k)
            for _ in range(4):
                os.mkdir(os.path.join(path, ".claim"))
                os.rmdir(os.path.join(path, ".claim"))
            return self.changes_made(k) >= before + 8
        wait_until(uses_write_behind, 10, "n%d uses write-behind in %s" % (k, name))
        return path

    def add(self, *arguments, **options):
        """One more node, which votes in the end. Its number."""
        self.dev("add", *arguments, timeout=150, **options)
        return self.numbers()[-1]

    def replace(self, k, *arguments, **options):
        self.dev("replace", "n%d" % k, *arguments, timeout=150, **options)
        return self.numbers()[-1]

    def status(self, k):
        """What `paxfs status --json` says, or None without a daemon."""
        result = run(PAXFS, "status", "--state", self.state(k), "--json", expect=None, timeout=20)
        try:
            return json.loads(result.output.splitlines()[0]) if result.code < 3 else None
        except (ValueError, IndexError):
            return None

    def leader(self):
        """The number of the node that leads, by its own word."""
        def ask():
            for k in self.running():
                status = self.status(k)
                if status and status.get("role") == "leader" and status.get("serving"):
                    return k
            return None
        return wait_until(ask, 10, "a node that leads")

    def follower(self):
        leader = self.leader()
        return next(k for k in self.running() if k != leader)

    def check_equal(self, seconds=30):
        """All replicas have one digest; a node that just came back may need a moment."""
        deadline = now() + seconds * PATIENCE
        while True:
            result = self.dev("verify", expect=None, timeout=45)
            if result.code == 0:
                return
            check(result.code == 1 and now() < deadline, "replicas are not equal: %s" % result)
            time.sleep(0.2)

    # ---- links

    def _drop(self, rules):
        """Drop the packets of this cluster that match one of @rules: (sender, receiver, condition).
        All rules take effect together."""
        commands = ["add table ip %s" % self.table,
                    "add chain ip %s cut { type filter hook input priority 0 ; }" % self.table]
        commands += ["add rule ip %s cut ip saddr 127.0.0.%d ip daddr 127.0.0.%d tcp %s %d %s drop"
                     % (self.table, sender, receiver, end, self.port, condition)
                     for sender, receiver, condition in rules for end in ("sport", "dport")]
        run("nft", "; ".join(commands))

    def _links(self, k, sending, receiving):
        others = [n for n in self.numbers() if n != k]
        return [(k, n) for n in others if sending] + [(n, k) for n in others if receiving]

    def cut(self, a, b):
        """Nothing passes between nodes a and b. Heal with heal()."""
        self._drop([(a, b, ""), (b, a, "")])

    def cut_one_way(self, sender, receiver):
        """Drop all packets from @sender to @receiver, until heal(). These include TCP acknowledgements,
        so data in the other direction arrives only until the congestion window is full."""
        self._drop([(sender, receiver, "")])

    def isolate(self, k, sending=True, receiving=True):
        """Cut node @k off from all other nodes, in one or both directions, until heal()."""
        self._drop([(a, b, "") for a, b in self._links(k, sending, receiving)])

    def refuse_connections(self, k):
        """Prevent new connections from and to node @k, until heal(). Existing connections continue."""
        self._drop([(a, b, "tcp flags & syn == syn") for a, b in self._links(k, True, True)])

    def drop_large_packets(self, k, size, peer=None):
        """Drop the packets of more than @size bytes from and to node @k, as a wrong MTU does, until heal().
        @peer: only on the link to that node."""
        self._drop([(a, b, "meta length > %d" % size) for a, b in self._links(k, True, True) if peer in (None, a, b)])

    def slow_down(self, k, kib_per_s):
        """Limit each link of node @k to this rate in each direction, until heal(). Packets above the
        rate are dropped, not queued. The burst admits the largest packet of the loopback device."""
        limit = "limit rate over %d kbytes/second burst 66 kbytes" % kib_per_s
        self._drop([(a, b, limit) for a, b in self._links(k, True, True)])

    def count_received(self, k):
        """Count the bytes that reach node @k, until heal(). The result is received_bytes()."""
        commands = ["add table ip %s" % self.table, "add counter ip %s received" % self.table,
                    "add chain ip %s tally { type filter hook input priority 1 ; }" % self.table]
        commands += ["add rule ip %s tally ip daddr 127.0.0.%d tcp %s %d counter name received"
                     % (self.table, k, end, self.port) for end in ("sport", "dport")]
        run("nft", "; ".join(commands))

    def received_bytes(self):
        words = run("nft", "list", "counter", "ip", self.table, "received").output.split()
        return int(words[words.index("bytes") + 1])

    def heal(self):
        """End all network faults, whichever thread or process has caused them."""
        subprocess.run(["nft", "delete", "table", "ip", self.table], stderr=subprocess.DEVNULL)

    # ---- disks

    def _stall_library(self):
        return os.path.join(self.dir, "stalled_disk.so")

    def allow_disk_stalls(self):
        """Call before up(): stall_disk() affects only daemons that are started afterwards."""
        os.makedirs(self.dir, exist_ok=True)
        compile_preload(self._stall_library())
        return self

    def stall_disk(self, k):
        """Block the writes and syncs of node @k's log until release_disk(). If the daemon is killed
        meanwhile, the blocked votes are lost; release the disk before the next daemon must start."""
        check(os.path.exists(self._stall_library()), "stall_disk() needs allow_disk_stalls() before up()")
        open(os.path.join(self.node(k), "stalled"), "w").close()

    def release_disk(self, k):
        with contextlib.suppress(FileNotFoundError):
            os.unlink(os.path.join(self.node(k), "stalled"))

    def freeze_disk(self, k):
        """Block every write to node @k's state directory until thaw_disk(). Needs give_disk()."""
        check(os.path.ismount(self.state(k)), "freeze_disk() needs give_disk() before up()")
        open(os.path.join(self.node(k), "frozen"), "w").close() # for down(), in another process
        run("fsfreeze", "--freeze", self.state(k))

    def thaw_disk(self, k):
        with contextlib.suppress(FileNotFoundError):
            os.unlink(os.path.join(self.node(k), "frozen"))
            subprocess.run(["fsfreeze", "--unfreeze", self.state(k)], stderr=subprocess.DEVNULL)

    # ---- the end

    def _starters(self):
        """The processes that can still start a daemon: holders, and the `paxfs mount` of a holder that has given up."""
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError), open("/proc/%s/comm" % pid, "rb") as name:
                if name.read() in (b"paxfs-holder\n", b"paxfs\n"):
                    with open("/proc/%s/cmdline" % pid, "rb") as f:
                        if any(word.startswith(os.fsencode(self.dir + "/")) for word in f.read().split(b"\0")):
                            yield int(pid)

    def down(self):
        """Bounded and without exceptions, whatever state the cluster is in."""
        self.heal()
        for k in self.numbers():
            self.thaw_disk(k)
        for pid in self._starters():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for k in self.running():
            for number in (signal.SIGKILL, signal.SIGCONT):
                try:
                    self.signal(k, number)
                except (OSError, Failed):
                    pass
        for k in self.numbers():
            with contextlib.suppress(OSError):
                self.release_disk(k)
        for _ in range(3):
            for point in mounts_below(self.dir):
                detach(point)
        deadline = now() + 5 * PATIENCE
        while self.running() and now() < deadline:
            time.sleep(0.01)
        if not mounts_below(self.dir):
            remove(self.dir)

    def log_summary(self):
        """The lines of all nodes that most likely explain a failure."""
        stopped = ["n%d" % k for k in self.members() if not self.pid(k)]
        title = "---- decisive log lines at %s; not running: %s" % (time.strftime("%T", time.gmtime()),
                                                                    ", ".join(stopped) or "none")
        return "\n".join([title] + decisive_lines({k: self.log(k) for k in self.numbers()}))

    def log_tails(self, lines=25):
        text = []
        for k in self.numbers():
            text.append("---- n%d, the end of its log" % k)
            text += self.log(k).splitlines()[-lines:]
        return "\n".join(text)

    def check_no_assertion(self):
        crashes = 0
        for k in self.numbers():
            for line in self.log(k).splitlines():
                crashes += line.endswith(("daemon_ended number=6", "daemon_ended number=11")) # ABRT, SEGV
                check("assertion" not in line.lower() and "Sanitizer" not in line and crashes <= self.crashes_caused,
                      "n%d: %s" % (k, line))


# ---- what a test declares

# The values of a file's STEPS. Its tests then run in one process, in order, and share the value of their `needs`.
CONSECUTIVE = "each step depends on all earlier ones"
AFTER_FIRST = "each step depends only on the first one"


def nothing(_):
    """The `needs` of a test without an argument."""
    return contextlib.nullcontext()


def scratch_directory():
    """A new directory, which the runner removes even if it kills the test."""
    return tempfile.mkdtemp(dir=os.environ["PAXFS_TEST_DIR"])


def test(shared=False, nodes=3, up=True, verify=True, limit=120, alone=None, needs=None, unfinished=False):
    """A test is a function of one Cluster; its name is the sentence it proves.
    shared: one cluster for all shared tests of a file. limit: seconds, then it has failed; as of
    wait_until().
    verify: at the end the replicas must be equal, where all nodes run.
    alone: whether no other test may run meanwhile, as it judges how long something takes, or changes
    this machine; None: what its file says by TIMED.
    needs: a function that takes the Cluster, which is not started, and returns a context manager. The test then
    receives the value of that context manager instead.
    unfinished: all programs that the test starts support the feature level LEVEL_BEGUN."""
    def mark(function):
        function.is_test, function.needs, function.unfinished = True, needs, unfinished
        function.shared, function.nodes, function.up = shared, nodes, up
        function.verify, function.limit, function.alone = verify, limit, alone
        return function
    return mark


def note(text):
    """A figure worth a place on the test's line."""
    with open(os.environ["PAXFS_TEST_NOTES"], "a") as f:
        f.write(text + "\n")
