#include "differential/step.h"

#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/limits.h"

const struct user users[USERS_COUNT] = {{0, 0}, {1000, 1000}, {1001, 1000}};

/* `weight`: how often it is done, of the sum of all. `uses`: which fields of the step mean
 * something to it: paths a and b, handle, flags, mode, owner, position, size. */
static const struct {
    enum op op;
    const char *name;
    uint32_t weight;
    const char *uses;
} ops[OP_COUNT] = {
    {OP_OPEN, "open", 130, "ahfm"},
    {OP_STAT, "stat", 40, "af"},
    {OP_ACCESS, "access", 10, "af"},
    {OP_READLINK, "readlink", 6, "a"},
    {OP_MKDIR, "mkdir", 60, "am"},
    {OP_RMDIR, "rmdir", 25, "a"},
    {OP_UNLINK, "unlink", 50, "a"},
    {OP_RENAME, "rename", 80, "abf"},
    {OP_LINK, "link", 35, "abf"},
    {OP_SYMLINK, "symlink", 20, "ab"},
    {OP_MKNOD, "mknod", 12, "afm"},
    {OP_CHMOD, "chmod", 25, "am"},
    {OP_CHOWN, "chown", 20, "afo"},
    {OP_UTIMENS, "utimens", 15, "afms"},
    {OP_TRUNCATE, "truncate", 25, "ap"},
    {OP_LIST, "list", 15, "a"},
    {OP_LIST_IN_PARTS, "list_in_parts", 8, "a"},
    {OP_TMPFILE, "tmpfile", 12, "ahfm"},
    {OP_SETXATTR, "setxattr", 20, "abfs"},
    {OP_GETXATTR, "getxattr", 15, "abfs"},
    {OP_LISTXATTR, "listxattr", 8, "a"},
    {OP_REMOVEXATTR, "removexattr", 8, "ab"},
    {OP_SET_ACL, "set_acl", 20, "afmo"},
    {OP_GET_ACL, "get_acl", 10, "af"},
    {OP_COPY, "copy_file_range", 12, "abmps"},
    {OP_TREE, "tree", 8, ""},
    {OP_CLOSE, "close", 25, "h"},
    {OP_READ, "read", 40, "hs"},
    {OP_WRITE, "write", 70, "hs"},
    {OP_PREAD, "pread", 40, "hps"},
    {OP_PWRITE, "pwrite", 50, "hps"},
    {OP_SEEK, "lseek", 10, "hfp"},
    {OP_SEEK_DATA, "seek_data_or_hole", 15, "hfp"},
    {OP_FSTAT, "fstat", 25, "h"},
    {OP_FTRUNCATE, "ftruncate", 20, "hp"},
    {OP_FALLOCATE, "fallocate", 25, "hfps"},
    {OP_FSYNC, "fsync", 5, "hf"},
    {OP_FCHMOD, "fchmod", 8, "hm"},
    {OP_FCHOWN, "fchown", 8, "ho"},
    {OP_FUTIMENS, "futimens", 8, "hfs"},
    {OP_SETFL, "setfl", 5, "h"},
    {OP_MMAP_READ, "mmap_read", 15, "hfps"},
    {OP_MMAP_WRITE, "mmap_write", 15, "hps"},
    {OP_FLOCK, "flock", 25, "hf"},
    {OP_OFD_LOCK, "ofd_lock", 30, "hfmps"},
    {OP_LINK_HANDLE, "link_handle", 8, "ha"},
    {OP_IO_OPEN, "io_open", 0, "ahf"},
    {OP_IO_READ, "io_read", 0, "hfps"},
    {OP_IO_WRITE, "io_write", 0, "hfps"},
    {OP_IO_INVALID, "io_invalid", 0, "hf"},
    {OP_IO_REFUSED, "io_refused", 0, "hf"},
};

static uint32_t weight_of_all(void)
{
    uint32_t sum = 0;
    for (size_t i = 0; i < OP_COUNT; i++)
        sum += ops[i].weight;
    return sum;
}

