"""Watches directories with inotify, and controls `paxfs notify`."""
import contextlib, itertools, json, os, random, signal, struct, threading

from files import fresh, libc, write
from harness import PAXFS, Failed, check, run, wait_until

MODIFY, ATTRIB, CREATE, DELETE_SELF, ISDIR = 0x2, 0x4, 0x100, 0x400, 0x40000000
MOVED_FROM, MOVED_TO, DELETE, CLOSE_WRITE = 0x40, 0x80, 0x200, 0x8
CHANGES = 0xfce # all events except IN_ACCESS, IN_CLOSE_NOWRITE and IN_OPEN


def notify(c, *arguments, **options):
    return json.loads(run(PAXFS, "notify", *arguments, "--json", "--state", c.state(1), **options).output)


def await_active(c, other_than=0):
    """Returns the process ID of the replayer."""
    def pid():
        result = run(PAXFS, "notify", "--json", "--state", c.state(1), expect=None)
        state = json.loads(result.output) if result.code == 0 else {}
        return state.get("active") and state["pid"] != other_than and state["pid"]
    return wait_until(pid, 20, "a replayer is running")


def watched_dir(c, name):
    notify(c, "on")
    return fresh(c, name)


class Watch(contextlib.AbstractContextManager):
    def __init__(self, path):
        self.fd, self.events = libc.inotify_init1(os.O_NONBLOCK), []
        check(libc.inotify_add_watch(self.fd, os.fsencode(path), CHANGES) > 0, "cannot watch " + path)

    def __exit__(self, *_):
        os.close(self.fd)

    def poll(self):
        """All events so far, as (mask, name)."""
        with contextlib.suppress(BlockingIOError):
            while data := os.read(self.fd, 65536):
                while data:
                    _, mask, _, size = struct.unpack_from("iIII", data)
                    self.events.append((mask, os.fsdecode(data[16:16 + size].rstrip(b"\0"))))
                    data = data[16 + size:]
        return self.events

    def expect(self, *events):
        """Waits for @events. Returns and forgets all events so far."""
        with contextlib.suppress(Failed):
            wait_until(lambda: set(events) <= set(self.poll()), 30, "")
        seen, self.events = self.events, []
        check(set(events) <= set(seen), "missing %s in %s" % (sorted(set(events) - set(seen))[:9], seen[:30]))
        return seen


class Moves(contextlib.AbstractContextManager):
    """Watches the @directories below @top for IN_MOVED_FROM and IN_MOVED_TO."""

    def __init__(self, top, *directories):
        self.fd, self.moves = libc.inotify_init1(os.O_NONBLOCK), {}
        self.paths = {libc.inotify_add_watch(self.fd, os.fsencode(top + "/" + path), MOVED_FROM | MOVED_TO): path
                      for path in ("", *directories)}
        check(-1 not in self.paths, "cannot watch " + top)

    def __exit__(self, *_):
        os.close(self.fd)

    def poll(self):
        """(old path, new path) for each cookie so far. A missing event is None. Directories end with a slash."""
        with contextlib.suppress(BlockingIOError):
            while data := os.read(self.fd, 65536):
                while data:
                    watch, mask, cookie, size = struct.unpack_from("iIII", data)
                    name, data = os.fsdecode(data[16:16 + size].rstrip(b"\0")), data[16 + size:]
                    if cookie:
                        path = self.paths[watch] + name + "/" * bool(mask & ISDIR)
                        self.moves.setdefault(cookie, [None, None])[bool(mask & MOVED_TO)] = path
        return [tuple(move) for move in self.moves.values()]

    def expect(self, c, *moves):
        """Exactly @moves must have arrived when all other events wait for names in use. Forgets them."""
        with contextlib.suppress(Failed):
            wait_until(lambda: set(moves) <= set(self.poll()), 30, "")
        with Watch(c.mnt(1)) as root:
            drain(c, root)
        seen, self.moves = self.poll(), {}
        check(sorted(seen, key=str) == sorted(moves, key=str), "expected %s, got %s" % (moves, seen))


def has_pairs(c):
    return c.status(1)["membership"]["level"] >= 17


def drain(c, *watches):
    """Waits until the changes of node 2 are replayed. Returns and forgets the events of the first watch."""
    name = "barrier%d" % random.getrandbits(60)
    with Watch(c.mnt(1)) as root:
        os.mkfifo(c.mnt(2, name))
        root.expect((CREATE, name))
        if c.status(1)["membership"]["level"] >= 15: # closes are logged after later changes
            write(c.mnt(2, name + ".file"), b"")
            root.expect((CLOSE_WRITE, name + ".file"))
    wait_until(lambda: notify(c)["queued"] == 0, 30, "the queue is empty")
    return [watch.expect() for watch in watches][0]


@contextlib.contextmanager
def paused_replayer(c):
    pid = await_active(c)
    os.kill(pid, signal.SIGSTOP)
    try:
        yield pid
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


@contextlib.contextmanager
def repeating(*bodies):
    """Calls each body with 0, 1, 2 and so on, on a thread of its own."""
    stop, failures = threading.Event(), []

    def repeat(body):
        try:
            for i in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                body(i)
        except Exception as e:
            failures.append(e)
    threads = [threading.Thread(target=repeat, args=(body,)) for body in bodies]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    check(not failures, repr(failures))


def state_of(directory, names):
    """The directory's entries, and the last slot that changed it and each of @names. The store's digest
    would not do: it includes the sessions, which `paxfs verify` and a restart change."""
    paths = {name: os.path.join(directory, name) for name in names}
    return (sorted(os.listdir(directory)), os.getxattr(directory, "paxfs.slot"),
            {name: (os.getxattr(path, "paxfs.slot"), os.stat(path).st_mtime_ns) for name, path in paths.items()})
