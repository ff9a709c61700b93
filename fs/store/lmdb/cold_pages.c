#include "fs/store/lmdb/cold_pages.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum { QUERY_PAGES = 32, COLD_BYTES_MAX = 4 << 20 };

static thread_local struct cold_pages *scan;
static bool is_forbidden;

void cold_pages_probe(void)
{
    if (prctl(PR_GET_SECCOMP) <= 0)
        return;
    int status = 0;
    pid_t child = fork();
    if (child == 0) {
        unsigned char state;
        (void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
        (void)mincore(&state, 0, &state);
        _exit(0);
    }
    pid_t ended = -1;
    while (child > 0 && (ended = waitpid(child, &status, 0)) < 0 && errno == EINTR)
        continue;
    is_forbidden = ended < 0 || status != 0;
}

bool cold_pages_is_permitted(void)
{
    unsigned char state;
    return !is_forbidden && (mincore(NULL, 0, &state) == 0 || errno == ENOMEM);
}

bool cold_pages_exist(const void *address, size_t size)
{
    unsigned char states[QUERY_PAGES];
    size_t page_size = (size_t)getpagesize(), padding = (uintptr_t)address % page_size;
    size_t count = (padding + size + page_size - 1) / page_size;
    if (is_forbidden || count > QUERY_PAGES ||
        mincore((uint8_t *)address - padding, padding + size, states))
        return true;
    for (size_t i = 0; i < count; i++)
        if (!(states[i] & 1))
            return true;
    return false;
}

void cold_pages_begin(struct cold_pages *c, MDB_env *env, const uint8_t *map)
{
    c->map = map;
    c->count = c->size = 0;
    scan = map && !is_forbidden && mdb_env_get_fd(env, &c->fd) == 0 ? c : NULL;
}

/* The kernel keeps a page that is mapped. */
static void drop(struct cold_pages *c)
{
    for (const struct cold_run *r = c->runs; r < c->runs + c->count; r++) {
        (void)madvise((void *)(c->map + r->from), r->end - r->from, MADV_DONTNEED);
        (void)posix_fadvise(c->fd, (off_t)r->from, (off_t)(r->end - r->from), POSIX_FADV_DONTNEED);
    }
    c->count = c->size = 0;
}

static void add(struct cold_pages *c, struct cold_run page)
{
    c->size += page.end - page.from;
    if (c->count > 0 && c->runs[c->count - 1].end == page.from)
        c->runs[c->count - 1].end = page.end;
    else
        c->runs[c->count++] = page;
}

static bool is_full(const struct cold_pages *c)
{
    return c->count + QUERY_PAGES > COLD_RUNS_MAX || c->size > COLD_BYTES_MAX;
}

bool cold_pages_note(const void *address, size_t size)
{
    struct cold_pages *c = scan;
    if (!c)
        return false;
    uint64_t page_size = (uint64_t)getpagesize(), offset = (uintptr_t)address - (uintptr_t)c->map;
    bool is_cold = false;
    for (uint64_t at = offset - offset % page_size; at < offset + size;) {
        unsigned char states[QUERY_PAGES];
        uint64_t count = (offset + size - at + page_size - 1) / page_size;
        count = count < QUERY_PAGES ? count : QUERY_PAGES;
        if (is_full(c))
            drop(c);
        if (mincore((void *)(c->map + at), count * page_size, states))
            break;
        for (uint64_t i = 0; i < count; i++, at += page_size) {
            if (states[i] & 1)
                continue;
            add(c, (struct cold_run){at, at + page_size});
            is_cold = true;
        }
    }
    return is_cold;
}

void cold_pages_end(struct cold_pages *c)
{
    drop(c);
    scan = NULL;
}
