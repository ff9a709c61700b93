/* The completion of advised commands, and the merging of mount options. */
#include <criterion/criterion.h>

#include "base/limits.h"
#include "mount-helper/kept_options.h"
#include "node/state/advice.h"

static void expect_completed(const char *text, const char *wanted)
{
    const char *found = ADVISED(text);
    cr_expect_str_eq(found, wanted, "%s", found);
    found = ADVISED(wanted);
    cr_expect_str_eq(found, wanted, "completed twice: %s", found);
}

Test(advice, commands_name_the_state_directory)
{
    advice_set_state("/s");
    expect_completed("run paxfs stop, then paxfs start",
                     "run paxfs stop --state /s, then paxfs start --state /s");
    expect_completed("(paxfs member remove n2). See 'paxfs status'.",
                     "(paxfs member remove n2 --state /s). See 'paxfs status --state /s'.");
    expect_completed("paxfs backup forget DIR --host NAME if so",
                     "paxfs backup forget DIR --host NAME --state /s if so");
    expect_completed("on n2, free space. Then run paxfs ps",
                     "on n2, free space. Then run paxfs ps --state /s");
    advice_set_state("/it's mine");
    expect_completed("paxfs start", "paxfs start --state '/it'\"'\"'s mine'");
}

Test(advice, other_text_stays)
{
    static const char *const texts[] = {"on n2, run paxfs stop, then paxfs start",
                                        "run on another host: paxfs member add n3",
                                        "run paxfs start on n2",
                                        "see paxfs status there",
                                        "see paxfs ahead --help",
                                        "/srv/paxfs status",
                                        "paxfs stopped",
                                        "paxfs umount /mnt",
                                        "paxfs "};
    advice_set_state("/s");
    for (size_t i = 0; i < ARRAY_COUNT(texts); i++)
        expect_completed(texts[i], texts[i]);
}

Test(advice, an_arbiter_refers_to_another_host)
{
    advice_set_state("/s");
    advice_set_arbiter(true);
    expect_completed(
        "paxfs unfence n2, or paxfs restart",
        "paxfs unfence n2 on a host that stores the files, or paxfs restart --state /s");
}

Test(kept_options, given_options_override_only_their_own_kind)
{
    static const char *const cases[][3] = {
        {"ro,nosuid", "", "ro,nosuid"},
        {"ro,nosuid,timeo=3", "rw,timeo=5", "nosuid,rw,timeo=5"},
        {"noatime,noauto,nodev", "relatime,auto", "nodev,relatime,auto"},
        {"x-a=1,x-a=2", "x-a=2", "x-a=1,x-a=2"},
        {"context=\"a,ro\",ro", "rw", "context=\"a,ro\",rw"},
        {"ro,fallback=9", "defaults,nodev", "defaults,nodev"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        char merged[OPTIONS_TEXT_SIZE];
        kept_options_merge(cases[i][0], cases[i][1], merged);
        cr_expect_str_eq(merged, cases[i][2], "%s", merged);
    }
    cr_expect(kept_options_have_same_effect("timeo=x,_netdev,relatime,ro", "ro,timeo=0"));
    cr_expect(!kept_options_have_same_effect("timeo=10", "timeo=100"));
}
