/* rpc/admin.h: requests of people to a daemon, over the unix socket STATE/admin.sock (mode 0600).
 *
 * msgpack-rpc: request [0, id, "method", {params}], response [1, id, error, result]: error is nil
 * or a string a person reads ("what: why; what to do"), result any msgpack value (a map). Frames as
 * between peers. One file descriptor may ride with a request (SCM_RIGHTS): `mount` brings
 * /dev/fuse.
 *
 * Methods: status {} · stats {} (node/report/stats.h) · verify {} · stop {} · transfer {}
 * mount {dir, read_only, keeps_atimes, timeo_ns, fallback_ns, cache_none, buffered, relaxed,
 *     parallel, cache_pages} + fd -> {fallback_ns, cache_none, buffered, relaxed, parallel}
 * backup {} + fd, a pipe's end to write to -> {slot, bytes, behind}: answered once all is written
 * catch_up {} -> {is_current}: answered once this host has all that was acknowledged, or in 2 s
 * examine {} -> {members}: clocks, accounts and ways back, for `paxfs doctor`
 * member_add {name, learner, replaces} -> {token, expires_s}
 * member_remove {name, force} · member_promote {name, force} · member_replace {old, new, force} ·
 * member_set_addr {name, address} -> {did, missing}: sentences, missing nil where nothing is;
 * answered once the change governs */
#ifndef RPC_ADMIN_H
#define RPC_ADMIN_H

#include <msgpack.h>
#include <stdbool.h>
#include <stdio.h>
#include <uv.h>

#include "rpc/frame.h"

#define ADMIN_REQUEST_SIZE_MAX (64 * 1024)
#define ADMIN_CLIENTS_MAX      32
#define ADMIN_ERROR_SIZE       1024

/* A request that needs a quorum fails after this time. Clients wait ADMIN_REPLY_MS for that. */
#define ADMIN_DEADLINE_MS 10000
#define ADMIN_REPLY_MS    20000

/* The result of an error is {code}. These numbers are sent. */
enum admin_code {
    ADMIN_OK,
    ADMIN_REFUSED,     /* any cause without a code of its own */
    ADMIN_UNKNOWN,     /* the daemon lacks the method */
    ADMIN_UNSUPPORTED, /* the feature level is too low */
    ADMIN_LIMIT,       /* the cluster has the maximum number of such objects */
    ADMIN_NO_QUORUM,   /* the deadline has passed, and the request will have no effect */
    ADMIN_UNDECIDED,   /* the deadline has passed, but the request may still take effect */
    ADMIN_STOPPING,    /* the daemon is starting or stopping */
    ADMIN_NO_REPLY,    /* only from admin_ask(): there is no daemon, or it has not replied */
};

/* ---- server: loop thread ---- */

struct admin_server;
struct admin_request; /* to be answered exactly once, now or later */

struct admin_callbacks {
    void *context;
    /* @params: a msgpack map, or nil; borrowed for the call. @fd: -1 or a descriptor that now
     * belongs to the callee. */
    void (*on_request)(void *context, struct admin_request *r, const char *method,
                       const msgpack_object *params, int fd);
};

/* 0 or -errno. A stale socket file is replaced (the caller holds the state directory's lock). */
int admin_server_open(uv_loop_t *loop, const char *path, const struct admin_callbacks *callbacks,
                      struct admin_server **out);
/* Answer: @result is packed msgpack, or NULL for nil. The request is gone after either. Answering a
 * client that hung up is harmless. */
void admin_reply(struct admin_request *r, const struct buffer *result);
void admin_reply_failure(struct admin_request *r, enum admin_code code, const char *error);
void admin_reply_error(struct admin_request *r, const char *error); /* with ADMIN_REFUSED */
/* The command that the user has typed, such as "upgrade finish", or NULL. It is not copied. */
void admin_request_set_command(struct admin_request *r, const char *command);
const char *admin_request_command(const struct admin_request *r);
/* Records that a command for @r may reach the log. */
void admin_request_set_submitted(struct admin_request *r);
bool admin_request_is_submitted(const struct admin_request *r);
/* Keep @r valid after it has been answered. A further answer sends nothing. */
struct admin_request *admin_request_ref(struct admin_request *r);
void admin_request_unref(struct admin_request *r);
/* Returns true if @r is unanswered, and its client still waits. */
bool admin_request_is_awaited(const struct admin_request *r);
bool admin_request_is_overdue(const struct admin_request *r); /* by ADMIN_DEADLINE_MS */
void admin_server_close(struct admin_server *s, void (*closed)(void *context), void *context);

