"""Keeps all threads of the daemons busy while hosts fail, return and join. The suite `tsan` runs this with the
thread sanitizer, so nothing here may depend on the speed of a daemon."""
import contextlib, os, signal, subprocess, threading

from busy_programs import Programs
from harness import PAXFS, check, run, skip, test, wait_until
from kernels import kernel


def add_write_behind(programs, path):
    """One thread changes the claimed directory @path, and another reads the write buffer meanwhile."""
    def change():
        while not programs.stops:
            with open(path + "/new", "wb") as f:
                f.write(b"data")
            os.rename(path + "/new", path + "/file")

    def read():
        while not programs.stops:
            with contextlib.suppress(FileNotFoundError), open(path + "/file", "rb") as f:
                check(f.read() == b"data", "a renamed file lacks its data")

    for body in change, read:
        programs.threads.append(threading.Thread(target=programs.guard, args=(body,), daemon=True))
        programs.threads[-1].start()


def await_progress(programs):
    before = sum(programs.counted.values())
    wait_until(lambda: sum(programs.counted.values()) > before + 4 or programs.found, 20, "the programs continue")
    check(not programs.found, "; ".join(programs.found))


@test(limit=90)
def programs_continue_through_a_failover_a_takeover_and_a_state_transfer(c):
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")
    leader = c.leader()
    k, other = (n for n in (1, 2, 3) if n != leader)
    claimed = c.claim(k, "claimed")
    programs = Programs(c, k, other)
    add_write_behind(programs, claimed)
    with subprocess.Popen([PAXFS, "watch", c.mnt(other)], stdout=subprocess.DEVNULL) as watch:
        try:
            await_progress(programs)
            c.kill(leader)
            await_progress(programs)
            c.start(leader)
        finally:
            watch.terminate()

    os.kill(c.pid(k), signal.SIGKILL)
    wait_until(lambda: "event=swept" in c.log(k), 20, "the next daemon has taken over")
    await_progress(programs)

    run(PAXFS, "compact", "--state", c.state(k)) # replaces the store under open reads
    await_progress(programs)

    new = c.add()
    check("event=snapshot_installed" in c.log(new), "n%d got no state transfer" % new)
    programs.end()
