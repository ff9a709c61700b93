/* base/text/hex.h: bytes as lower-case hexadecimal digits. Pure. */
#ifndef BASE_TEXT_HEX_H
#define BASE_TEXT_HEX_H

#include <stddef.h>
#include <stdint.h>

/* Writes 2 * @size digits and a NUL to @text, which it returns. */
const char *hex_write(const uint8_t *bytes, size_t size, char *text);
/* Reads 2 * @size digits. Returns the text after them, or nullptr if @text has fewer. */
[[nodiscard]] const char *hex_read(const char *text, uint8_t *bytes, size_t size);

#endif
