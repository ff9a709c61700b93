#include "rpc/layouts.h"

#include <string.h>

#include "base/assert.h"
#include "base/level.h"

/* Initialisers leave out the members of a struct field that its kind does not use. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

#define AT(member)            offsetof(struct peer_message, member)
#define SIZE(member)          sizeof((struct peer_message){0}.member)
#define FIELDS(fields)        fields, ARRAY_COUNT(fields)
#define ENTRIES(type, fields) FIELDS(fields), sizeof(type)

/* ---- entries of arrays and lists ---- */

static const struct field any_number[] = {{U64, 0}};
static const struct field number[] = {{NONZERO, 0}};
static const struct field command[] = {{COMMAND, 0}};
static const struct field pvalue[] = {
    {BALLOT, offsetof(struct pvalue, ballot)},
    {NONZERO, offsetof(struct pvalue, slot)},
    {U64, offsetof(struct pvalue, time_ns)},
    {ANY_COMMAND, offsetof(struct pvalue, command)},
};
/* A pvalue without its ballot, which the message carries once for all entries. */
static const struct field value[] = {
    {NONZERO, offsetof(struct pvalue, slot)},
    {U64, offsetof(struct pvalue, time_ns)},
    {ANY_COMMAND, offsetof(struct pvalue, command)},
};
static const struct field holder[] = {
    {NONZERO, offsetof(struct holder, node)},
    {U64, offsetof(struct holder, life)},
    {U64, offsetof(struct holder, left_ns)},
};
static const struct field vote_run[] = {
    {BALLOT, offsetof(struct vote_run, ballot)},
    {U64, offsetof(struct vote_run, first)},
    {U64, offsetof(struct vote_run, last)},
};
static const struct field member_proof[] = {
    {NONZERO, offsetof(struct member_proof, node)},
    {U32, offsetof(struct member_proof, disk)},
    {BOOL, offsetof(struct member_proof, has_store)},
    {BOOL, offsetof(struct member_proof, has_large)},
};
static const struct field key[] = {
    {U64, offsetof(struct cluster_key, number)},
    {OWN_BYTES, offsetof(struct cluster_key, bytes), KEY_SIZE},
};
static const struct field listed_keys[] = {
    {NONZERO, offsetof(struct listed_keys, node)},
    {OWN_BYTES, offsetof(struct listed_keys, keys), sizeof(struct public_keys)},
};
static const struct field member[] = {
    {NONZERO, offsetof(struct joined_member, node_id)},
    {NAME, offsetof(struct joined_member, name), MEMBER_NAME_MAX + 1},
    {NAME, offsetof(struct joined_member, address), ADDRESS_MAX + 1},
    {BOOL, offsetof(struct joined_member, votes)},
};
static const struct field position[] = {
    {NONZERO, offsetof(struct peer_position, node_id)},
    {U64, offsetof(struct peer_position, life)},
    {U64, offsetof(struct peer_position, slot)},
    {U64, offsetof(struct peer_position, time_ns)},
    {U64, offsetof(struct peer_position, base)},
};
static const struct field changed_file[] = {
    {NONZERO, offsetof(struct changed_file, ino)},
    {U64, offsetof(struct changed_file, slot)},
};
static const struct field used_file[] = {
    {NONZERO, offsetof(struct used_file, ino)},
    {U64, offsetof(struct used_file, settled)},
    {U32, offsetof(struct used_file, flags)},
};
static const struct field trace_vote[] = {
    {NONZERO, offsetof(struct trace_vote, node)},
    {U64, offsetof(struct trace_vote, at_ns)},
};

/* ---- messages of the core ---- */

static const struct field prevote[] = {
    {BALLOT, AT(paxos.prevote.ballot)},
    {U64, AT(paxos.prevote.decided)},
};

