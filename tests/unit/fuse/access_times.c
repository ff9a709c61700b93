/* When the frontend reports a use for the atime, and for how long. The test sets the time of each
 * tick, and takes the reports in place of the node. Uses a real mount (needs root and /dev/fuse).
 */
#include <criterion/criterion.h>

#include <fcntl.h>
#include <unistd.h>

#include <sys/mman.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "fs/fuse/access_times.h"
#include "fs/fuse/tables/inode_reports.h"
#include "tests/support/local_backend.h"

static constexpr uint64_t HOUR_S = 3600;

static struct local_backend *backend;
static struct frontend *frontend;
static struct inode_reports reports;
static _Atomic bool is_claimed;
static uint64_t now_ns;

static bool read_is_claimed(void *context, struct store_reader *reader, const struct read_set *set,
                            struct claimed *by)
{
    (void)context, (void)reader, (void)set, (void)by;
    return is_claimed;
}

/* Lets @seconds pass. Returns how many files are then reported. */
static size_t reported_after(uint64_t seconds)
{
    now_ns += seconds * NS_PER_S;
    access_times_tick(frontend, now_ns);
    while (frontend->access_times.is_working)
        usleep(1000);
    size_t count = reports.read_count;
    reports.read_count = 0;
    return count;
}

static void set_atime(time_t seconds)
{
    const struct timespec times[] = {{.tv_sec = seconds}, {.tv_nsec = UTIME_OMIT}};
    cr_assert_eq(utimensat(AT_FDCWD, "file", times, 0), 0);
}

static void append(void)
{
    int fd = open("file", O_WRONLY | O_CREAT | O_APPEND, 0644);
    cr_assert_eq(write(fd, "data", 4), 4);
    close(fd);
}

static void read_file(void)
{
    char byte;
    int fd = open("file", O_RDONLY);
    cr_assert_eq(read(fd, &byte, 1), 1);
    close(fd);
}

static void setup(void)
{
    backend = local_backend_start(&(struct local_backend_config){});
    local_backend_unmount(backend);
    struct frontend_config config =
        local_backend_frontend_config(backend, local_backend_mount_fuse(backend));
    config.atimes = &reports;
    config.backend.read_is_claimed = read_is_claimed;
    cr_assert_eq(frontend_start(&config, &frontend), 0);
    cr_assert_eq(chdir(local_backend_mountpoint(backend)), 0);
    append();
    set_atime(1000);
    now_ns = clock_now_ns();
    cr_assert_eq(reported_after(0), 0);
}

static void teardown(void)
{
    cr_assert_eq(chdir("/"), 0);
    if (frontend)
        frontend_stop(frontend);
    local_backend_stop(backend);
}

TestSuite(access_times, .init = setup, .fini = teardown, .timeout = 300);

Test(access_times, a_report_without_effect_is_repeated_ever_less_often)
{
    read_file();
    cr_expect_eq(reported_after(0), 1);
    cr_expect_eq(reported_after(0), 0);
    cr_expect_eq(reported_after(1), 1);
    cr_expect_eq(reported_after(1), 0);
    cr_expect_eq(reported_after(1), 1);
    set_atime(time(nullptr) + 100);
    cr_expect_eq(reported_after(1000), 0);
    cr_expect_null(frontend->access_times.uses);
}

Test(access_times, a_report_waits_for_the_end_of_a_foreign_claim)
{
    read_file();
    is_claimed = true;
    for (int i = 0; i < 20; i++)
        cr_expect_eq(reported_after(100), 0);
    is_claimed = false;
    cr_expect_eq(reported_after(600), 1);
}

Test(access_times, a_report_waits_for_room_in_the_command)
{
    read_file();
    while (inode_reports_add_read(&reports, 1, 0)) {
    }
    cr_expect_eq(reported_after(0), INODE_REPORTS_READS);
    cr_expect_eq(reported_after(0), 1);
}

Test(access_times, an_atime_that_is_set_after_the_read_stays)
{
    read_file();
    set_atime(2000);
    cr_expect_eq(reported_after(0), 0);
}

Test(access_times, a_write_after_the_read_cancels_the_report_unless_the_atime_is_old)
{
    read_file();
    append();
    cr_expect_eq(reported_after(0), 1);
    set_atime(time(nullptr) - 100);
    read_file();
    append();
    cr_expect_eq(reported_after(0), 0);
}

Test(access_times, an_open_without_cached_pages_is_no_use)
{
    int fd = open("file", O_RDONLY);
    cr_expect_eq(lseek(fd, 0, SEEK_END), 4);
    cr_expect_eq(reported_after(HOUR_S), 0);
    close(fd);
}

/* The mapping keeps the file open. */
static void *map_file(int flags)
{
    int fd = open("file", O_RDONLY | flags);
    const char *memory = mmap(nullptr, 4, PROT_READ, MAP_SHARED, fd, 0);
    cr_assert(memory != MAP_FAILED && memory[0] == 'd');
    close(fd);
    return (void *)memory;
}

Test(access_times, a_mapped_file_counts_at_the_sweep_if_its_atime_is_old)
{
    void *memory = map_file(0);
    set_atime(time(nullptr) - 100);
    cr_expect_eq(reported_after(HOUR_S), 0);
    set_atime(2000);
    cr_expect_eq(reported_after(HOUR_S - 1), 0);
    cr_expect_eq(reported_after(1), 1);
    munmap(memory, 4);
}

Test(access_times, a_mapping_with_o_noatime_never_counts)
{
    void *memory = map_file(O_NOATIME);
    cr_expect_eq(reported_after(HOUR_S), 0);
    munmap(memory, 4);
}

Test(access_times, the_last_uses_are_reported_when_the_mount_ends)
{
    read_file();
    cr_assert_eq(chdir("/"), 0);
    frontend_stop(frontend);
    frontend = nullptr;
    cr_expect_eq(reports.read_count, 1);
}
