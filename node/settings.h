/* node/settings.h: applies a setting that `paxfs config set` has saved in the state directory. */
#ifndef NODE_SETTINGS_H
#define NODE_SETTINGS_H

#include "rpc/admin.h"

/* The parameter "name" is the setting. The result's "is_applied" is false if it needs a restart. */
void settings_on_request(void *node, struct admin_request *r, const msgpack_object *params);

struct node;
/* Listens for HTTP as the setting `http` says. */
void settings_reopen_http(struct node *n);

#endif
