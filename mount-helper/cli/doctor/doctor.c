/* mount-helper/cli/doctor/doctor.c: `paxfs doctor`: is this host, and what is around it, fit for
 * paxfs? */
#include "mount-helper/cli/doctor/doctor.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/arguments.h"
#include "mount-helper/cli/common/commands.h"
#include "mount-helper/complain.h"
#include "mount-helper/cli/common/host.h"
#include "mount-helper/cli/common/locate.h"
#include "mount-helper/cli/common/own_state.h"
#include "mount-helper/cli/common/usage.h"

#define STATUS_MS 2000

static const char usage[] =
    "usage: paxfs doctor [--state DIR|MNT] [--json]\n"
    "       paxfs doctor TOKEN [--json]                    check before joining with TOKEN\n"
    "Check this host, its state directory, disk and mount, and the other hosts, and suggest a "
    "remedy\n"
    "for each problem. No daemon or quorum is needed.\n"
    "exit 0 all checks passed, 1 there are warnings, 2 a check failed\n";

/* A host that is to get its first state directory can be looked at too. 0; -ENOENT: there is none;
 * -errno, complained about. */
static int find_state(const char *given, char state_dir[PATH_MAX])
{
    if (!given && locate_mounted(state_dir) == -ENOENT && !own_state_default(state_dir))
        return -ENOENT;
    return locate_state_dir(given, state_dir) < 0 ? -EINVAL : 0;
}

static void ask_daemon(struct doctor *d)
{
    if (admin_call(d->state_dir, "status", NULL, -1, STATUS_MS, &d->status) < 0)
        return;
    d->daemon = (pid_t)admin_get_u64(admin_get(&d->status.result, "node"), "pid", 0);
    if (d->daemon == 0)
        admin_response_deinit(&d->status);
}

static void look_at_paxfs(struct doctor *d)
{
    char error[1024];
    int rc = config_load(d->state_dir, &d->config, error, sizeof error);
    if (rc < 0) {
        findings_add(&d->findings, FINDING_FAIL, "state",
                     rc == -EACCES ? "run this as the owner of the state directory, or as root"
                                   : "run paxfs fsck, and see docs/TROUBLESHOOTING.md",
                     "%s", error);
        return;
    }
    doctor_look_at_state(d);
    if (!d->config.is_arbiter)
        doctor_look_at_mount(d);
    doctor_look_at_members(d);
}

int command_doctor(int argc, char **argv)
{
    const char *state = NULL;
    bool json = false;
    char state_dir[PATH_MAX];
    struct token token;
    const struct argument options[] = {
        {"state", .text = &state}, {"json", .flag = &json}, {"help", .print = usage}};
    arguments_read(argc, argv, options, DOCTOR_WRONG);
    usage_take_state(argc, argv, &state, DOCTOR_WRONG);
    int rc = state ? token_parse(state, &token) : -EINVAL;
    bool has_token = rc == 0;
    if (rc == -EBADMSG)
        complain("doctor: the token is truncated or mistyped; copy the complete token again");
    else
        rc = has_token ? -ENOENT : find_state(state, state_dir);
    if (rc < 0 && rc != -ENOENT)
        return DOCTOR_WRONG;
    struct doctor *d = calloc(1, sizeof *d);
    if (!d) {
        complain("doctor: out of memory");
        return DOCTOR_WRONG;
    }
    d->state_dir = state_dir;
    if (rc == 0)
        ask_daemon(d);
    if (rc < 0 || !config_is_arbiter(state_dir))
        doctor_look_at_host(&d->findings, d->daemon);
    if (rc == 0)
        look_at_paxfs(d);
    else
        doctor_look_before(&d->findings, has_token ? &token : NULL);
    (json ? findings_print_json : findings_print)(stdout, &d->findings);
    int code = (int)d->findings.worst;
    if (d->daemon)
        admin_response_deinit(&d->status);
    free(d);
    return code;
}
