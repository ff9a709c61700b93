/* differential: the same random operations on a local directory and on the mounts of one cluster,
 * each on a random host; a program must not be able to tell the two apart. See tests/README.md. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <grp.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "differential/descriptors.h"
#include "differential/together.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"

enum { WORKERS_MAX = 16, SHRINK_S = 120, STUCK_S = 60 };
enum { STEPS_ENOUGH = 50000 }; /* for all goals, with any seed */

/* Most random steps fail, on both sides alike. A search therefore continues beyond its end until
 * each of these operations has succeeded. */
static const struct goal {
    enum op op;
    const char *name;
    uint64_t minimum;
    bool is_rare; /* it would prolong the short runs of --together */
} goals[] = {
    {OP_OPEN, "open", 10, false},       {OP_MKDIR, "mkdir", 3, false},
    {OP_UNLINK, "unlink", 1, false},    {OP_RENAME, "rename", 1, false},
    {OP_LINK, "link", 1, true},         {OP_SYMLINK, "symlink", 1, true},
    {OP_READ, "read", 1, false},        {OP_WRITE, "write", 1, false},
    {OP_IO_READ, "io_read", 10, false}, {OP_IO_WRITE, "io_write", 10, false},
};

/* Shared by all workers, each a process. */
struct board {
    atomic_ulong steps[WORKERS_MAX];
    atomic_uint_least64_t seed[WORKERS_MAX]; /* being done */
    struct moves *moves;                     /* only with --together */
    atomic_ulong successes[OP_COUNT];        /* the steps without an error */
    atomic_ulong refusals;                   /* the steps OP_IO_REFUSED */
    atomic_bool stop;
};

struct options {
    struct world world; /* places */
    uint64_t seed, steps;
    double seconds;
    uint32_t workers;
    bool has_seed;
    bool together;
    bool has_descriptors; /* the sequences are those of descriptors.h */
    uint32_t faults;      /* in each of them */
    char **files; /* of steps, to be done instead */
};

static const char usage[] =
    "usage: differential --local DIR --mount DIR [--mount DIR]... [--seed "
    "N] [--steps N] [--seconds S]\n"
    "                    [--workers N] [--descriptors [--faults N]] [FILE...]\n"
    "       differential --together --mount DIR --mount DIR... [--seconds S] [--workers N]\n"
    "--seed alone: that sequence. FILE: steps, as a failure prints them.\n";

static bool try_sequence(struct world *w, struct sequence *q, uint64_t seed, struct board *board,
                         uint32_t me)
{
    static struct verdict v;
    atomic_ulong *progress = &board->steps[me];
    trial_run(w, q, &v, progress);
    for (uint32_t i = 0; i < v.done; i++) {
        board->successes[q->steps[i].op] += v.outcomes[i][SIDE_CLUSTER].error == 0;
        board->refusals += q->steps[i].op == OP_IO_REFUSED;
    }
    if (v.is_same)
        return true;
    char first[sizeof v.why];
    snprintf(first, sizeof first, "%s", v.why);
    static struct sequence whole;
    static struct verdict before;
    whole = *q;
    before = v;
    bool again = trial_shrink(w, q, &v, progress, SHRINK_S);
    if (again) {
        printf("differential: the two sides differ. The shortest way found there:\n");
        trial_print(q, &v);
    } else {
        printf("differential: the two sides differed once, and not again; all that was done:\n");
        trial_print(&whole, &before);
    }
    if (seed)
        printf("replay: scripts/differential%s --seed 0x%016" PRIx64 "\n",
               whole.steps[0].op == OP_IO_OPEN ? " --descriptors" : "", seed);
    fflush(stdout);
    return false;
}

static bool try_file(struct world *w, const char *path, struct board *board)
{
    static struct sequence q;
    char line[4 * PATH_SIZE_MAX];
    FILE *in = fopen(path, "r");
    if (!in) {
        fprintf(stderr, "differential: cannot read %s: %s\n", path, strerror(errno));
        return false;
    }
    q.count = 0;
    while (fgets(line, sizeof line, in)) {
        if (line[0] == '#' || line[0] == '\n')
            continue;
        if (q.count == STEPS_MAX || !step_parse(line, w->hosts, &q.steps[q.count])) {
            fprintf(stderr, "differential: %s: not a step, or one too many: %s\n", path, line);
            fclose(in);
            return false;
        }
        q.count++;
    }
    fclose(in);
    printf("%s: %u steps\n", path, q.count);
    return try_sequence(w, &q, 0, board, 0);
}

