#include "cli/volume/output.h"

#include <string.h>

#include "base/escape.h"
#include "base/text/advice.h"
#include "base/text/units.h"

void volume_output_pack(struct buffer *b, const struct volume_info *info, enum volume_listing kind)
{
    const struct volume_options *o = &info->options;
    pack_key_text(b, "name", info->name);
    pack_key_text(b, "id", info->id);
    pack_key_name(b, "path", info->path);
    pack_key_text(b, "problem", info->problem[0] ? info->problem : NULL);
    pack_key_u64(b, "created_s", info->created_s);
    if (o->size_bytes)
        pack_key_u64(b, "size_bytes", o->size_bytes);
    else
        pack_key_text(b, "size_bytes", NULL);
    pack_key_u64(b, "used_bytes", info->space.used_bytes);
    pack_key_u64(b, "used_inodes", info->space.used_inodes);
    pack_key_text(b, "access", volume_access_name(o));
    pack_key_bool(b, "exclusive", o->is_exclusive);
    if (kind == LISTING_SNAPSHOTS) {
        pack_key_text(b, "snapshot", info->snapshot);
        return;
    }
    if (kind == LISTING_REMOVED)
        pack_key_u64(b, "removed_s", info->removed_s);
    pack_key_text(b, "from", o->from[0] ? o->from : NULL);
    pack_key_bool(b, "restoring", info->is_restoring);
    pack_key_text(b, "writer", info->writer[0] ? info->writer : NULL);
    pack_key_u64(b, "users", info->user_count);
    size_t hosts = pack_begin(b, "hosts");
    for (uint32_t i = 0; i < info->host_count; i++)
        pack_name(b, info->hosts[i]);
    pack_end_array(b, hosts);
    size_t barred = pack_begin(b, "barred");
    for (uint32_t i = 0; i < info->barred.count; i++)
        pack_name(b, info->barred.names[i]);
    pack_end_array(b, barred);
}

static void print_use(const struct volume_info *info)
{
    bool is_exclusive = info->options.is_exclusive || info->writer[0];
    printf("%-9s  %s", is_exclusive ? "exclusive" : volume_access_name(&info->options),
           info->host_count ? "" : "-");
    for (uint32_t i = 0; i < info->host_count; i++)
        printf("%s%s%s", i ? ", " : "", ESCAPED(info->hosts[i]),
               is_exclusive && strcmp(info->hosts[i], info->writer) != 0 ? " (read-only)" : "");
    for (uint32_t i = 0; i < info->barred.count; i++)
        printf(" (%s is barred)", ESCAPED(info->barred.names[i]));
    puts(info->is_restoring ? " (unfinished restore)" : "");
}

static int format_name(const struct volume_info *info, char name[VOLUME_SOURCE_MAX + 1])
{
    return snprintf(name, VOLUME_SOURCE_MAX + 1, "%s%s%s", info->name, info->snapshot[0] ? "@" : "",
                    info->snapshot);
}

void volume_output_table(const struct volume_list *list, enum volume_listing kind)
{
    static const struct {
        const char *none, *columns;
    } texts[] = {
        [LISTING_VOLUMES] = {"no volumes", "ACCESS     HOSTS"},
        [LISTING_REMOVED] = {"no removed volumes", "ID                REMOVED"},
        [LISTING_SNAPSHOTS] = {"no volume snapshots", "CREATED"},
    };
    char name[VOLUME_SOURCE_MAX + 1], text[UNITS_TEXT_SIZE], used[UNITS_TEXT_SIZE];
    int width = (int)strlen("NAME");
    for (size_t i = 0; i < list->count; i++) {
        int size = format_name(&list->items[i], name);
        width = size > width ? size : width;
    }
    if (list->count == 0)
        puts(texts[kind].none);
    else
        printf("%-*s %10s %10s  %s\n", width, "NAME", "SIZE", "USED", texts[kind].columns);
    for (size_t i = 0; i < list->count; i++) {
        const struct volume_info *info = &list->items[i];
        uint64_t size = info->options.size_bytes;
        format_name(info, name);
        printf("%-*s %10s %10s  ", width, name, size ? units_bytes(size, text) : "-",
               info->problem[0] ? "damaged" : units_bytes(info->space.used_bytes, used));
        if (kind == LISTING_VOLUMES)
            print_use(info);
        else if (kind == LISTING_REMOVED)
            printf("%s  %s\n", info->id, units_time(info->removed_s, text));
        else
            puts(units_time(info->created_s, text));
    }
    fflush(stdout);
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].problem[0])
            fprintf(stderr, "paxfs: warning: %s\n", list->items[i].problem);
}
