#include "rpc/codec.h"

#include <msgpack.h>
#include <string.h>

#include "base/assert.h"
#include "rpc/layouts.h"
#include "rpc/submitted.h"

enum {
    HEAD_SIZE_MAX = 32,  /* of a message: what comes before its fields */
    VALUE_SIZE_MAX = 48, /* of a field without its bytes: a command has 4 integers and 2 heads */
};

static_assert(MESSAGE_BYTES + COMMAND_SIZE_MAX +
                      (ENTRIES_MAX + MEMBERS_MAX + 8) * 4 * VALUE_SIZE_MAX <=
                  RELAY_SIZE_MAX,
              "a message that stopped taking entries at MESSAGE_BYTES fits a frame, also relayed");

/* Room was reserved for the whole message, so packing cannot fail half way, and a large command is
 * copied once, not again with every growth of the buffer. */
static int write_reserved(void *data, const char *bytes, size_t size)
{
    struct buffer *b = data;
    ASSERT(size <= b->room - b->size);
    memcpy(b->bytes + b->size, bytes, size);
    b->size += size;
    return 0;
}

/* ---- one field ---- */

static uint32_t count_of(const struct field *f, const char *in)
{
    uint32_t count = f->count_at ? *(const uint32_t *)(const void *)(in + f->count_at) : f->max;
    ASSERT(count <= f->max);
    return count;
}

/* The pointer in a field of a kind that has one. */
static const void *target_of(const struct field *f, const char *in)
{
    const void *target;
    memcpy(&target, in + f->at, sizeof target);
    return target;
}

static void put_bytes(msgpack_packer *p, const void *bytes, size_t size)
{
    msgpack_pack_bin(p, size);
    if (size)
        msgpack_pack_bin_body(p, bytes, size);
}

static void put_command(msgpack_packer *p, const struct command *c)
{
    if (command_is_noop(c)) {
        msgpack_pack_nil(p);
        return;
    }
    msgpack_pack_array(p, 5);
    msgpack_pack_uint64(p, c->node);
    msgpack_pack_uint64(p, c->epoch);
    msgpack_pack_uint64(p, c->sequence);
    msgpack_pack_uint64(p, c->low);
    const struct command_name *name = command_as_name(c);
    if (name)
        msgpack_pack_uint64(p, name->hash);
    else
        put_bytes(p, c->bytes, c->size);
}

static void put_ballot(msgpack_packer *p, const struct ballot *b)
{
    msgpack_pack_array(p, 2);
    msgpack_pack_uint64(p, b->round);
    msgpack_pack_uint64(p, b->leader);
}

static void put_value(msgpack_packer *p, const struct field *f, const char *in)
{
    const void *at = in + f->at;
    switch (f->kind) {
    case U64:
    case NONZERO:
        msgpack_pack_uint64(p, *(const uint64_t *)at);
        break;
    case U32:
        msgpack_pack_uint32(p, *(const uint32_t *)at);
        break;
    case BOOL:
        if (*(const bool *)at)
            msgpack_pack_true(p);
        else
            msgpack_pack_false(p);
        break;
    case TEXT:
    case NAME:
        msgpack_pack_str(p, strlen(at));
        msgpack_pack_str_body(p, at, strlen(at));
        break;
    case BALLOT:
    case ANY_BALLOT:
        put_ballot(p, at);
        break;
    case COMMAND:
    case ANY_COMMAND:
        put_command(p, target_of(f, in));
        break;
    case OWN_BYTES:
        put_bytes(p, at, f->max);
        break;
    case BYTES:
        put_bytes(p, target_of(f, in), count_of(f, in));
        break;
    case ARRAY:
    case SEATS:
    case LIST:
        ASSERT(false);
    }
}

/* An upper bound of the bytes that a field takes when it is packed. */
static size_t value_size(const struct field *f, const char *in)
{
    if (f->kind == BYTES)
        return VALUE_SIZE_MAX + count_of(f, in);
    if (f->kind == COMMAND || f->kind == ANY_COMMAND)
        return VALUE_SIZE_MAX + ((const struct command *)target_of(f, in))->size;
    return VALUE_SIZE_MAX + f->max;
}

/* ---- arrays and lists ---- */

static const char *entries_of(const struct field *f, const char *in)
{
    return f->kind >= LIST ? target_of(f, in) : in + f->at;
}

/* The pointer of an empty or missing list can be NULL. */
static const char *end_of(const struct field *f, const char *in)
{
    const char *first = entries_of(f, in);
    return first ? first + count_of(f, in) * f->entry_size : NULL;
}

static bool is_free_seat(const struct field *f, const char *entry)
{
    return f->kind == SEATS && ((const struct joined_member *)(const void *)entry)->node_id == 0;
}

static void put_list(msgpack_packer *p, const struct field *f, const char *in)
{
    const char *first = entries_of(f, in), *end = end_of(f, in);
    uint32_t seat = 0, taken = 0, each = f->entry_field_count + (f->kind == SEATS);
    for (const char *entry = first; entry < end; entry += f->entry_size)
        taken += !is_free_seat(f, entry);
    msgpack_pack_array(p, taken);
    for (const char *entry = first; entry < end; entry += f->entry_size, seat++) {
        if (is_free_seat(f, entry))
            continue;
        if (each > 1)
            msgpack_pack_array(p, each);
        if (f->kind == SEATS)
            msgpack_pack_uint32(p, seat);
        for (uint32_t i = 0; i < f->entry_field_count; i++)
            put_value(p, &f->entry_fields[i], entry);
    }
}

static size_t list_size(const struct field *f, const char *in)
{
    const char *first = entries_of(f, in), *end = end_of(f, in);
    size_t size = VALUE_SIZE_MAX;
    for (const char *entry = first; entry < end; entry += f->entry_size)
        for (uint32_t i = 0; i < f->entry_field_count; i++)
            size += value_size(&f->entry_fields[i], entry);
    return size;
}

/* ---- the message ---- */

int codec_encode(const struct peer_message *m, uint32_t level, struct buffer *out)
{
    const struct layout *l = layout_of(m);
    const char *in = (const char *)m;
    uint32_t count = l->field_count;
    while (l->fields[count - 1].level > level)
        count--;
    size_t size = HEAD_SIZE_MAX;
    for (uint32_t i = 0; i < count; i++)
        size += has_entries(&l->fields[i]) ? list_size(&l->fields[i], in)
                                           : value_size(&l->fields[i], in);
    int rc = buffer_reserve(out, size);
    if (rc < 0)
        return rc;
    msgpack_packer p;
    msgpack_packer_init(&p, out, write_reserved);
    msgpack_pack_array(&p, 3);
    msgpack_pack_uint32(&p, NOTIFICATION);
    msgpack_pack_str(&p, strlen(l->method));
    msgpack_pack_str_body(&p, l->method, strlen(l->method));
    msgpack_pack_array(&p, count);
    for (uint32_t i = 0; i < count; i++)
        if (has_entries(&l->fields[i]))
            put_list(&p, &l->fields[i], in);
        else
            put_value(&p, &l->fields[i], in);
    return 0;
}
