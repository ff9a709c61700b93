"""The interface of a measured filesystem, and the local disk as the reference.

The methods run in short-lived child processes, so they keep their state in files."""
import abc, functools, os, subprocess, uuid
from pathlib import Path

from .hosts import on
from .processes import require, retry, run

CLIENTS = (1, 2)
REMOTE = 3 # the host without a client: it has the metadata servers, and the data server that fails


def hide(*directories: str) -> None:
    """Cover the directories of a real installation, in this mount namespace only."""
    for directory in filter(os.path.isdir, directories):
        run("mount", "-n", "-t", "tmpfs", "none", directory)


class System(abc.ABC):
    roles: tuple[str, ...] = () # of its servers

    def __init__(self, name: str, directory: Path) -> None:
        self.name, self.directory = name, directory
        directory.mkdir()

    @abc.abstractmethod
    def start(self) -> None:
        """Create the filesystem, and mount it on the clients."""

    @abc.abstractmethod
    def version(self) -> str:
        """The text that identifies the software."""

    def clients(self) -> tuple[int, int]:
        return CLIENTS

    def mount(self, host: int) -> Path:
        return self.directory.parent / "mnt" / f"{self.directory.name}-{host}"

    def await_replication(self) -> None:
        """Wait until a new file from each client has all its copies."""

    def calls(self, host: int) -> int:
        """The number of calls on @host that have changed, synced or locked a file, or 0 if they are not counted."""
        return 0

    def last_change(self) -> int:
        """The position of the latest change in the system's log, or 0 if it is not reported."""
        return 0

    def has_stored(self, change: int) -> bool:
        """No host still defers a write for the changes up to the position @change."""
        return True


class Local(System):
    def start(self) -> None:
        self.mount(CLIENTS[0]).mkdir()

    def version(self) -> str:
        kind = run("findmnt", "-no", "FSTYPE", "-T", str(self.directory)).split()[-1]
        return f"{kind} of Linux {os.uname().release}"

    def mount(self, host: int) -> Path:
        return self.directory / "files"


class Replicated(System):
    roles: tuple[str, ...] = ("data server",)

    @abc.abstractmethod
    def check_copies(self, file: str) -> None:
        """Fail unless all servers are up, and each has a current copy of @file, a path relative to the mount."""

    @abc.abstractmethod
    def start_server(self, host: int) -> None:
        """Start the data server of @host on its existing data."""

    def server_pids(self, host: int) -> list[int]:
        return [self.pid("server", host)]

    def data(self, host: int) -> Path:
        return self.directory / f"host{host}"

    def victim(self, role: str) -> int:
        """A host with a server in @role. It is never the first client."""
        return REMOTE

    def spawn(self, name: str, host: int, *command: str) -> None:
        """Start a program that stays in the foreground."""
        with open(self.directory / f"{name}{host}.log", "a") as log:
            process = subprocess.Popen([*on(host), *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                       start_new_session=True)
        (self.directory / f"{name}{host}.pid").write_text(str(process.pid))

    def pid(self, name: str, host: int) -> int:
        return int((self.directory / f"{name}{host}.pid").read_text())

    def spawn_client(self, host: int, *command: str) -> None:
        self.mount(host).mkdir()
        self.spawn("client", host, *command, str(self.mount(host)))
        retry(lambda: require(os.path.ismount(self.mount(host)), f"the client on host {host} did not mount"))

    def stop_client(self, host: int) -> None:
        retry(lambda: run("umount", "-n", str(self.mount(host))))
        self.mount(host).rmdir()

    def await_replication(self) -> None:
        def probe(host: int) -> None:
            file = f"probe-{uuid.uuid4()}"
            with open(self.mount(host) / file, "xb", 0) as f:
                f.write(os.urandom(1 << 16))
                os.fsync(f)
            self.check_copies(file)

        for host in self.clients():
            retry(functools.partial(probe, host))
