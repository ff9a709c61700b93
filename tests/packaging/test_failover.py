"""The recipes of docs/FAILOVER.md under systemd, on test machines (machines.py)."""
import contextlib, json, os, re, shlex, shutil, subprocess, tempfile

import harness
from failover_recipes import code_blocks
from harness import check, now, test, wait_until
from machines import form_cluster, run_on_all
from packages import network, package

COROSYNC = """
totem {
    version: 2
    cluster_name: test
    token: %d
    consensus: 2000
}
system {
    sched_rr: no
    allow_knet_handle_fallback: yes
}
logging {
    to_syslog: yes
}
quorum {
    provider: corosync_votequorum
    two_node: %d
}
nodelist {
%s}
"""
COROSYNC_NODE = "node {{\nname: web{0}\nnodeid: {0}\nring0_addr: 10.0.0.{0}\n}}\n"
# Takes no lock, and ignores errors.
WRITER_UNIT = """
[Service]
ExecStart=sh -c 'while true; do cat /root/name >>/srv/shared/log; sleep 0.2; done'
"""
# The same, but each line also identifies the instance.
INSTANCE_UNIT = """
[Service]
ExecStart=sh -c 'while true; do echo $(cat /root/name):$INVOCATION_ID >>/srv/shared/log; sleep 0.2; done'
"""
# The script and the unit that administrators copied from the manual of version 0.9.0. Do not update them.
COPIED_SCRIPT = """#!/bin/sh -e
# when-active LOCK COMMAND...: wait for LOCK, run COMMAND, and kill it if the lock is lost.
exec 9>>"$1"
shift
flock 9 &
wait $!
{ while flock -n 9; do sleep 1; done; kill -KILL $$; } &
exec "$@"
"""
COPIED_UNIT = """[Unit]
BindsTo=srv-shared.mount
After=srv-shared.mount
StartLimitIntervalSec=0

[Service]
BindPaths=/srv/shared/app:/var/lib/app
ExecStart=/usr/local/bin/when-active /var/lib/app/lock /usr/local/bin/app
KillMode=mixed
Restart=always
RestartSec=1

[Install]
WantedBy=srv-shared.mount
"""


def install(machine, path, text, mode="644"):
    machine.run("printf %%s %s | install -m %s /dev/stdin %s" % (shlex.quote(text), mode, path))


@contextlib.contextmanager
def cut_off(machine, packets=""):
    """Its daemon receives nothing and sends nothing, and is not notified. @packets limits the cut to an nft match."""
    machine.run("nft 'add table ip cut; "
                "add chain ip cut in {{ type filter hook input priority 0; }}; add rule ip cut in iif eth0 {0} drop; "
                "add chain ip cut out {{ type filter hook output priority 0; }}; add rule ip cut out oif eth0 {0} drop'"
                .format(packets))
    yield
    machine.run("nft delete table ip cut")


@contextlib.contextmanager
def three_hosts(package, *units):
    """The members n1 to n3. After a failure, it prints the logs of @units."""
    with network(3, package) as cluster:
        run_on_all(cluster, "dpkg -i paxfs.deb")
        form_cluster(cluster)
        wait_until(lambda: "3 of 3 voters are up" in cluster[0].run("paxfs status", expect=None).output, 30,
                   "all hosts vote")
        try:
            yield cluster
        except Exception:
            for machine in cluster:
                print(machine.run("journalctl --no-pager -n 200" + "".join(" -u " + unit for unit in units)).output)
            raise


def await_roles(witness, active, standby, held=1):
    """@held: the number of the active service's locks."""
    def roles():
        locks = json.loads(witness.run("paxfs locks --json").output)["locks"]
        return sorted((lock["state"], lock["host"]) for lock in locks)
    wait_until(lambda: roles() == [("held", active)] * held + [("waiting", standby)], 20,
               "%s is active, and %s is the standby" % (active, standby))


def query(machine, text):
    """Waits until the server accepts connections."""
    wait_until(lambda: machine.run("pg_isready", expect=None).code == 0, 20, "PostgreSQL serves on " + machine.address)
    return machine.run("cd / && runuser -u postgres -- psql -qAt -c " + shlex.quote(text)).output


