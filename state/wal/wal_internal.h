/* state/wal/wal_internal.h: what the files of the log share: wal.c (append, sync, collect),
 * wal_recover.c (create, replay), wal_read.c (by slot), wal_format.c (the file `format`).
 *
 * On disk: `format` (text: level, salt, segment size; its rename is the log's birth) and
 * `segment.N`, all of one size, made as `segment.new` and renamed when allocated and synced. The
 * name says nothing of the order: the use number in each batch does. Live are the segments from
 * use_first (in the last batch's header) to the newest; a segment of an older use is free, and its
 * first block is overwritten only after the header that says so is durable. Some that are free for
 * the next start are kept as they are in this life, for members that catch up. */
#ifndef NODE_WAL_INTERNAL_H
#define NODE_WAL_INTERNAL_H

#include "state/wal/wal.h"
#include "state/wal/wal_batch.h"
#include "state/wal/wal_io.h"

#define BATCH_SIZE_MAX (8 * MIB) /* in memory and on disk; more becomes several batches */

enum {
    SEGMENTS_MAX = 8192, /* live ones: half a terabyte of log */
    SPARES_MAX = 4,      /* free ones that are kept */
    WAL_PATH_SIZE = 4096,
};

/* The file `format`. */
enum { WAL_FORMAT_SIZE = 256 };
struct wal_format {
    uint32_t level; /* base/level.h; called version there */
    uint64_t salt, segment_size;
};
size_t wal_format_write(const struct wal_format *f, char text[WAL_FORMAT_SIZE]);
/* 0; -EBADMSG; -EPROTO: of a level that this program does not know, which is set. */
int wal_format_read(const char *text, struct wal_format *f);

/* Batches that follow each other, and hold pvalues. */
struct batch_place {
    uint32_t offset, size;
    uint64_t slot_min, slot_max;
};

struct segment {
    int file;                    /* -1: closed, since it is kept for reads alone */
    uint32_t id;                 /* in its name */
    uint64_t use;                /* 0: never used, as far as one can tell */
    uint64_t number;             /* of its first batch */
    uint64_t end;                /* where the next batch goes */
    uint64_t unwritten;          /* bytes at the file's end that are allocated, but never written */
    uint64_t slot_min, slot_max; /* 0: no pvalue */
    bool is_unread;              /* known from its summary alone: it has no places, and no end */
    struct batch_place *places;
    uint32_t place_count, place_room;
};

struct wal {
    struct wal_io io;
    char directory[WAL_PATH_SIZE];
    uint64_t segment_size, batch_room, salt;
    int failure; /* -errno of the first failed write or sync; final */

    struct segment *live[SEGMENTS_MAX]; /* by use, the last one is written to */
    struct segment *spares[SEGMENTS_MAX];
    uint32_t live_count, spare_count;
    uint32_t kept_count; /* the first so many of the live ones are free for the next start */
    uint64_t gone;       /* wal_read() gives no slot <= it */
    const struct segment *reopened; /* the closed one that was read last; NULL: none */
    int reopened_file;
    struct segment *making; /* the next spare one, as segment.new; written up to its end */
    struct wal_summaries *summaries;
    uint32_t id_next;
    uint64_t number_next, use_next;
    struct batch_state state; /* with all that was appended */

    /* The batch in memory. */
    uint8_t *batch;
    struct writer records; /* into batch, after the header */
    uint32_t record_count;
    uint64_t slot_min, slot_max;
    bool dirty;
    bool is_refused; /* a quota has refused the batch */

    /* The bytes read last: of one segment, from an offset on. */
    uint8_t *window;
    const struct segment *window_segment;
    uint64_t window_offset, window_size;
    uint64_t checked_offset,
        checked_size; /* the batch in it whose checksum was right; size 0: none */

    uint64_t small_batches; /* since the last large one */
    uint64_t batches, records_total, written;
};

/* wal_open() with another disk and another segment size for a new log. */
int wal_open_with(const struct wal_io *io, const char *directory, uint64_t segment_size,
                  struct wal **out, struct wal_recovered *recovered, char *error,
                  size_t error_size);

/* wal_open_sized() with another disk. */
int wal_open_as(const struct wal_io *io, const char *directory, const struct wal_options *options,
                struct wal **out, struct wal_recovered *recovered, char *error, size_t error_size);

/* Saves the summary of @s, which is full. The next segment begins with batch @number_next. */
void wal_segment_summarize(struct wal *w, const struct segment *s, uint64_t number_next);
/* Reads and indexes the unread segment w->live[@index]. 0; -EBADMSG: it is corrupt; -errno. */
int wal_segment_read(struct wal *w, uint32_t index);
void wal_segment_free(struct wal *w, struct segment *s);
/* A handle to read @s from, until the next call; or -errno. */
int wal_segment_file(struct wal *w, const struct segment *s);
/* Free @s and its file, which may come back after a crash, as a spare one: nothing to sync. */
int wal_segment_remove(struct wal *w, struct segment *s);
/* Put a batch into the segment's index. 0 or -ENOMEM. */
int wal_segment_index(struct segment *s, const struct batch_place *place);
void wal_path(const struct wal *w, const char *name, char path[WAL_PATH_SIZE + 32]);
void wal_segment_name(uint32_t id, char name[32]);

/* The batch at @offset, checked, as a view until the next call. 1; 0: there is no whole batch;
 * -errno: the disk failed. */
int wal_batch_at(struct wal *w, const struct segment *s, uint64_t offset,
                 struct batch_header *header, struct cursor *records);

#endif
