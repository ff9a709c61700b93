/* looks: a linearizability test. Processes on the mounts of one cluster observe a few files in
 * tight loops, while other processes change them on all hosts.
 *
 *     looks [--no-truncate] --seconds N MOUNT MOUNT MOUNT [LOOK...]
 *     looks --list
 *
 * LOOK selects kinds of observation. The first wrong result of each kind is explained, and the
 * others are counted. On a slow machine, the run continues until it has reached its minimums. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "looks/changes.h"
#include "looks/looks.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"

enum {
    OBSERVERS = 3, /* observing processes per host */
    CHANGERS = 4,  /* changing processes per host */
    SETUP_S = 60,
    VISIT_NS = 300000,
    BURST_MAX = 6,  /* consecutive changes */
    ALONE_MAX = 40, /* the same, without observers on other hosts, to allow a claim */
    SHORT_MS = 20,  /* pauses between bursts */
    LONG_MS = 3000, /* long enough for the kernel to cache an idle directory */
};

enum {
    OBSERVATIONS_MIN = 50, /* of each selected kind */
    CHANGES_MIN = 10,      /* with observers on other hosts, and also without them */
    OVERTIME_S = 40,       /* at most, to reach these minimums */
};

static struct shared {
    struct scene scenes[SCENES];
    _Atomic uint32_t ready; /* observers that have opened the homes, which may then move */
    /* The scene that each changer will change next. Observers prefer these scenes so that the
     * kernel has cached them, and other changers prefer them to cause contention. */
    _Atomic uint32_t next[HOSTS * CHANGERS];
    _Atomic uint64_t end_ns; /* the run is timed from when all observers are ready */
    _Atomic uint64_t changes_observed, changes_alone, failed_changes, slowest_ns;
    _Atomic uint64_t count[OBSERVATIONS_MAX], wrong[OBSERVATIONS_MAX];
} * shared;

static int at[HOSTS][SCENES]; /* the parent directories of the homes */
static uint64_t duration_ns;
static char **selected; /* the arguments LOOK */

static void must(int64_t rc, const char *what)
{
    if (rc >= 0)
        return;
    fprintf(stderr, "looks: cannot %s: %s\n", what, strerror(errno));
    exit(2);
}

/* Prints @text in one write, because several processes share the output, and frees it. */
static void print_text(char *text, size_t size)
{
    if (write(STDOUT_FILENO, text, size) < 0)
        exit(2);
    free(text);
}

static bool is_wanted(const struct observation *observation)
{
    for (char **name = selected; *name; name++)
        if (strstr(observation->name, *name))
            return true;
    return !*selected;
}

/* The count of the rarest selected kind, or 0 if no kind is selected. */
static uint64_t fewest_observations(void)
{
    uint64_t fewest = UINT64_MAX;
    for (uint32_t i = 0; observations[i].name; i++)
        if (is_wanted(&observations[i]) && shared->count[i] < fewest)
            fewest = shared->count[i];
    return fewest == UINT64_MAX ? 0 : fewest;
}

static bool is_running(void)
{
    uint64_t now_ns = clock_now_ns();
    if (now_ns < shared->end_ns)
        return true;
    return now_ns < shared->end_ns + OVERTIME_S * NS_PER_S &&
           (fewest_observations() < OBSERVATIONS_MIN || shared->changes_observed < CHANGES_MIN ||
            shared->changes_alone < CHANGES_MIN);
}

/* ---- changers ---- */

static void pause_ms(uint64_t ms)
{
    uint64_t now_ns = clock_now_ns(), ns = ms * 1000000;
    if (now_ns + ns > shared->end_ns)
        ns = now_ns < shared->end_ns ? shared->end_ns - now_ns : NS_PER_MS;
    struct timespec t = {.tv_sec = (time_t)(ns / 1000000000), .tv_nsec = (long)(ns % 1000000000)};
    nanosleep(&t, NULL);
}

