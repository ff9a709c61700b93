"""Commands name the real cause of a failure, advise what works, and exit with 0 only after a success."""
import fcntl, json, os, pty, socket, subprocess, threading
from pathlib import Path

from csi_driver import Driver
from docker_client import Plugin
from harness import BIN, PAXFS, check, run, test, wait_end, wait_until
from hosts import Network
from outages import cut, paxfs, reasons
from terminal import on_terminal
from volumes import data, refused, volume

KEY = "ab" * 32


def says(result, present, absent=None):
    check(present in result.output and not (absent and absent in result.output), result)


@test(shared=True)
def backup_refuses_a_guessed_subcommand_only_at_a_terminal(c):
    screen, terminal = pty.openpty()
    for word, remedy in ("rm", "backup prune"), ("restore", "backup extract"), ("create", "backup run"):
        code = subprocess.call([PAXFS, "backup", word, "--state", c.state(1)], cwd=c.dir,
                               stdin=terminal, stdout=terminal, stderr=terminal)
        check(code == 1 and not Path(c.dir, word).exists(), "backup %s wrote a file" % word)
        printed = b""
        while b"\n" not in printed:
            printed += os.read(screen, 4096)
        check(remedy in printed.decode(), printed)
        paxfs(c, 1, "backup", word, cwd=c.dir)
        check(Path(c.dir, word).exists(), "a script cannot name its backup " + word)
    says(run(PAXFS, "backup", "restore", "file", expect=1), "backup extract", "usage:")


@test(shared=True)
def a_mistyped_command_gets_a_suggestion(c):
    for word in "stauts", "statu", "sttatus", "ststus":
        says(run(PAXFS, word, expect=1), "'paxfs status'")
    says(run(PAXFS, "nonsense", expect=1), "unknown command", "did you mean")


@test(shared=True)
def restore_of_a_name_and_a_path_advises_snapshot_restore(c):
    says(run(PAXFS, "restore", "daily", "a b", cwd=c.dir, expect=1), "paxfs snapshot restore daily 'a b'")
    Path(c.dir, "daily").touch()
    says(run(PAXFS, "restore", "daily", "a b", cwd=c.dir, expect=1), "--new-cluster")


@test(shared=True)
def join_reports_an_empty_token_file_without_the_usage(c):
    says(run(PAXFS, "join", "--token-file", os.devnull, "--state", c.state(9), expect=1), "empty", "usage:")


@test(shared=True)
def a_refused_mount_removes_only_a_directory_that_it_created(c):
    point = Path(c.dir, "second")
    for exists in False, True:
        run(PAXFS, "mount", c.state(1), point, expect=32)
        check(point.exists() == exists, "the mount point was removed" if exists else "the mount point remains")
        point.mkdir(exist_ok=True)


@test(shared=True)
def a_second_holder_advises_stopping_the_same_filesystem(c):
    says(run(os.path.join(BIN, "paxfs-holder"), "true", "--state", c.state(1), expect=1), "stop --state '%s'" % c.state(1))


@test(shared=True)
def trace_does_not_call_an_acknowledgement_a_vote(c):
    """A learner sends one too."""
    Path(c.mnt(1, "traced")).touch()
    says(paxfs(c, 1, "trace", c.mnt(1, "traced")), "acknowledges it", "vote")


@test(shared=True)
def doctor_advises_chmod_only_for_a_filesystem_of_the_user(c):
    script = """set -e; exec 3<"$0"; mount -t tmpfs none /mnt; cd /mnt; cat <&3 >paxfs; chmod 755 paxfs
                mknod -m 600 fuse c 10 229; mount --bind fuse /dev/fuse; install -d -m 700 -o $1 state
                setpriv --reuid 65534 --regid 65534 --clear-groups ./paxfs doctor --state /mnt/state"""
    says(run("unshare", "--mount", "sh", "-c", script, PAXFS, 0, expect=2), "cannot open /dev/fuse", "chmod 666")
    says(run("unshare", "--mount", "sh", "-c", script, PAXFS, 65534, expect=2), "chmod 666")


