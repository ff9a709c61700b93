"""The participants of a directed test of fencing: services on the host that fails, and a standby on another host."""
import contextlib, errno, os

import outages
from file_changes import (CHANGES, ORIGINAL, begin_changes, describe, finish_changes, load, lock, make_changes, map_page,
                          munmap, open_locked, prepare_changes, read, store, write)
from harness import check, now, wait_until
from services import Services

HOLD_S = 5 # HOLD_NS_MAX in fs/fuse/locks/fencing_calls.c
LOST_LOCKS_LEVEL = 17 # base/level.h
SOME_CHANGES = "write", "cached-write", "append", "msync", "ftruncate", "mkdir", "rename", "unlink"


class Scene:
    """Node `victim` will fail. The test's own process opens files only briefly, and only on the other two nodes."""

    def __init__(self, c, services, victim, others=None):
        self.c, self.services, self.victim = c, services, victim
        self.other, self.third = others or (k for k in c.running() if k != victim)
        self.standby = services.new().process()
        self.witness = services.new().process() # an unrelated service on the victim, without locks
        self.names = 0

    def here(self, name):
        return self.c.mnt(self.victim, name)

    def there(self, name):
        return self.c.mnt(self.other, name)

    def new_name(self, prefix):
        self.names += 1
        return "%s-%d" % (prefix, self.names)

    def new_file(self, process, prefix):
        """A file in a directory of its own, which only the victim has used."""
        directory = self.new_name(prefix)
        process.call(os.mkdir, self.here(directory))
        process.call(write, self.here(directory + "/file"), ORIGINAL)
        return directory + "/file"

    def owner(self, kind="flock", process=None, is_shared=False):
        """A lock of @process, by default in a new service."""
        return Lock(self, process or self.services.new().process(), kind, is_shared)

    def await_states(self, state, *held):
        """Wait until each of the locks @held has @state on the victim; None: until the victim has no record."""
        def found():
            records = [record for record in outages.locks(self.c, self.third)
                       if record["host"] == "n%d" % self.victim and record["state"] != "waiting"]
            return [{r["state"] for r in records if r["inode"] == one.inode} for one in held]
        wait_until(lambda: all(states == ({state} if state else set()) for states in found()), outages.EXPIRY_S,
                   "the state of %s is %s" % (", ".join(one.name for one in held), state))

    def take_over(self, *held):
        """The standby waits for each of the locks @held."""
        for one in held:
            one.standbys_fd = self.standby.call(open_locked, self.there(one.name), one.kind)

    @contextlib.contextmanager
    def cut_with_stores(self, *mappings):
        """Cuts the victim off, and modifies @mappings before its daemon can notice the cut and drop their pages."""
        for mapping in mappings:
            mapping.process.call(load, mapping.address)
        with contextlib.ExitStack() as outage:
            with outages.pause(self.c, self.victim):
                outage.enter_context(outages.cut(self.c, self.victim))
                for mapping in mappings:
                    mapping.store()
            yield

    def await_return(self):
        """Wait until the victim has a new session."""
        error = self.witness.errno(os.mkdir, self.here(self.new_name("returned")))
        check(error == 0, "an unrelated service got %s" % errno.errorcode.get(error))

    def crash_daemon(self):
        outages.crash_daemon(self.c, self.victim)

    def outrun_logs(self):
        outages.outrun_logs(self.c, self.victim, self.standby)

    def check_transferred(self):
        check(outages.transfers(self.c, self.victim) > 0, "the victim has returned without a state transfer")

    def probe(self, process):
        """The errno of a change by @process."""
        return process.errno(os.mkdir, self.here(self.new_name("probe")))

    def check_fenced(self, process, who):
        error = self.probe(process)
        check(error == errno.EIO, "%s is not fenced: mkdir returned %s" % (who, errno.errorcode.get(error, 0)))

    def check_works(self, process, who):
        error = self.probe(process)
        check(error == 0, "%s got %s" % (who, errno.errorcode.get(error)))

    def check_unfenced(self, process, who):
        """A call that follows the close of the last revoked lock waits for the end of the fence, up to HOLD_S."""
        def succeeds():
            began, error = now(), self.probe(process)
            check(error == 0 or now() - began >= HOLD_S, "%s got %s" % (who, errno.errorcode.get(error)))
            return error == 0
        wait_until(succeeds, 10, "the fence of %s ends" % who)


