#include "rpc/codec.h"

#include <errno.h>
#include <msgpack.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "rpc/layouts.h"
#include "rpc/msgpack_check.h"
#include "rpc/submitted.h"

enum {
    /* A p1b's pvalue, [[round, leader], slot, time, [node, epoch, sequence, low, bytes]], has 12
     * values; a holder is [node, life, left], a member of joined has 6. */
    P1B_ELEMENTS = ENTRIES_MAX * 12 + MEMBERS_MAX * 6,
    FILES_ELEMENTS = REPORT_CHANGED_MAX * 3 + REPORT_USED_MAX * 4,
    ELEMENTS_MAX = (P1B_ELEMENTS > FILES_ELEMENTS ? P1B_ELEMENTS : FILES_ELEMENTS) + 64,
    /* One chunk holds any message, and the lists that it points to. */
    ZONE_SIZE = ELEMENTS_MAX * sizeof(msgpack_object) + ENTRIES_MAX * sizeof(struct pvalue) +
                REPORT_USED_MAX * sizeof(struct used_file) + 8192,
};

struct decoder {
    msgpack_zone zone;
    uint32_t command_count; /* references held */
    struct command *held[ENTRIES_MAX];
    const struct submitted *own; /* NULL: no command can be named */
    bool is_p2a;                 /* the message that is being decoded */
};

/* A command and the frame its bytes lie in. */
struct framed_command {
    struct command command;
    struct frame *frame;
};

/* The parameters not yet taken. The first that is missing or wrong sets `error`, and all later ones
 * give zeroes: one look at the end is enough. */
struct params {
    const msgpack_object *at;
    uint32_t left;
    int error;
    struct decoder *decoder;
    struct frame *frame;
};

struct decoder *decoder_new(void)
{
    struct decoder *d = calloc(1, sizeof *d);
    if (!d)
        return NULL;
    if (!msgpack_zone_init(&d->zone, ZONE_SIZE)) {
        free(d);
        return NULL;
    }
    return d;
}

void decoder_set_submitted(struct decoder *d, const struct submitted *own)
{
    d->own = own;
}

void decoder_clear(struct decoder *d)
{
    for (uint32_t i = 0; i < d->command_count; i++)
        command_unref(d->held[i]);
    d->command_count = 0;
    msgpack_zone_clear(&d->zone);
}

void decoder_free(struct decoder *d)
{
    if (!d)
        return;
    decoder_clear(d);
    msgpack_zone_destroy(&d->zone);
    free(d);
}

static void refuse(struct params *p)
{
    if (!p->error)
        p->error = -EBADMSG;
}

static void require(struct params *p, bool condition)
{
    if (!condition)
        refuse(p);
}

/* The next parameter if it is of @type, else NULL. */
static const msgpack_object *take(struct params *p, msgpack_object_type type)
{
    if (p->error || p->left == 0 || p->at->type != type) {
        refuse(p);
        return NULL;
    }
    p->left--;
    return p->at++;
}

static uint64_t take_u64(struct params *p)
{
    const msgpack_object *o = take(p, MSGPACK_OBJECT_POSITIVE_INTEGER);
    return o ? o->via.u64 : 0;
}

static uint32_t take_u32(struct params *p)
{
    uint64_t value = take_u64(p);
    require(p, value <= UINT32_MAX);
    return p->error ? 0 : (uint32_t)value;
}

static uint64_t take_nonzero(struct params *p)
{
    uint64_t value = take_u64(p);
    require(p, value != 0);
    return value;
}

static bool take_bool(struct params *p)
{
    const msgpack_object *o = take(p, MSGPACK_OBJECT_BOOLEAN);
    return o && o->via.boolean;
}

/* Text that is safe to print on one line. */
static void take_text(struct params *p, char *out, size_t room)
{
    const msgpack_object *o = take(p, MSGPACK_OBJECT_STR);
    if (!o)
        return;
    uint32_t size = o->via.str.size;
    require(p, size < room);
    for (uint32_t i = 0; i < size && !p->error; i++) {
        unsigned char c = (unsigned char)o->via.str.ptr[i];
        require(p, c >= 0x20 && c != 0x7f);
    }
    if (p->error)
        return;
    if (size)
        memcpy(out, o->via.str.ptr, size);
    out[size] = '\0';
}

/* An array as parameters of its own. */
static struct params take_array(struct params *p, uint32_t count_max)
{
    struct params inner = {.decoder = p->decoder, .frame = p->frame};
    const msgpack_object *o = take(p, MSGPACK_OBJECT_ARRAY);
    require(p, o && o->via.array.size <= count_max);
    inner.error = p->error;
    if (!p->error) {
        inner.at = o->via.array.ptr;
        inner.left = o->via.array.size;
    }
    return inner;
}

