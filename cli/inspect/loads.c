#include "cli/inspect/loads.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/escape.h"
#include "base/text/units.h"
#include "cli/inspect/callers.h"
#include "fs/fuse/tables/activity.h"

static double weight_of(const struct load *l)
{
    return l->calls * (double)ACTIVITY_CALL_BYTES + l->bytes_read + l->bytes_written;
}

static double growth(const msgpack_object *before, const msgpack_object *after, const char *key)
{
    uint64_t now = admin_get_u64(after, key, 0), then = before ? admin_get_u64(before, key, 0) : 0;
    return now > then ? (double)(now - then) : 0;
}

/* @before is NULL if the counts began at 0. */
static void add_counts(struct load *l, const msgpack_object *before, const msgpack_object *after,
                       uint64_t ms)
{
    double seconds = (double)(ms ? ms : 1) / 1000;
    l->calls += growth(before, after, "calls") / seconds;
    l->bytes_read += growth(before, after, "bytes_read") / seconds;
    l->bytes_written += growth(before, after, "bytes_written") / seconds;
}

/* ---- hosts ---- */

static const msgpack_object *traffic_of(const msgpack_object *stats, const char *name)
{
    char other[MEMBER_NAME_MAX + 1];
    const msgpack_object_array *all = admin_get_array(stats, "traffic");
    for (uint32_t i = 0; i < all->size; i++)
        if (strcmp(admin_get_text(&all->ptr[i], "name", other, sizeof other, ""), name) == 0)
            return &all->ptr[i];
    return NULL;
}

void loads_read_hosts(struct loads *l, const msgpack_object *before, const msgpack_object *after,
                      const msgpack_object *status)
{
    const msgpack_object_array *members = admin_get_array(status, "members");
    l->host_count = members->size < MEMBERS_MAX ? members->size : MEMBERS_MAX;
    for (uint32_t i = 0; i < l->host_count; i++) {
        struct host_load h = {.is_known = false};
        admin_get_text(&members->ptr[i], "name", h.name, sizeof h.name, "");
        admin_get_text(&members->ptr[i], "host_name", h.host_name, sizeof h.host_name, "");
        const msgpack_object *from = traffic_of(before, h.name), *to = traffic_of(after, h.name);
        if (from && to) {
            uint64_t from_ms = admin_get_u64(from, "uptime_ms", 0);
            uint64_t to_ms = admin_get_u64(to, "uptime_ms", 0);
            if (to_ms == from_ms && strcmp(h.name, l->hosts[i].name) == 0)
                continue;
            h.is_known = to_ms != from_ms;
            if (to_ms < from_ms) /* its daemon has restarted */
                add_counts(&h.load, NULL, to, to_ms);
            else
                add_counts(&h.load, from, to, to_ms - from_ms);
        }
        l->hosts[i] = h;
    }
}

/* ---- programs and files ---- */

struct process {
    uint64_t pid;
    bool is_kernel;
    struct load load;
};

static int by_weight(const void *a, const void *b)
{
    double one = weight_of(&((const struct process *)a)->load);
    double other = weight_of(&((const struct process *)b)->load);
    return (one < other) - (one > other);
}

static void read_programs(struct loads *l, const msgpack_object_array *threads, uint64_t ms)
{
    struct process all[ACTIVITY_ENTRIES];
    uint32_t count = 0;
    for (uint32_t i = 0; i < threads->size && i < ACTIVITY_ENTRIES; i++) {
        uint64_t thread = admin_get_u64(&threads->ptr[i], "thread", 0);
        const struct process p = {.pid = callers_process(thread), .is_kernel = thread == 0};
        uint32_t k = 0;
        while (k < count && (all[k].pid != p.pid || all[k].is_kernel != p.is_kernel))
            k++;
        if (k == count)
            all[count++] = p;
        add_counts(&all[k].load, NULL, &threads->ptr[i], ms);
    }
    qsort(all, count, sizeof *all, by_weight);
    l->program_count = count < LOADS_BUSIEST_MAX ? count : LOADS_BUSIEST_MAX;
    for (uint32_t i = 0; i < l->program_count; i++) {
        char name[LOADS_TEXT_SIZE];
        struct local_load *program = &l->programs[i];
        const char *fallback = all[i].is_kernel ? "(kernel)" : "(exited)";
        *program = (struct local_load){.id = all[i].pid, .load = all[i].load};
        callers_name(program->id, name, sizeof name);
        escape(name[0] ? name : fallback, "", program->name, sizeof program->name);
    }
}

void loads_read_busiest(struct loads *l, const msgpack_object *reply)
{
    char mount[PATH_MAX], path[PATH_MAX];
    const msgpack_object_array *files = admin_get_array(reply, "files");
    uint64_t ms = admin_get_u64(reply, "elapsed_ms", 0);
    admin_get_text(reply, "mount", mount, sizeof mount, "");
    snprintf(l->problem, sizeof l->problem, "%s", ms ? "" : "the counting has just begun");
    read_programs(l, admin_get_array(reply, "threads"), ms);
    l->file_count = files->size < LOADS_BUSIEST_MAX ? files->size : LOADS_BUSIEST_MAX;
    for (uint32_t i = 0; i < l->file_count; i++) {
        const msgpack_object *entry = &files->ptr[i];
        struct local_load *file = &l->files[i];
        *file = (struct local_load){.id = admin_get_u64(entry, "inode", 0)};
        add_counts(&file->load, NULL, entry, ms);
        if (!admin_get_text(entry, "path", file->name, sizeof file->name, "")[0] &&
            callers_find_path(admin_get_u64(entry, "thread", 0), mount, file->id, path))
            escape(path, "", file->name, sizeof file->name);
    }
}

