#include "state/wal/wal_internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/assert.h"
#include "base/disk_space.h"

/* Small batches sync faster in prewritten space than in space that is only allocated (wal_bench).
 * For large batches, prewriting would write every byte twice. */
enum {
    ZEROS_SIZE = 256 << 10,
    PREWRITE_SIZE = 1 << 20,     /* ahead of the end of the log, at a time */
    SMALL_BATCH_SIZE = 64 << 10, /* at most; a larger batch gains little from prewritten space */
    SMALL_BATCHES_MIN = 16,      /* in a row, before space is prewritten */
    PLACE_SIZE_MAX = 256 << 10, /* of small batches, so that the index of a long log is small too */
    BOUND_SEGMENTS_MAX = 4,     /* that one call of wal_bound() lets go */
};

static_assert(BATCH_HEADER_SIZE + BATCH_RECORD_SIZE + COMMAND_SIZE_MAX < BATCH_SIZE_MAX,
              "a batch has room for any record");
static_assert(BATCH_SIZE_MAX < WAL_SEGMENT_SIZE, "a segment has room for any batch");

bool wal_is_born(const char *dir)
{
    char path[WAL_PATH_SIZE + 32];
    snprintf(path, sizeof path, "%s/format", dir);
    return access(ANCHORED(path), F_OK) == 0 || errno != ENOENT;
}

int wal_open(const char *dir, struct wal **out, struct wal_recovered *recovered, char *error,
             size_t error_size)
{
    struct wal_io io = wal_io_disk();
    return wal_open_with(&io, dir, WAL_SEGMENT_SIZE, out, recovered, error, error_size);
}

int wal_open_sized(const char *dir, const struct wal_options *options, struct wal **out,
                   struct wal_recovered *recovered, char *error, size_t error_size)
{
    struct wal_io io = wal_io_disk();
    return wal_open_as(&io, dir, options, out, recovered, error, error_size);
}

/* ---- segments ---- */

void wal_path(const struct wal *w, const char *name, char path[WAL_PATH_SIZE + 32])
{
    int size = snprintf(path, WAL_PATH_SIZE + 32, "%s/%s", w->directory, name);
    ASSERT(size > 0 && size < WAL_PATH_SIZE + 32);
}

void wal_segment_name(uint32_t id, char name[32])
{
    int size = snprintf(name, 32, "segment.%08u", id);
    ASSERT(size > 0 && size < 32);
}

static int making_begin(struct wal *w)
{
    char path_new[WAL_PATH_SIZE + 32];
    wal_path(w, "segment.new", path_new);
    struct segment *s = calloc(1, sizeof *s);
    if (!s)
        return -ENOMEM;
    s->id = w->id_next;
    s->file = w->io.create(w->io.context, path_new, w->segment_size);
    if (s->file < 0) {
        int rc = s->file;
        free(s);
        return rc;
    }
    if (w->io.is_allocated(w->io.context, s->file))
        s->end = s->unwritten = w->segment_size;
    w->making = s;
    return 0;
}

static void making_drop(struct wal *w)
{
    char path_new[WAL_PATH_SIZE + 32];
    wal_path(w, "segment.new", path_new);
    wal_segment_free(w, w->making);
    w->making = NULL;
    (void)w->io.remove(w->io.context, path_new); /* else the next start does */
}

/* The spare segment has all its space: give it its name, and keep it for when it is needed. */
static int making_end(struct wal *w)
{
    char name[32], path_new[WAL_PATH_SIZE + 32], path[WAL_PATH_SIZE + 32];
    wal_segment_name(w->making->id, name);
    wal_path(w, "segment.new", path_new);
    wal_path(w, name, path);
    int rc = w->io.sync(w->io.context, w->making->file);
    if (rc == 0)
        rc = w->io.rename(w->io.context, path_new, path);
    if (rc == 0)
        rc = w->io.sync_directory(w->io.context, w->directory);
    if (rc < 0)
        return rc;
    w->making->end = 0;
    w->spares[w->spare_count++] = w->making;
    w->making = NULL;
    w->id_next++;
    return 0;
}

