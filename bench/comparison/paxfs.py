"""paxfs with three voters. The clients are the two followers."""
import json, re
from collections.abc import Sequence
from pathlib import Path

from .hosts import HOSTS, address, on
from .processes import require, retry, run
from .system import Replicated

COUNTED = {"copy_file_range", "create", "fallocate", "flock", "fsync", "fsyncdir", "link", "mkdir", "mknod",
           "removexattr", "rename", "rmdir", "setattr", "setlk", "setlkw", "setxattr", "symlink", "unlink", "write"}


class Paxfs(Replicated):
    roles = ("data server", "leader")

    def __init__(self, name: str, directory: Path, programs: Path, port: int, init_options: Sequence[str] = (),
                 is_local: bool = False, mount_options: Sequence[str] = (), notifies: bool = False) -> None:
        """With @is_local, the nodes use the loopback device instead of the delayed network."""
        super().__init__(name, directory)
        self.program, self.port = str(programs / "paxfs"), port
        self.init_options, self.is_local, self.mount_options = init_options, is_local, mount_options
        self.notifies, self.is_relaxed = notifies, "relaxed" in mount_options

    def run_on(self, host: int, *arguments: str) -> str:
        return run(*([] if self.is_local else on(host)), self.program, *arguments)

    def address(self, host: int) -> str:
        return f"127.0.0.{host}" if self.is_local else address(host)

    def data(self, host: int) -> Path:
        return self.directory / f"n{host}"

    def state(self, host: int) -> str:
        return str(self.data(host))

    def command(self, host: int, *arguments: str) -> str:
        return self.run_on(host, *arguments, "--state", self.state(host))

    def start(self) -> None:
        members = ",".join(f"n{host}={self.address(host)}:{self.port}" for host in HOSTS)
        key: list[str] = []
        for host in HOSTS:
            output = self.command(host, "init", "--cluster", members, "--name", f"n{host}", *key, *self.init_options)
            if not key and (printed := re.search(r"--key \S+", output)):
                key = printed[0].split()
        for host in HOSTS:
            self.start_server(host)
        retry(lambda: self.command(HOSTS[0], "upgrade", "finish")) # 0.6.0 can stay at feature level 1 for a minute
        for host in HOSTS if self.notifies else ():
            self.command(host, "notify", "on")
        if self.is_relaxed:
            retry(self.check_relaxed, 20)

    def check_relaxed(self) -> None:
        members = json.loads(self.command(HOSTS[0], "status", "--json"))["members"]
        require(all(member["relaxed"] for member in members), "the option relaxed is not in effect on all hosts")

    def start_server(self, host: int) -> None:
        self.run_on(host, "mount", self.state(host), str(self.mount(host)), *self.mount_options)

    def join(self, host: int, kind: str) -> None:
        """Add @host as a member of @kind, "light" or "learner", without starting it."""
        invitation = self.command(HOSTS[0], "member", "add", f"n{host}", f"--{kind}", "--json")
        self.command(host, "join", json.loads(invitation)["token"], "--listen", f"{self.address(host)}:{self.port}")

    def start_client(self, host: int) -> None:
        self.start_server(host)

    def stop_client(self, host: int) -> None:
        self.command(host, "stop")

    def server_pids(self, host: int) -> list[int]:
        """The supervisor fails too. Otherwise it would restart a killed daemon immediately."""
        daemon = json.loads(run(self.program, "status", "--json", "--state", self.state(host), accept=1))["node"]["pid"]
        parent = int(re.findall(r"PPid:\s*(\d+)", Path(f"/proc/{daemon}/status").read_text())[0])
        require(Path(f"/proc/{parent}/comm").read_text() == "paxfs-holder\n", "the daemon has no paxfs-holder")
        return [parent, daemon]

    def version(self) -> str:
        return run(self.program, "--version").strip()

    def metrics(self, host: int) -> str:
        return (self.mount(host) / ".paxfs/metrics").read_text()

    def cache_metric(self, host: int, name: str) -> float:
        found = re.findall(rf"^paxfs_cache_{name} (\S+)$", self.metrics(host), re.MULTILINE)
        require(found, f"paxfs_cache_{name} is missing; use a build that has light members")
        return float(found[0])

    def leader(self) -> int:
        leaders = [host for host in HOSTS if "\npaxfs_leader 1\n" in self.metrics(host)]
        require(len(leaders) == 1, f"{len(leaders)} hosts are leaders")
        return leaders[0]

    def clients(self) -> tuple[int, int]:
        first, second = sorted(set(HOSTS) - {retry(self.leader)})
        return first, second

    def victim(self, role: str) -> int:
        return retry(self.leader) if role == "leader" else self.clients()[1]

    def calls(self, host: int) -> int:
        counts = re.findall(r'paxfs_operation_duration_seconds_count\{operation="(\w+)"\} (\d+)', self.metrics(host))
        return sum(int(count) for operation, count in counts if operation in COUNTED)

    def slots(self, state: str) -> list[int]:
        reports = (run(self.program, "status", "--json", "--state", self.state(host), accept=1) for host in HOSTS)
        return [json.loads(report)["slot_" + state] for report in reports]

    def last_change(self) -> int:
        return max(self.slots("decided"))

    def has_stored(self, change: int) -> bool:
        return min(self.slots("checkpointed")) >= change

    def check_copies(self, file: str) -> None:
        result = json.loads(self.command(self.leader(), "verify", "--json"))
        require(result["equal"] and len(result["members"]) == len(HOSTS), f"paxfs verify: {result}")
        require(len({(self.mount(host) / file).read_bytes() for host in HOSTS}) == 1, f"the copies of {file} differ")
