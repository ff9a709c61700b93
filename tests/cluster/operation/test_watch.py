"""`paxfs watch`: the stream of changes is complete, equal on all hosts, and can be resumed anywhere."""
import contextlib, ctypes, os, random, signal, stat, subprocess, threading

import harness
from backups import Restored, backup
from harness import PAXFS, check, note, run, test, wait_end, wait_until
from transfers import DISK, await_patch, outrun_logs, prepare
from watch_command import Watcher, memory_part

AT_FDCWD, RENAME_EXCHANGE = -100, 2
MARKS = ("start", "progress", "reset")
KINDS = {"create", "link", "delete", "rename", "exchange", "modify", "attrib"}
libc = ctypes.CDLL(None, use_errno=True)


def exchange(a, b):
    if libc.renameat2(AT_FDCWD, os.fsencode(a), AT_FDCWD, os.fsencode(b), RENAME_EXCHANGE):
        raise OSError(ctypes.get_errno(), "exchange")


def touch(path, data=b""):
    with open(path, "ab") as f:
        f.write(data)


def brief(records):
    """One string for each record."""
    return [" ".join([r["kind"], *filter(None, (r.get("path"), r.get("new_path"))), *r.get("links", [])])
            for r in records]


def expect(records, wanted):
    check(brief(records) == wanted, "expected %s, got %s" % (wanted, brief(records)))


def directory_on(c, name):
    os.mkdir(c.mnt(1, name))
    for k in c.numbers():
        os.stat(c.mnt(k, name))
    return lambda k, *path: c.mnt(k, name, *path)


@test(shared=True)
def each_kind_of_change_has_its_record(c):
    at = directory_on(c, "kinds")
    os.mkdir(at(2, "in"))
    os.mkdir(at(2, "out"))
    touch(at(2, "out/old"))
    with Watcher(at(2, "in")) as w:
        touch(at(1, "in/a"), b"x")
        os.chmod(at(3, "in/a"), 0o600)
        os.mkdir(at(1, "in/d"))
        os.link(at(1, "in/a"), at(1, "in/d/b"))
        os.link(at(1, "in/a"), at(1, "out/c"))
        os.truncate(at(3, "out/c"), 0)
        os.rename(at(1, "in/d"), at(1, "in/e"))
        os.rename(at(1, "out/old"), at(1, "in/old"))
        exchange(at(1, "in/old"), at(1, "in/e"))
        exchange(at(1, "in/e"), at(1, "out/c"))
        os.rename(at(1, "in/old"), at(1, "out/gone"))
        with open(os.open(at(1, "in"), os.O_TMPFILE | os.O_WRONLY), "wb", buffering=0) as f:
            f.write(b"not visible yet")
            check(libc.linkat(f.fileno(), b"", AT_FDCWD, os.fsencode(at(1, "in/t")), 0x1000) == 0, "linkat")
            f.write(b"visible")
            os.unlink(at(1, "in/t"))
            f.write(b"no longer visible")
        os.rename(at(1, "in"), at(1, "former"))
        touch(at(1, "former/unseen"))
        os.mkdir(at(1, "in"))
        os.rmdir(at(1, "in"))
        os.rename(at(1, "former"), at(1, "in"))
        records = w.settle(at(1, "in"))
    expect(records, ["create a", "modify a", "attrib a", "create d", "link d/b", "modify a d/b", "rename d e",
                     "moved_in old", "exchange old e", "moved_in e", "moved_out old", "link t", "modify t",
                     "delete t", "moved_out .", "create .", "delete .", "moved_in ."])
    check([r["host"] for r in records[:3]] == ["n1", "n1", "n3"], "the authors: %s" % records[:3])
    check(records[0]["inode"] == os.stat(at(1, "in/a")).st_ino and records[0]["type"] == "file", str(records[0]))


