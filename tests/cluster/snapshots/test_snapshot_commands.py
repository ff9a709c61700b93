"""`paxfs snapshot create`, `list`, `delete`, `keep` and `access`."""
import concurrent.futures, os, select, shutil, signal, socket, tempfile, threading, time

from harness import PAXFS, REPOSITORY, check, run, test, wait_until
from snapshots import snapshot, snapshot_json, snapshot_names

MIB = 1 << 20


def write(path, data):
    with open(path, "wb") as f:
        f.write(data)
        os.fsync(f.fileno())


def refused(cluster, message, *arguments):
    result = snapshot(cluster, 1, *arguments, expect=1)
    check(message in result.output, "no '%s' in: %s" % (message, result))


def delete_all(cluster):
    snapshot(cluster, 1, "delete", *snapshot_names(cluster, 1))
    wait_until(lambda: snapshot_json(cluster, 1, "list")["deleting"] == 0, 10, "the sweep ends")


@test(shared=True)
def every_host_lists_a_snapshot_as_soon_as_it_is_created_or_deleted(cluster):
    check(snapshot(cluster, 1, "list").output == "no snapshots\n", "a new cluster has snapshots")
    for i in range(6):
        name, here, there = "s%d" % i, i % 3 + 1, (i + 1) % 3 + 1
        created = snapshot_json(cluster, here, "create", name)
        entry = snapshot_json(cluster, there, "list")["snapshots"][-1]
        check((entry["name"], entry["slot"], entry["rule"]) == (name, created["slot"], "manual"), str(entry))
        check(abs(entry["time_s"] - time.time()) < 600, "wrong time: %s" % entry)
    check(snapshot_json(cluster, 2, "delete", "s1", "s4", "s1")["names"] == ["s1", "s4"], "wrong names deleted")
    check(snapshot_names(cluster, 3) == ["s0", "s2", "s3", "s5"], "wrong snapshots are left")
    lines = snapshot(cluster, 3, "list").output.splitlines()
    check([line.split()[0] for line in lines] == ["NAME", "s0", "s2", "s3", "s5"], str(lines))
    for command in "snapshot", "quota":
        lost = run("sh", "-c", '"$@" >/dev/full', "sh", PAXFS, command, "list", "--json", "--state",
                   cluster.state(1), expect=1)
        check("the output is incomplete" in lost.output, lost.output)
    delete_all(cluster)


@test(shared=True)
def wrong_snapshot_commands_name_the_cause_and_change_nothing(cluster):
    snapshot(cluster, 2, "create", "x" * 100)
    refused(cluster, "already exists", "create", "x" * 100)
    for name in "x" * 101, "", ".hidden", "a/b", "a b", "\u00e4":
        refused(cluster, "is invalid", "create", name)
    refused(cluster, "'missing' does not exist", "delete", "x" * 100, "missing")
    refused(cluster, "'missing' does not exist", "keep", "missing")
    for rule in "daily", "daily=", "daily=-1", "daily=1x", "daily=1025", "yearly=1", "manual=1":
        refused(cluster, "is invalid", "schedule", "hourly=1", rule)
    refused(cluster, "limit of 1024", "schedule", "hourly=1000", "daily=25")
    refused(cluster, "does not exist", "access", "group", "no-such-group")
    refused(cluster, "unknown subcommand", "rollback")
    for arguments in ["create"], ["create", "a", "b"], ["create", "a", "--dry-run"], ["list", "a"], ["delete"], \
            ["access", "nobody"], ["access", "group"], ["access", "all", "0"]:
        refused(cluster, "usage:", *arguments)
    table = snapshot_json(cluster, 3, "list")
    check((table["count"], table["access"], sum(table["schedule"].values())) == (1, "root", 0), str(table))
    delete_all(cluster)


@test(shared=True)
def the_access_rule_is_the_same_on_every_host(cluster):
    for arguments, expected in ((["all"], {"access": "all"}), (["group", "4321"], {"access": "group", "gid": 4321}),
                                (["group", "root"], {"access": "group", "gid": 0}), (["root"], {"access": "root"})):
        check(snapshot_json(cluster, 1, "access", *arguments) == dict(expected, changed=True), "wrong reply to %s" % arguments)
        check(snapshot_json(cluster, 2, "access") == expected, "n2 does not show %s" % arguments)


