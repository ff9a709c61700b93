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

/* Limits on the open texts. The second one excludes root, whom other users must not lock out. */
#define USER_TEXTS_SIZE_MAX  (16 * MIB)
#define USERS_TEXTS_SIZE_MAX (64 * MIB)
#define TEXT_SIZE_MIN        (4 * KIB) /* a shorter text counts as this, which bounds their number */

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
    uid_t user;
};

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
    struct fs_attr attr = attr_of(fuse_req_userdata(fuse), ino);
    struct fuse_entry_param entry = attr_to_entry(&attr, (struct lifetime){0});
    if (ino == 0)
        fuse_reply_err(fuse, ENOENT);
    else
        fuse_reply_entry(fuse, &entry);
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

/* ---- the directory ---- */

/* Without "." and "..": whoever lists it with all attributes (ls -la) would wait for those of the
 * root. No inode comes with an entry: it is looked up when it is used. */
static void list(fuse_req_t fuse, size_t size, uint64_t offset, bool plus)
{
    char bytes[4096];
    const struct read_op op = {
        .fuse = fuse, .size = size < sizeof bytes ? size : sizeof bytes, .plus = plus};
    struct found found = {.u.view.bytes = bytes};
    for (uint64_t i = offset; i < PSEUDO_FILES; i++) {
        const struct fuse_entry_param entry = {.attr = {.st_ino = FILE_INO(i), .st_mode = S_IFREG}};
        if (!listing_add(&op, &found, names[i], &entry, i + 1))
            break;
    }
    fuse_reply_buf(fuse, bytes, found.u.view.size);
}

/* ---- files ---- */

/* Under the lock. NULL: this daemon has no such text. */
static struct open_text *text_find(struct pseudo_files *p, uint64_t handle)
{
    struct open_text *t;
    DL_SEARCH_SCALAR(p->texts, t, handle, handle);
    return t;
}

static void text_remove(struct pseudo_files *p, uint64_t handle)
{
    LOCK_UNTIL_RETURN(p);
    struct open_text *t = text_find(p, handle);
    if (!t)
        return;
    DL_DELETE(p->texts, t);
    free(t->bytes);
    free(t);
}

void pseudo_free_texts(struct pseudo_files *p)
{
    while (p->texts)
        text_remove(p, p->texts->handle);
}

/* Under the lock, as the reader may close before this thread goes on. False: there is no text. */
static bool reply_part(struct pseudo_files *p, fuse_req_t fuse, uint64_t handle, uint64_t offset,
                       size_t size)
{
    LOCK_UNTIL_RETURN(p);
    const struct open_text *t = text_find(p, handle);
    if (!t)
        return false;
    size_t from = offset < t->size ? (size_t)offset : t->size;
    fuse_reply_buf(fuse, t->bytes + from, size < t->size - from ? size : t->size - from);
    return true;
}

static size_t charge_for(size_t size)
{
    return size > TEXT_SIZE_MIN ? size : TEXT_SIZE_MIN;
}

/* Under the lock. */
static bool has_room(const struct pseudo_files *p, uid_t user, size_t size)
{
    size_t own = charge_for(size), of_users = own;
    for (const struct open_text *t = p->texts; t; t = t->next) {
        own += t->user == user ? charge_for(t->size) : 0;
        of_users += t->user != 0 ? charge_for(t->size) : 0;
    }
    return own <= USER_TEXTS_SIZE_MAX && (user == 0 || of_users <= USERS_TEXTS_SIZE_MAX);
}

/* Make @bytes, which are taken, the text of @handle, unless another reader of that descriptor was
 * faster. 0 or an errno. */
static int text_add(struct pseudo_files *p, uint64_t handle, uid_t user, char *bytes, size_t size)
{
    struct open_text *t = bytes ? malloc(sizeof *t) : NULL;
    LOCK_UNTIL_RETURN(p);
    int error = !t ? ENOMEM : has_room(p, user, size) ? 0 : ENFILE;
    bool has_text = text_find(p, handle) != NULL;
    if (has_text || error) {
        free(bytes);
        free(t);
        return has_text ? 0 : error;
    }
    *t = (struct open_text){.bytes = bytes, .size = size, .handle = handle, .user = user};
    DL_APPEND(p->texts, t);
    return 0;
}

static void on_text(struct pseudo_text *text, char *bytes, size_t size)
{
    struct call *c = container_of(text, struct call, u.pseudo.text);
    struct pseudo_files *p = &c->frontend->pseudo;
    if (call_claim(c)) {
        struct fuse_file_info file = {.fh = c->u.pseudo.handle, .direct_io = 1};
        bool is_open = file.fh == 0;
        if (is_open)
            file.fh = next_handle(c->frontend, O_RDONLY);
        int error = text_add(p, file.fh, c->u.pseudo.user, bytes, size);
        if (error)
            fuse_reply_err(c->fuse, error);
        else if (is_open && fuse_reply_open(c->fuse, &file) < 0)
            text_remove(p, file.fh); /* the caller is gone: no release comes */
        else if (!is_open && !reply_part(p, c->fuse, file.fh, c->u.pseudo.offset, c->u.pseudo.size))
            fuse_reply_err(c->fuse, EIO);
    } else {
        free(bytes);
    }
    call_unref(c);
}

