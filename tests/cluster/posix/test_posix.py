"""What docs/POSIX.md promises, through real kernels: one thing done on one host, looked at from another."""
import ctypes, errno, fcntl, mmap, os, shutil, socket, stat, struct, subprocess, time

from files import ACL_ACCESS, ACL_DEFAULT, as_user, errno_of, fresh, libc, mode_of, read, write
from harness import check, run, skip, test, wait_until
from kernels import kernel


# ---- ACLs

@test(shared=True)
def an_acl_set_on_one_host_binds_on_another(c):
    here, there = fresh(c, "acl")
    write(here + "/f", b"secret")
    os.chmod(here + "/f", 0o600)
    look = lambda: read("f")
    check(as_user(4321, there, look) == errno.EACCES, "the mode says no")
    run("setfacl", "-m", "u:4321:r", here + "/f")
    check(as_user(4321, there, look) == 0, "the list says yes")
    check(as_user(4322, there, look) == errno.EACCES, "it says nothing of this user")
    check(mode_of(there + "/f") == 0o640, "the mode shows the mask")
    os.chmod(there + "/f", 0o600)
    check(as_user(4321, here, look) == errno.EACCES, "chmod changes the mask")
    listed = run("getfacl", "-cp", here + "/f").output
    check("user:4321:r--" in listed and "mask::---" in listed, listed)
    run("setfacl", "-b", there + "/f")
    check(ACL_ACCESS not in os.listxattr(here + "/f"), "setfacl -b takes it away")


@test(shared=True)
def a_default_acl_is_inherited_and_takes_the_place_of_the_umask(c):
    here, there = fresh(c, "inherit")
    run("setfacl", "-d", "-m", "u:4321:rwx,g::rx,o::-", here)
    before = os.umask(0o077)
    try:
        os.mkdir(there + "/d")
        write(there + "/d/f", b"x", mode=0o666)
        os.mkfifo(there + "/d/p", 0o666)
    finally:
        os.umask(before)
    check(mode_of(here + "/d") == 0o770, "%o" % mode_of(here + "/d"))
    check(mode_of(here + "/d/f") == 0o660 and mode_of(here + "/d/p") == 0o660, "masked by the mode alone")
    check(as_user(4321, here, lambda: write("d/f", b"y")) == 0, "the named user may write")
    check(os.getxattr(here, ACL_DEFAULT) == os.getxattr(here + "/d", ACL_DEFAULT), "handed down")


@test(shared=True)
def sgid_falls_when_who_is_not_of_the_group_sets_an_acl(c):
    here, there = fresh(c, "sgid")
    write(here + "/f", b"x")
    os.chown(here + "/f", 4321, 5000)
    mine = struct.pack("<I" + "HHI" * 3, 2, 1, 7, 0xffffffff, 4, 7, 0xffffffff, 32, 0, 0xffffffff)
    for groups, left in (([5000], 0o2770), ([], 0o770)):
        os.chmod(here + "/f", 0o2770)
        failed = as_user(4321, there, lambda: os.setxattr("f", ACL_ACCESS, mine), groups)
        check(failed == 0 and mode_of(here + "/f") == left, "%s: %o" % (groups, mode_of(here + "/f")))


@test(shared=True)
def tar_and_rsync_keep_acls(c):
    here, there = fresh(c, "copies")
    os.mkdir(here + "/a")
    write(here + "/a/f", b"x")
    run("setfacl", "-m", "u:4321:rw,d:g:77:x", here + "/a")
    run("setfacl", "-m", "u:4321:rw", here + "/a/f")
    run("rsync", "-aAX", here + "/a/", there + "/b")
    os.mkdir(there + "/c")
    run("sh", "-c", 'tar --acls -C "$1/a" -c . | tar --acls -C "$2/c" -xp', "sh", there, here)
    want = run("getfacl", "-R", ".", cwd=here + "/a").output
    for copy in ("/b", "/c"):
        check(run("getfacl", "-R", ".", cwd=here + copy).output == want, copy)


# ---- opcodes of newer kernels: where this one does not ask for them, paxfs has none

def has_tmpfile(directory):
    return errno_of(lambda: os.close(os.open(directory, os.O_TMPFILE | os.O_RDWR))) != errno.EOPNOTSUPP


