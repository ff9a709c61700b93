#include "tests/support/model/fs_model_state.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <linux/xattr.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/level.h"
#include "fs/store/preallocation/preallocation.h"
#include "migrate/old_levels.h"
#include "migrate/old_marks.h"

struct model_node *model_find(const struct model *m, uint64_t ino)
{
    for (size_t i = 0; i < m->node_count; i++)
        if (m->nodes[i] && m->nodes[i]->attr.ino == ino)
            return m->nodes[i];
    return NULL;
}

static struct model_node *node_of(const struct model *m, uint64_t ino)
{
    return model_find(m, ino);
}

static bool was_used(const struct model *m, uint64_t ino)
{
    for (uint64_t i = 0; i < m->ino_count; i++)
        if (m->inos[i] == ino)
            return true;
    return false;
}

static struct model_node *node_add(struct model *m, uint64_t ino, uint32_t mode)
{
    ASSERT(!was_used(m, ino) && m->ino_count < MODEL_NODES_MAX);
    m->inos[m->ino_count++] = ino;
    for (size_t i = 0; i < MODEL_NODES_MAX; i++) {
        if (m->nodes[i])
            continue;
        struct model_node *n = calloc(1, sizeof *n);
        ASSERT(n != NULL);
        n->attr.ino = ino;
        n->attr.mode = mode;
        n->attr.nlink = S_ISDIR(mode) ? 2 : 1;
        n->attr.size = S_ISDIR(mode) ? 4096 : 0;
        n->attr.atime_ns = n->attr.mtime_ns = n->attr.ctime_ns = n->attr.btime_ns = m->now;
        m->nodes[i] = n;
        m->node_count += i == m->node_count;
        return n;
    }
    ASSERT(!"room for another node");
    return NULL;
}

/* The chunk @index of @n is no longer a reference. */
static void unshare_chunk(struct model_node *n, size_t index)
{
    if (n->shared[index] && --n->shared[index]->references == 0)
        free(n->shared[index]);
    n->shared[index] = NULL;
}

static void node_free(struct model_node *n)
{
    for (size_t i = 0; i < MODEL_CHUNKS_MAX; i++)
        unshare_chunk(n, i);
    for (size_t i = 0; i < MODEL_XATTRS_MAX; i++)
        free(n->xattrs[i].value);
    free(n->data);
    free(n);
}

static void node_drop(struct model *m, struct model_node *n)
{
    for (size_t i = 0; i < m->node_count; i++)
        if (m->nodes[i] == n)
            m->nodes[i] = NULL;
    node_free(n);
}

struct model *model_new(void)
{
    struct model *m = calloc(1, sizeof *m);
    ASSERT(m != NULL);
    struct model_node *root = node_add(m, FS_ROOT_INO, S_IFDIR | 0755);
    root->up = FS_ROOT_INO;
    m->level = LEVEL_FIRST;
    m->locks = calloc(MODEL_LOCKS_MAX, sizeof *m->locks);
    ASSERT(m->locks != NULL);
    return m;
}

void model_free(struct model *m)
{
    for (size_t i = 0; i < m->node_count; i++)
        if (m->nodes[i])
            node_free(m->nodes[i]);
    free(m->locks);
    free(m);
}

/* ---- names ---- */

static struct model_entry *find(struct model_node *dir, const char *name, size_t size)
{
    for (size_t i = 0; i < MODEL_ENTRIES_MAX; i++) {
        struct model_entry *e = &dir->entries[i];
        if (e->ino && strlen(e->name) == size && memcmp(e->name, name, size) == 0)
            return e;
    }
    return NULL;
}

static void enter(struct model_node *dir, const char *name, size_t size, uint64_t ino)
{
    struct model_entry *e = find(dir, name, size);
    for (size_t i = 0; !e && i < MODEL_ENTRIES_MAX; i++)
        if (dir->entries[i].ino == 0)
            e = &dir->entries[i];
    ASSERT(e != NULL);
    memcpy(e->name, name, size);
    e->name[size] = '\0';
    e->ino = ino;
}

static bool is_empty(const struct model_node *dir)
{
    for (size_t i = 0; i < MODEL_ENTRIES_MAX; i++)
        if (dir->entries[i].ino)
            return false;
    return true;
}

static int check_name(const char *name, size_t size)
{
    if (size > 255)
        return ENAMETOOLONG;
    return (size == 1 && !memcmp(name, ".", 1)) || (size == 2 && !memcmp(name, "..", 2)) ? EINVAL
                                                                                         : 0;
}

struct model_node *model_find_in(const struct model *m, uint64_t dir, const char *name, size_t size)
{
    struct model_node *in = node_of(m, dir);
    struct model_entry *e = in ? find(in, name, size) : NULL;
    return e ? node_of(m, e->ino) : NULL;
}

/* The directory @ino that can take names. */
static int directory(struct model *m, uint64_t ino, struct model_node **dir)
{
    *dir = node_of(m, ino);
    if (!*dir)
        return ESTALE;
    if (!S_ISDIR((*dir)->attr.mode))
        return ENOTDIR;
    return (*dir)->attr.nlink ? 0 : ENOENT;
}

static int name_in_parent(struct model *m, struct model_node **dir, struct model_entry **e)
{
    int error = check_name(m->c->name, m->c->name_size);
    if (error == 0)
        error = directory(m, m->c->parent, dir);
    if (error == 0)
        *e = find(*dir, m->c->name, m->c->name_size);
    return error;
}

static void changed(struct model *m, struct model_node *n)
{
    n->attr.ctime_ns = m->now;
    model_rejoin_directory(n);
}

static void modified(struct model *m, struct model_node *n)
{
    n->attr.mtime_ns = m->now;
    changed(m, n);
}

/* The file @n gets a name in @dir. Below LEVEL_THIRD, files do not record their directory. */
static void named_in(struct model *m, struct model_node *n, uint64_t dir, bool is_only_name)
{
    n->up = m->level >= LEVEL_THIRD && (is_only_name || n->up == dir) ? dir : 0;
}

