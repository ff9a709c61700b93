"""Writes files with write-behind, and checks them after hosts have stopped."""
import concurrent.futures, os

from harness import check, wait_until


def write_files(path, count):
    for i in range(count):
        with open(os.path.join(path, "f%d" % i), "w") as f:
            f.write("data %d" % i)
    return count


def check_files(path, count):
    present = set(os.listdir(path))
    for i in range(count):
        check("f%d" % i in present, "f%d of %d files is missing in %s" % (i, count, path))
        with open(os.path.join(path, "f%d" % i)) as f:
            check(f.read() == "data %d" % i, "f%d of %d files is incomplete in %s" % (i, count, path))


def check_no_loss_is_reported(c):
    for k in c.running():
        ahead = c.status(k)["ahead"]
        check(ahead["lost_changes"] == 0 and ahead["losses"] == [], "n%d reports a loss: %s" % (k, ahead))


def others(c, k):
    return [n for n in c.members() if n != k]


def start_in_order(c, nodes):
    """Cluster.start() waits for a majority, so the next node starts as soon as this one's daemon replies."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        starts = []
        for k in nodes:
            starts.append(pool.submit(c.start, k))
            wait_until(lambda: c.status(k), 20, "the daemon of n%d" % k)
        for start in starts:
            start.result()
