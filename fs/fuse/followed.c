#include "fs/fuse/followed.h"

#include <pthread.h>
#include <stdlib.h>

enum stage {
    UNTOLD,     /* nothing is known of what the kernel has */
    TOLD_ONCE,  /* it was told `attr`, or an earlier state that differs by writes alone */
    TOLD_AGAIN, /* ... and again a moment later */
};

struct file {
    uint64_t ino;
    uint64_t read_ns;
    uint64_t unread_ns; /* when it was first renewed after the last read; 0: not yet */
    uint64_t stage_ns;  /* when the stage began */
    uint64_t write_offset, write_end;  /* of the write that has asked to begin; end 0: none */
    struct fs_attr attr;               /* the newest that was told */
    enum stage stage;
    bool is_read;     /* since a write last asked; while there is one, only its pages count */
    bool is_written;  /* that write has begun */
    bool is_awaited;  /* the end of that write, by a read */
    bool has_grown;   /* by what was told alone, which the kernel may have ignored */
    bool has_changed; /* since it was first read: files that were only read make room first */
    bool has_twin;
};

struct followed {
    pthread_mutex_t lock;
    struct file files[FOLLOWED_SETS][FOLLOWED_WAYS];
};

struct followed *followed_new(void)
{
    struct followed *t = calloc(1, sizeof *t);
    if (t)
        pthread_mutex_init(&t->lock, NULL);
    return t;
}

void followed_free(struct followed *t)
{
    if (!t)
        return;
    pthread_mutex_destroy(&t->lock);
    free(t);
}

size_t followed_size(void)
{
    return sizeof(struct followed);
}

/* ---- the table ---- */

static struct file *find(struct followed *t, uint64_t ino)
{
    struct file *set = t->files[ino % FOLLOWED_SETS];
    for (int i = 0; i < FOLLOWED_WAYS; i++)
        if (set[i].ino == ino)
            return &set[i];
    return NULL;
}

static bool goes_before(const struct file *a, const struct file *b)
{
    return a->has_changed != b->has_changed ? b->has_changed : a->read_ns < b->read_ns;
}

static struct file *add(struct followed *t, uint64_t ino)
{
    struct file *set = t->files[ino % FOLLOWED_SETS], *place = &set[0];
    for (int i = 1; i < FOLLOWED_WAYS; i++)
        if (goes_before(&set[i], place))
            place = &set[i];
    *place = (struct file){.ino = ino};
    return place;
}

bool followed_may_read(struct followed *t, uint64_t ino, uint64_t offset, uint64_t size,
                       uint64_t now_ns)
{
    pthread_mutex_lock(&t->lock);
    struct file *file = find(t, ino);
    if (!file)
        file = add(t, ino);
    file->read_ns = now_ns;
    file->unread_ns = 0;
    bool meets = offset < file->write_end && file->write_offset < offset + size;
    bool waits = meets && file->is_written;
    file->is_read |= meets || file->write_end == 0;
    file->is_awaited |= waits;
    pthread_mutex_unlock(&t->lock);
    return !waits;
}

void followed_on_end(struct followed *t, uint64_t ino, uint64_t size)
{
    pthread_mutex_lock(&t->lock);
    struct file *file = find(t, ino);
    if (file && size < file->attr.size)
        file->stage = UNTOLD;
    pthread_mutex_unlock(&t->lock);
}

void followed_on_twin(struct followed *t, uint64_t ino)
{
    pthread_mutex_lock(&t->lock);
    struct file *file = find(t, ino);
    if (file) {
        file->stage = UNTOLD;
        file->has_twin = true;
    }
    pthread_mutex_unlock(&t->lock);
}

/* ---- writes of this host ---- */

bool followed_may_write(struct followed *t, uint64_t ino, uint64_t offset, uint64_t size,
                        bool insists)
{
    pthread_mutex_lock(&t->lock);
    struct file *file = find(t, ino);
    bool may = !file || !file->is_read || insists;
    if (file) {
        file->is_read = false;
        file->is_written = may;
        file->write_offset = offset;
        file->write_end = offset + size;
    }
    pthread_mutex_unlock(&t->lock);
    return may;
}

bool followed_on_written(struct followed *t, uint64_t ino)
{
    pthread_mutex_lock(&t->lock);
    struct file *file = find(t, ino);
    bool is_awaited = file && file->is_awaited;
    if (file) {
        file->write_end = 0;
        file->is_awaited = false;
    }
    pthread_mutex_unlock(&t->lock);
    return is_awaited;
}

