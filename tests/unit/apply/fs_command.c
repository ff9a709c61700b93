#include <criterion/criterion.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "migrate/old_levels.h"
#include "migrate/store/old_commands.h"
#include "tests/support/store_ops.h"

static uint8_t bytes[COMMAND_SIZE_MAX + 1];
static const uint8_t inos[16] = {1, 2, 3};

/* One command of each kind, every field it has set to something. */
static const struct fs_command samples[] = {
    {.op = FS_CREATE, .parent = 7, .name = "a", .name_size = 1, .mode = 0644, .flags = 0200},
    {.op = FS_MKDIR, .parent = 7, .name = "dir", .name_size = 3, .mode = 0755},
    {.op = FS_MKNOD, .parent = 7, .name = "n", .name_size = 1, .mode = 020600, .rdev = 0x103},
    {.op = FS_SYMLINK, .parent = 7, .name = "s", .name_size = 1, .data = "to", .data_size = 2},
    {.op = FS_LINK, .ino = 9, .parent = 7, .name = "l", .name_size = 1},
    {.op = FS_UNLINK, .parent = UINT64_MAX, .name = "u", .name_size = 1},
    {.op = FS_RMDIR, .parent = 7, .name = "r", .name_size = 1},
    {.op = FS_RENAME,
     .parent = 7,
     .name = "old",
     .name_size = 3,
     .new_parent = 8,
     .new_name = "newer",
     .new_name_size = 5,
     .flags = 2},
    {.op = FS_SETATTR,
     .ino = 9,
     .set = 0x1ff,
     .mode = 0600,
     .set_uid = 1,
     .set_gid = 2,
     .size = 3,
     .atime_ns = 4,
     .mtime_ns = 5},
    {.op = FS_WRITE, .ino = 9, .offset = 1 << 20, .flags = 3, .data = "data", .data_size = 4},
    {.op = FS_FALLOCATE, .ino = 9, .offset = 5, .size = 6, .mode = 3},
    {.op = FS_SETXATTR,
     .ino = 9,
     .name = "user.a/b",
     .name_size = 8,
     .flags = 1,
     .data = "v",
     .data_size = 1},
    {.op = FS_REMOVEXATTR, .ino = 9, .name = "user.a", .name_size = 6},
    {.op = FS_FORGET, .inos = inos, .ino_count = 2},
    {.op = FS_REAP, .deletions_max = 100},
    {.op = FS_SESSION_OPEN, .nonce = 0x1234567890abcdef},
    {.op = FS_VERIFY, .nonce = 77},
    {.op = FS_INVITE,
     .name = "d",
     .name_size = 1,
     .flags = FS_INVITE_VOTER,
     .good_for_ns = UINT64_MAX,
     .replaces = 3,
     .data = "0123456789abcdef",
     .data_size = SECRET_SIZE},
    {.op = FS_JOIN,
     .node = 9,
     .name = "d",
     .name_size = 1,
     .address = "[::1]:7600",
     .address_size = 10,
     .data = "0123456789abcdef",
     .data_size = SECRET_SIZE},
    {.op = FS_PROMOTE, .node = 9},
    {.op = FS_REPLACE, .node = 3, .learner = 9},
    {.op = FS_REMOVE, .node = UINT64_MAX},
    {.op = FS_SET_ADDRESS, .node = 9, .address = "1.2.3.4:7600", .address_size = 12},
    {.op = FS_SESSION_EXPIRE, .node = 9, .epoch = 2, .sequence = 1000},
    {.op = FS_SET_CAPACITY, .capacity = 1 << 30},
    {.op = FS_RETURN,
     .node = 9,
     .former = 8,
     .name = "n1",
     .name_size = 2,
     .address = "1.2.3.4:7600",
     .address_size = 12},
    {.op = FS_LOCK, .ino = 9, .lock = {1, 2, 3, 4, LOCK_END_MAX, 5, 0xf | FS_LOCK_TRY}},
    {.op = FS_UNLOCK, .ino = 9, .lock = {1, 2, 3, 4, 4, 5, 0}},
    {.op = FS_LOCK_LEAVE, .ino = 9, .lock = {.owner = 1, .id = 3}},
    {.op = FS_LOCK_DROP, .ino = 9, .lock = {.handle = 2}},
    {.op = FS_LOCK_CANCEL, .ino = 9, .lock = {.id = 3}},
    {.op = FS_LOCK_BREAK, .ino = 9, .node = 1},
    {.op = FS_LOCK_STANDS, .ino = 9, .slot = 77},
    {.op = FS_WRITE, .ino = 9, .through = 12, .data = "data", .data_size = 4},
    {.op = FS_SET_ACL, .ino = 9, .flags = FS_ACL_DEFAULT, .data = "list", .data_size = 4},
    {.op = FS_READ, .inos = inos, .ino_count = 2},
    {.op = FS_TMPFILE, .parent = 7, .mode = 0600 | 022 << FS_UMASK_SHIFT},
    {.op = FS_COPY, .ino = 9, .offset = 1, .size = 2, .from_ino = 8, .from_offset = 3, .flags = 2},
    {.op = FS_FOLLOW_CLOCKS, .clock_ns = 5},
    {.op = FS_RAISE_LEVEL, .data = "a node, its life", .data_size = READY_SIZE},
    {.op = FS_CLAIM, .ino = 9, .offset = 77, .number = 3},
    {.op = FS_AHEAD, .term = 3, .number = 4, .data = "changes", .data_size = 7},
    {.op = FS_YIELD, .term = 3, .number = 4},
    {.op = FS_WANT, .term = 3, .parent = 9},
    {.op = FS_END, .term = 3, .number = 4},
    {.op = FS_WORK_AHEAD, .flags = FS_WORK_ON | FS_WORK_UNLESS_DECIDED},
    {.op = FS_RECORD_LOSS, .name = "n1", .name_size = 2, .term = 3, .offset = 5, .number = 4},
    {.op = FS_ACKNOWLEDGE_LOSSES, .slot = 77},
    {.op = FS_SNAPSHOT, .name = "s", .name_size = 1, .flags = 2, .number = 4},
    {.op = FS_SNAPSHOT_DELETE, .name = "s", .name_size = 1},
    {.op = FS_SNAPSHOT_KEEP, .name = "s", .name_size = 1},
    {.op = FS_SNAPSHOT_BACKED_UP, .name = "s", .name_size = 1},
    {.op = FS_SNAPSHOT_PIN, .data = "", .data_size = 1},
    {.op = FS_SNAPSHOT_EXPIRE, .name = "s", .name_size = 1},
    {.op = FS_JOB, .flags = 3, .data = "j", .data_size = 1},
    {.op = FS_SNAPSHOT_SCHEDULE, .data = "\x18\0\7\0\4\0\0", .data_size = 8},
    {.op = FS_SNAPSHOT_ACCESS, .flags = 1, .number = 50},
    {.op = FS_SNAPSHOT_COPY, .ino = 9, .offset = 1, .size = 2, .from_ino = 8, .slot = 77},
    {.op = FS_QUOTA_SET, .ino = 9, .flags = FS_QUOTA_BYTES, .offset = 5, .size = 4},
    {.op = FS_QUOTA_REMOVE, .ino = 9},
    {.op = FS_QUOTA_SCAN},
    {.op = FS_QUOTA_OWNER, .ino = 9, .flags = FS_OWNER_TAKE, .number = 4},
    {.op = FS_FENCE, .node = 9, .name = "n", .name_size = 1},
    {.op = FS_UNFENCE, .node = 9, .name = "n", .name_size = 1},
    {.op = FS_FENCE_END, .epoch = 2, .data = "\x34\x12", .data_size = 2},
    {.op = FS_MOUNTED},
    {.op = FS_SET_LOCK_TIMEOUT, .number = 3},
    {.op = FS_SET_STALE_ACCESS, .number = 2},
    {.op = FS_REINVITE,
     .node = 3,
     .name = "n",
     .name_size = 1,
     .data = "0123456789abcdef",
     .data_size = 16,
     .good_for_ns = 5},
    {.op = FS_UNINVITE, .data = "0123456789abcdef", .data_size = 16},
    {.op = FS_QUOTA_BAR, .ino = 9, .node = 4},
    {.op = FS_QUOTA_UNBAR, .ino = 9},
    {.op = FS_CLOSE, .flags = 1, .slot = 9, .inos = (const uint8_t *)"12345678", .ino_count = 1},
    {.op = FS_RMDIR,
     .parent = 7,
     .name = "r",
     .name_size = 1,
     .has_service = true,
     .service = 0x1234},
    {.op = FS_SKIP, .term = 3, .number = 4},
    {.op = FS_WRITE,
     .ino = 9,
     .through = 12,
     .data = "data",
     .data_size = 4,
     .has_service = true,
     .service = 0x1234,
     .late = {3, 4, 77}},
    {.op = FS_HOLD, .inos = (const uint8_t *)"12345678", .ino_count = 1},
    {.op = FS_RECLAIM, .offset = 3, .size = 4},
    {.op = FS_ADD_TOKEN, .name = "d", .name_size = 1, .data = "0123456789abcdef", .data_size = 16},
    {.op = FS_SET_KEYS, .node = 9, .data = "0123456789abcdefABCDEFGHIJKLMNOP", .data_size = 32},
    {.op = FS_JOIN,
     .node = 9,
     .name = "d",
     .name_size = 1,
     .address = "[::1]:7600",
     .address_size = 10,
     .data = "0123456789abcdefABCDEFGHIJKLMNOP",
     .data_size = SECRET_SIZE + KEY_ID_SIZE},
};

