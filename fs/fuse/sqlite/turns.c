#include "fs/fuse/sqlite/turns.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <uthash.h>
#include <utlist.h>

#include "base/assert.h"
#include "fs/fuse/lock_queue.h"
#include "fs/fuse/sqlite/format.h"
#include "fs/fuse/sqlite/main_file.h"
#include "fs/store/read/lock_query.h"

/* For programs without a busy timeout. SQLite itself retries the open lock for this long. */
#define PATIENCE_NS (10 * NS_PER_S)
/* A request this soon after a refusal comes from a busy handler, which sleeps for up to 1 s. */
#define RETRY_NS_MAX (2 * NS_PER_S)
/* From a connection's lock on the main file to its open lock. */
#define OPENING_NS_MAX (5 * NS_PER_S)
/* From the creation of a main file to its first transaction. */
#define CREATION_NS_MAX (60 * NS_PER_S)

/* A busy handler counts only its own sleeps, so a round trip for each of its requests would
 * multiply the timeout on a distant host. */
enum { CONFIRMED_REFUSALS = 16, CONFIRMATION_INTERVAL = 10 };

/* ---- descriptors ---- */

struct descriptor_history {
    uint64_t refused_ns; /* the time of its latest refusal */
    uint32_t refusals;   /* their number since its latest wait */
    uint64_t dir;        /* of the main file; 0: the name has not been found */
    char name[FILE_NAME_MAX + 2];
};

/* A descriptor of a main file on which another host has had a lock. */
struct contender {
    UT_hash_handle hh;
    uint64_t handle, ino;
    uint32_t pid;
    struct descriptor_history history;
};

static struct contender *find_contender_locked(struct frontend *f, uint64_t handle)
{
    struct contender *found;
    HASH_FIND(hh, f->sqlite.contenders, &handle, sizeof handle, found);
    return found;
}

static struct descriptor_history load_history(const struct call *c)
{
    LOCK_UNTIL_RETURN(&c->frontend->calls);
    const struct contender *found = find_contender_locked(c->frontend, c->u.lock.as.handle);
    return found ? found->history : (struct descriptor_history){0};
}

/* The descriptor of a call that has been answered may be closed already. */
static void save_history(const struct call *c, const struct descriptor_history *history)
{
    struct frontend *f = c->frontend;
    LOCK_UNTIL_RETURN(&f->calls);
    if (!c->list)
        return;
    struct contender *entry = find_contender_locked(f, c->u.lock.as.handle);
    if (!entry) {
        entry = calloc(1, sizeof *entry);
        ASSERT(entry);
        entry->handle = c->u.lock.as.handle;
        entry->ino = c->u.lock.ino;
        entry->pid = c->u.lock.as.pid;
        HASH_ADD(hh, f->sqlite.contenders, handle, sizeof entry->handle, entry);
    }
    entry->history = *history;
}

/* SQLite holds a mutex of the file during a request. The wait of @c has therefore delayed the busy
 * handlers of its process, whose next requests must still count as retries. */
static void extend_retries(const struct call *c, uint64_t now_ns)
{
    const uint64_t began_ns = c->u.lock.turn.until_ns - PATIENCE_NS;
    LOCK_UNTIL_RETURN(&c->frontend->calls);
    for (struct contender *e = c->frontend->sqlite.contenders; e; e = e->hh.next)
        if (e->ino == c->u.lock.ino && e->pid == c->u.lock.as.pid &&
            began_ns < e->history.refused_ns + RETRY_NS_MAX)
            e->history.refused_ns = now_ns;
}

void sqlite_turns_on_release(struct frontend *f, uint64_t handle)
{
    LOCK_UNTIL_RETURN(&f->calls);
    struct contender *entry = find_contender_locked(f, handle);
    if (entry)
        HASH_DEL(f->sqlite.contenders, entry);
    free(entry);
}

void sqlite_turns_deinit(struct frontend *f)
{
    struct contender *entry = f->sqlite.contenders;
    HASH_CLEAR(hh, f->sqlite.contenders);
    for (struct contender *next; entry; entry = next) {
        next = entry->hh.next;
        free(entry);
    }
}

/* ---- the state of a database ---- */

/* A silent lock does not count, so that a successor reaches the F_GETLK that revokes it. */
static bool is_effective(const struct lock *l, bool is_held)
{
    return is_held && !(l->as.flags & (FS_LOCK_FLOCK | FS_LOCK_BROKEN | FS_LOCK_SILENT));
}