/* Writes zeros from *@at on, until @bytes are written or the segment ends, and advances *@at. */
static int write_zeros(struct wal *w, const struct segment *s, uint64_t *at, uint64_t bytes)
{
    static _Alignas(WAL_BLOCK_SIZE) const uint8_t zeros[ZEROS_SIZE];
    for (uint64_t done = 0; done < bytes && *at < w->segment_size;) {
        uint64_t size = w->segment_size - *at;
        size = size < ZEROS_SIZE ? size : ZEROS_SIZE;
        int rc = w->io.write(w->io.context, s->file, zeros, size, *at);
        if (rc < 0)
            return rc;
        *at += size;
        done += size;
    }
    return 0;
}

/* Where the filesystem cannot allocate space in advance, only writing the file reserves it. */
static int making_continue(struct wal *w, uint64_t bytes)
{
    struct segment *s = w->making;
    int rc = write_zeros(w, s, &s->end, bytes);
    return rc < 0 || s->end < w->segment_size ? rc : making_end(w);
}

/* A sync into space that was never written also commits the filesystem's journal (188 against
 * 126 us alone; far more with three logs on one disk). So small batches get space that was written
 * with zeros. For large batches that would cost more than it saves: it doubles the bytes. */
int wal_prewrite(struct wal *w)
{
    if (w->failure || w->small_batches < SMALL_BATCHES_MIN)
        return w->failure;
    struct segment *s = w->live[w->live_count - 1];
    uint64_t at = w->segment_size - s->unwritten;
    ASSERT(at >= s->end);
    if (at >= s->end + SMALL_BATCH_SIZE)
        return 0;
    int rc = write_zeros(w, s, &at, PREWRITE_SIZE);
    s->unwritten = rc < 0 ? 0 : w->segment_size - at;
    return rc;
}

int wal_prepare(struct wal *w, uint64_t bytes)
{
    if (w->failure || w->spare_count > 0)
        return w->failure;
    int rc = w->making ? 0 : making_begin(w);
    if (rc == 0)
        rc = making_continue(w, bytes);
    if (rc < 0 && w->making)
        making_drop(w);
    return rc;
}

static void close_reopened(struct wal *w)
{
    if (w->reopened)
        w->io.close(w->io.context, w->reopened_file);
    w->reopened = NULL;
}

static int open_again(struct wal *w, const struct segment *s)
{
    char name[32], path[WAL_PATH_SIZE + 32];
    wal_segment_name(s->id, name);
    wal_path(w, name, path);
    return w->io.open(w->io.context, path);
}

int wal_segment_file(struct wal *w, const struct segment *s)
{
    if (s->file >= 0)
        return s->file;
    if (w->reopened == s)
        return w->reopened_file;
    close_reopened(w);
    int file = open_again(w, s);
    if (file < 0)
        return file;
    w->reopened = s;
    w->reopened_file = file;
    return file;
}

void wal_segment_free(struct wal *w, struct segment *s)
{
    if (w->window_segment == s)
        w->window_segment = NULL;
    if (w->reopened == s)
        close_reopened(w);
    if (s->file >= 0)
        w->io.close(w->io.context, s->file);
    free(s->places);
    free(s);
}

static int reserve_place(struct segment *s)
{
    if (s->place_count < s->place_room)
        return 0;
    uint32_t room = s->place_room ? s->place_room * 2 : 64;
    struct batch_place *places = realloc(s->places, room * sizeof *places);
    if (!places)
        return -ENOMEM;
    s->places = places;
    s->place_room = room;
    return 0;
}

/* Batches without pvalues between the two do no harm. */
static void extend_place(struct batch_place *last, const struct batch_place *next)
{
    last->size = next->offset + next->size - last->offset;
    if (next->slot_min < last->slot_min)
        last->slot_min = next->slot_min;
    if (next->slot_max > last->slot_max)
        last->slot_max = next->slot_max;
}

int wal_segment_index(struct segment *s, const struct batch_place *place)
{
    if (place->slot_max == 0)
        return 0;
    struct batch_place *last = s->place_count ? &s->places[s->place_count - 1] : NULL;
    if (last && place->offset + place->size - last->offset <= PLACE_SIZE_MAX) {
        extend_place(last, place);
    } else {
        int rc = reserve_place(s);
        if (rc < 0)
            return rc;
        s->places[s->place_count++] = *place;
    }
    if (s->slot_min == 0 || place->slot_min < s->slot_min)
        s->slot_min = place->slot_min;
    if (place->slot_max > s->slot_max)
        s->slot_max = place->slot_max;
    return 0;
}

