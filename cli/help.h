/* cli/help.h: the lists of commands. tests/packaging/test_help.py compares them with the usage
 * of each command, with paxfs(8) and with the completion. */
#ifndef CLI_HELP_H
#define CLI_HELP_H

extern const char help_summary[]; /* `paxfs --help`: at most 23 lines of 80 columns */
extern const char help_all[];     /* `paxfs help all` */

#endif
