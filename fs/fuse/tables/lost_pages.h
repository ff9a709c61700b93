/* fs/fuse/tables/lost_pages.h: the pages of shared mappings whose writeback was refused.
 *
 * The kernel regards such a page as clean, and would read it again from the store. The program
 * would then continue with an older version of its own data, and receive no error. Reads of the
 * page therefore fail, which raises SIGBUS in a mapping.
 *
 * All mappings of a file on one host share its pages, and a program that maps the file later may
 * trust its contents because the earlier ones still run. A loss therefore lasts until the file has
 * no O_RDWR descriptor. All functions are thread-safe. */
#ifndef FS_FUSE_TABLES_LOST_PAGES_H
#define FS_FUSE_TABLES_LOST_PAGES_H

#include <pthread.h>

#include "fs/fuse/tables/open_files.h"

struct page_loss {
    uint64_t from, to;    /* the bytes from the first lost page to the last */
    uint64_t last_handle; /* the number of the newest descriptor at the time of the loss */
    bool needs_lock;      /* the loss ends when this host has no lock on the file */
};

/* The part of the takeover state. Each entry belongs to an open file, and only the pages below
 * `end` use memory. */
struct lost_pages_memory {
    _Atomic uint32_t end;
    uint64_t last_id;
    struct lost_file {
        _Atomic uint64_t ino; /* 0: the entry is free */
        struct page_loss loss;
        uint64_t id;
        uint64_t count; /* of the writebacks that are not known to have taken effect */
    } files[OPEN_FILES_SAVED_MAX];
};

struct lost_pages {
    pthread_mutex_t lock;
    struct lost_pages_memory *memory, *own_memory;
};

/* @memory may be NULL. @resumes: it describes this mount. Returns 0 or -ENOMEM, and needs
 * lost_pages_deinit() in both cases. */
int lost_pages_init(struct lost_pages *t, struct lost_pages_memory *memory, bool resumes);
void lost_pages_deinit(struct lost_pages *t);

/* Adds one writeback to the loss of @ino. Returns the ID of that loss, which is not 0. */
uint64_t lost_pages_add(struct lost_pages *t, uint64_t ino, struct page_loss loss);
/* A writeback of the loss @id has taken effect after all. The loss ends if all of them have. */
void lost_pages_withdraw(struct lost_pages *t, uint64_t ino, uint64_t id);
/* Returns false if @ino has no lost pages. */
bool lost_pages_find(struct lost_pages *t, uint64_t ino, struct page_loss *loss);
/* The bytes of @ino from @offset on are not lost any more. */
void lost_pages_forget_from(struct lost_pages *t, uint64_t ino, uint64_t offset);

static inline void lost_pages_forget(struct lost_pages *t, uint64_t ino)
{
    lost_pages_forget_from(t, ino, 0);
}

#endif
