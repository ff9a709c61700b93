#include "fs/fuse/tables/open_files.h"

#include <fcntl.h>
#include <stdlib.h>

#include <linux/fuse.h>
#include <uthash.h>

#include "base/assert.h"
#include "base/scoped_lock.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/fuse/tables/operations.h"
#include "fs/fuse/tables/replay_state.h"

#define RESENT   (UINT64_C(1) << 63) /* FUSE_UNIQUE_RESEND */
#define NO_ENTRY UINT32_MAX

struct open_key {
    uint64_t ino; /* 0: a CREATE without a reply */
    uint64_t handle;
};

struct open_file {
    UT_hash_handle hh;
    struct open_key key;
    uint64_t request;
    uint64_t slot; /* it precedes the slot of a CREATE */
    enum open_use use;
    bool is_write_only; /* false if a previous daemon has opened it */
    bool leaves_atime;  /* likewise */
    uint32_t entry;     /* in `memory` */
};

struct open_inode {
    UT_hash_handle hh;
    uint64_t ino;
    uint32_t counts[USE_COUNT];
    uint32_t write_only_count, reader_count;
};

struct open_files {
    pthread_mutex_t lock;
    struct open_file *pending; /* by request */
    struct open_file *open;    /* by key */
    struct open_inode *inodes; /* of both */
    _Atomic uint32_t pending_count;
    _Atomic uint64_t version;
    struct open_files_memory *memory;
    uint32_t first_free;
    bool resumes, is_incomplete;
};

/* ---- the takeover state ---- */

static uint32_t save(struct open_files *t, const struct open_file *file)
{
    struct open_files_memory *m = t->memory;
    if (!m)
        return NO_ENTRY;
    uint32_t index = t->first_free == NO_ENTRY ? m->end : t->first_free;
    if (index == OPEN_FILES_SAVED_MAX) {
        m->has_overflowed = true;
        return NO_ENTRY;
    }
    struct saved_open *entry = &m->entries[index];
    entry->handle = file->key.handle;
    entry->request = file->request;
    entry->use = file->use;
    entry->ino = file->key.ino;
    if (t->first_free == NO_ENTRY)
        m->end++;
    else
        t->first_free = entry->next_free;
    return index;
}

static void free_entry(struct open_files *t, uint32_t index)
{
    t->memory->entries[index].ino = 0;
    t->memory->entries[index].next_free = t->first_free;
    t->first_free = index;
}

/* ---- the tables ---- */

static struct open_inode *find_inode(const struct open_files *t, uint64_t ino)
{
    struct open_inode *inode;
    HASH_FIND(hh, t->inodes, &ino, sizeof ino, inode);
    return inode;
}

static struct open_file *find_open(const struct open_files *t, const struct open_key *key)
{
    struct open_file *file;
    HASH_FIND(hh, t->open, key, sizeof *key, file);
    return file;
}

/* The caller adds the copy of @fields to a table. */
static struct open_file *begin_use(struct open_files *t, const struct open_file *fields)
{
    struct open_inode *inode = find_inode(t, fields->key.ino);
    if (!inode) {
        inode = calloc(1, sizeof *inode);
        ASSERT(inode);
        inode->ino = fields->key.ino;
        HASH_ADD(hh, t->inodes, ino, sizeof inode->ino, inode);
    }
    inode->counts[fields->use]++;
    inode->write_only_count += fields->is_write_only;
    inode->reader_count += !fields->leaves_atime;
    struct open_file *file = malloc(sizeof *file);
    ASSERT(file);
    *file = *fields;
    return file;
}

static void end_use(struct open_files *t, struct open_file **table, struct open_file *file)
{
    struct open_inode *inode = find_inode(t, file->key.ino);
    ASSERT(inode);
    inode->counts[file->use]--;
    inode->write_only_count -= file->is_write_only;
    inode->reader_count -= !file->leaves_atime;
    if (!inode->counts[USE_READ] && !inode->counts[USE_WRITE] && !inode->counts[USE_EXECUTE]) {
        HASH_DEL(t->inodes, inode);
        free(inode);
    }
    t->version += file->use == USE_WRITE || file->key.ino == 0;
    HASH_DEL(*table, file);
    free(file);
}

