/* node/report/health/remedies.h: the remedies that depend on a member's role or on this host's
 * paths. Those with a parameter @out return it. Loop thread. */
#ifndef NODE_REPORT_HEALTH_REMEDIES_H
#define NODE_REPORT_HEALTH_REMEDIES_H

#include "base/text/advice.h"
#include "node/host/host.h"
#include "node/report/health/reasons.h"

/* Whether a member in the bit set @members rejects this host's key, as after `paxfs recover`. */
bool remedy_suspects_recovery(const struct host *h, uint32_t members);
/* The mask of the members that refuse this host because they have lost their logs. */
uint32_t remedy_lost_logs(const struct host *h);
/* Adds `second_cluster` on either side of a recovery (node/members/recovery.h). */
void remedy_report_second_cluster(const struct host *h, struct health *health);
/* The steps for the member at @index, which is not connected. */
const char *remedy_unreachable(const struct host *h, uint32_t index, char out[ADVICE_SIZE]);
/* The command that mounts this filesystem on @dir, with its earlier options. */
const char *remedy_mount(const struct host *h, const char *dir, char out[ADVICE_SIZE]);
/* The steps that replace this host's mount. */
const char *remedy_new_mount(const struct host *h, char out[ADVICE_SIZE]);
/* The remaining steps for the member at @index, which is or was fenced. */
const char *remedy_fence(const struct host *h, uint32_t index, char out[ADVICE_SIZE]);
/* The steps that replace @m, whose host was reinstalled. */
const char *remedy_replace(const struct host *h, const struct member *m, char out[ADVICE_SIZE]);
/* Adds the reason `stale_open` until the administrator has chosen a value for `stale-access`. */
void remedy_suggest_stale_access(const struct host *h, struct health *health);
/* Why a late change was refused with the errno @error, in words. */
const char *remedy_refusal_cause(int error);
/* Sets the member of @r. Adds its host name to the remedy, if that helps to find the machine. */
void remedy_name_member(const struct host *h, uint32_t index, struct reason *r);
/* The steps by which this host rejoins its cluster after it was reinstalled. */
const char *remedy_rejoin(const struct host *h, char out[ADVICE_SIZE]);
/* Adds `other_cluster` if this host is alone, but another cluster expects a member here. */
void remedy_report_other_cluster(const struct host *h, struct health *health);

#endif
