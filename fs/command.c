#include "fs/command.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "base/level.h"
#include "consensus/state/membership.h"
#include "fs/tree_snapshot.h"
#include "fs/write_mask.h"

/* The groups of fields a command may have, in the order in which they are written. */
enum {
    HAS_INO = 1 << 0,
    HAS_PARENT = 1 << 1,
    HAS_NAME = 1 << 2,
    HAS_NEW_NAME = 1 << 3, /* new_parent, new_name */
    HAS_MODE = 1 << 4,
    HAS_RDEV = 1 << 5,
    HAS_FLAGS = 1 << 6,
    HAS_ATTRS = 1 << 7, /* set, set_uid, set_gid, atime_ns, mtime_ns */
    HAS_OFFSET = 1 << 8,
    HAS_SIZE = 1 << 9,
    HAS_NONCE = 1 << 10,
    HAS_DATA = 1 << 11,
    HAS_INOS = 1 << 12,
    HAS_ADDRESS = 1 << 13,   /* address, in the place of new_name */
    NAME_IS_XATTR = 1 << 14, /* may contain '/' */
    HAS_SOURCE = 1 << 15,    /* from_ino, from_offset */
    HAS_LOCK = 1 << 16,
    /* Bytes without these are no command, and get no answer. */
    NEEDS_INO = 1 << 17,
    NEEDS_NONCE = 1 << 18,
    NAME_IS_MEMBER = 1 << 19,
    DATA_IS_SECRET = 1 << 20,
    IS_MADE_AHEAD = 1 << 21, /* it can be, within an FS_AHEAD */
    INO_IS_TERM = 1 << 22,
    MAY_HAVE_GROUPS = 1 << 23, /* after all other fields, and only if there are any */
    MAY_HAVE_UNIT = 1 << 24,   /* likewise: name */
    MAY_HAVE_SLOT = 1 << 27,   /* likewise: slot */
    MAY_ASK_SYNC = 1 << 28, /* after all other fields, and only if it does: flags(FS_ASKS_SYNC) */
    /* Groups that are as one. */
    HAS_LOCKED = HAS_INO | NEEDS_INO | HAS_LOCK,
    HAS_NODE = HAS_NONCE | NEEDS_NONCE,
    HAS_MEMBER = HAS_NAME | NAME_IS_MEMBER,
    HAS_SECRET = HAS_DATA | DATA_IS_SECRET,
    HAS_TERM = HAS_INO | NEEDS_INO | INO_IS_TERM,
    HAS_NUMBERED = HAS_TERM | HAS_SIZE, /* the number of a change in it */
};

