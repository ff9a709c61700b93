#include "node/report/page.h"

#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"

enum { HASH_SIZE = 32, HASH_TEXT_SIZE = 4 * ((HASH_SIZE + 2) / 3) + 1 };

const unsigned char page_html[] = {
#embed "page.html"
};
const size_t page_html_size = sizeof page_html;

/* Hashes the text between two tags of the page, as base64. */
static void hash_between(const char *open, const char *close, char out[HASH_TEXT_SIZE])
{
    unsigned char hash[HASH_SIZE];
    const unsigned char *end = page_html + page_html_size;
    const unsigned char *from = memmem(page_html, page_html_size, open, strlen(open));
    ASSERT(from);
    from += strlen(open);
    const unsigned char *to = memmem(from, (size_t)(end - from), close, strlen(close));
    ASSERT(to);
    int rc = EVP_Digest(from, (size_t)(to - from), hash, NULL, EVP_sha256(), NULL);
    ASSERT(rc == 1);
    EVP_EncodeBlock((unsigned char *)out, hash, sizeof hash);
}

const char *page_policy(void)
{
    static char policy[512];
    char script[HASH_TEXT_SIZE], style[HASH_TEXT_SIZE];
    if (policy[0])
        return policy;
    hash_between("<script>", "</script>", script);
    hash_between("<style>", "</style>", style);
    snprintf(policy, sizeof policy,
             "default-src 'none'; script-src 'sha256-%s'; style-src 'sha256-%s'; img-src data:; "
             "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
             script, style);
    return policy;
}
