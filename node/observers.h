/* node/observers.h: finds out whether anything on this host would notice that decided slots wait
 * to be applied (node/engine/gathering.h). Loop thread. */
#ifndef NODE_OBSERVERS_H
#define NODE_OBSERVERS_H

#include "node/engine/gathering.h"

struct node;

struct gathering_host observers_of(struct node *n);
/* Ends the batch if something waits for the store, or if the host is not working normally. */
void observers_tick(void *node);

#endif
