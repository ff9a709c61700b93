#include "cli/inspect/render_waits.h"

#include <inttypes.h>
#include <limits.h>

#include "base/limits.h"
#include "rpc/admin.h"

#define TEXT_ROOM 640

static const char *age_text(uint64_t ms, char out[TEXT_ROOM])
{
    if (ms < 10000)
        snprintf(out, TEXT_ROOM, "%" PRIu64 ".%" PRIu64 " s", ms / 1000, ms / 100 % 10);
    else if (ms < 7200000)
        snprintf(out, TEXT_ROOM, "%" PRIu64 " s", ms / 1000);
    else
        snprintf(out, TEXT_ROOM, "%" PRIu64 " h", ms / 3600000);
    return out;
}

/* The kernel splits a large read or write into several requests. */
static bool is_same_call(const msgpack_object *a, const msgpack_object *b)
{
    static const char *const keys[] = {"pid", "inode", "operation", "path", "waits_for"};
    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        const msgpack_object *x = admin_get(a, keys[i]), *y = admin_get(b, keys[i]);
        if (!x || !y || !msgpack_object_equal(*x, *y))
            return false;
    }
    return true;
}

/* Returns the number of requests that share the row of @index, or 0 if it is not their first. */
static uint32_t count_requests(const msgpack_object_array *waits, uint32_t index)
{
    uint32_t count = 1;
    for (uint32_t i = 0; i < waits->size; i++) {
        if (i == index || !is_same_call(&waits->ptr[i], &waits->ptr[index]))
            continue;
        if (i < index)
            return 0;
        count++;
    }
    return count;
}

static void render_wait(FILE *out, const msgpack_object *wait, uint32_t requests)
{
    char age[TEXT_ROOM], command[TEXT_ROOM], operation[TEXT_ROOM], cause[TEXT_ROOM];
    char path[PATH_MAX + 4];
    uint64_t pid = admin_get_u64(wait, "pid", 0);
    if (!admin_get_text(wait, "path", path, sizeof path, "")[0])
        snprintf(path, sizeof path, "inode %" PRIu64, admin_get_u64(wait, "inode", 0));
    admin_get_text(wait, "command", command, sizeof command, "");
    fprintf(out, "%7s %8" PRIu64 "  %-15s %-11s %-24s %s",
            age_text(admin_get_u64(wait, "age_ms", 0), age), pid, command[0] ? command : "-",
            admin_get_text(wait, "operation", operation, sizeof operation, "-"), path,
            admin_get_text(wait, "waits_for", cause, sizeof cause, "-"));
    fprintf(out, requests > 1 ? " (%u requests)\n" : "\n", requests);
}

void render_waits(FILE *out, const msgpack_object *answer)
{
    char mount[PATH_MAX];
    const msgpack_object_array *waits = admin_get_array(answer, "waits");
    uint64_t count = admin_get_u64(answer, "count", waits->size);
    if (!admin_get_text(answer, "mount", mount, sizeof mount, "")[0]) {
        fputs("not mounted: no calls are waiting\n", out);
        return;
    }
    if (waits->size == 0) {
        fprintf(out, "no calls are waiting on %s\n", mount);
        return;
    }
    fprintf(out, "%7s %8s  %-15s %-11s %-24s %s\n", "AGE", "PID", "COMMAND", "OPERATION",
            "PATH BELOW THE MOUNT", "WAITS FOR");
    for (uint32_t i = 0; i < waits->size; i++) {
        uint32_t requests = count_requests(waits, i);
        if (requests > 0)
            render_wait(out, &waits->ptr[i], requests);
    }
    if (count > waits->size)
        fprintf(out, "... and %" PRIu64 " more\n", count - waits->size);
}
