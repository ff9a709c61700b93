"""Private PID, mount, network and IPC namespaces, with a scratch directory.

When the first process of a PID namespace exits, the kernel kills the others. No server, mount or device therefore
outlives a run, however it ends."""
import contextlib, os, shutil, signal, sys, tempfile, traceback
from collections.abc import Callable
from pathlib import Path

from .processes import LIBC, Failure, libc, run

CLONE_NEWNS, CLONE_NEWIPC, CLONE_NEWPID, CLONE_NEWNET = 0x20000, 0x8000000, 0x20000000, 0x40000000
PR_SET_PDEATHSIG, MNT_FORCE, MNT_DETACH = 1, 1, 2
ENDING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
INTERRUPTED = 130


def supervise(function: Callable[[], int]) -> int:
    """Run @function in a child, and return its exit status. Meanwhile, forward signals to it and collect orphans."""
    signal.pthread_sigmask(signal.SIG_BLOCK, ENDING)
    child = os.fork()
    if child == 0:
        status = 1
        try:
            status = function()
        except KeyboardInterrupt:
            status = INTERRUPTED
        except Failure as failure:
            print(f"{sys.argv[0]}: {failure}", file=sys.stderr)
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(status)

    def forward(*_: object) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(child, signal.SIGINT)
    for number in ENDING:
        signal.signal(number, forward)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, ENDING)
    while True:
        pid, status = os.wait()
        if pid == child:
            signal.pthread_sigmask(signal.SIG_BLOCK, ENDING) # the cleanup follows
            return os.WEXITSTATUS(status) if os.WIFEXITED(status) else 1


def first_process(top: Path, function: Callable[[Path], int]) -> int:
    def work() -> int:
        for number in ENDING:
            signal.signal(number, signal.default_int_handler)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, ENDING)
        return function(top)

    os.setpgid(0, 0) # Ctrl-C must not reach the servers
    libc("prctl", PR_SET_PDEATHSIG, signal.SIGINT)
    libc("unshare", CLONE_NEWNS | CLONE_NEWIPC | CLONE_NEWNET)
    run("mount", "-n", "--make-rslave", "/")
    run("mount", "-n", "-t", "proc", "proc", "/proc")
    mounts = top / "mnt"
    mounts.mkdir()
    for directory in "/run", str(mounts):
        run("mount", "-n", "-t", "tmpfs", "-o", "mode=755", "none", directory)
    os.chdir(top)
    status = supervise(work)
    for name in os.listdir(mounts): # a process that waits for a FUSE reply survives SIGKILL until the mount is aborted
        LIBC.umount2(bytes(mounts / name), MNT_FORCE | MNT_DETACH)
    return status


def run_isolated(parent: Path, function: Callable[[Path], int]) -> int:
    """Call @function with a new directory in @parent. It must put its FUSE mounts into the subdirectory mnt."""
    top = Path(tempfile.mkdtemp(prefix="paxfs-network-", dir=parent.resolve()))
    try:
        libc("unshare", CLONE_NEWPID)
        return supervise(lambda: first_process(top, function))
    finally:
        shutil.rmtree(top)
