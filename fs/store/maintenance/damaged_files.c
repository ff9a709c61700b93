#include "fs/store/maintenance/damaged_files.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/store/chunk.h"
#include "fs/store/inode.h"
#include "fs/store/read/name_query.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "fs/store/records/chunk_reference.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/map.h"

enum { STEP_RECORDS = 4096 }; /* in one read transaction, which keeps pages from being reused */

/* The data of a file in the snapshot of @slot, or of a live file if that is 0. */
struct owner {
    uint64_t data, slot;
};

struct search {
    struct store *store;
    struct lost_set *lost;
    const _Atomic bool *is_cancelled;
    struct damaged_files *files;
    uint64_t stubs; /* among the lost chunks */
    bool has_saved; /* one of them is under SAVED_CHUNKS_ID */
    uint32_t owner_count, reference_count;
    struct owner owners[DAMAGED_FILES_MAX];
    uint64_t references[DAMAGED_FILES_MAX]; /* the saved chunks that refer to lost ones */
};

static int begin_read(const struct search *f, struct store_reader **r)
{
    return atomic_load(f->is_cancelled) ? -ECANCELED : store_look(f->store, r);
}

/* ---- scans ---- */

/* Returns false at the end of the records that it wants. */
typedef bool visitor(struct search *f, MDB_val key, const struct record *record);

/* Advances @next. Returns -ENOENT at the end. */
static int scan_step(struct search *f, const struct store_reader *r, enum db db,
                     struct history_key *next, visitor *visit)
{
    struct record_cursor cursor;
    int rc = record_cursor_open(r->s, r->txn, db, &cursor);
    if (rc)
        return rc;
    MDB_val key = history_val(next);
    struct record record;
    rc = record_cursor_peek(r->s, &cursor, db, &key, &record, MDB_SET_RANGE);
    for (int i = 0; rc == 0 && i < STEP_RECORDS; i++)
        rc = visit(f, key, &record) ? record_cursor_peek(r->s, &cursor, db, &key, &record, MDB_NEXT)
                                    : -ENOENT;
    if (rc == 0) {
        next->size = key.mv_size;
        memcpy(next->bytes, key.mv_data, key.mv_size);
    }
    record_cursor_close(&cursor);
    return rc;
}

static int scan(struct search *f, enum db db, struct history_key next, visitor *visit)
{
    struct store_reader *r;
    int rc = 0;
    while (rc == 0 && (rc = begin_read(f, &r)) == 0) {
        rc = scan_step(f, r, db, &next, visit);
        store_look_end(r);
    }
    return rc == -ENOENT ? 0 : rc;
}

static int scan_chunks(struct search *f, visitor *visit)
{
    return scan(f, DB_CHUNKS, (struct history_key){.size = CHUNK_KEY_SIZE}, visit);
}

/* ---- the chunks ---- */

/* A bad sector also destroys the header of its page, without which LMDB cannot copy the store. */
static void restore_headers(const struct store_reader *r, struct body body)
{
    struct iovec pieces[BODY_PIECES_MAX];
    if (body.number == 0 || body_find(r->s, r->txn, body, pieces, nullptr))
        return;
    for (size_t i = 0; i < body_piece_count(body.size); i++)
        (void)map_restore_header(r->s, record_val(pieces[i].iov_base, pieces[i].iov_len));
}

static bool is_still_lost(struct search *f, const struct store_reader *r, struct chunk_position at)
{
    const struct damaged name = damage_of_chunk(at);
    MDB_val key = record_val(name.key, name.key_size);
    MDB_val value;
    struct record chunk;
    int rc = record_peek(r->s, r->txn, DB_CHUNKS, key, &chunk);
    if (rc)
        return rc != -ENOENT;
    f->stubs += chunk.is_stub;
    restore_headers(r, chunk.body);
    return record_get(r->s, r->txn, DB_CHUNKS, key, &value) || chunk_is_lost(r->s, value);
}

static void add_owner(struct search *f, struct owner owner)
{
    for (uint32_t i = 0; i < f->owner_count; i++)
        if (f->owners[i].data == owner.data && f->owners[i].slot == owner.slot)
            return;
    if (f->owner_count < DAMAGED_FILES_MAX)
        f->owners[f->owner_count++] = owner;
    else
        f->files->has_more = true;
}

static void add_chunk(struct search *f, struct chunk_position chunk)
{
    if (chunk.data == SAVED_CHUNKS_ID)
        f->has_saved = true;
    else
        add_owner(f, (struct owner){.data = chunk.data});
}

static int check_chunks(struct search *f)
{
    size_t count;
    struct chunk_position *chunks = lost_set_list(f->lost, &count);
    struct store_reader *r;
    int rc = 0;
    for (size_t i = 0; i < count && (rc = begin_read(f, &r)) == 0; i++) {
        if (is_still_lost(f, r, chunks[i]))
            add_chunk(f, chunks[i]);
        else
            lost_set_remove(f->lost, chunks[i]);
        store_look_end(r);
    }
    free(chunks);
    return rc;
}

static bool visit_stub(struct search *f, MDB_val key, const struct record *record)
{
    if (record->is_stub) {
        lost_set_add(f->lost, record_key_read_position(key));
        add_chunk(f, record_key_read_position(key));
    }
    return true;
}

static int find_other_stubs(struct search *f)
{
    struct store_reader *r;
    struct meta meta;
    int rc = begin_read(f, &r);
    if (rc)
        return rc;
    rc = store_meta_read(r->s, r->txn, &meta);
    store_look_end(r);
    return rc || meta.stubs <= f->stubs ? rc : scan_chunks(f, visit_stub);
}

/* ---- the owners of saved and shared chunks ---- */

