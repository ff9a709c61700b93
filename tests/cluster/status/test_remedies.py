"""Each remedy works when it is typed as printed: in every role, beside other filesystems, and with a space in the paths."""
import contextlib, json, re, shlex, socket

from full_disks import fill, free, prepare
from harness import PAXFS, check, run, test, wait_until
from hosts import Network

DIRECTORY = "/tmp/my cluster"
VOTER, ARBITER, LEARNER = 2, 3, 4
ELSEWHERE = " on a host that stores the files"


def state(k):
    return shlex.quote("%s/n%d/state" % (DIRECTORY, k))


def mnt(k):
    return shlex.quote("%s/n%d/mnt" % (DIRECTORY, k))


class Machine:
    """A dev cluster on a host with its own /etc/fstab."""

    def __init__(self, host):
        self.host = host

    def sh(self, line, expect=0):
        return self.host.run(line, expect=expect).output

    def dev(self, words, expect=0):
        return self.sh("paxfs dev %s --dir '%s'" % (words, DIRECTORY), expect)

    def paxfs(self, k, words, expect=0):
        return self.sh("paxfs %s --state %s" % (words, state(k)), expect)

    def remedies(self, k):
        status = json.loads(self.paxfs(k, "status --json", None).splitlines()[0])
        return {reason["code"]: reason["what_to_do"] for reason in status.get("reasons", ())}

    def remedy(self, k, code):
        return wait_until(lambda: self.remedies(k).get(code), 10, "n%d reports %s" % (k, code))

    def await_end(self, k, code):
        wait_until(lambda: code not in self.remedies(k), 10, "%s ends on n%d" % (code, k))

    def follow(self, advice, *verbs, expect=0):
        """Types the commands of @advice that begin with @verbs. Each ends at a punctuation mark."""
        for verb in verbs:
            command = re.search(r"paxfs %s\b[^,;.()\n]*" % verb, advice)
            check(command, "paxfs %s is not advised: %s" % (verb, advice))
            line = command[0].replace(ELSEWHERE, " --state " + state(1))
            output = self.sh(line.replace("ADDR:PORT", "127.0.0.1:%d" % self.free_port()), expect)
        return output

    def free_port(self):
        with self.host.socket() as s:
            s.bind(("127.0.0.1", 0))
            return s.getsockname()[1]

    def check_options(self, k, wanted):
        found = set(self.sh("findmnt -no VFS-OPTIONS " + mnt(k)).strip().split(",")) - {"relatime"}
        check(found == set(wanted.split(",")), "n%d is mounted with %s instead of %s" % (k, found, wanted))
        self.sh("ls " + mnt(k))

    def mount_again(self, k, arguments=""):
        return self.sh("paxfs umount {0} && paxfs mount {1} {0} {2}".format(mnt(k), state(k), arguments))

    def abort(self, k):
        self.sh("mkdir -p /run/fuse && mount -t fusectl none /run/fuse && "
                "echo 1 >/run/fuse/$(stat -c %%Ld %s)/abort && umount /run/fuse" % mnt(k))


@contextlib.contextmanager
def machine(c, has_roles=True):
    with Network(c, 1) as network:
        m = Machine(network.hosts[0])
        try:
            m.dev("up 2 --arbiter" if has_roles else "up 1")
            if has_roles:
                token = re.search(r"paxfs join (\S+)", m.paxfs(1, "member add n4 --learner"))[1]
                m.sh("mkdir -p " + mnt(LEARNER))
                m.paxfs(LEARNER, "join --listen 127.0.0.4:7600 " + token)
                m.sh("paxfs mount {0} {1} && ls {1}".format(state(LEARNER), mnt(LEARNER)))
            yield m
        finally:
            m.paxfs(LEARNER, "stop", None)
            m.dev("down", None)


