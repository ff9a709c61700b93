/* cli/inspect/rates.h: what a host did between two answers to `stats` (node/report/stats.h),
 * as `paxfs top` shows it. */
#ifndef MOUNT_HELPER_RATES_H
#define MOUNT_HELPER_RATES_H

#include <msgpack.h>
#include <stdint.h>
#include <stdio.h>

#include "cli/inspect/loads.h"

enum { RATES_MAX = 64, RATES_NAME_SIZE = 64 };

struct rate {
    char name[RATES_NAME_SIZE];
    double count_per_s, errors_per_s;
    uint64_t p50_us, p99_us, max_us; /* of those that ended in this time */
};

struct rates {
    char node[RATES_NAME_SIZE], health[RATES_NAME_SIZE], leader[RATES_NAME_SIZE];
    double seconds;
    double bytes_read_per_s, bytes_written_per_s;
    double cpu_percent; /* 100: one core */
    double bytes_sent_per_s, bytes_received_per_s;
    uint64_t resident_bytes, private_bytes;
    double slots_per_s;    /* decided, of all hosts */
    double records_a_sync; /* of the log: the size of a batch */
    uint64_t waiting, oldest_wait_ms;
    uint32_t stage_count, operation_count;
    struct rate stages[RATES_MAX];     /* in the order that a change goes through them */
    struct rate operations[RATES_MAX]; /* those that came in this time, the most frequent first */
    struct loads loads;                /* rates_read() leaves them empty */
};

/* The rates from @before to @after, or since the daemon's start if that was later. @status: its
 * answer to `status`, of about the time of @after. 0, or -EPROTO: the daemon is of a version that
 * counts otherwise. */
int rates_read(const msgpack_object *before, const msgpack_object *after,
               const msgpack_object *status, struct rates *r);

/* Prints lines of at most 80 columns, but for long names. */
void rates_render(FILE *out, const struct rates *r);
void rates_print_json(FILE *out, const struct rates *r); /* one line */

#endif