static bool is_lost_number(const struct search *f, uint64_t number)
{
    for (uint32_t i = 0; i < f->reference_count; i++)
        if (f->references[i] == number)
            return true;
    return lost_set_has(f->lost, (struct chunk_position){SAVED_CHUNKS_ID, number});
}

static bool visit_reference(struct search *f, MDB_val key, const struct record *record)
{
    struct chunk_reference ref;
    if (!chunk_reference_decode(record->bytes, record->size, &ref) ||
        !is_lost_number(f, ref.number))
        return true;
    const struct chunk_position at = record_key_read_position(key);
    if (at.data != SAVED_CHUNKS_ID)
        add_chunk(f, at);
    else if (f->reference_count < DAMAGED_FILES_MAX)
        f->references[f->reference_count++] = at.index;
    else
        f->files->has_more = true;
    return true;
}

static bool visit_version(struct search *f, MDB_val key, const struct record *record)
{
    const uint8_t *bytes = key.mv_data;
    struct version v;
    if (key.mv_size != VERSION_HEAD + CHUNK_KEY_SIZE + VERSION_TAIL ||
        bytes[0] != HISTORY_VERSION || bytes[1] != DB_CHUNKS)
        return false;
    if (past_decode(DB_CHUNKS, record_val(record->bytes, record->size), &v) == 0 && !v.is_absent &&
        is_lost_number(f, record_key_read_u64(v.value.mv_data)))
        add_owner(f, (struct owner){record_key_read_u64(bytes + VERSION_HEAD),
                                    record_key_read_u64(bytes + key.mv_size - sizeof v.slot)});
    return true;
}

static int find_other_owners(struct search *f)
{
    const struct history_key first = {VERSION_HEAD, {HISTORY_VERSION, DB_CHUNKS}};
    int rc = scan_chunks(f, visit_reference);
    return rc ? rc : scan(f, DB_HISTORY, first, visit_version);
}

/* ---- the files ---- */

/* A data ID is the number of its inode, unless the file was emptied while it was large. */
static int find_inode(const struct search *f, struct store_reader *r, uint64_t data, uint64_t *ino)
{
    struct inode inode;
    *ino = data;
    int rc = inode_read(r->s, r->txn, data, &inode);
    if (rc != -ENOENT)
        return rc == 0 && inode.data != data ? -ENOENT : rc;
    for (*ino = FS_ROOT_INO; !atomic_load(f->is_cancelled); ++*ino) {
        int64_t found = store_inodes(r, *ino, ino, 1);
        if (found <= 0)
            return found == 0 ? -ENOENT : (int)found;
        rc = inode_read(r->s, r->txn, *ino, &inode);
        if (rc || inode.data == data)
            return rc;
    }
    return -ECANCELED;
}

/* A path that grows towards the root, from the end of `text`. */
struct path {
    const struct search *search;
    uint64_t ino; /* whose name comes next; 0 if the search has failed */
    size_t start;
    char text[PATH_MAX];
};

static bool prepend_name(void *context, uint64_t ino, const struct fs_event_name *name)
{
    struct path *p = context;
    if (atomic_load(p->search->is_cancelled) || (ino == p->ino && name->size >= p->start)) {
        p->ino = 0;
        return true;
    }
    if (ino != p->ino)
        return false;
    p->start -= name->size + 1;
    p->text[p->start] = '/';
    memcpy(p->text + p->start + 1, name->text, name->size);
    p->ino = name->parent;
    return true;
}

static void find_path(const struct search *f, struct store_reader *r, struct damaged_file *file)
{
    struct path p = {.search = f, .ino = file->ino, .start = PATH_MAX - 1};
    while (p.ino != FS_ROOT_INO) {
        struct name_location at;
        if (store_locate_names(r, p.ino, &at) || at.count == 0)
            return;
        struct name_scan names = {.directory = at.directory, .continues = at.directory == 0};
        if (store_scan_names(r, &names, prepend_name, &p) != 1 || p.ino == 0)
            return;
    }
    memcpy(file->path, p.text + p.start, PATH_MAX - p.start);
}

/* Returns -ENOENT if the data or its snapshot only waits to be freed. */
static int describe(const struct search *f, struct store_reader *r, struct owner owner,
                    struct damaged_file *file)
{
    struct tree_snapshot snapshot = {};
    struct tree_snapshot_view view;
    int rc = owner.slot ? store_snapshot_by_slot(r, owner.slot, &snapshot) : 0;
    if (rc)
        return rc;
    if (owner.slot)
        r = store_snapshot_view(r, &snapshot, &view);
    *file = (struct damaged_file){};
    memcpy(file->snapshot, snapshot.name, sizeof file->snapshot);
    rc = find_inode(f, r, owner.data, &file->ino);
    if (rc == 0)
        find_path(f, r, file);
    return rc;
}

static int describe_all(struct search *f)
{
    struct store_reader *r;
    int rc = 0;
    for (uint32_t i = 0; i < f->owner_count && (rc = begin_read(f, &r)) == 0; i++) {
        f->files->count += describe(f, r, f->owners[i], &f->files->list[f->files->count]) == 0;
        store_look_end(r);
    }
    return rc;
}

int damaged_files_find(struct store *s, const _Atomic bool *is_cancelled,
                       struct damaged_files *files)
{
    struct search f = {
        .store = s, .lost = damage_lost_chunks(s), .is_cancelled = is_cancelled, .files = files};
    files->count = 0;
    files->has_more = false;
    int rc = check_chunks(&f);
    if (rc == 0)
        rc = find_other_stubs(&f);
    if (rc == 0 && f.has_saved)
        rc = find_other_owners(&f);
    int described = describe_all(&f);
    return rc ? rc : described;
}
