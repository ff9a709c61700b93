#include "cli/backup/backup_verify.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "backup/salvage/frame_scan.h"
#include "base/assert.h"
#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/text/complain.h"
#include "cli/backup/directory.h"
#include "cli/backup/inventory.h"
#include "cli/backup/verify.h"
#include "cli/common/print.h"
#include "cli/common/progress.h"
#include "fs/store/maintenance/backup.h"
#include "rpc/admin.h"

enum result { RESULT_PENDING, RESULT_OK, RESULT_INCOMPLETE, RESULT_FAILED, RESULT_SKIPPED };

struct file {
    char *path;
    struct tree_header header; /* zeroes unless it is a snapshot backup in a directory */
    enum result result;
    char error[VERIFY_ERROR_SIZE];
};

struct files {
    struct file *of;
    size_t count;
    /* The chain that is being checked: its files and their paths. */
    struct file **chain;
    const char **paths;
};

static void files_init(struct files *all, size_t room)
{
    all->of = calloc(room + 1, sizeof(struct file));
    all->chain = calloc(room + 1, sizeof(struct file *));
    all->paths = calloc(room + 1, sizeof(char *));
    ASSERT(all->of && all->chain && all->paths);
}

static void files_deinit(struct files *all)
{
    for (size_t i = 0; i < all->count; i++)
        free(all->of[i].path);
    free(all->of);
    free(all->chain);
    free(all->paths);
}

static void set_result(struct file *f, enum result result, const char *error)
{
    f->result = result;
    snprintf(f->error, sizeof f->error, "%s", error);
}

/* Only the files of the last backup were unpacked, so only those can be named. */
static void set_restorable(struct file *f, const struct chain *c, size_t index)
{
    const struct salvage_losses *losses = &c->losses;
    const bool has_names = index + 1 == c->count && losses->count > 0;
    if (f->result != RESULT_PENDING)
        return;
    f->result = c->files[index].is_incomplete || has_names ? RESULT_INCOMPLETE : RESULT_OK;
    if (f->result == RESULT_OK)
        return;
    if (has_names && losses->of->kind == SALVAGE_LOST_HISTORY)
        snprintf(f->error, sizeof f->error, "it lacks file data that only snapshots have");
    else
        snprintf(f->error, sizeof f->error,
                 "it lacks data of %.800s%s; paxfs backup ls lists such files, which need an "
                 "earlier backup",
                 has_names ? losses->of->path : "some files",
                 has_names && losses->count > 1 ? " and other files" : "");
}

/* Marks either all files of @chain as restorable, or one as failed. */
static int check_chain(struct files *all, struct file **chain, size_t count)
{
    struct verification v;
    for (size_t i = 0; i < count; i++)
        all->paths[i] = chain[i]->path;
    int rc = verify_chain(all->paths, count, NULL, progress_update, &v);
    progress_erase();
    for (size_t i = 0; rc == 0 && i < count; i++)
        set_restorable(chain[i], &v.chain, i);
    chain_close(&v.chain);
    if (rc == -EBADMSG)
        set_result(chain[v.culprit], RESULT_FAILED, v.error);
    else if (rc)
        complain("backup: cannot verify %s: %s", all->paths[v.culprit], v.error);
    return rc == -EBADMSG ? 0 : rc;
}

/* ---- a chain that is given as files ---- */

static int check_named(struct files *all, char **words, size_t count)
{
    files_init(all, count);
    for (; all->count < count; all->count++) {
        struct file *f = all->chain[all->count] = &all->of[all->count];
        f->path = strdup(words[all->count]);
        ASSERT(f->path);
    }
    int rc = check_chain(all, all->chain, count);
    bool follows_failure = false;
    for (struct file *f = all->of; f < all->of + count; f++) {
        if (f->result == RESULT_PENDING && follows_failure)
            set_result(f, RESULT_FAILED, "it needs the previous backup");
        else if (f->result == RESULT_PENDING)
            set_result(f, RESULT_SKIPPED, "to check it, end the chain before the failed backup");
        follows_failure |= f->result == RESULT_FAILED;
    }
    return rc;
}

