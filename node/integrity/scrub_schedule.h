/* node/integrity/scrub_schedule.h: decides when the scrubber begins its next pass.
 *
 * Every daemon begins with a pass, so no time is stored, and a restart postpones nothing. The clock
 * includes suspends. A test can advance it by the size, in seconds, of the file that
 * PAXFS_TEST_SCRUB_CLOCK names. */
#ifndef NODE_INTEGRITY_SCRUB_SCHEDULE_H
#define NODE_INTEGRITY_SCRUB_SCHEDULE_H

#include <stdint.h>

#include "base/limits.h"

/* Between the beginnings of two passes. An idle host with 100 GiB reads 15 GB a day, and would read
 * 800 GB with only the pause. */
#define SCRUB_PERIOD_NS (NS_PER_S * 7 * 24 * 3600)
#define SCRUB_PAUSE_NS  (600 * NS_PER_S) /* at least, between two passes or attempts to audit */

uint64_t scrub_schedule_now_ns(void);
/* The beginning of the pass after one from @began_ns to @ended_ns. Unless that one @was_whole, the
 * daemon has yet to read the part that its predecessor had checked. */
uint64_t scrub_schedule_next_ns(uint64_t began_ns, uint64_t ended_ns, bool was_whole);
/* How long to sleep before the clock is read again; 0 if @due_ns has come. */
uint64_t scrub_schedule_sleep_ns(uint64_t due_ns);

#endif
