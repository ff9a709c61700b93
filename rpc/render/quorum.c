/* rpc/render/quorum.c: prints how many voters may fail. */
#include "rpc/render/internal.h"

#include <inttypes.h>

/* The event after which a voter may fail, if more than a majority is already up. */
static const char *obstacle_text(const msgpack_object *status, char *out)
{
    char name[TEXT_ROOM];
    const msgpack_object *membership = admin_get(status, "membership");
    const msgpack_object_array *members = array_of(status, "members");
    for (uint32_t i = 0; members && i < members->size; i++) {
        if (!admin_get_bool(&members->ptr[i], "outdated", false))
            continue;
        snprintf(out, TEXT_ROOM, "%.32s has caught up", text_of(&members->ptr[i], "name", name));
        return out;
    }
    if (admin_get_bool(membership, "change_pending", false))
        return "the change of voters takes effect";
    if (admin_get_bool(membership, "is_proving", false))
        return "the links between the voters are tested";
    return "the problems in the status are solved";
}

/* The event after which a voter may fail, such as "n2 and n3 join". */
static const char *awaited_text(const msgpack_object *membership, char *out)
{
    char name[TEXT_ROOM];
    size_t size = 0;
    uint32_t count = 0, listed = 0;
    uint64_t voters = admin_get_u64(membership, "voters", 0);
    uint64_t up = admin_get_u64(membership, "voters_up", 0);
    const msgpack_object_array *invited = array_of(membership, "invited");
    for (uint32_t i = 0; invited && i < invited->size; i++)
        count += admin_get_bool(&invited->ptr[i], "is_awaited", false);
    if (count == 0)
        return up < voters ? "another voter is up or joins" : "another voter joins";
    for (uint32_t i = 0; i < invited->size && size < TEXT_ROOM; i++) {
        const char *before = listed == 0 ? "" : listed + 1 < count ? ", " : " and ";
        if (!admin_get_bool(&invited->ptr[i], "is_awaited", false))
            continue;
        size += (size_t)snprintf(out + size, TEXT_ROOM - size, "%s%s", before,
                                 text_of(&invited->ptr[i], "name", name));
        listed++;
    }
    if (size < TEXT_ROOM)
        snprintf(out + size, TEXT_ROOM - size, count == 1 ? " joins" : " join");
    return out;
}

void render_quorum(FILE *out, const msgpack_object *status)
{
    char awaited[TEXT_ROOM];
    const msgpack_object *membership = admin_get(status, "membership");
    if (!is_map(membership))
        return;
    uint64_t voters = admin_get_u64(membership, "voters", 0);
    uint64_t up = admin_get_u64(membership, "voters_up", 0);
    uint64_t can_lose = admin_get_u64(membership, "can_lose", 0);
    if (!admin_get_bool(membership, "has_quorum", false))
        fprintf(out, "%" PRIu64 " of %" PRIu64 " voters are up: no quorum\n", up, voters);
    else if (can_lose > 0)
        fprintf(out, "%" PRIu64 " of %" PRIu64 " voters are up; %" PRIu64 " may fail\n", up, voters,
                can_lose);
    else
        fprintf(out, "%" PRIu64 " of %" PRIu64 " voters are up; 0 may fail until %s\n", up, voters,
                up > voters / 2 + 1 ? obstacle_text(status, awaited)
                                    : awaited_text(membership, awaited));
    if (admin_get_bool(membership, "change_pending", false))
        fprintf(out, "a change of voters is pending and takes effect at slot %" PRIu64 "\n",
                admin_get_u64(membership, "from", 0));
}
