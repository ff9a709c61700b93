/* rpc/render/parts.h: the reports of rpc/render/render.h other than the whole status. */
#ifndef RPC_RENDER_PARTS_H
#define RPC_RENDER_PARTS_H

#include <msgpack.h>
#include <stdint.h>
#include <stdio.h>

/* Prints the members, for `paxfs member ls`. */
void render_membership(FILE *out, const msgpack_object *status);
/* Returns true if a member in the status is called @name. */
bool render_has_member(const msgpack_object *status, const char *name);
/* Prints the version of each host, and the feature level. */
void render_versions(FILE *out, const msgpack_object *status);
/* Prints how many voters are up, may fail, and have yet to join. */
void render_quorum(FILE *out, const msgpack_object *status);
/* Prints the write-behind setting from the reply to `ahead`. */
void render_ahead(FILE *out, const msgpack_object *ahead);
/* Prints the losses in the reply to `ahead_acknowledge`. */
void render_acknowledged(FILE *out, const msgpack_object *result);
/* Prints the held locks and the waiting requests in the reply to `locks`. */
void render_locks(FILE *out, const msgpack_object *result);
/* Prints a line for each member, and the verdict. */
void render_verify(FILE *out, const msgpack_object *result);
/* Returns the exit code of `paxfs verify`. */
int render_verify_exit(const msgpack_object *result);

#endif
