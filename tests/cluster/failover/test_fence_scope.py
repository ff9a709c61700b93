"""A fence ends with the unlock, also covers the locked file, and stops exactly one job or container."""
import contextlib, errno, fcntl, json, os, sqlite3, subprocess

import harness, outages
from failovers import LOST_LOCKS_LEVEL, scene
from file_changes import CHANGED, LOCK_KINDS, ORIGINAL, lock, open_locked, range_command, read, unlock, write
from harness import check, run, test, wait_until
from releases import Upgrade, finish
from services import Services

ONE, TWO = "1" * 64, "2" * 64
SLURM = "system.slice/slurmstepd.scope"


def fail_over(s, *held):
    with outages.cut(s.c, s.victim):
        s.take_over(*held)
    s.await_return()


def check_errno(process, expected, what, function, *arguments):
    found = process.errno(function, *arguments)
    check(found == expected, "%s returned %s" % (what, errno.errorcode.get(found, 0)))


def has_bars(c):
    """Whether a lost lock keeps the other services of its host from changing the file."""
    return c.status(c.leader())["membership"]["level"] >= LOST_LOCKS_LEVEL


def await_success(process, what, function, *arguments):
    """A call waits for the end of a fence for only 5 s, which a busy machine can exceed."""
    wait_until(lambda: process.errno(function, *arguments) == 0, 20, what)


@test()
def an_unlock_ends_the_fence_and_the_descriptor_works_after_the_next_lock(c):
    with scene(c) as s:
        owners = [s.owner(kind, is_shared=is_shared) for kind in LOCK_KINDS for is_shared in (False, True)]
        fail_over(s, *owners)
        for old in owners:
            s.standby.call(os.close, old.standbys_fd)
            check_errno(old.process, errno.EIO, "a lock before the unlock", lock, old.fd, old.kind)
            s.check_fenced(old.process, "the owner of " + old.name)
            old.process.call(unlock, old.fd, old.kind)
            s.check_unfenced(old.process, "the owner of " + old.name)
            check_errno(old.process, errno.EIO, "a write after the unlock", os.pwrite, old.fd, CHANGED, 0)
            check(read(s.there(old.name)) == ORIGINAL, "output that was buffered under a lost lock took effect")
            old.process.call(lock, old.fd, old.kind)
            old.process.call(os.pwrite, old.fd, CHANGED, 0)
            check(old.process.call(os.pread, old.fd, 100, 0) == CHANGED, "the descriptor does not read its write")


@test()
def a_service_stays_fenced_until_it_has_unlocked_every_range(c):
    with scene(c) as s:
        old = s.owner("fcntl")
        second = old.process.call(os.open, s.here(old.name), os.O_RDWR)
        fail_over(s, old)
        for start, size in (10, 10), (0, 10), (20, 10):
            old.process.call(range_command, second, fcntl.F_SETLK, fcntl.F_UNLCK, start, size)
            s.check_fenced(old.process, "the owner of the remaining range")
        old.process.call(range_command, second, fcntl.F_SETLK, fcntl.F_UNLCK, 30)
        s.check_unfenced(old.process, "a process that has unlocked through another descriptor")
        s.standby.call(os.close, old.standbys_fd)
        old.process.call(lock, second, "fcntl")
        old.process.call(os.pwrite, old.fd, CHANGED, 0)


@test()
def the_next_lock_works_after_a_takeover_that_follows_the_unlock(c):
    outages.need_takeover()
    with scene(c) as s:
        kept, freed, still_locked = s.owner("fcntl"), s.owner(), s.owner()
        fail_over(s, kept, freed, still_locked)
        s.standby.call(os.close, freed.standbys_fd)
        for old in kept, freed:
            old.process.call(unlock, old.fd, old.kind)
        s.crash_daemon()
        s.check_fenced(still_locked.process, "a service that has not unlocked")
        for old in kept, freed:
            await_success(old.process, "the fence ends", os.mkdir, s.here(s.new_name("after")))
            check_errno(old.process, errno.EIO, "a write before the next lock", os.pwrite, old.fd, CHANGED, 0)
        check_errno(kept.process, errno.EIO, "the removal of the lock file", os.unlink, s.here(kept.name))
        s.standby.call(os.close, kept.standbys_fd)
        for old in kept, freed:
            old.process.call(lock, old.fd, old.kind)
            old.process.call(os.pwrite, old.fd, CHANGED, 0)


