"""The service with a standby from docs/FAILOVER.md, on any machine that has the method run()."""
import json, shlex

from failover_recipes import code_blocks


def add_service(machine, commands=None):
    """Starts app@srv-shared with @commands, or else with those of the manual."""
    unit, current = code_blocks("Active and standby with systemd")[:2]
    machine.run("set -e; printf %%s %s >/etc/systemd/system/app@.service; "
                "printf '#!/bin/sh\\nexec sleep infinity\\n' | install -D /dev/stdin /usr/local/bin/app\n%s"
                % (shlex.quote(unit), commands or current))


def roles(machine):
    """The state of the service's lock on each member that has requested it."""
    result = machine.run("paxfs locks --json", expect=None)
    locks = json.loads(result.output.splitlines()[-1])["locks"] if result.code == 0 else []
    return {lock["host"]: lock["state"] for lock in locks}


def separate(machine, folder, options="bind"):
    """Makes the empty @folder a mount in /etc/fstab, so that systemd reads its units without it."""
    machine.run("mkdir -p /disk{0} {0} && echo '/disk{0} {0} none {1}' >>/etc/fstab && systemctl daemon-reload && "
                "mount {0}".format(folder, options))
