#include "cli/doctor/doctor.h"

#include <criterion/criterion.h>
#include <string.h>

/* One member as the daemon tells of it. */
static void judge(struct findings *f, double ahead_ms, uint64_t round_trip_us,
                  const char *unreached, const char *people)
{
    struct buffer b = {0};
    msgpack_unpacked all;
    *f = (struct findings){0};
    pack_map(&b, 1);
    pack_text(&b, "members");
    pack_array(&b, 1);
    pack_map(&b, 8);
    pack_key_text(&b, "name", "n2");
    pack_key_bool(&b, "connected", true);
    pack_key_bool(&b, "has_clock", true);
    pack_key_bool(&b, "is_whole", true);
    pack_key_u64(&b, "round_trip_us", round_trip_us);
    pack_text(&b, "clock_ahead_ms");
    pack_double(&b, ahead_ms);
    pack_key_text(&b, "unreached", unreached);
    pack_key_text(&b, "people", people);
    msgpack_unpacked_init(&all);
    cr_assert_eq(msgpack_unpack_next(&all, (const char *)b.bytes, b.size, NULL),
                 MSGPACK_UNPACK_SUCCESS);
    doctor_judge_members(f, &all.data);
    msgpack_unpacked_destroy(&all);
    buffer_deinit(&b);
}

/* The one thing that is to be looked at; NULL: nothing is. */
static const struct finding *complaint(const struct findings *f)
{
    const struct finding *found = NULL;
    for (uint32_t i = 0; i < f->count; i++) {
        cr_expect_str_eq(f->list[i].about, "n2");
        if (f->list[i].level == FINDING_OK)
            continue;
        cr_expect_null(found, "two: %s", f->list[i].text);
        cr_expect(f->list[i].what_to_do[0]);
        found = &f->list[i];
    }
    return found;
}

Test(doctor, what_is_wrong_with_another_host_is_one_line_that_says_what_to_do)
{
    static const struct {
        double ahead_ms;
        uint64_t round_trip_us;
        const char *unreached, *people, *said; /* NULL: nothing to complain of */
    } cases[] = {
        {3, 400, NULL, NULL, NULL},
        {-450, 400, NULL, NULL, NULL},
        {-3000, 400, NULL, NULL, "behind"},
        {3000, 400, NULL, NULL, "ahead"},
        {520, 49000, NULL, NULL, NULL}, /* as far as a round trip can tell */
        {0, 200000, NULL, NULL, "round-trip time 200.0 ms"},
        {0, 400, "Connection timed out", NULL, "cannot connect to this host"},
        {0, 400, NULL, "ann (1000, there 1001)", "ann (1000"},
    };
    static struct findings f;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        judge(&f, cases[i].ahead_ms, cases[i].round_trip_us, cases[i].unreached, cases[i].people);
        const struct finding *found = complaint(&f);
        if (!cases[i].said)
            cr_expect_null(found, "case %zu: %s", i, found ? found->text : "");
        else
            cr_expect(found && strstr(found->text, cases[i].said), "case %zu: %s", i,
                      found ? found->text : "nothing");
        cr_expect_eq(f.worst, found ? FINDING_WARN : FINDING_OK);
    }
}
