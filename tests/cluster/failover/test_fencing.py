"""A service whose lock has gone to another host changes nothing, and other services are not affected.

An outage lasts for several seconds, so each test checks many cases in one."""
import errno, fcntl, os, sqlite3

import outages
from failovers import Changes, Mapping, scene
from file_changes import (CHANGED, LOCK_KINDS, ORIGINAL, load, msync, open_locked, range_command, read, store_and_sync,
                          unlock, write)
from harness import check, test, wait_until
from postgresql import Server
from services import Exited

NEW = b"newowner"
databases = {} # of the calling process, by path


def sql(path, statement):
    if path not in databases:
        databases[path] = sqlite3.connect(path, isolation_level=None)
    return databases[path].execute(statement).fetchall()


def open_wal_database(s):
    """Returns a process of a new service on the victim, and the name of the database that it has open."""
    process, name = s.services.new().process(), s.new_name("db")
    for statement in "pragma journal_mode = wal", "create table t (n)", "insert into t values (1)":
        process.call(sql, s.here(name), statement)
    return process, name


def sql_when_unlocked(path, statement):
    while True:
        try:
            return sql(path, statement)
        except sqlite3.OperationalError as e:
            if str(e) != "locking protocol":
                raise


def sync_file(path):
    os.fsync(os.open(path, os.O_RDONLY))


def lock_lmdb(path):
    """A shared lock that only one host at a time can hold."""
    range_command(os.open(path, os.O_RDWR | os.O_CREAT), fcntl.F_SETLK, fcntl.F_RDLCK, 0, 1)


@test()
def the_old_owner_is_refused_until_it_closes_its_lock(c):
    with scene(c) as s:
        old, unrelated = s.owner(), s.owner()
        waiting, later = Changes(s, old.process, "a waiting call"), Changes(s, old.process, "a later call")
        unaffected = Changes(s, unrelated.process, "an unrelated service")
        waiting.claim()
        with outages.cut(c, s.victim):
            waiting.begin()
            unaffected.begin()
            s.take_over(old)
        waiting.finish().check_refused()
        unaffected.finish().check_applied()
        later.claim().make().check_refused()
        check(not unrelated.is_available(), "the unrelated service has lost its lock")
        check(old.process.call(read, s.here(unrelated.name)) == ORIGINAL, "a fenced service cannot read")

        old.service.end()
        s.await_states(None, old)
        restarted = old.service.process()
        s.check_unfenced(restarted, "the restarted service")
        restarted.begin(open_locked, s.here(old.name))
        wait_until(lambda: any(record["state"] == "waiting" for record in outages.locks(c, s.third)), 10,
                   "the restarted service waits as the standby")
        s.standby.call(os.close, old.standbys_fd)
        check(restarted.errno() == 0, "the restarted service did not get the lock")
        Changes(s, restarted, "the restarted service").make().check_applied()


def check_every_change(c, outage, write_behind):
    with scene(c, write_behind) as s:
        old, killed = s.owner("fcntl"), s.owner("ofd")
        doomed, unrelated = old.service.process(), s.services.new().process()
        waiting = Changes(s, old.process, "waiting threads", None)
        later = Changes(s, old.process, "a child", None)
        unaffected, unaffected_later = (Changes(s, unrelated, "an unrelated service", None) for _ in range(2))
        abandoned = [Changes(s, doomed, "a killed helper", None), Changes(s, killed.process, "a killed owner", None)]
        free = s.new_file(unrelated, "free")
        check((c.changes_made(s.victim) > 0) == write_behind, "write-behind is not used as configured")
        with outage(c, s.victim):
            for changes in [waiting, unaffected] + abandoned:
                changes.begin()
            s.take_over(old, killed)
            doomed.kill()
            killed.process.kill()
        waiting.finish().check_refused()
        unaffected.finish().check_applied()
        later.make(old.process.fork()).check_refused()
        unaffected_later.make().check_applied()
        helper = old.service.process()
        for kind in LOCK_KINDS:
            for waits in False, True:
                check(helper.errno(open_locked, s.here(free), kind, waits) == errno.EIO,
                      "a fenced service was not refused a new %s lock" % kind)
        check(helper.errno(os.open, s.here(""), os.O_TMPFILE | os.O_RDWR) == errno.EIO, "O_TMPFILE was not refused")

        old.service.end()
        killed.service.end()
        s.await_states(None, old, killed)
        s.check_unfenced(old.service.process(), "the old owner's service")
        for changes in [waiting, later] + abandoned:
            changes.check_no_effect()


@test()
def no_kind_of_change_passes_after_a_cut(c):
    check_every_change(c, outages.cut, True)


