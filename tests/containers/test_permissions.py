"""Containers that do not run as root, on a paxfs volume and on a local one."""
import engines, images
from harness import check, nothing, test
from testbed import cluster, require

DIRECTORIES = "install -d -o 1000 -g 1000 -m 700 empty filled; install -o 1000 /dev/null filled/old"


@test(needs=nothing, limit=240)
def a_user_other_than_root_can_write_as_on_a_local_volume():
    def can_write(engine, volume, place):
        script = "cd %s && touch new && echo >>old" % place.removesuffix(":U")
        script += " && chmod 700 ." if place.endswith(":U") else ""
        result = host.run("%s run --rm -u 1000:1000 -v %s:%s app sh -c '%s'" % (engine, volume, place, script), expect=None)
        check(result.code == 0 or "Permission denied" in result.output, result)
        return result.code == 0

    require("dockerd", "podman")
    image = images.build("docker.io/library/app:latest", DIRECTORIES)
    with cluster(1) as network:
        host, = network.hosts
        engines.start_docker([host], image)
        engines.prepare_podman(host, image)
        host.run("systemctl enable --now paxfs-docker")
        places = [(engine, place) for engine in ("docker", "podman") for place in ("/missing", "/empty", "/filled")]
        for k, (engine, place) in enumerate(places + [("podman", "/empty:U")]):
            results = []
            for name, options in ("local", ""), ("new", "--driver paxfs"), ("clone", "--driver paxfs -o from=new%d" % k):
                host.run("%s volume create %s %s%d" % (engine, options, name, k))
                results.append(can_write(engine, name + str(k), place))
            check(len(set(results)) == 1, "%s at %s: local, new, clone: %s" % (engine, place, results))
