"""Calls the volume plugin of a test host without an engine."""
import http.client, json, socket

from harness import check

SOCKET = "/run/docker/plugins/paxfs.sock"


def connect(host):
    connection = socket.socket(socket.AF_UNIX)
    connection.connect("/proc/%d/root%s" % (host.inside().pid, SOCKET))
    connection.settimeout(120)
    return connection


def call(host, name, body, status=200, method="POST"):
    client = http.client.HTTPConnection("localhost")
    with connect(host) as client.sock:
        client.request(method, "/VolumeDriver." + name, json.dumps(body) if isinstance(body, dict) else body)
        response = client.getresponse()
        reply = json.load(response)
    check(response.status == status and bool(reply["Err"]) == (status != 200),
          "%s %.100r: %d %s" % (name, body, response.status, reply))
    return reply


def use_volume(host, name):
    """Every call is made twice, as after a lost reply."""
    for step in "Create", "Mount", "Path", "Unmount", "Remove":
        for _ in range(2):
            call(host, step, {"Name": name, "ID": "../id"})