/* The same commands as hexadecimal bytes, which stored logs and members of other versions have. */
static const char *const encoded[ARRAY_COUNT(samples)] = {
    "0101e8030000640000000700000000000000010061a401000080000000",
    "0102e80300006400000007000000000000000300646972ed010000",
    "0103e803000064000000070000000000000001006e8021000003010000",
    "0104e803000064000000070000000000000001007302000000746f",
    "0105e8030000640000000900000000000000070000000000000001006c",
    "0106e803000064000000ffffffffffffffff010075",
    "0107e8030000640000000700000000000000010072",
    "0108e803000064000000070000000000000003006f6c64080000000000000005006e6577657202000000",
    "0109e803000064000000090000000000000080010000ff010000010000000200000004000000000000000500000000"
    "0000000300000000000000",
    "010ae80300006400000009000000000000000300000000001000000000000400000064617461",
    "010be80300006400000009000000000000000300000005000000000000000600000000000000",
    "010ce80300006400000009000000000000000800757365722e612f62010000000100000076",
    "010de80300006400000009000000000000000600757365722e61",
    "010ee8030000640000000200000001020300000000000000000000000000",
    "010fe8030000640000006400000000000000",
    "0110e803000064000000efcdab9078563412",
    "0111e8030000640000004d00000000000000",
    "0112e80300006400000001006401000000ffffffffffffffff03000000000000001000000030313233343536373839"
    "616263646566",
    "0113e8030000640000000100640a005b3a3a315d3a3736303009000000000000001000000030313233343536373839"
    "616263646566",
    "0114e8030000640000000900000000000000",
    "0115e80300006400000009000000000000000300000000000000",
    "0116e803000064000000ffffffffffffffff",
    "0117e8030000640000000c00312e322e332e343a373630300900000000000000",
    "0118e8030000640000000200000000000000e8030000000000000900000000000000",
    "0119e8030000640000000000004000000000",
    "011ae803000064000000080000000000000002006e310c00312e322e332e343a373630300900000000000000",
    "011ce80300006400000009000000000000000100000000000000020000000000000003000000000000000400000000"
    "000000ffffffffffffff7f050000002f000000",
    "011de80300006400000009000000000000000100000000000000020000000000000003000000000000000400000000"
    "00000004000000000000000500000000000000",
    "011ee80300006400000009000000000000000100000000000000000000000000000003000000000000000000000000"
    "00000000000000000000000000000000000000",
    "011fe80300006400000009000000000000000000000000000000020000000000000000000000000000000000000000"
    "00000000000000000000000000000000000000",
    "0120e80300006400000009000000000000000000000000000000000000000000000003000000000000000000000000"
    "00000000000000000000000000000000000000",
    "0121e80300006400000009000000000000000100000000000000",
    "0128e80300006400000009000000000000004d00000000000000",
    "018ae8030000640000000c0000000000000009000000000000000000000000000000000000000400000064617461",
    "0124e803000064000000090000000000000001000000040000006c697374",
    "0127e8030000640000000200000001020300000000000000000000000000",
    "0125e803000064000000070000000000000080011200",
    "0126e80300006400000009000000000000000200000001000000000000000200000000000000080000000000000003"
    "00000000000000",
    "0129e8030000640000000500000000000000",
    "012ae8030000640000001000000061206e6f64652c20697473206c696665",
    "012be80300006400000009000000000000004d000000000000000300000000000000",
    "012ce8030000640000000300000000000000040000000000000007000000"
    "6368616e676573",
    "012de80300006400000003000000000000000400000000000000",
    "012ee80300006400000003000000000000000900000000000000",
    "012fe80300006400000003000000000000000400000000000000",
    "0130e80300006400000003000000",
    "0131e803000064000000030000000000000002006e3105000000000000000400000000000000",
    "0132e8030000640000004d00000000000000",
    "0133e803000064000000010073020000000400000000000000",
    "0134e803000064000000010073",
    "0135e803000064000000010073",
    "0147e803000064000000010073",
    "0148e8030000640000000100000000",
    "0149e803000064000000010073",
    "014ae80300006400000003000000010000006a",
    "0136e803000064000000080000001800070004000000",
    "0137e803000064000000010000003200000000000000",
    "0138e80300006400000009000000000000000000000001000000000000000200000000000000080000000000000000"
    "000000000000004d00000000000000",
    "0139e80300006400000009000000000000000100000005000000000000000400000000000000",
    "013ae8030000640000000900000000000000",
    "013be803000064000000",
    "0141e8030000640000000900000000000000010000000400000000000000",
    "013ce80300006400000001006e0900000000000000",
    "013de80300006400000001006e0900000000000000",
    "013ee8030000640000000200000000000000020000003412",
    "013fe803000064000000",
    "0140e8030000640000000300000000000000",
    "014be8030000640000000200000000000000",
    "0150e80300006400000001006e05000000000000000300000000000000"
    "1000000030313233343536373839616263646566",
    "0151e8030000640000001000000030313233343536373839616263646566",
    "014ce80300006400000009000000000000000400000000000000",
    "014de8030000640000000900000000000000",
    "014fe803000064000000010000000900000000000000010000003132333435363738",
    "02073412e8030000640000000700000000000000010072",
    "0152e80300006400000003000000000000000400000000000000",
    "038a3412030000000000000004000000000000004d00000000000000e8030000640000000c00000000000000"
    "09000000000000000000000000000000000000000400000064617461",
    "0159e803000064000000010000003132333435363738",
    "015ae80300006400000003000000000000000400000000000000",
    "015be8030000640000000100641000000030313233343536373839616263646566",
    "015ce80300006400000009000000000000002000000030313233343536373839616263646566"
    "4142434445464748494a4b4c4d4e4f50",
    "0113e8030000640000000100640a005b3a3a315d3a3736303009000000000000002000000030313233343536373839"
    "6162636465664142434445464748494a4b4c4d4e4f50",
};

