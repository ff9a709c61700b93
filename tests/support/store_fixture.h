/* tests/support/store_fixture.h: a store in a directory of its own, fed with commands as if they
 * had been decided. Whatever fails outside of what a test looks at is an assertion. */
#ifndef SUPPORT_STORE_FIXTURE_H
#define SUPPORT_STORE_FIXTURE_H

#include "base/level.h"
#include "fs/store/store.h"

enum { FIXTURE_CHANGES_MAX = 64, FIXTURE_HOSTS = 3 };

struct store_fixture {
    char dir[64];
    unsigned flags; /* enum store_flags */
    struct store *store;
    struct store_reader *reader; /* between batches it shows the last commit */
    uint64_t slot;               /* the last one applied */
    uint64_t node, epoch, sequence;
    struct {
        uint64_t epoch, sequence;
    } hosts[FIXTURE_HOSTS + 1]; /* of store_fixture_as() */
    bool in_batch;              /* between store_fixture_begin and _commit */
    uint64_t
        deletions_max; /* of one slot, where it is less than SLOT_DELETIONS_MAX; 0: it is not */
    uint64_t pause_ns; /* is added to the time between two slots */
    /* A light store gets only the writes of this node with their data (fs/stripped.h). */
    uint64_t unstripped_node;
    /* what the last command told */
    struct fs_change changes[FIXTURE_CHANGES_MAX];
    char names[FIXTURE_CHANGES_MAX][FILE_NAME_MAX + 1];
    uint32_t change_count;
    /* Told each slot once it is committed, if not in a batch; NULL: nobody is. */
    void (*on_applied)(void *context, uint64_t slot, const struct command *command);
    void *on_applied_context;
    /* Called after each slot, in its batch, and after each commit. Both may be NULL. */
    void (*on_slot)(const struct command *command, const struct store_applied *applied);
    void (*on_commit)(void);
};

/* True in the suite `oldest-levels`. Only there may a test lower its minimums for level_known(). */
bool tests_oldest_levels(void);
/* The feature level for a test that is valid from the feature level @oldest on. It is the one that
 * users run, except in the suite `oldest-levels`, which repeats the test at @oldest. */
uint32_t test_level(uint32_t oldest);

struct ready_list {
    uint8_t bytes[MEMBERS_MAX * READY_SIZE];
};

/* Returns an FS_RAISE_LEVEL for which each member of @s with a session is ready. Its data is in
 * @ready. */
struct fs_command raise_level_command(struct store *s, uint32_t level, struct ready_list *ready);

/* A new store in a new directory, with the members 1..@count, at test_level(LEVEL_FIRST). The
 * fixture acts as node 1. @flags are enum store_flags. */
void store_fixture_init_cluster(struct store_fixture *f, uint32_t count);
void store_fixture_init_cluster_with(struct store_fixture *f, uint32_t count, unsigned flags);
/* The same with one member. */
void store_fixture_init(struct store_fixture *f);
/* The same at @level: only for a test of an old feature level, or of the rise itself. At
 * LEVEL_FIRST, only node 1 has a session, and @count may be 0. At higher levels, all members have
 * one. */
void store_fixture_init_at(struct store_fixture *f, uint32_t count, uint32_t level);
void store_fixture_init_at_with(struct store_fixture *f, uint32_t count, uint32_t level,
                                unsigned flags);
/* One at slot 0: without a session, and members. */
void store_fixture_init_blank(struct store_fixture *f);
/* The same, with enum store_flags. */
void store_fixture_init_with(struct store_fixture *f, unsigned flags);
/* At slot 0: let it begin with these members. */
void store_fixture_begin_members(struct store_fixture *f, uint32_t count);
void store_fixture_deinit(struct store_fixture *f);
/* Close and open again: back at the last checkpoint. */
void store_fixture_reopen(struct store_fixture *f);
void store_fixture_checkpoint(struct store_fixture *f);

void store_fixture_begin(struct store_fixture *f);
void store_fixture_commit(struct store_fixture *f);
void store_fixture_abort(struct store_fixture *f);

/* From now on one slot deletes so few records. */
void store_fixture_limit(struct store_fixture *f, uint64_t deletions_max);
/* Whether garbage waits, also within a batch. */
bool store_fixture_has_garbage(const struct store_fixture *f);
/* The inode is stored, also within a batch. */
bool store_fixture_exists(struct store_fixture *f, uint64_t ino);

/* The time of a slot: grows with it. */
uint64_t store_fixture_time(uint64_t slot);

/* Open (again) the session of @node for its @life, and be that node from now on. */
void store_fixture_session(struct store_fixture *f, uint64_t node, uint64_t life);
/* ... anew, by a client that knows its epoch @ended to have ended. */
void store_fixture_session_after(struct store_fixture *f, uint64_t node, uint64_t life,
                                 uint64_t ended);
/* Be @node from now on, one of FIXTURE_HOSTS; they open their sessions as they come. */
void store_fixture_as(struct store_fixture *f, uint64_t node);
/* The cluster rises to @level, which may be the one that is begun. */
void store_fixture_raise(struct store_fixture *f, uint32_t level);
/* The test needs at least @level. If the cluster is below it, open the members' missing sessions
 * and rise to it. */
void store_fixture_require(struct store_fixture *f, uint32_t level);
/* The next command of this session in the next slot; a batch of its own unless one is open. */
struct fs_outcome store_fixture_apply(struct store_fixture *f, const struct fs_command *c);
/* Any bytes under any session. */
struct store_applied store_fixture_apply_bytes(struct store_fixture *f,
                                               const struct command *command);

struct fs_attr store_fixture_attr(struct store_fixture *f, uint64_t ino);
/* The inode at an absolute path; 0 when there is none. */
uint64_t store_fixture_find(struct store_fixture *f, const char *path);
/* All of a file, at most @room bytes; returns its size. */
uint64_t store_fixture_read(struct store_fixture *f, uint64_t ino, void *bytes, uint64_t room);
struct store_digest store_fixture_digest(struct store_fixture *f);
struct store_digest store_fixture_digest_recompute(struct store_fixture *f);
bool same_digest(struct store_digest a, struct store_digest b);
/* Each body has as many references as heads name it. */
bool store_fixture_has_sound_bodies(struct store_fixture *f);
/* ... and the digest that is kept is the one of what is there. */
bool store_fixture_is_sound(struct store_fixture *f);

/* Make the disk give other bytes than it got, wherever @bytes are in the store's file, in any
 * version of a page: a bit differs @at bytes behind their first. */
void store_fixture_flip(const struct store_fixture *f, const void *bytes, size_t size, size_t at);

bool has_file(const char *dir, const char *name);
/* Remove a directory and all that is in it. */
void remove_tree(const char *dir);

#endif
