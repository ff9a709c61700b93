#include "node/state/lock_fence.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/note.h"

#define NOTE "lock-fence"

static const char *const names[] = {[LOCK_FENCE_SERVICE] = "service",
                                    [LOCK_FENCE_HOST] = "host",
                                    [LOCK_FENCE_DESCRIPTOR] = "descriptor"};

static int parse(const char *name)
{
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        if (strcmp(name, names[i]) == 0)
            return (int)i;
    }
    return -EINVAL;
}

const char *lock_fence_name(enum lock_fence scope)
{
    return names[scope];
}

int lock_fence_save(const char *state_dir, const char *name)
{
    char text[16];
    if (parse(name) < 0)
        return -EINVAL;
    snprintf(text, sizeof text, "%s\n", name);
    return note_write(state_dir, NOTE, text);
}

enum lock_fence lock_fence_load(const char *state_dir)
{
    char text[64];
    int rc = note_read(state_dir, NOTE, text, sizeof text);
    if (rc < 0)
        return rc == -ENOENT ? LOCK_FENCE_SERVICE : LOCK_FENCE_HOST;
    text[strcspn(text, "\n")] = '\0';
    rc = parse(text);
    return rc < 0 ? LOCK_FENCE_HOST : (enum lock_fence)rc;
}
