/* fs/fuse/frontend_internal.h: what the frontend's own files share. Nobody else includes it. */
#ifndef FS_FRONTEND_INTERNAL_H
#define FS_FRONTEND_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "fs/doubted_sizes.h"
#include "fs/fuse/cache/doubts.h"
#include "fs/fuse/cache/lookups.h"
#include "fs/fuse/cache/pages.h"
#include "fs/fuse/cache/renamed_dirs.h"
#include "fs/fuse/cache/work_pool.h"
#include "fs/fuse/frontend.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/fuse/cache/kcache.h"
#include "fs/fuse/linger.h"
#include "fs/fuse/tables/fence_state.h"
#include "fs/fuse/tables/locked.h"
#include "fs/fuse/tables/lost_pages.h"
#include "fs/fuse/tables/open_files.h"
#include "fs/fuse/tables/overlaps.h"
#include "fs/fuse/tables/replay_state.h"
#include "fs/fuse/tables/snapshot_use.h"
#include "fs/fuse/look.h"
#include "fs/fuse/system/io_uring.h"
#include "fs/fuse/frontend_init.h"
#include "fs/fuse/frontend_requests.h"
#include "base/scoped_lock.h"

struct call;
struct fuse_in_header;

/* Serves a request in place of the ordinary operation. The arguments follow @in. */
typedef void diverted_fn(fuse_req_t fuse, const struct fuse_in_header *in);

/* Parts of a request that libfuse does not hand to its callback (fs/fuse/frontend_translate.h). */
struct asked {
    uint64_t unique; /* the kernel's number of it, which counts up; the same in a repeat */
    bool is_repeat;  /* a former daemon read it too, and may have done it, but did not answer */
    bool tmpfile;    /* a CREATE without a name, in the directory */
    bool statx;      /* a GETATTR that is answered as a statx */
    bool is_written_back; /* a WRITE of a mapping's pages */
    bool kill_suid;  /* a direct WRITE by a caller without CAP_FSETID */
    bool kill_sgid;  /* a SETXATTR of an ACL by who may not keep the inode's sgid */
};

/* A thread that reads requests from /dev/fuse and serves them (fs/fuse/frontend_worker.c). */
struct worker {
    struct frontend *frontend;
    pthread_t thread;
    struct look look;
    struct fuse_buf buffer;
    struct asked asked;      /* of the request being served */
    diverted_fn *diverted;   /* serves that request; NULL: the ordinary operation does */
    int refusal;             /* the errno of that request, if dispatch.c refuses it */
    uint32_t opcode;         /* of that request, while libfuse sees a different one */
    _Atomic uint32_t lending; /* odd while it reads and answers what may be lent */
    _Atomic uint64_t passes; /* how often it was about to read a request */
    bool ended;              /* under threads.lock */
    /* Who has locked through a handle lately, and is a process, not the open file itself. */
    struct locker {
        uint64_t handle, owner;
    } lockers[7]; /* a prime: handles are mostly even */
    /* The services of the threads that have locked or written early lately, by handle. */
    struct locking_thread {
        uint64_t handle;
        pid_t thread;
        uint64_t since_ns;
        struct service service;
    } locking_threads[7];
};

/* The threads that drop pages (fs/fuse/dropper.h). */
struct dropper {
    struct work_pool *pool;
    struct queue resumes;
    _Atomic uint32_t count; /* of drops that are running or queued, and may need a worker */
    atomic_bool is_current; /* the store has all that a previous daemon has told the kernel */
    struct queue_item telling; /* for dropper_tell_hosts() */
    atomic_bool is_telling;
    _Atomic bool is_held_used[KEPT_HELD_MAX + KEPT_MORE_HELD_MAX];
    /* shared_pages_await_queue(), whose folder depends on this one, and the numbers of its waits. */
    void (*await_queue)(struct frontend *f);
    _Atomic uint64_t queue_asked, queue_served;
    /* Also into that folder: a drop has covered the changes of @ino up to @slot. */
    void (*after_round)(struct frontend *f, uint64_t ino, uint64_t slot);
};

/* The kernel's caches (docs/internals/kernel-cache.md). */
struct caches {
    struct kcache *names;
    struct page_table *pages;
    struct doubts *doubts;
    struct gauge *gauge;
    struct dropper dropper;
    struct overlaps overlaps;
    struct page_bases *bases;
    struct lookups *lookups;
    struct renamed_dirs renamed_dirs;
    _Atomic bool may_grant;    /* it is known which inodes the kernel holds */
    _Atomic uint32_t installs; /* how often a snapshot replaced the store */
    uint64_t last_tick_ns;     /* loop thread */
    /* Store thread: the caller of this host's last applied change had already received an error;
     * and whether that was true of any change since frontend_on_applied(). */
    bool is_unawaited, was_unawaited;
};

