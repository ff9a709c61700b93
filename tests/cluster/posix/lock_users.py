"""Programs that take file locks."""
import json, os, subprocess, sys

from harness import PAXFS, run

# Repeatedly adds 1 to the number in a file, each time under a lock. The descriptor stays open.
COUNTER = """
import fcntl, os, struct, sys
fd, way, times = os.open(sys.argv[1], os.O_RDWR), sys.argv[2], int(sys.argv[3])
def lock(kind):
    if way == "flock":
        fcntl.flock(fd, kind)
    elif way == "fcntl":
        fcntl.lockf(fd, kind)
    else: # F_OFD_SETLKW
        fcntl.fcntl(fd, 38, struct.pack("hhqqi4x", 2 if kind == fcntl.LOCK_UN else 1, 0, 0, 0, 0))
for _ in range(times):
    lock(fcntl.LOCK_EX)
    n = int(os.pread(fd, 20, 0))
    os.pwrite(fd, b"%d" % (n + 1), 0)
    lock(fcntl.LOCK_UN)
"""
DIES = """
import os, resource, signal, sys
os.chdir(sys.argv[1])
resource.setrlimit(resource.RLIMIT_CORE, (resource.RLIM_INFINITY,) * 2)
with open(sys.argv[2], "rb") as f:
    kept = f.read()
os.kill(os.getpid(), signal.SIGSEGV)
"""


def python(program, *arguments, **options):
    return subprocess.Popen([sys.executable, "-S", "-c", program] + [str(a) for a in arguments],
                            text=True, **options)


def place(c, name, by=1):
    """Creates an empty file, and returns a function from a node to its path. Node @by claims the directory."""
    c.await_ahead(by)
    os.mkdir(c.mnt(by, name + ".d"))
    for other in "abcd":
        open(c.mnt(by, name + ".d", other), "w").close()
    open(c.mnt(by, name + ".d", name), "w").close()
    return lambda k: c.mnt(k, name + ".d", name)


def locks(c, k, state):
    answer = json.loads(run(PAXFS, "locks", "--state", c.state(k), "--json").output)
    return [l for l in answer["locks"] if l["state"] == state]