@test()
def no_kind_of_change_passes_after_a_pause_without_write_behind(c):
    check_every_change(c, outages.pause, False)


@test()
def writeback_is_refused_only_for_the_fenced_service(c):
    with scene(c) as s:
        old, unrelated = s.owner(), s.services.new().process()
        synced, unmapped, overwritten, of_child, flushed = (Mapping(s, old.process, "the old owner") for _ in range(5))
        doomed = Mapping(s, old.service.process(), "a killed process")
        unaffected = Mapping(s, unrelated, "an unrelated service")
        database, name = open_wal_database(s)
        with s.cut_with_stores(synced, unmapped, overwritten, doomed, unaffected):
            s.take_over(old)
            s.standby.call(write, s.there(overwritten.name), NEW)
            doomed.process.kill()
        s.await_return()
        check(old.process.errno(store_and_sync, synced.address) == errno.EIO, "msync did not fail")
        synced.check_contains(ORIGINAL)
        check(old.process.call(load, synced.address) == ORIGINAL, "the mapping still contains the refused data")
        unmapped.close()
        unmapped.check_contains(ORIGINAL)
        doomed.process.end()
        for mapping in overwritten, doomed: # no call has reported their writebacks yet (docs/reference/consistency.md)
            check(s.witness.errno(read, s.here(mapping.name)) in (0, errno.EIO), "the first read has another error")
        overwritten.check_contains(NEW)
        doomed.check_contains(ORIGINAL)
        check(old.process.fork().errno(store_and_sync, of_child.address) == errno.EIO, "msync by a child did not fail")
        of_child.check_contains(ORIGINAL)

        # The kernel writes a page back for whichever process syncs the file.
        flushed.store()
        unrelated.errno(sync_file, s.here(flushed.name))
        flushed.check_contains(ORIGINAL)
        old.process.errno(sync_file, s.here(unaffected.name))
        check(unrelated.errno(msync, unaffected.address) == 0, "msync by an unrelated service failed")
        unaffected.check_contains(CHANGED)
        database.call(sql, s.here(name), "insert into t values (2)")
        database.call(sql, s.here(name), "pragma wal_checkpoint(truncate)")
        check(database.call(sql, s.here(name), "select n from t") == [(1,), (2,)], "an unrelated database lost a row")


@test(limit=300)
def an_unrelated_postgresql_continues_while_a_service_is_fenced(c):
    with scene(c) as s:
        server, unit = Server(c, s.victim), s.services.new().process()
        unit.call(server.make, "--no-sync")
        unit.call(server.start)
        server.ask("create table t as select 1 as n")
        old = s.owner()
        with outages.cut(c, s.victim):
            unit.begin(server.ask, "insert into t values (2)")
            s.take_over(old)
        unit.result()
        server.ask("create table u as select n from t union select 3")
        server.ask("checkpoint")
        s.check_fenced(old.process, "the old owner")
        old.close()
        s.check_unfenced(old.process, "the old owner")
        check(server.ask("select sum(n) from u") == "6", "a row is lost")
        unit.call(server.stop)
        log = read(server.log).decode()
        check(not any(word in log for word in ("ERROR", "FATAL", "PANIC", "WARNING")), log)


@test()
def dirty_pages_do_not_outlast_the_fence(c):
    """The owners close only their locks, either during the outage or after it, and unmap their files later."""
    with scene(c) as s:
        early, late = ([s.owner(kind) for kind in LOCK_KINDS] for _ in range(2))
        mappings = {old: Mapping(s, old.service.process(), "the owner of " + old.name) for old in early + late}
        unaffected = Mapping(s, s.services.new().process(), "an unrelated service")
        with s.cut_with_stores(*(mappings[old] for old in early)):
            s.take_over(*early, *late)
            for old in early:
                old.process.begin(os.close, old.fd)
        for old in early:
            old.process.errno()
        s.await_states(None, *early)
        for old in late:
            s.check_fenced(old.process, "the owner of " + old.name)
            mappings[old].store()
            unaffected.store()
            old.close()
            s.await_states(None, old)
        for old, mapping in mappings.items():
            s.check_unfenced(old.process, mapping.who)
            mapping.close()
            mapping.check_contains(ORIGINAL)
        check(unaffected.process.errno(msync, unaffected.address) == 0, "msync by an unrelated service failed")
        unaffected.check_contains(CHANGED)