static uint64_t max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* There may be more that are kept than a process may have open. */
static void close_kept(struct wal *w)
{
    for (uint32_t i = 0; i < w->kept_count; i++) {
        if (w->live[i]->file >= 0)
            w->io.close(w->io.context, w->live[i]->file);
        w->live[i]->file = -1;
    }
}

static int make_spare(struct wal *w, struct segment *s)
{
    if (s->file < 0)
        s->file = open_again(w, s);
    w->spares[w->spare_count++] = s;
    return s->file < 0 ? s->file : 0;
}

/* The oldest @count segments, which were given up, are used again, or removed. */
static int let_go(struct wal *w, uint32_t count)
{
    ASSERT(count <= w->kept_count); /* the mark is durable first */
    struct segment *gone[SEGMENTS_MAX];
    memcpy(gone, w->live, count * sizeof *gone);
    w->live_count -= count;
    w->kept_count -= count;
    memmove(w->live, w->live + count, w->live_count * sizeof *w->live);
    for (uint32_t i = 0; i < count; i++) {
        w->gone = max_u64(w->gone, gone[i]->slot_max);
        bool is_spare = w->spare_count < SPARES_MAX;
        int rc = is_spare ? make_spare(w, gone[i]) : wal_segment_remove(w, gone[i]);
        if (rc < 0) /* a lack of space would make the caller wait and try again */
            w->failure = disk_space_ran_out(rc) ? -EIO : rc;
    }
    return w->failure;
}

void wal_segment_summarize(struct wal *w, const struct segment *s, uint64_t number_next)
{
    struct wal_summary summary = {s->use, s->number, number_next, s->slot_min, s->slot_max};
    wal_summary_save(w->summaries, w->salt, &summary);
}

/* Begin the next segment: a spare one, else a new one. */
static int segment_begin(struct wal *w)
{
    int rc = 0;
    if (w->live_count == SEGMENTS_MAX)
        rc = w->kept_count > 0 ? let_go(w, 1) : -EFBIG;
    if (rc == 0)
        rc = wal_prepare(w, w->segment_size); /* mostly there is one */
    if (disk_space_ran_out(rc) && w->kept_count > 0)
        rc = let_go(w, 1);
    if (rc < 0)
        return rc;
    ASSERT(w->spare_count > 0);
    if (w->live_count > 0)
        wal_segment_summarize(w, w->live[w->live_count - 1], w->number_next);
    struct segment *s = w->spares[--w->spare_count];
    wal_summary_forget(w->summaries, s->use);
    s->is_unread = false;
    s->use = w->use_next++;
    s->number = w->number_next;
    s->end = 0;
    s->slot_min = s->slot_max = 0;
    s->place_count = 0;
    w->live[w->live_count++] = s;
    return 0;
}

int wal_segment_remove(struct wal *w, struct segment *s)
{
    char name[32], path[WAL_PATH_SIZE + 32];
    wal_segment_name(s->id, name);
    wal_path(w, name, path);
    wal_segment_free(w, s);
    return w->io.remove(w->io.context, path);
}

/* ---- append and sync ---- */

static void batch_reset(struct wal *w)
{
    w->records = writer_of(w->batch + BATCH_HEADER_SIZE, w->batch_room - BATCH_HEADER_SIZE);
    w->record_count = 0;
    w->slot_min = w->slot_max = 0;
    w->dirty = false;
}

static int append_pvalue(struct wal *w, const struct persist *record)
{
    const struct pvalue *p = &record->pvalue;
    ASSERT(p->slot > 0);
    ASSERT(p->command->size <= COMMAND_SIZE_MAX);
    uint64_t size = BATCH_RECORD_SIZE + p->command->size;
    if (w->is_refused || size > w->records.room - w->records.size) {
        int rc = wal_sync(w);
        if (rc < 0)
            return rc;
    }
    batch_write_record(&w->records, record);
    ASSERT(!w->records.failed);

    w->record_count++;
    if (w->slot_min == 0 || p->slot < w->slot_min)
        w->slot_min = p->slot;
    if (p->slot > w->slot_max)
        w->slot_max = p->slot;
    return 0;
}

static void raise_decided(struct wal *w, uint64_t slot)
{
    if (slot > w->state.decided_through)
        w->state.decided_through = slot;
}

static void raise_promised(struct wal *w, struct ballot ballot)
{
    if (ballot_cmp(ballot, w->state.promised) > 0)
        w->state.promised = ballot;
}

