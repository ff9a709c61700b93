#include "volumes/csi/calls.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/log.h"
#include "base/text/advice.h"
#include "volumes/csi/decode.h"

enum { CALLS_MAX = 256 };

struct csi_call {
    struct csi_call *next;
    const struct csi_calls *calls;
    struct grpc *_Atomic connection; /* NULL: no caller waits */
    int32_t stream;
    uint64_t deadline_ns;
    const char *method, *subject;
    ProtobufCMessage *request;
    pthread_t thread;
    atomic_bool is_finished;
    struct grpc_reply reply; /* belongs to the thread until it has finished */
};

static bool is_abandoned(void *argument)
{
    struct csi_call *call = argument;
    return !call->connection || clock_now_ns() > call->deadline_ns;
}

static void *run(void *argument)
{
    struct csi_call *call = argument;
    struct volumes_caller caller = {is_abandoned, call};
    volumes_set_caller(&caller);
    csi_perform(call->calls->driver, call->method, call->request, &call->reply);
    volumes_set_caller(NULL);
    if (call->reply.status == GRPC_UNAVAILABLE && clock_now_ns() > call->deadline_ns)
        call->reply.status = GRPC_DEADLINE_EXCEEDED;
    atomic_store(&call->is_finished, true);
    eventfd_write(call->calls->finished_fd, 1);
    return NULL;
}

static void respond(struct csi_call *call, const struct grpc_reply *reply)
{
    const char *subject = ESCAPED_IN_QUOTES(call->subject ? call->subject : "");
    if (reply->status != GRPC_OK)
        log_event(LOG_WARN, "event=csi_call_failed method=%s subject=\"%s\" code=%d error=\"%s\"",
                  call->method, subject, (int)reply->status, ESCAPED_IN_QUOTES(reply->error));
    else if (call->subject)
        log_event(LOG_INFO, "event=csi_call method=%s subject=\"%s\"", call->method, subject);
    if (call->connection)
        grpc_respond(call->connection, call->stream, reply);
    call->connection = NULL;
}

static void finish(struct csi_call *call)
{
    respond(call, &call->reply);
    protobuf_c_message_free_unpacked(call->request, NULL);
    buffer_deinit(&call->reply.message);
    free(call);
}

static bool launch(struct csi_calls *calls, struct csi_call *call)
{
    call->subject = csi_subject(call->method, call->request);
    size_t count = 0;
    for (const struct csi_call *other = calls->running; other; other = other->next, count++) {
        if (call->subject && other->subject && strcmp(call->subject, other->subject) == 0)
            return grpc_fail(&call->reply, GRPC_ABORTED,
                             "%s is still running for %s; try again later", other->method,
                             ESCAPED(call->subject));
    }
    if (count >= CALLS_MAX || pthread_create(&call->thread, NULL, run, call) != 0)
        return grpc_fail(&call->reply, GRPC_UNAVAILABLE,
                         "too many calls are running; try again later");
    call->next = calls->running;
    calls->running = call;
    return true;
}

void csi_calls_start(struct csi_calls *calls, struct grpc *connection,
                     const struct grpc_request *request)
{
    struct csi_call *call = malloc(sizeof(*call));
    if (!call) {
        struct grpc_reply reply = {.status = GRPC_RESOURCE_EXHAUSTED, .error = "out of memory"};
        grpc_respond(connection, request->stream, &reply);
        return;
    }
    *call = (struct csi_call){
        .calls = calls,
        .connection = connection,
        .stream = request->stream,
        .deadline_ns =
            clock_now_ns() + grpc_timeout_ns(connection, request->stream, calls->timeout_ns),
        .method = "unknown",
    };
    call->request = csi_decode(request, &call->method, &call->reply);
    if (!call->request || !launch(calls, call))
        finish(call);
}

static void respond_timeout(struct csi_call *call)
{
    struct grpc_reply timeout = {.status = GRPC_DEADLINE_EXCEEDED};
    snprintf(timeout.error, sizeof timeout.error,
             "paxfs did not respond in time, and may have no quorum; run %s", COMMAND("status"));
    respond(call, &timeout);
}

void csi_calls_collect(struct csi_calls *calls)
{
    eventfd_t count;
    eventfd_read(calls->finished_fd, &count);
    for (struct csi_call **link = &calls->running, *call; (call = *link);) {
        if (atomic_load(&call->is_finished)) {
            pthread_join(call->thread, NULL);
            *link = call->next;
            finish(call);
            continue;
        }
        if (call->connection && !grpc_is_open(call->connection, call->stream))
            call->connection = NULL;
        if (call->connection && clock_now_ns() > call->deadline_ns)
            respond_timeout(call);
        link = &call->next;
    }
}

void csi_calls_disconnect(struct csi_calls *calls, const struct grpc *connection)
{
    for (struct csi_call *call = calls->running; call; call = call->next) {
        if (call->connection == connection)
            call->connection = NULL;
    }
}
