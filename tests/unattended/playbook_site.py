"""Machines with systemd, of which one runs the commands of docs/AUTOMATION.md with Ansible, over ssh and sudo."""
import contextlib, glob, os, re, shlex, threading

from failover_recipes import code_blocks
from harness import REPOSITORY, check, wait_until
from machines import run_on_all
from packages import network, package

PAGE = "AUTOMATION.md"
INVENTORY, SET_UP = code_blocks("Setting up", PAGE)
MAKE_KEY, CREATE = SET_UP.splitlines()
APPLY, REPLACE, UPGRADE, USER_DATA = (code_blocks(heading, PAGE)[0].strip() for heading in (
    "Adding a host", "Replacing a host", "Upgrading and rebooting", "cloud-init"))

CONTROLLER = """set -e
ssh-keygen -q -t ed25519 -N '' -f /root/test-key
for k in 1 2 3 4; do printf 'Host web%d\n HostName 10.0.0.%d\n' $k $k; done >ssh.conf
printf 'Host *\n User deploy\n IdentityFile /root/test-key\n StrictHostKeyChecking accept-new\n' >>ssh.conf
printf ' UserKnownHostsFile /root/known\n' >>ssh.conf
printf '[defaults]\ntimeout=60\n[ssh_connection]\nssh_common_args=-F /root/ssh.conf\n' >ansible.cfg
cat test-key.pub
"""
# Ansible recognizes a reboot by the boot ID, which the machines would share with the real kernel.
# The wrapper records the arguments that paxfs may erase before they are sampled.
HOST = r"""set -e
rm -f paxfs.deb later.deb /etc/ssh/ssh_host_* /var/lib/apt/lists/*_*
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
useradd -m deploy
echo %s | install -D /dev/stdin ~deploy/.ssh/authorized_keys
echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy
install /dev/stdin /usr/local/sbin/paxfs <<'END'
#!/bin/sh
echo "$*" >>/root/arguments
exec /usr/sbin/paxfs "$@"
END
cat >/etc/systemd/system/boot-id.service <<'END'
[Unit]
Before=ssh.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'cd /proc/sys/kernel/random; cat uuid >/run/boot-id; mount --bind /run/boot-id boot_id'
[Install]
WantedBy=multi-user.target
END
mkdir /var/log/journal && journalctl --flush
systemctl enable --now boot-id ssh
"""
ERASE = "paxfs stop && rm -r /var/lib/paxfs && sed -i /paxfs/d /etc/fstab"


class Site:
    """The machine that runs Ansible, the hosts of the inventory, and a spare host."""

    def __init__(self, machines):
        self.machines = machines
        *self.hosts, self.spare, self.controller = machines
        self.output, self.arguments = "", set()
        for machine in machines:
            machine.await_boot()
        run_on_all(machines[:-1], HOST % shlex.quote(self.controller.run(CONTROLLER).output))
        self.controller.put(os.path.join(REPOSITORY, "packaging/ansible/paxfs.yml"), "paxfs.yml")
        self.controller.run("echo %s >inventory && %s" % (shlex.quote(INVENTORY), MAKE_KEY))
        self.controller.run("sed -i s/=paxfs.tar.gz/=paxfs.deb/ inventory") # the last test uses the archive
        self.key = self.controller.run("cat paxfs.key").output.strip()

    def sample_arguments(self, done):
        while not done.wait(0.2):
            for machine in self.machines:
                for path in glob.glob("/proc/%d/root/proc/[0-9]*/cmdline" % machine.inside().pid):
                    with contextlib.suppress(OSError), open(path, errors="replace") as f:
                        self.arguments.add(f.read())

    def play(self, command, refusal=None):
        """Returns the names of the changed hosts. With @refusal, the last task must fail and print that text."""
        done = threading.Event()
        sampler = threading.Thread(target=self.sample_arguments, args=(done,))
        sampler.start()
        try:
            result = self.controller.run("LC_ALL=C.UTF-8 ANSIBLE_VERBOSITY=3 " + command, timeout=900, expect=None)
        finally:
            done.set()
            sampler.join()
        self.output += result.output
        last = result.output.split("\nTASK ")[-1]
        check(result.code != 0 and refusal in last if refusal else result.code == 0,
              "%s: exit %d: %s" % (command, result.code, re.sub(r"(?m)^<.*\n", "", last)))
        return re.findall(r"^(web\d) +: ok=\d+ +changed=[1-9]", last, re.M)

    def members(self):
        return {member["name"]: member["node_id"] for member in self.hosts[1].status()["members"]}

    def boots(self):
        return [host.inside().pid for host in self.hosts]

    def versions(self):
        return run_on_all(self.hosts, "dpkg-query --show paxfs")

    def check_cluster(self):
        for host in self.hosts:
            wait_until(lambda: host.status()["membership"]["voters_up"] == len(self.hosts), 60, "all hosts vote")
            host.run("paxfs status --wait 60 && grep -x kept /srv/shared/file && findmnt --fstab /srv/shared && "
                     "paxfs snapshot schedule | grep 'hourly.*24'", timeout=90)


@contextlib.contextmanager
def site(c):
    with package(c) as path, network(5, path) as machines:
        yield Site(machines)
