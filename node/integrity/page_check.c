#include "node/integrity/page_check.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/store/lmdb/fault.h"
#include "fs/store/maintenance/recheck.h"
#include "fs/store/records/damage.h"
#include "node/host/room.h"

#define POSTPONED_NS (60 * NS_PER_S)

/* ---- crashes, which a corrupt page may have caused ---- */

static const int crash_signals[] = {SIGSEGV, SIGABRT};
static struct sigaction previous_actions[ARRAY_COUNT(crash_signals)];
static struct takeover_hints *watched;

/* A faulting instruction runs again, and then gets the previous action. */
static void on_crash(int number, siginfo_t *info, void *context)
{
    (void)context;
    atomic_store(&watched->has_crashed, true);
    for (size_t i = 0; i < ARRAY_COUNT(crash_signals); i++)
        sigaction(crash_signals[i], &previous_actions[i], NULL);
    if (info->si_code <= 0)
        raise(number);
}

static void watch_crashes(struct takeover_hints *hints)
{
    struct sigaction action = {.sa_sigaction = on_crash, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    if (watched)
        return;
    watched = hints;
    for (size_t i = 0; i < ARRAY_COUNT(crash_signals); i++)
        sigaction(crash_signals[i], &action, &previous_actions[i]);
}

bool page_check_defer(struct page_check *p, struct host *h, bool had_fault)
{
    p->host = h;
    if (!h->takeover)
        return false;
    bool was_checked = atomic_exchange(&h->takeover->hints.is_store_checked, false);
    bool has_crashed = atomic_exchange(&h->takeover->hints.has_crashed, false);
    p->is_due = was_checked && !has_crashed && !had_fault && !h->is_quarantined;
    if (p->is_due)
        log_event(LOG_INFO, "event=page_check_deferred");
    return p->is_due;
}

/* ---- the background check ---- */

static void *check_main(void *context)
{
    struct page_check *p = context;
    struct pages_found found = {0};
    p->result = store_recheck(p->host->store, &p->is_cancelled, &found);
    if (p->result == -EBADMSG) {
        char text[FAULT_TEXT_SIZE];
        snprintf(text, sizeof text, "the store is corrupt: %s", found.problem);
        fault_end(text);
    }
    if (p->result == 0)
        log_event(LOG_INFO, "event=pages_checked pages=%llu", (unsigned long long)found.pages);
    atomic_store(&p->has_ended, true);
    return NULL;
}

static void begin(struct page_check *p)
{
    p->room_before = room_mark(p->host);
    p->retry_ns = clock_now_ns() + POSTPONED_NS;
    atomic_store(&p->is_cancelled, false);
    atomic_store(&p->has_ended, false);
    p->is_running = pthread_create(&p->thread, NULL, check_main, p) == 0;
    if (p->is_running)
        pthread_setname_np(p->thread, "page-check");
}

static void join(struct page_check *p)
{
    pthread_join(p->thread, NULL);
    p->is_running = false;
    p->is_due = p->result < 0;
    if (p->is_due)
        log_event(LOG_INFO, "event=page_check_postponed why=\"%s\"", strerror(-p->result));
}

void page_check_tick(struct page_check *p)
{
    const struct host *h = p->host;
    if (!h->takeover)
        return;
    bool is_trusted = h->stop_phase == STOP_NOT && !h->is_quarantined &&
                      !atomic_load(&h->failure) && !store_is_unsound(h->store);
    watch_crashes(&h->takeover->hints);
    atomic_store(&h->takeover->hints.is_store_checked, is_trusted);

    if (p->is_running && atomic_load(&p->has_ended))
        join(p);
    /* The check keeps overwritten pages from being reused, so the store's file grows. */
    if (p->is_running && room_is_needed(h, p->room_before))
        atomic_store(&p->is_cancelled, true);
    if (p->is_due && !p->is_running && !h->is_quarantined && clock_now_ns() >= p->retry_ns)
        begin(p);
}

void page_check_stop(struct page_check *p)
{
    if (p->host->takeover)
        atomic_store(&p->host->takeover->hints.is_store_checked, false);
    atomic_store(&p->is_cancelled, true);
    if (p->is_running)
        join(p);
}
