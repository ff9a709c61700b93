"""Copies of state directories, and the records by which members recognize them."""
import contextlib, glob, hashlib, os, shutil, signal

from harness import run, wait_until


def write(c, k, name):
    with open(c.mnt(k, name), "w") as f:
        f.write(name)
        os.fsync(f.fileno())


def read(c, k, name):
    with open(c.mnt(k, name)) as f:
        return f.read()


def take_copy(c, k):
    """A running daemon is paused meanwhile, as for the snapshot of a virtual machine."""
    copy, pid = c.state(k) + ".copy", c.pid(k)
    shutil.rmtree(copy, ignore_errors=True)
    if pid:
        os.kill(pid, signal.SIGSTOP)
        wait_until(lambda: all(stat_of(task)[0] == "T" for task in glob.glob("/proc/%d/task/*" % pid)), 10, "a pause")
    run("cp", "-a", "--sparse=always", c.state(k), copy)
    if pid:
        os.kill(pid, signal.SIGCONT)
    return copy


def stat_of(task):
    with contextlib.suppress(OSError), open(task + "/stat") as f:
        return f.read().rpartition(")")[2].split()
    return ["T"] # the thread has ended


def votes(state):
    """The batches in the log, which only a vote or a promise changes."""
    digests = []
    for path in sorted(glob.glob(state + "/wal/segment.[0-9]*")):
        with open(path, "rb") as f:
            digests.append(hashlib.blake2b(f.read().rstrip(b"\0")).hexdigest())
    return set(digests) - {hashlib.blake2b(b"").hexdigest()}


def recorded(c, witness, k):
    """The incarnation and the log batch of node @k that are on the disk of @witness."""
    with open(c.state(k, "config")) as f:
        node_id = next(line[8:24] for line in f if line.startswith("node_id="))
    with contextlib.suppress(FileNotFoundError), open(c.state(witness, "seen")) as f:
        return next((tuple(int(word, 16) for word in line.split()[1:]) for line in f if line[:16] == node_id), (0, 0))
    return 0, 0


def life(state):
    with open(state + "/life") as f:
        return int(f.readline())


def last_batch(state):
    numbers = [0]
    for path in glob.glob(state + "/wal/segment.[0-9]*"):
        with open(path, "rb") as f:
            numbers += [int.from_bytes(block[24:32], "little") for block in iter(lambda: f.read(4096), b"")
                        if block[8:12] == b"PXXL"]
    return max(numbers)


def knows_more(c, witness, k, copy):
    """The batch after the copy's last one may have been in progress, and then counts as part of the copy."""
    return recorded(c, witness, k) > (life(copy), last_batch(copy) + 1)
