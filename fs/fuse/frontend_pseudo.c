#include "fs/fuse/frontend_pseudo.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include <linux/fuse.h>
#include <utlist.h>

#include "fs/fuse/system/caller.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/frontend_reply.h"

#define DIR_INO        PSEUDO_DIR_INO
#define FILE_INO(file) (DIR_INO + 1 + (uint64_t)(file))

#define TEXTS_SIZE_MAX (16 * MIB) /* of all that are open */

static const char *const names[PSEUDO_FILES] = {
    [PSEUDO_README] = "README",           [PSEUDO_STATUS] = "status",
    [PSEUDO_STATUS_JSON] = "status.json", [PSEUDO_METRICS] = "metrics",
    [PSEUDO_MEMBERS] = "members",         [PSEUDO_SLOT] = "slot",
    [PSEUDO_DIGEST] = "digest",           [PSEUDO_LOCKS] = "locks",
};

/* The text of a pseudo file, as one descriptor reads it. */
struct open_text {
    struct open_text *prev, *next;
    char *bytes;
    size_t size;
    uint64_t handle;
    uint32_t refs; /* the descriptor, and each read under way */
};

static struct frontend *frontend_of(fuse_req_t fuse)
{
    return fuse_req_userdata(fuse);
}

static bool is_pseudo(uint64_t ino)
{
    return ino >= DIR_INO;
}

/* No size, as in /proc: programs then read to the end. */
static struct fs_attr attr_of(const struct frontend *f, uint64_t ino)
{
    bool is_dir = ino == DIR_INO;
    return (struct fs_attr){
        .ino = ino,
        .mode = is_dir ? S_IFDIR | 0555 : S_IFREG | 0444,
        .nlink = is_dir ? 2 : 1,
        .atime_ns = f->pseudo.started_ns,
        .mtime_ns = f->pseudo.started_ns,
        .ctime_ns = f->pseudo.started_ns,
        .btime_ns = f->pseudo.started_ns,
    };
}

/* ---- names ---- */

/* The state has one of that name, as the own store knows it. */
static bool is_taken(void)
{
    return look_attr(&worker_self()->look, FS_ROOT_INO, PSEUDO_DIR, strlen(PSEUDO_DIR)).ino != 0;
}

static bool is_dir_name(uint64_t parent, const char *name)
{
    return parent == FS_ROOT_INO && name && strcmp(name, PSEUDO_DIR) == 0;
}

/* Of @name in the directory, or, as file handles are looked up, "." in anything; 0: none. */
static uint64_t find(uint64_t parent, const char *name)
{
    if (strcmp(name, ".") == 0)
        return parent;
    for (uint64_t i = 0; parent == DIR_INO && i < PSEUDO_FILES; i++)
        if (strcmp(name, names[i]) == 0)
            return FILE_INO(i);
    return 0;
}

/* Nobody counts these inodes: what the kernel forgets is ignored. */
static void reply_found(fuse_req_t fuse, uint64_t ino)
{
    struct fs_attr attr = attr_of(frontend_of(fuse), ino);
    struct fuse_entry_param entry = attr_to_entry(&attr, (struct lifetime){0});
    if (ino == 0)
        fuse_reply_err(fuse, ENOENT);
    else
        fuse_reply_entry(fuse, &entry);
}

static void on_lookup(fuse_req_t fuse, fuse_ino_t parent, const char *name)
{
    if (is_pseudo(parent) && strcmp(name, "..") == 0)
        frontend_of(fuse)->pseudo.others.lookup(fuse, FS_ROOT_INO, ".");
    else if (is_pseudo(parent))
        reply_found(fuse, find(parent, name));
    else if (is_dir_name(parent, name) && !is_taken())
        reply_found(fuse, DIR_INO);
    else
        frontend_of(fuse)->pseudo.others.lookup(fuse, parent, name);
}

int pseudo_refuses(const struct fs_command *command)
{
    if (is_pseudo(command->from_ino))
        return EXDEV; /* copy_file_range: the kernel then reads and writes */
    if (is_pseudo(command->ino) || is_pseudo(command->parent) || is_pseudo(command->new_parent))
        return EROFS;
    bool is_named = is_dir_name(command->parent, command->name) ||
                    is_dir_name(command->new_parent, command->new_name);
    return is_named && !is_taken() ? EROFS : 0;
}

/* The root's permissions are looked at first, and with no majority nobody knows the newest. */
bool pseudo_is_on_the_way(fuse_req_t fuse, uint64_t ino)
{
    return is_pseudo(ino) ||
           (ino == FS_ROOT_INO && caller_looks_for(fuse_req_ctx(fuse)->pid, PSEUDO_DIR));
}

