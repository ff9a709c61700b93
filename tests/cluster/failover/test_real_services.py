"""Redis, OpenLDAP and etcd fail over from n1 to n2 and move back, while clients write to both hosts.

They share one cluster, because a hung disk causes a failover only after 60 s."""
import contextlib, os, time

import outages
from durable_servers import KINDS, Instance
from harness import check, note, test, wait_until
from outages import frozen
from servers import await_return, showing_output
from services import Services, write_control

KEYS_PER_STEP = 5
FAILOVER_S = 70


# Each fault of n1 lasts for a `with` statement.

def cut(c, _):
    return outages.cut(c, 1)


@contextlib.contextmanager
def pause(c, instances):
    def freeze(value):
        for instance in instances:
            write_control(os.path.join(instance.service.root, instance.service.path), "cgroup.freeze", value)
    with outages.pause(c, 1):
        freeze("1")
        yield
        freeze("0")


def hung_disk(c, _):
    return frozen(c, 1)


def await_serving(instances, seconds=30):
    goals = [len(instance.recorded("confirmed")) + KEYS_PER_STEP for instance in instances]
    for instance, goal in zip(instances, goals):
        instance.await_running(lambda: len(instance.recorded("confirmed")) >= goal or time.sleep(0.2),
                               "confirms writes", seconds)


def await_refusing(instances):
    """Two writes must fail, because the first one can have begun during the outage."""
    goals = [len(instance.recorded("failed")) + 2 for instance in instances]
    for instance, goal in zip(instances, goals):
        wait_until(lambda: len(instance.recorded("failed")) >= goal, 30, "%s refuses writes" % instance.name)


def start_standbys(standbys, actives):
    before = [instance.recorded("confirmed") for instance in standbys]
    for instance in standbys:
        instance.start()
    for instance in standbys:
        instance.await_open(instance.lock)
    await_serving(actives)
    for instance, keys in zip(standbys, before):
        check(instance.recorded("confirmed") == keys, "%s confirms writes beside the active instance" % instance.name)


def stop(instances):
    for instance in instances:
        instance.stop()


def check_nothing_lost(active, other, fault):
    """Returns the number of confirmed keys."""
    confirmed = active.recorded("confirmed") | other.recorded("confirmed")
    lost = confirmed - active.program.keys()
    check(not lost, "after the %s, %s lacks %d of %d confirmed keys, such as %s"
          % (fault.__name__.replace("_", " "), active.name, len(lost), len(confirmed), sorted(lost)[:5]))
    return len(confirmed)


@test(up=False, limit=400)
def three_services_lose_nothing_in_a_cut_a_pause_and_a_hung_disk(c):
    c.give_disk(1, outages.WRITE_BEHIND_DISK)
    outages.prepare(c)
    with Services() as services:
        first, second = ([Instance(c, k, services, kind, has_loop=k == 2) for kind in KINDS] for k in (1, 2))
        with showing_output(*first, *second):
            for instance in first:
                instance.start()
            await_serving(first)
            for fault in cut, pause, hung_disk:
                start_standbys(second, first)
                with fault(c, first):
                    await_serving(second, FAILOVER_S)
                await_return(c, 1, services)
                await_refusing(first)
                stop(first)
                start_standbys(first, second)
                stop(second)
                await_serving(first)
                counts = [check_nothing_lost(*pair, fault) for pair in zip(first, second)]
            stop(first)
    note(", ".join("%s %d keys" % (kind.NAME, count) for kind, count in zip(KINDS, counts)))