@test(shared=True)
def a_file_of_o_tmpfile_can_be_linked_and_else_goes(c):
    here, there = fresh(c, "tmp")
    check(has_tmpfile(here) or kernel() < (6, 2), "Linux asks for it from 6.2 on, and some before")
    if not has_tmpfile(here):
        skip("needs O_TMPFILE on FUSE (Linux 6.2)")
    fd = os.open(here, os.O_TMPFILE | os.O_RDWR, 0o640)
    os.write(fd, b"whole")
    check(os.listdir(there) == [] and os.fstat(fd).st_nlink == 0, "it has no name")
    check(libc.linkat(-100, b"/proc/self/fd/%d" % fd, -100, os.fsencode(here + "/f"), 0x400) == 0,
          os.strerror(ctypes.get_errno()))
    os.close(fd)
    check(read(there + "/f") == b"whole" and os.stat(there + "/f").st_nlink == 1, "linked")
    fd = os.open(here, os.O_TMPFILE | os.O_RDWR | os.O_EXCL, 0o640)
    check(libc.linkat(-100, b"/proc/self/fd/%d" % fd, -100, os.fsencode(here + "/g"), 0x400) != 0,
          "O_EXCL: it can get no name")
    os.close(fd)


@test(shared=True)
def the_time_of_birth_is_told_and_stays(c):
    here, there = fresh(c, "birth")
    write(here + "/f", b"x")

    def birth(path):
        return run("stat", "-c", "%W", path).output.strip()
    if kernel() < (6, 6):
        check(birth(here + "/f") in ("0", "-"), "Linux asks for it from 6.6 on")
        skip("needs FUSE_STATX (Linux 6.6)")
    born = birth(there + "/f")
    check(abs(int(born) - os.stat(here + "/f").st_mtime) < 5, born)
    os.utime(here + "/f", (1, 1))
    write(here + "/f", b"y")
    check(birth(there + "/f") == born, "it changed")


# ---- data

@test(shared=True)
def copy_file_range_copies_on_every_replica(c):
    here, there = fresh(c, "copy")
    data = os.urandom(3 << 20)
    write(here + "/a", data)
    write(here + "/b", b"head")
    with open(here + "/a", "rb") as a, open(here + "/b", "r+b") as b:
        done = 0
        while done < len(data):
            count = os.copy_file_range(a.fileno(), b.fileno(), len(data) - done, done, 4 + done)
            check(count > 0, "nothing was copied")
            done += count
    check(read(there + "/b") == b"head" + data, "the copy differs")


@test(shared=True)
def holes_are_holes_on_every_host(c):
    here, there = fresh(c, "holes")
    big = 1 << 30
    with open(here + "/f", "wb") as f:
        f.write(b"x" * 65536)
        f.seek(big - 65536)
        f.write(b"y" * 65536)
        f.flush()
        check(os.stat(there + "/f").st_blocks == 2 * 128, "st_blocks counts what is stored")
        with open(there + "/f", "rb") as g:
            check(os.lseek(g.fileno(), 0, os.SEEK_HOLE) == 65536, "SEEK_HOLE")
            check(os.lseek(g.fileno(), 65536, os.SEEK_DATA) == big - 65536, "SEEK_DATA")
            check(errno_of(os.lseek, g.fileno(), big, os.SEEK_DATA) == errno.ENXIO, "beyond the end")
        # KEEP_SIZE 1, PUNCH_HOLE 2, ZERO_RANGE 16
        for mode, offset, size, error in ((3, 0, 32768, 0), (16, 32768, 100, 0), (1, big, 4096, 0),
                                          (0, big, 4096, 0), (8, 0, 4096, errno.EOPNOTSUPP)):
            rc = libc.fallocate(f.fileno(), mode, ctypes.c_long(offset), ctypes.c_long(size))
            check((ctypes.get_errno() if rc else 0) == error, "fallocate mode %d" % mode)
    with open(there + "/f", "rb") as g:
        check(g.read(65536) == bytes(32868) + b"x" * (65536 - 32868), "punched and zeroed")
    check(os.stat(there + "/f").st_size == big + 4096, "only mode 0 grows the file")


