"""A cluster in memory, where a sync costs nothing, with a local filesystem beside it to compare with."""
import functools, os

import harness
from harness import run

COHERENCE, DIFFERENTIAL, FSX, LOOKS, RACES = (os.path.join(harness.TOOLS, name)
                                              for name in ("coherence", "differential", "fsx", "looks", "races"))


def up(c, size="3g", start=True):
    """Start @c there, unless @start is false. Returns the directory of a local ext4. All of it goes with down()."""
    os.makedirs(c.dir)
    run("mount", "-t", "tmpfs", "-o", "mode=755,size=" + size, "paxfs-test", c.dir)
    image, local = os.path.join(c.dir, "local.img"), os.path.join(c.dir, "local")
    os.mkdir(local)
    with open(image, "wb") as f:
        f.truncate(300 << 20)
    run("mkfs.ext4", "-q", "-m", "0", "-F", image)
    run("mount", "-o", "loop", image, local)
    if start:
        c.up()
    return local


def test(limit=120):
    """As harness.test(): for tests that share one such cluster."""
    def mark(function):
        @functools.wraps(function)
        def body(c):
            if not c.running():
                up(c)
            function(c)
        return harness.test(shared=True, up=False, limit=limit)(body)
    return mark


def differential(c, local, *arguments):
    """The command that compares @c with @local."""
    mounts = [word for k in c.members() for word in ("--mount", c.mnt(k))]
    return [DIFFERENTIAL, "--local", local, *mounts, *arguments]
