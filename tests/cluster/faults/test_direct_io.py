"""Programs that use O_DIRECT and asynchronous I/O keep their data through crashes and power cuts.

The programs run on the node HOME, with the mount option `parallel`.
All disks lose their unflushed writes in a power cut."""
import contextlib, os, re, signal, subprocess

import harness, memory, outages, seeds
from harness import PAXFS, check, note, run, test, wait_end, wait_until
from power_cuts import Disk, cut_power
from servers import ENVIRONMENT, need_programs

HOME, OTHER = 3, 2 # a leader prefers node 1 as its successor, so the programs leave it free
ROUNDS = 5 if harness.LONG else 1
PROGRESS = 100 # writes between two faults


class Hosts:
    def __init__(self, c):
        outages.need_takeover()
        self.c, self.disks = c.with_options("parallel"), {k: Disk(c, k, 2 << 30) for k in (1, 2, 3)}
        self.power_on()
        os.mkdir(c.mnt(HOME, "d"))

    def cut_power(self, *numbers):
        cut_power(*(self.disks[k] for k in numbers))

    def power_on(self):
        for disk in self.disks.values():
            disk.power_on()
        self.c.up()

    def writes(self):
        """How many WRITE requests the current daemon of HOME has completed."""
        with open(self.c.mnt(HOME, ".paxfs", "metrics")) as f:
            return sum(map(int, re.findall(r'duration_seconds_count\{operation="write"\} (\d+)', f.read())))

    def await_progress(self, *programs):
        def has_progressed():
            for program in programs:
                check(program.process.poll() is None, "%s has exited" % program.name)
            return self.writes() >= wanted
        wanted = self.writes() + PROGRESS
        wait_until(has_progressed, 60, "the programs write")

    def leader_among(self, *numbers):
        """Transfers the leadership until one of the nodes @numbers has it, and returns that node."""
        def leader():
            k = self.c.leader()
            if k in numbers:
                return k
            run(PAXFS, "leader", "transfer", "--state", self.c.state(k), expect=None)
        return wait_until(leader, 60, "one of the nodes %s leads" % (numbers,))

    def disturb(self, *programs, mounts=(HOME,)):
        """Faults that the programs on the nodes @mounts must not notice."""
        unused = [k for k in self.disks if k not in mounts]
        for _ in range(ROUNDS):
            for victim in lambda: HOME, self.c.leader:
                self.await_progress(*programs)
                outages.crash_daemon(self.c, victim())
            leader = self.leader_among(*unused)
            self.await_progress(*programs)
            self.cut_power(leader)
            self.await_progress(*programs)
            self.disks[leader].power_on()
            self.c.start(leader)
            os.listdir(self.c.mnt(leader)) # waits until it has caught up
        self.await_progress(*programs)


class Program:
    """For a `with` statement, which ends it and prints its output. The runner shows that only after a failure."""

    def __init__(self, c, name, *command):
        self.name, self.log = name, os.path.join(c.dir, name + ".out")
        with open(self.log, "w") as output:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                            cwd=c.dir, env=ENVIRONMENT, start_new_session=True)

    def output(self):
        with open(self.log, errors="replace") as f:
            return f.read()

    def signal(self, number):
        if self.process.poll() is None:
            os.killpg(self.process.pid, number)

    def check_succeeds(self):
        check(wait_end(self.process, 120) == 0, "%s has failed" % self.name)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.signal(signal.SIGKILL)
        wait_end(self.process, 60)
        print("---- " + self.name, *self.output().splitlines()[-45:], sep="\n")


# ---- fio

FIO_JOBS = {"libaio": ("--ioengine=libaio", "--iodepth=32", "--size=1m"),
            "io_uring": ("--ioengine=io_uring", "--iodepth=32", "--size=1m"),
            "threads": ("--ioengine=psync", "--numjobs=16", "--size=64k", "--offset_increment=64k")}