static void change(struct scene *s, uint32_t host, struct prng *p)
{
    bool is_alone = prng_below(p, 2);
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    uint32_t index = (uint32_t)(s - shared->scenes);
    fprintf(out, "changing s%u:\n", index);
    bool is_good = true;
    s->alone = is_alone ? host + 1 : 0;
    for (uint64_t i = prng_below(p, is_alone ? ALONE_MAX : BURST_MAX) + 1; i > 0 && is_good; i--) {
        uint64_t began_ns = clock_now_ns();
        is_good = changes_make(s, at[host][index], host, p, out);
        uint64_t took_ns = clock_now_ns() - began_ns;
        shared->slowest_ns = took_ns > shared->slowest_ns ? took_ns : shared->slowest_ns;
        shared->changes_alone += is_alone;
        shared->changes_observed += !is_alone;
    }
    s->alone = 0;
    fclose(out);
    if (is_good) {
        free(text);
        return;
    }
    shared->failed_changes++;
    print_text(text, size);
}

static uint32_t next_scene(struct prng *p)
{
    return shared->next[prng_below(p, ARRAY_COUNT(shared->next))];
}

static void changer_main(uint32_t me, struct prng *p)
{
    while (shared->ready < HOSTS * OBSERVERS && clock_now_ns() < shared->end_ns)
        pause_ms(1);
    while (is_running()) {
        uint32_t index = prng_below(p, 2) ? next_scene(p) : (uint32_t)prng_below(p, SCENES);
        struct scene *s = &shared->scenes[index];
        shared->next[me] = index;
        pause_ms(prng_below(p, 2) ? prng_below(p, SHORT_MS) : 100 + prng_below(p, LONG_MS - 100));
        if (!s->is_broken && !atomic_exchange(&s->is_changing, true)) {
            change(s, me % HOSTS, p);
            s->is_changing = false;
        }
    }
}

/* ---- observers ---- */

static void explain(const struct observer *l, const struct observation *observation)
{
    uint64_t ended_ns = clock_now_ns();
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    fprintf(out, "WRONG: %s on n%u, s%u: ", observation->name, l->host + 1,
            (uint32_t)(l->scene - shared->scenes));
    if (l->result.id)
        fprintf(out, "the file made by change %u\n", l->result.id);
    else
        fprintf(out, "%s/%s\n", l->result.home < HOMES ? scene_homes[l->result.home] : ".",
                l->result.of == RESULT_HOME_ATTRIBUTES ? "" : scene_names[l->result.name]);
    scene_explain(l->scene, &l->result, l->from, l->began_ns, ended_ns, out);
    fclose(out);
    print_text(text, size);
}

static bool may_observe(const struct observer *l)
{
    uint32_t alone = l->scene->alone;
    return !l->scene->is_broken && (alone == 0 || alone == l->host + 1);
}

/* Repeats one kind of observation for VISIT_NS. */
static void visit(struct observer *l, uint32_t kind)
{
    const struct observation *observation = &observations[kind];
    uint64_t before = UINT64_MAX, until_ns = clock_now_ns() + VISIT_NS;
    while (l->count != before && may_observe(l) && clock_now_ns() < until_ns) {
        before = l->count;
        l->name = (uint32_t)prng_below(l->random, NAMES);
        if (!observation->observation(l) && !l->scene->is_broken && shared->wrong[kind]++ == 0)
            explain(l, observation);
    }
    shared->count[kind] += l->count;
}

static void observer_main(uint32_t host, struct prng *p)
{
    struct held held[SCENES];
    for (uint32_t i = 0; i < SCENES; i++) {
        held[i] = (struct held){.file.fd = -1};
        held[i].home = openat(at[host][i], scene_homes[0], O_RDONLY | O_DIRECTORY);
        must(held[i].home, "open a directory");
    }
    if (++shared->ready == HOSTS * OBSERVERS)
        shared->end_ns = clock_now_ns() + duration_ns;
    uint32_t kinds = 0;
    while (observations[kinds].name)
        kinds++;
    while (is_running()) {
        uint32_t i = prng_below(p, 4) ? next_scene(p) : (uint32_t)prng_below(p, SCENES);
        uint32_t kind = (uint32_t)prng_below(p, kinds);
        struct observer l = {.scene = &shared->scenes[i],
                             .at = at[host][i],
                             .host = host,
                             .held = &held[i],
                             .random = p};
        if (is_wanted(&observations[kind]))
            visit(&l, kind);
    }
}

