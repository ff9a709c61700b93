#include "fs/fuse/open_mode.h"

#include <elf.h>
#include <fcntl.h>

#include "base/clock.h"
#include "fs/store/read/light_query.h"

static unsigned facts_of_flags(int flags)
{
    return ((flags & O_ACCMODE) != O_WRONLY ? OPEN_READS : 0) |
           ((flags & O_ACCMODE) != O_RDONLY ? OPEN_WRITES : 0) |
           (flags & O_APPEND ? OPEN_APPENDS : 0) | (flags & O_DIRECT ? OPEN_O_DIRECT : 0) |
           (flags & OPEN_TO_EXECUTE ? OPEN_EXECUTES : 0);
}

static unsigned facts_of_mount(const struct frontend *f)
{
    return (f->config.is_direct ? OPTION_CACHE_NONE : 0) |
           (f->config.caches_pages ? OPTION_CACHE_PAGES : 0) |
           (f->config.is_parallel ? OPTION_PARALLEL : 0) |
           (f->kernel.maps_direct ? KERNEL_MAPS_DIRECT : 0) |
           (f->kernel.can_repeat ? KERNEL_ORDERS_WRITES : 0) |
           (f->kernel.guards_uring ? KERNEL_LOSES_OFFSET : 0);
}

unsigned open_mode_read_contents(const struct frontend *f, struct store_reader *reader,
                                 uint64_t ino, int flags)
{
    bool matters = descriptor_depends_on(facts_of_flags(flags) | facts_of_mount(f), FILE_IS_ELF);
    return matters && store_begins_with(reader, ino, ELFMAG, SELFMAG) ? FILE_IS_ELF : 0;
}

enum descriptor_mode open_mode_choose(fuse_req_t fuse, int flags, unsigned file_facts)
{
    struct frontend *f = fuse_req_userdata(fuse);
    unsigned facts = facts_of_flags(flags) | facts_of_mount(f) | file_facts;
    if (descriptor_depends_on(facts, OPENER_USES_URING) &&
        uring_is_used_by(&f->uring_guard, fuse_req_ctx(fuse)->pid, flags, clock_now_ns()))
        facts |= OPENER_USES_URING;
    return descriptor_decide(facts);
}
