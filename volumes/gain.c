/* volumes/gain.c: predicts how much space a deletion frees, from the daemon's figures in
 * node/quota/restore_room.h. Data that a snapshot or another file shares does not count. */
#include "volumes/volume_internal.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "fs/store/space.h"

enum { DEPTH_MAX = 32 }; /* deeper files do not count, because each level needs a descriptor */

int gain_needed(struct volume_job *j, uint64_t *excess, bool *is_held)
{
    struct admin_response response;
    if (requests_call(j, "restore_room", NULL, &response) < 0)
        return -1;
    uint64_t limit = admin_get_u64(&response.result, "limit_bytes", 0);
    uint64_t used = admin_get_u64(&response.result, "used_bytes", 0);
    *is_held = admin_get_bool(&response.result, "held", false);
    admin_response_deinit(&response);
    *excess = limit && used > limit ? used - limit : 0;
    return 0;
}

bool gain_is_left_to_daemon(struct volume_job *j, uint64_t wanted)
{
    struct admin_response response;
    if (requests_call(j, "restore_room", nullptr, &response) < 0)
        return true; /* a doubt must not cost a volume */
    const bool is_left =
        admin_get_u64(&response.result, "free_before_purge_bytes", UINT64_MAX) < wanted;
    admin_response_deinit(&response);
    return is_left;
}

int gain_of_inode(struct volume_job *j, const struct stat *st, uint64_t enough, uint64_t *freed)
{
    uint64_t start = 0;
    *freed = 0;
    do {
        struct admin_response response;
        struct buffer params = {0};
        pack_map(&params, 3);
        pack_key_u64(&params, "inode", st->st_ino);
        pack_key_u64(&params, "start", start);
        pack_key_u64(&params, "end", S_ISREG(st->st_mode) ? (uint64_t)st->st_size : 0);
        if (requests_call(j, "restore_room", &params, &response) < 0)
            return -1;
        if (start == 0 && admin_get_bool(&response.result, "new", false))
            *freed += SPACE_INODE;
        *freed += admin_get_u64(&response.result, "freed_bytes", 0) +
                  admin_get_u64(&response.result, "freed_shared_bytes", 0);
        start = admin_get_u64(&response.result, "next", 0);
        admin_response_deinit(&response);
    } while (start && *freed < enough);
    return 0;
}

static int add_tree(struct volume_job *j, int dir, unsigned depth, struct volume_gain *gain);

/* All names of a file are in one volume, because a hard link cannot leave its quota. */
static int add_entry(struct volume_job *j, int dir, const char *name, unsigned depth,
                     struct volume_gain *gain)
{
    struct stat st;
    uint64_t freed;
    if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) < 0 || st.st_dev != j->device)
        return 0;
    if (job_check_wanted(j) < 0 || gain_of_inode(j, &st, gain->enough, &freed) < 0)
        return -1;
    uint64_t names = S_ISDIR(st.st_mode) || st.st_nlink == 0 ? 1 : st.st_nlink;
    gain->freed += freed / names;
    gain->examined += (uint64_t)st.st_blocks * 512 / names;
    if (!S_ISDIR(st.st_mode) || depth == DEPTH_MAX)
        return 0;
    int inner = directory_open(dir, name);
    int rc = add_tree(j, inner, depth + 1, gain);
    directory_close(inner);
    return rc;
}

static int add_tree(struct volume_job *j, int dir, unsigned depth, struct volume_gain *gain)
{
    struct directory_names list;
    int rc = 0;
    (void)directory_list(dir, &list); /* unreadable files do not count */
    for (size_t i = 0; rc == 0 && i < list.count && gain->freed < gain->enough; i++)
        rc = add_entry(j, dir, list.names[i], depth, gain);
    free(list.names);
    return rc;
}

int gain_of_bin(struct volume_job *j, const struct volume_bin *bin, struct volume_gain *gain)
{
    struct stat st;
    uint64_t freed = 0;
    if (fstat(bin->dir, &st) == 0 && gain_of_inode(j, &st, 0, &freed) < 0)
        return -1;
    /* A filesystem snapshot that holds the bin also holds all of its files. */
    return freed ? add_tree(j, bin->entry.data, 0, gain) : 0;
}