/* ---- setup and results ---- */

static void prepare(char **mounts)
{
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    must(shared == MAP_FAILED ? -1 : 0, "map memory");
    for (uint32_t i = 0; i < SCENES; i++) {
        char name[64];
        snprintf(name, sizeof name, "looks.%d.%u", getpid(), i);
        for (uint32_t host = 0; host < HOSTS; host++) {
            int top = open(mounts[host], O_RDONLY | O_DIRECTORY);
            must(top, mounts[host]);
            must(host == 0 ? mkdirat(top, name, 0755) : 0, "make a directory");
            at[host][i] = openat(top, name, O_RDONLY | O_DIRECTORY);
            must(at[host][i], "open a directory");
            close(top);
        }
        must(changes_begin(&shared->scenes[i], at[0][i], i % 2), "make a directory");
    }
}

static void start(uint64_t seed)
{
    for (uint32_t i = 0; i < HOSTS * (OBSERVERS + CHANGERS); i++) {
        pid_t pid = fork();
        must(pid, "start a process");
        if (pid > 0)
            continue;
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        struct prng p = {.state = seed + i};
        if (i / HOSTS < OBSERVERS)
            observer_main(i % HOSTS, &p);
        else
            changer_main(i - HOSTS * OBSERVERS, &p);
        _exit(0);
    }
}

static bool report(uint64_t seconds)
{
    expect_reached("observations of the rarest kind", fewest_observations(), OBSERVATIONS_MIN);
    expect_reached("changes with observers on other hosts", shared->changes_observed, CHANGES_MIN);
    expect_reached("changes without them", shared->changes_alone, CHANGES_MIN);
    uint64_t changes = shared->changes_observed + shared->changes_alone;
    uint64_t count = 0, wrong = shared->failed_changes;
    for (uint32_t i = 0; observations[i].name; i++) {
        printf("%-18s %9lu observations, %lu wrong\n", observations[i].name,
               (unsigned long)shared->count[i], (unsigned long)shared->wrong[i]);
        count += shared->count[i];
        wrong += shared->wrong[i];
    }
    printf("%lu observations and %lu changes a second, the slowest in %lu ms; %lu wrong\n",
           (unsigned long)(count / seconds), (unsigned long)(changes / seconds),
           (unsigned long)(shared->slowest_ns / 1000000), (unsigned long)wrong);
    return wrong == 0 && reached_all();
}

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "--list") == 0) {
        for (const struct observation *observation = observations; observation->name; observation++)
            puts(observation->name);
        return 0;
    }
    bool never_truncates = argc > 1 && strcmp(argv[1], "--no-truncate") == 0;
    argc -= never_truncates;
    argv += never_truncates;
    uint64_t seconds = argc < 3 + HOSTS ? 0 : strtoull(argv[2], NULL, 10);
    if (seconds == 0 || strcmp(argv[1], "--seconds") != 0) {
        fprintf(stderr, "usage: looks [--no-truncate] --seconds N MOUNT MOUNT MOUNT [LOOK...]\n"
                        "       looks --list\n");
        return 2;
    }
    umask(0);
    uint64_t seed = test_seed();
    printf("seed %#lx\n", (unsigned long)seed);
    fflush(stdout);
    prepare(argv + 3);
    for (uint32_t i = 0; i < SCENES; i++)
        shared->scenes[i].never_truncates = never_truncates;
    duration_ns = seconds * NS_PER_S;
    shared->end_ns = clock_now_ns() + SETUP_S * NS_PER_S;
    selected = argv + 3 + HOSTS;
    start(seed);
    bool is_whole = true;
    for (int status; wait(&status) > 0;)
        is_whole &= status == 0;
    if (!is_whole)
        printf("a process died\n");
    return report(seconds) && is_whole ? 0 : 1;
}
