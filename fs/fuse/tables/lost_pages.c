#include "fs/fuse/tables/lost_pages.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/scoped_lock.h"

int lost_pages_init(struct lost_pages *t, struct lost_pages_memory *memory, bool resumes)
{
    pthread_mutex_init(&t->lock, NULL);
    t->own_memory = memory ? NULL : calloc(1, sizeof *memory);
    t->memory = memory ? memory : t->own_memory;
    if (memory && !resumes)
        memory->end = 0;
    return t->memory ? 0 : -ENOMEM;
}

void lost_pages_deinit(struct lost_pages *t)
{
    free(t->own_memory);
    pthread_mutex_destroy(&t->lock);
}

/* With @ino 0, this finds a free entry. */
static struct lost_file *find(struct lost_pages_memory *m, uint64_t ino)
{
    for (uint32_t i = 0; i < m->end; i++)
        if (m->files[i].ino == ino)
            return &m->files[i];
    return NULL;
}

uint64_t lost_pages_add(struct lost_pages *t, uint64_t ino, struct page_loss loss)
{
    LOCK_UNTIL_RETURN(t);
    struct lost_pages_memory *m = t->memory;
    struct lost_file *file = find(m, ino);
    if (file) {
        file->loss = (struct page_loss){.from = MIN(loss.from, file->loss.from),
                                        .to = MAX(loss.to, file->loss.to),
                                        .last_handle = loss.last_handle,
                                        .needs_lock = loss.needs_lock && file->loss.needs_lock};
        file->count++;
        return file->id;
    }
    file = find(m, 0);
    bool extends = !file;
    if (extends) {
        ASSERT(m->end < OPEN_FILES_SAVED_MAX); /* without an entry, the loss would be silent */
        file = &m->files[m->end];
    }
    file->loss = loss;
    file->id = ++m->last_id;
    file->count = 1;
    file->ino = ino;
    m->end += extends;
    return file->id;
}

static void remove_file(struct lost_pages_memory *m, struct lost_file *file)
{
    file->ino = 0;
    while (m->end > 0 && m->files[m->end - 1].ino == 0)
        m->end--;
}

void lost_pages_withdraw(struct lost_pages *t, uint64_t ino, uint64_t id)
{
    LOCK_UNTIL_RETURN(t);
    struct lost_file *file = find(t->memory, ino);
    if (file && file->id == id && --file->count == 0)
        remove_file(t->memory, file);
}

bool lost_pages_find(struct lost_pages *t, uint64_t ino, struct page_loss *loss)
{
    if (t->memory->end == 0)
        return false;
    LOCK_UNTIL_RETURN(t);
    const struct lost_file *file = find(t->memory, ino);
    if (file)
        *loss = file->loss;
    return file != NULL;
}

void lost_pages_forget_from(struct lost_pages *t, uint64_t ino, uint64_t offset)
{
    struct lost_pages_memory *m = t->memory;
    if (m->end == 0)
        return;
    LOCK_UNTIL_RETURN(t);
    struct lost_file *file = find(m, ino);
    if (file && offset <= file->loss.from)
        remove_file(m, file);
    else if (file)
        file->loss.to = MIN(file->loss.to, offset);
}
