#include "cli/common/screen.h"

#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <termios.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"

#define ENTER "\033[?1049h\033[?25l" /* the other screen, where nothing scrolls away; no cursor */
#define LEAVE "\033[?25h\033[?1049l"

static struct {
    int signals; /* a signalfd: so nothing here runs inside a signal handler */
    struct termios before;
    char *text; /* shown last */
    bool folds;
} screen = {.signals = -1};

static void take_terminal(void)
{
    struct termios quiet = screen.before;
    quiet.c_lflag &= ~(tcflag_t)(ICANON | ECHO); /* q needs no Enter */
    tcsetattr(STDIN_FILENO, TCSADRAIN, &quiet);
    fputs(ENTER, stdout);
    fflush(stdout);
}

static void give_terminal_back(void)
{
    fputs(LEAVE, stdout);
    fflush(stdout);
    tcsetattr(STDIN_FILENO, TCSADRAIN, &screen.before);
}

bool screen_open(void)
{
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP, SIGWINCH};
    sigset_t set;
    if (!isatty(STDOUT_FILENO) || tcgetattr(STDIN_FILENO, &screen.before) != 0)
        return false;
    sigemptyset(&set);
    for (size_t i = 0; i < ARRAY_COUNT(signals); i++)
        sigaddset(&set, signals[i]);
    screen.signals = signalfd(-1, &set, SFD_CLOEXEC);
    if (screen.signals < 0)
        return false;
    sigprocmask(SIG_BLOCK, &set, NULL);
    take_terminal();
    return true;
}

void screen_close(void)
{
    if (screen.signals < 0)
        return;
    give_terminal_back();
    close(screen.signals);
    screen.signals = -1;
    free(screen.text);
    screen.text = NULL;
}

static void draw(void)
{
    struct winsize size = {0};
    int rows = 24, columns = 80;
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 0 && size.ws_col > 0) {
        rows = size.ws_row;
        columns = size.ws_col;
    }
    fputs("\033[H", stdout);
    const char *line = screen.text ? screen.text : "";
    for (int row = 0; row < rows && *line; row++) {
        int length = (int)strcspn(line, "\n");
        if (screen.folds && length >= columns)
            length = columns - 1;
        /* The last frame is erased line by line: clearing all of it flickers. The last column stays
         * free: behind it, some terminals would erase the character in it. */
        printf("%s%.*s\033[K", row ? "\n" : "", length < columns ? length : columns - 1, line);
        line += length + (line[length] == '\n');
    }
    fputs("\033[J", stdout);
    fflush(stdout);
}

void screen_show(const char *text, bool folds)
{
    screen.folds = folds;
    free(screen.text);
    screen.text = strdup(text);
    draw();
}

static void suspend(void)
{
    give_terminal_back();
    raise(SIGSTOP);
    take_terminal();
    draw();
}

/* false: to leave. */
static bool on_signal(void)
{
    struct signalfd_siginfo info;
    if (read(screen.signals, &info, sizeof info) != sizeof info)
        return true;
    if (info.ssi_signo == SIGWINCH)
        draw();
    else if (info.ssi_signo == SIGTSTP)
        suspend();
    else
        return false;
    return true;
}

bool screen_wait(int ms)
{
    uint64_t deadline = clock_now_ns() + (uint64_t)ms * NS_PER_MS;
    for (uint64_t now = clock_now_ns(); now < deadline; now = clock_now_ns()) {
        struct pollfd fds[] = {{.fd = screen.signals, .events = POLLIN},
                               {.fd = STDIN_FILENO, .events = POLLIN}};
        char key;
        if (poll(fds, ARRAY_COUNT(fds), (int)((deadline - now) / NS_PER_MS) + 1) <= 0)
            continue;
        if ((fds[0].revents & POLLIN) && !on_signal())
            return false;
        if (fds[1].revents && (read(STDIN_FILENO, &key, 1) != 1 || key == 'q'))
            return false; /* or the terminal is gone */
    }
    return true;
}