static const struct field prevote_ack[] = {
    {BALLOT, AT(paxos.prevote_ack.ballot)},
    {ANY_BALLOT, AT(paxos.prevote_ack.promised)},
    {U64, AT(paxos.prevote_ack.decided)},
    {BOOL, AT(paxos.prevote_ack.would_promise)},
};

static const struct field p1a[] = {
    {BALLOT, AT(paxos.p1a.ballot)},
    {NONZERO, AT(paxos.p1a.slot_first)},
    {LIST, AT(paxos.p1a.runs), VOTE_RUNS_MAX, AT(paxos.p1a.run_count),
     ENTRIES(struct vote_run, vote_run), .may_be_missing = true},
};

static const struct field p1b[] = {
    {BALLOT, AT(paxos.p1b.asked)},
    {ANY_BALLOT, AT(paxos.p1b.promised)},
    {NONZERO, AT(paxos.p1b.slot_first)},
    {U64, AT(paxos.p1b.collected)},
    {U64, AT(paxos.p1b.slot_next)},
    {LIST, AT(paxos.p1b.pvalues), ENTRIES_MAX, AT(paxos.p1b.count), ENTRIES(struct pvalue, pvalue)},
    {LIST, AT(paxos.p1b.holders), MEMBERS_MAX, AT(paxos.p1b.holder_count),
     ENTRIES(struct holder, holder)},
};

static const struct field p2a[] = {
    {BALLOT, AT(paxos.p2a.ballot)},
    {U64, AT(paxos.p2a.decided_through)},
    {LIST, AT(paxos.p2a.pvalues), ENTRIES_MAX, AT(paxos.p2a.count), ENTRIES(struct pvalue, value)},
    {LIST, AT(paxos.p2a.holders), MEMBERS_MAX, AT(paxos.p2a.holder_count),
     ENTRIES(struct holder, holder), .may_be_missing = true},
    {U32, AT(paxos.p2a.deciders)},
};

static const struct field p2b[] = {
    {BALLOT, AT(paxos.p2b.asked)},
    {ANY_BALLOT, AT(paxos.p2b.promised)},
    {LIST, AT(paxos.p2b.slots), ENTRIES_MAX, AT(paxos.p2b.count), ENTRIES(uint64_t, number)},
};

static const struct field decided[] = {
    {BALLOT, AT(paxos.decided.ballot)},
    {U64, AT(paxos.decided.through)},
};

static const struct field heartbeat[] = {
    {BALLOT, AT(paxos.heartbeat.ballot)},
    {U64, AT(paxos.heartbeat.sent_ns)},
    {U64, AT(paxos.heartbeat.decided_through)},
    {U64, AT(paxos.heartbeat.collect_through)},
    {U64, AT(paxos.heartbeat.delay_ns), .may_be_missing = true},
    {BOOL, AT(paxos.heartbeat.asks_trips)},
    {U32, AT(paxos.heartbeat.lease_refusals)},
    {U64, AT(paxos.heartbeat.standby.base)},
    {U64, AT(paxos.heartbeat.standby.lowest_mark)},
    {U32, AT(paxos.heartbeat.standby.outdated)},
    {U32, AT(paxos.heartbeat.standby.log_percent)},
    {BOOL, AT(paxos.heartbeat.standby.is_used)},
    {U64, AT(paxos.heartbeat.lease_ns)},
};

static const struct field heartbeat_ack[] = {
    {BALLOT, AT(paxos.heartbeat_ack.ballot)},
    {ANY_BALLOT, AT(paxos.heartbeat_ack.promised)},
    {U64, AT(paxos.heartbeat_ack.sent_ns)},
    {BOOL, AT(paxos.heartbeat_ack.granted)},
    {U64, AT(paxos.heartbeat_ack.decided_through)},
    {U64, AT(paxos.heartbeat_ack.checkpointed)},
    {U64, AT(paxos.heartbeat_ack.wall_ns)},
    {BOOL, AT(paxos.heartbeat_ack.has_faster_links), .may_be_missing = true},
    {U64, AT(paxos.heartbeat_ack.trip_ns)},
    {U64, AT(paxos.heartbeat_ack.standby.mark)},
    {U64, AT(paxos.heartbeat_ack.standby.base)},
    {U32, AT(paxos.heartbeat_ack.standby.log_percent)},
    {U64, AT(paxos.heartbeat_ack.undecided)},
};