static enum op pick_op(struct prng *p)
{
    uint64_t at = prng_below(p, weight_of_all());
    size_t i = 0;
    for (; at >= ops[i].weight; i++)
        at -= ops[i].weight;
    return ops[i].op;
}

static bool one_in(struct prng *p, uint64_t n)
{
    return prng_below(p, n) == 0;
}

#define PICK(p, list) ((list)[prng_below((p), ARRAY_COUNT(list))])

/* ---- paths ---- */

/* Few names, so that steps meet. */
static void append_name(struct prng *p, char *path)
{
    static const char *const names[] = {"a", "b", "c", "d", "e", "f", "\xff\x01 \n"};
    size_t size = strlen(path);
    if (one_in(p, 300)) { /* the longest, or one too long */
        size_t long_size = 255 + prng_below(p, 2);
        if (size + long_size + 4 < PATH_SIZE_MAX) {
            memset(path + size, 'x', long_size);
            path[size + long_size] = '\0';
            return;
        }
    }
    strcpy(path + size, names[one_in(p, 40) ? 6 : prng_below(p, 6)]);
}

/* At most one "..", and not first: so no path leads further up than the root's parent, but through
 * a symlink; the root's parent is compared too. */
static void make_path(struct prng *p, char *path)
{
    static const uint8_t depths[] = {1, 1, 1, 1, 2, 2, 2, 3};
    path[0] = '\0';
    if (one_in(p, 400))
        return;
    uint32_t depth = PICK(p, depths);
    uint32_t dots_after = one_in(p, 50) ? 1 + (uint32_t)prng_below(p, depth) : 0;
    for (uint32_t i = 1; i <= depth; i++) {
        append_name(p, path);
        if (i == dots_after)
            strcat(path, one_in(p, 3) ? "/." : "/..");
        if (i < depth)
            strcat(path, "/");
    }
    if (one_in(p, 60))
        strcat(path, "/");
}

static void make_target(struct prng *p, char *path)
{
    if (one_in(p, 3)) {
        strcpy(path, "../");
        append_name(p, path);
    } else {
        make_path(p, path);
    }
}

static void make_xattr_name(struct prng *p, char *name)
{
    static const char *const names[] = {"user.a", "user.a",    "user.b",
                                        "user.c", "trusted.t", "security.foo",
                                        "user.",  "unknown.x", "user"};
    strcpy(name, PICK(p, names));
}

/* ---- numbers ---- */

static int64_t make_offset(struct prng *p)
{
    static const int32_t edges[] = {0, 4096, 32768, 65536, 98304, 131072};
    if (one_in(p, 500))
        return -1;
    if (one_in(p, 300))
        return (INT64_C(1) << 32) + (int64_t)prng_below(p, 5000);
    if (one_in(p, 3)) {
        int64_t offset = PICK(p, edges) + (int64_t)prng_below(p, 5) - 2;
        return offset < 0 ? 0 : offset;
    }
    return (int64_t)prng_below(p, one_in(p, 3) ? 100000 : 5000);
}

static int64_t make_size(struct prng *p)
{
    if (one_in(p, 30))
        return 0;
    if (one_in(p, 30))
        return (int64_t)prng_below(p, 150000);
    return one_in(p, 8) ? 4096 : (int64_t)prng_below(p, one_in(p, 4) ? 20000 : 300);
}

static uint32_t make_mode(struct prng *p)
{
    static const uint32_t modes[] = {0644, 0755, 0777, 0666, 0600,  0700,  0640,  0444, 0,
                                     0111, 0070, 0007, 0333, 04755, 02755, 06777, 01777};
    return PICK(p, modes);
}

