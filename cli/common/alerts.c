#include "cli/common/alerts.h"

#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/linux/mount_table.h"
#include "base/text/advice.h"
#include "mount-helper/service.h"

#define TEST_ADVICE "; test that with: paxfs-check --test"
#define SERVICE      "paxfs-check.service"
#define TIMER          "paxfs-check.timer"
#define SERVICE_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#define ARCHIVE_MARKER "/etc/paxfs-archive" /* see packaging/static/layout */

enum { PROPERTY_SIZE = 4096 };

/* The service runs as root, so a file that is hidden from the caller may be a program. */
static bool is_program(const char *path)
{
    struct stat status;
    if (stat(path, &status) < 0)
        return errno == EACCES;
    return S_ISREG(status.st_mode) && (status.st_mode & (S_IXUSR | S_IXGRP | S_IXOTH));
}

/* The list @dirs ends at a colon or a space that is not its @separator. */
static bool is_in_path(const char *dirs, char separator, const char *name)
{
    for (;; dirs++) {
        int size = (int)strcspn(dirs, ": ");
        if (is_program(FORMATTED("%.*s/%s", size, dirs, name)))
            return true;
        dirs += size;
        if (*dirs != separator)
            return false;
    }
}

/* Searches the PATH of the service, which may differ from the caller's. */
static bool service_finds(const char *name)
{
    char value[PROPERTY_SIZE] = " ";
    if (service_property(SERVICE, "Environment", value + 1, sizeof value - 1) &&
        strstr(value, " PATH="))
        return is_in_path(strstr(value, " PATH=") + strlen(" PATH="), ':', name);
    return is_in_path(SERVICE_PATH, ':', name) ||
           (service_property(SERVICE, "ExecSearchPath", value, sizeof value) && value[0] &&
            is_in_path(value, ' ', name));
}

static bool has_sendmail(void)
{
    return service_finds("sendmail");
}

/* Whether the service can run the program at the start of @words. systemctl prints the words
 * without their quotes, so a path may extend over several of them. */
static bool can_run(const char *words)
{
    size_t size = strcspn(words, " ");
    if (memchr(words, '$', size)) /* a variable, which only systemd can expand */
        return true;
    if (!memchr(words, '/', size))
        return service_finds(FORMATTED("%.*s", (int)size, words));
    while (!is_program(FORMATTED("/%.*s", (int)size, words))) {
        if (!words[size])
            return false;
        size += 1 + strcspn(words + size + 1, " ");
    }
    return true;
}

/* @words: the command line in ExecStart=. Returns the part that begins with a program that cannot
 * send a report, or NULL. */
static const char *find_wrong_command(const char *words)
{
    const char *check = strstr(words, "paxfs-check ");
    const char *command = strchr(words, ' ');
    if (!can_run(words))
        return words;
    if (!check || check + strlen("paxfs-check") != command || command[1] == ';')
        return NULL;
    command++;
    if (strncmp(command, "--test ", strlen("--test ")) == 0) /* that sends only test messages */
        return command;
    return strncmp(command, "test ;", strlen("test ;")) == 0 || !can_run(command) ? command : NULL;
}

/* @units is the value of OnFailure=. */
static bool has_loaded_unit(char *units)
{
    char state[32];
    for (const char *unit; (unit = strsep(&units, " "));)
        if (unit[0] && service_property(unit, "LoadState", state, sizeof state) &&
            strcmp(state, "loaded") == 0)
            return true;
    return false;
}

/* The same directories as states() in packaging/paxfs-check. Each can be a symbolic link. */
static bool is_checked(const char *state_dir)
{
    char state[PATH_MAX], other[PATH_MAX];
    glob_t found = {0};
    if (!realpath(state_dir, state))
        return false;
    bool is_listed = fstab_find("/etc/fstab", state, other) == 0;
    (void)glob(HOST_STATE_DIR, GLOB_NOCHECK, NULL, &found); /* an error leaves the list shorter */
    (void)glob(HOST_STATE_DIR "-*", GLOB_APPEND, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc && !is_listed; i++)
        is_listed = realpath(found.gl_pathv[i], other) && strcmp(other, state) == 0;
    globfree(&found);
    return is_listed;
}

