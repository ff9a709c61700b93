/* state/http_choice.h: the setting `http`, which is the address of the status page. */
#ifndef STATE_HTTP_CHOICE_H
#define STATE_HTTP_CHOICE_H

#define CHOICE_NOTE "http" /* the file in the state directory; absent for "default" */

/* Returns 0 if @choice is ADDR:PORT, "off" or "default", and otherwise -EINVAL. */
int http_check_choice(const char *choice);
/* Saves @choice in the state directory. Returns 0 or -errno. */
int http_choose(const char *state_dir, const char *choice);

#endif
