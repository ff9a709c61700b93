#include "node/state/predecessor.h"

#include <inttypes.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/disk.h"
#include "base/limits.h"
#include "base/note.h"
#include "node/state/keyfile.h"

enum { TEXT_SIZE = 192 + KEYFILE_SIZE_MAX };

static const char file_name[] = "predecessor";

struct boot {
    char id[40]; /* "": unknown */
    uint64_t uptime_ms;
};

static struct boot read_boot(void)
{
    struct boot boot = {0};
    char uptime[64] = "";
    size_t size = 0;
    if (disk_read_all("/proc/sys/kernel/random/boot_id", boot.id, sizeof boot.id - 1, &size) < 0 ||
        disk_read_all("/proc/uptime", uptime, sizeof uptime - 1, &size) < 0)
        return (struct boot){0};
    boot.id[strcspn(boot.id, "\n")] = '\0';
    boot.uptime_ms = (uint64_t)(strtod(uptime, NULL) * 1000);
    return boot;
}

static void parse_times(const char *line, struct predecessor_cluster *p)
{
    char *at = NULL;
    p->recovered_ms = strtoull(line, &at, 10);
    p->last_change_ms = strtoull(at, &at, 10);
    uint64_t uptime_ms = strtoull(at, &at, 10);
    uint64_t wall_ms = clock_wall_ns() / NS_PER_MS;
    struct boot boot = read_boot();
    if (boot.id[0] && strcmp(at + strspn(at, " "), boot.id) == 0 && boot.uptime_ms >= uptime_ms)
        p->age_ms = boot.uptime_ms - uptime_ms;
    else
        p->age_ms = wall_ms > p->recovered_ms ? wall_ms - p->recovered_ms : 0;
}

int predecessor_write(const char *state_dir, uint64_t cluster_id, uint64_t last_change_ms)
{
    char text[TEXT_SIZE];
    struct boot boot = read_boot();
    uint64_t wall_ms = clock_wall_ns() / NS_PER_MS;
    int size =
        snprintf(text, sizeof text,
                 "cluster_id=%016" PRIx64 "\nrecovered=%" PRIu64 " %" PRIu64 " %" PRIu64 " %s\n",
                 cluster_id, wall_ms, last_change_ms, boot.uptime_ms, boot.id);
    bool has_keys = note_read(state_dir, "keys", text + size, KEYFILE_SIZE_MAX) == 0;
    int rc = has_keys ? note_write(state_dir, file_name, text) : 0;
    OPENSSL_cleanse(text, sizeof text);
    return rc;
}

void predecessor_read(const char *state_dir, struct predecessor_cluster *p)
{
    char text[TEXT_SIZE], *rest = text;
    bool is_read = note_read(state_dir, file_name, text, sizeof text) == 0;
    const char *id = is_read ? note_next(&rest, "cluster_id=") : NULL;
    const char *time = id ? note_next(&rest, "recovered=") : NULL;
    if (time && keyfile_parse_file(rest, &p->keys) == 0) {
        p->cluster_id = strtoull(id, NULL, 16);
        parse_times(time, p);
    } else {
        *p = (struct predecessor_cluster){0};
    }
    OPENSSL_cleanse(text, sizeof text);
}
