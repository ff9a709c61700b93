"""A call that waits delays no call on another user's files.

The tests measure no time. They require the bystander's call to return while the other call still waits. Most of them
use a change in a full quota, which waits up to 15 s for the space of a deleted file that a paused host may have open.
"""
import contextlib, errno, fcntl, json, mmap, os, signal, threading, time

import outages
from failovers import scene
from file_changes import PAGE, libc, map_page, munmap, open_locked, read, store, write
from files import error_of
from harness import PAXFS, check, note, run, test, wait_until
from quota_commands import listed, quota
from services import Services

QUOTA_BYTES = 64 << 10
write_errors = []
may_write = threading.Event()


def waits(c, k, cause):
    return [w for w in json.loads(outages.paxfs(c, k, "ps", "--json").output)["waits"] if w["cause"] == cause]


def threads_in(pid, function):
    """The number of threads that have @function on their kernel stack."""
    count = 0
    for thread in os.listdir("/proc/%d/task" % pid):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            count += function in read("/proc/%d/task/%s/stack" % (pid, thread))
    return count


def fill_quota(directory, size=QUOTA_BYTES):
    """Returns the descriptor of a deleted file that uses all the room."""
    fd = os.open(directory + "/temporary", os.O_CREAT | os.O_WRONLY)
    os.write(fd, b"x" * size)
    os.unlink(directory + "/temporary")
    return fd


def map_hole(path):
    fd = os.open(path, os.O_CREAT | os.O_RDWR)
    os.ftruncate(fd, PAGE)
    return map_page(fd)


class FullQuota:
    def __init__(self, c, services, k):
        self.c, self.services, self.k = c, services, k
        self.paused = min(set(c.running()) - {k, c.leader()})
        self.full, self.other = c.mnt(self.k, "full"), c.mnt(self.k, "other")
        self.user, self.bystander = self.process(), self.process()
        outages.paxfs(c, self.k, "config", "set", "lock-timeout", 120)
        for directory in self.full, self.other:
            self.bystander.call(os.mkdir, directory)
            quota("set", directory, "--bytes", QUOTA_BYTES)

    def process(self):
        return self.services.new().process()

    def fill(self, size=QUOTA_BYTES):
        self.filler = self.process()
        self.filler.call(fill_quota, self.c.mnt(self.paused, "full"), size)
        outages.paxfs(self.c, self.k, "ahead", "off")
        outages.stop_daemon(self.c, self.paused)
        self.bystander.call(write, self.other + "/file", b"x") # outlasts the paused host's lease
        # The host may have had no lease. Until it counts as silent, a change waits only for 1 s after the deletion.
        wait_until(self.is_silent, 10, "n%d is silent" % self.paused)

    def is_silent(self):
        member = next(m for m in self.c.status(self.k)["members"] if m["name"] == "n%d" % self.paused)
        return not member["connected"] or (member["last_heard_ms"] or 0) > 1500

    def await_waiting(self, cause="full"):
        wait_until(lambda: waits(self.c, self.k, cause), 10, "a call waits with the cause " + cause)

    def stall_writeback(self):
        address = self.user.call(map_hole, self.full + "/mapped")
        self.fill()
        self.user.call(store, address)
        self.user.begin(os.stat, self.full + "/mapped") # st_blocks needs the modified page
        self.await_waiting()

    def check_still_waiting(self, what):
        wait_until(lambda: self.user.has_returned() or waits(self.c, self.k, "full"), 10, "the change waits or ends")
        check(not self.user.has_returned(), what + " has waited for a change in another quota")


@contextlib.contextmanager
def full_quota(c, services, k=1):
    q = FullQuota(c, services, k)
    try:
        yield q
    finally:
        c.signal(q.paused, signal.SIGCONT)


def prepare_writes(descriptors):
    """On a busy machine, starting the threads can take longer than a change waits in a full quota."""
    def write_later(fd):
        may_write.wait()
        write_errors.append(error_of(os.write, fd, b"x"))
    for fd in descriptors:
        threading.Thread(target=write_later, args=(fd,), daemon=True).start()


