/* Locks on a real mount (root and /dev/fuse are needed), beside another host's. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <unistd.h>

#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <sys/xattr.h>

#include "fs/store/read/lock_query.h"
#include "tests/support/local_backend.h"

const char *__lsan_default_suppressions(void);
const char *__lsan_default_suppressions(void)
{
    return "leak:libfuse3.so\nleak:libcriterion.so\n";
}

static struct local_backend *b;
static uint64_t ino;
static int fd;

static void setup(void)
{
    static const struct local_backend_config config = {.ticks = true};
    struct stat st;
    b = local_backend_start(&config);
    cr_assert_eq(chdir(local_backend_mountpoint(b)), 0);
    fd = open("file", O_CREAT | O_RDWR, 0644);
    cr_assert_eq(fstat(fd, &st), 0);
    ino = st.st_ino;
}

static void teardown(void)
{
    close(fd);
    cr_assert_eq(chdir("/"), 0);
    local_backend_stop(b);
}

TestSuite(frontend_lock, .init = setup, .fini = teardown, .timeout = 300);

static struct fs_command foreign_command(enum fs_op op, uint32_t flags, uint64_t start,
                                         uint64_t end)
{
    static uint64_t id;
    struct fs_command c = {.op = op, .ino = ino};
    c.lock = (struct fs_lock){
        .owner = 7, .handle = 7, .start = start, .end = end, .id = ++id, .flags = flags};
    return c;
}

static struct fs_outcome foreign_range(enum fs_op op, uint32_t flags, uint64_t start, uint64_t end)
{
    const struct fs_command c = foreign_command(op, flags, start, end);
    return local_backend_apply(b, &c);
}

static struct fs_outcome foreign(enum fs_op op, uint32_t flags)
{
    return foreign_range(op, flags, 0, 9);
}

static void count(void *context, uint64_t of, const struct lock *l, bool is_held)
{
    uint32_t *counts = context;
    (void)of;
    counts[is_held] += !(l->as.flags & FS_LOCK_ENDED);
}

static uint32_t counted(void (*by)(void *, uint64_t, const struct lock *, bool), bool held)
{
    struct store_reader *reader;
    uint32_t counts[2] = {0};
    cr_assert_eq(store_reader_new(local_backend_store(b), &reader), 0);
    cr_assert_eq(store_read_begin(reader), 0);
    cr_assert_eq(store_locks(reader, by, counts), 0);
    store_read_end(reader);
    store_reader_free(reader);
    return counts[held];
}

static uint32_t locks(bool held)
{
    return counted(count, held);
}

static void wait_for(bool held, uint32_t expected)
{
    while (locks(held) != expected) /* the suite has a limit */
        sched_yield();
}

enum way { FCNTL, OPEN_FILE, FLOCK };

/* 0, or the errno. Bytes 0 to 9. */
static int lock(int of, enum way way, int type, bool waits)
{
    struct flock l = {.l_type = (short)type, .l_len = 10};
    const int commands[2][2] = {{F_SETLK, F_SETLKW}, {F_OFD_SETLK, F_OFD_SETLKW}};
    int op = type == F_UNLCK ? LOCK_UN : type == F_RDLCK ? LOCK_SH : LOCK_EX;
    int rc =
        way == FLOCK ? flock(of, op | (waits ? 0 : LOCK_NB)) : fcntl(of, commands[way][waits], &l);
    return rc < 0 ? errno : 0;
}

static uint32_t flags_of(enum way way)
{
    return FS_LOCK_EXCLUSIVE | (way == FLOCK ? FS_LOCK_FLOCK : 0);
}

static pid_t child_locks(enum way way)
{
    pid_t child = local_backend_fork(b);
    if (child == 0)
        _exit(lock(fd, way, F_WRLCK, true));
    return child;
}

