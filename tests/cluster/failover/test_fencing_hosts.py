"""`paxfs fence` stops a whole host, and the reports and settings of fencing."""
import json, os, shutil

import light_member as light
import outages
from failovers import LOST_LOCKS_LEVEL, Changes, Mapping, scene
from file_changes import CHANGES, read
from files import errno_of
from harness import check, test, wait_until
from outages import paxfs, reasons
from rejoining import await_back, member
from reports import await_metrics, fenced_hosts, metrics

UNMAPPED = tuple(kind for kind in CHANGES if kind != "msync") # on a stopped mount, a page fault raises SIGBUS


def fence(s, verb="fence", by=None):
    paxfs(s.c, by or s.other, verb, "n%d" % s.victim)


def mount_again(s):
    """As an operator would: stop the old services, and then mount."""
    for service in s.services.services:
        if service is not s.standby.service:
            service.end()
    s.c.mount_with(s.victim, "rw")
    s.witness = s.services.new().process()


def check_stays_stopped(s, *refused):
    for changes in refused:
        changes.check_failed()
    s.check_fenced(s.witness, "a service without locks")
    wait_until(lambda: "host_fenced" in reasons(s.c, s.victim), 10, "the status reports host_fenced")


def check_live_host(c, of_leader, write_behind):
    with scene(c, write_behind, of_leader=of_leader) as s:
        old = s.owner()
        first, second = (Changes(s, old.service.process(), "a service", UNMAPPED) for _ in range(2))
        mapping = Mapping(s, old.process, "a service")
        mapping.store()
        for by in s.victim if of_leader else s.other, s.third: # it is idempotent
            fence(s, by=by)
            check(old.is_available(), "the lock of a fenced host is not free")
        mapped = read(s.there(mapping.name)) # the kernel may have written the page before the fence
        check_stays_stopped(s, first.make())
        check(fenced_hosts(c, s.third) == ["n%d" % s.victim], "the list does not name exactly the fenced host")

        with outages.pause(c, s.third): # the fenced host is needed for the quorum
            s.standby.call(os.mkdir, s.there("with-its-vote"))
        for _ in range(2):
            fence(s, "unfence")
        check(fenced_hosts(c, s.other) == [], "the list names a host after unfence")
        check_stays_stopped(s, second.make())
        mapping.close()
        mount_again(s)
        mapping.check_contains(mapped)
        Changes(s, s.owner().process, "a service on the new mount").make().check_applied()
        check("host_fenced" not in reasons(c, s.victim), "the status still reports host_fenced")


@test()
def fence_stops_a_live_host_until_it_mounts_again(c):
    check_live_host(c, False, True)


@test()
def the_leader_can_fence_itself(c):
    check_live_host(c, True, False)


def check_absent_host(c, s, outage, during):
    old = s.owner()
    waiting = Changes(s, s.services.new().process(), "a waiting call", None)
    later = Changes(s, old.process, "a later call", UNMAPPED)
    with outage(c, s.victim):
        waiting.begin()
        fence(s)
        check(old.is_available(), "the lock of a fenced host is not free")
        during()
    check_stays_stopped(s, waiting.finish(), later.make())
    return later


@test()
def fence_stops_a_partitioned_leader(c):
    with scene(c, of_leader=True) as s:
        check_absent_host(c, s, outages.cut, lambda: None)


@test()
def fence_and_unfence_in_one_outage_stop_the_old_mount(c):
    outages.need_takeover()
    with scene(c) as s:
        later = check_absent_host(c, s, outages.pause, lambda: fence(s, "unfence"))
        s.crash_daemon()
        check_stays_stopped(s, later.make())
        mount_again(s)
        s.check_works(s.witness, "a service on the new mount")

        check_absent_host(c, s, outages.cut, lambda: (fence(s, "unfence"), s.crash_daemon()))


