"""Runs `paxfs volume`, and services that use volumes."""
import contextlib, glob, json, os, re, subprocess

from files import read
from harness import BIN, PATIENCE, PAXFS, TOOLS, check, run, wait_until

CODES = "ok invalid not_found exists in_use in_progress too_small no_space not_mounted unavailable unsupported failed".split()
READ_ONLY, EXCLUSIVE, SINGLE, EXPIRES = 1, 2, 4, 8
VOLUME_USER = os.path.join(BIN, "volume_user")
if not os.path.exists(VOLUME_USER):
    VOLUME_USER = os.path.join(TOOLS, "volume_user")
QUOTAS_MAX = 1024


def volume(c, k, *arguments):
    return json.loads(run(PAXFS, "volume", *arguments, "--json", "--state", c.state(k)).output)


def refused(c, k, words, *arguments):
    result = run(PAXFS, "volume", *arguments, "--state", c.state(k), expect=1)
    check(words in result.output, "expected '%s': %s" % (words, result))


def described(c, k, name):
    return volume(c, k, "list", name)["volumes"][0]


def data(c, k, name, *path):
    return c.mnt(k, "volumes", name, "data", *path)


def user_records(c, name):
    """Their paths on n1."""
    return [path for path in glob.glob(c.mnt(1, "volumes", name, "users", "*")) if ".waiver." not in path]


def write(path, content=b"x"):
    """Returns 0 or the errno."""
    try:
        with open(path, "wb") as f:
            f.write(content)
    except OSError as error:
        return error.errno
    return 0


def files(path):
    return {name: read(os.path.join(path, name)) for name in os.listdir(path)}


def equal(actual, expected):
    check(actual == expected, "expected %.300r, got %.300r" % (expected, actual))


def check_no_remains(c):
    equal(os.listdir(c.mnt(1, "volumes", ".work")), [])
    equal(json.loads(run(PAXFS, "snapshot", "list", "--json", "--state", c.state(1)).output)["snapshots"], [])


class Service(subprocess.Popen):
    """tests/tools/volume_user.c on host @k."""

    def __init__(self, c, k, timeout_s=20 * PATIENCE):
        super().__init__([VOLUME_USER, c.mnt(k), str(timeout_s * 1000)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                         text=True)
        self.trace = os.path.join(c.dir, "trace%d" % self.pid)

    def send(self, *words):
        print(*words, file=self.stdin, flush=True)

    def reply(self):
        code, _, self.message = self.stdout.readline().partition(" ")
        return CODES[int(code)]

    def ask(self, *words):
        self.send(*words)
        return self.reply()

    def expect(self, code, *words):
        actual = self.ask(*words)
        check(actual == code, "%s: expected %s, got %s %s" % (words, code, actual, self.message))

    def await_idle(self):
        wait_until(lambda: len(os.listdir("/proc/%d/task" % self.pid)) == 1, 30, "the end of all jobs")

    @contextlib.contextmanager
    def paused_before(self, call, *words):
        """Sends a request, and holds it before its first system call @call."""
        self.await_idle()
        write(self.trace, b"")
        with subprocess.Popen(["strace", "-qq", "-f", "-o", self.trace, "-p", str(self.pid), "-e", "trace=read," + call,
                               "-e", "inject=%s:delay_enter=600s" % call]) as tracer:
            try:
                wait_until(lambda: b"read(0" in read(self.trace), 10, "strace")
                self.send(*words)
                wait_until(lambda: (call + "(").encode() in read(self.trace), 20, "the call of " + call)
                yield
            finally:
                tracer.kill()


@contextlib.contextmanager
def container_of(source, path="/mnt"):
    """A process that has bound @source to @path in its own mount namespace, with the steps of a container runtime."""
    script = 'mount --rbind --make-rprivate "$0" "$1" && mount -o remount,bind,rw "$0" "$1" && echo ready && exec cat'
    with subprocess.Popen(["unshare", "--mount", "sh", "-c", script, source, path], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as process:
        equal(process.stdout.readline(), b"ready\n")
        yield


def container(c, k, name):
    return container_of(data(c, k, name))


def removed(c):
    return [v["name"] for v in volume(c, 1, "list", "--removed")["volumes"]]


def create_with_file(c, name, size):
    equal(write(os.path.join(volume(c, 1, "create", name)["path"], "f"), os.urandom(size)), 0)


def purges_in(log):
    return re.findall(r"event=volume_purged_early volume=(\S+) .* reason=(\w+)", log)


def purged_by(c, *arguments):
    """By the command, or by the daemon for one of its calls."""
    logged = len(c.log(1))
    output = run(PAXFS, "volume", *arguments, "--state", c.state(1)).output
    return purges_in(c.log(1)[logged:] + output)
