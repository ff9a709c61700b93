"""Hosts prove to each other that they belong, and nobody else learns or changes anything."""
import json, os, random, re, resource, shutil, socket, subprocess, threading, time

from harness import PAXFS, PAXFSD, check, run, test, wait_until
from kernels import system
from releases import stay_at_finished_level
from writers import Load

MARK = b"The quick brown fox speaks in clear. "


class Capture:
    """What passes on the loopback device to and from a port, as a packet capture has it."""
    def __init__(self, port):
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x0003))
        self.socket.bind(("lo", 0))
        self.socket.setsockopt(socket.SOL_SOCKET, 33, 64 << 20) # SO_RCVBUFFORCE
        self.socket.settimeout(0.2)
        self.port, self.bytes, self.ends = port.to_bytes(2, "big"), bytearray(), False
        self.thread = threading.Thread(target=self.read)
        self.thread.start()

    def read(self):
        while not self.ends:
            try:
                packet = self.socket.recv(1 << 17)
            except socket.timeout:
                continue
            if packet[23:24] == b"\x06" and self.port in (packet[34:36], packet[36:38]):
                self.bytes += packet[54:]

    def end(self):
        self.ends = True
        self.thread.join()
        self.socket.close()
        return bytes(self.bytes)


def capture_a_write(c):
    """The packets between the hosts while a file is written on one and read on another."""
    capture = Capture(c.port)
    with open(c.mnt(1, "fox"), "wb") as f:
        f.write(MARK * 5000)
    with open(c.mnt(2, "fox"), "rb") as f:
        check(f.read() == MARK * 5000, "another file on n2")
    wait_until(lambda: len(capture.bytes) > 2 * 5000 * len(MARK), 20, "the packets of two copies")
    return capture.end()


@test(nodes=3)
def contents_never_pass_in_clear(c):
    check(c.status(1)["encrypted"], "status does not say that it is encrypted")
    check(MARK not in capture_a_write(c), "a file's contents can be read on the network")
    check(os.stat(c.state(1, "keys")).st_mode & 0o777 == 0o600, "who may read the key?")


@test(nodes=3, up=False)
def plain_text_is_only_for_who_asked_for_it_and_status_says_so(c):
    """Also: the capture of the test above would have seen what is in clear."""
    c.dev("up", 3, "--base", c.port, "--insecure-plain-text", timeout=60)
    check(MARK in capture_a_write(c), "the capture sees nothing")
    status = c.status(1)
    check(not status["encrypted"] and any(r["code"] == "plain_text" for r in status["reasons"]),
          "no warning: %s" % status["reasons"])
    check("PLAIN TEXT" in run(PAXFS, "status", "--state", c.state(1), expect=None).output, "no warning")


@test(nodes=3, up=False)
def hosts_use_p_256_only_with_a_host_that_lacks_x25519(c):
    def groups_after_restart(k, **options):
        """The groups in the extension key_share of each ServerHello."""
        def seen():
            return {name for name, share in shares.items() if re.search(share, bytes(capture.bytes))}
        shares = {"X25519": rb"\x00\x33\x00\x24\x00\x1d\x00\x20", "P-256": rb"\x00\x33\x00\x45\x00\x17\x00\x41"}
        c.stop(k)
        capture = Capture(c.port)
        try:
            c.start(k, **options)
            wait_until(lambda: sum(m["connected"] for m in c.status(k)["members"]) == 3, 20, "n%d is connected" % k)
            run("touch", c.mnt(k, "file"))
            return wait_until(seen, 10, "a handshake")
        finally:
            capture.end()
    fips = system(c, no_x25519=1)
    c.dev("up", 3, "--base", c.port, env=fips)
    for k in 1, 2, 3:
        groups_after_restart(k)
    check(groups_after_restart(2) == {"X25519"}, "hosts that have X25519 use P-256")
    check(groups_after_restart(2, env=fips) == {"P-256"}, "n2 uses X25519") # it dials one host, and accepts the other


