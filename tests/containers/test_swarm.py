"""PostgreSQL, which takes no lock, as a Swarm service on an exclusive or a guarded volume."""
import shlex

import engines, images
from harness import check, nothing, test, wait_end, wait_until
from testbed import cluster, code_blocks, require

# Commits numbered rows until the first error. psql prints a number only after its commit was acknowledged.
CLIENT = r"""seq $1 $(($1 + 999999)) | sed 's/.*/insert into commits values (&) returning n;\n\\! usleep 20000/' |
    docker exec -i $0 psql -qAt -v ON_ERROR_STOP=1 >acknowledged"""
HIDE_FROM_SWARM = ("nft 'add table ip hide; add chain ip hide out { type filter hook output priority 0; }; "
                   "add rule ip hide out tcp dport 2377 drop'")


def container(host):
    return host.run("docker ps -q --filter name=shop_db").output.strip()


def sql(host, statement, **options):
    return host.run("docker exec '%s' psql -qAt -c %s" % (container(host), shlex.quote(statement)), **options)


def await_database(hosts):
    def find():
        hosts[0].run("sleep 0.5")
        return next((host for host in hosts if sql(host, "select 1", expect=None).code == 0), None)
    return wait_until(find, 60, "PostgreSQL accepts connections")


def acknowledged(host):
    return set(host.run("touch acknowledged; cat acknowledged").output.split("\n")[:-1])


def await_commits(host):
    before = len(acknowledged(host))
    wait_until(lambda: len(acknowledged(host)) >= before + 50, 20, "transactions commit on " + host.name)


def check_failover(stack):
    require("dockerd")
    with cluster(3) as network:
        manager, *workers = network.hosts
        engines.start_docker(network.hosts, images.postgres())
        manager.run("docker swarm init --advertise-addr 10.0.0.1 --availability drain")
        token = manager.run("docker swarm join-token -q worker").output.strip()
        for host in workers:
            host.run("docker swarm join --token %s 10.0.0.1:2377" % token)
        manager.write("/root/stack.yaml", stack)
        engines.follow(network.hosts, "Swarm", 1)

        old = await_database(workers)
        new, = [host for host in workers if host is not old]
        sql(old, "create table commits (n integer primary key)")
        instance = container(old)
        old_client = old.start(CLIENT, instance, "1000000")
        await_commits(old)

        network.plug(old, False)
        await_database([new])
        new_client = new.start(CLIENT, container(new), "2000000")
        await_commits(new)

        # paxfs reconnects first, so that Swarm cannot stop the old instance before it writes.
        check(container(old) == instance, "the old instance has stopped by itself")
        before = len(acknowledged(old))
        old.run(HIDE_FROM_SWARM)
        network.plug(old, True)
        wait_until(lambda: old_client.poll() is not None or len(acknowledged(old)) > before + 50, 60,
                   "the old instance writes again")
        old.run("docker run --rm --user 0 --mount src=other,dst=/other,volume-driver=paxfs postgres:15 touch /other/file")
        await_commits(new)
        old.run("nft delete table ip hide")
        wait_until(lambda: container(old) != instance, 60, "the old instance stops")

        # The service moves back after a crash, so its rows must come from the files and not from memory.
        manager.run("docker node update --availability pause " + new.name)
        new.run("docker kill " + container(new))
        for client in old_client, new_client:
            wait_end(client, 20)
        await_database([old])
        promised = acknowledged(old) | acknowledged(new)
        for disabled in "seqscan", "indexscan":
            rows = sql(old, "set enable_%s = off; select n from commits order by n" % disabled).output.split()
            lost = sorted(promised - set(rows))
            check(not lost, "%d of %d acknowledged commits are lost: %s" % (len(lost), len(promised), lost[:10]))
            check(len(rows) <= len(promised) + 2, "more rows than the two clients have sent")
        sql(old, "insert into commits values (0); checkpoint")
        manager.run("paxfs verify")


@test(needs=nothing, limit=240)
def swarm_moves_postgresql_from_a_cut_off_host_and_no_acknowledged_commit_is_lost():
    check_failover(code_blocks("Swarm")[0])


@test(needs=nothing, limit=240)
def swarm_loses_no_commit_on_a_volume_without_options():
    stack, _ = code_blocks("Swarm")[0].split("    driver_opts:")
    check_failover(stack)
