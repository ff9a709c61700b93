#include "mount-helper/fstab.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/disk.h"
#include "base/limits.h"

enum { OPTIONS_SIZE = 4096 };

/* `nofail` removes the mount's ordering before remote-fs.target, and the last option restores it.
 * Mounting does not wait for a majority, so the boot does not either. Also in packaging/postinst.
 */
static const char *const always[] = {"_netdev", "nofail", "x-systemd.before=remote-fs.target"};

struct wanted {
    const char *state_dir, *dir, *options;
};

enum { SOURCE, TARGET, TYPE, OPTIONS, FIELDS };

/* The first fields of a line, as offsets. A missing field is empty, and follows the last field. */
struct fields {
    size_t start[FIELDS], end[FIELDS];
};

static struct fields split(const char *line)
{
    struct fields f;
    size_t at = 0, size = strlen(line);
    while (size > 0 && strchr(" \t\r\n", line[size - 1]))
        size--;
    for (int i = 0; i < FIELDS; i++) {
        while (at < size && strchr(" \t", line[at]))
            at++;
        f.start[i] = at;
        while (at < size && !strchr(" \t", line[at]))
            at++;
        f.end[i] = at;
    }
    return f;
}

/* Reads the entry in the first @size bytes of a line; false: a comment or nothing. */
static bool parse(const char *line, size_t size, struct mntent *entry, char *room, int room_size)
{
    FILE *file = size ? fmemopen((void *)(uintptr_t)line, size, "r") : NULL;
    bool found = file && fstab_next(file, entry, room, room_size);
    if (file)
        fclose(file);
    return found;
}

static void put_escaped(FILE *out, const char *text, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if (strchr(" \t\n\\", text[i]))
            fprintf(out, "\\%03o", (unsigned)text[i]);
        else
            fputc(text[i], out);
    }
}

static bool is_word(const char *text, size_t size, const char *word)
{
    return strlen(word) == size && memcmp(text, word, size) == 0;
}

/* Writes the @size bytes of @options, and adds those that a mount over a network needs. Omits
 * `remount`, and a carriage return after an option. */
static void put_options(FILE *out, const char *options, size_t size, bool is_escaped)
{
    bool has[ARRAY_COUNT(always)] = {false};
    const char *comma = "", *end = is_word(options, size, "defaults") ? options : options + size;
    for (const char *at = options, *next; at < end; at = next + (next < end)) {
        next = memchr(at, ',', (size_t)(end - at));
        next = next ? next : end;
        size_t length = (size_t)(next - at) - (next > at && next[-1] == '\r');
        if (length == 0 || is_word(at, length, "remount"))
            continue;
        for (size_t i = 0; i < ARRAY_COUNT(always); i++)
            has[i] |= is_word(at, length, always[i]);
        fputs(comma, out);
        comma = ",";
        if (is_escaped)
            fwrite(at, 1, length, out);
        else
            put_escaped(out, at, length);
    }
    for (size_t i = 0; i < ARRAY_COUNT(always); i++) {
        if (has[i])
            continue;
        fprintf(out, "%s%s", comma, always[i]);
        comma = ",";
    }
}

static void put_new_line(FILE *out, const struct wanted *w)
{
    const char *options = w->options ? w->options : "";
    put_escaped(out, w->state_dir, strlen(w->state_dir));
    fputc(' ', out);
    put_escaped(out, w->dir, strlen(w->dir));
    fputs(" paxfs ", out);
    put_options(out, options, strlen(options), false);
    fputs(" 0 0\n", out);
}

/* Writes @line with the wanted options, and with each path in @paths that is not NULL. The spacing,
 * the other fields and the line ending stay. */
static void put_corrected(FILE *out, const char *line, const char *const paths[TYPE],
                          const char *options)
{
    struct fields f = split(line);
    size_t at = 0;
    for (int i = SOURCE; i < TYPE; i++) {
        if (!paths[i])
            continue;
        fwrite(line + at, 1, f.start[i] - at, out);
        put_escaped(out, paths[i], strlen(paths[i]));
        at = f.end[i];
    }
    fwrite(line + at, 1, f.start[OPTIONS] - at, out);
    if (f.start[OPTIONS] == f.end[TYPE])
        fputc(' ', out);
    if (options)
        put_options(out, options, strlen(options), false);
    else
        put_options(out, line + f.start[OPTIONS], f.end[OPTIONS] - f.start[OPTIONS], true);
    fputs(line + f.end[OPTIONS], out);
}