@test()
def a_waiting_change_does_not_land_after_its_own_unlock(c):
    with scene(c, write_behind=False) as s:
        owners = [s.owner(kind) for kind in LOCK_KINDS for _ in range(2)]
        waiting = [Changes(s, old.service.process(), "the owner of " + old.name, ("append",)) for old in owners]
        with outages.cut(c, s.victim):
            for changes in waiting:
                changes.begin()
            s.take_over(*owners)
            for old in owners[::2]:
                old.process.begin(os.close, old.fd)
            for old in owners[1::2]:
                old.process.begin(unlock, old.fd, old.kind)
        for changes in waiting:
            changes.finish().check_refused()


@test()
def locks_that_no_host_wanted_survive_two_expiries(c):
    with scene(c, of_leader=True) as s:
        held = [s.owner(kind) for kind in LOCK_KINDS]
        shared = s.owner("ofd", is_shared=True)
        database, name = open_wal_database(s)
        mapping = Mapping(s, shared.process, "a lock owner")
        awaited = s.new_file(s.witness, "awaited")
        standbys_fd = s.standby.call(open_locked, s.there(awaited))
        waiter = s.services.new().process()
        waiter.begin(open_locked, s.here(awaited))
        for row, outage in (2, outages.cut), (3, outages.pause):
            waiting = Changes(s, held[0].process, "a lock owner")
            with outage(c, s.victim):
                waiting.begin()
                held[1].process.begin(os.pwrite, held[1].fd, b"%d" % row, 0)
                database.begin(sql, s.here(name), "insert into t values (%d)" % row)
                s.await_states("silent", shared, *held)
                os.close(open_locked(s.there(shared.name), "ofd", waits=False, is_shared=True)) # no conflict
            waiting.finish().check_applied()
            check(held[1].process.errno() == 0, "a waiting write through the locked descriptor failed")
            check(read(s.there(held[1].name))[:1] == b"%d" % row, "a write through the locked descriptor is lost")
            database.result()
            s.await_states("held", shared, *held)
        check(database.call(sql, s.here(name), "select n from t") == [(1,), (2,), (3,)], "the database lost a row")
        mapping.process.call(store_and_sync, mapping.address)
        mapping.check_contains(CHANGED)
        check(not waiter.has_returned(), "a waiter returned before the lock was free")
        s.standby.call(os.close, standbys_fd)
        check(waiter.errno() == 0, "a waiter did not get the lock after the outages")
        for one in held + [shared]:
            check(one.process.errno(os.pwrite, one.fd, CHANGED, 0) == 0, "a write to %s failed" % one.name)
            check(not one.is_available(), "%s is free, although its owner has not closed it" % one.name)
            one.process.call(unlock, one.fd, one.kind)
            check(one.is_available(), "%s is not free after its unlock" % one.name)


@test()
def a_waiter_a_request_or_a_query_revokes_a_silent_lock(c):
    with scene(c) as s:
        awaited, requested = s.owner(), [s.owner(kind) for kind in LOCK_KINDS]
        queried = {fcntl.F_GETLK: s.owner("fcntl", is_shared=True), fcntl.F_OFD_GETLK: s.owner("ofd", is_shared=True)}
        database, name = open_wal_database(s)
        reader = s.services.new().process()
        reader.call(lock_lmdb, s.here("lock.mdb"))
        waiter = s.services.new().process()
        waiter.begin(open_locked, s.there(awaited.name))
        wait_until(lambda: any(record["state"] == "waiting" for record in outages.locks(c, s.third)), 10,
                   "the standby waits")
        with outages.cut(c, s.victim):
            check(waiter.errno() == 0, "the waiter did not get the lock")
            s.await_states("silent", *requested, *queried.values())
            for old in requested:
                check(old.is_available(), "a non-blocking request did not get a silent %s lock" % old.kind)
            for command, old in queried.items():
                fd = s.standby.call(os.open, s.there(old.name), os.O_RDWR)
                check(s.standby.call(range_command, fd, command, fcntl.F_WRLCK) == fcntl.F_UNLCK,
                      "F_GETLK reports a silent %s lock" % old.kind)
            s.standby.call(sql_when_unlocked, s.there(name), "insert into t values (2)")
            check(s.standby.errno(lock_lmdb, s.there("lock.mdb")) == 0, "LMDB's silent lock was not revoked")
        s.await_return()
        s.check_fenced(reader, "the first user of LMDB's shared memory")
        for old in [awaited] + requested + list(queried.values()):
            s.check_fenced(old.process, "the owner of " + old.name)
        s.check_fenced(database, "the first user of the database")
        try:
            database.call(sql, s.here(name), "insert into t values (3)")
            check(False, "two hosts write to a database in WAL mode")
        except (sqlite3.OperationalError, Exited): # SIGBUS, if it reads the mapping of the locked file
            database.end()
        check(s.standby.call(sql, s.there(name), "select n from t") == [(1,), (2,)], "the database lost a row")


