"""Getting one file out of a backup: the room that it takes, `--at`, and paths with their mount point."""
import datetime, os, pathlib, shutil, subprocess, time

import releases
from backup_directories import Directory, flip
from backups import attributes_of, back_up, backup, check_says, shell, tree_of
from harness import PAXFS, check, run, test, wait_until
from snapshots import snapshot


def read(*names):
    return pathlib.Path(*names).read_bytes()


def in_little_room(c, *words, room="2m", piped=None, **options):
    """Runs `paxfs backup` with a small TMPDIR. The file @piped arrives on its standard input."""
    temp = os.path.join(c.dir, "temp")
    os.makedirs(temp, exist_ok=True)
    script = 'mount -t tmpfs -o size=$0 none "$TMPDIR" && cat "$PIPED" | "$@"'
    return run("unshare", "--mount", "sh", "-c", script, room, PAXFS, "backup", *words,
               env=dict(os.environ, TMPDIR=temp, PIPED=piped or os.devnull), **options)


def new_destination(c):
    out = os.path.join(c.dir, "out")
    shutil.rmtree(out, ignore_errors=True)
    return out


def check_extracted(c, files, name, *options, **how):
    out = new_destination(c)
    in_little_room(c, "extract", *files, "/" + name, "--to", out, *options, **how)
    copy, original = os.path.join(out, os.path.basename(name)), c.mnt(1, name)
    contents = tree_of if os.path.isdir(original) else read
    check(contents(copy) == contents(original), "%s from %s differs" % (name, files))
    xattrs = [{name: a[5] for name, a in attributes_of(top).items()} for top in (copy, original)]
    check(xattrs[0] == xattrs[1], "the attributes of %s from %s differ" % (name, files))


def create_backups(c):
    """Returns a single backup and a chain. Large files, small files and snapshots each exceed the room."""
    shell(c.mnt(1), """
        mkdir small office
        head -c 9M /dev/urandom >video
        head -c 3000000 /dev/urandom | split -b 3000 -a 3 - small/
        head -c 3M /dev/urandom >deleted
        echo draft >office/contract; head -c 200000 /dev/urandom >office/scan; head -c 3000 /dev/urandom >office/note
        ln -s $(printf 'long/%.0s' {1..818}) office/link; ln office/note second-name""")
    os.setxattr(c.mnt(1, "office/contract"), "user.note", os.urandom(2000))
    snapshot(c, 1, "create", "mon")
    shell(c.mnt(1), """
        echo signed >office/contract; rm deleted; cp video shared; cp office/scan office/copy
        echo changed | dd of=office/scan bs=1 seek=70000 conv=notrunc status=none""")
    snapshot(c, 1, "create", "tue")
    whole = os.path.join(c.dir, "whole.pax")
    backup(c, 1, whole)
    return [whole], [back_up(c, 1, "mon"), back_up(c, 1, "tue", "mon")]


@test(nodes=1)
def ls_and_extract_need_no_room_for_file_data(c):
    for files in create_backups(c):
        listed = in_little_room(c, "ls", *files, "/", "--recursive")
        check_says(listed, "Z /video\n", "Z /office/link -> " + "long/" * 818 + "\n")
        for name in "office/contract", "office", "shared", "small":
            check_extracted(c, files, name)
        check_says(in_little_room(c, "verify", *files, expect=1), "set TMPDIR")


@test(nodes=1)
def a_pipe_needs_room_only_for_the_wanted_files(c):
    (whole,), chain = create_backups(c)
    for earlier, last in ([], whole), ([], back_up(c, 1, "tue")), (chain[:1], chain[1]):
        check_says(in_little_room(c, "ls", *earlier, "-", "/office", piped=last), "Z /office/link -> long/")
        for name in "office/contract", "office", "second-name":
            check_extracted(c, [*earlier, "-"], name, piped=last)
        out = new_destination(c)
        check_says(in_little_room(c, "extract", *earlier, "-", "/shared", "--to", out, piped=last, expect=1),
                   "set TMPDIR", "instead of a pipe")
        check(not os.path.exists(out), "a refused extraction created its directory")
    check_says(in_little_room(c, "ls", "-", chain[1], "/office", piped=chain[0]), "Z /office/copy\n")
    check_extracted(c, ["-", chain[1]], "office", piped=chain[0], room="32m")


@test(nodes=1)
def a_pipe_gives_files_whose_data_precedes_their_names(c):
    shell(c.mnt(1), """
        mkdir old; for name in moved linked old/inner; do head -c 40000 /dev/urandom >$name; done
        mkdir -p new/deep; mv moved old new/deep; ln linked new/link""")
    snapshot(c, 1, "create", "s")
    file = back_up(c, 1, "s")
    for name in "new", "new/deep/moved", "new/deep/old", "new/link", "new/deep/../link":
        check_extracted(c, ["-"], name, piped=file)