static const struct field submit[] = {
    {LIST, AT(paxos.submit.commands), ENTRIES_MAX, AT(paxos.submit.count),
     ENTRIES(struct command *, command)},
};

static const struct field read[] = {
    {U64, AT(paxos.read.id)},
};

static const struct field read_ack[] = {
    {U64, AT(paxos.read_ack.id)},
    {U64, AT(paxos.read_ack.slot)},
    {BOOL, AT(paxos.read_ack.ok)},
};

static const struct field fetch[] = {
    {NONZERO, AT(paxos.fetch.first)},
    {U64, AT(paxos.fetch.last)},
};

static const struct field decisions[] = {
    {U64, AT(paxos.decisions.slot_first)},
    {LIST, AT(paxos.decisions.pvalues), ENTRIES_MAX, AT(paxos.decisions.count),
     ENTRIES(struct pvalue, value)},
};

static const struct field release[] = {
    {BALLOT, AT(paxos.release.ballot)},
    {BALLOT, AT(paxos.release.successor)},
    {LIST, AT(paxos.release.holders), MEMBERS_MAX, AT(paxos.release.holder_count),
     ENTRIES(struct holder, holder)},
};

static const struct field lease_ask[] = {
    {BALLOT, AT(paxos.lease_ask.ballot)},
    {U64, AT(paxos.lease_ask.life)},
    {U64, AT(paxos.lease_ask.sent_ns)},
    {U32, AT(paxos.lease_ask.demand), .may_be_missing = true},
};

static const struct field lease_grant[] = {
    {BALLOT, AT(paxos.lease_grant.ballot)}, {U64, AT(paxos.lease_grant.life)},
    {U64, AT(paxos.lease_grant.sent_ns)},   {U64, AT(paxos.lease_grant.left_ns)},
    {U64, AT(paxos.lease_grant.bound)},
};

static const struct field lease_ack[] = {
    {BALLOT, AT(paxos.lease_ack.ballot)},
    {U64, AT(paxos.lease_ack.life)},
    {U64, AT(paxos.lease_ack.through)},
};

static const struct field held[] = {
    {BALLOT, AT(paxos.held.ballot)},
    {U64, AT(paxos.held.through)},
    {BOOL, AT(paxos.held.is_synced), .may_be_missing = true},
};

/* ---- messages of the transport and the node ---- */

static const struct field hello[] = {
    {U32, AT(hello.protocol_min)},
    {U32, AT(hello.protocol_max)},
    {U64, AT(hello.cluster_id)},
    {NONZERO, AT(hello.node_id)},
    {NAME, AT(hello.name), SIZE(hello.name)},
    {ARRAY, AT(hello.pinned), MEMBERS_MAX, AT(hello.member_count), ENTRIES(uint64_t, any_number)},
    {U64, AT(hello.version)},
    {U64, AT(hello.life)},
    {U64, AT(hello.process)},
    {U32, AT(hello.level), .may_be_missing = true},
    {TEXT, AT(hello.program), SIZE(hello.program)},
    {U64, AT(hello.seen.node_id)},
    {U64, AT(hello.seen.life)},
    {U64, AT(hello.seen.batch)},
    {U64, AT(hello.seen.session_life)},
};

static const struct field refuse[] = {
    {TEXT, AT(refuse.reason), SIZE(refuse.reason)},
    {BOOL, AT(refuse.retired)},
    {BOOL, AT(refuse.copied)},
    {BOOL, AT(refuse.outdated), .may_be_missing = true},
    {U64, AT(refuse.seen.node_id)},
    {U64, AT(refuse.seen.life)},
    {U64, AT(refuse.seen.batch)},
    {U64, AT(refuse.seen.session_life)},
};

