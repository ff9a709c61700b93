"""MooseFS with goal 3: one master, and a chunk server on each host."""
import re

from .hosts import HOSTS, SUBNET, address, on
from .processes import require, run
from .system import CLIENTS, REMOTE, Replicated, hide


class MooseFS(Replicated):
    def configure(self, name: str, **settings: object) -> str:
        path = self.directory / f"{name}.cfg"
        settings.update(WORKING_USER="root", WORKING_GROUP="root")
        path.write_text("".join(f"{key} = {value}\n" for key, value in settings.items()))
        return str(path)

    def tool(self, *command: str, file: str = "") -> str:
        return run(*on(CLIENTS[0]), *command, str(self.mount(CLIENTS[0]) / file))

    def start(self) -> None:
        hide("/etc/mfs", "/var/lib/mfs")
        master = self.directory / "master"
        master.mkdir()
        (master / "metadata.mfs").write_text("MFSM NEW")
        (master / "exports").write_text(f"{SUBNET} / rw,alldirs,admin,maproot=0:0\n")
        run(*on(REMOTE), "mfsmaster", "-c",
            self.configure("master", DATA_PATH=master, EXPORTS_FILENAME=master / "exports"), "start")
        for host in HOSTS:
            (self.data(host) / "chunks").mkdir(parents=True)
            (self.data(host) / "disks").write_text(f"{self.data(host)}/chunks\n")
            self.start_server(host)
        for host in CLIENTS:
            self.start_client(host)
        self.tool("mfssetgoal", "3")
        self.tool("mfssettrashtime", "0")

    def start_client(self, host: int) -> None:
        self.spawn_client(host, "mfsmount", "-f", "-H", address(REMOTE))

    def start_server(self, host: int) -> None:
        self.spawn("server", host, "mfschunkserver", "-f", "-c", self.configure(
            f"server{host}", DATA_PATH=self.data(host), HDD_CONF_FILENAME=self.data(host) / "disks",
            MASTER_HOST=address(REMOTE)), "start")

    def version(self) -> str:
        return run("mfsmaster", "-v").split()[1]

    def check_copies(self, file: str) -> None:
        report = self.tool("mfsfileinfo", "-c", file=file)
        copies = dict(re.findall(r"copy \d+: ([\d.]+):\d+ \(status:VALID.*checksum digest: (\w+)", report))
        require(len(copies) == len(HOSTS) and len(set(copies.values())) == 1, f"no three equal copies: {report}")