@test(nodes=1)
def a_host_that_cannot_set_up_tls_names_openssl(c):
    broken = system(c, no_x25519=1, no_p256=1)
    token = json.loads(c.member(1, "add", "n2", "--json").output)["token"]
    output = run(PAXFS, "join", "--state", c.dir + "/new", "--listen", "127.0.0.2:%d" % c.port, token, env=broken,
                 expect=1).output
    check("OpenSSL cannot set up TLS" in output, output)
    c.stop(1)
    output = run(PAXFSD, "--state", c.state(1), env=broken, expect=1).output
    check("OpenSSL cannot set up TLS" in output, output)
    c.start(1)


def keys(c, k):
    with open(c.state(k, "keys")) as f:
        return re.findall(r"^key=\d+:(\w+)$", f.read(), re.M)


@test(up=False)
def a_successful_rotation_has_revoked_the_key_of_an_unfinished_one_on_every_host(c):
    c.give_disks(256 << 20).up()
    c.freeze_disk(3) # it cannot store a key
    check("n3" in run(PAXFS, "keys", "rotate", "--state", c.state(1), expect=1).output, "n3 is not named")
    earlier = keys(c, 1)
    c.thaw_disk(3)
    wait_until(lambda: run(PAXFS, "keys", "rotate", "--state", c.state(1), expect=None).code == 0, 30, "a rotation")
    for k in 1, 2, 3:
        check(len(keys(c, k)) == 1 and keys(c, k)[0] not in earlier, "n%d accepts an earlier key" % k)


@test(up=False)
def a_new_key_comes_under_load_and_also_to_who_was_away(c):
    stay_at_finished_level() # which has the shared key
    c.up()
    old = keys(c, 1)
    shutil.copy(c.state(3, "keys"), c.state(3) + ".old")
    check(len(old) == 1 and keys(c, 2) == old and keys(c, 3) == old, "not one key to begin with")
    load = Load(c, (1, 2))
    load.await_progress()
    c.kill(3)
    said = run(PAXFS, "keys", "rotate", "--state", c.state(1), expect=1).output
    check("n3" in said, "not said that n3 has yet to get it: %s" % said)
    new = wait_until(lambda: keys(c, 2)[1:], 20, "the new key on n2")
    check("n3" in run(PAXFS, "keys", "rotate", "--state", c.state(2), expect=1).output, "it goes on with it")
    check(keys(c, 1) == keys(c, 2) == old + new, "the old key must be good until n3 has the new one")
    c.start(3) # n1 and n2 dial it: with the new key, which it refuses, then with the old one
    wait_until(lambda: all(keys(c, k) == new for k in (1, 2, 3)), 30, "one new key on all")
    load.await_progress(50)
    load.end()
    load.check_kept(3)

    c.stop(3) # who has only the old one is a stranger now, and both sides know why
    os.rename(c.state(3, "keys"), c.state(3) + ".keys")
    os.rename(c.state(3) + ".old", c.state(3, "keys"))
    check("waiting for a quorum" in c.start(3).output, "the old key still opens the door")
    check("rejected this host's key" in c.log(1) + c.log(2), "n1 and n2, who dial, say nothing")
    check("no key of this cluster" in c.log(3), "n3 says nothing")
    c.stop(3)
    os.rename(c.state(3) + ".keys", c.state(3, "keys"))
    c.start(3)


@test()
def a_copy_of_a_state_directory_is_locked_out_for_good(c):
    """Both would vote as n3, and neither knows what the other has promised."""
    c.stop(3)
    copy = c.state(3) + ".copy"
    shutil.copytree(c.state(3), copy, ignore=shutil.ignore_patterns("admin.sock"))
    c.start(3)
    run(PAXFS, "member", "set-addr", "n3", "127.0.0.9:%d" % c.port, "--state", copy)
    said = run(PAXFSD, "--state", copy, "--foreground", expect=1, timeout=60)
    check("event=copied" in said.output, "it stopped for another reason: %s" % said)
    check("is an outdated copy or a clone" in run(PAXFSD, "--state", copy, "--foreground", expect=1).output, "it may start")
    check("runs on a copy" in c.log(1) + c.log(2), "n1 and n2 say nothing")
    with open(c.mnt(3, "f"), "w") as f:
        f.write("n3 is n3")
    shutil.rmtree(copy)


