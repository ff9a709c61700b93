#include "fs/fuse/inotify/file_use.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fs/fuse/frontend_internal.h"

/* After a takeover, the kernel may still resend the CREATE of a file that the store has. */
static bool has_resumed(struct frontend *f)
{
    return atomic_load(&f->caches.may_grant);
}

uint64_t file_use_known_slot(struct frontend *f)
{
    return has_resumed(f) ? open_files_known_slot(f->open_files) : 0;
}

bool file_use_is_writing(struct frontend *f, uint64_t ino)
{
    return open_files_have(f->open_files, ino, USE_WRITE) ||
           (open_files_are_incomplete(f->open_files) &&
            inode_refs_is_supposed(f->config.inodes, ino));
}

uint64_t file_use_version(struct frontend *f)
{
    return open_files_version(f->open_files) + has_resumed(f);
}

/* The kernel grants leases and NFS delegations without a request to the daemon. */
static bool has_lease(const struct frontend *f, uint64_t ino)
{
    char line[256], file[64];
    bool is_found = false;
    FILE *locks = fopen("/proc/locks", "re");
    if (!locks)
        return false;
    (void)snprintf(file, sizeof file, " 00:%02x:%" PRIu64 " ", f->device_minor, ino);
    while (!is_found && fgets(line, sizeof line, locks))
        is_found = strstr(line, file) && (strstr(line, " LEASE ") || strstr(line, " DELEG "));
    (void)fclose(locks);
    return is_found;
}

bool file_use_forbids_writers(struct frontend *f, uint64_t ino)
{
    struct open_files *t = f->open_files;
    bool is_open = open_files_have(t, ino, USE_READ) || open_files_have(t, ino, USE_WRITE);
    return open_files_have(t, ino, USE_EXECUTE) || (is_open && has_lease(f, ino));
}
