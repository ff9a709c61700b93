"""Real programs that watch a directory tree with inotify. None of them polls or rescans periodically."""
import contextlib, glob, json, os, re, shutil, socket, sqlite3, subprocess, tempfile

from harness import PATIENCE, check, run, wait_until
from trees import read, write

CREATED, CHANGED, REMOVED = "created", "changed", "removed"


class Watcher(contextlib.AbstractContextManager):
    """Runs command() in an empty network namespace. Its configuration and output are in a new local directory."""
    patterns = {} # for each kind of change, the line that reports it; %s is the path

    def __init__(self, c, top):
        self.top, self.home = top, tempfile.mkdtemp(dir=c.dir)
        command = self.command()
        check(shutil.which(command[0]), "%s is missing; run scripts/install-deps applications" % command[0])
        with open(self.file("output"), "ab") as output:
            self.process = subprocess.Popen(["unshare", "--net", *command], stdin=subprocess.DEVNULL, stdout=output,
                                            stderr=output, cwd=self.home,
                                            env={"PATH": os.environ["PATH"], "HOME": self.home, "USER": "root"})

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def file(self, name, text=None):
        path = os.path.join(self.home, name)
        if text is not None:
            write(path, text.encode())
        return path

    def output(self):
        text = read(self.file("output")).decode(errors="replace")
        check(self.process.poll() is None, "the watcher has exited:\n" + text[-2000:])
        return text

    def has_seen(self, kind, name):
        """Whether the program has noticed this change of @name, which is relative to the tree. A file that is not
        empty counts as changed."""
        line = self.patterns[kind] % re.escape(os.path.join(self.top, name))
        return bool(re.search("^%s$" % line, self.output(), re.M))


class Inotifywait(Watcher):
    patterns = {CREATED: "(CREATE|MOVED_TO)(,ISDIR)? %s", CHANGED: "(MODIFY|MOVED_TO) %s",
                REMOVED: "(DELETE|MOVED_FROM)(,ISDIR)? %s"}

    def command(self):
        return ["inotifywait", "-mr", "-e", "create,modify,delete,move", "--format", "%e %w%f", self.top]


class ClosedFiles(Watcher):
    patterns = {CHANGED: "%s"}

    def command(self):
        return ["inotifywait", "-m", "-e", "close_write", "--format", "%w%f", self.top]

    def __enter__(self):
        wait_until(lambda: "established" in self.output(), 20, "inotifywait has its watch")
        return self


class Fswatch(Watcher):
    patterns = {CREATED: "%s .*(Created|MovedTo).*", CHANGED: "%s .*(Updated|MovedTo).*",
                REMOVED: "%s .*(Removed|MovedFrom).*"}

    def command(self):
        events = ["--event=" + name for name in ("Created", "Updated", "Removed", "MovedFrom", "MovedTo")]
        return ["fswatch", "-rx", "--monitor=inotify_monitor", *events, self.top]


class Watchdog(Watcher):
    patterns = {CREATED: r"(created|moved \S+) %s ?", CHANGED: r"(modified|created|moved \S+) %s ?",
                REMOVED: "(deleted|moved) %s .*"}

    def command(self):
        return ["/usr/bin/python3", "-u", self.file("watch.py", """
import sys
from watchdog.observers.inotify import InotifyObserver
class Printer:
    def dispatch(self, event):
        print(event.event_type, event.src_path, getattr(event, "dest_path", ""))
observer = InotifyObserver()
observer.schedule(Printer(), sys.argv[1], recursive=True)
observer.start()
observer.join()
"""), self.top]


