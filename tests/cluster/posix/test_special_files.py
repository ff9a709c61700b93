"""Sockets and FIFOs belong to the kernel's inode, so they work only under their real node ID."""
import contextlib, errno, os, socket, subprocess

from harness import check, test

ROUNDS = 50


def connects(name):
    with socket.socket(socket.AF_UNIX) as client:
        return client.connect_ex(name) == 0


def has_reader(name):
    try:
        os.close(os.open(name, os.O_WRONLY | os.O_NONBLOCK))
    except OSError as error:
        check(error.errno == errno.ENXIO, str(error))
        return False
    return True


@contextlib.contextmanager
def listening(name):
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(name)
        server.listen(9)
        yield


@contextlib.contextmanager
def reading(name):
    os.mkfifo(name)
    with open(os.open(name, os.O_RDONLY | os.O_NONBLOCK)):
        yield


@test()
def a_socket_and_a_fifo_work_after_another_host_has_renamed_them(c):
    """The name is published with a link, as ssh does for a ControlPath. The appends keep the daemons busy."""
    writers = [subprocess.Popen(["sh", "-c", 'while :; do echo line >>"$0"; done', c.mnt(k, "log")]) for k in (1, 2)]
    try:
        for number in range(ROUNDS):
            for serve, works in (listening, connects), (reading, has_reader):
                here, there = (c.mnt(k, "%s%d" % (serve.__name__, number)) for k in (1, 2))
                os.mkdir(here)
                os.chdir(here)
                with serve("first"):
                    os.link("first", "final")
                    os.unlink("first")
                    check(works("final"), "round %d: %s fails after the link" % (number, works.__name__))
                    os.chmod(there + "/final", 0o600)
                    check(works("final"), "round %d: %s fails after the chmod" % (number, works.__name__))
                    os.rename(there + "/final", there + "/new")
                    check(works("new"), "round %d: %s fails after the rename" % (number, works.__name__))
    finally:
        for writer in writers:
            writer.kill()
            writer.wait()