/* Only an operation above the floor states a feature level. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

static const struct layout {
    const char *name;
    unsigned has;
    uint32_t level; /* from which on it is a command; 0: the floor has it */
} layouts[] = {
    [FS_CREATE] = {"create", IS_MADE_AHEAD | HAS_PARENT | HAS_NAME | HAS_MODE | HAS_FLAGS},
    [FS_MKDIR] = {"mkdir", IS_MADE_AHEAD | HAS_PARENT | HAS_NAME | HAS_MODE},
    [FS_MKNOD] = {"mknod", IS_MADE_AHEAD | HAS_PARENT | HAS_NAME | HAS_MODE | HAS_RDEV},
    [FS_SYMLINK] = {"symlink", IS_MADE_AHEAD | HAS_PARENT | HAS_NAME | HAS_DATA},
    [FS_LINK] = {"link", IS_MADE_AHEAD | HAS_INO | HAS_PARENT | HAS_NAME},
    [FS_UNLINK] = {"unlink", IS_MADE_AHEAD | HAS_PARENT | HAS_NAME},
    [FS_RMDIR] = {"rmdir", IS_MADE_AHEAD | HAS_PARENT | HAS_NAME},
    [FS_RENAME] = {"rename", IS_MADE_AHEAD | HAS_PARENT | HAS_NAME | HAS_NEW_NAME | HAS_FLAGS},
    [FS_SETATTR] = {"setattr",
                    IS_MADE_AHEAD | HAS_INO | HAS_ATTRS | HAS_MODE | HAS_SIZE | MAY_HAVE_GROUPS},
    [FS_WRITE] = {"write",
                  IS_MADE_AHEAD | HAS_INO | HAS_OFFSET | HAS_FLAGS | HAS_DATA | MAY_HAVE_GROUPS},
    [FS_FALLOCATE] = {"fallocate",
                      IS_MADE_AHEAD | HAS_INO | HAS_OFFSET | HAS_SIZE | HAS_MODE | MAY_HAVE_GROUPS},
    [FS_SETXATTR] = {"setxattr",
                     IS_MADE_AHEAD | HAS_INO | HAS_NAME | HAS_FLAGS | HAS_DATA | NAME_IS_XATTR},
    [FS_REMOVEXATTR] = {"removexattr", IS_MADE_AHEAD | HAS_INO | HAS_NAME | NAME_IS_XATTR},
    [FS_FORGET] = {"forget", HAS_INOS | MAY_ASK_SYNC},
    [FS_REAP] = {"reap", HAS_SIZE},
    [FS_HOLD] = {"hold", HAS_INOS, LEVEL_ABSENT_FILES},
    [FS_RECLAIM] = {"reclaim", HAS_OFFSET | HAS_SIZE | MAY_HAVE_SLOT, LEVEL_ABSENT_FILES},
    [FS_SESSION_OPEN] = {"session-open", HAS_NONCE},
    [FS_VERIFY] = {"verify", HAS_NONCE},
    [FS_INVITE] = {"invite", HAS_MEMBER | HAS_FLAGS | HAS_SIZE | HAS_NONCE | HAS_SECRET},
    [FS_REINVITE] = {"reinvite", HAS_MEMBER | HAS_SIZE | HAS_NODE | HAS_SECRET},
    [FS_UNINVITE] = {"uninvite", HAS_SECRET},
    [FS_ADD_TOKEN] = {"add-token", HAS_MEMBER | HAS_SECRET, LEVEL_HOST_KEYS},
    [FS_SET_KEYS] = {"set-keys", HAS_NODE | HAS_DATA, LEVEL_HOST_KEYS},
    [FS_JOIN] = {"join", HAS_MEMBER | HAS_ADDRESS | HAS_NODE | HAS_SECRET},
    [FS_PROMOTE] = {"promote", HAS_NODE},
    [FS_REPLACE] = {"replace", HAS_INO | NEEDS_INO | HAS_NODE},
    [FS_REMOVE] = {"remove", HAS_NODE},
    [FS_SET_ADDRESS] = {"set-address", HAS_ADDRESS | HAS_NODE},
    [FS_SESSION_EXPIRE] = {"session-expire", HAS_INO | NEEDS_INO | HAS_SIZE | HAS_NODE},
    [FS_SET_CAPACITY] = {"set-capacity", HAS_SIZE},
    [FS_RETURN] = {"return", HAS_INO | NEEDS_INO | HAS_MEMBER | HAS_ADDRESS | HAS_NODE},
    [FS_LOCK] = {"lock", IS_MADE_AHEAD | HAS_LOCKED | MAY_HAVE_UNIT},
    [FS_UNLOCK] = {"unlock", IS_MADE_AHEAD | HAS_LOCKED},
    [FS_LOCK_LEAVE] = {"lock-leave", IS_MADE_AHEAD | HAS_LOCKED},
    [FS_LOCK_DROP] = {"lock-drop", IS_MADE_AHEAD | HAS_LOCKED},
    [FS_LOCK_CANCEL] = {"lock-cancel", HAS_LOCKED},
    [FS_LOCK_BREAK] = {"lock-break", HAS_INO | NEEDS_INO | HAS_NONCE},
    [FS_LOCK_STANDS] = {"lock-stands", HAS_INO | NEEDS_INO | HAS_NONCE},
    [FS_TMPFILE] = {"tmpfile", HAS_PARENT | HAS_MODE},
    [FS_COPY] = {"copy",
                 HAS_INO | HAS_OFFSET | HAS_SIZE | HAS_FLAGS | HAS_SOURCE | MAY_HAVE_GROUPS},
    [FS_READ] = {"read", HAS_INOS},
    [FS_CLOSE] = {"close", HAS_FLAGS | HAS_NONCE | HAS_INOS},
    [FS_SET_ACL] = {"set-acl", IS_MADE_AHEAD | HAS_INO | HAS_FLAGS | HAS_DATA},
    [FS_FOLLOW_CLOCKS] = {"follow-clocks", HAS_SIZE},
    [FS_RAISE_LEVEL] = {"raise-level", HAS_DATA},
    [FS_CLAIM] = {"claim", HAS_INO | NEEDS_INO | HAS_OFFSET | HAS_SIZE},
    [FS_AHEAD] = {"ahead", HAS_NUMBERED | HAS_DATA | MAY_ASK_SYNC},
    [FS_YIELD] = {"yield", HAS_NUMBERED},
    [FS_WANT] = {"want", HAS_TERM | HAS_PARENT},
    [FS_END] = {"end", HAS_NUMBERED},
    [FS_SKIP] = {"skip", HAS_NUMBERED},
    [FS_QUOTA_SET] = {"quota-set", HAS_INO | NEEDS_INO | HAS_FLAGS | HAS_OFFSET | HAS_SIZE},
    [FS_QUOTA_REMOVE] = {"quota-remove", HAS_INO | NEEDS_INO},
    [FS_QUOTA_SCAN] = {"quota-scan", 0},
    [FS_QUOTA_OWNER] = {"quota-owner", HAS_INO | NEEDS_INO | HAS_FLAGS | HAS_SIZE},
    [FS_QUOTA_BAR] = {"quota-bar", HAS_INO | NEEDS_INO | HAS_NODE},
    [FS_QUOTA_UNBAR] = {"quota-unbar", HAS_INO | NEEDS_INO},
    [FS_WORK_AHEAD] = {"work-ahead", HAS_FLAGS},
    [FS_RECORD_LOSS] = {"record-loss", HAS_INO | INO_IS_TERM | HAS_MEMBER | HAS_OFFSET | HAS_SIZE},
    [FS_ACKNOWLEDGE_LOSSES] = {"acknowledge-losses", HAS_NONCE},
    [FS_SNAPSHOT] = {"snapshot", HAS_NAME | HAS_FLAGS | HAS_SIZE},
    [FS_SNAPSHOT_DELETE] = {"snapshot-delete", HAS_NAME | MAY_HAVE_SLOT},
    [FS_SNAPSHOT_KEEP] = {"snapshot-keep", HAS_NAME | MAY_HAVE_SLOT},
    [FS_SNAPSHOT_BACKED_UP] = {"snapshot-backed-up", HAS_NAME},
    [FS_SNAPSHOT_PIN] = {"snapshot-pin", HAS_DATA},
    [FS_SNAPSHOT_EXPIRE] = {"snapshot-expire", HAS_NAME | MAY_HAVE_SLOT},
    [FS_JOB] = {"job", HAS_FLAGS | HAS_DATA},
    [FS_SNAPSHOT_SCHEDULE] = {"snapshot-schedule", HAS_DATA},
    [FS_SNAPSHOT_ACCESS] = {"snapshot-access", HAS_FLAGS | HAS_SIZE},
    [FS_SNAPSHOT_COPY] = {"snapshot-copy",
                          HAS_INO | HAS_OFFSET | HAS_SIZE | HAS_FLAGS | HAS_SOURCE | HAS_NONCE |
                              MAY_HAVE_GROUPS},
    [FS_FENCE] = {"fence", HAS_MEMBER | HAS_NODE},
    [FS_UNFENCE] = {"unfence", HAS_MEMBER | HAS_NODE},
    [FS_FENCE_END] = {"fence-end", HAS_TERM | HAS_DATA},
    [FS_MOUNTED] = {"mounted", 0},
    [FS_SET_LOCK_TIMEOUT] = {"set-lock-timeout", HAS_SIZE},
    [FS_SET_STALE_ACCESS] = {"set-stale-access", HAS_SIZE},
    [FS_STRIPPED_WRITE_CODE] = {NULL}, /* reserved: it decodes as FS_WRITE */
};