def begin_writes(count):
    """Returns when each write has ended or waits for the daemon."""
    may_write.set()
    wait_until(lambda: len(write_errors) + threads_in(os.getpid(), b"fuse_") >= count, 10, "all writes begin")


def finish_writes():
    wait_until(lambda: threading.active_count() == 1, 20, "all writes end")
    return set(write_errors)


def open_many(directory, count):
    return [os.open("%s/%d" % (directory, i), os.O_CREAT | os.O_WRONLY) for i in range(count)]


@test()
def hundreds_of_writers_in_a_full_quota_leave_room_for_other_changes(c):
    with Services() as services, full_quota(c, services) as q:
        crowd = q.process()
        descriptors = crowd.call(open_many, q.full, 600)
        crowd.call(prepare_writes, descriptors)
        q.stall_writeback()
        crowd.call(begin_writes, len(descriptors))
        q.bystander.call(os.mkdir, q.other + "/new")
        q.check_still_waiting("mkdir")
        c.signal(q.paused, signal.SIGCONT)
        check(crowd.call(finish_writes) == {errno.EDQUOT}, "a write has not failed with EDQUOT")


@test()
def ps_does_not_search_the_descriptors_again_for_each_waiting_thread(c):
    count, trace = 200, os.path.join(c.dir, "trace")
    outages.paxfs(c, 1, "ahead", "off")
    with Services() as services:
        crowd = services.new().process()
        crowd.call(prepare_writes, crowd.call(open_many, c.mnt(1), count))
        with outages.cut(c, 1):
            crowd.call(begin_writes, count)
            wait_until(lambda: len(waits(c, 1, "no_majority")) >= count, 20, "all writes wait")
            output = run("strace", "-o", trace, "-e", "readlinkat", PAXFS, "ps", "--json", "--state", c.state(1)).output
        paths = {wait["path"] for wait in json.loads(output)["waits"]}
        check(paths == {"/%d" % i for i in range(count)}, "ps lists the paths %s" % paths)
        links = read(trace).count(b"readlinkat(")
        note("%d links" % links)
        check(links < 3 * count, "ps has read %d links for %d threads" % (links, count))


@test()
def hundreds_of_waiting_writes_succeed_when_a_deleted_file_leaves_their_quota(c):
    size = 2 << 20
    with Services() as services, full_quota(c, services) as q:
        quota("set", q.full, "--bytes", size)
        descriptors = q.user.call(open_many, q.full, 300)
        q.user.call(prepare_writes, descriptors)
        q.fill(size)
        q.user.call(begin_writes, len(descriptors))
        q.bystander.call(os.mkdir, q.other + "/new") # follows the first attempt of each write
        outages.paxfs(c, q.k, "config", "set", "lock-timeout", 3) # the paused host's session ends
        errors = q.user.call(finish_writes)
        check(not any(errors), "the writes have ended with %s" % errors)