static void lose_name(struct model *m, struct model_node *n)
{
    changed(m, n);
    n->attr.nlink = S_ISDIR(n->attr.mode) ? 0 : n->attr.nlink - 1;
    if (n->attr.nlink)
        return;
    n->holders = m->open_sessions;
    for (uint64_t node = 1; node <= MODEL_HOSTS; node++)
        n->holders |= n->attr.ino < m->absent_since_ino[node] ? UINT64_C(1) << node : 0;
    if (!n->holders)
        node_drop(m, n);
}

static struct model_node *make(struct model *m, struct model_node *dir, uint32_t mode)
{
    struct model_node *n = node_add(m, m->ino_made, mode);
    n->attr.uid = m->c->uid;
    n->attr.gid = dir->attr.mode & S_ISGID ? dir->attr.gid : m->c->gid;
    n->up = dir->attr.ino;
    if (S_ISDIR(mode)) {
        n->attr.mode |= dir->attr.mode & S_ISGID;
        n->claimer = dir->claimer;
        dir->attr.nlink++;
    } else {
        named_in(m, n, dir->attr.ino, true);
    }
    enter(dir, m->c->name, m->c->name_size, n->attr.ino);
    modified(m, dir);
    m->out.attr = n->attr;
    return n;
}

/* ---- data ---- */

static void count_blocks(struct model_node *n)
{
    n->attr.blocks = 0;
    for (size_t i = 0; i < MODEL_CHUNKS_MAX; i++)
        n->attr.blocks += (MAX(n->stored[i], n->preallocated[i]) + 4095) / 4096 * 8;
}

/* Returns true if a chunk with bytes from @from to @to has preallocated ones. */
static bool is_preallocated(const struct model_node *n, uint64_t from, uint64_t to)
{
    for (uint64_t i = from / CHUNK_SIZE; i < MODEL_CHUNKS_MAX && i * CHUNK_SIZE < to; i++)
        if (n->preallocated[i])
            return true;
    return false;
}

static void preallocate(struct model_node *n, uint64_t from, uint64_t to)
{
    ASSERT(to <= MODEL_CHUNKS_MAX * CHUNK_SIZE);
    for (uint64_t i = from / CHUNK_SIZE; i * CHUNK_SIZE < to; i++)
        n->preallocated[i] = MAX(n->preallocated[i], MIN(to - i * CHUNK_SIZE, CHUNK_SIZE));
    count_blocks(n);
}

/* Like its data, the preallocation of a chunk can only lose its end. */
static void release_preallocation(struct model_node *n, uint64_t from, uint64_t to)
{
    for (uint64_t i = 0, start = 0; i < MODEL_CHUNKS_MAX; i++, start += CHUNK_SIZE)
        if (start + n->preallocated[i] <= to)
            n->preallocated[i] = MIN(n->preallocated[i], from - MIN(from, start));
    count_blocks(n);
}

/* Bytes from @from to @to become @bytes; NULL: a hole. */
static void put_bytes(struct model_node *n, uint64_t from, uint64_t to, const uint8_t *bytes)
{
    if (!n->data)
        n->data = calloc(MODEL_CHUNKS_MAX, CHUNK_SIZE);
    ASSERT(n->data != NULL);
    ASSERT(to <= MODEL_CHUNKS_MAX * CHUNK_SIZE);
    if (bytes)
        memcpy(n->data + from, bytes, to - from);
    for (uint64_t i = 0; i < MODEL_CHUNKS_MAX; i++) {
        uint64_t start = i * CHUNK_SIZE, end = start + CHUNK_SIZE;
        uint64_t first = from > start ? from : start, last = to < end ? to : end;
        if (first >= last)
            continue;
        if (bytes || first - start < n->stored[i])
            unshare_chunk(n, i);
        if (!bytes && first - start < n->stored[i])
            memset(n->data + first, 0, last - first);
        if (bytes && last - start > n->stored[i])
            n->stored[i] = last - start;
        if (!bytes && last - start >= n->stored[i] && first - start < n->stored[i])
            n->stored[i] = first - start;
    }
    count_blocks(n);
}

/* An append keeps the mark of a truncation that is valid at least as long as its own. */
static void mark(const struct model *m, struct model_node *n, bool is_truncation)
{
    uint32_t hour = (uint32_t)(m->now / (3600 * NS_PER_S));
    uint32_t last = hour + (is_truncation ? OLD_SHRUNK_HOURS : OLD_LOG_HOURS);
    bool keeps = !is_truncation && n->attr.mark % 2 && n->attr.mark / 2 >= last;
    if (m->level >= LEVEL_MARKS && m->level < LEVEL_SETTLING && !keeps)
        n->attr.mark = 2 * last + is_truncation;
}

static void resize(const struct model *m, struct model_node *n, uint64_t size)
{
    if (size < n->attr.size)
        mark(m, n, true);
    if (size <= n->attr.size)
        release_preallocation(n, size, UINT64_MAX);
    if (size < n->attr.size && n->data) {
        uint64_t end = MODEL_CHUNKS_MAX * CHUNK_SIZE;
        put_bytes(n, size < end ? size : end, end, NULL);
    }
    n->attr.size = size;
}

static void remove_xattr(struct model_xattr *x)
{
    free(x->value);
    memset(x, 0, sizeof *x);
}

static struct model_xattr *find_xattr(struct model_node *n, const char *name, size_t size)
{
    for (size_t i = 0; i < MODEL_XATTRS_MAX; i++)
        if (size && strlen(n->xattrs[i].name) == size && !memcmp(n->xattrs[i].name, name, size))
            return &n->xattrs[i];
    return NULL;
}

static void drop_privileges(const struct model *m, struct model_node *n, bool with_mode)
{
    bool is_stranger = m->level >= LEVEL_SECOND && m->c->gid != n->attr.gid;
    if (with_mode)
        n->attr.mode &= ~(uint32_t)(n->attr.mode & 010 || is_stranger ? 06000 : 04000);
    struct model_xattr *x = find_xattr(n, "security.capability", 19);
    if (x)
        remove_xattr(x);
}

static int writable(struct model *m, struct model_node **n)
{
    *n = node_of(m, m->c->ino);
    if (!*n)
        return ESTALE;
    if (S_ISDIR((*n)->attr.mode))
        return EISDIR;
    return S_ISREG((*n)->attr.mode) ? 0 : EINVAL;
}