enum {
    VERSION_WITH_SERVICE = FS_COMMAND_VERSION + 1, /* `service` follows the op's byte */
    VERSION_LATE = FS_COMMAND_VERSION + 2,         /* `service` and `late` follow it */
};
enum { AHEAD_HEADER_SIZE = 8 + 4 }; /* the time and the size before each change of an FS_AHEAD */

#define THROUGH_BIT 0x80u /* of the op's byte: `through` follows */

static const struct layout *layout_of(unsigned op)
{
    return op < ARRAY_COUNT(layouts) && layouts[op].name ? &layouts[op] : NULL;
}

uint64_t fs_command_inode(const struct fs_command *c)
{
    struct fs_command first;
    uint64_t time_ns;
    struct cursor changes = cursor_of(c->data, c->op == FS_AHEAD ? c->data_size : 0);
    if (c->op == FS_AHEAD && fs_ahead_take(&changes, &time_ns, &first) == 0)
        c = &first;
    const struct layout *l = layout_of(c->op);
    if (!l || (l->has & NEEDS_NONCE)) /* about a node: in the place of `ino` is another number */
        return 0;
    return c->ino && !(l->has & INO_IS_TERM) ? c->ino : c->parent;
}

const char *fs_op_name(enum fs_op op)
{
    const struct layout *l = layout_of(op);
    return l ? l->name : "unknown";
}

