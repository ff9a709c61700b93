#include "base/log.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/escape.h"
#include "base/limits.h"
#include "base/log_sink.h"

enum { LINE_SIZE = 512, RECENT = 128 };

static const char *const level_names[] = {"error", "warn", "info", "debug"};
static const int priorities[] = {3, 4, 6, 7}; /* of <syslog.h> */
static enum log_level threshold = LOG_INFO;
static const char *node_name;
static log_sink *line_sink;

static pthread_mutex_t recent_lock = PTHREAD_MUTEX_INITIALIZER;
static char recent[RECENT][LINE_SIZE];
static unsigned recent_next;

void log_set_level(enum log_level level)
{
    threshold = level;
}

void log_set_node(const char *name)
{
    node_name = name;
}

void log_set_sink(log_sink *sink)
{
    line_sink = sink;
}

static void write_line(const char *line, size_t size)
{
    ssize_t written = write(STDERR_FILENO, line, size);
    (void)written; /* nowhere left to say it */
}

static log_writer *_Atomic line_writer = write_line;
static void (*_Atomic flush_lines)(void);

void log_set_writer(log_writer *writer, void (*flush)(void))
{
    atomic_store(&flush_lines, flush);
    atomic_store(&line_writer, writer);
}

void log_flush(void)
{
    void (*flush)(void) = atomic_load(&flush_lines);
    if (flush)
        flush();
}

void log_event(enum log_level level, const char *format, ...)
{
    char line[LINE_SIZE];
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    struct tm tm;
    gmtime_r(&now.tv_sec, &tm);
    size_t at = strftime(line, sizeof line, "time=%Y-%m-%dT%H:%M:%S", &tm);
    at += (size_t)snprintf(line + at, sizeof line - at, ".%03ldZ level=%s%s%s ",
                           now.tv_nsec / 1000000, level_names[level], node_name ? " node=" : "",
                           node_name ? node_name : "");

    const char *event = line + at;
    char raw[LINE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    if (vsnprintf(raw, sizeof raw, format, arguments) < 0)
        raw[0] = '\0';
    va_end(arguments);
    at += strlen(escape_line(raw, line + at, sizeof line - at - 1));
    bool is_taken =
        level <= threshold && line_sink && line_sink(priorities[level], node_name, event);
    line[at++] = '\n';
    line[at] = '\0';

    pthread_mutex_lock(&recent_lock);
    memcpy(recent[recent_next++ % RECENT], line, at + 1);
    pthread_mutex_unlock(&recent_lock);

    if (level <= threshold && !is_taken) {
        log_writer *writer = atomic_load(&line_writer);
        writer(line, at);
    }
}

void log_recent(char out[LOG_RECENT_SIZE])
{
    static_assert(LOG_RECENT_SIZE > sizeof recent, "all fit");
    size_t size = 0;
    pthread_mutex_lock(&recent_lock);
    for (unsigned i = 0; i < RECENT; i++) {
        const char *line = recent[(recent_next + i) % RECENT];
        size_t length = strlen(line);
        memcpy(out + size, line, length);
        size += length;
    }
    pthread_mutex_unlock(&recent_lock);
    out[size] = '\0';
}

void log_dump_recent(void)
{
    /* No lock: the process is about to abort, possibly inside log_event(). */
    for (unsigned i = 0; i < RECENT; i++) {
        const char *line = recent[(recent_next + i) % RECENT];
        if (line[0]) {
            ssize_t written = write(STDERR_FILENO, line, strlen(line));
            (void)written;
        }
    }
}