static uint64_t size_of_copy(const struct model_node *from, const struct fs_command *c)
{
    return MIN(c->size, from->attr.size - MIN(c->from_offset, from->attr.size));
}

/* A copy from or to preallocated chunks shares nothing. */
static bool may_share(const struct model_node *from, const struct model_node *to,
                      const struct fs_command *c)
{
    const uint64_t size = size_of_copy(from, c);
    return !is_preallocated(from, c->from_offset, c->from_offset + size) &&
           !is_preallocated(to, c->offset, c->offset + size);
}

/* True if copying these @size bytes replaces a whole chunk of @to with a whole chunk of @from. */
static bool is_clone(const struct model_node *from, uint64_t from_offset,
                     const struct model_node *to, uint64_t offset, uint64_t size)
{
    return from_offset % CHUNK_SIZE == 0 && offset % CHUNK_SIZE == 0 &&
           from->stored[from_offset / CHUNK_SIZE] <= size &&
           to->stored[offset / CHUNK_SIZE] <= size;
}

/* ---- space ---- */

enum { PRICE_OF_REFERENCE = 194, PRICE_OF_VERSION = 192, PRICE_OF_RANGE = 160 };

static uint64_t price_of_record(uint64_t key, uint64_t value)
{
    bool has_own_pages = key + value > 2000;
    return has_own_pages ? (value + 16 + 4095) / 4096 * 4096 + 2 * key + 48
                         : 2 * key + 2 * value + 32;
}

static uint64_t price_of_name(uint64_t size)
{
    return 3 * size + 144;
}

static uint64_t price_of_chunk(uint64_t size)
{
    return size ? price_of_record(16, 24 + size) : 0;
}

/* The bytes that are preallocated, but not stored. */
static uint64_t price_of_unused(const struct model_node *n)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < MODEL_CHUNKS_MAX; i++)
        if (n->preallocated[i] > n->stored[i])
            sum += price_of_chunk(n->preallocated[i]) +
                   (n->stored[i] ? -price_of_chunk(n->stored[i]) : PRICE_OF_VERSION);
    return sum;
}

static bool continues_range(const struct model_node *n, size_t index)
{
    return index > 0 && n->preallocated[index - 1] == CHUNK_SIZE;
}

static uint64_t price_of_data(const struct model_node *n)
{
    uint64_t sum = price_of_unused(n);
    for (size_t i = 0; i < MODEL_CHUNKS_MAX; i++)
        sum += n->preallocated[i] && !continues_range(n, i) ? PRICE_OF_RANGE : 0;
    for (size_t i = 0; i < MODEL_CHUNKS_MAX; i++)
        sum += n->shared[i] ? PRICE_OF_REFERENCE : price_of_chunk(n->stored[i]);
    return sum;
}

/* A shared chunk is charged once, however many references it has. */
static uint64_t price_of_shared_chunks(const struct model *m)
{
    uint64_t sum = 0;
    for (int pass = 0; pass < 2; pass++)
        for (size_t i = 0; i < m->node_count; i++)
            for (size_t k = 0; m->nodes[i] && m->nodes[i]->data && k < MODEL_CHUNKS_MAX; k++) {
                struct model_shared *shared = m->nodes[i]->shared[k];
                if (!shared)
                    continue;
                sum += pass == 1 && !shared->is_counted ? price_of_chunk(shared->size) : 0;
                shared->is_counted = pass == 1;
            }
    return sum;
}

static uint64_t price_of_node(const struct model_node *n)
{
    uint64_t sum = 256 + price_of_data(n);
    for (size_t i = 0; i < MODEL_ENTRIES_MAX; i++)
        if (n->entries[i].ino)
            sum += price_of_name(strlen(n->entries[i].name));
    for (size_t i = 0; i < MODEL_XATTRS_MAX; i++)
        if (n->xattrs[i].name[0])
            sum += price_of_record(8 + strlen(n->xattrs[i].name), n->xattrs[i].size);
    return sum;
}

uint64_t model_space(const struct model *m)
{
    uint64_t sum = price_of_shared_chunks(m);
    for (size_t i = 0; i < m->node_count; i++)
        if (m->nodes[i])
            sum += price_of_node(m->nodes[i]);
    return sum;
}

/* The root directory of a new cluster has no times until its first rise. */
void model_raise_level(struct model *m, uint32_t level, uint64_t time_ns)
{
    struct fs_attr *root = &node_of(m, FS_ROOT_INO)->attr;
    if (m->level == LEVEL_FIRST && level >= LEVEL_CONDITIONS && root->ctime_ns == 0)
        root->atime_ns = root->mtime_ns = root->ctime_ns = root->btime_ns = time_ns;
    m->level = level;
}

uint64_t model_reference_count(const struct model *m, uint64_t ino)
{
    const struct model_node *n = node_of(m, ino);
    uint64_t count = 0;
    for (size_t i = 0; n && i < MODEL_CHUNKS_MAX; i++)
        count += n->shared[i] != NULL;
    return count;
}

bool model_preallocates(const struct model *m, const struct fs_command *c)
{
    return m->level >= LEVEL_PREALLOCATION && c->op == FS_FALLOCATE &&
           !(c->mode & FALLOC_FL_PUNCH_HOLE);
}

uint64_t model_preallocated_chunks(const struct model *m, uint64_t ino)
{
    const struct model_node *n = node_of(m, ino);
    uint64_t count = 0;
    for (size_t i = 0; n && i < MODEL_CHUNKS_MAX; i++)
        count += n->preallocated[i] > 0;
    return count;
}

/* Returns the file whose data @c changes if that involves shared chunks, otherwise NULL. */
static const struct model_node *find_sharing_target(const struct model *m,
                                                    const struct fs_command *c)
{
    bool is_hole = c->op == FS_FALLOCATE && c->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE);
    bool changes_data = c->op == FS_WRITE || is_hole || model_preallocates(m, c) ||
                        (c->op == FS_SETATTR && (c->set & FS_SET_SIZE));
    bool shares = c->op == FS_COPY || (changes_data && model_reference_count(m, c->ino) > 0);
    return shares ? node_of(m, c->ino) : NULL;
}