/* ---- answers ---- */

/* All that the kernel would miss in an answer with @attr, renewing gives it. */
static bool can_renew(const struct file *file, const struct fs_attr *attr)
{
    const struct fs_attr *told = &file->attr;
    return file->stage != UNTOLD && !file->has_twin && attr->size >= told->size &&
           attr->mode == told->mode && attr->uid == told->uid && attr->gid == told->gid &&
           attr->nlink == told->nlink;
}

static bool has_news(const struct file *file, const struct fs_attr *attr, bool has_set_mtime)
{
    const struct fs_attr *told = &file->attr;
    return attr->slot > told->slot &&
           (has_set_mtime || attr->mtime_ns != told->mtime_ns || attr->size != told->size);
}

static void begin_stage(struct file *file, enum stage stage, uint64_t now_ns)
{
    file->stage = stage;
    file->stage_ns = now_ns;
}

static bool holds_back(struct file *file, const struct fs_attr *attr, bool has_set_mtime,
                       uint64_t now_ns)
{
    bool is_taken_in = now_ns >= file->stage_ns + FOLLOWED_ANSWER_NS;
    bool is_news = file->stage != UNTOLD && has_news(file, attr, has_set_mtime);
    file->has_changed |= is_news;
    bool is_due = is_news && file->stage == TOLD_AGAIN && is_taken_in;
    /* The kernel may lack this size. No byte is put within it, where a mapping may be writing. */
    bool lacks_size = is_due && file->has_grown && attr->size == file->attr.size;
    if (!can_renew(file, attr) || lacks_size) {
        begin_stage(file, TOLD_ONCE, now_ns);
        file->has_grown = false;
    } else if (is_due) {
        return true;
    } else {
        if (file->stage == TOLD_ONCE && is_taken_in)
            begin_stage(file, TOLD_AGAIN, now_ns);
        file->has_grown |= attr->size > file->attr.size;
    }
    file->attr = *attr;
    return false;
}

bool followed_holds_back(struct followed *t, const struct fs_attr *attr, bool has_set_mtime,
                         uint64_t now_ns)
{
    pthread_mutex_lock(&t->lock);
    struct file *file = find(t, attr->ino);
    bool waits =
        file && attr->slot >= file->attr.slot && holds_back(file, attr, has_set_mtime, now_ns);
    pthread_mutex_unlock(&t->lock);
    return waits;
}

void followed_forget_told(struct followed *t, uint64_t ino)
{
    pthread_mutex_lock(&t->lock);
    struct file *file = find(t, ino);
    if (file)
        file->stage = UNTOLD;
    pthread_mutex_unlock(&t->lock);
}

bool followed_is_behind(struct followed *t, const struct fs_attr *attr)
{
    pthread_mutex_lock(&t->lock);
    const struct file *file = find(t, attr->ino);
    bool is_behind = file && file->stage != UNTOLD && attr->slot > file->attr.slot;
    pthread_mutex_unlock(&t->lock);
    return is_behind;
}

/* ---- to renew ---- */

static bool is_wanted(const struct file *file, const struct fs_attr *attr)
{
    return file && file->stage == TOLD_AGAIN && attr->slot > file->attr.slot &&
           can_renew(file, attr);
}

enum renewal followed_renewal(struct followed *t, const struct fs_attr *attr)
{
    enum renewal renewal = RENEWAL_NONE;
    pthread_mutex_lock(&t->lock);
    const struct file *file = find(t, attr->ino);
    if (is_wanted(file, attr))
        renewal = attr->size > file->attr.size ? RENEWAL_PAGES_AND_SIZE : RENEWAL_PAGES;
    pthread_mutex_unlock(&t->lock);
    return renewal;
}

void followed_on_renewed(struct followed *t, const struct fs_attr *attr, uint64_t now_ns)
{
    pthread_mutex_lock(&t->lock);
    struct file *file = find(t, attr->ino);
    if (is_wanted(file, attr)) {
        file->attr = *attr;
        file->has_grown = false;
        if (file->unread_ns == 0)
            file->unread_ns = now_ns;
        if (now_ns >= file->unread_ns + FOLLOWED_UNREAD_NS)
            *file = (struct file){0};
    }
    pthread_mutex_unlock(&t->lock);
}
