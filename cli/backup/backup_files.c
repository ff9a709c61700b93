#include "cli/backup/backup_files.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "backup/read/extract.h"
#include "backup/read/scratch.h"
#include "backup/read/walk.h"
#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/limits.h"
#include "base/text/complain.h"
#include "cli/backup/salvage_report.h"
#include "cli/common/progress.h"
#include "cli/offline/restore.h"

/* An unpacked backup, and a file in it. */
struct selection {
    struct chain chain;
    const char *path;
    struct scratch scratch;
    struct store *store;
    struct store_reader *reader;
    struct fs_attr attr;
    char *found; /* the file's absolute path */
};

/* ---- opening a backup ---- */

static void complain_of_unpacking(const char *file, int rc)
{
    complain(
        "backup: cannot unpack %s in %s: %s; set TMPDIR to a directory with room for a copy of "
        "the backup",
        file, scratch_default_parent(), strerror(-rc));
}

/* The first bytes of a damaged backup prove nothing, so any file beside @previous counts. */
static bool may_continue(const struct chain *chain, const char *previous, const char *word)
{
    struct stat status;
    if (!chain->salvages)
        return chain->has_snapshots && chain_is_file(word);
    const char *slash = strrchr(previous, '/');
    size_t size = slash ? (size_t)(slash + 1 - previous) : 0;
    return chain_is_file(word) ||
           (strncmp(word, previous, size) == 0 && !strchr(word + size, '/') &&
            stat(word, &status) == 0 && S_ISREG(status.st_mode));
}

/* Unless @has_path, the last word is a path only if it cannot be the next file of the chain. */
static int open_files(struct selection *s, char **words, int count, bool has_path)
{
    char error[1024];
    s->path = "/";
    for (int i = 0; i < count; i++) {
        bool is_last = i > 0 && i == count - 1;
        if (is_last && (has_path || !may_continue(&s->chain, words[i - 1], words[i]))) {
            s->path = words[i];
        } else if (chain_add(&s->chain, words[i], error, sizeof error) < 0) {
            complain("backup: %s: %s", s->chain.current, error);
            return -EBADMSG;
        }
    }
    return 0;
}

static int unpack(struct selection *s)
{
    char error[1024] = "";
    int rc = store_open(s->scratch.path, &s->store, error, sizeof error);
    if (rc == 0)
        rc = restore_unpack(&s->chain, s->store, progress_update, error, sizeof error);
    else
        s->store = NULL;
    progress_erase();
    if (rc == 0)
        rc = store_look(s->store, &s->reader);
    if (rc < 0 && s->store && error[0])
        complain("backup: %s: %s", s->chain.current, error);
    else if (rc < 0)
        complain_of_unpacking(s->chain.current, rc);
    return rc;
}

static int find(struct selection *s)
{
    const char *file = s->chain.current, *path = s->path;
    s->found = malloc(strlen(path) + 2);
    int rc = s->found ? walk_find(s->reader, path, &s->attr, s->found) : -ENOMEM;
    if (rc == -ENOENT && salvage_report_path(&s->chain.losses, s->found, false))
        complain(
            "backup: %s is not among the files that were recovered from %s; use another backup",
            path, file);
    else if (rc == -ELOOP)
        complain("backup: %s in %s is a symbolic link; use the path of its target, which paxfs "
                 "backup ls shows",
                 s->found, file);
    else if (rc < 0)
        complain("backup: %s in %s: %s; give the path below the mount point, as paxfs backup ls "
                 "shows it",
                 path, file, strerror(-rc));
    return rc;
}

static void selection_close(struct selection *s)
{
    free(s->found);
    if (s->reader)
        store_look_end(s->reader);
    if (s->store)
        store_close(s->store);
    scratch_release(&s->scratch);
    chain_close(&s->chain);
}

static int selection_open(struct selection *s, char **words, int count, bool has_path,
                          bool salvages)
{
    *s = (struct selection){.chain.salvages = salvages};
    int rc = scratch_create(&s->scratch, scratch_default_parent());
    if (rc < 0) {
        complain_of_unpacking(words[0], rc);
        return rc;
    }
    rc = open_files(s, words, count, has_path);
    if (rc == 0)
        rc = unpack(s);
    if (rc == 0)
        rc = find(s);
    if (rc < 0)
        selection_close(s);
    return rc;
}

/* ---- ls ---- */

struct listing {
    struct store_reader *reader;
    const struct lost_chunks *lost;
    bool is_recursive;
    int rc;
};