/* At most this much is added if the first @end bytes of chunk @index are written. */
static uint64_t growth_of_chunk(const struct model_node *n, uint64_t index, uint64_t end)
{
    if (index >= MODEL_CHUNKS_MAX)
        return price_of_chunk(end);
    uint64_t freed = n->shared[index] ? 0 : price_of_chunk(n->stored[index]);
    return price_of_chunk(MAX(end, n->stored[index])) - freed;
}

/* The same for @size bytes at @offset. They are copied from @from_offset of @from, if that is not
 * NULL. A clone adds at most two references, one of them in its source. */
static uint64_t growth_of_range(const struct model_node *n, uint64_t offset, uint64_t size,
                                const struct model_node *from, uint64_t from_offset)
{
    uint64_t sum = 0;
    for (uint64_t done = 0, piece; done < size; done += piece) {
        uint64_t index = (offset + done) / CHUNK_SIZE, start = (offset + done) % CHUNK_SIZE;
        piece = MIN(size - done, CHUNK_SIZE - start);
        if (from && is_clone(from, from_offset + done, n, offset + done, piece))
            sum += MIN(2 * PRICE_OF_REFERENCE,
                       price_of_chunk(from->stored[(from_offset + done) / CHUNK_SIZE]));
        else
            sum += growth_of_chunk(n, index, start + piece);
    }
    return sum;
}

/* The same for a hole that begins or ends at @offset. */
static uint64_t growth_of_cut(const struct model_node *n, uint64_t offset)
{
    return offset % CHUNK_SIZE ? growth_of_chunk(n, offset / CHUNK_SIZE, 0) : 0;
}

static uint64_t unused_after(const struct model_node *n, const struct fs_command *fallocate)
{
    struct model_node after = *n;
    preallocate(&after, fallocate->offset, fallocate->offset + fallocate->size);
    return price_of_unused(&after);
}

/* At most this much is added by the preallocation of @c, if @n shares no chunks. */
static uint64_t growth_of_preallocation(const struct model_node *n, const struct fs_command *c)
{
    const size_t first = c->offset / CHUNK_SIZE;
    return unused_after(n, c) - price_of_unused(n) +
           (n->preallocated[first] || continues_range(n, first) ? 0 : PRICE_OF_RANGE);
}

/* The same for @c, whose target is @n. */
static uint64_t growth_of_command(const struct model *m, const struct model_node *n,
                                  const struct fs_command *c)
{
    if (c->op == FS_COPY) {
        const struct model_node *from = node_of(m, c->from_ino);
        return growth_of_range(n, c->offset, size_of_copy(from, c),
                               may_share(from, n, c) ? from : nullptr, c->from_offset);
    }
    if (c->op == FS_WRITE)
        return growth_of_range(n, c->flags & FS_WRITE_APPEND ? n->attr.size : c->offset,
                               c->data_size, NULL, 0);
    if (c->op == FS_SETATTR)
        return growth_of_cut(n, c->size);
    if (model_preallocates(m, c)) /* a chunk at the end of a zeroed range is counted twice */
        return growth_of_preallocation(n, c) +
               2 * growth_of_range(n, c->offset, c->size, nullptr, 0);
    return growth_of_cut(n, c->offset) + growth_of_cut(n, MIN(c->offset + c->size, n->attr.size));
}

bool model_may_lack_space(const struct model *m, const struct fs_command *c)
{
    const struct model_node *n = m->capacity ? find_sharing_target(m, c) : NULL;
    uint64_t growth = n ? growth_of_command(m, n, c) : 0;
    uint64_t limit = model_preallocates(m, c) ? m->capacity : model_space_limit(m, c);
    return growth > 0 && model_space(m) + growth > limit;
}

void model_set_capacity(struct model *m, uint64_t bytes)
{
    m->capacity = bytes;
}

uint64_t model_space_limit(const struct model *m, const struct fs_command *c)
{
    bool is_mapped = c->op == FS_WRITE && (c->flags & FS_WRITE_MAPPED);
    const struct model_node *n = model_preallocates(m, c) ? node_of(m, c->ino) : nullptr;
    bool is_stored = n && unused_after(n, c) == price_of_unused(n);
    bool has_reserve = is_stored || (is_mapped && m->level >= LEVEL_MAPPING_RESERVE);
    return m->capacity + (has_reserve ? m->capacity / 64 : 0);
}

static int check_space(const struct model *m, uint64_t before, uint64_t after)
{
    if (m->capacity == 0 || after <= before || find_sharing_target(m, m->c))
        return 0;
    return model_space(m) + (after - before) > model_space_limit(m, m->c) ? ENOSPC : 0;
}

static int check_new_node(const struct model *m, uint64_t data_size)
{
    return check_space(m, 0, 256 + price_of_name(m->c->name_size) + price_of_chunk(data_size));
}

static int check_write(const struct model *m, const struct model_node *n, uint64_t offset,
                       uint64_t size)
{
    struct model_node after = *n;
    for (uint64_t i = 0; size > 0 && i < MODEL_CHUNKS_MAX; i++) {
        uint64_t start = i * CHUNK_SIZE, end = offset + size;
        if (offset >= start + CHUNK_SIZE || end <= start)
            continue;
        uint64_t last = end < start + CHUNK_SIZE ? end - start : CHUNK_SIZE;
        if (last > after.stored[i])
            after.stored[i] = last;
    }
    return check_space(m, price_of_data(n), price_of_data(&after));
}

/* ---- commands ---- */

/* True where mode and ids alone, without supplementary groups, allow it. */
static bool may_open(const struct model *m, const struct model_node *n)
{
    unsigned others = n->attr.mode & 7, group = n->attr.mode >> 3 & 7,
             owner = n->attr.mode >> 6 & 7;
    unsigned bits = others & group;
    unsigned access = m->c->flags & O_ACCMODE, need = access == O_RDONLY ? 4 : 0;
    if (m->c->gid == n->attr.gid)
        bits = group;
    if (m->c->uid == n->attr.uid)
        bits = owner;
    need |= access == O_WRONLY ? 2 : 0;
    need |= access == O_RDWR ? 6 : 0;
    need |= m->c->flags & O_TRUNC ? 2 : 0;
    return m->c->uid == 0 || (bits & need) == need;
}

