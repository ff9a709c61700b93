"""The status reports a nearly full filesystem, and a small disk cannot silently reduce the capacity."""
import json, os, re

from harness import PAXFS, check, run, test, wait_until
from joining import fill, join
from rejoining import daemon
from reports import size_finding

MIB = 1 << 20


def codes(c, k):
    return [reason["code"] for reason in c.status(k)["reasons"]]


def invite(c, *arguments):
    return json.loads(c.member(1, *arguments, "--json").output)["token"]


@test(nodes=1, up=False)
def a_nearly_full_filesystem_is_degraded_until_files_are_deleted(c):
    c.give_disks(200 * MIB).up()
    capacity = wait_until(lambda: c.status(1)["space"]["capacity"], 20, "a capacity")
    with open(c.mnt(1, "big"), "wb", buffering=0) as f:
        while (status := c.status(1))["space"]["used"] < status["space"]["capacity"] * 0.91:
            if status["space"]["used"] < status["space"]["capacity"] * 0.89:
                check("space_low" not in str(status["reasons"]), "reported too early: %s" % status["space"])
            f.write(os.urandom(capacity // 25))
            os.fsync(f.fileno())
    printed = run(PAXFS, "status", "--state", c.state(1), expect=1).output
    check("n1: degraded" in printed and "space_low" in printed, printed)
    with open(c.mnt(1, ".paxfs", "metrics")) as f:
        check('paxfs_problem{code="space_low"} 1' in f.read(), "the metrics lack the code")
    os.unlink(c.mnt(1, "big"))
    wait_until(lambda: c.status(1)["health"] == "fine", 10, "n1 is fine again")


@test(nodes=1, up=False)
def a_reserve_that_exceeds_the_free_space_is_named_as_the_cause(c):
    def init(name):
        return run(PAXFS, "init", "--state", os.path.join(c.node(1), name), "--listen", "127.0.0.9:%d" % c.port).output

    cause, ballast = "the reserve exceeds the free disk space", os.path.join(c.node(1), "ballast")
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=200m,mode=755", "none", c.node(1))
    check(cause not in init("roomy"), "init warns on an empty disk")
    run("fallocate", "-l", 130 * MIB, ballast)
    c.up()
    wait_until(lambda: "space_low" in codes(c, 1), 30, "n1 reports space_low")
    for verb in ("status", "doctor"):
        printed = " ".join(run(PAXFS, verb, "--state", c.state(1), expect=None).output.split())
        check(cause + " on n1" in printed and "delete files" not in printed, printed)
    check(cause in init("tight"), "init does not warn")
    os.unlink(ballast)
    wait_until(lambda: "space_low" not in codes(c, 1), 30, "the remedy works")


@test(nodes=1, verify=False)
def a_join_that_cannot_work_is_refused_before_the_token_is_spent(c):
    fill(c.mnt(1, "big"), 60 * MIB)
    run("sync", "-d", c.mnt(1, "big"))
    token = invite(c, "add", "n2")
    c.give_disk(2, 128 * MIB)
    printed = join(c, c.state(2), 2, token, expect=1).output
    check("too small" in printed and "token is still valid" in printed, printed)
    other = os.path.join(c.dir, "other")
    printed = join(c, other, 1, token, expect=1).output # the address of n1
    check("Address already in use" in printed, printed)
    check(c.role("n2", 1) is None, "n2 became a member")
    join(c, other, 2, token)
    check(c.role("n2", 1) == "learner", "the token no longer works")


@test(nodes=2)
def doctor_accepts_a_disk_smaller_than_the_data_for_an_arbiter(c):
    fill(c.mnt(1, "big"), 60 * MIB)
    run("sync", "-d", c.mnt(1, "big"))
    finding = size_finding(128, invite(c, "add", "n3", "--arbiter"))
    check(finding["level"] == "ok" and "an arbiter stores no files" in finding["text"], finding)


@test(nodes=1, verify=False)
def doctor_compares_the_disk_with_the_data_and_does_not_spend_the_token(c):
    fill(c.mnt(1, "big"), 60 * MIB)
    run("sync", "-d", c.mnt(1, "big"))
    token = invite(c, "add", "n2")
    small, large = size_finding(128, token), size_finding(1024, token)
    check(small["level"] == "fail" and re.search(r"the cluster has 6\d MiB", small["text"]), small)
    check(large["level"] == "ok" and re.search(r"the cluster has 6\d MiB", large["text"]), large)
    check(c.role("n2", 1) is None and "join_refused" not in c.log(1), "doctor tried to join")
    join(c, os.path.join(c.dir, "other"), 2, token)


@test(nodes=1, verify=False)
def join_defaults_to_the_port_in_the_token(c):
    state = os.path.join(c.dir, "second")
    run(PAXFS, "join", "--state", state, "--listen", "127.0.0.2", invite(c, "add", "n2"))
    check("127.0.0.2:%d" % c.port in c.member(1, "ls").output, c.member(1, "ls").output)

    # Without --listen, the address is that of n1, whose port is in use.
    printed = run("unshare", "--mount", "sh", "-ec", 'mount -t tmpfs none /var/lib; exec "$@"', "sh",
                  PAXFS, "doctor", invite(c, "add", "n3"), expect=None).output
    check("127.0.0.1:7600" in printed, "no fallback to the port 7600: %s" % printed)


def check_needs_shrink(c, invitation, promotion):
    """n2 joins with a small disk, and votes only after @promotion is confirmed."""
    before = wait_until(lambda: c.status(1)["space"]["capacity"], 20, "a capacity")
    c.give_disk(2, 128 * MIB)
    join(c, c.state(2), 2, invite(c, *invitation))
    process = daemon(c.state(2), c.log_path(2))
    try:
        wait_until(lambda: "member_too_small" in codes(c, 1) or c.role("n2", 1) == "voter", 20, "n2 catches up")
        check(c.role("n2", 1) == "learner", "n2 was promoted")
        check(c.status(1)["health"] == "degraded", "n1 is not degraded")
        wait_until(lambda: "confirm with --shrink" in c.member(1, *promotion, expect=1).output, 10, "a refusal")
        check(c.status(1)["space"]["capacity"] > 128 * MIB, "the capacity fell from %d" % before)
        c.member(1, *promotion, "--shrink", expect=None) # a replaced daemon may stop before it replies
        wait_until(lambda: c.role("n2", 2) == "voter", 10, "n2 votes")
        check("member_too_small" not in codes(c, 2), "the code remains")
    finally:
        process.kill()
        process.wait()


@test(nodes=1, verify=False)
def a_promotion_that_sharply_reduces_the_capacity_needs_shrink(c):
    check_needs_shrink(c, ("add", "n2"), ("promote", "n2"))


@test(nodes=1, verify=False)
def a_replacement_that_sharply_reduces_the_capacity_needs_shrink(c):
    check_needs_shrink(c, ("replace", "n1", "n2"), ("replace", "n1", "n2"))
