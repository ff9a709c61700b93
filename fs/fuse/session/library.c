#include "fs/fuse/session/library.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <linux/fuse.h>

#include "base/log.h"
#include "fs/fuse/frontend_device.h"

typedef struct fuse_file_info *file_info;

/* The requests that get a reply: the name of the handler, its parameters after the first, and
 * their names. libfuse fails all others with ENOSYS. */
// clang-format off
#define OPERATIONS(X) \
    X(access, (fuse_ino_t n, int a), n, a) \
    X(copy_file_range, (fuse_ino_t n, off_t a, file_info b, fuse_ino_t c, off_t d, \
                        file_info e, size_t g, int h), n, a, b, c, d, e, g, h) \
    X(create, (fuse_ino_t n, const char *a, mode_t b, file_info c), n, a, b, c) \
    X(fallocate, (fuse_ino_t n, int a, off_t b, off_t c, file_info d), n, a, b, c, d) \
    X(flock, (fuse_ino_t n, file_info a, int b), n, a, b) \
    X(flush, (fuse_ino_t n, file_info a), n, a) \
    X(fsync, (fuse_ino_t n, int a, file_info b), n, a, b) \
    X(fsyncdir, (fuse_ino_t n, int a, file_info b), n, a, b) \
    X(getattr, (fuse_ino_t n, file_info a), n, a) \
    X(getlk, (fuse_ino_t n, file_info a, struct flock *b), n, a, b) \
    X(getxattr, (fuse_ino_t n, const char *a, size_t b), n, a, b) \
    X(link, (fuse_ino_t n, fuse_ino_t a, const char *b), n, a, b) \
    X(listxattr, (fuse_ino_t n, size_t a), n, a) \
    X(lookup, (fuse_ino_t n, const char *a), n, a) \
    X(lseek, (fuse_ino_t n, off_t a, int b, file_info c), n, a, b, c) \
    X(mkdir, (fuse_ino_t n, const char *a, mode_t b), n, a, b) \
    X(mknod, (fuse_ino_t n, const char *a, mode_t b, dev_t c), n, a, b, c) \
    X(open, (fuse_ino_t n, file_info a), n, a) \
    X(opendir, (fuse_ino_t n, file_info a), n, a) \
    X(read, (fuse_ino_t n, size_t a, off_t b, file_info c), n, a, b, c) \
    X(readdir, (fuse_ino_t n, size_t a, off_t b, file_info c), n, a, b, c) \
    X(readdirplus, (fuse_ino_t n, size_t a, off_t b, file_info c), n, a, b, c) \
    X(readlink, (fuse_ino_t n), n) \
    X(release, (fuse_ino_t n, file_info a), n, a) \
    X(releasedir, (fuse_ino_t n, file_info a), n, a) \
    X(removexattr, (fuse_ino_t n, const char *a), n, a) \
    X(rename, (fuse_ino_t n, const char *a, fuse_ino_t b, const char *c, unsigned d), n, a, b, c, d) \
    X(rmdir, (fuse_ino_t n, const char *a), n, a) \
    X(setattr, (fuse_ino_t n, struct stat *a, int b, file_info c), n, a, b, c) \
    X(setlk, (fuse_ino_t n, file_info a, struct flock *b, int c), n, a, b, c) \
    X(setxattr, (fuse_ino_t n, const char *a, const char *b, size_t c, int d), n, a, b, c, d) \
    X(statfs, (fuse_ino_t n), n) \
    X(symlink, (const char *a, fuse_ino_t n, const char *b), a, n, b) \
    X(unlink, (fuse_ino_t n, const char *a), n, a) \
    X(write, (fuse_ino_t n, const char *a, size_t b, off_t c, file_info d), n, a, b, c, d)
// clang-format on

#define WITHOUT_PARENTHESES(...) __VA_ARGS__
#define DEFINE_ENTRY(name, parameters, ...)                                                        \
    static void enter_##name(fuse_req_t fuse, WITHOUT_PARENTHESES parameters)                      \
    {                                                                                              \
        const struct frontend *f = fuse_req_userdata(fuse);                                        \
        if (requests_on_handler(fuse))                                                             \
            f->handlers.name(fuse, __VA_ARGS__);                                                   \
    }
#define NAME_ENTRY(name, ...) .name = enter_##name,

OPERATIONS(DEFINE_ENTRY)

[[gnu::format(printf, 2, 0)]]
static void log_of_libfuse(enum fuse_log_level level, const char *format, va_list arguments)
{
    char text[256];
    (void)vsnprintf(text, sizeof(text), format, arguments);
    text[strcspn(text, "\n")] = '\0';
    log_event(level <= FUSE_LOG_WARNING ? LOG_WARN : LOG_DEBUG, "event=libfuse text=\"%s\"", text);
}

static struct fuse_session *new_session(struct frontend *f)
{
    const struct fuse_lowlevel_ops ops = {.forget = f->handlers.forget,
                                          .retrieve_reply = f->handlers.retrieve_reply,
                                          OPERATIONS(NAME_ENTRY)};
    char *arguments[] = {(char *)"paxfs", nullptr};
    struct fuse_args args = FUSE_ARGS_INIT(1, arguments);
    fuse_set_log_func(log_of_libfuse);
    struct fuse_session *session = fuse_session_new(&args, &ops, sizeof ops, f);
    fuse_opt_free_args(&args);
    return session;
}

/* libfuse serves nothing before a FUSE_INIT. It gets one that offers no feature, and writes its
 * reply to /dev/null. */
static int initialize(struct fuse_session *session, int fd)
{
    struct {
        struct fuse_in_header header;
        struct fuse_init_in init;
    } request = {.header = {.len = sizeof request, .opcode = FUSE_INIT, .unique = 2},
                 .init = {.major = FUSE_KERNEL_VERSION, .minor = INIT_MINOR}};
    int device = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    int rc = device < 0 ? -errno : device_blind(fd);
    if (rc == 0) {
        fuse_session_process_buf(session,
                                 &(struct fuse_buf){.mem = &request, .size = sizeof request});
        rc = dup3(device, fd, O_CLOEXEC) < 0 ? -errno : 0;
    }
    if (device >= 0)
        close(device);
    return rc;
}

int library_begin(struct frontend *f)
{
    char path[32];
    struct fuse_session *session = new_session(f);
    if (!session)
        return -ENOMEM;
    /* libfuse takes the number from such a path, and neither opens nor mounts anything. */
    (void)snprintf(path, sizeof path, "/dev/fd/%d", f->config.fuse_fd);
    if (fuse_session_mount(session, path) < 0) {
        fuse_session_destroy(session);
        return -EBADF;
    }
    f->session = f->inodes.session = session;
    int rc = initialize(session, f->config.fuse_fd);
    /* This flag ends only libfuse's own loops, which do not run. Without it, libfuse prints each
     * failed notification to stderr, and many are expected to fail. */
    fuse_session_exit(session);
    return rc;
}
