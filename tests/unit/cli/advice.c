/* Advised commands, and the merging of mount options. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/limits.h"
#include "base/text/advice.h"
#include "mount-helper/kept_options.h"

#define EXPECT_TEXT(found, wanted) cr_expect(strcmp(found, wanted) == 0, "%s", found)

Test(advice, commands_name_the_state_directory)
{
    EXPECT_TEXT(COMMAND("stop"), "paxfs stop");
    advice_set_state("/s");
    EXPECT_TEXT(COMMAND("member remove %s", "there"), "paxfs member remove there --state /s");
    EXPECT_TEXT(STORE_COMMAND("ps"), "paxfs ps --state /s");
    advice_set_state("/it's mine");
    EXPECT_TEXT(COMMAND("start"), "paxfs start --state '/it'\"'\"'s mine'");
}

Test(advice, other_text_stays)
{
    char text[64] = "";
    FILE *out = fmemopen(text, sizeof text, "w");
    advice_set_state("/s");
    advice_print(out, "cannot read %s", "old paxfs status.txt");
    fclose(out);
    EXPECT_TEXT(text, "cannot read old paxfs status.txt\n");
}

Test(advice, an_arbiter_refers_to_another_host)
{
    advice_set_state("/s");
    advice_set_arbiter(true);
    EXPECT_TEXT(STORE_COMMAND("unfence n2"), "paxfs unfence n2 on a host that stores the files");
    EXPECT_TEXT(COMMAND("restart"), "paxfs restart --state /s");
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
