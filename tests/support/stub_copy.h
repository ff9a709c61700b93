/* tests/support/stub_copy.h: like store_copy.h, for a transfer of stubs to a light store. */
#ifndef SUPPORT_STUB_COPY_H
#define SUPPORT_STUB_COPY_H

#include "tests/support/store_copy.h"

/* Calls stub_export(), with the parameters that store_copy_export() needs. */
int stub_copy_export(struct store *s, int fd);
/* The export must succeed. */
struct store_copy stub_copy_of(struct store *s);
/* Receives @c in pieces of @piece_size bytes, and verifies it. Returns 0 or the first error. After
 * a success, the caller must install or abort *@out. */
int stub_copy_receive(const struct store_copy *c, size_t piece_size, struct store *to,
                      struct store_import **out);
/* Also installs it. */
int stub_copy_install(const struct store_copy *c, size_t piece_size, struct store_fixture *to);
/* Gives @to the state and the session of @from. This must succeed. */
void stub_copy_transfer(struct store_fixture *to, const struct store_fixture *from);

#endif
