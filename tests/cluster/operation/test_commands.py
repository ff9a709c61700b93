"""What the commands print, on terminals and for ordinary users, and which input they accept."""
import contextlib, json, os, re, shutil, socket, subprocess, tempfile

from backups import backup
from harness import MOUNT, PAXFS, check, run, test, wait_until
from hosts import Network, joining_lines
from joining import check_filled, fill, join
from rejoining import daemon
from terminal import on_terminal

MIB = 1 << 20
SIZE = r"[\d.]+ (?:B|KiB|MiB|GiB)"
ESCAPED = r"a\x0a\x1b[31m\xff\xc2\x9bz" # also valid in the $'...' of bash


def check_progress(output, step):
    check(re.search(r"\r%s: %s of %s \(\d+ %%\)" % (step, SIZE, SIZE), output), "no progress: %r" % output)
    check(re.search(r"\r\x1b\[K[^\r]", output), "the progress line is not erased: %r" % output)


@test(verify=False)
def the_error_for_a_stopped_daemon_begins_with_the_command(c):
    run(PAXFS, "stop", "--state", c.state(1))
    for command in "member add n4 --light", "member ls", "quota list", "keys rotate", "upgrade finish":
        words = command.split()
        output = run(PAXFS, *words, "--state", c.state(1), expect=1).output
        check(output.startswith("paxfs: %s: no daemon is running" % words[0]), "%s: %s" % (command, output))


# ---- status

@test(shared=True)
def status_shows_the_address_and_host_name_of_each_member(c):
    def lines():
        return [line.strip() for line in run(PAXFS, "status", c.state(1), expect=None).output.splitlines()]
    wait_until(lambda: all(m.get("host_name") == socket.gethostname() for m in c.status(1)["members"]), 3,
               "all host names are known")
    check(any(line.startswith("n3 at 127.0.0.3:%d on" % c.port) for line in lines()), "\n".join(lines()))


@test(shared=True)
def status_watch_keeps_the_verdict_on_a_small_screen(c):
    output = on_terminal(PAXFS, "status", "--watch", "--state", c.state(1), rows=5, quit_after="\x1b[J", timeout=3)
    frame = output.split("\x1b[H")[1].split("\x1b[J")[0]
    check(frame.startswith("n1: ") and frame.count("\n") == 4, "%r" % frame)


@test(shared=True)
def an_ordinary_user_gets_the_status(c):
    with tempfile.TemporaryDirectory() as top:
        os.chmod(top, 0o755)
        program = shutil.copy(PAXFS, top)
        path = c.node(1)
        while path not in (tempfile.gettempdir(), "/"): # the directories of the test runner
            os.chmod(path, os.stat(path).st_mode | 0o111)
            path = os.path.dirname(path)
        user = ["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups", program]
        for given in (c.mnt(1), c.state(1)):
            result = run(*user, "status", "--state", given, expect=None)
            verdict = re.match(r"n1: (fine|degraded|not working) ", result.output)
            check(verdict and result.code == ["fine", "degraded", "not working"].index(verdict[1]), str(result))
        result = run(*user, "status", "--json", "--state", c.mnt(1), expect=None)
        check((json.loads(result.output)["health"] == "fine") == (result.code == 0), str(result))
        check("as root" in run(*user, "ps", "--state", c.mnt(1), expect=1).output, "ps gives no remedy")


@test(nodes=1, up=False, verify=False)
def control_characters_in_paths_are_escaped(c):
    """The mount is in a namespace of its own, because other programs may fail to parse its name."""
    with Network(c, 1) as network:
        host, = network.hosts
        path = "/srv/$'%s'" % ESCAPED
        host.run("paxfs init")
        for line in ("paxfs mount " + path, "paxfs mount " + path, "cat /var/lib/paxfs/mountpoints",
                     "cat %s/.paxfs/status" % path, "cat /var/lib/paxfs/paxfsd.log", "paxfs fsck %sx" % path,
                     "paxfs status", "paxfs ps", "paxfs doctor"):
            text = host.run(line, expect=None).output
            check(ESCAPED in text and not re.search("[\x1b\x9b\ufffd]", text), "%s: %r" % (line, text))
        text = host.run("paxfs status --json", expect=None).output
        check(r"a\u000a\u001b[31m\ufffd\u009bz" in text, "%r" % text)
        check(ESCAPED in host.run("paxfs stop").output, "paxfs stop does not escape the path")


