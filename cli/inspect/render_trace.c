#include "cli/inspect/render_trace.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/limits.h"
#include "rpc/admin.h"

enum {
    TEXT_ROOM = 128,
    COLUMN = 10,                    /* characters between two hosts' lines */
    MOMENTS_MAX = 12 * MEMBERS_MAX, /* a host has 8 points, and sends one vote */
    NOBODY = MEMBERS_MAX,
};

/* Steps of a slot on a host, in the order in which they can happen. */
static const struct point {
    const char *key, *title; /* title NULL: not in the table */
    const char *text;        /* of the diagram */
    const char *message;     /* the message that brings it, if one does */
    const char *brought;     /* the text if a message brings it */
} points[] = {
    {"asked_ns", "ASKED", "receives the request", NULL, NULL},
    {"submitted_ns", NULL, "submits it to the leader", NULL, NULL},
    {"proposed_ns", "PROPOSED", "proposes it (p2a)", "submit", "receives it and proposes it (p2a)"},
    {"received_ns", "RECEIVED", NULL, "p2a", "receives the proposal"},
    /* A learner also sends a p2b, which is not a vote. */
    {"accepted_ns", "ACCEPTED", "accepts and acknowledges it (p2b)", NULL, NULL},
    {NULL, NULL, NULL, "p2b", "receives the acknowledgement"},
    {"decided_ns", "DECIDED", "determines that it is decided", "decided", "receives the decision"},
    {"applied_ns", "APPLIED", "applies it", NULL, NULL},
    {"answered_ns", "ANSWERED", "replies to the caller", NULL, NULL},
};

struct moment {
    uint64_t at_ns;
    size_t point;
    uint32_t host, from; /* from: of the message, or NOBODY */
};

struct diagram {
    uint32_t host_count;
    char names[MEMBERS_MAX][TEXT_ROOM];
    size_t count;
    struct moment moments[MOMENTS_MAX];
};

/* ---- the moments ---- */

static uint32_t host_of(const struct diagram *d, const msgpack_object *message, const char *key)
{
    char name[TEXT_ROOM];
    admin_get_text(message, key, name, sizeof name, "");
    uint32_t i = 0;
    while (i < d->host_count && strcmp(d->names[i], name) != 0)
        i++;
    return i < d->host_count ? i : NOBODY;
}

static void add(struct diagram *d, uint64_t at_ns, size_t point, uint32_t host, uint32_t from)
{
    if (d->count < MOMENTS_MAX)
        d->moments[d->count++] = (struct moment){at_ns, point, host, from};
}

static size_t point_brought_by(const char *message)
{
    size_t i = 0;
    while (i < ARRAY_COUNT(points) && !(points[i].message && !strcmp(points[i].message, message)))
        i++;
    return i;
}

/* The arrivals, at the moments that they bring about. */
static void add_messages(struct diagram *d, const msgpack_object *answer)
{
    const msgpack_object_array *messages = admin_get_array(answer, "messages");
    for (uint32_t i = 0; i < messages->size; i++) {
        char what[TEXT_ROOM];
        const msgpack_object *m = &messages->ptr[i];
        size_t point = point_brought_by(admin_get_text(m, "what", what, sizeof what, ""));
        uint32_t from = host_of(d, m, "from"), to = host_of(d, m, "to");
        if (point < ARRAY_COUNT(points) && from != NOBODY && to != NOBODY)
            add(d, admin_get_u64(m, "received_ns", 0), point, to, from);
    }
}

static bool has(const struct diagram *d, size_t point, uint32_t host)
{
    for (size_t i = 0; i < d->count; i++)
        if (d->moments[i].point == point && d->moments[i].host == host)
            return true;
    return false;
}

static void add_points(struct diagram *d, const msgpack_object *host, uint32_t index)
{
    for (size_t p = 0; p < ARRAY_COUNT(points); p++) {
        uint64_t at = points[p].key ? admin_get_u64(host, points[p].key, UINT64_MAX) : UINT64_MAX;
        if (at != UINT64_MAX && points[p].text && !has(d, p, index))
            add(d, at, p, index, NOBODY);
    }
}

static int compare(const void *a, const void *b)
{
    const struct moment *x = a, *y = b;
    if (x->at_ns != y->at_ns)
        return x->at_ns < y->at_ns ? -1 : 1;
    if (x->point != y->point)
        return x->point < y->point ? -1 : 1;
    return (x->host > y->host) - (x->host < y->host);
}

static void gather(struct diagram *d, const msgpack_object *answer)
{
    const msgpack_object_array *hosts = admin_get_array(answer, "hosts");
    d->host_count = hosts->size < MEMBERS_MAX ? hosts->size : MEMBERS_MAX;
    for (uint32_t i = 0; i < d->host_count; i++)
        admin_get_text(&hosts->ptr[i], "name", d->names[i], sizeof d->names[i], "-");
    add_messages(d, answer);
    for (uint32_t i = 0; i < d->host_count; i++)
        add_points(d, &hosts->ptr[i], i);
    qsort(d->moments, d->count, sizeof d->moments[0], compare);
}

/* ---- the picture ---- */

