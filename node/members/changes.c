#include "node/members/changes.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "node/host/operator.h"
#include "node/host/quorum.h"
#include "node/host/roster.h"
#include "node/members/keys/host_keys.h"
#include "node/members/members.h"
#include "node/members/sizing.h"
#include "base/text/advice.h"
#include "state/full_members.h"
#include "state/token.h"

#define BUSY_AGAIN_NS (100 * NS_PER_MS) /* the earlier change is soon in force */
#define INVITED_S     UINT64_C(86400)
#define INVITED_NS    (INVITED_S * NS_PER_S)

enum { SENTENCE_SIZE = ADMIN_ERROR_SIZE };

enum change_kind { CHANGE_ADD, CHANGE_REMOVE, CHANGE_PROMOTE, CHANGE_REPLACE, CHANGE_SET_ADDRESS };

struct change {
    struct change *next;
    struct host *host;
    struct recalls *recalls;
    struct seen_names *seen;
    enum change_kind kind;
    struct admin_request *request; /* NULL: answered */
    bool is_under_way; /* its command is not decided yet */
    bool is_decided;
    bool is_current; /* a command was applied for this request, so the membership is up to date */
    uint64_t again_ns;        /* when to submit it again; 0: never */
    uint64_t from;            /* the slot from which it is in force, once decided */
    uint64_t last_generation; /* for recalls_end_host() */
    bool force;
    bool shrinks;         /* PROMOTE, REPLACE: the capacity may fall sharply */
    bool votes;           /* ADD */
    bool is_arbiter;      /* ADD, REPLACE */
    bool is_light;        /* ADD */
    bool replaces;        /* ADD: `other` was given */
    bool ends_invitation; /* REMOVE: of an invitation that nobody used */
    char name[MEMBER_NAME_MAX + 2], other[MEMBER_NAME_MAX + 2]; /* other: the member to replace */
    char address[ADDRESS_MAX + 1];
    uint64_t absent;    /* ADD: the member that has the name, and is removed; 0: none */
    uint64_t displaced; /* SET_ADDRESS: the member that had the address; 0: none */
    uint8_t secret[SECRET_SIZE];   /* of the token */
    uint8_t token_id[SECRET_SIZE]; /* what the membership has of it */
    bool has_token_key;            /* that is the ID of its key, and not its secret */
    uint64_t expires_s;
    struct fs_command command; /* points to the above */
};

/* ---- answers ---- */

