#include "base/text/units.h"

#include <stdio.h>
#include <time.h>

#include "base/limits.h"

const char *units_bytes(uint64_t bytes, char out[UNITS_TEXT_SIZE])
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB"};
    size_t unit = 0;
    double value = (double)bytes;
    for (; value >= 1024 && unit + 1 < ARRAY_COUNT(units); unit++)
        value /= 1024;
    snprintf(out, UNITS_TEXT_SIZE, unit == 0 ? "%.0f %s" : "%.1f %s", value, units[unit]);
    return out;
}

const char *units_time(uint64_t time_s, char out[UNITS_TEXT_SIZE])
{
    time_t time = (time_t)time_s;
    struct tm tm;
    if (!gmtime_r(&time, &tm) || strftime(out, UNITS_TEXT_SIZE, "%F %T UTC", &tm) == 0)
        snprintf(out, UNITS_TEXT_SIZE, "-");
    return out;
}