int wal_append(struct wal *w, const struct persist *record)
{
    if (w->failure)
        return w->failure;
    int rc = 0;
    switch (record->kind) {
    case PERSIST_PROMISE:
        raise_promised(w, record->ballot);
        break;
    case PERSIST_ACCEPT:
        rc = append_pvalue(w, record);
        raise_promised(w, record->pvalue.ballot);
        break;
    case PERSIST_DECISION:
        rc = append_pvalue(w, record);
        if (rc == 0) /* else a later batch would say so without having it */
            raise_decided(w, record->pvalue.slot);
        break;
    case PERSIST_DECIDED:
        raise_decided(w, record->slot);
        break;
    }
    if (rc < 0)
        return rc;
    w->dirty = true;
    w->records_total++;
    return 0;
}

uint64_t wal_batched(const struct wal *w)
{
    return w->dirty ? BATCH_HEADER_SIZE + w->records.size : 0;
}

/* The batch goes into the last live segment. 0; -errno: nothing was written yet. */
static int find_place(struct wal *w)
{
    uint64_t size = batch_blocks_size(w->records.size);
    const struct segment *s = w->live_count > 0 ? w->live[w->live_count - 1] : NULL;
    return s && size <= w->segment_size - s->end ? 0 : segment_begin(w);
}

static int batch_write(struct wal *w)
{
    uint64_t size = batch_blocks_size(w->records.size);
    struct segment *s = w->live[w->live_count - 1];
    struct batch_header header = {
        .use = s->use,
        .number = w->number_next,
        .state = w->state,
        .record_count = w->record_count,
        .size = (uint32_t)w->records.size,
    };
    uint64_t sealed = batch_seal(w->batch, &header, w->salt);
    ASSERT(sealed == size);

    int rc = reserve_place(s);
    if (rc == 0)
        rc = w->io.write(w->io.context, s->file, w->batch, size, s->end);
    if (rc == 0 && (rc = w->io.sync(w->io.context, s->file)) == -EDQUOT)
        rc = -EIO;
    if (w->window_segment == s)
        w->window_segment = NULL; /* it may hold what was there before */
    if (rc < 0)
        return rc;

    struct batch_place place = {(uint32_t)s->end, (uint32_t)size, w->slot_min, w->slot_max};
    rc = wal_segment_index(s, &place);
    ASSERT(rc == 0);
    s->end += size;
    if (s->unwritten > w->segment_size - s->end)
        s->unwritten = w->segment_size - s->end;
    w->small_batches = size <= SMALL_BATCH_SIZE ? w->small_batches + 1 : 0;
    w->number_next++;
    w->batches++;
    w->written += size;
    return 0;
}

int wal_sync(struct wal *w)
{
    if (w->failure)
        return w->failure;
    if (!w->dirty)
        return 0;
    int rc = find_place(w);
    if (disk_space_ran_out(rc))
        return rc;
    /* Final: after a failed fdatasync the kernel may have dropped the pages, and a second one that
     * succeeds proves nothing. */
    if (rc == 0)
        rc = batch_write(w);
    /* A full Btrfs quota group refuses even an overwrite. The batch takes no further record, so it
     * keeps its size and its place, and the next attempt overwrites any part that was written. */
    w->is_refused = rc == -EDQUOT;
    if (w->is_refused)
        return rc;
    w->failure = rc == -ENOSPC ? -EIO : rc;
    if (w->failure)
        return w->failure;
    batch_reset(w);
    return 0;
}

/* ---- collect ---- */

/* How many of the oldest segments hold nothing above @slot. Only from the oldest on: what is live
 * stays without gaps, so that a missing segment is seen at the next start. */
static uint32_t count_collectable(const struct wal *w, uint64_t slot)
{
    uint32_t count = 0;
    while (count + 1 < w->live_count && w->live[count]->slot_max <= slot)
        count++;
    return count;
}

/* The next start finds the oldest @count segments free, and does not read them. */
static int give_up(struct wal *w, uint32_t count)
{
    if (count <= w->kept_count)
        return 0;
    for (uint32_t i = w->kept_count; i < count; i++)
        w->state.collected = max_u64(w->state.collected, w->live[i]->slot_max);
    w->state.use_first = w->live[count]->use;
    w->dirty = true;
    int rc = wal_sync(w); /* may need a segment itself, and let go of one that was kept */
    while (rc == 0 && w->live[w->kept_count]->use < w->state.use_first)
        w->kept_count++;
    return rc;
}

