#include "state/wal/wal_mirror.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/debug_assert.h"
#include "base/disk_space.h"
#include "base/hash.h"
#include "base/limits.h"
#include "base/log.h"

/* Increment the version when struct wal_mirror_memory or struct entry changes. */
#define LAYOUT (UINT64_C(1) << 48 | sizeof(struct wal_mirror_memory))

/* A vote or a fetched decision. The bytes of its command follow it in the ring. Promises are not
 * copied, because no message reveals a promise before it is durable. */
struct entry {
    uint64_t checksum;
    uint64_t number, kind;
    /* The preceding PERSIST_DECIDED. The log reports such a record as durable before it has written
     * it, but a start needs it to bound the number of undecided slots. */
    uint64_t decided;
    struct ballot ballot;
    uint64_t slot, time_ns;
    uint64_t node, epoch, sequence, low, size;
};

static_assert(sizeof(struct entry) + COMMAND_SIZE_MAX <= WAL_MIRROR_BYTES,
              "an empty ring has room for any record");

/* ---- the ring ---- */

static size_t before_wrap(uint64_t position, size_t size)
{
    size_t left = WAL_MIRROR_BYTES - position % WAL_MIRROR_BYTES;
    return size < left ? size : left;
}

static void ring_write(struct wal_mirror_memory *memory, uint64_t position, const void *bytes,
                       size_t size)
{
    if (size == 0)
        return;
    size_t part = before_wrap(position, size);
    memcpy(memory->ring + position % WAL_MIRROR_BYTES, bytes, part);
    memcpy(memory->ring, (const uint8_t *)bytes + part, size - part);
}

static void ring_read(const struct wal_mirror_memory *memory, uint64_t position, void *bytes,
                      size_t size)
{
    size_t part = before_wrap(position, size);
    memcpy(bytes, memory->ring + position % WAL_MIRROR_BYTES, part);
    memcpy((uint8_t *)bytes + part, memory->ring, size - part);
}

/* A daemon may crash because it has corrupted its memory. The position is included, so that an
 * entry from an earlier round of the ring does not match. */
static uint64_t checksum(struct entry e, const uint8_t *bytes, uint64_t position)
{
    e.checksum = position;
    return XXH3_64bits_withSeed(&e, sizeof e, XXH3_64bits(bytes, e.size));
}

/* ---- the running daemon ---- */

void wal_mirror_init(struct wal_mirror *m, struct wal_mirror_memory *memory, uint64_t node,
                     uint64_t life)
{
    *m = (struct wal_mirror){.memory = memory};
    if (!memory)
        return;
    atomic_store(&memory->layout, 0);
    atomic_store(&memory->node, node);
    atomic_store(&memory->life, life);
    atomic_store(&memory->first, 0);
    atomic_store(&memory->end, 0);
    atomic_store(&memory->layout, LAYOUT);
}

/* The log and the ring together must have no gap, so nothing follows an omitted record until that
 * record is durable. */
static bool can_copy(const struct wal_mirror *m, uint64_t size)
{
    return m->memory && m->omitted <= m->durable &&
           m->memory->end - m->memory->first + size <= WAL_MIRROR_BYTES;
}

static void copy(struct wal_mirror *m, const struct persist *record)
{
    const struct command *c = record->pvalue.command;
    DEBUG_ASSERT(record->number > m->last); /* entries leave the ring in this order */
    m->last = record->number;
    if (!can_copy(m, sizeof(struct entry) + c->size)) {
        m->omitted = record->number;
        return;
    }
    uint64_t position = atomic_load(&m->memory->end);
    struct entry e = {.number = record->number,
                      .kind = record->kind,
                      .decided = m->decided,
                      .ballot = record->pvalue.ballot,
                      .slot = record->pvalue.slot,
                      .time_ns = record->pvalue.time_ns,
                      .node = c->node,
                      .epoch = c->epoch,
                      .sequence = c->sequence,
                      .low = c->low,
                      .size = c->size};
    e.checksum = checksum(e, c->bytes, position);
    ring_write(m->memory, position, &e, sizeof e);
    ring_write(m->memory, position + sizeof e, c->bytes, c->size);
    atomic_store(&m->memory->end, position + sizeof e + c->size);
}

void wal_mirror_on_step(struct wal_mirror *m, const struct effects *effects)
{
    for (uint32_t i = 0; i < effects->count; i++) {
        const struct effect *e = &effects->list[i];
        if (e->kind != EFFECT_PERSIST)
            continue;
        if (e->persist.kind == PERSIST_DECIDED)
            m->decided = e->persist.slot;
        else if (e->persist.kind != PERSIST_PROMISE)
            copy(m, &e->persist);
    }
}