/* The locks on the main file. */
struct main_locks {
    const struct call *call;
    uint64_t first_reader; /* the host with the oldest lock on the shared range, or 0 */
    bool is_granted;       /* the lock of `call` is among them */
    bool has_foreign, has_foreign_exclusive;
    bool has_opener; /* a recent lock of another host precedes that of `call` */
};

/* Locks are listed in the order of their grants. SQLite gives up the pending byte once it has the
 * shared range, so a lock on that range precedes every lock on the pending byte. */
static void add_main_lock(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    (void)ino;
    struct main_locks *m = context;
    const struct frontend_config *config = &m->call->frontend->config;
    const struct fs_lock *asked = &m->call->u.lock.as;
    if (l->node == config->node_id && l->as.id == asked->id)
        m->is_granted |= is_held && !(l->as.flags & FS_LOCK_BROKEN); /* also if it is silent */
    if (!is_effective(l, is_held) || !sqlite_is_main_lock(&l->as))
        return;
    if (m->first_reader == 0 && l->as.end == SQLITE_MAIN_LOCK_LAST)
        m->first_reader = l->node;
    if (l->node == config->node_id)
        return;
    bool precedes = !m->is_granted || l->as.end > asked->end;
    m->has_foreign = true;
    m->has_foreign_exclusive |= sqlite_excludes_readers(&l->as);
    m->has_opener |= precedes && l->time_ns + OPENING_NS_MAX > store_time_ns(config->store);
}

/* What FILE-shm shows. */
struct memory {
    uint64_t user;     /* the host that has the open lock, or 0 */
    bool is_read_only; /* for the caller, which then takes the open lock only after a writer */
};

static bool is_read_only(const struct fs_attr *attr, uid_t user)
{
    return user != 0 && !(attr->mode & (user == attr->uid ? S_IWUSR : S_IWGRP | S_IWOTH));
}

static void note_first_user(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    (void)ino;
    uint64_t *node = context;
    if (*node == 0 && is_effective(l, is_held) && l->as.start == SQLITE_OPEN_BYTE)
        *node = l->node;
}

/* The user is @presumed if the main file's name is unknown. The search for the name scans the
 * directory, so it is made once for each descriptor. */
static struct memory find_memory(struct store_reader *reader, const struct call *c,
                                 uint64_t presumed)
{
    struct descriptor_history h = load_history(c);
    if (h.dir == 0) {
        if (store_name(reader, c->u.lock.ino, &h.dir, h.name) < 0)
            return (struct memory){.user = presumed};
        save_history(c, &h);
    }
    char name[sizeof h.name + sizeof SQLITE_SHM_SUFFIX];
    size_t size = (size_t)snprintf(name, sizeof name, "%s" SQLITE_SHM_SUFFIX, h.name + 1);
    struct fs_attr attr;
    struct memory memory = {0};
    if (size <= FILE_NAME_MAX && store_lookup(reader, h.dir, name, size, &attr) == 0) {
        (void)store_file_locks(reader, attr.ino, note_first_user, &memory.user);
        memory.is_read_only = is_read_only(&attr, c->u.lock.turn.user);
    }
    return memory;
}

/* A database that stays empty serves as a lock, and its readers must not delay each other. */
static bool is_being_created(struct store_reader *reader, const struct call *c)
{
    struct fs_attr attr;
    return store_getattr(reader, c->u.lock.ino, &attr) == 0 && attr.size == 0 &&
           attr.mtime_ns + CREATION_NS_MAX > store_time_ns(c->frontend->config.store);
}

enum database_state {
    DATABASE_FREE,    /* or this host has it, or it uses a rollback journal */
    DATABASE_OPENING, /* another host is probably about to take the open lock */
    DATABASE_TAKEN,   /* another host has it open, or is still closing it */
};

static enum database_state state_of(struct store_reader *reader, const struct main_locks *m)
{
    const struct call *c = m->call;
    bool has_met_user = c->u.lock.turn.has_yielded || c->u.lock.turn.is_retry;
    if (!m->has_foreign)
        return DATABASE_FREE;
    if (m->has_foreign_exclusive && has_met_user)
        return DATABASE_TAKEN;
    /* The loop thread examines the delayed calls, and must not wait for file data. */
    enum sqlite_journal journal = c->u.lock.awaits_local
                                      ? SQLITE_JOURNAL_UNKNOWN
                                      : sqlite_read_journal_mode(reader, c->u.lock.ino);
    if (journal == SQLITE_JOURNAL_ROLLBACK)
        return DATABASE_FREE;
    bool uses_wal =
        journal == SQLITE_JOURNAL_WAL || (journal == SQLITE_JOURNAL_UNKNOWN && has_met_user);
    const struct memory memory = find_memory(reader, c, uses_wal ? m->first_reader : 0);
    if (memory.user)
        return memory.user == c->frontend->config.node_id ? DATABASE_FREE : DATABASE_TAKEN;
    if (!m->has_opener || m->has_foreign_exclusive || memory.is_read_only)
        return DATABASE_FREE;
    /* If two connections have read a new database, SQLite fails the `PRAGMA journal_mode = WAL` of
     * one of them without calling its busy handler. A new file therefore counts too. */
    return uses_wal || is_being_created(reader, c) ? DATABASE_OPENING : DATABASE_FREE;
}

