"""As on ext4, a program cannot be overwritten while it runs, on whichever host."""
import contextlib, errno, os, shutil, subprocess

from exact_rounds import check_rounds, new_file, on_each_reader
from files import errno_of, read, write
from harness import check, wait_end

CHANGES = {
    "O_WRONLY": lambda path: os.close(os.open(path, os.O_WRONLY)),
    "O_RDWR": lambda path: os.close(os.open(path, os.O_RDWR)),
    "O_CREAT with O_TRUNC": lambda path: os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)),
    "O_RDONLY with O_TRUNC": lambda path: os.close(os.open(path, os.O_RDONLY | os.O_TRUNC)),
    "truncate": lambda path: os.truncate(path, 0),
}
SCRIPT = 'echo ready; read -r line; echo "$line"'


def new_program(c, k):
    return new_file(c, k, read(shutil.which("dash")), 0o755)


@contextlib.contextmanager
def running(*command):
    """The program must still work at the end, and has exited afterwards."""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
        check(process.stdout.readline() == b"ready\n", "the program does not start")
        yield
        process.stdin.write(b"alive\n")
        check(process.stdout.readline() == b"alive\n" and wait_end(process, 10) == 0, "the program has crashed")


@on_each_reader
def a_running_program_is_busy_on_other_hosts(c, k):
    for name, change in CHANGES.items():
        there, here = new_program(c, k)
        with running(here, "-c", SCRIPT):
            check_rounds("%s while n%d runs the file" % (name, k), 1, lambda _: (errno_of(change, there), errno.ETXTBSY))


@on_each_reader
def a_program_is_busy_only_until_it_has_exited(c, k):
    def play(number):
        write(there, program)
        with running(here, "-c", SCRIPT):
            during = errno_of(CHANGES["O_WRONLY"], there)
        return (during, errno_of(changes[number % len(changes)], there)), (errno.ETXTBSY, 0)
    there, here = new_program(c, k)
    program, changes = read(there), list(CHANGES.values())
    check_rounds("a change during and after a run on n%d" % k, 20, play)


@on_each_reader
def a_running_program_can_be_read_and_replaced_by_a_rename(c, k):
    there, here = new_program(c, k)
    with running(here, "-c", SCRIPT):
        write(there + ".new", read(there), mode=0o755)
        os.chmod(there, 0o700)
        os.rename(there + ".new", there)
        check(errno_of(CHANGES["truncate"], there) == 0, "the new file is busy")


@on_each_reader
def a_running_script_and_an_open_program_are_not_busy(c, k):
    there, here = new_file(c, k, ("#!/bin/sh\n%s\n" % SCRIPT).encode(), 0o755)
    with running(here):
        check(errno_of(CHANGES["O_WRONLY"], there) == 0, "a script is busy")
    there, here = new_program(c, k)
    with open(here, "rb"):
        check(errno_of(CHANGES["O_WRONLY"], there) == 0, "a program that is only read is busy")