@test()
def thousands_of_connections_keep_no_member_out(c):
    """Silent ones, slow ones and garbage, again and again, while a member comes back."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
    before = c.status(1)["memory"]["resident_bytes"]
    hello = bytes.fromhex("160301020001000200") # the beginning of a handshake
    ends, count = threading.Event(), [0]

    def attack():
        sockets = []
        while not ends.is_set():
            s = socket.socket()
            s.setblocking(False)
            s.bind(("127.0.0.99", 0))
            s.connect_ex(("127.0.0.1", c.port))
            sockets.append(s)
            count[0] += 1
            if len(sockets) > 500:
                sockets.pop(0).close()
            time.sleep(0.0005)
            try:
                sockets[len(sockets) // 2].send((b"", hello, random.randbytes(100))[count[0] % 3])
            except OSError:
                pass
        for s in sockets:
            s.close()

    attacker = threading.Thread(target=attack)
    attacker.start()
    try:
        wait_until(lambda: count[0] > 500, 60, "500 connections")
        c.kill(2)
        c.start(2)
        wait_until(lambda: all(m["connected"] for m in c.status(1)["members"]), 30, "n2 is let in")
        with open(c.mnt(2, "f"), "w") as f:
            f.write("through")
        wait_until(lambda: count[0] > 2000, 60, "2,000 connections")
        check(open(c.mnt(1, "f")).read() == "through", "n1 does not have it")
    finally:
        ends.set()
        attacker.join()
    more = c.status(1)["memory"]["resident_bytes"] - before
    check(more < 64 << 20, "n1 has grown by %d MiB" % (more >> 20))
    lines = [line for line in c.log(1).splitlines() if "connection" in line and "refused" in line]
    check(0 < len(lines) < 200, "%d lines in the log" % len(lines))


@test(up=False, verify=False)
def the_lines_that_init_prints_make_the_cluster(c):
    """And a host that made a key of its own is told what is wrong."""
    members = ",".join("n%d=127.0.0.%d:%d" % (k, k, c.port) for k in (1, 2, 3))
    for k in (1, 2, 3):
        os.makedirs(c.node(k))
    said = run(PAXFS, "init", "--state", c.state(1), "--name", "n1", "--cluster", members).output
    lines = re.findall(r"^  paxfs (init .*)$", said, re.M)
    check(len(lines) == 2, "not a line for each other host: %s" % said)
    for k, line in zip((2, 3), lines): # all are on one host here
        run(PAXFS, *line.replace(c.state(1), c.state(k)).split())
    daemons = []

    def start(k):
        log = open(c.log_path(k), "a")
        daemons.append(subprocess.Popen([PAXFSD, "--state", c.state(k), "--foreground"], stderr=log))

    for k in (1, 2):
        start(k)
    shutil.move(c.state(3), c.state(3) + ".right")
    run(PAXFS, "init", "--state", c.state(3), "--name", "n3", "--cluster", members)
    start(3)
    wait_until(lambda: "rejected this host's key" in c.log(1), 20, "n1 says why")
    wait_until(lambda: "no key of this cluster" in c.log(3), 20, "n3 says why")
    daemons[2].kill()
    daemons[2].wait()
    shutil.rmtree(c.state(3))
    shutil.move(c.state(3) + ".right", c.state(3))
    start(3)
    for k in (1, 2, 3):
        wait_until(lambda: c.status(k) and c.status(k)["health"] == "fine", 30, "n%d is fine" % k)
