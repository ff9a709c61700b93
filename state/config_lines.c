#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "state/config_internal.h"

int config_complain(const struct config_complaint *to, int rc, const char *format, ...)
{
    if (to->size == 0)
        return rc;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(to->text, to->size, format, arguments);
    va_end(arguments);
    return rc;
}

int config_damaged(const struct config_lines *l, const char *why)
{
    return config_complain(
        l->to, -EBADMSG,
        "%s/%s line %u: %s; restore the file from a backup, or replace this member", l->dir,
        l->name, l->number, why);
}

int config_lines_next(struct config_lines *l)
{
    if (*l->at == '\0')
        return 0;
    l->number++;
    char *end = strchr(l->at, '\n');
    if (!end)
        return config_damaged(l, "the line is not terminated");
    *end = '\0';
    l->key = l->at;
    l->at = end + 1;
    l->value = strchr(l->key, '=');
    if (!l->value)
        return config_damaged(l, "expected key=value");
    *l->value++ = '\0';
    return 1;
}

int config_lines_begin(struct config_lines *l)
{
    int rc = config_lines_next(l);
    if (rc < 0)
        return rc;
    if (rc == 0 || strcmp(l->key, "version") != 0)
        return config_damaged(l, "the first line is not version=N");
    char *end;
    unsigned long level = strtoul(l->value, &end, 10);
    if (l->value[0] < '1' || l->value[0] > '9' || *end != '\0')
        return config_damaged(l, "the version is not a number");
    if (level > level_known())
        return config_complain(l->to, -EPROTONOSUPPORT, "%s/%s: version %.20s: %s", l->dir, l->name,
                               l->value, LEVEL_UNKNOWN);
    l->level = (uint32_t)level;
    return 0;
}
