"""`--salvage` and `paxfs backup verify` on damaged backups. tests/model/salvage.c damages them at random."""
import json, os, pathlib, shutil

import releases
from backups import attributes_of, back_up, backup, check_says, fill_every_kind, shell, tree_of
from files import MIB
from harness import PAXFS, check, run, test
from snapshots import snapshot

PARTIAL = 3


def read(path):
    return pathlib.Path(path).read_bytes()


def write(path, contents):
    pathlib.Path(path).write_bytes(contents)


def flipped(contents, piece):
    at = contents.index(piece)
    return contents[:at] + bytes([contents[at] ^ 1]) + contents[at + 1:]


def reported(result, word):
    return [line.split(None, 1)[1] for line in result.output.splitlines() if line.startswith(word + " ")]


def extract(c, *words, **options):
    """Returns the result and the destination."""
    out = os.path.join(os.path.dirname(c.dir), "out")
    shutil.rmtree(out, ignore_errors=True)
    return run(PAXFS, "backup", "extract", *words, "--to", out, **options), out


def restore(c, *words, **options):
    """Returns the result and the state directory."""
    state = os.path.join(os.path.dirname(c.dir), "restored")
    shutil.rmtree(state, ignore_errors=True)
    return run(PAXFS, "restore", *words, "--new-cluster", "--listen", "127.0.0.9:%d" % c.port, "--state", state,
               **options), state


