/* rpc/render/lock_table.c: the output of `paxfs locks`. */
#include "rpc/render/internal.h"

#include <inttypes.h>

static void render_lock(FILE *out, const msgpack_object *l)
{
    char state[TEXT_ROOM], kind[TEXT_ROOM], host[TEXT_ROOM], unit[TEXT_ROOM], end[24] = "end";
    uint64_t last = admin_get_u64(l, "end", UINT64_MAX);
    if (last != UINT64_MAX)
        snprintf(end, sizeof end, "%" PRIu64, last);
    fprintf(out,
            "%10" PRIu64 "  %-8s %-6s %-5s %12" PRIu64 " %12s  %-10s %8" PRIu64 " %8" PRIu64
            " s %10" PRIu64 "  %s\n",
            admin_get_u64(l, "inode", 0), text_of(l, "state", state), text_of(l, "kind", kind),
            admin_get_bool(l, "exclusive", false) ? "write" : "read", admin_get_u64(l, "start", 0),
            end, text_of(l, "host", host), admin_get_u64(l, "pid", 0),
            admin_get_u64(l, "since_s", 0), admin_get_u64(l, "slot", 0),
            admin_get_text(l, "unit", unit, sizeof unit, "-"));
}

void render_locks(FILE *out, const msgpack_object *result)
{
    const msgpack_object_array *locks = array_of(result, "locks");
    if (!locks || locks->size == 0) {
        fputs("no locks are held\n", out);
        return;
    }
    fprintf(out, "%10s  %-8s %-6s %-5s %12s %12s  %-10s %8s %10s %10s  %s\n", "INODE", "STATE",
            "KIND", "FOR", "FROM BYTE", "TO BYTE", "HOST", "PID", "SINCE", "SLOT", "UNIT");
    for (uint32_t i = 0; i < locks->size; i++)
        render_lock(out, &locks->ptr[i]);
    fputs("to find the path of an inode: find MNT -inum INODE\n", out);
}
