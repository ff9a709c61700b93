"""`paxfs member remove` excludes a host immediately, although a minority is offline."""
import os, socket, subprocess

from disk_copies import write_news
from harness import check, run, test, wait_until
from host_keys import ARBITER, LEARNER, LIGHT, add, await_connected, files_with
from lone_daemons import start_daemon
from rejoining import member
from trees import read

ESTABLISHED = "01"


def connections_to(c, k):
    """The established connections of the other hosts to node @k, as pairs of the local and the remote end."""
    host, port = socket.inet_aton("127.0.0.%d" % k)[::-1].hex().upper(), "%04X" % c.port
    with open("/proc/net/tcp") as f:
        rows = [line.split()[1:4] for line in f]
    return {(local, remote) for local, remote, state in rows
            if state == ESTABLISHED and remote.startswith(host) and port in (local[-4:], remote[-4:])}


def check_removal(c, k, offline):
    await_connected(c)
    c.kill(offline)
    others = [n for n in c.running() if n != k]
    before = connections_to(c, k)
    check(len(before) >= len(others), "n%d has only the connections %s" % (k, before))
    c.member(others[0], "remove", "n%d" % k)
    left = before & connections_to(c, k)
    check(not left, "the connections %s have outlasted the command" % left)

    name, secret = write_news(c, others[0])
    wait_until(lambda: not c.pid(k), 20, "the daemon of n%d stops" % k)
    check("event=removed" in c.log(k), "n%d has stopped for another reason" % k)
    check(not files_with(c.state(k), secret), "n%d has received a new file" % k)
    c.start(offline)
    await_connected(c)
    check(read(c.mnt(offline, name)) == secret.encode(), "n%d reads other contents" % offline)


@test(nodes=5, verify=False, unfinished=True)
def a_removed_voter_is_disconnected_and_stops(c):
    check_removal(c, *[k for k in c.numbers() if k != c.leader()][:2])


@test(nodes=5, verify=False, unfinished=True)
def a_removed_leader_is_disconnected_and_stops(c):
    check_removal(c, c.leader(), c.follower())


@test(verify=False, unfinished=True)
def a_removed_learner_is_disconnected_and_stops(c):
    add(c, 4, LEARNER)
    check_removal(c, 4, c.follower())


@test(verify=False, unfinished=True)
def a_removed_light_member_is_disconnected_and_stops(c):
    add(c, 4, LIGHT)
    check_removal(c, 4, c.leader())


@test(nodes=2, verify=False, unfinished=True)
def a_removed_arbiter_is_disconnected_and_stops(c):
    add(c, 3, ARBITER)
    add(c, 4, LEARNER) # both remaining voters are needed
    check_removal(c, 3, 4)


def hold_back(c, k, others):
    """Like c.cut() between node @k and @others, but let_through() ends it without the other cuts."""
    rules = ["add rule ip %s held ip saddr 127.0.0.%d ip daddr 127.0.0.%d tcp %s %d drop" % (c.table, a, b, end, c.port)
             for n in others for a, b in ((k, n), (n, k)) for end in ("sport", "dport")]
    run("nft", "; ".join(["add chain ip %s held { type filter hook input priority 0 ; }" % c.table, *rules]))


def let_through(c):
    run("nft", "flush chain ip %s held" % c.table)


def is_connected(c, k, peer):
    return (member(c, k, "n%d" % peer) or {}).get("connected")


def remove_unnoticed(c, k, offline):
    """Removes node @k while it is cut off, and @offline is down. Then @offline starts, and reaches only @k.
    Returns the other hosts, and the name and contents of a file that is newer than the removal."""
    await_connected(c)
    c.stop(offline)
    others = [n for n in c.running() if n != k]
    for n in others:
        c.cut(k, n)
    c.member(others[0], "remove", "n%d" % k)
    news = write_news(c, others[0])
    hold_back(c, offline, others)
    start_daemon(c, offline)
    wait_until(lambda: is_connected(c, offline, k), 30, "n%d accepts the removed n%d" % (offline, k))
    return others, *news


def check_nothing_passes(c, k, offline):
    others, name, secret = remove_unnoticed(c, k, offline)
    output = os.path.join(c.dir, "read")
    with open(output, "w") as f: # a light member fetches only what a program reads
        reader = subprocess.Popen(["sh", "-c", 'while :; do cat "$0"; sleep 0.05; done', c.mnt(k, name)],
                                  stdout=f, stderr=subprocess.DEVNULL)
    try:
        let_through(c)
        _, later = write_news(c, others[0])
        wait_until(lambda: files_with(c.state(offline), later), 30, "n%d has caught up" % offline)
        wait_until(lambda: not c.pid(k), 30, "n%d learns of its removal from n%d, and stops" % (k, offline))
    finally:
        reader.kill()
    check(not files_with(c.state(k), secret, later) and secret.encode() not in read(output),
          "n%d has obtained a file that was written after its removal" % k)


@test(nodes=5, verify=False, unfinished=True)
def a_returning_member_gives_a_removed_voter_nothing_new(c):
    check_nothing_passes(c, 1, 5)


@test(verify=False, unfinished=True)
def a_returning_member_gives_a_removed_learner_nothing_new(c):
    add(c, 4, LEARNER)
    check_nothing_passes(c, 4, 3)


@test(verify=False, unfinished=True)
def a_returning_member_gives_a_removed_light_member_nothing_new(c):
    add(c, 4, LIGHT)
    check_nothing_passes(c, 4, 1)


@test(up=False, verify=False, unfinished=True)
def a_returning_member_disconnects_a_removed_host_before_it_can_apply_the_removal(c):
    c.give_disk(3, 256 << 20)
    c.up()
    add(c, 4, LEARNER)
    _, _, secret = remove_unnoticed(c, 4, 3)
    c.freeze_disk(3)
    let_through(c)
    wait_until(lambda: is_connected(c, 3, 1) or is_connected(c, 3, 2), 30, "n3 reaches another member")
    wait_until(lambda: not is_connected(c, 3, 4), 5, "n3 disconnects n4")
    check(not files_with(c.state(3), secret), "n3 has caught up, so the test shows nothing")
    c.thaw_disk(3)
    wait_until(lambda: files_with(c.state(3), secret), 30, "n3 has caught up")
    check(not files_with(c.state(4), secret), "n4 has obtained a file that was written after its removal")
