#include "fs/store/maintenance/damaged_files.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/store/chunk_internal.h"
#include "fs/store/inode.h"
#include "fs/store/read/name_query.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "fs/store/records/chunk_reference.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/map.h"

enum { STEP_RECORDS = 4096 }; /* in one read transaction, which keeps pages from being reused */

struct search {
    struct store *store;
    struct store_reader *fixed; /* the only state to read; nullptr: each step reads the latest */
    struct lost_set *lost;
    const _Atomic bool *is_cancelled;
    struct damaged_files *files;
    uint64_t stubs; /* among the lost chunks */
    bool has_saved; /* one of them is under SAVED_CHUNKS_ID */
    /* The places in files that have a lost chunk in some state, and the saved chunks that refer to
     * lost ones. */
    struct lost_set *places, *references;
};

static int begin_read(const struct search *f, struct store_reader **r)
{
    *r = f->fixed;
    if (atomic_load(f->is_cancelled))
        return -ECANCELED;
    return f->fixed ? 0 : store_look(f->store, r);
}

static void end_read(const struct search *f, struct store_reader *r)
{
    if (!f->fixed)
        store_look_end(r);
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
        end_read(f, r);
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
    if (!f->fixed)
        restore_headers(r, chunk.body);
    return record_get(r->s, r->txn, DB_CHUNKS, key, &value) || chunk_is_lost(r->s, value);
}

static void add_chunk(struct search *f, struct chunk_position chunk)
{
    if (chunk.data == SAVED_CHUNKS_ID)
        f->has_saved = true;
    else
        lost_set_add(f->places, chunk);
}

