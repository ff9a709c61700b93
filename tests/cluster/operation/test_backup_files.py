"""`paxfs backup ls` and `paxfs backup extract` read a backup without a cluster."""
import os, shutil, signal, stat, subprocess

from backups import attributes_of, backup, fill_every_kind, tree_of
from files import MIB
from harness import PAXFS, check, run, test, wait_end, wait_until

NOBODY = 65534


class Backup:
    """A backup of the files that @fill creates. The commands get an empty TMPDIR, which must stay empty."""

    def __init__(self, c, fill):
        self.dir = os.path.dirname(c.dir)
        self.file, self.temp = self.path("backup"), self.path("temp")
        self.env = dict(os.environ, TMPDIR=self.temp)
        os.mkdir(self.temp)
        fill(c.mnt(1))
        self.contents = tree_of(c.mnt(1, "a"))
        self.attributes = attributes_of(c.mnt(1, "a"))
        backup(c, 1, self.file)
        c.stop(1)

    def path(self, *names):
        return os.path.join(self.dir, *names)

    def run(self, verb, *arguments, file=None, prefix=(PAXFS,), **options):
        printed = run(*prefix, "backup", verb, file or self.file, *arguments, env=self.env, **options).output
        check(not os.listdir(self.temp), "a temporary directory remains")
        return printed

    def check_copy(self, top):
        found = attributes_of(top)
        wrong = [(name, self.attributes.get(name), found.get(name)) for name in self.attributes.keys() | found.keys()
                 if self.attributes.get(name) != found.get(name)]
        check(not wrong, "the attributes differ: %s" % wrong[:4])
        check(tree_of(top) == self.contents, "the contents differ")
        check(os.stat(top + "/sparse").st_blocks * 512 < MIB, "the holes were filled")


@test(nodes=1, verify=False)
def extracted_files_keep_their_contents_and_attributes(c):
    b = Backup(c, fill_every_kind)
    os.mkdir(b.path("one"))
    run("setfacl", "-m", "d:u:99:rwx", b.path("one")) # must not be inherited
    b.run("extract", "/a/", "--to", b.path("one"))
    check(os.listdir(b.path("one")) == ["a"], os.listdir(b.path("one")))
    b.check_copy(b.path("one", "a"))

    with subprocess.Popen(["cat", b.file], stdout=subprocess.PIPE) as pipe:
        b.run("extract", "/", "--to", b.path("all"), file="-", stdin=pipe.stdout)
    b.check_copy(b.path("all", "a"))
    check(os.listdir(b.path("all")) == ["a"] and os.stat(b.path("all")).st_mode == 0o40755, "the root differs")

    b.run("extract", "a/b/c/../f2", "--to", b.path("single"))
    check(tree_of(b.path("single")) == {"f2": b.contents["b/f2"]}, tree_of(b.path("single")))
    check(os.stat(b.path("single", "f2")).st_nlink == 1, "a temporary link remains")


@test(nodes=1, verify=False)
def ls_shows_a_directory_a_file_or_a_tree(c):
    b = Backup(c, fill_every_kind)

    def listing(*arguments):
        rows = [line.split(None, 6) for line in b.run("ls", *arguments).splitlines()]
        return {row[6].split(" -> ")[0]: row for row in rows}

    check(list(listing()) == ["/a"], listing())
    check(list(listing("a/b/c")) == ["/a/b/c/third"], listing("a/b/c"))
    check(listing("a/large") == {"/a/large": ["-rw-r--r--", "1", "0", "0", "7000001", "2001-02-03T04:05:06Z", "/a/large"]},
          listing("a/large"))
    rows = listing("/", "--recursive")
    check(rows["/a/dangling"][5:] == ["1969-12-31T23:59:58Z", "/a/dangling -> /nowhere"], rows["/a/dangling"])
    wanted = {os.path.normpath("/a/" + name).replace("\n", r"\x0a").replace("\x1b", r"\x1b"):
              [stat.filemode(a[0]), str(a[1]), str(a[2])] for name, a in b.attributes.items()}
    check({name: [row[0], row[2], row[3]] for name, row in rows.items()} == wanted, rows)
    check(list(rows) == sorted(rows, key=lambda name: name.split("/")), "the names are not sorted")


