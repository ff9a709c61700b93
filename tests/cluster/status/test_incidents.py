"""A failure that a host has survived stays visible until it is acknowledged."""
import json, os, re, shutil, signal, subprocess
from pathlib import Path

import corruption, light_member, outages, rejoining
from browser import Browser
from harness import PAXFS, REPOSITORY, check, run, test, wait_until
from hosts import Network
from json_outputs import Outputs
from outages import paxfs
from reports import await_fine, await_metrics, doctor, metrics, text_of

KINDS = "repairs", "quarantines", "lost_logs", "unplanned_exits"


def await_incidents(c, **expected):
    """Every running host shows exactly these, as MEMBER={KIND: COUNT}."""
    def shown(k):
        status = c.status(k)
        return status and {host["member"]: {kind: host[kind] for kind in KINDS if host[kind]}
                           for host in status["incidents"]["hosts"]}
    for k in c.running():
        wait_until(lambda: shown(k) == expected, 30, "n%d shows the incidents %s" % (k, expected))


def run_check(c, k):
    """Returns the reports of paxfs-check for node @k, which must be fine."""
    root = Path(c.node(k), "check")
    if not root.exists():
        (root / "etc").mkdir(parents=True)
        (root / "etc/fstab").write_text("%s /mnt paxfs defaults\n" % c.state(k))
        (root / "paxfs").symlink_to(PAXFS)
        shutil.copy(os.path.join(REPOSITORY, "packaging/paxfs-check"), root)
    await_fine(c)
    return run(root / "paxfs-check", "cat", env=dict(os.environ, PAXFS_CHECK_ROOT=str(root))).output


@test(nodes=1, up=False, verify=False)
def a_wrong_incidents_command_names_the_cause_and_the_remedy(c):
    for line, message in (("", "expected the subcommand.*paxfs status"), ("ack", "'ack'; write acknowledge"),
                          ("acknowledge n2", "'n2'.*on the affected host")):
        output = paxfs(c, 1, "incidents", *line.split(), expect=1).output
        check(re.search(message, output), output)


@test()
def repairs_are_shown_on_every_host_until_they_are_acknowledged(c):
    corruption.write_file(c, corruption.LINES)
    c.stop(2)
    for line in range(0, 20000, 4000):
        corruption.flip_all(corruption.environment(c, 2), b"line %09d" % line, 2)
    c.start(2)
    check(corruption.read_or_error(c.mnt(2, "file")) == corruption.LINES, "the file was not repaired")
    await_incidents(c, n2={"repairs": 5})
    check(metrics(c, 2)["paxfs_damaged_records_total"] >= 5, "the repairs have reset the counter")
    check("n2 has had 5 repairs" in run_check(c, 1), "the check does not report the repairs")
    check(doctor(c, 1)["incidents"][0][0] == "ok", "an incident changes the exit code of doctor")
    check("note  incidents" in paxfs(c, 1, "doctor", expect=None).output, "doctor does not mark the incident")
    outputs = Outputs(c)
    outputs.run("status")
    check(all(row in outputs.seen for row in outputs.types if "incidents" in row), "a described key is missing")

    c.stop(2)
    c.start(2)
    paxfs(c, 1, "restart")
    await_incidents(c, n2={"repairs": 5})
    check(not run_check(c, 1), "the check repeats its report")
    check("5 repairs" in paxfs(c, 3, "status").output, "the status does not mention the repairs")
    check("on n2," in paxfs(c, 1, "incidents", "acknowledge").output, "n1 does not refer to n2")
    check(paxfs(c, 2, "incidents", "acknowledge").output.endswith(": 5\n"), "n2 does not acknowledge five")
    await_incidents(c)
    c.kill(2)
    c.start(2)
    await_incidents(c, n2={"unplanned_exits": 1})


@test(nodes=1)
def each_crash_is_reported_once_and_a_planned_exit_never(c):
    outages.need_takeover()
    paxfs(c, 1, "restart")
    c.stop(1)
    c.start(1)
    check(not run_check(c, 1), "a planned exit is reported")
    for count, number in enumerate((signal.SIGSEGV, signal.SIGKILL), 1):
        c.crashes_caused += number == signal.SIGSEGV
        outages.restart(c, 1, number)
        check("n1 has had %d unplanned exit" % count in run_check(c, 1), "crash %d is not reported" % count)
        check(not run_check(c, 1), "the check repeats its report")
        wait_until(lambda: "total=%d" % count in Path(c.state(1, "incidents")).read_text(), 10, "the record is saved")
    await_metrics(c, 1, unacknowledged_exits=2)