/* How many of the oldest segments are given up, and hold nothing above @slot. */
static uint32_t count_kept(const struct wal *w, uint64_t slot)
{
    uint32_t count = 0;
    while (count < w->kept_count && w->live[count]->slot_max <= slot)
        count++;
    return count;
}

int wal_collect(struct wal *w, uint64_t slot)
{
    if (w->failure)
        return w->failure;
    if (slot <= w->gone)
        return 0;
    w->gone = slot;
    w->state.collected = max_u64(w->state.collected, slot);
    w->dirty = true; /* goes with the next batch, unless something is overwritten because of it */
    int rc = give_up(w, count_collectable(w, slot));
    return rc < 0 ? rc : let_go(w, count_kept(w, slot));
}

int wal_shrink(struct wal *w, uint64_t slot)
{
    int rc = wal_collect(w, slot);
    while (rc == 0 && w->spare_count > 0)
        rc = wal_segment_remove(w, w->spares[--w->spare_count]);
    return rc;
}

int wal_recycle(struct wal *w, uint64_t slot)
{
    if (w->failure || count_collectable(w, slot) == 0)
        return w->failure;
    int rc = give_up(w, 1);
    return rc < 0 ? rc : let_go(w, 1);
}

static uint64_t slot_last(const struct wal *w)
{
    uint64_t last = 0;
    for (uint32_t i = 0; i < w->live_count; i++)
        last = max_u64(last, w->live[i]->slot_max);
    return last;
}

/* How many of the oldest segments are beyond @bound, and hold nothing above @slot. */
static uint32_t count_excess(const struct wal *w, const struct wal_bound *bound, uint64_t slot)
{
    uint64_t through = 0, last = slot_last(w);
    uint32_t count = 0, collectable = count_collectable(w, slot);
    for (; count < collectable; count++) {
        through = max_u64(through, w->live[count]->slot_max);
        bool has_bytes = (w->live_count - count - 1) * w->segment_size >= bound->bytes;
        bool has_slots = last - through >= bound->slots;
        if (!has_bytes && !has_slots)
            break;
    }
    return count;
}

int wal_bound(struct wal *w, const struct wal_bound *bound, uint64_t slot, uint64_t keep)
{
    int rc = w->failure ? w->failure : give_up(w, count_excess(w, bound, slot));
    if (rc < 0)
        return rc;
    uint32_t count = count_kept(w, keep ? keep - 1 : UINT64_MAX);
    bool is_more = count > BOUND_SEGMENTS_MAX;
    rc = let_go(w, is_more ? BOUND_SEGMENTS_MAX : count);
    close_kept(w);
    return rc < 0 ? rc : is_more;
}

/* ---- the rest ---- */

/* The oldest segments may hold slots that are collected already. */
static uint64_t slot_first(const struct wal *w)
{
    uint64_t first = 0;
    for (uint32_t i = 0; i < w->live_count; i++) {
        const struct segment *s = w->live[i];
        if (s->slot_max <= w->gone)
            continue;
        uint64_t slot = s->slot_min > w->gone ? s->slot_min : w->gone + 1;
        if (first == 0 || slot < first)
            first = slot;
    }
    return first;
}

void wal_view(const struct wal *w, struct wal_view *view)
{
    *view = (struct wal_view){
        .segments = w->live_count,
        .segments_free = w->spare_count,
        .segment_last = w->live_count > 0 ? w->live[w->live_count - 1]->id : 0,
        .segment_size = w->segment_size,
        .bytes = (w->live_count + w->spare_count + (w->making != NULL)) * w->segment_size,
        .batches = w->batches,
        .records = w->records_total,
        .written = w->written,
        .batch_last = w->number_next - 1,
        .slot_first = slot_first(w),
        .collected = w->gone,
    };
}

void wal_close(struct wal *w)
{
    if (!w)
        return;
    if (w->making)
        making_drop(w);
    for (uint32_t i = 0; i < w->live_count; i++)
        wal_segment_free(w, w->live[i]);
    for (uint32_t i = 0; i < w->spare_count; i++)
        wal_segment_free(w, w->spares[i]);
    free(w->batch);
    free(w->window);
    free(w);
}