static size_t encode_sample(size_t i)
{
    struct fs_command c = samples[i];
    c.uid = 1000;
    c.gid = 100;
    size_t size = fs_command_encode(&c, bytes, sizeof bytes);
    cr_assert_gt(size, 0);
    return size;
}

static bool same_bytes(const void *a, size_t a_size, const void *b, size_t b_size)
{
    return a_size == b_size && (a_size == 0 || memcmp(a, b, a_size) == 0);
}

static bool same_lock(const struct fs_lock *a, const struct fs_lock *b)
{
    return a->owner == b->owner && a->handle == b->handle && a->id == b->id &&
           a->start == b->start && a->end == b->end && a->pid == b->pid && a->flags == b->flags;
}

Test(fs_command, comes_back_as_it_was_encoded)
{
    for (size_t i = 0; i < ARRAY_COUNT(samples); i++) {
        size_t size = encode_sample(i);
        const struct fs_command *in = &samples[i];
        struct fs_command out;
        cr_assert_eq(fs_command_decode(bytes, size, &out), 0, "%s", fs_op_name(in->op));
        cr_expect_eq(out.op, in->op);
        cr_expect_eq(out.uid, 1000);
        cr_expect_eq(out.gid, 100);
        cr_expect(same_bytes(out.name, out.name_size, in->name, in->name_size));
        cr_expect(same_bytes(out.new_name, out.new_name_size, in->new_name, in->new_name_size));
        cr_expect(same_bytes(out.data, out.data_size, in->data, in->data_size));
        cr_expect(same_bytes(out.inos, out.ino_count * 8, in->inos, in->ino_count * 8));
        cr_expect(out.ino == in->ino && out.parent == in->parent);
        cr_expect(out.new_parent == in->new_parent && out.mode == in->mode);
        cr_expect(out.rdev == in->rdev && out.flags == in->flags && out.set == in->set);
        cr_expect(out.set_uid == in->set_uid && out.set_gid == in->set_gid);
        cr_expect(out.offset == in->offset && out.size == in->size);
        cr_expect(out.from_ino == in->from_ino && out.from_offset == in->from_offset);
        cr_expect(out.atime_ns == in->atime_ns && out.mtime_ns == in->mtime_ns);
        cr_expect(out.nonce == in->nonce && out.through == in->through);
        cr_expect(same_lock(&out.lock, &in->lock));
    }
}