static void draw(FILE *out, const struct diagram *d, const struct moment *m)
{
    char row[MEMBERS_MAX * COLUMN + 1];
    size_t width = (d->host_count - 1) * COLUMN + 1, at = m->host * COLUMN;
    memset(row, ' ', width);
    row[width] = '\0';
    for (uint32_t i = 0; i < d->host_count; i++)
        row[i * COLUMN] = '|';
    if (m->from != NOBODY) {
        size_t from = m->from * COLUMN, first = from < at ? from : at, last = from < at ? at : from;
        for (size_t i = first + 1; i < last; i++)
            row[i] = row[i] == '|' ? '+' : '-';
        row[from < at ? at - 1 : at + 1] = from < at ? '>' : '<';
    }
    row[at] = 'o';
    const struct point *p = &points[m->point];
    fprintf(out, "%11.3f   %s   %s", (double)m->at_ns / 1e6, row, d->names[m->host]);
    fprintf(out, ": %s", m->from == NOBODY ? p->text : p->brought);
    if (p->message && strcmp(p->message, "p2b") == 0)
        fprintf(out, " of %s", d->names[m->from]);
    fputc('\n', out);
}

static void render_diagram(FILE *out, const msgpack_object *answer)
{
    struct diagram d = {0};
    gather(&d, answer);
    if (d.count == 0)
        return;
    fprintf(out, "\n%11s   ", "MS");
    for (uint32_t i = 0; i + 1 < d.host_count; i++)
        fprintf(out, "%-*.*s", COLUMN, COLUMN - 1, d.names[i]);
    fprintf(out, "%s\n", d.names[d.host_count - 1]);
    for (size_t i = 0; i < d.count; i++)
        draw(out, &d, &d.moments[i]);
}

/* ---- the table ---- */

static void render_host(FILE *out, const msgpack_object *host)
{
    char name[TEXT_ROOM], state[TEXT_ROOM];
    admin_get_text(host, "state", state, sizeof state, "-");
    fprintf(out, "%-10s", admin_get_text(host, "name", name, sizeof name, "-"));
    if (strcmp(state, "known") != 0) {
        fprintf(out, " %s\n", state);
        return;
    }
    for (size_t p = 0; p < ARRAY_COUNT(points); p++) {
        uint64_t at = points[p].title ? admin_get_u64(host, points[p].key, UINT64_MAX) : 0;
        if (points[p].title && at == UINT64_MAX)
            fprintf(out, " %9s", "-");
        else if (points[p].title)
            fprintf(out, " %9.3f", (double)at / 1e6);
    }
    uint64_t exact = admin_get_u64(host, "exact_ns", UINT64_MAX);
    if (exact == UINT64_MAX)
        fprintf(out, " %9s\n", "?");
    else
        fprintf(out, " %9.3f\n", (double)exact / 1e6);
}

static void render_table(FILE *out, const msgpack_object *answer)
{
    const msgpack_object_array *hosts = admin_get_array(answer, "hosts");
    fprintf(out, "%-10s", "HOST");
    for (size_t p = 0; p < ARRAY_COUNT(points); p++)
        if (points[p].title)
            fprintf(out, " %9s", points[p].title);
    fprintf(out, " %9s\n", "+-");
    for (uint32_t i = 0; i < hosts->size; i++)
        render_host(out, &hosts->ptr[i]);
}

static void render_command(FILE *out, const msgpack_object *command)
{
    char operation[TEXT_ROOM], host[TEXT_ROOM];
    uint64_t ino = admin_get_u64(command, "inode", 0);
    if (!command || command->type != MSGPACK_OBJECT_MAP)
        return;
    fprintf(out, ": %s", admin_get_text(command, "operation", operation, sizeof operation, "-"));
    if (ino)
        fprintf(out, " of inode %" PRIu64, ino);
    fprintf(out, ", by %s, %" PRIu64 " bytes",
            admin_get_text(command, "host", host, sizeof host, "-"),
            admin_get_u64(command, "bytes", 0));
}

static void render_begin(FILE *out, uint64_t unix_ns)
{
    char text[64];
    time_t seconds = (time_t)(unix_ns / NS_PER_S);
    struct tm local;
    strftime(text, sizeof text, "%F %T", localtime_r(&seconds, &local));
    fprintf(out,
            "times are in ms after %s.%06" PRIu64 " on this host's clock; the last column is the\n"
            "uncertainty of each host's times, estimated from the messages between the hosts\n\n",
            text, unix_ns % NS_PER_S / 1000);
}

void render_trace(FILE *out, const msgpack_object *answer)
{
    char ballot[TEXT_ROOM], proposer[TEXT_ROOM];
    fprintf(out, "slot %" PRIu64, admin_get_u64(answer, "slot", 0));
    render_command(out, admin_get(answer, "command"));
    if (admin_get_text(answer, "proposer", proposer, sizeof proposer, "")[0])
        fprintf(out, "; proposed by %s at ballot %s", proposer,
                admin_get_text(answer, "ballot", ballot, sizeof ballot, "-"));
    fputc('\n', out);
    if (!admin_get_bool(answer, "known", false)) {
        fputs("no reachable host has timing data for this slot: each daemon keeps it in memory for "
              "its last\n"
              "4096 slots\n",
              out);
        return;
    }
    render_begin(out, admin_get_u64(answer, "began_unix_ns", 0));
    render_table(out, answer);
    render_diagram(out, answer);
}