/* ---- workers ---- */

static int work(const struct options *o, uint32_t me, struct board *board)
{
    static struct world w;
    static struct sequence q;
    w = o->world;
    snprintf(w.name, sizeof w.name, "w%u", me);
    world_open(&w);
    for (uint32_t i = 0; o->files[i]; i++)
        if (me == 0 && !try_file(&w, o->files[i], board))
            return 1;
    for (uint64_t i = me; !o->files[0] && !atomic_load(&board->stop); i += o->workers) {
        atomic_store(&board->seed[me], o->seed + i);
        if (o->has_descriptors)
            descriptors_make(o->seed + i, w.hosts, o->faults, &q);
        else
            sequence_make(o->seed + i, w.hosts, &q);
        if (!try_sequence(&w, &q, o->seed + i, board, me))
            return 1;
        if (o->has_seed)
            break;
    }
    world_reset(&w);
    return 0;
}

/* All in one directory, which the first process has made. */
static int work_together(const struct options *o, uint32_t me, struct board *board)
{
    static struct world w;
    static struct sequence q;
    w = o->world;
    for (uint64_t i = me; !atomic_load(&board->stop); i += o->workers) {
        atomic_store(&board->seed[me], o->seed + i);
        sequence_make(o->seed + i, w.hosts, &q);
        if (!together_run(&w, &q, &board->steps[me], board->moves, board->successes)) {
            fflush(stdout);
            return 1;
        }
    }
    return 0;
}

static uint64_t steps_of_all(const struct options *o, struct board *board)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < o->workers; i++)
        sum += atomic_load(&board->steps[i]);
    return sum;
}

/* A replay of files or of a single sequence has no goals. */
static bool has_goal(const struct options *o, const struct goal *goal)
{
    if (o->has_seed || o->files[0] || (o->together && goal->is_rare))
        return false;
    return o->has_descriptors == (goal->op >= OP_IO_OPEN);
}

static bool needs_more_steps(const struct options *o, struct board *board)
{
    for (size_t i = 0; i < ARRAY_COUNT(goals); i++)
        if (has_goal(o, &goals[i]) && board->successes[goals[i].op] < goals[i].minimum)
            return steps_of_all(o, board) < STEPS_ENOUGH;
    return false;
}

static bool has_reached_goals(const struct options *o, struct board *board)
{
    expect_reached("steps", steps_of_all(o, board), 1);
    if (o->faults > 0)
        expect_reached("writes during a fault", board->refusals, o->faults);
    for (size_t i = 0; i < ARRAY_COUNT(goals); i++)
        if (has_goal(o, &goals[i]))
            expect_reached(goals[i].name, board->successes[goals[i].op], goals[i].minimum);
    return reached_all();
}

struct watch {
    unsigned long steps;
    uint64_t since_ns;
};

/* A worker whose step does not return is a failure like any other. */
static bool is_stuck(struct watch *watch, unsigned long steps)
{
    if (steps != watch->steps || watch->since_ns == 0)
        *watch = (struct watch){steps, clock_now_ns()};
    return clock_now_ns() - watch->since_ns > STUCK_S * NS_PER_S;
}

/* 0, or 1 when a worker found something. */
static int watch_workers(const struct options *o, struct board *board, const pid_t *pids)
{
    struct watch watches[WORKERS_MAX] = {0};
    uint64_t began = clock_now_ns();
    bool ended[WORKERS_MAX] = {0};
    uint32_t left = o->workers;
    int result = 0;
    while (left > 0) {
        usleep(5000);
        double took = (double)(clock_now_ns() - began) / 1e9;
        bool is_over = (o->seconds > 0 && took >= o->seconds) ||
                       (o->steps > 0 && steps_of_all(o, board) >= o->steps);
        if ((is_over && !needs_more_steps(o, board)) || result)
            atomic_store(&board->stop, true);
        for (uint32_t i = 0; i < o->workers; i++) {
            int status;
            if (!ended[i] && waitpid(pids[i], &status, WNOHANG) == pids[i]) {
                ended[i] = true;
                left--;
                result |= status != 0;
            } else if (!ended[i] && is_stuck(&watches[i], atomic_load(&board->steps[i]))) {
                printf("differential: a step has not returned for %d s, in seed 0x%016" PRIx64 "\n",
                       STUCK_S, atomic_load(&board->seed[i]));
                return 1;
            }
        }
    }
    result = result || !has_reached_goals(o, board);
    double took = (double)(clock_now_ns() - began) / 1e9;
    printf("differential: %" PRIu64 " steps, %.0f/s, %.1f s\n", steps_of_all(o, board),
           (double)steps_of_all(o, board) / took, took);
    return result;
}