@test(up=False)
def a_state_transfer_does_not_hide_a_fence_and_unfence(c):
    with scene(c, write_behind=False, transfers=True) as s:
        check_absent_host(c, s, outages.cut, lambda: (fence(s, "unfence"), s.outrun_logs()))
        s.check_transferred()
        mount_again(s)
        s.check_works(s.witness, "a service on the new mount")


@test(limit=150)
def a_host_stays_fenced_after_a_reboot_and_a_rejoin(c):
    with scene(c) as s:
        def check_is_fenced():
            wait_until(lambda: "host_fenced" in reasons(c, s.victim), 20, "the status reports host_fenced")
            name = s.new_name("refused")
            check(s.witness.errno(os.mkdir, s.here(name)) != 0, "mkdir succeeds on a fenced host")
            check(not os.path.exists(s.there(name)), "mkdir on a fenced host took effect")
            check(fenced_hosts(c, s.other) == ["n%d" % s.victim], "the list does not name exactly the fenced host")
        c.kill(s.victim)
        fence(s)
        c.start(s.victim, expect=None)
        check_is_fenced()

        node_id = member(c, s.other, "n%d" % s.victim)["node_id"]
        c.kill(s.victim)
        shutil.rmtree(c.state(s.victim, "wal"))
        c.start(s.victim, expect=None)
        await_back(c, s.victim, s.other, node_id)
        check_is_fenced()

        fence(s, "unfence")
        c.stop(s.victim)
        c.start(s.victim)
        s.check_works(s.witness, "a service after unfence and a reboot")


def states_in_table(c, k):
    return sorted(set(paxfs(c, k, "locks").output.split()) & {"held", "silent", "revoked", "broken"})


@test()
def locks_status_and_metrics_report_fences(c):
    with scene(c) as s:
        old, silent = s.owner("fcntl"), s.owner()
        await_metrics(c, s.victim, fenced_services=0, host_fenced=0, fence_refusals_total=0,
                      lock_timeout_seconds=outages.LOCK_TIMEOUT_S)
        with outages.cut(c, s.victim):
            s.take_over(old)
            s.await_states("silent", silent)
            s.await_states("revoked", old)
            check(states_in_table(c, s.third) == ["held", "revoked", "silent"], paxfs(c, s.third, "locks").output)
        s.await_states("held", silent) # although the victim is idle
        text = wait_until(lambda: reasons(c, s.victim).get("service_fenced"), 10, "the status reports service_fenced")
        check("process %d " % old.process.pid in text and "inode %d " % old.inode in text, text)
        check(text in " ".join(paxfs(c, s.victim, "status", expect=1).output.split()), "the text lacks the reason")
        check("service_fenced" not in reasons(c, s.other), "the standby's host reports a fenced service")
        for _ in range(3):
            s.check_fenced(old.process, "the old owner")
        await_metrics(c, s.victim, fenced_services=1, host_fenced=0, fence_refusals_total=3)
        old.close()
        await_metrics(c, s.victim, fenced_services=0, fence_refusals_total=3)
        check("service_fenced" not in reasons(c, s.victim), "the status reports a fence that has ended")

        for is_changed in True, False:
            reply = json.loads(paxfs(c, s.other, "fence", "n%d" % s.victim, "--json").output)
            check(reply == {"name": "n%d" % s.victim, "fenced": True, "changed": is_changed}, reply)
        await_metrics(c, s.victim, host_fenced=1)
        await_metrics(c, s.other, host_fenced=0)
        marked = [name for name, value in metrics(c, s.other).items() if "paxfs_member_fenced" in name and value]
        check(len(marked) == 1 and '"n%d"' % s.victim in marked[0], "paxfs_member_fenced is 1 for %s" % marked)
        check("n%d " % s.victim in reasons(c, s.other).get("host_fenced", ""), "other hosts do not name the fenced one")
        s.await_states("revoked" if c.status(s.other)["membership"]["level"] >= LOST_LOCKS_LEVEL else None, silent)