/* ---- text ---- */

static void render_host(FILE *out, const struct host_load *h)
{
    fputs(h->name, out);
    if (h->host_name[0] && strcmp(h->host_name, h->name) != 0)
        fprintf(out, " (%s)", ESCAPED(h->host_name));
}

static void render_file(FILE *out, const struct local_load *file)
{
    if (file->name[0])
        fputs(file->name, out);
    else
        fprintf(out, "inode %" PRIu64, file->id);
}

void loads_render_summary(FILE *out, const struct loads *l)
{
    const struct host_load *busiest = l->hosts;
    for (uint32_t i = 1; i < l->host_count; i++)
        if (weight_of(&l->hosts[i].load) > weight_of(&busiest->load))
            busiest = &l->hosts[i];
    fputs("busiest  ", out);
    if (weight_of(&busiest->load) > 0)
        render_host(out, busiest);
    else
        fputc('-', out);
    if (!l->problem[0] && l->program_count > 0)
        fprintf(out, "; on this host: %s", l->programs[0].name);
    if (!l->problem[0] && l->file_count > 0) {
        fputs(", ", out);
        render_file(out, &l->files[0]);
    }
    fputc('\n', out);
}

static void render_title(FILE *out, const char *title)
{
    fprintf(out, "\n%9s %11s %11s  %s\n", "CALLS/s", "READ/s", "WRITTEN/s", title);
}

static void render_load(FILE *out, const struct load *l)
{
    char read[UNITS_TEXT_SIZE], written[UNITS_TEXT_SIZE];
    if (l)
        fprintf(out, "%9.0f %11s %11s  ", l->calls, units_bytes((uint64_t)l->bytes_read, read),
                units_bytes((uint64_t)l->bytes_written, written));
    else
        fprintf(out, "%9s %11s %11s  ", "-", "-", "-");
}

void loads_render(FILE *out, const struct loads *l)
{
    render_title(out, "HOST");
    for (const struct host_load *h = l->hosts; h < l->hosts + l->host_count; h++) {
        render_load(out, h->is_known ? &h->load : NULL);
        render_host(out, h);
        fputc('\n', out);
    }
    if (l->problem[0]) {
        fprintf(out, "\nprograms and files are not shown: %s\n", ESCAPED(l->problem));
        return;
    }
    render_title(out, "PROGRAM ON THIS HOST");
    for (const struct local_load *p = l->programs; p < l->programs + l->program_count; p++) {
        render_load(out, &p->load);
        fputs(p->name, out);
        if (p->id)
            fprintf(out, " (PID %" PRIu64 ")", p->id);
        fputc('\n', out);
    }
    render_title(out, "FILE ON THIS HOST");
    for (const struct local_load *f = l->files; f < l->files + l->file_count; f++) {
        render_load(out, &f->load);
        render_file(out, f);
        fputc('\n', out);
    }
}

/* ---- JSON ---- */

static void pack_rate(struct buffer *b, const char *key, double rate, bool is_known)
{
    pack_text(b, key);
    if (is_known)
        pack_double(b, rate);
    else
        pack_nil(b);
}

static void pack_load(struct buffer *b, const struct load *l, bool is_known)
{
    pack_rate(b, "calls_per_s", l->calls, is_known);
    pack_rate(b, "bytes_read_per_s", l->bytes_read, is_known);
    pack_rate(b, "bytes_written_per_s", l->bytes_written, is_known);
}

void loads_pack(struct buffer *b, const struct loads *l)
{
    size_t array = pack_begin(b, "hosts");
    for (const struct host_load *h = l->hosts; h < l->hosts + l->host_count; h++) {
        size_t map = pack_begin(b, NULL);
        pack_key_text(b, "name", h->name);
        pack_key_text(b, "host_name", h->host_name[0] ? h->host_name : NULL);
        pack_load(b, &h->load, h->is_known);
        pack_end_map(b, map);
    }
    pack_end_array(b, array);
    if (l->problem[0]) {
        pack_key_text(b, "programs", NULL);
        pack_key_text(b, "files", NULL);
        return;
    }
    array = pack_begin(b, "programs");
    for (const struct local_load *p = l->programs; p < l->programs + l->program_count; p++) {
        size_t map = pack_begin(b, NULL);
        pack_key_u64(b, "pid", p->id);
        pack_key_text(b, "command", p->name);
        pack_load(b, &p->load, true);
        pack_end_map(b, map);
    }
    pack_end_array(b, array);
    array = pack_begin(b, "files");
    for (const struct local_load *f = l->files; f < l->files + l->file_count; f++) {
        size_t map = pack_begin(b, NULL);
        pack_key_u64(b, "inode", f->id);
        pack_key_text(b, "path", f->name[0] ? f->name : NULL);
        pack_load(b, &f->load, true);
        pack_end_map(b, map);
    }
    pack_end_array(b, array);
}