static int run(struct options *o)
{
    if (o->together) {
        snprintf(o->world.name, sizeof o->world.name, "together");
        world_open(&o->world);
        world_reset(&o->world);
    }
    struct board *board =
        mmap(NULL, sizeof *board, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (board == MAP_FAILED)
        return 2;
    if (o->together && !(board->moves = moves_new()))
        return 2;
    pid_t pids[WORKERS_MAX];
    fflush(stdout);
    for (uint32_t i = 0; i < o->workers; i++) {
        pids[i] = fork();
        if (pids[i] == 0)
            exit(o->together ? work_together(o, i, board) : work(o, i, board));
        if (pids[i] < 0) {
            perror("differential: fork");
            return 2;
        }
    }
    int result = watch_workers(o, board, pids);
    for (uint32_t i = 0; result && i < o->workers; i++)
        kill(pids[i], SIGKILL);
    if (result == 0 && board->moves)
        moves_print_totals(board->moves);
    if (result == 0 && o->together)
        result = !together_is_one_tree(&o->world);
    return result;
}

/* ---- start ---- */

static bool parse(int argc, char **argv, struct options *o)
{
    static const struct option options[] = {
        {"local", required_argument, NULL, 'l'},     {"mount", required_argument, NULL, 'm'},
        {"seed", required_argument, NULL, 's'},      {"steps", required_argument, NULL, 'n'},
        {"seconds", required_argument, NULL, 't'},   {"workers", required_argument, NULL, 'w'},
        {"together", no_argument, NULL, 'g'},        {"descriptors", no_argument, NULL, 'd'},
        {"faults", required_argument, NULL, 'f'},    {0},
    };
    for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (c == 'l') {
            o->world.local = optarg;
        } else if (c == 'm' && o->world.hosts < HOSTS_MAX) {
            o->world.mounts[o->world.hosts++] = optarg;
        } else if (c == 's') {
            o->seed = strtoull(optarg, NULL, 0);
            o->has_seed = true;
        } else if (c == 'n') {
            o->steps = strtoull(optarg, NULL, 0);
        } else if (c == 't') {
            o->seconds = strtod(optarg, NULL);
        } else if (c == 'w') {
            o->workers = (uint32_t)strtoul(optarg, NULL, 0);
        } else if (c == 'g') {
            o->together = true;
        } else if (c == 'd') {
            o->has_descriptors = true;
        } else if (c == 'f') {
            o->faults = (uint32_t)strtoul(optarg, NULL, 0);
        } else {
            return false;
        }
    }
    o->files = argv + optind;
    if (o->together && o->world.hosts > 0)
        o->world.local = o->world.mounts[0];
    if (o->has_seed && (o->steps > 0 || o->seconds > 0))
        o->has_seed = false; /* from there on */
    else if (o->has_seed || o->files[0])
        o->workers = 1;
    else if (o->steps == 0 && o->seconds == 0)
        o->seconds = 10;
    return o->world.local && o->world.hosts > 0 && o->workers > 0 && o->workers <= WORKERS_MAX;
}

int main(int argc, char **argv)
{
    struct options o = {.seed = test_seed(), .workers = 4};
    if (!parse(argc, argv, &o)) {
        fputs(usage, stderr);
        return 2;
    }
    if (setgroups(0, NULL) < 0) {
        perror("differential: must be root");
        return 2;
    }
    struct rlimit files; /* comparing trees takes two descriptors for each level */
    if (getrlimit(RLIMIT_NOFILE, &files) == 0)
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    umask(0);
    setvbuf(stdout, NULL, _IOFBF, 1 << 16); /* workers print whole reports */
    printf("differential: seed 0x%016" PRIx64 "\n", o.seed);
    return run(&o);
}