def exchange_with(path, other):
    write(other, b"")
    os.rename(other, path)


@test()
def the_old_instance_cannot_remove_or_replace_the_lock_file_of_its_successor(c):
    with scene(c) as s:
        owners = [s.owner(kind) for kind in LOCK_KINDS]
        fail_over(s, *owners)
        for old in owners:
            path, process = s.here(old.name), old.service.process()
            old.close()
            s.check_unfenced(process, "the owner of " + old.name)
            s.witness.call(c.claim, s.victim, os.path.dirname(old.name))
            check_errno(process, errno.EIO, "unlink", os.unlink, path)
            check_errno(process, errno.EIO, "a rename of the file", os.rename, path, path + ".old")
            check_errno(process, errno.EIO, "a rename onto the file", exchange_with, path, path + ".new")
            s.witness.call(os.link, path, path + ".link")
            check_errno(s.witness, errno.EIO if has_bars(c) else 0, "another service's unlink", os.unlink,
                        path + ".link")
            check(os.stat(s.there(old.name)).st_ino == old.inode, "the lock file was replaced")
            s.standby.call(os.close, old.standbys_fd)
            await_success(process, "the file can be removed", os.unlink, path)


@test()
def a_descriptor_whose_write_was_refused_fails_while_the_successor_runs(c):
    with scene(c) as s:
        owners = [s.owner() for _ in range(2)]
        logs = [s.new_file(old.process, "log") for old in owners]
        fds = [old.process.call(os.open, s.here(log), os.O_WRONLY) for old, log in zip(owners, logs)]
        fail_over(s, *owners)
        for old, log, fd in zip(owners, logs, fds):
            check_errno(old.process, errno.EIO, "a write of a fenced service", os.pwrite, fd, CHANGED, 0)
            old.close()
            s.check_unfenced(old.process, "the owner of " + old.name)
            check_errno(old.process, errno.EIO, "the repeated write", os.pwrite, fd, CHANGED, 0)
            check(read(s.there(log)) == ORIGINAL, "the repeated write took effect")
            old.process.call(write, s.here(log), ORIGINAL)
        s.standby.call(os.close, owners[0].standbys_fd)
        await_success(owners[0].process, "it works without a successor", os.pwrite, fds[0], CHANGED, 0)
        s.owner(process=owners[1].process)
        owners[1].process.call(os.pwrite, fds[1], CHANGED, 0)


def reopen_for(path, seconds):
    deadline = harness.now() + seconds
    while harness.now() < deadline:
        read(path)


@test()
def other_closes_of_the_lock_file_do_not_fail_the_call_of_a_restarted_service(c):
    with scene(c) as s:
        old = s.owner()
        restarted, reader, waiter = old.service.process(), s.services.new().process(), s.services.new().process()
        fail_over(s, old)
        waiter.begin(open_locked, s.here(old.name))
        reader.begin(reopen_for, s.here(old.name), 2)
        wait_until(lambda: any(r["state"] == "waiting" for r in outages.locks(c, s.third)), 20, "a program waits")
        old.close()
        s.check_unfenced(restarted, "the restarted service")


def run_script(script, *arguments):
    return subprocess.run(["sh", "-c", script, *arguments], check=False).returncode


@test()
def a_restarted_script_that_truncates_its_lock_file_becomes_the_standby(c):
    with scene(c) as s:
        old = s.owner()
        fail_over(s, old)
        old.process.end()
        restarted = old.service.process()
        s.check_unfenced(restarted, "the restarted service")
        restarted.begin(run_script, 'exec 9>"$0" && echo $$ >&9 && flock 9 && rm "$0"', s.here(old.name))
        wait_until(lambda: any(record["state"] == "waiting" for record in outages.locks(c, s.third)), 20,
                   "the script waits for the lock")
        s.standby.call(os.close, old.standbys_fd)
        check(restarted.result() == 0 and not os.path.exists(s.there(old.name)), "the script has failed")


connections = {}


def sql(path, *statements):
    """Returns the rows of the last statement. The connection stays open, as in a pool."""
    if path not in connections:
        connections[path] = sqlite3.connect(path, isolation_level=None, timeout=60)
    return [connections[path].execute(statement).fetchall() for statement in statements][-1]


def succeeds(process, path, *statements):
    with contextlib.suppress(sqlite3.DatabaseError):
        process.call(sql, path, *statements)
        return True
    return False


