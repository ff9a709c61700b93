"""Requests to the volume plugin that no engine would send."""
import concurrent.futures

from engines import refused
from harness import check, nothing, test
from plugin_client import SOCKET, call, connect, use_volume
from testbed import cluster

MALFORMED = [b"", b"{", b"[]", b"null\n", b'"a"', b"\xff", b"[" * 10000, b'{"Name":"a"} x', b'{"Name":"a"}\0',
             {"Name": 1}, {"Name": "a", "Opts": []}, {"Name": "a", "Opts": {"size": 1}},
             {"Name": "a", "Opts": {"size": "-1"}}, {"Name": "a", "Opts": {"from": "../a"}},
             {"Name": "a", "Opts": {"size": "1G\0"}}, {"Name": "a", "Opts": {"\n" * 2000: ""}}]
BAD_NAMES = ["", ".", "..", "../a", "/a", "a/b", ".trash", "a\0b", "a\n", "a" * 129]
AS_NOBODY = """setpriv --reuid 65534 python3 -c '
import socket, sys
s = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1])
s.sendall(b"POST /VolumeDriver.List HTTP/1.0\\r\\n\\r\\n"); sys.exit(s.makefile().read())' """


@test(needs=nothing, limit=240)
def the_plugin_refuses_bad_requests_and_other_users_and_loses_no_request_in_a_restart():
    with cluster(1) as network:
        host, = network.hosts
        host.run("systemctl enable --now paxfs-docker.socket && systemctl is-enabled paxfs-docker.service")
        with connect(host) as stalled, connect(host) as garbage:
            stalled.sendall(b"POST /VolumeDriver.Create HTTP/1.1\r\nHost: a\r\nContent-Length: 99\r\n\r\n{")
            garbage.sendall(bytes(range(256)) + b"\r\n\r\n")
            for body in MALFORMED:
                call(host, "Create", body, 400)
        for name in BAD_NAMES:
            for step in "Create", "Get", "Path", "Remove", "Mount", "Unmount":
                call(host, step, {"Name": name, "ID": "1"}, 400)
        call(host, "Mount", {"Name": "a", "ID": "1" * 257}, 400)
        call(host, "Mount", {"Name": "missing", "ID": "1"}, 500)
        call(host, "Unknown", {}, 404)
        call(host, "List", None, 405, "GET")
        check(call(host, "List", {})["Volumes"] == [], "a refused request has created a volume")
        check(host.run("systemctl show --value -p NRestarts paxfs-docker").output == "0\n", "the plugin has crashed")

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            results = pool.map(lambda k: use_volume(host, "v%d" % k), range(24))
            host.run("systemctl restart paxfs-docker")
            list(results)
        check(call(host, "List", {})["Volumes"] == [], "a volume remains")

        refused(host, "paxfs-docker", "already running")
        host.run("chmod 755 /run/docker /run/docker/plugins")
        refused(host, AS_NOBODY + SOCKET, "Permission denied")
        host.run("chmod 666 " + SOCKET)
        refused(host, AS_NOBODY + SOCKET, "only root")

        # Without socket activation. The second start replaces the socket that the first one leaves.
        host.run("systemctl stop paxfs-docker.socket paxfs-docker.service")
        for start in "systemd-run --unit plain paxfs-docker", "systemctl restart plain":
            host.run(start + " && until ss -xl | grep -q paxfs.sock; do sleep 0.05; done")
            use_volume(host, "plain")
            refused(host, AS_NOBODY + SOCKET, "Permission denied")
