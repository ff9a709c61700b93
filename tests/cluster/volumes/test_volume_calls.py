"""Calls to the volume plugin and the CSI driver that meet an outage, are abandoned, or are too many or too large."""
import contextlib, os, resource, shutil, signal, socket, struct

from csi_driver import ONCE, Driver
from docker_client import PODMAN, PODMAN_ID, Plugin
from harness import PATIENCE, PAXFS, check, mounts_below, run, test, wait_until

DATA, HEADERS, RST_STREAM, SETTINGS, PING = 0, 1, 3, 4, 6
END_STREAM, END_HEADERS = 1, 4
CANCEL = 8
DEFAULT_TIMEOUT = 20 # of both packaged services


class RawCall:
    """One NodePublishVolume in HTTP/2 frames. A gRPC library would hide how a call is abandoned."""
    def __init__(self, driver, headers=()):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(driver.socket)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", int(60 * PATIENCE), 0))
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(SETTINGS, stream=0)
        headers = [(b":method", b"POST"), (b":path", b"/csi.v1.Node/NodePublishVolume"),
                   (b"content-type", b"application/grpc"), *headers]
        self.send(HEADERS, b"".join(b"\0%c%s%c%s" % (len(k), k, len(v), v) for k, v in headers), END_HEADERS)

    def send(self, kind, payload=b"", flags=0, stream=1):
        self.socket.sendall(struct.pack(">IBBI", len(payload), kind, flags, stream)[1:] + payload)

    def await_frame(self, wanted):
        kind = None
        while kind != wanted:
            size, kind = struct.unpack(">IB5x", b"\0" + self.socket.recv(9, socket.MSG_WAITALL))
            self.socket.recv(size, socket.MSG_WAITALL)

    def await_processed(self):
        self.send(PING, bytes(8), stream=0)
        self.await_frame(PING)


def begin_publish(driver, name, headers=()):
    def field(number, value):
        return bytes([number << 3 | 2, len(value) & 127 | 128, len(value) >> 7]) + value
    one_node = field(2, b"") + field(3, b"\x08\x07")
    message = field(1, name.encode()) + field(4, bytes(driver.dir / name)) + field(5, one_node)
    call = RawCall(driver, headers)
    call.send(DATA, struct.pack(">BI", 0, len(message)) + message, END_STREAM)
    return call


@contextlib.contextmanager
def paused(c, *nodes):
    for k in nodes:
        c.signal(k, signal.SIGSTOP)
    try:
        yield
    finally:
        for k in nodes:
            c.signal(k, signal.SIGCONT)


def threads(service):
    return len(os.listdir("/proc/%d/task" % service.process.pid))


@test()
def an_abandoned_call_has_no_effect(c):
    with Plugin(c, 1) as plugin, Driver(c, 1) as driver, Plugin(c, 2) as other:
        names = "mounted", "removed", "closed", "cancelled", "expired"
        for name in *names, "awaited":
            driver.create(name, mode=ONCE)
        idle = {service: threads(service) for service in (plugin, driver)}
        with paused(c, 1):
            connections = [plugin.send("Mount", Name="mounted", ID=PODMAN_ID), plugin.send("Remove", Name="removed"),
                           plugin.send("Create", Name="created")]
            wait_until(lambda: threads(plugin) >= idle[plugin] + len(connections), 10, "the calls begin")
            closed, cancelled, awaited = (begin_publish(driver, name) for name in ("closed", "cancelled", "awaited"))
            expired = begin_publish(driver, "expired", [(b"grpc-timeout", b"1n")])
            for call in closed, cancelled, expired:
                call.await_processed()
            for connection in *connections, closed.socket:
                connection.close()
            cancelled.send(RST_STREAM, struct.pack(">I", CANCEL))
            cancelled.await_processed()
        awaited.await_frame(HEADERS)
        wait_until(lambda: all(threads(service) <= count for service, count in idle.items()), 20, "the calls end")
        mounts = mounts_below(str(driver.dir))
        check(mounts == [str(driver.dir / "awaited")], "the driver has mounted %s" % mounts)
        check(other.attempt("Get", Name="created")["Err"], "the plugin has created a volume")
        for name in names:
            other.call("Mount", Name=name, ID=PODMAN_ID)