/* ---- a directory ---- */

static bool has_suffix(const char *path, const char *suffix)
{
    const char *dot = strrchr(path, '.');
    return dot && strcmp(dot, suffix) == 0;
}

static bool ends_with_label(int fd)
{
    uint8_t end[FRAMING_HEAD_SIZE + FRAMING_HEADER_MAX];
    struct backup_frame label;
    return lseek(fd, -(off_t)sizeof end, SEEK_END) >= 0 &&
           read(fd, end, sizeof end) == (ssize_t)sizeof end &&
           frame_scan_label(end, sizeof end, &label);
}

/* The last label or the name *.pax identifies a backup whose first bytes are damaged. */
static void classify(struct file *f)
{
    uint8_t bytes[TREE_HEADER_SIZE] = {0};
    uint64_t checksum;
    int fd = open(f->path, O_RDONLY | O_CLOEXEC);
    bool is_readable = fd >= 0 && read(fd, bytes, sizeof bytes) >= 0;
    bool has_label = is_readable && ends_with_label(fd);
    if (fd >= 0)
        close(fd);
    struct cursor c = cursor_of(bytes, sizeof bytes);
    uint64_t magic = cursor_u64(&c);
    if (!tree_header_decode(bytes, &f->header, &checksum))
        f->header = (struct tree_header){0};
    if (has_suffix(f->path, ".new"))
        set_result(f, RESULT_SKIPPED, "it is being written, or was interrupted");
    else if (is_readable && !has_label && magic != TREE_MAGIC && magic != BACKUP_MAGIC &&
             !has_suffix(f->path, ".pax"))
        set_result(f, RESULT_SKIPPED, "not a paxfs backup");
}

static int by_age(const void *first, const void *second)
{
    const struct file *a = first, *b = second;
    if (a->header.snapshot.slot != b->header.snapshot.slot)
        return a->header.snapshot.slot < b->header.snapshot.slot ? -1 : 1;
    return strcmp(a->path, b->path);
}

/* Whether `paxfs backup init` or `run` keeps this file beside the backups. */
static bool is_bookkeeping(const char *name, const struct stat *status)
{
    bool is_mark = has_suffix(name, DAMAGED_SUFFIX) || has_suffix(name, LOST_SUFFIX);
    return (is_mark && status->st_size == 0) || strcmp(name, SETTINGS_FILE) == 0 ||
           strcmp(name, LOCK_FILE) == 0 || strcmp(name, INVENTORY_FILE) == 0;
}

static int list_directory(struct files *all, const char *dir)
{
    struct dirent **entries;
    int count = scandir(dir, &entries, NULL, NULL);
    if (count < 0) {
        complain("backup: cannot read %s: %s; check its permissions", dir, strerror(errno));
        return -EIO;
    }
    files_init(all, (size_t)count);
    for (int i = 0; i < count; i++) {
        struct stat status;
        struct file *f = &all->of[all->count];
        int size = asprintf(&f->path, "%s%s%s", dir, dir[strlen(dir) - 1] == '/' ? "" : "/",
                            entries[i]->d_name);
        ASSERT(size > 0);
        if (stat(f->path, &status) < 0 ||
            (S_ISREG(status.st_mode) && !is_bookkeeping(entries[i]->d_name, &status))) {
            classify(f);
            all->count++;
        } else {
            free(f->path);
        }
        free(entries[i]);
    }
    free(entries);
    qsort(all->of, all->count, sizeof(struct file), by_age);
    return 0;
}

static struct file *find_base(const struct files *all, const struct tree_header *h)
{
    for (struct file *f = all->of; f < all->of + all->count; f++) {
        const struct tree_identity *id = &f->header.snapshot;
        if (f->result != RESULT_FAILED && f->result != RESULT_SKIPPED &&
            f->header.cluster_id == h->cluster_id && id->slot == h->base.slot &&
            id->time_ns == h->base.time_ns && strcmp(id->name, h->base.name) == 0)
            return f;
    }
    return NULL;
}

