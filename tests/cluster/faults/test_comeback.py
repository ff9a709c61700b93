"""A host whose log is damaged or gone votes no more under its id, and comes back by itself as another."""
import glob, os, shutil, signal

from corruption import await_rebuilt
from harness import PAXFS, PAXFSD, check, note, now, run, test, wait_until
from rejoining import await_back, codes, daemon, member
from writers import Load


def written_bytes(path):
    """Where the last byte that is not zero lies."""
    with open(path, "rb") as f:
        return len(f.read().rstrip(b"\0"))


def flip_middle_of_log(c, k):
    """Of what was synced: good batches follow."""
    path = max(glob.glob(c.state(k, "wal", "segment.*")), key=written_bytes)
    end = written_bytes(path)
    check(end > 20000, "the log is too small to damage: %d bytes" % end)
    with open(path, "r+b") as f:
        f.seek(end // 2)
        byte = f.read(1)
        f.seek(end // 2)
        f.write(bytes([byte[0] ^ 0x10]))


@test(limit=240)
def a_host_whose_log_is_damaged_or_gone_votes_again_by_itself(c):
    by = c.leader()
    victims = [k for k in (1, 2, 3) if k != by]
    load = Load(c, (by,))
    load.await_progress(200)
    for victim, damage in ((victims[0], lambda k: flip_middle_of_log(c, k)),
                           (victims[1], lambda k: shutil.rmtree(c.state(k, "wal")))):
        former = member(c, by, "n%d" % victim)["node_id"]
        c.stop(victim)
        load.await_progress(20)
        damage(victim)
        began = now()
        c.start(victim) # its mount is there at once, and waits for the files
        await_back(c, victim, by, former)
        note("n%d back after %.1f s" % (victim, now() - began))
        load.await_progress(20)
    load.end()
    for victim in victims:
        load.check_kept(victim)


@test(limit=150)
def a_host_that_knows_only_the_former_selves_of_the_others_finds_them(c):
    for k in (2, 3):
        former = member(c, 1, "n%d" % k)["node_id"]
        c.stop(k)
        shutil.rmtree(c.state(k, "wal"))
        c.start(k)
        await_back(c, k, 1, former)
    with open(c.mnt(2, "file"), "w") as f:
        f.write("of those who came back")
    c.stop(1)
    with open(c.state(1, "checkpoint"), "r+b") as f: # without its store it knows who there was at first
        f.seek(100)
        f.write(b"\xff" * 16)
    c.start(1, expect=None)
    await_rebuilt(c, 1)
    with open(c.mnt(1, "file")) as f:
        check(f.read() == "of those who came back", "not what was written")


def node_id(c, k):
    """Whose directory it is."""
    with open(c.state(k, "config")) as f:
        return next(line.split("=")[1].strip() for line in f if line.startswith("node_id="))


def kill_when(c, k, condition, what):
    """Start node @k, and kill it once that is so."""
    process = daemon(c.state(k), c.log_path(k))
    try:
        wait_until(lambda: condition() or process.poll() is not None, 20, what)
        check(process.poll() is None, "n%d ended before it was killed: %s" % (k, what))
    finally:
        process.kill()
        process.wait()


@test(limit=240)
def a_host_killed_at_every_stage_of_its_comeback_comes_back(c):
    by = c.leader()
    victim, other = (k for k in (1, 2, 3) if k != by)
    load = Load(c, (by,))
    load.await_progress(100)
    former = member(c, by, "n%d" % victim)["node_id"]
    c.stop(victim)
    load.await_progress(20)
    flip_middle_of_log(c, victim)
    c.signal(other, signal.SIGSTOP) # nobody can let it in
    kill_when(c, victim, lambda: os.path.exists(c.state(victim, "comeback")), "the first stage")
    kill_when(c, victim, lambda: "comes_back" in codes(c, victim), "it asks")
    check(os.path.exists(c.state(victim, "former", "checkpoint")), "what it had is not kept")
    check(node_id(c, victim) == former, "it took another id before anybody knew of it")
    c.signal(other, signal.SIGCONT)
    kill_when(c, victim, lambda: node_id(c, victim) != former, "it is let in")
    c.start(victim)
    await_back(c, victim, by, former)
    load.await_progress(20)
    load.end()
    load.check_kept(victim)


@test(limit=120, verify=False)
def two_damaged_hosts_of_three_wait_and_lose_nothing(c):
    with open(c.mnt(1, "precious"), "w") as f:
        f.write("x" * 100000)
    for i in range(10): # batches after the one that is damaged: else it would be a torn end
        os.mkdir(c.mnt(1, "d%d" % i))
    c.check_equal()
    for k in (2, 3):
        c.stop(k)
        flip_middle_of_log(c, k)
    processes = [daemon(c.state(k), c.log_path(k)) for k in (2, 3)]
    try:
        for k in (2, 3):
            wait_until(lambda: "comes_back" in codes(c, k), 20, "n%d says what it waits for" % k)
            wait_until(lambda: "event=comeback_waits" in c.log(k), 30, "n%d was told to wait" % k)
            result = run(PAXFS, "status", "--state", c.state(k), expect=2)
            check("is waiting to rejoin" in " ".join(result.output.split()), "%s" % result)
        check("no_majority" in codes(c, 1), "n1 says %s" % codes(c, 1))
        check([m["name"] for m in c.status(1)["members"]] == ["n1", "n2", "n3"], "somebody was put out")
    finally:
        for process in processes:
            process.kill()
            process.wait()
    result = run(PAXFS, "recover", "--state", c.state(2), expect=1)
    run("sh", "-ec", result.output.split("then try again: ")[1])
    run(PAXFS, "recover", "--force-new-cluster", "--state", c.state(2))
    c.stop(1)
    c.start(2)
    with open(c.mnt(2, "precious")) as f:
        check(f.read() == "x" * 100000, "not what was there")


@test(limit=120, verify=False)
def a_host_that_stopped_just_after_its_rejoin_can_be_recovered(c):
    """The daemon removes its record of the rejoin up to a second after it has the files."""
    with open(c.mnt(1, "file"), "w") as f:
        f.write("kept")
    former, saved = member(c, 1, "n2")["node_id"], os.path.join(c.dir, "comeback")
    c.stop(2)
    shutil.rmtree(c.state(2, "wal"))
    c.isolate(2)
    kill_when(c, 2, lambda: os.path.exists(c.state(2, "comeback")), "the rejoin begins")
    shutil.copy(c.state(2, "comeback"), saved)
    c.heal()
    c.start(2)
    await_back(c, 2, 1, former)
    for k in c.members():
        c.stop(k)
    shutil.copy(saved, c.state(2, "comeback"))
    os.makedirs(c.state(2, "former", "wal"))
    run(PAXFS, "recover", "--force-new-cluster", "--state", c.state(2))
    check(any(name.startswith("former.before-recover-") for name in os.listdir(c.state(2))), "former/ is not set aside")
    c.start(2)
    check(not os.path.exists(c.state(2, "former")), "the daemon has set the recovered files aside")
    with open(c.mnt(2, "file")) as f:
        check(f.read() == "kept", "the file has changed")


@test(nodes=1, limit=120)
def a_host_alone_with_a_damaged_log_says_how_to_go_on(c):
    with open(c.mnt(1, "file"), "w") as f:
        f.write("x" * 100000)
    for i in range(10): # batches after the one that is damaged: else it would be a torn end
        os.mkdir(c.mnt(1, "d%d" % i))
    c.stop(1) # with a checkpoint
    flip_middle_of_log(c, 1)
    result = c.start(1, expect=None)
    check(result.code != 0 and "paxfs recover --force-new-cluster" in result.output, "%s" % result)
    run(PAXFS, "recover", "--force-new-cluster", "--state", c.state(1))
    c.start(1)
    with open(c.mnt(1, "file")) as f:
        check(f.read() == "x" * 100000, "the file is another")


@test(limit=120)
def a_copy_of_a_member_that_works_puts_nobody_out(c):
    before = [m["node_id"] for m in c.status(1)["members"]]
    leader = c.leader()
    copied, deaf = (k for k in (3, 2, 1) if k != leader) # never n1: the copy speaks from its address
    c.cut(copied, deaf) # which then cannot tell that the copied one works
    wait_until(lambda: member(c, deaf, "n%d" % copied)["relayed_by"], 20, "the cut is noticed")
    copy = os.path.join(os.path.dirname(c.dir), "copy")
    os.mkdir(copy, 0o700)
    for name in ("config", "keys"):
        shutil.copy(c.state(copied, name), copy)
    run(PAXFS, "member", "set-addr", "--state", copy, "n%d" % copied, "127.0.0.4:%d" % c.port)
    process = daemon(copy, copy + ".log")
    try:
        def log():
            with open(copy + ".log") as f:
                return f.read()
        wait_until(lambda: "is still up: another daemon is running with its identity" in log(), 20, "the leader refuses it")
        wait_until(lambda: "only the leader can check" in log(), 30, "the other one refuses it too")
        check([m["node_id"] for m in c.status(1)["members"]] == before, "the members have changed")
    finally:
        process.kill()
        process.wait()


@test(limit=60)
def a_host_that_was_removed_and_lost_its_log_is_told_so_and_stops(c):
    c.stop(3)
    c.member(1, "remove", "n3")
    shutil.rmtree(c.state(3, "wal"))
    result = run(PAXFSD, "--state", c.state(3), "--foreground", expect=1, timeout=30)
    check("event=removed" in result.output, "it does not say why: %s" % result)
