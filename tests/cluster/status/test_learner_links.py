"""A learner needs links only to the data voters."""
from harness import check, test, wait_until
from redundancy import await_reason, await_spare, join


def is_connected(c, k, name):
    return any(m["name"] == name and m["connected"] for m in c.status(k)["members"])


@test(up=False, verify=False)
def only_the_data_voters_report_an_absent_learner(c):
    join(c.with_arbiter().up(), 4, "--learner")
    await_spare(c)
    c.cut(3, 4)
    wait_until(lambda: not is_connected(c, 3, "n4"), 10, "the arbiter notices the cut")
    c.cut(2, 4) # becomes overdue later than the first cut
    await_reason(c, [2], "member_unreachable", "n4", seconds=45, can_lose=1)
    check(c.status(3)["health"] == "fine", c.status(3)["reasons"])
    check(not any("n3" in r["text"] for r in c.status(4)["reasons"]), c.status(4)["reasons"])
