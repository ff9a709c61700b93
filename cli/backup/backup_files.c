#include "cli/backup/backup_files.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "backup/read/extract.h"
#include "backup/read/walk.h"
#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/limits.h"
#include "base/text/complain.h"
#include "cli/backup/salvage_report.h"
#include "cli/common/progress.h"

/* ---- ls ---- */

struct listing {
    const struct chain_outline *backup;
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

static int print_target(const struct listing *l, const struct fs_attr *link)
{
    char target[CHUNK_SIZE];
    int rc = outline_read_link(&l->backup->outline, l->backup->reader, link, target);
    if (rc)
        return rc;
    fputs(" -> ", stdout);
    escape_print(stdout, target, ESCAPE_ARROW);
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
    int rc = has_target ? print_target(l, &e->attr) : 0;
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

int backup_files_list(const struct backup_reading *from, bool is_recursive)
{
    struct selection s;
    if (selection_open(&s, from, false) < 0)
        return EXIT_FAILED;
    struct listing l = {.backup = &s.backup, .lost = &s.chain.lost, .is_recursive = is_recursive};
    int rc =
        walk_tree(s.backup.reader, &s.attr, s.found, &(struct walk_visitor){&l, list_entry, NULL});
    if (rc == 0)
        rc = l.rc;
    if (rc == 0 && (fflush(stdout) != 0 || ferror(stdout)))
        rc = errno ? -errno : -EIO;
    if (rc < 0)
        complain("backup: cannot list %s in %s: %s; the listing is incomplete", s.wanted.path,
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

int backup_files_extract(const struct backup_reading *from, const char *to)
{
    struct selection s;
    struct extraction x = {.outline = &s.backup.outline,
                           .lost = &s.chain.lost,
                           .on_error = complain_of_file,
                           .on_progress = progress_update};
    if (selection_open(&s, from, true) < 0)
        return EXIT_FAILED;
    int rc = extract_tree(s.backup.reader, &s.attr, s.found, to, &x);
    progress_erase();
    int code = salvage_report_path(&s.chain.losses, s.found, true);
    selection_close(&s);
    if (rc < 0) {
        complain("backup: cannot extract %s to %s: %s; check the destination", s.wanted.path, to,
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