static struct alerts working(const char *text)
{
    return (struct alerts){.text = text, .are_sent = true};
}

static struct alerts lacking(const char *text)
{
    return (struct alerts){.text = text};
}

/* Names only the first of @words, because the others may be secret. */
static struct alerts lacking_command(const char *words)
{
    static char text[ADVICE_SIZE];
    snprintf(
        text, sizeof text,
        "no alert leaves this host, because '%.*s' in " SERVICE " is not a program that can "
        "send one; install it and make it executable, or correct it with: systemctl edit " SERVICE,
        (int)strcspn(words, " "), words);
    return lacking(text);
}

/* A timer cannot start while it or its service is masked. A mask replaces the archive's unit. */
static struct alerts lacking_timer(void)
{
    static const char *const units[] = {TIMER, SERVICE};
    static char text[ADVICE_SIZE];
    char masked[sizeof " " TIMER " " SERVICE] = "", state[32];
    size_t size = 0;
    for (size_t i = 0; i < ARRAY_COUNT(units); i++)
        if (service_property(units[i], "LoadState", state, sizeof state) &&
            strcmp(state, "masked") == 0)
            size += (size_t)snprintf(masked + size, sizeof masked - size, " %s", units[i]);
    if (size == 0)
        return lacking("no alert leaves this host, because its periodic check is off; run: "
                       "systemctl enable --now " TIMER);
    snprintf(text, sizeof text,
             "no alert leaves this host, because its periodic check is off and masked; run: "
             "systemctl unmask%s, then %ssystemctl enable --now " TIMER,
             masked, access(ARCHIVE_MARKER, F_OK) == 0 ? "the archive's installer, then " : "");
    return lacking(text);
}

static struct alerts describe_service(void)
{
    char timer[32], command[PROPERTY_SIZE], on_failure[256];
    if (!service_property(TIMER, "ActiveState", timer, sizeof timer) ||
        !service_property(SERVICE, "ExecStart", command, sizeof command) ||
        !service_property(SERVICE, "OnFailure", on_failure, sizeof on_failure))
        return has_sendmail()
                   ? working("alerts are mailed to root if paxfs-check runs regularly" TEST_ADVICE)
                   : lacking("sendmail is not installed, so no alert leaves this host unless "
                             "paxfs-check runs regularly with a command; see man paxfs-check");
    if (strcmp(timer, "active") != 0)
        return lacking_timer();
    const char *arguments = strstr(command, "argv[]="); /* "argv[]=PROGRAM WORD... ; " */
    const char *wrong = arguments ? find_wrong_command(arguments + strlen("argv[]=")) : NULL;
    if (wrong)
        return lacking_command(wrong);
    if (arguments && !strstr(arguments, "paxfs-check ;"))
        return working("alerts go to the command in paxfs-check.service" TEST_ADVICE);
    if (has_sendmail())
        return working("alerts are mailed to root" TEST_ADVICE);
    if (has_loaded_unit(on_failure))
        return working("alerts start the OnFailure= unit of paxfs-check.service; incidents need "
                       "sendmail or a command, see man paxfs-check");
    return lacking("no alert leaves this host, because sendmail is not installed; install a mail "
                   "program, or set up a webhook as in man paxfs-check");
}

struct alerts alerts_describe(const char *state_dir)
{
    struct alerts alerts = describe_service();
    if (alerts.are_sent && !is_checked(state_dir))
        return lacking("paxfs-check sends no alert for this state directory, because it is neither "
                       "mounted at boot by /etc/fstab nor " HOST_STATE_DIR "[-NAME]");
    return alerts;
}
