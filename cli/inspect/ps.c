/* cli/inspect/ps.c: `paxfs ps`: which file operations wait on this host's mount, and
 * for whom.
 */
#include "cli/common/commands.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "cli/common/asking.h"
#include "cli/common/print.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/inspect/render_waits.h"
#include "cli/common/usage.h"

static const char usage[] =
    "usage: paxfs ps [--state DIR|MNT] [--json]\n"
    "List the blocked file operations on this host's mount, with the age and the cause of each "
    "wait.\n"
    "exit 0 on success, even if no operation is blocked; 1 if the daemon does not respond\n";

enum { FDS_MAX = 1024 }; /* looked at, of one process */

/* The inodes that earlier searches have seen, by descriptor. Threads share their descriptors, and a
 * full search for each of hundreds of threads would take seconds. */
static uint64_t seen_inodes[FDS_MAX];

/* ---- what /proc knows of the caller: nothing of it asks the mount, which may hang ---- */

static void read_name(uint64_t pid, char *out, size_t room)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%" PRIu64 "/comm", pid);
    FILE *f = pid ? fopen(path, "re") : NULL;
    if (!f || !fgets(out, (int)room, f))
        out[0] = '\0';
    out[strcspn(out, "\n")] = '\0';
    if (f)
        fclose(f);
}

/* The path, below @mount, of the descriptor @name if it is of @ino. */
static bool is_open_as(int fds, const char *name, const char *mount, uint64_t ino, char *out)
{
    struct statx status;
    size_t size = strlen(mount);
    ssize_t length = readlinkat(fds, name, out, PATH_MAX - 1);
    if (length <= (ssize_t)size || memcmp(out, mount, size) != 0 || out[size] != '/')
        return false;
    out[length] = '\0';
    if (statx(fds, name, AT_STATX_DONT_SYNC, STATX_INO, &status) < 0)
        return false;
    unsigned long fd = strtoul(name, NULL, 10);
    if (fd < FDS_MAX)
        seen_inodes[fd] = status.stx_ino;
    if (status.stx_ino != ino)
        return false;
    memmove(out, out + size, (size_t)length - size + 1);
    return true;
}

/* The path of a file that the caller has open: the state knows none. */
static bool find_path(uint64_t pid, const char *mount, uint64_t ino, char *out)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%" PRIu64 "/fd", pid);
    DIR *dir = pid && mount[0] ? opendir(path) : NULL;
    struct dirent *entry;
    bool found = false;
    for (int fd = 0; dir && ino && !found && fd < FDS_MAX; fd++) {
        if (seen_inodes[fd] != ino)
            continue;
        snprintf(path, sizeof path, "%d", fd);
        found = is_open_as(dirfd(dir), path, mount, ino, out);
    }
    char other[PATH_MAX];
    const bool must_search = dir && !found; /* to the end, for the sake of the other threads */
    for (int i = 0; must_search && i < FDS_MAX && (entry = readdir(dir)); i++)
        found |= is_open_as(dirfd(dir), entry->d_name, mount, ino, found ? other : out);
    if (dir)
        closedir(dir);
    return found;
}

/* ---- the answer, with that ---- */

static void pack_wait(struct buffer *b, const msgpack_object *wait, const char *mount)
{
    char text[PATH_MAX], command[64];
    uint64_t pid = admin_get_u64(wait, "pid", 0), ino = admin_get_u64(wait, "inode", 0);
    read_name(pid, command, sizeof command);
    pack_map(b, 9);
    pack_key_text(b, "operation", admin_get_text(wait, "operation", text, sizeof text, "-"));
    pack_key_u64(b, "inode", ino);
    if (admin_get_text(wait, "path", text, sizeof text, "")[0])
        pack_key_text(b, "path", text);
    else if (find_path(pid, mount, ino, text))
        pack_key_name(b, "path", text);
    else
        pack_key_text(b, "path", NULL);
    pack_key_u64(b, "pid", pid);
    pack_key_name(b, "command", command);
    pack_key_u64(b, "age_ms", admin_get_u64(wait, "age_ms", 0));
    pack_key_text(b, "cause", admin_get_text(wait, "cause", text, sizeof text, "-"));
    pack_key_text(b, "waits_for", admin_get_text(wait, "waits_for", text, sizeof text, "-"));
    uint64_t slot = admin_get_u64(wait, "slot", 0);
    pack_text(b, "slot");
    if (slot)
        pack_u64(b, slot);
    else
        pack_nil(b);
}

static void pack_waits(struct buffer *b, const msgpack_object *answer)
{
    char mount[PATH_MAX];
    const msgpack_object_array *waits = admin_get_array(answer, "waits");
    admin_get_text(answer, "mount", mount, sizeof mount, "");
    pack_map(b, 3);
    if (mount[0])
        pack_key_name(b, "mount", mount);
    else
        pack_key_text(b, "mount", NULL);
    pack_key_u64(b, "count", admin_get_u64(answer, "count", waits->size));
    pack_text(b, "waits");
    pack_array(b, waits->size);
    for (uint32_t i = 0; i < waits->size; i++)
        pack_wait(b, &waits->ptr[i], mount);
}

int command_ps(int argc, char **argv)
{
    const char *state = NULL;
    bool json = false;
    char state_dir[PATH_MAX];
    struct admin_response response;
    struct buffer waits = {0};
    const struct argument options[] = {
        {"state", .text = &state}, {"json", .flag = &json}, {"help", 'h', .print = usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    usage_end(argc, argv, EXIT_FAILED);
    if (locate_state_dir(state, state_dir) < 0 || asking_call(state_dir, "ps", NULL, &response) < 0)
        return EXIT_FAILED;
    pack_waits(&waits, &response.result);
    admin_response_deinit(&response);
    int rc = print_packed(stdout, &waits, json ? print_json : render_waits);
    if (rc < 0)
        complain("ps: out of memory; try again");
    return rc < 0 ? EXIT_FAILED : EXIT_FINE;
}