/* @inner must have been used up. */
static void leave_array(struct params *p, const struct params *inner)
{
    if (!p->error)
        p->error = inner->error;
    require(p, inner->left == 0);
}

static struct ballot take_ballot(struct params *p)
{
    struct params inner = take_array(p, 2);
    struct ballot b = {.round = take_u64(&inner)};
    b.leader = take_u64(&inner);
    leave_array(p, &inner);
    /* Node ids begin at 1. Whether this one is a member's is for the core to say. */
    require(p, b.round <= ROUND_MAX);
    require(p, ballot_is_bottom(b) || b.leader != 0);
    return b;
}

static void release_framed(struct command *c)
{
    struct framed_command *f = (struct framed_command *)(void *)c; /* its first member */
    frame_unref(f->frame);
    free(f);
}

static struct command *hold_command(struct params *p, const struct command *fields)
{
    ASSERT(p->decoder->command_count < ENTRIES_MAX); /* arrays of entries are bounded */
    struct framed_command *f = malloc(sizeof *f);
    if (!f) {
        p->error = -ENOMEM;
        return NULL;
    }
    f->command = *fields;
    atomic_init(&f->command.refs, 1);
    f->command.release = release_framed;
    f->frame = frame_ref(p->frame);
    p->decoder->held[p->decoder->command_count++] = &f->command;
    return &f->command;
}

/* Bytes in the frame. */
static const uint8_t *take_bytes(struct params *p, uint32_t size_max, uint32_t *size)
{
    const msgpack_object *o = take(p, MSGPACK_OBJECT_BIN);
    require(p, o && o->via.bin.size <= size_max);
    *size = p->error ? 0 : o->via.bin.size;
    return p->error ? NULL : (const uint8_t *)o->via.bin.ptr;
}

static void take_own_bytes(struct params *p, uint8_t *to, uint32_t size)
{
    uint32_t given;
    const uint8_t *bytes = take_bytes(p, size, &given);
    require(p, given == size);
    if (!p->error)
        memcpy(to, bytes, size);
}

static struct command *hold_named(struct params *p, const struct command_name *name)
{
    struct decoder *d = p->decoder;
    require(p, d->own && d->is_p2a);
    if (p->error)
        return NULL;
    struct command *c = submitted_find(d->own, name);
    if (!c) {
        p->error = -ENOENT;
        return NULL;
    }
    ASSERT(d->command_count < ENTRIES_MAX);
    d->held[d->command_count++] = command_ref(c);
    return c;
}

static struct command *take_command(struct params *p)
{
    struct params inner = take_array(p, 5);
    struct command fields = {.node = take_nonzero(&inner)};
    fields.epoch = take_u64(&inner);
    fields.sequence = take_u64(&inner);
    fields.low = take_u64(&inner);
    if (inner.left > 0 && inner.at->type == MSGPACK_OBJECT_POSITIVE_INTEGER) {
        const struct command_name name = {fields, take_u64(&inner)};
        leave_array(p, &inner);
        return hold_named(p, &name);
    }
    fields.bytes = take_bytes(&inner, COMMAND_SIZE_MAX, &fields.size);
    leave_array(p, &inner);
    return p->error ? NULL : hold_command(p, &fields);
}

static struct command *take_any_command(struct params *p)
{
    if (p->error || p->left == 0 || p->at->type != MSGPACK_OBJECT_NIL)
        return take_command(p);
    take(p, MSGPACK_OBJECT_NIL);
    return command_noop();
}

/* The next parameter, checked by the rule of @f's kind, goes to its place in the struct @in. */
static void take_value(struct params *p, const struct field *f, char *in)
{
    void *at = in + f->at;
    switch (f->kind) {
    case U64:
        *(uint64_t *)at = take_u64(p);
        break;
    case NONZERO:
        *(uint64_t *)at = take_nonzero(p);
        break;
    case U32:
        *(uint32_t *)at = take_u32(p);
        break;
    case BOOL:
        *(bool *)at = take_bool(p);
        break;
    case TEXT:
    case NAME:
        take_text(p, at, f->max);
        require(p, f->kind == TEXT || *(char *)at);
        break;
    case BALLOT:
    case ANY_BALLOT:
        *(struct ballot *)at = take_ballot(p);
        require(p, f->kind == ANY_BALLOT || !ballot_is_bottom(*(struct ballot *)at));
        break;
    case COMMAND:
        *(struct command **)at = take_command(p);
        break;
    case ANY_COMMAND:
        *(struct command **)at = take_any_command(p);
        break;
    case OWN_BYTES:
        take_own_bytes(p, at, f->max);
        break;
    case BYTES:
        *(const uint8_t **)at = take_bytes(p, f->max, (uint32_t *)(void *)(in + f->count_at));
        break;
    case ARRAY:
    case SEATS:
    case LIST:
        ASSERT(false);
    }
}

