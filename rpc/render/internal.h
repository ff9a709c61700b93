/* rpc/render/internal.h: shared by the files that implement rpc/render/render.h. */
#ifndef RPC_RENDER_INTERNAL_H
#define RPC_RENDER_INTERNAL_H

#include "rpc/admin.h"
#include "rpc/render/parts.h"

enum { TEXT_ROOM = 256 }; /* the size of each `char *out` */

static inline const char *text_of(const msgpack_object *map, const char *key, char *out)
{
    return admin_get_text(map, key, out, TEXT_ROOM, "-");
}

static inline bool is_map(const msgpack_object *value)
{
    return value && value->type == MSGPACK_OBJECT_MAP;
}

static inline const msgpack_object_array *array_of(const msgpack_object *map, const char *key)
{
    const msgpack_object *value = admin_get(map, key);
    return value && value->type == MSGPACK_OBJECT_ARRAY ? &value->via.array : NULL;
}

/* ---- text.c ---- */

/* Escapes @raw and wraps it at 80 columns, without breaking words. The caller has printed @indent
 * columns of the first line; later lines are indented to match. */
void render_wrapped(FILE *out, int indent, const char *raw);
/* Prints a line of the status with the label @what. */
void render_line(FILE *out, const char *what, const char *text);
/* The same without wrapping, for a text that may contain a command to be pasted. */
void render_whole_line(FILE *out, const char *what, const char *text);
/* Formats the milliseconds in @key for 6 columns. Returns "-" if @key is missing. */
const char *render_elapsed(const msgpack_object *map, const char *key, char *out);

/* ---- parts of render_status(), in members.c and writebehind.c ---- */

void render_arbiter(FILE *out, const msgpack_object *status);
/* Prints the address and the host name of each member. */
void render_hosts(FILE *out, const msgpack_object *status);
void render_members(FILE *out, const msgpack_object *status);
void render_writebehind(FILE *out, const msgpack_object *status);

#endif
