/* Batching of decided slots before they are passed to the store. */
#include <criterion/criterion.h>

#include "fs/command.h"
#include "node/engine/gathering.h"

enum { SELF = 1, OTHER = 2, FILE_INO = 5, DIR_INO = 6, CACHED_INO = 7 };
enum ending { NOW, TICK, LATER };

static struct gathering g;
static uint64_t slot, now_ns = NS_PER_S;
static bool is_watched, is_answered = true, is_deferrable = true, is_store_stalled;
static int lookups;
static uint8_t data[GATHERING_BYTES_MAX];
static const struct fs_command small = {
    .op = FS_WRITE, .ino = FILE_INO, .data = data, .data_size = 1};
static const struct fs_command removal = {
    .op = FS_UNLINK, .parent = DIR_INO, .name = "f", .name_size = 1};

static bool get_watched(void *context)
{
    (void)context;
    return is_watched;
}

static bool get_cached(void *context, const struct fs_command *change)
{
    (void)context;
    return change->ino == CACHED_INO || change->parent == CACHED_INO;
}

static bool get_answered(void *context, uint64_t decided, const struct fs_command *own)
{
    (void)context, (void)own;
    cr_expect_eq(decided, slot);
    return is_answered;
}

static bool get_deferrable(void *context, const struct fs_command *change, bool is_own)
{
    (void)context, (void)change, (void)is_own;
    lookups++;
    return is_deferrable;
}

static struct command *command_of(uint64_t node, struct fs_command c)
{
    static uint8_t bytes[sizeof data + KIB];
    static struct command command;
    command = (struct command){.node = node, .bytes = bytes};
    command.size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes);
    cr_assert_gt(command.size, 0);
    return &command;
}

static void add(struct command *command)
{
    gathering_add(&g, &(struct pvalue){.slot = ++slot, .command = command}, now_ns);
}

static bool takes_all(void)
{
    uint64_t through = gathering_take(&g, now_ns);
    cr_assert(through == 0 || through == slot);
    if (through && !is_store_stalled)
        g.applied = through;
    return through != 0;
}

/* Decides @c from @node. Returns true if the store gets it immediately. */
static bool is_flushed(uint64_t node, struct fs_command c)
{
    add(command_of(node, c));
    return takes_all();
}

/* Decides @c from @node, and returns when the store gets it. */
static enum ending ending_of(uint64_t node, struct fs_command c)
{
    if (is_flushed(node, c))
        return NOW;
    gathering_on_tick(&g);
    if (takes_all())
        return TICK;
    gathering_end(&g);
    cr_assert(takes_all());
    return LATER;
}

static void begin_stream(void)
{
    bool was_watched = is_watched;
    is_watched = true;
    for (int i = 0; i < GATHERING_STREAM; i++)
        cr_assert(is_flushed(OTHER, small), "change %d is delayed before a stream has begun", i);
    cr_assert_eq(ending_of(OTHER, small), TICK);
    is_watched = was_watched;
}

static void setup(void)
{
    g = (struct gathering){.node = SELF,
                           .host = {NULL, get_watched, get_cached, get_answered, get_deferrable}};
    begin_stream();
}

/* An FS_AHEAD of @count changes, of which the last is @last. */
static struct fs_command write_behind(int count, struct fs_command last)
{
    static uint8_t buffers[4][16 * KIB];
    static size_t used;
    uint8_t *changes = buffers[used++ % ARRAY_COUNT(buffers)];
    uint8_t change[KIB];
    size_t size = 0;
    for (int i = 1; i <= count; i++) {
        size_t change_size = fs_command_encode(i < count ? &small : &last, change, sizeof change);
        size = fs_ahead_put(changes, size, sizeof buffers[0], 1, change, change_size);
    }
    return (struct fs_command){
        .op = FS_AHEAD, .term = 1, .number = 1, .data = changes, .data_size = (uint32_t)size};
}

TestSuite(gathering, .init = setup);