/* The calls that wait (fs/fuse/frontend_call.h). */
struct call_lists {
    pthread_mutex_t lock;
    struct call *waiting; /* oldest first */
    struct call *queued;                  /* for locks that other owners hold */
    uint32_t abandoned;                   /* changes without a caller, which unlocks wait for */
    struct call *unlocks;                 /* that wait for them, linked by `later` */
    uint32_t signal_round;                /* see calls_interrupt() */
    uint32_t signal_checks_left;
    uint64_t timed_out_ns;                /* as in struct frontend_view */
    _Atomic bool has_heirs;               /* unlocks also wait for inherited commands */
};

/* The lock commands that have not ended, by file (fs/fuse/lock_queue.h). */
struct lock_queue {
    pthread_mutex_t lock;
    struct queued_file *files;
    struct yielding *yielding; /* requests that are not queued yet (fs/fuse/locks/lock_yield.h) */
};

/* fs/fuse/sqlite/ */
struct sqlite_state {
    /* Calls into fs/fuse/locks/, which itself depends on that folder. */
    void (*submit)(struct call *c);
    bool (*on_result)(struct call *c, int error, const struct fs_outcome **outcome);
    bool (*is_shared_memory)(struct look *look, pid_t thread, uint64_t ino,
                             const struct fs_lock *lock, uint64_t *log);

    struct sqlite_frames *frames;
    /* Replicated lock requests that overlap a transaction lock; under calls.lock. */
    uint64_t admitted;            /* their number so far */
    struct call *delayed;         /* those that are not submitted yet, linked by `later` */
    _Atomic uint64_t expiry_slot; /* the highest one proposed to end this host's session */
    struct opener *openers;       /* under calls.lock */
    uint64_t inherited_handle;    /* the last handle number of the previous daemons */
    /* fs/fuse/sqlite/turns.h; under calls.lock. */
    struct call *awaiting_turn; /* linked by `later` */
    struct contender *contenders;
};

/* The latest names with a suffix of SQLite, by inode number (fs/fuse/locks/database_guard.h). */
struct database_names {
    pthread_mutex_t lock;
    struct database_name {
        _Atomic uint64_t ino;
        uint64_t dir;
        char name[FILE_NAME_MAX + 1];
        _Atomic bool has_displaced_wal; /* a FILE-wal that the kernel held has lost this entry */
        _Atomic uint64_t searched_ino;  /* the store has shown that this is no FILE-wal */
    } at[1021];
    /* The processes that were found to have no descriptor of a main file on an ended mount. */
    struct searched_process {
        uint64_t ino;
        uint32_t pid;
    } searched[1021];
};

/* The waits for closes (fs/fuse/locks/frontend_closes.h). */
struct closes {
    pthread_mutex_t lock;
    struct question *open;
    _Atomic uint32_t count;
};

/* The thread that examines the owners of PID locks (fs/fuse/locks/pid_locks.h). */
struct pid_locks {
    struct queue tasks;
    _Atomic bool is_polling; /* a task for all locks is queued or running */
    _Atomic bool may_have_marks;
    uint64_t marked_ns; /* when the thread added the latest mark */
};

/* fs/fuse/access_times.h */
struct access_times {
    pthread_mutex_t lock;
    struct file_use *uses; /* by inode number, oldest first */
    uint64_t next_ns;      /* no use is due earlier */
    /* The loop thread sets the rest, and leaves it to `work` while `is_working` is set. */
    _Atomic bool is_working;
    struct work work;
    bool sweeps;
    uint64_t now_ns, swept_ns;
};

/* The files of .paxfs (fs/fuse/frontend_pseudo.h). */
struct pseudo_files {
    uint64_t started_ns; /* wall clock */
    pthread_mutex_t lock;
    struct open_text *texts; /* of the open files */
};

/* The frontend's threads (fs/fuse/frontend_worker.c). */
struct frontend_threads {
    uint32_t without_files; /* under `lock`; `ended` is signalled */
    pthread_mutex_t lock;
    pthread_cond_t ended;
    pthread_cond_t resumed; /* the resent requests are served, or a pause may have ended */
    uint32_t count, parked;
    _Atomic bool is_paused; /* no worker may read a request */
    bool has_repeats;       /* one worker serves the resent requests, and the others wait */
};

/* The mount option fallback= (fs/fuse/session/fallback.h). */
struct fallback {
    _Atomic bool is_active;
};