@test()
def a_service_loses_all_its_locks_together_and_is_fenced_until_the_last_close(c):
    with scene(c) as s:
        wanted, unrelated = s.owner("fcntl"), s.owner()
        others = [s.owner("fcntl", wanted.process), s.owner("flock", wanted.service.process()),
                  s.owner("ofd", wanted.service.process(), is_shared=True)]
        with outages.cut(c, s.victim):
            s.take_over(wanted)
        s.await_return()
        for old in others:
            check(old.is_available(), "the old owner still holds %s" % old.name)
        s.await_states("revoked", wanted, *others)
        with outages.pause(c, s.victim): # a second expiry must not end the fence
            s.await_states("silent", unrelated)
        s.await_return()
        for old in [wanted] + others:
            s.check_fenced(wanted.process, "the service that still has %s open" % old.name)
            old.close()
        s.check_unfenced(wanted.process, "a call after the last close")
        s.await_states(None, wanted, *others)
        s.check_works(unrelated.process, "an unrelated lock owner")


@test()
def a_service_is_a_unit_with_all_its_cgroups(c):
    with scene(c) as s:
        def process(unit):
            return s.services.new(unit).process()
        same = {"a.slice/db.service": "a.slice/db.service/helpers", "box.scope/init": "box.scope/inner.service",
                "user@7.service/a.scope": "user@7.service/b.scope"}
        owners = [s.owner(process=process(unit)) for unit in same]
        container = s.owner(process=process("containers")) # without a unit, the whole path counts
        root = s.services.in_root_cgroup().process()
        with outages.cut(c, s.victim):
            s.take_over(container, *owners)
        s.await_return()
        for unit in same.values():
            s.check_fenced(process(unit), unit)
        s.check_fenced(container.service.process(), "another process of the container")
        s.check_fenced(root, "a process in the root cgroup")
        for unit in "a.slice/web.service", "b.slice/db.service", "a.slice/db.service.d", "containers":
            s.check_works(process(unit), unit)
        for old in owners + [container]:
            old.close()
        s.check_unfenced(root, "the root cgroup")


@test()
def lock_fence_descriptor_is_accepted_and_fences_only_the_files_of_later_locks(c):
    with scene(c) as s:
        earlier = s.owner()
        outages.paxfs(c, s.victim, "config", "set", "lock-fence", "descriptor")
        old = s.owner()
        with outages.cut(c, s.victim):
            old.process.begin(os.pwrite, old.fd, CHANGED, 0)
            s.take_over(earlier, old)
        check(old.process.errno() == errno.EIO, "a waiting write through the locked descriptor did not fail")
        check(old.process.errno(os.pwrite, old.fd, CHANGED, 0) == errno.EIO, "a later write did not fail")
        check(read(s.there(old.name)) == ORIGINAL, "a write through the locked descriptor took effect")
        s.check_works(old.process, "a call without the locked descriptor")
        s.check_fenced(earlier.process, "the owner of a lock that preceded the setting")


@test()
def lock_fence_host_and_the_root_cgroup_fence_every_service(c):
    with scene(c) as s:
        for scope in "host", "service":
            outages.paxfs(c, s.victim, "config", "set", "lock-fence", scope)
            old = s.owner(process=s.services.in_root_cgroup().process() if scope == "service" else None)
            waiting = Changes(s, s.services.new().process(), "another service")
            with outages.cut(c, s.victim):
                waiting.begin()
                s.take_over(old)
            waiting.finish().check_refused()
            s.check_fenced(s.witness, "another service")
            old.close()
            s.check_unfenced(s.witness, "the host")


@test(limit=150)
def a_reboot_or_a_removal_frees_silent_and_revoked_locks(c):
    with scene(c) as s:
        for is_removed in False, True:
            silent, revoked = s.owner(), s.owner()
            outages.stop_daemon(c, s.victim)
            for old in silent, revoked:
                old.service.kill()
            c.kill(s.victim)
            s.take_over(revoked)
            s.await_states("silent", silent)
            if is_removed:
                c.dev("remove", "n%d" % s.victim, timeout=150)
                wait_until(lambda: all(record["host"] == "n%d" % s.other for record in outages.locks(c, s.third)), 10,
                           "the locks of the removed host are freed")
            else:
                c.start(s.victim)
                s.await_states(None, silent, revoked)
                s.check_unfenced(revoked.service.process(), "the service after the reboot")
