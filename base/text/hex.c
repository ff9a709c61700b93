#include "base/text/hex.h"

#include <string.h>

static const char digits[] = "0123456789abcdef";

const char *hex_write(const uint8_t *bytes, size_t size, char *text)
{
    for (size_t i = 0; i < size; i++) {
        text[2 * i] = digits[bytes[i] >> 4];
        text[2 * i + 1] = digits[bytes[i] & 15];
    }
    text[2 * size] = '\0';
    return text;
}

const char *hex_read(const char *text, uint8_t *bytes, size_t size)
{
    if (strspn(text, digits) < 2 * size)
        return nullptr;
    for (size_t i = 0; i < size; i++, text += 2)
        bytes[i] =
            (uint8_t)((strchr(digits, text[0]) - digits) << 4 | (strchr(digits, text[1]) - digits));
    return text;
}