static int check_chunks(struct search *f)
{
    size_t count;
    struct chunk_position *chunks = lost_set_list(f->lost, &count);
    struct store_reader *r;
    int rc = !chunks && f->fixed && lost_set_totals(f->lost).count > 0 ? -ENOMEM : 0;
    for (size_t i = 0; i < count && (rc = begin_read(f, &r)) == 0; i++) {
        if (is_still_lost(f, r, chunks[i]))
            add_chunk(f, chunks[i]);
        else
            lost_set_remove(f->lost, chunks[i]);
        end_read(f, r);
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
    end_read(f, r);
    return rc || meta.stubs <= f->stubs ? rc : scan_chunks(f, visit_stub);
}

/* ---- the places of saved and shared chunks ---- */

static bool is_lost_number(const struct search *f, uint64_t number)
{
    const struct chunk_position saved = {SAVED_CHUNKS_ID, number};
    return lost_set_has(f->lost, saved) || lost_set_has(f->references, saved);
}

static bool visit_reference(struct search *f, MDB_val key, const struct record *record)
{
    struct chunk_reference ref;
    if (!chunk_reference_decode(record->bytes, record->size, &ref) ||
        !is_lost_number(f, ref.number))
        return true;
    const struct chunk_position at = record_key_read_position(key);
    lost_set_add(at.data == SAVED_CHUNKS_ID ? f->references : f->places, at);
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
        lost_set_add(f->places,
                     record_key_read_position(record_val(bytes + VERSION_HEAD, CHUNK_KEY_SIZE)));
    return true;
}

static int find_other_places(struct search *f)
{
    const struct history_key first = {VERSION_HEAD, {HISTORY_VERSION, DB_CHUNKS}};
    int rc = scan_chunks(f, visit_reference);
    return rc ? rc : scan(f, DB_HISTORY, first, visit_version);
}

/* ---- the files ---- */

/* The places of one data ID. */
struct file_data {
    const struct chunk_position *places;
    size_t count;
    uint64_t ino; /* 0 until it is found; a data ID never passes to another inode */
};

/* Finds the first inode at or after *@ino that exists, or with @is_saved, that has a version. */
static int seek_inode(struct store_reader *live, bool is_saved, uint64_t *ino)
{
    if (!is_saved) {
        const int64_t found = store_inodes(live, *ino, ino, 1);
        return found == 0 ? -ENOENT : found < 0 ? (int)found : 0;
    }
    uint8_t first[VERSION_HEAD + sizeof *ino] = {HISTORY_VERSION, DB_INODES};
    record_key_u64(first + VERSION_HEAD, *ino);
    MDB_val key = record_val(first, sizeof first);
    struct record_cursor cursor;
    struct record record;
    int rc = record_cursor_open(live->s, live->txn, DB_HISTORY, &cursor);
    if (rc)
        return rc;
    rc = record_cursor_peek(live->s, &cursor, DB_HISTORY, &key, &record, MDB_SET_RANGE);
    if (rc == 0 && (key.mv_size < sizeof first || memcmp(key.mv_data, first, VERSION_HEAD) != 0))
        rc = -ENOENT;
    if (rc == 0)
        *ino = record_key_read_u64((const uint8_t *)key.mv_data + VERSION_HEAD);
    record_cursor_close(&cursor);
    return rc;
}

/* The live files, or one snapshot. */
struct state {
    struct store_reader *live, *reader;
    const char *snapshot;
};

/* A snapshot cannot list its inodes, but each of them still exists or has a version. */
static int scan_inodes(const struct search *f, struct state in, bool is_saved, uint64_t data,
                       struct inode *inode)
{
    for (uint64_t ino = FS_ROOT_INO; !atomic_load(f->is_cancelled); ino++) {
        int rc = seek_inode(in.live, is_saved, &ino);
        if (rc)
            return rc;
        rc = inode_read(in.reader->s, in.reader->txn, ino, inode);
        if (rc == 0 ? inode->data == data : rc != -ENOENT)
            return rc;
    }
    return -ECANCELED;
}

/* A data ID is the number of its inode, unless the file was emptied while it was large. Returns
 * -ENOENT if the data only waits to be freed. */
static int find_inode(const struct search *f, struct state in, struct file_data *d,
                      struct inode *inode)
{
    const uint64_t data = d->places->data;
    int rc = inode_read(in.reader->s, in.reader->txn, d->ino ? d->ino : data, inode);
    if (rc == -ENOENT && d->ino == 0)
        rc = scan_inodes(f, in, false, data, inode);
    if (rc == -ENOENT && d->ino == 0 && in.reader != in.live)
        rc = scan_inodes(f, in, true, data, inode);
    if (rc)
        return rc;
    d->ino = inode->attr.ino;
    return inode->data == data ? 0 : -ENOENT;
}

/* Returns -ENOENT if @r has intact data or holes in all places of @d. */
static int find_lost_chunk(const struct search *f, const struct store_reader *r,
                           const struct file_data *d)
{
    for (const struct chunk_position *at = d->places; at < d->places + d->count; at++) {
        struct stored chunk;
        const int rc = chunk_find(r->s, r->txn, at->data, at->index, &chunk);
        if (rc)
            return rc;
        const struct chunk_position shared = {SAVED_CHUNKS_ID, chunk.reference.number};
        const struct chunk_position own =
            record_key_read_position(record_val(chunk.key, sizeof chunk.key));
        if (chunk.live && lost_set_has(f->lost, chunk.reference.number ? shared : own))
            return 0;
    }
    return -ENOENT;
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

/* Lists the file that has the data @d, if it has a lost chunk and a name. */
static int add_file(struct search *f, struct state in, struct file_data *d)
{
    struct inode inode;
    int rc = find_lost_chunk(f, in.reader, d);
    if (rc == 0)
        rc = find_inode(f, in, d, &inode);
    if (rc || inode.attr.nlink == 0)
        return rc == -ENOENT ? 0 : rc;
    if (f->files->count == DAMAGED_FILES_MAX) {
        f->files->has_more = true;
        return 0;
    }
    struct damaged_file *file = &f->files->list[f->files->count++];
    *file = (struct damaged_file){.ino = d->ino};
    (void)snprintf(file->snapshot, sizeof file->snapshot, "%s", in.snapshot);
    find_path(f, in.reader, file);
    return 0;
}

static int add_live_file(struct search *f, struct file_data *d)
{
    struct store_reader *r;
    int rc = begin_read(f, &r);
    if (rc)
        return rc;
    rc = add_file(f, (struct state){r, r, ""}, d);
    end_read(f, r);
    return rc;
}

/* A snapshot can read a live chunk, or the version of a later snapshot, so each one is asked. */
static int add_saved_files(struct search *f, struct file_data *d)
{
    struct tree_snapshot t = {};
    struct tree_snapshot_view view;
    struct store_reader *r;
    int rc = 0;
    while (rc == 0 && !f->files->has_more && (rc = begin_read(f, &r)) == 0) {
        rc = store_snapshot_after(r, tree_snapshot_slot(&t), &t);
        if (rc == 0)
            rc = add_file(f, (struct state){r, store_snapshot_view(r, &t, &view), t.name}, d);
        end_read(f, r);
    }
    return rc == -ENOENT ? 0 : rc;
}

static int by_data(const void *left, const void *right)
{
    const struct chunk_position *a = left;
    const struct chunk_position *b = right;
    return (a->data > b->data) - (a->data < b->data);
}

/* An error for one data ID does not hide the others. */
static int add_files(struct search *f, int (*add)(struct search *f, struct file_data *d))
{
    size_t count;
    struct chunk_position *places = lost_set_list(f->places, &count);
    if (!places)
        return lost_set_totals(f->places).count > 0 ? -ENOMEM : 0;
    qsort(places, count, sizeof *places, by_data);
    int first_error = 0;
    for (size_t i = 0; i < count && !f->files->has_more;) {
        struct file_data d = {.places = &places[i]};
        for (; i < count && places[i].data == d.places->data; i++)
            d.count++;
        const int rc = add(f, &d);
        first_error = first_error ? first_error : rc;
    }
    free(places);
    return first_error;
}

static bool is_full(struct lost_set *set)
{
    return lost_set_totals(set).count >= LOST_SET_MAX;
}

static int run(struct search *f)
{
    int rc = check_chunks(f);
    if (rc == 0)
        rc = find_other_stubs(f);
    if (rc == 0 && f->has_saved)
        rc = find_other_places(f);
    const int live = add_files(f, add_live_file);
    const int saved = add_files(f, add_saved_files);
    f->files->has_more |= is_full(f->lost) || is_full(f->places) || is_full(f->references);
    if (rc)
        return rc;
    return live ? live : saved;
}

static int find(struct search f)
{
    f.files->count = 0;
    f.files->has_more = false;
    f.places = lost_set_new();
    f.references = lost_set_new();
    const uint64_t known = lost_set_totals(f.lost).count;
    const int rc = f.places && f.references ? run(&f) : -ENOMEM;
    f.files->unnamed_chunks = rc == 0 && f.files->count == 0 && !f.files->has_more ? known : 0;
    lost_set_free(f.places);
    lost_set_free(f.references);
    return rc;
}

int damaged_files_find(struct store *s, const _Atomic bool *is_cancelled,
                       struct damaged_files *files)
{
    return find((struct search){
        .store = s, .lost = damage_lost_chunks(s), .is_cancelled = is_cancelled, .files = files});
}

int damaged_files_exist(struct store_reader *r, struct lost_set *lost,
                        const _Atomic bool *is_cancelled)
{
    struct damaged_files *files = malloc(sizeof *files);
    if (!files)
        return -ENOMEM;
    int rc = find(
        (struct search){.fixed = r, .lost = lost, .is_cancelled = is_cancelled, .files = files});
    if (rc == 0)
        rc = files->count > 0 || files->has_more;
    free(files);
    return rc;
}