@contextlib.contextmanager
def scene(c, write_behind=True, transfers=False, of_leader=False):
    with Services() as services:
        outages.prepare(c, write_behind, transfers)
        yield Scene(c, services, c.leader() if of_leader else c.follower())


class Lock:
    """A lock that a process on the victim holds on a new file."""

    def __init__(self, s, process, kind, is_shared):
        self.s, self.process, self.service, self.kind = s, process, process.service, kind
        self.name = s.new_file(process, kind)
        self.fd = process.call(os.open, s.here(self.name), os.O_RDWR)
        self.inode = process.call(os.fstat, self.fd).st_ino
        process.call(lock, self.fd, kind, True, is_shared)

    def close(self):
        self.process.call(os.close, self.fd)

    def is_available(self):
        """Whether the third host gets the lock without waiting."""
        try:
            os.close(open_locked(self.s.c.mnt(self.s.third, self.name), self.kind, waits=False))
        except BlockingIOError:
            return False
        return True


class Changes:
    """One change of each of @kinds by a process on the victim, each in its own directory."""

    def __init__(self, s, process, who, kinds=SOME_CHANGES):
        self.s, self.process, self.who, self.kinds = s, process, who, kinds or tuple(CHANGES)
        self.name = s.new_name("changes")
        process.call(prepare_changes, s.here(self.name), self.kinds)
        # Read on the victim, so that it keeps its write-behind claims.
        self.before = s.witness.call(describe, s.here(self.name))
        self.outcomes = None

    def claim(self):
        """Have the victim use write-behind in all directories, through changes by an unrelated service."""
        for kind in self.kinds:
            self.s.witness.call(self.s.c.claim, self.s.victim, os.path.join(self.name, kind))
        return self

    def begin(self):
        """Start the changes in threads, without waiting."""
        self.process.call(begin_changes, self.s.here(self.name))

    def finish(self):
        self.outcomes = self.process.call(finish_changes, self.s.here(self.name))
        return self

    def make(self, process=None):
        self.outcomes = (process or self.process).call(make_changes, self.s.here(self.name))
        return self

    def _changed(self, state):
        return [kind for kind in self.kinds if state[kind] != self.before[kind]]

    def check_no_effect(self):
        changed = self._changed(describe(self.s.there(self.name)))
        check(not changed, "changes by %s took effect: %s" % (self.who, changed))

    def check_failed(self):
        self.check_no_effect()
        wrong = {kind: errno.errorcode.get(e, 0) for kind, e in self.outcomes.items() if e != errno.EIO}
        check(not wrong, "changes by %s did not fail with EIO: %s" % (self.who, wrong))

    def check_refused(self):
        self.check_failed()

        def victim_agrees(): # pages are dropped after the reply
            return not self._changed(self.s.witness.call(describe, self.s.here(self.name)))
        wait_until(victim_agrees, 5, "the victim reads none of the refused changes by %s" % self.who)

    def check_applied(self):
        wrong = {kind: errno.errorcode[e] for kind, e in self.outcomes.items() if e}
        check(not wrong, "changes by %s failed: %s" % (self.who, wrong))
        missing = set(self.kinds) - set(self._changed(describe(self.s.there(self.name))))
        check(not missing, "changes by %s had no effect: %s" % (self.who, sorted(missing)))


class Mapping:
    """A shared mapping of a new file by a process on the victim."""

    def __init__(self, s, process, who):
        self.s, self.process, self.who = s, process, who
        self.name = s.new_file(process, "mapped")
        self.fd = process.call(os.open, s.here(self.name), os.O_RDWR)
        self.address = process.call(map_page, self.fd)

    def store(self):
        self.process.call(store, self.address)

    def close(self):
        """The kernel writes any dirty page back. Errors are ignored."""
        self.process.call(munmap, self.address)
        self.process.errno(os.fsync, self.fd)
        self.process.errno(os.close, self.fd)

    def check_contains(self, data):
        found = read(self.s.there(self.name))
        check(found == data, "the file that %s mapped contains %r, not %r" % (self.who, found, data))
        wait_until(lambda: self.s.witness.call(read, self.s.here(self.name)) == data, 5,
                   "the victim reads %r from the file that %s mapped" % (data, self.who))
