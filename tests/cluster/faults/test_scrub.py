"""The scrub makes a pass after each start and then weekly. tests/unit/node/scrubber.c has the other cases."""
import os, time

from harness import PAXFS, check, run, test, wait_until

DAY = 24 * 3600


@test(nodes=1, up=False)
def a_pass_begins_every_week_and_the_status_shows_its_end(c):
    clock = os.path.join(c.dir, "clock")
    c.environment = lambda: dict(os.environ, PAXFS_TEST_SCRUB_CLOCK=clock)

    def set_clock_ahead(seconds):
        with open(clock, "a") as f:
            f.truncate(seconds)

    def integrity():
        return c.status(1)["integrity"]

    def await_passes(count):
        wait_until(lambda: integrity()["scrub_passes"] >= count, 30, "pass %d ends" % count)
        check(integrity()["scrub_passes"] == count and integrity()["scrub_end_age_s"] < DAY, str(integrity()))

    def check_text(words):
        lines = run(PAXFS, "status", "--state", c.state(1), expect=None).output.splitlines()
        check(any(line.split()[:1] == ["scrub"] and words in line for line in lines), "\n".join(lines))
    began = int(time.time())
    c.up()
    await_passes(1)
    ended = integrity()["scrub_end_time_s"]
    check(began <= ended <= time.time(), "the pass ended at %d" % ended)
    with open(c.mnt(1, ".paxfs", "metrics")) as f:
        check("\npaxfs_scrub_end_timestamp_seconds %d\n" % ended in f.read(), "the metrics lack the end of the pass")

    set_clock_ahead(6 * DAY)
    time.sleep(1) # a pass of this store would take 0.1 s; a busy machine can only hide a failure
    check(integrity()["scrub_passes"] == 1 and integrity()["scrub_end_age_s"] >= 6 * DAY, str(integrity()))
    check_text("6 d")
    for week in 1, 2:
        set_clock_ahead(week * 7 * DAY)
        await_passes(1 + week)
    c.stop(1)
    c.start(1)
    await_passes(1)
    check_text("the last pass ended at")
