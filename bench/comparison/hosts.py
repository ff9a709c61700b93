"""Three or more hosts, each with a network namespace and a host name, and the delayed network between them."""
import functools, json, socket, statistics, subprocess
from collections.abc import Sequence
from pathlib import Path

from .processes import MIB, Task, libc, now, require, run
from .sandbox import CLONE_NEWNET

HOSTS = (1, 2, 3)
SUBNET = "10.0.0.0/24"
IP_SHARE = 1500 / 1538 # of a full Ethernet frame
RELAY_SOURCE = Path(__file__).resolve().with_name("relay.c")


def address(host: int) -> str:
    return f"10.0.0.{host}"


def on(host: int) -> list[str]:
    """The prefix that runs a command on @host."""
    return ["nsenter", f"--net=/run/net{host}", f"--uts=/run/uts{host}"]


def bytes_sent(host: int) -> int:
    [link] = json.loads(run(*on(host), "ip", "-json", "-statistics", "link", "show", f"port{host}"))
    return int(link["stats64"]["tx"]["bytes"])


def socket_on(host: int) -> socket.socket:
    with open("/proc/self/ns/net") as own, open(f"/run/net{host}") as other:
        libc("setns", other.fileno(), CLONE_NEWNET)
        try:
            return socket.socket()
        finally:
            libc("setns", own.fileno(), CLONE_NEWNET)


def connect(source: int, target: int) -> tuple[socket.socket, socket.socket]:
    with socket_on(target) as listener:
        listener.bind((address(target), 0))
        listener.listen()
        near = socket_on(source)
        near.connect(listener.getsockname())
        return near, listener.accept()[0]


def round_trip_ms(count: int = 100) -> float:
    """The median time for one byte to reach a process on another host and return."""
    near, far = connect(1, 2)
    with near, far:
        echo = Task(lambda: sum(far.send(far.recv(1)) for _ in range(count)))
        times = []
        for _ in range(count):
            began = now()
            near.send(b"x")
            near.recv(1)
            times.append(now() - began)
        echo.result()
    return statistics.median(times) * 1000


def tcp_mib_per_s(targets: Sequence[int], mib: int) -> float:
    """The rate at which host 1 sends the same data to all @targets."""
    def drain(far: socket.socket) -> float:
        buffer = bytearray(MIB)
        for _ in range(mib):
            require(far.recv_into(buffer, MIB, socket.MSG_WAITALL) == MIB, "the TCP stream ended early")
        return now()

    pairs = [connect(1, target) for target in targets]
    receivers = [Task(functools.partial(drain, far)) for _, far in pairs]
    block, began = bytes(MIB), now()
    for _ in range(mib):
        for near, _far in pairs:
            near.sendall(block)
    return mib / (max(receiver.result() for receiver in receivers) - began)


class Network:
    """The relay limits the rate at which a host receives. A queueing discipline limits the rate at which it sends, so
    that TCP sees the queue and keeps it short, as with a network card."""

    def __init__(self, top: Path, mbit_per_s: int, hosts: Sequence[int] = HOSTS,
                 exceptions: dict[int, int] | None = None) -> None:
        """@exceptions has the Mbit/s of hosts with another rate."""
        rates = dict.fromkeys(range(1, max(hosts) + 1), mbit_per_s) | (exceptions or {})
        run("cc", "-O2", "-D_GNU_SOURCE", "-o", f"{top}/relay", str(RELAY_SOURCE))
        self.relay = subprocess.Popen([top / "relay", *map(str, rates.values())], stdin=subprocess.PIPE,
                                      stdout=subprocess.PIPE, bufsize=0)
        self.set_delay(0)
        for host in hosts:
            device = f"port{host}"
            for kind in "net", "uts":
                Path(f"/run/{kind}{host}").touch()
            run("unshare", *on(host)[1:], "hostname", f"host{host}")
            run("ip", "link", "set", device, "netns", f"/run/net{host}")
            run(*on(host), "ip", "address", "add", address(host) + "/24", "dev", device)
            run(*on(host), "ip", "link", "set", device, "txqueuelen", "10000", "up")
            run(*on(host), "ip", "link", "set", "lo", "up")
            # Debian's default. BBR would remember the previous round trip for 10 s after the delay has changed.
            run(*on(host), "ip", "route", "replace", SUBNET, "dev", device, "congctl", "cubic")
            if rates[host]:
                run(*on(host), "tc", "qdisc", "add", "dev", device, "root", "tbf",
                    "rate", f"{rates[host] * IP_SHARE:f}mbit", "burst", "96kb", "limit", "64mb")
        (top / "hosts").write_text("127.0.0.1 localhost\n" + "".join(f"{address(k)} host{k}\n" for k in hosts))
        run("mount", "-n", "--bind", f"{top}/hosts", "/etc/hosts")

    def set_delay(self, one_way_ms: float) -> None:
        assert self.relay.stdin and self.relay.stdout
        self.relay.stdin.write(b"%d\n" % round(one_way_ms * 1e6))
        require(self.relay.stdout.readline(), "the relay has exited")

    def set_round_trip(self, wanted_ms: float) -> float:
        """Adjust the delay until the measured round trip is within 2% of @wanted_ms. Return the last measurement."""
        delay_ms = wanted_ms / 2
        for _ in range(8):
            self.set_delay(delay_ms)
            measured_ms = Task(round_trip_ms).result()
            if abs(measured_ms - wanted_ms) <= 0.02 * wanted_ms:
                break
            delay_ms = max(0, delay_ms + (wanted_ms - measured_ms) / 2)
        return measured_ms
