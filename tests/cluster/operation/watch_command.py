"""Runs `paxfs watch`."""
import itertools, json, os, subprocess, tempfile

from harness import PAXFS, check, wait_until

numbers = itertools.count()


def memory_part(c, name):
    """One part of the memory bound of node 1."""
    memory = c.status(1)["memory"]
    check(memory["bound_bytes"] == sum(memory["bound_parts"].values()), str(memory))
    return memory["bound_parts"][name]


class Watcher:
    """A `paxfs watch` that has printed its first line."""

    def __init__(self, directory, since=None, as_json=True):
        self.out = tempfile.TemporaryFile()
        options = ["--json"] * as_json + ["--since", since] * bool(since)
        self.process = subprocess.Popen([PAXFS, "watch", directory, *options], stdout=self.out)
        wait_until(lambda: self.lines() or self.process.poll() is not None, 10, "the watcher starts")
        check(self.lines(), "paxfs watch has ended with %s" % self.process.poll())

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def lines(self):
        size = os.fstat(self.out.fileno()).st_size
        return os.pread(self.out.fileno(), size, 0).decode().split("\n")[:-1]

    def records(self):
        return [json.loads(line) for line in self.lines()]

    def changes(self):
        return [r for r in self.records() if r["kind"] not in ("start", "progress")]

    def position(self):
        return self.records()[-1]["position"]

    def await_path(self, path):
        """Returns the records before the first one for @path."""
        wait_until(lambda: any(r.get("path") == path for r in self.changes()), 30, "an event for " + path)
        return list(itertools.takewhile(lambda r: r.get("path") != path, self.changes()))

    def settle(self, directory):
        """Returns the records of all changes so far. @directory is the watched one, on any host."""
        name = "mark%d" % next(numbers)
        os.mkdir(os.path.join(directory, name))
        return self.await_path(name)

    def await_reset(self):
        wait_until(lambda: any(r["kind"] == "reset" for r in self.records()), 30, "a reset")