static int end_of(pid_t child)
{
    int status;
    cr_assert_eq(waitpid(child, &status, 0), child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
}

Test(frontend_lock, excludes_another_host_in_each_way)
{
    for (enum way way = FCNTL; way <= FLOCK; way++) {
        cr_expect_eq(lock(fd, way, F_WRLCK, false), 0);
        cr_expect_eq(foreign(FS_LOCK, flags_of(way)).verdict, FS_LOCK_REFUSED);
        cr_expect_eq(lock(fd, way, F_UNLCK, false), 0);
        cr_expect_eq(foreign(FS_LOCK, flags_of(way)).verdict, FS_LOCK_GRANTED);
        cr_expect_eq(lock(fd, way, F_RDLCK, false), EAGAIN);
        pid_t child = child_locks(way);
        wait_for(false, 1);
        foreign(FS_UNLOCK, flags_of(way));
        cr_expect_eq(end_of(child), 0);
        if (way != FCNTL) /* it is the open file's, which is this process's too */
            cr_expect_eq(lock(fd, way, F_UNLCK, false), 0);
        cr_expect_eq(locks(true), 0);
    }
}

Test(frontend_lock, ends_with_the_last_descriptor_or_with_any_of_the_process)
{
    int other = open("file", O_RDWR), same = dup(other);
    for (enum way way = FCNTL; way <= FLOCK; way++)
        cr_expect_eq(lock(other, way, F_WRLCK, false), way == OPEN_FILE ? EAGAIN : 0);
    cr_expect_eq(locks(true), 2);
    cr_expect_eq(close(same), 0); /* of the process */
    cr_expect_eq(locks(true), 1);
    cr_expect_eq(lock(other, OPEN_FILE, F_WRLCK, false), 0);
    cr_expect_eq(close(other), 0);
    wait_for(true, 0);
}

static void count_of_open_files(void *context, uint64_t of, const struct lock *l, bool is_held)
{
    count(context, of, l, is_held && (l->as.flags & FS_LOCK_OPEN_FILE));
}

Test(frontend_lock, tells_those_of_a_process_from_those_of_its_open_file_after_many)
{
    uint32_t found[2] = {0};
    for (int i = 0; i < 120; i++) { /* each worker gets both kinds again and again */
        enum way way = i < 40 || i % 2 ? FCNTL : OPEN_FILE;
        cr_assert_eq(lock(fd, way, F_WRLCK, false), 0);
        found[way] += counted(count_of_open_files, true);
        cr_assert_eq(lock(fd, way, F_UNLCK, false), 0);
    }
    cr_expect_eq(found[FCNTL], 0);
    cr_expect_geq(found[OPEN_FILE], 20, "of 40; nobody can tell of a caller that is not asleep");
}

/* The kernel tells of the last close once that has returned. */
Test(frontend_lock, what_a_last_close_frees_is_free_when_it_returns)
{
    for (int i = 0; i < 300; i++) {
        enum way way = i % 2 ? FLOCK : OPEN_FILE;
        int other = open("file", O_RDWR);
        cr_assert_eq(lock(other, way, F_WRLCK, false), 0);
        cr_assert_eq(lock(fd, way, F_WRLCK, false), EAGAIN);
        close(other);
        cr_assert_eq(lock(fd, way, F_WRLCK, false), 0, "try %d", i);
        cr_assert_eq(lock(fd, way, F_UNLCK, false), 0);
    }
}

Test(frontend_lock, a_try_does_not_wait_for_a_host_that_does_not_answer)
{
    foreign(FS_LOCK, flags_of(FLOCK));
    cr_expect_eq(lock(fd, FLOCK, F_RDLCK, false), EAGAIN);
    cr_expect_eq(locks(false), 0);
}

Test(frontend_lock, tells_who_has_it)
{
    struct flock l = {.l_type = F_WRLCK};
    char slot[32] = {0};
    cr_expect_eq(fgetxattr(fd, "paxfs.lock_slot", slot, sizeof slot), -1);
    cr_expect_eq(errno, ENODATA);
    cr_expect_eq(fcntl(fd, F_GETLK, &l), 0);
    cr_expect_eq(l.l_type, F_UNLCK);
    foreign(FS_LOCK, 0);
    l = (struct flock){.l_type = F_WRLCK};
    cr_expect_eq(fcntl(fd, F_GETLK, &l), 0);
    cr_expect(l.l_type == F_RDLCK && l.l_start == 0 && l.l_len == 10 && l.l_pid == 0);
    cr_expect_gt(fgetxattr(fd, "paxfs.lock_slot", slot, sizeof slot), 0);
    cr_expect_gt(atoi(slot), 0);
}

Test(frontend_lock, of_several_in_the_way_names_the_first_in_the_file)
{
    foreign_range(FS_LOCK, FS_LOCK_EXCLUSIVE, 10, 19);
    foreign_range(FS_LOCK, 0, 1, 5);
    struct flock l = {.l_type = F_WRLCK};
    cr_expect_eq(fcntl(fd, F_GETLK, &l), 0);
    cr_expect(l.l_type == F_RDLCK && l.l_start == 1 && l.l_len == 5);
}

Test(frontend_lock, a_close_where_nothing_is_locked_changes_nothing)
{
    uint64_t slot = store_applied(local_backend_store(b));
    for (int i = 0; i < 10; i++)
        cr_expect_eq(close(open("file", O_RDWR)), 0);
    cr_expect_eq(lock(fd, FLOCK, F_UNLCK, false), 0);
    cr_expect_eq(lock(fd, FCNTL, F_UNLCK, false), 0);
    cr_expect_eq(store_applied(local_backend_store(b)), slot);
}

static void on_signal(int number)
{
    (void)number;
}

/* As LTP flock07 does: the handler runs, and the lock is not had. */
Test(frontend_lock, a_signal_ends_a_wait_and_the_lock_is_never_given)
{
    for (enum way way = FCNTL; way <= FLOCK; way++) {
        foreign(FS_LOCK, flags_of(way));
        pid_t child = local_backend_fork(b);
        if (child == 0) {
            struct sigaction action = {.sa_handler = on_signal};
            sigaction(SIGUSR1, &action, NULL);
            int rc = lock(fd, way, F_WRLCK, true);
            _exit(rc == EINTR ? 99 : rc);
        }
        wait_for(false, 1);
        kill(child, SIGUSR1);
        cr_expect_eq(end_of(child), 99);
        cr_expect_eq(locks(false), 0);
        foreign(FS_UNLOCK, flags_of(way));
        cr_expect_eq(locks(true), 0);
    }
}

/* The lock may have been closed, so the request must wait 1.5 s for the other host's reply. */
Test(frontend_lock, a_signal_does_not_refuse_a_try)
{
    foreign(FS_LOCK, flags_of(FLOCK));
    const uint64_t began_ns = clock_now_ns();
    pid_t child = local_backend_fork(b);
    if (child == 0) {
        sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_signal}, NULL);
        setitimer(ITIMER_REAL, &(struct itimerval){{.tv_usec = 1000}, {.tv_usec = 1000}}, NULL);
        _exit(lock(fd, FLOCK, F_WRLCK, false));
    }
    cr_expect_eq(end_of(child), EAGAIN);
    cr_expect_geq(clock_now_ns() - began_ns, NS_PER_S, "it has not waited for the other host");
}

