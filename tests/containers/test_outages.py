"""The commands of docs/CONTAINERS.md and VOLUMES.md on a host without a quorum, and on one without the mount."""
import concurrent.futures, json, os, re

import engines, images
from engines import commands, refused
from harness import REPOSITORY, check, nothing, test, wait_until
from testbed import cluster, code_blocks, require

VOLUMES = "/srv/shared/volumes"
NAMES = ["web", "notes", "site_pages", "shop_data", "db", "db-test", "unused"]
MANAGEMENT = commands("Managing volumes", page="docs/VOLUMES.md")


def concurrently(function, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(function, items))


def scripts():
    """Lists of commands. The lists run concurrently, and the commands of each in their order."""
    compose = commands("Compose", 1)
    down = compose[1].replace("up -d", "down -v")
    others = ["list --snapshots", "remove db@monday", "undelete old", "purge old", "retention 0", "release db host1",
              "access web shared"]
    return [commands("Docker"), compose[:2] + [down], commands("Swarm", 1), commands("podman"),
            ["docker start stopped", "docker volume ls", "docker volume inspect web", "docker volume prune -f"],
            ["docker cp stopped:/data/name copy"], ["podman volume ls"],
            ["docker volume rm unused", "docker volume rm -f unused"],
            ["docker run --rm --mount src=db,dst=/data,volume-driver=paxfs busybox rm /data/name"],
            ["podman volume rm unused", "podman volume prune -f", "podman volume reload"],
            *([line] for line in MANAGEMENT), *(["paxfs volume " + words] for words in others)]


def check_scripts_cover_the_manual():
    def verbs(text):
        text = text.replace("docker-compose", "docker compose").replace(" -p site", "")
        return set(re.findall(r"(?:^|`)((?:paxfs volume|(?:docker|podman)(?: volume| compose| stack| service)?) [a-z]+)",
                              text, re.M))
    with open(os.path.join(REPOSITORY, "docs/CONTAINERS.md")) as containers, \
         open(os.path.join(REPOSITORY, "docs/VOLUMES.md")) as volumes:
        code = "\n".join(re.findall(r"```.*?```|`[^`]+`", containers.read() + volumes.read(), re.S))
    missing = verbs(code) - verbs("\n".join(sum(scripts(), [])))
    check(not missing, "scripts() lacks these commands of the manual: %s" % missing)


def mounts(names):
    return " ".join("-v %s:/v/%s" % (name, name) for name in names)


def prepare(host):
    engines.start_docker([host], images.busybox())
    engines.prepare_podman(host, images.busybox())
    host.write("/root/compose.yaml", code_blocks("Compose")[0])
    host.write("/root/stack.yaml", code_blocks("Swarm")[0])
    host.run("docker tag busybox postgres:15 && docker swarm init --advertise-addr 127.0.0.1")
    for line in commands("Docker") + commands("podman") + MANAGEMENT:
        host.run(line)
    host.run("docker volume create -d paxfs -o size=10G site_pages && paxfs volume create shop_data --exclusive && "
             "paxfs volume create unused && paxfs volume create old && paxfs volume remove old && "
             "podman volume reload && docker create --name stopped -v web:/data busybox rm /data/name && "
             "docker run -v own:/data busybox touch /data/local")
    host.run("docker run --rm -w /v %s busybox sh -ec 'for n in *; do echo $n >$n/name; done'" % mounts(NAMES))


def inventory(host):
    return host.run("cd %s && grep -r '' */settings */data .snapshots .trash | grep -v '^missing._data/' | sort; "
                    "paxfs volume retention" % VOLUMES).output


def set_timeout(host, seconds):
    host.run("echo 'OPTIONS=--timeout %d' >/etc/default/paxfs-docker && systemctl restart paxfs-docker" % seconds)


