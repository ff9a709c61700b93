#include "mount-helper/holder/holding.h"

#include <fcntl.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "base/programs.h"
#include "mount-helper/holder/holder.h"
#include "mount-helper/holder/holder_lock.h"
#include "mount-helper/holder/manager.h"

static int holder_socket = -1;
static bool had_holder;

/* The state of the mount, for a holder that adopts this daemon. */
static struct {
    int device;                           /* a copy of /dev/fuse, or -1 */
    char message[HOLDER_MESSAGE_MAX - 1]; /* the holder appends a NUL */
    size_t size;                          /* 0: this daemon has neither had nor ended a mount */
} latest = {.device = -1};

/* Records a message without strings. @device is -1 unless @type is HOLDER_KEEP. */
static void record(enum holder_message type, int device)
{
    if (latest.device >= 0)
        close(latest.device);
    latest.device = device >= 0 && had_holder && manager_is_there()
                        ? fcntl(device, F_DUPFD_CLOEXEC, HOLDER_AHEAD + 1)
                        : -1;
    latest.message[0] = (char)type;
    latest.size = 1;
}

/* Returns @fd, or -1 if it is not open. */
static int close_at_exec(int fd)
{
    return fcntl(fd, F_SETFD, FD_CLOEXEC) < 0 ? -1 : fd;
}

static void *map(size_t size)
{
    if (ftruncate(HOLDER_MEMORY, (off_t)size) < 0)
        return NULL;
    void *memory = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, HOLDER_MEMORY, 0);
    return memory == MAP_FAILED ? NULL : memory;
}

bool holding_is_wanted(void)
{
    const char *wanted = getenv("PAXFS_HOLDER");
    return !wanted || strcmp(wanted, "off") != 0;
}

void holding_exec(char **argv)
{
    char holder[4096], self[4096];
    size_t count = 0;
    if (!manager_is_there() || had_holder || !holding_is_wanted())
        return;
    while (argv[count])
        count++;
    char **arguments = calloc(count + 2, sizeof *arguments);
    if (!arguments)
        return;
    programs_find("paxfs-holder", holder, sizeof holder);
    programs_find("paxfsd", self, sizeof self); /* after an upgrade, the new binary */
    arguments[0] = holder;
    arguments[1] = self;
    memcpy(arguments + 2, argv + 1, (count - 1) * sizeof *arguments);
    execvp(holder, arguments);
    free(arguments);
}

bool holding_begin(size_t size, struct held *held)
{
    const char *holds = getenv(HOLDER_VARIABLE);
    *held = (struct held){.ahead = -1, .device = -1};
    if (!holds)
        return false;
    if (strcmp(holds, "mount") == 0)
        held->device = close_at_exec(HOLDER_DEVICE);
    held->ahead = close_at_exec(HOLDER_AHEAD);
    unsetenv(HOLDER_VARIABLE);
    close_at_exec(HOLDER_SOCKET);
    held->memory = map(size);
    close(HOLDER_MEMORY);
    holder_socket = HOLDER_SOCKET;
    had_holder = true;
    if (held->device >= 0)
        record(HOLDER_KEEP, held->device);
    return held->memory != NULL;
}

bool holding_is_there(void)
{
    struct pollfd holder = {.fd = holder_socket};
    return holder_socket >= 0 && poll(&holder, 1, 0) <= 0; /* POLLHUP is always reported */
}

bool holding_preserves_memory(void)
{
    if (had_holder && manager_is_there())
        return true;
    return latest.message[0] == HOLDER_KEEP && holding_is_there();
}

bool holding_had_holder(void)
{
    return had_holder;
}

bool holding_is_for_other_daemon(const char *state_dir)
{
    return !had_holder && holder_lock_stays(state_dir);
}

/* A dead holder is only logged: the daemon does not need it until the daemon exits. */
static void send_message(const void *bytes, size_t size, int fd)
{
    char control[CMSG_SPACE(sizeof fd)] = {0};
    struct iovec piece = {(void *)(uintptr_t)bytes, size};
    struct msghdr message = {.msg_iov = &piece, .msg_iovlen = 1};
    if (holder_socket < 0)
        return;
    if (fd >= 0) {
        message.msg_control = control;
        message.msg_controllen = sizeof control;
        struct cmsghdr *c = CMSG_FIRSTHDR(&message);
        *c = (struct cmsghdr){
            .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS, .cmsg_len = CMSG_LEN(sizeof fd)};
        memcpy(CMSG_DATA(c), &fd, sizeof fd);
    }
    if (sendmsg(holder_socket, &message, MSG_NOSIGNAL | MSG_DONTWAIT) >= 0)
        return;
    log_event(LOG_WARN, "event=holder_gone");
    close(holder_socket);
    holder_socket = -1;
}

void holding_notify(const char *state)
{
    char bytes[256];
    int size = snprintf(bytes, sizeof bytes, "%c%s", HOLDER_NOTIFY, state);
    if (holder_socket < 0)
        manager_notify(state);
    else if (size > 0 && (size_t)size < sizeof bytes)
        send_message(bytes, (size_t)size + 1, -1);
}

static void send_type(enum holder_message word)
{
    const char byte = (char)word;
    send_message(&byte, sizeof byte, -1);
}

void holding_keep(int device, const char *state_dir, const char *dir, const char *options)
{
    record(HOLDER_KEEP, device);
    int size = snprintf(latest.message, sizeof latest.message, "%c%s%c%s%c%s", HOLDER_KEEP,
                        state_dir, 0, dir, 0, options);
    if (size <= 0 || (size_t)size >= sizeof latest.message)
        return;
    latest.size = (size_t)size + 1;
    send_message(latest.message, latest.size, device);
}

void holding_drop(void)
{
    record(HOLDER_DROP, -1);
    send_type(HOLDER_DROP);
}

void holding_stay(void)
{
    send_type(HOLDER_STAY);
}

void holding_leave(void)
{
    send_type(HOLDER_LEAVE);
    holding_drop();
}

void holding_adopt(int socket)
{
    if (holder_socket >= 0)
        close(holder_socket);
    holder_socket = socket;
    if (latest.size > 0)
        send_message(latest.message, latest.size, latest.device);
}

void holding_report_healthy(void)
{
    send_type(HOLDER_HEALTHY);
}

void holding_remount(void)
{
    record(HOLDER_MOUNT, -1);
    latest.size = 0; /* a holder that has the arguments but no device mounts again by itself */
    send_type(HOLDER_MOUNT);
}

void holding_purge(uint64_t bytes, int output)
{
    char text[32];
    int size = snprintf(text, sizeof text, "%c%llu", HOLDER_PURGE, (unsigned long long)bytes);
    send_message(text, (size_t)size + 1, output);
}
