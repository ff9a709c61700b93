#include "fs/writebehind/tree_walk.h"

#include <string.h>

#include "fs/store/claims.h"
#include "fs/store/dirent.h"
#include "fs/store/inode.h"
#include "fs/store/reader.h"

enum {
    SCORE_TO_CLAIM = 3,
    WINDOW_PER_SCORE = 4,
    SCORE_MAX = TREE_WALK_WINDOW_MAX / WINDOW_PER_SCORE,
};

static uint32_t window(const struct tree_walk *w)
{
    return w->score * WINDOW_PER_SCORE;
}

static bool needs_predictions(const struct tree_walk *w)
{
    return w->cursor_count > 0 && w->next_count < window(w) + TREE_WALK_SCAN_DIRECTORIES;
}

/* Claims are sent in batches, because each batch makes all voters sync their logs. */
static bool needs_claims(const struct tree_walk *w)
{
    return w->has_moved && w->score >= SCORE_TO_CLAIM && w->planned <= window(w) / 2;
}

/* ---- following the program ---- */

static void reset_score(struct tree_walk *w)
{
    w->score = 0;
    w->fork = w->top = TREE_WALK_DEPTH_MAX;
}

/* The walk has moved between two subdirectories of path[@fork]. The daemon does not know which
 * directory the program was given, and assumes that it includes path[@fork] only at the third. */
static void widen(struct tree_walk *w, uint32_t fork)
{
    if (fork > w->fork)
        return;
    w->top = fork == w->fork ? fork : fork + 1;
    w->fork = fork;
}

/* The program has entered the last of the first @count predictions. */
static void advance(struct tree_walk *w, uint32_t count)
{
    uint32_t common = w->depth; /* of the old and the new path */
    for (uint32_t i = 0; i < count; i++) {
        w->path[w->next[i].depth] = w->next[i].dir;
        if (w->next[i].depth <= common)
            common = w->next[i].depth - 1;
    }
    if (common < w->depth)
        widen(w, common);
    w->depth = w->next[count - 1].depth;

    uint32_t skipped = count - (w->depth - common);
    if (skipped == 0)
        w->score += w->score < SCORE_MAX;
    else if (skipped < w->score)
        w->score -= skipped;
    else
        reset_score(w);

    w->next_count -= count;
    memmove(w->next, w->next + count, w->next_count * sizeof *w->next);
    w->planned = w->planned > count ? w->planned - count : 0;
    w->has_moved = true;
}

/* Returns false if @dir is neither on the program's path nor predicted. */
static bool follow(struct tree_walk *w, uint64_t dir)
{
    for (uint32_t i = 0; i <= w->depth; i++)
        if (w->path[i] == dir)
            return true;
    for (uint32_t i = 0; i < w->next_count; i++) {
        if (w->next[i].dir == dir) {
            advance(w, i + 1);
            return true;
        }
    }
    return false;
}

bool tree_walk_on_change(struct tree_walk *w, uint64_t dir, bool is_synchronous, uint64_t now_ns)
{
    bool is_active = w->active_ns && now_ns < w->active_ns + TREE_WALK_IDLE_NS;
    bool continues = is_active && follow(w, dir);
    if (!continues && !is_synchronous)
        return false;
    w->active_ns = now_ns;
    w->start = continues ? 0 : dir;
    return is_synchronous || needs_predictions(w) || needs_claims(w);
}

/* ---- predicting ---- */

static bool find_path(struct tree_walk *w, const struct store_reader *r, uint64_t dir)
{
    uint64_t upward[TREE_WALK_DEPTH_MAX] = {dir};
    uint32_t depth = 0;
    while (upward[depth] != FS_ROOT_INO) {
        struct inode inode;
        if (depth + 1 == TREE_WALK_DEPTH_MAX || inode_read(r->s, r->txn, upward[depth], &inode) < 0)
            return false;
        upward[++depth] = inode.parent;
    }
    w->depth = depth;
    for (uint32_t i = 0; i <= depth; i++)
        w->path[i] = upward[depth - i];
    return true;
}

static void restart(struct tree_walk *w, const struct store_reader *r)
{
    if (!find_path(w, r, w->start)) {
        memset(w, 0, sizeof *w);
        return;
    }
    for (uint32_t i = 0; i <= w->depth; i++) {
        struct tree_walk_level *level = &w->cursor[i];
        /* The search for the program's position in a large directory takes several changes. */
        bool is_searching = i < w->cursor_count && level->dir == w->path[i] && level->after;
        *level = (struct tree_walk_level){.dir = w->path[i],
                                          .cookie = is_searching ? level->cookie : 0,
                                          .after = i < w->depth ? w->path[i + 1] : 0};
    }
    w->cursor_count = w->depth + 1;
    w->start = 0;
    w->next_count = w->planned = 0;
    reset_score(w);
}

