/* node/pid_file.h: the file of `paxfsd --pid-file`. Its path can be a mistake, so a file that has
 * other contents than a process ID is neither overwritten nor deleted. @path may be NULL. */
#ifndef NODE_PID_FILE_H
#define NODE_PID_FILE_H

/* Logs a failure. */
void pid_file_write(const char *path);
void pid_file_remove(const char *path);

#endif
