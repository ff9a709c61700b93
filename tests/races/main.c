/* races: run races between the mounts of one cluster, round after round, each in a fresh directory:
 *
 *     races --rounds N MOUNT MOUNT MOUNT [-- NAME...]
 *     races --list
 *
 * A race gets further rounds while the calls have overlapped in fewer than a tenth of N rounds. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/prng.h"
#include "races/race.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"

enum { HEAD_START_MAX_NS = 300000 }; /* of one host before another: about what a change takes */
enum { EXTRA_ROUNDS_MAX = 500 };

static struct {
    const struct race *race; /* NULL: the end */
    struct arena arena;
    pthread_barrier_t start, end;
    atomic_uint acting;         /* the racers that are in act() */
    atomic_bool has_overlapped; /* two of them were, in this round */
} track;

bool wrong(struct arena *a, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(a->why, sizeof a->why, format, arguments);
    va_end(arguments);
    return false;
}

void must(int64_t result, const char *what)
{
    if (result >= 0)
        return;
    fprintf(stderr, "races: cannot %s: %s\n", what, strerror(result == -1 ? errno : (int)-result));
    exit(2);
}

static void *racer_main(void *argument)
{
    uint32_t me = (uint32_t)(uintptr_t)argument;
    struct prng p = {.state = test_seed() + me};
    for (;;) {
        pthread_barrier_wait(&track.start);
        if (!track.race)
            return NULL;
        uint64_t until = clock_now_ns() + prng_below(&p, HEAD_START_MAX_NS);
        while (me < track.race->racers && clock_now_ns() < until) {
        }
        if (me < track.race->racers) {
            if (track.acting++ > 0)
                track.has_overlapped = true;
            track.arena.result[me] = track.race->act(&track.arena, me);
            track.acting--;
        }
        pthread_barrier_wait(&track.end);
    }
}

static void print_results(const struct race *race)
{
    for (uint32_t i = 0; i < race->racers; i++) {
        int64_t result = track.arena.result[i];
        printf(" n%u: %s", i + 1, result < 0 ? strerrorname_np((int)-result) : "");
        if (result >= 0)
            printf("%lld", (long long)result);
    }
    printf("\n");
}

static bool run_round(const struct race *race, const int tops[RACERS_MAX], uint64_t round)
{
    struct arena *a = &track.arena;
    char name[128];
    *a = (struct arena){.round = round};
    snprintf(name, sizeof name, "%s.%d.%lu", race->name, getpid(), (unsigned long)round);
    must(mkdirat(tops[round % RACERS_MAX], name, 0755), "make the round's directory");
    for (int i = 0; i < RACERS_MAX; i++) {
        a->at[i] = openat(tops[i], name, O_RDONLY | O_DIRECTORY);
        must(a->at[i], "open the round's directory");
    }
    race->prepare(a);
    track.race = race;
    track.has_overlapped = false;
    pthread_barrier_wait(&track.start);
    pthread_barrier_wait(&track.end);
    bool is_good = race->judge(a);
    if (!is_good) {
        printf("%s: round %lu: %s;", race->name, (unsigned long)round, a->why);
        print_results(race);
    }
    for (int i = 0; i < RACERS_MAX; i++)
        close(a->at[i]);
    return is_good;
}

/* All rounds, also after a failure: how often it fails tells what it is. */
static bool run(const struct race *race, const int tops[RACERS_MAX], uint64_t rounds)
{
    uint64_t failed = 0, began = clock_now_ns();
    uint64_t done = 0, overlaps = 0, overlaps_min = (rounds + 9) / 10;
    while (done < rounds || (overlaps < overlaps_min && done < rounds + EXTRA_ROUNDS_MAX)) {
        failed += !run_round(race, tops, done++);
        overlaps += track.has_overlapped;
    }
    expect_reached("rounds with overlapping calls", overlaps, overlaps_min);
    printf("%s: %lu of %lu rounds failed, %.1f s\n", race->name, (unsigned long)failed,
           (unsigned long)done, (double)(clock_now_ns() - began) / 1e9);
    fflush(stdout);
    return failed == 0;
}

static bool is_wanted(const struct race *race, char **names)
{
    for (char **name = names; *name; name++)
        if (strstr(race->name, *name))
            return true;
    return !*names;
}

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "--list") == 0) {
        for (const struct race *race = races; race->name; race++)
            puts(race->name);
        return 0;
    }
    if (argc < 3 + RACERS_MAX || strcmp(argv[1], "--rounds") != 0) {
        fprintf(stderr, "usage: races --rounds N MOUNT MOUNT MOUNT [NAME...]; races --list\n");
        return 2;
    }
    int tops[RACERS_MAX];
    for (int i = 0; i < RACERS_MAX; i++) {
        tops[i] = open(argv[3 + i], O_RDONLY | O_DIRECTORY);
        must(tops[i], argv[3 + i]);
    }
    umask(0);
    pthread_t threads[RACERS_MAX];
    pthread_barrier_init(&track.start, NULL, RACERS_MAX + 1);
    pthread_barrier_init(&track.end, NULL, RACERS_MAX + 1);
    for (uintptr_t i = 0; i < RACERS_MAX; i++)
        must(-pthread_create(&threads[i], NULL, racer_main, (void *)i), "start a thread");
    bool is_good = true;
    for (const struct race *race = races; race->name; race++) {
        if (!is_wanted(race, argv + 3 + RACERS_MAX))
            continue;
        is_good &= run(race, tops, strtoull(argv[2], NULL, 10));
    }
    track.race = NULL;
    pthread_barrier_wait(&track.start);
    for (int i = 0; i < RACERS_MAX; i++)
        pthread_join(threads[i], NULL);
    return is_good && reached_all() ? 0 : 1;
}
