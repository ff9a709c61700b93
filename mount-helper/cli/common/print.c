#include "mount-helper/cli/common/print.h"

#include <errno.h>
#include <string.h>

#include "mount-helper/complain.h"

void print_json(FILE *out, const msgpack_object *value)
{
    admin_print_json(out, value);
    fputc('\n', out);
}

int print_packed(FILE *out, struct buffer *packed, print_value *print)
{
    msgpack_unpacked whole;
    msgpack_unpacked_init(&whole);
    bool is_whole = msgpack_unpack_next(&whole, (const char *)packed->bytes, packed->size, NULL) ==
                    MSGPACK_UNPACK_SUCCESS;
    if (is_whole)
        print(out, &whole.data);
    msgpack_unpacked_destroy(&whole);
    buffer_deinit(packed);
    return is_whole ? 0 : -ENOMEM;
}

int print_finish(const char *command)
{
    if (fflush(stdout) == 0 && !ferror(stdout))
        return 0;
    int error = errno ? errno : EIO;
    complain("%s: cannot write to the standard output: %s; the output is incomplete", command,
             strerror(error));
    return -error;
}
