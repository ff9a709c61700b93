#include "tests/support/backup_files.h"

#include <sys/mman.h>
#include <unistd.h>

#include "backup/format/dump.h"
#include "backup/read/whole_backup.h"
#include "base/assert.h"
#include "migrate/old_levels.h"
#include "tests/support/old_backups.h"

static int write_old(struct store *s, const struct backup_header *h, int fd,
                     const struct backup_patience *patience, uint64_t *size)
{
    struct buffer backup = {};
    const int pages = memfd_create("pages", 0);
    ASSERT(store_export(s, pages) == 0);
    const size_t body_size = (size_t)lseek(pages, 0, SEEK_END);
    void *body = mmap(nullptr, body_size, PROT_READ, MAP_PRIVATE, pages, 0);
    ASSERT(body != MAP_FAILED);
    old_backup_whole(h, body, body_size, &backup);
    munmap(body, body_size);
    close(pages);
    *size = backup.size;
    int rc = backup_put(fd, patience, backup.bytes, backup.size);
    buffer_deinit(&backup);
    return rc;
}

int backup_file_write(struct store_fixture *f, struct backup_header h, int fd,
                      const struct backup_patience *patience, uint64_t *size)
{
    struct view view;
    h.level = store_level(f->store);
    if (h.level < LEVEL_EIGHTH)
        return write_old(f->store, &h, fd, patience, size);
    ASSERT(view_open_latest(&view, f->store) == 0);
    int rc = dump_write(&view, fd, &h, patience, size, nullptr);
    view_close(&view);
    return rc;
}

int backup_file_open(struct store_fixture *f, struct backup_header h)
{
    static const _Atomic bool never;
    const struct backup_patience patience = {.is_cancelled = &never};
    const int fd = memfd_create("backup", 0);
    uint64_t size;
    ASSERT(backup_file_write(f, h, fd, &patience, &size) == 0);
    ASSERT(lseek(fd, 0, SEEK_CUR) == (off_t)size && lseek(fd, 0, SEEK_SET) == 0);
    return fd;
}

void backup_file_of_store(struct store_fixture *f, struct buffer *out)
{
    const int fd = backup_file_open(f, (struct backup_header){.slot = f->slot});
    const size_t size = (size_t)lseek(fd, 0, SEEK_END);
    void *bytes = mmap(NULL, size, PROT_READ, MAP_PRIVATE, fd, 0);
    ASSERT(bytes != MAP_FAILED && buffer_append(out, bytes, size) == 0);
    munmap(bytes, size);
    close(fd);
}

void backup_file_of_export(struct store_fixture *f, struct tree_export *e, struct buffer *out)
{
    while (e->phase != EXPORT_DONE)
        ASSERT(tree_backup_step(f, e, out) == 0);
}

int backup_files_salvage(const struct buffer *files, size_t count, struct store_fixture *to,
                         struct salvage_losses *losses)
{
    struct salvage_source sources[BACKUP_FILES_MAX] = {{0}};
    ASSERT(count <= BACKUP_FILES_MAX);
    for (size_t i = 0; i < count; i++) {
        sources[i] = (struct salvage_source){.bytes = files[i].bytes, .size = files[i].size};
        salvage_identify(&sources[i]);
    }
    return salvage_unpack(sources, count, to->store, nullptr, NULL, losses);
}

int backup_files_read(const struct buffer *files, size_t count, bool is_whole_store,
                      struct store_fixture *to, char error[TREE_BACKUP_ERROR_SIZE])
{
    if (!is_whole_store)
        return tree_backup_unpack(files, count, to, error);
    struct chain_file file = {.fd = memfd_create("backup", 0)};
    struct whole_backup b = {.chain = &(struct chain){.files = &file, .count = 1}};
    ASSERT(write(file.fd, files->bytes, files->size) == (ssize_t)files->size);
    ASSERT(store_import_begin(to->store, &b.import) == 0);
    int rc = whole_backup_read(&b, error, TREE_BACKUP_ERROR_SIZE);
    close(file.fd);
    if (rc)
        store_import_abort(b.import);
    else
        rc = store_import_finish(b.import, 0);
    return rc ? rc : store_import_install(to->store, b.import, NULL, NULL);
}