@test(shared=True)
def pages_mapped_direct_and_synced_reach_other_hosts(c):
    here, there = fresh(c, "pages")
    write(here + "/f", b"a" * 8192)
    with open(here + "/f", "r+b") as f:
        shared = mmap.mmap(f.fileno(), 8192)
        private = mmap.mmap(f.fileno(), 8192, flags=mmap.MAP_PRIVATE)
        shared[0:5] = b"first"
        private[100:105] = b"never"
        shared.flush()
        check(read(there + "/f") == b"first" + b"a" * 8187, "msync")
        write(there + "/f", b"other")
        f.seek(0)
        os.fstat(f.fileno())
        check(f.read(5) == b"other" and shared[0:5] == b"other", "a stat refreshes the mapping")
    fd = os.open(there + "/f", os.O_RDWR | os.O_DIRECT | os.O_SYNC)
    page = mmap.mmap(-1, 4096)
    page.write(b"d" * 4096)
    check(os.pwrite(fd, page, 4096) == 4096 and os.preadv(fd, [page], 0) == 4096, "O_DIRECT")
    check(page[:5] == b"other" and read(here + "/f")[4096:] == b"d" * 4096, "O_DIRECT")
    os.fsync(fd)
    os.close(fd)
    fd = os.open(here, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)
    os.sync()


@test(shared=True)
def a_large_append_past_the_page_cache_keeps_its_order(c):
    here, there = fresh(c, "append")
    data = mmap.mmap(-1, 8 << 20)
    for i in range(8):
        data.write(b"%d" % i * (1 << 20))
    fd = os.open(here + "/f", os.O_CREAT | os.O_RDWR | os.O_DIRECT)
    fcntl.fcntl(fd, fcntl.F_SETFL, fcntl.fcntl(fd, fcntl.F_GETFL) | os.O_APPEND)
    for i in range(3):
        check(os.write(fd, data) == len(data), "it was cut short")
    os.close(fd)
    check(read(there + "/f") == data[:] * 3, "its pieces are in another order")


@test(shared=True)
def a_write_that_says_its_place_goes_there_through_an_appending_descriptor_too(c):
    here, there = fresh(c, "place")
    write(here + "/f", b"0123456789")
    fd = os.open(there + "/f", os.O_WRONLY | os.O_APPEND)
    bytes_ = ctypes.create_string_buffer(b"xy")
    part = struct.pack("QQ", ctypes.addressof(bytes_), 2)
    written = libc.pwritev2(fd, part, 1, ctypes.c_long(3), 0x20) # RWF_NOAPPEND
    if kernel() < (6, 9):
        check(written == -1 and ctypes.get_errno() == errno.EOPNOTSUPP, "Linux knows it from 6.9 on")
    else:
        check(written == 2 and read(here + "/f") == b"012xy56789", "%r" % read(here + "/f"))
    os.write(fd, b"end")
    os.close(fd)
    check(read(here + "/f").endswith(b"9end"), "it appends no more")


@test(shared=True)
def a_file_in_use_outlives_its_name_on_every_host(c):
    here, there = fresh(c, "unlinked")
    shutil.copy("/bin/sleep", here + "/program")
    program = subprocess.Popen([here + "/program", "1000"])
    try:
        wait_until(lambda: os.readlink("/proc/%d/exe" % program.pid).endswith("/program"), 10, "exec")
        check(errno_of(write, here + "/program", b"x") == errno.ETXTBSY, "a running program, here")
        write(there + "/f", b"kept")
        with open(there + "/f", "r+b") as a, open(here + "/f", "r+b") as b:
            os.unlink(here + "/f")
            os.unlink(there + "/program")
            check(os.listdir(here) == [], "the names are gone")
            b.write(b"KE")
            b.flush()
            check(os.pread(a.fileno(), 9, 0) == b"KEpt" and os.fstat(a.fileno()).st_nlink == 0, "read")
            check(program.poll() is None, "the program runs on")
    finally:
        program.kill()
        program.wait()


# ---- names and attributes

