"""An administrator's command does not run after its caller has given up, or on a fenced host."""
import contextlib, json, os, socket, struct, subprocess, time

import outages
from file_changes import open_locked, write
from harness import PAXFS, check, test, wait_until
from outages import paxfs
from reports import fenced_hosts


@contextlib.contextmanager
def commands_of(c):
    """Creates what the commands refer to, and yields the commands that change the replicated state."""
    for name in "limited", "owned", "free", "plain":
        os.mkdir(c.mnt(3, name))
    for name in "limited", "owned", "free":
        paxfs(c, 3, "quota", "set", c.mnt(3, name), "--bytes", "1M")
    wait_until(lambda: paxfs(c, 1, "quota", "take", c.mnt(1, "owned"), expect=None).code == 0, 20, "n1 owns a quota")
    paxfs(c, 3, "snapshot", "create", "kept")
    paxfs(c, 3, "fence", "n2")
    write(c.mnt(3, "lock"), b"")
    fd = open_locked(c.mnt(3, "lock"))
    try:
        yield [("fence", "n3"), ("unfence", "n2"), ("locks", "--break", os.fstat(fd).st_ino),
               ("snapshot", "create", "late"), ("snapshot", "delete", "kept"), ("ahead", "off"),
               ("config", "set", "lock-timeout", 99), ("config", "set", "snapshot-schedule", "daily=1"),
               ("config", "set", "snapshot-access", "all"), ("member", "add", "n9"), ("member", "remove", "n2"),
               ("member", "replace", "n2", "n8")]
    finally:
        os.close(fd)


def pack(value):
    if isinstance(value, dict):
        return bytes([0x80 + len(value)]) + b"".join(pack(key) + pack(item) for key, item in value.items())
    if isinstance(value, bool):
        return b"\xc3" if value else b"\xc2"
    return bytes([0xa0 + len(value)]) + value.encode() if isinstance(value, str) else b"\xcf" + struct.pack(">Q", value)


@contextlib.contextmanager
def quota_requests(c):
    """`paxfs quota` needs a working mount to find a directory, so this yields sockets with its requests to n1."""
    requests = [("quota_set", "plain", {"bytes": 1 << 21}), ("quota_remove", "limited", {}),
                ("quota_owner", "free", {"action": "take"}), ("quota_owner", "owned", {"action": "release"}),
                ("quota_owner", "owned", {"action": "clear", "force": True})]
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in requests]
        for client, (method, name, params) in zip(sockets, requests):
            body = b"\x94\x00\x01" + pack(method) + pack({"inode": os.stat(c.mnt(3, name)).st_ino, **params})
            client.connect(c.state(1, "admin.sock"))
            client.sendall(struct.pack("<I", len(body)) + body)
        yield sockets


def replicated_state(c):
    def ask(*words):
        return json.loads(paxfs(c, 3, *words, "--json").output)
    return {"fenced": fenced_hosts(c, 3), "locks": [record["state"] for record in outages.locks(c, 3)],
            "snapshots": [snapshot["name"] for snapshot in ask("snapshot", "list")["snapshots"]],
            "settings": ask("config"), "quotas": ask("quota", "list"), "version": c.status(3)["membership"]["version"],
            "members": [(m["name"], m["address"], m["role"]) for m in c.status(3)["members"]]}


def start(c, k, words):
    return subprocess.Popen([PAXFS, *map(str, words), "--state", c.state(k)], stdin=subprocess.DEVNULL,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


@test()
def a_fenced_host_changes_nothing_but_can_unfence_itself(c):
    with commands_of(c) as commands:
        paxfs(c, 3, "fence", "n1")
        before = replicated_state(c)
        for words in commands + [("keys", "rotate"), ("member", "set-addr", "n2", "127.0.0.9:%d" % c.port)]:
            output = paxfs(c, 1, *words, expect=1).output
            check("this host is fenced" in output, "%s: %s" % (words, output))
        with quota_requests(c) as sockets:
            replies = [client.recv(4096) for client in sockets]
        check(all(b"fenced" in reply for reply in replies), "the replies are %s" % replies)
        check(replicated_state(c) == before, "%s became %s" % (before, replicated_state(c)))
        check(fenced_hosts(c, 1) == ["n1", "n2"], "a fenced host cannot list the fences")
        paxfs(c, 1, "unfence", "n1")
        paxfs(c, 1, "snapshot", "delete", "kept")


@test()
def commands_that_have_timed_out_in_a_partition_do_not_run_when_it_heals(c):
    with commands_of(c) as commands:
        paxfs(c, 3, "config", "set", "lock-timeout", 3600) # the session must not be what stops them
        before = replicated_state(c)
        with outages.cut(c, 1), quota_requests(c):
            for process in [start(c, 1, words) for words in commands]:
                output = process.communicate(timeout=60)[0]
                check(process.returncode == 1, "%s without a quorum: %s" % (process.args, output))
        for _ in range(2): # whatever was waiting has been applied after this
            wait_until(lambda: paxfs(c, 1, "fence", "--list", expect=None).code == 0, 30, "n1 has a quorum")
        check(replicated_state(c) == before, "%s became %s" % (before, replicated_state(c)))


@test()
def a_command_whose_caller_was_killed_does_not_run(c):
    with outages.cut(c, 1):
        process = start(c, 1, ("fence", "n2"))
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(1)
        process.kill()
        process.communicate()
    for _ in range(2):
        wait_until(lambda: paxfs(c, 1, "fence", "--list", expect=None).code == 0, 30, "n1 has a quorum")
    check(fenced_hosts(c, 3) == [], "the command has run")


@test(up=False)
def of_two_hosts_that_fence_each_other_exactly_one_wins(c):
    c.allow_disk_stalls().up()
    for turn in range(20):
        # On a fast machine, the commands overlap only if the first one has to wait.
        stalled = c.members() if turn >= 10 else []
        for k in stalled:
            c.stall_disk(k)
        processes = {k: start(c, k, ("fence", "n%d" % (3 - k))) for k in ((1, 2), (2, 1))[turn % 2]}
        time.sleep(0.15)
        for k in stalled:
            c.release_disk(k)
        outputs = {k: process.communicate(timeout=60)[0] for k, process in processes.items()}
        losers = [k for k, process in processes.items() if process.returncode != 0]
        check(len(losers) == 1 and fenced_hosts(c, 3) == ["n%d" % losers[0]], "the commands said %s" % outputs)
        check("had no effect" in outputs[losers[0]], outputs[losers[0]])
        paxfs(c, losers[0], "unfence", "n%d" % losers[0])