def run_in_outage(host, cause, unseen, missing):
    def run_script(lines):
        for line in lines:
            if re.match(r"paxfs volume|(docker|podman) (run|start)|docker volume create .* missing", line):
                refused(host, line, cause)
            else: # without a quorum, each reload of systemd waits for its fstab generator to time out
                host.run(line.replace("systemctl enable", "systemctl enable --no-reload"), expect=None)
    concurrently(run_script, scripts() + [
        ["docker run --rm -v %s:/data busybox true" % unseen, "podman volume create --driver paxfs " + unseen],
        ["docker volume create -d paxfs -o size=1M " + missing], [commands("Swarm", 1)[1].replace("shop", missing)]])
    wait_until(lambda: re.search(cause, host.run("sleep 1; docker service ps --no-trunc shop_db").output), 60,
               "Swarm shows the cause")
    check(host.run("podman volume reload", expect=None).code != 0, "podman takes an outdated list for a current one")
    for engine in "docker", "podman":
        listed = host.run(engine + " volume ls -q").output.split()
        check(set(NAMES) <= set(listed), "%s lists only %s" % (engine, listed))
    host.run("docker volume create fresh && docker run --rm -v own:/own -v fresh:/fresh -v /anonymous busybox "
             "cp /own/local /fresh && docker volume rm fresh")


def check_names(host, names):
    files = " ".join("/v/%s/name" % name for name in names)
    for engine in "docker", "podman":
        printed = host.run("%s run --rm %s busybox cat %s" % (engine, mounts(names), files)).output.split()
        check(printed[-len(names):] == names, "%s reads %s" % (engine, printed))


def status(host, name):
    return json.loads(host.run("docker volume inspect " + name).output)[0]["Status"]


def check_recovery(host, missing):
    """Swarm recovers by itself. A creation that has failed can be repeated."""
    read = "sleep 1; docker exec $(docker ps -q --filter name=shop_db) cat /var/lib/postgresql/data/name"
    wait_until(lambda: host.run(read, expect=None).output == "shop_data\n", 60, "the service starts")
    wait_until(lambda: host.run("sleep 1; docker ps -q --filter name=%s_db" % missing).output, 90,
               "the service with a new volume starts")
    check(status(host, missing + "_data")["exclusive"], "the new volume lacks its options")
    host.run("docker service rm $(docker service ls -q); docker rm -f $(docker ps -q)", expect=None)
    host.run("docker volume create -d paxfs -o size=1M " + missing)
    check(status(host, missing)["size_bytes"] == 1 << 20, "the repeated creation had no effect")
    wait_until(lambda: engines.users(host, "shop_data") == [], 60, "the service stops")


@test(needs=nothing, limit=240)
def each_name_means_the_same_data_after_all_commands_of_the_manual_ran_in_an_outage():
    require("dockerd", "podman")
    check_scripts_cover_the_manual()
    with cluster(3) as network:
        healthy, _, host = network.hosts
        prepare(host)

        def set_connected(is_on):
            network.plug(host, is_on)
            wait_until(lambda: any(r["code"] == "no_leader" for r in host.status()["reasons"]) != is_on, 60,
                       "the host notices the change")

        def set_mounted(is_on):
            host.run("paxfs mount /srv/shared" if is_on else
                     "systemctl stop 'paxfs-docker*' && paxfs umount /srv/shared")

        for k, (switch, cause) in enumerate([(set_connected, "quorum"), (set_mounted, "not mounted")]):
            unseen, missing = "unseen%d" % k, "missing%d" % k
            # No engine has seen this volume. A host that is cut off or unmounted cannot learn of a later one.
            if switch is set_connected: # only the host's store has it
                host.run("systemctl stop 'paxfs-docker*'")
            healthy.run("paxfs volume create {0} && echo {0} >{1}/{0}/data/name".format(unseen, VOLUMES))
            host.run("cat %s/%s/data/name" % (VOLUMES, unseen))
            switch(False)
            before = inventory(healthy)
            set_timeout(host, 1)
            host.run("systemctl restart docker") # like the plugin, as after a boot
            run_in_outage(host, cause, unseen, missing)
            switch(True)
            host.run("paxfs volume list") # delayed calls of the plugin run before it restarts
            set_timeout(host, 20)
            check_names(host, NAMES + [unseen])
            after = inventory(healthy)
            check(after == before, "the volumes have changed from\n%s\nto\n%s" % (before, after))
            check_recovery(host, missing)
