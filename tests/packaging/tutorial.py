"""Follow docs/TUTORIAL.md on three machines with systemd: type each command, and compare its output."""
import os, re

import hosts
from harness import REPOSITORY, Failed, check, wait_until

# The steps that the tutorial describes in bold type instead of as commands. All are on web1.
MANUAL_STEPS = {
    "Disconnect `web1` from the network": "ip link set eth0 down",
    "Reconnect `web1`": "ip link set eth0 up",
    "Mount the backup disk on `/mnt/backup`":
        "echo 'backup /mnt/backup tmpfs X-mount.mkdir' >>/etc/fstab && mount /mnt/backup",
}


def read_steps():
    """Yield (prompt, command, expected output) in the order of the page."""
    with open(os.path.join(REPOSITORY, "docs", "TUTORIAL.md")) as f:
        page = f.read()
    for manual, block in re.findall(r"^\*\*(.*?)\*\*|^```console\n(.*?)^```", page, re.M | re.S):
        if manual:
            yield "web1", MANUAL_STEPS[manual], "..."
        before, *parts = re.split(r"^(\w+)# (.*)\n", block, flags=re.M)
        check(not before, "a console block does not start with a prompt: %s" % before)
        yield from zip(parts[0::3], parts[1::3], parts[2::3])


def matches(expected, output):
    """`...` matches any text. Spacing, slots, times and sizes can differ."""
    def normalize(text):
        return " ".join(re.sub(r"slot \d+|\d{8}T\d{6}Z|[\d.]+ KiB", "VARIES", text).split())
    return re.fullmatch(".*".join(re.escape(normalize(part)) for part in expected.split("...")), normalize(output))


def type_command(machine, command, expected):
    """Returns the output. A reader repeats `paxfs status` until it shows the latest event."""
    outputs = []

    def attempt(**options):
        outputs.append(machine.run(command, timeout=300, **options).output)
        return matches(expected, outputs[-1])
    try:
        if command == "paxfs status":
            wait_until(lambda: attempt(expect=None), 90, "the status is as printed")
        else:
            check(attempt(), "the output is not as printed")
    except Failed:
        print("# %s\n%s---- the tutorial has\n%s" % (command, "".join(outputs[-1:]), expected))
        raise
    return outputs[-1]


def follow(cluster, archive):
    prompts = {"all": cluster}
    for number, machine in enumerate(cluster, 1):
        prompts["web%d" % number] = [machine]
        machine.await_boot()
        machine.run("nsenter --target 1 --uts hostname web%d" % number)
        machine.put(archive, os.path.basename(archive))
    invitations = []
    for prompt, command, expected in read_steps():
        for machine in prompts[prompt]:
            typed = invitations.pop(0) if command == "paxfs join TOKEN" else command
            invitations += hosts.joining_lines(type_command(machine, typed, expected))

    first = cluster[0]
    timer = "paxfs-backup@mnt-backup-paxfs.timer"
    first.run("systemctl is-active {0} && systemctl start $(systemctl show -P Unit {0})".format(timer))
    first.run("ls /mnt/backup/paxfs/000001-002-*-incr.pax && paxfs verify")