Test(gathering, only_file_changes_are_delayed_and_only_for_a_tick_if_they_are_watched)
{
    const struct {
        uint64_t node;
        struct fs_command command;
        enum ending watched, unwatched;
    } cases[] = {
        {OTHER, write_behind(1, small), TICK, LATER},
        {OTHER, {.op = FS_WRITE, .ino = FILE_INO, .through = 9}, TICK, LATER},
        {OTHER, removal, TICK, TICK},
        {OTHER, write_behind(1, removal), TICK, TICK},
        {OTHER, {.op = FS_FORGET, .inos = data, .ino_count = 1}, TICK, LATER},
        {OTHER, {.op = FS_FORGET}, NOW, NOW},
        {OTHER, {.op = FS_FORGET, .flags = FS_ASKS_SYNC}, TICK, LATER},
        {OTHER, {.op = FS_WRITE, .ino = CACHED_INO}, TICK, TICK},
        {SELF, small, NOW, NOW},
        {SELF, write_behind(1, small), NOW, LATER},
        {SELF, {.op = FS_FORGET, .flags = FS_ASKS_SYNC}, NOW, LATER},
        {SELF, {.op = FS_FORGET}, NOW, NOW},
        {OTHER, {.op = FS_LOCK_BREAK, .ino = FILE_INO}, NOW, NOW},
        {OTHER, {.op = FS_CLAIM, .ino = DIR_INO}, NOW, NOW},
        {OTHER, {.op = FS_WANT, .term = 1, .parent = DIR_INO}, NOW, NOW},
        {OTHER, {.op = FS_YIELD, .term = 1, .number = 1}, NOW, NOW},
        {OTHER, {.op = FS_VERIFY}, NOW, NOW},
        {OTHER, small, TICK, LATER}, /* the cases above did not end the stream */
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        is_watched = true;
        cr_expect_eq(ending_of(cases[i].node, cases[i].command), cases[i].watched, "case %zu", i);
        is_watched = false;
        cr_expect_eq(ending_of(cases[i].node, cases[i].command), cases[i].unwatched, "case %zu", i);
    }
    add(command_noop());
    cr_expect(takes_all());
}

Test(gathering, each_write_behind_change_of_a_slot_can_shorten_its_wait)
{
    const struct fs_command cached = {.op = FS_WRITE, .ino = CACHED_INO};
    const struct fs_command cut = {.op = FS_SETATTR, .ino = FILE_INO, .set = FS_SET_SIZE};
    cr_expect_eq(ending_of(OTHER, write_behind(3, cached)), TICK);
    cr_expect_eq(ending_of(SELF, write_behind(3, cached)), LATER, "the kernel has made it");
    cr_expect_eq(ending_of(SELF, write_behind(3, removal)), NOW);
    cr_expect_eq(ending_of(SELF, write_behind(3, cut)), NOW);
}

Test(gathering, a_change_for_which_a_call_waits_is_not_delayed)
{
    is_answered = false;
    cr_expect_eq(ending_of(SELF, write_behind(1, small)), NOW);
}

Test(gathering, lock_commands_are_delayed_only_on_a_host_without_a_recent_request)
{
    struct fs_command lock = {.op = FS_LOCK, .ino = CACHED_INO}, unlock = lock;
    unlock.op = FS_UNLOCK;
    cr_expect_not(is_flushed(OTHER, lock));
    cr_expect_not(is_flushed(OTHER, unlock));
    cr_expect(is_flushed(SELF, lock));
    for (int i = 0; i < GATHERING_LOCK_TICKS; i++) {
        cr_assert(is_flushed(OTHER, unlock));
        gathering_on_tick(&g);
    }
    cr_expect_eq(ending_of(OTHER, unlock), TICK);
    cr_expect(is_flushed(SELF, (struct fs_command){.op = FS_LOCK_STANDS, .ino = FILE_INO}));
    cr_expect(is_flushed(OTHER, lock), "a non-blocking request waits for this host's reply");
}

Test(gathering, an_urgent_slot_is_not_delayed_by_later_slots_of_the_same_step)
{
    add(command_noop());
    cr_expect(is_flushed(OTHER, small));
}

Test(gathering, a_batch_is_limited_in_changes_bytes_and_time)
{
    cr_expect_not(is_flushed(OTHER, write_behind(GATHERING_CHANGES_MAX - 1, small)));
    cr_expect(is_flushed(OTHER, small));
    struct fs_command half = small;
    half.data_size = GATHERING_BYTES_MAX / 2;
    cr_expect_not(is_flushed(OTHER, half));
    cr_expect(is_flushed(OTHER, half));

    cr_expect_not(is_flushed(OTHER, small));
    now_ns += GATHERING_WAIT_NS - 1;
    cr_expect_not(is_flushed(OTHER, small));
    now_ns++;
    cr_expect(takes_all());

    cr_expect_not(is_flushed(OTHER, small));
    now_ns += GATHERING_PAUSE_NS - 1;
    cr_expect_not(takes_all());
    now_ns++;
    cr_expect(takes_all());
}

Test(gathering, a_pause_ends_the_stream)
{
    gathering_on_tick(&g);
    begin_stream();
}

Test(gathering, a_waiting_read_ends_the_batch_and_the_stream)
{
    cr_expect_not(is_flushed(OTHER, small));
    gathering_on_read(&g, false, now_ns);
    cr_expect(takes_all());
    begin_stream();
    cr_expect_eq(ending_of(OTHER, small), LATER);
}

Test(gathering, a_read_under_a_lease_shortens_the_waits_for_a_while)
{
    gathering_on_read(&g, true, now_ns);
    cr_expect_not(takes_all());
    cr_expect_not(is_flushed(OTHER, small), "that read has not waited for a batch");
    gathering_on_read(&g, true, now_ns);
    cr_expect(takes_all());
    begin_stream();
    now_ns += GATHERING_READER_NS - 1;
    cr_expect_eq(ending_of(OTHER, small), TICK);
    now_ns++;
    cr_expect_eq(ending_of(OTHER, small), LATER);
}