static int open_old(struct model *m, struct model_node *n)
{
    if (m->c->flags & O_EXCL)
        return EEXIST;
    if (S_ISDIR(n->attr.mode))
        return EISDIR;
    if (!S_ISREG(n->attr.mode) || !may_open(m, n))
        return ESTALE;
    if (m->c->flags & O_TRUNC) {
        resize(m, n, 0);
        modified(m, n);
        drop_privileges(m, n, m->c->uid != 0);
    }
    m->out.attr = n->attr;
    return 0;
}

static int create(struct model *m)
{
    struct model_node *dir;
    struct model_entry *e;
    int error = name_in_parent(m, &dir, &e);
    if (error)
        return error;
    if (e)
        return open_old(m, node_of(m, e->ino));
    error = check_new_node(m, 0);
    if (error)
        return error;
    make(m, dir, S_IFREG | (m->c->mode & 07777));
    return 0;
}

static int new_name(struct model *m, struct model_node **dir)
{
    struct model_entry *e;
    int error = name_in_parent(m, dir, &e);
    return error ? error : e ? EEXIST : 0;
}

static int do_mkdir(struct model *m)
{
    struct model_node *dir;
    int error = new_name(m, &dir);
    if (error == 0)
        error = check_new_node(m, 0);
    if (error == 0)
        make(m, dir, S_IFDIR | (m->c->mode & 07777));
    return error;
}

static int do_mknod(struct model *m)
{
    uint32_t type = m->c->mode & S_IFMT;
    if (type == S_IFDIR)
        return EPERM;
    if (type != 0 && type != S_IFREG && type != S_IFIFO && type != S_IFCHR && type != S_IFBLK &&
        type != S_IFSOCK)
        return EINVAL;
    struct model_node *dir;
    int error = new_name(m, &dir);
    if (error == 0)
        error = check_new_node(m, 0);
    if (error)
        return error;
    struct model_node *n = make(m, dir, (type ? type : S_IFREG) | (m->c->mode & 07777));
    if (type == S_IFCHR || type == S_IFBLK)
        n->attr.rdev = m->c->rdev;
    m->out.attr = n->attr;
    return 0;
}

static int do_symlink(struct model *m)
{
    struct model_node *dir;
    if (m->c->data_size == 0)
        return ENOENT;
    if (m->c->data_size > 4095)
        return ENAMETOOLONG;
    int error = new_name(m, &dir);
    if (error == 0)
        error = check_new_node(m, m->c->data_size);
    if (error)
        return error;
    struct model_node *n = make(m, dir, S_IFLNK | 0777);
    put_bytes(n, 0, m->c->data_size, m->c->data);
    n->attr.size = m->c->data_size;
    m->out.attr = n->attr;
    return 0;
}

static int do_link(struct model *m)
{
    struct model_node *n = node_of(m, m->c->ino), *dir;
    if (!n)
        return ESTALE;
    int error = new_name(m, &dir);
    if (error)
        return error;
    if (S_ISDIR(n->attr.mode))
        return EPERM;
    if (n->attr.nlink == 0)
        return ENOENT;
    error = check_space(m, 0, price_of_name(m->c->name_size));
    if (error)
        return error;
    n->attr.nlink++;
    named_in(m, n, dir->attr.ino, false);
    changed(m, n);
    enter(dir, m->c->name, m->c->name_size, n->attr.ino);
    modified(m, dir);
    m->out.attr = n->attr;
    return 0;
}

static int check_sticky(const struct model *m, const struct model_node *dir,
                        const struct model_node *n)
{
    bool is_owner = m->c->uid == 0 || m->c->uid == dir->attr.uid || m->c->uid == n->attr.uid;
    return (dir->attr.mode & S_ISVTX) && !is_owner ? ESTALE : 0;
}

static int do_remove(struct model *m, bool is_rmdir)
{
    struct model_node *dir;
    struct model_entry *e;
    int error = name_in_parent(m, &dir, &e);
    if (error)
        return error;
    if (!e)
        return ENOENT;
    struct model_node *n = node_of(m, e->ino);
    if (check_sticky(m, dir, n))
        return ESTALE;
    if (is_rmdir && !S_ISDIR(n->attr.mode))
        return ENOTDIR;
    if (!is_rmdir && S_ISDIR(n->attr.mode))
        return EISDIR;
    if (is_rmdir && !is_empty(n))
        return ENOTEMPTY;
    e->ino = 0;
    if (is_rmdir)
        dir->attr.nlink--;
    modified(m, dir);
    m->out.attr = n->attr;
    m->out.attr.ctime_ns = m->now;
    m->out.attr.nlink = is_rmdir ? 0 : n->attr.nlink - 1;
    lose_name(m, n);
    return 0;
}

static bool is_within(const struct model *m, uint64_t dir, uint64_t ino)
{
    while (dir != ino && dir != FS_ROOT_INO)
        dir = node_of(m, dir)->up;
    return dir == ino;
}

static void settle(struct model *m, struct model_node *n, struct model_node *from,
                   struct model_node *to)
{
    if (!S_ISDIR(n->attr.mode))
        named_in(m, n, to->attr.ino, n->attr.nlink == 1);
    changed(m, n);
    if (!S_ISDIR(n->attr.mode) || from == to)
        return;
    from->attr.nlink--;
    to->attr.nlink++;
    n->up = to->attr.ino;
}

static int check_rename(struct model *m, struct model_node *from, struct model_node *to,
                        struct model_node *old, struct model_node *new)
{
    bool exchange = m->c->flags & RENAME_EXCHANGE;
    if (new && (m->c->flags & RENAME_NOREPLACE))
        return EEXIST;
    if (!new &&exchange)
        return ENOENT;
    if (from != to && S_ISDIR(old->attr.mode) && is_within(m, to->attr.ino, old->attr.ino))
        return EINVAL;
    if (from != to && new &&S_ISDIR(new->attr.mode) && is_within(m, from->attr.ino, new->attr.ino))
        return exchange ? EINVAL : ENOTEMPTY;
    if (!new || new == old || exchange)
        return 0;
    if (S_ISDIR(old->attr.mode) != S_ISDIR(new->attr.mode))
        return S_ISDIR(old->attr.mode) ? ENOTDIR : EISDIR;
    return S_ISDIR(new->attr.mode) && !is_empty(new) ? ENOTEMPTY : 0;
}

