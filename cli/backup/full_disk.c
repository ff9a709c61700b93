#include "cli/backup/full_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/disk.h"
#include "base/disk_space.h"
#include "base/note.h"

enum { SECTOR_BYTES = 512 };

static int overwrite(const char *dir, const char *name, const void *bytes, size_t size)
{
    (void)dir;
    int fd = open(name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rc = disk_append(fd, name, bytes, size);
    if (rc == 0)
        rc = disk_sync(fd, name);
    close(fd);
    return rc;
}

/* The padding avoids a truncation, before which a killed process would leave a corrupt file. */
static int overwrite_padded(const char *name, const char *text, size_t file_size)
{
    size_t size = strlen(text), padded = MAX(size + NOTE_CHECK_SIZE, file_size) - NOTE_CHECK_SIZE;
    char *copy = calloc(padded + 1, 1);
    if (!copy)
        return -ENOMEM;
    memset(stpcpy(copy, text), '\n', padded - size);
    int rc = note_put(".", name, copy, overwrite);
    free(copy);
    return rc;
}

int full_disk_write_note(const char *name, const char *text)
{
    struct stat file;
    int rc = note_write(".", name, text);
    if (!disk_space_ran_out(rc) || stat(name, &file) < 0)
        return rc;
    size_t size = (size_t)file.st_size;
    bool needs_block = strlen(text) + NOTE_CHECK_SIZE > howmany(size, SECTOR_BYTES) * SECTOR_BYTES;
    return needs_block ? rc : overwrite_padded(name, text, size);
}
