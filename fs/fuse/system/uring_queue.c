#include "fs/fuse/system/uring_queue.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <linux/io_uring.h>

#include "fs/fuse/system/caller.h"
#include "fs/fuse/system/caller_memory.h"

constexpr size_t MAPPINGS_MAX = 1024;
constexpr uint32_t ENTRIES_MAX = 32768;
constexpr uint64_t AT_POSITION = UINT64_MAX;
constexpr uint8_t OP_READV_FIXED = 60; /* Linux 6.15 */

/* The beginning of the kernel's struct io_rings. */
struct ring_head {
    uint32_t head, tail, completion_head, completion_tail;
    uint32_t mask, completion_mask, entries;
};

struct mapping {
    uint64_t address, size;
    uint64_t offset;   /* IORING_OFF_SQ_RING or IORING_OFF_SQES */
    uint64_t instance; /* its inode number */
};

struct search {
    uint64_t ino, offset;
    struct uring_reads reads;
};

/* A line of /proc/PID/maps is "START-END PERMISSIONS OFFSET MAJOR:MINOR INODE PATH". */
static struct mapping parse_mapping(char *line)
{
    struct mapping m = {.address = strtoull(strsep(&line, "-"), nullptr, 16)};
    m.size = strtoull(strsep(&line, " "), nullptr, 16) - m.address;
    strsep(&line, " ");
    m.offset = strtoull(strsep(&line, " "), nullptr, 16);
    strsep(&line, " ");
    m.instance = strtoull(line, nullptr, 10);
    return m;
}

static size_t find_mappings(pid_t thread, struct mapping mappings[MAPPINGS_MAX])
{
    size_t count = 0;
    char *maps = caller_read_file(thread, "maps"), *rest = maps;
    for (char *line; count < MAPPINGS_MAX && (line = strsep(&rest, "\n"));)
        if (strstr(line, " anon_inode:[io_uring]") && !strchr(line, '/'))
            mappings[count++] = parse_mapping(line);
    free(maps);
    return count;
}

static void add_entry(pid_t thread, const struct io_uring_sqe *entry, struct search *s)
{
    bool is_vector = entry->opcode == IORING_OP_READV || entry->opcode == OP_READV_FIXED;
    if (!is_vector && entry->opcode != IORING_OP_READ && entry->opcode != IORING_OP_READ_FIXED)
        return;
    struct uring_read read = {
        .fd = entry->flags & IOSQE_FIXED_FILE ? -1 : entry->fd,
        .size = is_vector || entry->flags & IOSQE_BUFFER_SELECT ? 0 : entry->len,
        .is_at_position = entry->off == AT_POSITION,
    };
    uint64_t position = s->offset;
    if (!read.is_at_position && entry->off != s->offset)
        return;
    if (read.fd >= 0 && !caller_position(thread, read.fd, s->ino, &position))
        return;
    if (!read.is_at_position || position == s->offset)
        s->reads.at[s->reads.count++] = read;
}

static void search_queue(pid_t thread, int memory, const struct mapping *ring,
                         const struct mapping *queue, struct search *s)
{
    struct ring_head h;
    if (pread(memory, &h, sizeof h, (off_t)ring->address) != sizeof h || h.entries == 0 ||
        h.entries > ENTRIES_MAX || h.mask != h.entries - 1)
        return;
    size_t size = h.entries * sizeof(struct io_uring_sqe);
    struct io_uring_sqe *entries = size <= queue->size ? malloc(size) : nullptr;
    if (entries && pread(memory, entries, size, (off_t)queue->address) == (ssize_t)size)
        for (uint32_t age = 1; age <= h.entries && s->reads.count < URING_READS_MAX; age++)
            add_entry(thread, &entries[(h.tail - age) & h.mask], s);
    free(entries);
}

static void search_process(pid_t thread, void *search)
{
    char path[48];
    struct mapping mappings[MAPPINGS_MAX];
    size_t count = find_mappings(thread, mappings);
    snprintf(path, sizeof path, "/proc/%d/mem", (int)thread);
    int memory = count > 0 ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (memory < 0)
        return;
    for (const struct mapping *queue = mappings; queue < mappings + count; queue++) {
        const struct mapping *ring = mappings;
        while (ring < mappings + count &&
               (ring->instance != queue->instance || ring->offset != IORING_OFF_SQ_RING))
            ring++;
        if (queue->offset == IORING_OFF_SQES && ring < mappings + count)
            search_queue(thread, memory, ring, queue, search);
    }
    close(memory);
}

void uring_queue_find(pid_t thread, uint64_t ino, uint64_t offset, struct uring_reads *reads)
{
    struct search s = {.ino = ino, .offset = offset};
    (void)caller_memory_examine(thread, search_process, &s, sizeof s);
    *reads = s.reads;
}