static int do_rename(struct model *m)
{
    const struct fs_command *c = m->c;
    struct model_node *from, *to;
    struct model_entry *old_entry;
    if (c->flags > 2)
        return EINVAL;
    int error = name_in_parent(m, &from, &old_entry);
    if (error == 0 && !old_entry)
        error = ENOENT;
    if (error == 0)
        error = check_sticky(m, from, node_of(m, old_entry->ino));
    if (error == 0)
        error = check_name(c->new_name, c->new_name_size);
    if (error == 0)
        error = directory(m, c->new_parent, &to);
    if (error)
        return error;
    struct model_entry *new_entry = find(to, c->new_name, c->new_name_size);
    struct model_node *old = node_of(m, old_entry->ino);
    struct model_node *new = new_entry ? node_of(m, new_entry->ino) : NULL;
    if (new &&check_sticky(m, to, new))
        return ESTALE;
    error = check_rename(m, from, to, old, new);
    if (error == 0 && !new)
        error = check_space(m, price_of_name(c->name_size), price_of_name(c->new_name_size));
    if (error)
        return error;
    m->out.attr = old->attr;
    if (old == new)
        return 0;

    settle(m, old, from, to);
    if (c->flags & RENAME_EXCHANGE) {
        settle(m, new, to, from);
        old_entry->ino = new->attr.ino;
        new_entry->ino = old->attr.ino;
    } else {
        old_entry->ino = 0;
        enter(to, c->new_name, c->new_name_size, old->attr.ino);
        if (new &&S_ISDIR(new->attr.mode))
            to->attr.nlink--;
    }
    modified(m, from);
    modified(m, to);
    m->out.attr = old->attr;
    if (new && !(c->flags & RENAME_EXCHANGE))
        lose_name(m, new);
    return 0;
}

static int do_setattr(struct model *m)
{
    const struct fs_command *c = m->c;
    struct model_node *n = node_of(m, c->ino);
    if (!n)
        return ESTALE;
    if (c->set & FS_SET_SIZE) {
        int error = writable(m, &n);
        if (error)
            return error;
        if (c->size > INT64_MAX)
            return EFBIG;
        resize(m, n, c->size);
        n->attr.mtime_ns = m->now;
    }
    if (c->set & FS_SET_MODE)
        n->attr.mode = (n->attr.mode & S_IFMT) | (c->mode & 07777);
    if (!S_ISDIR(n->attr.mode) && (c->set & (FS_SET_UID | FS_SET_GID | FS_SET_KILL_PRIV)))
        drop_privileges(m, n, true);
    else if (c->set & FS_SET_SIZE)
        drop_privileges(m, n, false);
    if (c->set & FS_SET_UID)
        n->attr.uid = c->set_uid;
    if (c->set & FS_SET_GID)
        n->attr.gid = c->set_gid;
    if (c->set & (FS_SET_ATIME | FS_SET_ATIME_NOW))
        n->attr.atime_ns = c->set & FS_SET_ATIME_NOW ? m->now : c->atime_ns;
    if (c->set & (FS_SET_MTIME | FS_SET_MTIME_NOW))
        n->attr.mtime_ns = c->set & FS_SET_MTIME_NOW ? m->now : c->mtime_ns;
    changed(m, n);
    m->out.attr = n->attr;
    return 0;
}

/* "A data byte that equals its placeholder stands for the byte that the file already has." */
static void put_masked(struct model_node *n, uint64_t offset, uint64_t size,
                       const struct fs_command *c)
{
    static uint8_t bytes[WRITE_SIZE_MAX];
    memcpy(bytes, c->data, size);
    for (size_t i = 0; i < size; i++)
        if (bytes[i] == c->mask[i / 240])
            bytes[i] = n->data ? n->data[offset + i] : 0;
    put_bytes(n, offset, offset + size, bytes);
}

static int do_write(struct model *m)
{
    const struct fs_command *c = m->c;
    struct model_node *n;
    int error = writable(m, &n);
    if (error)
        return error;
    uint64_t offset = c->flags & FS_WRITE_APPEND ? n->attr.size : c->offset;
    uint64_t size = c->data_size;
    if (c->flags & FS_WRITE_MAPPED) /* the writeback of a mapping does not extend the file */
        size = MIN(size, n->attr.size - MIN(offset, n->attr.size));
    if (offset > INT64_MAX || offset + size > INT64_MAX)
        return EFBIG;
    error = check_write(m, n, offset, size);
    if (error)
        return error;
    if (size) {
        if (c->flags & FS_WRITE_MASKED)
            put_masked(n, offset, size, c);
        else
            put_bytes(n, offset, offset + size, c->data);
        if (offset + size > n->attr.size)
            n->attr.size = offset + size;
        if (c->flags & FS_WRITE_APPEND)
            mark(m, n, false);
        drop_privileges(m, n, c->flags & FS_WRITE_KILL_PRIV);
        modified(m, n);
    }
    m->out.attr = n->attr;
    m->out.offset = offset;
    return 0;
}

/* Makes the chunk @index of @to equal to the chunk @source of @from. "A chunk of up to 138 bytes
 * is copied", and any other one is shared (docs/internals/snapshots.md). */
static void clone_chunk(struct model_node *from, size_t source, struct model_node *to, size_t index)
{
    size_t size = from->stored[source];
    put_bytes(to, index * CHUNK_SIZE, (index + 1) * CHUNK_SIZE, NULL);
    if (size > 0)
        put_bytes(to, index * CHUNK_SIZE, index * CHUNK_SIZE + size,
                  from->data + source * CHUNK_SIZE);
    if (size <= 138)
        return;
    if (!from->shared[source]) {
        from->shared[source] = malloc(sizeof(struct model_shared));
        ASSERT(from->shared[source] != NULL);
        *from->shared[source] = (struct model_shared){.size = size, .references = 1};
    }
    to->shared[index] = from->shared[source];
    to->shared[index]->references++;
}

/* Copies @size bytes that lie within one chunk of @from. */
static void copy_piece(struct model_node *from, uint64_t from_offset, struct model_node *to,
                       uint64_t offset, uint64_t size, bool shares)
{
    size_t source = from_offset / CHUNK_SIZE, index = offset / CHUNK_SIZE;
    bool is_hole = from->stored[source] <= from_offset % CHUNK_SIZE;
    if (shares && is_clone(from, from_offset, to, offset, size))
        clone_chunk(from, source, to, index);
    else
        put_bytes(to, offset, offset + size, is_hole ? NULL : from->data + from_offset);
}

