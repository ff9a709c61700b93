/* fs/fuse/sqlite/frames_collect.c: decides which writes a buffer takes, and which of them wait. */
#include "fs/fuse/sqlite/frames_internal.h"

#include <fcntl.h>
#include <string.h>

#include "fs/fuse/file_data.h"

/* The write needs nothing that the command of a buffer lacks. */
static bool is_plain(const struct call *c, const struct fs_command *write)
{
    return !c->request.is_durable && !c->request.epoch && !write->through && !write->group_count &&
           (c->u.change.open_flags & (O_ACCMODE | O_APPEND)) == O_RDWR;
}

/* A buffer is one range of the file. If a page precedes the header of its frame, the file's current
 * bytes stand in for that header, so that the buffer can be sent at any time. */
struct old_header {
    bool is_known;
    uint8_t bytes[SQLITE_FRAME_HEADER_SIZE];
};

/* If so, no write in progress covers the header, and the store has its current bytes. */
static bool lacks_header(struct sqlite_frames *s, const struct fs_command *write)
{
    if (write->data_size < SQLITE_PAGE_MIN || write->offset < SQLITE_FRAME_HEADER_SIZE)
        return false;
    LOCK_UNTIL_RETURN(s);
    const struct transaction *t = frames_find_locked(s, write->ino);
    return t && t->writer.is_uncommitted &&
           (t->buffer->size == 0 ||
            write->offset == t->buffer->offset + t->buffer->size + SQLITE_FRAME_HEADER_SIZE);
}

static struct old_header read_old_header(const struct fs_command *page)
{
    struct look *look = &worker_self()->look;
    struct old_header old = {};
    if (look_begin(look) < 0)
        return old;
    old.is_known = file_data_copy(look->both, page->ino, page->offset - sizeof old.bytes,
                                  sizeof old.bytes, old.bytes) >= 0;
    look_end(look);
    return old;
}

/* Bytes that an interrupted daemon has copied in part are written again by the resent request. */
static bool add_locked(struct transaction *t, const struct call *c, const struct fs_command *write,
                       const struct old_header *old)
{
    struct sqlite_buffer *b = t->buffer;
    size_t gap = old->is_known ? sizeof old->bytes : 0;
    uint64_t start = write->offset - gap;
    if (t->send || b->error || !is_plain(c, write))
        return false;
    if (b->size == 0) {
        b->handle = c->fence.handle;
        b->offset = start;
        b->call = c->request.call + 1;
        b->uid = write->uid;
        b->gid = write->gid;
        b->flags = write->flags;
    }
    uint64_t at = start - b->offset, end = at + gap + write->data_size;
    bool fits =
        start >= b->offset && (gap ? at == b->size : at <= b->size) && end <= WRITE_SIZE_MAX;
    if (c->fence.handle != b->handle || !fits)
        return false;
    memcpy(t->data + at, old->bytes, gap);
    memcpy(t->data + at + gap, write->data, write->data_size);
    if (end > b->size)
        b->size = (uint32_t)end;
    b->last_call = c->request.call;
    return true;
}

enum collected { COLLECTED_NOT, COLLECTED_RETURNS, COLLECTED_WAITS };

static enum collected collect(struct sqlite_frames *s, const struct call *c,
                              const struct fs_command *write, const struct old_header *old)
{
    LOCK_UNTIL_RETURN(s);
    struct transaction *t = frames_find_locked(s, write->ino);
    if (!t)
        return COLLECTED_NOT;
    const struct sqlite_buffer *b = t->buffer;
    if (b->last_call == c->request.call) /* it was resent */
        return COLLECTED_WAITS;
    if (write->lock.owner != b->lock.owner) /* 0 for a write through the page cache */
        t->writer.is_uncommitted = false;
    enum sqlite_write kind =
        sqlite_classify_write(&t->writer, write->offset, write->data, write->data_size);
    /* The next frame could not follow a header whose page is already sent. */
    if (kind == SQLITE_OTHER_WRITE || (kind == SQLITE_LAST_HEADER_WRITE && b->size == 0) ||
        !add_locked(t, c, write, old))
        return COLLECTED_NOT;
    bool ends_frame = kind != SQLITE_FIRST_HEADER_WRITE && !old->is_known;
    bool is_full = b->size + SQLITE_FRAME_HEADER_SIZE + t->writer.page_size > WRITE_SIZE_MAX;
    return kind == SQLITE_COMMIT_WRITE || (ends_frame && is_full) ? COLLECTED_WAITS
                                                                  : COLLECTED_RETURNS;
}

bool sqlite_frames_collect(struct call *c, const struct fs_command *command)
{
    struct sqlite_frames *s = c->frontend->sqlite.frames;
    if (s->count == 0 || command->op != FS_WRITE)
        return false;
    const struct old_header old =
        lacks_header(s, command) ? read_old_header(command) : (struct old_header){};
    enum collected collected = collect(s, c, command, &old);
    if (collected == COLLECTED_RETURNS) {
        frames_answer_collected(c);
        call_unref(c);
        call_unref(c);
    } else if (collected == COLLECTED_WAITS && call_wait(c)) {
        frames_send_before(c, command->ino);
    }
    return collected != COLLECTED_NOT;
}