static const char *mode_text(uint32_t mode, char text[11])
{
    text[0] = "?pc?d?b?-?l?s???"[(mode & S_IFMT) >> 12];
    for (int i = 0; i < 9; i++)
        text[1 + i] = mode & (0400u >> i) ? "rwx"[i % 3] : '-';
    for (int i = 0; i < 3; i++)
        if (mode & (04000u >> i))
            text[3 + 3 * i] = (text[3 + 3 * i] == 'x' ? "sst" : "SST")[i];
    text[10] = '\0';
    return text;
}

static int print_target(struct store_reader *reader, uint64_t ino)
{
    const char *bytes;
    size_t size;
    int rc = store_readlink(reader, ino, &bytes, &size);
    char *target = rc == 0 ? strndup(bytes, size) : NULL;
    if (!target)
        return rc ? rc : -ENOMEM;
    fputs(" -> ", stdout);
    escape_print(stdout, target, ESCAPE_ARROW);
    free(target);
    return 0;
}

static int print_entry(const struct listing *l, const struct walk_entry *e)
{
    char mode[11], when[32] = "?";
    struct tm tm;
    time_t seconds = extract_time(e->attr.mtime_ns).tv_sec;
    if (gmtime_r(&seconds, &tm))
        strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", &tm);
    printf("%s %3" PRIu32 " %5" PRIu32 " %5" PRIu32 " %12" PRIu64 " %s ",
           mode_text(e->attr.mode, mode), e->attr.nlink, e->attr.uid, e->attr.gid, e->attr.size,
           when);
    escape_print(stdout, e->path, ESCAPE_ARROW);
    bool has_target = S_ISLNK(e->attr.mode) && !lost_chunks_has_file(l->lost, e->attr.ino);
    int rc = has_target ? print_target(l->reader, e->attr.ino) : 0;
    putchar('\n');
    return rc;
}

static bool list_entry(void *listing, struct walk_entry *e)
{
    struct listing *l = listing;
    bool is_dir = S_ISDIR(e->attr.mode);
    if (l->rc == 0 && (e->depth > 0 || !is_dir))
        l->rc = print_entry(l, e);
    return is_dir && (e->depth == 0 || l->is_recursive);
}

int backup_files_list(char **words, int count, bool is_recursive, bool salvages)
{
    struct selection s;
    if (selection_open(&s, words, count, false, salvages) < 0)
        return EXIT_FAILED;
    struct listing l = {.reader = s.reader, .lost = &s.chain.lost, .is_recursive = is_recursive};
    int rc = walk_tree(s.reader, &s.attr, s.found, &(struct walk_visitor){&l, list_entry, NULL});
    if (rc == 0)
        rc = l.rc;
    if (rc == 0 && (fflush(stdout) != 0 || ferror(stdout)))
        rc = errno ? -errno : -EIO;
    if (rc < 0)
        complain("backup: cannot list %s in %s: %s; the listing is incomplete", s.path,
                 s.chain.current, strerror(-rc));
    int code = salvage_report_path(&s.chain.losses, s.found, true);
    selection_close(&s);
    return rc < 0 ? EXIT_FAILED : code;
}

/* ---- extract ---- */

static void complain_of_file(const char *path, const char *action, int error)
{
    const char *remedy = "check the destination";
    if (error == EEXIST)
        remedy = "existing files are never replaced, so use an empty directory";
    else if (error == EBADMSG)
        remedy = "this file is corrupt in the backup, so use another backup";
    else if ((error == EPERM || error == EACCES) && geteuid() != 0)
        remedy = "run the command as root";
    else if (error == EOPNOTSUPP)
        remedy = "extract to a filesystem that supports this";
    complain("backup: cannot %s %s: %s; %s", action, path, strerror(error), remedy);
}

int backup_files_extract(char **words, int count, const char *to, bool salvages)
{
    struct selection s;
    struct extraction x = {
        .lost = &s.chain.lost, .on_error = complain_of_file, .on_progress = progress_update};
    if (selection_open(&s, words, count, true, salvages) < 0)
        return EXIT_FAILED;
    int rc = extract_tree(s.reader, &s.attr, s.found, to, &x);
    progress_erase();
    int code = salvage_report_path(&s.chain.losses, s.found, true);
    selection_close(&s);
    if (rc < 0) {
        complain("backup: cannot extract %s to %s: %s; check the destination", s.path, to,
                 strerror(-rc));
        return EXIT_FAILED;
    }
    if (x.other_owners > 0)
        complain("backup: warning: the owner or group of %" PRIu64
                 " files was not restored; to restore them, run the command as root",
                 x.other_owners);
    printf("%s: extracted %" PRIu64 " %s, %.1f MiB%s\n", ESCAPED(to), x.files,
           x.files == 1 ? "file" : "files", (double)x.bytes / MIB,
           x.errors || code ? ", with errors" : "");
    return x.errors ? EXIT_FAILED : code;
}