/* ---- attributes ---- */

static void on_getattr(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file)
{
    struct frontend *f = frontend_of(fuse);
    if (!is_pseudo(ino)) {
        f->pseudo.others.getattr(fuse, ino, file);
        return;
    }
    struct fs_attr attr = attr_of(f, ino);
    reply_attr(fuse, &attr, 0, worker_self()->asked.statx);
}

static void on_listxattr(fuse_req_t fuse, fuse_ino_t ino, size_t size)
{
    if (!is_pseudo(ino))
        frontend_of(fuse)->pseudo.others.listxattr(fuse, ino, size);
    else if (size == 0)
        fuse_reply_xattr(fuse, 0);
    else
        fuse_reply_buf(fuse, NULL, 0);
}

/* ---- the directory ---- */

/* Without "." and "..": whoever lists it with all attributes (ls -la) would wait for those of the
 * root. No inode comes with an entry: it is looked up when it is used. */
static void list(fuse_req_t fuse, size_t size, off_t offset, bool plus)
{
    char bytes[4096];
    size_t room = size < sizeof bytes ? size : sizeof bytes, used = 0;
    for (off_t i = offset; i < PSEUDO_FILES; i++) {
        struct stat st = {.st_ino = FILE_INO(i), .st_mode = S_IFREG};
        struct fuse_entry_param entry = {.attr = st};
        size_t left = room - used;
        size_t added =
            plus ? fuse_add_direntry_plus(fuse, bytes + used, left, names[i], &entry, i + 1)
                 : fuse_add_direntry(fuse, bytes + used, left, names[i], &st, i + 1);
        if (added > left)
            break;
        used += added;
    }
    fuse_reply_buf(fuse, bytes, used);
}

static void on_readdir(fuse_req_t fuse, fuse_ino_t ino, size_t size, off_t offset,
                       struct fuse_file_info *file)
{
    if (is_pseudo(ino))
        list(fuse, size, offset, false);
    else
        frontend_of(fuse)->pseudo.others.readdir(fuse, ino, size, offset, file);
}

static void on_readdirplus(fuse_req_t fuse, fuse_ino_t ino, size_t size, off_t offset,
                           struct fuse_file_info *file)
{
    if (is_pseudo(ino))
        list(fuse, size, offset, true);
    else
        frontend_of(fuse)->pseudo.others.readdirplus(fuse, ino, size, offset, file);
}

static void on_opendir(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file)
{
    if (is_pseudo(ino))
        fuse_reply_open(fuse, file);
    else
        frontend_of(fuse)->pseudo.others.opendir(fuse, ino, file);
}

/* ---- files ---- */

/* NULL: this daemon has no such text. */
static struct open_text *text_get(struct pseudo_files *p, uint64_t handle)
{
    struct open_text *t;
    LOCK_UNTIL_RETURN(p);
    DL_SEARCH_SCALAR(p->texts, t, handle, handle);
    if (t)
        t->refs++;
    return t;
}

static void text_unref(struct pseudo_files *p, struct open_text *t)
{
    LOCK_UNTIL_RETURN(p);
    if (--t->refs > 0)
        return;
    DL_DELETE(p->texts, t);
    p->size -= t->size;
    free(t->bytes);
    free(t);
}

void pseudo_free_texts(struct pseudo_files *p)
{
    while (p->texts)
        text_unref(p, p->texts);
}

static void reply_part(fuse_req_t fuse, const struct open_text *t, uint64_t offset, size_t size)
{
    size_t from = offset < t->size ? (size_t)offset : t->size;
    fuse_reply_buf(fuse, t->bytes + from, size < t->size - from ? size : t->size - from);
}

/* Make @bytes, which are taken, the text of @handle, unless another reader of that descriptor was
 * faster. 0 or an errno. */
static int text_add(struct pseudo_files *p, uint64_t handle, char *bytes, size_t size,
                    struct open_text **t)
{
    struct open_text *added = bytes ? malloc(sizeof *added) : NULL;
    LOCK_UNTIL_RETURN(p);
    int error = !added ? ENOMEM : p->size + size > TEXTS_SIZE_MAX ? ENFILE : 0;
    DL_SEARCH_SCALAR(p->texts, *t, handle, handle);
    if (*t || error) {
        free(bytes);
        free(added);
        return *t ? 0 : error;
    }
    *t = added;
    **t = (struct open_text){.bytes = bytes, .size = size, .handle = handle, .refs = 1};
    DL_APPEND(p->texts, *t);
    p->size += size;
    return 0;
}

