/* base/quantity.h: parses sizes and counts that people type, such as "1.5T" or "100 GB". */
#ifndef BASE_QUANTITY_H
#define BASE_QUANTITY_H

#include <stdint.h>

/* A size is a number with an optional unit, in upper or lower case. K, M, G, T and P and the forms
 * Ki and KiB are powers of 1024, and KB to PB are powers of 1000. A fraction needs a unit, and the
 * result is rounded down. Returns 0, -EINVAL, or -ERANGE for a result above INT64_MAX. */
int quantity_parse_size(const char *text, uint64_t *bytes);
/* The same for a count, whose units K to P are powers of 1000. */
int quantity_parse_count(const char *text, uint64_t *count);

#endif
