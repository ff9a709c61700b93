#include "rpc/urgent.h"

/* Relayed messages are classified by size. A message without commands never exceeds this size. */
enum { RELAYED_SIZE_MAX = 1024 };

static bool is_without_commands(const struct message *m)
{
    switch (m->kind) {
    case MESSAGE_P1B:
        return m->p1b.count == 0;
    case MESSAGE_DECISIONS:
        return m->decisions.count == 0;
    case MESSAGE_P2A:
    case MESSAGE_SUBMIT:
        return false;
    case MESSAGE_PREVOTE:
    case MESSAGE_PREVOTE_ACK:
    case MESSAGE_P1A:
    case MESSAGE_P2B:
    case MESSAGE_DECIDED:
    case MESSAGE_HEARTBEAT:
    case MESSAGE_HEARTBEAT_ACK:
    case MESSAGE_READ:
    case MESSAGE_READ_ACK:
    case MESSAGE_FETCH:
    case MESSAGE_RELEASE:
    case MESSAGE_LEASE_ASK:
    case MESSAGE_LEASE_GRANT:
    case MESSAGE_LEASE_ACK:
    case MESSAGE_HELD:
    case MESSAGE_KIND_COUNT:
        break;
    }
    return true;
}

bool urgent_is(const struct peer_message *m)
{
    switch (m->kind) {
    case PEER_PAXOS:
        return is_without_commands(&m->paxos);
    case PEER_RELAY:
        return m->relay.size <= RELAYED_SIZE_MAX;
    case PEER_SNAPSHOT_DATA:
    case PEER_DIFF_GET:
    case PEER_RECORD:
    case PEER_CHUNK:
    case PEER_EXAMINED:
    case PEER_TRACE:
    case PEER_REPORT:
    case PEER_JOINED:
    case PEER_PROBE:
        return false;
    case PEER_HELLO: /* always the first message */
    case PEER_REFUSE:
    case PEER_STATUS:
    case PEER_ALIVE:
    case PEER_JOIN:
    case PEER_SNAPSHOT_GET:
    case PEER_STUBS_GET:
    case PEER_KEYS:
    case PEER_HOST_KEYS:
    case PEER_FILES:
    case PEER_RECORD_GET:
    case PEER_CHUNK_GET:
    case PEER_EXAMINE:
    case PEER_TRACE_GET:
    case PEER_REPORT_GET:
    case PEER_HOST:
    case PEER_HANDOVER:
    case PEER_LEVEL:
    case PEER_MEMBERS:
    case PEER_PROGRESS:
    case PEER_PROOFS:
        break;
    }
    return true;
}
