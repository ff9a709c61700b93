/* state/config_internal.h: what the files of the state directory's identity share:
 *
 *   config         the file `config`, read and written
 *   config_lines   key=value lines, and what a person is told of a wrong one
 *   config_list    names, addresses, and lists of members
 *   config_make    a directory becomes a state directory: init, join, renew
 *   config_copy    the mark of an outdated copy or a clone
 *   config_local   the listening address behind address translation
 *   config_life    the lock, and how often a daemon has started */
#ifndef NODE_CONFIG_INTERNAL_H
#define NODE_CONFIG_INTERNAL_H

#include "state/config.h"

enum { CONFIG_SIZE_MAX = 8192 /* of a file; MEMBERS_MAX lines are less than half */ };

/* Where and for whom a complaint is written. */
struct config_complaint {
    char *text;
    size_t size;
};

/* Returns @rc. */
int config_complain(const struct config_complaint *to, int rc, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* One pass over a file's lines, the first of which must be its version, a level. */
struct config_lines {
    const char *dir, *name;
    const struct config_complaint *to;
    char *at;
    unsigned number;
    char *key, *value;
    uint32_t level;
};

/* Complain of the line at hand; -EBADMSG. */
int config_damaged(const struct config_lines *l, const char *why);
/* 0; -EBADMSG; -EPROTONOSUPPORT: of a level that this program does not know. */
int config_lines_begin(struct config_lines *l);
/* 1, 0 at the end, -EBADMSG. */
int config_lines_next(struct config_lines *l);

/* @text is NAME=ADDR: one more of c->members. 0 or -EINVAL. */
int config_add_member(struct config *c, const char *text, const struct config_complaint *to);
/* Sort the members, find @name. 0 or -EINVAL. */
int config_settle_members(struct config *c, const char *name, const struct config_complaint *to);

/* `config` alone, of whatever state. 0 or as config_load(). */
int config_read(const char *dir, struct config *c, const struct config_complaint *to);
/* Sets c->local. A damaged file counts as missing: the host then waits for its registered address. */
void config_read_local(const char *dir, struct config *c);
/* @put: note_write, or note_make. */
int config_write(const char *dir, const struct config *c,
                 int (*put)(const char *dir, const char *name, const char *text));

#endif
