"""The first moments of a new cluster."""
import os

from harness import PAXFS, check, run, test


@test(up=False)
def a_new_cluster_starts_at_the_current_feature_level(c):
    """No command may ask for an upgrade, whether it is the very first or follows a change."""
    for first in ("snapshot", "mkdir"):
        state, point = os.path.join(c.dir, first, "state"), os.path.join(c.dir, first, "mnt")
        os.makedirs(point)
        run(PAXFS, "init", "--state", state, "--listen", "127.0.0.1:%d" % c.port)
        try:
            run(PAXFS, "mount", state, point)
            if first == "mkdir":
                os.mkdir(os.path.join(point, "app"))
                run(PAXFS, "quota", "set", os.path.join(point, "app"), "--bytes", "1M")
            run(PAXFS, "snapshot", "create", "first", "--state", state)
        finally:
            run(PAXFS, "stop", "--state", state)


@test()
def the_root_directory_of_a_new_cluster_has_the_same_date_on_all_hosts(c):
    times = {tuple(run("stat", "-c", "%.9W %.9Y %.9Z", c.mnt(k, ".")).output.split()) for k in c.members()}
    check(len(times) == 1 and all(float(time) > 0 for time in min(times)), times)