@test(shared=True)
def names_of_any_bytes_up_to_255(c):
    here, there = (os.fsencode(d) for d in fresh(c, "names"))
    names = [bytes([b]) for b in range(1, 256) if b not in b"/."] + [b"n" * 255, b"\xff" * 255, b"..."]
    for name in names:
        os.mknod(here + b"/" + name)
    check(sorted(os.listdir(there)) == sorted(names), "they differ")
    check(errno_of(os.mknod, here + b"/" + b"n" * 256) == errno.ENAMETOOLONG, "256 bytes")
    check(errno_of(os.lstat, there + b"/" + b"n" * 256) == errno.ENAMETOOLONG, "256 bytes, looked up")


@test(shared=True)
def renames_follow_the_rules(c):
    here, there = fresh(c, "rename")

    def rename2(old, new, flags):
        at = [os.fsencode(here + p) for p in (old, new)]
        return 0 if libc.renameat2(-100, at[0], -100, at[1], flags) == 0 else ctypes.get_errno()
    os.makedirs(here + "/a/b/c")
    write(here + "/f", b"f")
    write(here + "/g", b"g")
    check(errno_of(os.rename, there + "/a", there + "/a/b/c/d") == errno.EINVAL, "into its own subtree")
    check(errno_of(os.rename, there + "/f", there + "/a") == errno.EISDIR, "a file over a directory")
    check(errno_of(os.rename, there + "/a", there + "/f") == errno.ENOTDIR, "a directory over a file")
    os.mkdir(there + "/e")
    check(errno_of(os.rename, there + "/e", there + "/a") == errno.ENOTEMPTY, "over one that is not empty")
    check(rename2("/f", "/g", 1) == errno.EEXIST, "RENAME_NOREPLACE")
    check(rename2("/f", "/a", 2) == 0 and read(there + "/a") == b"f", "RENAME_EXCHANGE")
    check(os.path.isdir(there + "/f/b/c") and os.stat(there).st_nlink == 4, "RENAME_EXCHANGE")
    check(rename2("/f", "/h", 4) == 0 and os.path.isdir(there + "/h/b/c"), "RENAME_WHITEOUT")
    left = os.lstat(there + "/f")
    check(stat.S_ISCHR(left.st_mode) and left.st_rdev == 0, "RENAME_WHITEOUT leaves no whiteout")


@test(shared=True)
def every_kind_of_file_can_be_made(c):
    here, there = fresh(c, "kinds")
    os.mkfifo(here + "/fifo", 0o640)
    os.mknod(here + "/null", stat.S_IFCHR | 0o666, os.makedev(1, 3))
    os.mknod(here + "/block", stat.S_IFBLK | 0o600, os.makedev(250, 70000))
    os.symlink("loop", here + "/loop")
    os.symlink("t" * 4095, here + "/long")
    with socket.socket(socket.AF_UNIX) as s:
        before = os.getcwd()
        os.chdir(here) # a socket's path is short
        s.bind("socket")
        os.chdir(before)
    check(stat.S_ISFIFO(os.lstat(there + "/fifo").st_mode), "fifo")
    check(stat.S_ISSOCK(os.lstat(there + "/socket").st_mode), "socket")
    check(os.lstat(there + "/block").st_rdev == os.makedev(250, 70000), "a large minor number")
    check(write(there + "/null", b"gone") == 4 and os.stat(there + "/null").st_size == 0, "device")
    check(errno_of(os.stat, there + "/loop") == errno.ELOOP, "ELOOP")
    check(os.readlink(there + "/long") == "t" * 4095, "a long target")


@test(shared=True)
def times_are_kept_to_the_nanosecond(c):
    here, there = fresh(c, "times")
    write(here + "/f", b"x")
    for times in ((1, 2), (-1500000001, 7 * 10 ** 18 + 123456789)):
        os.utime(here + "/f", ns=times)
        st = os.stat(there + "/f")
        check((st.st_atime_ns, st.st_mtime_ns) == times, "%s, not %s" % (st, times))

    def utimens(atime, mtime):
        now_or_omit = (ctypes.c_long * 4)(0, atime, 0, mtime)
        check(libc.utimensat(-100, os.fsencode(there + "/f"), now_or_omit, 0) == 0, "utimensat")
        return os.stat(here + "/f")
    now, omit = (1 << 30) - 1, (1 << 30) - 2
    before = os.stat(here + "/f")
    st = utimens(omit, now)
    check(st.st_atime_ns == before.st_atime_ns and abs(st.st_mtime - time.time()) < 60, "now, omit")
    check(st.st_mtime_ns == st.st_ctime_ns, "both are the slot's time")
    check(utimens(omit, omit).st_ctime_ns == st.st_ctime_ns, "nothing changes")


