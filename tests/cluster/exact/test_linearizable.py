"""Programs on every host read files in every way, while all hosts change them. PAXFS_ROUNDS lengthens a test."""
import collections, contextlib, functools, math, os, random, time

import minority_faults, seeds
from exact_rounds import AFTERMATH_S, CACHING, SILENCE_S, describe, prepare
from files import read, write
from harness import check, note, now, test, wait_until
from io_ways import Interfaces
from kernels import kernel
from observed_files import KINDS, ObservedFile, fits_mapping, fits_pages, fits_permission, fits_size, is_a_version, shared
from read_paths import (Mapping, by_copy, by_interface, by_read, by_sendfile, by_splice, descriptor, is_permitted,
                        size_by_seek)

ROUNDS = int(os.environ.get("PAXFS_ROUNDS", 1))
HOSTS = 1, 2, 3
WAYS = "read", "mapping", "sendfile", "splice", "copy_file_range", "SEEK_END", "AIO", "io_uring", "permission"
RING_WAYS = "io_uring", "read", "sendfile" # of the process that has an io_uring instance
# On an open descriptor, these need no request, or trust the kernel's size. A silent host cannot correct them.
UNASKED_WAYS = {"mapping", "sendfile", "splice", "copy_file_range", "AIO", "io_uring"}
CASES = [(k, way, is_new) for k in HOSTS for way in WAYS for is_new in (False, True)]


class Run:
    """The writers and readers, each in a process of its own."""

    def __init__(self, c):
        self.c, self.files = c, [ObservedFile("file%d" % i, random.Random(random.getrandbits(64))) for i in range(2)]
        self.is_done, self.victim = shared.RawValue("b"), shared.RawValue("i")
        self.silent_until = shared.RawArray("d", len(HOSTS) + 1) # for each host; [0] applies to all
        self.observations, self.changes = shared.RawArray("q", len(CASES)), shared.RawArray("q", len(KINDS))
        self.failures = shared.SimpleQueue()
        jobs = [functools.partial(self.change, file) for file in self.files]
        jobs += [functools.partial(self.observe, k, has_ring) for k in HOSTS for has_ring in (False, True)]
        self.processes = [shared.Process(target=job, daemon=True) for job in jobs]

    def __enter__(self):
        os.close(Interfaces().ring.fd) # skips the test if the kernel lacks one
        for file in self.files:
            write(self.c.mnt(1, file.name), b"")
            os.setxattr(self.c.mnt(1, file.name), "user.secret", b"value")
        for process in self.processes:
            process.start()
        return self

    def __exit__(self, error, *_):
        self.is_done.value = True
        if not error:
            wait_until(lambda: not any(process.is_alive() for process in self.processes), 20, "all calls return")
            self.check()
            for file in self.files:
                for k in HOSTS:
                    check(read(self.c.mnt(k, file.name)) == file.version(file.returned.value).data, "n%d has wrong data" % k)
            note("%d changes, %d exact observations" % (sum(self.changes), sum(self.observations)))

    def check(self):
        if not self.failures.empty():
            check(False, self.failures.get())
        check(not any(process.exitcode for process in self.processes), "a call has failed")

    def await_progress(self, count):
        """Until each kind of change has been made, and each case has seen @count new versions."""
        def has_progressed():
            self.check()
            return all(n > old for n, old in zip(self.changes, changes)) and all(
                n >= old + count for n, old in zip(self.observations, observations))
        changes, observations = list(self.changes), list(self.observations)
        wait_until(has_progressed, 30 + 3 * count, "all hosts change and read the files")

    def change(self, file):
        fds = {k: os.open(self.c.mnt(k, file.name), os.O_WRONLY) for k in HOSTS}
        while not self.is_done.value:
            k, began = random.choice([k for k in HOSTS if k != self.victim.value]), now()
            kind = file.begin_change(self.c.mnt(k, file.name), fds[k])
            if now() - began > SILENCE_S and not self.victim.value: # a busy machine has made a host silent
                self.silent_until[0] = now() + AFTERMATH_S
            file.end_change()
            self.changes[KINDS.index(kind)] += 1
            time.sleep(random.choice((0, 0.005, 0.02, 0.05, 0.2))) # a slow call needs a pause to see only one version

    def observe(self, k, has_ring):
        reader = Reader(self.c, k, has_ring, self.files)
        cases = seeds.Deck(random, [(file, way, is_new) for file in self.files for way in reader.ways for is_new in (False, True)])
        seen = collections.Counter()
        while not self.is_done.value:
            file, way, is_new = case = cases.draw()
            began, first = now(), file.returned.value
            found = reader.observe(file, way, is_new)
            last = file.begun.value
            is_excused = not is_new and way in UNASKED_WAYS and began < max(self.silent_until[0], self.silent_until[k])
            if not is_excused and not reader.test_of(way)(found, [file.version(n) for n in range(first, last + 1)]):
                self.failures.put("%s of %s on n%d, through %s descriptor of a process %s io_uring, found %s%s" % (
                    way, file.name, k, "a new" if is_new else "an old", "with" if has_ring else "without", describe(found),
                    file.explain(first, last)))
                return
            if not is_excused and first == last > seen[case]:
                seen[case] = last
                self.observations[CASES.index((k, way, is_new))] += 1
            file.forget_before(first)
            time.sleep(random.choice((0, 0, 0.002, 0.01)))

    def suffer(self, fault, k):
        def hold():
            time.sleep(random.choice((0.2, 0.8, 1.5)))
            self.check()
        self.victim.value = k
        if fault is not minority_faults.cut_one_link:
            self.silent_until[k] = math.inf
        fault(minority_faults.Victim(self.c, k, random, hold, None))
        wait_until(lambda: all(is_connected(self.c, each) for each in HOSTS), 30, "the hosts are connected again")
        write(self.c.mnt(k, "recovered"), b"yes", os.O_SYNC)
        self.silent_until[k] = min(self.silent_until[k], now() + AFTERMATH_S)
        self.victim.value = 0


