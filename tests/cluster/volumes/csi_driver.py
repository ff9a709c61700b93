"""The CSI driver of a node."""
import os, subprocess, tempfile
from pathlib import Path

from csi_client import Client, capability
from harness import BIN, PATIENCE, check, mounts_below, run, wait_end, wait_until

PROGRAM = os.path.join(BIN, "paxfs-csi")
MANY, ONCE, ONE_POD = "MULTI_NODE_MULTI_WRITER", "SINGLE_NODE_MULTI_WRITER", "SINGLE_NODE_SINGLE_WRITER"


class Driver(Client):
    """The driver of node @k, and a client of it."""
    def __init__(self, c, k, timeout=20 * PATIENCE):
        self.dir = Path(tempfile.mkdtemp(prefix="csi", dir=c.dir))
        self.socket = str(self.dir / "csi.sock")
        self.command = [PROGRAM, "--endpoint", "unix://" + self.socket, "--mount", c.mnt(k), "--node-id", "n%d" % k,
                        "--kubelet-dir", str(self.dir), "--timeout", "%d" % timeout]
        self.process = subprocess.Popen(self.command)
        super().__init__(self.socket)

    def __enter__(self):
        self.call("GetPluginInfo")
        return self

    def __exit__(self, failure, *_):
        self.process.terminate()
        for point in mounts_below(str(self.dir)):
            run("umount", "--no-canonicalize", "--lazy", point)
        if not failure:
            self.close()
            check(wait_end(self.process, 10) == 0 and not os.path.exists(self.socket), "the driver did not stop cleanly")

    def crash(self):
        self.process.kill()
        self.process.wait()
        self.process = subprocess.Popen(self.command)
        wait_until(lambda: self.attempt("GetPluginInfo")[0] == "OK", 10, "the driver restarts")

    def create(self, name, size=0, mode=MANY, expect="OK", **fields):
        request = {"capacity_range": {"required_bytes": size}, "volume_capabilities": [capability(mode)], **fields}
        reply = self.call("CreateVolume", expect, name=name, **request)
        return reply["volume"] if expect == "OK" else reply

    def publish(self, volume, name, mode=MANY, expect="OK", **fields):
        self.call("NodePublishVolume", expect, volume_id=volume, target_path=str(self.dir / name),
                  **{"volume_capability": capability(mode), **fields})
        return self.dir / name

    def unpublish(self, volume, name, expect="OK"):
        self.call("NodeUnpublishVolume", expect, volume_id=volume, target_path=str(self.dir / name))


def write_error(path, size=1):
    """The errno of a durable write, or 0."""
    try:
        with open(path, "wb") as f:
            f.write(b"x" * size)
            f.flush()
            os.fsync(f.fileno())
    except OSError as error:
        return error.errno
    return 0


def pairs(**values):
    return [{"key": key, "value": value} for key, value in values.items()]
