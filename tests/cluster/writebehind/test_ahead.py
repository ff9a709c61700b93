"""Hosts that claim directories and use write-behind there: all other hosts see each change immediately, and
a fault of one host loses no change whose call has returned."""
import errno, json, mmap, os, random, signal, threading, time

import harness, seeds
from changes import Changes, check_times
from files import as_user, read
from harness import PAXFS, check, note, now, run, test, wait_until
from unconfirmed import check_no_loss


def long(count):
    return 10 * count if harness.LONG else count


def errno_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as e:
        return e.errno
    return 0


def others(k):
    return [n for n in (1, 2, 3) if n != k]


def cut_power(c, k):
    """Simulate a power cut, which also destroys the shared memory of node @k."""
    c.signal(k, signal.SIGKILL)


# ---- visibility on other hosts

@test(shared=True)
def every_returned_change_is_visible_to_the_next_reader(c):
    changes = 0
    for turn in range(long(12)):
        k = turn % 3 + 1
        work = Changes(c, k, "look%d" % turn, count=random.randrange(8, 300))
        check(work.wait() == 0, "n%d: errno %d" % (k, work.code))
        for n in random.sample(others(k), 2):
            work.kept(n)
        changes += work.done
    note("%d changes" % changes)


@test(shared=True)
def a_continuous_reader_sees_changes_in_order(c):
    work = Changes(c, 1, "order")
    work.await_more(1)
    log, last, reads = c.mnt(2, "order/log/log"), 0, 0
    end = now() + long(3)
    while now() < end:
        before = work.done
        lines = read(log).count(b"\n")
        check(lines >= max(last, before // 8), "%d lines after %d, and %d changes" % (lines, last, before))
        last, reads = lines, reads + 1
    work.end()
    work.kept(3)
    note("%d reads, %d changes" % (reads, work.done))


@test(shared=True)
def a_claim_invalidates_the_kernel_caches_of_other_hosts(c):
    checks = ( # the first check ends the claim, so each check runs first in one turn
        lambda at: os.path.exists(at("new")),
        lambda at: not os.path.exists(at("gone")),
        lambda at: (os.stat(at("old")).st_size, os.stat(at("old")).st_mode & 0o777) == (16, 0o640),
        lambda at: read(at("old")) == b"before and after",
        lambda at: "new" in os.listdir(at()))
    for turn in range(long(len(checks))):
        k = turn % 3 + 1
        places = [lambda *names, n=n: c.mnt(n, "known%d" % turn, *names) for n in [k] + others(k)]
        here = places.pop(0)
        os.mkdir(here())
        for name in "old", "gone":
            with open(here(name), "w") as f:
                f.write("before")
        time.sleep(1.2) # only the entries of an idle directory are cached
        for at in places * 3:
            check(not os.path.exists(at("new")) and len(os.listdir(at())) == 2 and os.stat(at("old")).st_size == 6 and
                  read(at("old")) == read(at("gone")), "something is missing")
        for i in range(4):
            os.mkdir(here("d%d" % i))
        os.mkdir(here("new"))
        os.unlink(here("gone"))
        os.chmod(here("old"), 0o640)
        with open(here("old"), "a") as f:
            f.write(" and after")
        for i in range(len(checks)):
            for at in places:
                check(checks[(turn + i) % len(checks)](at), "turn %d, check %d: %s is stale" % (turn, i, at()))


@test(shared=True)
def a_cached_dentry_does_not_preserve_the_rights_of_the_previous_owner(c):
    """For chmod, chown, utimes and sticky directories, the kernel uses the owner from the last lookup."""
    c.await_ahead(1)
    for way in "synchronous", "ahead":
        os.mkdir(c.mnt(1, way))
        for name in "given", "taken":
            open(c.mnt(1, way, name), "w").close()
        os.chown(c.mnt(1, way, "taken"), 1000, 1000)
    os.listdir(c.mnt(2, "ahead")) # which ends the claims
    time.sleep(1.3) # only the entries of an idle directory are cached
    for way in "synchronous", "ahead":
        for name, uid, wanted in ("given", 1000, 0), ("taken", 0, errno.EPERM):
            os.stat(c.mnt(2, way, name))
            for _ in range(8 * (way == "ahead")):
                os.utime(c.mnt(3, way))
            os.chown(c.mnt(3, way, name), uid, uid)
            got = as_user(1000, c.mnt(2, way), lambda name=name: os.chmod(name, 0o600))
            check(got == wanted, "%s %s: errno %d" % (name, way, got))
            time.sleep(1.3)


def idle_directories(c, name):
    """Create idle directories with one file each, so that n2 may cache their dentries and listings."""
    c.await_ahead(1)
    names = ["%s%d" % (name, i) for i in range(8)]
    for each in names:
        os.mkdir(c.mnt(1, each))
        with open(c.mnt(1, each, "f"), "w") as f:
            f.write("before")
        os.listdir(c.mnt(2, each))
    time.sleep(1.3)
    return names


def claim(path):
    for _ in range(6):
        os.chmod(path, 0o755)


@test(shared=True)
def a_lookup_that_waits_for_a_recall_is_checked_against_the_new_mode(c):
    for name in idle_directories(c, "listed"):
        os.listdir(c.mnt(2, name))
        claim(c.mnt(3, name))
        os.chmod(c.mnt(3, name), 0o700)
        got = as_user(1000, c.mnt(2), lambda name=name: os.stat(name + "/f"))
        check(got == errno.EACCES, "%s: errno %d" % (name, got))


@test(shared=True)
def a_read_that_waits_for_a_recall_sees_the_new_size_after_utimes(c):
    k = c.follower()
    for name in idle_directories(c, "dated")[:4]:
        with open(c.mnt(others(k)[0], name, "f"), "rb", 0) as held:
            held.read()
            claim(c.mnt(k, name))
            with open(c.mnt(k, name, "f"), "a") as f:
                f.write(" and after")
            os.utime(c.mnt(k, name, "f"), (1, 1))
            c.signal(k, signal.SIGSTOP) # the changes arrive during the read, not at its start
            threading.Timer(0.2, c.signal, (k, signal.SIGCONT)).start()
            time.sleep(0.1)
            check(held.read(100) == b" and after", "%s has the old size" % name)


@test(shared=True)
def a_write_by_root_keeps_the_suid_bit_that_another_host_has_just_set(c):
    for name in idle_directories(c, "suid"):
        with open(c.mnt(2, name, "f"), "r+b", 0) as held:
            held.write(b"first")
            claim(c.mnt(3, name))
            os.chmod(c.mnt(3, name, "f"), 0o6755)
            held.write(b"second")
            check(os.fstat(held.fileno()).st_mode & 0o7777 == 0o6755, "%s has lost the suid bit" % name)


@test(shared=True)
def a_cached_dentry_does_not_preserve_an_old_acl(c):
    def acl(k, name):
        path, key = c.mnt(k, name, "f"), "system.posix_acl_access"
        return errno_of(os.getxattr, path, key) or os.getxattr(path, key)

    names, grant = idle_directories(c, "acl"), ("setfacl", "-m", "u:7:r")
    cases = [(change, is_claimed) for change in (grant, ("chmod", "600"), ("setfacl", "-b")) for is_claimed in (0, 1)]
    for name, (change, _) in zip(names, cases):
        os.link(c.mnt(2, name, "f"), c.mnt(2, name, "g")) # disables attribute caching
        if change != grant:
            run(*grant, c.mnt(1, name, "f"))
    time.sleep(1.3)
    for name, (change, is_claimed) in zip(names, cases):
        before = acl(2, name)
        if is_claimed:
            claim(c.mnt(3, name))
        run(*change, c.mnt(3, name, "f"))
        check(before != acl(2, name) == acl(3, name), "stale ACL after %s, write-behind: %d" % (change, is_claimed))


@test(shared=True)
def hosts_that_recall_claims_from_each_other_all_make_progress(c):
    works = [Changes(c, k, "mine%d" % k) for k in (1, 2, 3)]
    for work in works:
        work.await_more(1)
    end = now() + long(4)
    while now() < end:
        for k in (1, 2, 3):
            for work in works:
                before = work.done
                check(read(c.mnt(k, work.name, "log/log")).count(b"\n") >= before // 8, "n%d reads stale data" % k)
    for work in works:
        work.await_more(20)
    for work in works:
        work.end()
    for k in (1, 2, 3):
        for work in works:
            work.kept(k)
    note("%d changes" % sum(work.done for work in works))


@test(shared=True)
def hard_links_in_directories_claimed_by_two_hosts_stay_coherent(c):
    a, b = (lambda k, *p: c.mnt(k, "names-a", *p)), (lambda k, *p: c.mnt(k, "names-b", *p))
    os.mkdir(a(1))
    os.mkdir(b(2))
    for i in range(long(40)):
        name = "f%d" % i
        for k, there in (1, a), (2, b): # each host claims its own directory
            for j in range(4):
                os.close(os.open(there(k, "x%d-%d" % (i, j)), os.O_CREAT | os.O_EXCL))
        with open(a(1, name), "w") as f:
            f.write("one")
        if i % 2:
            os.link(a(2, name), b(2, name))
        else:
            os.link(a(1, name), b(1, name))
        with open(b(2, name), "a") as f:
            f.write(" two")
        check(read(a(1, name)) == b"one two", "round %d" % i)
        check(os.stat(a(3, name)).st_nlink == 2, "round %d: links" % i)
        os.rename(a(1, name), b(1, "m" + name))
        check(not os.path.lexists(a(2, name)) and os.path.samefile(b(3, name), b(3, "m" + name)), "round %d" % i)


@test(shared=True)
def a_change_has_a_later_mtime_than_any_change_seen_before_it(c):
    for k in (1, 2, 3):
        os.makedirs(c.mnt(k, "times%d" % k, "claims", "this"))
    last = 0
    for i in range(long(100)):
        k = i % 3 + 1
        for j in range(i % 4):
            with open(c.mnt(k, "times%d" % k, "f%d" % j), "w") as f:
                f.write("%d" % i)
            mtime = os.stat(c.mnt(k, "times%d" % k, "f%d" % j)).st_mtime_ns
            check(mtime > last, "round %d: the mtime is %.3f ms before an observed mtime" % (i, (last - mtime) / 1e6))
            last = os.stat(c.mnt(k % 3 + 1, "times%d" % k, "f%d" % j)).st_mtime_ns # as seen by the next host


@test(shared=True)
def small_copies_use_write_behind_and_read_the_current_source(c):
    def copy(source, flags=0):
        """Returns whether the copy used write-behind."""
        with open(c.mnt(1, "sources", source), "rb") as f:
            fd = os.open(c.mnt(1, "copies/f"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC | flags)
            before, size = c.status(1)["ahead"]["changes_made"], os.fstat(f.fileno()).st_size
            for _ in range(10): # n2 claims it after n1 has opened it
                with open(c.mnt(2, "sources", source), "r+b") as there:
                    there.write(os.urandom(100) if source == "changed" else b"")
            check(os.copy_file_range(f.fileno(), fd, size, 3, 3) == size - 3, "the copy of %s is short" % source)
            os.close(fd)
        check(read(c.mnt(1, "copies/f"))[3:] == read(c.mnt(2, "sources", source))[3:], "%s differs" % source)
        return c.status(1)["ahead"]["changes_made"] > before

    c.await_ahead(1)
    os.mkdir(c.mnt(1, "copies"))
    os.mkdir(c.mnt(2, "sources"))
    for name, offset in ("small", 0), ("changed", 0), ("with a hole", 70000):
        with open(c.mnt(2, "sources", name), "wb") as f:
            os.pwrite(f.fileno(), os.urandom(40000), offset)
    wait_until(lambda: copy("small"), 10, "a copy that uses write-behind")
    check(not copy("small", os.O_SYNC), "O_SYNC did not wait")
    check(not copy("with a hole"), "the copy with a hole used write-behind")
    time.sleep(1.1) # n2 does not claim a directory soon after a recall
    copy("changed")


# ---- durability

@test(shared=True)
def listing_a_directory_does_not_recall_claims_on_its_subdirectories(c):
    def status_of_n1():
        return c.status(1)["ahead"]

    made = 0
    def make():
        nonlocal made
        made += 1
        os.close(os.open(c.mnt(1, "in-root/f%d" % made), os.O_CREAT | os.O_EXCL))
        return status_of_n1()["changes_made"]

    c.await_ahead(1)
    os.mkdir(c.mnt(1, "in-root"))
    before = make()
    wait_until(lambda: make() > before, 10, "n1 uses write-behind")
    before = status_of_n1()
    for k in (2, 3, 2, 3):
        check("in-root" in os.listdir(c.mnt(k)), "the directory is not listed")
        make()
    listed = status_of_n1()["changes_made"]
    wait_until(lambda: make() > listed, 10, "n1 continues") # retry if n1 briefly has no lease
    check(status_of_n1()["yields"] == before["yields"], "n1 had to yield")


@test(shared=True)
def a_request_for_the_slot_of_a_change_waits_until_it_is_committed(c):
    os.mkdir(c.mnt(1, "slots"))
    last = 0
    for i in range(200):
        path = c.mnt(1, "slots/f%d" % i)
        with open(path, "w") as f:
            f.write("text")
        if i % 10 == 0:
            slot = int(os.getxattr(path, "paxfs.slot"))
            with open(c.mnt(1, ".paxfs/slot")) as f:
                check(last < slot <= int(f.read()), "slot %d after %d" % (slot, last))
            last = slot
    path = c.mnt(1, "slots/traced")
    for k in (2, 3):
        c.signal(k, signal.SIGSTOP) # so that nothing is committed
    resumer = threading.Timer(1, lambda: [c.signal(k, signal.SIGCONT) for k in (2, 3)])
    resumer.start()
    os.close(os.open(path, os.O_CREAT | os.O_EXCL))
    trace = json.loads(run(PAXFS, "trace", path, "--json").output)
    resumer.join()
    check(trace["slot"] == int(os.getxattr(path, "paxfs.slot")), "traced slot %d" % trace["slot"])


def sync_with(way, path):
    """Make all returned changes durable with the method @way."""
    if way in ("fsync", "fdatasync"):
        fd = os.open(path, os.O_RDONLY)
        getattr(os, way)(fd)
    elif way in ("O_SYNC", "O_DSYNC"):
        fd = os.open(path, os.O_WRONLY | getattr(os, way))
        os.write(fd, b"durable")
    elif way == "msync":
        fd = os.open(path, os.O_RDWR)
        m = mmap.mmap(fd, 7)
        m[:] = b"durable"
        m.flush()
    else:
        fd = os.open(path, os.O_RDONLY)
        run("sync", "-d", path)
    os.close(fd)


@test(limit=300)
def changes_before_a_sync_survive_a_power_cut_of_all_hosts(c):
    """A killed daemon loses the votes whose write to the log it was delaying."""
    for turn, way in enumerate(("fsync", "fdatasync", "O_SYNC", "O_DSYNC", "msync", "sync -d FILE")):
        k = turn % 3 + 1
        with open(c.mnt(k, way), "wb") as f:
            f.write(b"-------")
        work = Changes(c, k, "work " + way, count=200 + turn)
        check(work.wait() == 0, "errno %d" % work.code)
        sync_with(way, c.mnt(k, way))
        for n in [k] + others(k):
            cut_power(c, n)
        wait_until(lambda: not c.running(), 10, "all daemons have ended")
        c.up()
        for n in (1, 2, 3):
            work.kept(n)
        written = way in ("O_SYNC", "O_DSYNC", "msync")
        check(read(c.mnt(others(k)[0], way)) == (b"durable" if written else b"-------"), way)


@test(limit=300)
def a_host_that_loses_power_loses_no_change_that_has_returned(c):
    syncs = seeds.Deck(random, (0, 50, 400))
    for turn in range(long(4)):
        k = turn % 3 + 1
        work = Changes(c, k, "power%d" % turn, syncs_each=syncs.draw())
        work.await_more(100 + random.randrange(400))
        if turn % 2: # so that its last change is unconfirmed
            suspend(c, k, "is cut off")
            time.sleep(0.1)
        cut_power(c, k)
        c.heal()
        work.wait()
        kept = work.kept(others(k)[0])
        check(work.kept(others(k)[1]) == kept, "the other hosts differ")
        c.start(k)
        check(work.kept(k) == kept, "n%d differs from the other hosts" % k)
    syncs.check_drawn()
    check_no_loss(c)


@test(limit=300, alone=True) # other hosts wait only briefly for the next daemon
def a_killed_daemon_loses_no_change_that_has_returned(c):
    work = Changes(c, 1, "kills")
    for turn in range(long(4)):
        work.await_more(50 + random.randrange(300))
        time.sleep(1.2) # until the recalled directory can be claimed again
        pid = c.pid(1)
        os.kill(pid, signal.SIGKILL)
        if turn % 2: # with a concurrent recall
            os.listdir(c.mnt(2, "kills/d0"))
        wait_until(lambda: c.pid(1) not in (None, pid), 10, "the next daemon")
    work.await_more(50)
    work.end()
    note("%d changes" % work.done)
    for k in (1, 2, 3):
        work.kept(k)
        check_times(c.mnt(k, "kills"))


@test()
def a_stopped_or_restarted_daemon_loses_no_change(c):
    work = Changes(c, 2, "restart")
    for _ in range(long(2)):
        work.await_more(200)
        run(PAXFS, "restart", "--state", c.state(2))
    work.await_more(200)
    work.end()
    work = Changes(c, 2, "stop", count=500)
    check(work.wait() == 0, "errno %d" % work.code)
    c.stop(2)
    work.kept(1)
    c.start(2)
    work.kept(2)


@test()
def a_daemon_without_a_holder_releases_the_claims_of_its_predecessor(c):
    work = Changes(c, 2, "work", count=300, syncs_each=300)
    check(work.wait() == 0, "errno %d" % work.code)
    c.kill(2)
    c.start(2, env=dict(os.environ, PAXFS_HOLDER="off"))
    run("ls", c.mnt(2, "work/d0"), timeout=4)
    work.kept(2)


# ---- hosts that hang

def suspend(c, k, how):
    if how == "hangs":
        c.signal(k, signal.SIGSTOP)
        return
    for n in others(k):
        c.cut(k, n)


def resume(c, k, how):
    if how == "hangs":
        c.signal(k, signal.SIGCONT)
    else:
        c.heal()


@test(limit=300)
def a_paused_or_cut_off_host_loses_nothing_without_a_recall(c):
    for k, how in (c.follower(), "hangs"), (c.follower(), "is cut off"):
        work = Changes(c, k, how)
        work.await_more(200)
        suspend(c, k, how)
        time.sleep(2)
        resume(c, k, how)
        work.await_more(200)
        work.end()
        for n in (1, 2, 3):
            work.kept(n)


@test(limit=300)
def a_recall_from_a_hung_host_loses_nothing_and_that_host_continues(c):
    for k, how in (c.follower(), "hangs"), (c.follower(), "is cut off"):
        n = others(k)[0]
        work = Changes(c, k, how)
        work.await_more(200)
        held = os.open(c.mnt(k, how, "log/held"), os.O_CREAT | os.O_WRONLY | os.O_APPEND)
        os.write(held, b"before ")
        before = c.changes_made(k)
        wait_until(lambda: c.changes_made(k) > before, 10, "n%d uses write-behind" % k)
        suspend(c, k, how)
        began = now()
        os.listdir(c.mnt(n, how))
        note("%s: others waited %.1f s" % (how, now() - began))
        work.kept(n)
        with open(c.mnt(n, how, "log/held"), "a") as f:
            f.write("meanwhile ")
        resume(c, k, how)
        os.write(held, b"after")
        os.close(held)
        work.await_more(100)
        work.end()
        for i in (1, 2, 3):
            work.kept(i)
            check(read(c.mnt(i, how, "log/held")) == b"before meanwhile after", "n%d lacks a write" % i)
    check_no_loss(c)