def fio(c, k, job, *arguments):
    return ["fio", "--name=" + job, "--filename=" + c.mnt(k, "d", job), *FIO_JOBS[job], "--thread", "--direct=1",
            "--bs=4k", "--rw=randwrite", "--group_reporting", "--verify=pattern", "--verify_fatal=1",
            "--verify_state_save=0", *arguments]


def pattern(number):
    """Each block has the number of the pass and its offset, so a lost or misplaced write shows."""
    return '--verify_pattern="pass%04d"%%o' % number


class Passes(Program):
    """Overwrites a file and verifies it, with a new pattern each time, until the file `stop` exists."""
    SCRIPT = """n=0
        until [ -e stop ]; do
            n=$((n + 1))
            "$@" --end_fsync=1 "$(printf -- '--verify_pattern="pass%04d"%%o' $n)" --output=fio-$0.out ||
                { cat fio-$0.out; exit 1; }
            echo $n
        done"""

    def __init__(self, c, job):
        super().__init__(c, job, "sh", "-c", self.SCRIPT, job, *fio(c, HOME, job))

    def completed(self):
        return max(map(int, re.findall(r"^\d+$", self.output(), re.MULTILINE)), default=0)


def fio_hosts(c):
    need_programs("fio")
    hosts = Hosts(c)
    for job in FIO_JOBS: # writes that extend a file do not run in parallel
        with open(c.mnt(HOME, "d", job), "wb") as f:
            f.write(bytes(1 << 20))
    return hosts


@test(up=False, limit=900)
def fio_verifies_its_writes_across_crashes_and_a_power_cut_of_the_leader(c):
    hosts = fio_hosts(c)
    with contextlib.ExitStack() as stack:
        programs = [stack.enter_context(Passes(c, job)) for job in FIO_JOBS]
        hosts.disturb(*programs)
        open(os.path.join(c.dir, "stop"), "w").close()
        for program in programs:
            program.check_succeeds()
            run(*fio(c, OTHER, program.name, pattern(program.completed()), "--verify_only"))
        note("passes: " + ", ".join("%s %d" % (program.name, program.completed()) for program in programs))


@test(up=False, limit=900)
def the_synced_writes_of_fio_survive_a_power_cut_of_all_hosts(c):
    hosts = fio_hosts(c)
    for number, job in enumerate(list(FIO_JOBS) * ROUNDS):
        run(*fio(c, HOME, job, pattern(number), "--do_verify=0", "--end_fsync=1"), timeout=120)
        hosts.cut_power(1, 2, 3)
        hosts.power_on()
        run(*fio(c, OTHER, job, pattern(number), "--verify_only"))
    stale = run(*fio(c, OTHER, job, pattern(number + 1), "--verify_only"), expect=None)
    check(stale.code != 0, "fio accepts the data of an earlier pass")


# ---- fsx

@test(up=False, limit=900)
def fsx_with_aio_passes_across_crashes_and_a_power_cut_of_the_leader(c):
    hosts = Hosts(c)
    with Program(c, "fsx", memory.FSX, "--aio", "--seconds=9000", "--seed=%d" % seeds.current(),
                 c.mnt(HOME, "d"), c.mnt(OTHER, "d")) as fsx:
        hosts.disturb(fsx, mounts=(HOME, OTHER))
        fsx.signal(signal.SIGUSR1)
        fsx.check_succeeds()
        note(fsx.output().splitlines()[-1])


# ---- InnoDB