Test(frontend_lock, whoever_is_killed_waits_no_more_and_holds_nothing)
{
    for (enum way way = FCNTL; way <= FLOCK; way++) {
        foreign(FS_LOCK, flags_of(way));
        pid_t child = child_locks(way);
        wait_for(false, 1);
        kill(child, SIGKILL);
        cr_expect_eq(end_of(child), -SIGKILL);
        wait_for(false, 0);
        foreign(FS_UNLOCK, flags_of(way));
        cr_expect_eq(locks(true), 0);
    }
    pid_t holder = local_backend_fork(b);
    if (holder == 0) {
        lock(fd, FCNTL, F_WRLCK, true);
        pause();
    }
    wait_for(true, 1);
    pid_t child = local_backend_fork(b);
    if (child == 0)
        _exit(lock(fd, FCNTL, F_WRLCK, true));
    wait_for(false, 1);
    kill(holder, SIGKILL);
    cr_expect_eq(end_of(holder), -SIGKILL);
    cr_expect_eq(end_of(child), 0);
}

/* All that was held back is applied, and what the frontend then ordered. */
static void catch_up(void)
{
    local_backend_hold(b, false);
    for (int i = 0; i < 2; i++)
        cr_assert_eq(fchmod(fd, 0644), 0);
}

static void kill_and_reap(pid_t child)
{
    kill(child, SIGKILL);
    cr_expect_eq(end_of(child), -SIGKILL);
}

/* As `exec 9>file; timeout 5 flock 9` in a shell, which goes on with the open file. */
Test(frontend_lock, one_that_is_granted_after_its_caller_was_killed_is_given_back)
{
    for (enum way way = OPEN_FILE; way <= FLOCK; way++) {
        local_backend_hold(b, true);
        pid_t child = child_locks(way);
        local_backend_wait_held(b, 1);
        kill_and_reap(child);
        catch_up();
        cr_assert_eq(locks(true), 0, "asked for, way %d", way);

        foreign(FS_LOCK, flags_of(way));
        child = child_locks(way);
        wait_for(false, 1);
        local_backend_hold(b, true);
        kill_and_reap(child);
        local_backend_wait_held(b, 1);
        foreign(FS_UNLOCK, flags_of(way));
        cr_expect_eq(locks(true), 1);
        catch_up();
        cr_expect_eq(locks(true), 0, "queued, way %d", way);
    }
}

Test(frontend_lock, what_its_owner_had_before_is_kept_when_another_caller_is_killed)
{
    cr_assert_eq(lock(fd, FLOCK, F_WRLCK, false), 0);
    local_backend_hold(b, true);
    pid_t child = child_locks(FLOCK);
    local_backend_wait_held(b, 1);
    kill_and_reap(child);
    catch_up();
    cr_expect_eq(locks(true), 1);
}