@test()
def sqlite_readers_and_writers_recover_on_their_connections_after_they_unlock(c):
    with scene(c) as s:
        programs = {"read.db": "select * from t", "write.db": "insert into t values ('lost')"}
        old = {name: s.services.new().process() for name in programs}
        for name, statement in programs.items():
            old[name].call(sql, s.here(name), "create table t (value)", "insert into t values ('first')", "begin",
                           statement)
        with outages.cut(c, s.victim):
            for name in programs:
                s.standby.call(sql, s.there(name), "insert into t values ('second')")
            check("may be out of date" in outages.paxfs(c, s.victim, "locks").output, "an old list has no warning")
        s.await_return()
        for name, process in old.items():
            s.check_fenced(process, "the user of " + name)
        check(not succeeds(old["write.db"], s.here("write.db"), "commit"), "the old writer has committed")
        for name, process in old.items():
            succeeds(process, s.here(name), "rollback")
            wait_until(lambda p=process, name=name: succeeds(p, s.here(name), "select * from t"), 20, "it recovers")
            process.call(sql, s.here(name), "insert into t values ('third')")
            rows = s.standby.call(sql, s.there(name), "select value from t")
            check(rows == [("first",), ("second",), ("third",)], "%s has the rows %s" % (name, rows))
            check(s.standby.call(sql, s.there(name), "pragma integrity_check") == [("ok",)], name + " is corrupt")


def check_only_its_file_is_fenced(s, old):
    other = old.service.process()
    s.check_works(other, "another client of the server")
    check_errno(other, errno.EIO, "a write through a new descriptor", write, s.here(old.name), CHANGED)
    check_errno(other, errno.EIO, "a truncation", os.truncate, s.here(old.name), 0)
    check_errno(other, errno.EIO, "an open that truncates", os.open, s.here(old.name), os.O_WRONLY | os.O_TRUNC)
    check(read(s.there(old.name)) == ORIGINAL, "the server has changed the file")
    check_errno(s.witness, errno.EIO if has_bars(s.c) else 0, "another service's write", write, s.here(old.name),
                ORIGINAL)
    old.process.call(unlock, old.fd, old.kind)
    other.call(write, s.here(old.name), CHANGED)


@test()
def the_byte_range_locks_of_a_listed_server_fence_only_their_files(c):
    with scene(c) as s:
        def owner(unit, kind):
            return s.owner(kind, s.services.new("scope.slice/" + unit).process())
        narrow = [owner("smbd.service", "fcntl"), owner("nfs-ganesha.service", "ofd")]
        wide = [owner("smb.service", "flock")]
        client_of_fenced_server = s.owner("ofd", wide[0].service.process())
        outages.paxfs(c, s.victim, "config", "set", "lock-servers", "files@*.service,other.service")
        narrow.append(owner("files@a.service", "ofd"))
        wide.append(owner("b.slice/smbd.service", "ofd"))
        outages.paxfs(c, s.victim, "config", "set", "lock-fence", "file")
        narrow.append(owner("any.service", "flock"))
        fail_over(s, *narrow, *wide)
        for old in narrow:
            check_only_its_file_is_fenced(s, old)
        for old in wide:
            s.check_fenced(old.process, "the owner of " + old.name)
        s.await_states("revoked", client_of_fenced_server)
        for value in "", ",", "a.b;c.d", "a b.service", "smbd", "none,a.service", 47 * "x" + "*", \
                ",".join(60 * ["a.service"]):
            output = outages.paxfs(c, 1, "config", "set", "lock-servers", value, expect=1).output
            check("invalid value" in output, output)


@test()
def a_waiting_write_of_a_listed_server_does_not_land_after_the_unlock(c):
    with scene(c, write_behind=False) as s:
        owners = [s.owner(kind, s.services.new("smbd.service").process()) for kind in ("fcntl", "ofd")]
        writers = [owners[0].process.fork(), owners[1].service.process()]
        fds = [owners[0].fd, writers[1].call(os.open, s.here(owners[1].name), os.O_WRONLY)]
        with outages.cut(c, s.victim):
            for writer, fd in zip(writers, fds):
                writer.begin(os.pwrite, fd, CHANGED, 0)
            s.take_over(*owners)
            for old in owners:
                old.process.begin(unlock, old.fd, old.kind)
        for old, writer in zip(owners, writers):
            error = writer.errno()
            check(error == errno.EIO and read(s.there(old.name)) == ORIGINAL, "the write returned %d" % error)


