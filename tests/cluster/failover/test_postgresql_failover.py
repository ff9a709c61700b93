"""PostgreSQL fails over between n1 and n2 under pgbench, with the command line of docs/FAILOVER.md.

Each kind of failover occurs once, or five times with --long. PAXFS_FAILOVERS sets their total number, and
PAXFS_LOCK_TIMEOUT the setting lock-timeout. The times in the result are measured, but not judged."""
import collections, configparser, contextlib, glob, os, shlex, signal, socket, struct, subprocess, time

import failover_recipes, harness, outages
from harness import check, note, now, run, test, wait_end, wait_until
from postgresql import PARTS_OF_A_TRANSFER, Server
from services import Services, write_control

CLIENTS = 4
COMMITS_PER_STEP = 100
# Small buffers and frequent checkpoints leave an old instance with data pages to write, in addition to its log.
SETTINGS = """
listen_addresses = ''
unix_socket_directories = '%s'
shared_buffers = 2MB
min_wal_size = 2MB
max_wal_size = 4MB
dynamic_shared_memory_type = sysv
"""
# pgbench's default transaction, which also records its own number.
TRANSACTION = r"""
\set number :number + 1
\set aid random(1, 100000)
\set tid random(1, 10)
\set delta random(-5000, 5000)
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance + :delta WHERE aid = :aid;
UPDATE pgbench_tellers SET tbalance = tbalance + :delta WHERE tid = :tid;
UPDATE pgbench_branches SET bbalance = bbalance + :delta WHERE bid = 1;
INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (:tid, 1, :aid, :delta, CURRENT_TIMESTAMP);
INSERT INTO commits VALUES (:run, :client_id, :number);
END;
"""


def write(path, text, mode=0o644):
    with open(path, "w") as f:
        f.write(text)
    os.chmod(path, mode)


def supervise(command, log, options):
    """Restart=always. When the main process exits, its PID namespace ends the others, like KillMode=mixed."""
    namespaces = ["unshare", "--pid", "--ipc", "--fork", "--kill-child", "sh", "-c", '"$@"; exit', "init"]
    with open(log, "a") as output:
        while True:
            subprocess.run(namespaces + command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, **options)
            time.sleep(1)


class Host(Server):
    """Node @k with the unit pg@.service. Sockets and scripts are in the directory @local, outside the mounts."""

    def __init__(self, c, k, service, local):
        super().__init__(c, k)
        self.c, self.k, self.service, self.local = c, k, service, local
        self.data = c.mnt(k, "pg", "data")
        self.port = 5000 + k # only names the socket

    def options(self):
        return {"cwd": "/", "env": {"PGHOST": self.local, "PGPORT": str(self.port), "PGDATA": self.data,
                                    "PATH": "/usr/bin:/bin", "LC_ALL": "C"}}

    def install_script(self):
        """The script's loop soon kills an old instance, which would hide a fault in the fencing. On n1 it therefore
        sleeps, and the old instance runs until paxfs refuses its changes."""
        path, script = os.path.join(self.local, "when-active-%d" % self.k), failover_recipes.when_active()
        check("sleep 1;" in script, "the script has no loop")
        write(path, script.replace("sleep 1;", "sleep infinity;") if self.k == 1 else script, 0o755)
        return path

    def start(self):
        unit = configparser.ConfigParser(interpolation=None)
        unit.read_string(failover_recipes.code_blocks("PostgreSQL")[1].replace("\\\n", ""))
        line = unit["Service"]["ExecStart"].replace("paxfs-when-active", self.install_script())
        words = shlex.split(line.replace("/var/lib/pg", self.c.mnt(self.k, "pg")))
        command = ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups"] + words
        self.service.process().begin(supervise, command, self.log, self.options())

    def freeze(self, is_frozen):
        write_control(os.path.join(self.service.root, self.service.path), "cgroup.freeze", str(int(is_frozen)))

    def signal_postmaster(self, number):
        with socket.socket(socket.AF_UNIX) as s:
            s.connect(os.path.join(self.local, ".s.PGSQL.%d" % self.port))
            os.kill(struct.unpack("iii", s.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0], number)

    def await_serving(self):
        def is_ready():
            time.sleep(0.1)
            return run(*self.command("pg_isready", "--quiet"), **self.options(), expect=None).code == 0
        wait_until(is_ready, 30, "PostgreSQL serves on n%d" % self.k)

    def await_standby(self):
        wait_until(lambda: any((lock["host"], lock["state"]) == ("n%d" % self.k, "waiting")
                               for lock in outages.locks(self.c, 3)), 30, "n%d is the standby" % self.k)

    def log_tail(self):
        with contextlib.suppress(FileNotFoundError), open(self.log, errors="replace") as f:
            return "---- PostgreSQL on n%d\n%s" % (self.k, "".join(f.readlines()[-30:]))


