"""Container images, made from the programs of this machine because the test hosts reach no registry.
Each is a tar file for `docker load`, `podman load` and `ctr images import`."""
import functools, glob, hashlib, json, os, shutil

from harness import run, scratch_directory

BASE = r"""
mkdir -p bin etc tmp; chmod 755 .; chmod 1777 tmp
with_libraries() {
    cp -L --parents "$@" $(ldd "$@" 2>/dev/null | grep -o '[[:space:]]/[^ ]*' | sort -u) .
}
cp /etc/ld.so.cache etc # a library may be outside the default directories, as those of GCC 16 are
with_libraries /bin/busybox
for name in $(busybox --list | grep -vx busybox); do ln -s busybox "bin/$name"; done
"""


def build(tag, script, **config):
    """An image with BusyBox and the files that @script adds to its working directory."""
    top = scratch_directory()
    os.mkdir(top + "/root")
    run("bash", "-ec", BASE + script + "\ntar -cf ../layer.tar .", cwd=top + "/root")
    shutil.rmtree(top + "/root")
    with open(top + "/layer.tar", "rb") as f:
        digest = hashlib.file_digest(f, "sha256").hexdigest()
    with open(top + "/config.json", "w") as f:
        json.dump({"architecture": run("dpkg", "--print-architecture").output.strip(), "os": "linux",
                   "config": {"Env": ["PATH=/bin"], **config},
                   "rootfs": {"type": "layers", "diff_ids": ["sha256:" + digest]}}, f)
    with open(top + "/manifest.json", "w") as f:
        json.dump([{"Config": "config.json", "RepoTags": [tag], "Layers": ["layer.tar"]}], f)
    run("tar", "--remove-files", "-cf", "image.tar", "manifest.json", "config.json", "layer.tar", cwd=top)
    return top + "/image.tar"


@functools.cache
def busybox():
    """The image "busybox". Its default command sleeps, so it can also be the sandbox image of a pod."""
    return build("docker.io/library/busybox:latest", "", Cmd=["/bin/sleep", "86400"])


POSTGRES = r"""
with_libraries $programs/{postgres,initdb,psql} $programs/../lib/{plpgsql,dict_snowball}.so
cp -r --parents /usr/share/postgresql /usr/share/zoneinfo/{UTC,Etc} .
echo 'postgres:x:999:999::/tmp:/bin/sh' >etc/passwd
install -d -o 999 -g 999 -m 700 var/lib/postgresql/data var/run/postgresql
cat >start <<'END'
[ -e "$PGDATA/PG_VERSION" ] || initdb --auth trust --locale C --wal-segsize 1
exec postgres -c jit=off -c listen_addresses=
END
"""


@functools.cache
def postgres():
    """The image "postgres:15", with the data directory, user and stop signal of the public image of that name."""
    programs = os.path.dirname(max(glob.glob("/usr/lib/postgresql/*/bin/postgres")))
    return build("docker.io/library/postgres:15", "programs=" + programs + POSTGRES, Cmd=["/bin/sh", "-e", "/start"],
                 User="999:999", StopSignal="SIGINT",
                 Env=["PATH=/bin:" + programs, "PGDATA=/var/lib/postgresql/data", "TZ=UTC"])