@test(shared=True)
def names_are_escaped_and_paths_have_no_length_limit(c):
    at = directory_on(c, "names")
    with Watcher(at(2)) as w, Watcher(at(2), as_json=False) as text:
        touch(os.fsencode(at(1)) + b"/a\n\t\x1b\xff\\\"\xc3\xa4")
        fd = os.open(at(1), os.O_RDONLY)
        for _ in range(300):
            os.mkdir("d" * 255, dir_fd=fd)
            fd, above = os.open("d" * 255, os.O_RDONLY, dir_fd=fd), fd
            os.close(above)
        os.close(fd)
        records = w.settle(at(1))
        wait_until(lambda: len(text.lines()) > 302, 10, "the text")
    escaped = 'a\\x0a\\x09\\x1b\\xff\\x5c"\u00e4'
    check(records[0]["path"] == escaped, str(records[0]))
    check(records[-1]["path"] == "/".join(["d" * 255] * 300), "the deepest path differs")
    check(text.lines()[0].split("\t")[1:] == ["-", "start"], text.lines()[0])
    check(text.lines()[1].split("\t") == [records[0]["position"], "n1", "create", escaped], text.lines()[1])
    check(text.lines()[2].endswith("\tcreate\t%s/" % ("d" * 255)), text.lines()[2])


@test(shared=True)
def the_directory_may_be_named_in_any_way_and_wrong_input_is_refused(c):
    at = directory_on(c, "ways")
    os.mkdir(at(2, "d"))
    os.symlink("d", at(2, "link"))
    touch(at(2, "file"))
    bound = os.path.join(c.dir, "bound")
    os.mkdir(bound)
    run("mount", "--bind", at(2), bound)
    try:
        for path in at(2, "link"), at(2, "d/../d/./"), os.path.relpath(at(2, "d")), bound + "/d":
            with Watcher(path) as w:
                w.settle(at(1, "d"))
    finally:
        harness.detach(bound)
    for arguments, message in (([at(2, "missing")], "No such file"), ([at(2, "file")], "Not a directory"),
                               ([c.dir], "not on a paxfs mount"), ([c.mnt(2, ".paxfs")], "has no events"),
                               ([at(2), "--since", "81234.1"], "not a position"), ([], "usage")):
        result = run(PAXFS, "watch", *arguments, expect=1)
        check(message in result.output, str(result))
    with contextlib.ExitStack() as watchers:
        for _ in range(32):
            watchers.enter_context(Watcher(at(3)))
        check("already has 32 watchers" in run(PAXFS, "watch", at(3), expect=1).output, "no limit")
    reader = subprocess.Popen([PAXFS, "watch", at(2)], stdout=subprocess.PIPE)
    reader.stdout.readline()
    reader.stdout.close()
    wait_end(reader, 10)


@test(shared=True)
def watching_recalls_no_claim(c):
    at = directory_on(c, "claimed")
    c.claim(1, "claimed")
    recalls, changes = c.status(2)["ahead"]["recalls"], c.changes_made(1)
    with Watcher(at(2)) as w:
        for i in range(50):
            touch(at(1, "f%d" % i), b"x")
        check(len(w.settle(at(1))) >= 100, "events are missing")
    check(c.status(2)["ahead"]["recalls"] == recalls, "n2 has recalled a claim")
    check(c.changes_made(1) > changes, "write-behind was not used")


# ---- a random workload

def work(top, seed, stop, failures):
    """Random changes among few names, so that the hosts collide. Errors of the calls are expected."""
    r = random.Random(seed)

    def path():
        return os.path.join(top, *r.choices("abc", k=r.choice((1, 2, 2, 3))))

    def burst(): # in a directory of its own, with write-behind
        own = os.path.join(top, "own%d" % seed)
        with contextlib.suppress(FileExistsError):
            os.mkdir(own)
        for _ in range(10):
            touch(os.path.join(own, "new"), b"x")
            name = os.path.join(own, str(r.randrange(5)))
            os.rename(os.path.join(own, "new"), name)
        with contextlib.suppress(FileExistsError): # a link between two random paths seldom succeeds
            os.link(name, os.path.join(own, "link"))
        os.unlink(os.path.join(own, "link"))

    calls = [lambda: os.mkdir(path())] * 3 + [lambda: touch(path(), b"x")] * 2 + [
        lambda: os.unlink(path()), lambda: os.rmdir(path()), lambda: os.rename(path(), path()),
        lambda: exchange(path(), path()), lambda: os.link(path(), path()), lambda: os.chmod(path(), 0o755),
        lambda: os.rename(path(), path()), burst]
    while not stop.is_set():
        try:
            r.choice(calls)()
        except OSError:
            if not os.path.isdir(top): # the host is down
                stop.wait(0.05)
        except Exception as e:
            failures.append(e)
            return