@test(shared=True)
def purge_names_the_database_that_prevents_it(c):
    volume(c, 1, "create", "db")
    with subprocess.Popen(["sh", "-c", 'set -C; printf "%s\\n" $$ "$PWD" >postmaster.pid; echo; exec cat'],
                          cwd=data(c, 1, "db"), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as database:
        database.stdout.readline()
        volume(c, 2, "remove", "db")
        refused(c, 2, "paxfs locks --state " + c.state(2), "purge", "db")
    wait_until(lambda: not json.loads(paxfs(c, 2, "locks", "--json").output)["locks"], 20, "the PID lock ends")
    volume(c, 2, "create", "next")
    check(not os.listdir(c.mnt(2, "volumes", ".work")), "the files remain")


@test(nodes=1)
def the_plugins_advise_commands_for_their_own_filesystem(c):
    with Plugin(c, 1) as plugin, Driver(c, 1) as driver:
        for reply in (plugin.attempt("Mount", Name="missing", ID="a"),
                      driver.attempt("CreateSnapshot", name="s", source_volume_id="missing")):
            check("volume list --state " + c.mnt(1) in str(reply), reply)


@test(nodes=1)
def join_explains_why_a_disk_is_too_small(c):
    token, = (word for word in c.member(1, "add", "n2").output.split() if word.startswith("paxfs-join-"))
    disk = os.path.join(c.dir, "small")
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=20m,mode=700", "none", disk)
    says(run(PAXFS, "join", "--state", disk, "--listen", "127.0.0.2:%d" % c.port, token, expect=1),
         "the log and the reserve", "needs at least")


@test(nodes=1, up=False)
def mount_warns_of_a_full_disk_before_it_waits(c):
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=128m,mode=700", "none", c.state(1))
    c.up()
    c.stop(1)
    run("cp", "/dev/zero", c.state(1, "filler"), expect=1)
    printed = Path(c.dir, "printed")
    with printed.open("w") as out:
        mount = subprocess.Popen([PAXFS, "mount", c.state(1), c.mnt(1)], stdout=out, stderr=out)
    try:
        wait_until(lambda: "the start may wait" in printed.read_text(), 10, "the warning")
    finally:
        os.unlink(c.state(1, "filler"))
        wait_end(mount, 60)


@test()
def mount_with_a_corrupt_store_does_not_deny_the_other_copies(c):
    Path(c.mnt(1, "file")).touch()
    c.stop(3)
    with open(c.state(3, "checkpoint"), "r+b") as f:
        os.pwrite(f.fileno(), b"\xff" * 16, 100)
    says(run(PAXFS, "mount", c.state(3), c.mnt(3)), "mounted on", "no other copy")


@test(nodes=1)
def the_log_advises_a_command_for_its_own_filesystem(c):
    c.stop(1)
    os.mkdir(c.state(1, "http")) # makes the setting unreadable
    c.start(1)
    check("paxfs config set http ADDR --state " + c.state(1) in c.log(1), c.log(1))


@test(verify=False)
def a_fenced_host_prints_its_own_remedy_at_its_start(c):
    for name in "n2", "n3":
        paxfs(c, 1, "fence", name)
    wait_until(lambda: "n3" in reasons(c, 3).get("host_fenced", ""), 20, "n3 knows of its fence")
    says(paxfs(c, 3, "start", expect=1), "unfence n3", "unfence n2")


def relay_misspelled(listener, path):
    """Misspells the method `locks`, which the daemon then lacks."""
    while True:
        with listener.accept()[0] as client, socket.socket(socket.AF_UNIX) as daemon:
            daemon.connect(path)
            request = client.recv(1 << 20)
            if request:
                daemon.sendall(request.replace(b"\xa5locks", b"\xa5other"))
                client.sendall(daemon.recv(1 << 20))


@test(nodes=1)
def a_request_that_the_daemon_lacks_names_the_remedy(c):
    public, real = c.state(1, "admin.sock"), c.state(1, "real.sock")
    os.rename(public, real)
    try:
        listener = socket.create_server(public, family=socket.AF_UNIX)
        threading.Thread(target=relay_misspelled, args=(listener, real), daemon=True).start()
        says(paxfs(c, 1, "locks", expect=1), "to start the installed version, run paxfs restart")
    finally:
        os.rename(real, public)


@test(verify=False)
def the_first_start_or_mount_of_an_old_host_fails_after_a_recovery(c):
    Path(c.mnt(1, "file")).touch()
    for k in 3, 2, 1:
        c.stop(k)
    paxfs(c, 1, "recover", "--force-new-cluster")
    paxfs(c, 1, "start")
    says(paxfs(c, 2, "start", expect=1), "recovered as a new cluster")
    run(PAXFS, "mount", c.state(3), c.mnt(3), expect=32)


def found_cluster(hosts):
    """Returns the command of each host."""
    members = ",".join("n%d=%s" % (k, host.address) for k, host in enumerate(hosts, 1))
    lines = ["paxfs init --key %s --cluster %s --name n%d" % (KEY, members, k + 1) for k in range(len(hosts))]
    for host, line in zip(hosts, lines):
        host.run(line)
    for host in hosts:
        host.run("paxfs status --wait 30")
    return lines


@test(nodes=1, up=False, verify=False)
def init_fails_on_a_removed_founder(c):
    with Network(c, 3) as network:
        line, (first, _, third) = found_cluster(network.hosts)[2], network.hosts
        third.run("paxfs stop")
        first.run("paxfs member remove n3")
        for option in "", "", " --state /var/lib/paxfs": # only the first run starts a daemon
            says(third.run(line + option, expect=1), "was removed")


@test(nodes=1, up=False, verify=False)
def start_announces_nothing_on_a_removed_host(c):
    with Network(c, 3) as network:
        found_cluster(network.hosts)
        first, _, third = network.hosts
        third.run("paxfs stop")
        says(third.run("paxfs start"), "paxfsd is running")
        third.run("paxfs stop")
        first.run("paxfs member remove n3")
        says(third.run("paxfs start", expect=1), "was removed", "paxfsd is running")


@test(shared=True)
def the_name_of_a_host_with_several_members_gets_one_hint(c):
    wait_until(lambda: all(m["host_name"] for m in c.status(1)["members"]), 20, "n1 knows all host names")
    output = paxfs(c, 1, "fence", socket.gethostname(), expect=1).output
    check(output.count("is not a member") == 1 and "the host of the members n1, n2, n3;" in output, output)


@test(shared=True)
def one_broken_lock_is_not_a_plural(c):
    with open(c.mnt(1, "locked once"), "w") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        says(run(PAXFS, "locks", "--break", c.mnt(2, "locked once")), "1 lock of inode", "were")


@test(nodes=1, verify=False)
def the_advice_to_mount_has_the_directory_and_the_option_for_the_boot(c):
    run(PAXFS, "umount", c.mnt(1))
    wait_until(lambda: c.status(1)["mount"] is None, 10, "the mount has ended")
    says(run(PAXFS, "status", "--state", c.state(1), expect=None),
         "paxfs mount %s %s --keep-options" % (c.state(1), c.mnt(1)))
    backup, listen = c.dir + "/backup", "127.0.0.2:%d" % c.port
    run(PAXFS, "backup", backup, "--state", c.state(1))
    says(run(PAXFS, "init", "--state", c.dir + "/new", "--listen", listen), "--update-fstab")
    says(run(PAXFS, "restore", backup, "--new-cluster", "--state", c.dir + "/restored", "--listen", listen),
         "--update-fstab")


@test(nodes=1, up=False, verify=False)
def init_warns_of_another_address_in_the_list(c):
    with Network(c, 2) as network:
        line, host = found_cluster(network.hosts)[0], network.hosts[0]
        says(host.run(line), "nothing was changed", "warning")
        says(host.run(line.replace(host.address, "10.0.0.9")), "paxfs member set-addr n1 10.0.0.9:")


@test(nodes=1)
def a_repeated_flock_keeps_its_age(c):
    def age():
        return json.loads(paxfs(c, 1, "locks", "--json").output)["locks"][0]["since_s"]
    with open(c.mnt(1, "lock"), "w") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        before = wait_until(age, 10, "the lock is a second old")
        fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
        check(age() >= before, "the age was reset")


@test()
def a_host_without_a_quorum_warns_of_old_settings_only_on_a_terminal(c):
    def warns(command):
        return "may be out of date" in on_terminal(PAXFS, *command, "--state", c.state(3))
    commands = ("quota", "list"), ("ahead",)
    check(not any(map(warns, commands)), "a warning appears in a working cluster")
    with cut(c, 3):
        for command in commands:
            check(warns(command), "%s gives no warning" % command[0])
            check("warning" not in paxfs(c, 3, *command).output, "%s warns a script" % command[0])