@test(shared=True)
def an_oversized_request_is_refused_before_its_end(c):
    with Plugin(c, 1) as plugin, Driver(c, 1) as driver:
        start = b"POST /VolumeDriver.Create HTTP/1.1\r\nHost: localhost\r\n"
        with plugin.connect() as s:
            s.sendall(start + b"Content-Length: 4000000\r\n\r\n")
            check(b" 413 " in s.recv(100), "the plugin waits for the body")
        with plugin.connect() as s, contextlib.suppress(ConnectionError):
            s.sendall(start + b'Transfer-Encoding: chunked\r\n\r\n1000000\r\n{"Name":"large"}' + b" " * 4000000)
            check(False, "the plugin has read 4 MB")
        check(plugin.attempt("Get", Name="large")["Err"], "a refused request has created a volume")

        call = RawCall(driver)
        for _ in range(5):
            call.await_processed() # the driver renews the flow control window
            call.send(DATA, bytes(16000))
        call.await_frame(HEADERS)
        call.await_frame(RST_STREAM)


def check_outage(plugin, known, cause):
    for name in known:
        check(cause in plugin.call("Get", Name=name)["Volume"]["Status"]["error"], "no cause is given")
        check(cause in plugin.attempt("Mount", Name=name, ID="1")["Err"], "a container can start")
    check(sorted(v["Name"] for v in plugin.call("List")["Volumes"]) == known, "the list is not that of the known volumes")
    for engine in (), PODMAN:
        for method in "Get", "Create": # after a successful Get, an engine skips the creation
            check(cause in plugin.attempt(method, engine, Name="new")["Err"], "%s succeeds" % method)
    check(plugin.attempt("Get", Name="0a" * 32)["Err"], "an anonymous volume cannot be local")


def check_creation(plugin):
    check("podman volume reload" in plugin.attempt("Get", PODMAN, Name="new")["Err"], "no remedy is given")
    check(plugin.attempt("Get", Name="new")["Err"], "an engine skips the creation")
    plugin.call("Create", Name="new", Opts={"size": "1M"})
    check(plugin.call("Get", Name="new")["Volume"]["Status"]["size_bytes"] == 1 << 20, "the volume lacks its size")


@test(nodes=1)
def the_plugin_denies_no_known_volume_without_the_mount(c):
    plugin = Plugin(c, 1)
    with plugin:
        plugin.call("Create", Name="known")
    c.stop(1)
    with plugin:
        check_outage(plugin, ["known"], "not mounted")
    c.start(1)
    with plugin:
        check_creation(plugin)


@test()
def the_plugin_knows_the_volumes_of_other_hosts_without_the_mount(c):
    def create_elsewhere(name):
        run(PAXFS, "volume", "create", name, "--state", c.state(2))
        os.stat(c.mnt(1, "volumes", name))

    plugin = Plugin(c, 1)
    cached = os.path.join(plugin.dir, "cache", "volume=%s")
    create_elsewhere("early")
    os.mkdir(c.mnt(1, "volumes", "unrelated"))
    with plugin:
        wait_until(lambda: os.path.exists(cached % "early"), 10, "the plugin has started")
        create_elsewhere("later")
        wait_until(lambda: os.path.exists(cached % "later"), 10, "the plugin knows the new volume")
        create_elsewhere("last") # immediately before a shutdown
    c.stop(1)
    with plugin:
        check_outage(plugin, ["early", "last", "later"], "not mounted")


