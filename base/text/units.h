/* base/text/units.h: formats sizes and times for people. Each function returns @out. */
#ifndef BASE_TEXT_UNITS_H
#define BASE_TEXT_UNITS_H

#include <stdint.h>

enum { UNITS_TEXT_SIZE = 32 };

/* "1.5 GiB" */
const char *units_bytes(uint64_t bytes, char out[UNITS_TEXT_SIZE]);
/* "2026-01-31 23:59:59 UTC" */
const char *units_time(uint64_t time_s, char out[UNITS_TEXT_SIZE]);

#endif
