#include "backup/read/chain.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "backup/format/framing_reader.h"
#include "backup/format/outline.h"
#include "backup/format/tree_import.h"
#include "base/level.h"
#include "fs/store/maintenance/backup.h"
#include "migrate/backup/old_blocks.h"
#include "migrate/old_formats.h"

struct message {
    char *text;
    size_t room;
};

__attribute__((format(printf, 2, 3))) static int fail(struct message m, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(m.text, m.room, format, arguments);
    va_end(arguments);
    return -EBADMSG;
}

/* *@got is less than @size only at the end of the file. */
static int read_full(int fd, uint8_t *bytes, size_t size, size_t *got, struct message m)
{
    for (*got = 0; *got < size;) {
        ssize_t count = read(fd, bytes + *got, size - *got);
        if (count == 0)
            break;
        if (count < 0 && errno == EISDIR)
            return fail(m, "not a paxfs backup: it is a directory");
        if (count < 0 && errno != EINTR)
            return fail(m, "cannot read it: %s" BACKUP_REMEDY, strerror(errno));
        *got += count < 0 ? 0 : (size_t)count;
    }
    return 0;
}

static int read_exactly(int fd, uint8_t *bytes, size_t size, struct message m)
{
    size_t got;
    int rc = read_full(fd, bytes, size, &got, m);
    return rc || got == size ? rc : fail(m, "the backup is truncated" BACKUP_REMEDY);
}

static bool is_magic(const uint8_t *bytes, size_t size)
{
    struct cursor c = cursor_of(bytes, size);
    return cursor_u64(&c) == TREE_MAGIC;
}

/* ---- headers ---- */

static int check_first(const struct tree_header *h, struct message m)
{
    if (h->base.slot == 0)
        return 0;
    return fail(m,
                "it has only the changes since snapshot '%s'; name the full backup first, then the "
                "incremental backups from the oldest to the newest",
                h->base.name);
}

static int check_link(const struct chain_file *previous, const struct tree_header *h,
                      struct message m)
{
    const struct tree_identity *last = &previous->header.snapshot;
    if (h->cluster_id != previous->header.cluster_id)
        return fail(m,
                    "it is from cluster %016" PRIx64 ", but %s is from cluster %016" PRIx64
                    "; use the backups of one cluster (a restored cluster needs a new full backup)",
                    h->cluster_id, previous->name, previous->header.cluster_id);
    if (h->base.slot == 0)
        return fail(m, "it is a full backup, which cannot follow %s; begin the chain with it",
                    previous->name);
    if (h->snapshot.slot <= last->slot)
        return fail(m,
                    "its snapshot '%s' is not newer than '%s' in %s; name each backup once, from "
                    "the oldest to the newest",
                    h->snapshot.name, last->name, previous->name);
    if (h->base.slot != last->slot)
        return fail(m,
                    "it has the changes since snapshot '%s' (slot %" PRIu64
                    "), but %s ends with '%s' (slot %" PRIu64 "); %s",
                    h->base.name, h->base.slot, previous->name, last->name, last->slot,
                    h->base.slot > last->slot
                        ? "name the missing backups between them, from the oldest to the newest"
                        : "it must directly follow the backup of its base snapshot");
    if (h->base.time_ns != last->time_ns || strcmp(h->base.name, last->name) != 0)
        return fail(m,
                    "its base '%s' is not the snapshot in %s, because they are from two copies of "
                    "a cluster that have diverged; use the backups of one copy",
                    h->base.name, previous->name);
    return 0;
}

int chain_check_place(const struct chain *c, size_t index, char *error, size_t error_size)
{
    const struct message m = {error, error_size};
    const struct chain_file *f = &c->files[index];
    return index == 0 ? check_first(&f->header, m) : check_link(f - 1, &f->header, m);
}

static int read_header(struct chain *c, struct chain_file *f, struct message m)
{
    uint8_t bytes[TREE_HEADER_SIZE];
    size_t got;
    int rc = read_full(f->fd, bytes, TREE_MAGIC_SIZE, &got, m);
    if (rc)
        return rc;
    if (f == c->files) {
        memcpy(c->start, bytes, got);
        c->start_size = got;
        c->has_snapshots = is_magic(bytes, got);
        if (!c->has_snapshots)
            return 0;
    }
    if (!is_magic(bytes, got))
        return fail(m,
                    "it is not a snapshot backup, so it cannot follow %s; name only files that "
                    "paxfs backup --snapshot wrote" BACKUP_MAGIC_REMEDY,
                    f[-1].name);
    rc = read_exactly(f->fd, bytes + got, sizeof bytes - got, m);
    if (rc)
        return rc;
    if (!tree_header_decode(bytes, &f->header, &f->checksum) ||
        !old_format_has(f->header.level, PART_SNAPSHOT_BACKUPS))
        return fail(m, "the backup header is corrupt" BACKUP_REMEDY);
    if (f->header.level > level_known())
        return fail(m, LEVEL_UNKNOWN);
    return chain_check_place(c, c->count - 1, m.text, m.room);
}

