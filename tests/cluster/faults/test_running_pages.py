"""Pages of the store are damaged while its host runs. tests/unit/store/open_pages.c tries every page."""
import os, struct

from corruption import LINES, await_rebuilt, environment, flip_all, read_or_error
from harness import PAXFS, check, run, test, wait_until

PAGE = 4096


class Store:
    """The file of a running host. It must not be committing."""

    def __init__(self, c, k):
        self.path = environment(c, k)

    def read(self, number):
        with open(self.path, "rb") as f:
            return bytearray(os.pread(f.fileno(), PAGE, number * PAGE))

    def write(self, number, page):
        with open(self.path, "r+b") as f:
            os.pwrite(f.fileno(), page, number * PAGE)

    def nodes(self, number):
        """-> the offset at which each key ends, the key, and the child page if this is a branch."""
        page, found = self.read(number), []
        for at in struct.unpack_from("%dH" % (struct.unpack_from("H", page, 12)[0] // 2 - 8), page, 16):
            low, high, size = struct.unpack_from("IHH", page, at)
            found.append((at + 8 + size, page[at + 8:at + 8 + size], low | high << 32))
        return found

    def root(self, tree):
        meta = max(self.read(0), self.read(1), key=lambda page: struct.unpack_from("Q", page, 144))
        main, = struct.unpack_from("Q", meta, 128)
        end, = (end for end, key, _ in self.nodes(main) if key == tree)
        return struct.unpack_from("Q", self.read(main), end + 40)[0]

    def flip_last_key(self, number):
        page = self.read(number)
        page[self.nodes(number)[-1][0] - 1] ^= 1
        self.write(number, page)


def write_file(c, content):
    with open(c.mnt(1, "file"), "wb") as f:
        f.write(content)
        os.fsync(f.fileno())
    c.check_equal()


@test(limit=120)
def a_flipped_separator_hides_no_data(c):
    content = os.urandom(4 << 20)
    write_file(c, content)
    store = Store(c, 2)
    store.flip_last_key(store.root(b"chunks"))
    got = read_or_error(c.mnt(2, "file"))
    check(got == content or isinstance(got, OSError) and not isinstance(got, FileNotFoundError), "the read is wrong")
    await_rebuilt(c, 2)


@test(limit=120)
def the_scrubber_finds_a_leaf_whose_write_was_lost_before_a_restart(c):
    write_file(c, b"first")
    store = Store(c, 2)
    earlier = store.read(store.root(b"inodes"))
    os.chmod(c.mnt(1, "file"), 0o600)
    c.check_equal()
    c.stop(2)
    number = store.root(b"inodes")
    store.write(number, struct.pack("Q", number) + earlier[8:])
    c.start(2, expect=None) # the quarantine may begin before the mount is ready
    await_rebuilt(c, 2)


def expect_no_backup(c, damage, saves_the_rest=False):
    write_file(c, LINES)
    path = os.path.join(c.dir, "backup")
    run(PAXFS, "backup", path, "--state", c.state(1))
    before = read_or_error(path)
    wait_until(lambda: "paxfs_scrub_passes_total 1" in read_or_error(c.mnt(1, ".paxfs", "metrics")).decode(), 30,
               "the scrubber rests")
    damage(Store(c, 1))
    for target in path, path + ".new":
        printed = run(PAXFS, "backup", target, "--state", c.state(1), expect=None)
        check(printed.code != 0, str(printed))
    check(("incomplete" if saves_the_rest else "damaged") in printed.output, str(printed))
    check(read_or_error(path) == before, "the backup was replaced")
    check(os.path.exists(path + ".new") == saves_the_rest, str(printed))


@test(nodes=1, verify=False)
def a_backup_of_a_store_with_a_flipped_key_fails(c):
    expect_no_backup(c, lambda store: store.flip_last_key(store.root(b"chunks")))


@test(nodes=1, verify=False)
def a_backup_of_a_store_with_flipped_file_data_fails(c):
    expect_no_backup(c, lambda store: flip_all(store.path, b"line %09d of" % 12345, 7),
                     saves_the_rest=c.status(1)["membership"]["level"] >= 17)
