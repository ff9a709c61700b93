#include "node/integrity/scrub_position.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/note.h"
#include "fs/store/records/state.h"

enum { TEXT_SIZE = 2 * SCRUB_KEY_SIZE_MAX + 256 };

static const char file_name[] = "scrub";

static bool parse_number(const char *text, uint64_t *number)
{
    char *end = NULL;
    if (text)
        *number = strtoull(text, &end, 10);
    return text && end > text && *end == '\0';
}

static bool parse_key(const char *hex, struct scrub *scrub)
{
    size_t digits = hex ? strspn(hex, "0123456789abcdef") : 0;
    if (!hex || hex[digits] != '\0' || digits % 2 != 0 || digits / 2 > sizeof scrub->key)
        return false;
    for (; *hex; hex += 2)
        scrub->key[scrub->key_size++] = (uint8_t)strtoul((char[]){hex[0], hex[1], 0}, NULL, 16);
    return true;
}

bool scrub_position_load(const char *state_dir, struct scrub *scrub)
{
    char text[TEXT_SIZE], *rest = text;
    struct scrub saved = {0};
    uint64_t db = 0;
    bool is_valid = note_read(state_dir, file_name, text, sizeof text) == 0 &&
                    parse_number(note_next(&rest, "db="), &db) && db > 0 && db < DB_COUNT &&
                    parse_number(note_next(&rest, "bytes="), &saved.bytes) &&
                    parse_number(note_next(&rest, "records="), &saved.records) &&
                    parse_key(note_next(&rest, "key="), &saved);
    saved.db = (uint32_t)db;
    *scrub = is_valid ? saved : (struct scrub){0};
    return is_valid;
}

int scrub_position_save(const char *state_dir, const struct scrub *scrub)
{
    char text[TEXT_SIZE];
    size_t size =
        (size_t)snprintf(text, sizeof text,
                         "db=%" PRIu32 "\nbytes=%" PRIu64 "\nrecords=%" PRIu64 "\nkey=", scrub->db,
                         scrub->bytes, scrub->records);
    for (uint32_t i = 0; i < scrub->key_size; i++)
        size += (size_t)snprintf(text + size, sizeof text - size, "%02x", scrub->key[i]);
    snprintf(text + size, sizeof text - size, "\n");
    return note_write(state_dir, file_name, text);
}

int scrub_position_remove(const char *state_dir)
{
    return note_remove(state_dir, file_name);
}