uint32_t fs_op_level(enum fs_op op)
{
    const struct layout *l = layout_of(op);
    return l ? l->level : 0;
}

bool fs_op_is_fenceable(enum fs_op op)
{
    return (op >= FS_CREATE && op <= FS_REMOVEXATTR) || op == FS_SET_ACL || op == FS_TMPFILE ||
           op == FS_COPY || op == FS_SNAPSHOT_COPY || op == FS_LOCK;
}

bool fs_command_can_be_late(const struct fs_command *c)
{
    return c->op == FS_WRITE || (c->op == FS_SETATTR && !(c->set & FS_SET_SIZE));
}

uint64_t fs_command_expires(const struct fs_command *c)
{
    if (c->op == FS_RETURN)
        return c->former;
    return c->op == FS_SESSION_EXPIRE || c->op == FS_FENCE ? c->node : 0;
}

bool fs_command_asks_sync(const struct fs_command *c)
{
    const struct layout *l = layout_of(c->op);
    return l && (l->has & MAY_ASK_SYNC) && c->flags == FS_ASKS_SYNC;
}

static bool is_join_with_key(const struct fs_command *c)
{
    return c->op == FS_JOIN && c->data_size == SECRET_SIZE + KEY_ID_SIZE;
}

static bool has_mask(const struct fs_command *c)
{
    return c->op == FS_WRITE && (c->flags & FS_WRITE_MASKED);
}

uint32_t fs_command_level(const struct fs_command *c)
{
    if (has_mask(c))
        return LEVEL_MASKED_WRITES;
    if (is_join_with_key(c))
        return LEVEL_HOST_KEYS;
    if (c->op == FS_SNAPSHOT_KEEP && c->slot)
        return LEVEL_AUTOMATIC_SNAPSHOTS;
    return c->lock.flags & FS_LOCK_ENDED ? LEVEL_LOST_LOCKS : fs_op_level(c->op);
}

static void put_name(struct writer *w, const char *name, uint32_t size)
{
    if (size > UINT16_MAX) {
        w->failed = true;
        return;
    }
    write_u16(w, (uint16_t)size);
    write_bytes(w, name, size);
}

/* Without @bytes, this only leaves room for them. */
static void put_masked(struct writer *w, const void *bytes, size_t size)
{
    if (bytes || size > w->room - w->size)
        write_bytes(w, bytes, size);
    else
        w->size += size;
}

static void put_lock(struct writer *w, const struct fs_lock *l)
{
    write_u64(w, l->owner);
    write_u64(w, l->handle);
    write_u64(w, l->id);
    write_u64(w, l->start);
    write_u64(w, l->end);
    write_u32(w, l->pid);
    write_u32(w, l->flags);
}

