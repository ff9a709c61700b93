#include "node/report/pseudo.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "node/locks/locks.h"
#include "rpc/render/render.h"
#include "node/report/routes.h"
#include "node/report/status.h"
#include "node/integrity/digests.h"

static const char readme[] =
    "This directory shows the state of this host and of the cluster. Its files are read-only and "
    "are\n"
    "generated locally when they are opened, so they can be read without a quorum. The directory "
    "is\n"
    "hidden from listings; use ls .paxfs to list it.\n\n"
    "  status       health, problems and remedies, as printed by paxfs status\n"
    "  status.json  the status in more detail, as JSON\n"
    "  metrics      metrics in the Prometheus text format\n"
    "  members      the members of the cluster and their roles\n"
    "  slot         the number of the last log slot that this host has applied\n"
    "  digest       a slot number and the digest of all files at that slot; hosts at the same "
    "slot\n"
    "               have the same digest\n"
    "  locks        the owners and waiters of all file locks in the cluster\n\n"
    "Snapshots are in the directory snapshots, which is not listed here; use ls .paxfs/snapshots.\n\n"
    "The directory stale, which is not listed either, is a read-only view of this host's copy of\n"
    "all files. It needs no quorum, and MAY BE OUTDATED: it has only the changes up to the number\n"
    "in the file slot.\n\n"
    "For any file, getfattr -n paxfs.slot FILE prints the log slot of its last change, and\n"
    "getfattr -n paxfs.author FILE prints the host that made the change.\n"
    "See also: man 7 paxfs\n";

/* ---- from the frontend ---- */

void pseudo_init(struct pseudo *p, struct sources *s)
{
    p->sources = s;
    queue_init(&p->asked, SIZE_MAX, SIZE_MAX); /* no bound: as many as callers that wait */
}

void pseudo_describe(struct pseudo *p, struct pseudo_text *t)
{
    if (queue_push(&p->asked, &t->item, 0) < 0)
        t->complete(t, NULL, 0);
    else
        host_wake(p->sources->host);
}

/* ---- loop ---- */

static void write_packed(FILE *out, const struct buffer *packed,
                         void (*render)(FILE *out, const msgpack_object *value))
{
    msgpack_unpacked value;
    msgpack_unpacked_init(&value);
    if (msgpack_unpack_next(&value, (const char *)packed->bytes, packed->size, NULL) ==
        MSGPACK_UNPACK_SUCCESS)
        render(out, &value.data);
    msgpack_unpacked_destroy(&value);
}

static void write_status(const struct sources *s, FILE *out,
                         void (*render)(FILE *out, const msgpack_object *value))
{
    struct buffer b = {0};
    status_pack(s, &b);
    write_packed(out, &b, render);
    buffer_deinit(&b);
}

/* Writes the text that HTTP has at @path. */
static void write_route(struct sources *s, FILE *out, const char *path)
{
    const struct route *route = route_find(path);
    ASSERT(route);
    route->answer(s, out);
}

static void write_locks(const struct host *h, FILE *out)
{
    struct buffer b = {0};
    int rc = locks_pack(h, &b);
    if (rc < 0)
        fprintf(out, "cannot read the lock table: %s\n", strerror(-rc));
    else
        write_packed(out, &b, render_locks);
    buffer_deinit(&b);
}

static void write_digest(const struct host *h, FILE *out)
{
    struct store_digest d;
    int rc = digests_now(h, &d);
    if (rc < 0)
        fprintf(out, "cannot read the digest: %s\n", strerror(-rc));
    else
        fprintf(out, "%" PRIu64 " %016" PRIx64 "%016" PRIx64 "\n", d.slot, d.digest[0],
                d.digest[1]);
}

static void write_text(struct sources *s, enum pseudo_file file, FILE *out)
{
    switch (file) {
    case PSEUDO_README:
        fputs(readme, out);
        break;
    case PSEUDO_STATUS:
        write_status(s, out, render_status);
        break;
    case PSEUDO_STATUS_JSON:
        write_route(s, out, "/status.json");
        break;
    case PSEUDO_METRICS:
        write_route(s, out, "/metrics");
        break;
    case PSEUDO_MEMBERS:
        write_status(s, out, render_membership);
        break;
    case PSEUDO_SLOT:
        fprintf(out, "%" PRIu64 "\n", store_applied(s->host->store));
        break;
    case PSEUDO_DIGEST:
        write_digest(s->host, out);
        break;
    case PSEUDO_LOCKS:
        write_locks(s->host, out);
        break;
    case PSEUDO_FILES:
        break;
    }
}

struct text {
    char *bytes; /* NULL: not made yet, or no memory */
    size_t size;
};

static void make(struct sources *s, enum pseudo_file file, struct text *text)
{
    FILE *out = open_memstream(&text->bytes, &text->size);
    if (!out)
        return;
    write_text(s, file, out);
    bool is_whole = !ferror(out);
    if (fclose(out) == 0 && is_whole)
        return;
    free(text->bytes);
    *text = (struct text){0};
}

void pseudo_drain(struct pseudo *p)
{
    struct text texts[PSEUDO_FILES] = {0};
    struct queue_item *item = queue_take_all(&p->asked);
    if (item)
        host_apply_decided(p->sources->host);
    while (item) {
        struct pseudo_text *t = container_of(item, struct pseudo_text, item);
        item = item->next;
        struct text *text = &texts[t->file];
        if (!text->bytes)
            make(p->sources, t->file, text);
        char *copy = text->bytes ? malloc(text->size + 1) : NULL;
        if (copy)
            memcpy(copy, text->bytes, text->size);
        t->complete(t, copy, text->size);
    }
    for (size_t i = 0; i < PSEUDO_FILES; i++)
        free(texts[i].bytes);
}
