"""The daemon's messages to systemd and journald, with sockets in their place."""
import contextlib, os, signal, socket, subprocess, sys, tempfile

from harness import BIN, nothing, test
from packages import output


def free_address():
    """A free port on a loopback address that no other test uses."""
    with socket.socket() as s:
        s.bind(("127.77.0.1", 0))
        return "%s:%d" % s.getsockname()


@test(needs=nothing)
def the_service_manager_is_notified_of_readiness_and_shutdown():
    def receive():
        while (message := manager.recv(200)).startswith(b"FDSTORE"): # descriptors for the next daemon
            pass
        return message

    for abstract in False, True:
        with tempfile.TemporaryDirectory() as temp, \
                socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            name = os.path.join(temp, "notify")
            manager.bind("\0" + name if abstract else name)
            manager.settimeout(60)
            code, printed = output(os.path.join(BIN, "paxfs"), "init", "--state", temp + "/state",
                                "--listen", free_address())
            assert code == 0, printed
            with open(temp + "/log", "w") as log:
                daemon = subprocess.Popen(
                    [os.path.join(BIN, "paxfsd"), "--state", temp + "/state", "--foreground"],
                    stderr=log, env=dict(os.environ, NOTIFY_SOCKET=("@" if abstract else "") + name))
            try:
                assert receive() == b"WATCHDOG=1"
                assert receive() == b"READY=1"
                assert output(os.path.join(BIN, "paxfs"), "status", "--state", temp + "/state")[0] < 3
                assert receive() == b"WATCHDOG=1"
                daemon.send_signal(signal.SIGTERM)
                while (message := receive()) != b"STOPPING=1":
                    assert message == b"WATCHDOG=1", message
                assert daemon.wait(60) == 0
            finally:
                daemon.kill()
                daemon.wait()


@test(needs=nothing)
def the_watchdog_kills_a_hung_daemon_but_not_a_starting_one():
    """Uses fake daemons that send paxfs-holder the same messages as paxfsd."""
    fake_daemon = "import os, time; os.write(3, b't%s\\0'); time.sleep(%s)"
    for state, seconds, code in ("WATCHDOG=1", 60, -signal.SIGKILL), ("READY=1", 1.5, 0):
        with tempfile.TemporaryDirectory() as temp, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(temp + "/notify")
            done = subprocess.run([os.path.join(BIN, "paxfs-holder"), sys.executable, "-c",
                                   fake_daemon % (state, seconds)],
                                  env=dict(os.environ, NOTIFY_SOCKET=temp + "/notify", WATCHDOG_USEC="800000"),
                                  stderr=subprocess.DEVNULL, timeout=50, check=False)
            manager.setblocking(False)
            received = []
            with contextlib.suppress(BlockingIOError):
                while True:
                    received.append(manager.recv(200).decode())
        assert done.returncode == code and state in received, (done, received)
        assert code or received.count("WATCHDOG=1") > 4, received


@test(needs=nothing)
def the_journal_gets_structured_fields_and_cannot_block_the_daemon():
    """A socket replaces journald in the daemon's mount namespace. At the end, the test fills that socket."""
    with tempfile.TemporaryDirectory() as temp, \
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as journal, open(temp + "/log", "w") as log:
        journal.bind(temp + "/socket")
        journal.settimeout(60)
        code, printed = output(os.path.join(BIN, "paxfs"), "init", "--state", temp + "/state", "--name", "n1",
                            "--listen", free_address())
        assert code == 0, printed
        st = os.fstat(log.fileno())
        daemon = subprocess.Popen(
            ["unshare", "--mount", "sh", "-euc", "mount -t tmpfs none /run; mkdir -p /run/systemd/journal; "
             "touch /run/systemd/journal/socket; mount --bind $0/socket /run/systemd/journal/socket; "
             'exec "$1" --state $0/state --foreground', temp, os.path.join(BIN, "paxfsd")],
            stdout=log, stderr=log, env=dict(os.environ, JOURNAL_STREAM="%d:%d" % (st.st_dev, st.st_ino)))
        try:
            entry = {}
            while entry.get("PAXFS_EVENT") != "started":
                lines = journal.recv(65536).decode().splitlines()
                entry = dict(line.split("=", 1) for line in lines if "=" in line)
            assert entry["PRIORITY"] == "6" and entry["PAXFS_NODE"] == "n1", entry
            assert entry["PAXFS_PID"] == str(daemon.pid), entry
            assert entry["MESSAGE"].startswith("event=started "), entry
            assert "event=" not in open(temp + "/log").read(), "the event is duplicated on stderr"
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as other:
                other.setblocking(False)
                try:
                    while True:
                        other.sendto(b"A=b\n", temp + "/socket")
                except BlockingIOError:
                    pass
        finally:
            daemon.terminate()
            daemon.wait(60)
        assert "event=stopping" in open(temp + "/log").read(), "a line is lost"
