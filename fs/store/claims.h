/* fs/store/claims.h: the directories and files that each host has claimed for write-behind.
 *
 * A host's claims form its current claim generation (struct host_term), whose number is never
 * reused. The inode of a claimed directory stores that number, and the claim is valid until the
 * generation ends. A file is claimed with the one directory that contains all its names (`parent`
 * in struct inode). An inode without a name is never claimed. An unparented file ("stray") has one
 * name but no `parent`, because it is older than claims or once had names in several directories.
 * Claiming its directory sets `parent`.
 *
 * A regular file that has a `parent` can store a generation number too,
 * which alone then counts. When that generation ends, the file is unclaimed. It rejoins its
 * directory only with a command that delays its reads on all hosts: a synchronous change, or a
 * claim of the directory.
 *
 * A write-behind change is executed twice, in the buffer and later in the store, and must allocate
 * the same inode number and directory offset (cookie) both times. Each generation therefore has a
 * reserved range of both. A number that a lost change may have used is never allocated again.
 *
 * All generations are in one record, which is cached in memory and written once per batch. Store
 * thread only. Functions return 0 or -errno unless stated otherwise. */
#ifndef FS_CLAIMS_H
#define FS_CLAIMS_H

#include "fs/store/records/state.h"

/* The size of a reserved range. A host's next generation continues in the same range. */
#define TERM_NUMBERS (UINT64_C(1) << 20)
/* No range is reserved above this inode number. The kernel sees 48 bits of an inode number, and the
 * upper half is left to synchronous changes, which allocate one number at a time. */
#define TERM_NUMBERS_END (UINT64_C(1) << 47)

struct inode;

/* The latest claim generation of one host. */
struct host_term {
    uint64_t node;
    uint64_t number;
    uint64_t ahead; /* how many of its changes have been applied, or were late and are skipped */
    /* A claimed inode that another host waits for. The root stands for all; 0 for none. */
    uint64_t wanted;
    uint64_t ino, cookie; /* each reserved range starts just above this number */
    uint64_t numbers;     /* the size of both ranges */
    bool is_over;
    /* A change takes the first number of a range only if it needs one, and the range shrinks.
     * Otherwise (OLD_SPARSE_NUMBERS in migrate/old_rules.h), change n owns ino + n and cookie + n.
     */
    bool is_dense;
    bool is_yielded; /* dense, and ended by its own host after all its changes were applied */
};

struct claims {
    uint64_t last; /* the highest generation number so far; 0 if there has been no claim */
    uint32_t count;
    bool is_changed; /* since the record was last written */
    struct host_term terms[SESSIONS_MAX];
};

/* Reloads s->claims from the open batch. */
int claims_load(struct store *s);
int claims_flush(struct store *s);
/* Reads the record from a snapshot or the batch. -EBADMSG if it is corrupt. */
int claims_read(const struct store *s, MDB_txn *txn, struct claims *claims);

/* Returns generation @number if it is open, otherwise NULL. */
struct host_term *claims_find(struct claims *c, uint64_t number);
/* Returns the open generation of @node, or NULL. */
struct host_term *claims_find_host(struct claims *c, uint64_t node);
/* Returns the latest generation of @node, open or ended, or NULL. */
const struct host_term *claims_last(const struct claims *c, uint64_t node);
/* Returns the open generation of @node, and begins one if necessary. NULL if there are too many
 * generations or no numbers are left. */
struct host_term *claims_begin(struct store *s, uint64_t node);
/* Sets *@term to the generation that has claimed @inode, or NULL, and *@dir to the directory
 * through which @inode is claimed, or to the file if it has its own claim. */
int claims_of(struct store *s, const struct inode *inode, struct host_term **term, uint64_t *dir);
/* Removes the own claim of a file from @inode if it has ended, and then returns true. */
bool claims_rejoin(struct claims *c, struct inode *inode);

struct claim_place {
    uint64_t dir;    /* inode_claimed_with() */
    uint64_t holder; /* the inode whose claim counts: `dir`, or a file with its own claim */
    uint64_t term;   /* the generation number stored in it, which may have ended */
};
/* Finds the claim of @ino in a snapshot or the batch. */
int claims_place(const struct store *s, MDB_txn *txn, uint64_t ino, struct claim_place *place);
/* Recalls @term because another host waits for @dir. Only the first such inode is recorded. */
void claims_want(struct claims *c, struct host_term *term, uint64_t dir);
/* Recalls all open generations. Returns false if there are none. */
bool claims_want_all(struct claims *c);
/* Ends the generation of @node, if it has one. */
void claims_end_host(struct claims *c, uint64_t node);
/* Ends all generations, when the state is restored into another cluster. */
void claims_end_all(struct claims *c);

/* The next numbers that a write-behind change allocates. */
struct claim_numbers {
    uint64_t ino, cookie;
};
/* Finds the numbers for change @change of @t, the next one in @s. @s is the store or a buffer. */
int claims_next_numbers(const struct store *s, const struct host_term *t, uint64_t change,
                        struct claim_numbers *next);
/* Records that a change of @t has used the numbers below @next. */
int claims_use_numbers(struct store *s, struct host_term *t, struct claim_numbers next);

#endif
