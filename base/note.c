#include "base/note.h"

#include <errno.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/anchor.h"
#include "base/fault.h"
#include "base/disk.h"

static void write_check(const char *text, size_t size, char check[NOTE_CHECK_SIZE + 1])
{
    snprintf(check, NOTE_CHECK_SIZE + 1, "check=%016llx\n",
             (unsigned long long)XXH3_64bits(text, size));
}

int note_put(const char *state_dir, const char *name, const char *text,
             int (*how)(const char *dir, const char *name, const void *bytes, size_t size))
{
    size_t size = strlen(text);
    char *whole = malloc(size + NOTE_CHECK_SIZE + 1);
    if (!whole)
        return -ENOMEM;
    memcpy(whole, text, size);
    write_check(text, size, whole + size);
    int rc = how(state_dir, name, whole, size + NOTE_CHECK_SIZE);
    free(whole);
    return rc;
}

int note_write(const char *state_dir, const char *name, const char *text)
{
    return note_put(state_dir, name, text, disk_replace);
}

int note_exchange(const char *state_dir, const char *name, const char *text)
{
    return note_put(state_dir, name, text, disk_exchange);
}

int note_make(const char *state_dir, const char *name, const char *text)
{
    return note_put(state_dir, name, text, disk_make);
}

int note_read(const char *state_dir, const char *name, char *text, size_t room)
{
    char path[PATH_MAX], check[NOTE_CHECK_SIZE + 1];
    size_t size;
    if (snprintf(path, sizeof path, "%s/%s", state_dir, name) >= (int)sizeof path)
        return -ENAMETOOLONG;
    int rc = disk_read_all(path, text, room, &size);
    if (rc < 0)
        return rc == -EFBIG ? -EBADMSG : rc;
    if (size < NOTE_CHECK_SIZE)
        return -EBADMSG;
    size -= NOTE_CHECK_SIZE;
    write_check(text, size, check);
    if (memcmp(text + size, check, NOTE_CHECK_SIZE) != 0)
        return -EBADMSG;
    text[size] = '\0';
    return strlen(text) == size ? 0 : -EBADMSG;
}

const char *note_next(char **text, const char *key)
{
    char *line = strsep(text, "\n");
    size_t size = strlen(key);
    return line && *text && strncmp(line, key, size) == 0 ? line + size : NULL;
}

int note_remove(const char *state_dir, const char *name)
{
    char path[PATH_MAX];
    if (snprintf(path, sizeof path, "%s/%s", state_dir, name) >= (int)sizeof path)
        return -ENAMETOOLONG;
    int rc = FAULT_STEP("remove", path);
    if (rc < 0)
        return rc;
    if (unlink(ANCHORED(path)) < 0)
        return errno == ENOENT ? 0 : -errno;
    return disk_sync_dir(state_dir);
}