/* ---- client: blocking, any process ---- */

struct admin_response {
    msgpack_unpacked unpacked; /* owns result */
    char error[ADMIN_ERROR_SIZE]; /* "" when it went well */
    enum admin_code code;
    int cause;        /* the errno of a refused snapshot command or of ADMIN_NO_REPLY, or 0 */
    bool is_repeated; /* an earlier attempt of admin_ask() may have taken effect */
    msgpack_object result;
};

enum admin_flags {
    ADMIN_UNLIMITED = 1,     /* the reply follows a stream or a long computation */
    ADMIN_REPEAT = 2,        /* send the request again if the daemon restarts */
    ADMIN_EXPECT_DAEMON = 4, /* with that: a missing daemon is restarting, even if none was seen */
};

/* Sends a request, and waits ADMIN_REPLY_MS. Returns 0 with a result, or -1 with `code` and `error`
 * and nothing to free. The other arguments are those of admin_call(). */
int admin_ask(const char *state_dir, const char *method, const struct buffer *params, int fd,
              unsigned flags, struct admin_response *response);

/* One exchange, for probes that must soon give up on a daemon that hangs.
 * @params: packed msgpack map or NULL; @fd: -1 or one to send along.
 * 0: answered (look at error); -ENOENT, -ECONNREFUSED: no daemon there; -ETIMEDOUT; -EBADMSG;
 * other -errno. Free with admin_response_deinit() after 0. */
int admin_call(const char *state_dir, const char *method, const struct buffer *params, int fd,
               int timeout_ms, struct admin_response *response);
void admin_response_deinit(struct admin_response *response);

/* Value of @key in a map, or NULL. Typed: @fallback where it is missing or of another type. */
const msgpack_object *admin_get(const msgpack_object *map, const char *key);
uint64_t admin_get_u64(const msgpack_object *map, const char *key, uint64_t fallback);
bool admin_get_bool(const msgpack_object *map, const char *key, bool fallback);
/* Never NULL: an empty one where there is none. */
const msgpack_object_array *admin_get_array(const msgpack_object *map, const char *key);
/* Copy into @out (NUL-terminated, cut to fit); returns @out. */
const char *admin_get_text(const msgpack_object *map, const char *key, char *out, size_t room,
                           const char *fallback);
/* Print any msgpack value as JSON (strings escaped; bin as hex). */
void admin_print_json(FILE *out, const msgpack_object *value);

/* Packing helpers over struct buffer, so that callers do not meet msgpack_packer. A buffer that
 * lacked memory for one value takes no more and stays empty: no reader accepts such an answer. */
void pack_map(struct buffer *b, uint32_t pairs);
void pack_array(struct buffer *b, uint32_t count);
void pack_text(struct buffer *b, const char *text);
void pack_u64(struct buffer *b, uint64_t value);
void pack_double(struct buffer *b, double value);
void pack_bool(struct buffer *b, bool value);
void pack_nil(struct buffer *b);
/* A map or an array that is counted when it ends. The value of @key in the map around it, or NULL:
 *     size_t log = pack_begin(b, "log");
 *     pack_key_u64(b, "segments", segments);
 *     pack_end_map(b, log); */
size_t pack_begin(struct buffer *b, const char *key);
void pack_end_map(struct buffer *b, size_t begun);
void pack_end_array(struct buffer *b, size_t begun);
/* One pair of a map; @value NULL is nil. Ids and digests as hexadecimal text. */
void pack_key_u64(struct buffer *b, const char *key, uint64_t value);
void pack_key_text(struct buffer *b, const char *key, const char *value);
/* Names may have any bytes: what is no printable UTF-8, and a backslash, as \\xNN. */
void pack_key_name(struct buffer *b, const char *key, const char *name);
void pack_name(struct buffer *b, const char *name);
void pack_key_bool(struct buffer *b, const char *key, bool value);
void pack_key_hex(struct buffer *b, const char *key, uint64_t value);
void pack_key_digest(struct buffer *b, const char *key, const uint64_t digest[2]);

#endif
