"""Every problem raises an alert, and the counters on which alerts depend really count."""
import json, os, re, sys, time
from pathlib import Path

import corruption, light_member, outages
from check_script import MAILED, QUIET, new_host
from failovers import Scene, scene
from harness import REPOSITORY, check, nothing, run, scratch_directory, test, wait_until
from hosts import Network
from outages import paxfs
from reports import RULES, Prometheus, await_fine, metrics
from services import Services

sys.path.append(os.path.join(REPOSITORY, "scripts"))
from reference_parts import metrics as described, status_codes, tables

EXIT_CODES = {"fine": 0, "degraded": 1, "not working": 2}


def check_alerts(samples, codes):
    """After 15 minutes of the @samples, {series: value}, the shipped rules have an alert for exactly the @codes."""
    path = Path(scratch_directory(), "alerts.yml")
    path.write_text(json.dumps({"rule_files": [RULES], "tests": [{
        "interval": "1m",
        "input_series": [{"series": series, "values": "%s+0x15" % value} for series, value in samples.items()],
        "promql_expr_test": [{"expr": 'group by (code) (ALERTS{alertstate="firing",code!=""})', "eval_time": "15m",
                              "exp_samples": [{"labels": '{code="%s"}' % code, "value": 1} for code in codes]}]}]}))
    run("promtool", "test", "rules", path)


@test(needs=nothing, limit=240)
def every_degrading_code_reaches_the_check_and_an_alert():
    table = {code: verdicts.split(", ")[0] for code, verdicts, _ in tables.rows(status_codes.TABLE, 3)}
    codes = [code for code in table if table[code] != "fine"]
    check(len(codes) > 40, codes)
    with new_host() as host:
        for code in codes: # the reports of the earlier codes must not suppress it
            host.reboot()
            host.set(code, EXIT_CODES[table[code]])
            host.expect(QUIET, MAILED)
            check("(%s)" % code in host.mails[0], host.mails)
    check_alerts({'paxfs_degraded{code="%s"}' % code: 1 for code in codes}, codes)


@test(up=False)
def a_mount_on_the_wrong_directory_raises_an_alert_and_a_notice_does_not(c):
    def samples():
        return dict(re.findall(r"^(paxfs_\S+) (\d+)$", host.run("cat /srv/a/.paxfs/metrics").output, re.M))

    with Network(c, 1) as network:
        host, = network.hosts
        host.run("paxfs init --listen 10.0.0.1 --insecure-plain-text && paxfs mount /srv/a --update-fstab && "
                 "paxfs status --wait 60 | grep plain_text")
        check_alerts(samples(), [])
        host.run("sed -i s,/srv/a,/srv/b, /etc/fstab")
        wait_until(lambda: host.status()["health"] == "degraded", 30, "the mount is reported")
        check_alerts(samples(), ["mount_missing"])


# ---- counters


def corrupt_and_repair(c, k):
    """The daemon keeps running."""
    corruption.write_file(c, corruption.LINES)
    corruption.flip_all(corruption.environment(c, k), b"line 000004000", 2)
    check(corruption.read_or_error(c.mnt(k, "file")) == corruption.LINES, "the file was not repaired")
    corruption.await_repaired(c, k)


def refuse_write(s):
    """A fence fails a write on the victim of the scene @s with EIO."""
    owner = s.owner("fcntl")
    with outages.cut(s.c, s.victim):
        s.take_over(owner)
    s.check_fenced(owner.process, "the previous owner")


def change_leader(c):
    await_fine(c)
    paxfs(c, c.leader(), "leader", "transfer")