@test(nodes=1, up=False)
def ps_names_the_new_entry_and_the_slot_of_a_synchronous_change(c):
    c.allow_disk_stalls().up()
    run(PAXFS, "ahead", "off", "--state", c.state(1))
    os.mkdir(c.mnt(1, "parent"))
    c.stall_disk(1)
    maker = subprocess.Popen(["mkdir", c.mnt(1, "parent", "child")])
    try:
        def is_explained():
            waits = json.loads(run(PAXFS, "ps", "--json", "--state", c.state(1)).output)["waits"]
            return [(w["operation"], w["path"], w["cause"], w["pid"]) for w in waits if w["slot"]] == [
                ("mkdir", "/parent/child", "log_disk", maker.pid)]
        wait_until(is_explained, 30, "ps explains the mkdir")
    finally:
        c.release_disk(1)
        maker.wait()


@test(verify=False)
def ps_names_the_file_and_the_missing_majority(c):
    with open(c.mnt(1, "file"), "wb", buffering=0) as f:
        f.write(b"x")
        os.fsync(f.fileno())
        c.kill(2)
        c.kill(3)
        writer = subprocess.Popen(["cat", "/dev/zero"], stdout=f)
        try:
            def is_explained():
                waits = json.loads(run(PAXFS, "ps", "--json", "--state", c.state(1)).output)["waits"]
                return waits and all(w["path"] == "/file" and w["cause"] == "no_majority" for w in waits)
            wait_until(is_explained, 10, "ps explains the write")
        finally:
            writer.kill()
            c.kill(1)
            writer.wait()
            with contextlib.suppress(OSError): # the daemon is gone
                f.close()


# ---- init, join and member

@test(shared=True)
def a_key_file_may_contain_white_space(c):
    with tempfile.TemporaryDirectory(dir=c.dir) as top:
        for i, form in enumerate(("%s\r\n", "%s \n", "%s\n\n", "\ufeff \t%s")):
            with open(os.path.join(top, "key"), "w", encoding="utf-8") as f:
                f.write(form % ("7" * 64))
            run(PAXFS, "init", "--state", os.path.join(top, str(i)), "--name", "b", "--key-file", f.name,
                "--cluster", "a=127.0.0.5:%d,b=127.0.0.6:%d" % (c.port, c.port))


@test(shared=True)
def init_on_a_member_of_another_name_says_which_member_it_is(c):
    members = "a=127.0.0.5:%d,b=127.0.0.6:%d" % (c.port, c.port)
    printed = run(PAXFS, "init", "--state", c.state(1), "--name", "b", "--cluster", members, expect=1).output
    check("already member n1" in printed and "move it away" not in printed, printed)


@test(shared=True)
def init_refuses_a_port_that_is_in_use(c):
    state = os.path.join(c.dir, "second")
    printed = run(PAXFS, "init", "--state", state, "--listen", "127.0.0.1:%d" % c.port, expect=1).output
    check("Address already in use" in printed and not os.path.exists(state), printed)


@test(shared=True)
def a_second_filesystem_is_not_told_to_mount_over_the_first(c):
    script = """mount -t tmpfs none /srv; mount -t tmpfs none /var/lib; mkdir /srv/shared
        "$0" init --listen $1 --state /var/lib/first; mount -t tmpfs none /srv/shared
        "$0" init --listen $1 --state /var/lib/paxfs-b; "$0" init --listen $1 --state /var/lib/other"""
    printed = run("unshare", "--mount", "sh", "-ec", script, PAXFS, "127.0.0.9:%d" % c.port).output
    check(re.findall(r"next: paxfs mount \S+ (\S+)", printed) == ["/srv/shared", "/srv/b", "MOUNTPOINT"], printed)


