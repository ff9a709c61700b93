"""What a host tells over HTTP: to probes, to browsers, and to a real Prometheus."""
import contextlib, json, os, re, signal, socket

from harness import PAXFSD, REPOSITORY, check, free_port, run, test, wait_until
from reports import RULES, Prometheus, ask

BOARD = os.path.join(REPOSITORY, "packaging", "prometheus", "grafana.json")


def operations(c, k):
    return {o["name"]: o for o in json.loads(ask(c, k, "/stats.json")[1])["operations"]}


@test(shared=True)
def what_programs_do_is_counted_on_their_host(c):
    before, count = operations(c, 2), lambda name, of: of.get(name, {"count": 0})["count"]
    for i in range(20):
        with open(c.mnt(1, "counted%d" % i), "wb") as f:
            f.write(bytes(1000))

    def counted(): # a moment after a call was answered, so that all of it is timed
        stats = json.loads(ask(c, 1, "/stats.json")[1])
        return stats["bytes_written"] >= 20000 and stats
    stats = wait_until(counted, 10, "all that was written is counted")
    here, there = operations(c, 1), operations(c, 2)
    check(count("create", here) == 20 and count("write", here) == 20, "counted: %s" % here)
    check(sum(here["write"]["buckets"]) == 20 and here["write"]["sum_us"] > 0, here["write"])
    check(stats["bytes_written"] == 20000, "written: %d" % stats["bytes_written"])
    check(count("create", there) == count("create", before), "n2 counts what n1's programs did")
    changes = {s["name"]: s["count"] for s in stats["stages"]}
    check(changes["decide"] == changes["apply"] >= 40 and changes["sync"] > 0, "stages: %s" % changes)
    check(stats["slot_applied"] >= 40 and stats["log"]["bytes"] > 20000, "the log: %s" % stats["log"])


@test(shared=True)
def http_gives_out_what_status_does_and_changes_nothing(c):
    code, body = ask(c, 1, "/status.json")
    told, printed = json.loads(body), c.status(1)
    check(code == 200 and told.keys() == printed.keys(), "not what `paxfs status --json` prints")
    check(printed["http"] == "127.0.0.1:%d" % (c.port + 1), "status tells of %s" % printed["http"])
    check("<title>" in ask(c, 1, "/")[1], "no page")
    check(ask(c, 1, "/healthz") == (200, "ok\n"), "healthz")
    check(ask(c, 1, "/metrics", "HEAD") == (200, ""), "HEAD")
    check(ask(c, 1, "/nothing")[0] == 404, "what is not there is")
    for method in ("POST", "PUT", "DELETE", "OPTIONS"):
        check(ask(c, 1, "/status.json", method)[0] == 405, "%s is answered" % method)


@test(shared=True)
def a_page_from_elsewhere_reads_nothing_on_loopback(c):
    for host in ("evil.example", "evil.example:%d" % (c.port + 1), "127.0.0.1.evil.example", ""):
        check(ask(c, 1, "/status.json", Host=host)[0] == 403, "answered to Host: %s" % host)
    for host in ("localhost", "127.0.0.1:80", "[::1]:80"):
        check(ask(c, 1, "/status.json", Host=host)[0] == 200, "refused Host: %s" % host)


@test(shared=True)
def connections_that_say_nothing_or_nonsense_keep_nobody_out(c):
    def accepted():
        """The number of connections that the HTTP server has open."""
        with open("/proc/%d/net/tcp" % c.pid(1)) as f:
            rows = [line.split() for line in f]
        sockets = {"socket:[%s]" % r[9] for r in rows if r[1] == "0100007F:%04X" % (c.port + 1) and r[3] != "0A"}
        still_open = set() # the table is not read atomically
        for entry in os.scandir("/proc/%d/fd" % c.pid(1)):
            with contextlib.suppress(FileNotFoundError):
                still_open.add(os.readlink(entry))
        return len(sockets & still_open)

    nonsense = (b"", b"GET /metr", b"\0\xff\r\n\r\n", b"GET / HTTP/1.1\r\nX: " + bytes(20000))
    with contextlib.ExitStack() as stack:
        for i in range(40):
            s = stack.enter_context(socket.create_connection(("127.0.0.1", c.port + 1)))
            s.sendall(nonsense[i % 4])
        check(ask(c, 1, "/healthz")[0] == 200, "not answered beside them")
        for _ in range(200): # more than it takes
            s = stack.enter_context(socket.socket())
            s.setblocking(False) # who is not let in waits in the kernel
            s.connect_ex(("127.0.0.1", c.port + 1))
        with open(c.mnt(1, "beside"), "w") as f:
            f.write("x")
        count = wait_until(accepted, 10, "an accepted connection")
        check(count <= 64, "it let in %d" % count)
    wait_until(lambda: ask(c, 1, "/healthz")[0] == 200, 10, "an answer once they are gone")