static void add_open(struct open_files *t, const struct open_file *fields, uint32_t entry)
{
    struct open_file *file = begin_use(t, fields);
    file->entry = entry;
    HASH_ADD(hh, t->open, key, sizeof file->key, file);
}

static void remove_open(struct open_files *t, struct open_file *file)
{
    if (file->entry != NO_ENTRY)
        free_entry(t, file->entry);
    end_use(t, &t->open, file);
}

static void inherit(struct open_files *t)
{
    t->is_incomplete = t->memory->has_overflowed;
    for (uint32_t i = 0; i < t->memory->end; i++) {
        const struct saved_open *e = &t->memory->entries[i];
        const struct open_file file = {
            .key = {e->ino, e->handle}, .request = e->request, .use = (enum open_use)e->use};
        if (file.key.ino)
            add_open(t, &file, i);
        else
            free_entry(t, i);
    }
}

struct open_files *open_files_new(struct open_files_memory *memory, bool resumes)
{
    struct open_files *t = malloc(sizeof *t);
    if (!t)
        return NULL;
    *t = (struct open_files){.memory = memory, .first_free = NO_ENTRY, .resumes = resumes};
    pthread_mutex_init(&t->lock, NULL);
    if (memory && resumes) {
        inherit(t);
    } else if (memory) {
        memory->end = 0;
        memory->has_overflowed = false;
    }
    return t;
}

void open_files_free(struct open_files *t)
{
    if (!t)
        return;
    while (t->pending)
        end_use(t, &t->pending, t->pending);
    while (t->open)
        end_use(t, &t->open, t->open);
    pthread_mutex_destroy(&t->lock);
    free(t);
}

/* ---- messages ---- */

static struct open_key key_of(uint64_t node, uint64_t handle)
{
    return (struct open_key){node & NODE_SNAPSHOT ? node & ~NODE_TWIN : NODE_INO(node), handle};
}

static enum open_use use_of(uint32_t flags)
{
    if (flags & OPEN_TO_EXECUTE)
        return USE_EXECUTE;
    return (flags & O_ACCMODE) == O_RDONLY ? USE_READ : USE_WRITE;
}

/* The previous daemon may have saved a handle that the kernel has not received. */
static void forget_reply(struct open_files *t, uint64_t request)
{
    struct open_file *file = t->open;
    while (file && file->request != request)
        file = file->hh.next;
    if (file)
        remove_open(t, file);
}

static void on_open(struct open_files *t, const struct fuse_in_header *in, uint64_t applied)
{
    const struct fuse_open_in *body = (const void *)(in + 1); /* a CREATE begins alike */
    const struct open_file fields = {.key = key_of(in->opcode == FUSE_OPEN ? in->nodeid : 0, 0),
                                     .request = in->unique & ~RESENT,
                                     .slot = in->unique & RESENT ? 0 : applied,
                                     .use = use_of(body->flags),
                                     .is_write_only = (body->flags & O_ACCMODE) == O_WRONLY,
                                     .leaves_atime = !open_flags_advance_atime((int)body->flags)};
    LOCK_UNTIL_RETURN(t);
    if (in->unique & RESENT)
        forget_reply(t, fields.request);
    struct open_file *file = begin_use(t, &fields);
    HASH_ADD(hh, t->pending, request, sizeof file->request, file);
    t->pending_count++;
}

static void on_release(struct open_files *t, struct open_key key)
{
    LOCK_UNTIL_RETURN(t);
    struct open_file *file = find_open(t, &key);
    if (file)
        remove_open(t, file);
}

/* Adds a writer that the takeover state lacked, as after an overflow. */
static void on_write(struct open_files *t, struct open_key key)
{
    const struct open_file file = {.key = key, .use = USE_WRITE};
    if (!t->resumes)
        return;
    LOCK_UNTIL_RETURN(t);
    if (!find_open(t, &key))
        add_open(t, &file, save(t, &file));
}

void open_files_on_request(struct open_files *t, const struct fuse_in_header *in, uint64_t applied)
{
    const union {
        struct fuse_release_in release;
        struct fuse_write_in write;
    } *body = (const void *)(in + 1);
    switch (in->opcode) {
    case FUSE_OPEN:
    case FUSE_CREATE:
    case FUSE_TMPFILE:
        on_open(t, in, applied);
        break;
    case FUSE_RELEASE:
        on_release(t, key_of(in->nodeid, body->release.fh));
        break;
    case FUSE_WRITE:
        on_write(t, key_of(in->nodeid, body->write.fh));
        break;
    default:
        break;
    }
}

