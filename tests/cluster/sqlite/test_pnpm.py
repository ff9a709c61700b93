"""Jobs of pnpm 11 on two hosts share a store, whose index is an SQLite database in WAL mode."""
import base64, contextlib, hashlib, http.server, io, json, os, shutil, subprocess, tarfile, threading

import outages, trees
from harness import PATIENCE, check, skip, test, wait_until
from sqlite_users import await_retries, requests

COMMON = ["common-%d" % number for number in range(5)]


def archive(name):
    files = {"package.json": json.dumps({"name": name, "version": "1.0.0"}),
             **{"file%d.js" % number: "// %s %d\n" % (name, number) for number in range(10)}}
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w:gz") as tar:
        for path, text in files.items():
            info = tarfile.TarInfo("package/" + path)
            info.size = len(text)
            tar.addfile(info, io.BytesIO(text.encode()))
    return output.getvalue()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path.startswith("/slow/-/"):
            self.server.is_holding.set()
            self.server.may_finish.wait()
        body = self.server.files.get(self.path, b"")
        self.send_response(200 if body else 404)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        with contextlib.suppress(ConnectionError):
            self.wfile.write(body)

    def log_message(self, *_):
        pass


class Registry(http.server.ThreadingHTTPServer):
    """The download of the package "slow" lasts until `may_finish` is set."""

    def __init__(self, names):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.files = "http://127.0.0.1:%d" % self.server_port, {}
        self.is_holding, self.may_finish = threading.Event(), threading.Event()
        for name in names:
            path, data = "/%s/-/%s-1.0.0.tgz" % (name, name), archive(name)
            digest = base64.b64encode(hashlib.sha512(data).digest()).decode()
            version = {"name": name, "version": "1.0.0", "dist": {"tarball": self.url + path, "integrity": "sha512-" + digest}}
            self.files[path] = data
            self.files["/" + name] = json.dumps({"name": name, "dist-tags": {"latest": "1.0.0"}, "versions": {"1.0.0": version},
                                                 "time": {"1.0.0": "2020-01-01T00:00:00.000Z"}}).encode()
        threading.Thread(target=self.serve_forever, daemon=True).start()


def environment(home):
    os.makedirs(home, exist_ok=True)
    return {"PATH": os.environ["PATH"], "HOME": home, "CI": "1"}


def need_pnpm(c):
    home = c.node(1) + "/home"
    version = shutil.which("pnpm") and subprocess.run(["pnpm", "--version"], env=environment(home), cwd=home, text=True,
                                                      capture_output=True, timeout=60 * PATIENCE).stdout
    if not version or int(version.split(".")[0]) < 11:
        skip("needs pnpm 11 or later in PATH; see tests/README.md")


@contextlib.contextmanager
def job(c, k, registry, names):
    """Installs the packages @names on node @k during the `with` statement."""
    project, log = c.mnt(k, "project%d" % k), c.node(k) + "/pnpm.log"
    os.mkdir(project)
    trees.write(project + "/package.json", json.dumps({"dependencies": dict.fromkeys(names, "1.0.0")}).encode())
    with open(log, "w") as output:
        process = subprocess.Popen(["pnpm", "install", "--registry", registry.url, "--store-dir", c.mnt(k, "store"),
                                    "--config.update-notifier=false", "--config.fetch-timeout=300000"],
                                   cwd=project, env=environment(c.node(k) + "/home"), stdin=subprocess.DEVNULL,
                                   stdout=output, stderr=output)
    try:
        yield process
        wait_until(lambda: process.poll() is not None, 120, "pnpm ends on n%d" % k)
    finally:
        process.kill()
        process.wait()
        print(trees.read(log).decode())
    check(process.returncode == 0, "pnpm has failed on n%d" % k)
    for name in names:
        check(trees.read("%s/node_modules/%s/file9.js" % (project, name)) == b"// %s 9\n" % name.encode(), name + " is wrong")


@test(limit=300)
def the_second_job_waits_for_a_slow_one(c):
    need_pnpm(c)
    with Registry(COMMON + ["slow", "other"]) as registry, job(c, 2, registry, COMMON + ["slow"]):
        wait_until(lambda: registry.is_holding.is_set() and any(lock["start"] == 128 for lock in outages.locks(c, 2)),
                   120, "the first job has the store")
        with job(c, 3, registry, COMMON + ["other"]) as second:
            wait_until(lambda: requests(c, 3, "setlk"), 120, "the second job opens the store")
            await_retries(c, 3)
            check(second.poll() is None, "the second job has not waited")
            registry.may_finish.set()


@test(limit=300)
def two_jobs_start_together_on_an_empty_store(c):
    need_pnpm(c)
    with Registry(COMMON + ["one", "other"]) as registry:
        with job(c, 2, registry, COMMON + ["one"]), job(c, 3, registry, COMMON + ["other"]):
            pass