struct view {
    enum database_state state;
    bool is_granted;
};

/* Reads this host's store, which may be behind. A reader without write access may never take the
 * open lock, so a request waits for openers only for a limited time. */
static struct view examine(struct call *c)
{
    struct main_locks m = {.call = c};
    struct store_reader *reader;
    if (store_look(c->frontend->config.store, &reader) < 0)
        return (struct view){DATABASE_FREE, false};
    (void)store_file_locks(reader, c->u.lock.ino, add_main_lock, &m);
    enum database_state state = state_of(reader, &m);
    store_look_end(reader);

    uint64_t now_ns = clock_now_ns(), *opening_ns = &c->u.lock.turn.opening_ns;
    if (state == DATABASE_TAKEN)
        *opening_ns = 0;
    else if (state == DATABASE_OPENING && *opening_ns == 0)
        *opening_ns = now_ns;
    else if (state == DATABASE_OPENING && now_ns > *opening_ns + OPENING_NS_MAX)
        state = DATABASE_FREE;
    return (struct view){state, m.is_granted};
}

/* ---- requests ---- */

static struct locked_key key_of(const struct call *c)
{
    return locked_key_of(c->u.lock.ino, &c->u.lock.as);
}

static void fail(struct call *c, int error)
{
    locked_answer(c->frontend->locked, key_of(c), 0);
    call_complete(c, error);
}

static void refuse(struct call *c)
{
    struct descriptor_history h = load_history(c);
    h.refusals = c->u.lock.turn.is_retry ? h.refusals + 1 : 1;
    h.refused_ns = clock_now_ns();
    save_history(c, &h);
    if (!c->u.lock.turn.is_retry)
        extend_retries(c, h.refused_ns);
    fail(c, EAGAIN);
}

/* Returns false if @c has been answered. The new request has no call number, so the next daemon
 * never takes the result of a probe for that of the lock. */
static bool renew_request(struct call *c, const struct request *request)
{
    struct frontend *f = c->frontend;
    LOCK_UNTIL_RETURN(&f->calls);
    if (!c->list)
        return false;
    call_move_locked(c, &f->calls.waiting);
    c->u.lock.awaits_local = c->u.lock.cancelling = c->u.lock.is_repeat = false;
    c->fence.is_named = false;
    free(c->request.bytes);
    c->request = *request;
    return true;
}

static void submit(struct call *c, bool is_probe, lock_complete_fn *complete)
{
    struct fs_command command = {.op = FS_LOCK,
                                 .ino = c->u.lock.ino,
                                 .lock = c->u.lock.as,
                                 .name = c->u.lock.unit,
                                 .name_size = (uint32_t)strlen(c->u.lock.unit)};
    if (is_probe) /* without FS_LOCK_TRY, it is never queued */
        command.lock.flags = (command.lock.flags & ~(uint32_t)FS_LOCK_TRY) | FS_LOCK_PROBE;
    struct request request = {
        .complete = complete, .awaits_terms = true, .epoch = c->request.epoch};
    int rc = request_encode(&request, &command);
    ASSERT(rc == 0);
    if (renew_request(c, &request)) {
        c->frontend->sqlite.submit(c);
    } else {
        free(request.bytes);
        fail(c, EIO);
    }
}

static void request_lock(struct call *c)
{
    submit(c, false, c->u.lock.turn.complete);
}

/* In the list of queued locks, neither `timeo` nor a signal with a handler ends the call. SQLite
 * would take EINTR for a refusal. A resent request waits for a quorum, so it stays in its list. */