static bool refuse(struct change *c, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Answers with an error. Always false. */
static bool refuse(struct change *c, const char *format, ...)
{
    char why[SENTENCE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(why, sizeof why, format, arguments);
    va_end(arguments);
    operator_refuse(&c->request, why);
    return false;
}

static void answer_token(struct change *c, uint64_t expires_s)
{
    const struct host *h = c->host;
    struct token token = {.cluster_id = h->config.cluster_id,
                          .plain_text = !credentials_are_encrypted(&h->config.keys),
                          .has_keys = c->has_token_key};
    char text[TOKEN_SIZE_MAX];
    struct buffer b = {0};
    memcpy(token.secret, c->secret, SECRET_SIZE);
    snprintf(token.name, sizeof token.name, "%.*s", MEMBER_NAME_MAX, c->name);
    EACH_DATA_SEAT (h, i) {
        const struct member *m = &h->membership.members[i];
        const struct public_keys *keys = key_list_find(&h->config.keys.members, m->node);
        if (m->role == MEMBER_LEAVING)
            continue;
        memcpy(token.addresses[token.address_count++], m->address, sizeof token.addresses[0]);
        if (keys && key_id_is_set(&keys->key))
            token.keys[token.key_count++] = *public_keys_newest(keys);
    }
    token_format(&token, text);
    pack_map(&b, 2);
    pack_text(&b, "token");
    pack_text(&b, text);
    pack_text(&b, "expires_s");
    pack_u64(&b, expires_s);
    admin_reply(c->request, &b);
    buffer_deinit(&b);
    c->request = NULL;
}

static void answer_did(struct change *c, const char *did, const char *missing)
{
    struct buffer b = {0};
    pack_map(&b, 2);
    pack_text(&b, "did");
    pack_text(&b, did);
    pack_text(&b, "missing");
    if (missing)
        pack_text(&b, missing);
    else
        pack_nil(&b);
    admin_reply(c->request, &b);
    buffer_deinit(&b);
    c->request = NULL;
}

static void describe_move(const struct change *c, char out[SENTENCE_SIZE])
{
    const struct membership *m = &c->host->membership;
    uint32_t seat = c->displaced ? membership_seat(m, c->displaced) : MEMBERS_MAX;
    int size = snprintf(out, SENTENCE_SIZE, "the address of %s is now %s", c->name, c->address);
    if (seat < MEMBERS_MAX)
        snprintf(out + size, SENTENCE_SIZE - (size_t)size,
                 ", and that of %s is now %s; if that is wrong, run: %s", m->members[seat].name,
                 m->members[seat].address,
                 COMMAND("member set-addr %s ADDR:PORT", m->members[seat].name));
}

static void tell_what_it_did(const struct change *c, char out[SENTENCE_SIZE])
{
    switch (c->kind) {
    case CHANGE_ADD:
        snprintf(out, SENTENCE_SIZE, "%s is invited", c->name);
        break;
    case CHANGE_REMOVE:
        snprintf(out, SENTENCE_SIZE,
                 c->ends_invitation
                     ? "the invitation of %s is cancelled; its token is no longer valid"
                     : "%s is no longer a member; its daemon stops automatically",
                 c->name);
        break;
    case CHANGE_PROMOTE:
        snprintf(out, SENTENCE_SIZE, "%s is now a voter", c->name);
        break;
    case CHANGE_REPLACE:
        snprintf(out, SENTENCE_SIZE,
                 "%s is now a voter and replaces %s, which is no longer a member", c->name,
                 c->other);
        break;
    case CHANGE_SET_ADDRESS:
        describe_move(c, out);
        break;
    }
}

static void answer_done(struct change *c)
{
    const struct host *h = c->host;
    char did[SENTENCE_SIZE];
    char text[ADVICE_SIZE];
    const char *missing = NULL;
    tell_what_it_did(c, did);
    uint32_t seat = membership_seat_by_name(&h->membership, c->name);
    if (c->kind == CHANGE_SET_ADDRESS && seat == h->self && h->listen_error)
        missing = advice_format(
            text,
            "this host cannot listen on the new address yet; assign the address to it, then "
            "check %s",
            COMMAND("status"));
    else if (c->kind == CHANGE_SET_ADDRESS && seat < MEMBERS_MAX && !roster_is_up(h, seat))
        missing = "the member is not connected; check that it listens on the new address. If its "
                  "daemon does not start, run the same command on that host";
    answer_did(c, did, missing);
}

static bool governs(const struct change *c)
{
    return c->is_decided && (c->host->has_left || store_applied(c->host->store) >= c->from);
}

static bool retires(const struct change *c)
{
    return c->command.op == FS_REMOVE || c->command.op == FS_REPLACE ||
           c->command.op == FS_REINVITE;
}

static bool is_still_trusted(const struct change *c)
{
    return retires(c) && !c->host->has_left &&
           host_keys_is_trusted_by_others(c->host, c->command.node);
}

/* Until a removal governs, the member still votes, and its key is valid. */
static void answer_decided(struct change *c)
{
    if (c->kind == CHANGE_ADD)
        answer_token(c, c->expires_s);
    else if (governs(c) && is_still_trusted(c))
        admin_reply_failure(operator_take(&c->request), ADMIN_UNDECIDED,
                            FORMATTED("member: the change of %s is in effect, but a member has not "
                                      "confirmed that it refuses the removed host; check %s",
                                      c->name, COMMAND("status")));
    else if (governs(c))
        answer_done(c);
    else
        admin_reply_failure(operator_take(&c->request), ADMIN_UNDECIDED,
                            FORMATTED("member: the change of %s is committed, but not yet in "
                                      "effect; check for a majority with %s, then repeat the command",
                                      c->name, COMMAND("status")));
}

static void answer_verdict(struct change *c, uint32_t verdict)
{
    char text[ADVICE_SIZE];
    const char *why = membership_reason(verdict), *what = FORMATTED("see %s", COMMAND("member ls"));
    if (verdict == MEMBERSHIP_VOTERS_FULL)
        what = advice_format(text, "keep it as a learner, or replace a voter with %s",
                             COMMAND("member replace OLD NEW"));
    else if (verdict == MEMBERSHIP_LAST_VOTER)
        what = advice_format(text, "add another voter first with %s", COMMAND("member add NAME"));
    else if (verdict == MEMBERSHIP_ARBITER)
        what = advice_format(
            text, "see %s. To convert between three copies and two with an arbiter, use %s",
            COMMAND("member ls"), COMMAND("member replace OLD NEW [--arbiter]"));
    else if (verdict == MEMBERSHIP_TOO_MANY)
        what = "use the open invitations, or wait until they expire";
    else if (verdict == MEMBERSHIP_NAME_TAKEN)
        what = "choose another name";
    else if (verdict == MEMBERSHIP_ADDRESS_TAKEN)
        what = advice_format(text, "first give that member an unused port with %s",
                             COMMAND("member set-addr NAME ADDR:PORT"));
    else if (verdict == MEMBERSHIP_BUSY)
        what = "run the command again";
    refuse(c, "%s; %s", why, what);
}

/* ---- into the log ---- */

static bool look_at(struct change *c);
static void submit(struct change *c);

static void on_decided(void *context, int error, const struct fs_outcome *outcome)
{
    struct change *c = context;
    struct host *h = c->host;
    c->is_under_way = false;
    if (c->kind == CHANGE_SET_ADDRESS && !h->has_left)
        members_use_committed_address(h, c->command.node);
    if (!c->request)
        return;
    c->is_current = true;
    if (error) {
        operator_fail(&c->request, error);
    } else if (c->command.op == FS_BARRIER.op) {
        members_follow(h);
        if (look_at(c))
            submit(c);
    } else if (outcome->verdict == MEMBERSHIP_BUSY) {
        c->again_ns = clock_now_ns() + BUSY_AGAIN_NS;
    } else if (outcome->verdict == MEMBERSHIP_DONE || outcome->verdict == MEMBERSHIP_ALREADY) {
        members_follow(h);
        if (c->kind == CHANGE_ADD && !c->has_token_key && h->membership.level >= LEVEL_HOST_KEYS) {
            if (look_at(c)) /* the rise has ended that token */
                submit(c);
            return;
        }
        c->is_decided = true;
        c->from = outcome->from;
        if (outcome->verdict == MEMBERSHIP_ALREADY && c->kind != CHANGE_SET_ADDRESS)
            c->from = h->membership.from; /* an equal change may have come just before */
    } else {
        /* An equal invitation may have come or ended just before. */
        enum fs_op refused = c->command.op;
        members_follow(h);
        if (c->kind == CHANGE_ADD && !look_at(c))
            return;
        if (c->command.op != refused)
            submit(c);
        else
            answer_verdict(c, outcome->verdict);
    }
}

static void submit(struct change *c)
{
    struct host *h = c->host;
    if (retires(c) && !recalls_end_host(c->recalls, c->command.node, &c->last_generation)) {
        c->again_ns = clock_now_ns();
        return;
    }
    c->again_ns = 0;
    c->is_under_way = true;
    operator_submit(h, c->request, &c->command, on_decided, c);
}

/* ---- checks before a change ---- */

/* An answer that needs no command must not rest on the membership of a host that is cut off. This
 * makes a barrier the command, after which look_at() runs again. Always true. */
static bool catch_up_first(struct change *c)
{
    c->command = FS_BARRIER;
    return true;
}

static bool make_token(struct change *c)
{
    struct own_key key;
    c->has_token_key = c->host->membership.level >= LEVEL_HOST_KEYS;
    c->expires_s = INVITED_S;
    if (getrandom(c->secret, SECRET_SIZE, 0) != SECRET_SIZE ||
        (c->has_token_key && credentials_key_of_token(c->secret, &key) < 0))
        return refuse(c, "cannot get random bytes from the kernel; run the command again");
    memcpy(c->token_id, c->has_token_key ? key.id.bytes : c->secret, SECRET_SIZE);
    return true;
}

/* No host has the first token, so the invitation gets another. */
static bool add_token(struct change *c, const struct invitation *open)
{
    if (!make_token(c))
        return false;
    c->expires_s = roster_open_for_s(c->host, open);
    c->command = (struct fs_command){.op = FS_ADD_TOKEN,
                                     .name = c->name,
                                     .name_size = (uint32_t)strlen(c->name),
                                     .data = c->token_id,
                                     .data_size = SECRET_SIZE};
    return true;
}

static bool repeat_token(struct change *c, const struct invitation *open)
{
    if (!c->is_current)
        return catch_up_first(c);
    if (c->host->membership.level >= LEVEL_HOST_KEYS)
        return add_token(c, open);
    memcpy(c->secret, open->secret, SECRET_SIZE);
    answer_token(c, roster_open_for_s(c->host, open));
    return false;
}

/* No member has the @name that is to be removed. Answers with @did if it was removed earlier. */
static bool repeat_removal(struct change *c, const char *name, const char *did)
{
    const struct host *h = c->host;
    char names[ROSTER_NAMES_SIZE];
    if (!c->is_current)
        return catch_up_first(c);
    if (!seen_names_has(c->seen, &h->membership, name))
        return refuse(c,
                      "there is no member named \"%s\", and this host knows of no earlier member or "
                      "invitation with that name; use a name from %s: %s",
                      name, COMMAND("member ls"), roster_names(h, roster_everyone(h), names));
    answer_did(c, did, NULL);
    return false;
}

/* Seat of the member called @name; refused when there is none. */
static bool find(struct change *c, const char *name, uint32_t *seat)
{
    const struct host *h = c->host;
    *seat = membership_seat_by_name(&h->membership, name);
    if (*seat < MEMBERS_MAX)
        return true;
    return refuse(c, "there is no member named \"%s\"; see %s", name, COMMAND("member ls"));
}

/* Refuses a change after which no majority of @voters would be up: the cluster could stop, and
 * nobody could undo it. */
static bool keeps_quorum(struct change *c, uint32_t voters)
{
    const struct host *h = c->host;
    uint32_t ready = roster_ready(h, voters);
    if ((voters & ~roster_voters(h) & roster_arbiters(h)) && ready != voters)
        return refuse(c, "%s is down or behind, so the files would have only one current copy; "
                         "wait until it has caught up",
                      h->membership.members[__builtin_ctz(voters & ~ready)].name);
    if (c->force || voters == 0 || quorum_would_form(h, voters))
        return true;
    if (configuration_is_majority(ready, voters) && quorum_is_proving(h))
        return refuse(c, "the links between the voters are being tested; try again in 10 s");
    if (configuration_is_majority(ready, voters))
        return refuse(c,
                      "the cluster would lose its quorum: too few of the remaining voters have a "
                      "proved disk, proved links and current files; first solve the problems that "
                      "%s reports, or accept the risk with --force",
                      COMMAND("status"));
    const char *down = h->membership.members[__builtin_ctz(voters & ~ready)].name;
    return refuse(c,
                  "the cluster would lose its quorum: only %d of %d voters would be up and caught "
                  "up; start %s, or replace it with %s",
                  __builtin_popcount(ready), __builtin_popcount(voters), down,
                  COMMAND("member replace %s NEW", down));
}

static bool has_caught_up(struct change *c, uint32_t seat)
{
    const struct host *h = c->host;
    uint32_t bit = UINT32_C(1) << seat;
    bool has_state = roster_has_copy(h, seat) || h->membership.members[seat].is_arbiter;
    if (c->force || (roster_ready(h, bit) && has_state) || seat == h->self)
        return true;
    return refuse(c, "%s has not caught up yet; wait until %s shows that it has",
                  h->membership.members[seat].name, COMMAND("member ls"));
}

static bool keeps_capacity(struct change *c, uint32_t seat)
{
    char why[SIZING_TEXT_SIZE];
    if (c->shrinks || !sizing_would_shrink(c->host, seat, why))
        return true;
    return refuse(c, "%s; give that host a larger disk, or confirm with --shrink", why);
}

/* The open invitation for the same name, or NULL. */
static const struct invitation *find_invitation(const struct change *c)
{
    const struct host *h = c->host;
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++) {
        const struct invitation *v = &h->membership.invitations[i];
        if (roster_open_for_s(h, v) > 0 && strcmp(v->name, c->name) == 0)
            return v;
    }
    return NULL;
}

static bool can_vote(struct change *c, const struct member *m)
{
    char names[FULL_MEMBERS_SIZE];
    if (!m->is_light)
        return true;
    return refuse(c,
                  "%s is a light member, which has no file data; only a full member%s can vote. "
                  "Add one with %s",
                  m->name, full_members_list(&c->host->membership, names),
                  COMMAND("member add NAME"));
}

/* Finds the member that is to be replaced. */
static bool find_replaced(struct change *c, uint32_t *seat)
{
    if (!find(c, c->other, seat))
        return false;
    if (!c->host->membership.members[*seat].is_light)
        return true;
    return refuse(c,
                  "%s is a light member, which has no vote or data to hand over; run %s, and "
                  "invite any new host with %s",
                  c->other, COMMAND("member remove %s", c->other),
                  COMMAND("member add NAME [--light]"));
}

/* A voter that rejoins or is replaced needs a second member index for a while. */
static bool leaves_room_for_voter(struct change *c)
{
    const struct host *h = c->host;
    int count = __builtin_popcount(roster_everyone(h));
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++)
        count += roster_open_for_s(h, &h->membership.invitations[i]) > 0;
    if (count + 1 < MEMBERS_MAX)
        return true;
    return refuse(c,
                  "the cluster has %d members and invitations, and the last of its %d places is "
                  "needed to replace a voter; first remove one with %s",
                  count, MEMBERS_MAX, COMMAND("member remove NAME"));
}

