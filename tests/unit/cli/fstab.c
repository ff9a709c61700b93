/* The line of /etc/fstab: added or corrected once, and nothing else is touched. */
#include "mount-helper/fstab.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/limits.h"

#define ORDER "x-systemd.before=remote-fs.target"
#define OURS  "/var/lib/paxfs /srv/shared paxfs _netdev,nofail," ORDER " 0 0\n"

static char dir[] = "/tmp/paxfs-fstab-XXXXXX", path[64];

static void set_up(void)
{
    cr_assert(mkdtemp(dir));
    snprintf(path, sizeof path, "%s/fstab", dir);
}

static void tear_down(void)
{
    unlink(path);
    int rc = rmdir(dir);
    ASSERT(rc == 0); /* else something is left beside it */
}

TestSuite(fstab, .init = set_up, .fini = tear_down);

static void put(const char *text)
{
    FILE *file = fopen(path, "w");
    cr_assert(file);
    fputs(text, file);
    fclose(file);
}

static void expect(const char *text, const char *what)
{
    char found[4096] = "";
    FILE *file = fopen(path, "r");
    cr_assert(file);
    found[fread(found, 1, sizeof found - 1, file)] = '\0';
    fclose(file);
    cr_expect_str_eq(found, text, "%s: \"%s\" instead of \"%s\"", what, found, text);
}

Test(fstab, one_line_is_added_or_corrected_and_all_others_stay)
{
    static const struct {
        const char *what, *before, *options, *after;
        int result;
    } cases[] = {
        {"empty", "", NULL, OURS, FSTAB_ADDED},
        {"others", "# a comment\n\nUUID=1\t/ ext4  errors=remount-ro 0 1\n", NULL,
         "# a comment\n\nUUID=1\t/ ext4  errors=remount-ro 0 1\n" OURS, FSTAB_ADDED},
        {"no newline at the end", "proc /proc proc defaults 0 0", NULL,
         "proc /proc proc defaults 0 0\n" OURS, FSTAB_ADDED},
        {"there", "# x\n" OURS "# y\n", NULL, "# x\n" OURS "# y\n", FSTAB_RIGHT},
        {"a comment about it", "#" OURS, NULL, "#" OURS OURS, FSTAB_ADDED},
        {"another mount point", "# x\n/var/lib/paxfs /old paxfs _netdev,nofail 0 0\n# y\n", NULL,
         "# x\n" OURS "# y\n", FSTAB_CORRECTED},
        {"another state directory", "/old /srv/shared paxfs _netdev,nofail 0 0\n", NULL, OURS,
         FSTAB_CORRECTED},
        {"options that would stop the boot", "/var/lib/paxfs /srv/shared paxfs defaults 0 0\n",
         NULL, OURS, FSTAB_CORRECTED},
        {"own options are kept", "/var/lib/paxfs /srv/shared paxfs ro,nofail 0 0\n", NULL,
         "/var/lib/paxfs /srv/shared paxfs ro,nofail,_netdev," ORDER " 0 0\n", FSTAB_CORRECTED},
        {"given options", OURS, "timeo=30",
         "/var/lib/paxfs /srv/shared paxfs timeo=30,_netdev,nofail," ORDER " 0 0\n",
         FSTAB_CORRECTED},
        {"CRLF", "/var/lib/paxfs /srv/shared paxfs _netdev,nofail\r\n", NULL,
         "/var/lib/paxfs /srv/shared paxfs _netdev,nofail," ORDER "\r\n", FSTAB_CORRECTED},
        {"three fields", "/var/lib/paxfs /srv/shared paxfs\r\n", NULL,
         "/var/lib/paxfs /srv/shared paxfs _netdev,nofail," ORDER "\r\n", FSTAB_CORRECTED},
        {"a return inside", "/var/lib/paxfs /srv/shared paxfs _netdev,nofail\r,nofail 0 0\n", NULL,
         "/var/lib/paxfs /srv/shared paxfs _netdev,nofail,nofail," ORDER " 0 0\n", FSTAB_CORRECTED},
        {"spelling", " /var/lib//paxfs/\t/srv/./shared/  fuse.paxfs\tx-a=b\\040c 1 2 # why\n", NULL,
         " /var/lib//paxfs/\t/srv/./shared/  fuse.paxfs\tx-a=b\\040c,_netdev,nofail," ORDER
         " 1 2 # why\n",
         FSTAB_CORRECTED},
        {"a remount", OURS, "remount,x-a=b c",
         "/var/lib/paxfs /srv/shared paxfs x-a=b\\040c,_netdev,nofail," ORDER " 0 0\n",
         FSTAB_CORRECTED},
        {"incomplete lines", "one\r\n\r\none two\n", NULL, "one\r\n\r\none two\n" OURS,
         FSTAB_ADDED},
        {"something else, with a slash", "/dev/sdb1 /srv/shared/ ext4\n", NULL,
         "/dev/sdb1 /srv/shared/ ext4\n", -EEXIST},
        {"something else there", "/dev/sdb1 /srv/shared ext4 defaults 0 2\n", NULL,
         "/dev/sdb1 /srv/shared ext4 defaults 0 2\n", -EEXIST},
        {"two that could be meant",
         "/var/lib/paxfs /old paxfs ro 0 0\n/old /srv/shared paxfs ro 0 0\n", NULL,
         "/var/lib/paxfs /old paxfs ro 0 0\n/old /srv/shared paxfs ro 0 0\n", -EMLINK},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        put(cases[i].before);
        int rc = fstab_update(path, "/var/lib/paxfs", "/srv/shared", cases[i].options);
        cr_expect_eq(rc, cases[i].result, "%s: %d", cases[i].what, rc);
        expect(cases[i].after, cases[i].what);
        if (rc < 0)
            continue;
        rc = fstab_update(path, "/var/lib/paxfs", "/srv/shared", cases[i].options);
        cr_expect_eq(rc, FSTAB_RIGHT, "%s: again: %d", cases[i].what, rc);
        expect(cases[i].after, "again");
    }
}

