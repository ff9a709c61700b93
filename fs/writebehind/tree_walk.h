/* fs/writebehind/tree_walk.h: detects a program that walks a tree, and predicts its next
 * directories.
 *
 * `chown -R` and `rm -rf` leave a small directory before an ordinary claim of it takes effect. They
 * visit directories depth first and in readdir order, so a cursor can run ahead of them through the
 * store. Once its predictions have come true several times, the predicted directories are worth
 * claiming. A wrong prediction costs time, but cannot affect the result of any call.
 *
 * At a round trip of 5 ms, this halves the time of both commands on directories with one file each.
 *
 * One walk is tracked at a time. A zeroed struct tree_walk tracks none. */
#ifndef FS_TREE_WALK_H
#define FS_TREE_WALK_H

#include "base/limits.h"
#include "fs/store/store.h"

enum {
    TREE_WALK_DEPTH_MAX = 64,  /* deeper directories are not predicted */
    TREE_WALK_WINDOW_MAX = 64, /* directories that are claimed ahead of the program */
    /* The work of one tree_walk_plan(), whose caller holds a lock. */
    TREE_WALK_SCAN_DIRECTORIES = 8,
    TREE_WALK_SCAN_ENTRIES = 256,
};
/* A walk ends after this time without a change. */
#define TREE_WALK_IDLE_NS NS_PER_S

struct tree_walk {
    /* The program's position. The root directory has depth 0, and path[depth] was entered last. */
    uint64_t path[TREE_WALK_DEPTH_MAX];
    uint32_t depth;
    uint64_t active_ns; /* of the last change; 0: there is no walk */
    uint64_t start;     /* a directory at which the next plan begins a new walk; 0: none */
    uint32_t score;     /* directories entered as predicted, less those that were skipped */
    uint32_t fork;      /* the least depth at which the walk moved between two subdirectories */
    uint32_t top;       /* the depth of the directory outside which nothing is claimed */

    struct tree_walk_prediction {
        uint64_t dir;
        uint32_t depth;
    } next[TREE_WALK_WINDOW_MAX + TREE_WALK_SCAN_DIRECTORIES];
    uint32_t next_count;
    uint32_t planned;    /* this many of `next` need no further claim in `generation` */
    uint64_t generation; /* of the last plan */
    bool has_moved;      /* since the last complete plan */

    /* The path to the last prediction. */
    struct tree_walk_level {
        uint64_t dir, cookie;
        uint64_t after; /* the entries up to this subdirectory are still to be skipped; 0: none */
    } cursor[TREE_WALK_DEPTH_MAX];
    uint32_t cursor_count;
};

/* A program changes @dir or a file in it. Only a synchronous change begins a new walk. Returns true
 * if tree_walk_plan() has work to do. */
bool tree_walk_on_change(struct tree_walk *w, uint64_t dir, bool is_synchronous, uint64_t now_ns);

/* Extends the predictions from the open snapshot @r. Stores in @dirs up to @room directories to
 * claim in this host's @generation (0: it has none), and returns their number. @room must be 0
 * until the snapshot has the result of the previous plan. Unreadable records are skipped. */
uint32_t tree_walk_plan(struct tree_walk *w, const struct store_reader *r, uint64_t generation,
                        uint64_t *dirs, uint32_t room);

#endif
