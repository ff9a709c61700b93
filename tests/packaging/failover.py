"""The recipes of docs/FAILOVER.md under systemd, on test machines (machines.py)."""
import contextlib, json, shlex

from services import form_cluster, network, run_on_all # first: it finds the next ones
from failover_recipes import code_blocks, when_active
from harness import check, wait_until

# The long token timeout prevents unplanned fencing on a busy machine.
COROSYNC = """
totem {
    version: 2
    cluster_name: test
    token: 8000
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
}
nodelist {
%s}
""" % "".join("node {\nname: web%d\nnodeid: %d\nring0_addr: 10.0.0.%d\n}\n" % (k, k, k) for k in (1, 2, 3))
# Takes no lock, and ignores errors.
WRITER_UNIT = """
[Service]
ExecStart=sh -c 'while true; do cat /root/name >>/srv/shared/log; sleep 0.2; done'
"""


def install(machine, path, text, mode="644"):
    machine.run("printf %%s %s | install -m %s /dev/stdin %s" % (shlex.quote(text), mode, path))


@contextlib.contextmanager
def cut_off(machine):
    """Its daemon receives nothing and sends nothing, and is not notified."""
    machine.run("nft 'add table ip cut; "
                "add chain ip cut in { type filter hook input priority 0; }; add rule ip cut in iif eth0 drop; "
                "add chain ip cut out { type filter hook output priority 0; }; add rule ip cut out oif eth0 drop'")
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
                print(machine.run("journalctl --no-pager -n 30" + "".join(" -u " + unit for unit in units)).output)
            raise


def await_roles(witness, active, standby):
    def roles():
        locks = json.loads(witness.run("paxfs locks --json").output)["locks"]
        return sorted((lock["state"], lock["host"]) for lock in locks)
    wait_until(lambda: roles() == [("held", active), ("waiting", standby)], 20,
               "%s is active, and %s is the standby" % (active, standby))


def query(machine, text):
    """Waits until the server accepts connections."""
    wait_until(lambda: machine.run("pg_isready", expect=None).code == 0, 20, "PostgreSQL serves on " + machine.address)
    return machine.run("cd / && runuser -u postgres -- psql -qAt -c " + shlex.quote(text)).output


def a_standby_unit_takes_over_and_the_old_instance_becomes_the_standby(package):
    with three_hosts(package, "app") as (first, second, third):
        # The program is idle and closes the lock's descriptor, so only the script can notice the loss of the lock.
        program = "#!/bin/sh\nexec 9>&-\necho started on $(cat /root/name) >>/var/lib/app/log\nexec sleep infinity\n"
        first.run("paxfs config set lock-timeout 3 && mkdir /srv/shared/app")
        for name, machine in ("n1", first), ("n2", second):
            install(machine, "/root/name", name)
            install(machine, "/usr/local/bin/app", program, "755")
            install(machine, "/usr/local/bin/when-active", when_active(), "755")
            install(machine, "/etc/systemd/system/app.service", code_blocks("Active and standby with systemd")[1])
        started = []

        def await_start(name):
            started.append("started on " + name)
            wait_until(lambda: third.run("cat /srv/shared/app/log", expect=None).output.splitlines() == started, 20,
                       "the log is %s" % started)

        first.run("systemctl enable --now app")
        await_start("n1")
        second.run("systemctl enable --now app")
        await_roles(third, "n1", "n2")
        with cut_off(first):
            await_start("n2")
        await_roles(third, "n2", "n1")

        crash = "kill -9 $(systemctl show --value -p MainPID paxfsd) $(pgrep -x paxfsd)"
        for machine, end, resume, active, standby in (
                (second, "systemctl restart app", "true", "n1", "n2"), (first, "paxfs stop", "paxfs start", "n2", "n1"),
                (second, "umount /srv/shared", "mount /srv/shared", "n1", "n2"), (first, crash, "true", "n2", "n1")):
            machine.run(end)
            await_start(active)
            machine.run(resume)
            await_roles(third, active, standby)
        second.reboot()
        await_start("n1")
        await_roles(third, "n1", "n2")


def postgresql_fails_over_under_systemd(package):
    with three_hosts(package, "pg") as (first, second, third):
        create, unit = code_blocks("PostgreSQL")[:2]
        first.run("set -e; paxfs config set lock-timeout 3; cd /\n" + create)
        for machine in first, second:
            install(machine, "/usr/local/bin/when-active", when_active(), "755")
            install(machine, "/etc/systemd/system/pg.service", unit)
        first.run("systemctl enable --now pg")
        query(first, "create table t (n int); insert into t values (1)")
        second.run("systemctl enable --now pg")
        await_roles(third, "n1", "n2")
        with cut_off(first):
            query(second, "insert into t values (2)")
        await_roles(third, "n2", "n1")
        second.run("systemctl restart pg")
        check(query(first, "select n from t order by n") == "1\n2\n", "a commit is lost")
        await_roles(third, "n1", "n2")
        second.run("systemctl stop pg")
        check(second.run("systemctl show --value -p Result pg").output == "success\n", "the standby does not stop")


def pacemaker_fences_a_host_and_unfences_it_after_a_reboot(package):
    with three_hosts(package, "pacemaker", "corosync") as cluster:
        prepare, configure = code_blocks("Pacemaker")
        hosts = {"web%d" % k: machine for k, machine in enumerate(cluster, 1)}
        for name, machine in hosts.items():
            install(machine, "/root/name", name + "\n")
            install(machine, "/etc/corosync/corosync.conf", COROSYNC)
            install(machine, "/etc/systemd/system/app.service", WRITER_UNIT)
        run_on_all(cluster, "set -e\n" + prepare + "systemctl enable --now pacemaker")
        check("fence_paxfs" in cluster[0].run("stonith_admin --list-installed").output, "the agent is not found")
        wait_until(lambda: cluster[0].run("crm_mon -1", expect=None).output.count("Online: [ web1 web2 web3 ]"), 60,
                   "the nodes are online")
        cluster[0].run(configure)

        def writers(machine):
            return machine.run("sleep 0.2; uniq /srv/shared/log 2>/dev/null", expect=None).output.split()

        old, = wait_until(lambda: writers(cluster[0]), 30, "the service starts")
        victim = hosts.pop(old)
        witness = next(iter(hosts.values()))
        with cut_off(victim):
            wait_until(lambda: len(writers(witness)) > 1, 60, "the service moves")
            check(witness.run("paxfs fence --list").output == "n%s\n" % old[-1], "the host is not fenced")
        check(victim.run("touch /srv/shared/other", expect=None).code != 0, "the fenced host can write")
        check(len(writers(witness)) == 2, "the old instance wrote after the failover")

        victim.reboot()
        wait_until(lambda: victim.run("sleep 0.2; touch /srv/shared/other", expect=None).code == 0, 60,
                   "the host is unfenced and has mounted")
        check(not witness.run("paxfs fence --list").output, "a host is still fenced")


TESTS = [a_standby_unit_takes_over_and_the_old_instance_becomes_the_standby, postgresql_fails_over_under_systemd,
         pacemaker_fences_a_host_and_unfences_it_after_a_reboot]
