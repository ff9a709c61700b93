"""What a person sees live: the status page, in a real browser, and `paxfs top`."""
import contextlib, json, os, pty, re, select, signal, subprocess, termios, threading, urllib.request

import light_member
from browser import Browser
from harness import PATIENCE, PAXFS, check, check_in_time, free_port, note, now, run, test, wait_end, wait_until
from reports import text_of

SEEN_MAX_S = 3.0  # from the end of a node until the page of another one says so


@contextlib.contextmanager
def changes(directory):
    """Files come and go there meanwhile."""
    done = threading.Event()

    def work():
        path = os.path.join(directory, "comes_and_goes")
        while not done.is_set():
            with open(path, "wb") as f:
                f.write(bytes(10000))
            os.unlink(path)

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def interrupted(*arguments, once):
    """Run that on a terminal, with Ctrl-C once it has shown @once. What is left of it there."""
    ours, terminal = pty.openpty()
    before, shown, deadline = termios.tcgetattr(terminal), b"", now() + 20 * PATIENCE
    child = subprocess.Popen(arguments, stdin=terminal, stdout=terminal)
    try:
        while once not in shown:
            check_in_time(select.select([ours], [], [], max(0, deadline - now()))[0], "it shows %r" % shown)
            shown += os.read(ours, 65536)
        child.send_signal(signal.SIGINT)
        check(wait_end(child, 10) == 0, "exit code %s after Ctrl-C" % child.returncode)
        check(termios.tcgetattr(terminal) == before, "the terminal's settings are not what they were")
        os.write(terminal, b"END") # a terminal gives out what it got piece by piece
        while not shown.endswith(b"END"):
            check_in_time(select.select([ours], [], [], max(0, deadline - now()))[0], "it shows %r" % shown)
            shown += os.read(ours, 65536)
        return shown[:-len(b"END")]
    finally:
        child.kill()
        child.wait()
        os.close(ours)
        os.close(terminal)


@test(shared=True)
def top_shows_what_programs_do_now(c):
    with changes(c.mnt(1)):
        top = json.loads(run(PAXFS, "top", "--once", "--json", c.mnt(1)).output)
        shown = interrupted(PAXFS, "top", "--interval", "0.3", c.state(1), once=b"unlink")
    calls = {o["name"]: o["count_per_s"] for o in top["operations"]}
    check(calls.get("create", 0) > 0 and calls.get("unlink", 0) > 0, "top counts: %s" % top)
    check(top["slots_per_s"] > 0 and top["bytes_written_per_s"] > 0, "top counts: %s" % top)
    check(top["cpu_percent"] > 0 and top["resident_bytes"] >= top["private_bytes"] > 0, "top: %s" % top)
    check(top["bytes_sent_per_s"] > 0 and top["bytes_received_per_s"] > 0, "top: %s" % top)
    check(re.search(rb"% CPU; .* MiB resident", shown) and b"MiB/s sent" in shown, shown)
    check(all(o["p50_us"] <= o["p99_us"] <= o["max_us"] for o in top["operations"]), "top: %s" % top)
    check(shown.endswith(b"\033[?25h\033[?1049l"), "the screen is not given back: %r" % shown[-60:])


@test(shared=True)
def an_unsupported_ioctl_is_not_counted_as_an_error(c):
    """Programs call isatty() for every file that they open."""
    with open(c.mnt(1, "no terminal"), "w") as f:
        directory = os.open(c.mnt(1), os.O_RDONLY)
        check(not f.isatty() and not os.isatty(directory), "a file is a terminal")
        os.close(directory)
    with urllib.request.urlopen("http://%s/stats.json" % c.status(1)["http"]) as reply:
        ioctl, = (o for o in json.load(reply)["operations"] if o["name"] == "ioctl")
    check(ioctl["errors"] >= 2 and ioctl["failures"] == 0, ioctl)


def heights(page, chart):
    """How many different ones the lines of a chart have."""
    lines = page.value("[...document.querySelectorAll('#charts svg')[%d].querySelectorAll('.one, .two')]"
                       ".map((line) => line.getAttribute('d')).join('')" % chart)
    return len({height for _, height in re.findall(r"[ML](\S+) ([0-9.]+)", lines)})


def seen_within(condition, c, victim, what):
    """Kill node @victim: that is seen in time."""
    killed = now()
    c.signal(victim, signal.SIGKILL)
    wait_until(condition, SEEN_MAX_S, what)
    took = now() - killed
    note("%s after %.1f s" % (what, took))
    check(took <= SEEN_MAX_S, "%s only after %.1f s" % (what, took))


