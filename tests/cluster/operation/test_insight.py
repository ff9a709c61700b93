"""What `paxfs ps` and `paxfs trace` know: who waits for whom, and when what happened to a slot."""
import base64, json, os, re, signal, subprocess, sys

from harness import PAXFS, check, run, test, wait_end, wait_until


def ps(c, k):
    return json.loads(run(PAXFS, "ps", "--state", c.state(k), "--json").output)["waits"]


def wait_of(c, k, process, *causes):
    """What `ps` on node k says of the one call of a process, once it waits; for one of @causes, if given."""
    found = []

    def look():
        found[:] = [w for w in ps(c, k) if w["pid"] == process.pid and (not causes or w["cause"] in causes)]
        return found
    wait_until(look, 10, "process %d waits" % process.pid)
    return found[0]


LOCKER = "import fcntl, sys; f = open(sys.argv[1]); fcntl.flock(f, 2); print('locked', flush=True); sys.stdin.read()"


def locker(path):
    return subprocess.Popen([sys.executable, "-S", "-c", LOCKER, path], text=True,
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE)


@test(shared=True)
def ps_names_who_has_the_lock_that_a_call_waits_for(c):
    open(c.mnt(1, "guarded"), "w").close()
    holder = locker(c.mnt(1, "guarded"))
    check(holder.stdout.readline() == "locked\n", "not locked")
    waiter = locker(c.mnt(2, "guarded"))
    wait = wait_of(c, 2, waiter, "lock") # not while it is asked for
    check(wait["operation"] == "lock", wait)
    check(wait["waits_for"] == "a lock held by process %d on n1" % holder.pid, wait)
    check(wait["path"] == "/guarded" and wait["command"].startswith("python"), wait)
    holder.communicate()
    check(waiter.stdout.readline() == "locked\n", "who waited did not get it")
    waiter.communicate()
    wait_until(lambda: ps(c, 2) == [], 10, "nobody waits, nor the last close")


def moments(trace):
    """{(host, point): ns}"""
    return {(h["name"], key[:-3]): ns for h in trace["hosts"] for key, ns in h.items()
            if key.endswith("_ns") and key != "exact_ns" and ns is not None}


@test(shared=True)
def a_followers_write_is_traced_through_all_hosts_in_the_order_of_cause_and_effect(c):
    leader = c.leader()
    author = next(k for k in c.running() if k != leader)
    with open(c.mnt(author, "traced"), "w") as f:
        f.write("x" * 5000)
    names, n, l = {"n%d" % k for k in (1, 2, 3)}, "n%d" % author, "n%d" % leader

    def look():
        output = run(PAXFS, "trace", c.mnt(author, "traced"), "--json").output
        look.trace = json.loads(output)
        at = moments(look.trace)
        votes = {m["from"] for m in look.trace["messages"] if m["what"] == "p2b"}
        return (n, "answered") in at and votes == names - {l} and all(
            (host, p) in at for host in names for p in ("accepted", "applied"))
    wait_until(look, 10, "all hosts have applied it, and the leader has the vote of the slowest disk")
    trace, at = look.trace, moments(look.trace)
    command = trace["command"]
    check(command["operation"] == "write" and command["host"] == "n%d" % author, command)
    check(command["inode"] == os.stat(c.mnt(leader, "traced")).st_ino, command)
    check(command["bytes"] > 5000 and trace["proposer"] == "n%d" % leader, trace)
    way = [(n, "asked"), (n, "submitted"), (l, "proposed"), (n, "received")]
    way += [(n, "decided"), (n, "applied"), (n, "answered")]
    times = [at[step] for step in way]
    check(times == sorted(times) and times[0] == 0, list(zip(way, times)))
    for host in names:
        own = [at[host, p] for p in ("received", "accepted")]
        check(at[l, "proposed"] <= own[0] <= own[1], (host, at))
        is_told = any(m["what"] == "decided" and m["to"] == host for m in trace["messages"])
        cause = at[l, "decided"] if is_told or host == l else at[host, "received"] # delegated
        check(cause <= at[host, "decided"] <= at[host, "applied"], (host, at))
    for m in trace["messages"]:
        check(m["sent_ns"] <= m["received_ns"], m)
    said = [(m["what"], m["from"], m["to"]) for m in trace["messages"]]
    for other in names - {l}:
        check(("p2a", l, other) in said and ("p2b", other, l) in said, said)
    # The same, asked elsewhere, and as a picture.
    text = run(PAXFS, "trace", str(trace["slot"]), "--state", c.state(leader)).output
    check("|" in text and "%s: receives it and proposes it (p2a)" % l in text, text)


