#include "backup/salvage/losses.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

int salvage_losses_add(struct salvage_losses *all, enum salvage_loss_kind kind, const char *path,
                       const char *found_at)
{
    if (all->count == all->room) {
        struct salvage_loss *larger = reallocarray(all->of, 2 * all->room + 16, sizeof *larger);
        if (!larger)
            return -ENOMEM;
        all->of = larger;
        all->room = 2 * all->room + 16;
    }
    const struct salvage_loss loss = {kind, strdup(path), found_at ? strdup(found_at) : NULL};
    if (!loss.path || (found_at && !loss.found_at)) {
        free(loss.path);
        free(loss.found_at);
        return -ENOMEM;
    }
    all->of[all->count++] = loss;
    return 0;
}

static int by_path(const void *first, const void *second)
{
    const struct salvage_loss *a = first, *b = second;
    int order = strcmp(a->path, b->path);
    return order ? order : (int)a->kind - (int)b->kind;
}

void salvage_losses_sort(struct salvage_losses *all)
{
    if (all->count > 0)
        qsort(all->of, all->count, sizeof *all->of, by_path);
}

void salvage_losses_deinit(struct salvage_losses *all)
{
    for (size_t i = 0; i < all->count; i++) {
        free(all->of[i].path);
        free(all->of[i].found_at);
    }
    free(all->of);
    *all = (struct salvage_losses){.count = 0};
}