static const struct field status[] = {
    {U64, AT(status.applied)},
    {U64, AT(status.checkpointed)},
    {U64, AT(status.digest_slot)},
    {U64, AT(status.digest[0])},
    {U64, AT(status.digest[1])},
    {U64, AT(status.verify_nonce)},
    {BOOL, AT(status.mounted)},
    {U64, AT(status.met)},
    {U64, AT(status.capacity)},
    {BOOL, AT(status.disk_short)},
    {BOOL, AT(status.is_damaged), .may_be_missing = true},
    {BOOL, AT(status.mount_fails)},
    {U64, AT(status.light_digest[0])},
    {U64, AT(status.light_digest[1])},
    {BOOL, AT(status.is_relaxed)},
};

static const struct field alive[] = {
    {ARRAY, AT(alive.hears), MEMBERS_MAX, AT(alive.count), ENTRIES(uint64_t, number)},
};

static const struct field relay[] = {
    {NONZERO, AT(relay.origin)},
    {NONZERO, AT(relay.target)},
    {BYTES, AT(relay.bytes), RELAY_SIZE_MAX, AT(relay.size)},
};

static const struct field join[] = {
    {U32, AT(join.protocol_min)},
    {U32, AT(join.protocol_max)},
    {U64, AT(join.cluster_id)},
    {NONZERO, AT(join.node_id)},
    {OWN_BYTES, AT(join.secret), SIZE(join.secret)},
    {NAME, AT(join.name), SIZE(join.name)},
    {NAME, AT(join.address), SIZE(join.address)},
    {U64, AT(join.former)},
    {U32, AT(join.level), .may_be_missing = true},
    {U64, AT(join.capacity)},
    {OWN_BYTES, AT(join.key), SIZE(join.key), .level = LEVEL_HOST_KEYS},
};

static const struct field joined[] = {
    {TEXT, AT(joined.refused), SIZE(joined.refused)},
    {SEATS, AT(joined.members), MEMBERS_MAX, 0, ENTRIES(struct joined_member, member)},
    {ARRAY, AT(joined.keys.keys), KEYS_MAX, AT(joined.keys.count),
     ENTRIES(struct cluster_key, key)},
    {BOOL, AT(joined.is_arbiter), .may_be_missing = true},
    {BOOL, AT(joined.is_light)},
    {U64, AT(joined.member_keys.version), .level = LEVEL_HOST_KEYS},
    {ARRAY, AT(joined.member_keys.at), MEMBERS_MAX, AT(joined.member_keys.count),
     ENTRIES(struct listed_keys, listed_keys), .level = LEVEL_HOST_KEYS},
    {U64, AT(joined.key_number), .level = LEVEL_HOST_KEYS},
};

static const struct field members[] = {
    {BYTES, AT(members.bytes), MEMBERSHIP_ENCODED_MAX, AT(members.size)},
};

static const struct field snapshot_get[] = {
    {U64, AT(snapshot_get.transfer)},
    {U64, AT(snapshot_get.offset)},
};

static const struct field snapshot_data[] = {
    {U64, AT(snapshot_data.transfer)},
    {U64, AT(snapshot_data.offset)},
    {BOOL, AT(snapshot_data.is_last)},
    {U64, AT(snapshot_data.hash)},
    {TEXT, AT(snapshot_data.refused), SIZE(snapshot_data.refused)},
    {BYTES, AT(snapshot_data.bytes), SNAPSHOT_PIECE_MAX, AT(snapshot_data.size)},
};

static const struct field diff_get[] = {
    {U64, AT(diff_get.transfer)},
    {U64, AT(diff_get.offset)},
    {BYTES, AT(diff_get.bytes), DIFF_QUESTION_MAX, AT(diff_get.size)},
};