class NodeWatch(Watcher):
    """One fs.watch for each directory, because Node 18 has no recursive mode on Linux."""
    patterns = {CREATED: "rename %s", CHANGED: "(change|rename) %s", REMOVED: "rename %s"}

    def command(self):
        return ["node", self.file("watch.js", """
const fs = require("fs");
function watch(dir) {
    if (!fs.statSync(dir, {throwIfNoEntry: false})?.isDirectory()) return;
    fs.watch(dir, (type, name) => {
        if (type == "rename") watch(`${dir}/${name}`);
        console.log(type, `${dir}/${name}`);
    });
    for (const name of fs.readdirSync(dir)) watch(`${dir}/${name}`);
}
process.on("uncaughtException", error => { if (error.code != "ENOENT") throw error; });
watch(process.argv[2]);
"""), self.top]


class Chokidar(Watcher):
    patterns = {CREATED: "add(Dir)? %s", CHANGED: "change %s", REMOVED: "unlink(Dir)? %s"}

    def command(self):
        return ["env", "NODE_PATH=/usr/share/nodejs", "node", self.file("watch.js", """
const watcher = require("chokidar").watch(process.argv[2], {ignoreInitial: true});
watcher.on("ready", () => watcher.on("all", (type, path) => console.log(type, path)));
"""), self.top]


class Indexer(Watcher):
    """A program that keeps an index or a copy. size() returns None for a name that is not in it."""

    def has_seen(self, kind, name):
        self.output()
        size = self.size(name)
        return {CREATED: size is not None, CHANGED: bool(size), REMOVED: size is None}[kind]


class Lsyncd(Indexer):
    def command(self):
        self.copy = self.file("copy")
        os.mkdir(self.copy)
        return ["stdbuf", "-oL", "lsyncd", "-nodaemon", "-log", "Inotify", self.file("config", """
sync {default.rsync, source = "%s", target = "%s", delay = 0.2, rsync = {archive = true, checksum = true}}
""" % (self.top, self.copy))]

    def __enter__(self):
        wait_until(lambda: re.search("Startup of .* finished", self.output()), 20, "lsyncd has made its first copy")
        return self

    def full_copies(self):
        return self.output().count("recursive startup rsync")

    def size(self, name):
        with contextlib.suppress(FileNotFoundError):
            return os.path.getsize(os.path.join(self.copy, name))


class Minidlna(Indexer):
    def command(self):
        return ["minidlnad", "-S", "-P", self.file("pid"), "-f", self.file("config", """
media_dir=%s
db_dir=%s
log_dir=%s
inotify=yes
""" % (self.top, self.home, self.home))]

    def __enter__(self):
        def has_watch():
            self.output()
            with contextlib.suppress(FileNotFoundError):
                return any(b"inotify wd:" in read(path) for path in glob.glob("/proc/%d/fdinfo/*" % self.process.pid))
        wait_until(has_watch, 30, "MiniDLNA has its watch")
        return self

    def size(self, name):
        with contextlib.closing(sqlite3.connect(self.file("files.db"), timeout=20 * PATIENCE)) as index:
            row = index.execute("SELECT size FROM details WHERE path = ?", [os.path.join(self.top, name)]).fetchone()
        return row and row[0]


def exchange(path, request):
    """A file from which to read the reply of the server at the Unix socket @path."""
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(20 * PATIENCE)
        client.connect(path)
        client.sendall(request.encode())
        return client.makefile()


class Watchman(Indexer):
    def command(self):
        return ["watchman", "--foreground", "--no-save-state"] + [
            "--%s=%s" % (name, self.file(name)) for name in ("sockname", "logfile", "pidfile", "statefile")]

    def call(self, *request):
        with contextlib.suppress(FileNotFoundError, ConnectionRefusedError):
            with exchange(self.file("sockname"), json.dumps(request) + "\n") as reply:
                return json.loads(reply.readline())

    def __enter__(self):
        wait_until(lambda: self.call("watch", self.top), 20, "watchman listens")
        return self

    def size(self, name):
        query = {"expression": ["name", name, "wholename"], "fields": ["size", "exists"], "sync_timeout": 0}
        return next((file["size"] for file in self.call("query", self.top, query)["files"] if file["exists"]), None)