static int make_open_flags(struct prng *p)
{
    static const int access[] = {O_RDONLY, O_RDONLY, O_WRONLY, O_RDWR, O_RDWR, O_RDWR};
    int flags = PICK(p, access);
    flags |= one_in(p, 2) ? O_CREAT : 0;
    flags |= one_in(p, 8) ? O_EXCL : 0;
    flags |= one_in(p, 8) ? O_TRUNC : 0;
    flags |= one_in(p, 5) ? O_APPEND : 0;
    flags |= one_in(p, 20) ? O_NOFOLLOW : 0;
    flags |= one_in(p, 20) ? O_DIRECTORY : 0;
    flags |= one_in(p, 30) ? O_SYNC : 0;
    flags |= one_in(p, 30) ? O_PATH : 0;
    /* O_EXCL alone means nothing that is defined; with a directory O_CREAT is an error of its own.
     */
    return flags & O_CREAT ? flags : flags & ~O_EXCL;
}

static int make_flags(struct prng *p, enum op op)
{
    static const int renames[] = {0, 0, 0, 0, 0, 0, RENAME_NOREPLACE, RENAME_EXCHANGE};
    static const int fallocates[] = {0,
                                     0,
                                     FALLOC_FL_KEEP_SIZE,
                                     FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                     FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                     FALLOC_FL_ZERO_RANGE,
                                     FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE};
    static const int xattrs[] = {0, 0, 0, XATTR_CREATE, XATTR_REPLACE};
    if (op == OP_OPEN)
        return make_open_flags(p);
    if (op == OP_TMPFILE)
        return one_in(p, 4) ? O_WRONLY | O_EXCL : O_RDWR;
    if (op == OP_RENAME)
        return PICK(p, renames);
    if (op == OP_FALLOCATE)
        return PICK(p, fallocates);
    if (op == OP_SETXATTR)
        return PICK(p, xattrs);
    if (op == OP_ACCESS)
        return (int)prng_below(p, 8);
    return (int)prng_below(p, 4); /* means what the operation makes of it */
}

void step_make(struct prng *p, uint32_t number, uint32_t hosts, struct step *s)
{
    static const uint32_t uids[] = {0, 1000, 1001, (uint32_t)-1};
    s->op = pick_op(p);
    s->number = number;
    s->host = (uint8_t)prng_below(p, hosts);
    s->user = (uint8_t)(one_in(p, 3) ? 1 + prng_below(p, USERS_COUNT - 1) : 0);
    s->handle = (uint8_t)prng_below(p, HANDLES_MAX);
    make_path(p, s->a);
    if (s->op == OP_SYMLINK)
        make_target(p, s->b);
    else if (s->op >= OP_SETXATTR && s->op <= OP_REMOVEXATTR)
        make_xattr_name(p, s->b);
    else
        make_path(p, s->b);
    s->flags = make_flags(p, s->op);
    s->mode = make_mode(p);
    s->uid = PICK(p, uids);
    s->gid = PICK(p, uids);
    s->offset = make_offset(p);
    s->size = make_size(p);
}

/* ---- as text ---- */

static const struct {
    const char *name;
    int flag;
} open_flags[] = {{"O_WRONLY", O_WRONLY},      {"O_RDWR", O_RDWR},   {"O_CREAT", O_CREAT},
                  {"O_EXCL", O_EXCL},          {"O_TRUNC", O_TRUNC}, {"O_APPEND", O_APPEND},
                  {"O_NOFOLLOW", O_NOFOLLOW},  {"O_SYNC", O_SYNC},   {"O_PATH", O_PATH},
                  {"O_DIRECTORY", O_DIRECTORY}};

static void print_open_flags(FILE *out, int flags)
{
    fputs(flags & O_ACCMODE ? " flags=" : " flags=O_RDONLY|", out);
    for (size_t i = 0; i < ARRAY_COUNT(open_flags); i++)
        if ((flags & open_flags[i].flag) == open_flags[i].flag)
            fprintf(out, "%s|", open_flags[i].name);
}

static int parse_open_flags(const char *text)
{
    int flags = 0;
    for (size_t i = 0; i < ARRAY_COUNT(open_flags); i++)
        if (strstr(text, open_flags[i].name))
            flags |= open_flags[i].flag;
    return flags;
}