@test(nodes=1)
def a_subcommand_without_its_operand_overwrites_no_file(c):
    directory, state = os.path.join(c.dir, "cwd"), ("--state", c.state(1))
    os.mkdir(directory)
    for name in "verify ls extract init run list prune forget record status help".split():
        with open(os.path.join(directory, name), "w") as f:
            f.write("a script")
        for words in (name, *state), (*state, name), (name, "--strict", *state), (*state, "--", name):
            check("paxfs backup" in run(PAXFS, "backup", *words, cwd=directory, expect=1).output, "no help is offered")
            check(os.path.getsize(f.name) == len("a script"), "paxfs backup %s wrote a file" % " ".join(words))
    os.unlink(os.path.join(directory, "verify"))
    for name in "./verify", "nightly":
        run(PAXFS, "backup", name, *state, cwd=directory)
        run(PAXFS, "backup", "verify", name, cwd=directory)


@test(nodes=1, verify=False)
def extract_replaces_nothing_and_reports_each_problem(c):
    b = Backup(c, fill_every_kind)
    to = b.path("to")

    def refused(words, *arguments, **options):
        printed = b.run(*arguments, expect=1, **options)
        check(words in printed, "%r is not in: %s" % (words, printed))

    refused("No such file", "extract", "a/none", "--to", to)
    refused("Not a directory", "ls", "a/large/x")
    refused("/a/current in %s is a symbolic link" % b.file, "extract", "a/current/f1", "--to", to)
    refused("usage:", "extract", "a")
    refused("not a paxfs backup", "ls", file=PAXFS)
    shutil.copy(b.file, b.path("bad"))
    with open(b.path("bad"), "r+b") as f:
        f.seek(4 * MIB)
        f.write(b"changed bytes")
    refused("checksum", "extract", "a", "--to", to, file=b.path("bad"))
    check(not os.path.exists(to), "a refused extraction created its directory")

    os.makedirs(b.path("elsewhere"))
    os.mkdir(to)
    for name in "a", "large", "second", "link":
        os.symlink(b.path("elsewhere", "" if name == "a" else name), os.path.join(to, name))
        refused("never replaced", "extract", "a" if name == "a" else "a/" + name, "--to", to)
        check(os.readlink(os.path.join(to, name)).startswith(b.path("elsewhere")), name + " was replaced")
    check(not os.listdir(b.path("elsewhere")), "a symbolic link was followed")

    def with_small_disk(path, size="3m"):
        script = 'mount -t tmpfs -o size=%s none "$0"; "$@"; s=$?; ls -A "$0"; exit $s' % size
        return "unshare", "--mount", "sh", "-c", script, path, PAXFS

    printed = b.run("extract", "a/large", "--to", to, prefix=with_small_disk(to), expect=1)
    check("No space left" in printed and "\nlarge" not in printed, "an incomplete file remains: %s" % printed)
    refused("set TMPDIR", "ls", prefix=with_small_disk(b.temp, "100k"))

    # The metadata is unpacked in TMPDIR, and no copy of it may stay there.
    with subprocess.Popen([PAXFS, "backup", "ls", "-"], stdin=subprocess.PIPE, env=b.env) as child:
        with open(b.file, "rb") as f:
            child.stdin.write(f.read(2 * MIB))
        check(os.listdir(b.temp), "TMPDIR is not used")
        child.send_signal(signal.SIGKILL)
        wait_end(child, 10)
    wait_until(lambda: not os.listdir(b.temp), 10, "the temporary directory is removed")


@test(nodes=1, verify=False)
def an_ordinary_user_gets_the_files_without_setuid_bits(c):
    b = Backup(c, fill_every_kind)
    for path in b.dir, os.path.dirname(b.dir):
        os.chmod(path, os.stat(path).st_mode | 0o111)
    os.mkdir(b.path("to"))
    for path in b.file, b.temp, b.path("to"):
        os.chown(path, NOBODY, NOBODY)
    user = "setpriv", "--reuid", NOBODY, "--regid", NOBODY, "--clear-groups", shutil.copy(PAXFS, b.dir)
    printed = b.run("extract", "a/b", "--to", b.path("to"), prefix=user, expect=1)
    errors = [line for line in printed.splitlines() if "cannot" in line]
    check(len(errors) == 1 and "security.capability of /a/b/f4" in errors[0] and "was not restored" in printed, printed)
    check(os.stat(b.path("to/b/f1")).st_mode == 0o100751, "setuid or setgid applies to another owner")
    check(os.getxattr(b.path("to/b/f5"), "user.note") == b"text", "a read-only file lacks its attribute")
    check(tree_of(b.path("to/b/c")) == {"third": b.contents["b/c/third"]}, "a read-only directory is incomplete")
