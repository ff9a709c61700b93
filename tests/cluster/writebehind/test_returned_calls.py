"""No call that has returned is lost while a minority of the hosts is faulty.

In each round, hosts write in new directories with write-behind, random faults (minority_faults.py) hit a
minority, and other hosts start to read and write the same directories. call_ledger.py checks every result.

PAXFS_FAULTS=N         at least N faults for each cluster size (--long: 1,000; default: each kind once)
PAXFS_FAULT_KINDS=A,B  only these kinds
PAXFS_SEED=N           the same calls and random choices as an earlier run; the timing still differs"""
from fault_campaign import LIMIT_S, Campaign
from harness import test


@test(up=False, limit=LIMIT_S)
def no_returned_call_is_lost_while_one_of_three_hosts_is_faulty(c):
    Campaign(c).run()


@test(nodes=5, up=False, limit=LIMIT_S)
def no_returned_call_is_lost_while_two_of_five_hosts_are_faulty(c):
    Campaign(c).run()


@test(up=False, limit=LIMIT_S)
def no_returned_call_is_lost_on_two_hosts_with_an_arbiter(c):
    Campaign(c.with_arbiter()).run()
