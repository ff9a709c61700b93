#include "fs/fuse/system/caller_memory.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/limits.h"
#include "base/privileges.h"
#include "base/wait.h"

#define CHECK_NS   (25 * NS_PER_MS)
#define PRIVILEGES (PRIVILEGE(CAP_SYS_PTRACE) | PRIVILEGE(CAP_DAC_READ_SEARCH))

enum { SLEEPING_CHECKS_MAX = 4, ABANDONED_MAX = 256, STATUS_HEAD_SIZE = 256 };

/* A reader thread and its current read. It is reused, because every path walk without a read lease
 * needs one. Only an abandoned reader ends, and frees this. */
struct memory_read {
    pid_t thread;
    void (*examine)(pid_t thread, void *data);
    _Atomic pid_t reader;
    alignas(uint64_t) char data[PATH_MAX];

    /* Under `lock`. */
    pthread_cond_t changed; /* signals a change of `has_ended` */
    bool has_ended, is_abandoned;
    pid_t process; /* of `thread`, once the read is abandoned */
    struct memory_read *next;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct memory_read *idle, *abandoned;

/* ---- /proc ---- */

/* @text needs room for @size bytes and a NUL. */
static void read_proc(pid_t thread, const char *file, uint64_t offset, char *text, size_t size)
{
    char path[48];
    snprintf(path, sizeof path, "/proc/%d/%s", (int)thread, file);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t count = fd < 0 ? 0 : pread(fd, text, size, (off_t)offset);
    if (fd >= 0)
        close(fd);
    text[MAX(count, 0)] = '\0';
}

/* The file `status` does not wait for mmap_lock. */
static const char *read_status(pid_t thread, const char *field, char head[STATUS_HEAD_SIZE])
{
    read_proc(thread, "status", 0, head, STATUS_HEAD_SIZE - 1);
    const char *line = strstr(head, field);
    return line ? line + strlen(field) : "";
}

pid_t caller_process_id(pid_t thread)
{
    char head[STATUS_HEAD_SIZE];
    return (pid_t)strtol(read_status(thread, "\nTgid:\t", head), NULL, 10);
}

static bool is_runnable(pid_t thread)
{
    char head[STATUS_HEAD_SIZE];
    return *read_status(thread, "\nState:\t", head) == 'R';
}

/* @fields: " PERMISSIONS OFFSET MAJOR:MINOR INODE" of a mapping. A page fault on FUSE or a network
 * filesystem can wait indefinitely, and SIGKILL does not end that wait. */
static bool is_anonymous_or_on_disk(char *fields)
{
    char *rest = strchr(fields + 1, ' ');
    if (!rest)
        return false;
    (void)strtoull(rest, &rest, 16);
    uint64_t major = strtoull(rest, &rest, 16);
    rest = strchr(rest, ' ');
    return major != 0 || (rest && strtoull(rest, NULL, 10) == 0);
}

/* Returns the number of bytes that are safe to read at @address. */
static uint64_t readable_size(pid_t thread, uint64_t address)
{
    char path[48], *line = NULL, *rest;
    size_t room = 0;
    uint64_t size = 0, end = 0;
    snprintf(path, sizeof path, "/proc/%d/maps", (int)thread);
    FILE *maps = fopen(path, "re");
    if (!maps)
        return 0;
    while (end <= address && getline(&line, &room, maps) > 0) {
        uint64_t start = strtoull(line, &rest, 16);
        end = strtoull(rest + 1, &rest, 16);
        if (start <= address && address < end && is_anonymous_or_on_disk(rest))
            size = end - address;
    }
    free(line);
    fclose(maps);
    return size;
}

/* @text begins with the address, which the string replaces. */
static void read_text(pid_t thread, void *text)
{
    uint64_t address;
    memcpy(&address, text, sizeof address);
    read_proc(thread, "mem", address, text, MIN(readable_size(thread, address), PATH_MAX - 1));
}

/* ---- the reader ---- */

static void free_read(struct memory_read *r)
{
    pthread_cond_destroy(&r->changed);
    free(r);
}

static void *reader_main(void *context)
{
    struct memory_read *r = context;
    atomic_store(&r->reader, gettid());
    pthread_mutex_lock(&lock);
    while (!r->is_abandoned) {
        while (r->has_ended)
            pthread_cond_wait(&r->changed, &lock);
        pthread_mutex_unlock(&lock);
        uint64_t before = privileges_raise(PRIVILEGES);
        r->examine(r->thread, r->data);
        privileges_restore(before);
        pthread_mutex_lock(&lock);
        r->has_ended = true;
        pthread_cond_signal(&r->changed);
    }
    LL_DELETE(abandoned, r);
    pthread_mutex_unlock(&lock);
    free_read(r);
    return NULL;
}

/* ---- the requester ---- */

static bool may_read(pid_t thread)
{
    size_t count = 0;
    pthread_mutex_lock(&lock);
    const struct memory_read *r = abandoned;
    for (pid_t process = r ? caller_process_id(thread) : 0; r && r->process != process; r = r->next)
        count++;
    pthread_mutex_unlock(&lock);
    return !r && count < ABANDONED_MAX;
}

/* Returns false if it has abandoned @r. Time in which the reader waits for a CPU does not count. */
static bool run_read(struct memory_read *r)
{
    pthread_mutex_lock(&lock);
    r->has_ended = false;
    pthread_cond_signal(&r->changed);
    for (int sleeping = 0; !r->has_ended && sleeping < SLEEPING_CHECKS_MAX;) {
        struct timespec deadline = wait_deadline(CHECK_NS);
        if (wait_until(&r->changed, &lock, &deadline) != 0 && atomic_load(&r->reader) != 0)
            sleeping += !is_runnable(atomic_load(&r->reader));
    }
    bool has_ended = r->has_ended;
    if (!has_ended) {
        r->is_abandoned = true;
        r->process = caller_process_id(r->thread);
        LL_PREPEND(abandoned, r);
    }
    pthread_mutex_unlock(&lock);
    return has_ended;
}

static struct memory_read *start_reader(void)
{
    pthread_t reader;
    struct memory_read *r = calloc(1, sizeof *r);
    if (!r)
        return NULL;
    r->has_ended = true;
    wait_init(&r->changed);
    if (pthread_create(&reader, NULL, reader_main, r) != 0) {
        free_read(r);
        return NULL;
    }
    pthread_detach(reader);
    return r;
}

static struct memory_read *take_reader(void)
{
    pthread_mutex_lock(&lock);
    struct memory_read *r = idle;
    if (r)
        idle = r->next;
    pthread_mutex_unlock(&lock);
    return r ? r : start_reader();
}

bool caller_memory_examine(pid_t thread, void (*examine)(pid_t thread, void *data), void *data,
                           size_t size)
{
    struct memory_read *r = take_reader(); /* first, because a new thread inherits capabilities */
    if (!r)
        return false;
    ASSERT(size <= sizeof r->data);
    r->thread = thread;
    r->examine = examine;
    memcpy(r->data, data, size);
    uint64_t before = privileges_raise(PRIVILEGES);
    bool may_run = may_read(thread), is_abandoned = may_run && !run_read(r);
    privileges_restore(before);
    if (is_abandoned)
        return false;
    memcpy(data, r->data, size);
    pthread_mutex_lock(&lock);
    LL_PREPEND(idle, r);
    pthread_mutex_unlock(&lock);
    return may_run;
}

void caller_memory_read(pid_t thread, uint64_t address, char text[PATH_MAX])
{
    memcpy(text, &address, sizeof address);
    if (!caller_memory_examine(thread, read_text, text, PATH_MAX))
        text[0] = '\0';
}