def names_below(top):
    """{path: (is a directory, inode)}"""
    found = {}
    for parent, directories, files in os.walk(top):
        for name in directories + files:
            s = os.lstat(os.path.join(parent, name))
            found[os.path.relpath(os.path.join(parent, name), top)] = stat.S_ISDIR(s.st_mode), s.st_ino
    return found


def replay(records):
    """Returns the result of names_below(), and checks each record against the tree so far."""
    tree = {}

    def take(path):
        return {p[len(path):]: tree.pop(p) for p in list(tree) if p == path or p.startswith(path + "/")}

    for r in records:
        kind, path = r["kind"], r.get("path")
        check(kind not in MARKS, "unexpected: %s" % r)
        inode = r["type"] == "directory", r["inode"]
        if kind in ("create", "link"):
            check(path not in tree and ("/" not in path or os.path.dirname(path) in tree), "impossible: %s" % r)
            tree[path] = inode
            continue
        check(tree.get(path) == inode, "%s, but the path has %s" % (r, tree.get(path)))
        if kind == "delete":
            check(len(take(path)) == 1, "not empty: %s" % r)
        elif kind in ("rename", "exchange"):
            moved, other = take(path), take(r["new_path"])
            tree.update({r["new_path"] + rest: value for rest, value in moved.items()})
            tree.update({path + rest: value for rest, value in other.items() if kind == "exchange"})
        else:
            names = sorted(p for p in tree if tree[p] == inode)
            check(names == [path] + r.get("links", []), "%s, but the inode has the names %s" % (r, names))
    return tree


@test(limit=240)
def the_stream_rebuilds_the_tree_across_hosts_and_crashes(c):
    rounds = int(os.environ.get("PAXFS_WATCH_ROUNDS", 30 if harness.LONG else 4))
    seed = random.randrange(1 << 32)
    note("seed %d" % seed)
    r = random.Random(seed)
    at = directory_on(c, "top")
    stop, failures, moving = threading.Event(), [], []
    workers = [threading.Thread(target=work, args=(at(k), seed + k, stop, failures), daemon=True) for k in (1, 2, 3)]
    with Watcher(at(1)) as staying:
        first = position = staying.position()
        for worker in workers:
            worker.start()
        for i in range(rounds):
            host, victim = (i + 1) % 3 + 1, 1 if i == 0 else r.randint(1, 3)
            with Watcher(at(host), position) as w:
                wait_until(lambda: len(w.changes()) >= 100, 30, "events on n%d" % host)
                c.kill(victim)
                c.start(victim)
                os.listdir(at(victim)) # it has caught up before the next crash
            moving += w.changes()[:r.randint(1, len(w.changes()))] # the client may stop at any record
            position = moving[-1]["position"]
        wait_until(lambda: KINDS <= {change["kind"] for change in staying.changes()}, 30, "each kind of change occurs")
        stop.set()
        for worker in workers:
            worker.join()
        check(not failures, str(failures))
        wanted = names_below(at(2))
        os.mkdir(at(2, "end"))
        records = staying.await_path("end")
    with Watcher(at(3), position) as w:
        moving += w.await_path("end")
    check(replay(moving) == wanted, "the replayed tree differs")
    check(moving == records, "the moving and the staying watcher differ")
    for k in 1, 2, 3:
        with Watcher(at(k), first) as w:
            check(w.await_path("end") == records, "the history of n%d differs" % k)
    note("%d records, %d kills" % (len(records), rounds))


# ---- resets