Test(fs_command, is_about_an_inode_or_the_directory_of_a_name)
{
    cr_expect_eq(fs_command_inode(&(struct fs_command){.op = FS_WRITE, .ino = 9}), 9);
    cr_expect_eq(fs_command_inode(&(struct fs_command){.op = FS_MKDIR, .parent = 7}), 7);
    cr_expect_eq(fs_command_inode(&(struct fs_command){.op = FS_LOCK_BREAK, .ino = 9, .node = 1}),
                 9);
    /* These are about nodes, and have other numbers there. */
    cr_expect_eq(
        fs_command_inode(&(struct fs_command){.op = FS_SESSION_EXPIRE, .node = 9, .epoch = 2}), 0);
    cr_expect_eq(fs_command_inode(&(struct fs_command){.op = FS_REPLACE, .node = 3, .learner = 9}),
                 0);
    /* These are about terms. */
    struct fs_command change = {.op = FS_WRITE, .ino = 9};
    uint8_t data[100];
    size_t size = fs_command_encode(&change, bytes, sizeof bytes);
    struct fs_command ahead = {.op = FS_AHEAD, .term = 3, .data = data};
    ahead.data_size = (uint32_t)fs_ahead_put(data, 0, sizeof data, 1, bytes, size);
    cr_expect_eq(fs_command_inode(&ahead), 9);
    cr_expect_eq(fs_command_inode(&(struct fs_command){.op = FS_WANT, .term = 3, .parent = 7}), 7);
    cr_expect_eq(fs_command_inode(&(struct fs_command){.op = FS_YIELD, .term = 3}), 0);
}

Test(fs_command, has_the_same_bytes_in_every_version)
{
    bool is_sampled[128] = {false};
    for (size_t i = 0; i < ARRAY_COUNT(samples); i++) {
        char hex[256] = "";
        size_t size = encode_sample(i);
        for (size_t at = 0; at < size; at++)
            snprintf(hex + 2 * at, sizeof hex - 2 * at, "%02x", bytes[at]);
        cr_expect_str_eq(hex, encoded[i], "%s", fs_op_name(samples[i].op));
        is_sampled[samples[i].op] = true;
    }
    for (unsigned op = 0; op < ARRAY_COUNT(is_sampled); op++)
        cr_expect_eq(is_sampled[op], strcmp(fs_op_name((enum fs_op)op), "unknown") != 0, "%u", op);
}

