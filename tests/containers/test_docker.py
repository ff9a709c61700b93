"""The volume plugin with Docker, Compose and podman."""
import json

import engines, images
import harness
from engines import follow, refused, users
from harness import check, nothing, test, wait_until
from machines import run_on_all
from testbed import cluster, code_blocks, require

VOLUMES = "/srv/shared/volumes"
LOADED_DRIVERS = "docker info --format {{.Plugins.Volume}}"
# Appends through one descriptor, exits at the first error, and writes a last file when it is stopped.
WRITER = ("docker run -d --name writer --restart always -v log:/data busybox sh -ec '"
          "trap \"sleep 0.3; echo done >/data/stopped; exit\" TERM; "
          "exec 5>>/data/log; while true; do echo line >&5; sleep 0.05; done'")


def await_writes(reader):
    def size():
        return reader.run("wc -c %s/log/data/log" % VOLUMES, expect=None).output
    before = size()
    wait_until(lambda: size() != before, 20, "the container writes")


def await_unused(host, volume, seconds=20):
    wait_until(lambda: users(host, volume) == [], seconds, "no host uses " + volume)


def check_options(first, second):
    first.run("docker volume create -d paxfs -o size=1M -o owner=70:71 -o mode=0750 -o exclusive=true small && "
              "docker volume create -d paxfs -o from=web copy && "
              "docker run --rm -v copy:/data busybox grep hello /data/index.html")
    printed = second.run("docker run --rm -v small:/data busybox stat -c %u:%g:%a /data").output
    check("70:71:750" in printed, printed)
    refused(first, "docker run --rm -v small:/data busybox dd if=/dev/zero of=/data/big bs=1M count=4", "quota")
    first.run("docker run -d --name owner -v small:/data busybox")
    first.run("docker run --rm -v small:/data busybox true && docker cp owner:/data copy && "
              "docker exec owner touch /data")
    refused(second, "docker run --rm -v small:/data busybox true", users(second, "small")[0])
    first.run("docker rm -f owner")
    second.run("podman volume reload && podman run --rm -v small:/data busybox rm /data/big")
    refused(first, "docker volume create -d paxfs -o sise=1G typo", "sise")
    refused(first, "docker volume create -d paxfs ../outside", "not a valid volume name")


@test(needs=nothing, limit=240)
def the_commands_of_the_manual_work_and_no_engine_removes_a_volume_that_another_host_uses():
    require("dockerd", "podman")
    with cluster(2) as network:
        first, second = hosts = network.hosts
        engines.start_docker(hosts, images.busybox())
        for host in hosts:
            engines.prepare_podman(host, images.busybox())
        check("hello" in follow(hosts, "Docker"), "Docker on the other host does not read the file")
        check("hello" in follow(hosts, "podman"), "podman on the other host does not read the file")
        compose = code_blocks("Compose")[0]
        first.write("/root/compose.yaml", compose)
        check("site_pages" in follow(hosts, "Compose", 1), "paxfs does not list the volume")
        second.run("echo served >%s/site_pages/data/index.html" % VOLUMES)
        fetch = "docker exec $(docker ps -q) wget -qO- 127.0.0.1"
        wait_until(lambda: first.run(fetch, expect=None).output == "served\n", 10, "the service reads the volume")
        check_options(first, second)

        first.run("podman run -d --name user -v notes:/data busybox")
        user, = users(second, "site_pages")
        for volume in "site_pages", "notes":
            refused(second, "docker volume rm " + volume, user)
            second.run("docker volume rm -f " + volume, expect=None)
        second.run("docker volume prune -f && test -d %s/web" % VOLUMES)
        refused(second, "podman volume reload && podman volume prune -f", user)
        check(first.run(fetch).output == "served\n", "the service has lost its file")
        listed = set(first.run("docker volume ls -q").output.split())
        check(listed == {"site_pages", "notes", "web", "copy", "small"}, "after pruning, the volumes are %s" % listed)
        first.run("docker volume rm web && ! test -e %s/web" % VOLUMES)
        first.run("paxfs volume undelete web && docker run --rm -v web:/data busybox grep hello /data/index.html")

        first.run("docker rm -f $(docker ps -q) && podman rm -f -t 0 user")
        refused(second, "docker volume rm site_pages notes", "stopped container on host " + user)
        first.run("docker volume rm site_pages notes")
        refused(first, "podman volume ls", "podman volume reload")
        first.run("podman volume reload && podman volume ls && chown 1000 " + VOLUMES)
        for engine in "docker", "podman":
            refused(first, engine + " volume create --driver paxfs top", "chown root")


