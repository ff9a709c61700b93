#include "node/integrity/scrub_schedule.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/clock.h"

#define TEST_POLL_NS (10 * NS_PER_MS)

static const char *test_clock(void)
{
    return getenv("PAXFS_TEST_SCRUB_CLOCK");
}

uint64_t scrub_schedule_now_ns(void)
{
    const char *path = test_clock();
    struct stat file;
    return clock_now_ns() +
           (path && stat(path, &file) == 0 ? (uint64_t)file.st_size * NS_PER_S : 0);
}

uint64_t scrub_schedule_next_ns(uint64_t began_ns, uint64_t ended_ns, bool was_whole)
{
    uint64_t rested_ns = ended_ns + SCRUB_PAUSE_NS, due_ns = began_ns + SCRUB_PERIOD_NS;
    return was_whole && due_ns > rested_ns ? due_ns : rested_ns;
}

/* A sleep does not count the time of a suspend. */
uint64_t scrub_schedule_sleep_ns(uint64_t due_ns)
{
    uint64_t now_ns = scrub_schedule_now_ns(),
             max_ns = test_clock() ? TEST_POLL_NS : SCRUB_PAUSE_NS;
    if (now_ns >= due_ns)
        return 0;
    return due_ns - now_ns < max_ns ? due_ns - now_ns : max_ns;
}
