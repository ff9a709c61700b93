/* rpc/render/verify.c: the output and the exit code of `paxfs verify` (render.h). */
#include <inttypes.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/text/advice.h"
#include "rpc/render/internal.h"

static const char *describe_light_result(const msgpack_object *member)
{
    char result[TEXT_ROOM], digest[TEXT_ROOM];
    admin_get_text(member, "light_digest", digest, sizeof digest, "");
    if (!digest[0])
        return "no response";
    admin_get_text(member, "result", result, sizeof result, "");
    if (strcmp(result, "not_compared") == 0)
        return "not compared, because no full member has a light digest yet; try again later";
    return strcmp(result, "equal") == 0 ? "equal" : "different";
}

void render_verify(FILE *out, const msgpack_object *result)
{
    static const char *const verdicts[] = {
        "all members have the same digest",
        "some members did not respond; the others have the same digest",
        ("THE REPLICAS DIFFER: " ADVICE_DIGEST_DIFFERS),
    };
    char name[TEXT_ROOM], digest[TEXT_ROOM];
    const msgpack_object_array *members = admin_get_array(result, "members");
    uint32_t responses = 0;
    for (uint32_t i = 0; i < members->size; i++) {
        responses += admin_get_text(&members->ptr[i], "digest", digest, sizeof digest, "")[0] != 0;
        fprintf(out, "%-8s %s\n", admin_get_text(&members->ptr[i], "name", name, sizeof name, "-"),
                digest[0] ? digest : "no response");
    }
    members = admin_get_array(result, "light_members");
    for (uint32_t i = 0; i < members->size; i++)
        fprintf(out, "%-8s light member: %s\n",
                admin_get_text(&members->ptr[i], "name", name, sizeof name, "-"),
                describe_light_result(&members->ptr[i]));
    int code = render_verify_exit(result);
    const char *verdict = verdicts[code];
    if (members->size > 0 && code == VERIFY_NO_ANSWER)
        verdict = "some members were not compared; the others have the same digest";
    if (code == VERIFY_NO_ANSWER && responses == 0)
        verdict = "no member responded, so nothing was compared; this host has no quorum or is "
                  "busy";
    else if (code == VERIFY_NO_ANSWER && responses == 1 && members->size == 0)
        verdict = "the other members did not respond, so nothing was compared";
    advice_print(out, "slot %" PRIu64 ": %s%s", admin_get_u64(result, "slot", 0), verdict,
                 code == VERIFY_NO_ANSWER ? FORMATTED(". See %s", COMMAND("status")) : "");
}

/* A difference takes precedence over a missing answer, and over the daemon's own result. */
int render_verify_exit(const msgpack_object *result)
{
    char first[TEXT_ROOM] = "", digest[TEXT_ROOM];
    bool missing = admin_get_u64(result, "missing", 0) > 0;
    const msgpack_object_array *members = admin_get_array(result, "members");
    for (uint32_t i = 0; i < members->size; i++) {
        admin_get_text(&members->ptr[i], "digest", digest, sizeof(digest), "");
        if (!digest[0])
            missing = true;
        else if (!first[0])
            memcpy(first, digest, sizeof(first));
        else if (strcmp(first, digest) != 0)
            return VERIFY_DIFFERENT;
    }
    if (admin_get(result, "light_members") && !admin_get_bool(result, "equal", false))
        return VERIFY_DIFFERENT;
    if (missing)
        return VERIFY_NO_ANSWER;
    return admin_get_bool(result, "equal", false) ? VERIFY_EQUAL : VERIFY_DIFFERENT;
}
