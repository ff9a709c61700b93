/* tests/model/page_cache/model.h: explores every short history of one file on one host.
 *
 * The table of fs/fuse/cache/pages.h is the real one. Around it are models of the kernel (kernel.c)
 * and of the table's callers (daemon.c). A history consists of events, such as a call or another
 * host's change. Each event has several steps, and the search tries all their orders.
 *
 * The model has no attribute timeouts (see tests/model/kernel.py), write-behind, cached writes or
 * crashes. A store into a mapping is written back in the same step. */
#ifndef TESTS_MODEL_PAGE_CACHE_MODEL_H
#define TESTS_MODEL_PAGE_CACHE_MODEL_H

#include <stdint.h>

#define BIT(n) (1U << (n))

enum event {
    NO_EVENT,
    /* Calls on this host. */
    READ_FIRST, /* a cached read of the first page */
    READ_SECOND,
    SEEK_TO_END,
    FSTAT,
    REOPEN,
    STAT_AND_REOPEN, /* with a stat of the closed file */
    LOCK,
    LOAD,  /* from the first page of a mapping */
    STORE, /* into that page, with msync */
    OWN_APPEND,
    OWN_PWRITE, /* of the last possible byte */
    OWN_TRUNCATE,
    OWN_CHMOD,
    /* Changes of another host. */
    OVERWRITE,
    OVERWRITE_KEEPING_MTIME,
    APPEND,
    TRUNCATE,
    CHMOD,
    /* Events of the daemon. */
    INSTALL_LONGER,
    INSTALL_SHORTER,
    INSTALL_OVERWRITTEN,
    TAKEOVER,
    LOSE_RECORD, /* a collision in struct pages_truncations */
    EVENTS,
};

/* The kinds of wrong results. All but FAULT are in docs/EXCEPTIONS.md. */
enum finding {
    FAULT,
    READ_DURING_TRUNCATION,
    PREEMPTED_READ,
    OLD_MAPPING,
    OLD_SIZE_DURING_RACE,
    OLD_PERMISSIONS,
    FIRST_CALL_AFTER_OUTAGE,
    LATE_SETATTR,
};

struct scenario {
    const char *name;
    unsigned events;  /* BIT(event) */
    unsigned once;    /* the events that occur at most once */
    unsigned depth;   /* the number of events in a history */
    unsigned states_min; /* about half of the states that the search visits */
    bool is_serial;   /* only one thread makes calls */
    bool is_writable; /* the file has an O_RDWR descriptor */
    bool preempts;    /* other steps can run between a read's page lookup and its copy */
    bool hides_order; /* the ctime falls, and the slot of an own truncation is unknown */
};

/* Returns BIT(finding) of all findings. Stops at one outside @expected, and prints its history.
 * States the minimum of visited states with expect_reached(). */
unsigned explore(const struct scenario *s, unsigned expected);

#endif
