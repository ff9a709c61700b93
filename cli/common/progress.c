#include "cli/common/progress.h"

#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "base/text/complain.h"
#include "rpc/admin.h"
#include "rpc/render/render.h"

#define REDRAW_NS (200 * NS_PER_MS)

static struct {
    const char *what;
    uint64_t began_ns, drawn_ns;
} step;

bool progress_is_shown(void)
{
    return isatty(STDERR_FILENO);
}

static void draw(const char *what, uint64_t bytes, uint64_t total, uint64_t elapsed_ms)
{
    char figures[RENDER_PROGRESS_SIZE], line[2 * RENDER_PROGRESS_SIZE];
    struct winsize size = {0};
    if (!progress_is_shown())
        return;
    int columns = ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col ? size.ws_col : 80;
    /* A line that wraps could not be overwritten. */
    snprintf(line, sizeof line, "%s: %s", what, render_progress(bytes, total, elapsed_ms, figures));
    fprintf(stderr, "\r%.*s\033[K", columns - 1, line);
    complain_note_open_line();
}

void progress_update(const char *what, uint64_t bytes, uint64_t total)
{
    uint64_t now = clock_now_ns();
    if (!step.what || strcmp(step.what, what) != 0) {
        step.what = what;
        step.began_ns = now;
    } else if (now - step.drawn_ns < REDRAW_NS) {
        return;
    }
    step.drawn_ns = now;
    draw(what, bytes, total, (now - step.began_ns) / NS_PER_MS);
}

void progress_update_from(const char *what, const msgpack_object *transfer)
{
    draw(what, admin_get_u64(transfer, "bytes", 0), admin_get_u64(transfer, "total_bytes", 0),
         admin_get_u64(transfer, "elapsed_ms", 0));
}

void progress_erase(void)
{
    complain_erase_open_line();
}