/* fs/fuse/session/outage.h */
struct outage_probe {
    struct request probe;
    _Atomic bool is_probing, has_reply;
    _Atomic uint64_t since_ns; /* the start of the probe, or the last time with a lease */
};

struct frontend {
    struct frontend_config config;
    /* The owner's, one for each thread, one for each call the node has: with the last one goes all
     * of it, by free(). */
    _Atomic uint32_t refs;
    void (*free)(struct frontend *f);

    struct fuse_session *session;
    struct fuse_lowlevel_ops handlers; /* fs/fuse/session/library.h */
    struct served_requests served;
    uint32_t device_minor; /* of the mount's st_dev; names it in sysfs */
    _Atomic bool stopping;
    _Atomic bool unmounted; /* the node has been told */

    uint64_t mount;            /* number among the mounts of config.inodes */
    uint64_t calls_from;       /* of call_number(): above those of all former mounts */
    _Atomic uint64_t *handles; /* the last number that an open file got: each has its own */
    _Atomic uint64_t requests;
    _Atomic uint32_t open_requests; /* read from the device, and their replies are not written */
    struct request first;           /* makes the sweep wait for earlier changes */

    struct kernel_features kernel;
    struct kernel_inodes inodes;
    struct caches caches;
    struct call_lists calls;
    struct pseudo_files pseudo;
    struct frontend_threads threads;
    struct in_flight in_flight;
    struct lingering linger;
    struct locked *locked;
    struct lock_queue lock_queue;
    struct sqlite_state sqlite;
    struct database_names database_names;
    struct closes closes;
    struct pid_locks pid_locks;
    struct access_times access_times;
    struct fence_state fencing;
    struct fallback fallback;
    _Atomic uint64_t stale_readers_until_ns;
    struct outage_probe outage;
    struct replay_state replay;
    struct open_files *open_files;
    struct lost_pages lost_pages;
    struct uring_guard uring_guard;
    struct doubted_sizes doubted_sizes; /* for fs/fuse/ops/append.h */
    struct snapshot_use snapshot_use;
    uint32_t worker_count;
    struct worker workers[];
};

static inline void frontend_ref(struct frontend *f)
{
    atomic_fetch_add_explicit(&f->refs, 1, memory_order_relaxed);
}

static inline void frontend_unref(struct frontend *f)
{
    if (atomic_fetch_sub_explicit(&f->refs, 1, memory_order_acq_rel) == 1)
        f->free(f);
}

/* A thread uses @f from now on: the end of @f waits for it. False: @f ends already. */
bool frontend_thread_begins(struct frontend *f);
/* Its last act. */
void frontend_thread_ends(struct frontend *f);
/* Start a detached thread, which calls frontend_thread_ends(). 0 or -errno. */
int frontend_thread_start(struct frontend *f, void *(*run)(void *frontend));
/* notify_leave_files() for the calling thread. */
void frontend_thread_leave_files(struct frontend *f);
/* Waits until @count threads have done that. A later one would copy and close the descriptors that
 * this process has opened on the mount, and its FLUSH could follow the end of the workers. */
void frontend_threads_await_files(struct frontend *f, uint32_t count);

/* The number of the call that this worker serves: no other call that the cluster still knows of has
 * it, later ones have higher ones, and a repeat has that of the first try. */
uint64_t call_number(const struct frontend *f);

/* The mount has lost changes, or its host is fenced (fs/fuse/session/dispatch.c). */
static inline bool stopped_is(const struct frontend *f)
{
    const struct frontend_backend *backend = &f->config.backend;
    return atomic_load(&f->fencing.is_stopped) || backend->is_stopped(backend->context);
}

static inline bool has_fallen_back(const struct frontend *f)
{
    return atomic_load(&f->fallback.is_active);
}

/* The outstanding probe of fs/fuse/session/outage.h has waited for at least @length_ns. */
static inline bool has_outage_of(const struct frontend *f, uint64_t length_ns, uint64_t now_ns)
{
    return atomic_load(&f->outage.is_probing) &&
           now_ns >= atomic_load(&f->outage.since_ns) + length_ns;
}

/* The worker that runs this callback. */
struct worker *worker_self(void);
/* The change that this worker serves must fail with EROFS. A resent change never does, because the
 * previous daemon may have submitted it. */
bool worker_refuses_change(void);
/* This thread is @w from now on. */
void worker_begin(struct worker *w);
/* Wait for the end of the pause, and until the resent requests are served. */
void worker_park(struct worker *w);
/* Make all do so. True: they do. */
bool workers_park(struct frontend *f);
/* Make a worker that waits for a request go round its loop once. A wake-up that comes just before
 * the read is lost, so repeat it. Any thread. */
void worker_wake(struct worker *w);

#endif