@test(nodes=1)
def salvage_recovers_all_undamaged_files_and_names_the_others(c):
    fill_every_kind(c.mnt(1))
    contents, attributes = tree_of(c.mnt(1, "a")), attributes_of(c.mnt(1, "a"))
    piece = read(c.mnt(1, "a/large"))[6 * MIB + 100:][:32]
    snapshot(c, 1, "create", "s")
    whole = os.path.join(os.path.dirname(c.dir), "whole.pax")
    backup(c, 1, whole)
    for file in whole, back_up(c, 1, "s"):
        good = read(file)
        write(file, flipped(good, piece))
        for result, made in extract(c, file, "/a", expect=1), restore(c, file, expect=1):
            check_says(result, "wrong checksum", "--salvage")
            check(not os.path.exists(made), "files were salvaged unasked")

        result, out = extract(c, file, "/a", "--salvage", expect=PARTIAL)
        check(reported(result, "lost") == ["/a/large"], result)
        for found, wanted in (attributes_of(out + "/a"), attributes), (tree_of(out + "/a"), contents):
            check(found == {path: value for path, value in wanted.items() if path != "large"}, "the rest differs")
        extract(c, file, "/a/b", "--salvage")
        check_says(extract(c, file, "/a/large", "--salvage", expect=1)[0], "not among the files that were recovered")
        result = run("bash", "-c", 'cat "$1" | "$0" backup ls - /a --salvage', PAXFS, file, expect=PARTIAL)
        check_says(result, "Z /a/sparse\n", "lost       /a/large\n")

        result, state = restore(c, file, "--salvage", expect=PARTIAL)
        check(reported(result, "lost") == ["/a/large"], result)
        check(("quotas were not recovered" in result.output) == (file == whole), result)
        run(PAXFS, "fsck", state)
        mnt = os.path.join(c.dir, "r/mnt") # so that down() detaches the mount
        os.makedirs(mnt, exist_ok=True)
        try:
            run(PAXFS, "mount", state, mnt, timeout=30)
            shell(mnt, "cp -p %s a/large" % c.mnt(1, "a/large"))
            check(tree_of(mnt + "/a") == contents, "the restored files differ")
        finally:
            run(PAXFS, "umount", "-l", mnt, expect=None)
            run(PAXFS, "stop", "--state", state, expect=None)

        for harmless in bytes(512) + good[512:], good[:-4096]:
            write(file, harmless)
            check_says(restore(c, file, expect=1)[0], "--salvage")
            restore(c, file, "--salvage")

        write(file, good[:len(good) // 2])
        result, out = extract(c, file, "/a", "--salvage", expect=PARTIAL)
        found = tree_of(out + "/a")
        check("b/f39" in found and found.items() <= contents.items(), "the files before the cut differ")
        check("/a/large" in reported(result, "lost"), result)
    write(whole, b"text\n" * 1000)
    check_says(restore(c, whole, "--salvage", expect=1)[0], "not a paxfs backup")


def make_chain(c):
    shell(c.mnt(1), "for name in kept changed removed $'odd\\n'; do echo first version >\"$name\"; done")
    snapshot(c, 1, "create", "mon")
    shell(c.mnt(1), "echo later version >changed; rm removed")
    snapshot(c, 1, "create", "tue")
    shell(c.mnt(1), "echo third version >changed")
    snapshot(c, 1, "create", "wed")
    return back_up(c, 1, "mon"), back_up(c, 1, "tue", "mon"), back_up(c, 1, "wed", "tue")


@test(nodes=1)
def salvage_of_a_chain_gives_no_outdated_file(c):
    mon, tue, wed = make_chain(c)
    good = read(tue)
    write(tue, flipped(good, b"later version"))
    result, out = extract(c, mon, tue, "/", "--salvage", expect=PARTIAL)
    check(reported(result, "lost") == ["/changed"] and sorted(os.listdir(out)) == ["kept", "odd\n"], result)
    extract(c, mon, tue, wed, "/", "--salvage")
    check(read(out + "/changed") == b"third version\n", "a later backup did not replace the damaged data")

    write(tue, good[:good.index(b"later version")])
    result, out = extract(c, mon, tue, "/", "--salvage", expect=PARTIAL)
    check(r"/odd\x0a" in reported(result, "uncertain") and os.listdir(out) == ["kept"], result)

    write(tue, bytes(300) + good[300:])
    check("/removed" not in run(PAXFS, "backup", "ls", mon, tue, "--salvage").output, "the last file was ignored")
    check_says(extract(c, mon, wed, "/", "--salvage", expect=1)[0], "missing backups")


@test(up=False)
def backups_from_both_sides_of_an_upgrade_are_restored_and_salvaged(c):
    """Version 0.7.0 has written the chain up to the snapshot `second`, and the whole backup, without frames."""
    releases.extract(c, releases.SEVENTH)
    c.dev("up", 3)
    whole, *chain = (os.path.join(c.dir, "backups", name + ".pax") for name in ("whole/1", "chain/1", "chain/2"))
    old = tree_of(c.mnt(1, ".paxfs/snapshots/second"))
    shell(c.mnt(1, "quota"), "cp shared copy; echo later version >work/d1/cut; rm work/d1/same")
    snapshot(c, 1, "create", "third")
    chain.append(back_up(c, 1, "third", "second"))
    new = tree_of(c.mnt(1))
    for files, wanted in ([whole], old), (chain, new):
        run(PAXFS, "backup", "verify", *files)
        for options in [], ["--salvage"]:
            check(tree_of(extract(c, *files, "/", *options)[1]) == wanted, "%s %s differs" % (files, options))
            run(PAXFS, "fsck", restore(c, *files, *options)[1])
    write(chain[-1], flipped(read(chain[-1]), b"later version"))
    result, out = extract(c, *chain, "/", "--salvage", expect=PARTIAL)
    del new["quota/work/d1/cut"]
    check(reported(result, "lost") == ["/quota/work/d1/cut"] and tree_of(out) == new, result)


@test(nodes=1)
def backup_verify_names_each_file_that_would_not_restore(c):
    vault = os.path.join(os.path.dirname(c.dir), "vault")
    os.mkdir(vault)

    def verify(*words, **options):
        return run(PAXFS, "backup", "verify", *words, cwd=vault, **options)

    def check_results(expect, **wanted):
        found = json.loads(verify(".", "--json", expect=expect).output)
        results = {os.path.basename(f["path"]).split(".")[0]: f["result"] for f in found["files"]}
        check(wanted.items() <= results.items() and found["restorable"] == (expect == 0), found)

    check_says(verify(".", expect=1), "contains no backup")
    for path, name in zip(make_chain(c), ("mon", "tue", "wed")):
        os.rename(path, os.path.join(vault, name))
    backup(c, 1, vault + "/whole")
    shell(vault, "echo text >notes; head -c 400 wed >thu.new; mkfifo fifo")
    check_results(0, mon="ok", tue="ok", wed="ok", whole="ok", notes="skipped", thu="skipped")
    check(reported(verify("mon", "tue", "wed"), "ok") == ["mon", "tue", "wed"], "a good chain")
    check_says(verify("mon", "wed", expect=2), "failed  wed: ", "missing backups")
    check_says(verify("mon", expect=1, env=dict(os.environ, TMPDIR=vault + "/none")), "set TMPDIR")

    good = read(vault + "/tue")
    write(vault + "/tue", flipped(good, b"later version"))
    write(vault + "/whole", bytes(8) + read(vault + "/whole")[8:])
    write(vault + "/empty.pax", b"")
    check_results(2, mon="ok", tue="failed", wed="failed", whole="failed", empty="failed")
    write(vault + "/tue2", good)
    check_results(2, tue="failed", tue2="ok", wed="ok")
    os.unlink(vault + "/mon")
    check_says(verify(".", expect=2), "needs the backup of snapshot 'mon'")


@test(nodes=1)
def a_padded_backup_is_refused_for_its_extra_bytes_and_can_be_salvaged(c):
    write(c.mnt(1, "file"), b"kept")
    run(PAXFS, "snapshot", "create", "mon", "--state", c.state(1))
    for name, options in ("whole", []), ("snapshot", ["--snapshot", "mon"]):
        path = os.path.join(c.dir, name + ".pax")
        run(PAXFS, "backup", path, *options, "--state", c.state(1))
        write(path, read(path) + bytes(512))
        check_says(run(PAXFS, "backup", "verify", path, expect=2), "extra bytes after its end", "--salvage")
        run(PAXFS, "backup", "extract", path, "/file", "--to", path + ".out", "--salvage", expect=None)
        check(read(path + ".out/file") == b"kept", "the file was not salvaged from the %s backup" % name)
