/* Bytes into fs_command_decode and fs_outcome_decode: never read outside of them, and what decodes
 * encodes to the same bytes again. A stripped copy lacks the file data and nothing else. A few
 * seconds from PAXFS_SEED; PAXFS_LIBFUZZER builds the entry for libFuzzer instead. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/prng.h"
#include "consensus/state/membership.h"
#include "fs/command.h"
#include "fs/stripped.h"
#include "fs/write_mask.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/tree_snapshot_history.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size);

static uint8_t again[COMMAND_SIZE_MAX], change[COMMAND_SIZE_MAX];

enum { OP_CODES = 128 };

static struct {
    uint64_t accepted, refused, outcomes, stripped_copies, changes_in_write_behind, late_changes;
    uint64_t joins_with_key, masked_writes, ops[OP_CODES];
} reached;

static void check_views(const struct fs_command *c, const uint8_t *bytes, size_t size)
{
    const struct {
        const void *at;
        size_t size;
    } views[] = {{c->name, c->name_size},
                 {c->new_name, c->new_name_size},
                 {c->data, c->is_stripped ? 0 : c->data_size},
                 {c->mask, c->mask ? write_mask_size(c->data_size) : 0},
                 {c->inos, (size_t)c->ino_count * 8}};
    ASSERT(!c->is_stripped || (c->op == FS_WRITE && !c->data && c->data_size > 0));
    for (size_t i = 0; i < ARRAY_COUNT(views); i++) {
        const uint8_t *at = views[i].at;
        if (!at)
            ASSERT(views[i].size == 0);
        else
            ASSERT(at >= bytes && views[i].size <= (size_t)(bytes + size - at));
    }
}

/* What is taken off is within the command, and gives the same bytes again. */
static void check_ahead(const struct fs_command *ahead)
{
    struct cursor changes = cursor_of(ahead->data, ahead->data_size);
    struct fs_command c;
    uint64_t time_ns;
    size_t size = 0;
    for (const uint8_t *at = changes.at; changes.left > 0; at = changes.at) {
        if (fs_ahead_take(&changes, &time_ns, &c))
            return;
        reached.changes_in_write_behind++;
        check_views(&c, at, (size_t)(changes.at - at));
        size_t change_size = fs_command_encode(&c, change, sizeof change);
        size = fs_ahead_put(again, size, AHEAD_DATA_MAX, time_ns, change, change_size);
        ASSERT(size > 0 && memcmp(again, ahead->data, size) == 0);
    }
    ASSERT(size == ahead->data_size);
}

/* fs/apply copies these fields into arrays. */
static void check_member(const struct fs_command *c)
{
    const bool has_key = c->op == FS_JOIN && c->data_size == SECRET_SIZE + KEY_ID_SIZE;
    reached.joins_with_key += has_key;
    if (c->op == FS_INVITE || c->op == FS_JOIN || c->op == FS_ADD_TOKEN)
        ASSERT((c->data_size == SECRET_SIZE || has_key) && c->name_size <= MEMBER_NAME_MAX);
    if (c->op == FS_SET_KEYS)
        ASSERT(c->data_size == sizeof(struct public_keys));
}

struct file_data {
    uint64_t present, stripped; /* bytes, before the first malformed change */
    bool is_malformed;
};

/* Counts the file data of @c, and encodes @c without it in @out. Returns the size. */
static size_t strip_change(struct fs_command c, struct file_data *data, uint8_t *out)
{
    if (c.op == FS_WRITE && c.data_size > 0) {
        *(c.is_stripped ? &data->stripped : &data->present) += c.data_size;
        c.is_stripped = true;
    }
    return fs_command_encode(&c, out, COMMAND_SIZE_MAX);
}

/* Encodes the expected copy of @command in `again`. */
static struct file_data strip_command(const struct command *command)
{
    static uint8_t list[COMMAND_SIZE_MAX];
    struct fs_command c, inner;
    struct file_data data = {.is_malformed = true};
    if (fs_command_decode(command->bytes, command->size, &c) < 0)
        return data;
    if (c.op == FS_AHEAD) {
        struct cursor changes = cursor_of(c.data, c.data_size);
        c.data = list;
        c.data_size = 0;
        for (uint64_t time_ns; changes.left > 0;) {
            if (fs_ahead_take(&changes, &time_ns, &inner) < 0)
                return data;
            size_t size = strip_change(inner, &data, change);
            c.data_size =
                (uint32_t)fs_ahead_put(list, c.data_size, sizeof list, time_ns, change, size);
        }
    }
    strip_change(c, &data, again);
    data.is_malformed = false;
    return data;
}

