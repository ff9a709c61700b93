"""Fences survive a crash of the daemon and a state transfer, whichever stage they have reached."""
import errno, os, shutil

import outages
from failovers import Changes, Mapping, scene
from file_changes import CHANGED, LOCK_KINDS, ORIGINAL, lock, read, write
from harness import check, test, wait_until
from rejoining import await_back, member


def nothing():
    pass


class Applicant:
    """A service on the victim whose lock is granted, and then revoked, before it learns of the grant."""

    def __init__(self, s, kind):
        self.s, self.kind, self.process = s, kind, s.services.new().process()
        self.name = s.new_file(self.process, "requested")
        self.fd = self.process.call(os.open, s.here(self.name), os.O_RDWR)

    def begin(self):
        self.process.begin(lock, self.fd, self.kind)

    def check_is_no_owner(self):
        """While the standby has the lock, the request may wait or fail. If it succeeds, the service must be fenced."""
        def waits():
            return any(record["state"] == "waiting" for record in outages.locks(self.s.c, self.s.third))
        wait_until(lambda: self.process.has_returned() or waits(), 20, "the lock request returns or is queued")
        if self.process.has_returned() and self.process.errno() == 0:
            self.s.check_fenced(self.process, "a service whose lock was revoked before its request returned")
        self.process.service.end()
        self.s.check_unfenced(self.process.service.process(), "the service after its exit")


def check_stages(c, s, before_revocation=nothing, after_revocation=nothing, after_return=nothing):
    """Call the given functions during the second of two outages, which finds one service in each stage of a fence."""
    closed, fenced, closing = s.owner(), s.owner("fcntl"), [s.owner(), s.owner("fcntl")]
    revoked, killed, silent = s.owner("ofd"), s.owner(), s.owner("fcntl")
    dirty = [Mapping(s, old.service.process(), "the owner of " + old.name) for old in closing + [revoked]]
    refused = [Changes(s, old.process, "the owner of " + old.name) for old in (fenced, revoked)]
    abandoned = Changes(s, killed.process, "a killed owner")
    applied = [Changes(s, closed.process, "a service whose fence has ended"),
               Changes(s, silent.process, "a service whose lock no host wanted")]
    later = Changes(s, revoked.process, "a later call")
    with outages.cut(c, s.victim):
        s.take_over(closed, fenced, *closing)
    closed.close()
    s.check_unfenced(closed.process, "the first service")
    applicant = Applicant(s, "flock")
    s.take_over(applicant)
    applicant.begin()
    wait_until(lambda: any(record["state"] == "waiting" for record in outages.locks(c, s.third)), 10, "a service waits")

    with s.cut_with_stores(*dirty):
        for changes in refused + applied + [abandoned]:
            changes.begin()
        s.standby.call(os.close, applicant.standbys_fd)
        before_revocation()
        s.take_over(revoked, killed, applicant)
        killed.process.kill()
        for old in closing:
            old.process.begin(os.close, old.fd)
        after_revocation()
    s.await_return()
    after_return()

    for changes in refused:
        changes.finish().check_refused()
    for changes in applied:
        changes.finish().check_applied()
    later.make().check_refused()
    applicant.check_is_no_owner()
    s.check_fenced(fenced.process, "the service that was fenced before")
    check(not silent.is_available(), "a lock that no host wanted is lost")
    check(silent.process.errno(os.pwrite, silent.fd, CHANGED, 0) == 0, "a lock that no host wanted fails")
    for old in closing:
        old.process.errno()
    for old in fenced, revoked:
        old.close()
    killed.service.end()
    s.await_states(None, fenced, revoked, killed, *closing)
    for old in closing + [fenced, revoked]:
        s.check_unfenced(old.process, "the owner of " + old.name)
    for mapping in dirty:
        mapping.close()
        mapping.check_contains(ORIGINAL)
    for changes in refused + [abandoned]:
        changes.check_no_effect()
    return silent