@test(shared=True)
def the_settings_persist_and_only_the_timeout_is_shared(c):
    def settings():
        return [[paxfs(c, k, "config", "get", name).output.strip() for k in (1, 2, 3)]
                for name in ("lock-timeout", "lock-fence")]
    defaults = [3 * ["10"], 3 * ["service"]]
    check(settings() == defaults, "the defaults are %s" % settings())
    paxfs(c, 1, "config", "set", "lock-timeout", "3600")
    paxfs(c, 2, "config", "set", "lock-fence", "host")
    c.stop(2)
    c.start(2)
    check(settings() == [3 * ["3600"], ["service", "host", "service"]], "the settings are %s" % settings())
    check(c.status(2)["fencing"]["lock_fence"] == "host", "the daemon does not use the saved setting")
    paxfs(c, 3, "config", "set", "lock-timeout", "default")
    paxfs(c, 2, "config", "set", "lock-fence", "service")
    check(settings() == defaults, "the settings are %s" % settings())


@test(shared=True)
def bad_arguments_are_refused_and_change_nothing(c):
    def check_refused(expected, *words):
        output = paxfs(c, 1, *words, expect=1).output
        check(expected in output and "\x1b" not in output, "paxfs %s: %s" % (" ".join(words), output))
    before = c.status(1)["fencing"]
    for verb in "fence", "unfence":
        for words in (), ("n2", "n3"), ("--list", "n2"), ("n2", "--force"):
            check_refused("usage: paxfs " + verb, verb, *words)
        for name in "n4", "N2", "n", "n2 ", "", "n2" + 300 * "x", "\x1b[2J", "%s%n":
            check_refused("the members are n1, n2", verb, name)
        check(c.state(9) in paxfs(c, 9, verb, "n2", expect=1).output, "a missing state directory is not named")
    wrapping = str((1 << 32) + 5), str((1 << 64) + 5), " -%d" % ((1 << 64) - 5)
    for value in ("2", "0", "3601", "3.5", "61m", "ten", "", "0x10") + wrapping:
        check_refused("from 3 to 3600", "config", "set", "lock-timeout", value)
    for value in "", "off", "Host", "service ", "servicex", 5000 * "x":
        check_refused("invalid value", "config", "set", "lock-fence", value)
    check(fenced_hosts(c, 2) == [], "a host is fenced")
    check(c.status(1)["fencing"] == before, "a setting has changed: %s" % c.status(1)["fencing"])


@test()
def fence_fails_without_a_quorum(c):
    """A cluster manager starts the standby as soon as the command succeeds."""
    c.isolate(1)
    output = paxfs(c, 1, "fence", "n2", expect=1).output
    check("quorum" in output, output)
    c.kill(1)
    c.heal()
    check(fenced_hosts(c, 2) == [], "a host without a quorum has fenced another")


@test()
def the_status_reports_a_stopped_mount_immediately_after_a_brief_fence(c):
    for attempt in range(10): # only some fences end before the mount's next tick
        os.mkdir(c.mnt(3, str(attempt)))
        check(not c.status(3)["fencing"]["host_fenced"], "a new mount is reported as fenced")
        paxfs(c, 1, "fence", "n3")
        paxfs(c, 3, "unfence", "n3")
        check(c.status(3)["fencing"]["host_fenced"], "the stopped mount is not reported")
        c.stop(3)
        c.start(3)


@test(up=False)
def a_brief_fence_is_reported_on_a_light_member_and_after_a_takeover(c):
    outages.need_takeover()
    light.up(c)
    for k in light.LIGHT, 3:
        os.mkdir(c.mnt(k, str(k)))
        paxfs(c, 1, "fence", "n%d" % k)
        paxfs(c, k, "unfence", "n%d" % k)
        check(c.status(k)["fencing"]["host_fenced"], "n%d does not report its stopped mount" % k)
        outages.crash_daemon(c, k)
        check(errno_of(os.mkdir, c.mnt(k, "late")), "the takeover has ended the fence of n%d" % k)
        wait_until(lambda: c.status(k)["fencing"]["host_fenced"], 10, "the next daemon reports the stopped mount")
        c.stop(k)
        c.start(k)
