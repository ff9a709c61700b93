/* rpc/layouts.h: the fields of each peer message, in wire order. The codec encodes and decodes from
 * these tables, and is their only user. See docs/internals/wire-format.md. */
#ifndef RPC_LAYOUTS_H
#define RPC_LAYOUTS_H

#include "rpc/codec.h"

enum { NOTIFICATION = 2 }; /* of msgpack-rpc: [NOTIFICATION, method, [field, ...]] */

/* Kinds of fields. A received message is refused when a field breaks the rule of its kind. */
enum field_kind {
    U64,
    NONZERO, /* a uint64_t, such as a node id or a slot */
    U32,
    BOOL,
    TEXT,        /* `max` bytes with the NUL, safe to print on one line */
    NAME,        /* a TEXT that is not empty */
    BALLOT,      /* not bottom */
    ANY_BALLOT,  /* may be bottom */
    COMMAND,     /* a pointer to a command */
    ANY_COMMAND, /* a pointer to a command or to the no-op */
    OWN_BYTES,   /* exactly `max` bytes, stored in the struct */
    BYTES,       /* a pointer to at most `max` bytes, which lie in the frame */
    /* The following kinds consist of entries. */
    ARRAY, /* at most `max` entries, stored in the struct */
    SEATS, /* an ARRAY of struct joined_member; sends used entries, with their indexes */
    LIST   /* a pointer to at most `max` entries */
};

struct field {
    enum field_kind kind;
    uint32_t at; /* offset in the struct */
    uint32_t max;
    uint32_t count_at; /* offset of the uint32_t that counts bytes or entries; 0: always `max` */
    /* Fields of each entry, which has no entries of its own. A single field is sent bare, more as
     * an array. */
    const struct field *entry_fields;
    uint32_t entry_field_count, entry_size;
    /* A received message can end before this field or any later one. Missing fields are zero. */
    bool may_be_missing;
    /* The first feature level that sends the field; 0: all. Only trailing fields have one, and they
     * may be missing. */
    uint32_t level;
};

static inline bool has_entries(const struct field *f)
{
    return f->kind >= ARRAY;
}

struct layout {
    const char *method;
    const struct field *fields; /* of a struct peer_message */
    uint32_t field_count;
    /* Checks the constraints between the fields of a received message, and fills in the fields that
     * are not sent. Returns false to reject the message. May be NULL. */
    bool (*complete)(struct peer_message *m);
    bool may_grow; /* receivers ignore unknown fields */
};

const struct layout *layout_of(const struct peer_message *m);
/* Finds the layout of a received @method and sets the kind of @m. NULL: the method is unknown. */
const struct layout *layout_find(const char *method, uint32_t size, struct peer_message *m);

#endif