@test()
def the_plugin_denies_no_stored_volume_without_a_quorum(c):
    run(PAXFS, "volume", "create", "unseen", "--state", c.state(1))
    c.check_equal()
    with contextlib.ExitStack() as running, paused(c, 2, 3): # the plugin stops when its calls can end
        wait_until(lambda: c.status(1)["health"] == "not working", 20, "n1 has no quorum")
        plugin = running.enter_context(Plugin(c, 1, timeout=1))
        check_outage(plugin, ["unseen"], "quorum")
        shutil.rmtree(os.path.join(plugin.dir, "cache")) # no name can be added, as on a full disk
        check("quorum" in plugin.call("Get", Name="unseen")["Volume"]["Status"]["error"], "no cause is given")
    with Plugin(c, 1) as plugin:
        check_creation(plugin)


@test(nodes=1)
def a_creation_below_an_untrusted_directory_reports_the_cause(c):
    with Plugin(c, 1) as plugin:
        run(PAXFS, "volume", "create", "old", "--state", c.state(1))
        for path in (os.path.join(c.mnt(1), below) for below in ("volumes", "volumes/.trash", ".")):
            os.chown(path, 1000, -1)
            check(plugin.attempt("Get", Name="new")["Err"], "an engine skips the creation")
            check("chown root" in plugin.attempt("Create", Name="new")["Err"], "no remedy is given")
            check("chown root" in plugin.call("Get", Name="old")["Volume"]["Status"]["error"], "no remedy is given")
            os.chown(path, 0, -1)


@test(nodes=1)
def users_of_the_host_cannot_reach_an_open_volume_below_an_open_directory(c):
    def can_write(name):
        return run("setpriv", "--reuid=1000", "--regid=1000", "--clear-groups", "touch", name + "/data/file",
                   cwd=c.mnt(1, "volumes"), expect=None).code == 0

    with Plugin(c, 1) as plugin:
        for name in "idle", "started":
            plugin.call("Create", PODMAN, Name=name)
    os.chmod(c.mnt(1, "volumes"), 0o755)
    check(can_write("idle"), "the volume is closed already, so the test proves nothing")
    for name, *options in ("new", "--mode", "0777"), ("copy", "--from", "idle"), ("own", "--owner", "1000"):
        run(PAXFS, "volume", "create", name, *options, "--state", c.state(1))
        check(can_write(name) == (name == "own"), "wrong access to the volume " + name)
    with plugin:
        wait_until(lambda: not can_write("idle") and not can_write("started"), 40, "the existing volumes are closed")
        os.chmod(c.mnt(1, "volumes", "started"), 0o755)
        plugin.call("Mount", PODMAN, Name="started", ID=PODMAN_ID)
        plugin.call("Create", PODMAN, Name="podman")
        check(not can_write("started") and not can_write("podman") and can_write("own"), "wrong access")


@test(limit=240)
def all_of_110_simultaneous_starts_succeed(c):
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, resource.getrlimit(resource.RLIMIT_NOFILE)[1])) # as in systemd
    names = ["v%d" % k for k in range(110)]
    with Plugin(c, 1, timeout=DEFAULT_TIMEOUT) as plugin, Driver(c, 1, timeout=DEFAULT_TIMEOUT) as driver:
        for k, name in enumerate(names):
            plugin.call("Create", Name=name, Opts={"exclusive": "true"} if k % 2 else {})
        with paused(c, 2, 3):
            connections = [plugin.send("Mount", Name=name, ID="1") for name in names]
            wait_until(lambda: threads(plugin) > len(names), 20, "the calls begin")
        errors = [error for connection in connections if (error := plugin.receive(connection)["Err"])]
        check(not errors, "%d starts failed: %s" % (len(errors), errors[:3]))
        for name in names:
            plugin.call("Unmount", Name=name, ID="1")

        with paused(c, 2, 3):
            calls = [begin_publish(driver, name) for name in names]
            wait_until(lambda: threads(driver) > len(names), 20, "the calls begin")
        for call in calls:
            call.await_frame(HEADERS)
        count = len(mounts_below(str(driver.dir)))
        check(count == len(names), "only %d volumes are published" % count)
