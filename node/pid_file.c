#include "node/pid_file.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/disk.h"
#include "base/escape.h"
#include "base/log.h"

/* After a power cut, the file can be empty or contain NUL bytes, which strchr() also finds. */
static bool is_other_file(const char *path)
{
    char text[16];
    size_t size = 0;
    struct stat status;
    if (stat(ANCHORED(path), &status) < 0)
        return false;
    bool is_other = !S_ISREG(status.st_mode) || disk_read_all(path, text, sizeof text, &size) < 0;
    for (size_t i = 0; !is_other && i < size; i++)
        is_other = !strchr("0123456789\n", text[i]);
    return is_other;
}

static void log_failure(const char *path, const char *cause)
{
    log_event(LOG_WARN, "event=pid_file_failed path=\"%s\" error=\"%s\"", ESCAPED_IN_QUOTES(path),
              cause);
}

void pid_file_write(const char *path)
{
    if (!path)
        return;
    if (is_other_file(path)) {
        log_failure(path, "it exists and is not a PID file; name another file");
        return;
    }
    FILE *f = fopen(ANCHORED(path), "we");
    if (!f) {
        log_failure(path, strerror(errno));
        return;
    }
    fprintf(f, "%ld\n", (long)getpid());
    fclose(f);
}

void pid_file_remove(const char *path)
{
    if (path && !is_other_file(path))
        unlink(ANCHORED(path));
}
