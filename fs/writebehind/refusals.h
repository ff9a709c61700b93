/* fs/writebehind/refusals.h: the files whose late changes the cluster has refused.
 *
 * The call of such a change has returned (docs/internals/write-behind.md), so its error goes to
 * later calls: those through the descriptors that were open for writing, and those that would
 * publish or sync the file. Each error is an errno, or 0.
 *
 * The memory is part of the takeover state, so the daemon can be killed between any two stores.
 * Any thread. */
#ifndef FS_WRITEBEHIND_REFUSALS_H
#define FS_WRITEBEHIND_REFUSALS_H

#include <stdatomic.h>

#include "fs/request.h"

constexpr uint32_t REFUSALS_MAX = 128;
constexpr uint64_t REFUSAL_IS_USED = UINT64_MAX;

/* What has become of the writers of a file's refused changes. Each value implies less danger than
 * the previous one. */
enum refused_writer : uint8_t {
    REFUSED_WRITER_UNAWARE, /* only the error tells it of the refusal */
    REFUSED_WRITER_FENCED,
    REFUSED_WRITER_GONE, /* its fence or its mount has ended */
};

/* All zeros is the initial state. A change must also change TAKEOVER_LAYOUT. */
struct refusals_memory {
    uint64_t reserved;
    struct refusal_entry {
        _Atomic uint64_t use; /* 0 or REFUSAL_IS_USED */
        uint64_t ino, reserved;
        uint64_t service;     /* the fenced writer, or SERVICE_ANY */
        uint64_t last_handle; /* the descriptors up to this number fail */
        _Atomic int error;
        uint64_t slot;
        bool unused, is_closed;
        bool is_acknowledged; /* the error applies only to the descriptors, and not to the file */
        bool lacks_write;     /* not only attributes were refused */
        enum refused_writer writer;
    } entries[REFUSALS_MAX];
};

struct refusals;

/* @shared: from the previous daemon; nullptr: no daemon follows. Returns nullptr without memory. */
struct refusals *refusals_new(struct refusals_memory *shared);
void refusals_free(struct refusals *s);

/* ---- events ---- */

struct refused_descriptors {
    uint64_t last_handle; /* the number of the newest one that a file can have */
    bool has_writable;
};

struct refusal {
    uint64_t ino, slot;
    int error;
    bool is_write;
    enum refused_writer writer;
    uint16_t service;
    struct refused_descriptors open; /* they fail from now on */
    uint64_t open_slot;              /* the refusals up to this slot belong to earlier outages */
};
/* A full table forgets the oldest refusal of an earlier outage whose writer is gone. Returns false
 * if there is none. */
[[nodiscard]] bool refusals_add(struct refusals *s, const struct refusal *refusal);
/* The writer of @ino is not fenced in @slot. After a crash, that slot can precede the refusal. */
void refusals_on_unfenced(struct refusals *s, uint64_t ino, uint64_t slot);
/* All descriptors are closed, and all writers are gone. */
void refusals_on_mount_ended(struct refusals *s);
/* No descriptor of @ino is open for writing any more. */
void refusals_on_file_closed(struct refusals *s, uint64_t ino);
/* Ends the errors of the file @ino, or of all files if it is 0, that precede @slot. Returns their
 * number. Their open descriptors continue to fail. */
uint32_t refusals_acknowledge(struct refusals *s, uint64_t ino, uint64_t slot);

/* ---- queries ---- */

bool refusals_exist(const struct refusals *s);
/* The error of a call through @handle. @ino is 0 unless that is open for writing. */
int refusals_descriptor_error(struct refusals *s, uint64_t ino, uint64_t handle);
int refusals_file_error(struct refusals *s, uint64_t ino);
/* The same, but only if a write was refused. */
int refusals_write_error(struct refusals *s, uint64_t ino);
/* The same for an fsync through @handle. Once the writer is gone, the descriptors that were opened
 * after the refusal succeed, so that a database can recover as after a crash. */
int refusals_fsync_error(struct refusals *s, uint64_t ino, uint64_t handle);

struct refused_file {
    uint64_t ino;
    int error;
    bool is_fenced; /* its writer, `service`, was fenced when that was last checked */
    uint16_t service;
};
/* Lists the files with an error, and returns their number. */
uint32_t refusals_list(struct refusals *s, struct refused_file list[REFUSALS_MAX]);

#endif