/* @body ends with the handle. For a CREATE, it begins with the node ID. */
static void on_opened(struct open_files *t, struct open_file file, const struct iovec *body)
{
    const struct fuse_entry_out *entry = body->iov_base;
    const struct fuse_open_out *end = (const void *)((const char *)entry + body->iov_len);
    file.key = key_of(file.key.ino ? file.key.ino : entry->nodeid, end[-1].fh);
    if (file.key.handle != REPLAY_HANDLE)
        add_open(t, &file, save(t, &file));
}

void open_files_on_reply(struct open_files *t, const struct iovec *reply, int count)
{
    const struct fuse_out_header *out = reply[0].iov_base;
    uint64_t request = out->unique & ~RESENT;
    struct open_file *file;
    if (t->pending_count == 0)
        return;
    LOCK_UNTIL_RETURN(t);
    HASH_FIND(hh, t->pending, &request, sizeof request, file);
    if (!file)
        return;
    if (out->error == 0)
        on_opened(t, *file, &reply[count - 1]);
    end_use(t, &t->pending, file);
    t->pending_count--;
}

void open_files_on_created(struct open_files *t, uint64_t request, uint64_t ino)
{
    struct open_file *file;
    LOCK_UNTIL_RETURN(t);
    HASH_FIND(hh, t->pending, &request, sizeof request, file);
    if (!file)
        return;
    struct open_file fields = *file;
    fields.key.ino = ino;
    end_use(t, &t->pending, file);
    file = begin_use(t, &fields);
    HASH_ADD(hh, t->pending, request, sizeof file->request, file);
}

/* ---- queries ---- */

bool open_files_is_open(struct open_files *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    return find_inode(t, ino) != NULL;
}

size_t open_files_list(struct open_files *t, uint64_t *inos, size_t room)
{
    size_t count = 0;
    LOCK_UNTIL_RETURN(t);
    if (HASH_COUNT(t->inodes) > room)
        return HASH_COUNT(t->inodes);
    for (const struct open_inode *inode = t->inodes; inode; inode = inode->hh.next)
        if (inode->ino != 0 && !(inode->ino & NODE_SNAPSHOT))
            inos[count++] = inode->ino;
    return count;
}

bool open_files_have(struct open_files *t, uint64_t ino, enum open_use use)
{
    LOCK_UNTIL_RETURN(t);
    const struct open_inode *inode = find_inode(t, ino);
    return inode && inode->counts[use] > 0;
}

bool open_files_is_reader(struct open_files *t, uint64_t ino, uint64_t handle)
{
    LOCK_UNTIL_RETURN(t);
    const struct open_file *file = find_open(t, &(struct open_key){ino, handle});
    return file && !file->leaves_atime;
}

bool open_files_have_reader(struct open_files *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct open_inode *inode = find_inode(t, ino);
    return inode && inode->reader_count > 0;
}

uint64_t *open_files_list_read(struct open_files *t, size_t *count)
{
    LOCK_UNTIL_RETURN(t);
    uint64_t *inos = calloc(HASH_COUNT(t->inodes) + 1, sizeof *inos);
    *count = 0;
    for (const struct open_inode *inode = t->inodes; inos && inode; inode = inode->hh.next)
        if (inode->reader_count > 0 && inode->ino != 0 && !(inode->ino & NODE_SNAPSHOT))
            inos[(*count)++] = inode->ino;
    return inos;
}

bool open_files_may_map(struct open_files *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct open_inode *inode = find_inode(t, ino);
    return t->is_incomplete || (inode && inode->counts[USE_WRITE] > inode->write_only_count);
}

bool open_files_are_incomplete(const struct open_files *t)
{
    return t->is_incomplete;
}

uint64_t open_files_known_slot(struct open_files *t)
{
    uint64_t slot = UINT64_MAX;
    LOCK_UNTIL_RETURN(t);
    for (const struct open_file *file = t->pending; file; file = file->hh.next)
        if (file->key.ino == 0 && file->slot < slot)
            slot = file->slot;
    return slot;
}

uint64_t open_files_version(const struct open_files *t)
{
    return t->version;
}
