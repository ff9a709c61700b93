"""The volume plugin of a node, and a client that calls it as Docker and podman do."""
import http.client, json, os, socket, subprocess, tempfile

from harness import BIN, PATIENCE, check, wait_end, wait_until

PODMAN_ID = "2f73349cfc4630255319c6c8dfc1b46a8996ace9d14d8e07563b165915918ec2"
PODMAN = {"Content-Type": "application/vnd.docker.plugins.v1.1+json"}


class Plugin:
    def __init__(self, c, k, timeout=55, programs=BIN):
        self.dir = tempfile.mkdtemp(prefix="docker", dir=c.dir)
        self.socket = os.path.join(self.dir, "sock")
        self.command = [os.path.join(programs, "paxfs-docker"), "--mount", c.mnt(k), "--socket", self.socket,
                        "--cache", os.path.join(self.dir, "cache"), "--timeout", str(timeout)]

    def __enter__(self):
        def is_listening():
            with socket.socket(socket.AF_UNIX) as s:
                return s.connect_ex(self.socket) == 0
        self.process = subprocess.Popen(self.command)
        wait_until(is_listening, 10, "the plugin listens")
        return self

    def __exit__(self, failure, *_):
        self.process.terminate()
        check(failure or wait_end(self.process, 10) == 0, "the plugin did not stop cleanly")

    def connect(self):
        s = socket.socket(socket.AF_UNIX)
        s.connect(self.socket)
        s.settimeout(60 * PATIENCE)
        return s

    def send(self, method, headers=(), **fields):
        """Returns the connection, for receive()."""
        connection = http.client.HTTPConnection("localhost")
        connection.sock = self.connect()
        connection.request("POST", "/VolumeDriver." + method, json.dumps(fields), dict(headers))
        return connection

    def receive(self, connection):
        with connection.getresponse() as response:
            return json.load(response)

    def attempt(self, method, headers=(), **fields):
        """The reply, whose field Err is empty after a success."""
        return self.receive(self.send(method, headers, **fields))

    def call(self, method, headers=(), **fields):
        reply = self.attempt(method, headers, **fields)
        check(not reply["Err"], "%s %s: %s" % (method, fields, reply["Err"]))
        return reply
