/* consensus/links/distance.h: recent round-trip times to the other members.
 *
 * Every decision waits for a majority and for each holder of a read lease. A member that is much
 * further away than the majority therefore gets a lease only on demand (lease_demand.h), and a
 * leader hands over to a voter that is much closer to a majority. Neither choice affects safety.
 * Pure. */
#ifndef CONSENSUS_LINKS_DISTANCE_H
#define CONSENSUS_LINKS_DISTANCE_H

#include "base/limits.h"

/* Differences below this margin are noise on busy hosts. */
#define DISTANCE_MARGIN_NS (3 * NS_PER_MS)
/* A leader that is closer to its majority does not look for a better one. */
#define DISTANCE_LEADER_NS (5 * NS_PER_MS)
/* A leader that proposes more per REPLY_SAMPLE_NS may be measuring its own queues. */
#define DISTANCE_QUIET_BYTES (32 * KIB)

enum { DISTANCE_SAMPLES = 10 };

/* A host is judged distant by its best sample, and near by its median, so noise changes nothing. */
enum distance_rank { DISTANCE_BEST = 0, DISTANCE_MEDIAN = DISTANCE_SAMPLES / 2 };

struct distance {
    uint32_t trips_us[DISTANCE_SAMPLES];
    uint64_t count;     /* of all samples so far */
    uint64_t sent_ns;   /* of the request of the last sample */
    uint64_t pinged_ns; /* of the unanswered ping; 0: none */
};

struct distances {
    struct distance at[MEMBERS_MAX]; /* by member index */
};

/* The members that can form a majority with this node. */
struct quorum_peers {
    uint32_t mask;
    uint32_t needed; /* how many of them */
};

static inline bool distance_is_far(uint64_t trip_ns, uint64_t other_ns)
{
    return other_ns != 0 && trip_ns > 2 * other_ns + DISTANCE_MARGIN_NS;
}

/* Records the reply to a request that was sent at @sent_ns. */
void distance_on_reply(struct distance *d, uint64_t sent_ns, uint64_t now_ns);
/* 0: there are too few recent samples. */
uint64_t distance_trip_ns(const struct distance *d, enum distance_rank rank, uint64_t now_ns);
/* The time in which the nearest @count of the members in @peers reply. 0: unknown. */
uint64_t distances_nearest_ns(const struct distances *d, uint32_t peers, uint32_t count,
                              enum distance_rank rank, uint64_t now_ns);

/* For requests whose replies carry no time. Returns the members of @peers to ping now. */
uint32_t distances_ping(struct distances *d, uint32_t peers, uint64_t now_ns);
void distance_on_pong(struct distance *d, uint64_t now_ns);

#endif