def check_fences_again(c, s, old):
    """A lock that has survived a disturbance still belongs to its service."""
    with outages.cut(c, s.victim):
        s.take_over(old)
    s.await_return()
    s.check_fenced(old.process, "the owner of a lock that was revoked later")


@test()
def fences_survive_a_crash_before_the_revocation(c):
    outages.need_takeover()
    with scene(c) as s:
        check_stages(c, s, before_revocation=s.crash_daemon)


@test()
def fences_survive_a_crash_after_the_revocation(c):
    outages.need_takeover()
    with scene(c, write_behind=False) as s:
        check_stages(c, s, after_revocation=s.crash_daemon)


@test()
def fences_survive_a_crash_after_the_return(c):
    outages.need_takeover()
    with scene(c) as s:
        check_fences_again(c, s, check_stages(c, s, after_return=s.crash_daemon))


@test(up=False)
def fences_survive_a_state_transfer(c):
    with scene(c, transfers=True) as s:
        check_fences_again(c, s, check_stages(c, s, after_revocation=s.outrun_logs, after_return=s.check_transferred))


@test(up=False)
def fences_survive_a_crash_and_a_state_transfer(c):
    def crash_and_outrun():
        s.crash_daemon()
        s.outrun_logs()
    outages.need_takeover()
    with scene(c, write_behind=False, transfers=True) as s:
        check_stages(c, s, before_revocation=s.outrun_logs, after_revocation=crash_and_outrun,
                     after_return=s.check_transferred)


def check_applied_write_succeeds(c, s, disturbance):
    """The victim sends a write and a lock request but receives no replies, and then loses its locks."""
    old = s.owner()
    name = s.new_file(old.process, "data")
    fd = old.process.call(os.open, s.here(name), os.O_WRONLY | os.O_APPEND)
    expected = ORIGINAL

    def loses_reply(): # on a slow machine, the victim may give up on the leader before it sends the write
        nonlocal expected
        expected += CHANGED
        applicant = Applicant(s, "fcntl")
        with outages.deafness(c, s.victim):
            old.process.begin(os.write, fd, CHANGED)
            applicant.begin()
            s.await_states("silent", old)
            is_applied = read(s.there(name)) == expected
            if is_applied:
                check(not old.process.has_returned(), "the victim has received the reply")
                s.take_over(old, applicant)
                disturbance()
        error = old.process.errno()
        check(error == 0, "a write that took effect returned %s" % errno.errorcode.get(error))
        if is_applied:
            applicant.check_is_no_owner()
        return is_applied
    wait_until(loses_reply, 20, "a write is applied while its host receives nothing")
    s.check_fenced(old.process, "the old owner")
    check(read(s.there(name)) == expected, "the write was not applied exactly once")
    old.close()


@test(up=False)
def a_write_that_preceded_the_revocation_succeeds(c):
    outages.need_takeover()
    with scene(c, write_behind=False, transfers=True) as s:
        for disturbance in nothing, s.crash_daemon, s.outrun_logs:
            check_applied_write_succeeds(c, s, disturbance)
        s.check_transferred()


@test()
def a_write_behind_change_that_preceded_the_revocation_succeeds(c):
    outages.need_takeover()
    with scene(c) as s:
        for disturbance in nothing, s.crash_daemon:
            check_applied_write_succeeds(c, s, disturbance)


@test(limit=150)
def a_host_that_rejoins_with_its_mount_fences_the_owners_of_its_locks(c):
    outages.need_takeover()
    with scene(c) as s:
        revoked, held = s.owner(), s.owner("fcntl")
        later = [Changes(s, old.process, "the owner of " + old.name) for old in (revoked, held)]
        node_id = member(c, s.other, "n%d" % s.victim)["node_id"]
        with outages.cut(c, s.victim):
            s.take_over(revoked)
            outages.stop_daemon(c, s.victim)
            shutil.rmtree(c.state(s.victim, "wal"))
            s.crash_daemon()
        await_back(c, s.victim, s.other, node_id)
        s.take_over(held)
        s.await_return()
        for changes in later:
            changes.make().check_refused()
        for old in revoked, held:
            old.close()
            s.check_unfenced(old.process, "the owner of " + old.name)


