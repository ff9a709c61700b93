#include "cli/doctor/findings.h"

#include <stdarg.h>

#include "base/escape.h"
#include "cli/common/print.h"
#include "base/text/advice.h"

static const char *const levels[] = {"ok", "warn", "fail"};

void findings_add(struct findings *f, enum finding_level level, const char *about,
                  const char *what_to_do, const char *format, ...)
{
    if (level > f->worst)
        f->worst = level;
    if (f->count == FINDINGS_MAX)
        return;
    struct finding *at = &f->list[f->count++];
    *at = (struct finding){.level = level};
    snprintf(at->about, sizeof at->about, "%s", about);
    snprintf(at->what_to_do, sizeof at->what_to_do, "%s", what_to_do ? what_to_do : "");
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(at->text, sizeof at->text, format, arguments);
    va_end(arguments);
}

void findings_note(struct findings *f, const char *about, const char *text)
{
    if (f->count == FINDINGS_MAX)
        return;
    findings_add(f, FINDING_OK, about, NULL, "%s", text);
    f->list[f->count - 1].is_note = true;
}

void findings_print(FILE *out, const struct findings *f)
{
    uint32_t counts[3] = {0}, notes = 0;
    for (uint32_t i = 0; i < f->count; i++) {
        const struct finding *at = &f->list[i];
        fprintf(out, "%-4s  %-10s  %s%s%s\n", at->is_note ? "note" : levels[at->level], at->about,
                ESCAPED(at->text), at->what_to_do[0] ? "; " : "", ESCAPED(at->what_to_do));
        counts[at->level]++;
        notes += at->is_note;
    }
    if (f->worst == FINDING_OK && notes > 0)
        fprintf(out, "see the note%s above; apart from that:\n", notes == 1 ? "" : "s");
    if (f->worst == FINDING_OK)
        fputs("all checks passed\n", out);
    else
        fprintf(out, "warnings: %u, failures: %u\n", counts[FINDING_WARN], counts[FINDING_FAIL]);
}

void findings_print_json(FILE *out, const struct findings *f)
{
    struct buffer b = {0};
    pack_map(&b, 2);
    pack_key_text(&b, "worst", levels[f->worst]);
    pack_text(&b, "findings");
    pack_array(&b, f->count);
    for (uint32_t i = 0; i < f->count; i++) {
        const struct finding *at = &f->list[i];
        pack_map(&b, 4);
        pack_key_text(&b, "level", levels[at->level]);
        pack_key_text(&b, "about", at->about);
        pack_key_text(&b, "text", at->text);
        pack_key_text(&b, "what_to_do", at->what_to_do[0] ? at->what_to_do : NULL);
    }
    print_packed(out, &b, print_json);
}
