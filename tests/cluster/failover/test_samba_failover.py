"""Samba in the unit smbd.service, with the default settings of paxfs. A byte-range lock that it holds for a client
fences only the locked file, but the lock of the active/standby script fences the whole server."""
import os, pty, re, select, socket, subprocess

import outages
from file_changes import CHANGED, ORIGINAL, open_locked, read, write
from harness import PATIENCE, check, check_in_time, free_port, run, test, wait_until
from servers import ENVIRONMENT, Server, await_return, lock_states, need_programs, showing_output
from services import Services

SAVED = b"saved by a client"
DIRECTORIES = "private dir", "lock directory", "state directory", "cache directory", "pid directory", "ncalrpc dir"
# smbclient can lock a range only with the POSIX extensions of SMB1.
CONFIG = """[global]
interfaces = 127.0.0.1
bind interfaces only = yes
smb ports = %d
disable netbios = yes
load printers = no
disable spoolss = yes
server min protocol = NT1
client min protocol = NT1
map to guest = bad user
guest account = root
%s
[share]
path = %s
guest ok = yes
read only = no
oplocks = no
"""


class Samba(Server):
    def __init__(self, c, k, services):
        need_programs("smbd", "smbclient")
        super().__init__(c, k, services.new("smbd.service"), "samba")
        self.port, self.script = free_port(1), []
        places = "\n".join("%s = %s" % (name, self.home) for name in DIRECTORIES)
        self.config = self.write_file("smb.conf", CONFIG % (self.port, places, c.mnt(k, "share")))
        self.upload = self.write_file("upload", SAVED.decode())
        os.makedirs(c.mnt(k, "share"), exist_ok=True)

    def command(self):
        return self.script + ["smbd", "--foreground", "--no-process-group", "--debug-stdout", "-s", self.config,
                              "-l", self.home]

    def start_when_active(self, has_loop):
        self.script = self.when_active(self.c.mnt(self.k, "lock"), has_loop)
        self.start()

    def await_serving(self):
        def listens():
            with socket.socket() as s:
                return s.connect_ex(("127.0.0.1", self.port)) == 0
        self.await_running(listens, "listens")


class Client:
    """An interactive smbclient, which keeps its connection and its locks. It ends with the test's process group."""

    def __init__(self, server, protocol="SMB3"):
        self.server = server
        self.terminal, other_end = pty.openpty()
        self.process = subprocess.Popen(
            ["smbclient", "//127.0.0.1/share", "--port=%d" % server.port, "--configfile=" + server.config, "--user=%",
             "--max-protocol=" + protocol, "--timeout=%d" % (30 * PATIENCE)],
            stdin=other_end, stdout=other_end, stderr=other_end, env=dict(ENVIRONMENT, TERM="dumb"))
        os.close(other_end)
        self._read_reply()

    def _read_reply(self):
        text = ""
        while not re.search(r"smb: \S+> \Z", text):
            check_in_time(select.select([self.terminal], [], [], 40 * PATIENCE)[0], "smbclient does not reply: " + text)
            try:
                text += os.read(self.terminal, 4096).decode()
            except OSError:
                check(False, "smbclient has exited: " + text)
        return text

    def enter(self, line):
        os.write(self.terminal, line.encode() + b"\n")
        return self._read_reply()

    def lock(self, name):
        """Lock the first bytes of a file. Returns the number of its handle."""
        self.enter("posix")
        reply = self.enter("posix_open %s 0644" % name)
        handle = re.search(r"fnum (\d+)", reply)
        check(handle, "smbclient cannot open %s: %s" % (name, reply))
        self.enter("lock %s w 0 8" % handle[1])
        return handle[1]

    def _save(self, name):
        """Returns the error or None, and the contents of the file on n3 or None."""
        error = re.search(r"NT_STATUS_\w+", self.enter("put %s %s" % (self.server.upload, name)))
        path = self.server.c.mnt(3, "share", name)
        return error and error[0], read(path) if os.path.exists(path) else None

    def check_saves(self, name, who):
        outcome = self._save(name)
        check(outcome == (None, SAVED), "%s cannot save %s: %s, and the file contains %r" % (who, name, *outcome))

    def check_cannot_save(self, name, contents, who):
        error, found = self._save(name)
        check(found == contents, "%s has changed %s to %r" % (who, name, found))
        check(error, "%s got no error for %s" % (who, name))


@test()
def a_samba_client_that_loses_a_lock_is_fenced_only_in_that_file(c):
    outages.prepare(c)
    with Services() as services:
        samba, successor = Samba(c, 1, services), services.new().process()
        with showing_output(samba):
            write(c.mnt(1, "share", "ledger"), ORIGINAL)
            samba.start()
            samba.await_serving()
            owner, colleague = Client(samba, "NT1"), Client(samba)
            handle = owner.lock("ledger")
            wait_until(lambda: lock_states(c, 1, by=3) == {"held"}, 10, "Samba holds the lock")
            colleague.check_saves("first", "a client")
            run("sync", "-d", c.mnt(1, "share"))
            with outages.cut(c, 1):
                fd = successor.call(open_locked, c.mnt(2, "share", "ledger"), "fcntl")
                successor.call(os.write, fd, CHANGED)
                successor.call(os.fsync, fd)
            await_return(c, 1, services)
            owner.check_cannot_save("ledger", CHANGED, "the client that has lost its lock")
            colleague.check_saves("second", "a client that connected before the outage")
            Client(samba).check_saves("third", "a client that connected after the outage")
            owner.check_cannot_save("ledger", CHANGED, "the client that has lost its lock, at its second attempt,")

            successor.call(os.close, fd)
            owner.enter("unlock %s 0 8" % handle)
            owner.enter("close %s" % handle)
            wait_until(lambda: not lock_states(c, 1, by=3), 10, "the lost lock is removed")
            owner.check_saves("ledger", "the client that has released its lost lock")


@test()
def samba_under_the_standby_script_is_fenced_as_a_whole(c):
    outages.prepare(c)
    with Services() as services:
        old, new = (Samba(c, k, services) for k in (1, 2))
        with showing_output(old, new):
            write(c.mnt(1, "share", "letter"), ORIGINAL)
            old.start_when_active(has_loop=False)
            old.await_serving()
            new.start_when_active(has_loop=True)
            wait_until(lambda: lock_states(c, 2, by=3) == {"waiting"}, 10, "n2 is the standby")
            early = Client(old)
            early.check_saves("before", "a client of the active server")
            run("sync", "-d", c.mnt(1, "share"))
            with outages.cut(c, 1):
                new.await_serving()
                Client(new).check_saves("during", "a client of the new server")
            await_return(c, 1, services)
            for client, when in (early, "before"), (Client(old), "after"):
                who = "a client that connected to the old server %s the outage" % when
                client.check_cannot_save("letter", ORIGINAL, who)
                client.check_cannot_save("created", None, who)
            Client(new).check_saves("letter", "a client of the new server")