@test(up=False, verify=False)
def remedies_and_repeated_mounts_keep_the_mount_options(c):
    with machine(c, has_roles=False) as m:
        def check_remedies(wanted):
            m.abort(1)
            m.follow(m.remedy(1, "mount_dead"), "mount")
            m.check_options(1, wanted)
            m.dev("kill n1")
            m.follow(m.paxfs(1, "status", 3), "start")
            m.check_options(1, wanted)

        m.mount_again(1, "-o ro")
        check("-o ro" in m.mount_again(1), "an option ends without a warning")
        m.check_options(1, "rw") # as scripts for version 0.9.0 expect
        m.mount_again(1, "-o ro,timeo=90")
        check_remedies("ro")
        m.paxfs(1, "stop")
        check("timeo=90,ro" in m.follow(m.paxfs(1, "start"), "mount"), "the kept options are not printed")
        for option in "nosuid", "nodev":
            m.mount_again(1, "--keep-options --update-fstab -o " + option)
        check(re.search("timeo=90,ro,nosuid,.*nodev", m.sh("cat /etc/fstab")), m.sh("cat /etc/fstab"))
        m.sh("paxfs mount %s %s -o remount,rw" % (state(1), mnt(1))) # must not outlast this mount
        check_remedies("ro,nosuid,nodev")

        m.sh("sed -i s/,ro,/,/ /etc/fstab && umount " + mnt(1))
        m.follow(m.remedy(1, "mount_missing"), "mount")
        m.check_options(1, "rw,nosuid,nodev")
        m.sh("paxfs mount {0} {1} -o remount,noexec && umount {1}".format(state(1), mnt(1)))
        m.follow(m.paxfs(1, "doctor", None), "mount")
        m.paxfs(1, "stop")
        m.paxfs(1, "start")
        m.check_options(1, "rw,nosuid,nodev,noexec")
        m.follow(m.sh("paxfs mount %s %s -o ro" % (state(1), mnt(1)), 32), "umount")
        m.sh("paxfs mount %s %s -o defaults" % (state(1), mnt(1)))
        m.check_options(1, "rw")


@test(up=False, verify=False)
def remedies_for_a_stopped_daemon_and_a_busy_port_work_in_every_role(c):
    with machine(c) as m:
        for k in VOTER, ARBITER, LEARNER:
            m.follow(m.paxfs(k, "config set reads leases"), "restart")
            m.follow(m.sh("paxfs fsck " + state(k), 2), "stop")
            with m.host.socket() as taken:
                taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                taken.bind(("127.0.0.%d" % k, 7601))
                taken.listen()
                m.follow(m.paxfs(k, "status", 3), "start")
                m.follow(m.remedy(k, "http_failed"), "config set http")
                m.await_end(k, "http_failed")
            m.follow(m.sh("paxfsd --foreground --state " + state(k), 1), "stop")
            m.follow(m.paxfs(k, "doctor", None), "start")


@test(up=False, verify=False)
def commands_on_a_fenced_host_name_the_fence_and_its_remedy_works(c):
    with machine(c) as m:
        m.sh("mkdir %s/d" % mnt(1))
        m.paxfs(1, "snapshot create s")
        for k in VOTER, LEARNER:
            m.mount_again(k, "-o nodev")
            m.paxfs(1, "fence n%d" % k)
            wait_until(lambda k=k: m.host.run("ls " + mnt(k), expect=None).code, 10, "the mount fails")
            for words, code in (("mount {state} {mnt}", 32), ("start --state {state}", 1), ("quota set {mnt}/d", 1),
                                ("snapshot restore s {mnt}/d", 1), ("notify on --state {state}", 1),
                                ("trace {mnt}/d", 1)):
                printed = m.sh("paxfs " + words.format(state=state(k), mnt=mnt(k)), code)
                check("n%d is fenced" % k in printed and not re.search("check the path|CAP_|not below", printed),
                      "%s: %s" % (words, printed))
            m.follow(m.remedy(k, "host_fenced"), "unfence", "umount", "mount")
            m.check_options(k, "rw,nodev")

        m.await_end(ARBITER, "host_fenced")
        m.paxfs(1, "fence n2")
        m.remedy(VOTER, "host_fenced")
        m.follow(m.remedy(ARBITER, "host_fenced"), "unfence")
        m.follow(m.sh("paxfs mount %s %s" % (state(VOTER), mnt(VOTER)), 32), "umount", "mount")
        m.check_options(VOTER, "rw,nodev")

        printed = m.paxfs(1, "fence n2")
        m.remedy(VOTER, "host_fenced")
        check("n2 is fenced" in m.sh("umount {1} && mount -t paxfs {0} {1}".format(state(VOTER), mnt(VOTER))),
              "mount(8) does not warn")
        m.follow(printed, "unfence")


@test(up=False, verify=False)
def the_advice_of_commands_works_in_every_role(c):
    with machine(c) as m:
        for k in VOTER, ARBITER, LEARNER:
            m.paxfs(1, "member add guest%d --learner" % k)
            listing = wait_until(lambda k=k: re.search("guest%d.*" % k, m.paxfs(k, "member ls")), 10, "the invitation")
            m.follow(listing[0], "member remove")
        for k in VOTER, LEARNER:
            m.follow(m.paxfs(k, "member promote nobody", 1), "member ls")
            m.follow(m.paxfs(k, "snapshot delete none", 1), "snapshot list")
            m.follow(m.sh("paxfs quota list " + mnt(k), 1), "quota list")
            m.follow(m.paxfs(k, "volume remove none", 1), "volume list")
            m.paxfs(k, "volume create v%d" % k)
            m.follow(m.paxfs(k, "volume remove v%d" % k), "volume undelete")
            m.follow(m.sh("cd {0} && paxfs umount {0}".format(mnt(k)), 1), "umount")
            m.sh("paxfs mount {0} {1} && umount {1}".format(state(k), mnt(k)))
            m.follow(m.sh("cat %s/*" % mnt(k)), "mount")
        for k, option in (LEARNER, "--learner"), (ARBITER, "--arbiter"):
            advice = m.paxfs(1, "member replace n%d n%d" % (k, k), 1)
            check(option in advice, advice)
            m.follow(advice, "member remove")
            wait_until(lambda k=k, option=option: option in m.paxfs(k, "status", None), 10, "the advice keeps the role")
            m.follow(advice, "member add")


