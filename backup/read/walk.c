#include "backup/read/walk.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A directory whose entries are being visited. */
struct frame {
    struct frame *parent;
    struct walk_entry entry;
    char **names;
    size_t count, room, next;
    int rc; /* of add_name() */
    char path[];
};

static bool is_dots(const char *name, size_t size)
{
    return size <= 2 && strspn(name, ".") >= size;
}

int walk_find(struct store_reader *r, const char *path, struct fs_attr *attr, char *found)
{
    char *end = found;
    *end = '\0';
    int rc = store_getattr(r, FS_ROOT_INO, attr);
    while (rc == 0 && *(path += strspn(path, "/"))) {
        size_t size = strcspn(path, "/");
        if (!S_ISDIR(attr->mode))
            return S_ISLNK(attr->mode) ? -ELOOP : -ENOTDIR;
        rc = store_lookup(r, attr->ino, path, size, attr);
        if (!is_dots(path, size)) {
            *end++ = '/';
            end = mempcpy(end, path, size);
        } else if (size == 2 && end > found) {
            end = strrchr(found, '/');
        }
        *end = '\0';
        path += size;
    }
    return rc;
}

static int add_name(void *frame, const struct store_dirent *entry)
{
    struct frame *f = frame;
    if (is_dots(entry->name, entry->name_size))
        return 0;
    if (strcspn(entry->name, "/") != entry->name_size)
        return f->rc = -EBADMSG;
    if (f->count == f->room) {
        char **larger = reallocarray(f->names, 2 * f->room + 16, sizeof(char *));
        if (!larger)
            return f->rc = -ENOMEM;
        f->names = larger;
        f->room = 2 * f->room + 16;
    }
    f->names[f->count] = strdup(entry->name);
    if (!f->names[f->count])
        return f->rc = -ENOMEM;
    f->count++;
    return 0;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static int read_names(struct store_reader *r, struct frame *f)
{
    int rc = store_readdir(r, f->entry.attr.ino, 0, add_name, f);
    if (f->count > 0)
        qsort(f->names, f->count, sizeof(char *), by_name);
    return f->rc < 0 ? f->rc : rc;
}

/* Visits @name in the directory *@top, or the path @name if there is none. If the visitor enters
 * it, it becomes *@top. */
static int visit(struct store_reader *r, const struct walk_visitor *v, struct frame **top,
                 const struct fs_attr *attr, const char *name)
{
    struct frame *parent = *top;
    size_t size = (parent ? strlen(parent->path) : 0) + strlen(name) + 2;
    struct frame *f = calloc(1, sizeof *f + size);
    if (!f)
        return -ENOMEM;
    snprintf(f->path, size, "%s%s%s", parent ? parent->path : "", parent ? "/" : "", name);
    f->parent = parent;
    f->entry = (struct walk_entry){
        .attr = *attr,
        .name = f->path[0] ? strrchr(f->path, '/') + 1 : "",
        .path = f->path,
        .depth = parent ? parent->entry.depth + 1 : 0,
        .parent_fd = parent ? parent->entry.fd : -1,
        .fd = -1,
    };
    if (!v->enter(v->context, &f->entry)) {
        free(f);
        return 0;
    }
    *top = f;
    return read_names(r, f);
}

static int visit_next(struct store_reader *r, const struct walk_visitor *v, struct frame **top)
{
    struct fs_attr attr;
    const char *name = (*top)->names[(*top)->next++];
    int rc = store_lookup(r, (*top)->entry.attr.ino, name, strlen(name), &attr);
    for (const struct frame *f = *top; rc == 0 && S_ISDIR(attr.mode) && f; f = f->parent)
        if (f->entry.attr.ino == attr.ino)
            rc = -EBADMSG; /* a directory contains itself */
    return rc < 0 ? rc : visit(r, v, top, &attr, name);
}

/* Returns the parent. */
static struct frame *leave(const struct walk_visitor *v, struct frame *f)
{
    struct frame *parent = f->parent;
    if (v->leave)
        v->leave(v->context, &f->entry);
    for (size_t i = 0; i < f->count; i++)
        free(f->names[i]);
    free(f->names);
    free(f);
    return parent;
}

int walk_tree(struct store_reader *r, const struct fs_attr *attr, const char *found,
              const struct walk_visitor *visitor)
{
    struct frame *top = NULL;
    int rc = visit(r, visitor, &top, attr, found);
    while (top) {
        if (rc == 0 && top->next < top->count)
            rc = visit_next(r, visitor, &top);
        else
            top = leave(visitor, top);
    }
    return rc;
}
