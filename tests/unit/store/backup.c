/* tests/unit/store/backup.c: the bytes of a backup: what comes back, what is refused. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "backup/format/framing.h"
#include "backup/read/whole_backup.h"
#include "base/limits.h"
#include "fs/store/maintenance/backup.h"
#include "migrate/backup/old_whole.h"
#include "migrate/old_levels.h"
#include "tests/support/backup_files.h"
#include "tests/support/old_backups.h"
#include "tests/support/store_ops.h"

/* ---- fixtures ---- */

static const struct backup_header header = {
    .level = LEVEL_FIRST, .cluster_id = 0xABCD, .slot = 41, .time_ns = 7};
static const _Atomic bool never = false;
static char error[256];

static struct backup_patience patience(void)
{
    return (struct backup_patience){.idle_ns = 100 * NS_PER_MS, .is_cancelled = &never};
}

static int file_of(const void *bytes, size_t size)
{
    FILE *f = tmpfile();
    cr_assert(f);
    cr_assert_eq(fwrite(bytes, 1, size, f), size);
    cr_assert_eq(fflush(f), 0);
    int fd = dup(fileno(f));
    fclose(f);
    cr_assert_eq(lseek(fd, 0, SEEK_SET), 0);
    return fd;
}

static uint8_t *body_of(size_t size)
{
    uint8_t *bytes = malloc(size + 1);
    cr_assert(bytes);
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)(i * 31 + i / 977);
    return bytes;
}

static bool has_frames(void)
{
    return test_level(LEVEL_FIRST) >= LEVEL_EIGHTH;
}

/* Makes a store with one file of @size bytes from body_of(). Returns the inode number. */
static uint64_t init_store(struct store_fixture *f, size_t size)
{
    uint8_t *body = body_of(size);
    store_fixture_init(f);
    const uint64_t ino = made(op_create(f, FS_ROOT_INO, "file", 0644, 0));
    for (size_t at = 0; at < size; at += WRITE_SIZE_MAX)
        cr_assert_eq(op_write(f, ino, at, body + at, MIN(size - at, WRITE_SIZE_MAX), 0).error, 0);
    free(body);
    return ino;
}

/* A file that holds the backup of @body, in the layout before LEVEL_EIGHTH. */
static int old_backup(const uint8_t *body, size_t size)
{
    struct buffer backup = {};
    old_backup_whole(&header, body, size, &backup);
    const int fd = file_of(backup.bytes, backup.size);
    buffer_deinit(&backup);
    return fd;
}

/* The old layout can hold any bytes, which keeps it smaller than the pages of a store. */
static int good_backup(size_t size)
{
    if (has_frames()) {
        struct store_fixture f;
        (void)init_store(&f, size);
        const int fd = backup_file_open(&f, header);
        store_fixture_deinit(&f);
        return fd;
    }
    uint8_t *body = body_of(size);
    int fd = old_backup(body, size);
    free(body);
    return fd;
}

struct taken {
    uint8_t *bytes;
    size_t size;
};

static int take(void *context, const void *bytes, size_t size)
{
    struct taken *t = context;
    memcpy(t->bytes + t->size, bytes, size);
    t->size += size;
    return 0;
}

static int check(int fd)
{
    const struct chain chain = {.files = &(struct chain_file){.fd = fd}, .count = 1};
    error[0] = '\0';
    return whole_backup_read(&(struct whole_backup){.chain = &chain}, error, sizeof error);
}

static void expect_refused(int fd, const char *why)
{
    cr_expect_eq(check(fd), -EBADMSG);
    cr_expect(strstr(error, why), "\"%s\" does not say \"%s\"", error, why);
}

static void expect_header(const struct backup_header *h)
{
    cr_expect_eq(h->cluster_id, header.cluster_id);
    cr_expect_eq(h->slot, header.slot);
    cr_expect_eq(h->time_ns, header.time_ns);
}

static void expect_same_body(size_t size)
{
    uint8_t *body = body_of(size);
    int fd = old_backup(body, size);
    struct taken t = {.bytes = malloc(size + 1)};
    struct backup_header h;
    uint8_t start[BACKUP_HEADER_SIZE];
    cr_assert_eq(check(fd), 0, "%s", error);
    cr_assert(lseek(fd, 0, SEEK_SET) == 0 && read(fd, start, sizeof start) == sizeof start);
    cr_assert_null(backup_header_decode(start, &h));
    cr_assert_eq(old_whole_read(fd, start, take, &t, error, sizeof error), 0, "%s", error);
    cr_expect_eq(t.size, size);
    cr_expect_eq(memcmp(t.bytes, body, size), 0);
    expect_header(&h);
    free(t.bytes);
    free(body);
    close(fd);
}

static void expect_same_store(size_t size)
{
    struct store_fixture from, to;
    const uint64_t ino = init_store(&from, size);
    struct chain_file file = {.fd = backup_file_open(&from, header)};
    struct whole_backup b = {.chain = &(struct chain){.files = &file, .count = 1}};
    cr_assert_eq(check(file.fd), 0, "%s", error);
    store_fixture_init_blank(&to);
    cr_assert_eq(store_import_begin(to.store, &b.import), 0);
    cr_assert_eq(whole_backup_read(&b, error, sizeof error), 0, "%s", error);
    cr_assert_eq(store_import_finish(b.import, 0), 0);
    cr_assert_eq(store_import_install(to.store, b.import, NULL, NULL), 0);
    expect_header(&b.header);
    cr_expect_eq(b.header.level, store_level(from.store));
    cr_expect(same_digest(store_fixture_digest_recompute(&to), store_fixture_digest(&from)));

    uint8_t *body = body_of(size), *restored = malloc(size + 1);
    cr_expect_eq(store_fixture_read(&to, ino, restored, size + 1), size);
    cr_expect_eq(memcmp(restored, body, size), 0);
    free(restored);
    free(body);
    close(file.fd);
    store_fixture_deinit(&to);
    store_fixture_deinit(&from);
}

