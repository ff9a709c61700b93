#include "cli/backup/monitoring.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/linux/mountinfo.h"
#include "cli/common/own_state.h"
#include "cli/snapshot/jobs.h"
#include "mount-helper/daemon.h"

enum { LINKS_MAX = 40 };

static void append(char path[PATH_MAX], const char *name)
{
    size_t size = strlen(path);
    if (snprintf(path + size, PATH_MAX - size, "/%s", name) >= (int)(PATH_MAX - size))
        path[size] = '\0';
}

static void remove_last(char *path)
{
    char *slash = strrchr(path, '/');
    if (slash)
        *slash = '\0';
}

/* Until the end, an empty @out is the root. */
void monitoring_resolve(const char *path, char out[PATH_MAX])
{
    char pending[PATH_MAX], *rest = pending;
    snprintf(pending, sizeof pending, "%s", path);
    if (path[0] == '/' || !getcwd(out, PATH_MAX) || strcmp(out, "/") == 0)
        out[0] = '\0';
    for (int links = 0; rest;) {
        char target[PATH_MAX] = "";
        const char *name = strsep(&rest, "/");
        if (strcmp(name, "..") == 0)
            remove_last(out);
        else if (name[0] && strcmp(name, ".") != 0)
            append(out, name);
        if (readlink(out, target, sizeof target - 1) < 0 || ++links > LINKS_MAX)
            continue;
        remove_last(out);
        if (target[0] == '/')
            out[0] = '\0';
        append(target, rest ? rest : "");
        rest = memcpy(pending, target, sizeof pending);
    }
    if (!out[0])
        append(out, "");
}

static void report_to(const char *state_dir, const char *path, const char *cause)
{
    if (daemon_probe(state_dir) == 0)
        (void)jobs_fail_backup(state_dir, path, cause);
}

/* Volumes can add hundreds of bind mounts of one filesystem. */
static bool is_repeated(const struct mountinfo *mount, unsigned index)
{
    struct mountinfo earlier;
    for (unsigned i = 0; i < index && mountinfo_paxfs(i, &earlier) == 0; i++)
        if (earlier.user == mount->user && strcmp(earlier.source, mount->source) == 0)
            return true;
    return false;
}

void monitoring_report_failure(const char *state_dir, const char *path, const char *cause)
{
    char standard[PATH_MAX];
    struct mountinfo mount;
    if (state_dir[0]) {
        report_to(state_dir, path, cause);
        return;
    }
    if (own_state_default(standard))
        report_to(standard, path, cause);
    else
        standard[0] = '\0';
    for (unsigned i = 0; mountinfo_paxfs(i, &mount) == 0; i++)
        if (mount.user == geteuid() && strcmp(mount.source, standard) != 0 &&
            !is_repeated(&mount, i))
            report_to(mount.source, path, cause);
}

static bool variable_is(const char *name, const char *value)
{
    const char *found = getenv(name);
    return found && strcmp(found, value) == 0;
}

/* The exit codes of the loader, a shell and systemd for a program that did not start or was killed.
 * The others, such as 255 from ssh, may be the result of a further ExecStart= of a drop-in. */
static bool is_failure_to_run(long code)
{
    return code >= 126 && code < 255;
}

/* The variables are described in systemd.exec(5). EXIT_CODE and EXIT_STATUS are those of the main
 * process, and are missing if the service has failed before it started that process. */
bool monitoring_find_crash(char cause[JOB_DETAIL_MAX + 1])
{
    const size_t size = JOB_DETAIL_MAX + 1;
    const char *status = getenv("EXIT_STATUS");
    bool has_exited = variable_is("EXIT_CODE", "exited");
    /* If the run had begun its job, the daemon reports that it was interrupted. */
    bool was_stopped =
        variable_is("SERVICE_RESULT", "signal") && variable_is("EXIT_STATUS", "TERM");
    if (was_stopped || variable_is("SERVICE_RESULT", "success"))
        return false;
    if (status && has_exited && is_failure_to_run(strtol(status, NULL, 10)))
        snprintf(cause, size,
                 "its service ended with status %.8s; check the drop-ins of paxfs-backup@.service",
                 status);
    else if (variable_is("EXIT_STATUS", "SYS"))
        snprintf(cause, size,
                 "the run was killed by SIGSYS; remove SystemCallFilter= from the drop-ins of "
                 "paxfs-backup@.service, or make it a complete list");
    else if (status && !has_exited)
        snprintf(cause, size, "the run was killed by signal %.16s", status);
    else if (!status && (variable_is("SERVICE_RESULT", "signal") ||
                         variable_is("SERVICE_RESULT", "core-dump")))
        snprintf(cause, size,
                 "a command before the run was killed; unless the service was stopped, check "
                 "SystemCallFilter= and ExecStartPre= in the drop-ins of paxfs-backup@.service");
    else
        return false;
    return true;
}
