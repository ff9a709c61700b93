#include "backup/salvage/salvage.h"

#include <errno.h>
#include <string.h>

#include "backup/format/outline.h"
#include "backup/salvage/frame_scan.h"
#include "backup/salvage/live_files.h"
#include "backup/salvage/prune.h"
#include "base/level.h"
#include "fs/store/maintenance/backup.h"
#include "fs/store/maintenance/import.h"
#include "migrate/backup/block_scan.h"
#include "migrate/backup/old_whole.h"
#include "migrate/backup/page_scan.h"
#include "migrate/old_formats.h"

struct salvage {
    struct store *store;
    struct outline *outline;
    struct rebuild rebuild;
    struct salvage_losses *losses;
    salvage_progress *progress;
    uint64_t bytes_done, bytes_total; /* of the earlier sources, and of all */
    bool is_unproven;
};

static void show_progress(const struct salvage *s, uint64_t offset)
{
    if (s->progress)
        s->progress("salvaging", s->bytes_done + offset, s->bytes_total);
}

static struct frame_scan frames_of(const struct salvage_source *source)
{
    return (struct frame_scan){.bytes = source->bytes, .size = source->size, .id = source->id};
}

static void show_window(const struct salvage *s, const struct salvage_source *source)
{
    if (s->outline)
        s->outline->places.window = (struct places_window){source->fd, 0, source->bytes};
}

static int finish(struct salvage *s)
{
    if (s->rebuild.inode_records == 0)
        return -EBADMSG;
    int rc = s->is_unproven ? salvage_losses_add(s->losses, SALVAGE_UNPROVEN, "", NULL) : 0;
    return rc ? rc : prune_tree(&s->rebuild, s->losses);
}

/* ---- headers ---- */

static bool decode_header(struct salvage_source *source, const uint8_t *bytes, size_t size)
{
    struct tree_header tree;
    struct backup_header whole;
    uint64_t checksum;
    if (size >= TREE_HEADER_SIZE && tree_header_decode(bytes, &tree, &checksum) &&
        old_format_has(tree.level, PART_SNAPSHOT_BACKUPS)) {
        source->header = tree;
        return true;
    }
    if (size < BACKUP_HEADER_SIZE || backup_header_decode(bytes, &whole) || whole.level == 0)
        return false;
    source->is_whole_store = true;
    source->header =
        (struct tree_header){.level = whole.level,
                             .cluster_id = whole.cluster_id,
                             .snapshot = {.slot = whole.slot, .time_ns = whole.time_ns}};
    return true;
}

void salvage_identify(struct salvage_source *source)
{
    const uint8_t *bytes = source->bytes;
    const size_t size = source->size;
    struct backup_frame label;
    *source = (struct salvage_source){.bytes = bytes, .size = size, .fd = source->fd};
    source->header.level = old_format_first_level(PART_SNAPSHOT_BACKUPS);
    source->has_header = decode_header(source, bytes, size);
    if (source->has_header && !old_format_has(source->header.level, PART_FRAMES))
        return;
    if (frame_scan_label(bytes, size, &label) &&
        (!source->has_header || memcmp(label.payload, bytes, label.size) == 0) &&
        decode_header(source, label.payload, label.size)) {
        source->is_framed = source->has_header = true;
        source->id = label.subject;
    } else if (!source->has_header && size > BACKUP_HEADER_SIZE) {
        source->is_whole_store =
            page_scan_page_size(bytes + BACKUP_HEADER_SIZE, size - BACKUP_HEADER_SIZE) > 0;
    }
}

/* ---- snapshot backups ---- */

/* Returns true if the header of @source, damaged or not, has the slot and time of @id. */
static bool has_identity(const struct salvage_source *source, enum tree_side side,
                         const struct tree_identity *id)
{
    const size_t identity_size = 2 * 8 + TREE_SNAPSHOT_NAME_MAX;
    struct cursor c = cursor_of(source->bytes, source->size);
    (void)cursor_bytes(&c, TREE_HEADER_SIZE - 8 - (side == TREE_OLD ? 2 : 1) * identity_size);
    return id->slot && cursor_u64(&c) == id->slot && cursor_u64(&c) == id->time_ns;
}

/* Without this proof, a backup could be missing between the two. */
static bool follows(const struct salvage_source *previous, const struct salvage_source *next)
{
    if (!previous->has_header)
        return has_identity(previous, TREE_NEW, &next->header.base);
    return next->has_header || has_identity(next, TREE_OLD, &previous->header.snapshot);
}

static int apply_frames(struct salvage *s, const struct salvage_source *source)
{
    struct frame_scan scan = frames_of(source);
    struct backup_frame f;
    int rc = 0;
    while (rc == 0 && frame_scan_next(&scan, &f)) {
        if (scan.follows_gap)
            rebuild_gap(&s->rebuild);
        rc = rebuild_records(&s->rebuild, cursor_of(f.payload, f.size), f.subject);
        show_progress(s, scan.offset);
    }
    return rc;
}