@test(needs=package, limit=600)
def the_script_needs_only_flock_and_sleep_and_explains_its_usage(package):
    with tempfile.TemporaryDirectory() as temp:
        harness.run("dpkg-deb", "--extract", package, temp)
        for program in "flock", "sleep":
            os.symlink(shutil.which(program), os.path.join(temp, program))

        def script(*words):
            # The PID namespace ends the script's loop, as a container does.
            return subprocess.run(["unshare", "--pid", "--fork", "env", "-i", "PATH=" + temp,
                                   temp + "/usr/bin/paxfs-when-active", *words],
                                  cwd=temp, capture_output=True, text=True, timeout=30, check=False)

        done = script("--help")
        check(done.returncode == 0 and done.stdout.startswith("usage: ") and not done.stderr, done)
        for words in (), ("lock",), ("--wait", "lock", "/bin/true"):
            done = script(*words)
            check(done.returncode == 2 and "usage: " in done.stderr and not done.stdout, done)
        check(not os.path.exists(temp + "/lock"), "a usage error has created the lock file")
        done = script("missing/lock", "/bin/echo", "started")
        check(done.returncode != 0 and "missing/lock" in done.stderr and not done.stdout, done)
        done = script("lock", "/bin/sh", "-c", 'flock -n lock /bin/true || echo "$1"; exit 7', "sh", "--help me")
        check((done.returncode, done.stdout, done.stderr) == (7, "--help me\n", ""), done)


@test(needs=package, limit=600)
def a_standby_unit_takes_over_and_the_old_instance_becomes_the_standby(package):
    """n1 follows the manual, and n2 has the copies from version 0.9.0. Each of them goes through every event."""
    with three_hosts(package, "app", "app@srv-shared") as (first, second, third):
        unit, enable, _, test_failover = code_blocks("Active and standby with systemd")
        # The program is idle and closes the lock's descriptor, so only the script can notice the loss of the lock.
        program = "#!/bin/sh\nexec 9>&-\necho started on $(cat /root/name) >>/var/lib/app/log\nexec sleep infinity\n"
        first.run("paxfs config set lock-timeout 3")
        for name, machine in ("n1", first), ("n2", second):
            install(machine, "/root/name", name)
            install(machine, "/usr/local/bin/app", program, "755")
        install(first, "/etc/systemd/system/app@.service", unit)
        install(second, "/usr/local/bin/when-active", COPIED_SCRIPT, "755")
        install(second, "/etc/systemd/system/app.service", COPIED_UNIT)
        started = []

        def await_start(name):
            started.append("started on " + name)
            wait_until(lambda: third.run("cat /srv/shared/app/log", expect=None).output.splitlines() == started, 20,
                       "the log is %s" % started)

        first.run("set -e\n" + enable)
        await_start("n1")
        second.run("systemctl enable --now app")
        await_roles(third, "n1", "n2")
        units = sorted(lock["unit"] for lock in json.loads(third.run("paxfs locks --json").output)["locks"])
        check(units == ["app.service", "app@srv-shared.service"], "paxfs locks names the units %s" % units)
        turns = (first, "n1", "n2"), (second, "n2", "n1")
        for machine, old, new in turns:
            with cut_off(machine):
                await_start(new)
            await_roles(third, new, old)

        crash = "kill -9 $(systemctl show --value -p MainPID paxfsd) $(pgrep -x paxfsd)"
        for end, resume in (("systemctl restart 'app.service*' 'app@*'", "true"), ("paxfs stop", "paxfs start"),
                            ("umount /srv/shared", "mount /srv/shared"), (crash, "true")):
            for machine, old, new in turns:
                machine.run(end)
                await_start(new)
                machine.run(resume)
                await_roles(third, new, old)
        for machine, old, new in turns:
            machine.reboot()
            await_start(new)
            await_roles(third, new, old)
        first.run(test_failover)
        await_start("n2")
        await_roles(third, "n2", "n1")


