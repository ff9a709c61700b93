#include "fs/event.h"

#include <errno.h>

enum { TYPE_SHIFT = 12 }; /* S_IFMT as one byte */

static void write_name(struct writer *w, const struct fs_event_name *n)
{
    write_u64(w, n->parent);
    write_u8(w, (uint8_t)n->size);
    write_bytes(w, n->text, n->size);
}

void fs_event_encode(const struct fs_event *e, struct writer *w)
{
    write_u64(w, e->position.slot);
    write_u32(w, e->position.index);
    write_u8(w, (uint8_t)e->kind);
    write_u8(w, (uint8_t)(e->type >> TYPE_SHIFT));
    write_u64(w, e->time_ns);
    write_u64(w, e->author);
    write_u64(w, e->ino);
    if (fs_event_changes_names(e))
        write_name(w, &e->name);
    if (fs_event_has_new_name(e)) {
        write_name(w, &e->new_name);
        write_u64(w, e->other_ino);
        write_u8(w, (uint8_t)(e->other_type >> TYPE_SHIFT));
    }
}

static void read_name(struct cursor *c, struct fs_event_name *n)
{
    n->parent = cursor_u64(c);
    n->size = cursor_u8(c);
    n->text = (const char *)cursor_bytes(c, n->size);
}

int fs_event_decode(struct cursor *c, struct fs_event *e)
{
    *e = (struct fs_event){.position.slot = cursor_u64(c)};
    e->position.index = cursor_u32(c);
    uint8_t kind = cursor_u8(c);
    if (kind < FS_EVENT_CREATE || kind > FS_EVENT_CLOSE)
        return -EBADMSG;
    e->kind = (enum fs_event_kind)kind;
    e->type = (uint32_t)cursor_u8(c) << TYPE_SHIFT;
    e->time_ns = cursor_u64(c);
    e->author = cursor_u64(c);
    e->ino = cursor_u64(c);
    if (fs_event_changes_names(e))
        read_name(c, &e->name);
    if (fs_event_has_new_name(e)) {
        read_name(c, &e->new_name);
        e->other_ino = cursor_u64(c);
        e->other_type = (uint32_t)cursor_u8(c) << TYPE_SHIFT;
    }
    return c->failed ? -EBADMSG : 0;
}
