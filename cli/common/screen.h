/* cli/common/screen.h: the whole terminal for one text that is replaced again and again, and
 * is gone with the program. One per process. */
#ifndef MOUNT_HELPER_SCREEN_H
#define MOUNT_HELPER_SCREEN_H

#include <stdbool.h>

/* Whether stdin and stdout are a terminal; if so it is taken, until screen_close(). */
bool screen_open(void);
void screen_close(void);

/* Show @text, as much of it as fits.
 * @folds: a long line continues in the next row. */
void screen_show(const char *text, bool folds);
/* Wait for @ms milliseconds. false: the person wants to leave: q, Ctrl-C, or a signal that ends
 * programs. Meanwhile what is shown follows the size of the window, and Ctrl-Z works. */
bool screen_wait(int ms);

#endif
