/* rpc/render/text.c: line wrapping and durations. */
#include "rpc/render/internal.h"

#include <inttypes.h>
#include <string.h>

#include "base/escape.h"
#include "base/text/advice.h"

enum { COLUMNS = 80 };

void render_wrapped(FILE *out, int indent, const char *raw)
{
    const char *text = ESCAPED(raw);
    int at = indent;
    bool is_first = true; /* the next word is the first of its line */
    while (*text) {
        int size = (int)strcspn(text, " ");
        if (!is_first && at + 1 + size > COLUMNS) {
            fprintf(out, "\n%*s", indent, "");
            at = indent;
            is_first = true;
        }
        at += fprintf(out, "%s%.*s", is_first ? "" : " ", size, text);
        is_first = false;
        text += size;
        text += *text == ' '; /* further spaces may belong to a file name */
    }
    fputc('\n', out);
}

void render_line(FILE *out, const char *what, const char *text)
{
    fprintf(out, "  %-8s", what);
    render_wrapped(out, 10, text);
}

void render_whole_line(FILE *out, const char *what, const char *text)
{
    advice_print(out, "  %-8s%s", what, text);
}

const char *render_elapsed(const msgpack_object *map, const char *key, char *out)
{
    uint64_t ms = admin_get_u64(map, key, UINT64_MAX), s = ms / 1000;
    if (ms == UINT64_MAX)
        return "-";
    if (s < 60)
        snprintf(out, TEXT_ROOM, "%" PRIu64 ".%" PRIu64 " s", s, ms / 100 % 10);
    else if (s < 3600)
        snprintf(out, TEXT_ROOM, "%" PRIu64 " min", s / 60);
    else if (s < 172800)
        snprintf(out, TEXT_ROOM, "%" PRIu64 " h", s / 3600);
    else
        snprintf(out, TEXT_ROOM, "%" PRIu64 " d", s / 86400);
    return out;
}