Test(fstab, names_with_spaces_are_found_again)
{
    put("");
    cr_expect_eq(fstab_update(path, "/var/lib/my paxfs", "/srv/our files", NULL), FSTAB_ADDED);
    expect("/var/lib/my\\040paxfs /srv/our\\040files paxfs _netdev,nofail," ORDER " 0 0\n",
           "spaces");
    cr_expect_eq(fstab_update(path, "/var/lib/my paxfs", "/srv/our files", NULL), FSTAB_RIGHT);
}

Test(fstab, owner_mode_and_a_link_to_it_stay)
{
    struct stat st;
    char link[80];
    put("");
    cr_assert_eq(chmod(path, 0640), 0);
    cr_assert_eq(chown(path, 12, 34), 0);
    snprintf(link, sizeof link, "%s/link", dir);
    cr_assert_eq(symlink("fstab", link), 0);
    cr_expect_eq(fstab_update(link, "/var/lib/paxfs", "/srv/shared", NULL), FSTAB_ADDED);
    cr_assert_eq(lstat(link, &st), 0);
    cr_expect(S_ISLNK(st.st_mode), "the link is a file now");
    cr_assert_eq(stat(path, &st), 0);
    cr_expect_eq(st.st_mode & 07777, 0640);
    cr_expect(st.st_uid == 12 && st.st_gid == 34);
    expect(OURS, "through a link");
    unlink(link);
}

Test(fstab, one_that_is_not_there_is_made)
{
    struct stat st;
    cr_expect_eq(fstab_update(path, "/var/lib/paxfs", "/srv/shared", NULL), FSTAB_ADDED);
    expect(OURS, "made");
    cr_assert_eq(stat(path, &st), 0);
    cr_expect_eq(st.st_mode & 07777, 0644);
}

Test(fstab, several_at_once_lose_nothing)
{
    enum { WRITERS = 8 };
    char state[32], at[32], text[4096] = "";
    put("proc /proc proc defaults 0 0\n");
    for (int i = 0; i < WRITERS; i++) {
        snprintf(state, sizeof state, "/state%d", i);
        snprintf(at, sizeof at, "/at%d", i);
        if (fork() == 0)
            _exit(fstab_update(path, state, at, NULL) == FSTAB_ADDED ? 0 : 1);
    }
    for (int status, i = 0; i < WRITERS; i++)
        cr_expect(wait(&status) > 0 && status == 0, "one has failed");
    FILE *file = fopen(path, "r");
    cr_assert(file);
    text[fread(text, 1, sizeof text - 1, file)] = '\0';
    fclose(file);
    cr_expect(strstr(text, "/proc") == text + 5, "%s", text);
    for (int i = 0; i < WRITERS; i++) {
        snprintf(state, sizeof state, "\n/state%d /at%d ", i, i);
        cr_expect(strstr(text, state), "%s has no%s", text, state);
    }
}

Test(fstab, the_options_come_from_the_entry_that_fits_best)
{
    char options[64];
    put("/b /mnt paxfs rw,noauto\n/a /other paxfs nodev\n/a /mnt paxfs ro\n");
    cr_expect(fstab_options(path, "/a", "/mnt", options, sizeof options));
    cr_expect_str_eq(options, "ro");
    cr_expect(fstab_options(path, "/moved", "/other", options, sizeof options));
    cr_expect_str_eq(options, "nodev");
    cr_expect(!fstab_options(path, "/c", "/none", options, sizeof options) && !options[0]);
}
