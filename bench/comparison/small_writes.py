"""Programs that fill a new file in small pieces."""
import http.server, shutil, tempfile, threading
from functools import partial
from pathlib import Path

from .processes import MIB, require, retry, run
from .workloads import Trial, Workload


class Download(http.server.SimpleHTTPRequestHandler):
    def log_message(self, format: str, *arguments: object) -> None:
        pass


def write_files(command: str, count: int, preparation: str, t: Trial) -> int:
    """Run @count copies of @command, each of which writes the same lines to $OUT. The time includes a sync of the
    files, so that a client's cache hides nothing, but not the command @preparation."""
    run("ip", "link", "set", "lo", "up") # in the namespace of this run
    mib = t.inputs.scaled(16 // count)
    first = 10**14 # lines of 16 bytes
    numbers = f"{first} {first + mib * MIB // 16 - 1}"
    with tempfile.TemporaryDirectory(dir=t.inputs.directory) as source, \
            http.server.HTTPServer(("127.0.0.1", 0), partial(Download, directory=source)) as server:
        run("env", f"--chdir={source}", "sh", "-ec", f"seq {numbers} >0; tar -cf tar 0")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        script = "".join(f"(OUT={i}; {command}) & " for i in range(count)) + "wait; sync -d *"
        shell = partial(run, "env", f"--chdir={t.here}", f"IN={source}", f"NUMBERS={numbers}",
                        f"URL=http://127.0.0.1:{server.server_port}/0", "sh", "-c")
        shell(preparation)
        with t.timed():
            shell(script)
        server.shutdown()
        expected = Path(source, "0").read_bytes()
    for i in range(count):
        retry(lambda: require((t.there / str(i)).read_bytes() == expected, "a file has wrong contents"), 5)
    shutil.rmtree(t.here)
    return mib * count


def workload(label: str, command: str, count: int = 1, preparation: str = "") -> Workload:
    return Workload(f"{label}, MiB/s", partial(write_files, command, count, preparation), stage=7,
                    needs_packages="$URL" in command)


DD = 'dd if="$IN/0" of=$OUT bs=4k status=none'
CURL = "curl -sSf --noproxy '*' $URL"
SMALL_WRITES = {
    "dd": workload("`dd bs=4k`", DD),
    "seq": workload("`seq >file`", "seq $NUMBERS >$OUT"),
    "curl": workload("`curl -o`", CURL + " -o $OUT"),
    "tar-large": workload("`tar x` of a large file", 'tar -xf "$IN/tar"'),
    "sort": workload("`sort -o`", 'sort -o $OUT "$IN/0"'),
    "aria2": workload("`aria2c`", "aria2c --quiet --no-conf --no-proxy=127.0.0.1 --out=$OUT $URL"),
    "sed": workload("`sed -i`", "sed -i 1s/^2/1/ $OUT",
                    preparation='sed 1s/^1/2/ "$IN/0" | dd of=0 bs=1M iflag=fullblock conv=fsync status=none'),
    "dd-four": workload("Four `dd bs=4k` at once", DD, 4),
    "curl-dd": workload("`curl` into `dd bs=1M`", CURL + " | dd of=$OUT bs=1M iflag=fullblock status=none"),
    "tar-blocks": workload("`tar x -b 2048`", 'tar -b 2048 -xf "$IN/tar"'),
}