/* Kill a process that holds a lock, while the backend withholds its write. */
static pid_t kill_a_writer(void)
{
    int ready[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, ready), 0);
    pid_t child = local_backend_fork(b);
    if (child == 0) {
        int own = open("file", O_WRONLY);
        lock(own, FCNTL, F_WRLCK, true);
        if (write(ready[1], "x", 1) != 1 || read(ready[1], &(char){0}, 1) != 1)
            _exit(1);
        _exit(write(own, "late", 4) != 4);
    }
    char byte;
    cr_assert_eq(read(ready[0], &byte, 1), 1);
    local_backend_hold(b, true);
    cr_assert_eq(write(ready[0], "x", 1), 1);
    local_backend_wait_held(b, 1);
    kill(child, SIGKILL);
    local_backend_wait_cancelled(b, 1);
    usleep(100000); /* for an unlock that does not wait to come */
    return child;
}

/* A write that was given up by who was killed is still under way: the lock that guards it is not
 * another's before it has come to its end. */
Test(frontend_lock, what_a_killed_process_was_writing_comes_before_its_unlock)
{
    pid_t child = kill_a_writer();
    cr_expect_eq(local_backend_came(b), 1);
    local_backend_hold(b, false);
    cr_expect_eq(end_of(child), -SIGKILL);
    wait_for(true, 0);
    struct stat st;
    cr_expect_eq(fstat(fd, &st), 0);
    cr_expect_eq(st.st_size, 4);
}

/* The stop fails the write, whose callback then submits the unlock to the stopped backend. */
Test(frontend_lock, a_stop_ends_an_unlock_that_waits_for_a_write)
{
    close(fd);
    pid_t child = kill_a_writer();
    cr_assert_eq(chdir("/"), 0);
    local_backend_stop(b);
    cr_expect_eq(end_of(child), -SIGKILL);
    setup();
}

static void tell(enum fs_change_kind kind, uint64_t nonce)
{
    struct fs_change change = {.kind = kind, .ino = ino, .node = LOCAL_NODE, .nonce = nonce};
    frontend_on_change(local_backend_frontend(b), &change);
}

Test(frontend_lock, whoever_lost_one_with_the_session_gets_eio_until_it_is_closed)
{
    int locked = open("file", O_RDWR), quiet = open("file", O_RDWR), gone = open("file", O_RDWR);
    char byte;
    cr_assert_eq(lock(gone, FLOCK, F_WRLCK, false), 0);
    cr_assert_eq(lock(gone, FLOCK, F_UNLCK, false), 0);
    cr_assert_eq(lock(locked, FLOCK, F_WRLCK, false), 0);
    cr_expect_eq(write(locked, "x", 1), 1);
    const struct fs_command take = foreign_command(FS_LOCK, flags_of(FLOCK), 0, LOCK_END_MAX);
    cr_assert_eq(local_backend_expire(b, &take).verdict, FS_LOCK_GRANTED);
    cr_expect(write(locked, "y", 1) < 0 && errno == EIO);
    cr_expect(ftruncate(locked, 0) < 0 && errno == EIO);
    cr_expect(pread(locked, &byte, 1, 0) < 0 && errno == EIO);
    cr_expect(copy_file_range(locked, &(off_t){0}, quiet, &(off_t){9}, 1, 0) < 0 && errno == EIO);
    cr_expect_eq(lock(locked, FLOCK, F_WRLCK, false), EIO);
    /* A fence also stops the other descriptors of the owner's service. */
    cr_expect(write(quiet, "z", 1) < 0 && errno == EIO);
    cr_expect(write(gone, "z", 1) < 0 && errno == EIO);
    close(locked);
    locked = open("file", O_RDWR);
    cr_expect_eq(write(locked, "x", 1), 1);
    close(locked), close(quiet), close(gone);
}

Test(frontend_lock, a_wait_outlives_the_session)
{
    foreign(FS_LOCK, flags_of(FLOCK));
    pid_t child = child_locks(FLOCK);
    wait_for(false, 1);
    tell(FS_LOCKS_LOST, UINT64_MAX);
    frontend_on_installed(local_backend_frontend(b));
    cr_expect_eq(locks(false), 1);
    foreign(FS_UNLOCK, flags_of(FLOCK));
    cr_expect_eq(end_of(child), 0);
}

Test(frontend_lock, whoever_had_one_that_was_broken_writes_no_more)
{
    int locked = open("file", O_RDWR);
    cr_assert_eq(lock(locked, FCNTL, F_WRLCK, false), 0);
    cr_expect_eq(foreign(FS_LOCK_BREAK, 0).offset, 1);
    cr_expect_eq(foreign(FS_LOCK, flags_of(FCNTL)).verdict, FS_LOCK_GRANTED);
    cr_expect(write(locked, "y", 1) < 0 && errno == EIO);
    close(locked);
    cr_expect_eq(write(fd, "x", 1), 1);
}

Test(frontend_lock, ends_with_the_mount)
{
    cr_assert_eq(lock(fd, FLOCK, F_WRLCK, false), 0);
    cr_assert_eq(chdir("/"), 0);
    local_backend_unmount(b);
    wait_for(true, 0);
    local_backend_mount(b);
}