class MariaDb:
    """The table is larger than the buffer pool, so InnoDB writes and reads pages throughout."""
    OPTIONS = ("--user=root", "--innodb-flush-method=O_DIRECT", "--innodb-flush-log-at-trx-commit=1",
               "--innodb-buffer-pool-size=6M", "--innodb-log-file-size=4M", "--innodb-log-buffer-size=2M",
               "--innodb-data-file-path=ibdata1:6M:autoextend")
    ROWS = 4000
    SCHEMA = """create database d; use d;
        create table account (id int primary key, balance int, padding varchar(2000));
        create table transfer (id int primary key auto_increment, amount int);
        insert into account select seq, 0, repeat(md5(seq), 60) from seq_1_to_%d""" % ROWS
    TRANSFER = ("begin; set @id = 1 + floor(rand() * %d); update account set balance = balance + @id where id = @id;"
                "insert into transfer (amount) values (@id); commit; select last_insert_id();" % ROWS)

    def __init__(self, c, native_aio):
        need_programs("mariadbd", "mariadb", "mariadb-install-db")
        self.c, self.native_aio, self.socket = c, native_aio, os.path.join(c.dir, "socket")
        self.client = ["mariadb", "--no-defaults", "--socket=" + self.socket, "--skip-column-names", "--unbuffered"]
        self.options = *self.OPTIONS, "--tmpdir=" + c.dir # a starting server deletes all temporary tables there
        local = os.path.join(c.dir, "installed") # its thousands of small writes would take most of the test's time
        run("mariadb-install-db", "--no-defaults", "--datadir=" + local, "--skip-name-resolve", *self.options,
            env=ENVIRONMENT, timeout=200)
        run("cp", "-a", local, c.mnt(HOME, "d", "data"), timeout=200)

    def ask(self, query, **options):
        return run(*self.client, "--execute", query, timeout=200, **options)

    @contextlib.contextmanager
    def server(self, k):
        def is_ready():
            check(server.process.poll() is None, "mariadbd has exited")
            return self.ask("select 1", expect=None).code == 0
        with Program(self.c, "mariadbd", "mariadbd", "--no-defaults", "--datadir=" + self.c.mnt(k, "d", "data"),
                     "--skip-networking", "--socket=" + self.socket, "--innodb-use-native-aio=" + self.native_aio,
                     *self.options) as server:
            wait_until(is_ready, 120, "mariadbd accepts connections")
            check(self.ask("select @@innodb_use_native_aio").output.strip() == self.native_aio,
                  "InnoDB cannot use native AIO")
            yield server

    def start_client(self, number):
        """It prints the ID of each committed transfer, and exits after an error."""
        return Program(self.c, "client%d" % number, "sh", "-c", 'yes "$0" | "$@"', self.TRANSFER, *self.client, "d")

    def check_data(self, committed):
        lost = committed - set(self.ask("select id from d.transfer").output.split())
        check(committed and not lost, "%d of %d committed transfers are lost" % (len(lost), len(committed)))
        sums = self.ask("select sum(balance) from d.account; select sum(amount) from d.transfer").output.split()
        check(sums[0] == sums[1], "a transfer is partly applied: %s" % sums)
        tables = self.ask("check table d.account, d.transfer").output
        check(tables.count("\tstatus\tOK\n") == 2, tables)


def check_innodb(c, native_aio):
    hosts, database = Hosts(c), MariaDb(c, native_aio)
    with database.server(HOME) as server, contextlib.ExitStack() as stack:
        database.ask(MariaDb.SCHEMA)
        clients = [stack.enter_context(database.start_client(number)) for number in range(4)]
        hosts.disturb(server, *clients)
        check("[ERROR]" not in server.output(), "mariadbd reports an error")
        hosts.cut_power(1, 2, 3)
    committed = {line for client in clients for line in client.output().splitlines() if line.isdigit()}
    hosts.power_on()
    with database.server(OTHER) as server:
        database.check_data(committed)
        check("[ERROR]" not in server.output(), "mariadbd reports an error")
    note("%d transfers" % len(committed))


@test(up=False, limit=1200)
def innodb_with_native_aio_survives_crashes_and_power_cuts(c):
    check_innodb(c, native_aio="1")


@test(up=False, limit=1200)
def innodb_with_writer_threads_survives_crashes_and_power_cuts(c):
    """Only these write to one file in parallel."""
    check_innodb(c, native_aio="0")
