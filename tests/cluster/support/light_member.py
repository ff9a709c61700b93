"""A cluster of three voters and a light member, and the metrics of its cache."""
import concurrent.futures, contextlib, glob, json, os, re, subprocess, threading, types

import outages, trees
from harness import PATIENCE, PAXFS, PAXFSD, check, run, wait_until

VOTERS, LIGHT = (1, 2, 3), 4
CHUNK, MIB = 32 << 10, 1 << 20


def invite(c, k, kind="--light"):
    return json.loads(c.member(c.members()[0], "add", "n%d" % k, kind, "--json").output)["token"]


def use_token(c, k, token, **options):
    return outages.paxfs(c, k, "join", token, "--listen", "127.0.0.%d:%d" % (k, c.port), **options)


def prepare_node(c, k):
    os.makedirs(c.mnt(k))
    trees.write(os.path.join(c.dir, "dev"), b"nodes=%d\nbase=%d\n" % (k, c.port)) # `paxfs dev add` adds only voters


def join_as(c, k, kind):
    """Adds a member, but does not start it. Returns the output of `paxfs join`."""
    prepare_node(c, k)
    return use_token(c, k, invite(c, k, kind)).output


def join(c, k=LIGHT, cache_size=MIB):
    join_as(c, k, "--light")
    outages.paxfs(c, k, "config", "set", "cache-size", cache_size)


def start_daemon(c, k=LIGHT):
    """Unlike c.start(), this does not wait for a transfer."""
    with open(c.log_path(k), "a") as log:
        subprocess.run(["setsid", "--fork", PAXFSD, "--state", c.state(k), "--foreground", "--pid-file",
                        os.path.join(c.node(k), "paxfsd.pid")], stdout=log, stderr=log, check=True,
                       env=c.environment())


def add(c, k=LIGHT, cache_size=MIB):
    join(c, k, cache_size)
    c.start(k)
    wait_until(lambda: connected(c, k) == c.nodes, 10, "the light member is connected to all voters")
    check(cache(c, k)["size_bytes"] == cache_size, "the cache has the wrong size")


def up(c, cache_size=MIB):
    """Needs @test(up=False)."""
    add(c.up(), LIGHT, cache_size)


def up_shared(c):
    """For @test(shared=True, up=False)."""
    if not c.running():
        up(c)


def connected(c, k=LIGHT):
    """The number of voters to which the light member is connected."""
    return sum(m["connected"] for m in c.status(k)["members"] if m["role"] == "voter")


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


def await_log(c, k, text):
    wait_until(lambda: text in c.log(k), 20, "n%d logs %s" % (k, text))


def outrun_logs(c):
    outages.outrun_logs(c, LIGHT, types.SimpleNamespace(call=lambda write, path: write(path)))


def await_verdict(c, k, verdict, code):
    """Waits until `paxfs verify` on node @k has the light member's digest, this verdict on it, and this exit code."""
    def has_verdict():
        done = outages.paxfs(c, k, "verify", "--json", expect=None)
        check(done.code in (code, 1, 3), "verify has the wrong exit code: %s" % done)
        report = json.loads(done.output.splitlines()[0]) if done.output.startswith("{") else {}
        verdicts = [m["result"] for m in report.get("light_members", []) if m["light_digest"]]
        return verdicts == [verdict] and done.code == code
    wait_until(has_verdict, 20, "verify on n%d reports %s" % (k, verdict))


def check_store(c, name, data):
    """Checks that the light member can read the file, and has one equal, intact store without the data. Stops it."""
    await_verdict(c, 1, "equal", 0)
    check_read(c, name, data)

    def stores():
        return [path for path in glob.glob(c.state(LIGHT, "store.*", "data.mdb")) if ".bad/" not in path]
    wait_until(lambda: len(stores()) == 1, 10, "only one store is left")
    c.stop(LIGHT)
    check(data[1000:1032] not in trees.read(stores()[0]), "the store contains file data")
    run(PAXFS, "fsck", c.state(LIGHT))
    check(not any("event=quarantine" in c.log(k) for k in VOTERS), "a full member was in quarantine")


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
