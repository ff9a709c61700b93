/* state/tls_check.h: rpc/ returns -ENOMEM if OpenSSL rejects its TLS settings. This check
 * distinguishes that case from a failed allocation elsewhere. */
#ifndef STATE_TLS_CHECK_H
#define STATE_TLS_CHECK_H

#include "rpc/security.h"

#define TLS_CHECK_ADVICE                                                                           \
    "OpenSSL cannot set up TLS 1.3 with TLS_AES_128_GCM_SHA256 and X25519 or P-256; check its "    \
    "providers (openssl list -providers) and this host's crypto policy"

static inline bool tls_check_works(void)
{
    struct security *security = security_new(NULL, NULL);
    bool works = security != NULL;
    security_free(security);
    return works;
}

#endif