/* Gives a result to @f, or marks a file that @f needs as failed. */
static int check_with_bases(struct files *all, struct file *f)
{
    size_t first = all->count;
    all->chain[--first] = f;
    while (f->header.base.slot) {
        char error[VERIFY_ERROR_SIZE];
        struct file *base = find_base(all, &f->header);
        if (!base) {
            snprintf(error, sizeof error,
                     "it needs the backup of snapshot '%s', which is missing or would not restore; "
                     "put a good copy into the directory, or make a new full backup",
                     f->header.base.name);
            set_result(f, RESULT_FAILED, error);
            return 0;
        }
        all->chain[--first] = f = base;
    }
    return check_chain(all, all->chain + first, all->count - first);
}

/* The newest file comes first, because its chain covers the older ones. */
static int check_directory(struct files *all, const char *dir)
{
    bool has_backup = false;
    int rc = list_directory(all, dir);
    for (size_t i = all->count; i-- > 0;) {
        while (rc == 0 && all->of[i].result == RESULT_PENDING)
            rc = check_with_bases(all, &all->of[i]);
        has_backup |= all->of[i].result != RESULT_SKIPPED;
    }
    if (rc || has_backup)
        return rc;
    complain("backup: %s contains no backup; check the path", dir);
    return -ENOENT;
}

/* ---- output ---- */

static const char *const result_names[] = {[RESULT_OK] = "ok",
                                           [RESULT_INCOMPLETE] = "incomplete",
                                           [RESULT_FAILED] = "failed",
                                           [RESULT_SKIPPED] = "skipped"};

static int print_as_json(const struct files *all, bool is_restorable)
{
    struct buffer b = {0};
    pack_map(&b, 2);
    pack_key_bool(&b, "restorable", is_restorable);
    pack_text(&b, "files");
    pack_array(&b, (uint32_t)all->count);
    for (const struct file *f = all->of; f < all->of + all->count; f++) {
        pack_map(&b, 3);
        pack_key_name(&b, "path", f->path);
        pack_key_text(&b, "result", result_names[f->result]);
        pack_key_name(&b, "reason", f->error);
    }
    return print_packed(stdout, &b, print_json);
}

static int print_results(const struct files *all, bool as_json)
{
    int code = RESTORABLE_YES;
    int width = (int)strlen(result_names[RESULT_SKIPPED]);
    for (size_t i = 0; i < all->count; i++)
        if (all->of[i].result == RESULT_INCOMPLETE)
            width = (int)strlen(result_names[RESULT_INCOMPLETE]);
    for (size_t i = 0; i < all->count; i++) {
        const struct file *f = &all->of[i];
        if (f->result == RESULT_FAILED)
            code = RESTORABLE_NO;
        else if (f->result == RESULT_INCOMPLETE && code == RESTORABLE_YES)
            code = RESTORABLE_PARTLY;
        if (!as_json)
            printf("%-*s %s%s%s\n", width, result_names[f->result], ESCAPED(f->path),
                   f->error[0] ? ": " : "", ESCAPED(f->error));
    }
    if (as_json && print_as_json(all, code == RESTORABLE_YES) < 0)
        return RESTORABLE_UNKNOWN;
    return code;
}

int backup_verify(char **words, int count, bool as_json)
{
    struct files all = {.count = 0};
    struct stat status;
    bool is_directory = count == 1 && stat(words[0], &status) == 0 && S_ISDIR(status.st_mode);
    int rc =
        is_directory ? check_directory(&all, words[0]) : check_named(&all, words, (size_t)count);
    int code = rc ? RESTORABLE_UNKNOWN : print_results(&all, as_json);
    files_deinit(&all);
    return code;
}
