#include "differential/moves.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/fs.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "differential/stale_rule.h"

enum { MOVES_MAX = 1024, MOVES_PRINTED = 20, SYMLINKS_MAX = 40, POLL_US = 1000 };

struct moves {
    pthread_mutex_t gate; /* no step of another worker begins while it is held */
    atomic_uint in_flight;
    atomic_uint_least64_t clock; /* the number of steps that have begun */
    atomic_uint_least64_t count;
    struct move ring[MOVES_MAX]; /* read only while no step is in flight */
    uint64_t accepted;           /* protected by the gate */
};

struct moves *moves_new(void)
{
    struct moves *m =
        mmap(NULL, sizeof *m, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (m == MAP_FAILED)
        return NULL;
    pthread_mutexattr_t shared;
    pthread_mutexattr_init(&shared);
    pthread_mutexattr_setpshared(&shared, PTHREAD_PROCESS_SHARED);
    pthread_mutex_init(&m->gate, &shared);
    pthread_mutexattr_destroy(&shared);
    return m;
}

/* ---- recording ---- */

/* Returns false if @path is known to be no directory. It may already be gone again. */
static bool may_be_directory(int root, const char *path, uint64_t *ino)
{
    struct stat st;
    if (fstatat(root, path, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return true;
    *ino = S_ISDIR(st.st_mode) ? st.st_ino : 0;
    return *ino != 0;
}

/* The type is read after the rename, because an earlier lookup would move the kernel's dentries and
 * so prevent the conflicts under test. */
static void record_rename(struct moves *m, int root, const struct step *s, struct period period)
{
    struct move move = {.host = s->host, .period = period};
    bool is_move = may_be_directory(root, s->b, &move.inos[TARGET]);
    if (s->flags & RENAME_EXCHANGE)
        is_move |= may_be_directory(root, s->a, &move.inos[SOURCE]);
    if (!is_move)
        return;
    memcpy(move.paths[SOURCE], s->a, sizeof s->a);
    memcpy(move.paths[TARGET], s->b, sizeof s->b);
    m->ring[atomic_fetch_add(&m->count, 1) % MOVES_MAX] = move;
}

static struct period attempt(struct moves *m, struct world *w, const struct step *s,
                             struct outcome *out)
{
    struct period period = {.began = atomic_fetch_add(&m->clock, 1) + 1};
    world_do(w, s, SIDE_CLUSTER, out);
    period.ended = atomic_load(&m->clock);
    if (s->op == OP_RENAME && out->error == 0 && stale_rule_changes_parent(s->a, s->b))
        record_rename(m, w->root[1 + s->host], s, period);
    return period;
}

/* ---- checking ---- */

/* Copies the latest moves, the oldest one first, and returns their number. */
static size_t copy_moves(const struct moves *m, struct move out[MOVES_MAX])
{
    uint64_t total = atomic_load(&m->count);
    size_t count = total < MOVES_MAX ? total : MOVES_MAX;
    for (size_t i = 0; i < count; i++)
        out[i] = m->ring[(total - count + i) % MOVES_MAX];
    return count;
}

/* Replaces the component of @path from @start to @end, a symbolic link, with @target. */
static bool expand_link(char path[PATH_MAX], size_t start, size_t end, const char *target)
{
    char expanded[PATH_MAX];
    int size =
        snprintf(expanded, sizeof expanded, "%.*s%s%s", (int)start, path, target, path + end);
    memcpy(path, expanded, sizeof expanded);
    return size < PATH_MAX;
}

static void add_directories(int root, const char *step_path, struct stale_step *stale)
{
    char path[PATH_MAX], prefix[PATH_MAX];
    uint32_t links = 0;
    (void)snprintf(path, sizeof path, "%s", step_path);
    for (size_t start = 0; path[start] && stale->directory_count < STALE_DIRECTORIES_MAX;) {
        char target[PATH_SIZE_MAX] = "";
        struct stat st;
        size_t end = start + strcspn(path + start, "/");
        (void)snprintf(prefix, sizeof prefix, "%.*s", (int)end, path);
        if (fstatat(root, prefix, &st, AT_SYMLINK_NOFOLLOW) < 0)
            return;
        if (S_ISDIR(st.st_mode)) {
            stale->directories[stale->directory_count++] = st.st_ino;
            start = end + strspn(path + end, "/");
        } else if (links++ == SYMLINKS_MAX ||
                   readlinkat(root, prefix, target, sizeof target - 1) < 0 ||
                   !expand_link(path, start, end, target)) {
            return;
        }
    }
}

static void find_paths(struct world *w, const struct step *s, struct stale_step *stale)
{
    stale->host = s->op > OP_TREE ? w->handles[s->handle].host : s->host;
    if (s->op < OP_TREE || s->op == OP_LINK_HANDLE)
        stale->paths[0] = s->a;
    if (s->op == OP_RENAME || s->op == OP_LINK || s->op == OP_COPY)
        stale->paths[1] = s->b;
    world_become(w, 0);
    for (size_t i = 0; i < 2 && stale->paths[i]; i++)
        add_directories(w->root[1 + stale->host], stale->paths[i], stale);
}

static void print_evidence(const struct stale_step *stale, const struct move *moves, size_t count)
{
    printf("  on n%d, through the directories", stale->host + 1);
    for (uint32_t i = 0; i < stale->directory_count; i++)
        printf(" %" PRIu64, stale->directories[i]);
    printf("\n");
    for (const struct period *p = stale->failures; p < stale->failures + stale->failure_count; p++)
        printf("  steps %" PRIu64 " to %" PRIu64 ": ESTALE\n", p->began, p->ended);
    for (size_t i = count > MOVES_PRINTED ? count - MOVES_PRINTED : 0; i < count; i++) {
        const struct move *m = &moves[i];
        struct step rename = {.op = OP_RENAME, .host = m->host};
        memcpy(rename.a, m->paths[SOURCE], sizeof rename.a);
        memcpy(rename.b, m->paths[TARGET], sizeof rename.b);
        printf("  steps %" PRIu64 " to %" PRIu64 ", directories %" PRIu64 " and %" PRIu64 ": ",
               m->period.began, m->period.ended, m->inos[SOURCE], m->inos[TARGET]);
        step_print(stdout, &rename);
        printf("\n");
    }
}

static bool is_accepted(struct moves *m, struct world *w, const struct step *s,
                        struct stale_step *stale)
{
    static const char *const verdicts[] = {
        [STALE_ACCEPTED] = "after another host's move, and its repetition did not",
        [STALE_UNEXPLAINED] = "although no other host had just moved a directory on its path",
        [STALE_PERSISTENT] = "and so did its repetition",
    };
    static struct move moves[MOVES_MAX];
    find_paths(w, s, stale);
    size_t count = copy_moves(m, moves);
    enum stale_verdict verdict = stale_rule_apply(stale, moves, count);
    printf("differential: a concurrent step failed with ESTALE %s: ", verdicts[verdict]);
    step_print(stdout, s);
    printf("\n");
    if (verdict == STALE_ACCEPTED)
        m->accepted++;
    else
        print_evidence(stale, moves, count);
    return verdict == STALE_ACCEPTED;
}

/* The other workers pause, so every move that was in flight is recorded, and none of their calls
 * still holds the lock that the kernel needs. The repetitions precede the check, whose lookups
 * could end the failure. */
static bool repeat_alone(struct moves *m, struct world *w, const struct step *s,
                         struct period failure, struct outcome *out)
{
    struct stale_step stale = {.failures = {failure}, .failure_count = 1};
    pthread_mutex_lock(&m->gate);
    while (atomic_load(&m->in_flight) > 0)
        usleep(POLL_US);
    do {
        stale.failures[stale.failure_count] = attempt(m, w, s, out);
    } while (out->error == ESTALE && ++stale.failure_count < STALE_ATTEMPTS_MAX);
    bool is_good = is_accepted(m, w, s, &stale);
    pthread_mutex_unlock(&m->gate);
    return is_good;
}

bool moves_do_step(struct moves *m, struct world *w, const struct step *s, struct outcome *out)
{
    pthread_mutex_lock(&m->gate);
    atomic_fetch_add(&m->in_flight, 1);
    pthread_mutex_unlock(&m->gate);
    struct period period = attempt(m, w, s, out);
    atomic_fetch_sub(&m->in_flight, 1);
    return out->error != ESTALE || repeat_alone(m, w, s, period, out);
}

void moves_print_totals(const struct moves *m)
{
    printf("differential: %" PRIu64 " steps moved %" PRIu64 " directories, which caused %" PRIu64
           " ESTALE\n",
           (uint64_t)atomic_load(&m->clock), (uint64_t)atomic_load(&m->count), m->accepted);
}
