"""What an operator sees of one host: doctor, bench, and what its daemon may do."""
import json, os, shutil, signal, stat, subprocess

from harness import PAXFS, PAXFSD, check, detach, mounts_below, run, test, wait_end, wait_until
from reports import doctor


@test(shared=True)
def doctor_has_nothing_to_say_against_hosts_that_are_well(c):
    found = doctor(c, 1)
    for about in ("fuse", "kernel", "limits", "state", "disk", "address", "mount", "daemon", "n2", "n3"):
        check(about in found, "nothing about %s: %s" % (about, found))
        # What this machine is like, and how busy, is its own affair.
        levels = ("ok", "warn") if about in ("fuse", "limits", "state", "disk") else ("ok",)
        for level, text in found[about]:
            check(level in levels, "%s: %s: %s" % (about, level, text))


@test(shared=True)
def doctor_names_what_is_wrong_around_a_host_and_works_without_its_daemon(c):
    c.stop(1)
    with open(c.mnt(1, "forgotten"), "w") as f: # in the directory itself
        f.write("x")
    check(any("is not responding" in text for _, text in doctor(c, 1, code=1)["daemon"]), "no daemon")
    c.start(1)

    c.kill(3) # it gets other users than this machine's
    users = os.path.join(c.dir, "passwd")
    with open("/etc/passwd") as f, open(users, "w") as g:
        g.write(f.read().replace("nobody:x:65534:", "nobody:x:4321:"))
    with open(c.log_path(3), "a") as log:
        subprocess.Popen(["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /etc/passwd; exec "$@"',
                          users, PAXFSD, "--state", c.state(3), "--foreground"], stderr=log)
    c.table = "paxfs_test_%d" % c.port # and n2 cannot connect to n1 any more
    run("nft", "add", "table", "ip", c.table)
    run("nft", "add", "chain", "ip", c.table, "cut", "{ type filter hook input priority 0 ; }")
    run("nft", "add", "rule", "ip", c.table, "cut", "ip", "saddr", "127.0.0.2", "ip", "daddr",
        "127.0.0.1", "tcp", "flags", "syn", "/", "syn,ack", "drop")
    wait_until(lambda: all(m["connected"] for m in c.status(1)["members"]), 20, "all are connected")
    os.utime(c.mnt(1)) # waits for the election, because n3 may have been the leader
    found = doctor(c, 1, code=1)
    for about, words in (("n3", "nobody (65534 here, 4321 there)"), ("n2", "cannot connect to this host"),
                         ("mount", "forgotten")):
        lines = [text for level, text in found[about] if level == "warn"]
        check(len(lines) == 1 and words in lines[0], "about %s: %s" % (about, found[about]))
    c.heal()
    c.kill(3)
    c.start(3)


@test(shared=True)
def a_wrong_option_of_status_does_not_read_as_a_degraded_cluster(c):
    run(PAXFS, "status", "--state", c.state(1), "--wrong", expect=3)


@test(shared=True)
def a_state_directory_inside_a_mount_is_refused(c):
    said = run(PAXFS, "init", "--state", c.mnt(1, "state"), "--listen", "127.0.0.4:%d" % c.port,
               expect=1).output
    check("FUSE" in said and not os.path.exists(c.mnt(1, "state")), "not why, or it was made: %s" % said)


@test(shared=True)
def bench_measures_any_directory_and_removes_what_it_made(c):
    for place in c.mnt(2), c.node(2):
        before = sorted(os.listdir(place))
        said = json.loads(run(PAXFS, "bench", place, "--seconds", 1, "--json").output)
        check(len(said["steps"]) == 11, "steps: %s" % said)
        for step in said["steps"]:
            check(step["error"] is None and step["operations_per_s"] > 0, "%s" % step)
            check(0 < step["p50_us"] <= step["p99_us"], "%s" % step)
        check(sorted(os.listdir(place)) == before, "left in %s: %s" % (place, os.listdir(place)))


