#include "cli/inspect/mask.h"

#include <ctype.h>
#include <stdbool.h>
#include <string.h>

#include <openssl/sha.h>

#include "consensus/state/membership.h"

enum {
    HEX_MIN = 2 * SECRET_SIZE, /* ids of nodes and clusters are half as long, and no secret */
    BASE64_SECRET = 22,        /* of SECRET_SIZE bytes, before its two `=` */
    BASE64_KEY = 43,           /* of a key, before its one */
};

static size_t hex_size(const char *text, size_t size)
{
    size_t n = 0;
    while (n < size && isxdigit((unsigned char)text[n]))
        n++;
    return n;
}

static bool is_base64(char c)
{
    return isalnum((unsigned char)c) || c == '+' || c == '/' || c == '-' || c == '_';
}

/* The size of a base64 secret that begins at @text; 0: none does. */
static size_t base64_size(const char *text, size_t size)
{
    size_t n = 0, ends = 0;
    bool has_upper = false,
         has_lower = false; /* chance leaves neither out; who names things does */
    for (; n < size && is_base64(text[n]); n++) {
        has_upper |= isupper((unsigned char)text[n]) != 0;
        has_lower |= islower((unsigned char)text[n]) != 0;
    }
    while (n + ends < size && text[n + ends] == '=')
        ends++;
    bool is_secret = (n >= BASE64_SECRET && ends == 2) || (n >= BASE64_KEY && ends == 1);
    return is_secret && has_upper && has_lower ? n + ends : 0;
}

static void write_masked(const struct mask *m, const char *secret, size_t size, FILE *out)
{
    uint8_t digest[SHA256_DIGEST_LENGTH], salted[sizeof m->salt + sizeof digest];
    memcpy(salted, m->salt, sizeof m->salt);
    SHA256((const uint8_t *)secret, size, salted + sizeof m->salt);
    SHA256(salted, sizeof salted, digest);
    fprintf(out, "<masked-%02x%02x%02x%02x>", digest[0], digest[1], digest[2], digest[3]);
}

void mask_write(const struct mask *m, const char *text, size_t size, FILE *out)
{
    for (size_t at = 0; at < size;) {
        bool begins = at == 0 || !is_base64(text[at - 1]);
        size_t secret = begins ? base64_size(text + at, size - at) : 0;
        size_t digits = secret ? 0 : hex_size(text + at, size - at);
        if (digits >= HEX_MIN)
            secret = digits;
        size_t plain = digits ? digits : 1;
        if (secret)
            write_masked(m, text + at, secret, out);
        else
            fwrite(text + at, 1, plain, out);
        at += secret ? secret : plain;
    }
}
