"""Healthy hosts share a guarded volume, and a new writer bars the writers on silent hosts."""
import contextlib, errno, os

import outages
from backups import Restored, backup
from csi_driver import Driver
from failovers import Changes, Mapping, scene
from file_changes import ORIGINAL
from files import read
from harness import PAXFS, check, run, test, wait_until
from reports import await_metrics
from volumes import READ_ONLY, Service, container, container_of, data, described, equal, refused, volume, write


@contextlib.contextmanager
def services(c, *hosts):
    with contextlib.ExitStack() as stack:
        started = [stack.enter_context(Service(c, k)) for k in hosts]
        for service in started:
            stack.callback(service.kill) # a process of the scene may have inherited its input
        yield started


def start(service, name, user):
    """Repeats the start, as Swarm does."""
    wait_until(lambda: service.ask("attach", name, user, 0) == "ok", 40, "%s starts on %s" % (user, name))


def writers(c, name):
    errors = {k: write(data(c, k, name, "probe")) for k in c.running()}
    check(set(errors.values()) <= {0, errno.EROFS}, errors)
    return {k for k in errors if not errors[k]}


def create_as_version_0_9(c, name):
    volume(c, 1, "create", name)
    settings = c.mnt(1, "volumes", name, "settings")
    write(settings, read(settings).replace(b"shared=false\n", b""))


def place_files_in(s, name):
    volume(s.c, s.other, "create", name)
    new_name = s.new_name
    s.new_name = lambda prefix: os.path.join("volumes", name, "data", new_name(prefix))


@test()
def a_new_writer_bars_a_silent_host_until_its_containers_have_stopped(c):
    with scene(c) as s, services(c, s.victim, s.other, s.third) as (old, new, third):
        place_files_in(s, "db")
        for service, user in (old, "first"), (old, "second"), (third, "bystander"):
            service.expect("ok", "attach", "db", user, 0)
        equal(writers(c, "db"), {1, 2, 3})
        process = s.services.new().process()
        changes, mapping = Changes(s, process, "the old container").claim(), Mapping(s, process, "the old container")
        with outages.cut(c, s.victim):
            changes.begin()
            start(new, "db", "replacement") # begins before the session expires
        equal(described(c, s.third, "db")["barred"], ["n%d" % s.victim])
        for command in "volume", "quota":
            check("(n%d is barred)" % s.victim in outages.paxfs(c, s.other, command, "list").output, command)
        outcomes = changes.finish().outcomes
        check(set(outcomes.values()) <= {errno.EROFS, errno.EIO}, outcomes)
        equal(process.errno(os.fsync, mapping.fd), errno.EIO)
        old.expect("ok", "detach", "db", "first")
        old.expect("ok", "maintain")
        old.expect("in_use", "attach", "db", "further", 0)
        old.expect("ok", "attach", "db", "reader", READ_ONLY)
        equal(writers(c, "db"), {s.other, s.third})
        mapping.store()
        old.expect("ok", "detach", "db", "second")
        equal(writers(c, "db"), {1, 2, 3})
        mapping.close()
        mapping.check_contains(ORIGINAL)
        changes.check_no_effect()
        old.expect("ok", "attach", "db", "further", 0)
        new.expect("ok", "attach", "db", "further", 0)


@test()
def a_pod_that_is_unpublished_early_is_barred_until_it_ends(c):
    with scene(c) as s, services(c, s.other) as (new,), Driver(c, s.victim) as old:
        volume(c, s.other, "create", "db")
        with container_of(old.publish("db", "pod")):
            old.unpublish("db", "pod")
            with outages.cut(c, s.victim):
                start(new, "db", "replacement")
            old.unpublish("db", "pod")
            equal(writers(c, "db"), {s.other, s.third})
        old.publish("db", "next")
        equal(writers(c, "db"), {1, 2, 3})


@test()
def the_status_reports_a_bar_until_the_container_stops(c):
    with scene(c) as s, services(c, s.victim, s.other) as (old, new):
        inode = os.stat(volume(c, s.other, "create", "private-name")["path"]).st_ino
        old.expect("ok", "attach private-name old")
        with outages.cut(c, s.victim):
            start(new, "private-name", "new")
        wait_until(lambda: set(outages.reasons(c, s.victim)) == {"volume_barred"}, 20, "the bar is the only problem")
        output = " ".join(run(PAXFS, "status", "--state", c.state(s.victim), expect=1).output.split())
        check("inode %d " % inode in output and "stop all containers" in output and "private-name" not in output, output)
        await_metrics(c, s.victim, barred_volumes=1)
        await_metrics(c, s.other, barred_volumes=0)
        old.expect("ok", "detach private-name old")
        await_metrics(c, s.victim, barred_volumes=0)
        wait_until(lambda: not outages.reasons(c, s.victim), 10, "the end of the problem")


