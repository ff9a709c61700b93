#include "backup/salvage/frame_scan.h"

#include <string.h>
#include <sys/param.h>

/* No copy is further from its original. */
enum { COPY_DISTANCE_MAX = 10 * FRAMING_BATCH_SIZE };

/* Moves *@at to the next bytes that look like a frame. */
static bool find_candidate(const uint8_t *bytes, size_t size, size_t *at, struct backup_frame *f)
{
    const uint8_t *found;
    while (*at < size &&
           (found = memmem(bytes + *at, size - *at, FRAMING_MARKER, FRAMING_MARKER_SIZE))) {
        *at = (size_t)(found - bytes);
        if (framing_decode(found, size - *at, f) == 0)
            return true;
        ++*at;
    }
    return false;
}

bool frame_scan_label(const uint8_t *bytes, size_t size, struct backup_frame *label)
{
    for (size_t at = 0; find_candidate(bytes, size, &at, label); at++)
        if (framing_is_label(label) &&
            (label->number == at || at + FRAMING_HEAD_SIZE + label->size == size) &&
            framing_is_intact(label, label->subject))
            return true;
    return false;
}

/* Finds an intact frame that is still needed, from *@at to @end, and moves *@at past it. */
static bool find_needed(const struct frame_scan *s, size_t *at, size_t end, struct backup_frame *f)
{
    while (find_candidate(s->bytes, end, at, f)) {
        bool is_intact = framing_is_intact(f, s->id);
        *at += is_intact ? FRAMING_HEAD_SIZE + f->size : 1;
        if (is_intact && (f->kind == FRAMING_RECORDS || f->kind == FRAMING_COPY) &&
            f->number >= s->next_number)
            return true;
    }
    return false;
}

bool frame_scan_next(struct frame_scan *s, struct backup_frame *f)
{
    struct backup_frame other;
    size_t at = s->offset;
    s->follows_gap = true;
    if (!find_needed(s, &at, s->size, f))
        return false;
    s->offset = at - FRAMING_HEAD_SIZE - f->size;
    size_t end = MIN(s->size, at + COPY_DISTANCE_MAX);
    while (f->number != s->next_number && find_needed(s, &at, end, &other))
        if (other.number < f->number)
            *f = other;
    if (f->kind == FRAMING_RECORDS)
        s->offset = (size_t)(f->payload - s->bytes) + f->size;
    s->follows_gap = f->number != s->next_number;
    s->next_number = f->number + 1;
    return f->size > 0;
}
