"""`paxfs snapshot diff`, and backups of snapshots: full, incremental, listed, extracted and restored."""
import contextlib, fcntl, glob, json, os, signal, socket, struct, subprocess

from backups import Restored, attributes_of, back_up, backup, check_says, fill_every_kind, shell, tree_of
from files import KIB, MIB
from full_disks import small, write_until_full
from harness import PAXFS, check, run, test, wait_end, wait_until
from snapshots import paused, snapshot, snapshot_names
from watch_command import memory_part


@test()
def diff_lists_the_changes_that_other_hosts_made(c):
    shell(c.mnt(1), """mkdir -p www/old keep other; echo 1 >www/old/page; echo 1 >www/index; echo 1 >keep/read
                       echo 1 >gone; echo 1 >keep/linked; ln keep/linked other/link""")
    snapshot(c, 1, "create", "before")
    check(snapshot(c, 2, "diff", "before").output == "", "an unchanged tree differs")
    shell(c.mnt(1), r"""mv www/old www/new; echo 2 >>www/new/page; rm gone; cat keep/read; echo 2 >>other/link
                        ln -s index $'www/odd\n -> name'""")
    wanted = ["modified /", "removed  /gone", "modified /keep/linked", "modified /other/link", "modified /www/",
              "renamed  /www/old/ -> /www/new/", "modified /www/new/page", r"added    /www/odd\x0a -\x3e name"]
    found = snapshot(c, 2, "diff", "before").output.splitlines()
    check(found == wanted, "against the present: %s" % found)
    check(snapshot_names(c, 2) == ["before"], "the diff left a snapshot")

    snapshot(c, 1, "create", "after")
    shell(c.mnt(1), "touch later")
    found = snapshot(c, 3, "diff", "before", "after").output.splitlines()
    check(found == wanted, "against a snapshot: %s" % found)
    objects = [json.loads(line) for line in snapshot(c, 3, "diff", "before", "after", "--json").output.splitlines()]
    check(len(objects) == len(wanted), objects)
    check(objects[5] == {"change": "renamed", "type": "directory", "path": "/www/new", "from": "/www/old"}, objects)
    check_says(snapshot(c, 3, "diff", "after", "before", expect=1), "'after' is not older than 'before'")
    check_says(snapshot(c, 3, "diff", "before", "never", expect=1), "'never' does not exist")


@contextlib.contextmanager
def stalled_diff(c, name):
    """Requests a diff as the command does, but with a full pipe that nobody reads. Yields that pipe."""
    request = b"\x94\x00\x01\xadsnapshot_diff\x81\xa3old" + bytes([0xa0 + len(name)]) + name.encode() # msgpack
    ends = os.pipe()
    with open(ends[0], "rb") as output, socket.socket(socket.AF_UNIX) as daemon:
        with open(ends[1], "wb", buffering=0) as pipe:
            pipe.write(bytes(fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, MIB)))
            daemon.connect(c.state(1, "admin.sock"))
            socket.send_fds(daemon, [struct.pack("<I", len(request)) + request], [pipe.fileno()])
        yield output


@test(nodes=1)
def a_host_runs_eight_diffs_at_a_time_and_reports_their_memory(c):
    count, size = 1000, 250 # more than the daemon buffers, so a stalled diff keeps its result
    snapshot(c, 1, "create", "empty")
    for i in range(count):
        os.mkfifo(c.mnt(1, str(i).zfill(size)))
    check(memory_part(c, "diffs") == 0, "memory is reported without a diff")
    with contextlib.ExitStack() as stack:
        pipes = [stack.enter_context(stalled_diff(c, "empty")) for _ in range(8)]
        wait_until(lambda: memory_part(c, "diffs") >= 8 * count * size, 60, "the report covers all names")
        wait_until(lambda: "too many" in snapshot(c, 1, "diff", "empty", expect=None).output, 60, "the refusal")
        check_says(back_up(c, 1, "empty", expect=1), "too many snapshot backups and diffs", "wait for one to end")
        check(pipes.pop().read().count(b"/000") == count, "a stalled diff is incomplete")
        check(snapshot(c, 1, "diff", "empty").output.count("added") == count, "a diff beside seven others")
        for pipe in pipes[:-1]:
            check(pipe.read().count(b"/000") == count, "a stalled diff is incomplete")
    wait_until(lambda: memory_part(c, "diffs") == 0, 60, "the abandoned diff ends")
    back_up(c, 1, "empty")
    wait_until(lambda: memory_part(c, "diffs") == 0, 60, "the backup ends")