static const struct field keys[] = {
    {ARRAY, AT(keys.keys), KEYS_MAX, AT(keys.count), ENTRIES(struct cluster_key, key)},
};

static const struct field files[] = {
    {NONZERO, AT(files.life)},
    {NONZERO, AT(files.serial)},
    {U64, AT(files.echo_life)},
    {U64, AT(files.echo)},
    {BOOL, AT(files.wants_reply)},
    {BOOL, AT(files.is_complete)},
    {BOOL, AT(files.is_excused)},
    {LIST, AT(files.changed), REPORT_CHANGED_MAX, AT(files.changed_count),
     ENTRIES(struct changed_file, changed_file)},
    {LIST, AT(files.used), REPORT_USED_MAX, AT(files.used_count),
     ENTRIES(struct used_file, used_file)},
};

static const struct field host_keys[] = {
    {U64, AT(host_keys.number)},
    {U64, AT(host_keys.wanted)},
    {BOOL, AT(host_keys.is_stored)},
    {OWN_BYTES, AT(host_keys.own), SIZE(host_keys.own)},
    {U64, AT(host_keys.trusted.version)},
    {ARRAY, AT(host_keys.trusted.at), MEMBERS_MAX, AT(host_keys.trusted.count),
     ENTRIES(struct listed_keys, listed_keys)},
};

static const struct field record_get[] = {
    {U64, AT(record_get.number)},
    {U32, AT(record_get.db)},
    {BYTES, AT(record_get.key), RECORD_KEY_MAX, AT(record_get.key_size)},
};

static const struct field record[] = {
    {U64, AT(record.number)},
    {BOOL, AT(record.is_found)},
    {BYTES, AT(record.value), RECORD_VALUE_MAX, AT(record.size)},
};

static const struct field examine[] = {
    {U64, AT(examine.number)},
};

static const struct field examined[] = {
    {U64, AT(examined.number)},
    {U64, AT(examined.wall_ns)},
    {BOOL, AT(examined.is_whole)},
    {U32, AT(examined.unreached)},
    {BYTES, AT(examined.accounts), ACCOUNTS_SIZE_MAX, AT(examined.size)},
};

static const struct field trace_get[] = {
    {U64, AT(trace_get.number)},
    {NONZERO, AT(trace_get.slot)},
};

static const struct field trace[] = {
    {U64, AT(trace.number)},
    {NONZERO, AT(trace.slot)},
    {U64, AT(trace.now_ns)},
    {BOOL, AT(trace.is_known)},
    {ANY_BALLOT, AT(trace.ballot)},
    {ARRAY, AT(trace.at_ns), TRACE_POINTS, 0, ENTRIES(uint64_t, any_number)},
    {BOOL, AT(trace.is_applied)},
    {U64, AT(trace.author)},
    {U64, AT(trace.ino)},
    {U64, AT(trace.time_ns)},
    {U32, AT(trace.op)},
    {U32, AT(trace.size)},
    {ARRAY, AT(trace.votes), MEMBERS_MAX, AT(trace.vote_count),
     ENTRIES(struct trace_vote, trace_vote)},
    {BOOL, AT(trace.is_decider), .may_be_missing = true},
};

static const struct field report_get[] = {
    {U64, AT(report_get.number)},
};

static const struct field report[] = {
    {U64, AT(report.number)},
    {BYTES, AT(report.bytes), REPORT_SIZE_MAX, AT(report.size)},
};