def check_unavailable(host, cause):
    """Neither engine starts a container, or replaces a volume with a local one."""
    for line in ("docker run --rm -v unseen:/data busybox touch /data/file",
                 "podman run --rm -v unseen:/data busybox touch /data/file",
                 "docker volume create -d paxfs new"):
        refused(host, line, cause)
    left = host.run("find /var/lib/test/docker/volumes -mindepth 1 -type d").output
    check(not left, "Docker has created a local volume: " + left)


@test(needs=nothing, limit=240)
def without_the_mount_or_a_quorum_the_engines_report_the_cause_and_use_no_local_disk():
    require("dockerd", "podman")
    with cluster(3) as network:
        other, _, host = network.hosts
        other.run("paxfs volume create unseen")
        engines.start_docker([host], images.busybox())
        engines.prepare_podman(host, images.busybox())
        host.run("systemctl enable --now paxfs-docker && podman volume reload && systemctl stop 'paxfs-docker*' && "
                 "paxfs umount /srv/shared && systemctl start paxfs-docker")
        check_unavailable(host, "not mounted")
        host.run("docker run --rm -v unrelated:/data busybox true && docker volume rm unrelated")

        host.run("paxfs mount /srv/shared && docker volume create -d paxfs -o exclusive=true held && "
                 "docker run -d --name holder -v held:/data busybox")
        host.run("echo 'OPTIONS=--timeout 1' >/etc/default/paxfs-docker && systemctl restart paxfs-docker")
        network.plug(host, False)
        wait_until(lambda: any(r["code"] == "no_leader" for r in host.status()["reasons"]), 20, "the host has no quorum")
        check_unavailable(host, "quorum")
        host.run("systemctl restart paxfs-docker && docker kill holder")
        check("timed out" not in host.run("journalctl -u paxfs-docker").output, "the plugin did not stop")

        network.plug(host, True)
        await_unused(host, "held", 60)
        host.run("rm /etc/default/paxfs-docker && systemctl restart paxfs-docker && "
                 "docker run --rm -v unseen:/data busybox touch /data/file")
        other.run("test -e %s/unseen/data/file" % VOLUMES)


@test(needs=nothing, limit=240)
def a_container_keeps_its_volume_through_restarts_of_the_plugin_paxfsd_dockerd_and_the_host():
    require("dockerd")
    with cluster(2) as network:
        other, host = network.hosts
        engines.start_docker(network.hosts, images.busybox())
        run_on_all(network.hosts, "systemctl enable --now paxfs-docker")
        other.run("systemctl restart docker")
        wait_until(lambda: all("paxfs" in drivers for drivers in run_on_all(network.hosts, LOADED_DRIVERS)), 10,
                   "dockerd loads the plugin before its first use, as Swarm requires")
        host.run("docker volume create -d paxfs -o exclusive=true log && " + WRITER)
        user, = users(other, "log")

        def check_running():
            await_writes(other)
            refused(other, "docker volume rm log", user)
            check(users(host, "log") == [user], "the plugin does not report the user")
            state, = json.loads(host.run("docker inspect writer").output)
            check(state["RestartCount"] == 0 and state["State"]["Running"], state["State"])

        for line in ("systemctl restart paxfs-docker", "systemctl kill -s KILL paxfs-docker",
                     "systemctl stop paxfs-docker.service", "docker cp writer:/bin/sh a && docker cp writer:/bin/sh b",
                     "systemctl restart paxfsd", "systemctl restart docker"):
            host.run(line)
            check_running()

        # With a slow mount, a wrong order at boot cannot go unnoticed.
        host.write("/etc/systemd/system/paxfsd.service.d/slow.conf", "[Service]\nExecStartPre=sleep 2\n")
        host.run("rm %s/log/data/stopped" % VOLUMES)
        host.reboot()
        other.run("grep done %s/log/data/stopped" % VOLUMES)
        check_running()

        if harness.LONG: # Docker sends no Unmount for the container that ran during its crash
            host.run("systemctl kill -s KILL docker; sleep 1; systemctl restart docker")
            await_writes(other)
        host.run("docker rm -f writer")
        await_unused(other, "log", 60)
        other.run("docker run --rm -v log:/data busybox rm /data/log")
        refused(other, "docker volume rm log", "stopped container on host " + user)
        host.run("docker volume rm log")
