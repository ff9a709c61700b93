"""CephFS with pools of size 3 and ceph-fuse: one monitor, manager and metadata server, and an OSD on each host."""
import json, uuid
from typing import Any

from .hosts import HOSTS, SUBNET, address, on
from .processes import require, retry, run
from .system import CLIENTS, REMOTE, Replicated, hide

POOLS, GROUPS_PER_POOL = ("metadata", "data"), 16
CONFIGURATION = """[global]
fsid = {fsid}
mon host = v2:{monitor}:3300
public network = {subnet}
auth cluster required = none
auth service required = none
auth client required = none
run dir = {top}
admin socket = /run/ceph-$name-$pid
crash dir = {top}
log file = {top}/$name.log
mon cluster log file = {top}/cluster.log
mon data = {top}/monitor
mon data avail crit = 0
mgr data = {top}
mds data = {top}
osd data = {top}/host$id
osd pool default size = 3
osd pool default min size = 2
osd pool default pg autoscale mode = off
"""


class CephFS(Replicated):
    def program(self, name: str, *arguments: str) -> list[str]:
        return [name, "--conf", f"{self.directory}/ceph.conf", *arguments]

    def command(self, *arguments: str) -> Any:
        output = run(*on(REMOTE), *self.program("ceph", "--connect-timeout=30", "--format=json", *arguments))
        return json.loads(output.strip() or "null")

    def start(self) -> None:
        hide("/etc/ceph", "/var/lib/ceph", "/var/log/ceph")
        (self.directory / "ceph.conf").write_text(CONFIGURATION.format(
            fsid=uuid.uuid4(), monitor=address(REMOTE), subnet=SUBNET, top=self.directory))
        run(*on(REMOTE), *self.program("ceph-mon", "--id", "a", "--mkfs"))
        for daemon in "mon", "mgr", "mds":
            self.spawn(daemon, REMOTE, *self.program("ceph-" + daemon, "-f", "--id", "a"))
        for host in HOSTS: # BlueStore creates a sparse file in place of a disk
            identity = str(uuid.uuid4())
            self.command("osd", "new", identity, str(host))
            self.data(host).mkdir(exist_ok=True)
            run(*on(host), *self.program("ceph-osd", "--id", str(host), "--mkfs", "--osd-uuid", identity))
            self.start_server(host)
        for pool in POOLS:
            self.command("osd", "pool", "create", pool, str(GROUPS_PER_POOL))
        self.command("fs", "new", "bench", *POOLS)
        retry(self.check_groups)
        for host in CLIENTS:
            self.spawn_client(host, *self.program("ceph-fuse", "-f"))

    def start_server(self, host: int) -> None:
        self.spawn("server", host, *self.program("ceph-osd", "-f", "--id", str(host)))

    def version(self) -> str:
        return run("ceph-osd", "--version").partition(" (")[0]

    def check_groups(self) -> None:
        groups = self.command("pg", "ls").get("pg_stats", [])
        require(len(groups) >= len(POOLS) * GROUPS_PER_POOL, "placement groups are missing")
        for group in groups:
            check_group(group)

    def check_copies(self, file: str) -> None:
        """The manager's list is some seconds old, so the primary OSD of @file is queried too."""
        self.check_groups()
        first_object = f"{(self.mount(CLIENTS[0]) / file).stat().st_ino:x}.00000000"
        check_group(self.command("pg", self.command("osd", "map", "data", first_object)["pgid"], "query"))


def check_group(group: Any) -> None:
    require(group["state"].startswith("active+clean") and set(group["acting"]) == set(HOSTS),
            f"a placement group is {group['state']} on hosts {group['acting']}")
