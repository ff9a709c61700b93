/* base/limits.h: every bound of paxfs that more than one module relies on, with its unit: first
 * those that all hosts of a cluster must have alike, then those that each has for itself.
 *
 * A bound that only one file needs lives in that file. The arithmetic between bounds is asserted
 * where it is relied on. */
#ifndef BASE_LIMITS_H
#define BASE_LIMITS_H

#include <stdint.h>

#define KIB       (UINT64_C(1) << 10)
#define MIB       (UINT64_C(1) << 20)
#define GIB       (UINT64_C(1) << 30)
#define NS_PER_MS UINT64_C(1000000)
#define NS_PER_S  UINT64_C(1000000000)

/* ---- agreed between hosts ----
 *
 * A message beyond the receiver's bounds ends the connection, and a command that two hosts judge by
 * different bounds leaves them with different files. Hosts of two successive versions work
 * together: so another value belongs to a new level (base/level.h), and the old one governs until
 * the cluster has that.
 *
 * The same holds for the lengths of texts in rpc/codec.h, for keys (rpc/tls/keyring.h), for what space
 * costs (fs/store/space.h), and in consensus/ for ROUND_MAX, VOTE_RUNS_MAX, the leases' lengths and
 * the bounds of membership.h. */

/* What a hello and a join name, in all versions: what the messages have depends on the level. */
#define PROTOCOL 3

enum {
    /* cluster */
    MEMBERS_MAX = 16,     /* hosts in one configuration; a member mask is a uint32_t */
    MEMBER_NAME_MAX = 31, /* bytes, without the NUL */
    ADDRESS_MAX = 63,     /* bytes of "1.2.3.4:7600" or "[::1]:7600", without the NUL */

/* consensus; tests/exhaust sets smaller ones, which make its states small */
#ifndef WINDOW
    WINDOW = 256, /* slots a leader may have proposed and not yet applied (PMMC R5) */
#endif
#ifndef ENTRIES_MAX
    ENTRIES_MAX = 64, /* pvalues in one message */
#endif

/* time */
#define TIME_AHEAD_NS (5 * NS_PER_S) /* what of slots goes back to the clocks once */

    /* client sessions */
    SESSIONS_MAX = 64, /* that the replicated state remembers */
    QUOTAS_MAX = 1024,
#ifndef SESSION_OPEN_MAX
    SESSION_OPEN_MAX = 256, /* commands of one session above its low mark */
#endif
    OUTCOME_SIZE_MAX = 224, /* bytes of one encoded outcome */

    /* filesystem */
    FILE_NAME_MAX = 255,
    SYMLINK_MAX = 4095,
    LINK_MAX_COUNT = 65000, /* names of one file, as on ext4 */
    XATTR_NAME_SIZE_MAX = 255,
    XATTR_VALUE_SIZE_MAX = 65536,
    XATTR_COUNT_MAX = 255, /* of one inode: their names fit the 64 KiB that listxattr can return */
    XATTR_TOTAL_MAX_BYTES = 1 << 20,     /* names and values of one inode: freed within one slot */
    WRITE_SIZE_MAX = 1 << 20,            /* bytes of one FUSE WRITE, hence of one slot's data */
    COPY_SIZE_MAX = 4 << 20,             /* bytes that one command copies; later slots wait */
    COMMAND_SIZE_MAX = (1 << 20) + 8192, /* bytes of one encoded command */
    FORGET_INOS_MAX = 4096,              /* inodes in one FS_FORGET */
    LOCKS_MAX = 32768,                   /* of all files; `paxfs locks` lists them in one frame */
    LOCKS_PER_INODE_MAX = 8192,          /* held locks; a waiting one counts as LOCK_WAIT_COST */
    LOCK_WAIT_COST = 3,   /* a lock that is granted may split another one of its owner */
    LOCKS_APART_MAX = 64, /* held ones; from then on an owner's that touch are joined */

    /* claims (fs/store/claims.h) */
    TERM_CHANGES_MAX = 1 << 17, /* of one term; then its host begins another one */
    TERM_UNAPPLIED_MAX = 1024,  /* of them, answered and not applied: no more can be lost */
    CLAIM_ENTRIES_MAX = 256,    /* among which one FS_CLAIM looks for strays */
};

/* Quotas do not limit a change with this group ID. A restore uses it as its fsgid, so that it
 * can build a file beside the version that it replaces. It needs CAP_SYS_ADMIN. */
#define FS_GID_RESTORE UINT32_C(4294967200)

/* Bytes of file data in one record; bench/chunks has the costs of other sizes. */
#ifndef CHUNK_SIZE
#define CHUNK_SIZE (32 * KIB)
#endif

enum {
    CHUNK_HASH_SIZE = 16,
    FETCH_CHUNKS_MAX = WRITE_SIZE_MAX / CHUNK_SIZE + 1, /* of one `chunk_get`: any one read */
    FETCH_WINDOW_CHUNKS = 9 * FETCH_CHUNKS_MAX,         /* that a light member awaits at a time */
};

#define FRAME_SIZE_MAX     (8 * MIB)             /* bytes of one frame */
#define RELAY_SIZE_MAX     (FRAME_SIZE_MAX - 64) /* bytes of a frame within a relay's frame */
#define SNAPSHOT_PIECE_MAX (128 * KIB) /* small, so that consensus never queues behind much */
#define DIFF_QUESTION_MAX  (32 * KIB)  /* fs/store/catch_up/diff.h */
#define RECORD_KEY_MAX     511         /* bytes; LMDB's */
#define RECORD_VALUE_MAX   (128 * KIB) /* what is larger is not repaired one by one */
#define ACCOUNTS_SIZE_MAX  (16 * KIB)  /* bytes of node/report/accounts.h in a message */
#define REPORT_SIZE_MAX    (2 * MIB)   /* bytes of one host's part of `paxfs debug` */

#define ALIVE_NS     (200 * NS_PER_MS) /* a connection carries at least one frame in so long */
#define PEER_IDLE_NS (5 * NS_PER_S)    /* a connection without any byte for so long is dropped */

/* ---- for each host alone ---- */

/* tests/exhaust sets smaller ones */
#ifndef SLOTS_HELD_MAX
#define SLOTS_HELD_MAX 1024 /* slots above the applied one that a node keeps in memory */
#endif
#ifndef SUBMITS_MAX
#define SUBMITS_MAX 512 /* own commands a node's replica keeps until it sees them decided */
#endif

/* A host's log beyond these is dropped, whoever lags: who needs more of it installs a snapshot. */
#define LOG_BYTES_MAX GIB
#define LOG_SLOTS_MAX UINT64_C(262144)

#define WINDOW_BYTES      (32 * MIB) /* command bytes a leader may have in flight */
#define HELD_BYTES_MAX    (80 * MIB) /* command bytes a node keeps in memory; more is not accepted */
#define FETCHED_BYTES_MAX (20 * MIB)  /* command bytes of decided slots awaiting an earlier one */
#define CLIENT_BYTES_MAX  (256 * MIB) /* of a node's own changes that have not ended */
#define MESSAGE_BYTES     MIB /* command bytes after which a message takes no more entries */

#define ARRAY_COUNT(a) (sizeof(a) / sizeof((a)[0]))

/* Unlike MIN() and MAX(), these evaluate each argument once. */
static inline uint64_t u64_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t u64_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

#endif