static void put_fields(struct writer *w, const struct fs_command *c, unsigned has)
{
    if (has & HAS_INO)
        write_u64(w, c->ino);
    if (has & HAS_PARENT)
        write_u64(w, c->parent);
    if (has & HAS_NAME)
        put_name(w, c->name, c->name_size);
    if (has & HAS_NEW_NAME) {
        write_u64(w, c->new_parent);
        put_name(w, c->new_name, c->new_name_size);
    }
    if (has & HAS_ADDRESS)
        put_name(w, c->new_name, c->new_name_size);
    if (has & HAS_MODE)
        write_u32(w, c->mode);
    if (has & HAS_RDEV)
        write_u32(w, c->rdev);
    if (has & HAS_FLAGS)
        write_u32(w, c->flags);
    if (has & HAS_ATTRS) {
        write_u32(w, c->set);
        write_u32(w, c->set_uid);
        write_u32(w, c->set_gid);
        write_u64(w, c->atime_ns);
        write_u64(w, c->mtime_ns);
    }
    if (has & HAS_OFFSET)
        write_u64(w, c->offset);
    if (has & HAS_SIZE)
        write_u64(w, c->size);
    if (has & HAS_SOURCE) {
        write_u64(w, c->from_ino);
        write_u64(w, c->from_offset);
    }
    if ((has & HAS_NONCE) || ((has & MAY_HAVE_SLOT) && c->slot))
        write_u64(w, c->nonce);
    if (has & HAS_DATA) {
        write_u32(w, c->data_size);
        if (!c->is_stripped)
            (has_mask(c) ? put_masked : write_bytes)(w, c->data, c->data_size);
    }
    if (has_mask(c))
        put_masked(w, c->mask, write_mask_size(c->data_size));
    if (has & HAS_INOS) {
        write_u32(w, c->ino_count);
        write_bytes(w, c->inos, (size_t)c->ino_count * 8);
    }
    if (has & HAS_LOCK)
        put_lock(w, &c->lock);
    if ((has & MAY_HAVE_UNIT) && c->name_size)
        put_name(w, c->name, c->name_size);
    if ((has & MAY_HAVE_GROUPS) && c->group_count) {
        write_u32(w, c->group_count);
        write_bytes(w, c->groups, (size_t)c->group_count * 4);
    }
    if (fs_command_asks_sync(c))
        write_u32(w, c->flags);
}

size_t fs_command_encode(const struct fs_command *c, void *bytes, size_t room)
{
    const struct layout *l = layout_of(c->op);
    ASSERT(l != NULL);
    struct writer w = writer_of(bytes, room);
    bool is_late = c->late.generation != 0;
    write_u8(&w, is_late          ? VERSION_LATE
                 : c->has_service ? VERSION_WITH_SERVICE
                                  : FS_COMMAND_VERSION);
    unsigned code = c->is_stripped ? (unsigned)FS_STRIPPED_WRITE_CODE : c->op;
    write_u8(&w, (uint8_t)(code | (c->through ? THROUGH_BIT : 0u)));
    if (c->has_service || is_late)
        write_u16(&w, c->service);
    if (is_late) {
        write_u64(&w, c->late.generation);
        write_u64(&w, c->late.number);
        write_u64(&w, c->late.slot);
    }
    write_u32(&w, c->uid);
    write_u32(&w, c->gid);
    if (c->through)
        write_u64(&w, c->through);
    put_fields(&w, c, l->has);
    return w.failed ? 0 : w.size;
}

/* A name that is too long decodes: ENAMETOOLONG is an answer. */
static void get_name(struct cursor *r, const char **name, uint32_t *size, bool is_xattr)
{
    *size = cursor_u16(r);
    *name = (const char *)cursor_bytes(r, *size);
    if (!*name || *size == 0 || memchr(*name, '\0', *size) ||
        (!is_xattr && memchr(*name, '/', *size)))
        r->failed = true;
}

static void get_lock(struct cursor *r, enum fs_op op, struct fs_lock *l)
{
    const uint32_t known = FS_LOCK_REQUEST_BITS | (op == FS_LOCK_DROP ? FS_LOCK_ENDED : 0);
    l->owner = cursor_u64(r);
    l->handle = cursor_u64(r);
    l->id = cursor_u64(r);
    l->start = cursor_u64(r);
    l->end = cursor_u64(r);
    l->pid = cursor_u32(r);
    l->flags = cursor_u32(r);
    if (l->start > l->end || l->end > LOCK_END_MAX || (l->flags & ~known))
        r->failed = true;
}