static const struct field host[] = {
    {U64, AT(host.disk_total)},
    {U64, AT(host.disk_free)},
    {TEXT, AT(host.version), SIZE(host.version)},
    {U64, AT(host.snapshot_size), .may_be_missing = true},
    {TEXT, AT(host.name), SIZE(host.name)},
    {U64, AT(host.traffic.uptime_ms)},
    {U64, AT(host.traffic.calls)},
    {U64, AT(host.traffic.bytes_read)},
    {U64, AT(host.traffic.bytes_written)},
    {U64, AT(host.incidents.total)},
    {U64, AT(host.incidents.last_time_s)},
    {U64, AT(host.incidents.counts[INCIDENT_REPAIR])},
    {U64, AT(host.incidents.counts[INCIDENT_QUARANTINE])},
    {U64, AT(host.incidents.counts[INCIDENT_LOST_LOG])},
    {U64, AT(host.incidents.counts[INCIDENT_EXIT])},
};

static const struct field handover[] = {
    {NONZERO, AT(handover.leader)},
};

static const struct field level[] = {
    {U32, AT(level.promised)},
    {U32, AT(level.wanted)},
    {U64, AT(level.life)},
};

static const struct field progress[] = {
    {NONZERO, AT(progress.life)},
    {U64, AT(progress.batch)},
    {U64, AT(progress.seen.node_id)},
    {U64, AT(progress.seen.life)},
    {U64, AT(progress.seen.batch)},
    {U64, AT(progress.seen.session_life)},
    {ARRAY, AT(progress.positions), MEMBERS_MAX, AT(progress.position_count),
     ENTRIES(struct peer_position, position), .may_be_missing = true},
};

static const struct field probe[] = {
    {NONZERO, AT(probe.origin)},
    {NONZERO, AT(probe.target)},
    {U32, AT(probe.step)},
    {BYTES, AT(probe.padding), PROBE_PADDING_MAX, AT(probe.size)},
};

static const struct field proofs[] = {
    {ARRAY, AT(proofs.members), MEMBERS_MAX, AT(proofs.count),
     ENTRIES(struct member_proof, member_proof)},
    {U32, AT(proofs.port), .may_be_missing = true},
};

static const struct field chunk_get[] = {
    {U64, AT(chunk_get.number)},  {NONZERO, AT(chunk_get.slot)}, {U64, AT(chunk_get.snapshot)},
    {NONZERO, AT(chunk_get.ino)}, {U64, AT(chunk_get.first)},    {U32, AT(chunk_get.count)},
};

static const struct field chunk[] = {
    {U64, AT(chunk.number)},
    {U32, AT(chunk.status)},
    {U64, AT(chunk.applied)},
    {U64, AT(chunk.data)},
    {U64, AT(chunk.file_size)},
    {U64, AT(chunk.index)},
    {U64, AT(chunk.slot)},
    {OWN_BYTES, AT(chunk.hash), CHUNK_HASH_SIZE},
    {BYTES, AT(chunk.bytes), CHUNK_SIZE, AT(chunk.size)},
};

/* ---- rules between fields ---- */

static bool is_ascending(const struct pvalue *pvalues, uint32_t count)
{
    for (uint32_t i = 1; i < count; i++)
        if (pvalues[i - 1].slot >= pvalues[i].slot)
            return false;
    return true;
}

static bool complete_p1a(struct peer_message *m)
{
    uint64_t before = 0;
    for (uint32_t i = 0; i < m->paxos.p1a.run_count; i++) {
        const struct vote_run *run = &m->paxos.p1a.runs[i];
        if (run->first <= before || run->last < run->first)
            return false;
        before = run->last;
    }
    return true;
}

/* A page must lie in the requested range, and the next page must follow it. Otherwise a candidate
 * could loop forever or miss a slot. */
static bool complete_p1b(struct peer_message *m)
{
    const struct pvalue *pvalues = m->paxos.p1b.pvalues;
    uint32_t count = m->paxos.p1b.count;
    uint64_t first = m->paxos.p1b.slot_first, next = m->paxos.p1b.slot_next;
    uint64_t last = count ? pvalues[count - 1].slot : first;
    return is_ascending(pvalues, count) && (count == 0 || pvalues[0].slot >= first) &&
           (next == 0 || next > last);
}

