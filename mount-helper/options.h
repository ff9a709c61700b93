/* mount-helper/options.h: the text after `mount -o`. Pure. */
#ifndef MOUNT_HELPER_OPTIONS_H
#define MOUNT_HELPER_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { OPTIONS_TEXT_SIZE = 4096 };

struct mount_options {
    unsigned long flags; /* for mount(2): MS_RDONLY, MS_NOSUID, MS_REMOUNT, ... */
    uint64_t timeo_ns;   /* a call that waits longer fails with EIO; 0: waits for ever */
    char contexts[512];  /* the SELinux options, each after a comma */
    bool cache_none;     /* even libraries and io_uring bypass the page cache */
    bool cache_pages;    /* read-only descriptors use the page cache */
    bool is_buffered;    /* a remount cannot change it */
    bool is_relaxed;     /* a remount cannot change it */
    bool is_parallel;    /* a remount cannot change it */
    bool cache_given;    /* a remount cannot change it */
    bool timeo_given;    /* a remount cannot change it */
    bool fallback_given; /* a remount cannot change it */
    uint64_t fallback_ns; /* reads are stale after this long without a quorum; 0: never */
};

/**
 * Read a comma-separated list, as mount(8) hands it over. The last of two that contradict wins.
 * May be called again with the same @o: a later list adds to the earlier ones.
 *
 * @sloppy  ignore options that are not known (mount -s)
 * @error   names the option, says why, and what to do
 *
 * Returns 0 or -EINVAL.
 */
int options_parse(const char *text, bool sloppy, struct mount_options *o, char *error,
                  size_t error_size);

/* Returns the length of the first option in a list. */
size_t options_first_size(const char *text);

/* Checks that the kernel with the uname(2) @release supports @o. 0, or -EOPNOTSUPP with @error. */
int options_check_kernel(const struct mount_options *o, const char *release, char *error,
                         size_t error_size);
/* Sets @error for a kernel that does not support cache=none. Returns -EOPNOTSUPP. */
int options_refuse_cache_none(const char *release, char *error, size_t error_size);

/* Returns the flags for mount(2) that produce the options that the kernel shows as @shown. */
unsigned long options_flags_of(const char *shown);

/* Writes @o as such a list, but for `remount`. What has no room is left out. */
void options_print(const struct mount_options *o, char *text, size_t room);

#endif