@test()
def a_restart_or_a_stop_without_a_quorum_is_no_incident(c):
    outages.need_takeover()
    directory = c.claim(1, "claimed")
    with outages.cut(c, 1):
        with subprocess.Popen(["sh", "-c", 'echo x >"$0/file" && sync "$0/file"', directory]):
            wait_until(lambda: c.status(1)["health"] == "not working", 30, "n1 has lost its quorum")
            os.kill(c.pid(1), signal.SIGUSR2) # a restart
            wait_until(lambda: c.log(1).count("event=started") == 2, 30, "n1 has restarted")
            c.stop(1)
    c.start(1)
    await_incidents(c)


@test()
def a_quarantine_and_a_lost_log_count_once(c):
    corruption.write_file(c, corruption.LINES)
    former = rejoining.member(c, 1, "n3")["node_id"]
    c.stop(3)
    corruption.corrupt_checkpoint(c, 3)
    c.start(3)
    corruption.await_rebuilt(c, 3)
    await_incidents(c, n3={"quarantines": 1})

    c.stop(3)
    shutil.rmtree(c.state(3, "wal"))
    with outages.cut(c, 3): # it restarts before it has rejoined
        daemon = rejoining.daemon(c.state(3), c.log_path(3))
        wait_until(lambda: c.status(3), 20, "n3 runs")
        check("1 lost log" in paxfs(c, 3, "status", expect=2).output, "n3 does not show its lost log")
        paxfs(c, 3, "stop")
        daemon.wait()
    c.start(3)
    rejoining.await_back(c, 3, 1, former)
    await_incidents(c, n3={"quarantines": 1, "lost_logs": 1})
    await_metrics(c, 3, unacknowledged_quarantines=1, unacknowledged_lost_logs=1)


@test(up=False, verify=False)
def an_arbiter_and_a_light_member_acknowledge_incidents_without_a_quorum(c):
    c.with_arbiter().up()
    light_member.add(c)
    for k in 3, light_member.LIGHT:
        c.kill(k)
        c.start(k)
    await_incidents(c, n3={"unplanned_exits": 1}, n4={"unplanned_exits": 1})
    c.kill(1)
    c.kill(2)
    for k in 3, light_member.LIGHT:
        paxfs(c, k, "incidents", "acknowledge")
    await_incidents(c)


@test(nodes=1)
def a_corrupt_or_unwritable_record_of_incidents_is_reported(c):
    record, spare = Path(c.state(1, "incidents")), Path(c.state(1, "incidents.spare"))
    c.stop(1)
    record.write_text("corrupt")
    spare.unlink()
    spare.mkdir()
    c.start(1)
    await_incidents(c, n1={"repairs": 1})
    check("cannot write" in paxfs(c, 1, "incidents", "acknowledge", expect=1).output, "the cause is missing")
    spare.rmdir()
    wait_until(lambda: "repairs=0" in record.read_text(), 10, "the write is repeated")


@test(nodes=1)
def the_page_shows_incidents_until_they_are_acknowledged(c):
    c.kill(1)
    c.start(1)
    await_fine(c)
    with Browser() as page:
        page.call("Page.navigate", url="http://127.0.0.1:%d/" % (c.port + 1))
        wait_until(lambda: "1 unplanned exit" in str(text_of(page, "#reasons li")), 20, "the page shows the incident")
        check(text_of(page, "#word") == ["fine"], "the verdict has changed")
        paxfs(c, 1, "incidents", "acknowledge")
        wait_until(lambda: not text_of(page, "#reasons li"), 20, "the incident has gone")
        check(not page.errors, page.errors)


@test(nodes=1, up=False, verify=False)
def doctor_has_a_note_while_no_alert_can_leave_the_host(c):
    def expect(change, mark, text):
        result = host.run(change + " && paxfs doctor --state /srv/state", expect=None)
        check(re.search("^%s +alerts .*%s" % (mark, text), result.output, re.M), result)
        if mark == "note" and result.code == 0: # the machine can cause a warning
            check("above; apart from that:\nall checks passed\n" in result.output, result)

    with Network(c, 1) as network:
        host, = network.hosts
        host.run("paxfs init --state /srv/state && paxfs mount /srv/state /srv/shared")
        expect("rm -f /usr/{,local/}{,s}bin/sendmail", "note", "sendmail is not installed")
        findings = json.loads(host.run("paxfs doctor --state /srv/state --json", expect=None).output)["findings"]
        check([line["level"] for line in findings if line["about"] == "alerts"] == ["ok"], findings)
        expect("ln -s /bin/true /usr/sbin/sendmail", "note", "no alert for this state directory")
        expect("echo /srv/state /srv/shared paxfs defaults >/etc/fstab", "ok", "mailed to root")
        expect("sed -i s/defaults/noauto/ /etc/fstab", "note", "no alert for this state directory")
        expect("ln -s /srv/state /var/lib/paxfs-b", "ok", "mailed to root")