@test(shared=True)
def a_read_sets_the_atime_as_relatime_does(c):
    here, there = fresh(c, "atime")
    write(here + "/f", b"x")
    made = os.stat(here + "/f")
    read(there + "/f")
    after = lambda: os.stat(here + "/f").st_atime_ns > made.st_atime_ns and os.stat(here + "/f")
    st = wait_until(after, 20, "the atime follows")
    check((st.st_mtime_ns, st.st_ctime_ns) == (made.st_mtime_ns, made.st_ctime_ns), "the atime alone")


@test(shared=True)
def sticky_setgid_and_suid_bits_do_their_work(c):
    here, there = fresh(c, "bits")
    os.chmod(here, 0o1777)
    write(here + "/f", b"x")
    check(as_user(4321, there, lambda: os.unlink("f")) == errno.EPERM, "another's file, sticky directory")
    check(as_user(4321, there, lambda: os.rename("f", "g")) == errno.EPERM, "rename")
    check(as_user(4321, there, lambda: write("own", b"x")) == 0, "an own one")
    check(as_user(4321, here, lambda: os.unlink("own")) == 0, "goes")
    os.mkdir(here + "/d")
    os.chown(here + "/d", 0, 77)
    os.chmod(here + "/d", 0o2777)
    check(as_user(4321, there, lambda: os.mkdir("d/e")) == 0, "mkdir")
    st = os.stat(here + "/d/e")
    check(st.st_gid == 77 and st.st_mode & stat.S_ISGID, "group and bit are handed down")
    change = {"write": lambda: write("s", b"y"), "truncate": lambda: os.truncate("s", 0),
              "chown": lambda: os.chown("s", 4321, 4321)}
    for name, call in change.items():
        # Made anew: fs.protected_regular, as Debian sets it, keeps root too from an O_CREAT of another's
        # file in a sticky directory.
        if os.path.exists(here + "/s"):
            os.unlink(here + "/s")
        write(here + "/s", b"x")
        os.chown(here + "/s", 4321, 4321)
        os.chmod(here + "/s", 0o6777)
        check(as_user(4321, there, call) == 0 and mode_of(here + "/s") == 0o777, name)


@test(shared=True)
def attributes_of_all_namespaces(c):
    here, there = fresh(c, "xattr")
    write(here + "/f", b"x")
    f, g = here + "/f", there + "/f"
    capability = struct.pack("<5I", 0x02000000, 1, 0, 0, 0)
    values = {"user.a": b"", "user.big": b"v" * 65536, "trusted.t": b"\0\xff", "security.capability": capability}
    for name, value in values.items():
        os.setxattr(f, name, value)
    check({name: os.getxattr(g, name) for name in os.listxattr(g)} == values, "they differ")
    check(as_user(4321, there, lambda: os.getxattr("f", "trusted.t")) == errno.ENODATA, "root's alone")
    check(errno_of(os.setxattr, g, "user.a", b"", os.XATTR_CREATE) == errno.EEXIST, "XATTR_CREATE")
    check(errno_of(os.setxattr, g, "user.b", b"", os.XATTR_REPLACE) == errno.ENODATA, "XATTR_REPLACE")
    check(errno_of(os.setxattr, g, "other.a", b"") == errno.EOPNOTSUPP, "no such namespace")
    check(errno_of(os.setxattr, g, "user." + "n" * 251, b"") == errno.ERANGE, "a name of 256 bytes")
    write(g, b"y")
    check("security.capability" not in os.listxattr(f), "a capability falls when the file changes")


def handle_of(path):
    handle = ctypes.create_string_buffer(struct.pack("Ii", 128, 0) + bytes(128))
    check(libc.name_to_handle_at(-100, os.fsencode(path), handle, ctypes.byref(ctypes.c_int()), 0) == 0,
          "%s has no handle: %s" % (path, os.strerror(ctypes.get_errno())))
    return handle


