"""fence_paxfs follows the fence agent API. tests/packaging/test_failover.py runs it under Pacemaker."""
import os, tempfile
from xml.etree import ElementTree

import harness
from harness import check, run, test

AGENT = os.path.join(harness.REPOSITORY, "packaging", "fence_paxfs")


def agent(*words, lines="", expect=0):
    with tempfile.TemporaryFile("w+") as standard_input:
        standard_input.write(lines)
        standard_input.seek(0)
        return run(AGENT, *words, stdin=standard_input, expect=expect,
                   env={"PATH": harness.BIN + ":/usr/bin:/bin"}).output


def act(c, k, action, member=None, expect=0):
    """Run the agent on node @k, as Pacemaker does."""
    target = "nodename=host-%s\nport=%s\n" % (member, member) if member else ""
    return agent(lines="# comment\nunknown=a=b\n%s  action=%s\nstate=%s" % (target, action, c.state(k)), expect=expect)


def can_write(c, k):
    return run("touch", c.mnt(k, "file"), expect=None).code == 0


@test()
def the_fence_agent_fences_and_unfences_a_host(c):
    act(c, 1, "monitor")
    check(act(c, 1, "list").split() == ["n1,", "n2,", "n3,"], "the list is wrong")
    for action in "off", "REBOOT":
        check(act(c, 1, "status", "n2") == "Status: ON\n" and can_write(c, 2), "n2 is fenced")
        for _ in range(2):
            act(c, 1, action, "n2")
        check(not can_write(c, 2), "n2 can write after " + action)
        check(agent("-o", "status", "--plug=n2", "--state", c.state(3), expect=2) == "Status: OFF\n",
              "n2 is not fenced")
        check(act(c, 1, "list-status").split() == ["n1,,ON", "n2,,OFF", "n3,,ON"], "the list is wrong")
        act(c, 2, "monitor")
        for _ in range(2):
            agent(lines="action=on\nnodename=n2\nstate=%s\n" % c.state(2))
        check(not can_write(c, 2), "the previous mount works after unfencing")
        c.mount_with(2, "rw")
    check(can_write(c, 2), "the new mount does not work")


@test()
def the_fence_agent_needs_a_quorum_but_not_the_fenced_host(c):
    c.kill(2)
    act(c, 1, "off", "n2")
    act(c, 2, "monitor", expect=1)
    c.kill(3)
    act(c, 1, "off", "n3", expect=1)
    act(c, 1, "status", "n2", expect=1) # not 2, although this replica knows that n2 was fenced


@test(nodes=1)
def the_fence_agent_describes_itself_and_rejects_bad_options(c):
    metadata = ElementTree.fromstring(agent("-o", "metadata"))
    actions = {action.get("name"): action.attrib for action in metadata.iter("action")}
    check("reboot" not in actions and actions["on"]["on_target"] == actions["on"]["automatic"] == "1", actions)
    with open(os.path.join(harness.REPOSITORY, "packaging", "man", "fence_paxfs.8")) as f:
        manual = f.read().split()
    for name in [*actions, *(parameter.get("name") for parameter in metadata.iter("parameter"))]:
        check(name in manual, "the man page lacks " + name)
    check(all(name in agent("--help") for name in actions), "--help lacks an action")
    check(agent("--version") == run(harness.PAXFS, "--version").output, "the version differs")

    agent("-o", "validate-all", "--state", "/nonexistent")
    agent(lines="action=validate-all\nstate=\n", expect=1)
    for words in ["--unknown"], ["-o"], ["-o", "list", "n1"], ["-o", "suspend"], ["-o", "off"]:
        agent("--state", c.state(1), *words, expect=1)
    for member in "n", "n11", "n.", "*", "--list", "n1 n1":
        for action in "off", "on", "status":
            act(c, 1, action, member, expect=1)
    check(can_write(c, 1), "a rejected command has fenced n1")