class Load:
    """One run of pgbench. It stays connected until the server ends, also after a failover."""

    def __init__(self, host, number):
        self.host, self.number = host, number
        self.log = os.path.join(host.local, "acknowledged-%d" % number)
        command = host.command("pgbench", "--no-vacuum", "--client=%d" % CLIENTS, "--time=3600", "--log",
                               "--log-prefix=" + self.log, "--file=" + os.path.join(host.local, "transaction"),
                               "--define=number=0", "--define=run=%d" % number, "postgres")
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                        stderr=subprocess.DEVNULL, **host.options())

    def await_progress(self):
        def count():
            check(self.process.poll() is None, "pgbench has ended on n%d" % self.host.k)
            return int(self.host.ask("select count(*) from commits where run = %d" % self.number))
        goal = count() + COMMITS_PER_STEP
        wait_until(lambda: count() >= goal, 30, "transactions commit on n%d" % self.host.k)

    def acknowledged(self):
        """Wait for the end. Returns the rows of the table commits that must exist."""
        wait_end(self.process, 30)
        path, = glob.glob(self.log + ".*")
        with open(path) as f:
            counts = collections.Counter(line.split()[0] for line in f)
        check(sum(counts.values()) >= COMMITS_PER_STEP - CLIENTS, "the log of pgbench is incomplete: %s" % counts)
        return {"%d|%s|%d" % (self.number, client, n) for client in counts for n in range(1, counts[client] + 1)}


# Each fault lasts for a `with` statement.

def cut(host):
    return outages.cut(host.c, host.k)


@contextlib.contextmanager
def pause(host):
    with outages.pause(host.c, host.k):
        host.freeze(True)
        yield
        host.freeze(False)


@contextlib.contextmanager
def power_cut(host):
    outages.stop_daemon(host.c, host.k) # so that it cannot release the lock of the killed processes
    host.service.kill()
    host.c.kill(host.k)
    yield
    host.service.end()
    host.c.start(host.k)
    host.start()


@contextlib.contextmanager
def kill(host):
    host.signal_postmaster(signal.SIGKILL)
    yield


FAULTS = cut, pause, power_cut, kill


def create_database(active, standby):
    os.mkdir(active.local)
    os.mkdir(os.path.dirname(active.data))
    run("chown", "postgres:postgres", active.local, os.path.dirname(active.data))
    write(os.path.join(active.local, "transaction"), TRANSACTION)
    active.tool("initdb", "--auth=trust", "--data-checksums", "--wal-segsize=1")
    with open(os.path.join(active.data, "postgresql.conf"), "a") as f:
        f.write(SETTINGS % active.local)
    active.start()
    active.await_serving()
    standby.start()
    active.tool("pgbench", "--initialize", "--quiet", "postgres")
    active.ask("create table commits (run int, client int, number int, primary key (run, client, number))")


def check_database(host, acknowledged):
    lost = acknowledged - set(host.ask("select * from commits").split())
    check(not lost, "%d of %d commits are lost, such as %s" % (len(lost), len(acknowledged), sorted(lost)[:5]))
    sums = {host.ask("select sum(%s) from %s" % (column, table)) for table, column in PARTS_OF_A_TRANSFER}
    check(len(sums) == 1, "a transfer is partly applied: %s" % sums)
    host.tool("pg_amcheck", "--install-missing", "--heapallindexed", "--parent-check", "postgres")


def fail_over_repeatedly(active, standby, count):
    """Returns the acknowledged commits, and for each kind of fault the times until the standby served."""
    acknowledged, seconds = set(), collections.defaultdict(list)
    load = Load(active, 0)
    load.await_progress()
    for number in range(count):
        fault = FAULTS[(number + number // len(FAULTS)) % len(FAULTS)] # each kind on both hosts
        standby.await_standby()
        began = now()
        with fault(active):
            standby.await_serving()
            seconds[fault.__name__.replace("_", " ")].append(now() - began)
            old_load, load = load, Load(standby, number + 1)
            load.await_progress()
        acknowledged |= old_load.acknowledged()
        active, standby = standby, active
        standby.await_standby()
        load.await_progress()

    # A planned switchover ends the last load. The server that is then checked has no pages in its buffers.
    active.signal_postmaster(signal.SIGINT)
    acknowledged |= load.acknowledged()
    standby.await_serving()
    check_database(standby, acknowledged)
    return acknowledged, seconds


@test(limit=600)
def postgresql_loses_no_commit_in_failovers_of_every_kind(c):
    count = int(os.environ.get("PAXFS_FAILOVERS", len(FAULTS) * (5 if harness.LONG else 1)))
    if "PAXFS_LOCK_TIMEOUT" in os.environ:
        outages.paxfs(c, 1, "config", "set", "lock-timeout", os.environ["PAXFS_LOCK_TIMEOUT"])
    with Services() as services:
        hosts = [Host(c, k, services.new(), os.path.join(c.dir, "local")) for k in (1, 2)]
        try:
            create_database(*hosts)
            acknowledged, seconds = fail_over_repeatedly(*hosts, count)
        finally:
            print(*(host.log_tail() for host in hosts), sep="\n") # shown only after a failure
    note("%d failovers, %d commits" % (count, len(acknowledged)))
    for kind, times in seconds.items():
        note("%s %.1f to %.1f s" % (kind, min(times), max(times)))
