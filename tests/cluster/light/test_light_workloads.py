"""The random workloads of the other tests, with a cache that is much smaller than their data."""
import os, random, subprocess, time

import harness, memory, outages
import light_member as light
import minority_faults as faults
from harness import check, note, run, test
from light_member import CHUNK, LIGHT, cache, counting
from test_returned_calls import LIMIT_S, Campaign

SECONDS = 300 if harness.LONG else 8


def run_workload(c, *command):
    with counting(c, hits=1, fetched_bytes=4 * cache(c)["size_bytes"], direct_reads=1, errors=0):
        note(run(*command, "--seconds", SECONDS, timeout=SECONDS + 200).output.splitlines()[-1])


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


class LightCampaign(Campaign):
    fetched = 0

    def _check_cluster(self):
        super()._check_cluster()
        self.fetched += sum(cache(self.c, k)["fetched_bytes"] for k in self.c.members())


@test(up=False, limit=LIMIT_S)
def no_returned_call_is_lost_if_all_hosts_read_through_a_cache(c):
    os.environ.update(PAXFS_UNFINISHED="1", PAXFS_TEST_LIGHT=str(2 * CHUNK))
    campaign = LightCampaign(c)
    campaign.run()
    check(campaign.fetched > 20 * CHUNK, "only %d bytes were fetched" % campaign.fetched)
