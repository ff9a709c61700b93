/* fs/mirror/mirror.h on a local disk. The trees are compared as tar archives. */
#include "fs/mirror/mirror.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/xattr.h>
#include <unistd.h>

static char top[] = "/tmp/paxfs-mirror-XXXXXX", message[MIRROR_MESSAGE_SIZE];

static void shell(const char *script)
{
    cr_assert_eq(system(script), 0, "failed: %s", script); /* NOLINT(cert-env33-c) */
}

static void set_up(void)
{
    cr_assert(mkdtemp(top) && chdir(top) == 0 && setenv("TOP", top, 1) == 0);
    shell("mkdir s t && cd s && mkdir -p d/e ro && seq 200000 >large && echo 1 >d/a && "
          "ln d/a d/e/b && echo 2 >ro/f && chmod 555 ro ro/f && ln -s d/a link && mkfifo fifo && "
          "truncate -s 4M sparse && echo x >>sparse && truncate -s 8M sparse && "
          "echo 3 >x && cp -p x y");
}

static void tear_down(void)
{
    shell("chmod -R u+rwx \"${TOP:?}\" && rm -r \"$TOP\"");
}

TestSuite(mirror, .init = set_up, .fini = tear_down);

static int mirror(const char *from)
{
    int source = open(from, O_PATH), target = open("t", O_PATH);
    int rc = mirror_directory(source, target, message);
    close(source);
    close(target);
    return rc;
}

static void mirror_and_compare(void)
{
    cr_assert_eq(mirror("s"), 0, "%s", message);
    shell("for d in s t; do tar -C $d -cf $d.tar --sort=name --format=posix --xattrs "
          "--pax-option=exthdr.name=x,delete=atime,delete=ctime . || exit; done; "
          "cmp s.tar t.tar && test $(stat -c %b t/sparse) -lt 1024");
}

Test(mirror, fills_an_empty_directory_and_then_changes_nothing)
{
    cr_assert(setxattr("s/large", "user.a", "1", 1, 0) == 0 || errno == EOPNOTSUPP);
    mirror_and_compare();
    shell("find t -printf '%p %i %C@\\n' >before");
    mirror_and_compare();
    shell("find t -printf '%p %i %C@\\n' | cmp - before");
}

Test(mirror, finds_other_data_behind_the_same_size_and_mtime)
{
    mirror_and_compare();
    shell("echo X | dd of=t/large bs=1 seek=700000 conv=notrunc status=none && "
          "dd if=/dev/zero of=t/sparse bs=1M count=2 conv=notrunc status=none && "
          "touch -r s/large t/large && touch -r s/sparse t/sparse");
    mirror_and_compare();
}

Test(mirror, restores_types_sizes_and_hard_links)
{
    mirror_and_compare();
    shell("cd t && ln -f x y && rm d/e/b link fifo && cp -p d/a d/e/b && mkdir -p link/deep && "
          "touch fifo link/deep/f && echo more >>large && truncate -s 1 sparse && "
          "chmod u+w ro && rm -f ro/f && chmod u-w ro");
    mirror_and_compare();
}

Test(mirror, changes_nothing_outside_the_target)
{
    shell("mkdir out && echo mine >out/a && ln -s ../out t/d && ln -s ../out/a t/x && "
          "ln out/a t/large");
    mirror_and_compare();
    shell("test \"$(ls out) $(cat out/a)\" = 'a mine'");
}

Test(mirror, removes_nothing_if_the_source_is_no_directory)
{
    shell("touch t/kept");
    cr_assert_eq(mirror("s/large"), -ENOTDIR);
    cr_assert(strstr(message, "cannot read") && access("t/kept", F_OK) == 0);
}

/* Runs @change on an equal target, and then lets the mirror fail in the middle of `large`. */
static void check_failure_keeps_file(const char *change)
{
    struct rlimit limit;
    mirror_and_compare();
    shell(change);
    shell("cp t/large before && ls -A t >names");
    cr_assert(signal(SIGXFSZ, SIG_IGN) != SIG_ERR && getrlimit(RLIMIT_FSIZE, &limit) == 0);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &(struct rlimit){500000, limit.rlim_max}), 0);
    int rc = mirror("s");
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    cr_assert_eq(rc, -EFBIG);
    shell("cmp t/large before && ls -A t | cmp - names");
    mirror_and_compare();
}

Test(mirror, a_failure_keeps_a_rewritten_file)
{
    check_failure_keeps_file("seq 5 300000 >t/large");
}

Test(mirror, a_failure_keeps_a_file_with_several_names)
{
    check_failure_keeps_file("echo new >t/large && ln t/large outside");
}
