/* node/engine/light_slots.h: sends slots to light members without the file data of other hosts.
 *
 * A light member gets its own writes in full, because they enter its cache. The core knows nothing
 * of this: it identifies a command by its session and number, which stripping preserves. Pure. */
#ifndef NODE_ENGINE_LIGHT_SLOTS_H
#define NODE_ENGINE_LIGHT_SLOTS_H

#include "consensus/configuration.h"
#include "consensus/message.h"

/* Calls @send so that each member in the mask @to gets its form of @m once. The message is valid
 * only during that call. */
void light_slots_send(const struct configuration *c, uint32_t to, const struct message *m,
                      void (*send)(void *context, uint32_t to, const struct message *m),
                      void *context);
/* Returns true if @m has a stripped command, so that only a light member may use it. */
bool light_slots_are_stripped(const struct message *m);

#endif
