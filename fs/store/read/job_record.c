#include "fs/store/read/job_record.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/reader.h"
#include "fs/store/records/record.h"

#define KEY record_val("jobs", strlen("jobs"))

enum {
    RECORD_VERSION = 1,
    RECORD_SIZE_MAX = 2 + MEMBERS_MAX * (8 + PIN_SET_SIZE_MAX) + JOBS_MAX * JOB_SIZE_MAX,
};

static bool decode(MDB_val value, struct job_record *record)
{
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    bool is_valid = cursor_u8(&c) == RECORD_VERSION;
    for (uint32_t i = 0; is_valid && i < MEMBERS_MAX; i++) {
        record->pins[i].time_ns = cursor_u64(&c);
        is_valid = pin_set_decode(&c, &record->pins[i].set);
    }
    record->list.count = cursor_u8(&c);
    for (uint32_t i = 0; is_valid && i < record->list.count; i++)
        is_valid = i < JOBS_MAX && job_decode(&c, &record->list.jobs[i]);
    return is_valid && cursor_done(&c);
}

static void clear(struct job_record *record)
{
    memset(record->pins, 0, sizeof record->pins);
    record->list.count = 0;
}

int job_record_read(const struct store *s, MDB_txn *txn, struct job_record *record)
{
    MDB_val value;
    int rc = record_get(s, txn, DB_META, KEY, &value);
    if (rc == 0 && !decode(value, record))
        rc = -EBADMSG;
    if (rc)
        clear(record);
    return rc == -ENOENT ? 0 : rc;
}

int job_record_read_local(struct store *s, struct job_record *record)
{
    struct store_reader *reader;
    int rc = store_look(s, &reader);
    if (rc < 0) {
        clear(record);
        return rc;
    }
    rc = job_record_read(reader->s, reader->txn, record);
    store_look_end(reader);
    return rc;
}

int job_record_write(struct store *s, const struct job_record *record)
{
    uint8_t bytes[RECORD_SIZE_MAX];
    struct writer w = writer_of(bytes, sizeof bytes);
    write_u8(&w, RECORD_VERSION);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        write_u64(&w, record->pins[i].time_ns);
        pin_set_encode(&w, &record->pins[i].set);
    }
    write_u8(&w, (uint8_t)record->list.count);
    for (uint32_t i = 0; i < record->list.count; i++)
        job_encode(&w, &record->list.jobs[i]);
    ASSERT(!w.failed);
    return record_put(s, DB_META, KEY, record_val(bytes, w.size));
}

int job_record_rebase(struct store *s)
{
    struct job_record record;
    MDB_val value;
    int rc = record_get(s, s->txn, DB_META, KEY, &value);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    if (!decode(value, &record))
        return -EBADMSG;
    uint32_t count = record.list.count;
    clear(&record);
    for (uint32_t i = 0; i < count; i++) {
        struct job job = record.list.jobs[i];
        job.token = 0;
        if (job.kind == JOB_RESTORE && job.result == JOB_INTERRUPTED)
            record.list.jobs[record.list.count++] = job;
    }
    return job_record_write(s, &record);
}

bool job_record_pins(const struct job_record *record, uint64_t slot, uint64_t now_ns)
{
    for (const struct host_pins *p = record->pins; p < record->pins + MEMBERS_MAX; p++)
        if (pin_set_has(&p->set, slot) && now_ns < p->time_ns + HOST_PINS_NS &&
            p->time_ns < now_ns + HOST_PINS_NS)
            return true;
    for (uint32_t i = 0; i < record->list.count; i++)
        if (record->list.jobs[i].snapshot == slot &&
            job_pins_snapshot(&record->list.jobs[i], now_ns))
            return true;
    return false;
}
