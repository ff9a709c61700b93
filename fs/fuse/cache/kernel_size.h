/* fs/fuse/cache/kernel_size.h: which size the kernel may have for one file.
 *
 * NOTIFY_STORE raises that size for certain. Only a reply lowers it, and the daemon never learns
 * whether the kernel has discarded a reply. The state therefore has bounds and an estimate.
 *
 * An @epoch is a value of pages_epoch(). Pure. Other modules may read the fields. */
#ifndef FS_FUSE_CACHE_KERNEL_SIZE_H
#define FS_FUSE_CACHE_KERNEL_SIZE_H

#include "fs/attr.h"

/* Why the kernel may have any size. The first reply ends the doubt. */
enum size_doubt {
    DOUBT_NONE,
    DOUBT_TAKEOVER, /* `excess` is inherited, and probably complete */
    DOUBT_TRANSFER, /* there may be a truncation that `excess` lacks */
    DOUBT_SWEPT,    /* a sweep may have voided the reply that is to convey `excess` */
};

struct kernel_size {
    uint64_t least;            /* the kernel has at least this, whichever replies it discards */
    uint64_t most;             /* the largest size that it can have learned; UINT64_MAX: unknown */
    uint64_t likely, ctime_ns; /* it has this if it has accepted the replies up to that ctime */
    uint64_t excess, shrunk_slot; /* it may still have this size from before that slot; 0: no */
    uint64_t owed;                /* the size in a reply that preceded its drop; 0: none */
    uint64_t lowered_slot; /* a reply has lowered it to the size in this slot or a later one */
    uint64_t shrunk_epoch; /* begun by another host's last truncation, or by a transfer */
    uint64_t valid_epoch, valid_slot; /* of kernel_size_ignore_before() */
    enum size_doubt doubt;
    bool is_lowered; /* by any reply so far */
    bool is_assumed; /* `least` is from an OPEN, whose reply has no size */
};

/* @attr is probably from before the change at @ctime_ns. */
bool attr_is_older(const struct fs_attr *attr, uint64_t ctime_ns);

/* How the kernel's size compares with that of @attr, unless a truncation has overtaken @attr. */
bool kernel_size_is_below(const struct kernel_size *k, const struct fs_attr *attr, uint64_t epoch);
bool kernel_size_may_be_below(const struct kernel_size *k, const struct fs_attr *attr,
                              uint64_t epoch);
bool kernel_size_is_above(const struct kernel_size *k, const struct fs_attr *attr);
bool kernel_size_may_be_above(const struct kernel_size *k, const struct fs_attr *attr);
/* A reply in flight may lower the size, even below `least`. A NOTIFY_STORE that finds the size from
 * before the truncation does not void that reply. */
bool kernel_size_may_fall(const struct kernel_size *k);

struct kernel_size kernel_size_inherited(uint64_t excess);
void kernel_size_on_installed(struct kernel_size *k, uint64_t epoch);
void kernel_size_on_sweep(struct kernel_size *k);
/* The file has, or had, @size. Ends the doubt if the kernel cannot have more. */
void kernel_size_observe(struct kernel_size *k, uint64_t size);
/* A reply is probably void. Ends the doubt, unless the reply can convey a known truncation. */
void kernel_size_end_doubt(struct kernel_size *k, bool is_sweeping);

/* The kernel has @size from a path walk, unless the file turns out to have changed. */
void kernel_size_assume(struct kernel_size *k, uint64_t size);
void kernel_size_end_assumption(struct kernel_size *k);
/* The kernel's size may fall to @size. */
void kernel_size_limit(struct kernel_size *k, uint64_t size);

/* Another host's change in @slot, without a reply so far. */
void kernel_size_on_shrink(struct kernel_size *k, uint64_t epoch, uint64_t slot, uint64_t from,
                           uint64_t to);
void kernel_size_on_write(struct kernel_size *k, uint64_t slot, uint64_t size);
/* Attributes from before @epoch may precede a truncation that the kernel knows, unless they have
 * @slot or a later one. 0: the slot is unknown. */
void kernel_size_ignore_before(struct kernel_size *k, uint64_t epoch, uint64_t slot);
/* A write of this host, which ends at @end according to the kernel. */
void kernel_size_on_own_write(struct kernel_size *k, const struct fs_attr *attr, uint64_t epoch,
                              uint64_t end);

/* A reply reports @attr: as a truncation; with current pages; before the drop of old pages. */
void kernel_size_on_lowered(struct kernel_size *k, const struct fs_attr *attr);
void kernel_size_on_current(struct kernel_size *k, const struct fs_attr *attr, uint64_t epoch);
void kernel_size_on_early_reply(struct kernel_size *k, const struct fs_attr *attr, uint64_t epoch);
/* The size to raise before a notification that could void that last kind of reply, or 0. */
uint64_t kernel_size_take_owed(struct kernel_size *k);

/* The size was raised because of kernel_size_is_below(), or kernel_size_may_be_below(). */
void kernel_size_on_extended(struct kernel_size *k, uint64_t size);
void kernel_size_on_raised(struct kernel_size *k, const struct fs_attr *attr, uint64_t epoch);

#endif