int chain_add(struct chain *c, const char *name, char *error, size_t error_size)
{
    const struct message m = {error, error_size};
    struct stat status;
    if (c->count > 0 && !c->has_snapshots && !c->salvages)
        return fail(m,
                    "it is not a snapshot backup, so %s cannot follow it; name it alone, or begin "
                    "with a file that paxfs backup --snapshot wrote" BACKUP_MAGIC_REMEDY,
                    name);
    c->current = name;
    struct chain_file *files = reallocarray(c->files, c->count + 1, sizeof *files);
    if (!files)
        return fail(m, "%s; free some memory", strerror(ENOMEM));
    c->files = files;
    int fd = strcmp(name, "-") == 0 ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                                    : open(name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return fail(m, "%s; %s", strerror(errno),
                    errno == EMFILE ? "raise ulimit -n" : "check the path");
    struct chain_file *f = &files[c->count++];
    *f = (struct chain_file){.name = name, .fd = fd};
    if (isatty(fd))
        return fail(m, "it is a terminal; name a backup file, or use a pipe");
    if (fstat(fd, &status) == 0 && S_ISREG(status.st_mode) && lseek(fd, 0, SEEK_SET) == 0)
        f->size = (uint64_t)status.st_size;
    return c->salvages ? 0 : read_header(c, f, m);
}

bool chain_is_file(const char *name)
{
    struct stat status;
    uint8_t bytes[TREE_MAGIC_SIZE];
    if (strcmp(name, "-") == 0)
        return true;
    if (stat(name, &status) < 0)
        return false;
    int fd = S_ISREG(status.st_mode) ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0)
        return S_ISFIFO(status.st_mode);
    ssize_t got = read(fd, bytes, sizeof bytes);
    close(fd);
    return got > 0 && is_magic(bytes, (size_t)got);
}

void chain_close(struct chain *c)
{
    for (size_t i = 0; i < c->count; i++)
        close(c->files[i].fd);
    free(c->files);
    salvage_losses_deinit(&c->losses);
    lost_chunks_deinit(&c->lost);
    *c = (struct chain){.count = 0};
}

/* ---- blocks ---- */

/* One pass over the files. */
struct pass {
    struct store *store; /* NULL: only the checksums are verified */
    struct tree_import import;
    const char *step;
    chain_progress *progress;
    uint64_t bytes, total;
    struct message message;
    uint8_t *records;
    const struct tree_header *header; /* of the current file, until its first block is read */
    struct framing_reader *frames;    /* NULL unless the current file has frames */
    uint64_t records_offset;          /* of `records` in the current file, if there is an outline */
};

static int explain(const struct pass *p, int rc)
{
    char where[48] = "";
    if (rc != -EILSEQ)
        return rc == -EBADMSG ? -EIO : rc; /* the new store is at fault, not the backup */
    if (p->import.ino)
        snprintf(where, sizeof where, " (near inode %" PRIu64 ")", p->import.ino);
    return fail(p->message,
                "the backup is faulty: %s%s; end the chain before this file or use --salvage, and "
                "make a new full backup",
                p->import.problem, where);
}

static void count_bytes(struct pass *p, uint64_t bytes)
{
    p->bytes += bytes;
    if (p->progress)
        p->progress(p->step, p->bytes, p->total);
}

/* Joins frames to a block, because each block costs a commit. An outline joins the blocks instead,
 * because it needs their offsets. */
static int read_frames(struct pass *p, size_t *size)
{
    struct writer w = writer_of(p->records, TREE_BLOCK_SIZE_MAX);
    struct backup_frame f;
    const uint64_t start = p->frames->offset;
    int rc = 0;
    while (!w.failed && w.room - w.size >= TREE_RECORD_SIZE_MAX &&
           (w.size == 0 || !p->import.outline) && (rc = framing_read(p->frames, &f)) > 0)
        write_bytes(&w, f.payload, f.size);
    p->records_offset = p->frames->offset - w.size;
    if (rc < 0 || w.failed)
        return framing_explain(w.failed ? -EBADMSG : rc, p->message.text, p->message.room);
    *size = w.size;
    count_bytes(p, p->frames->offset - start);
    return 0;
}

static int begin_frames(struct pass *p, int fd, const uint8_t *head, size_t *size)
{
    uint8_t start[TREE_HEADER_SIZE + OLD_BLOCK_HEAD_SIZE];
    (void)tree_header_encode(p->header, start);
    memcpy(start + TREE_HEADER_SIZE, head, OLD_BLOCK_HEAD_SIZE);
    p->frames = framing_reader_new(fd, start, sizeof start, TREE_HEADER_SIZE);
    return p->frames ? read_frames(p, size) : -ENOMEM;
}

