"""Once a change of a mode or an owner has returned, the permission checks of all other hosts use it."""
import os, struct

from exact_rounds import WRITER, check_rounds, new_file, new_name, on_each_reader, pollers, text
from files import ACL_ACCESS, write
from harness import run, test
from read_paths import USER, descriptor, is_permitted

DIRECTORY = os.O_RDONLY | os.O_DIRECTORY


def new_directory(c, k):
    name = new_name()
    os.mkdir(c.mnt(WRITER, name), 0o755)
    write(c.mnt(WRITER, name, "file"), b"data")
    return c.mnt(WRITER, name), c.mnt(k, name)


def check_only_the_owner_may(what, there, change):
    """USER and root own the file in turn."""
    def play(number):
        is_owner = number % 2 == 1
        os.chown(there, USER if is_owner else 0, -1)
        return is_permitted(change), is_owner
    check_rounds(what, 20, play)


@on_each_reader
def a_revoked_permission_fails_beside_other_calls(c, k):
    def play(number):
        os.fchmod(writer, 0o644)
        os.stat(here)
        os.fchmod(writer, 0o600)
        os.pwrite(writer, text(number, 1), 0)
        return is_permitted(os.getxattr, os.path.basename(here), "user.secret"), False
    there, here = new_file(c, k, text(0, 100))
    os.setxattr(there, "user.secret", b"value")
    os.chdir(c.mnt(k))
    with descriptor(there, os.O_WRONLY) as writer, descriptor(here) as polled, pollers(lambda: os.pread(polled, 100, 0)):
        check_rounds("getxattr on n%d" % k, 300, play)


@on_each_reader
def only_the_current_owner_may_call_fchmod(c, k):
    there, here = new_file(c, k, b"data")
    with descriptor(here) as fd:
        check_only_the_owner_may("fchmod on n%d" % k, there, lambda: os.fchmod(fd, 0o644))


@on_each_reader
def only_the_current_owner_may_change_a_file_that_is_held_but_not_open(c, k):
    there, here = new_file(c, k, b"data")
    with descriptor(here, os.O_PATH) as fd:
        check_only_the_owner_may("chmod on n%d" % k, there, lambda: os.chmod("/proc/self/fd/%d" % fd, 0o644))


@on_each_reader
def only_the_current_owner_may_change_a_directory_through_its_descriptor(c, k):
    there, here = new_directory(c, k)
    with descriptor(here, DIRECTORY) as fd:
        check_only_the_owner_may("fchmod on n%d" % k, there, lambda: os.fchmod(fd, 0o755))


@on_each_reader
def only_the_current_owner_may_change_the_working_directory(c, k):
    there, here = new_directory(c, k)
    os.chdir(here)
    check_only_the_owner_may("chmod of . on n%d" % k, there, lambda: os.chmod(".", 0o755))


@on_each_reader
def a_revoked_search_permission_fails_beside_other_calls(c, k):
    def play(number):
        is_public = number % 2 == 0
        os.chmod(there, 0o755 if is_public else 0o700)
        return is_permitted(os.stat, "file", dir_fd=fd), is_public
    there, here = new_directory(c, k)
    with descriptor(here, DIRECTORY) as fd, pollers(lambda: (os.stat(here), os.listdir(here))):
        check_rounds("a lookup on n%d" % k, 200, play)


@test(shared=True)
def the_mode_of_an_acl_applies_on_its_own_host_directly_after_a_chmod(c):
    """The daemon voids attribute replies while another process may not have received the reply to its chmod."""
    def play(number):
        others = 4 * (number % 2)
        run("chmod", "70%d" % (4 - others), path)
        os.setxattr(path, ACL_ACCESS, struct.pack("<I" + "HHi" * 3, 2, 1, 7, -1, 4, 0, -1, 0x20, others, -1))
        return is_permitted(lambda: os.close(os.open(os.path.basename(path), os.O_RDONLY))), others != 0
    os.chdir(c.mnt(WRITER))
    for path in new_file(c, WRITER, b"data")[0], new_directory(c, WRITER)[0]:
        check_rounds("open of " + path, 10, play)
