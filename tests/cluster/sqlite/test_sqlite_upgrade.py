"""SQLite keeps committing in WAL mode while the current daemon takes over the mounts of the last release."""
import os, time

import light_member, outages
from changes import Changes
from harness import BIN, check, note, test, wait_until
from releases import Upgrade
from services import Services
from sqlite_programs import IMPORT, Program


class Writer:
    """A program on node @k with a database of its own. It never syncs, and never closes the database."""

    def __init__(self, c, services, k, label):
        self.c, self.k, self.name, self.orders = c, k, "%s%d.db" % (label, k), []
        self.service = services.new()
        self.program = Program(self.service, c.mnt(k, self.name)).create("wal")
        self.program.run("PRAGMA synchronous = OFF")

    def commit(self):
        self.program.order(self.orders, 1)
        time.sleep(0.02) # limits the load

    def await_commits(self):
        goal = len(self.orders) + 5
        wait_until(lambda: len(self.orders) >= goal, 20, "further commits to " + self.name)

    def begin_import(self):
        """Leaves frames of an open transaction in the memory of the daemon."""
        log = self.program.path + "-wal"
        size = os.stat(log).st_size
        self.program.run("BEGIN", *IMPORT)
        check(os.stat(log).st_size == size, "the daemon has not collected the frames of " + self.name)

    def check_after_kill(self, services, imported):
        self.service.end()
        reader = Program(services.new(), self.c.mnt(self.k % self.c.nodes + 1, self.name)).await_database("wal")
        reader.check_orders(self.orders)
        found = reader.run("SELECT count(*) FROM imported")
        check(found == [(imported,)], "%s has %s of %d imported rows" % (self.name, found, imported))
        reader.close()


@test(up=False)
def no_commit_fails_or_is_lost_while_the_last_release_is_upgraded(c):
    upgrade = Upgrade(c)
    works = {k: Changes(c, k, "work%d" % k, syncs_each=50, pause_s=0.005) for k in upgrade.hosts}
    with Services() as services:
        busy, importing = ({k: Writer(c, services, k, label) for k in upgrade.hosts} for label in ("busy", "importing"))
        with light_member.repeating(*(writer.commit for writer in busy.values())):
            for k in upgrade.restarted, upgrade.crashed, upgrade.leader:
                importing[k].commit()
                importing[k].begin_import()
                busy[k].await_commits()
                if k == upgrade.crashed:
                    upgrade.hosts[k].install(BIN)
                    outages.crash_daemon(c, k)
                    check(upgrade.hosts[k].runs(k), "n%d does not run the installed daemon" % k)
                else:
                    upgrade.hosts[k].restart(BIN)
                importing[k].program.run("COMMIT")
                importing[k].commit()
                for writer in busy.values():
                    writer.await_commits()
        for k in upgrade.hosts:
            busy[k].check_after_kill(services, imported=0)
            importing[k].check_after_kill(services, imported=30)
    note("%d commits" % sum(len(writer.orders) for writer in busy.values()))
    upgrade.finish_under_load(works)