/* Memory for the @count entries of a list, zeroed, with the field pointing to it. It lives until
 * the decoder is cleared. */
static char *make_list(struct params *p, const struct field *f, char *in, uint32_t count)
{
    void *entries = msgpack_zone_malloc(&p->decoder->zone, count * f->entry_size);
    if (!entries) {
        if (!p->error)
            p->error = -ENOMEM;
        return NULL;
    }
    memset(entries, 0, count * f->entry_size);
    memcpy(in + f->at, &entries, sizeof entries);
    return entries;
}

static void take_entry(struct params *p, const struct field *f, char *entry)
{
    for (uint32_t i = 0; i < f->entry_field_count; i++)
        take_value(p, &f->entry_fields[i], entry);
}

static void take_list(struct params *p, const struct field *f, char *in)
{
    struct params list = take_array(p, f->max);
    uint32_t count = list.left, seat_next = 0;
    require(&list, f->count_at || f->kind == SEATS || count == f->max);
    char *entries = f->kind >= LIST ? make_list(&list, f, in, count) : in + f->at;
    for (uint32_t i = 0; i < count && !list.error; i++) {
        if (f->entry_field_count == 1) {
            take_entry(&list, f, entries + i * f->entry_size);
            continue;
        }
        struct params inner = take_array(&list, UINT32_MAX);
        uint32_t index = i;
        if (f->kind == SEATS) {
            index = take_u32(&inner);
            require(&inner, index >= seat_next && index < f->max);
            seat_next = index + 1;
        }
        if (!inner.error)
            take_entry(&inner, f, entries + index * f->entry_size);
        leave_array(&list, &inner);
    }
    leave_array(p, &list);
    if (f->count_at)
        *(uint32_t *)(void *)(in + f->count_at) = p->error ? 0 : count;
}

static void take_message(struct params *p, const msgpack_object *method, struct peer_message *m)
{
    const struct layout *l = layout_find(method->via.str.ptr, method->via.str.size, m);
    p->decoder->is_p2a = m->kind == PEER_PAXOS && m->paxos.kind == MESSAGE_P2A;
    bool may_end = false;
    for (uint32_t i = 0; l && i < l->field_count; i++) {
        const struct field *f = &l->fields[i];
        may_end |= f->may_be_missing || f->level != 0;
        if (may_end && p->left == 0)
            break;
        if (has_entries(f))
            take_list(p, f, (char *)m);
        else
            take_value(p, f, (char *)m);
    }
    require(p, l && (p->error || !l->complete || l->complete(m)));
    if (!p->error && l->may_grow)
        p->left = 0;
}

static int decode(struct decoder *d, struct frame *frame, struct peer_message *m)
{
    int rc = msgpack_check(frame->bytes, frame->size, ELEMENTS_MAX);
    if (rc < 0)
        return rc;
    msgpack_object root;
    size_t offset = 0;
    msgpack_unpack_return ret =
        msgpack_unpack((const char *)frame->bytes, frame->size, &offset, &d->zone, &root);
    if (ret == MSGPACK_UNPACK_NOMEM_ERROR)
        return -ENOMEM;
    if (ret != MSGPACK_UNPACK_SUCCESS)
        return -EBADMSG;

    struct params top = {.at = &root, .left = 1, .decoder = d, .frame = frame};
    struct params outer = take_array(&top, 3);
    require(&outer, take_u64(&outer) == NOTIFICATION);
    const msgpack_object *method = take(&outer, MSGPACK_OBJECT_STR);
    struct params params = take_array(&outer, UINT32_MAX);
    if (!outer.error)
        take_message(&params, method, m);
    leave_array(&outer, &params);
    leave_array(&top, &outer);
    return top.error;
}

int codec_decode(struct decoder *d, struct frame *frame, struct peer_message *m)
{
    decoder_clear(d);
    memset(m, 0, sizeof *m);
    int rc = decode(d, frame, m);
    if (rc < 0)
        decoder_clear(d);
    return rc;
}

int codec_unwrap(struct decoder *d, struct peer_message *m)
{
    ASSERT(m->kind == PEER_RELAY);
    struct frame *inner = frame_new(m->relay.size);
    if (!inner)
        return -ENOMEM;
    memcpy(inner->bytes, m->relay.bytes, m->relay.size);
    int rc = codec_decode(d, inner, m);
    frame_unref(inner); /* its commands keep it */
    if (rc == 0 && !peer_kind_is_relayed(m->kind)) {
        decoder_clear(d);
        rc = -EBADMSG;
    }
    return rc;
}