static void delay(struct call *c)
{
    struct frontend *f = c->frontend;
    pthread_mutex_lock(&f->calls.lock);
    bool waits = c->list && !atomic_load(&f->stopping);
    if (waits) {
        c->u.lock.awaits_local = true;
        if (!c->u.lock.is_repeat)
            call_move_locked(c, &f->calls.queued);
        request_set_wait(&c->request, c->u.lock.is_repeat ? WAIT_SEQUENCE : WAIT_DATABASE);
        LL_APPEND2(f->sqlite.awaiting_turn, c, later);
    }
    pthread_mutex_unlock(&f->calls.lock);
    if (!waits)
        fail(c, EIO);
}

static void on_probed(struct request *request, int error, const struct fs_outcome *outcome)
{
    struct call *c = container_of(request, struct call, request);
    lock_queue_done(c->frontend, c->u.lock.ino);
    if (c->frontend->sqlite.on_result(c, error, &outcome))
        return;
    if (error < 0 || outcome->error) {
        fail(c, error < 0 ? EIO : outcome->error);
        return;
    }
    struct view view = examine(c);
    if (view.state == DATABASE_FREE && !view.is_granted)
        request_lock(c);
    else if (view.state == DATABASE_TAKEN)
        refuse(c);
    else
        sqlite_turns_wait(c);
}

/* The probe takes no lock. It brings the store up to date, and waits for a quorum as usual. */
static void refuse_if_confirmed(struct call *c)
{
    submit(c, true, on_probed);
}

bool sqlite_turns_admit(struct call *c, uid_t user)
{
    struct frontend *f = c->frontend;
    const struct frontend_backend *backend = &f->config.backend;
    if (!sqlite_is_first_lock(&c->u.lock.as) || locked_is_told(f->locked, key_of(c)))
        return true;
    const struct descriptor_history h = load_history(c);
    const uint64_t now_ns = clock_now_ns();
    c->u.lock.turn = (struct call_turn){
        .complete = c->request.complete,
        .until_ns = now_ns + PATIENCE_NS,
        .user = user,
        .is_retry = h.refusals > 0 && now_ns < h.refused_ns + RETRY_NS_MAX,
    };
    /* The previous daemon may have taken this lock, and its unlock may still be in flight. */
    if (c->u.lock.is_repeat) {
        if (!atomic_load(&f->calls.has_heirs) ||
            backend->has_heir(backend->context, c->request.call))
            return true;
        delay(c);
        return false;
    }
    /* The age of an opener's lock is known only after a slot, so the grant checks for openers. */
    if (examine(c).state != DATABASE_TAKEN)
        return true;
    c->u.lock.turn.has_yielded = true;
    if (!c->u.lock.turn.is_retry)
        delay(c);
    else if (h.refusals < CONFIRMED_REFUSALS || h.refusals % CONFIRMATION_INTERVAL == 0)
        refuse_if_confirmed(c);
    else
        refuse(c);
    return false;
}

bool sqlite_turns_must_yield(struct call *c, int error)
{
    const struct call_turn *turn = &c->u.lock.turn;
    /* An unlock would also free the same bytes of the owner's other requests. */
    if (!turn->complete || !locked_is_only_request(c->frontend->locked, key_of(c)))
        return false;
    if (error == 0)
        return examine(c).state != DATABASE_FREE;
    if (error != EAGAIN)
        return false;
    if (turn->has_yielded || turn->is_retry)
        return true;
    return examine(c).state == DATABASE_TAKEN;
}

void sqlite_turns_wait(struct call *c)
{
    struct call_turn *turn = &c->u.lock.turn;
    c->u.lock.is_repeat = false;
    turn->has_yielded = true;
    if (turn->is_retry || clock_now_ns() > turn->until_ns + OPENING_NS_MAX)
        refuse(c);
    else
        delay(c);
}

/* A lock that was given back is requested again only after the store has lost it, because the
 * unlock could otherwise overtake the request. */
static void continue_call(struct call *c)
{
    if (c->u.lock.is_repeat) {
        if (atomic_load(&c->frontend->calls.has_heirs))
            delay(c);
        else
            request_lock(c);
        return;
    }
    struct view view = examine(c);
    if (view.state == DATABASE_FREE && !view.is_granted)
        request_lock(c);
    else if (clock_now_ns() < c->u.lock.turn.until_ns)
        delay(c);
    else
        refuse_if_confirmed(c);
}

void sqlite_turns_tick(struct frontend *f)
{
    pthread_mutex_lock(&f->calls.lock);
    struct call *list = f->sqlite.awaiting_turn;
    f->sqlite.awaiting_turn = NULL;
    pthread_mutex_unlock(&f->calls.lock);
    for (struct call *c; (c = list);) {
        list = c->later;
        c->later = NULL;
        continue_call(c);
    }
}
