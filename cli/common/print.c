#include "cli/common/print.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/exit_codes.h"
#include "base/limits.h"
#include "base/text/complain.h"
#include "rpc/admin.h"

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

void print_setting(print_value *print, const msgpack_object *value, bool is_changed)
{
    msgpack_object_kv pairs[32];
    uint32_t count = value->type == MSGPACK_OBJECT_MAP ? value->via.map.size : 0;
    ASSERT(count < ARRAY_COUNT(pairs));
    for (uint32_t i = 0; i < count; i++)
        pairs[i] = value->via.map.ptr[i];
    if (admin_get(value, "changed")) /* the daemon puts it last */
        count--;
    pairs[count] = (msgpack_object_kv){
        .key = {.type = MSGPACK_OBJECT_STR, .via.str = {sizeof "changed" - 1, "changed"}},
        .val = {.type = MSGPACK_OBJECT_BOOLEAN, .via.boolean = is_changed}};
    print(stdout, &(msgpack_object){.type = MSGPACK_OBJECT_MAP, .via.map = {count + 1, pairs}});
    if (print != print_json)
        print_if_unchanged(is_changed);
}

bool print_is_discarded(void)
{
    struct stat out, null;
    return fstat(STDOUT_FILENO, &out) == 0 && S_ISCHR(out.st_mode) &&
           stat("/dev/null", &null) == 0 && out.st_rdev == null.st_rdev;
}

void print_if_unchanged(bool is_changed)
{
    if (!is_changed && !print_is_discarded())
        complain("nothing was changed");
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

int print_report(const char *command, int code)
{
    return code == EXIT_FINE && print_finish(command) < 0 ? EXIT_FAILED : code;
}