@test(shared=True)
def a_dry_run_and_the_list_predict_the_space_that_a_deletion_frees(cluster):
    def used():
        table = snapshot_json(cluster, 1, "list")
        return None if table["deleting"] else table["held_bytes"] + table["reserved_bytes"]

    def predicted(*names):
        return snapshot_json(cluster, 2, "delete", "--dry-run", *names)["freed_bytes"]

    write(cluster.mnt(1, "shared"), os.urandom(2 * MIB))
    snapshot(cluster, 1, "create", "a")
    write(cluster.mnt(1, "own"), os.urandom(MIB))
    snapshot(cluster, 1, "create", "b")
    for name, size in ("shared", 2 * MIB), ("own", MIB):
        with open(cluster.mnt(1, name), "r+b") as f:
            f.write(os.urandom(size))
    snapshot(cluster, 1, "create", "c")
    listed = [entry["freed_with_older_bytes"] for entry in snapshot_json(cluster, 3, "list")["snapshots"]]
    check(listed == [predicted("a"), predicted("a", "b"), predicted("a", "b", "c")], "the list has %s" % listed)
    check(listed[0] < MIB and listed[1] >= 3 * MIB and listed[2] == used(), "the list has %s" % listed)
    before, freed = used(), predicted("b")
    check(MIB <= freed < 2 * MIB, "deleting b alone would free %d bytes" % freed)
    check(snapshot_names(cluster, 1) == ["a", "b", "c"], "a dry run deleted a snapshot")
    snapshot(cluster, 1, "delete", "b")
    check(before - wait_until(used, 10, "the sweep ends") == freed, "the prediction was wrong")
    delete_all(cluster)


@test(shared=True)
def the_shell_completes_the_names_of_snapshots(cluster):
    for name in "one", "only", "two":
        snapshot(cluster, 1, "create", name)

    def offered():
        return run("bash", "--norc", "-c", 'source "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _paxfs; '
                   'echo "${COMPREPLY[@]}"', os.path.join(REPOSITORY, "packaging", "completion.bash"),
                   PAXFS, "snapshot", "delete", "--state", cluster.state(1), "on").output.split()
    words = wait_until(offered, 10, "the shell offers a name") # it gives up on a slow daemon
    delete_all(cluster)
    check(words == ["one", "only"], "the shell offers %s" % words)


def run_with_lost_reply(cluster, *arguments, meanwhile=lambda: None, is_delivered=True):
    """Runs the command through a relay that drops the reply to its first change, as a crash of the daemon does.

    @meanwhile runs before the command can repeat the change. Unless @is_delivered, the request is lost too."""
    state, lost = tempfile.mkdtemp(prefix="relay", dir=cluster.dir), []
    shutil.copy(cluster.state(1, "config"), state)

    def relay(client):
        with client, socket.socket(socket.AF_UNIX) as daemon:
            daemon.connect(cluster.state(1, "admin.sock"))
            request = client.recv(1 << 16) # requests and replies are small, and are sent in one piece
            is_lost = b"snapshot_change" in request and not lost
            if is_delivered or not is_lost:
                daemon.sendall(request)
                reply = daemon.recv(1 << 16)
            if is_lost:
                lost.append(request)
                meanwhile()
            else:
                client.sendall(reply)

    with socket.socket(socket.AF_UNIX) as listener, concurrent.futures.ThreadPoolExecutor() as pool:
        listener.bind(os.path.join(state, "admin.sock"))
        listener.listen()
        command = pool.submit(run, PAXFS, "snapshot", *arguments, "--state", state)
        while not command.done():
            if select.select([listener], [], [], 0.01)[0]:
                relay(listener.accept()[0])
    check(command.result() and lost, "no reply was dropped")