static bool complete_p2a(struct peer_message *m)
{
    for (uint32_t i = 0; i < m->paxos.p2a.count; i++)
        m->paxos.p2a.pvalues[i].ballot = m->paxos.p2a.ballot;
    return m->paxos.p2a.count >= 1;
}

static bool complete_submit(struct peer_message *m)
{
    return m->paxos.submit.count >= 1;
}

static bool complete_fetch(struct peer_message *m)
{
    return m->paxos.fetch.first <= m->paxos.fetch.last;
}

static bool complete_decisions(struct peer_message *m)
{
    return is_ascending(m->paxos.decisions.pvalues, m->paxos.decisions.count);
}

static bool complete_hello(struct peer_message *m)
{
    return m->hello.protocol_min <= m->hello.protocol_max;
}

static bool complete_relay(struct peer_message *m)
{
    return m->relay.origin != m->relay.target && m->relay.size >= 1;
}

static bool complete_join(struct peer_message *m)
{
    return m->join.protocol_min <= m->join.protocol_max && m->join.former != m->join.node_id;
}

static bool complete_joined(struct peer_message *m)
{
    return keyring_is_valid(&m->joined.keys);
}

static bool complete_snapshot_data(struct peer_message *m)
{
    return m->snapshot_data.offset <= UINT64_MAX - m->snapshot_data.size;
}

static bool complete_keys(struct peer_message *m)
{
    return keyring_is_valid(&m->keys);
}

static bool complete_proofs(struct peer_message *m)
{
    for (uint32_t i = 0; i < m->proofs.count; i++)
        if (m->proofs.members[i].disk >= DISK_PROOF_COUNT)
            return false;
    return m->proofs.port <= PORT_CLOSED;
}

static bool complete_chunk_get(struct peer_message *m)
{
    const struct peer_chunk_get *get = &m->chunk_get;
    return get->count >= 1 && get->count <= FETCH_CHUNKS_MAX &&
           get->first <= INT64_MAX / CHUNK_SIZE;
}

static bool complete_chunk(struct peer_message *m)
{
    return m->chunk.status < CHUNK_STATUS_COUNT;
}

/* ---- the table of all messages ---- */

enum { OWN = MESSAGE_KIND_COUNT }; /* enum peer_kind, except PEER_PAXOS, starts at this index */

