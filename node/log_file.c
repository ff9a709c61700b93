#include "node/log_file.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/log_sink.h"
#include "base/wait.h"
#include "mount-helper/holder/log_rotation.h"

#define WAIT_NS  (100 * NS_PER_MS)
#define FLUSH_NS NS_PER_S

static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    char lines[64 * KIB]; /* callers only append, so the thread reads them without the lock */
    size_t size;
    uint64_t written_bytes, dropped_lines;
    bool is_late; /* a caller has timed out since the buffer was last empty */
} file = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void append(const char *line, size_t size)
{
    struct timespec deadline = wait_deadline(WAIT_NS);
    pthread_mutex_lock(&file.lock);
    if (size <= sizeof file.lines - file.size) {
        memcpy(file.lines + file.size, line, size);
        file.size += size;
        pthread_cond_broadcast(&file.changed);
    } else {
        file.dropped_lines++;
    }
    uint64_t end = file.written_bytes + file.size;
    while (!file.is_late && file.written_bytes < end)
        if (wait_until(&file.changed, &file.lock, &deadline) == ETIMEDOUT)
            file.is_late |= file.written_bytes < end;
    pthread_mutex_unlock(&file.lock);
}

static void flush(void)
{
    struct timespec deadline = wait_deadline(FLUSH_NS);
    int rc = 0;
    pthread_mutex_lock(&file.lock);
    while (file.size > 0 && rc != ETIMEDOUT)
        rc = wait_until(&file.changed, &file.lock, &deadline);
    pthread_mutex_unlock(&file.lock);
}

/* Waits for lines and writes them. Returns the number of dropped lines to report. */
static uint64_t write_lines(void)
{
    pthread_mutex_lock(&file.lock);
    while (file.size == 0)
        pthread_cond_wait(&file.changed, &file.lock);
    size_t size = file.size;
    pthread_mutex_unlock(&file.lock);

    log_rotation_follow();
    ssize_t written = write(STDERR_FILENO, file.lines, size);
    (void)written; /* an error cannot be logged */

    uint64_t dropped = 0;
    pthread_mutex_lock(&file.lock);
    file.size -= size;
    memmove(file.lines, file.lines + size, file.size);
    file.written_bytes += size;
    if (file.size == 0) {
        dropped = file.dropped_lines;
        file.dropped_lines = 0;
        file.is_late = dropped > 0; /* this thread must not wait for its own report */
    }
    pthread_cond_broadcast(&file.changed);
    pthread_mutex_unlock(&file.lock);
    return dropped;
}

static void *run(void *unused)
{
    for (;;) {
        uint64_t dropped = write_lines();
        if (dropped)
            log_event(LOG_WARN,
                      "event=log_lines_dropped count=%" PRIu64
                      " what_to_do=\"check why the disk of the state directory has stalled\"",
                      dropped);
    }
    return unused;
}

void log_file_start(const char *state_dir)
{
    char path[PATH_MAX];
    struct stat named, used;
    if (snprintf(path, sizeof path, "%s/paxfsd.log", state_dir) >= (int)sizeof path ||
        stat(ANCHORED(path), &named) < 0 || fstat(STDERR_FILENO, &used) < 0 ||
        named.st_dev != used.st_dev || named.st_ino != used.st_ino)
        return;
    pthread_t thread;
    wait_init(&file.changed);
    if (pthread_create(&thread, NULL, run, NULL) != 0)
        return; /* the callers continue to write their own lines */
    pthread_setname_np(thread, "log-file");
    pthread_detach(thread);
    log_set_writer(append, flush);
    (void)atexit(flush);
}