/* Only between two different regular files, from LEVEL_EIGHTH on. */
static int do_copy(struct model *m)
{
    const struct fs_command *c = m->c;
    struct model_node *from = node_of(m, c->from_ino), *to = node_of(m, c->ino);
    uint64_t size = size_of_copy(from, c);
    const bool shares = may_share(from, to, c);
    for (uint64_t done = 0, piece; done < size; done += piece) {
        piece = MIN(size - done, CHUNK_SIZE - (c->from_offset + done) % CHUNK_SIZE);
        copy_piece(from, c->from_offset + done, to, c->offset + done, piece, shares);
    }
    if (size > 0) {
        to->attr.size = MAX(to->attr.size, c->offset + size);
        drop_privileges(m, to, c->flags & FS_WRITE_KILL_PRIV);
        modified(m, to);
    }
    m->out.attr = to->attr;
    m->out.offset = size;
    return 0;
}

static int do_fallocate(struct model *m)
{
    const struct fs_command *c = m->c;
    bool is_hole = c->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE);
    if (c->mode & FALLOC_FL_COLLAPSE_RANGE)
        return EOPNOTSUPP;
    if (c->size == 0)
        return EINVAL;
    struct model_node *n;
    int error = writable(m, &n);
    if (error)
        return error == EINVAL ? ENODEV : error;
    uint64_t end = c->offset + c->size;
    if (model_preallocates(m, c))
        error = check_space(m, 0, growth_of_preallocation(n, c));
    else if (!is_hole)
        error = check_space(m, n->attr.blocks * 512, c->size);
    if (error)
        return error;
    if (model_preallocates(m, c)) {
        preallocate(n, c->offset, end);
        for (uint64_t i = c->offset / CHUNK_SIZE; i * CHUNK_SIZE < end; i++)
            unshare_chunk(n, i);
    } else if (is_hole) {
        release_preallocation(n, c->offset, end);
    }
    if (is_hole && c->offset < n->attr.size)
        put_bytes(n, c->offset, end < n->attr.size ? end : n->attr.size, NULL);
    drop_privileges(m, n, c->uid != 0);
    if (!(c->mode & FALLOC_FL_KEEP_SIZE) && end > n->attr.size)
        n->attr.size = end;
    modified(m, n);
    m->out.attr = n->attr;
    return 0;
}

static int check_xattr_name(const struct fs_command *c)
{
    static const char *const prefixes[] = {"user.", "security.", "trusted."};
    for (size_t i = 0; i < ARRAY_COUNT(prefixes); i++) {
        size_t size = strlen(prefixes[i]);
        if (c->name_size >= size && !memcmp(c->name, prefixes[i], size))
            return c->name_size == size ? EINVAL : 0;
    }
    return EOPNOTSUPP;
}

static int do_setxattr(struct model *m)
{
    const struct fs_command *c = m->c;
    int error = check_xattr_name(c);
    if (error)
        return error;
    if (c->data_size > 65536)
        return E2BIG;
    struct model_node *n = node_of(m, c->ino);
    if (!n)
        return ESTALE;
    struct model_xattr *x = find_xattr(n, c->name, c->name_size);
    if (x && c->flags == XATTR_CREATE)
        return EEXIST;
    if (!x && c->flags == XATTR_REPLACE)
        return ENODATA;
    error = check_space(m, x ? price_of_record(8 + c->name_size, x->size) : 0,
                        price_of_record(8 + c->name_size, c->data_size));
    if (error)
        return error;
    for (size_t i = 0; !x && i < MODEL_XATTRS_MAX; i++)
        if (n->xattrs[i].name[0] == '\0')
            x = &n->xattrs[i];
    ASSERT(x != NULL);
    remove_xattr(x);
    memcpy(x->name, c->name, c->name_size);
    x->value = malloc(c->data_size + 1);
    ASSERT(x->value != NULL);
    x->size = c->data_size;
    if (x->size)
        memcpy(x->value, c->data, x->size);
    changed(m, n);
    m->out.attr = n->attr;
    return 0;
}

static int do_removexattr(struct model *m)
{
    int error = check_xattr_name(m->c);
    if (error)
        return error;
    struct model_node *n = node_of(m, m->c->ino);
    if (!n)
        return ESTALE;
    struct model_xattr *x = find_xattr(n, m->c->name, m->c->name_size);
    if (!x)
        return ENODATA;
    remove_xattr(x);
    changed(m, n);
    m->out.attr = n->attr;
    return 0;
}

static void release(struct model_node *n, uint64_t node)
{
    if (n->attr.nlink || !(n->holders & 1ull << node))
        return;
    n->holders &= ~(1ull << node);
}

static bool is_doomed(const struct model_node *n)
{
    return n && n->attr.nlink == 0 && n->holders == 0;
}

void model_reconcile(struct model *m, bool (*exists)(void *context, uint64_t ino), void *context)
{
    for (size_t i = 0; i < m->node_count; i++)
        if (is_doomed(m->nodes[i]) && !exists(context, m->nodes[i]->attr.ino))
            node_drop(m, m->nodes[i]);
}

bool model_has(const struct model *m, uint64_t ino)
{
    return node_of(m, ino) != NULL;
}

bool model_is_doomed(const struct model *m, uint64_t ino)
{
    return is_doomed(node_of(m, ino));
}

uint64_t model_doomed_count(const struct model *m)
{
    uint64_t count = 0;
    for (size_t i = 0; i < m->node_count; i++)
        count += is_doomed(m->nodes[i]);
    return count;
}

static int do_forget(struct model *m)
{
    for (uint32_t i = 0; i < m->c->ino_count; i++) {
        uint64_t ino;
        memcpy(&ino, m->c->inos + (size_t)i * 8, 8);
        struct model_node *n = node_of(m, le64toh(ino));
        if (n)
            release(n, m->caller);
    }
    return 0;
}

void model_release_orphans(struct model *m, uint64_t node)
{
    ASSERT(node < 64);
    m->open_sessions &= ~(1ull << node);
    if (node <= MODEL_HOSTS)
        m->absent_since_ino[node] = 0;
    for (size_t i = 0; i < m->node_count; i++)
        if (m->nodes[i])
            release(m->nodes[i], node);
}