/* *@size is 0 at the end of the file. */
static int read_block(struct pass *p, int fd, uint64_t *checksum, size_t *size)
{
    uint8_t head[OLD_BLOCK_HEAD_SIZE];
    if (p->frames)
        return read_frames(p, size);
    int rc = read_full(fd, head, 1, size, p->message);
    if (rc || *size == 0)
        return rc;
    rc = read_exactly(fd, head + 1, sizeof head - 1, p->message);
    if (rc)
        return rc;
    if (p->header && memcmp(head, FRAMING_MARKER, FRAMING_MARKER_SIZE) == 0)
        return begin_frames(p, fd, head, size);
    p->header = NULL;
    *size = old_block_size(head);
    if (*size == 0)
        return fail(p->message, "the backup has a corrupt block" BACKUP_REMEDY);
    rc = read_exactly(fd, p->records, *size, p->message);
    if (rc)
        return rc;
    if (!old_block_verify(head, p->records, checksum))
        return fail(p->message, "the backup has a wrong checksum" BACKUP_REMEDY);
    count_bytes(p, sizeof head + *size);
    p->records_offset = (uint64_t)lseek(fd, 0, SEEK_CUR) - *size;
    return 0;
}

static int import_block(struct pass *p, const struct chain_file *f, size_t size)
{
    if (p->import.outline)
        p->import.outline->places.window =
            (struct places_window){f->size ? f->fd : PLACES_PIPE, p->records_offset, p->records};
    return explain(p, tree_import_block(&p->import, p->records, size));
}

static int read_file(struct pass *p, const struct chain_file *f)
{
    uint64_t checksum = f->checksum;
    size_t size;
    if (f->size && lseek(f->fd, TREE_HEADER_SIZE, SEEK_SET) < 0)
        return -errno;
    p->bytes += TREE_HEADER_SIZE;
    p->header = &f->header;
    int rc = p->store ? explain(p, tree_import_begin(&p->import, p->store, &f->header)) : 0;
    while (rc == 0 && (rc = read_block(p, f->fd, &checksum, &size)) == 0 && size > 0)
        rc = p->store ? import_block(p, f, size) : 0;
    if (rc == 0 && p->store && !p->import.is_at_end)
        return fail(p->message, "the backup is truncated" BACKUP_REMEDY);
    return rc;
}

/* A pass over the records that does not apply them. */
struct survey {
    struct lost_chunks *lost;
    uint64_t ino;
    enum tree_record last;
};

static int survey_block(struct survey *s, const uint8_t *records, size_t size)
{
    struct cursor c = cursor_of(records, size);
    int rc = 0;
    do {
        const struct cursor record = c;
        s->last = tree_record_skip(&c);
        if (s->last == TREE_INODE)
            s->ino = tree_record_ino(record);
        if (s->last == TREE_CHUNK_LOST && s->lost)
            rc = lost_chunks_add(s->lost, (struct lost_chunk){s->ino, tree_record_index(record)});
    } while (rc == 0 && s->last != TREE_MALFORMED && c.left > 0);
    return rc;
}

int chain_file_is_intact(int fd, struct tree_header *h, struct lost_chunks *lost)
{
    char error[128];
    uint8_t header[TREE_HEADER_SIZE];
    uint64_t checksum;
    size_t size;
    struct survey survey = {.lost = lost};
    struct pass p = {.message = {error, sizeof error}, .header = h};
    if (read_exactly(fd, header, sizeof header, p.message) ||
        !tree_header_decode(header, h, &checksum))
        return 0;
    p.records = malloc(TREE_BLOCK_SIZE_MAX);
    if (!p.records)
        return -ENOMEM;
    int rc = 0;
    while (rc == 0 && (rc = read_block(&p, fd, &checksum, &size)) == 0 && size > 0)
        rc = survey_block(&survey, p.records, size);
    free(p.records);
    free(p.frames);
    return rc == -ENOMEM ? rc : rc == 0 && survey.last == TREE_END;
}

static int read_files(struct pass *p, struct chain *c)
{
    bool has_pipe = false;
    for (size_t i = 0; i < c->count; i++) {
        has_pipe |= c->files[i].size == 0;
        p->total += c->files[i].size;
    }
    p->total = has_pipe ? 0 : p->total;
    p->records = malloc(TREE_BLOCK_SIZE_MAX);
    int rc = p->records ? 0 : -ENOMEM;
    for (size_t i = 0; rc == 0 && i < c->count; i++) {
        c->current = c->files[i].name;
        if (c->outline)
            c->outline->is_in_last_backup = i == c->count - 1;
        if (p->store || c->files[i].size)
            rc = read_file(p, &c->files[i]);
        c->files[i].is_incomplete = p->import.is_incomplete;
        free(p->frames);
        p->frames = NULL;
    }
    free(p->records);
    return rc;
}

int chain_check(struct chain *c, chain_progress *progress, char *error, size_t error_size)
{
    struct pass p = {.step = "checking", .progress = progress, .message = {error, error_size}};
    return read_files(&p, c);
}

int chain_unpack(struct chain *c, struct store *s, const char *step, chain_progress *progress,
                 char *error, size_t error_size)
{
    struct pass p = {.store = s,
                     .import.outline = c->outline,
                     .step = step,
                     .progress = progress,
                     .message = {error, error_size}};
    int rc = read_files(&p, c);
    return rc ? rc : explain(&p, tree_import_finish(&p.import));
}