@test(nodes=1)
def salvage_needs_no_room_for_file_data(c):
    for files in create_backups(c):
        flip(files[0], read(files[0]).index(read(c.mnt(1, "small/abc"))[100:132]))
        check_says(in_little_room(c, "ls", *files, "/office", expect=1), "wrong checksum", "--salvage")
        check_says(in_little_room(c, "ls", *files, "/small", "--salvage", room="3m", expect=3), "lost       /small/abc\n")
        for name in "office", "shared":
            check_extracted(c, files, name, "--salvage", room="3m")


@test(up=False)
def backups_without_frames_are_read_from_a_pipe_too(c):
    releases.extract(c, releases.SEVENTH)
    for names in ["whole/1"], ["chain/1", "chain/2"]:
        files = [os.path.join(c.dir, "backups", name + ".pax") for name in names]
        piped, direct = os.path.join(c.dir, "piped"), new_destination(c)
        shutil.rmtree(piped, ignore_errors=True)
        run(PAXFS, "backup", "extract", *files, "/", "--to", direct)
        in_little_room(c, "extract", *files[:-1], "-", "/", "--to", piped, room="64m", piped=files[-1])
        check(tree_of(direct) and tree_of(direct) == tree_of(piped), "%s differs in a pipe" % names)


@test(nodes=1)
def extract_checks_data_that_has_changed_since_it_was_first_read(c):
    """The command waits for the next file of the chain, in a pipe, after it has verified the first one."""
    shell(c.mnt(1), "head -c 100000 /dev/urandom >file")
    snapshot(c, 1, "create", "mon")
    shell(c.mnt(1), "head -c 2M /dev/urandom >later")
    snapshot(c, 1, "create", "tue")
    first, second, out = back_up(c, 1, "mon"), read(back_up(c, 1, "tue", "mon")), new_destination(c)
    with subprocess.Popen([PAXFS, "backup", "extract", first, "-", "/file", "--to", out], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as child:
        child.stdin.write(second[:-100]) # more than a pipe holds
        flip(first, read(first).index(read(c.mnt(1, "file"))[50000:50032]))
        printed = child.communicate(second[-100:], timeout=120)[0].decode()
    check(child.returncode == 1 and "corrupt in the backup" in printed and not os.listdir(out), printed)


def create_versions(c):
    """Returns a directory with two chains of two backups, each in another second, and their times."""
    d = Directory(c, "--full-every", 2, "--keep", "last=9")
    for number in range(4):
        pathlib.Path(c.mnt(1, "version")).write_text(str(number))
        d.command("run")
        taken = d.listed()[-1]["time_s"]
        wait_until(lambda: time.time() > taken + 2, 10, "the next second has begun")
    return d, [datetime.datetime.fromtimestamp(b["time_s"], datetime.UTC) for b in d.listed()]


@test(nodes=1)
def a_backup_directory_gives_the_backup_of_a_time(c):
    d, times = create_versions(c)
    names = [os.path.basename(f) for f in d.files()]

    def extract(*options, zone="UTC", **how):
        new_destination(c) # relative paths must keep their meaning
        return run(PAXFS, "backup", "extract", "backups", "/version", "--to", "out", *options, cwd=c.dir,
                   env=dict(os.environ, TZ=zone), **how)

    def check_gives(number, *options, **how):
        check_says(extract(*options, **how), times[number].strftime("%F %T UTC"), names[number])
        check(read(c.dir, "out/version") == b"%d" % number, "%s gave another version than %d" % (options, number))

    second = datetime.timedelta(seconds=1)
    check_gives(3)
    check_gives(3, "--at", "now")
    check_gives(3, "--at", times[3].strftime("%F"))
    for number, when in enumerate(times):
        for text in when.strftime("%F %T UTC"), (when + second).strftime("%FT%TZ"), names[number], d.files()[number]:
            check_gives(number, "--at", text, zone="JST-9")
        check_gives(number, "--at", (when + datetime.timedelta(hours=9)).strftime("%F %T"), zone="JST-9")
    check_gives(1, "--at", "%d" % (times[2] - second).timestamp())
    check_says(d.command("ls", "--at", names[0]), "Z /version\n")
    check_says(extract("--at", "2 days ago", expect=1), "its oldest one is from " + times[0].strftime("%F %T UTC"))
    check_says(extract("--at", "01/02/2026", expect=1), "is not a time", "yesterday")
    check_says(extract("--at", "2026-12-30", "12:00", expect=1), "in quotes")
    check_says(d.command("ls", "/none", expect=1), "an earlier backup with --at")
    check_says(run(PAXFS, "backup", "ls", d.files()[0], "--at", "now", expect=1), "is not a directory")
    check_says(run(PAXFS, "backup", "ls", c.dir, expect=1), "name the backup files instead")
    check_says(Directory(c, name="empty").command("ls", expect=1), "has no backup yet")
    for words in ("verify", d.path), (c.dir + "/new.pax", "--state", c.state(1)):
        check_says(run(PAXFS, "backup", *words, "--at", "now", expect=1), "usage:")

    # An earlier backup must not silently take the place of a lost one.
    paths = d.files()
    flip(paths[3], os.path.getsize(paths[3]) - 1000)
    check_says(extract(expect=1), names[3], "--salvage")
    check_gives(3, "--salvage")
    os.unlink(paths[3])
    check_says(extract(expect=1), "000002-001-*.pax is missing")
    check_gives(2, "--at", names[2])
    os.unlink(paths[0])
    check_says(extract("--at", names[1], expect=1), "000001-000-*.pax is missing")


@test(nodes=1)
def ls_and_extract_accept_a_path_with_its_mount_point(c):
    mnt, bound, alias = c.mnt(1), os.path.join(c.dir, "bound"), os.path.join(c.dir, "alias")
    shell(mnt, "mkdir www; echo page >www/index; echo top >twice; mkfifo www/fifo; mkdir -p .$PWD; echo inner >.$PWD/twice")
    os.mkdir(bound)
    os.symlink(mnt + "/www", alias)
    snapshot(c, 1, "create", "s")
    file, whole = back_up(c, 1, "s"), os.path.join(c.dir, "whole.pax")
    backup(c, 1, whole)

    def check_gives(contents, path, prefix=(), **how):
        for source in file, whole:
            out = new_destination(c)
            result = run(*prefix, PAXFS, "backup", "extract", source, path, "--to", out, **how)
            check(read(out, os.path.basename(path)) == contents, "%s gave another file" % path)
        return result

    for path in "/www/index", "www/index", mnt + "/www/index", mnt + "//www/./index", alias + "/index":
        check("warning" not in check_gives(b"page\n", path).output, "%s is not ambiguous" % path)
    check_gives(b"page\n", "index", cwd=mnt + "/www")
    check_gives(b"page\n", bound + "/index",
                ["unshare", "--mount", "sh", "-c", 'mount --bind %s/www %s && "$@"' % (mnt, bound), "sh"])
    for source in file, whole:
        check_says(in_little_room(c, "extract", "-", mnt + "/www/", "--to", new_destination(c), piped=source), "3 files")
    check_says(run(PAXFS, "backup", "ls", file, mnt + "/www/fifo"), "Z /www/fifo\n")
    check_says(check_gives(b"inner\n", mnt + "/twice"), "give the path /twice")
    check_says(run(PAXFS, "backup", "ls", file, "/elsewhere/www/index", expect=1), "below the mount point")
    check_says(run(PAXFS, "backup", "ls", whole, mnt + "/.paxfs/snapshots/s/www", expect=1), "omit .paxfs/snapshots/NAME")

    shell(mnt, "echo text >later")
    snapshot(c, 1, "create", "t")
    check_says(run(PAXFS, "backup", "ls", file, shutil.copy(back_up(c, 1, "t", "s"), mnt)), "Z /later\n")

    # On a host whose cluster is lost, /etc/fstab still names the mount point.
    fstab = os.path.join(c.dir, "fstab")
    pathlib.Path(fstab).write_text("/var/lib/paxfs /srv/lost/ paxfs defaults 0 0\n")
    check_gives(b"page\n", "/srv/lost/www/index",
                ["unshare", "--mount", "sh", "-c", 'mount --bind %s /etc/fstab && "$@"' % fstab, "sh"])


@test(nodes=3, verify=False)
def a_path_with_its_mount_point_needs_no_quorum(c):
    shell(c.mnt(1), "mkdir www; echo page >www/index")
    snapshot(c, 1, "create", "s")
    file = back_up(c, 1, "s")
    for k in 2, 3:
        c.kill(k)
    wait_until(lambda: run(PAXFS, "status", "--state", c.state(1), expect=None).code == 2, 30, "the quorum is lost")
    check_says(run(PAXFS, "backup", "ls", file, c.mnt(1, "www/index"), timeout=30), "Z /www/index\n")


@test(nodes=1)
def an_interrupted_extraction_leaves_no_unfinished_file_under_its_name(c):
    pathlib.Path(c.mnt(1, "report")).write_bytes(os.urandom(3 << 20))
    archive = os.path.join(c.dir, "interrupted.pax")
    run(PAXFS, "backup", archive, "--state", c.state(1))
    out = new_destination(c)
    command = [PAXFS, "backup", "extract", archive, "/report", "--to", out]
    for name in "INT", "KILL":
        ended = subprocess.run(["strace", "-fo", os.devnull, "-etrace=/chown", "-einject=/chown:signal=" + name, *command],
                               env=dict(os.environ, TMPDIR=c.dir), stderr=subprocess.DEVNULL, check=False)
        check(ended.returncode != 0 and "report" not in os.listdir(out), "after SIG%s: %s" % (name, os.listdir(out)))
    run(*command)
    check(read(out, "report") == read(c.mnt(1, "report")), "the repeated command has not extracted the file")