def check_rejoin_repeats_no_append(c, s, write_behind):
    """The victim sends an append but receives no reply, and then loses its log."""
    process = s.witness
    name = s.new_file(process, "data")
    fd = process.call(os.open, s.here(name), os.O_WRONLY | os.O_APPEND)
    node_id = member(c, s.other, "n%d" % s.victim)["node_id"]
    expected = ORIGINAL

    def loses_reply(): # on a slow machine, the victim may give up on the leader before it sends the write
        nonlocal expected
        if write_behind:
            c.claim(s.victim, os.path.dirname(name))
        process.call(os.write, fd, CHANGED)
        expected += 2 * CHANGED
        made = c.changes_made(s.victim)
        with outages.deafness(c, s.victim):
            process.begin(os.write, fd, CHANGED)
            wait_until(lambda: c.status(s.victim)["mount"]["waiting"], 10, "the write waits")
            os.mkdir(s.there(s.new_name("later"))) # returns when the victim's read lease has ended
            if read(s.there(name)) == expected and (c.changes_made(s.victim) > made) == write_behind:
                outages.stop_daemon(c, s.victim)
                shutil.rmtree(c.state(s.victim, "wal"))
                s.crash_daemon()
                return True
        check(process.errno() == 0, "a delayed write has failed")
        return False
    wait_until(loses_reply, 20, "a write is applied while its host receives nothing")
    await_back(c, s.victim, s.other, node_id)
    error = process.errno()
    check(read(s.there(name)) == expected, "the write was not applied exactly once")
    check(error == errno.EIO, "a write with an unknown outcome returned %s" % errno.errorcode.get(error))
    s.crash_daemon()
    process.call(os.write, fd, CHANGED)
    check(read(s.there(name)) == expected + CHANGED, "the descriptor does not survive the next crash")


@test(limit=150)
def a_rejoin_repeats_no_synchronous_append(c):
    outages.need_takeover()
    with scene(c, write_behind=False) as s:
        check_rejoin_repeats_no_append(c, s, False)


@test(limit=150)
def a_rejoin_repeats_no_write_behind_append(c):
    outages.need_takeover()
    with scene(c) as s:
        check_rejoin_repeats_no_append(c, s, True)


@test(limit=150)
def a_host_that_rejoins_after_a_crash_has_no_dead_lock(c):
    with scene(c) as s:
        outages.paxfs(c, s.victim, "config", "set", "lock-fence", "file")
        dead = [s.owner(kind) for kind in LOCK_KINDS]
        node_id = member(c, s.other, "n%d" % s.victim)["node_id"]
        s.await_states("held", *dead)
        c.kill(s.victim)
        for old in dead:
            old.service.end()
        shutil.rmtree(c.state(s.victim, "wal"))
        c.start(s.victim)
        await_back(c, s.victim, s.other, node_id)
        s.await_states(None, *dead)
        for old in dead:
            s.witness.call(write, s.here(old.name), b"new")


@test(limit=150)
def a_lock_that_is_closed_while_its_host_rejoins_ends(c):
    outages.need_takeover()
    with scene(c) as s:
        outages.paxfs(c, s.victim, "config", "set", "lock-fence", "file")
        closed, kept = [s.owner(kind) for kind in LOCK_KINDS], s.owner("fcntl")
        node_id = member(c, s.other, "n%d" % s.victim)["node_id"]
        s.await_states("held", kept, *closed)
        with outages.cut(c, s.victim):
            for old in closed:
                old.service.kill()
            wait_until(lambda: c.status(s.victim)["mount"]["waiting"] >= len(closed), 10, "the closes wait")
            outages.stop_daemon(c, s.victim)
            shutil.rmtree(c.state(s.victim, "wal"))
            s.crash_daemon()
        await_back(c, s.victim, s.other, node_id)
        s.await_states(None, *closed)
        s.await_states("revoked", kept)
        check(kept.process.errno(write, s.here(kept.name), b"late") == errno.EIO, "a revoked lock does not fence")
