#include "cli/common/secret_input.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/text/complain.h"

/* Removes a byte order mark, carriage returns, and white space at both ends. Text with several
 * lines, such as the file `keys`, keeps its final newline. */
static void trim(char *text)
{
    static const char mark[] = "\xef\xbb\xbf";
    const char *from = text + (strncmp(text, mark, strlen(mark)) == 0 ? strlen(mark) : 0);
    char *to = text;
    for (; *from; from++)
        if (*from != '\r' && (to > text || !isspace((unsigned char)*from)))
            *to++ = *from;
    while (to > text && isspace((unsigned char)to[-1]))
        to--;
    if (to < from && memchr(text, '\n', (size_t)(to - text)))
        *to++ = '\n';
    *to = '\0';
}

int secret_input_read(const char *path, char out[SECRET_INPUT_MAX])
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    if (!file) {
        int rc = -errno;
        complain("%s: %s; check the path", path, strerror(-rc));
        return rc;
    }
    size_t size = fread(out, 1, SECRET_INPUT_MAX - 1, file);
    int rc = ferror(file) ? -EIO : size == 0 || size == SECRET_INPUT_MAX - 1 ? -EBADMSG : 0;
    if (file != stdin)
        fclose(file);
    out[size] = '\0';
    trim(out);
    if (rc < 0)
        complain("%s: cannot read a key or token: the file is empty, too long or unreadable; check "
                 "its content",
                 path);
    return rc;
}

int secret_input_take(char *argument, char out[SECRET_INPUT_MAX])
{
    size_t size = strlen(argument);
    if (size >= SECRET_INPUT_MAX)
        return -E2BIG;
    memcpy(out, argument, size + 1);
    memset(argument, 'x', size);
    trim(out);
    return 0;
}
