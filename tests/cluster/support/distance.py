"""Places one node of a cluster at a distance. Not every kernel has netem, so the node's connections are redirected
to a process that delays their data."""
import asyncio, contextlib, multiprocessing, socket, time

from harness import run

MARK = 0x70617866 # on the relay's own connections, which are not redirected
BLOCKS_MAX = 512  # in flight on one connection, of up to 256 KiB each


class Distance:
    """Enter it before node @k starts. Cluster.heal() ends the redirection of new connections."""
    def __init__(self, c, k, round_trip_ms=30):
        context = multiprocessing.get_context("fork")
        self.c, self.k = c, k
        self.round_trip_ms = context.RawValue("d", round_trip_ms) # may be changed at any time
        self.listeners = [socket.create_server(("127.0.0.%d" % n, 0)) for n in range(1, max(k, c.nodes) + 1)]
        self.process = context.Process(target=lambda: asyncio.run(self._serve()), daemon=True)

    def __enter__(self):
        commands = ["add table ip %s" % self.c.table,
                    "add chain ip %s distance { type nat hook output priority 0 ; }" % self.c.table]
        for n, listener in enumerate(self.listeners, 1):
            address, port = listener.getsockname()
            sender = "" if n == self.k else "ip saddr 127.0.0.%d" % self.k
            commands.append("add rule ip %s distance %s ip daddr %s tcp dport %d meta mark != %d dnat to %s:%d"
                            % (self.c.table, sender, address, self.c.port, MARK, address, port))
        run("nft", "; ".join(commands))
        self.process.start()
        return self

    def __exit__(self, *_):
        self.c.heal()
        self.process.kill()
        self.process.join()
        for listener in self.listeners:
            listener.close()

    async def _serve(self):
        servers = [await asyncio.start_server(self._relay, sock=listener, limit=1 << 20) for listener in self.listeners]
        await servers[0].serve_forever()

    async def _relay(self, reader, writer):
        writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        onward = socket.socket()
        onward.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, MARK)
        onward.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        onward.bind((writer.get_extra_info("peername")[0], 0))
        if onward.connect_ex((writer.get_extra_info("sockname")[0], self.c.port)):
            onward.close()
            writer.close()
            return
        onward_reader, onward_writer = await asyncio.open_connection(sock=onward, limit=1 << 20)
        await asyncio.gather(self._carry(reader, onward_writer), self._carry(onward_reader, writer))

    async def _carry(self, reader, writer):
        room, previous = asyncio.Semaphore(BLOCKS_MAX), None

        async def deliver(block, due, before):
            if before:
                await before
            await asyncio.sleep(due - time.monotonic())
            with contextlib.suppress(OSError):
                if not writer.is_closing():
                    writer.write(block)
                    await writer.drain()
            room.release()

        with contextlib.suppress(OSError):
            while await room.acquire() and (block := await reader.read(256 << 10)):
                previous = asyncio.create_task(
                    deliver(block, time.monotonic() + self.round_trip_ms.value / 2000, previous))
        if previous:
            await previous
        writer.close()
