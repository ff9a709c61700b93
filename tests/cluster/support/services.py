"""Services for the tests of fencing: processes in cgroups of their own, as systemd would run them.

paxfs identifies a service by a 16-bit hash of its cgroup path, up to the first component that ends in ".service" or
".scope". Random names would occasionally collide, so that part of the path is the same in every run. Only the cgroup
below it, which contains the processes, belongs to one test.

The process of the test must have no threads and no open files on a mount while it starts a Process."""
import contextlib, glob, multiprocessing.connection, os, resource, select, signal, time, traceback
from multiprocessing.reduction import recv_handle, send_handle

from harness import PATIENCE, Failed, check_in_time, now, skip, wait_until

TOP = "paxfs-tests"
REPLY_S = 60


class Exited(Failed):
    """A Process has exited during a call."""


def hierarchy():
    """The mount point of cgroup v2."""
    with open("/proc/mounts") as f:
        for line in f:
            _, point, kind = line.split()[:3]
            if kind == "cgroup2" and os.access(point, os.W_OK):
                return point
    return skip("needs a writable cgroup v2 hierarchy")


def write_control(directory, name, value):
    with open(os.path.join(directory, name), "w") as f:
        f.write(value)


def remove_cgroups(top, tag):
    """Kill the processes in the cgroups of one test, and remove those cgroups. Returns whether none is left."""
    pattern = os.path.join(top, "**", tag + "*")
    for directory in glob.glob(pattern, recursive=True):
        with contextlib.suppress(OSError):
            write_control(directory, "cgroup.kill", "1")
            while directory.startswith(top): # stops at a parent that another test uses
                os.rmdir(directory)
                directory = os.path.dirname(directory)
    return not glob.glob(pattern, recursive=True)


def fork(function, *arguments):
    """Run @function in a child process. Returns its pid."""
    pid = os.fork()
    if pid:
        return pid
    try:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        function(*arguments)
        os._exit(0)
    except BaseException:
        traceback.print_exc()
        os._exit(1)


def remove_cgroups_after(test, top, tag):
    """The runner kills a test that times out. Its processes may also be stuck in a mount until the cluster is gone."""
    os.setsid()
    select.select([test], [], [])
    deadline = now() + 20 * PATIENCE
    while not remove_cgroups(top, tag) and now() < deadline:
        time.sleep(0.1)


def serve(channel):
    """The main loop of a Process."""
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0)) # a mapping that cannot be read raises SIGBUS
    while True:
        function, arguments = channel.recv()
        if function is None:
            fd = recv_handle(channel)
            channel.send((fork(serve_as_child, channel, fd), None))
            os.close(fd)
            continue
        try:
            channel.send((function(*arguments), None))
        except Exception as e:
            channel.send((None, e))


def serve_as_child(parents_channel, fd):
    parents_channel.close()
    serve(multiprocessing.connection.Connection(fd))


class Process:
    """A process that calls functions for the test. The functions must be defined at the top level of a module."""

    def __init__(self, service, pid, channel):
        self.service, self.pid, self.channel, self.pidfd = service, pid, channel, os.pidfd_open(pid)
        self.pending = None
        service.processes.append(self)

    def begin(self, function, *arguments):
        """Start a call, whose outcome is returned by result() or errno()."""
        self.pending = "%s%.200r" % (function.__name__, arguments)
        self.channel.send((function, arguments))

    def has_returned(self):
        return self.channel.poll()

    def result(self):
        """Wait for the call. Returns its result, or raises its exception."""
        check_in_time(self.channel.poll(REPLY_S * PATIENCE), "%s does not return" % self.pending)
        try:
            value, error = self.channel.recv()
        except EOFError:
            raise Exited("the process exited in %s" % self.pending)
        if error:
            raise error
        return value

    def call(self, function, *arguments):
        self.begin(function, *arguments)
        return self.result()

    def errno(self, function=None, *arguments):
        """The errno of a call, or 0. Without @function, it waits for the call that was begun."""
        if function:
            self.begin(function, *arguments)
        try:
            self.result()
        except OSError as e:
            return e.errno
        return 0

    def fork(self):
        """A child, which inherits the descriptors and mappings."""
        here, there = multiprocessing.Pipe()
        self.channel.send((None, None))
        send_handle(self.channel, there.fileno(), self.pid)
        there.close()
        return Process(self.service, self.result(), here)

    def kill(self):
        """Does not wait: without a quorum, a process with a lock or a modified mapping does not exit immediately."""
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(self.pidfd, signal.SIGKILL)

    def has_exited(self):
        return bool(multiprocessing.connection.wait([self.pidfd], 0))

    def end(self):
        self.kill()
        wait_until(self.has_exited, REPLY_S, "process %d exits" % self.pid)


def own_cgroup():
    with open("/proc/self/cgroup") as f:
        return next(line[3:].strip() for line in f if line.startswith("0::"))


class Service:
    def __init__(self, root, path):
        """@path: of the cgroup, relative to the mount point @root."""
        self.root, self.path, self.processes = root, path, []

    def process(self):
        directory = os.path.join(self.root, self.path)
        here, there = multiprocessing.Pipe()
        process = Process(self, fork(serve, there), here)
        there.close()

        def has_joined():
            with contextlib.suppress(FileNotFoundError): # another test has just removed an empty parent
                os.makedirs(directory, exist_ok=True)
                write_control(directory, "cgroup.procs", str(process.pid))
                return True
        wait_until(has_joined, 5, "a process joins " + directory)
        if process.call(own_cgroup) != "/" + self.path:
            skip("the root of the cgroup v2 mount is not that of this cgroup namespace")
        return process

    def kill(self):
        """Kill all processes simultaneously, without waiting for them."""
        if self.path and self.processes:
            with contextlib.suppress(FileNotFoundError):
                write_control(os.path.join(self.root, self.path), "cgroup.kill", "1")
        for process in self.processes:
            process.kill()

    def is_empty(self):
        """A process leaves its cgroup after it has closed its files."""
        if not all(process.has_exited() for process in self.processes):
            return False
        if not self.path or not self.processes:
            return True
        with open(os.path.join(self.root, self.path, "cgroup.events")) as f:
            return "populated 0" in f.read()

    def end(self):
        self.kill()
        wait_until(self.is_empty, REPLY_S, "the processes of /%s exit" % self.path)


class Services:
    """The services of one test, for a `with` statement. At its end, their processes and cgroups are gone."""

    def __init__(self):
        self.root = hierarchy()
        self.top, self.tag = os.path.join(self.root, TOP), "test-%d-%s-" % (os.getpid(), os.urandom(4).hex())
        self.services = []
        fork(remove_cgroups_after, os.pidfd_open(os.getpid()), self.top, self.tag)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for service in self.services:
            service.kill()
        if kind is None:
            wait_until(lambda: remove_cgroups(self.top, self.tag), REPLY_S, "all services exit")

    def _add(self, path):
        self.services.append(Service(self.root, path))
        return self.services[-1]

    def new(self, unit=None):
        """A new cgroup. It is a service of its own, unless @unit (its parent's path) is used twice."""
        number = len(self.services)
        return self._add("%s/%s/%s%d" % (TOP, unit or "%d.service" % number, self.tag, number))

    def in_root_cgroup(self):
        return self._add("")