Test(fs_command, of_any_other_length_is_refused)
{
    for (size_t i = 0; i < ARRAY_COUNT(samples); i++) {
        size_t size = encode_sample(i);
        struct fs_command out;
        bytes[size] = 0;
        cr_expect_eq(fs_command_decode(bytes, size + 1, &out), -EBADMSG, "one byte more");
        for (size_t less = 0; less < size; less++)
            cr_expect_eq(fs_command_decode(bytes, less, &out), -EBADMSG, "%s cut to %zu",
                         fs_op_name(samples[i].op), less);
    }
}

Test(fs_command, does_not_fit_into_too_little_room)
{
    for (size_t i = 0; i < ARRAY_COUNT(samples); i++) {
        size_t size = encode_sample(i);
        for (size_t room = 0; room + 10 < size; room++) {
            struct fs_command c = samples[i];
            cr_expect_eq(fs_command_encode(&c, bytes, room), 0);
        }
    }
}

Test(fs_command, of_another_version_or_an_unknown_op_is_refused)
{
    struct fs_command out;
    size_t size = encode_sample(0);
    bytes[0] = FS_COMMAND_VERSION + 1;
    cr_expect_eq(fs_command_decode(bytes, size, &out), -EBADMSG);
    for (unsigned op = 0; op < 256; op++) {
        size = encode_sample(1);
        bytes[1] = (uint8_t)op;
        if (op == 0 || op > FS_VERIFY)
            cr_expect_eq(fs_command_decode(bytes, size, &out), -EBADMSG, "op %u", op);
    }
}

Test(fs_command, has_names_that_a_directory_can_hold)
{
    static const struct {
        const char *what, *name;
        uint32_t size;
        int rc;
    } cases[] = {
        {"empty", "", 0, -EBADMSG},
        {"slash", "a/b", 3, -EBADMSG},
        {"NUL", "a\0b", 3, -EBADMSG},
        {"any other byte", "\xff\n ", 3, 0},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct fs_command c = {.op = FS_MKDIR, .name = cases[i].name, .name_size = cases[i].size};
        size_t size = fs_command_encode(&c, bytes, sizeof bytes);
        struct fs_command out;
        cr_expect_eq(fs_command_decode(bytes, size, &out), cases[i].rc, "%s", cases[i].what);
    }
}

Test(fs_command, with_a_name_too_long_decodes_so_that_the_answer_can_be_ENAMETOOLONG)
{
    char name[FILE_NAME_MAX + 1];
    memset(name, 'x', sizeof name);
    struct fs_command c = {.op = FS_MKDIR, .name = name, .name_size = sizeof name};
    size_t size = fs_command_encode(&c, bytes, sizeof bytes);
    struct fs_command out;
    cr_expect_eq(fs_command_decode(bytes, size, &out), 0);
}