/* `member replace NAME NAME`. Another host may have run the same command just before. */
static bool look_at_reinvite(struct change *c)
{
    const struct host *h = c->host;
    const struct invitation *open = find_invitation(c);
    uint32_t seat = membership_seat_by_name(&h->membership, c->name);
    if (open)
        return repeat_token(c, open);
    if (seat == MEMBERS_MAX || h->membership.members[seat].node != c->absent)
        return refuse(c, "%s has just been removed or replaced; see %s", c->name,
                      COMMAND("member ls"));
    if (!make_token(c))
        return false;
    c->command = (struct fs_command){.op = FS_REINVITE,
                                     .node = c->absent,
                                     .name = c->name,
                                     .name_size = (uint32_t)strlen(c->name),
                                     .data = c->token_id,
                                     .data_size = SECRET_SIZE,
                                     .good_for_ns = INVITED_NS};
    return h->membership.members[seat].role != MEMBER_VOTER ||
           keeps_quorum(c, roster_voters(h) & ~(UINT32_C(1) << seat));
}

static bool look_at_add(struct change *c)
{
    const struct host *h = c->host;
    uint32_t seat;
    const struct invitation *vacancy = membership_vacancy(&h->membership, c->name);
    uint64_t replaces = vacancy && c->votes ? vacancy->replaces : 0;
    if (!config_name_is_valid(c->name))
        return refuse(
            c, "\"%s\" is not a valid member name; use 1 to %d characters from a-z, 0-9, _ and -",
            c->name, MEMBER_NAME_MAX);
    if (c->absent)
        return look_at_reinvite(c);
    if (membership_seat_by_name(&h->membership, c->name) < MEMBERS_MAX)
        return refuse(c, "%s is already a member; choose another name, or see %s", c->name,
                      COMMAND("member ls"));
    if (c->replaces) {
        if (!c->votes)
            return refuse(
                c, "a learner cannot replace a member; request either a learner or a replacement");
        if (!find_replaced(c, &seat))
            return false;
        replaces = h->membership.members[seat].node;
    }
    if (c->votes && !membership_admits_voter(&h->membership, c->is_arbiter, replaces)) {
        answer_verdict(c, MEMBERSHIP_ARBITER);
        return false;
    }
    const struct invitation *open = find_invitation(c);
    if (open && open->wants_vote == c->votes && open->replaces == replaces &&
        open->is_arbiter == c->is_arbiter && open->is_light == c->is_light)
        return repeat_token(c, open);
    if (open)
        return refuse(c,
                      "%s is already invited with a different role; use that invitation's token "
                      "(repeat the original command to get one), or choose another name",
                      c->name);
    if (c->is_light && !leaves_room_for_voter(c))
        return false;
    if (!make_token(c))
        return false;
    c->command = (struct fs_command){.op = FS_INVITE,
                                     .name = c->name,
                                     .name_size = (uint32_t)strlen(c->name),
                                     .data = c->token_id,
                                     .data_size = SECRET_SIZE,
                                     .good_for_ns = INVITED_NS,
                                     .flags = (c->votes ? FS_INVITE_VOTER : 0u) |
                                              (c->is_arbiter ? FS_INVITE_ARBITER : 0u) |
                                              (c->is_light ? FS_INVITE_LIGHT : 0u),
                                     .replaces = replaces};
    return true;
}