Test(gathering, a_plain_no_op_of_this_host_ends_the_batch_when_it_is_submitted)
{
    cr_expect_not(is_flushed(SELF, write_behind(1, small)));
    const struct fs_command sync = {.op = FS_FORGET, .flags = FS_ASKS_SYNC};
    gathering_on_submit(&g, command_of(SELF, write_behind(1, small)));
    gathering_on_submit(&g, command_of(SELF, sync));
    cr_expect_not(takes_all());
    gathering_on_submit(&g, command_of(SELF, (struct fs_command){.op = FS_FORGET}));
    cr_expect(takes_all());
}

Test(gathering, exactly_the_slots_that_another_host_has_applied_are_passed_on)
{
    const uint64_t before = slot;
    for (int i = 0; i < 10; i++, now_ns += NS_PER_MS)
        cr_assert_not(is_flushed(OTHER, small));
    gathering_on_report(&g, before);
    cr_expect_eq(gathering_take(&g, now_ns), 0);
    gathering_on_report(&g, before + 4);
    cr_expect_eq(gathering_take(&g, now_ns), before + 4);
    now_ns += GATHERING_WAIT_NS - 7 * NS_PER_MS;
    cr_expect_not(is_flushed(OTHER, write_behind(GATHERING_CHANGES_MAX - 7, small)),
                  "the limits count from the oldest remaining slot");
    cr_expect(is_flushed(OTHER, small));

    gathering_on_report(&g, slot + 1);
    cr_expect(is_flushed(OTHER, small), "this host is behind");
    cr_expect_not(is_flushed(OTHER, small));
}

static const struct fs_command forget = {.op = FS_FORGET, .inos = data, .ino_count = 1};

static void begin_removals(void)
{
    for (int i = 0; i < GATHERING_REMOVALS; i++) {
        cr_assert(is_flushed(SELF, write_behind(1, removal)));
        cr_assert(is_flushed(SELF, forget));
    }
    cr_assert_eq(ending_of(SELF, write_behind(1, removal)), LATER);
}

Test(gathering, only_the_write_behind_removals_of_a_series_wait_long)
{
    begin_removals();
    cr_expect_eq(ending_of(OTHER, write_behind(1, removal)), LATER);
    cr_expect_eq(ending_of(OTHER, removal), TICK);
    cr_expect_eq(ending_of(SELF, removal), NOW);
    begin_removals();
    now_ns += GATHERING_SERIES_NS;
    begin_removals();
}

Test(gathering, a_synchronous_change_ends_the_wait_of_removals)
{
    begin_removals();
    cr_expect_eq(ending_of(OTHER, small), LATER);
    cr_expect_not(is_flushed(OTHER, write_behind(1, removal)));
    cr_expect_eq(ending_of(OTHER, forget), LATER);
    cr_expect_not(is_flushed(OTHER, write_behind(1, removal)));
    cr_expect_eq(ending_of(OTHER, small), TICK);
}

Test(gathering, only_one_release_of_orphans_waits)
{
    begin_removals();
    for (int i = 0; i < 2; i++) {
        cr_expect_not(is_flushed(SELF, forget));
        cr_expect(is_flushed(SELF, forget));
    }
}

Test(gathering, a_large_or_held_file_ends_the_series)
{
    begin_removals();
    is_deferrable = false;
    cr_expect_eq(ending_of(SELF, forget), NOW);
    cr_expect_eq(ending_of(OTHER, write_behind(3, removal)), TICK);
    is_deferrable = true;
    begin_removals();
}

Test(gathering, no_series_begins_if_the_host_defers_nothing)
{
    struct fs_command creation = {.op = FS_MKDIR, .parent = CACHED_INO, .name = "d", .name_size = 1};
    is_deferrable = false;
    for (int i = 0; i < 3 * GATHERING_REMOVALS; i++) {
        cr_expect_eq(ending_of(SELF, write_behind(1, removal)), NOW);
        cr_expect_eq(ending_of(SELF, forget), NOW);
        cr_expect_eq(ending_of(OTHER, write_behind(1, creation)), TICK);
    }
}

Test(gathering, the_store_is_read_only_if_it_is_current_and_the_removal_could_wait)
{
    begin_removals();
    is_store_stalled = true;
    gathering_end(&g);
    for (int i = 0; i < 3 * GATHERING_REMOVALS; i++)
        cr_expect_eq(ending_of(SELF, write_behind(1, removal)), NOW);
    cr_expect_eq(lookups, 1);
    g.applied = slot;
    cr_expect_eq(ending_of(SELF, write_behind(1, removal)), LATER);
}