@test(shared=True)
def the_status_page_shows_capacity_events_and_the_traffic_of_other_hosts(c):
    origin = "http://%s/" % c.status(1)["http"]
    with Browser() as page:
        page.call("Page.navigate", url=origin)
        wait_until(lambda: text_of(page, "#events li"), 15, "events")
        check([title.split()[0] for title in text_of(page, "h2")[:3]] == ["Capacity", "Recent", "Traffic"],
              "the sections are %s" % text_of(page, "h2"))
        wait_until(lambda: re.fullmatch(r"[0-9.,]+ [MGT]iB free", text_of(page, "#free")[0]), 10, "the free space")
        check(text_of(page, "#backup") == ["Last good backup: none recorded."], text_of(page, "#backup"))
        for command in ("snapshot", "create"), ("backup", "record"), ("snapshot", "delete"):
            run(PAXFS, *command, "saved", "--state", c.state(2))
        wait_until(lambda: text_of(page, "#backup")[0].endswith(" ago."), 10, "the age of the backup")

        def written(row):
            return (text_of(page, "#traffic tbody tr:nth-child(%d) td:last-child" % row) or ["–"])[0]
        row = [m["name"] for m in c.status(1)["members"]].index("n2") + 1
        with changes(c.mnt(2)):
            wait_until(lambda: "iB/s" in written(row) and "iB/s" in written(4), 15, "n2's writes on the page of n1")
            for path in ("status.json", "stats.json", "recent.json", "events.json"):
                body = page.value("fetch(%s).then((response) => response.text())" % json.dumps(path))
                check("comes_and_goes" not in body, "a file name in %s" % path)

        def events_of_n3():
            return [text for text in text_of(page, "#events span") if re.fullmatch("n3 (dis)?connected", text)]
        c.signal(3, signal.SIGKILL)
        wait_until(lambda: events_of_n3()[:1] == ["n3 disconnected"], 15, "the event of n3's failure")
        c.start(3)
        wait_until(lambda: events_of_n3()[:2] == ["n3 connected", "n3 disconnected"], 15, "the event of n3's return")
        for width in (400, 1280):
            page.call("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1, mobile=False)
            check(page.value("document.documentElement.scrollWidth") <= width, "the page is wider than %d px" % width)
        check(not page.errors, "the page's console: %s" % page.errors)


@test(shared=True, alone=True)
def the_status_page_shows_the_members_the_load_and_within_3_s_a_node_killed(c):
    origin = "http://%s/" % c.status(1)["http"]
    with Browser() as page:
        page.call("Page.navigate", url=origin)
        links = lambda: text_of(page, "#members td.link")
        wait_until(lambda: links() == ["up"] * 3, 15, "three members that are up")
        wait_until(lambda: text_of(page, "#word") == ["fine"], 10, "a cluster that is fine")
        with changes(c.mnt(1)):
            for chart in range(3): # operations, data, slots
                wait_until(lambda: heights(page, chart) > 1, 10, "a chart that moves: %d" % chart)

        seen_within(lambda: links()[2].startswith("down"), c, 3, "n3 down on the page of n1")
        check(not next(m for m in c.status(1)["members"] if m["name"] == "n3")["mounted"], "n3 is mounted yet")
        trip = next(m for m in c.status(1)["members"] if m["name"] == "n2")["round_trip_us"]
        check(trip < 1000, "a round trip of %d us within one machine" % trip)
        page.call("Page.reload")
        wait_until(lambda: text_of(page, "#members td.link"), 10, "the page, opened anew")
        check(heights(page, 0) > 1, "no chart of what was before it was opened")
        check("n3 is not connected" in text_of(page, "[role=status]")[0], "no reader hears that n3 is gone")
        check(not page.errors, "the page's console: %s" % page.errors)
        check(all(url.startswith((origin, "data:")) for url in page.requests), "asked for: %s" % set(page.requests))

        seen_within(lambda: text_of(page, "#word") == ["no response"], c, 1, "that n1 itself is gone")
        c.start(1)
        c.start(3)
        wait_until(lambda: text_of(page, "#word") == ["fine"], 15, "a cluster that is fine again")


@test(up=False)
def the_page_of_a_light_member_shows_its_cache(c):
    light_member.up(c)
    address = "127.0.0.1:%d" % free_port(1) # the browser reaches no other host
    run(PAXFS, "config", "set", "http", address, "--state", c.state(light_member.LIGHT))
    light_member.check_read(c, "file", light_member.create(c, "file", 2 * light_member.CHUNK))
    rows = ["Cache64 KiB of 1 MiB", "Cache lookups%(hits)d hits, %(misses)d misses, 0 errors" % light_member.cache(c)]
    with Browser() as page:
        page.call("Page.navigate", url="http://%s/" % address)
        wait_until(lambda: text_of(page, "#space tr"), 15, "the table of the disk")
        check(set(rows) <= set(text_of(page, "#space tr")), text_of(page, "#space tr"))
        check(not page.errors, "the page's console: %s" % page.errors)
