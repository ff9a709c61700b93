/* mount-helper/mount_fault.h: explains why every call on a mount fails. A command sees only EIO or
 * ENOTCONN there, and would otherwise blame the path or report success.
 *
 * The reports return true after printing the cause and the remedy. */
#ifndef MOUNT_HELPER_MOUNT_FAULT_H
#define MOUNT_HELPER_MOUNT_FAULT_H

/* Checks for a fence of the host, and for a mount that has lost changes. @prefix, such as a
 * command's name, begins the message. */
bool mount_fault_report(const char *prefix, const char *state_dir);
/* The same for the mount that contains @path, which may also have no daemon. Preserves errno. */
bool mount_fault_report_at(const char *prefix, const char *path);
/* Like mount_fault_report(), but prints nothing. */
bool mount_fault_exists(const char *state_dir);

#endif