static bool cancel(struct change *c, const struct invitation *v)
{
    if (host_is_migrating(c->host))
        return refuse(c, "%s is only invited, and an invitation cannot be cancelled while the cluster "
                         "is migrating; repeat the command when %s no longer shows migrating",
                      c->name, COMMAND("status"));
    memcpy(c->token_id, v->secret, SECRET_SIZE);
    c->ends_invitation = true;
    c->command =
        (struct fs_command){.op = FS_UNINVITE, .data = c->token_id, .data_size = SECRET_SIZE};
    return true;
}

static bool look_at_remove(struct change *c)
{
    const struct host *h = c->host;
    uint32_t seat = membership_seat_by_name(&h->membership, c->name);
    const struct invitation *open = find_invitation(c);
    const struct invitation *vacancy = membership_vacancy(&h->membership, c->name);
    if (vacancy)
        return cancel(c, vacancy);
    if (seat == MEMBERS_MAX && open)
        return cancel(c, open);
    if (seat == MEMBERS_MAX) {
        char did[SENTENCE_SIZE + ROSTER_NAMES_SIZE], names[ROSTER_NAMES_SIZE];
        snprintf(did, sizeof did,
                 "there is no member named %s, so nothing was changed; the members are %s", c->name,
                 roster_names(h, roster_everyone(h), names));
        return repeat_removal(c, c->name, did);
    }
    const struct member *m = &h->membership.members[seat];
    c->command = (struct fs_command){.op = FS_REMOVE, .node = m->node};
    return m->role != MEMBER_VOTER || keeps_quorum(c, roster_voters(h) & ~(UINT32_C(1) << seat));
}

