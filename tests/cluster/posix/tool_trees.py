"""Directory trees for tools such as git and rsync."""
import os, random, shutil

from harness import check, run

GIT = dict(os.environ, GIT_AUTHOR_NAME="a", GIT_AUTHOR_EMAIL="a@b", GIT_COMMITTER_NAME="a",
           GIT_COMMITTER_EMAIL="a@b", GIT_CONFIG_GLOBAL="/dev/null", GIT_CONFIG_COUNT="1",
           GIT_CONFIG_KEY_0="safe.directory", GIT_CONFIG_VALUE_0="*")


def make_tree(top, files, seed=1):
    """Files of 0 to 20,000 bytes, some links, modes and old times, in nested directories."""
    r = random.Random(seed)
    directories = [top]
    os.makedirs(top)
    for i in range(files):
        if i % 20 == 0:
            directory = os.path.join(r.choice(directories), "d%d" % i)
            os.mkdir(directory)
            directories.append(directory)
        path = os.path.join(r.choice(directories), "f%d" % i)
        if i % 50 == 7:
            os.symlink("../f%d" % (i - 1), path)
            # The time is old, because rsync does not correct an mtime that has the right second.
            os.utime(path, ns=(10**18, 10**18), follow_symlinks=False)
            continue
        with open(path, "wb") as f:
            f.write(r.randbytes(r.choice((0, 1, 100, 3000, 20000))))
        os.chmod(path, r.choice((0o600, 0o644, 0o755)))
        os.utime(path, ns=(r.randrange(10**18), r.randrange(10**18)))
        if i % 50 == 9:
            os.link(path, path + ".hard")


def scratch(cluster, name):
    """A path outside the mounts, which is removed with the cluster."""
    path = os.path.join(os.path.dirname(cluster.dir), name)
    shutil.rmtree(path, ignore_errors=True)
    return path


def listing(top):
    """The type, mode, links, owner, size, mtime, target and name of each file. The sizes of directories are omitted,
    because they differ between filesystems."""
    return run("find", ".", "-printf", "%P %y %m %U:%G %l ", "(", "-type", "d", "-printf", "\n", "-o",
               "-printf", "%s %n %T@\n", ")", cwd=top).output.split("\n")


def check_same(a, b):
    run("diff", "-r", "--no-dereference", a, b)
    one, two = sorted(listing(a)), sorted(listing(b))
    differ = [line for line in zip(one, two) if line[0] != line[1]]
    check(len(one) == len(two) and not differ, "find differs between %s and %s: %s" % (a, b, differ[:5]))
