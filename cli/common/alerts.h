/* cli/common/alerts.h: whether the reports of paxfs-check(8) can leave this host. */
#ifndef CLI_COMMON_ALERTS_H
#define CLI_COMMON_ALERTS_H

struct alerts {
    const char *text; /* one line: where the reports go, and how to correct or test that */
    bool are_sent;    /* false is no warning, because Prometheus or another host may raise them */
};

struct alerts alerts_describe(const char *state_dir);

#endif
