/* A full pipe stands for the frozen disk. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "base/log_sink.h"
#include "node/log_file.h"

enum { PIPE_BYTES = 4096, LINES_IN_BUFFER = 200, LINES_BEYOND_BUFFER = 5000 };

/* Logs @count lines while nothing is read, and then closes @done. */
static void log_lines(const char *dir, const char *path, int count, int done)
{
    if (dup2(open(path, O_WRONLY), STDERR_FILENO) < 0)
        _exit(1);
    log_file_start(dir);
    for (int i = 0; i < count; i++)
        log_event(LOG_ERROR, "event=line number=%d", i);
    close(done);
    if (count == LINES_BEYOND_BUFFER)
        pause(); /* the report follows the buffered lines */
    log_flush();
    _exit(0);
}

static bool is_logged_after_stall(int count, const char *text)
{
    char dir[] = "/tmp/paxfs-log-XXXXXX", path[64], line[256];
    int done[2];
    cr_assert(mkdtemp(dir) && pipe(done) == 0);
    snprintf(path, sizeof path, "%s/paxfsd.log", dir);
    cr_assert_eq(mkfifo(path, 0600), 0);
    int fd = open(path, O_RDONLY | O_NONBLOCK);
    cr_assert(fcntl(fd, F_SETPIPE_SZ, PIPE_BYTES) > 0 && fcntl(fd, F_SETFL, 0) == 0);
    pid_t child = fork();
    cr_assert_geq(child, 0);
    if (child == 0)
        log_lines(dir, path, count, done[1]);
    close(done[1]);
    cr_expect_eq(read(done[0], line, 1), 0);

    bool is_found = false;
    FILE *log = fdopen(fd, "r");
    while (!is_found && fgets(line, sizeof line, log))
        is_found = strstr(line, text) != NULL;
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    fclose(log);
    close(done[0]);
    unlink(path);
    rmdir(dir);
    return is_found;
}

Test(log_file, buffered_lines_are_written_before_an_exit)
{
    cr_expect(is_logged_after_stall(LINES_IN_BUFFER, "number=199"));
}

Test(log_file, dropped_lines_are_reported)
{
    cr_expect(is_logged_after_stall(LINES_BEYOND_BUFFER, "event=log_lines_dropped"));
}