@test(nodes=1, up=False)
def a_stalled_watcher_delays_nobody_and_gets_a_reset(c):
    c.give_disks(DISK).up()
    at = directory_on(c, "top")
    names = [at(1, letter * 255) for letter in "ab"]
    touch(names[0])
    with Watcher(at(1)) as stalled, Watcher(at(1)) as other:
        first = stalled.position()
        stalled.process.send_signal(signal.SIGSTOP)
        for _ in range(6): # 560 bytes each; the history of this disk has less than 1.6 MiB
            for i in range(800):
                os.rename(names[i % 2], names[1 - i % 2])
            records = other.settle(at(1))
        check(len(records) == 6 * 800 + 5, "the other watcher has %d records" % len(records))
        stalled.process.send_signal(signal.SIGCONT)
        stalled.await_reset()
        kept = stalled.settle(at(1))
    count = [r["kind"] for r in kept].index("reset")
    check(kept[:count] == records[:count], "the records before the reset differ")
    check(os.path.getsize(c.state(1, "watch-history")) <= DISK // 256, "the history exceeds its share")
    with Watcher(at(1), first) as late:
        late.await_reset() # a change before the reset has no record
        expect(late.settle(at(1)), ["reset"])


@test(nodes=1)
def the_history_survives_a_restart_and_its_loss_is_a_reset(c):
    at = directory_on(c, "top")
    with Watcher(at(1)) as w:
        first = w.position()
        touch(at(1, "a"))
        run(PAXFS, "restart", "--state", c.state(1))
        run(PAXFS, "compact", "--state", c.state(1))
        touch(at(1, "b"))
        w.await_path("b")
        run(PAXFS, "compact", "--state", c.state(1))
        c.kill(1)
        c.start(1)
        touch(at(1, "c"))
        c.stop(1)
        c.start(1)
        os.mkdir(at(1, "end"))
        records = w.await_path("end")
    expect(records, ["create a", "create b", "create c"])
    with Watcher(at(1), first) as w:
        check(w.await_path("end") == records, "the history differs")
    c.stop(1)
    with open(c.state(1, "watch-history"), "r+b") as f: # as if a power cut had lost a part of a write
        f.seek(64)
        f.write(bytes(64))
    c.start(1)
    with Watcher(at(1), first) as w:
        w.await_reset()
        expect(w.settle(at(1)), ["reset"])


@test(nodes=1)
def a_position_of_the_original_cluster_is_a_reset_after_a_restore(c):
    at = directory_on(c, "top")
    with Watcher(at(1)) as w:
        backup(c, 1, os.path.join(c.dir, "backup"))
    restored = Restored(c, os.path.join(c.dir, "backup"))
    try:
        top = os.path.join(restored.mount().mnt, "top")
        with Watcher(top, w.position()) as after:
            expect(after.settle(top), ["reset"])
    finally:
        restored.stop()


@test(up=False, limit=90)
def a_state_transfer_is_a_reset(c):
    victim, other = prepare(c)
    with Watcher(c.mnt(victim)) as w:
        c.stop(victim)
        touch(c.mnt(other, "missed"))
        outrun_logs(c, victim, other)
        before = len(c.log(victim))
        c.start(victim)
        await_patch(c, victim, before)
        w.await_reset()
        os.chmod(c.mnt(other, "missed"), 0o600)
        records = brief(w.settle(c.mnt(other)))
    check("create missed" not in records and records[-1] == "attrib missed", str(records[-5:]))


@test(nodes=1)
def the_memory_bound_includes_the_names_that_watchers_have_cached(c):
    count, size = 500, 250
    check(memory_part(c, "watchers") == 0, "memory is reported without a watcher")
    run(PAXFS, "notify", "on", "--state", c.state(1))
    with Watcher(c.mnt(1)) as watcher:
        before = memory_part(c, "watchers")
        for i in range(count):
            os.mkfifo(c.mnt(1, str(i).zfill(size)))
        os.link(c.mnt(1, "0" * size), c.mnt(1, "link"))
        os.utime(c.mnt(1, "link"))
        touch(c.mnt(1, "last"))
        watcher.await_path("last")
        check(memory_part(c, "watchers") >= before + count * size, "the report lacks the names")
    run(PAXFS, "notify", "off", "--state", c.state(1))
    wait_until(lambda: memory_part(c, "watchers") == 0, 60, "the watchers end")
