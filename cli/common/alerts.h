/* cli/common/alerts.h: whether the reports of paxfs-check(8) can leave this host. */
#ifndef CLI_COMMON_ALERTS_H
#define CLI_COMMON_ALERTS_H

/* Returns one line that says where the reports go, and how to correct or test that. It is a remark
 * and not a warning, because Prometheus or another host may raise the alerts. */
const char *alerts_describe(void);

#endif