@test()
def only_a_writer_of_a_guarded_volume_bars_another_writer(c):
    with scene(c) as s, services(c, s.victim, s.other) as (old, new):
        flags = dict(shared=(0, 0), older=(0, 0), old_reads=(READ_ONLY, 0), new_reads=(0, READ_ONLY), switched=(0, 0))
        volume(c, 1, "create", "shared", "--shared")
        for name in "older", "switched":
            create_as_version_0_9(c, name)
        for name in flags:
            old.expect("ok", "create", name)
            old.expect("ok", "attach", name, "old", flags[name][0])
        volume(c, s.third, "access", "switched", "guarded")
        with outages.pause(c, s.victim):
            start(new, "switched", "first")
            for name in flags:
                new.expect("ok", "attach", name, "new", flags[name][1])
        equal([name for name in flags if s.victim not in writers(c, name)], ["switched"])


@test(limit=120)
def a_new_writer_waits_for_the_containers_of_a_host_that_has_just_returned(c):
    with scene(c) as s, services(c, s.victim, s.other) as (old, new):
        for name in "replaced", "kept":
            old.expect("ok", "create", name)
            old.expect("ok", "attach", name, "old", 0)
        opens = c.log(s.victim).count("event=session_open")
        with outages.pause(c, s.victim):
            wait_until(lambda: outages.expiries(c, s.victim), outages.EXPIRY_S, "the session expires")
        wait_until(lambda: c.log(s.victim).count("event=session_open") > opens, 20, "the idle host reopens its session")
        new.expect("in_use", "attach", "replaced", "new", 0)
        check("host n%d has just returned" % s.victim in new.message, new.message)
        new.send("attach", "replaced", "new", 0)
        old.expect("ok", "detach", "replaced", "old")
        equal(new.reply(), "ok")
        start(new, "kept", "new")
        equal(writers(c, "kept"), {1, 2, 3})


@test()
def hosts_without_a_direct_connection_share_a_guarded_volume(c):
    leader = c.leader()
    followers = [k for k in c.running() if k != leader]
    with services(c, *followers) as (first, second):
        first.expect("ok", "create", "web")
        first.expect("ok", "attach", "web", "a", 0)
        c.cut(*followers)
        second.expect("ok", "attach", "web", "b", 0)
        equal(writers(c, "web"), {1, 2, 3})


@test()
def a_bar_outlasts_a_release_and_prevents_no_purge_or_restore(c):
    with scene(c) as s, services(c, s.victim, s.other) as (old, new):
        names = "db", "purged"
        for name in names:
            old.expect("ok", "create", name)
            old.expect("ok", "attach", name, "old", 0)
        with container(c, s.victim, "db"):
            with outages.pause(c, s.victim):
                for name in names:
                    volume(c, s.other, "release", name, "n%d" % s.victim)
                    start(new, name, "new")
                new.expect("ok", "detach", "purged", "new")
                new.expect("ok", "remove", "purged")
            volume(c, s.victim, "purge", "purged")
            old.expect("ok", "maintain")
            equal(writers(c, "db"), {s.other, s.third})
            path = os.path.join(c.node(s.other), "backup")
            backup(c, s.other, path)
            c.stop(s.third)
            run(PAXFS, "fsck", c.state(s.third))
            c.start(s.third)
        old.expect("ok", "maintain")
        equal(writers(c, "db"), {1, 2, 3})
    restored = Restored(c, path)
    try:
        equal(write(restored.mount().mnt + "/volumes/db/data/probe"), 0)
    finally:
        restored.stop()


@test(nodes=1)
def the_access_of_a_volume_is_kept_copied_and_switched(c):
    def access(*words):
        return volume(c, 1, *words)["access"]
    create_as_version_0_9(c, "older")
    for name, options, expected in (("plain", [], "guarded"), ("web", ["--shared"], "shared"),
                                    ("older", ["--shared"], "shared"), ("db", ["--exclusive"], "exclusive")):
        equal([access("create", name, *options), access("snapshot", name + "@s"), access("resize", name, "1M"),
               access("create", name + "-copy", "--from", name + "@s"), access("create", name)], [expected] * 5)
    refused(c, 1, "option shared", "create", "plain", "--shared")
    refused(c, 1, "conflict", "create", "both", "--shared", "--exclusive")
    refused(c, 1, "use guarded or shared", "access", "plain", "exclusive")
    refused(c, 1, "--shared --from db", "access", "db", "guarded")
    equal(access("create", "opened", "--shared", "--from", "db"), "shared")
    for wanted in "shared", "guarded":
        equal([access("access", "plain", wanted), described(c, 1, "plain")["access"]], [wanted] * 2)