@test(up=False)
def diff_and_snapshot_backups_work_on_a_full_cluster(c):
    small(c)
    shell(c.mnt(1), "touch f1")
    snapshot(c, 1, "create", "before")
    failures = []
    os.mkdir(c.mnt(1, "medium")) # the large files may leave no room for it
    for name, size in ("large", MIB), ("medium", 16 * KIB):
        write_until_full(c.mnt(1, name), [size], failures)
    check(not failures, str(failures))
    check_says(snapshot(c, 2, "diff", "before"), "added    /large/\n")
    check_says(run(PAXFS, "backup", "ls", back_up(c, 2, "before")), " /f1\n")


@test(nodes=1)
def a_chain_of_snapshot_backups_is_extracted_and_restored(c):
    top, scratch = c.mnt(1, "a"), os.path.dirname(c.dir)
    fill_every_kind(c.mnt(1))
    snapshot(c, 1, "create", "mon")
    shell(top, "echo x | dd of=large bs=1 seek=100000 conv=notrunc; rm b/f7; mv b/f8 moved; setfacl -m u:78:r b/f5")
    snapshot(c, 1, "create", "tue")
    shell(top, """truncate -s 100 b/f30; mkdir new; ln b/f9 new/link; setfattr -x user.note b
                  find -type f -exec touch -a -d '+2 days' {} +; ls -R""")
    contents, attributes, inode = tree_of(top), attributes_of(top), os.stat(top + "/moved").st_ino
    snapshot(c, 1, "create", "wed")
    shell(top, "rm -r b")
    chain = [back_up(c, 1, "mon"), back_up(c, 1, "tue", "mon"), back_up(c, 1, "wed", "tue")]
    check(os.path.getsize(chain[1]) < 40000, "the incremental backup has more than the changed chunk")

    def check_copy(copy):
        check(attributes_of(copy) == attributes, "the attributes differ in " + copy)
        check(tree_of(copy) == contents, "the contents differ in " + copy)
        check(os.stat(copy + "/sparse").st_blocks * 512 < MIB, "the holes were filled")

    check_says(run(PAXFS, "backup", "ls", *chain), " /a\n")
    check_says(run(PAXFS, "backup", "ls", *chain[:2], "a"), " /a/moved\n")
    check_says(run("bash", "-c", 'cat "$2" | "$0" backup ls "$1" - a/moved', PAXFS, *chain), " /a/moved\n")
    run(PAXFS, "backup", "extract", *chain, "/a", "--to", scratch + "/out")
    check_copy(scratch + "/out/a")

    state = os.path.join(scratch, "restored")
    restore = [PAXFS, "restore", "--new-cluster", "--listen", "127.0.0.9:%d" % c.port, "--state", state]
    run(*restore, *chain)
    run(PAXFS, "fsck", state)
    r = Restored(c, back_up(c, 1, "wed"))
    try:
        check_copy(r.mount().mnt + "/a")
        check(os.stat(r.mnt + "/a/moved").st_ino == inode, "the inode number changed")
        shell(r.mnt, "rm -r a/b; echo new >a/file; : >a/large; echo more >>a/moved")
        for name in ("mon", "tue"):
            run(PAXFS, "snapshot", "create", name, "--state", r.state)
        run(PAXFS, "backup", scratch + "/other.pax", "--snapshot", "tue", "--since", "mon", "--state", r.state)
    finally:
        r.stop()
    run(PAXFS, "fsck", r.state)

    whole, cut = scratch + "/whole.pax", scratch + "/cut.pax"
    backup(c, 1, whole)
    with open(chain[1], "rb") as source, open(cut, "wb") as target:
        target.write(source.read(300)[:277]) # the header alone
    restore[-1] = state = os.path.join(scratch, "refused")
    for files, culprit, cause in [(chain[1:], chain[1], "only the changes since snapshot 'mon'"),
                                  (chain[::2], chain[2], "missing backups"),
                                  ([chain[0], scratch + "/other.pax"], scratch + "/other.pax", "is from cluster"),
                                  ([chain[0], cut, chain[2]], cut, "truncated"),
                                  ([whole, chain[1]], whole, "not a snapshot backup"),
                                  ([chain[0], whole], whole, "not a snapshot backup")]:
        check_says(run(*restore, *files, expect=1), "restore: %s: " % culprit, cause)
        check(not os.path.exists(state), "the refused restore left a directory")


