/* The file `local-address`: where a host behind address translation listens. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/note.h"
#include "base/text/advice.h"
#include "state/config_internal.h"

#define NOTE "local-address"

void config_read_local(const char *dir, struct config *c)
{
    char text[ADDRESS_MAX + 16 + NOTE_CHECK_SIZE];
    char *rest = text;
    const char *local =
        note_read(dir, NOTE, text, sizeof text) == 0 ? note_next(&rest, "listen=") : NULL;
    if (!local || !config_address(local, c->local))
        c->local[0] = '\0';
}

int config_set_local(const char *dir, struct config *c, const char *local)
{
    char canonical[ADDRESS_MAX + 1] = "";
    char text[ADDRESS_MAX + 16];
    if (local[0] && !config_address(local, canonical))
        return -EINVAL;
    (void)snprintf(text, sizeof text, "listen=%s\n", canonical);
    int rc = local[0] ? note_write(dir, NOTE, text) : note_remove(dir, NOTE);
    if (rc == 0)
        memcpy(c->local, canonical, sizeof c->local);
    return rc;
}

int config_set_addresses(const char *dir, struct config *c, const char *advertised,
                         const char *local)
{
    char canonical[ADDRESS_MAX + 1];
    if (!config_address(advertised, canonical))
        return -EINVAL;
    int rc = config_set_local(dir, c, strcmp(local, advertised) == 0 ? "" : local);
    if (rc == 0 && strcmp(c->listen, canonical) != 0)
        rc = config_set_listen(dir, canonical);
    if (rc == 0)
        memcpy(c->listen, canonical, sizeof c->listen);
    return rc;
}

const char *config_local(const struct config *c)
{
    return c->local[0] ? c->local : c->listen;
}

const char *config_advise_move(const struct config *c, char out[CONFIG_MOVE_SIZE])
{
    (void)snprintf(out, CONFIG_MOVE_SIZE, "%s",
                   COMMAND("member set-addr %s ADDR:PORT%s%s", c->name,
                           c->local[0] ? " --advertise " : "", c->local[0] ? c->listen : ""));
    return out;
}
