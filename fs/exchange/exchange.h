/* fs/exchange/exchange.h: decides which other hosts a call must wait for, so that no kernel keeps
 * an old copy of a file after a change has returned (docs/internals/settling.md).
 *
 * Each pair of hosts exchanges reports (fs/file_report.h). A writer lists the files that it
 * changes, and the other host replies which of them it uses. A reply that omits a file is a promise
 * not to open it without telling the writer first. So either a change finds the file open, and
 * waits until it is settled there, or the open finds the change, and is ordered after it.
 *
 * This module does no I/O and reads no clock; node/settling/ sends the reports. Functions are
 * thread-safe unless they are listed for the loop. No callback runs under the mutex. */
#ifndef FS_EXCHANGE_EXCHANGE_H
#define FS_EXCHANGE_EXCHANGE_H

#include <stddef.h>

#include "base/limits.h"
#include "fs/file_report.h"

/* A promise lasts this long, and a host that is not heard for this long is silent. */
constexpr uint64_t EXCHANGE_LEASE_NS = 500 * NS_PER_MS;
constexpr uint64_t EXCHANGE_REPORT_NS = 100 * NS_PER_MS; /* the longest pause between reports */

struct exchange;

/* @wake asks the loop for exchange_send(). Returns nullptr without memory. */
struct exchange *exchange_new(uint64_t life, uint64_t now_ns, void (*wake)(void *context),
                              void *context);
void exchange_free(struct exchange *x);

/* ---- calls ---- */

enum exchange_question : uint8_t {
    EXCHANGE_NOTHING,
    EXCHANGE_DATA,    /* waits for the hosts that have the file open */
    EXCHANGE_RIGHTS,  /* waits for the hosts whose kernel has the inode */
    EXCHANGE_RUNS,    /* finds out whether a host executes the file */
    EXCHANGE_OPENING, /* waits until no host relies on a promise about the file */
};

struct exchange_wait {
    enum exchange_question question;
    uint64_t ino;
    uint64_t slot; /* of the change, or a later one. 0: the wait ends as soon as `is_used` is set */
    bool pins;     /* until its reply, this host may be unable to settle the file */
    void (*done)(struct exchange_wait *wait);
    bool is_used; /* the result: a host executes the file, or the wait needs a slot */

    /* The module's own. */
    uint32_t peers;
    uint64_t since, began_ns;
    struct exchange_wait *prev, *next;
};

/* The data of @ino is about to change. Asks now, so that the answers arrive before the outcome.
 * Does not wake the loop, because the command will. */
void exchange_announce(struct exchange *x, uint64_t ino, uint64_t now_ns);
/* Returns true if @wait would end immediately, without `is_used`. */
[[nodiscard]] bool exchange_is_clear(struct exchange *x, const struct exchange_wait *wait,
                                     uint64_t now_ns);
/* Calls wait->done() once, on this thread or the loop. With EXCHANGE_OPENING, the file must already
 * count as open. */
void exchange_await(struct exchange *x, struct exchange_wait *wait, uint64_t now_ns);

/* No other host can know an inode that this host has made in a claim generation, until that
 * generation ends or a synchronous change moves a name out of it. */
void exchange_on_made(struct exchange *x, uint64_t generation, uint64_t ino);
void exchange_on_moved(struct exchange *x);
/* @generation: that of a write-behind change of @ino, or 0. */
[[nodiscard]] bool exchange_is_private(struct exchange *x, uint64_t generation, uint64_t ino);

/* Another host waits until a file is settled here. */
[[nodiscard]] bool exchange_is_owing(const struct exchange *x);
/* This host may have settled such a file. */
void exchange_on_settled(struct exchange *x);

/* ---- the loop ---- */

struct exchange_members {
    uint64_t self;
    uint64_t nodes[MEMBERS_MAX]; /* the hosts to report to, by member index; 0: none */
    uint32_t heard_by_others;    /* mask */
};
/* Call every few milliseconds. Without members, nothing waits. */
void exchange_tick(struct exchange *x, const struct exchange_members *members, uint64_t now_ns);
/* Returns false if @report is ignored, as after a newer one. */
bool exchange_receive(struct exchange *x, uint32_t member, const struct file_report *report,
                      uint64_t now_ns);

/* The other hosts may have stopped waiting for this one, as after a pause. Greets them. */
void exchange_on_return(struct exchange *x, uint64_t now_ns);
/* True until each of them has answered that greeting, but for at most one lease. */
[[nodiscard]] bool exchange_is_returning(const struct exchange *x, uint64_t now_ns);

struct exchange_host {
    void *context;
    bool is_excused;
    bool volunteers; /* list all open files, so that no writer has to ask */
    /* The flags are 0 if this host does not use @ino. */
    struct used_file (*describe)(void *context, uint64_t ino);
    /* Returns the number of open files, which may exceed @room. */
    size_t (*list_open)(void *context, uint64_t *inos, size_t room);
    void (*send)(void *context, uint32_t member, const struct file_report *report);
};
/* Any thread: exchange_send() has something to do. */
[[nodiscard]] bool exchange_is_due(const struct exchange *x);
void exchange_send(struct exchange *x, const struct exchange_host *host, uint64_t now_ns);
/* The highest slot through which another host waits for a file to be settled here, or 0. */
uint64_t exchange_owed_slot(const struct exchange *x);

#endif
