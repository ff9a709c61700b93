/* fs/tree_snapshot.h: the names, rules and limits of snapshots, the read-only copies of the whole
 * directory tree that users create. Pure. */
#ifndef FS_TREE_SNAPSHOT_H
#define FS_TREE_SNAPSHOT_H

#include <stddef.h>

enum {
    TREE_SNAPSHOTS_MAX = 1024,
    TREE_SNAPSHOT_NAME_MAX = 100,     /* bytes */
    TREE_SNAPSHOT_TAG_BITS = 14,      /* a tag identifies a snapshot in FUSE node IDs */
    TREE_SNAPSHOT_YIELD_PERCENT = 80, /* of the capacity; automatic snapshots stay below it */
};

/* In place of the count of a rule. */
enum {
    TREE_SNAPSHOT_KEEP_SAME = 0xffff,      /* leave the rule as it is */
    TREE_SNAPSHOT_KEEP_AUTOMATIC = 0xfffe, /* make it automatic, with the count of such a rule */
    TREE_SNAPSHOT_KEEP_DEFAULT = 0xfffd,   /* likewise, unless it has ever been set */
};

/* The rule of the schedule that created a snapshot and will delete it. The numbers are stored. */
enum tree_snapshot_rule {
    TREE_SNAPSHOT_MANUAL = 0, /* none */
    TREE_SNAPSHOT_HOURLY = 1,
    TREE_SNAPSHOT_DAILY = 2,
    TREE_SNAPSHOT_WEEKLY = 3,
    TREE_SNAPSHOT_MONTHLY = 4,
    TREE_SNAPSHOT_RULES
};

/* Who may browse snapshots besides root. The numbers are stored. */
enum tree_snapshot_access {
    TREE_SNAPSHOT_ROOT = 0,
    TREE_SNAPSHOT_GROUP = 1,
    TREE_SNAPSHOT_ALL = 2,
};

/* How many snapshots @rule keeps if it is automatic; 0: it cannot be. */
unsigned tree_snapshot_automatic_count(enum tree_snapshot_rule rule);

/* The words that commands and reports use. */
const char *tree_snapshot_rule_name(enum tree_snapshot_rule rule);
const char *tree_snapshot_access_name(enum tree_snapshot_access access);

/* Snapshots are browsed in this directory of MNT/.paxfs. */
#define TREE_SNAPSHOT_DIR "snapshots"

/* A name begins with an ASCII letter or digit, and may also contain these characters. */
#define TREE_SNAPSHOT_PUNCTUATION "._:+@-"
bool tree_snapshot_is_name(const char *name, size_t size);

#endif