@test(shared=True)
def replacing_a_member_with_a_voter_explains_the_alternative(c):
    printed = c.member(1, "replace", "n3", "n3", expect=1).output
    check("needs a new name" in printed and "member remove n3" in printed, printed)
    check("n2 is already a voter" in c.member(1, "replace", "n3", "n2", expect=1).output, "no cause")


@test(shared=True)
def mounting_a_remote_path_points_to_nfs(c):
    for command in ((PAXFS, "mount"), (MOUNT,)):
        printed = run(*command, "web1:/", c.dir, expect=32).output
        check("NFS" in printed and "paxfs join" in printed, printed)


# ---- progress, backup and restore

@test(shared=True)
def a_backup_directly_after_a_write_gives_no_warning(c):
    for k in (1, 2):
        with open(os.path.join(c.claim(k, "d%d" % k), "file"), "w") as f:
            f.write("x")
        result = backup(c, 1, os.path.join(c.dir, "backup"))
        check("warning" not in result.output, str(result))


@test(nodes=1, verify=False)
def long_commands_show_progress_only_on_a_terminal(c):
    fill(c.mnt(1, "big"), 100 * MIB)
    path, state = os.path.join(c.dir, "backup"), ("--state", c.state(1))
    check("\r" not in backup(c, 1, path).output, "progress without a terminal")
    check_progress(on_terminal(PAXFS, "backup", path, *state), "backup")
    output = on_terminal(PAXFS, "restore", path, "--new-cluster", "--state", os.path.join(c.dir, "restored"),
                         "--listen", "127.0.0.2")
    check_progress(output, "checking")
    check_progress(output, "restoring")
    # The command polls the daemon, and may miss a compaction that is fast enough.
    check_progress(wait_until(lambda: re.search(r"(?s).*\rcompact: .*", on_terminal(PAXFS, "compact", *state)), 5,
                              "compact shows progress")[0], "compact")
    c.stop(1)
    check_progress(on_terminal(PAXFS, "fsck", c.state(1)), "fsck")


@test(nodes=1, verify=False)
def status_shows_the_total_and_the_time_left_of_a_transfer(c):
    fill(c.mnt(1, "big"), 20 * MIB)
    os.makedirs(c.node(2))
    join(c, c.state(2), 2, json.loads(c.member(1, "add", "n2", "--json").output)["token"])
    c.slow_down(2, 2000)
    process = daemon(c.state(2), c.log_path(2))
    try:
        def snapshot():
            found = (c.status(2) or {}).get("snapshot", {})
            return found.get("bytes") and found.get("total_bytes") and found
        total = wait_until(snapshot, 6, "a transfer with a total")["total_bytes"]
        check(20 * MIB <= total < 30 * MIB, "the total is %d" % total)
        printed = " ".join(run(PAXFS, "status", c.state(2), expect=None).output.split())
        check(re.search(r"%s of %s \(\d+ %%\), %s/s, \d+ \w+ .*left" % (SIZE, SIZE, SIZE), printed), printed)
    finally:
        process.kill()
        process.wait()


@test(nodes=1, verify=False)
def restore_reads_a_pipe_and_rejects_a_truncated_one(c):
    block = fill(c.mnt(1, "big"), 3 * MIB)
    state, mnt = os.path.join(c.dir, "restored"), os.path.join(c.dir, "restored-mnt")
    line = "%s backup - --state %s | %%s | %s restore - --new-cluster --state %s --listen 127.0.0.2:%d" % (
        PAXFS, c.state(1), PAXFS, state, c.port)
    printed = run("sh", "-c", line % "head -c -1", expect=1).output
    check("truncated" in printed and not os.path.exists(state), printed)
    run("sh", "-c", line % "dd bs=1000 status=none")
    try:
        run(PAXFS, "mount", state, mnt)
        check_filled(os.path.join(mnt, "big"), 3 * MIB, block)
    finally:
        run(PAXFS, "stop", "--state", state, expect=None)