static bool look_at_promote(struct change *c)
{
    const struct host *h = c->host;
    uint32_t seat;
    if (!find(c, c->name, &seat))
        return false;
    const struct member *m = &h->membership.members[seat];
    if (!can_vote(c, m))
        return false;
    c->command = (struct fs_command){.op = FS_PROMOTE, .node = m->node};
    return m->role != MEMBER_LEARNER || (has_caught_up(c, seat) && keeps_capacity(c, seat) &&
                                         keeps_quorum(c, roster_voters(h) | UINT32_C(1) << seat));
}

static bool look_at_replace(struct change *c)
{
    const struct host *h = c->host;
    uint32_t old, new;
    if (!find(c, c->name, &new))
        return false;
    const struct member *m = &h->membership.members[new];
    if (c->is_arbiter && member_has_files(m))
        return refuse(c, "%s stores the files, and a member cannot become an arbiter; choose a new name",
                      c->name);
    old = membership_seat_by_name(&h->membership, c->other);
    if (old == MEMBERS_MAX && m->role == MEMBER_VOTER) {
        char did[SENTENCE_SIZE];
        snprintf(did, sizeof did,
                 "%s is already a voter and there is no member named %s, so nothing was changed",
                 c->name, c->other);
        return repeat_removal(c, c->other, did);
    }
    if (!find_replaced(c, &old) || !can_vote(c, m))
        return false;
    if (old == new)
        return refuse(c,
                      "the replacement needs a new name, because both hosts are members until it "
                      "has caught up. To keep the name, run %s, then %s",
                      COMMAND("member remove %s", c->name),
                      COMMAND("member add %s%s", c->name,
                              m->is_arbiter                                 ? " --arbiter"
                              : m->role == MEMBER_LEARNER && !m->wants_vote ? " --learner"
                                                                            : ""));
    if (m->role == MEMBER_VOTER)
        return refuse(c, "%s is already a voter; name a learner or a new host, or run %s", c->name,
                      COMMAND("member remove %s", c->other));
    c->command = (struct fs_command){
        .op = FS_REPLACE, .node = h->membership.members[old].node, .learner = m->node};
    uint32_t voters = (roster_voters(h) & ~(UINT32_C(1) << old)) | UINT32_C(1) << new;
    return m->role != MEMBER_LEARNER ||
           (has_caught_up(c, new) && keeps_capacity(c, new) && keeps_quorum(c, voters));
}

