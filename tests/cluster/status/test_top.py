"""`paxfs top` names the source of a load."""
import json, os, re, time
from pathlib import Path

from harness import PAXFS, check, run, test, wait_until
from light_member import repeating


def top(c, k, *options):
    return run(PAXFS, "top", "--once", c.state(k), *options).output


def report(c, k, *options):
    return json.loads(top(c, k, "--json", *options))


def writers(rows, key):
    return [row[key] for row in rows or () if row["bytes_written_per_s"]]


@test()
def top_names_the_writing_host_program_and_file(c):
    def append():
        with open(path, "ab") as f:
            f.write(bytes(20000))
        time.sleep(0.05)

    os.mkdir(c.mnt(2, "logs"))
    path, shown = c.mnt(2, "logs/debug\n.log"), r"/logs/debug\x0a.log"
    command = Path("/proc/self/comm").read_text().strip()
    with repeating(append, append):
        wait_until(lambda: writers(report(c, 1)["hosts"], "name") == ["n2"], 30, "n1 shows the writing host")
        wait_until(lambda: re.search(r"busiest  n2.*iB  n2", top(c, 1), re.S), 30, "the text shows it too")
        check(not writers(report(c, 1)["files"], "path"), "n1 shows the files of n2")
        local = report(c, 2, "--interval", "6")  # longer than the daemon counts without a renewal
        check(writers(local["programs"], "pid") == [os.getpid()] and writers(local["files"], "path") == [shown], local)
        rows = "%s (PID %d)\n" % (command, os.getpid()), "iB  %s\n" % shown
        wait_until(lambda: all(map(top(c, 2).__contains__, rows)), 30, "the text names the program and the file")
    with open(path, "ab", buffering=0) as f, repeating(lambda: (f.write(b"x"), time.sleep(0.05))):
        os.unlink(path)
        wait_until(lambda: writers(report(c, 2)["files"], "path") == [shown + " (deleted)"], 30, "a deleted file is named")
    for _ in range(6):  # more than may run at a time
        check(report(c, 2, "--interval", "0.1")["files"] is not None, "a finished command still counts")


@test(up=False, verify=False)
def top_does_not_show_an_unknown_load_as_zero(c):
    def unknown():
        return [host["name"] for host in report(c, 3)["hosts"] if host["calls_per_s"] is None]

    c.with_arbiter().up()
    check(report(c, 3)["programs"] is None and "are not shown" in top(c, 3), "an arbiter shows programs")
    run(PAXFS, "stop", "--state", c.state(2))
    wait_until(lambda: unknown() == ["n2"], 30, "only the stopped host has no rates")