/* A line of the old file, into the new one. Counts those that are @w's. */
static int copy_line(FILE *out, const char *line, size_t size, const struct wanted *w, int *count,
                     bool *changed)
{
    char room[2 * PATH_MAX + OPTIONS_SIZE], *corrected = NULL;
    struct mntent entry;
    bool found = parse(line, split(line).end[TYPE], &entry, room, sizeof room);
    bool is_there = found && strcmp(entry.mnt_dir, w->dir) == 0;
    bool is_source = found && fstab_is_paxfs(&entry) && fstab_has_source(&entry, w->state_dir);
    if (is_there && !fstab_is_paxfs(&entry))
        return -EEXIST;
    if (!is_there && !is_source)
        return fwrite(line, 1, size, out) < size ? -EIO : 0;
    if (++*count > 1)
        return -EMLINK;
    const char *const paths[] = {is_source ? NULL : w->state_dir, is_there ? NULL : w->dir};
    FILE *memory = open_memstream(&corrected, &size);
    if (!memory)
        return -ENOMEM;
    put_corrected(memory, line, paths, w->options);
    int rc = fclose(memory) != 0 || fputs(corrected, out) < 0 ? -EIO : 0;
    *changed = rc == 0 && strcmp(corrected, line) != 0;
    free(corrected);
    return rc;
}

/* An enum fstab_change, or -errno. */
static int copy(FILE *in, FILE *out, const struct wanted *w)
{
    char *line = NULL;
    size_t room = 0;
    ssize_t size, last = 0;
    int rc = 0, count = 0;
    bool changed = false;
    while (rc == 0 && in && (size = getline(&line, &room, in)) > 0) {
        last = line[size - 1];
        rc = copy_line(out, line, (size_t)size, w, &count, &changed);
    }
    free(line);
    if (rc == 0 && in && !feof(in))
        rc = -EIO; /* the rest could not be read, and would be lost */
    if (rc < 0 || count > 0)
        return rc < 0 ? rc : changed ? FSTAB_CORRECTED : FSTAB_RIGHT;
    if (last != 0 && last != '\n')
        fputc('\n', out);
    put_new_line(out, w);
    return FSTAB_ADDED;
}

/* Gives the new file the old one's owner and mode, and syncs it, before it takes the name. */
static int finish(FILE *out, const struct stat *old)
{
    int fd = fileno(out);
    if (fflush(out) != 0 || ferror(out) || fchown(fd, old->st_uid, old->st_gid) < 0 ||
        fchmod(fd, old->st_mode & 07777) < 0 || fsync(fd) < 0)
        return errno ? -errno : -EIO;
    return 0;
}

static int replace(const char *path, const struct wanted *w)
{
    char new_path[PATH_MAX + 8], parent[PATH_MAX];
    struct stat old = {.st_mode = 0644};
    FILE *in = fopen(path, "re");
    if (!in && errno != ENOENT)
        return -errno;
    snprintf(new_path, sizeof new_path, "%s.paxfs", path);
    FILE *out = fopen(new_path, "we");
    int rc = out && (!in || fstat(fileno(in), &old) == 0) ? copy(in, out, w) : -errno;
    int finished = rc > FSTAB_RIGHT ? finish(out, &old) : 0;
    if (in)
        fclose(in);
    if (out)
        fclose(out);
    if (finished < 0)
        rc = finished;
    if (rc > FSTAB_RIGHT && rename(new_path, path) < 0)
        rc = -errno;
    if (rc <= FSTAB_RIGHT) {
        unlink(new_path);
        return rc;
    }
    snprintf(parent, sizeof parent, "%s", path);
    disk_sync_dir(dirname(parent));
    return rc;
}

/* Two at once would each write what it read, and into one file. -errno, or a descriptor: until that
 * is closed. */
static int lock_directory_of(const char *path)
{
    char parent[PATH_MAX];
    snprintf(parent, sizeof parent, "%s", path);
    int fd = open(dirname(parent), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rc;
    while ((rc = flock(fd, LOCK_EX)) < 0 && errno == EINTR)
        ;
    if (rc == 0)
        return fd;
    rc = -errno;
    close(fd);
    return rc;
}

int fstab_update(const char *path, const char *state_dir, const char *dir, const char *options)
{
    char real[PATH_MAX]; /* some systems keep it elsewhere, and a link here */
    struct wanted w = {state_dir, dir, options};
    path = realpath(path, real) ? real : path;
    int lock = lock_directory_of(path);
    if (lock < 0)
        return lock;
    int rc = replace(path, &w);
    close(lock);
    return rc;
}

bool fstab_has_helper(void)
{
    static const char *const helpers[] = {"/sbin/mount.paxfs", "/sbin/fs.d/mount.paxfs",
                                          "/sbin/fs/mount.paxfs"};
    for (size_t i = 0; i < ARRAY_COUNT(helpers); i++) {
        if (access(helpers[i], X_OK) == 0)
            return true;
    }
    return false;
}

bool fstab_needs_no_helper(void)
{
    return access("/etc/paxfs-archive", F_OK) == 0;
}