/* A member that is not up may be reached there before a majority knows of it, or be needed for one.
 * To one that is up the old way stays, by which it hears of its new address. */
static void look_there(const struct change *c)
{
    struct host *h = c->host;
    uint32_t seat = membership_seat(&h->membership, c->command.node);
    if (seat < MEMBERS_MAX && !h->peers[seat].moves_to[0] &&
        (seat == h->self || !roster_is_up(h, seat)))
        members_try_address(h, seat, c->address);
}

/* A typing error must not move a member that works at the address. */
static bool may_take_address(struct change *c)
{
    const struct host *h = c->host;
    uint32_t occupants = membership_occupants(&h->membership, c->command.node, c->address);
    uint32_t present = roster_listening_at(h, occupants, c->address);
    c->displaced = occupants ? h->membership.members[__builtin_ctz(occupants)].node : 0;
    if (!present || c->force)
        return true;
    const char *name = h->membership.members[__builtin_ctz(present)].name;
    return refuse(c,
                  "another member has that address: %s is running at %s. Change its address "
                  "first, or add --force to exchange the addresses of %s and %s",
                  name, c->address, c->name, name);
}

static bool look_at_address(struct change *c)
{
    const struct host *h = c->host;
    uint32_t seat;
    char canonical[ADDRESS_MAX + 1];
    if (!find(c, c->name, &seat))
        return false;
    if (!config_address(c->address, canonical))
        return refuse(c,
                      "\"%s\" is not a valid address; use an IPV4:PORT or [IPV6]:PORT that the "
                      "other hosts can reach",
                      c->address);
    memcpy(c->address, canonical, sizeof canonical);
    c->command = (struct fs_command){.op = FS_SET_ADDRESS,
                                     .node = h->membership.members[seat].node,
                                     .address = c->address,
                                     .address_size = (uint32_t)strlen(c->address)};
    if (!may_take_address(c))
        return false;
    look_there(c);
    return true;
}

