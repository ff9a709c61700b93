"""A sole host does not start from a copy that has taken the place of its state (node/integrity/cover_guard.h)."""
import contextlib, os, re, shutil, signal

from files import MIB
from harness import PAXFS, check, detach, run, test, wait_until
from state_copies import read, take_copy, write


def paxfs(c, verb, expect=0):
    return run(PAXFS, verb, "--state", c.state(1), expect=expect).output


def outdated_copy(c):
    copy = take_copy(c, 1)
    write(c, 1, "later")
    return copy


@contextlib.contextmanager
def bound(source, target):
    run("mount", "--bind", source, target)
    try:
        yield
    finally:
        if os.path.samefile(source, target):
            detach(target)


def check_refused(c):
    output = paxfs(c, "start", expect=1)
    check("outdated copy" in output, output)
    check("outdated copy" in run(PAXFS, "mount", c.state(1), c.mnt(1), expect=None).output, "the copy was mounted")
    return output


def check_has_later_file(c):
    c.start(1)
    check(read(c, 1, "later") == "later", "the synced file is lost")


def check_remedy(c):
    output = check_refused(c)
    for command in r"umount -l [^;]+", r"paxfs start --state [^ .]+(\.\w[^ .]*)*":
        run("sh", "-c", re.search(command, output)[0].strip().replace("paxfs start", PAXFS + " start"))
    check_has_later_file(c)


@test(nodes=1, up=False)
def a_copy_on_top_of_the_disk_of_the_state_is_refused_after_an_immediate_stop(c):
    c.give_disks(256 * MIB).up()
    with bound(outdated_copy(c), c.state(1)):
        paxfs(c, "stop")
        check_remedy(c)


@test(nodes=1)
def a_copy_that_the_daemon_never_saw_is_refused(c):
    copy = outdated_copy(c)
    c.signal(1, signal.SIGSTOP)
    with bound(copy, c.state(1)):
        c.signal(1, signal.SIGKILL)
        wait_until(lambda: not c.pid(1), 10, "the daemon ends")
        check_remedy(c)


@test(nodes=1)
def a_copy_of_an_earlier_incarnation_over_the_parent_is_refused(c):
    c.stop(1)
    copy = c.node(1) + ".copy"
    run("cp", "-a", c.node(1), copy)
    c.start(1)
    write(c, 1, "later")
    c.stop(1)
    with bound(copy, c.node(1)):
        check_remedy(c)


@test(nodes=1)
def a_copy_that_replaces_the_renamed_directory_is_refused(c):
    copy, moved = outdated_copy(c), c.state(1) + ".moved"
    os.rename(c.state(1), moved)
    os.rename(copy, c.state(1))
    paxfs(c, "stop")
    check("move it back" in check_refused(c), "no remedy is named")
    os.rename(c.state(1), copy)
    os.rename(moved, c.state(1))
    check_has_later_file(c)


@test(nodes=1, verify=False)
def a_copy_behind_a_changed_symbolic_link_is_refused_until_it_is_recovered(c):
    link = c.state(1) + ".link"
    os.symlink(c.state(1), link)
    c.stop(1)
    run(PAXFS, "mount", link, c.mnt(1))
    copy = outdated_copy(c)
    run("ln", "-sfn", copy, link)
    paxfs(c, "stop")
    try:
        output = run(PAXFS, "start", "--state", link, expect=1).output
        run("sh", "-c", PAXFS + re.search(r"paxfs( recover .*)", output)[1])
        run(PAXFS, "start", "--state", link)
    finally:
        run(PAXFS, "stop", "--state", link, expect=None)


@test(nodes=1)
def a_relative_name_is_not_watched_through_the_directory_of_the_command(c):
    link, current = c.state(1) + ".link", c.state(1) + ".current"
    os.symlink(c.state(1), link)
    os.mkdir(current)
    c.stop(1)
    run(PAXFS, "mount", "../" + os.path.basename(link), c.mnt(1), cwd=current)
    os.rmdir(current) # if it were the mount point, the daemon would call its own mount
    copy = outdated_copy(c)
    run("ln", "-sfn", copy, link)
    paxfs(c, "stop")
    check(os.path.exists(copy + "/copied"), "the copy is not marked")
    check_has_later_file(c)


@test(nodes=1)
def a_frozen_copy_delays_no_call_and_no_stop(c):
    c.give_disk(2, 512 * MIB)
    run("cp", "-aT", outdated_copy(c), c.state(2))
    c.freeze_disk(2)
    try:
        with bound(c.state(2), c.state(1)):
            write(c, 1, "beside the frozen disk")
            paxfs(c, "stop")
            c.thaw_disk(2)
            wait_until(lambda: os.path.exists(c.state(2, "copied")), 10, "the copy is marked")
            check_remedy(c)
    finally:
        c.thaw_disk(2)
        detach(c.state(2))
        shutil.rmtree(c.node(2))


@test(nodes=1)
def a_state_that_was_copied_after_the_stop_starts_on_top_of_its_predecessor_and_outdates_it(c):
    write(c, 1, "later")
    c.stop(1)
    disk = take_copy(c, 1)
    for _ in range(2): # the predecessor is first an equal state, and then an earlier one
        with bound(disk, c.state(1)):
            for _ in range(2):
                check_has_later_file(c)
                c.stop(1)
        check("unmounted disk" in check_refused(c), "no remedy is named")
        os.remove(c.state(1, "copied"))
    c.start(1)


@test(nodes=1)
def a_covering_copy_is_not_recovered(c):
    copy = outdated_copy(c)
    c.stop(1)
    with bound(copy, c.state(1)):
        for options in (), ("--force-new-cluster",):
            output = run(PAXFS, "recover", "--state", c.state(1), *options, expect=1).output
            check("mounted over the current state" in output and "umount -l" in output, output)
    run(PAXFS, "recover", "--state", copy)
    check_has_later_file(c)


@test(nodes=1, verify=False)
def the_current_state_starts_after_it_was_mounted_too_late(c):
    c.stop(1)
    disk = take_copy(c, 1)
    with bound(disk, c.state(1)):
        c.start(1)
        write(c, 1, "later")
        c.stop(1)
    os.remove(c.state(1, "copied")) # as if the daemon had been unable to write it
    c.start(1)
    with bound(disk, c.state(1)):
        paxfs(c, "stop")
        check_has_later_file(c)
        c.stop(1)


@test(nodes=2)
def the_directory_itself_and_the_state_of_another_host_are_not_marked(c):
    write(c, 1, "later")
    for cover in c.state(1), take_copy(c, 2):
        with bound(cover, c.state(1)):
            paxfs(c, "stop")
            check(not os.path.exists(cover + "/copied"), cover + " is marked")
            if cover == c.state(1):
                check_has_later_file(c)
                c.stop(1)
        check_has_later_file(c)
