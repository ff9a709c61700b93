"""A host that stops or restarts gives up its read lease, its leadership and its claims first."""
import errno, os, re, signal, time

from buffer_checks import check_files, check_no_loss_is_reported, others, write_files
from harness import check, holder_of, test, wait_until
from outages import signal_and_await

FILES = 5


def metric(c, k, name):
    with open(c.mnt(k, ".paxfs", "metrics")) as f:
        found = re.search(r"^paxfs_%s (\S+)$" % re.escape(name), f.read(), re.M)
    return float(found.group(1)) if found else 0


def await_leases(c):
    leader = c.leader()
    for k in others(c, leader):
        wait_until(lambda k=k: metric(c, leader, 'member_lease_seconds{member="n%d"}' % k), 70, "a read lease")


def check_departure(c, k, number, event):
    """Changes a file that the kernel of @k has cached, as soon as the signal @number has led to @event."""
    other = others(c, k)[0]
    write_files(c.mnt(other), 1)
    await_leases(c)
    time.sleep(1) # the kernel may not cache a file that has just changed
    sizes = {n: len(c.log(n)) for n in others(c, k)}
    fd = os.open(c.mnt(k, "f0"), os.O_PATH)
    try:
        for _ in range(5):
            os.fstat(fd)
        signal_and_await(c, k, number, event)
        os.truncate(c.mnt(other, "f0"), 1)
        try:
            check(os.fstat(fd).st_size == 1, "n%d has served a stale size" % k)
        except OSError as error:
            has_ended = error.errno in (errno.EIO, errno.ENOTCONN, errno.ECONNABORTED)
            check(number == signal.SIGTERM and has_ended, "fstat failed: %s" % error)
    finally:
        os.close(fd)
    for n, size in sizes.items():
        check("event=holder_waited_out" not in c.log(n)[size:], "n%d has waited for the end of a read lease" % n)


@test()
def a_restart_gives_the_lease_back_and_serves_nothing_stale(c):
    for choose in c.follower, c.leader:
        check_departure(c, choose(), signal.SIGUSR2, "ends_for_the_next")


@test()
def a_stop_gives_the_lease_back_and_serves_nothing_stale(c):
    for choose, event in (c.follower, "read_lease_lost"), (c.follower, "stopped"), (c.leader, "stopped"):
        k = choose()
        check_departure(c, k, signal.SIGTERM, event)
        wait_until(lambda k=k: not c.pid(k), 20, "the daemon has exited")
        c.start(k)


@test()
def a_restart_yields_the_claims(c):
    k, leader = c.follower(), c.leader()
    write_files(c.claim(k, "d"), FILES)
    holder = holder_of(c.pid(k))
    os.kill(holder, signal.SIGSTOP) # no next daemon can yield them
    try:
        signal_and_await(c, k, signal.SIGUSR2, "ends_for_the_next")
        check_files(c.mnt(leader, "d"), FILES)
    finally:
        os.kill(holder, signal.SIGCONT)
    check_files(c.mnt(k, "d"), FILES)
    check(metric(c, leader, "terms_ended_total") == 0, "the claims had to be ended by another host")
    check_no_loss_is_reported(c)
