"""Delays a request of an administrative command."""
import concurrent.futures, os, select, socket

from harness import check
from outages import paxfs


def run_late(c, line, marker, meanwhile, expect=0):
    """Runs @line on n1, and delays its request that contains @marker until @meanwhile has returned."""
    path, moved, delayed = c.state(1, "admin.sock"), c.state(1, "moved.sock"), []

    def relay(client):
        with client, socket.socket(socket.AF_UNIX) as daemon:
            daemon.connect(moved)
            while True:
                source = select.select([client, daemon], [], [])[0][0]
                data = source.recv(1 << 16)
                if not data:
                    return
                if source is client and marker in data and not delayed:
                    delayed.append(meanwhile())
                (daemon if source is client else client).sendall(data)

    os.rename(path, moved)
    try:
        with concurrent.futures.ThreadPoolExecutor() as pool, socket.socket(socket.AF_UNIX) as listener:
            listener.bind(path)
            listener.listen()
            command = pool.submit(paxfs, c, 1, *line.split(), expect=expect)
            while not command.done():
                if select.select([listener], [], [], 0.01)[0]:
                    relay(listener.accept()[0])
    finally:
        os.rename(moved, path)
    output = command.result().output
    check(delayed, "%s: no request was delayed" % line)
    return delayed[0], output