void model_leave_orphans(struct model *m, uint64_t node)
{
    if (m->level < LEVEL_ABSENT_FILES || m->hosts[node].leaves_ns)
        model_release_orphans(m, node);
    m->open_sessions &= ~(UINT64_C(1) << node);
}

void model_begin_absence(struct model *m, uint64_t node, uint64_t next_ino)
{
    m->absent_since_ino[node] = m->hosts[node].leaves_ns ? 0 : next_ino;
}

static bool is_waiting(const struct model *m, const struct model_node *n)
{
    return n && n->attr.nlink == 0 && n->holders && !(n->holders & m->open_sessions);
}

struct model_waiting model_waiting(const struct model *m)
{
    struct model_waiting w = {};
    for (size_t i = 0; i < m->node_count; i++) {
        const struct model_node *n = m->nodes[i];
        if (!is_waiting(m, n))
            continue;
        w.files++;
        w.space_min += 256 + price_of_data(n);
        w.space_max += price_of_node(n);
        for (size_t k = 0; k < MODEL_CHUNKS_MAX; k++)
            w.space_max += n->shared[k] ? price_of_chunk(n->shared[k]->size) : 0;
    }
    return w;
}

uint32_t model_list_orphans(const struct model *m, uint64_t node, uint64_t inos[FORGET_INOS_MAX])
{
    static_assert((int)MODEL_NODES_MAX <= FORGET_INOS_MAX, "all of them fit");
    uint32_t count = 0;
    for (size_t i = 0; i < m->node_count; i++)
        if (m->nodes[i] && m->nodes[i]->attr.nlink == 0 && (m->nodes[i]->holders >> node & 1))
            inos[count++] = htole64(m->nodes[i]->attr.ino);
    return count;
}

uint64_t model_reclaim(struct model *m, bool (*exists)(void *context, uint64_t ino), void *context)
{
    uint64_t count = 0;
    for (size_t i = 0; i < m->node_count; i++) {
        if (!is_waiting(m, m->nodes[i]) || exists(context, m->nodes[i]->attr.ino))
            continue;
        node_drop(m, m->nodes[i]);
        count++;
    }
    return count;
}

static int dispatch(struct model *m)
{
    switch (m->c->op) {
    case FS_CREATE:
        return create(m);
    case FS_MKDIR:
        return do_mkdir(m);
    case FS_MKNOD:
        return do_mknod(m);
    case FS_SYMLINK:
        return do_symlink(m);
    case FS_LINK:
        return do_link(m);
    case FS_UNLINK:
        return do_remove(m, false);
    case FS_RMDIR:
        return do_remove(m, true);
    case FS_RENAME:
        return do_rename(m);
    case FS_SETATTR:
        return do_setattr(m);
    case FS_WRITE:
        return do_write(m);
    case FS_FALLOCATE:
        return do_fallocate(m);
    case FS_SETXATTR:
        return do_setxattr(m);
    case FS_REMOVEXATTR:
        return do_removexattr(m);
    case FS_FORGET:
        return do_forget(m);
    case FS_COPY:
        return do_copy(m);
    case FS_LOCK:
    case FS_UNLOCK:
    case FS_LOCK_DROP:
    case FS_FENCE:
    case FS_UNFENCE:
    case FS_FENCE_END:
    case FS_MOUNTED:
        return model_apply_lock_or_fence(m);
    case FS_REAP:
    case FS_VERIFY:
        return 0;
    case FS_INVITE:
    case FS_REINVITE:
    case FS_UNINVITE:
    case FS_ADD_TOKEN:
    case FS_SET_KEYS:
    case FS_JOIN:
    case FS_PROMOTE:
    case FS_REPLACE:
    case FS_REMOVE:
    case FS_SET_ADDRESS:
    case FS_RETURN:
    case FS_SESSION_EXPIRE:
    case FS_SET_CAPACITY:
    case FS_HOLD:
    case FS_RECLAIM:
    case FS_LOCK_LEAVE: /* tests/unit/apply/apply_lock.c */
    case FS_LOCK_CANCEL:
    case FS_LOCK_BREAK:
    case FS_LOCK_STANDS:
    case FS_RAISE_LEVEL:
    case FS_FOLLOW_CLOCKS:
    case FS_WORK_AHEAD:
    case FS_RECORD_LOSS:
    case FS_ACKNOWLEDGE_LOSSES:
    case FS_SNAPSHOT:
    case FS_SNAPSHOT_DELETE:
    case FS_SNAPSHOT_EXPIRE:
    case FS_SNAPSHOT_KEEP:
    case FS_SNAPSHOT_BACKED_UP:
    case FS_SNAPSHOT_PIN:
    case FS_JOB:
    case FS_SNAPSHOT_SCHEDULE:
    case FS_SNAPSHOT_ACCESS:
    case FS_SNAPSHOT_COPY:
    case FS_QUOTA_SET: /* tests/model/quotas.c */
    case FS_QUOTA_REMOVE:
    case FS_QUOTA_SCAN:
    case FS_QUOTA_OWNER:
    case FS_QUOTA_BAR:
    case FS_QUOTA_UNBAR:
    case FS_CLOSE:
    case FS_SET_LOCK_TIMEOUT:
    case FS_SET_STALE_ACCESS:
    case FS_CLAIM: /* tests/model/fs_apply.c makes these */
    case FS_AHEAD:
    case FS_YIELD:
    case FS_WANT:
    case FS_END:
    case FS_SKIP:
    case FS_SET_ACL: /* no history has these */
    case FS_TMPFILE:
    case FS_READ:
    case FS_SESSION_OPEN:
        break;
    }
    return EINVAL;
}

struct fs_outcome model_apply(struct model *m, uint64_t node, uint64_t time_ns,
                              const struct fs_command *c, uint64_t ino_made)
{
    m->caller = node;
    m->now = time_ns;
    m->c = c;
    m->ino_made = ino_made;
    m->out = (struct fs_outcome){.error = 0};
    int error = dispatch(m);
    if (error)
        m->out = (struct fs_outcome){.error = error};
    return m->out;
}