void wal_mirror_on_durable(struct wal_mirror *m, uint64_t number)
{
    m->durable = number;
    if (!m->memory)
        return;
    uint64_t first = atomic_load(&m->memory->first), end = atomic_load(&m->memory->end);
    while (first < end) {
        struct entry e;
        ring_read(m->memory, first, &e, sizeof e);
        if (e.number > number) {
            atomic_store(&m->memory->first, first);
            return;
        }
        first += sizeof e + e.size;
    }
    DEBUG_ASSERT(first == end);
    /* An empty ring continues at its start, so that a light load uses only a few pages. */
    uint64_t start = (end + WAL_MIRROR_BYTES - 1) / WAL_MIRROR_BYTES * WAL_MIRROR_BYTES;
    atomic_store(&m->memory->first, start);
    atomic_store(&m->memory->end, start);
}

uint64_t wal_mirror_uncovered(const struct wal_mirror *m)
{
    uint64_t number = m->is_preserved ? m->omitted : m->last;
    return number > m->durable ? number : 0;
}

/* ---- the next daemon ---- */

/* Reads the entry at @position and its command. Returns false if they are corrupt. */
static bool read_entry(const struct wal_mirror_memory *memory, uint64_t position, struct entry *e,
                       uint8_t *bytes)
{
    ring_read(memory, position, e, sizeof *e);
    if (e->size > COMMAND_SIZE_MAX)
        return false;
    ring_read(memory, position + sizeof *e, bytes, e->size);
    return e->checksum == checksum(*e, bytes, position);
}

/* The log may have more records than the ring, and its last record for a slot counts. An entry must
 * therefore not be appended after a record that replaces it. If the log has a higher promise than a
 * vote, it also has the vote, which was cast earlier. Any other duplicate is harmless. */
static bool is_superseded(const struct entry *e, const struct wal_recovered *log)
{
    return e->slot <= u64_max(log->decided_through, log->collected) ||
           (e->kind == PERSIST_ACCEPT && ballot_cmp(e->ballot, log->promised) < 0);
}

static int append(const struct wal_mirror_restore *from, struct wal *wal, const struct entry *e,
                  const uint8_t *bytes)
{
    struct command command = {.size = (uint32_t)e->size,
                              .node = e->node,
                              .epoch = e->epoch,
                              .sequence = e->sequence,
                              .low = e->low,
                              .bytes = bytes};
    const struct persist record = {
        .kind = (enum persist_kind)e->kind,
        .pvalue = {
            .ballot = e->ballot, .slot = e->slot, .time_ns = e->time_ns, .command = &command}};
    int rc = wal_append(wal, &(struct persist){.kind = PERSIST_DECIDED, .slot = e->decided});
    if (rc < 0)
        return rc;
    while (disk_space_ran_out(rc = wal_append(wal, &record)))
        from->wait_for_space();
    return rc;
}

static void note_appended(struct wal_recovered *log, const struct entry *e)
{
    if (e->kind == PERSIST_ACCEPT)
        log->promised = e->ballot;
    else
        log->decided_through = e->slot;
    log->decided_through = u64_max(log->decided_through, e->decided);
    log->slot_max = u64_max(log->slot_max, e->slot);
}

/* Returns the number of appended records, or -errno. */
static int append_all(const struct wal_mirror_restore *from, struct wal *wal,
                      struct wal_recovered *recovered, uint8_t *bytes)
{
    struct entry e;
    int count = 0;
    for (uint64_t at = from->memory->first; at < from->memory->end; at += sizeof e + e.size) {
        if (!read_entry(from->memory, at, &e, bytes)) {
            log_event(LOG_WARN, "event=votes_corrupt why=\"the previous daemon corrupted its copy "
                                "of the unsynced votes; they are recovered as after a power cut\"");
            break;
        }
        if (is_superseded(&e, recovered))
            continue;
        int rc = append(from, wal, &e, bytes);
        if (rc < 0)
            return rc;
        note_appended(recovered, &e);
        count++;
    }
    return count;
}

int wal_mirror_restore(const struct wal_mirror_restore *from, struct wal *wal,
                       struct wal_recovered *recovered)
{
    const struct wal_mirror_memory *memory = from->memory;
    if (memory->layout != LAYOUT || memory->node != from->node || memory->life != from->life)
        return 0;
    uint8_t *bytes = malloc(COMMAND_SIZE_MAX);
    if (!bytes)
        return -ENOMEM;
    int count = append_all(from, wal, recovered, bytes);
    free(bytes);
    if (count <= 0)
        return count;
    int rc;
    while (disk_space_ran_out(rc = wal_sync(wal)))
        from->wait_for_space();
    return rc < 0 ? rc : count;
}
