/* base/log_sink.h: log lines elsewhere than to stderr. Apart from base/log.h, whose levels have
 * names of <syslog.h>. */
#ifndef BASE_LOG_SINK_H
#define BASE_LOG_SINK_H

#include <stdbool.h>
#include <stddef.h>

/* @priority: as in <syslog.h>. @line: as it was given to log_event(). False: it goes to stderr. */
typedef bool log_sink(int priority, const char *node, const char *line);

/* For lines that are not below the level. Any thread calls it. Before there are other threads. */
void log_set_sink(log_sink *sink);

/* Replaces the write of each complete line to stderr. Any thread. */
typedef void log_writer(const char *line, size_t size);
void log_set_writer(log_writer *writer, void (*flush)(void));
/* Calls that flush function, if any. Call it before _exit() or exec. */
void log_flush(void);

#endif
