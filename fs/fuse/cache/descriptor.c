#include "fs/fuse/cache/descriptor.h"

/* The first rule that matches decides. The last one always matches. */
static const struct rule {
    enum descriptor_mode mode;
    unsigned with, without;
} rules[] = {
    /* A program is mapped, so it needs the page cache anyway. */
    {DESCRIPTOR_CACHED, .with = OPEN_EXECUTES},
    /* The file never changes. */
    {DESCRIPTOR_CACHED, .with = FILE_IN_SNAPSHOT},
    /* io_uring would repeat its offset on a direct descriptor. */
    {DESCRIPTOR_CACHED, .with = FILE_IN_STALE_VIEW | OPENER_USES_URING | KERNEL_LOSES_OFFSET},
    /* No notification drops the pages of that view. */
    {DESCRIPTOR_DIRECT, .with = FILE_IN_STALE_VIEW},
    /* The administrator wants every read to be exact. */
    {DESCRIPTOR_DIRECT, .with = OPTION_CACHE_NONE | KERNEL_MAPS_DIRECT},
    /* The kernel splits a cached write at each page that it has not read, and another host's append
     * could fall between the parts. */
    {DESCRIPTOR_DIRECT, .with = OPEN_APPENDS},
    /* A shared mapping of a direct descriptor would fail. */
    {DESCRIPTOR_CACHED, .with = OPEN_READS, .without = KERNEL_MAPS_DIRECT},
    /* io_uring would repeat its offset on a direct descriptor. */
    {DESCRIPTOR_CACHED, .with = OPENER_USES_URING | KERNEL_LOSES_OFFSET},
    /* With O_DIRECT, older kernels have that fault too. */
    {DESCRIPTOR_CACHED, .with = OPENER_USES_URING | OPEN_O_DIRECT},
    /* Readers must see all of a write or none of it. */
    {DESCRIPTOR_DIRECT, .with = OPEN_WRITES},
    /* A cached read of these pages would fail. */
    {DESCRIPTOR_DIRECT, .with = FILE_HAS_LOST_PAGES},
    /* The administrator prefers fast reads to exact ones beside a growing file. */
    {DESCRIPTOR_CACHED, .with = OPTION_CACHE_PAGES},
    /* Mapping a direct descriptor drops all pages of the file, so each start of a program would
     * read its libraries again. */
    {DESCRIPTOR_CACHED, .with = FILE_IS_ELF},
    /* A cached read can return the padding of the last page while the file grows. */
    {DESCRIPTOR_DIRECT, .with = 0},
};

/* Only with the mount option, because a thread's first shared mapping of the file can deadlock with
 * another thread's parallel write (docs/internals/kernel-cache.md). Only with O_DIRECT, as on ext4.
 * Measured gain: 16 threads overwrite one file 3 to 4 times as fast. */
static const struct rule parallel = {
    DESCRIPTOR_PARALLEL,
    .with = OPTION_PARALLEL | OPEN_O_DIRECT | KERNEL_ORDERS_WRITES,
    .without = FILE_IN_STALE_VIEW,
};

static bool matches(const struct rule *rule, unsigned facts)
{
    return (facts & (rule->with | rule->without)) == rule->with;
}

enum descriptor_mode descriptor_decide(unsigned facts)
{
    const struct rule *rule = rules;
    while (!matches(rule, facts))
        rule++;
    if (rule->mode == DESCRIPTOR_DIRECT && matches(&parallel, facts))
        rule = &parallel;
    return rule->mode;
}