/* Checks the change and makes its command. False: the request is answered already. */
static bool look_at(struct change *c)
{
    if (operator_refuses(c->host, c->request, 0)) {
        c->request = NULL;
        return false;
    }
    seen_names_note(c->seen, &c->host->membership);
    switch (c->kind) {
    case CHANGE_ADD:
        return look_at_add(c);
    case CHANGE_REMOVE:
        return look_at_remove(c);
    case CHANGE_PROMOTE:
        return look_at_promote(c);
    case CHANGE_REPLACE:
        return look_at_replace(c);
    case CHANGE_SET_ADDRESS:
        return look_at_address(c);
    }
    return false;
}

/* ---- requests ---- */

static void read_params(struct change *c, const msgpack_object *params)
{
    bool is_replace = c->kind == CHANGE_REPLACE;
    admin_get_text(params, is_replace ? "new" : "name", c->name, sizeof c->name, "");
    admin_get_text(params, is_replace ? "old" : "replaces", c->other, sizeof c->other, "");
    admin_get_text(params, "address", c->address, sizeof c->address, "");
    c->absent = c->kind == CHANGE_ADD ? admin_get_u64(params, "absent", 0) : 0;
    c->replaces = admin_get(params, "replaces") != nullptr;
    c->force = admin_get_bool(params, "force", false);
    c->shrinks = admin_get_bool(params, "shrink", false);
    c->is_arbiter = admin_get_bool(params, "arbiter", false);
    c->is_light = admin_get_bool(params, "light", false);
    c->votes = !c->is_light && !admin_get_bool(params, "learner", false);
}