@test(up=False, limit=300)
def each_alert_on_a_counter_fires_from_real_samples(c):
    def await_scrape():
        query = 'count(timestamp(paxfs_uptime_seconds) > %f) == 3' % time.time()
        wait_until(lambda: (prometheus.get("query", query=query) or {}).get("result"), 30, "all hosts are scraped")

    def cause_eio():
        with scene(c) as s:
            refuse_write(s)

    def cause_elections():
        for _ in range(6):
            change_leader(c)

    def cause_restarts():
        def uptime():
            return metrics(c, 3)["paxfs_uptime_seconds"]
        while "PaxfsRestarts" not in firing(): # a late scrape can miss a restart
            wait_until(lambda: uptime() > 2, 10, "the uptime can fall")
            await_scrape()
            paxfs(c, 3, "restart")
            await_scrape()

    def cause_slow_syncs():
        while "PaxfsSlowSync" not in firing():
            c.stall_disk(3)
            Path(c.mnt(1, "slow")).write_text("x")
            await_scrape()
            await_scrape()
            c.release_disk(3)
            await_scrape()

    def firing():
        return {name for name, _ in prometheus.firing()}

    causes = {"PaxfsSlowSync": cause_slow_syncs, "PaxfsElections": cause_elections,
              "PaxfsDamage": lambda: corrupt_and_repair(c, 2), "PaxfsIoErrors": cause_eio,
              "PaxfsRestarts": cause_restarts}
    rules = re.findall(r"alert: (\w+)\n(.*?)labels:", Path(RULES).read_text(), re.S)
    on_counters = {name for name, expression in rules if re.search(r"_total|(rate|increase|resets)\(", expression)}
    check(on_counters == set(causes), "this test must cause exactly %s" % on_counters)
    c.allow_disk_stalls()
    c.up()
    with Prometheus(c) as prometheus:
        await_scrape()
        check(not firing() & (on_counters - {"PaxfsSlowSync"}), firing()) # the machine's disk may be slow
        for name, cause in causes.items():
            cause()
            wait_until(lambda: name in firing(), 20, name + " fires")
        # A scrape that takes over 200 ms fails, which interrupts an alert on a gauge.
        wait_until(lambda: "PaxfsStorageIncidents" in firing(), 20, "the repair still raises its alert")
        paxfs(c, 2, "incidents", "acknowledge")
        check(metrics(c, 2)["paxfs_unacknowledged_repairs"] == 0, "the repair is not acknowledged")
        wait_until(lambda: "PaxfsStorageIncidents" not in firing(), 20, "the acknowledged alert ends")


@test(up=False, limit=300)
def every_total_only_grows_while_its_daemon_runs(c):
    def sample():
        for k, before in latest.items():
            now = {name: value for name, value in metrics(c, k).items() if re.match(r"\w+_total\b", name)}
            fallen = {name: (value, now.get(name)) for name, value in before.items() if now.get(name, -1) < value}
            check(not fallen, "on n%d, these have fallen or vanished: %s" % (k, fallen))
            before.update(now)

    def await_rise(k, name):
        wait_until(lambda: sample() or latest[k]["paxfs_%s_total" % name], 20, "%s rises on n%d" % (name, k))

    outages.prepare(c, transfers=True)
    c.claim(2, "claimed")
    latest = {k: {} for k in c.running()}

    await_rise(2, "ahead_changes")
    corrupt_and_repair(c, 2)
    await_rise(2, "damaged_records")
    with Services() as services:
        s = Scene(c, services, 2)
        refuse_write(s)
        await_rise(2, "fence_refusals")
        with outages.cut(c, 2):
            outages.outrun_logs(c, 2, s.witness)
        await_rise(2, "snapshots_installed")
    change_leader(c)

    light_member.add(c)
    latest[light_member.LIGHT] = {}
    for _ in range(2):
        light_member.check_read(c, "file", corruption.LINES)
    await_rise(light_member.LIGHT, "cache_fetched_bytes")
    for k in latest:
        for command in "compact", "ahead off", "ahead on", "ahead acknowledge", "incidents acknowledge":
            sample()
            paxfs(c, k, *command.split())
        c.mount_with(k, "rw")
    paxfs(c, light_member.LIGHT, "config", "set", "cache-size", "2M")
    sample()

    sampled = {name.partition("{")[0] for values in latest.values() for name in values}
    totals = {metric.name for metric in described.read() if metric.name.endswith("_total")}
    check(sampled == totals, "not sampled, or not described: %s" % (sampled ^ totals))
