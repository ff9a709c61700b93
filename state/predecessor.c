#include "state/predecessor.h"

#include <inttypes.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/note.h"
#include "state/keyfile.h"

enum { TEXT_SIZE = 96 + KEYFILE_SIZE_MAX };

static const char file_name[] = "predecessor";

int predecessor_write(const char *state_dir, uint64_t cluster_id, uint64_t recovered_ms)
{
    char text[TEXT_SIZE];
    int size = snprintf(text, sizeof text, "cluster_id=%016" PRIx64 "\nrecovered=%" PRIu64 "\n",
                        cluster_id, recovered_ms);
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
        p->recovered_ms = strtoull(time, NULL, 10);
    } else {
        *p = (struct predecessor_cluster){0};
    }
    OPENSSL_cleanse(text, sizeof text);
}