@test(verify=False)
def without_a_majority_ps_names_the_hosts_that_are_away(c):
    leader = c.leader()
    away = [k for k in (1, 2, 3) if k != leader]
    os.makedirs(c.mnt(leader, "directory"))
    fd = os.open(c.mnt(leader, "directory"), os.O_RDONLY)
    for k in away:
        c.signal(k, signal.SIGSTOP)
    name = b"new\n\xff"
    program = "import os, sys; os.mkdir(%r, dir_fd=int(sys.argv[1]))" % name
    process = subprocess.Popen([sys.executable, "-S", "-c", program, str(fd)], pass_fds=[fd])
    wait = {}

    def look():
        wait.update(wait_of(c, leader, process))
        return wait["cause"] == "no_majority"
    wait_until(look, 10, "it is known that they are away")
    check(wait["waits_for"].endswith("not connected: n%d, n%d" % tuple(away)), wait)
    check(wait["path"].startswith("/directory"), wait)
    trace = json.loads(run(PAXFS, "trace", "--last", "--state", c.state(leader), "--json").output)
    states = {h["name"]: h["state"] for h in trace["hosts"]}
    check(states["n%d" % leader] == "known", states)
    check(all(states["n%d" % k] in ("no answer", "not connected") for k in away), states)
    for k in away:
        c.signal(k, signal.SIGCONT)
    check(wait_end(process, 60) == 0, "mkdir failed")
    os.close(fd)
    check(name in os.listdir(os.fsencode(c.mnt(away[0], "directory"))), "no such directory")


@test(verify=False)
def what_a_slot_was_is_told_from_the_log_once_all_daemons_have_started_anew(c):
    c.kill(3) # so that the others keep their logs for it
    with open(c.mnt(1, "logged"), "w") as f:
        f.write("x")
    slot = os.getxattr(c.mnt(1, "logged"), "paxfs.slot").decode()
    for k in 1, 2:
        c.stop(k)
        c.start(k)
    trace = json.loads(run(PAXFS, "trace", slot, "--state", c.state(2), "--json").output)
    check(not trace["known"] and trace["command"]["operation"] == "write", trace)
    check(trace["command"]["host"] == "n1", trace)


def spellings(secret):
    """Of its bytes, as they may stand in a text or a file."""
    for word in (secret.hex(), secret.hex().upper(), secret.hex(":"), secret.hex(" ")):
        yield word.encode()
    for encode in base64.b64encode, base64.urlsafe_b64encode, base64.b32encode:
        yield encode(secret).rstrip(b"=")
    yield secret


def unpacked(archive, where):
    """{name below the one directory: bytes}"""
    os.makedirs(where)
    run("tar", "-xzf", archive, "-C", where)
    (top,) = os.listdir(where)
    found = {}
    for directory, _, names in os.walk(os.path.join(where, top)):
        for name in names:
            path = os.path.join(directory, name)
            with open(path, "rb") as f:
                found[os.path.relpath(path, os.path.join(where, top))] = f.read()
    return found


@test()
def debug_packs_what_all_hosts_say_and_no_secret_with_the_daemon_or_without(c):
    with open(c.state(1, "keys")) as f:
        key = bytes.fromhex(re.search(r"key=\d+:([0-9a-f]{64})", f.read()).group(1))
    token = re.search(r"paxfs-join-\S+", c.member(1, "add", "n9").output).group(0)
    secrets = [key, bytes.fromhex(token.split(":")[2])]
    # As if somebody had typed them where they are logged.
    with open(c.state(1, "paxfsd.log"), "a") as f:
        f.write("event=typed key=%s token=%s\n" % (key.hex(), token))
        f.write("event=typed base64=%s\n" % base64.b64encode(key).decode())
    for way in "alive", "dead":
        archive = os.path.join(os.path.dirname(c.dir), way + ".tar.gz")
        run(PAXFS, "debug", archive, "--state", c.state(1), timeout=100)
        check(os.stat(archive).st_mode & 0o777 == 0o600, "others can read it")
        files = unpacked(archive, os.path.join(os.path.dirname(c.dir), way))
        check(b"event=typed" in files["paxfsd.log"], sorted(files))
        for name in "config", "doctor.txt", "files.txt", "versions.txt", "mounts.txt":
            check(files.get(name), "%s: no %s in %s" % (way, name, sorted(files)))
        for name, content in files.items():
            for secret in secrets:
                for word in spellings(secret):
                    check(word not in content, "%s: a secret is in %s" % (way, name))
        hosts = {name.split("/")[0] for name in files if name.endswith("/status.json")}
        if way == "alive":
            check(hosts == {"host-n1", "host-n2", "host-n3"}, sorted(files))
            check(json.loads(files["host-n3/status.json"])["node"]["name"] == "n3", "whose is it?")
            check(b"event=" in files["host-n2/events.txt"], "no events")
            c.kill(1)
        else:
            check(not hosts and b"daemon" in files["report-failed.txt"], sorted(files))
    c.start(1)
