"""Prometheus removes its lock file after it has unlocked and closed it, so the removal follows the end of its fence.
It then also writes the records that the fence has refused."""
import contextlib, http.client, json, os, struct, time

import outages
from harness import check, free_port, run, test, wait_until
from servers import Server, await_return, lock_states, need_programs, showing_output
from services import Services

SAMPLES_PER_STEP = 20


def varint(number):
    digits = [number >> shift & 0x7f for shift in range(0, number.bit_length() or 1, 7)]
    return bytes(digit | 0x80 for digit in digits[:-1]) + bytes(digits[-1:])


def nested(tag, *parts):
    """A length-delimited field of Protocol Buffers."""
    content = b"".join(parts)
    return varint(8 * tag + 2) + varint(len(content)) + content


def write_request(name):
    """A WriteRequest with one sample of the series probe{id=@name}, in Snappy's format but not compressed."""
    labels = [nested(1, nested(1, label), nested(2, value))
              for label, value in ((b"__name__", b"probe"), (b"id", name.encode()))]
    sample = nested(2, struct.pack("<BdB", 8 * 1 + 1, 1.0, 8 * 2), varint(time.time_ns() // 10**6))
    message = nested(1, *labels, sample)
    return varint(len(message)) + b"".join(b"\0%c" % byte for byte in message) # literals of one byte


class Prometheus(Server):
    def __init__(self, c, k, services):
        need_programs("prometheus")
        super().__init__(c, k, services.new("prometheus.service"), "prometheus")
        self.address, self.port = "127.0.0.%d" % k, free_port(k)

    def command(self):
        # Only Debian's build has this option, and it takes no lock without it.
        locking = [word for word in run("prometheus", "--help").output.split() if word == "--storage.tsdb.use-lockfile"]
        return ["prometheus", "--config.file=" + self.write_file("config.yml", ""),
                "--storage.tsdb.path=" + self.c.mnt(self.k, "tsdb"), "--web.enable-remote-write-receiver",
                "--web.listen-address=%s:%d" % (self.address, self.port)] + locking

    def request(self, path, body=None):
        """Returns the body of the reply, or None after an error."""
        with contextlib.closing(http.client.HTTPConnection(self.address, self.port, timeout=120)) as connection:
            with contextlib.suppress(ConnectionError):
                connection.request("POST" if body else "GET", path, body)
                reply = connection.getresponse()
                return reply.read() if reply.status < 300 else None

    def is_ready(self):
        return self.request("/-/ready") is not None

    def serve(self):
        self.start()
        self.await_running(self.is_ready, "is ready")

    def offer(self, prefix):
        """Send new samples. Returns the names of those that were confirmed."""
        names = ("%s-%d" % (prefix, number) for number in range(SAMPLES_PER_STEP))
        return {name for name in names if self.request("/api/v1/write", write_request(name)) is not None}

    def store(self, prefix):
        names = self.offer(prefix)
        check(len(names) == SAMPLES_PER_STEP, "%s has refused samples" % self.name)
        return names

    def samples(self):
        reply = json.loads(self.request("/api/v1/query?query=last_over_time(probe[1h])"))
        return {series["metric"]["id"] for series in reply["data"]["result"]}


@test()
def an_old_prometheus_cannot_remove_the_lock_file_of_its_successor(c):
    outages.prepare(c)
    lock = c.mnt(3, "tsdb", "lock")
    with Services() as services:
        old, new = (Prometheus(c, k, services) for k in (1, 2))
        with showing_output(old, new):
            old.serve()
            confirmed = old.store("before")
            run("sync", "-d", c.mnt(1, "tsdb")) # Prometheus confirms samples without fsync
            with outages.cut(c, 1):
                wait_until(lambda: lock_states(c, 1, by=3) == {"silent"}, outages.EXPIRY_S, "the lock is silent")
                new.serve()
                confirmed |= new.store("during")
            inode = os.stat(lock).st_ino
            await_return(c, 1, services)
            confirmed |= old.offer("fenced")
            old.stop()
            check(os.path.exists(lock) and os.stat(lock).st_ino == inode,
                  "the old instance has removed the lock file of its successor")

            old.start()
            wait_until(lambda: old.exit_code() is not None or old.is_ready(), 30, "the restarted instance decides")
            check(old.exit_code(), "the restarted instance was not refused")
            check("lock DB directory: resource temporarily unavailable" in old.output(),
                  "the restarted instance has failed for a reason other than the lock")
            old.stop()
            confirmed |= new.store("after")

            new.stop()
            old.serve()
            confirmed |= old.store("back")
            lost = confirmed - old.samples()
            check(not lost, "%d of %d samples are lost, such as %s" % (len(lost), len(confirmed), sorted(lost)[:5]))
            old.stop()
            check(not os.path.exists(lock), "an instance that has kept its lock cannot remove the lock file")