@test(needs=package, limit=600)
def postgresql_fails_over_under_systemd(package):
    with three_hosts(package, "pg@srv-shared") as (first, second, third):
        create, unit, enable, test_failover, test_result = code_blocks("PostgreSQL")
        first.run("set -e; paxfs config set lock-timeout 3; cd /\n" + create)
        for machine in first, second:
            install(machine, "/etc/systemd/system/pg@.service", unit)
        first.run("set -e\n" + enable)
        query(first, "create table t (n int); insert into t values (1)")
        second.run("set -e\n" + enable)
        await_roles(third, "n1", "n2", held=2) # with the PID lock
        with cut_off(first):
            query(second, "insert into t values (2)")
        await_roles(third, "n2", "n1", held=2)
        second.run("systemctl restart pg@srv-shared")
        check(query(first, "select n from t order by n") == "1\n2\n", "a commit is lost")
        await_roles(third, "n1", "n2", held=2)
        first.run("set -e; cd /\n" + test_failover)
        query(second, "select 1")
        check(second.run("cd /\n" + test_result).output == "committed\n", "the test of the manual fails")
        await_roles(third, "n2", "n1", held=2)
        result = first.run("systemctl stop pg@srv-shared && systemctl show --value -p Result pg@srv-shared").output
        check(result == "success\n", "the standby does not stop")


def await_online(nodes):
    line = "Online: [ %s ]" % " ".join(nodes)
    wait_until(lambda: line in next(iter(nodes.values())).run("sleep 0.2; crm_mon -1", expect=None).output, 90,
               "the nodes are online")


def start_pacemaker(machines, unit, token_ms=8000):
    """Follows the manual, with @unit as app.service. Returns {node name: machine}.
    A long token timeout prevents unplanned fencing on a busy machine."""
    prepare, configure = code_blocks("Pacemaker")[:2]
    nodes = {"web%d" % k: machine for k, machine in enumerate(machines, 1)}
    corosync = COROSYNC % (token_ms, len(nodes) == 2, "".join(COROSYNC_NODE.format(name[-1]) for name in nodes))
    for name, machine in nodes.items():
        install(machine, "/root/name", name + "\n")
        install(machine, "/etc/corosync/corosync.conf", corosync)
        install(machine, "/etc/systemd/system/app.service", unit)
    run_on_all(machines, "set -e\n" + prepare + "systemctl enable --now pacemaker")
    check("fence_paxfs" in machines[0].run("stonith_admin --list-installed").output, "the agent is not found")
    await_online(nodes)
    machines[0].run(configure)
    return nodes


def writers(machine):
    """The writers of the log, in order. A writer occurs again if it wrote after another one."""
    return machine.run("sleep 0.2; uniq /srv/shared/log 2>/dev/null", expect=None).output.split()


def await_mount(machine):
    wait_until(lambda: machine.run("sleep 0.2; touch /srv/shared/other", expect=None).code == 0, 60,
               "the host is unfenced and has mounted")


@test(needs=package, limit=600)
def pacemaker_fences_a_host_and_unfences_it_after_a_reboot(package):
    with three_hosts(package, "pacemaker", "corosync") as cluster:
        hosts = start_pacemaker(cluster, WRITER_UNIT)
        old, = wait_until(lambda: writers(cluster[0]), 30, "the service starts")
        victim = hosts[old]
        witness = next(machine for machine in cluster if machine is not victim)
        with cut_off(victim):
            wait_until(lambda: len(writers(witness)) > 1, 60, "the service moves")
            check(witness.run("paxfs fence --list").output == "n%s\n" % old[-1], "the host is not fenced")
        check(victim.run("touch /srv/shared/other", expect=None).code != 0, "the fenced host can write")
        check(len(writers(witness)) == 2, "the old instance wrote after the failover")

        victim.reboot()
        await_mount(victim)
        check(not witness.run("paxfs fence --list").output, "a host is still fenced")

        witness.run("crm_resource --wait")
        before = writers(witness)
        active = before[-1]
        other = next(machine for name, machine in hosts.items() if name != active)
        printed = other.run("set -e\n" + code_blocks("Pacemaker")[2].replace("web1", active)).output
        check(printed == "n%s\n" % active[-1], "the test of the manual prints: " + printed)
        wait_until(lambda: len(writers(other)) > len(before), 60, "the service moves")
        hosts[active].reboot()
        await_mount(hosts[active])


