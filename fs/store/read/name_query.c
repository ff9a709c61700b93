#include "fs/store/read/name_query.h"

#include <errno.h>

#include "base/assert.h"
#include "fs/store/dirent.h"
#include "fs/store/inode.h"
#include "fs/store/reader.h"
#include "fs/store/records/record.h"

int store_locate_names(struct store_reader *r, uint64_t ino, struct name_location *out)
{
    struct inode inode;
    ASSERT(r->is_open);
    *out = (struct name_location){.count = 0};
    int rc = inode_read(r->s, r->txn, ino, &inode);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    if (ino != FS_ROOT_INO && inode.attr.nlink > 0)
        *out = (struct name_location){inode_is_dir(&inode) ? 1 : inode.attr.nlink, inode.parent};
    return 0;
}

struct visit {
    struct name_scan *scan;
    bool (*each)(void *context, uint64_t ino, const struct fs_event_name *name);
    void *context;
    bool is_stopped;
};

static int visit_entry(void *context, const struct dirent *d, const char *name, size_t size)
{
    struct visit *v = context;
    v->scan->cookie = d->cookie;
    v->is_stopped = v->each(v->context, d->ino,
                            &(struct fs_event_name){v->scan->directory, name, (uint32_t)size});
    return v->is_stopped;
}

/* Advances @scan to the next directory that has entries. 0, -ENOENT or -errno. */
static int next_directory(struct store_reader *r, struct name_scan *scan)
{
    uint8_t first[sizeof scan->directory];
    record_key_u64(first, scan->directory + 1);
    MDB_val key = record_val(first, sizeof first), value;
    struct record_cursor cursor;
    int rc = record_cursor_open(r->s, r->txn, DB_COOKIES, &cursor);
    if (rc)
        return rc;
    rc = record_cursor_get(r->s, &cursor, DB_COOKIES, &key, &value, MDB_SET_RANGE);
    if (rc == 0)
        *scan = (struct name_scan){record_key_read_u64(key.mv_data), 0, true};
    record_cursor_close(&cursor);
    return rc;
}

int store_scan_names(struct store_reader *r, struct name_scan *scan,
                     bool (*each)(void *context, uint64_t ino, const struct fs_event_name *name),
                     void *context)
{
    struct visit v = {scan, each, context, false};
    int rc;
    ASSERT(r->is_open);
    do {
        rc = dirent_walk(r->s, r->txn, scan->directory, scan->cookie, visit_entry, &v);
        if (rc || v.is_stopped || !scan->continues)
            return rc ? rc : v.is_stopped;
        rc = next_directory(r, scan);
    } while (rc == 0);
    return rc == -ENOENT ? 0 : rc;
}