@test(nodes=1)
def a_write_waits_while_deletions_make_room_in_its_quota(c):
    os.mkdir(c.mnt(1, "full"))
    quota("set", c.mnt(1, "full"), "--bytes", 2 * QUOTA_BYTES)
    paths = [c.mnt(1, "full", str(i)) for i in range(QUOTA_BYTES // PAGE)]
    for path in paths:
        write(path, b"x" * PAGE)
    with Services() as services:
        user = services.new().process()
        user.call(fill_quota, c.mnt(1, "full"))
        times = [time.monotonic()]
        user.begin(write, c.mnt(1, "full", "new"), b"x" * (QUOTA_BYTES * 3 // 4))
        for path in paths:
            os.unlink(path)
            time.sleep(2.5 / len(paths))
            times.append(time.monotonic())
        # The wait ends 1 s after the latest deletion, so an overloaded machine can end it legitimately.
        has_paused = any(later - earlier > 0.9 for earlier, later in zip(times, times[2:]))
        check(not user.errno() or has_paused, "the write has not waited for the deletions")


@test()
def a_killed_change_that_waits_for_its_pages_delays_no_unlock_of_another_file(c):
    with Services() as services, full_quota(c, services) as q:
        killed = q.process()
        mapped = killed.call(os.open, q.full + "/mapped", os.O_CREAT | os.O_WRONLY)
        q.stall_writeback()
        fd = q.bystander.call(open_locked, q.other + "/file", "flock")
        there = c.mnt(min(set(c.running()) - {q.k, q.paused}), "full", "mapped")
        q.process().begin(os.chmod, there, 0o640) # its round cannot begin here
        wait_until(lambda: os.stat(there).st_mode & 0o777 == 0o640, 10, "chmod is applied")
        killed.begin(os.utime, mapped, (1, 1))
        wait_until(lambda: any(w["pid"] == killed.pid for w in waits(c, q.k, "kernel")), 10, "utime waits for a drop")
        killed.kill()
        wait_until(lambda: all(w["pid"] != killed.pid for w in waits(c, q.k, "kernel")), 10, "utime is interrupted")
        q.bystander.call(fcntl.flock, fd, fcntl.LOCK_UN)
        q.check_still_waiting("an unlock")


@test()
def a_quota_is_taken_and_released_while_another_one_drains(c):
    with Services() as services, full_quota(c, services) as q:
        q.stall_writeback()
        q.process().begin(quota, "take", q.full)
        for verb in "take", "release", "take":
            quota(verb, q.other)
        q.check_still_waiting("paxfs quota")
        check(not listed(c, q.k)["/full"]["exclusive"], "a take has skipped its drain")


@test()
def a_fence_ends_while_the_writeback_of_another_service_waits(c):
    with scene(c) as s:
        old = s.owner()
        with outages.cut(c, s.victim):
            s.take_over(old)
        s.await_return()
        with full_quota(c, s.services, s.victim) as q:
            q.stall_writeback()
            s.check_fenced(old.process, "the old owner")
            old.close()
            s.check_unfenced(old.process, "the old owner")
            q.check_still_waiting("the end of a fence")


def stat_during_munmap(address, path, pipe):
    """munmap() holds mmap_lock for reading, and the waiting mmap() keeps further readers out."""
    def after(step, function, *arguments):
        os.read(pipe[step], 1)
        function(*arguments)
    calls = [(libc.mmap, None, PAGE, mmap.PROT_READ, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS, -1, 0),
             (libc.access, path.encode(), os.R_OK)]
    for step, call in enumerate(calls):
        threading.Thread(target=after, args=(step, *call)).start()
    munmap(address)


@test()
def a_process_with_locked_memory_keeps_no_other_from_the_status_in_an_outage(c):
    pipes = [os.pipe() for _ in range(2)]
    with Services() as services:
        user, bystander = services.new().process(), services.new().process()
        address = user.call(map_hole, c.mnt(1, "mapped"))
        user.call(store, address)
        with outages.cut(c, 1):
            wait_until(lambda: "no_majority" in outages.reasons(c, 1), 20, "n1 has no quorum")
            user.begin(stat_during_munmap, address, c.mnt(1, "mapped"), [pipe[0] for pipe in pipes])
            for pipe, function in zip(pipes, (b"fuse_vma_close", b"vm_mmap_pgoff")):
                wait_until(lambda: threads_in(user.pid, function), 10, "a thread waits in %s" % function)
                os.write(pipe[1], b"x")
            wait_until(lambda: threads_in(user.pid, b"faccessat"), 10, "the path walk waits")
            bystander.begin(read, c.mnt(1, ".paxfs", "status"))
            wait_until(bystander.has_returned, 10, "another process reads the status")
            check(bystander.result() and not user.has_returned(), "the status is empty, or munmap has not waited")
        user.result()
