"""Real server programs for the tests of failover, each in a Service of services.py."""
import contextlib, glob, os, shutil, signal, subprocess

import failover_recipes, outages
from file_changes import write
from harness import check, wait_until

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C"}
child = None # in a Process: the program that it has started


def need_programs(*names):
    for name in names:
        check(shutil.which(name, path=ENVIRONMENT["PATH"]), "%s is missing; run scripts/install-deps" % name)


def spawn(command, log):
    global child
    with open(log, "w") as output:
        child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd="/",
                                 env=ENVIRONMENT)
    return child.pid


def poll():
    return child.poll()


def send_signal(number):
    child.send_signal(number)


class Server:
    """One instance of a program on node @k. Its directory `home` is outside the mounts."""

    def __init__(self, c, k, service, name):
        self.c, self.k, self.service, self.name = c, k, service, "%s on n%d" % (name, k)
        self.home = os.path.join(c.dir, "%s-%d" % (name, k))
        self.log = os.path.join(self.home, "output")
        self.parent = self.pid = None
        os.mkdir(self.home)

    def command(self):
        raise NotImplementedError

    def write_file(self, name, text):
        """Returns the path."""
        path = os.path.join(self.home, name)
        with open(path, "w") as f:
            f.write(text)
        return path

    def when_active(self, lock, has_loop):
        """The start of a command line that waits for @lock. The script's loop soon kills an old instance, which
        would hide a fault in the fencing. Unless @has_loop, the instance therefore continues to run."""
        script = failover_recipes.when_active()
        check("sleep 1;" in script, "the script has no loop")
        path = self.write_file("when-active", script if has_loop else script.replace("sleep 1;", "sleep infinity;"))
        os.chmod(path, 0o755)
        return [path, lock]

    def start(self):
        self.parent = self.service.process()
        self.pid = self.parent.call(spawn, self.command(), self.log)

    def exit_code(self):
        """None while the program runs."""
        return self.parent.call(poll)

    def await_running(self, condition, what, seconds=30):
        """Wait for @condition. The program must not exit meanwhile."""
        def holds():
            check(self.exit_code() is None, "%s has exited" % self.name)
            return condition()
        wait_until(holds, seconds, "%s %s" % (self.name, what))

    def await_open(self, path):
        def is_open():
            with contextlib.suppress(FileNotFoundError): # a descriptor was closed
                return any(os.readlink(link) == path for link in glob.glob("/proc/%d/fd/*" % self.pid))
        self.await_running(is_open, "opens " + path)

    def stop(self):
        """Like systemd with KillMode=mixed. The program may have exited already."""
        self.parent.call(send_signal, signal.SIGTERM)
        wait_until(lambda: self.exit_code() is not None, 30, "%s stops" % self.name)
        self.service.end()

    def output(self):
        with contextlib.suppress(FileNotFoundError), open(self.log, errors="replace") as f:
            return f.read()
        return ""


@contextlib.contextmanager
def showing_output(*servers):
    """The runner shows the output of a test only after a failure."""
    try:
        yield
    finally:
        for server in servers:
            print("---- " + server.name, *server.output().splitlines()[-15:], sep="\n")


def lock_states(c, k, by):
    """The states of the locks of node @k, as node @by reports them."""
    return {record["state"] for record in outages.locks(c, by) if record["host"] == "n%d" % k}


def await_return(c, k, services):
    """Wait until node @k has a new session. The test's own process may be unidentified, and then shares every fence."""
    witness = services.new()
    witness.process().call(write, c.mnt(k, "returned"), b"yes")
    witness.end()
