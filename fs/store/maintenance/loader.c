#include "fs/store/maintenance/loader.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/cursor.h"
#include "base/disk.h"
#include "fs/store/environment.h"
#include "fs/store/lmdb/guard.h"
#include "fs/store/maintenance/import.h"
#include "fs/store/maintenance/record_header.h"
#include "fs/store/records/local.h"
#include "fs/store/records/record.h"

#define BATCH_BYTES (4 * MIB)

static int begin(struct store *s, unsigned flags)
{
    int rc = store_errno(mdb_txn_begin(s->env, NULL, flags, &s->txn));
    if (rc == 0)
        guard_begin(s->txn);
    return rc;
}

static int write_back(const struct store *s)
{
    int fd;
    int rc = store_errno(mdb_env_get_fd(s->env, &fd));
    return rc ? rc : disk_write_back(fd, s->state_dir);
}

static int commit_and_begin(struct loader *l, unsigned flags)
{
    struct store *s = l->store;
    int rc = store_import_find_room(l->import, l->batch_bytes);
    if (rc)
        return rc;
    rc = store_errno(mdb_txn_commit(s->txn));
    s->txn = NULL;
    l->batch_bytes = 0;
    return rc ? rc : begin(s, flags);
}

static int format_file(const struct store *s)
{
    char path[PATH_MAX];
    int rc = environment_path(path, s, "data.mdb", NULL);
    if (rc)
        return rc;
    int fd = open(ANCHORED(path), O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    rc = format_write_empty(fd, FORMAT_PAGE_SIZE);
    close(fd);
    return rc;
}

int loader_open(struct loader *l, struct store_import *import)
{
    *l = (struct loader){.import = import, .store = store_new(store_import_directory(import))};
    if (!l->store)
        return -ENOMEM;
    for (unsigned table = 0; table < DUMP_TABLES; table++)
        l->expected[table] = LOADER_UNKNOWN;
    int rc = format_file(l->store);
    if (rc == 0)
        rc = environment_open(l->store, ".");
    if (rc == 0)
        rc = begin(l->store, 0);
    return rc ? rc : environment_open_dbs(l->store, MDB_CREATE);
}

int loader_create_local_tables(struct loader *l)
{
    struct store *s = l->store;
    MDB_dbi dbi;
    int code = 0;
    if (local_exists(s))
        return 0;
    for (unsigned table = DUMP_BODIES; code == 0 && table < DUMP_TABLES; table++)
        code = mdb_dbi_open(s->txn, environment_table_name(table), MDB_CREATE, &dbi);
    return code ? store_errno(code) : local_open(s);
}

int loader_count_bytes(struct loader *l, size_t size)
{
    l->batch_bytes += size;
    if (l->batch_bytes < BATCH_BYTES)
        return 0;
    int rc = commit_and_begin(l, 0);
    return rc ? rc : write_back(l->store);
}

int loader_put(struct loader *l, unsigned table, MDB_val key, MDB_val value)
{
    struct store *s = l->store;
    if (table == DUMP_COUNTS || table >= DUMP_TABLES || key.mv_size == 0 ||
        key.mv_size > PAGE_KEY_MAX)
        return -EBADMSG;
    int rc = l->filter ? l->filter(l->filter_context, table, key, &value) : 1;
    if (rc <= 0)
        return rc;
    rc = table >= DUMP_BODIES ? loader_create_local_tables(l) : 0;
    if (rc)
        return rc;
    size_t size = key.mv_size + value.mv_size;
    int code = mdb_put(s->txn, dump_dbi(s, table), &key, &value, MDB_APPEND);
    if (code == MDB_KEYEXIST) /* the key is out of order */
        code = mdb_put(s->txn, dump_dbi(s, table), &key, &value, MDB_NOOVERWRITE);
    if (code)
        return code == MDB_KEYEXIST ? -EEXIST : store_errno(code);
    l->loaded[table]++;
    return loader_count_bytes(l, size);
}

static int take_counts(struct loader *l, MDB_val value)
{
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    unsigned table = 1;
    while (table < DUMP_TABLES && c.left > 0)
        l->expected[table++] = cursor_u64(&c);
    if (!cursor_done(&c))
        return -EBADMSG;
    return table > DUMP_BODIES ? loader_create_local_tables(l) : 0;
}

int loader_put_frame(struct loader *l, const uint8_t *records, size_t size)
{
    struct cursor c = cursor_of(records, size);
    int rc = 0;
    while (rc == 0 && c.left > 0) {
        struct record_header h = record_header_read(&c);
        MDB_val key = record_val(cursor_bytes(&c, h.key_size), h.key_size);
        MDB_val value = record_val(cursor_bytes(&c, h.value_size), h.value_size);
        if (c.failed)
            return -EBADMSG;
        rc = h.table == DUMP_COUNTS ? take_counts(l, value) : loader_put(l, h.table, key, value);
    }
    return rc == -EEXIST ? -EBADMSG : rc;
}

int loader_finish(struct loader *l)
{
    return commit_and_begin(l, MDB_RDONLY);
}

void loader_close(struct loader *l)
{
    store_close(l->store);
    l->store = NULL;
}
