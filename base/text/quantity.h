/* base/text/quantity.h: parses the sizes, counts and times that people type, such as "1.5T" or "30s". */
#ifndef BASE_TEXT_QUANTITY_H
#define BASE_TEXT_QUANTITY_H

#include <stdint.h>

/* A size is a number with an optional unit, in upper or lower case. K, M, G, T and P and the forms
 * Ki and KiB are powers of 1024, and KB to PB are powers of 1000. A fraction needs a unit, and the
 * result is rounded down. Returns 0, -EINVAL, or -ERANGE for a result above INT64_MAX. */
int quantity_parse_size(const char *text, uint64_t *bytes);
/* The same for a count, whose units K to P are powers of 1000. */
int quantity_parse_count(const char *text, uint64_t *count);

/* A time is a number, possibly with a fraction, and one of the units ms, s, m, min, h and d. A bare
 * number counts in @unit_ns. Returns as above. */
int quantity_parse_time(const char *text, uint64_t unit_ns, uint64_t *ns);
/* Parses a time of whole seconds. Returns false unless it is from @least to @most. */
bool quantity_parse_seconds(const char *text, uint64_t least, uint64_t most, uint64_t *seconds);

#endif
