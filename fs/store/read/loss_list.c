#include "fs/store/read/loss_list.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "fs/store/reader.h"
#include "fs/store/records/record.h"

enum {
    RECORD_VERSION = 1,
    ENTRY_SIZE_MAX = 1 + MEMBER_NAME_MAX + 4 * 8 + 1,
    RECORD_SIZE_MAX = 2 + LOSSES_MAX * ENTRY_SIZE_MAX,
};

static const char record_key[] = "losses";

static MDB_val losses_key(void)
{
    return record_val(record_key, sizeof record_key - 1);
}

struct loss *loss_list_find(struct loss_list *list, const struct loss *loss)
{
    for (uint32_t i = 0; i < list->count; i++) {
        struct loss *entry = &list->losses[i];
        if (entry->generation == loss->generation && entry->time_ns == loss->time_ns &&
            strcmp(entry->host, loss->host) == 0)
            return entry;
    }
    return NULL;
}

bool loss_list_append(struct loss_list *list, const struct loss *loss)
{
    for (uint32_t i = 0; i < list->count && list->count == LOSSES_MAX; i++) {
        if (!list->losses[i].is_closed)
            continue;
        list->count--;
        memmove(&list->losses[i], &list->losses[i + 1], (list->count - i) * sizeof *loss);
    }
    if (list->count == LOSSES_MAX)
        return false;
    list->losses[list->count++] = *loss;
    return true;
}

static bool decode(MDB_val value, struct loss_list *list)
{
    struct cursor r = cursor_of(value.mv_data, value.mv_size);
    if (cursor_u8(&r) != RECORD_VERSION)
        return false;
    list->count = cursor_u8(&r);
    if (list->count > LOSSES_MAX)
        return false;
    for (uint32_t i = 0; i < list->count; i++) {
        struct loss *loss = &list->losses[i];
        uint8_t size = cursor_u8(&r);
        const uint8_t *host = cursor_bytes(&r, size);
        if (!host || size > MEMBER_NAME_MAX)
            return false;
        *loss = (struct loss){0};
        memcpy(loss->host, host, size);
        loss->generation = cursor_u64(&r);
        loss->time_ns = cursor_u64(&r);
        loss->changes = cursor_u64(&r);
        loss->slot = cursor_u64(&r);
        loss->is_closed = cursor_u8(&r);
    }
    return cursor_done(&r);
}

int loss_list_read(const struct store *s, MDB_txn *txn, struct loss_list *list)
{
    MDB_val value;
    int rc = record_get(s, txn, DB_META, losses_key(), &value);
    if (rc == 0 && !decode(value, list))
        rc = -EBADMSG;
    if (rc)
        list->count = 0;
    return rc == -ENOENT ? 0 : rc;
}

int store_losses(const struct store_reader *reader, struct loss_list *list)
{
    return loss_list_read(reader->s, reader->txn, list);
}

int loss_list_write(struct store *s, const struct loss_list *list)
{
    uint8_t bytes[RECORD_SIZE_MAX];
    struct writer w = writer_of(bytes, sizeof bytes);
    write_u8(&w, RECORD_VERSION);
    write_u8(&w, (uint8_t)list->count);
    for (uint32_t i = 0; i < list->count; i++) {
        const struct loss *loss = &list->losses[i];
        size_t size = strlen(loss->host);
        write_u8(&w, (uint8_t)size);
        write_bytes(&w, loss->host, size);
        write_u64(&w, loss->generation);
        write_u64(&w, loss->time_ns);
        write_u64(&w, loss->changes);
        write_u64(&w, loss->slot);
        write_u8(&w, loss->is_closed);
    }
    ASSERT(!w.failed);
    return record_put(s, DB_META, losses_key(), record_val(bytes, w.size));
}