@test(shared=True)
def bench_removes_what_it_made_when_it_is_interrupted(c):
    bench = subprocess.Popen([PAXFS, "bench", c.mnt(1), "--seconds", "600"],
                             stdout=subprocess.DEVNULL)
    made = wait_until(lambda: [n for n in os.listdir(c.mnt(1)) if "bench" in n], 10, "a directory")
    wait_until(lambda: os.listdir(c.mnt(1, made[0])), 10, "a file in it")
    bench.send_signal(signal.SIGINT)
    check(wait_end(bench, 30) == 1, "exit %s" % bench.returncode)
    check(os.listdir(c.mnt(1)) == [], "left: %s" % os.listdir(c.mnt(1)))


@test(shared=True)
def bench_refuses_where_there_is_little_room(c):
    small = os.path.join(c.dir, "small")
    os.mkdir(small)
    run("mount", "-t", "tmpfs", "-o", "size=100m", "small", small)
    said = run(PAXFS, "bench", small, expect=1).output
    detach(small)
    check("512 MiB" in said, said)


def capabilities(status, name):
    return int(next(line.split()[1] for line in status.splitlines() if line.startswith(name)), 16)


@test(shared=True)
def a_daemon_with_a_mount_has_given_up_what_it_does_not_need(c):
    """linux/capability.h: 2 CAP_DAC_READ_SEARCH, 10 CAP_NET_BIND_SERVICE, 19 CAP_SYS_PTRACE, 21
    CAP_SYS_ADMIN."""
    with open(c.mnt(1, "f"), "w") as f: # workers have been at work
        f.write("x")
    os.unlink(c.mnt(1, "f"))
    for thread in os.listdir("/proc/%d/task" % c.pid(1)):
        with open("/proc/%d/task/%s/status" % (c.pid(1), thread)) as f:
            status = f.read()
        for name, wanted in (("CapInh", []), ("CapAmb", []), ("CapEff", [10]),
                             ("CapPrm", [2, 10, 19, 21]), ("CapBnd", [2, 10, 19, 21])):
            more = capabilities(status, name) & ~sum(1 << bit for bit in wanted)
            check(not more, "%s of thread %s has %x too many" % (name, thread, more))
        check("NoNewPrivs:\t1" in status and "Umask:\t0077" in status, status)


NOBODY = 65534


class Host:
    """As far as its mounts go: /dev/fuse is open to all there, as it is on most hosts."""

    def __init__(self, c):
        device = os.path.join(c.dir, "fuse")
        os.mknod(device, 0o600 | stat.S_IFCHR, os.makedev(10, 229))
        os.chmod(device, 0o666)
        self.process = subprocess.Popen(
            ["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /dev/fuse; echo; exec sleep infinity',
             device], stdout=subprocess.PIPE)
        self.process.stdout.readline()

    def command_as_nobody(self, *arguments):
        return ["nsenter", "--target", str(self.process.pid), "--mount", "setpriv", "--reuid", str(NOBODY),
                "--regid", str(NOBODY), "--clear-groups", "--", *arguments]

    def run_as_nobody(self, *arguments, **options):
        return run(*self.command_as_nobody(*arguments), **options)

    def mounted(self, directory):
        """The source of the paxfs mounted there, or None."""
        with open("/proc/%d/mountinfo" % self.process.pid) as f:
            for line in f:
                words = line.split()
                if words[4] == directory:
                    return words[words.index("-") + 2]
        return None


def prepare_for_nobody(c, *nodes):
    """Directories that are theirs, and the programs where anybody can execute them: their directory."""
    for k in nodes:
        os.makedirs(c.mnt(k))
        for path in c.node(k), c.mnt(k):
            os.chown(path, NOBODY, NOBODY)
    for path in os.path.dirname(c.dir), os.path.dirname(os.path.dirname(c.dir)):
        os.chmod(path, 0o711)
    programs = os.path.join(c.dir, "bin")
    shutil.copytree(os.path.dirname(PAXFS), programs, symlinks=True)
    return programs


