/* tests/unit/base/initializers.c: the build's options make an initializer clear a whole union. */
#include <criterion/criterion.h>
#include <stddef.h>
#include <stdint.h>

struct message {
    uint8_t kind;
    union {
        uint8_t small;
        uint64_t large[4];
    };
};

/* Leaves ones in the part of the stack that the next call uses. */
[[gnu::noinline]] static void soil_stack(void)
{
    volatile uint8_t bytes[256];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = UINT8_MAX;
}

[[gnu::noinline]] static uint64_t last_word(const volatile struct message *message)
{
    return message->large[3];
}

[[gnu::noinline]] static uint64_t last_word_of_small_message(void)
{
    struct message message = {.kind = 1, .small = 1};
    return last_word(&message);
}

Test(initializers, a_union_is_zero_beyond_its_initialized_member)
{
    soil_stack();
    uint64_t word = last_word_of_small_message();
    cr_assert_eq(word, 0);
}
