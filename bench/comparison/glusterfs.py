"""GlusterFS with `replica 3` and default options: a management daemon and a brick on each host."""
import re
from functools import partial

from .hosts import HOSTS, address
from .processes import require, retry, run
from .system import CLIENTS, Replicated

VOLUME = "bench"
# The machine's own glusterd.vol could name the state of a real installation.
MANAGEMENT = """volume management
    type mgmt/glusterd
    option working-directory /var/lib/glusterd
    option transport-type socket
    option transport.socket.keepalive-time 10
    option transport.socket.keepalive-interval 2
    option transport.socket.listen-port 24007
    option event-threads 1
    option ping-timeout 0
end-volume
"""
# glusterd has fixed paths, so each one gets its own mount namespace.
GLUSTERD = """cd "$0"
mkdir -p lib log run/gluster
mount -n --bind lib /var/lib/glusterd
mount -n --bind log /var/log/glusterfs
mount -n --bind run /run
exec glusterd --no-daemon --volfile "$0/../glusterd.vol"
"""


class GlusterFS(Replicated):
    def command(self, *arguments: str) -> str:
        return run("nsenter", "--net", "--uts", "--mount", "--target", str(self.pid("glusterd", HOSTS[0])),
                   "gluster", "--mode=script", *arguments)

    def start(self) -> None:
        (self.directory / "glusterd.vol").write_text(MANAGEMENT)
        for host in HOSTS:
            self.data(host).mkdir(exist_ok=True)
            self.spawn("glusterd", host, "unshare", "--mount", "sh", "-ec", GLUSTERD, str(self.data(host)))
        retry(lambda: require(all((self.data(host) / "run/glusterd.socket").exists() for host in HOSTS),
                              "glusterd did not start"))
        for host in HOSTS[1:]:
            retry(partial(self.command, "peer", "probe", address(host)))
        retry(lambda: require(self.command("peer", "status").count("Peer in Cluster (Connected)") == 2,
                              "the peers did not connect"))
        bricks = [f"{address(host)}:{self.data(host)}/brick" for host in HOSTS]
        retry(lambda: self.command("volume", "create", VOLUME, "replica", "3", *bricks, "force"))
        self.command("volume", "start", VOLUME)
        for host in CLIENTS:
            self.start_client(host)

    def start_client(self, host: int) -> None:
        self.spawn_client(host, "glusterfs", "--no-daemon", "--log-file=/dev/stderr", "--volfile-id=" + VOLUME,
                          "--volfile-server=" + address(host if host in HOSTS else HOSTS[0]))
        retry(lambda: self.check_connections(host))

    def start_server(self, host: int) -> None:
        self.command("volume", "start", VOLUME, "force")

    def server_pids(self, host: int) -> list[int]:
        [file] = self.data(host).glob(f"run/gluster/vols/{VOLUME}/*.pid")
        return [int(file.read_text())]

    def version(self) -> str:
        return run("glusterfs", "--version").splitlines()[0]

    def check_connections(self, *clients: int) -> None:
        for host in clients:
            state = (self.mount(host) / f".meta/graphs/active/{VOLUME}-replicate-0/private").read_text()
            require(len(re.findall(r"^child_up\[\d\] = 1", state, re.MULTILINE)) == len(HOSTS),
                    f"the client on host {host} is not connected to all bricks")

    def check_copies(self, file: str) -> None:
        self.check_connections(*CLIENTS)
        contents = (self.mount(CLIENTS[0]) / file).read_bytes()
        for host in HOSTS:
            require((self.data(host) / "brick" / file).read_bytes() == contents, f"{file} differs on host {host}")
