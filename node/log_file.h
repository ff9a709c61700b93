/* node/log_file.h: writes STATE/paxfsd.log from a separate thread.
 *
 * Without systemd, the daemon logs to the disk of its state directory. If a frozen disk blocked the
 * loop in log_event(), the host would lose its session and its locks. A caller therefore waits at
 * most 100 ms for its line, and not at all until the disk has caught up. Lines that do not fit into
 * the buffer are dropped; the event `log_lines_dropped` gives their number. exit() and log_flush()
 * wait up to 1 s for the buffered lines. */
#ifndef NODE_LOG_FILE_H
#define NODE_LOG_FILE_H

/* Does nothing unless stderr is that file. Call it once, after the daemon has detached. */
void log_file_start(const char *state_dir);

#endif
