"""Ends everything that a run has started, even if the runner is killed.

The runner forks the *keeper*, which forks the lanes. The keeper has its own process group, so a signal for the runner's
group cannot interrupt a cleanup. It adopts all orphans, so it can find daemons that have left their test's process
group. Mounts end with the last process in their lane's mount namespace."""
import contextlib, ctypes, glob, os, signal, subprocess, sys, time, traceback

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
GRACE_S = 5 # for the processes that remove cgroups after their test has ended
KILL_S = 30
is_interrupted = False


class Interrupted(Exception):
    pass


def check_interrupt():
    """Signals only set a flag, so the run ends here and not within a cleanup."""
    if is_interrupted:
        raise Interrupted()


def on_signal(*_):
    global is_interrupted
    is_interrupted = True


def fork(function):
    """Returns the pid of a process that exits with the result of @function, and is interrupted if its parent dies."""
    sys.stdout.flush()
    parent, pid, code = os.getpid(), os.fork(), 1
    if pid:
        return pid
    try:
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)
        if os.getppid() == parent:
            code = function()
            sys.stdout.flush()
    except (Interrupted, BrokenPipeError):
        pass
    except Exception:
        traceback.print_exc()
    finally:
        os._exit(code)


def reap():
    """{pid: status} of the children that have ended."""
    ended = {}
    with contextlib.suppress(ChildProcessError):
        while (child := os.waitpid(-1, os.WNOHANG))[0]:
            ended[child[0]] = child[1]
    return ended


def wait_all(pids):
    """Returns the number of these children that have failed. Passes an interruption on to them."""
    running, failed = set(pids), 0
    while running:
        for pid in running if is_interrupted else ():
            os.kill(pid, signal.SIGTERM)
        time.sleep(0.01)
        ended = reap()
        failed += sum(ended[pid] != 0 for pid in running & set(ended))
        running -= set(ended)
    return failed


def read_of_threads(pid, name):
    text = ""
    for path in glob.glob("/proc/%d/task/*/%s" % (pid, name)):
        with contextlib.suppress(OSError), open(path, errors="replace") as f:
            text += f.read()
    return text


def descendants(pid):
    children = [int(word) for word in read_of_threads(pid, "children").split()]
    return children + [found for child in children for found in descendants(child)]


def connections_of(pid):
    """The numbers of the FUSE connections of paxfs in the mount namespace of @pid."""
    return {line.split()[2].partition(":")[2] for line in read_of_threads(pid, "mountinfo").splitlines()
            if " - fuse.paxfs " in line}


def await_descendants(seconds, kills=False):
    """Returns those that remain."""
    deadline = time.monotonic() + seconds
    while (left := descendants(os.getpid())) and time.monotonic() < deadline:
        for pid in left if kills else ():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.02)
        reap()
    return left


def end_descendants(foreign):
    """Returns those that remain. A killed process that waits in a mount ends only when that connection is aborted."""
    await_descendants(GRACE_S)
    stuck = await_descendants(GRACE_S, kills=True)
    if own := set().union(*map(connections_of, stuck)) - foreign - connections_of(os.getpid()):
        script = 'mount -t fusectl none /mnt && for n; do echo 1 >"/mnt/$n/abort"; done'
        subprocess.run(["unshare", "--mount", "sh", "-c", script, "abort", *own], stderr=subprocess.DEVNULL)
    return await_descendants(KILL_S, kills=True)


def run(function, clean_up, keep):
    """Calls @function in the keeper. Without @keep, then ends all processes and calls @clean_up. Returns success."""
    def work():
        os.setpgid(0, 0)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        foreign = connections_of(os.getpid())
        try:
            function()
        finally:
            left = [] if keep else end_descendants(foreign)
            if not keep:
                clean_up()
        if left:
            print("FAILED  these processes of the tests cannot be killed: %s" % left)
        return 1 if left else 0

    for number in signal.SIGHUP, signal.SIGINT, signal.SIGTERM:
        if signal.getsignal(number) != signal.SIG_IGN or number == signal.SIGTERM:
            signal.signal(number, on_signal)
    return wait_all([fork(work)]) == 0