/* What is sound once, wrong in one thing. */
Test(fs_command, of_members_names_whom_and_what_it_can_hold)
{
    static const char long_text[] =
        "0123456789012345678901234567890123456789012345678901234567890123";
    static_assert(sizeof long_text - 1 == ADDRESS_MAX + 1, "one too long for an address");
    static const char secret[2 * (SECRET_SIZE + KEY_ID_SIZE)] = "0123456789abcdef";
    static const struct {
        const char *what;
        int rc;
        struct fs_command c;
    } cases[] = {
#define INVITE .op = FS_INVITE, .name = long_text, .data = secret
        {"the longest name", 0, {INVITE, .name_size = MEMBER_NAME_MAX, .data_size = SECRET_SIZE}},
        {"a longer one", -EBADMSG, {INVITE, .name_size = MEMBER_NAME_MAX + 1, .data_size = 16}},
        {"no name", -EBADMSG, {INVITE, .name_size = 0, .data_size = SECRET_SIZE}},
        {"a short secret", -EBADMSG, {INVITE, .name_size = 1, .data_size = SECRET_SIZE - 1}},
        {"no secret", -EBADMSG, {INVITE, .name_size = 1, .data_size = 0}},
        {"a light member", 0, {INVITE, .name_size = 1, .data_size = 16, .flags = 4}},
        {"another flag", -EBADMSG, {INVITE, .name_size = 1, .data_size = 16, .flags = 8}},
#define BACK .op = FS_RETURN, .name = long_text, .address = long_text
#define JOIN .op = FS_JOIN, .name = long_text, .address = long_text, .data = secret
        {"the longest address",
         0,
         {JOIN, .node = 1, .name_size = 31, .address_size = ADDRESS_MAX, .data_size = 16}},
        {"a longer one",
         -EBADMSG,
         {JOIN, .node = 1, .name_size = 31, .address_size = ADDRESS_MAX + 1, .data_size = 16}},
        {"a longer name",
         -EBADMSG,
         {JOIN, .node = 1, .name_size = 32, .address_size = 9, .data_size = 16}},
        {"a long secret",
         -EBADMSG,
         {JOIN, .node = 1, .name_size = 31, .address_size = 9, .data_size = 17}},
        {"a key", 0, {JOIN, .node = 1, .name_size = 1, .address_size = 9, .data_size = 32}},
        {"a long key",
         -EBADMSG,
         {JOIN, .node = 1, .name_size = 1, .address_size = 9, .data_size = 33}},
        {"nobody joins", -EBADMSG, {JOIN, .name_size = 31, .address_size = 9, .data_size = 16}},
#define TOKEN .op = FS_ADD_TOKEN, .name = long_text, .data = long_text
#define KEYS  .op = FS_SET_KEYS, .data = long_text
        {"the longest name", 0, {TOKEN, .name_size = MEMBER_NAME_MAX, .data_size = 16}},
        {"a longer one", -EBADMSG, {TOKEN, .name_size = MEMBER_NAME_MAX + 1, .data_size = 16}},
        {"a short token", -EBADMSG, {TOKEN, .name_size = 1, .data_size = 15}},
        {"a token with a key", -EBADMSG, {TOKEN, .name_size = 1, .data_size = 32}},
        {"two keys", 0, {KEYS, .node = 1, .data_size = 32}},
        {"one key", -EBADMSG, {KEYS, .node = 1, .data_size = 16}},
        {"a byte more", -EBADMSG, {KEYS, .node = 1, .data_size = 33}},
        {"nobody's keys", -EBADMSG, {KEYS, .data_size = 32}},
        {"nobody is promoted", -EBADMSG, {.op = FS_PROMOTE}},
        {"nobody is removed", -EBADMSG, {.op = FS_REMOVE}},
        {"nobody is replaced", -EBADMSG, {.op = FS_REPLACE, .learner = 1}},
        {"nobody replaces", -EBADMSG, {.op = FS_REPLACE, .node = 1}},
        {"nobody comes back", -EBADMSG, {BACK, .former = 1, .name_size = 1, .address_size = 9}},
        {"for nobody", -EBADMSG, {BACK, .node = 1, .name_size = 1, .address_size = 9}},
        {"for itself", -EBADMSG, {BACK, .node = 1, .former = 1, .name_size = 1, .address_size = 9}},
        {"by too long a name",
         -EBADMSG,
         {BACK, .node = 1, .former = 2, .name_size = 32, .address_size = 9}},
        {"nobody moves", -EBADMSG, {.op = FS_SET_ADDRESS, .address = "a", .address_size = 1}},
        {"moves far",
         -EBADMSG,
         {.op = FS_SET_ADDRESS, .node = 1, .address = long_text, .address_size = ADDRESS_MAX + 1}},
        {"nobody's session", -EBADMSG, {.op = FS_SESSION_EXPIRE, .epoch = 1}},
        {"no epoch", -EBADMSG, {.op = FS_SESSION_EXPIRE, .node = 1}},
        {"nothing applied", 0, {.op = FS_SESSION_EXPIRE, .node = 1, .epoch = 1}},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        size_t size = fs_command_encode(&cases[i].c, bytes, sizeof bytes);
        struct fs_command out;
        cr_assert_gt(size, 0);
        cr_expect_eq(fs_command_decode(bytes, size, &out), cases[i].rc, "%s: %s",
                     fs_op_name(cases[i].c.op), cases[i].what);
    }
}

Test(fs_command, of_locks_names_a_file_and_a_range_of_it)
{
    static const struct {
        const char *what;
        int rc;
        struct fs_command c;
    } cases[] = {
        {"one byte", 0, {.op = FS_LOCK, .ino = 1, .lock = {.start = 5, .end = 5}}},
        {"less", -EBADMSG, {.op = FS_LOCK, .ino = 1, .lock = {.start = 5, .end = 4}}},
        {"too far", -EBADMSG, {.op = FS_LOCK, .ino = 1, .lock = {.end = LOCK_END_MAX + 1}}},
        {"other flags", -EBADMSG, {.op = FS_LOCK, .ino = 1, .lock = {.flags = FS_LOCK_BROKEN}}},
        {"no file", -EBADMSG, {.op = FS_LOCK}},
        {"through a handle, no file", -EBADMSG, {.op = FS_WRITE, .through = 1}},
        {"through a handle, no file can be", -EBADMSG, {.op = FS_REAP, .through = 1}},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        size_t size = fs_command_encode(&cases[i].c, bytes, sizeof bytes);
        struct fs_command out;
        cr_expect_eq(fs_command_decode(bytes, size, &out), cases[i].rc, "%s", cases[i].what);
    }
}

