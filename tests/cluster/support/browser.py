"""A headless Chromium with one page, driven by the DevTools protocol through a pipe."""
import json, os, select, shutil, subprocess, tempfile

from harness import PATIENCE, Failed, check, check_in_time, now

FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--disable-extensions", "--no-sandbox",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--remote-debugging-pipe"]


class Browser:
    """with Browser() as page. What the page logged, threw and asked for is kept in .errors and .requests."""

    def __init__(self):
        self.errors, self.requests = [], []
        self.id, self.session, self.rest = 0, None, b""
        self.profile = tempfile.mkdtemp(prefix="paxfs-chromium-")
        theirs, self.to = os.pipe()
        self.out, ours = os.pipe()
        # It wants the two ends as descriptors 3 and 4, which Popen has no way to say.
        self.process = subprocess.Popen(
            ["bash", "-c", 'exec "$@" 3<&%d 4>&%d' % (theirs, ours), "chromium", "chromium", *FLAGS,
             "--user-data-dir=" + self.profile, "about:blank"],
            pass_fds=(theirs, ours), stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        os.close(theirs)
        os.close(ours)

    def __enter__(self):
        try:
            target = self.call("Target.createTarget", url="about:blank")["targetId"]
            self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
            for domain in ("Page", "Runtime", "Log", "Network"):
                self.call(domain + ".enable")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        try:
            self.session = None
            self.call("Browser.close")
            self.process.wait(5 * PATIENCE)
        except (Failed, OSError, subprocess.TimeoutExpired):
            self.process.kill()
            self.process.wait()
        os.close(self.to)
        os.close(self.out)
        shutil.rmtree(self.profile, ignore_errors=True)

    def _receive(self, seconds):
        """The next message: an answer or an event."""
        deadline = now() + seconds * PATIENCE
        while b"\0" not in self.rest:
            check_in_time(select.select([self.out], [], [], max(0, deadline - now()))[0], "chromium says nothing")
            more = os.read(self.out, 1 << 20)
            check(more, "chromium ended")
            self.rest += more
        message, self.rest = self.rest.split(b"\0", 1)
        return json.loads(message)

    def _note(self, event):
        method, params = event.get("method"), event.get("params")
        if method == "Runtime.exceptionThrown":
            self.errors.append(json.dumps(params["exceptionDetails"]))
        elif method == "Runtime.consoleAPICalled" and params["type"] in ("error", "warning", "assert"):
            self.errors.append(json.dumps(params["args"]))
        elif method == "Log.entryAdded" and params["entry"]["level"] in ("error", "warning"):
            self.errors.append(json.dumps(params["entry"]))
        elif method == "Network.requestWillBeSent":
            self.requests.append(params["request"]["url"])

    def call(self, method, **params):
        self.id += 1
        request = {"id": self.id, "method": method, "params": params}
        if self.session:
            request["sessionId"] = self.session
        os.write(self.to, json.dumps(request).encode() + b"\0")
        while True:
            message = self._receive(20)
            if message.get("id") == self.id:
                check("error" not in message, "%s: %s" % (method, message.get("error")))
                return message["result"]
            self._note(message)

    def value(self, expression):
        """Of a piece of JavaScript in the page."""
        result = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        check("exceptionDetails" not in result, "%s: %s" % (expression, result.get("exceptionDetails")))
        return result["result"].get("value")