class Syncthing(Indexer):
    """Reads the index that Syncthing would send to its peers."""

    def command(self):
        os.mkdir(os.path.join(self.top, ".stfolder"))
        self.file("config.xml", """<configuration version="36">
<folder id="tree" path="%s" type="sendonly" rescanIntervalS="0" fsWatcherEnabled="true" fsWatcherDelayS="1"/>
<gui enabled="true" tls="false"><address>%s</address><apikey>test</apikey></gui>
<options>
  <listenAddress></listenAddress>
  <globalAnnounceEnabled>false</globalAnnounceEnabled>
  <localAnnounceEnabled>false</localAnnounceEnabled>
  <relaysEnabled>false</relaysEnabled>
  <natEnabled>false</natEnabled>
  <autoUpgradeIntervalH>0</autoUpgradeIntervalH>
  <crashReportingEnabled>false</crashReportingEnabled>
  <urAccepted>-1</urAccepted>
  <setLowPriority>false</setLowPriority>
</options>
</configuration>""" % (self.top, self.file("api")))
        # With STMONITORED, Syncthing runs as one process.
        return ["env", "STMONITORED=yes", "syncthing", "serve", "--no-browser", "--no-upgrade", "--home", self.home]

    def __enter__(self):
        wait_until(lambda: all(text in self.output() for text in ("Completed initial scan", "API listening")), 20,
                   "Syncthing has scanned the tree")
        return self

    def size(self, name):
        request = "GET /rest/db/file?folder=tree&file=%s HTTP/1.0\r\nHost: localhost\r\nX-API-Key: test\r\n\r\n" % name
        with exchange(self.file("api"), request) as reply:
            head, body = reply.read().split("\n\n", 1)
        if head.split()[1] == "404":
            return None
        file = json.loads(body)["local"]
        return None if file["deleted"] else file["size"]


class PathUnits(Watcher):
    """A user instance of systemd in its own cgroup, with a PathChanged= unit for each directory two levels below the
    top. A unit learns no names, so every start of its service counts."""
    START = """
mount -t tmpfs tmpfs /run
mkdir -p /run/systemd/system /run/groups
mount -t cgroup2 none /run/groups
mkdir "/run/groups/$0"
echo $$ >"/run/groups/$0/cgroup.procs"
export XDG_RUNTIME_DIR=/run SYSTEMD_UNIT_PATH=$HOME SYSTEMD_GENERATOR_PATH= SYSTEMD_LOG_TARGET=console
exec unshare --cgroup sh -ec 'mount -t cgroup2 none /sys/fs/cgroup; exec /lib/systemd/systemd --user'
"""

    def command(self):
        self.group = "paxfs-paths-" + os.path.basename(self.home)
        header, directories = "[Unit]\nDefaultDependencies=no\nStartLimitIntervalSec=0\n", glob.glob(self.top + "/*/*/")
        for i, directory in enumerate(directories):
            self.file("%d.path" % i, header + "[Path]\nPathChanged=%s\n" % directory)
            self.file("%d.service" % i, header + "[Service]\nExecStart=echo started %s\nStandardOutput=append:%s\n"
                      % (directory, self.file("output")))
        self.file("default.target", header + "".join("Wants=%d.path\n" % i for i in range(len(directories))))
        return ["unshare", "--mount", "sh", "-ec", self.START, self.group]

    def __exit__(self, *_):
        super().__exit__()
        remove = 'mount -t cgroup2 none /mnt; [ ! -e "/mnt/$0" ] || find "/mnt/$0" -type d -delete'
        wait_until(lambda: run("unshare", "--mount", "sh", "-ec", remove, self.group, expect=None).code == 0, 10,
                   "the cgroup is removed")

    def has_seen(self, kind, name):
        return "started %s/%s/\n" % (self.top, os.path.dirname(name)) in self.output()
