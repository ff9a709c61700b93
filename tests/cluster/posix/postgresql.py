"""A PostgreSQL server on a mount."""
import glob, os

from harness import check, run

PARTS_OF_A_TRANSFER = ("pgbench_accounts", "abalance"), ("pgbench_tellers", "tbalance"), \
    ("pgbench_branches", "bbalance"), ("pgbench_history", "delta")


class Server:
    """Debian's PostgreSQL, run as the user postgres. Its data and its socket are on the mount of node @k."""

    def __init__(self, c, k):
        self.data = c.mnt(k, "pg")
        self.log = os.path.join(c.dir, "postgresql%d.log" % k)
        parent = self.data
        while (parent := os.path.dirname(parent)) != "/":
            os.chmod(parent, os.stat(parent).st_mode | 0o011) # so that postgres can traverse it

    def command(self, name, *arguments):
        programs = sorted(glob.glob("/usr/lib/postgresql/*/bin/" + name))
        check(programs, "%s is missing; run scripts/install-deps" % name)
        return ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups", programs[-1], *arguments]

    def options(self):
        return {"cwd": "/", "env": {"PGHOST": self.data, "PGDATA": self.data, "LC_ALL": "C"}}

    def tool(self, name, *arguments, **options):
        return run(*self.command(name, *arguments), **self.options(), **options).output

    def make(self, *arguments):
        os.mkdir(self.data, 0o700)
        run("chown", "postgres:postgres", self.data)
        self.tool("initdb", "--auth=trust", "--encoding=UTF8", *arguments)

    def start(self):
        open(self.log, "w").close()
        run("chown", "postgres:postgres", self.log)
        self.tool("pg_ctl", "start", "--wait", "--log", self.log, "--options",
                  "-c listen_addresses='' -c unix_socket_directories='%s'" % self.data)

    def stop(self):
        self.tool("pg_ctl", "stop", "--wait")

    def ask(self, query):
        return self.tool("psql", "--no-psqlrc", "--tuples-only", "--no-align", "--command", query).strip()
