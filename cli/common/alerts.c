#include "cli/common/alerts.h"

#include <glob.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/linux/mount_table.h"
#include "base/text/advice.h"
#include "mount-helper/service.h"

#define TEST_ADVICE "; test that with: paxfs-check --test"

/* Searches the PATH of a service, which may differ from the caller's. */
static bool has_sendmail(void)
{
    static const char *const paths[] = {"/usr/local/sbin/sendmail", "/usr/local/bin/sendmail",
                                        "/usr/sbin/sendmail", "/usr/bin/sendmail"};
    for (size_t i = 0; i < ARRAY_COUNT(paths); i++)
        if (access(paths[i], F_OK) == 0)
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

static struct alerts describe_service(void)
{
    char timer[32], command[4096], on_failure[256];
    if (!service_property("paxfs-check.timer", "ActiveState", timer, sizeof timer) ||
        !service_property("paxfs-check.service", "ExecStart", command, sizeof command) ||
        !service_property("paxfs-check.service", "OnFailure", on_failure, sizeof on_failure))
        return has_sendmail()
                   ? working("alerts are mailed to root if paxfs-check runs regularly" TEST_ADVICE)
                   : lacking("sendmail is not installed, so no alert leaves this host unless "
                             "paxfs-check runs regularly with a command; see man paxfs-check");
    if (strcmp(timer, "active") != 0)
        return lacking("no alert leaves this host, because its periodic check is off; run: "
                       "systemctl enable --now paxfs-check.timer");
    const char *arguments = strstr(command, "argv[]="); /* "argv[]=PROGRAM WORD... ; " */
    if (arguments && !strstr(arguments, "paxfs-check ;"))
        return working("alerts go to the command in paxfs-check.service" TEST_ADVICE);
    if (has_sendmail())
        return working("alerts are mailed to root" TEST_ADVICE);
    if (on_failure[0])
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