static void check_stripping(const uint8_t *bytes, size_t size)
{
    const struct command full = {.node = 1, .sequence = 1, .bytes = bytes, .size = (uint32_t)size};
    const struct file_data data = strip_command(&full);
    struct command *copy = stripped_copy(&full);
    ASSERT(stripped_bytes(&full) == data.stripped);
    ASSERT((copy != NULL) == (data.present > 0 && !data.is_malformed));
    if (!copy)
        return;
    reached.stripped_copies++;
    ASSERT(copy->size == size - data.present && memcmp(copy->bytes, again, copy->size) == 0);
    ASSERT(stripped_bytes(copy) == data.present + data.stripped);
    ASSERT(fs_command_changes(copy->bytes, copy->size) == fs_command_changes(bytes, size));
    ASSERT(command_is_same(copy, &full) && !stripped_copy(copy));
    command_unref(copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct fs_command c;
    check_stripping(bytes, size);
    if (fs_command_decode(bytes, size, &c) == 0) {
        reached.accepted++;
        reached.ops[c.op]++;
        reached.masked_writes += c.mask != nullptr;
        reached.late_changes += c.late.generation != 0;
        check_views(&c, bytes, size);
        if (c.op == FS_AHEAD)
            check_ahead(&c);
        check_member(&c);
        size_t encoded = fs_command_encode(&c, again, sizeof again);
        ASSERT(encoded == size);
        ASSERT(memcmp(again, bytes, size) == 0);
    } else {
        reached.refused++;
    }
    struct fs_outcome o;
    if (fs_outcome_decode(bytes, size, &o) == 0) {
        reached.outcomes++;
        ASSERT(fs_outcome_encode(&o, again, sizeof again) <= OUTCOME_SIZE_MAX);
    }
    return 0;
}

#ifndef PAXFS_LIBFUZZER

enum { SEEDS = 8, COMMANDS = 4000 };

/* On the heap and of exact size, so that the sanitizer sees a byte too many. */
static void try_bytes(const uint8_t *bytes, size_t size)
{
    uint8_t *copy = malloc(size ? size : 1);
    ASSERT(copy != NULL);
    memcpy(copy, bytes, size);
    LLVMFuzzerTestOneInput(copy, size);
    free(copy);
}

static void mutate(struct prng *prng, uint8_t *bytes, size_t *size)
{
    switch (prng_below(prng, 4)) {
    case 0: /* cut */
        *size = prng_below(prng, *size + 1);
        break;
    case 1: /* a bit */
        if (*size)
            bytes[prng_below(prng, *size)] ^= (uint8_t)(1u << prng_below(prng, 8));
        break;
    case 2: /* an extreme where a size may be */
        if (*size > 8)
            memset(bytes + prng_below(prng, *size - 4), 0xff, 1 + prng_below(prng, 4));
        break;
    default: /* trash at the end */
        for (uint64_t i = prng_below(prng, 20); i > 0; i--)
            bytes[(*size)++] = (uint8_t)prng_next(prng);
        break;
    }
}

static bool is_op(unsigned code)
{
    return strcmp(fs_op_name((enum fs_op)code), "unknown") != 0;
}

/* A command of any operation, including those that no history has. */
static struct fs_command command_of_any_op(struct prng *prng)
{
    static const char text[] = "10.0.0.1:7600", secret[] = "0123456789abcdefABCDEFGHIJKLMNOP";
    unsigned code;
    do
        code = (unsigned)prng_below(prng, OP_CODES);
    while (!is_op(code));
    const bool has_key = code == FS_SET_KEYS || (code == FS_JOIN && prng_below(prng, 2));
    return (struct fs_command){
        .op = (enum fs_op)code,
        .has_service = fs_op_is_fenceable((enum fs_op)code) && prng_below(prng, 2),
        .nonce = 1 + prng_below(prng, 3),
        .ino = 1 + prng_below(prng, 3),
        .name = text,
        .name_size = 1 + (uint32_t)prng_below(prng, sizeof text - 1),
        .new_name = text,
        .new_name_size = 1 + (uint32_t)prng_below(prng, sizeof text - 1),
        .data = secret,
        .data_size = has_key ? SECRET_SIZE + KEY_ID_SIZE : SECRET_SIZE,
    };
}

static void vary_write(struct prng *prng, struct fs_command *c)
{
    c->is_stripped = c->op == FS_WRITE && prng_below(prng, 4) == 0;
    if (c->op == FS_WRITE && prng_below(prng, 4) == 0) {
        c->flags |= FS_WRITE_MASKED;
        c->mask = c->data;
    }
}

/* A few changes of @history that were made ahead: some ops cannot be. */
static struct fs_command ahead_command(struct fs_history *history, struct prng *prng)
{
    static uint8_t data[8 * 2200], bytes[COMMAND_SIZE_MAX];
    struct fs_command ahead = {.op = FS_AHEAD, .term = 1, .number = 1, .data = data};
    for (uint64_t n = 1 + prng_below(prng, 8); n > 0; n--) {
        struct fs_command c = fs_history_next(history);
        if (c.data_size > 2000)
            c.data_size = 2000;
        vary_write(prng, &c);
        size_t size = fs_command_encode(&c, bytes, sizeof bytes);
        size = fs_ahead_put(data, ahead.data_size, sizeof data, prng_next(prng), bytes, size);
        ahead.data_size = size ? (uint32_t)size : ahead.data_size;
    }
    return ahead;
}

static struct fs_command any_command(struct tree_snapshot_history *history, struct prng *prng,
                                     int number)
{
    struct fs_command c =
        number % 4 == 2 ? tree_snapshot_history_next(history) : fs_history_next(&history->base);
    if (c.data_size > 2000)
        c.data_size = 2000;
    vary_write(prng, &c);
    if (fs_command_can_be_late(&c) && prng_below(prng, 4) == 0)
        c.late = (struct fs_late){1 + prng_below(prng, 3), prng_next(prng), prng_next(prng)};
    if (number % 4 == 0)
        c = command_of_any_op(prng);
    if (number % 4 == 1)
        c = ahead_command(&history->base, prng);
    return c;
}

static bool has_reached_minimums(void)
{
    uint64_t rarest = UINT64_MAX;
    for (unsigned code = 0; code < OP_CODES; code++)
        if (is_op(code) && reached.ops[code] < rarest)
            rarest = reached.ops[code];
    expect_reached("accepted_of_rarest_op", rarest, 15);
    EXPECT_REACHED(accepted, 10000);
    EXPECT_REACHED(refused, 15000);
    EXPECT_REACHED(outcomes, 20);
    EXPECT_REACHED(stripped_copies, 1000);
    EXPECT_REACHED(changes_in_write_behind, 10000);
    EXPECT_REACHED(late_changes, 100);
    EXPECT_REACHED(masked_writes, 100);
    EXPECT_REACHED(joins_with_key, 10);
    return reached_all();
}

int main(void)
{
    static struct tree_snapshot_history history;
    static uint8_t bytes[COMMAND_SIZE_MAX + 64];
    for (uint64_t index = 0; index < SEEDS; index++) {
        const uint64_t seed = test_seed() + index;
        struct prng prng = {seed};
        tree_snapshot_history_init(&history, seed);
        for (int i = 0; i < COMMANDS; i++) {
            struct fs_command c = any_command(&history, &prng, i);
            size_t size = fs_command_encode(&c, bytes, COMMAND_SIZE_MAX);
            ASSERT(size > 0);
            try_bytes(bytes, size);
            for (uint64_t n = 1 + prng_below(&prng, 3); n > 0; n--)
                mutate(&prng, bytes, &size);
            try_bytes(bytes, size);
        }
        for (int i = 0; i < COMMANDS; i++) {
            size_t size = prng_below(&prng, 120);
            for (size_t b = 0; b < size; b++)
                bytes[b] = (uint8_t)prng_next(&prng);
            bytes[0] = 1; /* the version */
            try_bytes(bytes, size);
        }
    }
    printf("seeds=%d inputs=%d\n", SEEDS, SEEDS * COMMANDS * 3);
    return has_reached_minimums() ? 0 : 1;
}

#endif
