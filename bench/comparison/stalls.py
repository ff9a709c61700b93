"""The longest step of a writer while a server on another host is killed, hangs or stops."""
import os, signal, time
from typing import NamedTuple

from .processes import now, require, retry
from .system import Replicated
from .workloads import PAGE, page

PAGES = 64
PAUSE_S = 0.01 # between writes, so that the writers of several systems do not compete for processors


class Fault(NamedTuple):
    label: str
    role: str
    signal_number: int


FAULTS = {
    "kill": Fault("Stall when a data server or paxfs follower is killed, s", "data server", signal.SIGKILL),
    "kill-leader": Fault("Stall when the paxfs leader is killed, s", "leader", signal.SIGKILL),
    "hang": Fault("Stall when a data server or paxfs follower hangs, s", "data server", signal.SIGSTOP),
    "hang-leader": Fault("Stall when the paxfs leader hangs, s", "leader", signal.SIGSTOP),
    "stop-leader": Fault("Stall when the paxfs leader stops cleanly, s", "leader", signal.SIGTERM),
}


class Stall(NamedTuple):
    seconds: float
    victim: int
    pids: list[int]
    contents: bytes


def measure(system: Replicated, fault: Fault, file: str, writes: int) -> Stall:
    """Overwrite and sync a page @writes times after the fault. The server stays down.

    Each step also touches the top directory. In paxfs that change is synchronous and waits for the read lease of a
    failed follower, which the write-behind changes alone would hide."""
    victim = system.victim(fault.role)
    pids = retry(lambda: system.server_pids(victim))
    top = system.mount(system.clients()[0])
    path = top / file
    path.parent.mkdir()
    pages = [page(0)] * PAGES
    with open(path, "xb", 0) as f:
        def write(number: int) -> float:
            time.sleep(PAUSE_S)
            pages[number % PAGES] = page(number)
            began = now()
            os.pwrite(f.fileno(), pages[number % PAGES], number % PAGES * PAGE)
            os.fdatasync(f)
            os.utime(top)
            return now() - began

        f.write(b"".join(pages))
        for i in range(writes // 2):
            write(i)
        for pid in pids[-1:] if fault.signal_number == signal.SIGTERM else pids: # a stopping daemon ends its supervisor
            os.kill(pid, fault.signal_number)
        longest = max(write(writes + i) for i in range(writes))
    return Stall(longest, victim, pids, b"".join(pages))


def recover(system: Replicated, fault: Fault, file: str, stall: Stall) -> None:
    """Bring the server back, and check that no write has been lost."""
    if fault.signal_number == signal.SIGSTOP:
        for pid in reversed(stall.pids):
            os.kill(pid, signal.SIGCONT)
    else:
        retry(lambda: system.start_server(stall.victim))
    system.await_replication()
    for host in system.clients():
        require((system.mount(host) / file).read_bytes() == stall.contents, f"host {host} reads wrong contents")
