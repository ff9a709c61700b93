"""Three servers that confirm a write only when it is durable, and a client that records the confirmations.

Each server stores a set of keys. store() returns whether the server has confirmed a key. It has no timeout, so that
a confirmation by an old instance is recorded however late it is."""
import base64, contextlib, http.client, itertools, json, os, subprocess, time, urllib.parse

from harness import check, free_port, run
from servers import ENVIRONMENT, Server, need_programs

STEP_S = 0.1 # the pause between two writes of a client


def ask(command, text=""):
    return subprocess.run(command, input=text, capture_output=True, text=True, env=ENVIRONMENT)


class Redis:
    NAME, PROGRAMS = "redis", ("redis-server", "redis-cli")
    LOCK, NEEDS_SCRIPT = "lock", True

    def __init__(self, k, home, data):
        self.data, self.socket = data, os.path.join(home, "socket")

    def command(self):
        return ["redis-server", "--port", "0", "--unixsocket", self.socket, "--dir", self.data,
                "--appendonly", "yes", "--appendfsync", "always"]

    def store(self, key):
        return ask(["redis-cli", "-s", self.socket, "sadd", "keys", key]).stdout == "1\n"

    def keys(self):
        return set(run("redis-cli", "-s", self.socket, "smembers", "keys").output.split())


class OpenLdap:
    """Its database, LMDB, uses shared mappings and fcntl locks."""
    NAME, PROGRAMS = "slapd", ("slapd", "ldapadd", "ldapsearch")
    LOCK, NEEDS_SCRIPT = "lock", True
    CONFIG = """include /etc/ldap/schema/core.schema
modulepath /usr/lib/ldap
moduleload back_mdb
database mdb
suffix ""
rootdn cn=admin
rootpw test
directory %s
"""

    def __init__(self, k, home, data):
        self.config = os.path.join(home, "slapd.conf")
        self.url = "ldapi://" + urllib.parse.quote(os.path.join(home, "socket"), safe="")
        self.login = ["-H", self.url, "-x", "-D", "cn=admin", "-w", "test"]
        with open(self.config, "w") as f:
            f.write(self.CONFIG % data)

    def command(self):
        return ["slapd", "-d", "none", "-f", self.config, "-h", self.url]

    def store(self, key):
        return ask(["ldapadd"] + self.login, "dn: o=%s\nobjectClass: organization\n" % key).returncode == 0

    def keys(self):
        found = run("ldapsearch", *self.login, "-LLL", "-b", "", "-s", "one", "o").output
        return {line[3:] for line in found.splitlines() if line.startswith("o: ")}


class Etcd:
    """A cluster of one member. It waits for the lock on its own database, and therefore runs without the script."""
    NAME, PROGRAMS = "etcd", ("etcd",)
    LOCK, NEEDS_SCRIPT = "member/snap/db", False

    def __init__(self, k, home, data):
        self.data, self.address, self.port = data, "127.0.0.%d" % k, free_port(k)

    def command(self):
        clients, peers = ("http://%s:%d" % (self.address, port) for port in (self.port, self.port + 1))
        return ["etcd", "--name=only", "--data-dir=" + self.data, "--initial-cluster=only=" + peers,
                "--listen-client-urls=" + clients, "--advertise-client-urls=" + clients,
                "--listen-peer-urls=" + peers, "--initial-advertise-peer-urls=" + peers]

    def _call(self, method, **fields):
        """Returns the reply, or None after an error."""
        body = json.dumps({name: base64.b64encode(value.encode()).decode() for name, value in fields.items()})
        with contextlib.closing(http.client.HTTPConnection(self.address, self.port)) as connection:
            with contextlib.suppress(OSError, http.client.HTTPException):
                connection.request("POST", "/v3/kv/" + method, body)
                reply = connection.getresponse()
                return json.load(reply) if reply.status == 200 else None

    def store(self, key):
        return self._call("put", key=key, value=key) is not None

    def keys(self):
        reply = self._call("range", key="\0", range_end="\0")
        check(reply, "etcd does not list its keys")
        return {base64.b64decode(entry["key"]).decode() for entry in reply.get("kvs", ())}


KINDS = Redis, OpenLdap, Etcd


def store_keys(program, prefix, path):
    with open(path, "a", buffering=1) as record:
        for number in itertools.count():
            key = "%s-%d" % (prefix, number)
            record.write("%s %s\n" % ("confirmed" if program.store(key) else "failed", key))
            time.sleep(STEP_S)


class Instance(Server):
    """A server of @kind on node @k, with a client that tries to store new keys for the whole test."""

    def __init__(self, c, k, services, kind, has_loop):
        need_programs(*kind.PROGRAMS)
        super().__init__(c, k, services.new(), kind.NAME)
        data = c.mnt(k, kind.NAME)
        os.makedirs(data, 0o700, exist_ok=True)
        self.program, self.lock = kind(k, self.home, data), os.path.join(data, kind.LOCK)
        self.script = self.when_active(self.lock, has_loop) if kind.NEEDS_SCRIPT else []
        self.record = self.write_file("record", "")
        self.client = services.new().process()
        self.client.begin(store_keys, self.program, "n%d" % k, self.record)

    def command(self):
        return self.script + self.program.command()

    def recorded(self, outcome):
        """The keys whose @outcome was "confirmed" or "failed"."""
        with open(self.record) as f:
            return {line.split()[1] for line in f if line.startswith(outcome) and line.endswith("\n")}