@test(nodes=1, up=False, verify=False)
def doctor_join_and_restore_work_with_their_defaults(c):
    with Network(c, 2) as network:
        first, second = network.hosts
        line = joining_lines(first.run("paxfs init").output)[0]
        check("rises" not in first.run("paxfs upgrade").output, "a file would now delay the newest feature level")
        first.run("paxfs mount /srv/shared && head -c 20M /dev/urandom >/srv/shared/big && paxfs backup /tmp/backup")
        printed = second.run("mkdir -p /var/lib/paxfs && mount -t tmpfs -o size=777m none /var/lib/paxfs && "
                             "paxfs doctor %s; umount /var/lib/paxfs" % line.split()[-1]).output
        check("of 777 MiB" in printed, "doctor measured another disk: %s" % printed)

        second.run("nft 'add table ip slow; add chain ip slow input { type filter hook input priority 0; }; "
                   "add rule ip slow input limit rate over 5 mbytes/second burst 1 mbytes drop'")
        output = on_terminal(*second.command(line))
        check_progress(output, "copying")
        check("2 of 2 voters are up" in output, "join did not wait for the files: %r" % output)
        second.run("paxfs stop")

        printed = first.run("paxfs stop && mv /var/lib/paxfs /tmp/old && paxfs restore /tmp/backup --new-cluster").output
        check("listening on 10.0.0.1:7600" in printed, printed)
        first.run("paxfs mount /srv/shared && test -s /srv/shared/big")


# ---- several filesystems

@test(nodes=1, up=False, verify=False)
def the_current_directory_selects_one_of_several_filesystems(c):
    with Network(c, 1) as network:
        host, = network.hosts
        for name, port in ("a", 7610), ("b", 7620):
            host.run("paxfs init --state /var/lib/paxfs-{0} --name {0} --listen 10.0.0.1:{1} && "
                     "paxfs mount /var/lib/paxfs-{0} /srv/{0} && mkdir /srv/{0}/dir".format(name, port))
        host.run("mkdir /srv/bound && mount --bind /srv/b/dir /srv/bound && cp /usr/sbin/paxfs /tmp")
        user = "setpriv --reuid 65534 --regid 65534 --clear-groups /tmp/paxfs"

        def selected(directory, command):
            output = host.run("cd %s && %s --json 2>/dev/null" % (directory, command), expect=None).output
            return json.loads(output)["node"]["name"] if output else None
        for program in "paxfs", user:
            for directory, name in ("/srv/a", "a"), ("/srv/b/dir", "b"), ("/srv/bound", "b"), ("/srv", None):
                check(selected(directory, program + " status") == name, "%s in %s" % (program, directory))
            check(selected("/srv/a", program + " status --state /srv/b") == "b", "--state does not win")
        output = host.run("cd /srv/b/dir && paxfs config set log-level debug").output
        check("using /var/lib/paxfs-b" in output, "the filesystem is not named: %s" % output)
        check(host.run("paxfs config get log-level --state /srv/a").output == "info\n", "the other one is changed")
        check("--state" in host.run("cd /srv/a && paxfs stop", expect=1).output, "stop does not ask for --state")

        # Another user's mount can have any source, and must not direct root's commands there.
        def in_other_users_mount():
            return host.run("cd $(mktemp -d) && mount -i -t fuse.paxfs -o fd=9,rootmode=40000,user_id=65534,"
                            "group_id=65534 /var/lib/paxfs-b $PWD 9<>/dev/fuse && paxfs config get log-level; "
                            "umount -l $PWD").output
        output = in_other_users_mount()
        check("several paxfs filesystems" in output, output)
        host.run("umount /srv/bound && paxfs stop --state /srv/b")
        output = in_other_users_mount()
        check(re.search(r"using /var/lib/paxfs-a, because .* another user.*\ninfo\n", output), output)