def is_connected(c, k):
    status = c.status(k)
    return status and all(member["connected"] for member in status["members"])


class Reader:
    def __init__(self, c, k, has_ring, files):
        os.chdir(c.mnt(k))
        self.interfaces = Interfaces()
        if not has_ring:
            os.close(self.interfaces.ring.fd)
        self.ways = RING_WAYS if has_ring else [way for way in WAYS if way != "io_uring"]
        self.is_direct = not has_ring and k != CACHING and kernel() >= (6, 6)
        self.copy = os.open("copy%d" % os.getpid(), os.O_RDWR | os.O_CREAT)
        self.fds = {file: os.open(file.name, os.O_RDONLY) for file in files}
        self.mappings = {file: Mapping(fd) for file, fd in self.fds.items()}

    def test_of(self, way):
        if way == "read" and self.is_direct:
            return is_a_version
        return {"mapping": fits_mapping, "SEEK_END": fits_size, "permission": fits_permission}.get(way, fits_pages)

    def observe(self, file, way, is_new):
        if way == "permission" and is_new:
            return is_permitted(lambda: os.close(os.open(file.name, os.O_RDONLY)))
        with descriptor(file.name) if is_new else contextlib.nullcontext(self.fds[file]) as fd:
            if way == "mapping":
                with Mapping(fd) if is_new else contextlib.nullcontext(self.mappings[file]) as mapping:
                    return mapping.read()
            if way in self.interfaces.reads:
                return by_interface(self.interfaces.reads[way], fd)
            if way == "copy_file_range":
                return by_copy(fd, self.copy)
            if way == "permission":
                return is_permitted(os.getxattr, fd, "user.secret")
            return {"read": by_read, "sendfile": by_sendfile, "splice": by_splice, "SEEK_END": size_by_seek}[way](fd)


@test(unfinished=True)
def every_way_of_reading_is_linearizable(c):
    prepare(c)
    with Run(c) as run:
        run.await_progress(10 * ROUNDS)


@test(unfinished=True, limit=300)
def every_way_of_reading_is_linearizable_under_faults(c):
    faults = [minority_faults.pause, minority_faults.cut, minority_faults.cut_one_link, minority_faults.restart]
    if kernel() >= (6, 9): # before, a crash breaks the open files
        faults.append(minority_faults.kill_daemon)
    deck, victims = seeds.Deck(random, faults), seeds.Deck(random, HOSTS)
    prepare(c)
    with Run(c) as run:
        run.await_progress(1)
        for _ in range(2 * len(faults) * ROUNDS):
            run.suffer(deck.draw(), victims.draw())
            run.await_progress(2)
