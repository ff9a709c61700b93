#include "cli/backup/selection.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/text/complain.h"
#include "cli/backup/inner_path.h"
#include "cli/backup/salvage_report.h"
#include "cli/common/progress.h"

/* ---- the arguments ---- */

static bool is_in_mount(const char *path)
{
    char unused[PATH_MAX];
    return inner_path(path, unused);
}

/* Such a word is not looked up, which could wait for a quorum, or find a FIFO. */
static bool is_path_in_mount(const char *previous, const char *word)
{
    const char *suffix = strrchr(word, '.');
    return strcmp(word, "-") != 0 && (!suffix || strcmp(suffix, ".pax") != 0) &&
           is_in_mount(word) && !is_in_mount(previous);
}

/* The first bytes of a damaged backup prove nothing, so any file beside @previous counts. */
static bool may_continue(const struct chain *chain, const char *previous, const char *word)
{
    struct stat status;
    if (is_path_in_mount(previous, word))
        return false;
    if (!chain->salvages)
        return chain->has_snapshots && chain_is_file(word);
    const char *slash = strrchr(previous, '/');
    const size_t size = slash ? (size_t)(slash + 1 - previous) : 0;
    return chain_is_file(word) ||
           (strncmp(word, previous, size) == 0 && !strchr(word + size, '/') &&
            stat(word, &status) == 0 && S_ISREG(status.st_mode));
}

static int add_file(struct selection *s, const char *name)
{
    char error[1024];
    const int rc = chain_add(&s->chain, name, error, sizeof error);
    if (rc < 0)
        complain("backup: %s: %s", s->chain.current, error);
    return rc;
}

/* For `ls`, the last word is a path only if it cannot be the next file of the chain. */
static int open_files(struct selection *s, char **words, int count)
{
    int rc = 0;
    for (int i = 0; rc == 0 && i < count; i++) {
        const bool is_last = i > 0 && i == count - 1;
        if (is_last && (s->wanted.reads_files || !may_continue(&s->chain, words[i - 1], words[i])))
            s->wanted.path = words[i];
        else
            rc = add_file(s, words[i]);
    }
    return rc;
}

static int open_directory(struct selection *s, const struct backup_reading *from)
{
    if (from->count > 2) {
        complain("backup: only one path can follow the backup directory %s; put a path or a time "
                 "that contains spaces in quotes",
                 from->words[0]);
        return -1;
    }
    s->wanted.path = from->count == 2 ? from->words[1] : nullptr;
    int rc = chain_at(from->words[0], from->at, &s->names);
    for (size_t i = 0; rc == 0 && i < s->names.count; i++)
        rc = add_file(s, s->names.of[i]);
    return rc;
}

static int open_backup(struct selection *s, const struct backup_reading *from)
{
    struct stat status;
    const char *first = from->words[0];
    const bool is_stdin = strcmp(first, "-") == 0, exists = !is_stdin && stat(first, &status) == 0;
    if (exists ? S_ISDIR(status.st_mode) : from->at && !is_stdin)
        return open_directory(s, from);
    if (!from->at)
        return open_files(s, from->words, from->count);
    complain("backup: --at selects a backup in a backup directory, but %s is not a directory; name "
             "the directory, or omit --at",
             first);
    return -1;
}

/* ---- the backup ---- */

static void complain_of_temporary(const struct selection *s, int rc)
{
    bool copies_data = false;
    for (size_t i = 0; s->wanted.reads_files && i < s->chain.count; i++)
        copies_data |= s->chain.files[i].size == 0;
    complain("backup: cannot unpack %s in %s: %s; set TMPDIR to a directory with more room%s",
             s->chain.current, scratch_default_parent(), strerror(-rc),
             copies_data ? ", or read the backup from a file instead of a pipe" : "");
}

static int read_outline(struct selection *s)
{
    char error[1024];
    const int rc = chain_outline_open(&s->backup, &s->chain, &s->wanted, s->scratch.path,
                                      progress_update, error, sizeof error);
    progress_erase();
    if (rc < 0 && error[0])
        complain("backup: %s: %s", s->chain.current, error);
    else if (rc < 0)
        complain_of_temporary(s, rc);
    return rc;
}

/* The filesystem can contain a directory that is named like its mount point. */
static void warn_of_other_meaning(const struct selection *s)
{
    struct fs_attr attr;
    char *found;
    const struct wanted other = {.path = s->wanted.otherwise};
    if (wanted_find(&other, s->backup.reader, &attr, &found) == 0 && strcmp(found, s->found) != 0)
        complain("backup: warning: using %s of the backup; for the file that this host names %s, "
                 "give the path %s",
                 s->found[0] ? s->found : "/", s->wanted.path, other.path);
    free(found);
}

static const char *advice_on_path(const struct selection *s)
{
    if (strstr(s->wanted.path, ".paxfs/snapshots/"))
        return "the snapshots in a backup cannot be read here, so omit .paxfs/snapshots/NAME to "
               "get the version from the time of the backup";
    return s->wanted.otherwise ? "check the path with paxfs backup ls"
                               : "give the path below the mount point, as paxfs backup ls shows it";
}

static int find(struct selection *s)
{
    const char *file = s->chain.current, *path = s->wanted.path;
    int rc = wanted_find(&s->wanted, s->backup.reader, &s->attr, &s->found);
    if (rc == 0 && s->wanted.otherwise)
        warn_of_other_meaning(s);
    if (rc == 0)
        rc = chain_outline_find_lost(&s->backup, &s->chain, &s->attr, s->found);
    if (rc == -ENOENT && salvage_report_path(&s->chain.losses, s->found, false))
        complain(
            "backup: %s is not among the files that were recovered from %s; use another backup",
            path, file);
    else if (rc == -ELOOP)
        complain("backup: %s in %s is a symbolic link; use the path of its target, which paxfs "
                 "backup ls shows",
                 s->found, file);
    else if (rc < 0)
        complain("backup: %s in %s: %s; %s%s", path, file, strerror(-rc), advice_on_path(s),
                 s->names.count ? ", or select an earlier backup with --at" : "");
    return rc;
}

static void close_files(struct selection *s)
{
    chain_close(&s->chain);
    chain_names_free(&s->names);
}

void selection_close(struct selection *s)
{
    free(s->found);
    chain_outline_close(&s->backup);
    scratch_release(&s->scratch);
    close_files(s);
}

int selection_open(struct selection *s, const struct backup_reading *from, bool extracts)
{
    *s = (struct selection){.chain.salvages = from->salvages, .wanted.reads_files = extracts};
    int rc = open_backup(s, from);
    if (rc == 0 && (rc = scratch_create(&s->scratch, scratch_default_parent())) < 0)
        complain_of_temporary(s, rc);
    if (rc < 0) {
        close_files(s);
        return rc;
    }
    if (s->wanted.path)
        s->wanted.otherwise = inner_path(s->wanted.path, s->inner_path);
    else
        s->wanted.path = "/";
    rc = read_outline(s);
    if (rc == 0)
        rc = find(s);
    if (rc < 0)
        selection_close(s);
    return rc;
}
