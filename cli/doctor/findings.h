/* cli/doctor/findings.h: what `paxfs doctor` has found: each a sentence, and what to do where
 * something is amiss. */
#ifndef MOUNT_HELPER_FINDINGS_H
#define MOUNT_HELPER_FINDINGS_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/exit_codes.h"

/* The worst of them is the exit code. */
enum finding_level {
    FINDING_OK = DOCTOR_WELL,
    FINDING_WARN = DOCTOR_WARNING,
    FINDING_FAIL = DOCTOR_WRONG,
};

enum { FINDINGS_MAX = 128 };

struct findings {
    uint32_t count; /* what is beyond FINDINGS_MAX is dropped, but counts for `worst` */
    enum finding_level worst;
    struct finding {
        enum finding_level level;
        bool is_note;
        char about[32], text[512], what_to_do[1536];
    } list[FINDINGS_MAX];
};

/* @about: one word; borrowed for the call, as the rest is. @what_to_do: may be NULL where all is well. */
void findings_add(struct findings *f, enum finding_level level, const char *about,
                  const char *what_to_do, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
/* Adds a line marked `note`. For scripts it is FINDING_OK, in the exit code and in JSON. */
void findings_note(struct findings *f, const char *about, const char *text);
void findings_print(FILE *out, const struct findings *f);
void findings_print_json(FILE *out, const struct findings *f);

#endif