@test(nodes=1)
def a_stalled_snapshot_backup_fails_when_its_snapshot_or_its_daemon_goes(c):
    shell(c.mnt(1), "head -c 8M /dev/urandom >large")

    def stall(name):
        snapshot(c, 1, "create", name)
        child = subprocess.Popen([PAXFS, "backup", "-", "--snapshot", name, "--state", c.state(1)],
                                 stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        check(len(child.stdout.read(1000)) == 1000, "the backup did not begin")
        return child

    def check_fails(child, phrase):
        child.stdout.read()
        error = child.stderr.read().decode()
        check(wait_end(child, 60) == 1 and phrase in error, error)

    children = []
    try:
        children += [stall("one"), stall("two"), stall("three")]
        run(PAXFS, "compact", "--state", c.state(1)) # no read transaction is open
        snapshot(c, 1, "delete", "one")
        check_fails(children[0], "snapshot 'one' was deleted during the backup")
        check_says(back_up(c, 1, "one", expect=1), "'one' does not exist")
        check_says(back_up(c, 1, "two", "three", expect=1), "'three' is not older than 'two'")
        children[1].kill()
        wait_until(lambda: "Broken pipe" in c.log(1), 60, "the end of the killed backup")
        c.stop(1)
        check_fails(children[2], "the daemon is stopping")
        c.start(1)
    finally:
        for child in children:
            child.kill()
            child.communicate()


@test(verify=False)
def without_a_majority_a_snapshot_backup_is_written_with_a_warning(c):
    shell(c.mnt(1), "echo 1 >file")
    snapshot(c, 1, "create", "last")
    c.stop(2)
    c.stop(3)
    path = os.path.join(os.path.dirname(c.dir), "last.pax")
    check_says(run(PAXFS, "backup", path, "--snapshot", "last", "--strict", "--state", c.state(1), expect=2),
               "no majority confirmed")
    check_says(run(PAXFS, "backup", "ls", path), " /file\n")
    check_says(snapshot(c, 1, "diff", "last", expect=1), "no majority confirmed")


@test(nodes=1)
def a_backup_whose_file_was_removed_does_not_publish_that_of_another_one(c):
    """Without locks, the second backup takes the file of the first for that of an interrupted one."""
    shell(c.mnt(1), "echo 1 >file")
    path = os.path.join(os.path.dirname(c.dir), "single.pax")
    command = [PAXFS, "backup", path, "--state", c.state(1)]
    with paused(command, "fsync", 1) as first:
        os.unlink(*glob.glob(path + "*.new"))
        with paused(command, "flock", 1) as second:
            os.killpg(first.pid, signal.SIGCONT)
            wait_end(first, 60)
            check(not os.path.exists(path), "the incomplete file has taken the name")
    check(first.returncode == 1 and "was removed during the backup" in first.output, first.output)
    check(second.returncode == 0, second.output)
    check_says(run(PAXFS, "backup", "ls", path), " /file\n")


@test(nodes=1)
def every_command_prints_a_name_alike_and_accepts_it_back(c):
    names = {b"\x1b[31mred": r"\x1b[31mred", b"a\nb": r"a\x0ab", br"a\x0ab": r"a\x5cx0ab", b"\xff": r"\xff",
             b"x -> y": r"x -\x3e y", br"a\x2db": r"a\x5cx2db"}
    snapshot(c, 1, "create", "empty")
    for name in names:
        os.mkdir(c.mnt(1, os.fsdecode(name)))
        with open(c.mnt(1, os.fsdecode(name), "file"), "wb") as f:
            f.write(name)
    snapshot(c, 1, "create", "s")
    file = back_up(c, 1, "s")
    listed = [line.split(None, 6)[6] for line in run(PAXFS, "backup", "ls", file).output.splitlines()]
    check(sorted(listed) == sorted("/" + printed for printed in names.values()), listed)
    differences = snapshot(c, 1, "diff", "empty", "s")

    def check_file(directory, name):
        with open(os.path.join(directory, "file"), "rb") as f:
            check(f.read() == name, "another file than %r is in %r" % (name, directory))

    for i, (name, printed) in enumerate(names.items()):
        live, alone = c.mnt(1, os.fsdecode(name)), c.mnt(1, printed.replace(r"\x3e", ">"))
        check_says(differences, "added    /%s/\n" % printed)
        run(PAXFS, "backup", "extract", file, "/%s/file" % printed, "--to", "%s-%d" % (file, i))
        check_file("%s-%d" % (file, i), name)
        os.unlink(live + "/file")
        restore = PAXFS, "snapshot", "restore", "s", c.mnt(1, printed, "file")
        check_says(run(*restore), "restored %s/file from" % alone)
        check_file(live, name)
        check_says(run(*restore), "is now " + c.mnt(1, ".paxfs-previous-"))
        result = json.loads(run(*restore, "--json").output)
        check(result["path"] == alone + "/file" and result["previous_path"].endswith("/file"), result)
        check_says(run(*restore[:-1], c.mnt(1, printed, "none"), expect=1), alone + "/none does not exist")
        check_says(run(PAXFS, "quota", "set", c.mnt(1, printed)), " /%s\n" % os.path.basename(alone))
    check_says(run(PAXFS, "backup", "ls", file, r"a\x2db"), r" /a\x5cx2db/file")