static void get_fields(struct cursor *r, struct fs_command *c, unsigned has)
{
    if (has & HAS_INO)
        c->ino = cursor_u64(r);
    if (has & HAS_PARENT)
        c->parent = cursor_u64(r);
    if (has & HAS_NAME)
        get_name(r, &c->name, &c->name_size, has & NAME_IS_XATTR);
    if (has & HAS_NEW_NAME) {
        c->new_parent = cursor_u64(r);
        get_name(r, &c->new_name, &c->new_name_size, false);
    }
    if (has & HAS_ADDRESS)
        get_name(r, &c->new_name, &c->new_name_size, false);
    if (has & HAS_MODE)
        c->mode = cursor_u32(r);
    if (has & HAS_RDEV)
        c->rdev = cursor_u32(r);
    if (has & HAS_FLAGS)
        c->flags = cursor_u32(r);
    if (has & HAS_ATTRS) {
        c->set = cursor_u32(r);
        c->set_uid = cursor_u32(r);
        c->set_gid = cursor_u32(r);
        c->atime_ns = cursor_u64(r);
        c->mtime_ns = cursor_u64(r);
    }
    if (has & HAS_OFFSET)
        c->offset = cursor_u64(r);
    if (has & HAS_SIZE)
        c->size = cursor_u64(r);
    if (has & HAS_SOURCE) {
        c->from_ino = cursor_u64(r);
        c->from_offset = cursor_u64(r);
    }
    if (has & HAS_NONCE)
        c->nonce = cursor_u64(r);
    if ((has & MAY_HAVE_SLOT) && r->left > 0) {
        c->slot = cursor_u64(r);
        r->failed |= c->slot == 0;
    }
    if (has & HAS_DATA) {
        c->data_size = cursor_u32(r);
        c->data = c->is_stripped ? NULL : cursor_bytes(r, c->data_size);
    }
    if (has_mask(c))
        c->mask = cursor_bytes(r, write_mask_size(c->data_size));
    if (has & HAS_INOS) {
        c->ino_count = cursor_u32(r);
        if (c->ino_count > FORGET_INOS_MAX)
            r->failed = true;
        c->inos = cursor_bytes(r, (size_t)c->ino_count * 8);
    }
    if (has & HAS_LOCK)
        get_lock(r, c->op, &c->lock);
    if ((has & MAY_HAVE_UNIT) && r->left > 0)
        get_name(r, &c->name, &c->name_size, false);
    if ((has & MAY_HAVE_GROUPS) && r->left > 0) {
        c->group_count = cursor_u32(r);
        if (c->group_count == 0 || c->group_count > FS_GROUPS_MAX)
            r->failed = true;
        c->groups = cursor_bytes(r, (size_t)c->group_count * 4);
    }
    if ((has & MAY_ASK_SYNC) && r->left > 0) {
        c->flags = cursor_u32(r);
        r->failed |= c->flags != FS_ASKS_SYNC;
    }
}

static bool is_sane(const struct fs_command *c, unsigned has)
{
    return !((has & NEEDS_INO) && c->ino == 0) && !((has & NEEDS_NONCE) && c->nonce == 0) &&
           !((has & NAME_IS_MEMBER) && c->name_size > MEMBER_NAME_MAX) &&
           !((has & MAY_HAVE_UNIT) && c->name_size >= LOCK_UNIT_SIZE) &&
           !((has & HAS_ADDRESS) && c->address_size > ADDRESS_MAX) &&
           !((has & DATA_IS_SECRET) && c->data_size != SECRET_SIZE && !is_join_with_key(c)) &&
           !(c->op == FS_SET_KEYS && c->data_size != sizeof(struct public_keys)) &&
           !(c->op == FS_WRITE && c->data_size > WRITE_SIZE_MAX) &&
           !(c->is_stripped && c->data_size == 0) &&
           !(c->op == FS_INVITE && (c->flags & ~(uint32_t)FS_INVITE_FLAGS)) &&
           !(c->op == FS_RETURN && c->node == c->former) &&
           !(c->op == FS_FENCE_END && c->data_size % 2 != 0) &&
           (!c->has_service || fs_op_is_fenceable(c->op)) &&
           (!c->late.generation || fs_command_can_be_late(c)) &&
           !(c->op == FS_RAISE_LEVEL && c->data_size % READY_SIZE != 0);
}