Test(fs_command, may_end_with_groups_from_the_fourth_level_on)
{
    static uint8_t data[WRITE_SIZE_MAX], groups[4 * (FS_GROUPS_MAX + 1)] = {7};
    struct fs_command out, c = {.op = FS_WRITE, .data = data, .data_size = sizeof data};
    cr_expect_eq(old_command_level(&c), 0);
    c.groups = groups;
    c.group_count = FS_GROUPS_MAX;
    size_t size = fs_command_encode(&c, bytes, AHEAD_DATA_MAX - 12); /* as in an FS_AHEAD */
    cr_assert_eq(fs_command_decode(bytes, size, &out), 0);
    cr_expect(out.group_count == FS_GROUPS_MAX && out.groups[0] == 7);
    cr_expect_eq(old_command_level(&out), LEVEL_FOURTH);
    cr_expect_eq(fs_command_decode(bytes, size - 4, &out), -EBADMSG);
    c.group_count++;
    size = fs_command_encode(&c, bytes, sizeof bytes);
    cr_expect_eq(fs_command_decode(bytes, size, &out), -EBADMSG);
}

Test(fs_command, is_late_only_as_a_write_or_a_change_of_attributes)
{
    static const struct {
        struct fs_command c;
        int rc;
    } cases[] = {
        {{.op = FS_WRITE, .ino = 9}, 0},
        {{.op = FS_SETATTR, .ino = 9, .set = FS_SET_MODE}, 0},
        {{.op = FS_SETATTR, .ino = 9, .set = FS_SET_MODE | FS_SET_SIZE}, -EBADMSG},
        {{.op = FS_FALLOCATE, .ino = 9}, -EBADMSG},
        {{.op = FS_SKIP, .term = 3}, -EBADMSG},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct fs_command out, c = cases[i].c;
        c.late = (struct fs_late){3, 4, 77};
        size_t size = fs_command_encode(&c, bytes, sizeof bytes);
        cr_expect_eq(fs_command_decode(bytes, size, &out), cases[i].rc, "case %zu", i);
    }
}

Test(fs_command, that_is_late_has_a_service_and_a_generation_and_cannot_be_made_ahead)
{
    enum { GENERATION_OFFSET = 4 };
    struct fs_command out, c = {.op = FS_WRITE, .ino = 9, .service = 5, .late = {3, 4, 77}};
    size_t size = fs_command_encode(&c, bytes, sizeof bytes);
    cr_assert_eq(fs_command_decode(bytes, size, &out), 0);
    cr_expect(out.late.generation == 3 && out.late.number == 4 && out.late.slot == 77);
    cr_expect(out.has_service && out.service == 5);
    cr_expect_eq(old_command_level(&out), LEVEL_LATE_CHANGES);
    cr_expect_eq(fs_ahead_decode(bytes, size, &out), -EBADMSG);
    bytes[GENERATION_OFFSET] = 0;
    cr_expect_eq(fs_command_decode(bytes, size, &out), -EBADMSG);
}

Test(fs_command, the_largest_early_write_fits_both_as_a_buffered_and_as_a_late_change)
{
    static uint8_t data[WRITE_SIZE_MAX], groups[4 * FS_GROUPS_MAX];
    struct fs_command out, c = {.op = FS_WRITE, .ino = 9, .through = 1, .has_service = true};
    c.data = data;
    c.data_size = sizeof data;
    c.groups = groups;
    c.group_count = FS_GROUPS_MAX;
    uint64_t time_ns;
    size_t size = fs_ahead_encode(bytes, AHEAD_DATA_MAX, 11, &c);
    struct cursor changes = cursor_of(bytes, size);
    cr_assert_eq(fs_ahead_take(&changes, &time_ns, &out), 0);
    cr_expect(cursor_done(&changes) && time_ns == 11 && out.data_size == sizeof data);
    cr_expect_eq(fs_ahead_encode(bytes, size - 1, 11, &c), 0);
    c.late = (struct fs_late){3, 4, 77};
    cr_expect_gt(fs_command_encode(&c, bytes, COMMAND_SIZE_MAX), 0);
}

Test(fs_command, a_sync_request_is_a_trailing_field_of_the_fifth_level)
{
    struct fs_command out, c = {.op = FS_FORGET};
    size_t plain = fs_command_encode(&c, bytes, sizeof bytes);
    c.flags = FS_ASKS_SYNC;
    size_t size = fs_command_encode(&c, bytes, sizeof bytes);
    cr_assert_eq(fs_command_decode(bytes, size, &out), 0);
    cr_expect(fs_command_asks_sync(&out) && old_command_level(&out) == LEVEL_FIFTH);
    cr_assert_eq(fs_command_decode(bytes, plain, &out), 0);
    cr_expect(!fs_command_asks_sync(&out) && old_command_level(&out) == 0);
    bytes[plain] = 0;
    cr_expect_eq(fs_command_decode(bytes, size, &out), -EBADMSG);
}

