"""Docker and podman on a test host. They use their own directories, so that they never see the containers or the
swarm of the real machine."""
import json, os, re

import testbed
from harness import check

DOCKER = {"data-root": "/var/lib/test/docker", "storage-driver": "vfs", "bridge": "none", "iptables": False,
          "ip-masq": False, "ip-forward": False, "exec-opts": ["native.cgroupdriver=cgroupfs"], "shutdown-timeout": 1}
# Otherwise Swarm tries to pull the image of each task.
OFFLINE = "[Service]\nEnvironment=DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1\n"
CONTAINERD = """version = 2
root = "/var/lib/test/containerd"
disabled_plugins = ["io.containerd.grpc.v1.cri"]
"""
PODMAN = """[containers]
netns = "host"
default_sysctls = []
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
pids_limit = 0
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
"""
PODMAN_STORAGE = """[storage]
driver = "vfs"
graphroot = "/var/lib/test/podman"
runroot = "/run/containers/storage"
"""


def start_docker(hosts, image):
    for host in hosts:
        host.write("/etc/docker/daemon.json", json.dumps(DOCKER))
        host.write("/etc/containerd/config.toml", CONTAINERD)
        host.write("/etc/systemd/system/docker.service.d/offline.conf", OFFLINE)
        host.put(image, "image.tar")
    testbed.run_on_all(hosts, "rm -rf .docker /etc/default/docker && systemctl enable --now docker && "
                       "docker load -i image.tar")


def prepare_podman(host, image):
    host.write("/etc/containers/containers.conf", PODMAN)
    host.write("/etc/containers/storage.conf", PODMAN_STORAGE)
    host.put(image, "image.tar")
    host.run("podman load -i image.tar")


def commands(heading, index=0, page="docs/CONTAINERS.md"):
    """The lines of a code block of @page, adapted to the test hosts."""
    text = testbed.code_blocks(heading, page)[index].replace("stack deploy", "stack deploy --resolve-image never")
    if os.path.exists("/usr/bin/docker-compose"):
        text = text.replace("docker compose", "docker-compose")
    return text.splitlines()


def follow(hosts, heading, index=0):
    """Run each command on the hosts that its comment names. Returns the output of the last one."""
    for line in commands(heading, index):
        chosen = hosts if "each host" in line else hosts[1:2] if "another host" in line else hosts[:1]
        printed = testbed.run_on_all(chosen, line)[0]
    return printed


def refused(host, line, cause):
    """@line must fail, with an error that matches @cause."""
    result = host.run(line, expect=None)
    check(result.code != 0 and re.search(cause, result.output), "not refused with '%s': %s" % (cause, result))


def users(host, volume):
    """The hosts that use @volume."""
    return json.loads(host.run("docker volume inspect " + volume).output)[0]["Status"].get("hosts")