static void begin(struct changes *all, enum change_kind kind, struct admin_request *r,
                  const msgpack_object *params)
{
    struct change *c = calloc(1, sizeof *c);
    ASSERT(c);
    c->host = all->host;
    c->recalls = all->recalls;
    c->seen = &all->seen;
    c->kind = kind;
    c->request = r;
    read_params(c, params);
    if (c->replaces || c->absent)
        admin_request_set_command(r, "member replace");
    if (!look_at(c)) {
        free(c);
        return;
    }
    c->next = all->list;
    all->list = c;
    submit(c);
}

void changes_on_add(void *changes, struct admin_request *r, const msgpack_object *params)
{
    begin(changes, CHANGE_ADD, r, params);
}

void changes_on_remove(void *changes, struct admin_request *r, const msgpack_object *params)
{
    begin(changes, CHANGE_REMOVE, r, params);
}

void changes_on_promote(void *changes, struct admin_request *r, const msgpack_object *params)
{
    begin(changes, CHANGE_PROMOTE, r, params);
}

void changes_on_replace(void *changes, struct admin_request *r, const msgpack_object *params)
{
    begin(changes, CHANGE_REPLACE, r, params);
}

void changes_on_set_address(void *changes, struct admin_request *r, const msgpack_object *params)
{
    begin(changes, CHANGE_SET_ADDRESS, r, params);
}

static void tend(struct change *c, uint64_t now)
{
    struct host *h = c->host;
    bool is_in_effect = governs(c);
    if (is_in_effect)
        members_follow(h); /* the store may be ahead of the loop's copy, which the reply uses */
    is_in_effect &= !is_still_trusted(c);
    if (c->kind == CHANGE_SET_ADDRESS && c->is_under_way && !h->has_left)
        look_there(c);
    if (!c->request)
        return;
    if (is_in_effect || (c->is_decided && admin_request_is_overdue(c->request)))
        answer_decided(c);
    else if (admin_request_is_overdue(c->request))
        operator_time_out(operator_take(&c->request));
    else if (c->again_ns && now >= c->again_ns)
        submit(c);
}

void changes_tick(void *changes)
{
    struct changes *all = changes;
    uint64_t now = all->list ? clock_now_ns() : 0;
    struct change **at = &all->list;
    seen_names_note(&all->seen, &all->host->membership);
    while (*at) {
        struct change *c = *at;
        tend(c, now);
        if (c->request || c->is_under_way) {
            at = &c->next;
            continue;
        }
        *at = c->next;
        free(c);
    }
}

void changes_stop(struct changes *all)
{
    for (struct change *c = all->list; c; c = c->next)
        if (c->request && c->is_decided)
            answer_decided(c);
        else
            operator_fail(&c->request, -ESHUTDOWN);
    changes_tick(all);
}