int fs_command_decode(const void *bytes, size_t size, struct fs_command *c)
{
    memset(c, 0, sizeof *c);
    if (size > COMMAND_SIZE_MAX)
        return -EBADMSG;
    struct cursor r = cursor_of(bytes, size);
    uint8_t version = cursor_u8(&r), op = cursor_u8(&r);
    c->is_stripped = (op & ~THROUGH_BIT) == FS_STRIPPED_WRITE_CODE;
    if (c->is_stripped)
        op = (op & THROUGH_BIT) | FS_WRITE;
    const struct layout *l = layout_of(op & ~THROUGH_BIT);
    c->has_service = version == VERSION_WITH_SERVICE || version == VERSION_LATE;
    if ((version != FS_COMMAND_VERSION && !c->has_service) || !l)
        return -EBADMSG;
    if (c->has_service)
        c->service = cursor_u16(&r);
    if (version == VERSION_LATE) {
        c->late.generation = cursor_u64(&r);
        c->late.number = cursor_u64(&r);
        c->late.slot = cursor_u64(&r);
        r.failed |= c->late.generation == 0;
    }
    c->op = (enum fs_op)(op & ~THROUGH_BIT);
    c->uid = cursor_u32(&r);
    c->gid = cursor_u32(&r);
    if (op & THROUGH_BIT)
        c->through = cursor_u64(&r);
    get_fields(&r, c, l->has);
    /* A handle is one of the file `ino`. */
    bool has_file = !(op & THROUGH_BIT) || (c->through && c->ino);
    return cursor_done(&r) && has_file && is_sane(c, l->has) ? 0 : -EBADMSG;
}

/* ---- changes made ahead ---- */

size_t fs_ahead_put(void *data, size_t size, size_t room, uint64_t time_ns, const void *change,
                    size_t change_size)
{
    struct writer w = writer_of((uint8_t *)data + size, room - size);
    write_u64(&w, time_ns);
    write_u32(&w, (uint32_t)change_size);
    write_bytes(&w, change, change_size);
    return w.failed ? 0 : size + w.size;
}

size_t fs_ahead_encode(void *data, size_t room, uint64_t time_ns, const struct fs_command *change)
{
    if (room < AHEAD_HEADER_SIZE)
        return 0;
    size_t size =
        fs_command_encode(change, (uint8_t *)data + AHEAD_HEADER_SIZE, room - AHEAD_HEADER_SIZE);
    struct writer w = writer_of(data, AHEAD_HEADER_SIZE);
    write_u64(&w, time_ns);
    write_u32(&w, (uint32_t)size);
    return size ? w.size + size : 0;
}

int fs_ahead_decode(const void *bytes, size_t size, struct fs_command *c)
{
    int rc = fs_command_decode(bytes, size, c);
    return rc == 0 && (layouts[c->op].has & IS_MADE_AHEAD) && !c->late.generation ? 0 : -EBADMSG;
}

/* Take the bytes of the next change off @data; NULL: there are none. */
static const uint8_t *take_bytes(struct cursor *data, uint64_t *time_ns, uint32_t *size)
{
    *time_ns = cursor_u64(data);
    *size = cursor_u32(data);
    const uint8_t *bytes = cursor_bytes(data, *size);
    return data->failed ? NULL : bytes;
}

bool fs_command_has_op(const void *bytes, size_t size, enum fs_op op)
{
    return size >= 2 && ((const uint8_t *)bytes)[1] == op;
}

static uint32_t count_changes(const struct fs_command *ahead)
{
    uint64_t time_ns;
    uint32_t count = 0, change_size;
    struct cursor changes = cursor_of(ahead->data, ahead->data_size);
    while (take_bytes(&changes, &time_ns, &change_size))
        count++;
    return count;
}

uint32_t fs_command_changes(const void *bytes, size_t size)
{
    struct fs_command c;
    if (!fs_command_has_op(bytes, size, FS_AHEAD) || fs_command_decode(bytes, size, &c))
        return 1;
    return count_changes(&c);
}

uint64_t fs_ahead_last(const struct fs_command *ahead)
{
    return ahead->number + count_changes(ahead) - 1;
}

int fs_ahead_take(struct cursor *data, uint64_t *time_ns, struct fs_command *c)
{
    uint32_t size;
    const uint8_t *bytes = take_bytes(data, time_ns, &size);
    return bytes ? fs_ahead_decode(bytes, size, c) : -EBADMSG;
}
