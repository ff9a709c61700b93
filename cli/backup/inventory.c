#include "cli/backup/inventory.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/note.h"
#include "cli/backup/full_disk.h"

#define ID_KEY   "id="
#define FILE_KEY "file="

int inventory_read(const struct backup_dir *d, struct inventory *list)
{
    struct stat file;
    *list = (struct inventory){.count = 0};
    if (stat(INVENTORY_FILE, &file) < 0)
        return -errno;
    size_t room = (size_t)file.st_size + 1;
    char *rest = list->text = malloc(room);
    list->names = calloc(room / strlen(FILE_KEY) + 1, sizeof *list->names);
    if (!list->text || !list->names)
        return -ENOMEM;
    int rc = note_read(".", INVENTORY_FILE, list->text, room);
    if (rc < 0)
        return rc;
    const char *id = note_next(&rest, ID_KEY);
    if (!id || strcmp(id, d->id) != 0)
        return -ENOENT;
    for (const char *name; (name = note_next(&rest, FILE_KEY));)
        list->names[list->count++] = name;
    return 0;
}

void inventory_free(struct inventory *list)
{
    free(list->text);
    free(list->names);
}

int inventory_write(const struct backup_dir *d, const struct backup_entry *all, size_t count)
{
    size_t room = (count + 1) * (sizeof FILE_KEY + BACKUP_NAME_SIZE);
    char *text = malloc(room);
    if (!text)
        return -ENOMEM;
    size_t size = (size_t)snprintf(text, room, ID_KEY "%s\n", d->id);
    for (size_t i = 0; i < count; i++)
        size += (size_t)snprintf(text + size, room - size, FILE_KEY "%s\n", all[i].name);
    int rc = full_disk_write_note(INVENTORY_FILE, text);
    free(text);
    return rc;
}