@test(shared=True)
def a_host_is_ready_while_calls_are_answered(c):
    check(ask(c, 1, "/readyz") == (200, "ready\n"), "a cluster that works is not ready")
    c.kill(2)
    c.kill(3)
    code, body = wait_until(lambda: (a := ask(c, 1, "/readyz"))[0] == 503 and a, 10, "503")
    check("no_majority: " in body, "it does not say why: %s" % body)
    check(ask(c, 1, "/healthz")[0] == 200, "it lives")
    c.start(2)
    c.start(3)
    wait_until(lambda: ask(c, 1, "/readyz")[0] == 200, 10, "ready again")


@test(shared=True)
def a_port_that_is_taken_stops_nothing_and_another_one_is_kept(c):
    c.stop(3)
    other = free_port(3)
    with socket.create_server(("127.0.0.3", c.port + 1)):
        c.start(3)
        status = c.status(3)
        reasons = [r for r in status["reasons"] if r["code"] == "http_failed"]
        check(reasons and "in use" in reasons[0]["text"], "status does not tell: %s" % status["reasons"])
        wait_until(lambda: c.status(3)["health"] == "fine", 10, "for the files all is well")
    for choice, address in (("127.0.0.3:%d" % other, "127.0.0.3:%d" % other), ("off", None),
                            ("default", "127.0.0.3:%d" % (c.port + 1))):
        c.kill(3)
        run(PAXFSD, "--state", c.state(3), "--http", choice)
        check(c.status(3)["http"] == address, "--http %s: it is at %s" % (choice, c.status(3)["http"]))
        c.signal(3, signal.SIGKILL)
        wait_until(lambda: not c.pid(3), 5, "its end")
        c.start(3) # says nothing of it
        check(c.status(3)["http"] == address, "--http %s is forgotten at the next start" % choice)
    result = run(PAXFSD, "--state", c.state(3), "--http", "somewhere:80", expect=1)
    check("expected ADDR:PORT" in result.output, result)


# ---- Prometheus


def board_queries():
    """As Grafana would ask, for all hosts."""
    with open(BOARD) as f:
        panels = json.load(f)["panels"]
    for panel in panels:
        for target in panel.get("targets", ()):
            yield (target["expr"].replace("$__rate_interval", "2s").replace("$job", "paxfs")
                   .replace("$instance", ".*"))


@test(shared=True)
def prometheus_finds_all_that_the_board_shows_and_warns_of_a_lost_host(c):
    exposed = ask(c, 1, "/metrics")[1]
    with open(os.path.join(os.path.dirname(c.dir), "exposed"), "w+") as f:
        f.write(exposed)
        f.seek(0)
        run("promtool", "check", "metrics", stdin=f)
    run("promtool", "check", "rules", RULES)
    with Prometheus(c) as p, open(RULES) as rules:
        def is_there(query):
            for k in (1, 2, 3): # something to see
                with open(c.mnt(k, "seen"), "w") as f:
                    f.write("x")
                os.listdir(c.mnt(k))
            return (p.get("query", query=query) or {"result": []})["result"]
        for query in board_queries():
            wait_until(lambda: is_there(query), 15, "an answer to %s" % query)
        known = p.get("label/__name__/values")
        for name in set(re.findall(r"\b(?:paxfs|process)_\w+", rules.read())):
            check(name in known, "a rule uses %s, which nobody exposes" % name)
        wait_until(lambda: not p.firing(), 10, "no alert while all is well")
        c.kill(3)
        wait_until(lambda: ("PaxfsMemberUnreachable", "n3") in p.firing(), 10, "an alert for n3")
        c.start(3)
        wait_until(lambda: not any(m == "n3" for _, m in p.firing()), 10, "the end of the alert")