Test(fs_command, holds_the_largest_write_and_no_larger_one)
{
    static uint8_t data[WRITE_SIZE_MAX + 1];
    struct fs_command c = {.op = FS_WRITE, .data = data, .data_size = WRITE_SIZE_MAX};
    size_t size = fs_command_encode(&c, bytes, COMMAND_SIZE_MAX);
    struct fs_command out;
    cr_assert_gt(size, 0);
    cr_expect_eq(fs_command_decode(bytes, size, &out), 0);
    c.data_size++;
    size = fs_command_encode(&c, bytes, COMMAND_SIZE_MAX);
    cr_expect_eq(fs_command_decode(bytes, size, &out), -EBADMSG);
}

static const struct fs_outcome outcomes[] = {
    {.error = 0},
    {.error = ENOENT},
    {.epoch = 7},
    {.attr = {.ino = 1,
              .size = 2,
              .blocks = 3,
              .atime_ns = 4,
              .mtime_ns = 5,
              .ctime_ns = 6,
              .btime_ns = 7,
              .mode = 8,
              .nlink = 9,
              .uid = 10,
              .gid = 11,
              .rdev = 12},
     .offset = UINT64_MAX,
     .epoch = 13,
     .verdict = UINT32_MAX,
     .from = UINT64_MAX},
    {.verdict = MEMBERSHIP_BUSY},
    {.from = 1234},
};

Test(fs_outcome, comes_back_as_it_was_encoded)
{
    for (size_t i = 0; i < ARRAY_COUNT(outcomes); i++) {
        uint8_t room[OUTCOME_SIZE_MAX];
        size_t size = fs_outcome_encode(&outcomes[i], room, sizeof room);
        cr_assert_gt(size, 0);
        struct fs_outcome out;
        cr_assert_eq(fs_outcome_decode(room, size, &out), 0);
        cr_expect_eq(out.error, outcomes[i].error);
        cr_expect(same_attr(out.attr, outcomes[i].attr));
        cr_expect_eq(out.offset, outcomes[i].offset);
        cr_expect_eq(out.epoch, outcomes[i].epoch);
        cr_expect_eq(out.verdict, outcomes[i].verdict);
        cr_expect_eq(out.from, outcomes[i].from);
        for (size_t less = 0; less < size; less++)
            cr_expect_eq(fs_outcome_decode(room, less, &out), -EBADMSG);
    }
}

Test(fs_command, has_as_many_changes_as_there_is_room_for)
{
    struct fs_command in = {.op = FS_UNLINK, .parent = 7, .name = "a", .name_size = 1}, out;
    uint8_t change[40], data[100];
    size_t size = fs_command_encode(&in, change, sizeof change), used = 0, more;
    uint64_t count = 0, time_ns;
    while ((more = fs_ahead_put(data, used, sizeof data, 10 + count, change, size)) > 0) {
        cr_assert_eq(more, used + 12 + size);
        used = more;
        count++;
    }
    cr_expect_eq(count, sizeof data / (12 + size));
    struct cursor changes = cursor_of(data, used);
    for (uint64_t i = 0; i < count; i++) {
        cr_assert_eq(fs_ahead_take(&changes, &time_ns, &out), 0);
        cr_expect(time_ns == 10 + i && out.op == FS_UNLINK && out.parent == 7);
    }
    cr_expect(cursor_done(&changes));
    cr_expect_eq(fs_ahead_take(&changes, &time_ns, &out), -EBADMSG, "there is no more");
}

Test(fs_command, can_be_made_ahead_only_if_it_changes_files)
{
    static const struct {
        struct fs_command c;
        bool can;
    } cases[] = {
        {{.op = FS_SETATTR, .ino = 9}, true},
        {{.op = FS_UNLOCK, .ino = 9, .through = 3}, true},
        {{.op = FS_REAP}, false},
        {{.op = FS_CLAIM, .ino = 9}, false},
        {{.op = FS_AHEAD, .term = 3}, false},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        uint8_t change[200], data[250];
        struct fs_command out;
        uint64_t time_ns;
        size_t size = fs_command_encode(&cases[i].c, change, sizeof change);
        size = fs_ahead_put(data, 0, sizeof data, 1, change, size);
        struct cursor changes = cursor_of(data, size);
        cr_expect_eq(fs_ahead_take(&changes, &time_ns, &out), cases[i].can ? 0 : -EBADMSG, "%s",
                     fs_op_name(cases[i].c.op));
    }
}

Test(fs_command, fits_into_another_one_however_large_it_is)
{
    static uint8_t data[WRITE_SIZE_MAX], change[COMMAND_SIZE_MAX], ahead[COMMAND_SIZE_MAX];
    struct fs_command c = {.op = FS_WRITE, .ino = 9, .data = data, .data_size = WRITE_SIZE_MAX};
    size_t size = fs_command_encode(&c, change, sizeof change);
    size = fs_ahead_put(ahead, 0, AHEAD_DATA_MAX, 1, change, size);
    cr_assert_gt(size, 0);
    c = (struct fs_command){.op = FS_AHEAD, .term = 3, .number = 4, .data = ahead};
    c.data_size = AHEAD_DATA_MAX;
    cr_expect_gt(fs_command_encode(&c, change, sizeof change), 0);
}
