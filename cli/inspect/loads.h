/* cli/inspect/loads.h: the tables of hosts, programs and files in `paxfs top`. */
#ifndef CLI_INSPECT_LOADS_H
#define CLI_INSPECT_LOADS_H

#include <limits.h>

#include "base/limits.h"
#include "rpc/admin.h"

enum { LOADS_BUSIEST_MAX = 5, LOADS_TEXT_SIZE = 256, LOADS_KEYS = 3 };

/* Per second. */
struct load {
    double calls, bytes_read, bytes_written;
};

struct host_load {
    char name[MEMBER_NAME_MAX + 1], host_name[LOADS_TEXT_SIZE];
    bool is_known;
    struct load load;
};

struct local_load {
    uint64_t id;         /* a process ID or an inode number; 0: not a single process */
    char name[PATH_MAX]; /* escaped; "": the file's path was not found */
    struct load load;
};

/* Start with zeroes. */
struct loads {
    uint32_t host_count, program_count, file_count;
    struct host_load hosts[MEMBERS_MAX];
    struct local_load programs[LOADS_BUSIEST_MAX], files[LOADS_BUSIEST_MAX];
    char problem[LOADS_TEXT_SIZE]; /* why the programs and files are unknown, or "" */
};

/* Reads two replies to `stats`. A host that has sent no report between them keeps its rates. */
void loads_read_hosts(struct loads *l, const msgpack_object *before, const msgpack_object *after,
                      const msgpack_object *status);
/* Reads a reply to `busiest` (node/report/busiest.h). */
void loads_read_busiest(struct loads *l, const msgpack_object *reply);

/* Prints one line with the busiest of each table, because a small terminal hides the tables. */
void loads_render_summary(FILE *out, const struct loads *l);
void loads_render(FILE *out, const struct loads *l);
/* Packs LOADS_KEYS pairs of a map. */
void loads_pack(struct buffer *b, const struct loads *l);

#endif