@test(shared=True)
def a_command_whose_reply_is_lost_does_not_report_its_own_effect_as_an_error(cluster):
    run_with_lost_reply(cluster, "create", "once")
    check(snapshot_names(cluster, 2) == ["once"], "the snapshot was not created")
    run_with_lost_reply(cluster, "delete", "once")
    check(snapshot_names(cluster, 2) == [], "the snapshot was not deleted")


@test(shared=True)
def a_deletion_whose_reply_is_lost_spares_a_newer_snapshot_of_the_same_name(cluster):
    snapshot(cluster, 1, "create", "nightly")
    run_with_lost_reply(cluster, "delete", "nightly", meanwhile=lambda: snapshot(cluster, 2, "create", "nightly"))
    check(snapshot_names(cluster, 2) == ["nightly"], "the newer snapshot was deleted")
    run_with_lost_reply(cluster, "delete", "nightly", is_delivered=False)
    check(snapshot_names(cluster, 2) == [], "the lost request was not repeated")


@test(nodes=1)
def simultaneous_commands_that_set_different_rules_both_take_effect(cluster):
    run_with_lost_reply(cluster, "schedule", "hourly=3", meanwhile=lambda: snapshot(cluster, 1, "schedule", "daily=5"))
    schedule = snapshot_json(cluster, 1, "schedule")
    check(schedule == {"hourly": 3, "daily": 5, "weekly": 0, "monthly": 0}, str(schedule))
    refused(cluster, "limit of 1024", "schedule", "weekly=1017")


@test(nodes=1, limit=400)
def the_limit_of_1024_snapshots_is_reported_by_the_command_and_the_schedule(cluster):
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda i: snapshot(cluster, 1, "create", "s%d" % i), range(1024)))
    refused(cluster, "limit of 1024 snapshots", "create", "more")
    snapshot(cluster, 1, "schedule", "monthly=1")
    wait_until(lambda: "limit on the number" in str(cluster.status(1)["reasons"]), 10, "the schedule is reported")
    snapshot(cluster, 1, "delete", "s0")
    wait_until(lambda: snapshot_names(cluster, 1)[-1].startswith("monthly-"), 70, "the schedule continues")
    wait_until(lambda: "schedule_failing" not in str(cluster.status(1)["reasons"]), 10, "the report ends")


@test()
def commands_succeed_while_their_daemon_crashes_and_fail_without_a_quorum(cluster):
    done, leader = threading.Event(), cluster.leader()

    def create_and_delete(prefix):
        count = 0
        while not done.is_set():
            name = "%s%d" % (prefix, count)
            created = snapshot(cluster, leader, "create", name, expect=None)
            if "no daemon is running" in created.output: # it began between two daemons, and sent nothing
                continue
            check(created.code == 0, str(created))
            deleted = snapshot(cluster, leader, "delete", name, expect=None)
            while "no daemon is running" in deleted.output:
                deleted = snapshot(cluster, leader, "delete", name, expect=None)
            check(deleted.code == 0, str(deleted))
            count += 1

    with concurrent.futures.ThreadPoolExecutor() as pool:
        loops = [pool.submit(create_and_delete, prefix) for prefix in "abcd"]
        try:
            for _ in range(2):
                slot, daemon = snapshot_json(cluster, leader, "list")["slot"], cluster.pid(leader)
                wait_until(lambda: snapshot_json(cluster, leader, "list")["slot"] > slot + 30 or loops[0].done(),
                           20, "the commands continue")
                os.kill(daemon, signal.SIGKILL)
                wait_until(lambda: cluster.pid(leader) not in (None, daemon) and cluster.status(leader), 20,
                           "the next daemon")
        finally:
            done.set()
        for loop in loops:
            loop.result()
    check(snapshot_names(cluster, 1) == [], "a deleted snapshot is left")

    for k in 2, 3:
        cluster.kill(k)
    wait_until(lambda: any(r["code"] == "no_leader" for r in cluster.status(1)["reasons"]), 10, "n1 has no quorum")
    refused(cluster, "no quorum", "create", "late")
    cluster.start(2)
    check(snapshot_names(cluster, 1) == [], "the failed command took effect later")