def read_by_handle(directory, handle):
    """Its data, or the errno."""
    mount = os.open(directory, os.O_RDONLY)
    fd = libc.open_by_handle_at(mount, handle, os.O_RDONLY)
    error = ctypes.get_errno()
    os.close(mount)
    if fd < 0:
        return error
    with open(fd, "rb") as f:
        return f.read()


@test(shared=True)
def a_file_is_found_by_its_handle_until_it_is_deleted(c):
    """As NFS servers do, also after the kernel has forgotten it, and another host moved it."""
    here, there = fresh(c, "handles")
    os.mkdir(here + "/sub")
    write(here + "/sub/f", b"x")
    handle = handle_of(here + "/sub/f")

    def forget():
        with open("/proc/sys/vm/drop_caches", "w") as f:
            f.write("2")
    forget()
    check(read_by_handle(here, handle) == b"x", "after the kernel forgot it")
    os.rename(there + "/sub", there + "/moved")
    check(read_by_handle(here, handle) == b"x", "after another host moved its directory")
    with open(here + "/moved/f", "rb"):
        os.unlink(there + "/moved/f")
        forget()
        check(read_by_handle(here, handle) == b"x", "while it is open")

    for mount in here, there:
        write(here + "/g", b"x")
        handle = handle_of(here + "/g")
        with open(c.mnt(3, "handles/g"), "rb"): # keeps the inode in the store
            os.unlink(mount + "/g")
            wait_until(lambda: forget() or read_by_handle(here, handle) == errno.ESTALE, 10, "the handle is stale")


@test(shared=True)
def copies_inside_the_kernel_have_the_same_bytes(c):
    def by_sendfile(a, b):
        while os.sendfile(b, a, None, 1 << 20):
            pass

    def by_splice(a, b):
        out, into = os.pipe()
        while size := os.splice(a, into, 65536):
            while size:
                size -= os.splice(out, b, size)
        os.close(out)
        os.close(into)
    here, there = fresh(c, "kernel-copies")
    data = os.urandom(300001)
    write(here + "/f", data)
    for copy in by_sendfile, by_splice:
        with open(here + "/f", "rb") as a, open(there + "/copy", "wb") as b:
            copy(a.fileno(), b.fileno())
        check(read(here + "/copy") == data, "%s copies other bytes" % copy.__name__)


@test(shared=True)
def a_file_that_another_host_replaces_is_not_told_as_deleted(c):
    here, there = fresh(c, "replaced")
    write(there + "/conf", b"0")
    watch = libc.inotify_init1(os.O_NONBLOCK)
    check(libc.inotify_add_watch(watch, os.fsencode(there), 0x200) > 0, "IN_DELETE")
    for i in range(5):
        write(here + "/new", b"%d" % i)
        os.rename(here + "/new", here + "/conf")
        check(read(there + "/conf") == b"%d" % i, "not the new one")
    time.sleep(0.5)
    try:
        events = os.read(watch, 4096)
    except BlockingIOError:
        events = b""
    os.close(watch)
    check(b"conf" not in events, "told of a deletion, but the name was always there")


@test(shared=True)
def a_deletion_is_told_to_watchers_on_other_hosts(c):
    here, there = fresh(c, "watch")
    for name in ("f", "g"):
        write(here + "/" + name, b"x")
    watch = libc.inotify_init1(os.O_NONBLOCK)
    check(libc.inotify_add_watch(watch, os.fsencode(there + "/f"), 0x400) > 0, "IN_DELETE_SELF")
    check(libc.inotify_add_watch(watch, os.fsencode(there), 0x100) > 0, "IN_CREATE")
    write(there + "/new", b"x")
    check(struct.unpack_from("iI", os.read(watch, 4096))[1] == 0x100, "the own host's changes")
    os.unlink(here + "/f")

    def told():
        try:
            return struct.unpack_from("iI", os.read(watch, 4096))[1] == 0x400
        except BlockingIOError:
            return False
    wait_until(told, 20, "the deletion is told")
    os.close(watch)