static void on_text(struct pseudo_text *text, char *bytes, size_t size)
{
    struct call *c = container_of(text, struct call, u.pseudo.text);
    if (call_claim(c)) {
        struct open_text *t;
        struct fuse_file_info file = {.fh = c->u.pseudo.handle, .direct_io = 1};
        bool is_open = file.fh == 0;
        if (is_open)
            file.fh = atomic_fetch_add(c->frontend->handles, 1) + 1;
        int error = text_add(&c->frontend->pseudo, file.fh, bytes, size, &t);
        if (error)
            fuse_reply_err(c->fuse, error);
        else if (!is_open)
            reply_part(c->fuse, t, c->u.pseudo.offset, c->u.pseudo.size);
        else if (fuse_reply_open(c->fuse, &file) < 0)
            text_unref(&c->frontend->pseudo, t); /* the caller is gone: no release comes */
        call_unref(c);
    } else {
        free(bytes);
    }
    call_unref(c);
}

/* Has the node write the text of @ino, for an OPEN or, with a @handle, for a READ. */
static void describe(fuse_req_t fuse, fuse_ino_t ino, uint64_t handle, off_t offset, size_t size)
{
    const struct frontend_backend *backend = &frontend_of(fuse)->config.backend;
    struct call *c = call_new(frontend_of(fuse), fuse, 0);
    if (!c)
        return;
    c->is_text = true;
    c->u.pseudo.text =
        (struct pseudo_text){.file = (enum pseudo_file)(ino - FILE_INO(0)), .complete = on_text};
    c->u.pseudo.handle = handle;
    c->u.pseudo.offset = (uint64_t)offset;
    c->u.pseudo.size = size;
    if (call_wait(c))
        backend->describe(backend->context, &c->u.pseudo.text);
}

static void on_open(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file)
{
    if (!is_pseudo(ino))
        frontend_of(fuse)->pseudo.others.open(fuse, ino, file);
    else if ((file->flags & O_ACCMODE) != O_RDONLY)
        fuse_reply_err(fuse, EROFS);
    else
        describe(fuse, ino, 0, 0, 0);
}

static void on_read(fuse_req_t fuse, fuse_ino_t ino, size_t size, off_t offset,
                    struct fuse_file_info *file)
{
    struct frontend *f = frontend_of(fuse);
    if (!is_pseudo(ino)) {
        f->pseudo.others.read(fuse, ino, size, offset, file);
        return;
    }
    struct open_text *t =
        text_get(&f->pseudo, file->fh); /* the reader may close before this thread goes on */
    if (!t) {
        /* A former daemon took the text of this descriptor with it: who had read a part of it gets
         * the rest of a newer one. */
        describe(fuse, ino, file->fh, offset, size);
        return;
    }
    reply_part(fuse, t, (uint64_t)offset, size);
    text_unref(&f->pseudo, t);
}

static void on_release(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file)
{
    if (!is_pseudo(ino)) {
        frontend_of(fuse)->pseudo.others.release(fuse, ino, file);
        return;
    }
    struct frontend *f = frontend_of(fuse);
    struct open_text *t = text_get(&f->pseudo, file->fh);
    if (t) {
        text_unref(&f->pseudo, t);
        text_unref(&f->pseudo, t); /* the descriptor's */
    }
    fuse_reply_err(fuse, 0);
}

int pseudo_refuses_request(uint32_t opcode, uint64_t ino)
{
    if (!is_pseudo(ino))
        return 0;
    if (opcode == FUSE_GETLK || opcode == FUSE_SETLK || opcode == FUSE_SETLKW) /* also flock */
        return ENOLCK;
    if (opcode == FUSE_LSEEK) /* SEEK_DATA and SEEK_HOLE alone come here */
        return EINVAL;
    return opcode == FUSE_GETXATTR ? ENODATA : 0;
}

/* Operations that change something are not here: they ask pseudo_refuses(). To forget or flush an
 * unknown inode does nothing; statfs is of all files, and asks pseudo_is_on_the_way(). */
void frontend_pseudo_ops(struct pseudo_files *p, struct fuse_lowlevel_ops *ops)
{
    p->others = *ops;
    ops->lookup = on_lookup;
    ops->getattr = on_getattr;
    ops->listxattr = on_listxattr;
    ops->readdir = on_readdir;
    ops->readdirplus = on_readdirplus;
    ops->opendir = on_opendir;
    ops->open = on_open;
    ops->read = on_read;
    ops->release = on_release;
}