def log_in(uid):
    with open("/proc/self/loginuid", "w") as f:
        f.write(str(uid))


@test()
def all_processes_of_a_job_or_container_are_fenced_and_no_others(c):
    with scene(c) as s:
        def process(path, login_uid=None):
            started = s.services.new(path).process()
            if login_uid is not None:
                started.call(log_in, login_uid)
            return started
        owners = [s.owner(process=process(path)) for path in
                  ("libpod_parent/libpod-%s/system.slice/app.service" % ONE, SLURM + "/job_41/step_batch")]
        fail_over(s, *owners)
        for path in "libpod_parent/libpod-%s/init.scope" % ONE, "libpod_parent/libpod-" + ONE, SLURM + "/job_41/step_0":
            s.check_fenced(process(path), path)
        for path in "libpod_parent/libpod-" + TWO, SLURM + "/job_42/step_0":
            s.check_works(process(path), path)
        if os.path.exists("/proc/self/loginuid"):
            s.check_fenced(process("user-106.slice/session-7.scope", 0), "su in a cron job")
            s.check_works(process("user-1000.slice/session-8.scope", 1000), "a login session")

        units = ["job_41", "libpod-111111111111"]
        listed = json.loads(outages.paxfs(c, s.third, "fence", "--list", "--json").output)["members"]
        check({m["name"]: sorted(m["services"]) for m in listed if m["services"]} == {"n%d" % s.victim: units},
              "the list is %s" % listed)
        check(sorted(r["unit"] for r in outages.locks(c, s.third) if r["state"] == "revoked") == units,
              "the locks do not name their units")
        for words in ("locks",), ("fence", "--list"):
            output = outages.paxfs(c, s.third, *words).output
            check(all(unit in output for unit in units), output)
        hosts = subprocess.check_output([harness.PAXFS, "fence", "--list", "--state", c.state(s.third)],
                                        stderr=subprocess.DEVNULL)
        check(hosts == b"", "a script would take %r for a fenced host" % hosts)


def attach(image):
    """Returns a descriptor of a new loop device, which is detached with the last close."""
    device = run("losetup", "--find", "--show", image).output.strip()
    fd = os.open(device, os.O_RDWR)
    run("losetup", "--detach", device)
    return fd


def write_and_sync(fd):
    os.pwrite(fd, CHANGED, 0)
    os.fsync(fd)


@test()
def a_loop_device_belongs_to_the_service_that_attached_it(c):
    with scene(c) as s:
        old, unrelated = s.owner(), s.services.new().process()
        devices = {}
        for name, process in ("own", old.process), ("unrelated", unrelated):
            process.call(write, s.here(name), ORIGINAL.ljust(1 << 16))
            devices[name] = process.call(attach, s.here(name))
        fail_over(s, old)
        unrelated.call(write_and_sync, devices["unrelated"])
        check_errno(old.process, errno.EIO, "a write to the service's own device", write_and_sync, devices["own"])
        found = [read(s.there(name))[:len(CHANGED)] for name in devices]
        check(found == [ORIGINAL, CHANGED], "the images begin with %s" % found)


@test(up=False)
def a_podman_container_that_locked_under_the_last_release_is_fenced_after_the_upgrade(c):
    with Services() as services:
        upgrade = Upgrade(c)
        old, new = upgrade.restarted, upgrade.crashed
        container = services.new("libpod_parent/libpod-%s/system.slice/app.service" % ONE).process()
        container.call(write, c.mnt(old, "lock"), ORIGINAL)
        fd = container.call(open_locked, c.mnt(old, "lock"))
        for host in upgrade.hosts.values():
            host.restart(harness.BIN)
        wait_until(lambda: all(m["connected"] for m in c.status(new)["members"]), 20, "all are connected")
        finish(c, new)
        outages.prepare(c, write_behind=False)
        outages.crash_daemon(c, old)
        with outages.cut(c, old):
            services.new().process().call(open_locked, c.mnt(new, "lock"))
        check_errno(container, errno.EIO, "a change of the old instance", os.mkdir, c.mnt(old, "late"))
        services.new().process().call(os.mkdir, c.mnt(old, "unrelated"))
        container.call(unlock, fd, "flock")
        await_success(container, "the fence ends", os.mkdir, c.mnt(old, "again"))
