#include "cli/common/alerts.h"

#include <stdbool.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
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

const char *alerts_describe(void)
{
    char timer[32], command[4096], on_failure[256];
    if (!service_property("paxfs-check.timer", "ActiveState", timer, sizeof timer) ||
        !service_property("paxfs-check.service", "ExecStart", command, sizeof command) ||
        !service_property("paxfs-check.service", "OnFailure", on_failure, sizeof on_failure))
        return has_sendmail()
                   ? "alerts are mailed to root if paxfs-check runs regularly" TEST_ADVICE
                   : "sendmail is not installed, so no alert leaves this host unless paxfs-check "
                     "runs regularly with a command; see man paxfs-check";
    if (strcmp(timer, "active") != 0)
        return "no alert leaves this host, because its periodic check is off; run: systemctl "
               "enable --now paxfs-check.timer";
    const char *arguments = strstr(command, "argv[]="); /* "argv[]=PROGRAM WORD... ; " */
    if (arguments && !strstr(arguments, "paxfs-check ;"))
        return "alerts go to the command in paxfs-check.service" TEST_ADVICE;
    if (has_sendmail())
        return "alerts are mailed to root" TEST_ADVICE;
    if (on_failure[0])
        return "alerts start the OnFailure= unit of paxfs-check.service; incidents need sendmail "
               "or a command, see man paxfs-check";
    return "no alert leaves this host, because sendmail is not installed; install a mail program, "
           "or set up a webhook as in man paxfs-check";
}
