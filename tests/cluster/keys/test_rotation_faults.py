"""No returned call is lost while rotations run under the random faults of writebehind/test_returned_calls.py.

By default, each test draws a few kinds of fault. With --long or PAXFS_FAULTS, it uses all of them."""
import random, time

from fault_campaign import FAULT_COUNT, KINDS, LIMIT_S, Campaign, Round
from harness import check, test, wait_until
from host_keys import rotate_after_failure
from light_member import repeating
from minority_faults import MEMBERSHIP, cut_until_expiry
from outages import paxfs

SHORT_KINDS = 4


class RotatingRound(Round):
    def inject(self):
        """A healthy host rotates all the time. The command may fail, but must succeed after the fault."""
        if MEMBERSHIP & set(self.faults.values()): # refused while a voter connects with its new key
            return super().inject()
        by = self.random.choice([k for k in self.c.data_hosts() if k not in self.faults])

        def try_rotation():
            result = paxfs(self.c, by, "keys", "rotate", expect=None)
            check(result.code == 0 or "has not finished on" in result.output, result)
            self.rotations += result.code == 0
            time.sleep(0.05)
        self.rotations = 0
        with repeating(try_rotation):
            wait_until(lambda: self.rotations, 30, "a rotation before the fault")
            return super().inject()

    def finish(self):
        super().finish()
        rotate_after_failure(self.c, self.c.data_hosts()[0])


class RotatingCampaign(Campaign):
    round_class = RotatingRound

    def __init__(self, c):
        super().__init__(c)
        quick = [fault for fault in KINDS if fault is not cut_until_expiry]
        self.kinds = KINDS if FAULT_COUNT else random.sample(quick, min(SHORT_KINDS, len(quick))) or KINDS

    def _missing(self):
        return [fault for fault in self.kinds if not self.hits[fault]]


@test(up=False, limit=LIMIT_S, unfinished=True)
def no_returned_call_is_lost_while_three_hosts_rotate_under_faults(c):
    RotatingCampaign(c).run()


@test(up=False, limit=LIMIT_S, unfinished=True)
def no_returned_call_is_lost_while_two_hosts_and_an_arbiter_rotate_under_faults(c):
    RotatingCampaign(c.with_arbiter()).run()
