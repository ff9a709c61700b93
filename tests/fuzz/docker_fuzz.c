/* Requests to the volume plugin. The first byte selects the call, and the others are the body. An
 * accepted name stays inside the volumes directory, and an error is one printable line. */
#include <string.h>

#include "base/assert.h"
#include "base/escape.h"
#include "tests/support/mutate.h"
#include "volumes/docker/request.h"

static bool stays_inside(const char *name)
{
    return name[0] != '.' && !strchr(name, '/') && !strstr(name, "@.");
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    if (size == 0 || size - 1 > DOCKER_BODY_MAX)
        return 0;
    enum docker_call call = (enum docker_call)((uint8_t)(bytes[0] - '0') % DOCKER_CALL_COUNT);
    struct docker_request request;
    struct volume_error error;
    const bool is_accepted = docker_request_parse(call, (const char *)bytes + 1, size - 1, &request,
                                                  &error) == VOLUME_OK;
    fuzz_count_input(is_accepted);
    if (is_accepted) {
        ASSERT((request.name[0] != '\0') == (call >= DOCKER_CREATE));
        ASSERT(stays_inside(request.name));
        ASSERT(stays_inside(request.options.from));
        ASSERT(request.options.mode <= 07777);
    } else {
        char printable[sizeof error.message * ESCAPE_GROWTH];
        ASSERT(error.code == VOLUME_INVALID);
        ASSERT(error.message[0] != '\0');
        ASSERT(strcmp(escape_line(error.message, printable, sizeof printable), error.message) == 0);
    }
    return 0;
}

#ifndef PAXFS_LIBFUZZER
static const char *const seeds[] = {
    "0null\n",
    "2{}\n",
    "3{\"Name\":\"db\",\"Opts\":{\"size\":\"1.5G\",\"owner\":\"70:70\",\"mode\":\"0700\"}}",
    "3{\"Name\":\"copy\",\"Opts\":{\"from\":\"db@monday\",\"exclusive\":\"true\",\"uid\":\"1\"}}",
    "4{\"Name\":\"a\\u002e\\u002eb\",\"Other\":[1.5,{\"x\":null}]}",
    "7{\"Name\":\"db\",\"ID\":\"0123456789abcdef\"}\n",
};

static void seed_input(uint32_t index, struct buffer *out)
{
    buffer_append(out, seeds[index], strlen(seeds[index]));
}

static void state_minimums(void)
{
    fuzz_expect_inputs(2000, 50000);
}

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, sizeof seeds / sizeof seeds[0], 200000, seed_input,
                     state_minimums);
}
#endif