@test(up=False, verify=False)
def what_a_user_does_first_waits_until_the_files_are_theirs(c):
    paxfs, host = os.path.join(prepare_for_nobody(c, 1, 2), "paxfs"), Host(c)
    members = ",".join("n%d=127.0.0.%d:%d" % (k, k, c.port) for k in (1, 2))
    host.run_as_nobody(paxfs, "init", "--state", c.state(1), "--name", "n1", "--cluster", members)
    host.run_as_nobody(paxfs, "init", "--state", c.state(2), "--name", "n2", "--cluster", members,
                       "--key-file", c.state(1, "keys"))
    host.run_as_nobody(paxfs, "mount", c.state(1), c.mnt(1))
    first = subprocess.Popen(host.command_as_nobody("mkdir", os.path.join(c.mnt(1), "d")))
    host.run_as_nobody(paxfs, "mount", c.state(2), c.mnt(2))
    check(wait_end(first, 20) == 0, "the directory was another's")
    host.run_as_nobody("rmdir", os.path.join(c.mnt(2), "d"))


@test(up=False, verify=False)
def a_user_who_is_not_root_has_a_cluster_of_their_own(c):
    state, mnt = c.state(1), c.mnt(1)
    programs = prepare_for_nobody(c, 1)
    paxfs, host = os.path.join(programs, "paxfs"), Host(c)

    host.run_as_nobody(paxfs, "init", "--state", state, "--listen", "127.0.0.1:%d" % c.port)
    said = host.run_as_nobody(paxfs, "mount", state, programs, expect=1).output
    check("check that you own" in said, said)
    said = run(PAXFS, "mount", state, mnt, expect=1).output # whose files would be root's
    check("belongs to an unprivileged user" in said, said)
    for end in ("umount", mnt), ("stop", "--state", state), ("kill",):
        host.run_as_nobody(paxfs, "mount", state, mnt)
        check(host.mounted(mnt) == state, "mounted: %s" % host.mounted(mnt))
        host.run_as_nobody("sh", "-ec", 'echo hello >>"$0/f"; grep -q hello "$0/f"', mnt)
        host.run_as_nobody(paxfs, "status")
        check(os.stat("/proc/%d/mem" % c.pid(1)).st_uid == 0, "others of its user can read its memory")
        if end == ("kill",):
            c.signal(1, signal.SIGKILL)
            wait_until(lambda: not c.pid(1), 10, "the daemon's end")
            host.run_as_nobody(paxfs, "mount", state, mnt) # in the place of the dead mount
            host.run_as_nobody("grep", "hello", os.path.join(mnt, "f"))
            end = ("umount", mnt)
        host.run_as_nobody(paxfs, *end)
        check(not host.mounted(mnt), "still mounted after %s" % (end,))


@test(nodes=1, up=False)
def a_dev_cluster_is_never_in_a_directory_that_others_prepared(c):
    for owner, mode in (NOBODY, 0o755), (0, 0o775), (0, 0o777):
        os.makedirs(c.dir)
        os.chown(c.dir, owner, owner)
        os.chmod(c.dir, mode)
        said = c.dev("up", 1, "--base", c.port, expect=1).output
        check("writable by other users" in said and os.listdir(c.dir) == [], "of %d, %o: %s" % (owner, mode, said))
        os.rmdir(c.dir)
    c.up()
    os.chown(c.dir, NOBODY, NOBODY)
    check("writable by other users" in c.dev("stop", "n1", expect=1).output, "it is trusted later")
    os.chown(c.dir, 0, 0)


@test(nodes=1, up=False)
def root_tries_a_cluster_in_a_private_home(c):
    """Where its daemons may not look, without a privilege that others give up."""
    home = os.path.dirname(c.dir)
    os.chown(home, NOBODY, NOBODY)
    os.chmod(home, 0o700)
    c.up()
    with open(c.mnt(1, "f"), "w") as f:
        f.write("x")
    c.stop(1)
    check(not mounts_below(c.dir), "still mounted: %s" % mounts_below(c.dir))