/* ---- tests ---- */

Test(backup, what_is_written_is_read_again)
{
    static const size_t sizes[] = {0, 1, 4096, 256 * KIB, 256 * KIB + 1, 700001};
    for (size_t i = 0; i < ARRAY_COUNT(sizes); i++)
        (has_frames() ? expect_same_store : expect_same_body)(sizes[i]);
    if (has_frames())
        expect_same_store(2 * FRAMING_BATCH_SIZE + 1); /* copies come between the records */
}

Test(backup, a_cut_one_is_refused_at_every_length)
{
    enum { BODY = 300 };
    int fd = good_backup(BODY);
    off_t size = lseek(fd, 0, SEEK_END);
    for (off_t left = size - 1; left >= 0; left--) {
        cr_assert_eq(ftruncate(fd, left), 0);
        cr_assert_eq(check(fd), -EBADMSG, "cut to %ld of %ld", (long)left, (long)size);
        cr_expect_neq(error[0], '\0');
        if (left >= BACKUP_HEADER_SIZE)
            cr_expect(strstr(error, "truncated"), "%s", error);
    }
    close(fd);
}

Test(backup, a_changed_bit_is_refused_wherever_it_is)
{
    int fd = good_backup(200);
    off_t size = lseek(fd, 0, SEEK_END);
    for (off_t at = 0; at < size; at++) {
        uint8_t byte, other;
        cr_assert_eq(pread(fd, &byte, 1, at), 1);
        other = byte ^ (uint8_t)(1 << at % 8);
        cr_assert_eq(pwrite(fd, &other, 1, at), 1);
        cr_assert_eq(check(fd), -EBADMSG, "byte %ld", (long)at);
        cr_assert_eq(pwrite(fd, &byte, 1, at), 1);
    }
    cr_expect_eq(check(fd), 0, "%s", error);
    close(fd);
}

Test(backup, bytes_behind_the_end_are_refused)
{
    int fd = good_backup(200);
    cr_assert_eq(lseek(fd, 0, SEEK_END) >= 0, 1);
    cr_assert_eq(write(fd, "x", 1), 1);
    /* The old layout takes the last bytes of the file for its trailer. */
    expect_refused(fd, has_frames() ? "extra bytes after its end" : "truncated");
    close(fd);
}

Test(backup, what_is_no_backup_is_called_so)
{
    char text[4096];
    memset(text, 'a', sizeof text);
    int empty = file_of("", 0), foreign = file_of(text, sizeof text);
    int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
    expect_refused(empty, "not a paxfs backup");
    expect_refused(foreign, "not a paxfs backup");
    expect_refused(null, "not a paxfs backup");
    close(empty);
    close(foreign);
    close(null);
}

/* The store is corrupt, which the export notices after it has written the records. */
static int failed_dump(void)
{
    struct store_fixture f;
    const struct backup_patience p = patience();
    const int fd = file_of("", 0);
    uint8_t *body = body_of(5000);
    uint64_t written;
    (void)init_store(&f, 5000);
    store_fixture_require(&f, LEVEL_FLOOR);
    store_fixture_flip(&f, body + 2000, 16, 0);
    cr_expect_eq(backup_file_write(&f, header, fd, &p, &written), -EBADMSG);
    cr_expect_eq((off_t)written, lseek(fd, 0, SEEK_END));
    store_fixture_deinit(&f);
    free(body);
    return fd;
}

Test(backup, one_whose_export_failed_is_none)
{
    int fd = failed_dump();
    expect_refused(fd, "truncated");
    close(fd);
}

/* Into a pipe that holds less than the body. */
static int write_into_pipe(const struct backup_patience *p, bool is_read)
{
    int ends[2];
    struct store_fixture f;
    signal(SIGPIPE, SIG_IGN);
    cr_assert_eq(pipe2(ends, O_CLOEXEC | O_NONBLOCK), 0);
    (void)init_store(&f, MIB);
    uint64_t written;
    if (!is_read)
        close(ends[0]);
    int rc = backup_file_write(&f, header, ends[1], p, &written);
    if (is_read)
        close(ends[0]);
    close(ends[1]);
    store_fixture_deinit(&f);
    return rc;
}

Test(backup, a_reader_that_takes_nothing_is_not_waited_for)
{
    struct backup_patience p = patience();
    cr_expect_eq(write_into_pipe(&p, true), -ETIMEDOUT);
}

Test(backup, ends_when_it_is_cancelled_or_the_reader_has_gone)
{
    static const _Atomic bool at_once = true;
    struct backup_patience p = patience();
    cr_expect_eq(write_into_pipe(&p, false), -EPIPE);
    p.is_cancelled = &at_once;
    cr_expect_eq(write_into_pipe(&p, true), -ECANCELED);
}