/* Has the node write the text of @ino, for an OPEN or, with a handle in @part, for a READ. */
static void describe(fuse_req_t fuse, uint64_t ino, const struct fuse_read_in *part)
{
    struct frontend *f = fuse_req_userdata(fuse);
    struct call *c = call_new(f, fuse, 0);
    if (!c)
        return;
    c->is_text = true;
    c->u.pseudo.text =
        (struct pseudo_text){.file = (enum pseudo_file)(ino - FILE_INO(0)), .complete = on_text};
    c->u.pseudo.handle = part->fh;
    c->u.pseudo.offset = part->offset;
    c->u.pseudo.size = part->size;
    struct caller caller = caller_credentials(c->caller); /* the request has no uid */
    c->u.pseudo.user = caller.user.uid;
    free((void *)caller.user.groups);
    if (call_wait(c))
        f->config.backend.describe(f->config.backend.context, &c->u.pseudo.text);
}

/* ---- requests ---- */

/* Operations that change something are not here: they ask pseudo_refuses(). To forget or flush an
 * unknown inode does nothing; statfs is of all files, and asks pseudo_is_on_the_way(). */
bool pseudo_intercept(struct fuse_in_header *in)
{
    static const uint32_t served[] = {
        FUSE_LOOKUP,  FUSE_GETATTR, FUSE_GETXATTR,    FUSE_LISTXATTR, FUSE_OPEN,
        FUSE_OPENDIR, FUSE_READDIR, FUSE_READDIRPLUS, FUSE_READ,      FUSE_RELEASE,
        FUSE_LSEEK,   FUSE_GETLK,   FUSE_SETLK,       FUSE_SETLKW,
    };
    char *name = (char *)(in + 1);
    if (!is_pseudo(in->nodeid))
        return in->opcode == FUSE_LOOKUP && is_dir_name(in->nodeid, name) && !is_taken();
    if (in->opcode == FUSE_LOOKUP && strcmp(name, "..") == 0) { /* that is "." in the root */
        in->nodeid = FS_ROOT_INO;
        name[1] = '\0';
        return false;
    }
    for (size_t i = 0; i < ARRAY_COUNT(served); i++)
        if (in->opcode == served[i])
            return true;
    return false;
}

void pseudo_serve(fuse_req_t fuse, const struct fuse_in_header *in)
{
    struct frontend *f = fuse_req_userdata(fuse);
    const struct fs_attr attr = attr_of(f, in->nodeid);
    const void *body = in + 1;
    const struct fuse_read_in *part = body;
    switch (in->opcode) {
    case FUSE_LOOKUP:
        reply_found(fuse, is_pseudo(in->nodeid) ? find(in->nodeid, body) : DIR_INO);
        break;
    case FUSE_GETATTR:
        reply_attr(fuse, &attr, 0, worker_self()->asked.statx);
        break;
    case FUSE_GETXATTR:
        fuse_reply_err(fuse, ENODATA);
        break;
    case FUSE_LISTXATTR:
        if (((const struct fuse_getxattr_in *)body)->size == 0)
            fuse_reply_xattr(fuse, 0);
        else
            fuse_reply_buf(fuse, NULL, 0);
        break;
    case FUSE_OPENDIR:
        fuse_reply_open(fuse, &(struct fuse_file_info){0});
        break;
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
        list(fuse, part->size, part->offset, in->opcode == FUSE_READDIRPLUS);
        break;
    case FUSE_OPEN:
        if ((((const struct fuse_open_in *)body)->flags & O_ACCMODE) != O_RDONLY)
            fuse_reply_err(fuse, EROFS);
        else
            describe(fuse, in->nodeid, &(struct fuse_read_in){0});
        break;
    case FUSE_READ:
        /* If a former daemon took the text of this descriptor with it, who had read a part of it
         * gets the rest of a newer one. */
        if (!reply_part(&f->pseudo, fuse, part->fh, part->offset, part->size))
            describe(fuse, in->nodeid, part);
        break;
    case FUSE_RELEASE:
        text_remove(&f->pseudo, ((const struct fuse_release_in *)body)->fh);
        fuse_reply_err(fuse, 0);
        break;
    case FUSE_LSEEK: /* SEEK_DATA and SEEK_HOLE alone come here */
        fuse_reply_err(fuse, EINVAL);
        break;
    default: /* the locks, also flock */
        fuse_reply_err(fuse, ENOLCK);
    }
}
