"""A cluster of three voters and a light member, and the metrics of its cache."""
import concurrent.futures, contextlib, json, os, re, threading

import outages, trees
from harness import PATIENCE, PAXFS, check, run, wait_until

VOTERS, LIGHT = (1, 2, 3), 4
CHUNK, MIB = 32 << 10, 1 << 20


def add_light_member(c, cache_size):
    token = json.loads(c.member(1, "add", "n%d" % LIGHT, "--learner", "--json").output)["token"]
    os.makedirs(c.mnt(LIGHT))
    run(PAXFS, "join", token, "--state", c.state(LIGHT), "--listen", "127.0.0.%d:%d" % (LIGHT, c.port))
    trees.write(os.path.join(c.dir, "dev"), b"nodes=%d\nbase=%d\n" % (LIGHT, c.port)) # `paxfs dev add` adds only voters
    c.start(LIGHT, env=dict(c.environment(), PAXFS_TEST_LIGHT=str(cache_size), PAXFS_TEST_STUBS="1"))


def up(c, cache_size=MIB):
    """Needs @test(up=False). Each test has its own process, so the environment does not reach other tests."""
    os.environ["PAXFS_UNFINISHED"] = "1"
    add_light_member(c.up(), cache_size)
    wait_until(lambda: connected(c) == len(VOTERS), 10, "the light member is connected to all voters")
    check(cache(c)["size_bytes"] == cache_size, "the cache has the wrong size")


def connected(c):
    """The number of voters to which the light member is connected."""
    return sum(m["connected"] for m in c.status(LIGHT)["members"] if m["role"] == "voter")


def cache(c, k=LIGHT):
    """The metrics paxfs_cache_NAME and paxfs_cache_NAME_total, by NAME."""
    text = trees.read(c.mnt(k, ".paxfs", "metrics")).decode()
    return {name: int(value) for name, value in re.findall(r"^paxfs_cache_(\w+?)(?:_total)? (\d+)$", text, re.M)}


@contextlib.contextmanager
def counting(c, **rises):
    """Checks that the block raises each metric by at least the given amount. 0 means that it must not change."""
    before = cache(c)
    yield
    found = {name: value - before[name] for name, value in cache(c).items()}
    check(all(found[name] >= rise if rise else found[name] == 0 for name, rise in rises.items()),
          "the metrics should rise by %s, but rose by %s" % (rises, found))


def create(c, name, size, k=1):
    """Returns the random contents of the new file."""
    data = os.urandom(size)
    trees.write(c.mnt(k, name), data)
    return data


def read(c, name):
    """Reads a file on the light member, bypassing the page cache."""
    with open(os.open(c.mnt(LIGHT, name), os.O_RDONLY | os.O_DIRECT), "rb", 0) as f:
        return b"".join(iter(lambda: f.read(4 * CHUNK), b""))


def check_read(c, name, data):
    check(read(c, name) == data, "%s has wrong contents on the light member" % name)


def start(function, *arguments):
    """Returns a future."""
    return concurrent.futures.ThreadPoolExecutor(1).submit(function, *arguments)


def result(future):
    return future.result(15 * PATIENCE)


@contextlib.contextmanager
def repeating(*functions):
    """Calls each function in a loop, in its own thread. Their exceptions are raised at the end of the block."""
    ended = threading.Event()

    def repeat(function):
        while not ended.is_set():
            function()
    futures = [start(repeat, function) for function in functions]
    try:
        yield
    finally:
        ended.set()
        for future in futures:
            result(future)


@contextlib.contextmanager
def no_source(c):
    """No whole chunk arrives. Small messages pass until a chunk blocks their connection, so the first read gets as far
    as its fetch."""
    c.check_equal()
    c.drop_large_packets(LIGHT, CHUNK // 4)
    try:
        yield
    finally:
        c.heal()


def await_fetch(c):
    """Returns the entry of the waiting call in `paxfs ps`."""
    def find():
        waits = json.loads(outages.paxfs(c, LIGHT, "ps", "--json").output)["waits"]
        return next((wait for wait in waits if wait["cause"] == "fetch"), None)
    wait = wait_until(find, 10, "a call waits for a fetch")
    check(cache(c)["calls_waiting"] > 0, "the metrics count no waiting call")
    return wait
