"""A writer on host 1 and readers on the other hosts, and rounds in which a reader follows the writer immediately."""
import contextlib, functools, itertools, multiprocessing, os

from files import write
from harness import check, now, test, wait_until
from read_paths import mapping_of, padded

WRITER, READERS = 1, (2, 3)
CACHING = 3        # the host with cache=pages
SILENCE_S = 0.4    # a call that takes this long may have found a host silent
AFTERMATH_S = 1    # for so long, that host may not be waited for
SILENCES_MAX = 3
numbers = itertools.count()


def prepare(c):
    """The cluster may be shared."""
    marker = os.path.join(c.dir, "prepared")
    if not os.path.exists(marker):
        c.mount_with(CACHING, "cache=pages")
        for k in c.running():
            c.await_ahead(k)
        write(marker, b"")


def on_each_reader(function):
    """Makes a test of function(c, k), for a host with the default options and one with cache=pages."""
    @test(shared=True, unfinished=True)
    @functools.wraps(function)
    def for_both(c):
        prepare(c)
        for k in READERS:
            function(c, k)
    return for_both


def new_name():
    return "%d-%d" % (os.getpid(), next(numbers))


def new_file(c, k, data, mode=0o644):
    """Returns its paths on the writer's host and on host @k."""
    name = new_name()
    write(c.mnt(WRITER, name), data, mode=mode)
    return c.mnt(WRITER, name), c.mnt(k, name)


def text(number, size):
    """Without NUL bytes, and different at every offset from the text of the previous number."""
    return bytes([ord("a") + number % 26]) * size


def describe(value):
    if not isinstance(value, bytes):
        return repr(value)
    return " ".join("%d*%r" % (len(list(run)), chr(byte)) for byte, run in itertools.groupby(value)) or "nothing"


def check_rounds(what, count, play):
    """play(number) makes a change, and returns what another host then finds, and what it must find.

    A writer does not wait for a host that is silent for its lease, which a busy machine can cause. A few wrong results
    are therefore accepted, but only directly after a round that was slow enough for that."""
    excused_until, silences = 0, 0
    for number in range(1, count + 1):
        began = now()
        found, expected = play(number)
        if now() - began > SILENCE_S:
            excused_until = now() + AFTERMATH_S
        if found != expected:
            silences += 1
            check(began < excused_until and silences <= SILENCES_MAX,
                  "%s, round %d: found %s instead of %s" % (what, number, describe(found), describe(expected)))


def check_mapping_follows(what, count, fd, path):
    """Overwrites and extends the file of @fd, and looks at a mapping of @path after each write."""
    def play(number):
        data = text(number, 3000 + 100 * number)
        os.pwrite(fd, data, 0)
        return mapping.read(), padded(data)
    with mapping_of(path) as mapping:
        mapping.read()
        check_rounds(what, count, play)


@contextlib.contextmanager
def pollers(poll, count=3):
    """Calls @poll in a loop in other processes, whose requests make the kernel discard replies."""
    context = multiprocessing.get_context("fork")
    is_done, calls = context.RawValue("b"), context.RawArray("q", count)

    def loop(i):
        while not is_done.value:
            poll()
            calls[i] += 1
    processes = [context.Process(target=loop, args=(i,), daemon=True) for i in range(count)]
    for process in processes:
        process.start()
    try:
        wait_until(lambda: all(calls), 10, "the pollers run")
        yield
    finally:
        is_done.value = True
        wait_until(lambda: not any(process.is_alive() for process in processes), 20, "the pollers end")
    check(all(process.exitcode == 0 for process in processes), "a poller has failed")