struct scan {
    struct tree_walk_level *level;
    uint32_t entries_left;
    uint64_t found;
};

static int scan_entry(void *context, const struct dirent *d, const char *name, size_t size)
{
    struct scan *scan = context;
    struct tree_walk_level *level = scan->level;
    (void)name, (void)size;
    level->cookie = d->cookie;
    if (level->after == d->ino)
        level->after = 0;
    else if (level->after == 0 && S_ISDIR(d->mode))
        scan->found = d->ino;
    return --scan->entries_left == 0 || scan->found;
}

static uint64_t link_count(const struct store_reader *r, uint64_t ino)
{
    struct inode inode;
    return inode_read(r->s, r->txn, ino, &inode) < 0 ? 0 : inode.attr.nlink;
}

/* Returns the next subdirectory at @level, or 0 if there is none or the scan is used up. */
static uint64_t next_subdirectory(const struct store_reader *r, struct tree_walk_level *level,
                                  struct scan *scan)
{
    if (link_count(r, level->dir) <= 2)
        return 0;
    /* A program that has removed this subdirectory has probably removed the earlier ones too. */
    if (level->after && link_count(r, level->after) == 0)
        level->after = 0;
    scan->level = level;
    scan->found = 0;
    (void)dirent_walk(r->s, r->txn, level->dir, level->cookie, scan_entry, scan);
    return scan->found;
}

static void predict(struct tree_walk *w, const struct store_reader *r)
{
    struct scan scan = {.entries_left = TREE_WALK_SCAN_ENTRIES};
    uint32_t limit = w->next_count + TREE_WALK_SCAN_DIRECTORIES;
    while (needs_predictions(w) && w->next_count < limit && scan.entries_left > 0) {
        uint32_t depth = w->cursor_count;
        uint64_t dir =
            depth < TREE_WALK_DEPTH_MAX ? next_subdirectory(r, &w->cursor[depth - 1], &scan) : 0;
        if (dir) {
            w->next[w->next_count++] = (struct tree_walk_prediction){dir, depth};
            w->cursor[w->cursor_count++] = (struct tree_walk_level){.dir = dir};
            w->has_moved = true;
        } else if (scan.entries_left > 0) {
            w->cursor_count--;
        }
    }
}

/* ---- choosing claims ---- */

struct plan {
    const struct store_reader *reader;
    struct claims claims;
    uint64_t generation, quota;
    uint64_t *dirs;
    uint32_t count;
};

/* Adds @dir if it needs a claim. Returns false if another host has claimed it, or if it belongs to
 * another quota, which is likely to be a volume or home directory that other hosts use. */
static bool consider(struct plan *p, uint64_t dir)
{
    struct inode inode;
    if (dir == FS_ROOT_INO || inode_read(p->reader->s, p->reader->txn, dir, &inode) < 0 ||
        inode.attr.nlink == 0)
        return true;
    if (inode.quota != p->quota)
        return false;
    if (claims_find(&p->claims, inode.claim))
        return inode.claim == p->generation;
    p->dirs[p->count++] = dir;
    return true;
}

static void choose(struct tree_walk *w, struct plan *p, uint32_t room)
{
    uint32_t top = w->top < w->depth ? w->top : w->depth;
    /* The chown or rmdir of a directory also needs the claim of its parent. */
    for (uint32_t i = top; i <= w->depth && p->count < room; i++)
        (void)consider(p, w->path[i]);
    while (w->planned < w->next_count && w->planned < window(w) && p->count < room &&
           w->next[w->planned].depth > top && consider(p, w->next[w->planned].dir))
        w->planned++;
    w->has_moved = p->count == room;
}

uint32_t tree_walk_plan(struct tree_walk *w, const struct store_reader *r, uint64_t generation,
                        uint64_t *dirs, uint32_t room)
{
    if (w->start)
        restart(w, r);
    predict(w, r);
    if (generation != w->generation) {
        w->generation = generation;
        w->planned = 0;
        w->has_moved = true;
    }

    struct inode current;
    if (room == 0 || !needs_claims(w) || inode_read(r->s, r->txn, w->path[w->depth], &current) < 0)
        return 0;
    struct plan p = {.reader = r, .generation = generation, .quota = current.quota};
    p.dirs = dirs;
    if (claims_read(r->s, r->txn, &p.claims) == 0)
        choose(w, &p, room);
    return p.count;
}
