"""The daemon returns the large buffers of its temporary threads to the system."""
import os

import light_member, outages
from harness import note, test, wait_until
from trees import MIB


@test(nodes=1)
def state_transfers_and_backups_leave_no_large_buffers_behind(c):
    def private_mib():
        return c.status(1)["memory"]["private_bytes"] / MIB
    light_member.create(c, "file", 12 * MIB)
    before = private_mib()
    for k in 2, 3, 4:
        light_member.add(c, k)
        outages.paxfs(c, 1, "backup", os.path.join(c.dir, "backup"))
    wait_until(lambda: private_mib() < before + 2.5, 3, "the private memory returns to about %.1f MiB" % before)
    note("%.1f MiB more" % (private_mib() - before))
