#include "tests/support/stub_copy.h"

#include <sys/param.h>

#include "base/assert.h"
#include "fs/store/stub_transfer/stub_stream.h"

enum { PIECE_SIZE = 1000 };

int stub_copy_export(struct store *s, int fd)
{
    return stub_export(s, &(struct diff_edges){0}, fd);
}

struct store_copy stub_copy_of(struct store *s)
{
    struct store_copy c;
    ASSERT(store_copy_export(s, stub_copy_export, NULL, &c) == 0);
    return c;
}

int stub_copy_receive(const struct store_copy *c, size_t piece_size, struct store *to,
                      struct store_import **out)
{
    struct stub_import *stubs = NULL;
    int rc = store_import_begin(to, out);
    if (rc)
        return rc;
    rc = stub_import_begin(*out, &stubs);
    for (size_t at = 0; rc == 0 && at < c->size; at += piece_size)
        rc = stub_import_write(stubs, c->bytes + at, MIN(piece_size, c->size - at));
    if (rc == 0)
        rc = stub_import_end(stubs);
    stub_import_free(stubs);
    if (rc)
        store_import_abort(*out);
    return rc ? rc : store_import_finish(*out, c->node);
}

int stub_copy_install(const struct store_copy *c, size_t piece_size, struct store_fixture *to)
{
    struct store_import *import;
    int rc = stub_copy_receive(c, piece_size, to->store, &import);
    if (rc == 0)
        rc = store_import_install(to->store, import, NULL, NULL);
    to->slot = store_applied(to->store);
    return rc;
}

void stub_copy_transfer(struct store_fixture *to, const struct store_fixture *from)
{
    struct store_copy c = stub_copy_of(from->store);
    ASSERT(stub_copy_install(&c, PIECE_SIZE, to) == 0);
    store_copy_free(&c);
    to->node = from->node;
    to->epoch = from->epoch;
    to->sequence = from->sequence;
}
