#include "fs/store/lmdb/fault.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/disk.h"

static const char note_name[] = "fault", forgiven_name[] = "fault.forgiven";

enum { EXIT_CODE = 1, DESCRIPTORS_MAX = 4096 };

static char note_path[PATH_MAX]; /* "": nobody watches */
static _Atomic(void (*)(void)) restart_process;
static atomic_flag is_ending = ATOMIC_FLAG_INIT;

static void say(const char *text)
{
    ssize_t written = write(STDERR_FILENO, text, strlen(text));
    (void)written; /* there is nobody else to tell */
}

static bool note(const char *what)
{
    int fd = open(note_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return false;
    ssize_t size = (ssize_t)strlen(what);
    bool is_written = write(fd, what, (size_t)size) == size && fsync(fd) == 0;
    close(fd);
    return is_written;
}

/* Let exec close all descriptors: calls on the mount must not wait for one that nobody reads. */
static void keep_no_descriptor(void)
{
    for (int fd = STDERR_FILENO + 1; fd < DESCRIPTORS_MAX; fd++)
        (void)fcntl(fd, F_SETFD, FD_CLOEXEC);
}

void fault_end(const char *what)
{
    while (atomic_flag_test_and_set(&is_ending))
        pause(); /* another thread is at it */
    say("level=error event=store_fault what=\"");
    say(what);
    say("\" what_to_do=\"check the disk; if the fault recurs, the store is replaced with a copy "
        "from another host\"\n");
    void (*restart)(void) = atomic_load(&restart_process);
    if (note_path[0] && note(what) && restart) {
        keep_no_descriptor();
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        restart();
    }
    _exit(EXIT_CODE);
}

static void on_signal(int number)
{
    (void)number;
    fault_end("the store's file cannot be read, or was truncated");
}

int fault_watch(const char *state_dir)
{
    int size = snprintf(note_path, sizeof note_path, "%s/%s", ANCHORED(state_dir), note_name);
    if (size < 0 || (size_t)size >= sizeof note_path) {
        note_path[0] = '\0';
        return -ENAMETOOLONG;
    }
    struct sigaction action = {.sa_handler = on_signal};
    return sigaction(SIGBUS, &action, NULL) ? -errno : 0;
}

void fault_set_restart(void (*restart)(void))
{
    atomic_store(&restart_process, restart);
}

bool fault_was(const char *state_dir, char text[FAULT_TEXT_SIZE])
{
    char path[PATH_MAX];
    size_t size = 0;
    if (snprintf(path, sizeof path, "%s/%s", state_dir, note_name) >= (int)sizeof path)
        return false;
    int rc = disk_read_all(path, text, FAULT_TEXT_SIZE - 1, &size);
    text[rc ? 0 : size] = '\0';
    return rc != -ENOENT; /* one that cannot be read says enough */
}

static bool find_notes(const char *state_dir, char path[PATH_MAX], char forgiven[PATH_MAX])
{
    return snprintf(path, PATH_MAX, "%s/%s", state_dir, note_name) < PATH_MAX &&
           snprintf(forgiven, PATH_MAX, "%s/%s", state_dir, forgiven_name) < PATH_MAX;
}

void fault_forget(const char *state_dir)
{
    char path[PATH_MAX], forgiven[PATH_MAX];
    if (!find_notes(state_dir, path, forgiven))
        return;
    (void)unlink(ANCHORED(forgiven));
    (void)unlink(ANCHORED(path));
    (void)disk_sync_dir(state_dir); /* where one comes back, the state is fetched once more */
}

bool fault_forgive(const char *state_dir)
{
    char path[PATH_MAX], forgiven[PATH_MAX];
    return find_notes(state_dir, path, forgiven) && access(ANCHORED(forgiven), F_OK) != 0 &&
           rename(ANCHORED(path), ANCHORED(forgiven)) == 0 && disk_sync_dir(state_dir) == 0;
}