static const struct layout layouts[] = {
    [MESSAGE_PREVOTE] = {"prevote", FIELDS(prevote)},
    [MESSAGE_PREVOTE_ACK] = {"prevote_ack", FIELDS(prevote_ack)},
    [MESSAGE_P1A] = {"p1a", FIELDS(p1a), complete_p1a},
    [MESSAGE_P1B] = {"p1b", FIELDS(p1b), complete_p1b},
    [MESSAGE_P2A] = {"p2a", FIELDS(p2a), complete_p2a},
    [MESSAGE_P2B] = {"p2b", FIELDS(p2b)},
    [MESSAGE_DECIDED] = {"decided", FIELDS(decided)},
    [MESSAGE_HEARTBEAT] = {"heartbeat", FIELDS(heartbeat)},
    [MESSAGE_HEARTBEAT_ACK] = {"heartbeat_ack", FIELDS(heartbeat_ack)},
    [MESSAGE_SUBMIT] = {"submit", FIELDS(submit), complete_submit},
    [MESSAGE_READ] = {"read", FIELDS(read)},
    [MESSAGE_READ_ACK] = {"read_ack", FIELDS(read_ack)},
    [MESSAGE_FETCH] = {"fetch", FIELDS(fetch), complete_fetch},
    [MESSAGE_DECISIONS] = {"decisions", FIELDS(decisions), complete_decisions},
    [MESSAGE_RELEASE] = {"release", FIELDS(release)},
    [MESSAGE_LEASE_ASK] = {"lease_ask", FIELDS(lease_ask)},
    [MESSAGE_LEASE_GRANT] = {"lease_grant", FIELDS(lease_grant)},
    [MESSAGE_LEASE_ACK] = {"lease_ack", FIELDS(lease_ack)},
    [MESSAGE_HELD] = {"held", FIELDS(held)},
    [OWN + PEER_HELLO] = {"hello", FIELDS(hello), complete_hello, true},
    [OWN + PEER_REFUSE] = {"refuse", FIELDS(refuse)},
    [OWN + PEER_STATUS] = {"status", FIELDS(status)},
    [OWN + PEER_ALIVE] = {"alive", FIELDS(alive)},
    [OWN + PEER_RELAY] = {"relay", FIELDS(relay), complete_relay},
    [OWN + PEER_JOIN] = {"join", FIELDS(join), complete_join, true},
    [OWN + PEER_JOINED] = {"joined", FIELDS(joined), complete_joined},
    [OWN + PEER_SNAPSHOT_GET] = {"snapshot_get", FIELDS(snapshot_get)},
    [OWN + PEER_SNAPSHOT_DATA] = {"snapshot_data", FIELDS(snapshot_data), complete_snapshot_data},
    [OWN + PEER_KEYS] = {"keys", FIELDS(keys), complete_keys},
    [OWN + PEER_RECORD_GET] = {"record_get", FIELDS(record_get)},
    [OWN + PEER_RECORD] = {"record", FIELDS(record)},
    [OWN + PEER_EXAMINE] = {"examine", FIELDS(examine)},
    [OWN + PEER_EXAMINED] = {"examined", FIELDS(examined)},
    [OWN + PEER_TRACE_GET] = {"trace_get", FIELDS(trace_get)},
    [OWN + PEER_TRACE] = {"trace", FIELDS(trace)},
    [OWN + PEER_REPORT_GET] = {"report_get", FIELDS(report_get)},
    [OWN + PEER_REPORT] = {"report", FIELDS(report)},
    [OWN + PEER_HOST] = {"host", FIELDS(host)},
    [OWN + PEER_HANDOVER] = {"handover", FIELDS(handover)},
    [OWN + PEER_LEVEL] = {"level", FIELDS(level)},
    [OWN + PEER_DIFF_GET] = {"diff_get", FIELDS(diff_get)},
    [OWN + PEER_MEMBERS] = {"members", FIELDS(members)},
    [OWN + PEER_PROGRESS] = {"progress", FIELDS(progress)},
    [OWN + PEER_PROBE] = {"probe", FIELDS(probe)},
    [OWN + PEER_PROOFS] = {"proofs", FIELDS(proofs), complete_proofs},
    [OWN + PEER_CHUNK_GET] = {"chunk_get", FIELDS(chunk_get), complete_chunk_get},
    [OWN + PEER_CHUNK] = {"chunk", FIELDS(chunk), complete_chunk},
    [OWN + PEER_STUBS_GET] = {"stubs_get", FIELDS(snapshot_get)},
    [OWN + PEER_HOST_KEYS] = {"host_keys", FIELDS(host_keys)},
    [OWN + PEER_FILES] = {"files", FIELDS(files)},
};

const struct layout *layout_of(const struct peer_message *m)
{
    size_t index = m->kind == PEER_PAXOS ? (size_t)m->paxos.kind : OWN + (size_t)m->kind;
    ASSERT(index < ARRAY_COUNT(layouts) && layouts[index].method);
    return &layouts[index];
}

const struct layout *layout_find(const char *method, uint32_t size, struct peer_message *m)
{
    for (uint32_t i = 0; i < ARRAY_COUNT(layouts); i++) {
        const char *name = layouts[i].method;
        if (!name || strlen(name) != size || memcmp(name, method, size) != 0)
            continue;
        m->kind = i < OWN ? PEER_PAXOS : (enum peer_kind)(i - OWN);
        if (i < OWN)
            m->paxos.kind = (enum message_kind)i;
        return &layouts[i];
    }
    return NULL;
}