static void print_path(FILE *out, const char *key, const char *path)
{
    fprintf(out, " %s=", key);
    for (; *path; path++)
        fprintf(out, *path <= ' ' || *path > '~' || *path == '\\' ? "\\%02x" : "%c",
                (unsigned char)*path);
}

static void parse_path(const char *text, char *path)
{
    char *end = path + PATH_SIZE_MAX - 1;
    while (*text && path < end) {
        unsigned byte = (unsigned char)*text++;
        if (byte == '\\' && sscanf(text, "%2x", &byte) == 1)
            text += 2;
        *path++ = (char)byte;
    }
    *path = '\0';
}

void step_print(FILE *out, const struct step *s)
{
    const char *uses = ops[s->op].uses;
    fprintf(out, "%u %s n%d uid=%u", s->number, ops[s->op].name, s->host + 1, users[s->user].uid);
    if (strchr(uses, 'h'))
        fprintf(out, " handle=%d", s->handle);
    if (strchr(uses, 'a'))
        print_path(out, "a", s->a);
    if (strchr(uses, 'b'))
        print_path(out, "b", s->b);
    if (strchr(uses, 'f') && (s->op == OP_OPEN || s->op == OP_TMPFILE))
        print_open_flags(out, s->flags);
    else if (strchr(uses, 'f'))
        fprintf(out, " flags=%d", s->flags);
    if (strchr(uses, 'm'))
        fprintf(out, " mode=0%o", s->mode);
    if (strchr(uses, 'o'))
        fprintf(out, " owner=%d group=%d", (int)s->uid, (int)s->gid);
    if (strchr(uses, 'p'))
        fprintf(out, " offset=%lld", (long long)s->offset);
    if (strchr(uses, 's'))
        fprintf(out, " size=%lld", (long long)s->size);
}

static bool parse_op(const char *word, struct step *s)
{
    for (size_t i = 0; i < OP_COUNT; i++) {
        if (strcmp(ops[i].name, word) == 0) {
            s->op = ops[i].op;
            return true;
        }
    }
    return false;
}

static bool parse_field(const char *key, const char *value, struct step *s)
{
    long long number = strtoll(value, NULL, 0);
    if (strcmp(key, "a") == 0) {
        parse_path(value, s->a);
    } else if (strcmp(key, "b") == 0) {
        parse_path(value, s->b);
    } else if (strcmp(key, "uid") == 0) {
        while (s->user < USERS_COUNT - 1 && users[s->user].uid != (uint32_t)number)
            s->user++;
    } else if (strcmp(key, "handle") == 0) {
        s->handle = (uint8_t)((unsigned)number % HANDLES_MAX);
    } else if (strcmp(key, "flags") == 0) {
        s->flags = s->op == OP_OPEN || s->op == OP_TMPFILE ? parse_open_flags(value) : (int)number;
    } else if (strcmp(key, "mode") == 0) {
        s->mode = (uint32_t)number;
    } else if (strcmp(key, "owner") == 0) {
        s->uid = (uint32_t)number;
    } else if (strcmp(key, "group") == 0) {
        s->gid = (uint32_t)number;
    } else if (strcmp(key, "offset") == 0) {
        s->offset = number;
    } else if (strcmp(key, "size") == 0) {
        s->size = number;
    } else {
        return false;
    }
    return true;
}

bool step_parse(char *line, uint32_t hosts, struct step *s)
{
    *s = (struct step){0};
    char *rest = NULL, *word = strtok_r(line, " \n", &rest);
    s->number = word ? (uint32_t)strtoul(word, NULL, 10) : 0;
    word = strtok_r(NULL, " \n", &rest);
    if (!word || !parse_op(word, s))
        return false;
    while ((word = strtok_r(NULL, " \n", &rest)) && word[0] != '#') {
        char *value = strchr(word, '=');
        if (!value && word[0] == 'n') {
            s->host = (uint8_t)((strtoul(word + 1, NULL, 10) - 1) % hosts);
            continue;
        }
        if (!value)
            return false;
        *value = '\0';
        if (!parse_field(word, value + 1, s))
            return false;
    }
    return true;
}
