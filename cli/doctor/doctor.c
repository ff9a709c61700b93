/* cli/doctor/doctor.c: `paxfs doctor`: is this host, and what is around it, fit for
 * paxfs? */
#include "cli/doctor/doctor.h"

#include <errno.h>
#include <limits.h>
#include <string.h>

#include "base/text/arguments.h"
#include "cli/common/alerts.h"
#include "cli/common/bounded.h"
#include "cli/common/commands.h"
#include "base/text/complain.h"
#include "cli/common/host.h"
#include "cli/common/locate.h"
#include "cli/common/own_state.h"
#include "cli/common/usage.h"
#include "mount-helper/holder/displaced.h"
#include "rpc/render/render.h"
#include "base/text/advice.h"

#define STATUS_MS 2000
#define CHECKS_S  60 /* for all checks, in case reads from a disk hang too */

static const char usage[] =
    "usage: paxfs doctor [--state DIR|MNT] [--json]\n"
    "       paxfs doctor TOKEN [--json]                    check before joining with TOKEN\n"
    "Check this host, its state directory, disk and mount, and the other hosts, and suggest a "
    "remedy\n"
    "for each problem. No daemon or quorum is needed.\n"
    "With TOKEN, also check that this host can reach the cluster, and that its disk can hold the\n"
    "cluster's files.\n"
    "exit 0 all checks passed, 1 there are warnings, 2 a check failed\n";

/* A host that is to get its first state directory can be looked at too. 0; -ENOENT: there is none;
 * -errno, complained about. */
static int find_state(const char *given, char state_dir[PATH_MAX])
{
    if (!given && locate_mounted(state_dir) == -ENOENT && !own_state_default(state_dir)) {
        snprintf(state_dir, PATH_MAX, HOST_STATE_DIR);
        return access(state_dir, X_OK) < 0 && errno == EACCES ? 0 : -ENOENT;
    }
    return locate_path(given, state_dir) < 0 ? -EINVAL : 0;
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
    char error[COVER_TEXT_SIZE];
    if (displaced_explain(d->state_dir, error))
        findings_add(&d->findings, FINDING_FAIL, "state", NULL, "%s", error);
    int rc = config_load(d->state_dir, &d->config, error, sizeof error);
    if (rc < 0) {
        findings_add(&d->findings, FINDING_FAIL, "state",
                     rc == -EACCES ? "run this as the owner of the state directory, or as root"
                                   : "run paxfs fsck STATE_DIR, and see docs/TROUBLESHOOTING.md",
                     "%s", error);
        return;
    }
    advice_set_arbiter(d->config.is_arbiter);
    doctor_look_at_state(d);
    if (!d->config.is_arbiter)
        doctor_look_at_mount(d);
    doctor_look_at_members(d);
    struct alerts alerts = alerts_describe(d->state_dir);
    if (alerts.are_sent)
        findings_add(&d->findings, FINDING_OK, "alerts", NULL, "%s", alerts.text);
    else
        findings_note(&d->findings, "alerts", alerts.text);
    if (d->daemon &&
        render_lacks_undo(&d->status.result)) /* a warning would change the exit code */
        findings_add(&d->findings, FINDING_OK, "undo", NULL, ADVICE_NO_UNDO "; run %s",
                     ADVICE_SCHEDULE);
}

struct checks {
    const char *given; /* a directory, a token or NULL */
    char state_dir[PATH_MAX];
    struct doctor doctor;
};

/* Returns 0, or DOCTOR_WRONG after printing an error. */
static int run_checks(void *data)
{
    struct checks *c = data;
    struct doctor *d = &c->doctor;
    struct token token;
    int rc = c->given ? token_parse(c->given, &token) : -EINVAL;
    bool has_token = rc == 0;
    if (rc == -EBADMSG)
        complain("doctor: the token is truncated or mistyped; copy the complete token again");
    else
        rc = has_token ? -ENOENT : find_state(c->given, c->state_dir);
    if (rc < 0 && rc != -ENOENT)
        return DOCTOR_WRONG;
    d->state_dir = c->state_dir;
    if (rc == 0) {
        (void)displaced_follow(d->state_dir);
        ask_daemon(d);
    }
    if (rc < 0 || !config_is_arbiter(c->state_dir)) {
        doctor_look_at_host(&d->findings, d->state_dir, d->daemon);
        doctor_look_at_kernel(d);
        doctor_look_at_denials(d);
    }
    if (rc == 0)
        look_at_paxfs(d);
    else
        doctor_look_before(&d->findings, has_token ? &token : NULL);
    if (d->daemon)
        admin_response_deinit(&d->status);
    return 0;
}

int command_doctor(int argc, char **argv)
{
    struct checks c = {0};
    struct findings *f = &c.doctor.findings;
    bool json = false;
    const struct argument options[] = {
        {"state", .text = &c.given}, {"json", .flag = &json}, {"help", .print = usage}};
    arguments_read(argc, argv, options, DOCTOR_WRONG);
    usage_take_state(argc, argv, &c.given, DOCTOR_WRONG);
    int rc = bounded_run(&(struct bounded){run_checks, &c, sizeof c, CHECKS_S, NULL});
    if (rc > 0)
        return rc;
    if (rc < 0)
        findings_add(f, FINDING_FAIL, "state", "check this host's disks; see dmesg",
                     "the remaining checks did not finish: %s", strerror(-rc));
    (json ? findings_print_json : findings_print)(stdout, f);
    return (int)f->worst;
}