def fenced_hosts(witness):
    return witness.run("sleep 0.2; paxfs fence --list").output.split()


def runs(machine, unit):
    return machine.run("systemctl is-active " + unit, expect=None).code == 0


def await_idle(machine, condition):
    """Waits until Pacemaker has no action left, and @condition holds."""
    wait_until(lambda: machine.run("sleep 0.5; crmadmin --quiet --status $(crmadmin --quiet --dc_lookup)",
                                   expect=None).output == "S_IDLE\n" and condition(), 60, "Pacemaker settles")


def await_one_instance(witness):
    """Waits until the log grows, and returns the node that writes. No instance may write after its successor."""
    def length():
        return int(witness.run("sleep 0.2; wc -l </srv/shared/log").output)
    goal = length() + 3
    wait_until(lambda: length() >= goal, 60, "an instance writes")
    instances = writers(witness)
    check(len(instances) == len(set(instances)), "an old instance wrote after its successor: %s" % instances)
    return instances[-1].split(":")[0]


def fence_requests(machine):
    """How often Pacemaker has run the agent on this host to fence the other one, since the boot."""
    request = "Requesting that %s perform '(reboot|off)'" % machine.run("cat /root/name").output.strip()
    return len(re.findall(request, machine.run("sleep 0.2; journalctl -b -u pacemaker").output))


@test(needs=package, limit=600)
def pacemaker_survives_partitions_in_which_both_sides_fence(package):
    """Pacemaker has two nodes, so each of them keeps its quorum and fences the other. n3 is only a paxfs host."""
    with three_hosts(package, "pacemaker", "corosync") as (*machines, witness):
        nodes = start_pacemaker(machines, INSTANCE_UNIT, token_ms=4000)
        await_idle(machines[0], lambda: writers(witness))
        active = await_one_instance(witness)
        # Pacemaker rarely passes the loser's request to the survivor, so the agent's refusal is also tested directly.
        done = machines[0].run("fence_paxfs --action off --plug n1", expect=1)
        check("does not fence itself" in done.output and not fenced_hosts(witness), done.output)
        for number in range(20 if harness.LONG else 2):
            began = now()
            standby, = set(nodes) - {active}
            # If only Corosync is cut, both requests reach a quorum of paxfs, and either one may win.
            kind, isolated, packets = (("the active host", active, ""), ("Corosync", active, "meta l4proto udp"),
                                       ("the standby", standby, ""))[number % 3]
            requests = {name: fence_requests(machine) for name, machine in nodes.items()}
            with cut_off(nodes[isolated], packets):
                fenced = wait_until(lambda: fenced_hosts(witness), 60, "a host is fenced")
                loser = "web" + fenced[0][-1]
                survivor, = set(nodes) - {loser}
                check(len(fenced) == 1 and (packets or loser == isolated), "the fenced hosts are %s" % fenced)
                wait_until(lambda: fence_requests(nodes[loser]) > requests[loser], 20, "the loser fences too")
                wait_until(lambda: await_one_instance(witness) == survivor, 60, "the survivor writes")

            # The loser's request is still waiting, or is repeated, and its Pacemaker joins the survivor's again.
            await_online(nodes)
            await_idle(nodes[survivor], lambda: not runs(nodes[loser], "app") and runs(nodes[survivor], "app") and
                       not runs(nodes[loser], "paxfs-monitor@srv-shared"))
            check(await_one_instance(witness) == survivor, "the survivor does not write")
            check(fenced_hosts(witness) in (fenced, []), "the survivor is fenced")

            nodes[loser].reboot()
            await_mount(nodes[loser])
            await_idle(nodes[survivor], lambda: all(runs(machine, "paxfs-monitor@srv-shared") for machine in machines))
            active = await_one_instance(witness)
            running = [name for name, machine in nodes.items() if runs(machine, "app")]
            check(running == [active], "%s writes, but the service runs on %s" % (active, running))
            check(not fenced_hosts(witness), "a host is still fenced")
            if harness.LONG:
                harness.note("partition %d, of %s: %s survives (%.0f s)" % (number + 1, kind, survivor, now() - began))