static int apply_blocks(struct salvage *s, const struct salvage_source *source)
{
    struct block_scan scan;
    struct cursor records;
    int rc = 0;
    block_scan_start(&scan, source->bytes, source->size);
    while (rc == 0 && !s->rebuild.import.is_at_end && block_scan_next(&scan, &records)) {
        if (scan.follows_gap)
            rebuild_gap(&s->rebuild);
        rc = rebuild_records(&s->rebuild, records, 0);
        show_progress(s, scan.offset);
    }
    s->is_unproven |= scan.is_unproven;
    return rc;
}

static int salvage_chain(struct salvage *s, const struct salvage_source *sources, size_t count)
{
    int rc = 0;
    for (const struct salvage_source *one = sources; rc == 0 && one < sources + count; one++) {
        show_window(s, one);
        rc = rebuild_begin(&s->rebuild, s->store, &one->header);
        if (rc == 0 && !(one == sources ? one->has_header : follows(one - 1, one)))
            rc = rebuild_mark_range(&s->rebuild, 0, UINT64_MAX);
        if (rc == 0)
            rc = one->is_framed ? apply_frames(s, one) : apply_blocks(s, one);
        if (rc == 0)
            rc = rebuild_end(&s->rebuild);
        s->bytes_done += one->size;
    }
    return rc ? rc : finish(s);
}

/* ---- the whole store ---- */

static int load_frames(const struct salvage *s, const struct salvage_source *source,
                       struct loader *to, bool *is_complete)
{
    struct frame_scan scan = frames_of(source);
    struct backup_frame f;
    bool has_gap = false;
    int rc = 0;
    while (rc == 0 && frame_scan_next(&scan, &f)) {
        has_gap |= scan.follows_gap;
        rc = loader_put_frame(to, f.payload, f.size);
        show_progress(s, scan.offset);
    }
    *is_complete = !has_gap && !scan.follows_gap;
    return rc;
}

static int scan_records(struct salvage *s, const struct salvage_source *source, struct loader *to,
                        bool *is_complete)
{
    if (source->is_framed)
        return load_frames(s, source, to, is_complete);
    return page_scan(source->bytes + BACKUP_HEADER_SIZE, source->size - BACKUP_HEADER_SIZE, to,
                     &s->is_unproven);
}

/* Unless all records are found, @import only serves as temporary storage. */
static int load_records(struct salvage *s, const struct salvage_source *source,
                        struct store_import *import, bool *is_complete)
{
    struct loader loader;
    int rc = loader_open(&loader, import);
    if (rc == 0)
        rc = scan_records(s, source, &loader, is_complete);
    if (rc == 0)
        rc = loader_finish(&loader);
    if (rc == 0 && !*is_complete)
        rc = live_files_copy(&loader, &source->header, &s->rebuild, s->store, s->losses);
    loader_close(&loader);
    return rc;
}

static int outline_records(struct salvage *s, const struct salvage_source *source, bool is_complete)
{
    struct outline *o = s->outline;
    const struct dump_options all = {.has_frames = source->is_framed};
    show_window(s, source);
    int rc = dump_outline_open(s->store, &o->places, all, &o->dump);
    if (rc == 0)
        rc = scan_records(s, source, dump_outline_loader(o->dump), &is_complete);
    if (rc == 0)
        rc = dump_outline_finish(o->dump);
    o->is_all_in_dump = is_complete;
    if (rc || is_complete)
        return rc ? rc : dump_outline_check_sum(o->dump);
    rc = live_files_copy(dump_outline_loader(o->dump), &source->header, &s->rebuild, s->store,
                         s->losses);
    return rc ? rc : finish(s);
}

static int salvage_store(struct salvage *s, const struct salvage_source *source)
{
    struct store_import *import;
    bool is_complete = !source->is_framed && old_whole_is_intact(source->bytes, source->size);
    if (s->outline)
        return outline_records(s, source, is_complete);
    int rc = store_import_begin(s->store, &import);
    if (rc)
        return rc;
    if (is_complete)
        rc = store_import_write(import, source->bytes + BACKUP_HEADER_SIZE,
                                source->size - BACKUP_HEADER_SIZE - OLD_WHOLE_TRAILER_SIZE);
    else
        rc = load_records(s, source, import, &is_complete);
    if (rc || !is_complete) {
        store_import_abort(import);
        return rc ? rc : finish(s);
    }
    if (source->header.level >= LEVEL_LOST_CHUNKS)
        store_import_accept_corrupt_data(import);
    rc = store_import_finish(import, 0);
    return rc ? rc : store_import_install(s->store, import, NULL, NULL);
}

int salvage_unpack(const struct salvage_source *sources, size_t count, struct store *s,
                   struct outline *outline, salvage_progress *progress,
                   struct salvage_losses *losses)
{
    struct salvage salvage = {.store = s,
                              .outline = outline,
                              .rebuild.import.outline = outline,
                              .losses = losses,
                              .progress = progress};
    for (size_t i = 0; i < count; i++)
        salvage.bytes_total += sources[i].size;
    int rc = sources->is_whole_store ? salvage_store(&salvage, sources)
                                     : salvage_chain(&salvage, sources, count);
    rebuild_deinit(&salvage.rebuild);
    return rc == -EILSEQ || rc == -ESTALE ? -EBADMSG : rc;
}
