"""Reads the status, the metrics and the findings of a node."""
import contextlib, http.client, json, os, re, subprocess, time, urllib.parse

from harness import PAXFS, REPOSITORY, check, free_port, run, wait_until
from outages import paxfs

RULES = os.path.join(REPOSITORY, "packaging", "prometheus", "paxfs.rules.yml")


def ask(c, k, path, method="GET", **headers):
    """(status, body) of node k's HTTP port."""
    connection = http.client.HTTPConnection("127.0.0.%d" % k, c.port + 1, timeout=60)
    with contextlib.closing(connection):
        connection.request(method, path, headers=headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


class Prometheus:
    """A Prometheus server that scrapes all nodes five times a second. It evaluates the shipped rules without
    their delays."""
    def __init__(self, c):
        self.port, directory = free_port(1), os.path.join(os.path.dirname(c.dir), "prometheus")
        os.makedirs(directory)
        with open(RULES) as rules, open(os.path.join(directory, "rules.yml"), "w") as f:
            f.write(re.sub(r"\n +for: .*", "", rules.read()))
        targets = ", ".join('"127.0.0.%d:%d"' % (k, c.port + 1) for k in (1, 2, 3))
        with open(os.path.join(directory, "prometheus.yml"), "w") as f:
            f.write("global: {scrape_interval: 200ms, evaluation_interval: 200ms}\n"
                    "rule_files: [rules.yml]\n"
                    "scrape_configs: [{job_name: paxfs, static_configs: [{targets: [%s]}]}]\n" % targets)
        with open(os.path.join(directory, "log"), "w") as log:
            self.process = subprocess.Popen(
                ["prometheus", "--config.file=" + os.path.join(directory, "prometheus.yml"),
                 "--storage.tsdb.path=" + os.path.join(directory, "data"),
                 "--web.listen-address=127.0.0.1:%d" % self.port], stdout=log, stderr=log)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def get(self, path, **arguments):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        with contextlib.closing(connection):
            try:
                connection.request("GET", "/api/v1/%s?%s" % (path, urllib.parse.urlencode(arguments)))
                answer = json.load(connection.getresponse())
            except (ConnectionError, ValueError): # it is starting
                return None
        check(answer["status"] == "success", "%s %s: %s" % (path, arguments, answer))
        return answer["data"]

    def firing(self):
        alerts = (self.get("alerts") or {"alerts": []})["alerts"]
        return {(a["labels"]["alertname"], a["labels"].get("member")) for a in alerts
                if a["state"] == "firing"}


def doctor(c, k, code=None):
    """{about: [(level, text)]}, without the round-trip times, which depend on the machine's load."""
    said = run(PAXFS, "doctor", "--json", "--state", c.state(k), expect=code)
    found = {}
    for line in json.loads(said.output)["findings"]:
        check((line["level"] == "ok") == (line["what_to_do"] is None), "what to do? %s" % line)
        if not line["text"].startswith("round-trip time"):
            found.setdefault(line["about"], []).append((line["level"], line["text"]))
    return found


def text_of(page, selector):
    return page.value("[...document.querySelectorAll(%s)].map((node) => node.textContent)" % json.dumps(selector))


def metric(c, k, name):
    with open(c.mnt(k, ".paxfs", "metrics")) as f:
        return int(re.search(r"^paxfs_%s (\d+)" % name, f.read(), re.M)[1])


def fenced_hosts(c, k):
    """The names in the list of node @k, which must be the same in both formats."""
    members = json.loads(paxfs(c, k, "fence", "--list", "--json").output)["members"]
    names, words = [m["name"] for m in members if m["fenced"]], paxfs(c, k, "fence", "--list").output.split()
    check(names == words, "the two lists differ: %s and %s" % (names, words))
    return names


def metrics(c, k):
    """{name with labels: value}"""
    lines = (line.rpartition(" ") for line in ask(c, k, "/metrics")[1].splitlines() if not line.startswith("#"))
    return {name: float(value) for name, _, value in lines if name}


def await_metrics(c, k, **expected):
    wait_until(lambda: all(metrics(c, k)["paxfs_" + name] == value for name, value in expected.items()), 10,
               "the metrics of n%d are %s" % (k, expected))


def await_fine(c):
    for k in c.running():
        wait_until(lambda: (c.status(k) or {}).get("reasons") == [], 30, "n%d reports no problem" % k)


def await_slowly(condition, seconds, what):
    """A long wait, which leaves the processors to other tests."""
    return wait_until(lambda: condition() or time.sleep(0.5), seconds, what)


def size_finding(mib, token):
    printed = run("unshare", "--mount", "sh", "-ec", 'mount -t tmpfs -o size=%dm none /var/lib; exec "$@"' % mib,
                  "sh", PAXFS, "doctor", token, "--json", expect=None).output
    finding, = (f for f in json.loads(printed)["findings"] if f["about"] == "capacity")
    return finding