@test(up=False)
def start_on_a_full_disk_says_that_the_host_is_suspended(c):
    prepare(c)
    fill(c)
    c.stop(3)
    printed = run(PAXFS, "start", "--state", c.state(3)).output
    check("disk_short" in printed and "3 of 3" not in printed, printed)
    free(c)
    c.start(3)


@test(up=False, verify=False)
def remedies_for_quotas_backups_and_bind_mounts_work(c):
    with machine(c) as m:
        for k in VOTER, LEARNER:
            directory = "%s/q%d" % (mnt(k), k)
            m.sh("mkdir {0} && head -c 99K /dev/zero >{0}/f && paxfs quota set {0} --bytes 64K --inodes 777".format(directory))
            advice = m.remedy(k, "quota_low").replace("DIR", directory).replace("SIZE", "1G")
            check("777" in m.follow(advice, "quota set", "quota list"), "the other limit was dropped")
            m.await_end(k, "quota_low")

            m.mount_again(k, "-o nodev")
            m.sh("mkdir -p /run/bound && mount --bind %s /run/bound && umount %s" % (directory, mnt(k)))
            advice = m.remedy(k, "mount_detached")
            m.sh("umount /run/bound")
            m.follow(advice, "mount")
            m.check_options(k, "rw,nodev")

        m.paxfs(LEARNER, "backup init /run/backups --keep daily=13")
        check("daily=13" in m.sh("paxfs backup init /run/backups --overdue-after 99"), "the rules were dropped")


@test(up=False, verify=False)
def an_arbiter_follows_the_advice_from_its_join_to_a_new_address(c):
    def set_address(m, advice, address):
        command = re.search(r"paxfs member set-addr n. \S+( --state '[^']*')?", advice)[0]
        return m.sh(command.replace("ADDR:PORT", address))

    with Network(c, 3) as network:
        first, second, arbiter = (Machine(host) for host in network.hosts)
        for m in first, second, arbiter:
            m.sh("mkdir -p %s %s %s" % (mnt(1), mnt(2), mnt(3)))
        advice = first.paxfs(1, "init --listen 127.0.0.1 --durable return")
        first.follow(advice, "start")
        set_address(first, advice, "10.0.0.1:7600")
        first.follow(advice, "mount")
        first.sh("ls /srv/shared")
        first.follow(advice, "ahead on")
        invitation = first.paxfs(1, "member add n2 --learner")
        second.follow(second.paxfs(2, re.search(r"paxfs (join \S+)", invitation)[1]), "mount")
        second.sh("ls /srv/shared")
        wait_until(lambda: "caught up" not in first.follow(invitation, "member promote", expect=None), 10, "n2 votes")
        invitation = first.paxfs(1, "member add n3 --arbiter")
        arbiter.follow(arbiter.paxfs(3, re.search(r"paxfs (join \S+)", invitation)[1]), "start")

        def await_arbiter(address):
            wait_until(lambda: re.search("(?s)%s +up.*3 of 3" % address, first.paxfs(1, "member ls")), 10,
                       "the arbiter votes at " + address)

        await_arbiter("10.0.0.3:7600")
        arbiter.sh("ip address flush dev eth0 && ip address add 10.0.0.13/24 dev eth0")
        advice = arbiter.remedy(3, "address_lost")
        check(ELSEWHERE in advice, advice)
        set_address(first, advice, "10.0.0.13:7600")
        await_arbiter("10.0.0.13:7600")
        arbiter.await_end(3, "address_lost")
        arbiter.paxfs(3, "stop")
        arbiter.sh("ip address flush dev eth0 && ip address add 10.0.0.23/24 dev eth0")
        set_address(first, set_address(arbiter, arbiter.paxfs(3, "status", 3), "10.0.0.23:7600"), "")
        await_arbiter("10.0.0.23:7600")
        arbiter.paxfs(3, "stop")
        arbiter.sh("ip address flush dev eth0 && ip address add 10.0.0.33/24 dev eth0")
        arbiter.paxfs(3, "start", 1)
        set_address(first, set_address(arbiter, arbiter.remedy(3, "address_lost"), "10.0.0.33:7600"), "")
        await_arbiter("10.0.0.33:7600")
