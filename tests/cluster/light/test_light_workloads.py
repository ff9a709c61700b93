"""The random workloads of the other tests, with a cache that is much smaller than their data."""
import random, subprocess, time

import harness, memory, outages
import light_member as light
import minority_faults as faults
from fault_campaign import LIMIT_S, Campaign, Round
from harness import check, note, run, test
from light_hosts import fill_membership, light_members
from light_member import CHUNK, LIGHT, cache, counting

SECONDS = 300 if harness.LONG else 8


def run_workload(c, *command):
    """Every run must pass. A busy machine needs several of them to reach all paths."""
    before = cache(c)
    rises = dict(hits=1, fetched_bytes=4 * before["size_bytes"], direct_reads=1)
    with counting(c, errors=0, **rises):
        for _ in range(10):
            note(run(*command, "--seconds", SECONDS, timeout=SECONDS + 200).output.splitlines()[-1])
            if all(cache(c)[name] - before[name] >= rise for name, rise in rises.items()):
                break


@test(up=False, limit=900)
def fsx_passes_on_a_light_member(c):
    light.up(c, 4 * CHUNK)
    for hosts in [LIGHT], [LIGHT, 1]:
        run_workload(c, memory.FSX, *map(c.mnt, hosts))


@test(up=False, limit=900)
def a_light_member_behaves_like_a_local_disk(c):
    local = memory.up(c, start=False)
    light.up(c, CHUNK)
    for hosts in [LIGHT], [LIGHT, 1]: # alone, it uses write-behind
        run_workload(c, memory.DIFFERENTIAL, "--local", local, *("--mount=" + c.mnt(k) for k in hosts))


@test(up=False, limit=900)
def calls_on_a_light_member_are_linearizable_under_faults(c):
    outages.need_takeover()
    light.up(c, CHUNK)
    for fault in faults.pause, faults.cut, faults.kill_daemon:
        looks = subprocess.Popen([memory.LOOKS, "--no-truncate", "--seconds", str(SECONDS),
                                  *map(c.mnt, (LIGHT, 1, LIGHT))])
        for k in LIGHT, c.follower(), c.leader():
            time.sleep(SECONDS / 8)
            fault(faults.Victim(c, k, random, lambda: time.sleep(1), None))
            if k == LIGHT: # a new daemon counts from 0
                fetched = cache(c)["fetched_bytes"]
        check(harness.wait_end(looks, SECONDS + 60) == 0, "a call returned an outdated result")
        check(cache(c)["fetched_bytes"] > fetched, "nothing was fetched after the fault %s" % fault.__name__)


class LightRound(Round):
    """Light members do all the work, except that a voter also writes if it is the victim."""
    def _workers(self):
        return light_members(self.c)

    def _choose_victims(self, kinds):
        voters = [k for k in self.c.members() if k not in self._workers()]
        is_voter = faults.replace in kinds or self.random.random() < 0.4 # `paxfs dev replace` adds a voter
        return [self.random.choice(voters + [self.leader] if is_voter else self._workers())]

    def _replace_removed(self):
        fill_membership(self.c)


class LightCampaign(Campaign):
    round_class = LightRound
    fetched = 0

    def _start_cluster(self):
        super()._start_cluster()
        fill_membership(self.c)

    def _check_cluster(self):
        super()._check_cluster()
        self.fetched += sum(cache(self.c, k)["fetched_bytes"] for k in light_members(self.c))


@test(up=False, limit=LIMIT_S)
def no_returned_call_of_a_light_member_is_lost_while_one_host_is_faulty(c):
    campaign = LightCampaign(c)
    campaign.run()
    check(campaign.fetched > 20 * CHUNK, "only %d bytes were fetched" % campaign.fetched)
